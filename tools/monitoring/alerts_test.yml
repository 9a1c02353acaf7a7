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
    promql_expr_test:
      - expr: count by (instance, alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 70m
        exp_samples:
          - {labels: '{instance="healed", alertname="CairnRepaired", severity="ticket"}', value: 1}
          - {labels: '{instance="stuck", alertname="CairnRepairBlocked", severity="page"}', value: 1}
          - {labels: '{instance="late", alertname="CairnScrubOverdue", severity="ticket"}', value: 1}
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
