{{/*
Every template starts with this. "helm upgrade --reuse-values" replaces the defaults of this chart with those of the
installed one, so values that were added since then are taken from defaults.json.
*/}}
{{- define "trio-sentinel.defaults" -}}
{{- include "trio-sentinel.fill" (list .Values (.Files.Get "defaults.json" | fromJson)) -}}
{{- end -}}

{{- define "trio-sentinel.fill" -}}
{{- $values := first . -}}
{{- range $key, $default := last . -}}
  {{- if not (hasKey $values $key) -}}
    {{- $_ := set $values $key $default -}}
  {{- else if and (kindIs "map" $default) (not (regexMatch "(?i)(securityContext|resources)$" $key)) -}}
    {{- include "trio-sentinel.fill" (list (get $values $key) $default) -}}
  {{- end -}}
{{- end -}}
{{- end -}}

{{- define "trio-sentinel.name" -}}
{{- default .Release.Name .Values.fullnameOverride | trunc 40 | trimSuffix "-" -}}
{{- end -}}

{{/* A server's stable name is POD.DOMAIN. */}}
{{- define "trio-sentinel.domain" -}}
{{ include "trio-sentinel.name" . }}-server.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end -}}

{{/* W, the number of replicas that must confirm a write. It is 0 unless the sentinels run in durable mode. */}}
{{- define "trio-sentinel.w" -}}
{{- $servers := int .Values.replicas -}}
{{- if or (eq .Values.setup "available") (eq (toString .Values.durability.enabled) "false") (lt $servers 3) -}}
0
{{- else -}}
{{- .Values.durability.confirmations | default (and (eq .Values.setup "durable") (ge $servers 5) | ternary 2 1) | int -}}
{{- end -}}
{{- end -}}

{{/*
The relay's port; empty without a relay. It listens in both set-ups, so changing between them restarts no server.
Releases that have chosen no set-up keep their direct connections.
*/}}
{{- define "trio-sentinel.relayPort" -}}
{{- $enabled := toString .Values.relay.enabled -}}
{{- if or (eq $enabled "true") (and (ne $enabled "false") (or .Values.setup .Values.relay.discovery)) }}9379{{ end -}}
{{- end -}}

{{/* The same, but empty unless the master's Service points to the relay. */}}
{{- define "trio-sentinel.usedRelayPort" -}}
{{- if include "trio-sentinel.sentinel.toml" . | include "trio-sentinel.confirmations" | int -}}
{{- include "trio-sentinel.relayPort" . -}}
{{- end -}}
{{- end -}}

{{/* Whether the installed release has the discovery port: "true" or "false". Empty if Helm sees no such release. */}}
{{- define "trio-sentinel.hadDiscovery" -}}
{{- $name := print (include "trio-sentinel.name" .) "-sentinel" -}}
{{- with lookup "v1" "Service" .Release.Namespace $name -}}
  {{- $names := list -}}
  {{- range .spec.ports }}{{ $names = append $names .name }}{{ end -}}
  {{- has "discovery" $names -}}
{{- end -}}
{{- end -}}

{{/*
The sentinels' second port, which advertises the relay; empty if they have none. By default an installed release keeps
what it has, also outside durable mode, because its clients depend on it. "helm template" cannot tell an upgrade from
an installation, and adds the port: that breaks no address, whereas removing it would.
*/}}
{{- define "trio-sentinel.discoveryPort" -}}
{{- $enabled := .Values.relay.discovery -}}
{{- if not (kindIs "bool" $enabled) -}}
  {{- $had := include "trio-sentinel.hadDiscovery" . -}}
  {{- $enabled = or (eq $had "true") (and (not $had) (include "trio-sentinel.usedRelayPort" .)) -}}
{{- end -}}
{{- if $enabled }}29379{{ end -}}
{{- end -}}

{{/* The bytes of a Kubernetes quantity, such as 1.5Gi, 500M or 2e9. */}}
{{- define "trio-sentinel.bytes" -}}
{{- $units := dict "" 1 "m" 1e-3 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "P" 1e15 "E" 1e18 "Ki" 0x1p10 "Mi" 0x1p20 "Gi" 0x1p30 "Ti" 0x1p40 "Pi" 0x1p50 "Ei" 0x1p60 -}}
{{- $unit := toString . | regexFind "[A-Za-z]*$" -}}
{{- mulf (toString . | trimSuffix $unit) (get $units $unit | default 1) | ceil | int64 -}}
{{- end -}}

