{{- include "trio-sentinel.defaults" . }}
{{- $name := include "trio-sentinel.name" . }}
{{- if .Values.podDisruptionBudget.enabled }}
{{- range $component := list "server" "sentinel" }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}-{{ $component }}
  {{- include "trio-sentinel.labels" (list $ $component) | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "trio-sentinel.selector" (list $ $component) | nindent 6 }}
{{- end }}
{{- end }}
{{- if .Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
  {{- include "trio-sentinel.labels" (list . "server") | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: trio-sentinel
      app.kubernetes.io/instance: {{ quote .Release.Name }}
  policyTypes: [Ingress]
  ingress:
    - ports:
        - {port: 6379}
        - {port: 26379}
        {{- with include "trio-sentinel.discoveryPort" . }}
        - {port: {{ . }}}
        {{- end }}
        {{- with include "trio-sentinel.relayPort" . }}
        - {port: {{ . }}}
        {{- end }}
        {{- with .Values.tls.extraPort }}
        - {port: {{ . }}}
        {{- end }}
      {{- if not .Values.networkPolicy.allowExternal }}
      from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: trio-sentinel
              app.kubernetes.io/instance: {{ quote .Release.Name }}
        - podSelector:
            matchLabels: { {{- $name }}-client: "true"}
      {{- end }}
    {{- if .Values.metrics.enabled }}
    - ports:
        - {port: {{ .Values.metrics.port }}}
        {{- if include "trio-sentinel.relayPort" . }}
        - {port: 8379}
        {{- end }}
    {{- end }}
    {{- if .Values.metrics.exporter.enabled }}
    - ports:
        - {port: {{ .Values.metrics.exporter.port }}}
    {{- end }}
{{- end }}
