# Prometheus alert rules for Cairn; docs/reference/alerts.md has the response to each. Severity "page" needs immediate
# attention, and "ticket" can wait for working hours.
#
# Service discovery drops a deleted pod's target, and its successor has another address, so no rule detects absence by
# instance. A cluster is identified by its cluster_id, and other deployments by whichever of the labels job, namespace
# and app_kubernetes_io_instance they have. A Helm release may move to another job.
groups:
  - name: cairn
    rules:
      # With one series per deployment, it is cheap to search a week for those that have disappeared.
      - record: cairn:nodes:count
        expr: count by (job, namespace, app_kubernetes_io_instance, cluster_id) (cairn_cluster_info or on (job, instance) cairn_build_info)
      - record: cairn:proxies:count
        expr: count by (job, namespace, app_kubernetes_io_instance) (cairn_proxy_clients)
      - record: cairn:status_exporters:count
        expr: count by (job, namespace, app_kubernetes_io_instance) (cairn_status_up)
      - alert: CairnDown
        # Pods found by annotation share a job with other applications, so any target that has exported Cairn's
        # metrics in the last day counts too, as do the Helm chart's labels. Clients do not depend on a status
        # exporter, for which there is CairnStatusAbsent.
        expr: >-
          (up{job=~".*cairn.*", app_kubernetes_io_name!="cairn-reconciler"} == 0
          unless on (job, instance) last_over_time(cairn_status_up[1d]))
          or up{app_kubernetes_io_name=~"cairn|cairn-proxy"} == 0
          or (up == 0 and on (job, instance) last_over_time(cairn_engine_writes_refused[1d]))
          or (up == 0 and on (job, instance) last_over_time(cairn_proxy_clients[1d]))
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} is down"
          description: "In a cluster, a failed primary's replica is promoted. Check the remaining nodes with cairn cluster status HOST:PORT. The clients of a failed proxy need another proxy."
      - alert: CairnNodeAbsent
        # One alert per absent node, so that the restarts of several nodes do not add up.
        expr: max by (namespace, app_kubernetes_io_instance, cluster_id, peer_id, peer) (cairn_cluster_peer_unreachable) == 1
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "Node {{ $labels.peer }} of cluster {{ $labels.cluster_id }} does not respond to the other nodes"
          description: "Start it, or use cairn cluster replace if it is permanently lost. On Kubernetes, check for pending pods."
      - alert: CairnAllNodesAbsent
        # After a downgrade, working nodes may export no cluster_id.
        expr: >-
          (last_over_time(cairn:nodes:count{cluster_id!=""}[7d]) unless on (cluster_id) cairn:nodes:count
          unless on (job, namespace, app_kubernetes_io_instance) (redis_cluster_state == 1
          and on (job, instance) cairn_build_info unless on (job, instance) cairn_cluster_info
          unless redis_cluster_known_nodes == 1))
          or on (job, namespace, app_kubernetes_io_instance) (last_over_time(cairn:nodes:count{cluster_id=""}[7d])
          unless on (job, namespace, app_kubernetes_io_instance) cairn:nodes:count
          unless on (namespace, app_kubernetes_io_instance) cairn:nodes:count{app_kubernetes_io_instance!=""})
        for: 2m
        labels: {severity: page}
        annotations:
          summary: "No node of {{ $labels.job }} {{ $labels.namespace }} {{ $labels.app_kubernetes_io_instance }} {{ $labels.cluster_id }} exports metrics"
          description: "Start the nodes. If they were removed on purpose, silence this alert for 7 days."
      - alert: CairnPrimaryAbsent
        expr: >-
          redis_instance_info and on (job, instance) redis_master_link_up == 0
          and on (job, instance) redis_cluster_enabled == 0 and on (job, instance) cairn_build_info
          unless on (master_replid) redis_instance_info{role="master"}
          unless on (job, instance) redis_master_sync_in_progress == 1
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "The primary of standalone replica {{ $labels.instance }} is gone"
          description: "Start the primary, or promote a replica with REPLICAOF NO ONE."
      - alert: CairnTooFewReplicas
        expr: cairn_shard_too_few_replicas == 1
        for: 3m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} is rejecting writes because it has too few replicas"
          description: "Start its replicas. Lowering replication-acks or min-replicas-to-write restores writes, which a failover can then lose."
      - alert: CairnMaxDiskReached
        expr: cairn_maxdisk_rejecting == 1 unless on (job, instance) redis_slave_info
        for: 2m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} is rejecting writes because its data has reached maxdisk"
          description: "Delete keys, raise maxdisk, or choose a maxmemory-policy that can evict them."
      - alert: CairnWritesFailing
        # Covers the causes that no gauge shows, such as a replica that is connected but slow.
        expr: increase(redis_errors_total{err=~"NOREPLICAS|MISCONF|OOM"}[2m]) > 0 and on (job, instance) cairn_build_info
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} keeps failing requests with {{ $labels.err }}"
          description: "NOREPLICAS: replicas are down or slow. MISCONF: the disk is full or faulty. OOM: maxdisk or total-memory is too low."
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
        # An empty node beside a working cluster is about to join it, or has just been removed.
        expr: >-
          redis_cluster_enabled == 1 and redis_cluster_state == 0 and on (job, instance) cairn_build_info
          unless (redis_cluster_known_nodes == 1 and redis_cluster_slots_assigned == 0
          and on (job, namespace, app_kubernetes_io_instance) redis_cluster_state == 1)
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} reports that the cluster is down"
          description: "cairn cluster status HOST:PORT reports the cause: slots without an owner, or loss of quorum."
      - alert: CairnSlotsUnavailable
        # With cluster-require-full-coverage no, cluster_state stays ok.
        expr: >-
          min by (namespace, app_kubernetes_io_instance, cluster_id)
          ((16384 - redis_cluster_slots_ok and redis_cluster_state == 1) * on (job, instance) group_left (cluster_id) cairn_cluster_info) > 0
        for: 2m
        labels: {severity: page}
        annotations:
          summary: "{{ $value }} slots of cluster {{ $labels.cluster_id }} have no working primary"
          description: "cairn cluster status HOST:PORT reports the shards and the remedy."
      - alert: CairnRedundancyLost
        # A standalone primary does not remember its replicas, so it is compared with the last day.
        expr: >-
          cairn_shard_live_replicas < cairn_shard_replicas
          or (cairn_shard_live_replicas{cluster_id!=""} == 0 and on (cluster_id) cairn_shard_replicas > 0)
          or (cairn_shard_live_replicas{cluster_id=""} == 0 and max_over_time(cairn_shard_live_replicas{cluster_id=""}[1d]) > 0)
          or (cairn_shard_live_replicas{cluster_id=""} == 0 and on (job, instance) last_over_time(redis_slave_info[1d]))
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "Primary {{ $labels.instance }} has only {{ $value }} working replicas"
          description: "Start, replace or add a replica. cairn cluster status HOST:PORT shows the progress of a full sync."
      - alert: CairnNodeNotJoined
        expr: redis_cluster_known_nodes == 1 and redis_cluster_slots_assigned == 0 and on (job, instance) cairn_build_info
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} is empty and belongs to no cluster"
          description: "Use cairn cluster add, or cairn cluster replace if it has lost its disk. Stop it if it was removed."
      - alert: CairnSlotLeftOpen
        # Each completed slot raises the epoch.
        expr: cairn_cluster_slots_open == 1 unless changes(cairn_group_epoch[5m]) > 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "A key-by-key migration on {{ $labels.instance }} completes no slots"
          description: "If it was interrupted, run redis-cli --cluster fix HOST:PORT."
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
      - alert: CairnPurgeOverdue
        expr: cairn_purge_age_seconds > 1.25 * (cairn_purge_interval_seconds > 0)
        for: 1h
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} has not erased deleted data for {{ $value | humanizeDuration }}"
          description: "Run cairn keys purge HOST:PORT, which names the cause if it cannot complete."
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
        expr: redis_master_link_up == 0 and on (job, instance) cairn_build_info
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
        expr: (redis_connected_slave_lag_seconds > 10 and on (job, instance) cairn_build_info) or cairn_replica_staleness_seconds > 30
        for: 2m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} reports high replication lag"
          description: "If the primary fails now, the latest writes are lost. cairn cluster status HOST:PORT shows the lag."
      - alert: CairnStandbyBehind
        # Every node of the standby has the metric, so the alert is grouped by cluster.
        expr: max by (cluster_id) (cairn_standby_lag_seconds * on (job, instance) group_left (cluster_id) cairn_cluster_info) > 60
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "The standby cluster {{ $labels.cluster_id }} is {{ $value | humanizeDuration }} behind"
          description: "If the active site is lost now, so are the writes of that time. See cairn standby status HOST:PORT, and the log of cairn standby run."
      - alert: CairnBackupBehind
        expr: cairn_backup_state{state=~"behind|hole"} == 1
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "The backup of {{ $labels.instance }} is incomplete ({{ $labels.state }})"
          description: "backup_last_error in INFO backup reports the cause."
      - alert: CairnSnapshotOverdue
        # The time comes from the backup storage, so it survives restarts and failovers. It is 0 without a snapshot.
        expr: time() - cairn_backup_last_snapshot_timestamp_seconds > 2 * cairn_backup_snapshot_interval_seconds
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "The shard of {{ $labels.instance }} has no snapshot from the last two backup-snapshot-intervals"
          description: "Restores get slower, and old log is not pruned. See backup_snapshot_error in INFO backup on the shard's members."
      - alert: CairnSnapshotFailing
        expr: cairn_backup_snapshot_failing == 1
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} cannot complete a snapshot"
          description: "backup_snapshot_error in INFO backup reports the cause."
      - alert: CairnBackupCleanupFailing
        expr: cairn_backup_cleanup_failing == 1
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} cannot merge, prune or lock backup objects"
          description: "Backups continue, but the storage grows or its object locks expire. backup_cleanup_error in INFO backup reports the cause."
      - alert: CairnBackupConflict
        expr: cairn_backup_conflict == 1
        labels: {severity: ticket}
        annotations:
          summary: "The backup of {{ $labels.instance }} has conflicting histories"
          description: "A copy of the node uses the same backup-url, or the shard restarted empty or was rolled back. See cairn backup list URL."
      - alert: CairnClientsRefused
        expr: increase(redis_rejected_connections_total[5m]) > 0 and on (job, instance) cairn_build_info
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
      - alert: CairnAllProxiesAbsent
        # CairnDown covers the proxies that still have a target.
        expr: >-
          last_over_time(cairn:proxies:count[7d]) unless cairn:proxies:count
          unless on (namespace, app_kubernetes_io_instance) cairn:proxies:count{app_kubernetes_io_instance!=""}
          unless on (job, namespace, app_kubernetes_io_instance) (up == 0 and on (job, instance) last_over_time(cairn_proxy_clients[1d]))
        for: 2m
        labels: {severity: page}
        annotations:
          summary: "No proxy of {{ $labels.job }} {{ $labels.namespace }} {{ $labels.app_kubernetes_io_instance }} exports metrics"
          description: "Start the proxies. If they were removed on purpose, silence this alert for 7 days."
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
      # The remaining rules need cairn cluster status --metrics-address, or cairn cluster reconcile.
      - alert: CairnStatusUnusable
        # A reconciler that has not found its cluster yet knows nothing about it.
        expr: >-
          cairn_status_health{state="unusable"} == 1
          unless on (job, instance) (cairn_reconcile_blocked and on (job, instance) max_over_time(cairn_status_up[1d]) == 0)
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} reports that its cluster is unusable, or reaches no node"
          description: "cairn cluster status HOST:PORT reports the cause and the remedy."
      - alert: CairnStatusDegraded
        expr: cairn_status_health{state="degraded"} == 1
        for: 30m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} reports that its cluster is degraded"
          description: "cairn cluster status HOST:PORT reports the cause and the remedy."
      - alert: CairnHostLossNotTolerated
        # A cluster on one host, or without replicas, is not meant to survive this.
        expr: >-
          cairn_status_survives_host_loss == 0
          and on (job, instance) count by (job, instance) (cairn_status_survives_host_loss) >= 2
          and on (job, instance) cairn_status_shard_replicas > 0
        for: 30m
        labels: {severity: ticket}
        annotations:
          summary: "The cluster of {{ $labels.instance }} would not survive the loss of host {{ $labels.host }}"
          description: "Spread the nodes over at least three hosts. cairn cluster status HOST:PORT names the shards or voters at risk."
      - alert: CairnZoneLossNotTolerated
        # A cluster in one or two zones, or without replicas, is not meant to survive this.
        expr: >-
          cairn_status_survives_zone_loss == 0
          and on (job, instance) count by (job, instance) (cairn_status_survives_zone_loss) >= 3
          and on (job, instance) cairn_status_shard_replicas > 0
        for: 30m
        labels: {severity: ticket}
        annotations:
          summary: "The cluster of {{ $labels.instance }} would not survive the loss of zone {{ $labels.zone }}"
          description: "Spread the nodes over at least three zones. cairn cluster status HOST:PORT names the shards or voters at risk."
      - alert: CairnStatusAbsent
        expr: >-
          last_over_time(cairn:status_exporters:count[7d]) unless cairn:status_exporters:count
          unless on (namespace, app_kubernetes_io_instance) cairn:status_exporters:count{app_kubernetes_io_instance!=""}
          or on (job, namespace, app_kubernetes_io_instance) up{app_kubernetes_io_name="cairn-reconciler"} == 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "The reconciler or status exporter of {{ $labels.job }} {{ $labels.namespace }} {{ $labels.app_kubernetes_io_instance }} is down"
          description: "The database keeps serving, but is neither reconciled nor assessed. Start the process again."
      - alert: CairnReconcileBlocked
        expr: cairn_reconcile_blocked == 1
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "Reconciler {{ $labels.instance }} can take no safe step"
          description: "Its log reports the cause. It never forces a step or accepts data loss."
      - alert: CairnReconcileSlow
        expr: cairn_reconcile_wanted_nodes and cairn_reconcile_converged == 0
        for: 6h
        labels: {severity: ticket}
        annotations:
          summary: "Reconciler {{ $labels.instance }} has not reached the wanted shape of {{ $value }} nodes"
          description: "Its log shows the current step, and cairn cluster status HOST:PORT the progress of migrations and syncs."
