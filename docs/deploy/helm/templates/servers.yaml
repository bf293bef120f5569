{{- include "trio-sentinel.defaults" . }}
{{- $pod := include "trio-sentinel.serverPod" . -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "trio-sentinel.name" . }}-server
  {{- include "trio-sentinel.labels" (list . "server") | nindent 2 }}
  # The next upgrade compares its values with these.
  annotations:
    trio-sentinel/replicas: {{ quote .Values.replicas }}
    trio-sentinel/pod-checksum: {{ sha256sum $pod }}
spec:
  serviceName: {{ include "trio-sentinel.name" . }}-server
  replicas: {{ ternary 0 .Values.replicas .Values.stopped }}
  podManagementPolicy: Parallel
  minReadySeconds: {{ .Values.minReadySeconds }}
  selector:
    matchLabels: {{- include "trio-sentinel.selector" (list . "server") | nindent 6 }}
  template: {{- $pod | nindent 4 }}
  {{- if .Values.persistence.enabled }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec: {{- include "trio-sentinel.claim" .Values.persistence | nindent 8 }}
  {{- end }}
