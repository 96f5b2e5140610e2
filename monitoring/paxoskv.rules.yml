# Alerts for Prometheus.  severity "page": somebody must get up, clients are not served or soon won't be, or data may be lost.
# severity "ticket": the cluster goes on without that, it can wait till morning.
#
# runbook_url leads to the remedy.  Put the address where you read the manual in place of https://example.org/paxoskv/docs, in all
# of them at once: docs/operating/monitoring.md has the command.

groups:
  - name: paxoskv
    rules:
      # ---------------------------------------------------------------- get up

      # Numbers of a node that is gone may stay: sql_exporter goes on giving the last ones.  So only fresh ones count.
      - alert: PaxoskvNoMajority
        expr: |
          max by (cluster_name) (
            paxoskv_node_quorum * (paxoskv_node_leader_id > bool 0)
              * (time() - paxoskv_node_read_timestamp_seconds < bool 60)) == 0
        for: 30s
        labels: {severity: page}
        annotations:
          summary: 'Cluster {{ $labels.cluster_name }} takes no writes: no node reaches a majority'
          runbook_url: https://example.org/paxoskv/docs/operating/operations.md#no-majority

      - alert: PaxoskvClusterSilent
        expr: |
          time() - max by (cluster_name) (last_over_time(paxoskv_node_read_timestamp_seconds[12h])) > 120
        labels: {severity: page}
        annotations:
          summary: 'No node of cluster {{ $labels.cluster_name }} has been heard for two minutes'
          runbook_url: https://example.org/paxoskv/docs/operating/operations.md#no-majority

      # Clients that wait in vain make few calls, which vanish among those of the other nodes.  So these count for each node, too.
      - alert: PaxoskvCallsFail
        expr: |
          sum by (cluster_name) (
            rate(paxoskv_refused_calls_total{reason!~"other|cancelled|request_id"}[2m])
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
          summary: '{{ $value | humanizePercentage }} of the calls to cluster {{ $labels.cluster_name }}, or to one of its nodes, fail'
          runbook_url: https://example.org/paxoskv/docs/operating/operations.md#calls-fail

      - alert: PaxoskvRowsDiffer
        expr: paxoskv_refused_now{reason="rows_differ"} == 1
        labels: {severity: page}
        annotations:
          summary: 'The rows of node {{ $labels.node_id }} are not those of cluster {{ $labels.cluster_name }}; writes may have been lost'
          runbook_url: https://example.org/paxoskv/docs/operating/operations.md#rows-differ

      - alert: PaxoskvDisksFull
        expr: |
          sum by (cluster_name) (
            (paxoskv_node_log_disk_free_bytes / paxoskv_node_log_disk_bytes < bool 0.05)
            + (paxoskv_node_data_disk_free_bytes / paxoskv_node_data_disk_bytes < bool 0.05) > bool 0)
          > count by (cluster_name) (paxoskv_node_log_disk_bytes) / 2
        for: 1m
        labels: {severity: page}
        annotations:
          summary: 'The disks of most nodes of cluster {{ $labels.cluster_name }} are almost full: then it takes no writes'
          runbook_url: https://example.org/paxoskv/docs/operating/operations.md#a-disk-fills-up

      # ---------------------------------------------------------------- can wait till morning

      - alert: PaxoskvNodeSilent
        expr: |
          time() - max by (cluster_name, node_id) (last_over_time(paxoskv_node_read_timestamp_seconds[12h])) > 180
        labels: {severity: ticket}
        annotations:
          summary: 'Node {{ $labels.node_id }} of cluster {{ $labels.cluster_name }} has not been heard for three minutes'
          runbook_url: https://example.org/paxoskv/docs/operating/operations.md#a-node-is-missing

      - alert: PaxoskvNodeUnreachable
        expr: min by (cluster_name, peer_id) (paxoskv_peer_connected) == 0
        for: 2m
        labels: {severity: ticket}
        annotations:
          summary: 'Node {{ $labels.peer_id }} of cluster {{ $labels.cluster_name }} is not reached by all the others'
          runbook_url: https://example.org/paxoskv/docs/operating/operations.md#a-node-is-missing

      - alert: PaxoskvNodeTakesNoPart
        expr: |
          max by (cluster_name, node_id) (paxoskv_role_active{role!~"leader|follower|candidate"}) == 1
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: 'Node {{ $labels.node_id }} takes no part in cluster {{ $labels.cluster_name }}'
          runbook_url: https://example.org/paxoskv/docs/operating/operations.md#a-node-takes-no-part

      - alert: PaxoskvNodeTrouble
        expr: paxoskv_node_trouble == 1
        for: 2m
        labels: {severity: ticket}
        annotations:
          summary: 'Something is wrong on node {{ $labels.node_id }} of cluster {{ $labels.cluster_name }}; paxos_status() there says what'
          runbook_url: https://example.org/paxoskv/docs/operating/operations.md#a-node-takes-no-part

      - alert: PaxoskvPeerTrouble
        expr: max by (cluster_name, peer_id) (paxoskv_peer_trouble == 1 and paxoskv_peer_connected == 1) == 1
        for: 2m
        labels: {severity: ticket}
        annotations:
          summary: 'Others say that something is wrong with node {{ $labels.peer_id }} of cluster {{ $labels.cluster_name }}; trouble in paxoskv.nodes has it'
          runbook_url: https://example.org/paxoskv/docs/operating/operations.md#a-node-takes-no-part

      - alert: PaxoskvTableBehind
        expr: |
          max by (cluster_name, peer_id) (paxoskv_lag_slots) > 1000
          unless max by (cluster_name, peer_id) (paxoskv_peer_connected) == 0
        for: 2m
        labels: {severity: ticket}
        annotations:
          summary: 'The table of node {{ $labels.peer_id }} of cluster {{ $labels.cluster_name }} is {{ $value }} writes behind'
          runbook_url: https://example.org/paxoskv/docs/operating/operations.md#a-table-is-behind

      - alert: PaxoskvElections
        expr: sum by (cluster_name) (increase(paxoskv_node_elections_total[10m])) > 20
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: 'Cluster {{ $labels.cluster_name }} had {{ $value | humanize }} elections in ten minutes'
          runbook_url: https://example.org/paxoskv/docs/operating/operations.md#slow-disks-and-many-elections

      - alert: PaxoskvSlowSyncs
        expr: |
          histogram_quantile(0.99, sum by (cluster_name, node_id, le) (rate(paxoskv_sync_duration_seconds_bucket[10m]))) > 0.25
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: 'One in a hundred syncs of the log takes {{ $value | humanizeDuration }} on node {{ $labels.node_id }} of cluster {{ $labels.cluster_name }}'
          runbook_url: https://example.org/paxoskv/docs/operating/operations.md#slow-disks-and-many-elections

      - alert: PaxoskvDiskFillsUp
        expr: |
          paxoskv_node_log_disk_free_bytes / paxoskv_node_log_disk_bytes < 0.15
          or paxoskv_node_data_disk_free_bytes / paxoskv_node_data_disk_bytes < 0.15
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: 'A disk of node {{ $labels.node_id }} of cluster {{ $labels.cluster_name }} has {{ $value | humanizePercentage }} left'
          runbook_url: https://example.org/paxoskv/docs/operating/operations.md#a-disk-fills-up

      - alert: PaxoskvLogGrows
        expr: paxoskv_node_log_bytes > 2 * paxoskv_node_log_retention_bytes + 256 * 1024 * 1024
        for: 30m
        labels: {severity: ticket}
        annotations:
          summary: 'The log of node {{ $labels.node_id }} of cluster {{ $labels.cluster_name }} has {{ $value | humanize1024 }}B, far more than it is to keep'
          runbook_url: https://example.org/paxoskv/docs/operating/operations.md#a-disk-fills-up

      - alert: PaxoskvTableBloats
        expr: paxoskv_kv_dead_rows > 100000 + 2 * paxoskv_kv_rows
        for: 1h
        labels: {severity: ticket}
        annotations:
          summary: 'VACUUM does not get at {{ $value | humanize }} old rows on node {{ $labels.node_id }} of cluster {{ $labels.cluster_name }}'
          runbook_url: https://example.org/paxoskv/docs/operating/operations.md#a-table-bloats

      - alert: PaxoskvNoRoom
        expr: |
          paxoskv_node_requests / paxoskv_node_queue_size > 0.8
          or paxoskv_node_connections / paxoskv_node_max_connections > 0.9
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: 'Node {{ $labels.node_id }} of cluster {{ $labels.cluster_name }} has hardly any room for more clients'
          runbook_url: https://example.org/paxoskv/docs/operating/operations.md#calls-fail

      - alert: PaxoskvCertificateEnds
        expr: |
          min by (cluster_name, peer_id) (paxoskv_certificate_end_timestamp_seconds) - time() < 30 * 86400
        for: 1h
        labels: {severity: ticket}
        annotations:
          summary: 'The certificate of node {{ $labels.peer_id }} of cluster {{ $labels.cluster_name }} ends in {{ $value | humanizeDuration }}'
          runbook_url: https://example.org/paxoskv/docs/operating/operations.md#other-certificates
