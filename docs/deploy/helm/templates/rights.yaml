{{- include "trio-sentinel.defaults" . }}
{{- $name := include "trio-sentinel.name" . -}}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}-sentinel
  {{- include "trio-sentinel.labels" (list . "sentinel") | nindent 2 }}
  {{- with .Values.serviceAccount.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}-sentinel
  {{- include "trio-sentinel.labels" (list . "sentinel") | nindent 2 }}
rules:
  - apiGroups: [""]
    resources: [services]
    resourceNames: [{{ $name }}-master]
    verbs: [get]
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [create]
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    resourceNames: [{{ $name }}-master, {{ $name }}-master-dual-stack]
    verbs: [get, update, delete]
  - apiGroups: [""]
    resources: [pods]
    resourceNames:
      {{- range until (int .Values.replicas) }}
      - {{ $name }}-server-{{ . }}
      {{- end }}
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}-sentinel
  {{- include "trio-sentinel.labels" (list . "sentinel") | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ $name }}-sentinel
subjects:
  - {kind: ServiceAccount, name: {{ $name }}-sentinel}
