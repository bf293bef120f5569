# Alert rules for Prometheus: failovers, and what would prevent the next one. In prometheus.yml:
#
#     rule_files: [alerts.yaml]
#     scrape_configs:
#       - job_name: sentinel
#         static_configs: [{targets: ["10.0.0.2:8080", "10.0.0.3:8080", "10.0.0.4:8080"]}]
#
# Scrape every sentinel: each one says what it sees. Names that begin with redis_ are those of redis_exporter, so these
# rules also hold for stock sentinels behind that exporter.
#
# The address and the state of a master are labels, and a failover changes them. So every rule first joins the series of
# one master: an alert on changes of one series would never fire.

groups:
  - name: sentinel
    rules:
      - alert: MasterDown
        expr: max by (master_name) (redis_sentinel_master_status) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.master_name }} is down, and no replica has replaced it"
          description: "`trio-sentinel explain {{ $labels.master_name }}` shows why there is no failover."

      - alert: FailoverNotPossible
        expr: >
          max by (master_name) (redis_sentinel_master_ckquorum_status) == 0
          or max by (master_name) (trio_sentinel_failover_possible) == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "If {{ $labels.master_name }} fails now, the sentinels cannot replace it"
          description: "`trio-sentinel explain {{ $labels.master_name }}` names what stands in the way."

      - alert: NoReplica
        expr: max by (master_name) (redis_sentinel_master_ok_slaves) == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.master_name }} has no replica that answers: nothing could replace it"

      - alert: FailoverHappened
        expr: changes((max by (master_name) (redis_sentinel_master_config_epoch))[10m:15s]) > 0
        labels: {severity: info}
        annotations:
          summary: "{{ $labels.master_name }} had a failover in the last ten minutes"
          description: "`trio-sentinel history {{ $labels.master_name }}` shows why and how long it took."

      - alert: FailoverGivenUp
        expr: sum by (master_name) (increase(trio_sentinel_failovers_total{result="given-up"}[10m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "A failover of {{ $labels.master_name }} was given up"
          description: "`trio-sentinel history {{ $labels.master_name }}` shows why."

      - alert: DataLoss
        expr: max by (master_name) (increase(trio_sentinel_data_loss_reports_total{verdict="lost"}[1h])) > 0
        labels: {severity: critical}
        annotations:
          summary: "A server of {{ $labels.master_name }} lost writes in the last hour"
          description: "`trio-sentinel history {{ $labels.master_name }}` shows how much, and when it was written."

      - alert: WritesAtRisk
        expr: min by (master_name) (trio_sentinel_failover_lag_bytes) > 16e6  # choose what you can bear to lose
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanize }}B of writes would be lost if {{ $labels.master_name }} failed now"

      - alert: ReplicaUnfitForPromotion
        expr: max by (master_name, replica_address, code) (trio_sentinel_replica_difference{severity!="minor"}) == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.replica_address }} is not fit to replace {{ $labels.master_name }}: {{ $labels.code }}"
          description: "`trio-sentinel explain {{ $labels.master_name }}` shows how it differs from the master."

      - alert: SentinelsDisagree
        expr: count by (master_name) (count by (master_name, master_address) (redis_sentinel_master_status)) > 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The sentinels name different servers as the master of {{ $labels.master_name }}"

      - alert: SentinelMissing
        expr: >
          max by (master_name) (redis_sentinel_master_sentinels)
          - min by (master_name) (redis_sentinel_master_ok_sentinels) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} of the sentinels of {{ $labels.master_name }} do not answer"

      - alert: SentinelInTilt
        expr: redis_sentinel_tilt == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The sentinel {{ $labels.instance }} takes part in no decision: its clock jumped or it was held up"

      - alert: SentinelHasProblem
        expr: trio_sentinel_problem == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The sentinel {{ $labels.instance }} cannot do its part: {{ $labels.code }}"

      - alert: SentinelCertificateExpiring
        expr: >
          trio_sentinel_certificate_expiry_timestamp_seconds - time()
          and trio_sentinel_certificate_renew_by_timestamp_seconds < time()
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.file }} at {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"

      - alert: SentinelNotScraped
        expr: up{job="sentinel"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The sentinel {{ $labels.instance }} does not answer Prometheus"
