# What a sentinel tells every 15 seconds, and the alerts of it. The state and the address of a master are labels: when they
# change, the old series ends and a new one begins. `promtool test rules` reads this file.

rule_files: [../../../docs/deploy/alerts.yaml]
evaluation_interval: 15s

tests:
  - name: after one minute 10.0.0.6 replaces 10.0.0.5. That is told, and nothing else
    interval: 15s
    input_series:
      - series: 'redis_sentinel_master_status{instance="a", master_name="m", master_address="10.0.0.5:6379", master_status="ok"}'
        values: 1x3 stale
      - series: 'redis_sentinel_master_status{instance="a", master_name="m", master_address="10.0.0.6:6379", master_status="ok"}'
        values: _x4 1x40
      - series: 'redis_sentinel_master_config_epoch{instance="a", master_name="m", master_address="10.0.0.5:6379"}'
        values: 3x3 stale
      - series: 'redis_sentinel_master_config_epoch{instance="a", master_name="m", master_address="10.0.0.6:6379"}'
        values: _x4 4x40
      - series: 'redis_sentinel_master_ckquorum_status{instance="a", master_name="m", message="OK"}'
        values: 1x44
      - series: 'redis_sentinel_master_ok_slaves{instance="a", master_name="m", master_address="10.0.0.5:6379"}'
        values: 2x3 stale
      - series: 'redis_sentinel_master_ok_slaves{instance="a", master_name="m", master_address="10.0.0.6:6379"}'
        values: _x4 1x40
      - series: 'trio_sentinel_failover_possible{instance="a", master_name="m"}'
        values: 1x44
    alert_rule_test:
      - {alertname: FailoverHappened, eval_time: 45s, exp_alerts: []}
      - alertname: FailoverHappened
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: info, master_name: m}
            exp_annotations:
              runbook: docs/troubleshooting.md#why-did-it-fail-over-unexpectedly
              summary: m had a failover in the last ten minutes
              description: "`trio-sentinel history m` shows why and how long it took."
      - {alertname: MasterDown, eval_time: 5m, exp_alerts: []}
      - {alertname: SentinelsDisagree, eval_time: 5m, exp_alerts: []}
      - {alertname: NoReplica, eval_time: 10m, exp_alerts: []}
      - {alertname: FailoverNotPossible, eval_time: 5m, exp_alerts: []}

  - name: the master dies after one minute, and nothing replaces it, since only one sentinel of three is left
    interval: 15s
    input_series:
      - series: 'redis_sentinel_master_status{instance="a", master_name="m", master_address="10.0.0.5:6379", master_status="ok"}'
        values: 1x3 stale
      - series: 'redis_sentinel_master_status{instance="a", master_name="m", master_address="10.0.0.5:6379", master_status="sdown"}'
        values: _x4 0x40
      - series: 'redis_sentinel_master_ckquorum_status{instance="a", master_name="m", message="OK"}'
        values: 1x3 stale
      - series: 'redis_sentinel_master_ckquorum_status{instance="a", master_name="m", message="NOQUORUM"}'
        values: _x4 0x40
      - series: 'redis_sentinel_master_sentinels{instance="a", master_name="m", master_address="10.0.0.5:6379"}'
        values: 3x44
      - series: 'redis_sentinel_master_ok_sentinels{instance="a", master_name="m", master_address="10.0.0.5:6379"}'
        values: 3x3 1x40
      - series: 'trio_sentinel_failover_possible{instance="a", master_name="m"}'
        values: 1x3 0x40
      - series: 'trio_sentinel_failovers_total{instance="a", master_name="m", result="given-up"}'
        values: 0x7 1x36
    alert_rule_test:
      - {alertname: MasterDown, eval_time: 1m30s, exp_alerts: []}
      - alertname: MasterDown
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: critical, master_name: m}
            exp_annotations:
              runbook: docs/troubleshooting.md#why-did-it-not-fail-over
              summary: m is down, and no replica has replaced it
              description: "`trio-sentinel explain m` shows why there is no failover."
      - alertname: FailoverNotPossible
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: critical, master_name: m}
            exp_annotations:
              runbook: docs/troubleshooting.md#why-did-it-not-fail-over
              summary: If m fails now, the sentinels cannot replace it
              description: "`trio-sentinel explain m` shows what blocks a failover."
      - alertname: FailoverGivenUp
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: warning, master_name: m}
            exp_annotations:
              runbook: docs/troubleshooting.md#why-did-it-not-fail-over
              summary: A failover of m was aborted
              description: "`trio-sentinel history m` shows why."
      - alertname: SentinelMissing
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, master_name: m}
            exp_annotations:
              runbook: docs/maintenance.md#replacing-a-host
              summary: 2 of the sentinels of m are not responding

  - name: after one minute an old master is resynchronised, and loses writes
    interval: 15s
    input_series:
      - series: 'trio_sentinel_data_loss_reports_total{instance="a", master_name="m", verdict="lost"}'
        values: 0x3 1x40
    alert_rule_test:
      - {alertname: DataLoss, eval_time: 45s, exp_alerts: []}
      - alertname: DataLoss
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: critical, master_name: m}
            exp_annotations:
              runbook: docs/loss-reports.md#recovering-lost-writes
              summary: A server of m lost writes in the last hour
              description: "`trio-sentinel history m` shows how much, and when it was written."

  - name: after one minute a master restarts without its data
    interval: 15s
    input_series:
      - {series: 'trio_sentinel_data_loss_doubts_total{instance="a", master_name="m"}', values: 0x3 1x40}
    alert_rule_test:
      - {alertname: DataLossPossible, eval_time: 45s, exp_alerts: []}
      - alertname: DataLossPossible
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: warning, master_name: m}
            exp_annotations:
              runbook: docs/loss-reports.md#how-data-loss-is-reported
              summary: A server of m may have lost writes in the last hour
              description: "`trio-sentinel history m` shows what is known."

  - name: a certificate is due for renewal after five minutes, and expires after ten
    interval: 1m
    input_series:
      - {series: 'trio_sentinel_certificate_expiry_timestamp_seconds{instance="a", file="c.pem"}', values: 600x9}
      - {series: 'trio_sentinel_certificate_renew_by_timestamp_seconds{instance="a", file="c.pem"}', values: 300x9}
    alert_rule_test:
      - {alertname: SentinelCertificateExpiring, eval_time: 4m, exp_alerts: []}
      - alertname: SentinelCertificateExpiring
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, file: c.pem}
            exp_annotations:
              runbook: docs/rotation.md#renewing-certificates
              summary: c.pem at a expires in 4m 0s

  - name: a replica with a small maxmemory is reported, and one without appendonly is not
    interval: 1m
    input_series:
      - series: 'trio_sentinel_replica_difference{master_name="m", replica_address="r:1", code="low-maxmemory", severity="unsafe"}'
        values: 1x15
      - series: 'trio_sentinel_replica_difference{master_name="m", replica_address="r:2", code="other-setting", severity="minor"}'
        values: 1x15
    alert_rule_test:
      - alertname: ReplicaUnfitForPromotion
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: warning, master_name: m, replica_address: "r:1", code: low-maxmemory}
            exp_annotations:
              runbook: docs/preflight.md#what-a-switchover-checks
              summary: "r:1 cannot safely replace m: low-maxmemory"
              description: "`trio-sentinel explain m` shows how it differs from the master."

  - name: a full master is reported with its cause; a loading replica and a short refusal are not
    interval: 15s
    input_series:
      - series: 'trio_sentinel_member_problem{instance="a", master_name="m", role="master", address="h:1", code="maxmemory"}'
        values: 1x12
      - series: 'trio_sentinel_member_problem{instance="b", master_name="m", role="master", address="h:1", code="maxmemory"}'
        values: 1x12
      - series: 'trio_sentinel_member_problem{instance="a", master_name="m", role="replica", address="r:1", code="loading"}'
        values: 1x12
      - series: 'trio_sentinel_member_problem{instance="a", master_name="n", role="master", address="h:2", code="maxclients"}'
        values: _x6 1 1 stale
    alert_rule_test:
      - alertname: MasterRefusesClients
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: critical, master_name: m, code: maxmemory}
            exp_annotations:
              runbook: docs/troubleshooting.md#client-errors-readonly-noreplicas-noauth
              summary: "m is up, but refuses writes or connections: maxmemory"
              description: "`trio-sentinel status m` shows the next step."
      - {alertname: WritesNotReplicated, eval_time: 2m, exp_alerts: []}

  - name: only one sentinel knows a server that is kept detached
    interval: 1m
    input_series:
      - series: 'trio_sentinel_member_problem{instance="c", master_name="m", role="master", address="h:1", code="data-conflict"}'
        values: 1x4
    alert_rule_test:
      - alertname: DataConflict
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: critical, master_name: m}
            exp_annotations:
              runbook: docs/troubleshooting.md#a-server-has-other-data-than-the-master
              summary: A server of m has data that the master lacks, and is kept detached
              description: "`trio-sentinel status m` shows how to keep either."

  - name: the master does not hear its only replica
    interval: 1m
    input_series:
      - series: 'trio_sentinel_member_problem{master_name="m", role="master", address="h:1", code="not-replicated"}'
        values: 1x8
      - series: 'trio_sentinel_member_problem{master_name="m", role="replica", address="r:1", code="link-silent"}'
        values: 1x8
    alert_rule_test:
      - alertname: WritesNotReplicated
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: critical, master_name: m}
            exp_annotations:
              runbook: docs/troubleshooting.md#a-replica-lags-or-keeps-resynchronising
              summary: No replica receives the writes of m
              description: "`trio-sentinel status m` shows the cause."
      - {alertname: ReplicationOrDnsFailing, eval_time: 2m, exp_alerts: []}
      - alertname: ReplicationOrDnsFailing
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, master_name: m, address: "r:1", code: link-silent}
            exp_annotations:
              runbook: docs/troubleshooting.md#a-replica-lags-or-keeps-resynchronising
              summary: "r:1 of m has a problem: link-silent"
              description: "`trio-sentinel explain m` shows how to fix it."
      - {alertname: MasterRefusesClients, eval_time: 6m, exp_alerts: []}

  - name: no relay is usable
    interval: 1m
    input_series:
      - series: 'trio_sentinel_relay_usable{master_name="m", role="master", address="h:1"}'
        values: 1 1 0x8
      - series: 'trio_sentinel_member_problem{master_name="m", role="replica", address="r:1", code="relay-unusable"}'
        values: 1x8
      - series: 'trio_sentinel_durable_replicas{master_name="m"}'
        values: 2x8
    alert_rule_test:
      - {alertname: MasterRelayUnusable, eval_time: 1m, exp_alerts: []}
      - alertname: MasterRelayUnusable
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: critical, master_name: m}
            exp_annotations:
              runbook: docs/relay.md#what-clients-see
              summary: Clients cannot use the relay of m, and no replica has taken over
              description: "`trio-sentinel status m` shows the next step."
      - alertname: DurableModeAtRisk
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, master_name: m, address: "r:1", code: relay-unusable}
            exp_annotations:
              runbook: docs/reasons.md#reasons
              summary: "r:1 of m (W = 2): relay-unusable"
              description: "`trio-sentinel explain m` shows how to fix it."
