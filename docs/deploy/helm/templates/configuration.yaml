{{- include "trio-sentinel.defaults" . -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "trio-sentinel.name" . }}
  {{- include "trio-sentinel.labels" (list . "server") | nindent 2 }}
data:
  sentinels: {{ int .Values.sentinel.replicas | quote }}
  {{- range $file := list "valkey.conf" "sentinel.conf" "sentinel.toml" }}
  {{ $file }}: |
    {{- include (print "trio-sentinel." $file) $ | trim | nindent 4 | replace "\n    \n" "\n\n" }}
  {{- end }}
