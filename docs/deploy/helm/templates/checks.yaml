{{- /* Renders nothing. It refuses values that cannot work, and changes that are unsafe to roll out. */}}
{{- include "trio-sentinel.defaults" . }}
{{- $values := .Values }}
{{- $passwords := include "trio-sentinel.passwords" . | fromJson }}

{{- if gt (int $values.sentinel.quorum) (int $values.sentinel.replicas) }}
  {{- fail (printf "\n\nsentinel.quorum is %v, but sentinel.replicas is %v, so no failover could start.\nLower the quorum, or add sentinels." $values.sentinel.quorum $values.sentinel.replicas) }}
{{- end }}
{{- $enabled := toString $values.durability.enabled }}
{{- $confirmations := int $values.durability.confirmations }}
{{- if and (eq $values.setup "durable") (eq $enabled "false") }}
  {{- fail "\n\nsetup=durable contradicts durability.enabled=false.\nFor durable mode, remove that value or set durability.enabled=true." }}
{{- end }}
{{- /* These were the defaults of the chart without "setup", and "helm upgrade --reuse-values" keeps passing them on. */}}
{{- $isInherited := and (eq $enabled "true") (eq $confirmations 1) }}
{{- if and (eq $values.setup "available") (ne $enabled "false") (or (eq $enabled "true") $confirmations) (not $isInherited) }}
  {{- fail (printf "\n\nsetup=available contradicts %s.\nTo run without durable mode, remove the values under durability, or set\ndurability.enabled=false. Otherwise set setup=durable." (ternary "durability.enabled=true" (print "durability.confirmations=" $confirmations) (eq $confirmations 0))) }}
{{- end }}
{{- if and $values.setup (regexMatch `(?m)^\s*\[durable\]` $values.sentinel.extras) }}
  {{- fail "\n\nThe table [durable] in sentinel.extras would override setup.\nRemove the table. To choose W, set durability.confirmations." }}
{{- end }}
{{- if and (eq $values.setup "durable") (lt (int $values.replicas) 3) }}
  {{- fail "\n\nsetup=durable needs three servers, or writes would stop whenever one restarts.\nRaise replicas. To run fewer, set setup=available first." }}
{{- end }}
{{- $w := include "trio-sentinel.w" . | int }}
{{- if and $w (gt (add $w 2) (int $values.replicas)) }}
  {{- fail (printf "\n\nWith durability.confirmations=%d, writes would stop whenever a server restarts.\nLower it, or set replicas to %d or more." $w (add $w 2)) }}
{{- end }}
{{- with $values.durability.appendfsync }}
  {{- if and (eq . "always") (not $values.persistence.enabled) }}
    {{- fail "\n\ndurability.appendfsync=always needs persistence.enabled.\nRemove one of the two values." }}
  {{- end }}
  {{- $overriding := include "trio-sentinel.directive" (list $values.configuration "appendfsync") | default . }}
  {{- if or (ne $overriding .) (and (eq . "always") (not (include "trio-sentinel.flushes" $))) }}
    {{- fail (printf "\n\nThe value configuration overrides durability.appendfsync=%s.\nRemove appendonly, appendfsync, no-appendfsync-on-rewrite and repl-diskless-sync from it." .) }}
  {{- end }}
{{- end }}
{{- $relayPort := include "trio-sentinel.relayPort" . | int }}
{{- if and (eq (toString $values.relay.enabled) "true") (not (include "trio-sentinel.usedRelayPort" .)) }}
  {{- fail "\n\nrelay.enabled=true needs durable mode.\nSet setup=durable, or remove that value." }}
{{- end }}
{{- with include "trio-sentinel.discoveryPort" . }}
  {{- if not $relayPort }}
    {{- fail (printf "\n\nThe sentinels' port %s advertises the relay, which these values disable.\nMove its clients to port 26379 first, then set relay.discovery=false." .) }}
  {{- end }}
  {{- if regexMatch `(?m)^\s*\[relay[.\]]` $values.sentinel.extras }}
    {{- fail "\n\nThe table [relay] in sentinel.extras conflicts with the chart's own.\nRemove the table, or set relay.discovery=false." }}
  {{- end }}
  {{- if eq (int .) (int $values.metrics.port) }}
    {{- fail (printf "\n\nmetrics.port cannot be %s, which is the sentinels' discovery port.\nChange it, or set relay.discovery=false." .) }}
  {{- end }}
{{- end }}
{{- $hostAfter := float64 $values.sentinel.hostAfterSeconds }}
{{- if and $hostAfter (or (lt $hostAfter 0.3) (gt $hostAfter 60.0)) }}
  {{- fail "\n\nsentinel.hostAfterSeconds must be 0.3 to 60, or 0 to turn it off." }}
{{- end }}
{{- if and (or $hostAfter (not $values.sentinel.waitForFence)) (regexMatch `(?m)^\s*\[detect\]` $values.sentinel.extras) }}
  {{- fail "\n\nThe table [detect] in sentinel.extras would override sentinel.hostAfterSeconds\nand sentinel.waitForFence. Remove the table." }}
{{- end }}
{{- if and $values.metrics.enabled (not $passwords.sentinel.required) }}
  {{- fail "\n\nmetrics.enabled needs auth.enabled, or a sentinel.password that is required.\nWithout a password, the sentinels serve metrics only inside their own pod." }}
{{- end }}
{{- if and $values.metrics.prometheusRule.enabled (not $values.metrics.enabled) }}
  {{- fail "\n\nThe alerts of metrics.prometheusRule use the sentinels' metrics.\nSet metrics.enabled=true." }}
{{- end }}
{{- if has (int $values.tls.extraPort) (list 6379 8379 ($relayPort | default 6379) (int $values.service.port)) }}
  {{- fail (printf "\n\ntls.extraPort cannot be %v, which is in use. Try 6380." $values.tls.extraPort) }}
{{- end }}
{{- if hasKey $values.auth.aclUsers "default" }}
  {{- fail "\n\nServers and sentinels log in as the user \"default\", so it cannot be in\nauth.aclUsers. Set its password with auth.password or auth.existingSecret." }}
{{- end }}
{{- if and $values.auth.aclUsers (not $values.auth.enabled) }}
  {{- fail "\n\nauth.aclUsers needs auth.enabled. Without it, anyone can connect as the user\n\"default\", who has all permissions." }}
{{- end }}
{{- if and $values.stopped (not $values.persistence.enabled) }}
  {{- fail "\n\nstopped=true would delete all data, because persistence.enabled is false.\nMigrate to a new release instead (moving.md), or uninstall this one." }}
{{- end }}

{{- include "trio-sentinel.checkUpgrade" . }}
