{{- include "trio-sentinel.defaults" . }}
{{- $name := include "trio-sentinel.name" . }}
{{- $metrics := .Values.metrics }}
{{- if and $metrics.serviceMonitor.enabled $metrics.enabled }}
{{- $password := (include "trio-sentinel.passwords" . | fromJson).sentinel }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}-sentinel
  {{- include "trio-sentinel.labels" (list . "sentinel" $metrics.serviceMonitor.labels) | nindent 2 }}
spec:
  selector:
    matchLabels: {{- include "trio-sentinel.selector" (list . "sentinel") | nindent 6 }}
  endpoints:
    - port: http
      interval: {{ $metrics.serviceMonitor.interval }}
      authorization:
        credentials: {name: {{ quote $password.secret }}, key: {{ quote $password.key }}}
{{- end }}
{{- $hasRelayMetrics := and $metrics.enabled (include "trio-sentinel.relayPort" .) }}
{{- if and $metrics.serviceMonitor.enabled (or $metrics.exporter.enabled $hasRelayMetrics) }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}-server
  {{- include "trio-sentinel.labels" (list . "server" $metrics.serviceMonitor.labels) | nindent 2 }}
spec:
  selector:
    matchLabels: {{- include "trio-sentinel.selector" (list . "server") | nindent 6 }}
  endpoints:
    {{- if $metrics.exporter.enabled }}
    - port: metrics
      interval: {{ $metrics.serviceMonitor.interval }}
    {{- end }}
    {{- if $hasRelayMetrics }}
    - port: relay-metrics
      interval: {{ $metrics.serviceMonitor.interval }}
    {{- end }}
{{- end }}
{{- if $metrics.prometheusRule.enabled }}
{{- $of := printf `{namespace="%s", service="%s-sentinel"}` .Release.Namespace $name }}
{{- $release := printf "%s/%s" .Release.Namespace $name }}
{{- $run := printf "kubectl exec %s-sentinel-0 --namespace %s -- trio-sentinel" $name .Release.Namespace }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  {{- include "trio-sentinel.labels" (list . "sentinel" $metrics.prometheusRule.labels) | nindent 2 }}
spec:
  groups:
    - name: {{ $name }}
      rules:
        - alert: MasterDown
          expr: max by (namespace, service) (redis_sentinel_master_status{{ $of }}) == 0
          for: 1m
          labels: {severity: critical}
          annotations:
            runbook: docs/troubleshooting.md#why-did-it-not-fail-over
            summary: The master of {{ $release }} is down and has not been replaced
            description: "Run: {{ $run }} explain {{ .Values.sentinel.masterSet }}"
        - alert: MasterRefusesClients
          expr: max by (namespace, service, code) (trio_sentinel_member_problem{{ trimSuffix "}" $of }}, role="master", code=~"maxmemory|maxclients|not-writable|writers-paused|loading"})
          for: 1m
          labels: {severity: critical}
          annotations:
            runbook: docs/troubleshooting.md#client-errors-readonly-noreplicas-noauth
            summary: "The master of {{ $release }} is up, but refuses writes or connections: {{ `{{ $labels.code }}` }}"
            description: "Run: {{ $run }} status"
        - alert: MasterRelayUnusable
          expr: min by (namespace, service) (trio_sentinel_relay_usable{{ trimSuffix "}" $of }}, role="master"}) == 0
          for: 1m
          labels: {severity: critical}
          annotations:
            runbook: docs/relay.md#what-clients-see
            summary: Clients cannot use the relay of {{ $release }}, and no replica has taken over
            description: "Run: {{ $run }} status"
        - alert: DurableModeAtRisk
          expr: max by (namespace, service, address, code) (trio_sentinel_member_problem{{ trimSuffix "}" $of }}, code=~"relay-unusable|relay-suspect|no-new-connections|no-spare-replica|no-fence|not-durable|not-flushing"})
          for: 5m
          labels: {severity: warning}
          annotations:
            runbook: docs/reasons.md#reasons
            summary: "{{ `{{ $labels.address }}` }} of {{ $release }} has a problem: {{ `{{ $labels.code }}` }}"
            description: "Run: {{ $run }} status"
        - alert: WritesNotReplicated
          expr: max by (namespace, service) (trio_sentinel_member_problem{{ trimSuffix "}" $of }}, code="not-replicated"})
          for: 1m
          labels: {severity: critical}
          annotations:
            runbook: docs/troubleshooting.md#a-replica-lags-or-keeps-resynchronising
            summary: No replica of {{ $release }} receives the master's writes
            description: "Run: {{ $run }} status"
        - alert: DataConflict
          expr: max by (namespace, service) (trio_sentinel_member_problem{{ trimSuffix "}" $of }}, code="data-conflict"})
          for: 1m
          labels: {severity: critical}
          annotations:
            runbook: docs/troubleshooting.md#a-server-has-other-data-than-the-master
            summary: A server of {{ $release }} has data that the master lacks, and is kept detached
            description: "Run: {{ $run }} status"
        - alert: FailoverNotPossible
          expr: max by (namespace, service) (trio_sentinel_failover_possible{{ $of }}) == 0
          for: 2m
          labels: {severity: critical}
          annotations:
            runbook: docs/troubleshooting.md#why-did-it-not-fail-over
            summary: The master of {{ $release }} could not be replaced if it failed now
            description: "Run: {{ $run }} explain {{ .Values.sentinel.masterSet }}"
        - alert: ReplicaMissing
          expr: max by (namespace, service) (redis_sentinel_master_ok_slaves{{ $of }}) < {{ sub .Values.replicas 1 }}
          for: 10m
          labels: {severity: warning}
          annotations:
            runbook: docs/troubleshooting.md#a-sentinel-or-server-does-not-start
            summary: A replica of {{ $release }} is down
            description: "Run: {{ $run }} status"
        - alert: SentinelMissing
          expr: (sum(up{{ $of }}) or vector(0)) < {{ .Values.sentinel.replicas }}
          for: 10m
          labels: {severity: warning, namespace: {{ quote .Release.Namespace }}}
          annotations:
            runbook: docs/troubleshooting.md#a-sentinel-or-server-does-not-start
            summary: A sentinel of {{ $release }} is down or cannot be scraped
            description: "Run: kubectl get pods --namespace {{ .Release.Namespace }}"
        - alert: DataLoss
          expr: max by (namespace, service) (increase(trio_sentinel_data_loss_bytes_total{{ $of }}[15m])) > 0
          labels: {severity: warning}
          annotations:
            runbook: docs/loss-reports.md#recovering-lost-writes
            summary: A server of {{ $release }} has discarded writes
            description: "Run: {{ $run }} history"
        {{- with $metrics.prometheusRule.rules }}{{ toYaml . | nindent 8 }}{{ end }}
{{- end }}
