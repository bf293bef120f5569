{{/*
The lines with which the servers flush each write; empty if the chart leaves them at "appendfsync everysec". By default
only a new durable release gets them, and it keeps them if the set-up changes.
*/}}
{{- define "trio-sentinel.flushSettings" -}}
{{- $mark := "# durability.appendfsync" -}}
{{- $isWanted := eq (toString .Values.durability.appendfsync) "always" -}}
{{- if not .Values.durability.appendfsync -}}
  {{- $isWanted = include "trio-sentinel.hasDefault" (list . $mark) -}}
  {{- if eq $isWanted "new" -}}
    {{- $isWanted = include "trio-sentinel.sentinel.toml" . | include "trio-sentinel.confirmations" | int -}}
  {{- end -}}
{{- end -}}
{{- if and $isWanted .Values.persistence.enabled }}
{{ $mark }}
appendfsync always
no-appendfsync-on-rewrite no
{{- end -}}
{{- end -}}

{{/* Not empty if the servers flush each write to a volume, after "configuration" has overridden the chart's lines. */}}
{{- define "trio-sentinel.flushes" -}}
{{- $conf := include "trio-sentinel.valkey.conf" . -}}
{{- $isAlways := eq (include "trio-sentinel.directive" (list $conf "appendfsync")) "always" -}}
{{- $pauses := eq (include "trio-sentinel.directive" (list $conf "no-appendfsync-on-rewrite")) "yes" -}}
{{- $syncsFromDisk := eq (include "trio-sentinel.directive" (list $conf "repl-diskless-sync")) "no" -}}
{{- if and .Values.persistence.enabled (include "trio-sentinel.appends" .) $isAlways (not $pauses) (not $syncsFromDisk) }}yes{{ end -}}
{{- end -}}
