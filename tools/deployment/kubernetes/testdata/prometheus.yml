global:
  scrape_interval: 10s
  evaluation_interval: 10s
rule_files: [RULES]
scrape_configs:
  - job_name: kubernetes-pods
    kubernetes_sd_configs:
      - role: pod
        kubeconfig_file: KUBECONFIG
        namespaces:
          names: [NAMESPACE]
    # The usual discovery by annotation, as in the prometheus-community chart.
    relabel_configs:
      - action: keep
        source_labels: [__meta_kubernetes_pod_annotation_prometheus_io_scrape]
        regex: "true"
      - action: drop
        source_labels: [__meta_kubernetes_pod_phase]
        regex: Pending|Succeeded|Failed
      - target_label: __address__
        source_labels: [__meta_kubernetes_pod_ip, __meta_kubernetes_pod_annotation_prometheus_io_port]
        separator: ":"
      - action: labelmap
        regex: __meta_kubernetes_pod_label_(.+)
      - target_label: namespace
        source_labels: [__meta_kubernetes_namespace]
      - target_label: pod
        source_labels: [__meta_kubernetes_pod_name]
