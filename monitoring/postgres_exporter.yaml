# paxoskv's numbers for postgres_exporter: --extend.query-path names this file.  docs/operating/monitoring.md explains them.
# It runs in the store's database, as a member of pg_monitor.  sql_exporter.yaml has the same ones for sql_exporter.

paxoskv_node:
  query: |
    SELECT current_setting('paxoskv.cluster_name') AS cluster_name, current_setting('paxoskv.node_id') AS node_id,
      coalesce(quorum, false)::int AS quorum, coalesce(leader_id, 0) AS leader_id, (detail IS NOT NULL)::int AS trouble,
      chosen_slot, applied_slot, elections AS elections_total, commands AS commands_total, log_bytes,
      pg_size_bytes(current_setting('paxoskv.log_retention')) AS log_retention_bytes,
      log_disk_bytes, log_disk_free_bytes, data_disk_bytes, data_disk_free_bytes, requests, queue_size, connections,
      max_connections, workers, extract(epoch FROM clock_timestamp()) AS read_timestamp_seconds,
      extract(epoch FROM stats_reset) AS stats_reset_timestamp_seconds
    FROM paxoskv.stat_node
  metrics:
    - cluster_name: {usage: LABEL, description: "paxoskv.cluster_name"}
    - node_id: {usage: LABEL, description: "paxoskv.node_id"}
    - quorum: {usage: GAUGE, description: "1: it reaches a majority"}
    - leader_id: {usage: GAUGE, description: "the node that it follows, 0: it knows no leader"}
    - trouble: {usage: GAUGE, description: "1: detail in paxos_status() says what is wrong"}
    - chosen_slot: {usage: GAUGE, description: "through which slot it knows the log to be chosen"}
    - applied_slot: {usage: GAUGE, description: "through which slot its table has it"}
    - elections_total: {usage: COUNTER, description: "how often it stood for leader"}
    - commands_total: {usage: COUNTER, description: "commands of its clients"}
    - log_bytes: {usage: GAUGE, description: "size of its log"}
    - log_retention_bytes: {usage: GAUGE, description: "paxoskv.log_retention"}
    - log_disk_bytes: {usage: GAUGE, description: "size of the disk that has the log"}
    - log_disk_free_bytes: {usage: GAUGE, description: "what is free there"}
    - data_disk_bytes: {usage: GAUGE, description: "size of the disk that has the data directory"}
    - data_disk_free_bytes: {usage: GAUGE, description: "what is free there"}
    - requests: {usage: GAUGE, description: "commands and reads under way"}
    - queue_size: {usage: GAUGE, description: "paxoskv.queue_size"}
    - connections: {usage: GAUGE, description: "clients that are connected"}
    - max_connections: {usage: GAUGE, description: "how many can be"}
    - workers: {usage: GAUGE, description: "2: the consensus and the apply worker run"}
    - read_timestamp_seconds: {usage: GAUGE, description: "when these numbers were read"}
    - stats_reset_timestamp_seconds: {usage: GAUGE, description: "since when calls, refusals, syncs and transfers count"}

paxoskv_role:
  query: |
    SELECT current_setting('paxoskv.cluster_name') AS cluster_name, current_setting('paxoskv.node_id') AS node_id, r.role,
      (r.role = s.role)::int AS active
    FROM paxos_status() AS s, unnest('{leader, follower, candidate, starting, unformed, joining, leaving, removed, outsider, fenced,
      damaged, dormant}'::text[]) AS r (role)
  metrics:
    - cluster_name: {usage: LABEL, description: "paxoskv.cluster_name"}
    - node_id: {usage: LABEL, description: "paxoskv.node_id"}
    - role: {usage: LABEL, description: "as in paxos_status()"}
    - active: {usage: GAUGE, description: "1: that is the node's role now"}

paxoskv_call:
  query: |
    SELECT current_setting('paxoskv.cluster_name') AS cluster_name, current_setting('paxoskv.node_id') AS node_id, kind, outcome,
      bounds AS duration_seconds, buckets AS duration_seconds_bucket, seconds AS duration_seconds_sum,
      calls AS duration_seconds_count
    FROM paxoskv.stat_calls
  metrics:
    - cluster_name: {usage: LABEL, description: "paxoskv.cluster_name"}
    - node_id: {usage: LABEL, description: "paxoskv.node_id"}
    - kind: {usage: LABEL, description: "what was called"}
    - outcome: {usage: LABEL, description: "done, not_done or unknown"}
    - duration_seconds: {usage: HISTOGRAM, description: "how long calls of the node's clients took"}

paxoskv_refused:
  query: |
    SELECT current_setting('paxoskv.cluster_name') AS cluster_name, current_setting('paxoskv.node_id') AS node_id, reason,
      calls AS calls_total, now::int AS now
    FROM paxoskv.stat_refusals
  metrics:
    - cluster_name: {usage: LABEL, description: "paxoskv.cluster_name"}
    - node_id: {usage: LABEL, description: "paxoskv.node_id"}
    - reason: {usage: LABEL, description: "why"}
    - calls_total: {usage: COUNTER, description: "calls that were not done for that reason"}
    - now: {usage: GAUGE, description: "1: the node refuses all writes for that reason now"}

