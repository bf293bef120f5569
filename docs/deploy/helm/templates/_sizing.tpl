{{/* The server settings that depend on the size of the data. sizing.json is generated from those of "trio-sentinel init". */}}
{{- define "trio-sentinel.sizedSettings" -}}
{{- $table := .Files.Get "sizing.json" | fromJson -}}
{{- $limit := include "trio-sentinel.maxmemory" . | int64 | default (int64 $table.assumedLimit) -}}
{{- $lines := (first $table.steps).settings -}}
{{- range $table.steps -}}
  {{- if le (int64 .limit) $limit }}{{ $lines = .settings }}{{ end -}}
{{- end -}}
{{- /* Rules for "save" add up, and an included file may have some or turn the append-only file off. */ -}}
{{- if and (include "trio-sentinel.appends" .) (not (regexMatch `(?im)^\s*(save|include)\s` .Values.configuration)) -}}
  {{- $lines = concat $lines $table.withAppendOnlyFile -}}
{{- end -}}
{{- /* Redis 6.2 does not start with a directive that it does not know. Another image may contain any version. */ -}}
{{- $isSeven := regexMatch `^(valkey:|redis:[7-9]\b)` (print (base .Values.serverImage.repository) ":" .Values.serverImage.tag) -}}
{{- range $lines -}}
  {{- if or $isSeven (not (hasPrefix "shutdown-on-sigterm " .)) }}{{ print "\n" . }}{{ end -}}
{{- end -}}
{{- end -}}

{{/* The lines that shorten a full resynchronisation. An installed release may have no room for their larger files. */}}
{{- define "trio-sentinel.resyncSettings" -}}
{{- $mark := "# fast resynchronisation" -}}
{{- if include "trio-sentinel.hasDefault" (list . $mark) }}
{{ $mark }}
{{ (.Files.Get "sizing.json" | fromJson).fastResync | join "\n" }}
{{- end -}}
{{- end -}}

{{/* The bytes of data that a server may hold, or 0 if nothing limits them. Forks and buffers need half of a container. */}}
{{- define "trio-sentinel.maxmemory" -}}
{{- $units := dict "k" 1e3 "m" 1e6 "g" 1e9 "kb" 0x1p10 "mb" 0x1p20 "gb" 0x1p30 -}}
{{- $given := include "trio-sentinel.directive" (list .Values.configuration "maxmemory") -}}
{{- $bytes := mulf (regexFind `^\d+` $given) (get $units (regexFind "[a-z]*$" $given) | default 1) | int64 -}}
{{- $bytes | default (div (((.Values.resources).limits).memory | default 0 | include "trio-sentinel.bytes") 2) -}}
{{- end -}}

{{/* Not empty if the servers have an append-only file. */}}
{{- define "trio-sentinel.appends" -}}
{{- $given := include "trio-sentinel.directive" (list .Values.configuration "appendonly") -}}
{{- if or (eq $given "yes") (and (not $given) .Values.persistence.enabled) }}yes{{ end -}}
{{- end -}}

{{/* Takes (list CONFIGURATION NAME). The value in the last line with that directive, in lower case and without quotes. */}}
{{- define "trio-sentinel.directive" -}}
{{- $line := regexFindAll (printf `(?m)^[ \t]*%s[ \t].*` (last .)) (first . | lower) -1 | last | default "" -}}
{{- trim $line | trimPrefix (last .) | trimAll " \t\"'" -}}
{{- end -}}
