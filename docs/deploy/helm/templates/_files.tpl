{{/* The configuration files, without passwords. A change restarts only the pods that read that file. */}}
{{- define "trio-sentinel.valkey.conf" -}}
{{- if .Values.tls.enabled }}
port 0
tls-replication yes
{{ include "trio-sentinel.tlsPort" (list . 6379) }}
{{- else }}
port 6379
{{- with .Values.tls.extraPort }}
{{ include "trio-sentinel.tlsPort" (list $ .) }}
{{- end }}
{{- end }}
dir /data
protected-mode no
{{- if .Values.persistence.enabled }}
appendonly yes
{{- end }}
{{- include "trio-sentinel.flushSettings" . }}
{{- include "trio-sentinel.resyncSettings" . }}
{{- include "trio-sentinel.sizedSettings" . }}
{{ trim .Values.configuration }}
{{- end -}}

{{/*
Takes (list ROOT MARK), for a default of the servers whose lines begin with the comment MARK. "new" for a new release,
"installed" for one that has it, and otherwise empty: an installed release keeps what it has, so that no server restarts.

"helm template" cannot tell the two apart, and must not change a running release. It is recognised by a lookup that
returns nothing, where a cluster returns at least an empty list.
*/}}
{{- define "trio-sentinel.hasDefault" -}}
{{- $root := first . -}}
{{- $name := include "trio-sentinel.name" $root -}}
{{- $installed := lookup "v1" "ConfigMap" $root.Release.Namespace $name -}}
{{- if $installed -}}
  {{- if dig "data" "valkey.conf" "" $installed | contains (last .) }}installed{{ end -}}
{{- else if and $root.Release.IsInstall (lookup "apps/v1" "StatefulSet" $root.Release.Namespace "") -}}
  new
{{- end -}}
{{- end -}}

{{- define "trio-sentinel.sentinel.conf" -}}
{{- if .Values.tls.enabled }}
port 0
tls-replication yes
{{ include "trio-sentinel.tlsPort" (list . 26379) }}
{{- else }}
port 26379
{{- end }}
sentinel resolve-hostnames yes
sentinel announce-hostnames yes
{{ include "trio-sentinel.monitor" . }} {{ .Values.sentinel.quorum }}
{{- with .Values.sentinel }}
sentinel down-after-milliseconds {{ .masterSet }} {{ int .downAfterMilliseconds }}
sentinel failover-timeout {{ .masterSet }} {{ int .failoverTimeout }}
sentinel parallel-syncs {{ .masterSet }} {{ int .parallelSyncs }}
{{ trim .configuration }}
{{- end }}
{{- end -}}

{{- define "trio-sentinel.monitor" -}}
sentinel monitor {{ .Values.sentinel.masterSet }} {{ include "trio-sentinel.name" . }}-server-0.{{ include "trio-sentinel.domain" . }} 6379
{{- end -}}

{{/* Takes (list ROOT PORT). */}}
{{- define "trio-sentinel.tlsPort" -}}
{{- with (first .).Values.tls -}}
tls-port {{ last $ | int }}
tls-cert-file /tls/{{ .certFilename }}
tls-key-file /tls/{{ .certKeyFilename }}
tls-ca-cert-file /tls/{{ .certCAFilename }}
tls-auth-clients {{ ternary "yes" "no" .authClients }}
{{- end -}}
{{- end -}}

{{/*
The rest of sentinel.toml, which trio-sentinel 0.3.0 would refuse. It is not in the ConfigMap, because an old container
that restarts during an upgrade reads the new ConfigMap.
*/}}
{{- define "trio-sentinel.moreExtras" -}}
{{- with include "trio-sentinel.discoveryPort" . -}}
[relay]
sentinel_port = {{ . }}
ports = { {{- quote $.Values.sentinel.masterSet }} = {{ include "trio-sentinel.usedRelayPort" $ | default 0 -}} }
{{- end -}}
{{- end -}}

{{/* A table in sentinel.extras replaces the chart's. TOML needs a key outside of any table to come first. */}}
{{- define "trio-sentinel.sentinel.toml" -}}
{{- $extras := .Values.sentinel.extras -}}
{{- $topLevel := `(?m)^\s*log_format\s*=.*$` -}}
{{- $master := quote .Values.sentinel.masterSet -}}
{{- $detect := printf "crash_after = %v" .Values.sentinel.crashAfterSeconds -}}
{{- with float64 .Values.sentinel.hostAfterSeconds }}{{ $detect = printf "%s\nhost_after = %v" $detect . }}{{ end -}}
{{- if not .Values.sentinel.waitForFence }}{{ $detect = print $detect "\nwait_for_fence = false" }}{{ end -}}
{{- $tables := dict
  "detect" $detect
  "durable" (printf "%s = %s" $master (include "trio-sentinel.w" .))
  "expected" (printf "sentinels = %d\nservers = %d" (int .Values.sentinel.replicas) (int .Values.replicas))
  "http" (printf "listen = \"[::]:%d\"" (int .Values.metrics.port))
  "kubernetes" (printf "services = {%s = \"%s-master\"}" $master (include "trio-sentinel.name" .))
  "salvage" "dir = \"/var/lib/trio-sentinel/salvage\"\nmax_mb = 32"
-}}
{{ regexFind $topLevel $extras }}
{{- range $table := list "kubernetes" "detect" "expected" "durable" "salvage" "http" }}
{{- if not (regexMatch (printf `(?m)^\s*\[%s\]` $table) $extras) }}

[{{ $table }}]
{{ get $tables $table }}
{{- end }}
{{- end }}

{{ regexReplaceAll $topLevel $extras "" | trim }}
{{- end -}}
