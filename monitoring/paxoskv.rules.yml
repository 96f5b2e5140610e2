# Prometheus alerts.  Severity "page" means that an outage or data loss is happening or imminent.  Severity "ticket" means that
# the cluster is still serving, and the problem can wait for working hours.
#
# Replace https://example.org/paxoskv/docs in each runbook_url with the address of your copy of the manual;
# docs/operating/monitoring.md has the command.

groups:
  - name: paxoskv
    rules:
      # ---------------------------------------------------------------- page

      # Only fresh samples count, because sql_exporter keeps serving the last values of a server that is down.
      - alert: PaxoskvNoMajority
        expr: |
          max by (cluster_name) (
            paxoskv_node_quorum * (paxoskv_node_leader_id > bool 0)
              * (time() - paxoskv_node_read_timestamp_seconds < bool 60)) == 0
        for: 30s
        labels: {severity: page}
        annotations:
          summary: 'No node of cluster {{ $labels.cluster_name }} can reach a majority, so writes are rejected'
          runbook_url: https://example.org/paxoskv/docs/operating/troubleshooting.md#no-majority

      # A node that is cut off says "unavailable" while the others serve, so all nodes have to say it.
      - alert: PaxoskvUnavailable
        expr: |
          min by (cluster_name) (
            paxoskv_health_active{verdict="unavailable"}
              and on (cluster_name, node_id) time() - paxoskv_node_read_timestamp_seconds < 60) == 1
        for: 1m
        labels: {severity: page}
        annotations:
          summary: 'Cluster {{ $labels.cluster_name }} is not serving its clients; "paxosctl health" lists the problems'
          runbook_url: https://example.org/paxoskv/docs/operating/monitoring.md#health

      - alert: PaxoskvNoPrimary
        expr: |
          max by (cluster_name) (
            paxoskv_schemas_is_primary * (time() - paxoskv_node_read_timestamp_seconds < bool 60)) == 0
        for: 30s
        labels: {severity: page}
        annotations:
          summary: 'Cluster {{ $labels.cluster_name }} has no primary, so writes to its tables are rejected'
          runbook_url: https://example.org/paxoskv/docs/operating/troubleshooting.md#no-primary

      - alert: PaxoskvNoSuccessor
        expr: |
          (paxoskv_schemas_no_successor == 1
            or max without (peer_id) (paxoskv_standby_successor and paxoskv_standby_voter == 1) == 0)
          and time() - paxoskv_node_read_timestamp_seconds < 60
        for: 1m
        labels: {severity: page}
        annotations:
          summary: 'No other node of cluster {{ $labels.cluster_name }} could take over from the primary, node {{ $labels.node_id }}'
          runbook_url: https://example.org/paxoskv/docs/operating/troubleshooting.md#no-node-could-take-over

      - alert: PaxoskvClusterSilent
        expr: |
          time() - max by (cluster_name) (last_over_time(paxoskv_node_read_timestamp_seconds[12h])) > 120
        labels: {severity: page}
        annotations:
          summary: 'No node of cluster {{ $labels.cluster_name }} has reported metrics for two minutes'
          runbook_url: https://example.org/paxoskv/docs/operating/troubleshooting.md#no-majority

      # Clients that time out make few calls, which the cluster-wide ratio would hide, so each node is checked as well.
      - alert: PaxoskvCallsFail
        expr: |
          sum by (cluster_name) (
            rate(paxoskv_refused_calls_total{reason!~"other|cancelled|request_id|quota"}[2m])
            or rate(paxoskv_call_duration_seconds_count{outcome="unknown"}[2m]))
          / sum by (cluster_name) (rate(paxoskv_call_duration_seconds_count[2m])) > 0.05
          or max by (cluster_name) (
            sum by (cluster_name, node_id) (
              rate(paxoskv_refused_calls_total{reason="timeout"}[2m])
              or rate(paxoskv_call_duration_seconds_count{outcome="unknown"}[2m]))
            / sum by (cluster_name, node_id) (rate(paxoskv_call_duration_seconds_count[2m])) > 0.05)
        for: 2m
        labels: {severity: page}
        annotations:
          summary: '{{ $value | humanizePercentage }} of the calls to cluster {{ $labels.cluster_name }}, or to one of its nodes, are rejected or time out'
          runbook_url: https://example.org/paxoskv/docs/operating/troubleshooting.md#calls-fail

      - alert: PaxoskvRowsDiffer
        expr: paxoskv_refused_now{reason="rows_differ"} == 1
        labels: {severity: page}
        annotations:
          summary: 'Node {{ $labels.node_id }} of cluster {{ $labels.cluster_name }} has diverged; acknowledged writes may have been lost'
          runbook_url: https://example.org/paxoskv/docs/operating/disaster-recovery.md#a-node-has-diverged

      - alert: PaxoskvDisksFull
        expr: |
          sum by (cluster_name) (
            (paxoskv_node_log_disk_free_bytes / paxoskv_node_log_disk_bytes < bool 0.05)
            + (paxoskv_node_data_disk_free_bytes / paxoskv_node_data_disk_bytes < bool 0.05) > bool 0)
          > count by (cluster_name) (paxoskv_node_log_disk_bytes) / 2
        for: 1m
        labels: {severity: page}
        annotations:
          summary: 'Disks are almost full on a majority of cluster {{ $labels.cluster_name }}; writes will stop when they fill up'
          runbook_url: https://example.org/paxoskv/docs/operating/troubleshooting.md#a-disk-is-full

      - alert: PaxoskvShardDetached
        expr: |
          max by (cluster_name, shard_name) (
            paxoskv_shard_detached and ignoring (shard_name) (time() - paxoskv_node_read_timestamp_seconds < 60)) == 1
        for: 1m
        labels: {severity: page}
        annotations:
          summary: 'Shard {{ $labels.shard_name }} (cluster {{ $labels.cluster_name }}) is detached, and serves no keys'
          runbook_url: https://example.org/paxoskv/docs/operating/troubleshooting.md#a-shard-is-detached

      # Each restart of another shard's node can lose a burst of calls, so half of the scrapes have to find new failures.
      - alert: PaxoskvShardCallsFail
        expr: |
          max by (cluster_name, shard_name) (
            changes(paxoskv_shard_failed_calls_total[2m]) / count_over_time(paxoskv_shard_failed_calls_total[2m])) >= 0.5
        for: 2m
        labels: {severity: page}
        annotations:
          summary: 'Calls from shard {{ $labels.shard_name }} (cluster {{ $labels.cluster_name }}) to another shard are failing; see paxoskv.shards'
          runbook_url: https://example.org/paxoskv/docs/operating/troubleshooting.md#calls-to-another-shard-fail

      # The lowest age counts, because a lagging node still has intents that were finished long ago.
      - alert: PaxoskvIntentOld
        expr: |
          min by (cluster_name, shard_name) (
            paxoskv_shard_intent_age_seconds and ignoring (shard_name) (time() - paxoskv_node_read_timestamp_seconds < 60)) > 60
        for: 1m
        labels: {severity: page}
        annotations:
          summary: 'A transaction across shards has held keys of shard {{ $labels.shard_name }} (cluster {{ $labels.cluster_name }}) for {{ $value | humanizeDuration }}'
          runbook_url: https://example.org/paxoskv/docs/operating/troubleshooting.md#an-intent-is-old

      # ---------------------------------------------------------------- ticket

      - alert: PaxoskvDegraded
        expr: |
          min by (cluster_name) (
            paxoskv_health_active{verdict="healthy"}
              and on (cluster_name, node_id) time() - paxoskv_node_read_timestamp_seconds < 60) == 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: 'Cluster {{ $labels.cluster_name }} is not healthy; "paxosctl health" lists the problems'
          runbook_url: https://example.org/paxoskv/docs/operating/monitoring.md#health

      - alert: PaxoskvNodeSilent
        expr: |
          time() - max by (cluster_name, node_id) (last_over_time(paxoskv_node_read_timestamp_seconds[12h])) > 180
        labels: {severity: ticket}
        annotations:
          summary: 'Node {{ $labels.node_id }} of cluster {{ $labels.cluster_name }} has not reported metrics for three minutes'
          runbook_url: https://example.org/paxoskv/docs/operating/troubleshooting.md#a-node-is-unreachable

      - alert: PaxoskvNodeUnreachable
        expr: min by (cluster_name, peer_id) (paxoskv_peer_connected) == 0
        for: 2m
        labels: {severity: ticket}
        annotations:
          summary: 'Node {{ $labels.peer_id }} of cluster {{ $labels.cluster_name }} is unreachable from at least one peer'
          runbook_url: https://example.org/paxoskv/docs/operating/troubleshooting.md#a-node-is-unreachable

      - alert: PaxoskvDependsOnZone
        expr: max by (cluster_name, zone_name) (paxoskv_zone_survives_loss{zone_name!=""}) == 0
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: 'Cluster {{ $labels.cluster_name }} would not survive the loss of zone "{{ $labels.zone_name }}"'
          runbook_url: https://example.org/paxoskv/docs/operating/sites.md#zones

      - alert: PaxoskvNodeTakesNoPart
        expr: |
          max by (cluster_name, node_id) (paxoskv_role_active{role!~"leader|follower|candidate"}) == 1
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: 'Node {{ $labels.node_id }} is not participating in cluster {{ $labels.cluster_name }}'
          runbook_url: https://example.org/paxoskv/docs/operating/troubleshooting.md#a-node-is-not-participating

      - alert: PaxoskvNodeTrouble
        expr: paxoskv_node_trouble == 1
        for: 2m
        labels: {severity: ticket}
        annotations:
          summary: 'Node {{ $labels.node_id }} of cluster {{ $labels.cluster_name }} reports a problem; see detail in paxos_status()'
          runbook_url: https://example.org/paxoskv/docs/operating/troubleshooting.md#a-node-reports-a-problem

      - alert: PaxoskvPeerTrouble
        expr: max by (cluster_name, peer_id) (paxoskv_peer_trouble == 1 and paxoskv_peer_connected == 1) == 1
        for: 2m
        labels: {severity: ticket}
        annotations:
          summary: 'Peers report a problem with node {{ $labels.peer_id }} of cluster {{ $labels.cluster_name }}; see trouble in paxoskv.nodes'
          runbook_url: https://example.org/paxoskv/docs/operating/troubleshooting.md#a-node-reports-a-problem

      - alert: PaxoskvTableBehind
        expr: |
          max by (cluster_name, peer_id) (paxoskv_lag_slots) > 1000
          unless max by (cluster_name, peer_id) (paxoskv_peer_connected) == 0
        for: 2m
        labels: {severity: ticket}
        annotations:
          summary: 'Node {{ $labels.peer_id }} of cluster {{ $labels.cluster_name }} is lagging by {{ $value }} slots'
          runbook_url: https://example.org/paxoskv/docs/operating/troubleshooting.md#apply-is-lagging-or-has-stopped

      # A standby in physical mode also has a replay_error while it clones the primary.
      - alert: PaxoskvReplayStopped
        expr: |
          paxoskv_schemas_replay_error == 1
          unless on (cluster_name, node_id)
            label_replace(paxoskv_standby_state_active{state="cloning"} == 1, "node_id", "$1", "peer_id", "(.*)")
        for: 2m
        labels: {severity: ticket}
        annotations:
          summary: 'Replay has stopped on node {{ $labels.node_id }} of cluster {{ $labels.cluster_name }}, so it cannot become the primary; see replay_error in paxos_status()'
          runbook_url: https://example.org/paxoskv/docs/operating/troubleshooting.md#replay-is-lagging-or-has-stopped

      - alert: PaxoskvReplayLag
        expr: paxoskv_schemas_replay_lag_slots > 1000 unless paxoskv_schemas_replay_error == 1
        for: 2m
        labels: {severity: ticket}
        annotations:
          summary: 'Replay on node {{ $labels.node_id }} of cluster {{ $labels.cluster_name }} is lagging by {{ $value }} slots, which would delay a failover to it'
          runbook_url: https://example.org/paxoskv/docs/operating/troubleshooting.md#replay-is-lagging-or-has-stopped

      # The newest time counts, because a node that is down or lagging has not seen the latest report.
      - alert: PaxoskvArchiveStalled
        expr: time() - max by (cluster_name, archive) (paxoskv_archive_report_timestamp_seconds) > 120
        for: 2m
        labels: {severity: ticket}
        annotations:
          summary: 'Archive {{ $labels.archive }} of cluster {{ $labels.cluster_name }} has not advanced for {{ $value | humanizeDuration }}'
          runbook_url: https://example.org/paxoskv/docs/operating/troubleshooting.md#archiving-has-stalled

      # The limit is twice the default of --backup-every.
      - alert: PaxoskvBackupOld
        expr: time() - max by (cluster_name, archive) (paxoskv_archive_backup_timestamp_seconds) > 2 * 86400
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: 'Archive {{ $labels.archive }} of cluster {{ $labels.cluster_name }} has no base backup from the last two days'
          runbook_url: https://example.org/paxoskv/docs/operating/troubleshooting.md#the-last-base-backup-is-old

      - alert: PaxoskvElections
        expr: sum by (cluster_name) (increase(paxoskv_node_elections_total[10m])) > 20
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: 'Cluster {{ $labels.cluster_name }} had {{ $value | humanize }} leader elections in ten minutes'
          runbook_url: https://example.org/paxoskv/docs/operating/troubleshooting.md#slow-writes-or-frequent-elections

      - alert: PaxoskvSlowSyncs
        expr: |
          histogram_quantile(0.99, sum by (cluster_name, node_id, le) (rate(paxoskv_sync_duration_seconds_bucket[10m]))) > 0.25
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: 'The 99th percentile of log sync latency is {{ $value | humanizeDuration }} on node {{ $labels.node_id }} of cluster {{ $labels.cluster_name }}'
          runbook_url: https://example.org/paxoskv/docs/operating/troubleshooting.md#slow-writes-or-frequent-elections

      - alert: PaxoskvDiskFillsUp
        expr: |
          paxoskv_node_log_disk_free_bytes / paxoskv_node_log_disk_bytes < 0.15
          or paxoskv_node_data_disk_free_bytes / paxoskv_node_data_disk_bytes < 0.15
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: 'A disk on node {{ $labels.node_id }} of cluster {{ $labels.cluster_name }} has only {{ $value | humanizePercentage }} free'
          runbook_url: https://example.org/paxoskv/docs/operating/troubleshooting.md#a-disk-is-full

      # A limit that is not set is NaN, which fails the comparison.
      - alert: PaxoskvQuotaNearlyFull
        expr: |
          max by (cluster_name, partition) (
            paxoskv_partition_bytes / paxoskv_partition_max_bytes >= 0.8
            or paxoskv_partition_keys / paxoskv_partition_max_keys >= 0.8)
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: 'Partition {{ $labels.partition }} of cluster {{ $labels.cluster_name }} uses {{ $value | humanizePercentage }} of its quota'
          runbook_url: https://example.org/paxoskv/docs/operating/quotas.md#when-a-quota-is-reached

      - alert: PaxoskvLogGrows
        expr: paxoskv_node_log_bytes > 2 * paxoskv_node_log_retention_bytes + 256 * 1024 * 1024
        for: 30m
        labels: {severity: ticket}
        annotations:
          summary: 'The log on node {{ $labels.node_id }} of cluster {{ $labels.cluster_name }} has grown to {{ $value | humanize1024 }}B, far beyond paxoskv.log_retention'
          runbook_url: https://example.org/paxoskv/docs/operating/troubleshooting.md#a-disk-is-full

      - alert: PaxoskvTableBloats
        expr: paxoskv_kv_dead_rows > 100000 + 2 * paxoskv_kv_rows
        for: 1h
        labels: {severity: ticket}
        annotations:
          summary: 'paxoskv.kv has {{ $value | humanize }} dead rows on node {{ $labels.node_id }} of cluster {{ $labels.cluster_name }}'
          runbook_url: https://example.org/paxoskv/docs/operating/troubleshooting.md#table-bloat

      - alert: PaxoskvNoRoom
        expr: |
          paxoskv_node_requests / paxoskv_node_queue_size > 0.8
          or paxoskv_node_connections / paxoskv_node_max_connections > 0.9
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: 'Node {{ $labels.node_id }} of cluster {{ $labels.cluster_name }} is close to max_connections or paxoskv.queue_size'
          runbook_url: https://example.org/paxoskv/docs/operating/troubleshooting.md#calls-fail

      - alert: PaxoskvCertificateEnds
        expr: |
          min by (cluster_name, peer_id) (paxoskv_certificate_end_timestamp_seconds) - time() < 30 * 86400
        for: 1h
        labels: {severity: ticket}
        annotations:
          summary: 'The certificate of node {{ $labels.peer_id }} of cluster {{ $labels.cluster_name }} expires in {{ $value | humanizeDuration }}'
          runbook_url: https://example.org/paxoskv/docs/operating/tls.md#renewing-certificates

      - alert: PaxoskvShardWorkerFails
        expr: |
          max by (cluster_name, shard_name) (
            paxoskv_shard_trouble and ignoring (shard_name) (time() - paxoskv_node_read_timestamp_seconds < 60)) == 1
        for: 2m
        labels: {severity: ticket}
        annotations:
          summary: 'The worker of shard {{ $labels.shard_name }} (cluster {{ $labels.cluster_name }}) keeps failing; see detail in paxoskv.stat_shard'
          runbook_url: https://example.org/paxoskv/docs/operating/troubleshooting.md#a-shard-worker-fails-or-a-move-has-stalled

      # Only copying has a measure of progress.  A move that fails in another state raises PaxoskvShardWorkerFails.
      - alert: PaxoskvMoveStalled
        expr: |
          min by (cluster_name, shard_name) (
            paxoskv_move_active{state="copying"} and ignoring (shard_name, state) (time() - paxoskv_node_read_timestamp_seconds < 60)) == 1
          unless max by (cluster_name, shard_name) (changes(paxoskv_shard_copied_keys[2m])) > 0
        for: 2m
        labels: {severity: ticket}
        annotations:
          summary: 'The move of a range to shard {{ $labels.shard_name }} (cluster {{ $labels.cluster_name }}) is making no progress'
          runbook_url: https://example.org/paxoskv/docs/operating/troubleshooting.md#a-shard-worker-fails-or-a-move-has-stalled

      # All other alerts, and the dashboard, tell clusters apart by their names.
      - alert: PaxoskvShardsShareName
        expr: count by (cluster_name) (count by (cluster_name, shard_name) (paxoskv_shard_is_first)) > 1
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: '{{ $value }} shards have the cluster name {{ $labels.cluster_name }}, so a healthy one hides the alerts of the others'
          runbook_url: https://example.org/paxoskv/docs/operating/troubleshooting.md#shards-share-a-cluster-name
