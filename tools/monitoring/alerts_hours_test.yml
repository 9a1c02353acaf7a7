# Unit tests for "promtool test rules" that span hours, and therefore evaluate the rules less often.
rule_files: [alerts.yml]
evaluation_interval: 15m
tests:
  - name: The age of a snapshot is relative to its interval, and counts on primaries
    interval: 5m
    input_series:
      - {series: 'cairn_backup_last_snapshot_timestamp_seconds{instance="hourly"}', values: 60x30}
      - {series: 'cairn_backup_snapshot_interval_seconds{instance="hourly"}', values: 3600x30}
      - {series: 'cairn_backup_last_snapshot_timestamp_seconds{instance="daily"}', values: 60x30}
      - {series: 'cairn_backup_snapshot_interval_seconds{instance="daily"}', values: 86400x30}
      - {series: 'cairn_backup_last_snapshot_timestamp_seconds{instance="never"}', values: 0x30}
      - {series: 'cairn_backup_snapshot_interval_seconds{instance="never"}', values: 3600x30}
      - {series: 'cairn_backup_last_snapshot_timestamp_seconds{instance="restarted"}', values: 3600x26 0 3600x2}
      - {series: 'cairn_backup_snapshot_interval_seconds{instance="restarted"}', values: 3600x30}
      - {series: 'cairn_backup_last_snapshot_timestamp_seconds{instance="replica"}', values: 0x30}
      - {series: 'cairn_backup_snapshot_failing{instance="replica"}', values: 1x30}
      - {series: 'cairn_backup_cleanup_failing{instance="daily"}', values: 1x30}
    promql_expr_test:
      - expr: count by (alertname, instance) (last_over_time(ALERTS{alertstate="firing"}[150m]))
        eval_time: 150m
        exp_samples:
          - {labels: '{alertname="CairnSnapshotOverdue", instance="hourly"}', value: 1}
          - {labels: '{alertname="CairnSnapshotOverdue", instance="never"}', value: 1}
          - {labels: '{alertname="CairnSnapshotFailing", instance="replica"}', value: 1}
          - {labels: '{alertname="CairnBackupCleanupFailing", instance="daily"}', value: 1}
  - name: The loss of a host or zone counts only where it is meant to be tolerated
    interval: 5m
    input_series:
      - {series: 'cairn_status_shard_replicas{instance="spread"}', values: 1x7}
      - {series: 'cairn_status_survives_host_loss{instance="spread", host="a"}', values: 0x7}
      - {series: 'cairn_status_survives_host_loss{instance="spread", host="b"}', values: 1x7}
      - {series: 'cairn_status_survives_zone_loss{instance="spread", zone="a"}', values: 0x7}
      - {series: 'cairn_status_survives_zone_loss{instance="spread", zone="b"}', values: 1x7}
      - {series: 'cairn_status_survives_zone_loss{instance="spread", zone="c"}', values: 1x7}
      - {series: 'cairn_status_shard_replicas{instance="laptop"}', values: 1x7}
      - {series: 'cairn_status_survives_host_loss{instance="laptop", host="a"}', values: 0x7}
      - {series: 'cairn_status_survives_zone_loss{instance="laptop", zone="a"}', values: 0x7}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="CairnHostLossNotTolerated", instance="spread"}', value: 1}
          - {labels: '{alertname="CairnZoneLossNotTolerated", instance="spread"}', value: 1}
  - name: A reconciler that is down, blocked or slow pages nobody
    interval: 5m
    input_series:
      - {series: 'up{job="cairn-down"}', values: 1 0x73}
      - {series: 'cairn_status_up{job="cairn-down"}', values: 1 stale}
      - {series: 'up{job="cairn-crashing", app_kubernetes_io_name="cairn-reconciler"}', values: 0x73}
      - {series: 'cairn_reconcile_blocked{job="blocked"}', values: 1x73}
      - {series: 'cairn_reconcile_converged{job="slow"}', values: 0x73}
      - {series: 'cairn_reconcile_wanted_nodes{job="slow"}', values: 9x73}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 6h
        exp_samples:
          - {labels: '{alertname="CairnStatusAbsent", job="cairn-down"}', value: 1}
          - {labels: '{alertname="CairnStatusAbsent", job="cairn-crashing"}', value: 1}
          - {labels: '{alertname="CairnReconcileBlocked", job="blocked"}', value: 1}
          - {labels: '{alertname="CairnReconcileSlow", job="slow"}', value: 1}