{{/* The next three take (list ROOT COMPONENT). */}}
{{- define "trio-sentinel.selector" -}}
app.kubernetes.io/name: trio-sentinel
app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}
app.kubernetes.io/component: {{ index . 1 }}
{{- end -}}

{{/* A third item has further labels. */}}
{{- define "trio-sentinel.labels" -}}
{{- $root := first . -}}
{{- $chart := dict "app.kubernetes.io/version" $root.Chart.AppVersion "app.kubernetes.io/managed-by" $root.Release.Service "helm.sh/chart" (printf "%s-%s" $root.Chart.Name $root.Chart.Version) -}}
labels: {{- merge (include "trio-sentinel.selector" . | fromYaml) $chart (index (append . dict) 2) $root.Values.commonLabels | toYaml | nindent 2 }}
{{- end -}}

{{- define "trio-sentinel.podLabels" -}}
{{- $values := (first .).Values -}}
labels: {{- merge (include "trio-sentinel.selector" . | fromYaml) $values.podLabels $values.commonLabels | toYaml | nindent 2 }}
{{- end -}}

{{/* The fields that the pods of servers and sentinels share. Takes (list ROOT COMPONENT). */}}
{{- define "trio-sentinel.pod" -}}
{{- $values := (first .).Values -}}
{{- $selector := dict "matchLabels" (include "trio-sentinel.selector" . | fromYaml) -}}
enableServiceLinks: false
securityContext: {{- toYaml $values.podSecurityContext | nindent 2 }}
{{- range $field := list "imagePullSecrets" "priorityClassName" "nodeSelector" "tolerations" }}
{{- with get $values $field }}
{{ dict $field . | toYaml }}
{{- end }}
{{- end }}
affinity:
  {{- if $values.affinity }}
  {{- toYaml $values.affinity | nindent 2 }}
  {{- else if eq $values.podAntiAffinityPreset "hard" }}
  podAntiAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      - topologyKey: kubernetes.io/hostname
        labelSelector: {{- toYaml $selector | nindent 10 }}
  {{- else }}
  podAntiAffinity:
    preferredDuringSchedulingIgnoredDuringExecution:
      - weight: 100
        podAffinityTerm:
          topologyKey: kubernetes.io/hostname
          labelSelector: {{- toYaml $selector | nindent 12 }}
  {{- end }}
{{- with $values.topologySpreadConstraints }}
topologySpreadConstraints:
  {{- range . }}
  - {{ set (deepCopy .) "labelSelector" (default $selector .labelSelector) | toYaml | indent 4 | trim }}
  {{- end }}
{{- end }}
{{- end -}}

{{/* Takes a value with repository, tag and pullPolicy. */}}
{{- define "trio-sentinel.image" -}}
image: "{{ .repository }}:{{ .tag }}"
imagePullPolicy: {{ .pullPolicy }}
{{- end -}}

{{/* Takes (list VALUES HANDLERS), where HANDLERS has a handler for each kind of probe. */}}
{{- define "trio-sentinel.probes" -}}
{{- range $kind, $handler := last . }}
{{- $probe := get (first $) $kind }}
{{- if $probe.enabled }}
{{ $kind }}: {{- default (merge (omit $probe "enabled" "customProbe") $handler) $probe.customProbe | toYaml | nindent 2 }}
{{- end }}
{{- end }}
{{- end -}}

{{- define "trio-sentinel.ipFamilies" -}}
{{- range $field := list "ipFamilyPolicy" "ipFamilies" }}
{{- with get $.Values.service $field }}
  {{ $field }}: {{ toJson . }}
{{- end }}
{{- end }}
{{- end -}}

{{/* The options with which a trio-sentinel command connects, separated by spaces. */}}
{{- define "trio-sentinel.tlsOptions" -}}
{{- with .Values.tls }}{{ if .enabled -}}
--tls --cacert /tls/{{ .certCAFilename }} --cert /tls/{{ .certFilename }} --key /tls/{{ .certKeyFilename }}
{{- end }}{{ end -}}
{{- end -}}

{{/* Takes a value with size, storageClass and accessModes. */}}
{{- define "trio-sentinel.claim" -}}
accessModes: {{ default (list "ReadWriteOnce") .accessModes | toJson }}
{{- with .storageClass }}
storageClassName: {{ quote . }}
{{- end }}
resources:
  requests: {storage: {{ quote .size }}}
{{- end -}}
