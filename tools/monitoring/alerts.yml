# Prometheus alert rules for Cairn; see docs/reference/metrics.md. Severity "page" needs immediate attention, and
# "ticket" can wait for working hours.
groups:
  - name: cairn
    rules:
      - alert: CairnDown
        # Pods found by annotation share a job with other applications, so any target that has exported Cairn's
        # metrics in the last day counts too, as do the Helm chart's labels.
        expr: >-
          up{job=~".*cairn.*"} == 0
          or up{app_kubernetes_io_name=~"cairn|cairn-proxy"} == 0
          or (up == 0 and on (job, instance) last_over_time(cairn_engine_writes_refused[1d]))
          or (up == 0 and on (job, instance) last_over_time(cairn_proxy_clients[1d]))
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} is down"
          description: "In a cluster, a failed primary's replica is promoted. Check the remaining nodes with cairn cluster status HOST:PORT. The clients of a failed proxy need another proxy."
      - alert: CairnWritesRefused
        expr: cairn_engine_writes_refused == 1
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} is rejecting writes"
          description: "engine_writes_refused in INFO engine reports the cause, which is usually a full disk."
      - alert: CairnDiskFailed
        expr: cairn_engine_failed == 1 or cairn_log_failed == 1 or cairn_log_stalled == 1
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} cannot write to its disk"
          description: "If the disk is full, free disk space. Otherwise replace the node."
      - alert: CairnClusterDown
        expr: redis_cluster_enabled == 1 and redis_cluster_state == 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} reports that the cluster is down"
          description: "cairn cluster status HOST:PORT reports the cause: slots without an owner, or loss of quorum."
      - alert: CairnPrimaryLostData
        expr: cairn_replication_primary_lost_data == 1
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} has data that its primary has lost"
          description: "This replica may have the last copy. Run cairn cluster status on it for the remedy."
      - alert: CairnRollback
        expr: cairn_rollback_discarded_keys and cairn_rollbacks > 0
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} has discarded writes to {{ $value }} keys after a failover"
          description: "cairn cluster status shows how many were saved, and how to load them. Delete the files to clear this alert."
      - alert: CairnDamage
        # The counters outlive a corrupt file, so only their growth counts on a node that scrubs.
        expr: >-
          cairn_engine_health{state="corrupt"} == 1
          or ignoring(state) increase(cairn_engine_corrupt_records_total[1h]) > 0
          or ignoring(state) (cairn_engine_corruptions_total + cairn_engine_corrupt_records_total > 0 unless cairn_scrub_age_seconds)
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} has detected data corruption"
          description: "cairn cluster status HOST:PORT names the files, and shows the automatic repair or the remedy."
      - alert: CairnRepairBlocked
        expr: cairn_engine_repair_blocked == 1
        for: 15m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} cannot recover from a disk fault automatically"
          description: "cairn cluster status HOST:PORT reports the reason and the remedy."
      - alert: CairnRepairFailing
        expr: increase(cairn_engine_repair_failures_total[1h]) > 0
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} has failed to fetch a new copy of its data"
          description: "It keeps its old store. cairn cluster status HOST:PORT shows the error."
      - alert: CairnRepaired
        expr: increase(cairn_engine_repairs_total[1h]) > 0 or increase(cairn_engine_handovers_total[1h]) > 0
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} was repaired, or failed over because of its disk"
          description: "cairn cluster status HOST:PORT shows the cause. Check the disk, and replace it if this recurs."
      - alert: CairnReplicasDiffer
        expr: cairn_scrub_different_slots > 0
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} differs from another member of its shard in {{ $value }} slots"
          description: "This is not repaired automatically. cairn cluster status HOST:PORT shows how to keep either copy."
      - alert: CairnScrubOverdue
        expr: cairn_scrub_age_seconds > 2 * (cairn_scrub_interval_seconds > 0)
        for: 1h
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} has completed no scrub for {{ $value | humanizeDuration }}"
          description: "Run cairn cluster scrub HOST:PORT, or raise scrub-max-bandwidth."
      - alert: CairnDiskStalled
        expr: max_over_time(cairn_engine_disk_stall_seconds[10m]) >= 5
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} has waited {{ $value | humanizeDuration }} for a disk operation"
          description: "Check the device. At disk-stall-timeout, a cluster primary with a healthy replica exits."
      - alert: CairnDiskFillsUp
        expr: (cairn_disk_available_bytes + cairn_log_retained_bytes or cairn_disk_available_bytes) < 0.2 * cairn_disk_total_bytes
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanize1024 }}B of free disk space"
          description: "Writes are rejected when free space falls below free-space-reserve."
      - alert: CairnReplicaLinkDown
        expr: redis_master_link_up == 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "Replica {{ $labels.instance }} is disconnected from its primary"
          description: "The replica's server log reports why the connection was lost."
      - alert: CairnSlowDisk
        expr: rate(cairn_log_sync_seconds_total[5m]) / (rate(cairn_log_syncs_total[5m]) > 0) > 0.5
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "Log syncs take {{ $value | humanizeDuration }} on {{ $labels.instance }}"
          description: "Slow syncs delay the replies to writes."
      - alert: CairnStoreBehind
        expr: rate(cairn_store_stall_seconds_total[10m]) > 0.1 or cairn_store_l0_sublevels >= 20
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} receives writes faster than its disk can absorb them"
          description: "Compactions are behind, and writes are stalling or soon will. Add shards or use a faster disk."
      - alert: CairnReplicaLags
        expr: redis_connected_slave_lag_seconds > 10 or cairn_replica_staleness_seconds > 30
        for: 2m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} reports high replication lag"
          description: "If the primary fails now, the latest writes are lost. cairn cluster status HOST:PORT shows the lag."
      - alert: CairnBackupBehind
        expr: cairn_backup_state{state=~"behind|hole"} == 1
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "The backup of {{ $labels.instance }} is incomplete ({{ $labels.state }})"
          description: "backup_last_error in INFO backup reports the cause."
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
          summary: "{{ $labels.instance }} is rejecting connections because maxclients is reached"
          description: "Use CLIENT LIST to find clients that do not reuse connections."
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
      - alert: CairnProxyShardUnavailable
        expr: increase(cairn_proxy_unavailable_errors_total[2m]) > 0
        for: 3m
        labels: {severity: page}
        annotations:
          summary: "Proxy {{ $labels.instance }} is failing requests because a shard is unavailable"
          description: "Requests have waited for --retry-for. Run cairn cluster status NODE:PORT from the proxy's host."
      - alert: CairnProxyTopologyStale
        expr: cairn_proxy_topology_age_seconds > 60
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "Proxy {{ $labels.instance }} has not read the topology for {{ $value | humanizeDuration }}"
          description: "No node responds, or the nodes reject the proxy's account. Its log reports the cause."
      - alert: CairnProxyRejecting
        expr: increase(cairn_proxy_rejected_connections_total[5m]) > 0 or increase(cairn_proxy_memory_errors_total[5m]) > 0
        labels: {severity: ticket}
        annotations:
          summary: "Proxy {{ $labels.instance }} is rejecting connections or requests"
          description: "Check its --max-clients, --memory and --protected-mode, and maxclients on the nodes."
