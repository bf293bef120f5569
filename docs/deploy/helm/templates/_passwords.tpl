{{/*
Where the passwords of the servers, of the sentinels and of each ACL user are, as JSON. Each has:
  secret, key, additionalKey   where the pods read them
  inline, additionalInline     their values, if the Secret is the chart's own
  required                     false if clients get in without a password
"server" and "sentinel" are empty without authentication.
*/}}
{{- define "trio-sentinel.passwords" -}}
{{- $own := include "trio-sentinel.name" . -}}
{{- $auth := .Values.auth -}}
{{- $server := dict -}}
{{- if and $auth.enabled $auth.existingSecret -}}
  {{- $server = dict "secret" $auth.existingSecret "key" $auth.existingSecretPasswordKey "additionalKey" $auth.existingSecretAdditionalPasswordKey "required" $auth.required -}}
{{- else if $auth.enabled -}}
  {{- $server = dict "secret" $own "key" "password" "additionalKey" "additional-password" "inline" $auth.password "additionalInline" $auth.additionalPassword "generated" (not $auth.password) "required" $auth.required -}}
{{- end -}}

{{- $sentinel := dict -}}
{{- with .Values.sentinel -}}
  {{- if .existingSecret -}}
    {{- $sentinel = dict "secret" .existingSecret "key" .passwordKey "additionalKey" .additionalPasswordKey "required" .authRequired -}}
  {{- else if .password -}}
    {{- $sentinel = dict "secret" $own "key" "sentinel-password" "additionalKey" "sentinel-additional-password" "inline" .password "required" .authRequired -}}
  {{- else if $server -}}
    {{- $sentinel = set (deepCopy $server) "required" (and $auth.required .authRequired) -}}
  {{- end -}}
  {{- if and $sentinel .additionalPassword -}}
    {{- $sentinel = mergeOverwrite $sentinel (dict "additionalSecret" $own "additionalKey" "sentinel-additional-password" "additionalInline" .additionalPassword) -}}
  {{- end -}}
{{- end -}}

{{- $users := dict -}}
{{- range $name, $user := $auth.aclUsers -}}
  {{- if $user.password -}}
    {{- $_ := set $users $name (dict "secret" $own "key" (print "user." $name) "additionalKey" (print "user-additional." $name) "inline" $user.password "additionalInline" $user.additionalPassword) -}}
  {{- else -}}
    {{- $key := default $name $user.passwordKey -}}
    {{- $secret := required (printf "The ACL user %s has no password. Set auth.usersExistingSecret, or auth.aclUsers.%s.password" $name $name) $auth.usersExistingSecret -}}
    {{- $_ := set $users $name (dict "secret" $secret "key" $key "additionalKey" (print $key "-additional")) -}}
  {{- end -}}
{{- end -}}
{{- dict "server" $server "sentinel" $sentinel "users" $users | toJson -}}
{{- end -}}

{{/* Changes when an inline password changes, so that the pods restart. Takes (list ROOT PASSWORDS...). */}}
{{- define "trio-sentinel.passwordChecksum" -}}
{{- $release := (first .).Release -}}
{{- list $release.Namespace $release.Name (rest .) | toJson | sha256sum -}}
{{- end -}}

{{/* Takes (list VARIABLE PASSWORD). */}}
{{- define "trio-sentinel.passwordEnv" -}}
{{- with last . -}}
- name: {{ first $ }}
  valueFrom:
    secretKeyRef: {name: {{ quote .secret }}, key: {{ quote .key }}}
{{- end -}}
{{- end -}}

{{/* The same, with the second password in VARIABLE_ADDITIONAL. */}}
{{- define "trio-sentinel.passwordsEnv" -}}
{{- with last . -}}
{{ include "trio-sentinel.passwordEnv" $ }}
- name: {{ first $ }}_ADDITIONAL
  valueFrom:
    secretKeyRef: {name: {{ default .secret .additionalSecret | quote }}, key: {{ quote .additionalKey }}, optional: true}
{{- end -}}
{{- end -}}

{{/*
The configuration line that makes the default user accept both passwords. Takes (list VARIABLE PASSWORD).
Servers and sentinels log in with the user's name, because that also succeeds where no password is required.
*/}}
{{- define "trio-sentinel.defaultUser" -}}
user default on {{ ternary (printf "#$%s #$%s_ADDITIONAL?" (first .) (first .)) "nopass" (last .).required }} ~* &* +@all
{{- end -}}
