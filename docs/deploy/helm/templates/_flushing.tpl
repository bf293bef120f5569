{{/*
The lines with which the servers flush each write; empty if the chart leaves them at "appendfsync everysec".

By default only a new durable release gets them. An installed one keeps what it has, also if the set-up changes, so that
no server restarts. "helm template" cannot tell the two apart, and must not slow down a running release: it is recognised
by a lookup that returns nothing, where a cluster returns at least an empty list.
*/}}
{{- define "trio-sentinel.flushSettings" -}}
{{- $mark := "# durability.appendfsync" -}}
{{- $isWanted := eq (toString .Values.durability.appendfsync) "always" -}}
{{- if not .Values.durability.appendfsync -}}
  {{- $name := include "trio-sentinel.name" . -}}
  {{- $installed := lookup "v1" "ConfigMap" .Release.Namespace $name -}}
  {{- if $installed -}}
    {{- $isWanted = dig "data" "valkey.conf" "" $installed | contains $mark -}}
  {{- else if and .Release.IsInstall (lookup "apps/v1" "StatefulSet" .Release.Namespace "") -}}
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