paxoskv_sync:
  query: |
    SELECT current_setting('paxoskv.cluster_name') AS cluster_name, current_setting('paxoskv.node_id') AS node_id,
      bounds AS duration_seconds, buckets AS duration_seconds_bucket, seconds AS duration_seconds_sum,
      syncs AS duration_seconds_count
    FROM paxoskv.stat_syncs
  metrics:
    - cluster_name: {usage: LABEL, description: "paxoskv.cluster_name"}
    - node_id: {usage: LABEL, description: "paxoskv.node_id"}
    - duration_seconds: {usage: HISTOGRAM, description: "how long syncs of the log took"}

paxoskv_peer:
  query: |
    SELECT current_setting('paxoskv.cluster_name') AS cluster_name, current_setting('paxoskv.node_id') AS node_id,
      n.node_id::text AS peer_id, connected::int AS connected, (trouble IS NOT NULL)::int AS trouble
    FROM paxoskv.nodes AS n
    WHERE NOT self
  metrics:
    - cluster_name: {usage: LABEL, description: "paxoskv.cluster_name"}
    - node_id: {usage: LABEL, description: "the node that says it"}
    - peer_id: {usage: LABEL, description: "the node that it speaks of"}
    - connected: {usage: GAUGE, description: "1: it can speak with it"}
    - trouble: {usage: GAUGE, description: "1: trouble in paxoskv.nodes says what is wrong with it"}

paxoskv_lag:
  query: |
    SELECT current_setting('paxoskv.cluster_name') AS cluster_name, current_setting('paxoskv.node_id') AS node_id,
      n.node_id::text AS peer_id, lag_slots AS slots, lag_bytes AS bytes
    FROM paxoskv.nodes AS n
    WHERE lag_slots IS NOT NULL AND lag_bytes IS NOT NULL
  metrics:
    - cluster_name: {usage: LABEL, description: "paxoskv.cluster_name"}
    - node_id: {usage: LABEL, description: "the leader: the others do not know"}
    - peer_id: {usage: LABEL, description: "the node that it speaks of"}
    - slots: {usage: GAUGE, description: "chosen slots that its table does not have yet"}
    - bytes: {usage: GAUGE, description: "bytes of the log that its table does not have yet"}

paxoskv_certificate:
  query: |
    SELECT current_setting('paxoskv.cluster_name') AS cluster_name, current_setting('paxoskv.node_id') AS node_id,
      n.node_id::text AS peer_id, extract(epoch FROM certificate_ends_at) AS end_timestamp_seconds
    FROM paxoskv.nodes AS n
    WHERE certificate_ends_at IS NOT NULL
  metrics:
    - cluster_name: {usage: LABEL, description: "paxoskv.cluster_name"}
    - node_id: {usage: LABEL, description: "the node that says it"}
    - peer_id: {usage: LABEL, description: "the node whose certificate it is"}
    - end_timestamp_seconds: {usage: GAUGE, description: "until when it is valid"}

paxoskv_transfer:
  query: |
    SELECT current_setting('paxoskv.cluster_name') AS cluster_name, current_setting('paxoskv.node_id') AS node_id, role AS direction,
      done AS done_total, failed AS failed_total, bytes AS bytes_total
    FROM paxoskv.stat_transfers
  metrics:
    - cluster_name: {usage: LABEL, description: "paxoskv.cluster_name"}
    - node_id: {usage: LABEL, description: "paxoskv.node_id"}
    - direction: {usage: LABEL, description: "sending or receiving"}
    - done_total: {usage: COUNTER, description: "whole tables that another node got, or this one"}
    - failed_total: {usage: COUNTER, description: "those that were broken off"}
    - bytes_total: {usage: COUNTER, description: "what was sent or received"}

paxoskv_kv:
  query: |
    SELECT current_setting('paxoskv.cluster_name') AS cluster_name, current_setting('paxoskv.node_id') AS node_id,
      live_rows AS rows, dead_rows, table_bytes, toast_bytes, index_bytes,
      coalesce(needed_bytes, 'NaN'::float8) AS needed_bytes
    FROM paxoskv.stat_table
  metrics:
    - cluster_name: {usage: LABEL, description: "paxoskv.cluster_name"}
    - node_id: {usage: LABEL, description: "paxoskv.node_id"}
    - rows: {usage: GAUGE, description: "rows of paxoskv.kv"}
    - dead_rows: {usage: GAUGE, description: "versions of rows that VACUUM has to remove yet"}
    - table_bytes: {usage: GAUGE, description: "size of the table without long values and index"}
    - toast_bytes: {usage: GAUGE, description: "size of the long values"}
    - index_bytes: {usage: GAUGE, description: "size of the index"}
    - needed_bytes: {usage: GAUGE, description: "what the table would need if it were written anew, estimated"}

paxoskv_vacuum:
  query: |
    SELECT current_setting('paxoskv.cluster_name') AS cluster_name, current_setting('paxoskv.node_id') AS node_id, h.holder,
      coalesce(max(transactions), 0) AS held_back_transactions
    FROM unnest('{session, prepared_transaction, replication_slot, standby}'::text[]) AS h (holder)
    LEFT JOIN paxoskv.stat_vacuum_holders AS s ON s.holder = h.holder
    GROUP BY h.holder
  metrics:
    - cluster_name: {usage: LABEL, description: "paxoskv.cluster_name"}
    - node_id: {usage: LABEL, description: "paxoskv.node_id"}
    - holder: {usage: LABEL, description: "what holds VACUUM back"}
    - held_back_transactions: {usage: GAUGE, description: "transactions since the oldest one that it may need to see"}
