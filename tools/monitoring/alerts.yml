# Alert rules for the metrics of Cairn (docs/metrics.md). "page" should wake somebody, "ticket" can
# wait for the morning.
groups:
  - name: cairn
    rules:
      - alert: CairnDown
        # Pods found by annotation share a job with other applications, so any target that has exported Cairn's
        # metrics in the last day counts too, as does the Helm chart's label.
        expr: >-
          up{job=~".*cairn.*"} == 0
          or up{app_kubernetes_io_name="cairn"} == 0
          or (up == 0 and on (job, instance) last_over_time(cairn_engine_writes_refused[1d]))
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          description: "In a cluster a replica takes its place: cairn cluster status HOST:PORT tells what is left."
      - alert: CairnWritesRefused
        expr: cairn_engine_writes_refused == 1
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} refuses writes"
          description: "engine_writes_refused in INFO engine says why; mostly the disk is full."
      - alert: CairnDiskFailed
        expr: cairn_engine_failed == 1 or cairn_log_failed == 1 or cairn_log_stalled == 1
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} can't write to its disk"
          description: "Make room if the disk is full, else replace the node."
      - alert: CairnClusterDown
        expr: redis_cluster_enabled == 1 and redis_cluster_state == 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "The cluster does not serve, as {{ $labels.instance }} sees it"
          description: "cairn cluster status HOST:PORT says why: slots without an owner, or too few voters."
      - alert: CairnDamage
        expr: cairn_engine_corruptions_total > 0 or cairn_engine_corrupt_records_total > 0
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} has found damaged data"
          description: "Run cairn check on a copy of the folder; restore or replace the node."
      - alert: CairnDiskFillsUp
        expr: cairn_disk_available_bytes < 0.2 * cairn_disk_total_bytes
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanize1024 }}B left on its disk"
          description: "Below free-space-reserve writes are refused."
      - alert: CairnReplicaLinkDown
        expr: redis_master_link_up == 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "The replica {{ $labels.instance }} has no link to its primary"
          description: "Its log says why the last one ended."
      - alert: CairnSlowDisk
        expr: rate(cairn_log_sync_seconds_total[5m]) / (rate(cairn_log_syncs_total[5m]) > 0) > 0.5
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "A sync of the log takes {{ $value | humanizeDuration }} on {{ $labels.instance }}"
          description: "Replies to writes wait for it."
      - alert: CairnStoreBehind
        expr: rate(cairn_store_stall_seconds_total[10m]) > 0.1 or cairn_store_l0_sublevels >= 20
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} gets more writes than its disk takes"
          description: "Writes have to wait. Spread them over more shards, or use a faster disk."
      - alert: CairnReplicaLags
        expr: redis_connected_slave_lag_seconds > 10 or cairn_replica_staleness_seconds > 30
        for: 2m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: a replica stays behind"
          description: "If its primary fails now, the newest writes are lost. cairn cluster status HOST:PORT shows how far it is."
      - alert: CairnBackupBehind
        expr: cairn_backup_state{state=~"behind|hole"} == 1
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "The backup of {{ $labels.instance }} is not complete ({{ $labels.state }})"
          description: "backup_last_error in INFO backup says what keeps it."
      - alert: CairnBackupConflict
        expr: cairn_backup_conflict == 1
        labels: {severity: ticket}
        annotations:
          summary: "The backup of {{ $labels.instance }} has conflicting histories"
          description: "A copy of the node uses the same backup-url, or the shard restarted empty or was rolled back. See cairn backup list URL."
      - alert: CairnClientsRefused
        expr: increase(redis_rejected_connections_total[5m]) > 0
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} refuses connections: maxclients is reached"
          description: "Look for clients that do not reuse connections: CLIENT LIST."
      - alert: CairnCertificateExpiresSoon
        expr: cairn_tls_cert_expires_in_days and cairn_tls_cert_renewal_due == 1
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "A TLS certificate of {{ $labels.instance }} expires in {{ $value }} days"
          description: "INFO tls shows which one. Write the renewed files over the old ones; the node reloads them."
      - alert: CairnCertificateExpiring
        expr: cairn_tls_cert_expires_in_days < 2 and cairn_tls_cert_renewal_due == 1
        for: 10m
        labels: {severity: page}
        annotations:
          summary: "A TLS certificate of {{ $labels.instance }} expires in {{ $value }} days"
          description: "Clients and other nodes cannot connect once it has expired. INFO tls shows which one."
      - alert: CairnCertificateReloadFailed
        expr: cairn_tls_reload_failed == 1
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} cannot load its TLS certificate files"
          description: "It uses the previous certificates, but would not start. See tls_reload_error in INFO tls."
