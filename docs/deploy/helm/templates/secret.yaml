{{- include "trio-sentinel.defaults" . }}
{{- $name := include "trio-sentinel.name" . }}
{{- $passwords := include "trio-sentinel.passwords" . | fromJson }}
{{- $data := dict }}
{{- if $passwords.server.generated }}
  {{- $known := lookup "v1" "Secret" .Release.Namespace $name }}
  {{- $_ := set $data "password" (dig "data" "password" (randAlphaNum 32 | b64enc) $known) }}
{{- end }}
{{- range concat (list $passwords.server $passwords.sentinel) (values $passwords.users) }}
  {{- if .inline }}{{ $_ := set $data .key (b64enc .inline) }}{{ end }}
  {{- if .additionalInline }}{{ $_ := set $data .additionalKey (b64enc .additionalInline) }}{{ end }}
{{- end }}
{{- if $data }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  {{- include "trio-sentinel.labels" (list . "server") | nindent 2 }}
type: Opaque
data: {{- toYaml $data | nindent 2 }}
{{- end }}
