# Unit tests for "promtool test rules".
rule_files: [alerts.yml]
tests:
  - name: CairnDown matches nodes in a shared job, and no other application
    interval: 1m
    input_series:
      - {series: 'up{job="kubernetes-pods", instance="chart", app_kubernetes_io_name="cairn"}', values: 0x10}
      - {series: 'up{job="kubernetes-pods", instance="annotated"}', values: 1 1 0x8}
      - {series: 'cairn_engine_writes_refused{job="kubernetes-pods", instance="annotated"}', values: 0 0 stale}
      - {series: 'up{job="kubernetes-pods", instance="other"}', values: 0x10}
      - {series: 'up{job="cairn", instance="static"}', values: 0x10}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="CairnDown", alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{instance="chart"}', value: 1}
          - {labels: '{instance="annotated"}', value: 1}
          - {labels: '{instance="static"}', value: 1}
  - name: Certificate alerts ignore short-lived certificates that are renewed in time
    interval: 1m
    input_series:
      - {series: 'cairn_tls_cert_expires_in_days{instance="short-lived"}', values: 0.5x15}
      - {series: 'cairn_tls_cert_renewal_due{instance="short-lived"}', values: 0x15}
      - {series: 'cairn_tls_cert_expires_in_days{instance="due"}', values: 20x15}
      - {series: 'cairn_tls_cert_renewal_due{instance="due"}', values: 1x15}
      - {series: 'cairn_tls_cert_expires_in_days{instance="urgent"}', values: 1x15}
      - {series: 'cairn_tls_cert_renewal_due{instance="urgent"}', values: 1x15}
    promql_expr_test:
      - expr: count by (instance, severity) (ALERTS{alertname=~"CairnCertificate.*", alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{instance="due", severity="ticket"}', value: 1}
          - {labels: '{instance="urgent", severity="ticket"}', value: 1}
          - {labels: '{instance="urgent", severity="page"}', value: 1}
  - name: Disk faults page only if the node cannot recover automatically
    interval: 1m
    input_series:
      - {series: 'cairn_engine_repair_blocked{instance="healed"}', values: 0x50 1x10 0x10}
      - {series: 'cairn_engine_repairs_total{instance="healed"}', values: 0x65 1x5}
      - {series: 'cairn_engine_corruptions_total{instance="healed"}', values: 0x50 1x20}
      - {series: 'cairn_engine_corrupt_records_total{instance="healed"}', values: 0x70}
      - {series: 'cairn_scrub_age_seconds{instance="healed"}', values: 9000x70}
      - {series: 'cairn_scrub_interval_seconds{instance="healed"}', values: 0x70}
      - {series: 'cairn_engine_repair_blocked{instance="stuck"}', values: 1x70}
      - {series: 'cairn_scrub_age_seconds{instance="late"}', values: 9000x70}
      - {series: 'cairn_scrub_interval_seconds{instance="late"}', values: 3600x70}
      - {series: 'cairn_purge_age_seconds{instance="late"}', values: 120000x70}
      - {series: 'cairn_purge_interval_seconds{instance="late"}', values: 86400x70}
    promql_expr_test:
      - expr: count by (instance, alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 70m
        exp_samples:
          - {labels: '{instance="healed", alertname="CairnRepaired", severity="ticket"}', value: 1}
          - {labels: '{instance="stuck", alertname="CairnRepairBlocked", severity="page"}', value: 1}
          - {labels: '{instance="late", alertname="CairnScrubOverdue", severity="ticket"}', value: 1}
          - {labels: '{instance="late", alertname="CairnPurgeOverdue", severity="ticket"}', value: 1}
  - name: Proxies page for lasting failures, and not for one slow failover
    interval: 30s
    input_series:
      - {series: 'cairn_proxy_unavailable_errors_total{instance="failover"}', values: 0x17 50x2}
      - {series: 'cairn_proxy_topology_age_seconds{instance="failover"}', values: 0x19 30}
      - {series: 'cairn_proxy_rejected_connections_total{instance="failover"}', values: 7x20}
      - {series: 'cairn_proxy_unavailable_errors_total{instance="outage"}', values: 0+5x20}
      - {series: 'cairn_proxy_topology_age_seconds{instance="isolated"}', values: 0+30x20}
      - {series: 'cairn_proxy_rejected_connections_total{instance="clients"}', values: 0x17 1x2}
      - {series: 'cairn_proxy_memory_errors_total{instance="memory"}', values: 0x17 1x2}
      - {series: 'up{job="kubernetes-pods", instance="chart", app_kubernetes_io_name="cairn-proxy"}', values: 0x20}
      - {series: 'up{job="kubernetes-pods", instance="annotated"}', values: 1 1 0x18}
      - {series: 'cairn_proxy_clients{job="kubernetes-pods", instance="annotated"}', values: 0 0 stale}
    promql_expr_test:
      - expr: count by (instance, alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{instance="outage", alertname="CairnProxyShardUnavailable"}', value: 1}
          - {labels: '{instance="isolated", alertname="CairnProxyTopologyStale"}', value: 1}
          - {labels: '{instance="clients", alertname="CairnProxyRejecting"}', value: 1}
          - {labels: '{instance="memory", alertname="CairnProxyRejecting"}', value: 1}
          - {labels: '{instance="chart", alertname="CairnDown"}', value: 1}
          - {labels: '{instance="annotated", alertname="CairnDown"}', value: 1}
  - name: A deployment that disappears alerts, with any kind of discovery
    interval: 1m
    input_series:
      - {series: 'cairn_cluster_info{job="cairn", instance="a", cluster_id="static"}', values: 1x4 stale}
      - {series: 'cairn_cluster_info{job="cairn", instance="b", cluster_id="remains"}', values: 1x15}
      - {series: 'cairn_build_info{job="pods", instance="c", app_kubernetes_io_instance="db"}', values: 1x4 stale}
      - {series: 'cairn_cluster_info{job="pods", instance="c", app_kubernetes_io_instance="db", cluster_id="annotated"}', values: _ 1x3 stale}
      - {series: 'cairn_cluster_info{job="db-nodes", namespace="n", instance="d", cluster_id="monitored"}', values: 1x4 stale}
      - {series: 'cairn_build_info{job="standalone", instance="e"}', values: 1x4 stale}
      - {series: 'cairn_proxy_clients{job="pods", instance="f"}', values: 1x4 stale}
    promql_expr_test:
      - expr: count by (alertname, cluster_id) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="CairnAllNodesAbsent", cluster_id="static"}', value: 1}
          - {labels: '{alertname="CairnAllNodesAbsent", cluster_id="annotated"}', value: 1}
          - {labels: '{alertname="CairnAllNodesAbsent", cluster_id="monitored"}', value: 1}
          - {labels: '{alertname="CairnAllNodesAbsent"}', value: 1}
          - {labels: '{alertname="CairnAllProxiesAbsent"}', value: 1}
  - name: A downgrade, another job and a reconciler that has seen no cluster do not page
    interval: 1m
    input_series:
      - {series: 'cairn_cluster_info{job="downgraded", instance="a", cluster_id="x"}', values: 1x4 stale}
      - {series: 'cairn_build_info{job="downgraded", instance="a"}', values: 1x30}
      - {series: 'redis_cluster_state{job="downgraded", instance="a"}', values: 1x30}
      - {series: 'cairn_build_info{job="pods", instance="b", app_kubernetes_io_instance="db"}', values: 1x4 stale}
      - {series: 'cairn_build_info{job="db-metrics", instance="b", app_kubernetes_io_instance="db"}', values: _x5 1x25}
      - {series: 'cairn_proxy_clients{job="pods", instance="c", app_kubernetes_io_instance="db"}', values: 1x4 stale}
      - {series: 'cairn_proxy_clients{job="db-metrics", instance="c", app_kubernetes_io_instance="db"}', values: _x5 1x25}
      - {series: 'cairn_status_up{job="pods", instance="d", app_kubernetes_io_instance="db"}', values: 1x4 stale}
      - {series: 'cairn_status_up{job="db-metrics", instance="d", app_kubernetes_io_instance="db"}', values: _x5 0x25}
      - {series: 'cairn_status_health{job="db-metrics", instance="d", state="unusable"}', values: _x5 1x25}
      - {series: 'cairn_reconcile_blocked{job="db-metrics", instance="d"}', values: _x5 1x25}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 28m
        exp_samples:
          - {labels: '{alertname="CairnReconcileBlocked"}', value: 1}
  - name: A promoted standalone replica is the only copy
    interval: 1m
    input_series:
      - {series: 'redis_slave_info{instance="promoted"}', values: 1x4 stale}
      - {series: 'cairn_shard_live_replicas{instance="promoted"}', values: _x5 0x15}
      - {series: 'cairn_shard_live_replicas{instance="single"}', values: 0x20}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 18m
        exp_samples:
          - {labels: '{alertname="CairnRedundancyLost", instance="promoted"}', value: 1}
  - name: Forming a cluster, new addresses and a rolling restart do not alert
    interval: 1m
    input_series:
      - {series: 'cairn_build_info{job="pods", instance="old"}', values: 1x4 stale}
      - {series: 'cairn_cluster_info{job="pods", instance="old", cluster_id="x"}', values: _ 1x3 stale}
      - {series: 'cairn_cluster_info{job="pods", instance="new", cluster_id="x"}', values: _x6 1x20}
      - {series: 'cairn_cluster_peer_unreachable{instance="new", peer_id="a"}', values: _x6 1x3 stale}
      - {series: 'cairn_cluster_peer_unreachable{instance="new", peer_id="b"}', values: _x10 1x3 stale}
    promql_expr_test:
      - expr: count by (alertname, instance) (last_over_time(ALERTS{alertstate="firing"}[20m]))
        eval_time: 20m
        exp_samples: []
  - name: Errors page only if they last, and only for Cairn
    interval: 1m
    input_series:
      - {series: 'cairn_build_info{instance="slow"}', values: 1x20}
      - {series: 'redis_errors_total{instance="slow", err="NOREPLICAS"}', values: 0+5x20}
      - {series: 'cairn_build_info{instance="restart"}', values: 1x20}
      - {series: 'redis_errors_total{instance="restart", err="NOREPLICAS"}', values: 0x4 50 90x15}
      - {series: 'redis_errors_total{instance="restart", err="WRONGTYPE"}', values: 0+5x20}
      - {series: 'redis_errors_total{instance="redis", err="OOM"}', values: 0+5x20}
    promql_expr_test:
      - expr: count by (alertname, instance) (last_over_time(ALERTS{alertstate="firing"}[20m]))
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="CairnWritesFailing", instance="slow"}', value: 1}
  - name: A standby that stays behind raises one alert
    interval: 1m
    input_series:
      - {series: 'cairn_cluster_info{job="cairn", instance="a", cluster_id="stopped"}', values: 1x20}
      - {series: 'cairn_cluster_info{job="cairn", instance="b", cluster_id="stopped"}', values: 1x20}
      - {series: 'cairn_cluster_info{job="cairn", instance="c", cluster_id="restarted"}', values: 1x20}
      - {series: 'cairn_standby_lag_seconds{job="cairn", instance="a"}', values: 0+60x20}
      - {series: 'cairn_standby_lag_seconds{job="cairn", instance="b"}', values: 0+60x20}
      - {series: 'cairn_standby_lag_seconds{job="cairn", instance="c"}', values: 0+60x3 1x16}
    promql_expr_test:
      - expr: count by (cluster_id) (last_over_time(ALERTS{alertname="CairnStandbyBehind", alertstate="firing"}[20m]))
        eval_time: 20m
        exp_samples:
          - {labels: '{cluster_id="stopped"}', value: 1}
  - name: The metrics of a Redis exporter raise no alert
    interval: 1m
    input_series:
      - {series: 'redis_cluster_enabled{instance="redis"}', values: 1x20}
      - {series: 'redis_cluster_state{instance="redis"}', values: 0x20}
      - {series: 'redis_master_link_up{instance="redis"}', values: 0x20}
      - {series: 'redis_connected_slave_lag_seconds{instance="redis"}', values: 60x20}
      - {series: 'redis_rejected_connections_total{instance="redis"}', values: 0+5x20}
    promql_expr_test:
      - expr: count by (alertname) (last_over_time(ALERTS{alertstate="firing"}[20m]))
        eval_time: 20m
        exp_samples: []
