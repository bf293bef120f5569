# Alert rules for Prometheus: failovers, and what would prevent the next one. In prometheus.yml:
#
#     rule_files: [alerts.yaml]
#     scrape_configs:
#       - job_name: sentinel
#         static_configs: [{targets: ["10.0.0.2:8080", "10.0.0.3:8080", "10.0.0.4:8080"]}]
#
# For a deployment from `trio-sentinel init`, add this to the job. The files are in its folder: see docs/metrics.md.
#
#         scheme: https
#         tls_config: {ca_file: ca.crt}
#         basic_auth: {username: monitoring, password_file: monitoring}
#
# Scrape every sentinel: each one reports its own view. Names that begin with redis_ match redis_exporter, so these
# rules also work for Redis Sentinel behind that exporter.
#
# The annotation `runbook` names the procedure in the manual. Turn it into a link wherever you host that.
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
          runbook: docs/troubleshooting.md#why-did-it-not-fail-over
          summary: "{{ $labels.master_name }} is down, and no replica has replaced it"
          description: "`trio-sentinel explain {{ $labels.master_name }}` shows why there is no failover."

      - alert: MasterRefusesClients
        expr: >
          max by (master_name, code)
          (trio_sentinel_member_problem{role="master", code=~"maxmemory|maxclients|not-writable|writers-paused|loading"})
        for: 1m
        labels: {severity: critical}
        annotations:
          runbook: docs/troubleshooting.md#client-errors-readonly-noreplicas-noauth
          summary: "{{ $labels.master_name }} is up, but refuses writes or connections: {{ $labels.code }}"
          description: "`trio-sentinel status {{ $labels.master_name }}` shows the next step."

      - alert: MasterRelayUnusable
        expr: min by (master_name) (trio_sentinel_relay_usable{role="master"}) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          runbook: docs/relay.md#what-clients-see
          summary: "Clients cannot use the relay of {{ $labels.master_name }}, and no replica has taken over"
          description: "`trio-sentinel status {{ $labels.master_name }}` shows the next step."

      - alert: DurableModeAtRisk
        expr: >
          max by (master_name, address, code)
          (trio_sentinel_member_problem{code=~"relay-suspect|no-new-connections|no-spare-replica|no-fence|not-durable|not-flushing"}
          or trio_sentinel_member_problem{role="replica", code="relay-unusable"})
          * on (master_name) group_left min by (master_name) (trio_sentinel_durable_replicas)
        for: 5m
        labels: {severity: warning}
        annotations:
          runbook: docs/reasons.md#reasons
          summary: "{{ $labels.address }} of {{ $labels.master_name }} (W = {{ $value }}): {{ $labels.code }}"
          description: "`trio-sentinel explain {{ $labels.master_name }}` shows how to fix it."

      - alert: WritesNotReplicated
        expr: max by (master_name) (trio_sentinel_member_problem{code="not-replicated"})
        for: 1m
        labels: {severity: critical}
        annotations:
          runbook: docs/troubleshooting.md#a-replica-lags-or-keeps-resynchronising
          summary: "No replica receives the writes of {{ $labels.master_name }}"
          description: "`trio-sentinel status {{ $labels.master_name }}` shows the cause."

      - alert: DataConflict
        expr: max by (master_name) (trio_sentinel_member_problem{code="data-conflict"})
        for: 1m
        labels: {severity: critical}
        annotations:
          runbook: docs/troubleshooting.md#a-server-has-other-data-than-the-master
          summary: "A server of {{ $labels.master_name }} has data that the master lacks, and is kept detached"
          description: "`trio-sentinel status {{ $labels.master_name }}` shows how to keep either."

      - alert: DataDiskFault
        expr: max by (master_name, code) (trio_sentinel_member_problem{code=~"data-disk|slow-disk"})
        for: 1m
        labels: {severity: warning}
        annotations:
          runbook: docs/troubleshooting.md#a-data-disk-is-full-read-only-or-slow
          summary: "A data disk of {{ $labels.master_name }} is full, read-only or slow: {{ $labels.code }}"
          description: "`trio-sentinel status {{ $labels.master_name }}` names the server."

      - alert: UnconfirmedWrites
        expr: max by (master_name) (trio_sentinel_member_problem{code="unconfirmed-writes"})
        for: 1m
        labels: {severity: critical}
        annotations:
          runbook: docs/troubleshooting.md#most-hosts-are-lost
          summary: "{{ $labels.master_name }} accepts writes without confirmation, until it has its replicas again"

      - alert: ReplicationOrDnsFailing
        expr: >
          max by (master_name, address, code)
          (trio_sentinel_member_problem{code=~"link-down|link-silent|cut-off|resync-loop|name-unresolved"})
        for: 5m
        labels: {severity: warning}
        annotations:
          runbook: docs/troubleshooting.md#a-replica-lags-or-keeps-resynchronising
          summary: "{{ $labels.address }} of {{ $labels.master_name }} has a problem: {{ $labels.code }}"
          description: "`trio-sentinel explain {{ $labels.master_name }}` shows how to fix it."

      - alert: FailoverNotPossible
        expr: >
          max by (master_name) (redis_sentinel_master_ckquorum_status) == 0
          or max by (master_name) (trio_sentinel_failover_possible) == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          runbook: docs/troubleshooting.md#why-did-it-not-fail-over
          summary: "If {{ $labels.master_name }} fails now, the sentinels cannot replace it"
          description: "`trio-sentinel explain {{ $labels.master_name }}` shows what blocks a failover."

      - alert: NoReplica
        expr: max by (master_name) (redis_sentinel_master_ok_slaves) == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          runbook: docs/maintenance.md#adding-a-replica-or-a-sentinel
          summary: "{{ $labels.master_name }} has no reachable replica, so it cannot fail over"

      - alert: FailoverHappened
        expr: changes((max by (master_name) (redis_sentinel_master_config_epoch))[10m:15s]) > 0
        labels: {severity: info}
        annotations:
          runbook: docs/troubleshooting.md#why-did-it-fail-over-unexpectedly
          summary: "{{ $labels.master_name }} had a failover in the last ten minutes"
          description: "`trio-sentinel history {{ $labels.master_name }}` shows why and how long it took."

      - alert: FailoverGivenUp
        expr: sum by (master_name) (increase(trio_sentinel_failovers_total{result="given-up"}[10m])) > 0
        labels: {severity: warning}
        annotations:
          runbook: docs/troubleshooting.md#why-did-it-not-fail-over
          summary: "A failover of {{ $labels.master_name }} was aborted"
          description: "`trio-sentinel history {{ $labels.master_name }}` shows why."

      - alert: DataLoss
        expr: max by (master_name) (increase(trio_sentinel_data_loss_reports_total{verdict="lost"}[1h])) > 0
        labels: {severity: critical}
        annotations:
          runbook: docs/loss-reports.md#recovering-lost-writes
          summary: "A server of {{ $labels.master_name }} lost writes in the last hour"
          description: "`trio-sentinel history {{ $labels.master_name }}` shows how much, and when it was written."

      - alert: DataLossPossible
        expr: max by (master_name) (increase(trio_sentinel_data_loss_doubts_total[1h])) > 0
        labels: {severity: warning}
        annotations:
          runbook: docs/loss-reports.md#how-data-loss-is-reported
          summary: "A server of {{ $labels.master_name }} may have lost writes in the last hour"
          description: "`trio-sentinel history {{ $labels.master_name }}` shows what is known."

      - alert: WritesAtRisk
        expr: min by (master_name) (trio_sentinel_failover_lag_bytes) > 16e6  # set this to the data loss you can accept
        for: 5m
        labels: {severity: warning}
        annotations:
          runbook: docs/troubleshooting.md#a-replica-lags-or-keeps-resynchronising
          summary: "{{ $value | humanize }}B of writes would be lost if {{ $labels.master_name }} failed now"

      - alert: ReplicaUnfitForPromotion
        expr: max by (master_name, replica_address, code) (trio_sentinel_replica_difference{severity!="minor"}) == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          runbook: docs/preflight.md#what-a-switchover-checks
          summary: "{{ $labels.replica_address }} cannot safely replace {{ $labels.master_name }}: {{ $labels.code }}"
          description: "`trio-sentinel explain {{ $labels.master_name }}` shows how it differs from the master."

      - alert: SentinelsDisagree
        expr: count by (master_name) (count by (master_name, master_address) (redis_sentinel_master_status)) > 1
        for: 1m
        labels: {severity: critical}
        annotations:
          runbook: docs/troubleshooting.md#several-servers-accept-writes
          summary: "The sentinels disagree about the master of {{ $labels.master_name }}"

      - alert: SentinelMissing
        expr: >
          max by (master_name) (redis_sentinel_master_sentinels)
          - min by (master_name) (redis_sentinel_master_ok_sentinels) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          runbook: docs/maintenance.md#replacing-a-host
          summary: "{{ $value }} of the sentinels of {{ $labels.master_name }} are not responding"

      - alert: SentinelInTilt
        expr: redis_sentinel_tilt == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          runbook: docs/reasons.md#reasons
          summary: "The sentinel {{ $labels.instance }} is in TILT mode: its clock jumped or the process stalled"

      - alert: SentinelHasProblem
        expr: trio_sentinel_problem == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          runbook: docs/reasons.md#reasons
          summary: "The sentinel {{ $labels.instance }} is degraded: {{ $labels.code }}"

      - alert: SentinelCertificateExpiring
        expr: >
          trio_sentinel_certificate_expiry_timestamp_seconds - time()
          and trio_sentinel_certificate_renew_by_timestamp_seconds < time()
        labels: {severity: warning}
        annotations:
          runbook: docs/rotation.md#renewing-certificates
          summary: "{{ $labels.file }} at {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"

      - alert: SentinelNotScraped
        expr: up{job="sentinel"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          runbook: docs/troubleshooting.md#a-sentinel-or-server-does-not-start
          summary: "The sentinel {{ $labels.instance }} cannot be scraped"
