# paxoskv's metrics for postgres_exporter; pass this file with --extend.query-path.  See docs/operating/monitoring.md.
# The queries run in the store's database, as a member of pg_monitor.  sql_exporter.yaml defines the same metrics.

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
    - quorum: {usage: GAUGE, description: "1 if a majority is reachable"}
    - leader_id: {usage: GAUGE, description: "ID of the leader, or 0 if none is known"}
    - trouble: {usage: GAUGE, description: "1 if paxos_status() reports a problem"}
    - chosen_slot: {usage: GAUGE, description: "Last slot known to be chosen"}
    - applied_slot: {usage: GAUGE, description: "Last slot applied"}
    - elections_total: {usage: COUNTER, description: "Elections started by this node"}
    - commands_total: {usage: COUNTER, description: "Commands submitted by this node's clients"}
    - log_bytes: {usage: GAUGE, description: "Size of the log"}
    - log_retention_bytes: {usage: GAUGE, description: "paxoskv.log_retention"}
    - log_disk_bytes: {usage: GAUGE, description: "Size of the log's file system"}
    - log_disk_free_bytes: {usage: GAUGE, description: "Free space on the log's file system"}
    - data_disk_bytes: {usage: GAUGE, description: "Size of the data directory's file system"}
    - data_disk_free_bytes: {usage: GAUGE, description: "Free space on the data directory's file system"}
    - requests: {usage: GAUGE, description: "Writes and reads in flight"}
    - queue_size: {usage: GAUGE, description: "paxoskv.queue_size"}
    - connections: {usage: GAUGE, description: "Client connections"}
    - max_connections: {usage: GAUGE, description: "Maximum number of client connections"}
    - workers: {usage: GAUGE, description: "Running consensus and apply workers, normally 2, and 1 on a standby"}
    - read_timestamp_seconds: {usage: GAUGE, description: "Time of collection"}
    - stats_reset_timestamp_seconds: {usage: GAUGE, description: "Time of the last statistics reset"}

paxoskv_health:
  query: |
    SELECT current_setting('paxoskv.cluster_name') AS cluster_name, current_setting('paxoskv.node_id') AS node_id, v.verdict,
      (v.verdict = (SELECT verdict FROM paxoskv.stat_health))::int AS active
    FROM unnest('{healthy, degraded, unavailable}'::text[]) AS v (verdict)
  metrics:
    - cluster_name: {usage: LABEL, description: "paxoskv.cluster_name"}
    - node_id: {usage: LABEL, description: "paxoskv.node_id"}
    - verdict: {usage: LABEL, description: "healthy, degraded or unavailable"}
    - active: {usage: GAUGE, description: "1 for the verdict of paxos_health() on this node"}

paxoskv_role:
  query: |
    SELECT current_setting('paxoskv.cluster_name') AS cluster_name, current_setting('paxoskv.node_id') AS node_id, r.role,
      (r.role = s.role)::int AS active
    FROM paxos_status() AS s, unnest('{leader, follower, candidate, starting, unformed, joining, leaving, removed, outsider, fenced,
      damaged, dormant}'::text[]) AS r (role)
  metrics:
    - cluster_name: {usage: LABEL, description: "paxoskv.cluster_name"}
    - node_id: {usage: LABEL, description: "paxoskv.node_id"}
    - role: {usage: LABEL, description: "Role, as in paxos_status()"}
    - active: {usage: GAUGE, description: "1 for the node's current role"}

paxoskv_call:
  query: |
    SELECT current_setting('paxoskv.cluster_name') AS cluster_name, current_setting('paxoskv.node_id') AS node_id, kind, outcome,
      bounds AS duration_seconds, buckets AS duration_seconds_bucket, seconds AS duration_seconds_sum,
      calls AS duration_seconds_count
    FROM paxoskv.stat_calls
  metrics:
    - cluster_name: {usage: LABEL, description: "paxoskv.cluster_name"}
    - node_id: {usage: LABEL, description: "paxoskv.node_id"}
    - kind: {usage: LABEL, description: "Kind of call"}
    - outcome: {usage: LABEL, description: "done, not_done or unknown"}
    - duration_seconds: {usage: HISTOGRAM, description: "Latency of client calls"}

paxoskv_refused:
  query: |
    SELECT current_setting('paxoskv.cluster_name') AS cluster_name, current_setting('paxoskv.node_id') AS node_id, reason,
      calls AS calls_total, now::int AS now
    FROM paxoskv.stat_refusals
  metrics:
    - cluster_name: {usage: LABEL, description: "paxoskv.cluster_name"}
    - node_id: {usage: LABEL, description: "paxoskv.node_id"}
    - reason: {usage: LABEL, description: "Reason for the rejection"}
    - calls_total: {usage: COUNTER, description: "Rejected calls"}
    - now: {usage: GAUGE, description: "1 while the node rejects all writes for this reason"}

paxoskv_sync:
  query: |
    SELECT current_setting('paxoskv.cluster_name') AS cluster_name, current_setting('paxoskv.node_id') AS node_id,
      bounds AS duration_seconds, buckets AS duration_seconds_bucket, seconds AS duration_seconds_sum,
      syncs AS duration_seconds_count
    FROM paxoskv.stat_syncs
  metrics:
    - cluster_name: {usage: LABEL, description: "paxoskv.cluster_name"}
    - node_id: {usage: LABEL, description: "paxoskv.node_id"}
    - duration_seconds: {usage: HISTOGRAM, description: "Latency of log syncs"}

paxoskv_peer:
  query: |
    SELECT current_setting('paxoskv.cluster_name') AS cluster_name, current_setting('paxoskv.node_id') AS node_id,
      n.node_id::text AS peer_id, connected::int AS connected, (trouble IS NOT NULL)::int AS trouble
    FROM paxoskv.nodes AS n
    WHERE NOT self
  metrics:
    - cluster_name: {usage: LABEL, description: "paxoskv.cluster_name"}
    - node_id: {usage: LABEL, description: "Reporting node"}
    - peer_id: {usage: LABEL, description: "Node being reported on"}
    - connected: {usage: GAUGE, description: "1 if the peer is reachable"}
    - trouble: {usage: GAUGE, description: "1 if paxoskv.nodes reports a problem with the peer"}

paxoskv_zone:
  query: |
    SELECT current_setting('paxoskv.cluster_name') AS cluster_name, current_setting('paxoskv.node_id') AS node_id,
      coalesce(zone, '') AS zone_name, voters, replicas, commits_alone::int AS commits_alone, survives_loss::int AS survives_loss
    FROM paxoskv.zones
  metrics:
    - cluster_name: {usage: LABEL, description: "paxoskv.cluster_name"}
    - node_id: {usage: LABEL, description: "Reporting node"}
    - zone_name: {usage: LABEL, description: "Zone being reported on; empty for the members that have none"}
    - voters: {usage: GAUGE, description: "Voters in the zone"}
    - replicas: {usage: GAUGE, description: "Non-voting replicas in the zone"}
    - commits_alone: {usage: GAUGE, description: "1 if the zone's voters are a write quorum"}
    - survives_loss: {usage: GAUGE, description: "1 if the cluster stays available without the zone"}

paxoskv_lag:
  query: |
    SELECT current_setting('paxoskv.cluster_name') AS cluster_name, current_setting('paxoskv.node_id') AS node_id,
      n.node_id::text AS peer_id, lag_slots AS slots, lag_bytes AS bytes
    FROM paxoskv.nodes AS n
    WHERE lag_slots IS NOT NULL AND lag_bytes IS NOT NULL
  metrics:
    - cluster_name: {usage: LABEL, description: "paxoskv.cluster_name"}
    - node_id: {usage: LABEL, description: "Reporting node, which is the leader"}
    - peer_id: {usage: LABEL, description: "Node being reported on"}
    - slots: {usage: GAUGE, description: "Chosen slots that the peer has not applied"}
    - bytes: {usage: GAUGE, description: "Log bytes that the peer has not applied"}

paxoskv_certificate:
  query: |
    SELECT current_setting('paxoskv.cluster_name') AS cluster_name, current_setting('paxoskv.node_id') AS node_id,
      n.node_id::text AS peer_id, extract(epoch FROM certificate_ends_at) AS end_timestamp_seconds
    FROM paxoskv.nodes AS n
    WHERE certificate_ends_at IS NOT NULL
  metrics:
    - cluster_name: {usage: LABEL, description: "paxoskv.cluster_name"}
    - node_id: {usage: LABEL, description: "Reporting node"}
    - peer_id: {usage: LABEL, description: "Owner of the certificate"}
    - end_timestamp_seconds: {usage: GAUGE, description: "Expiry time of the certificate"}

# This has a row only in physical mode.
paxoskv_schemas:
  query: |
    SELECT current_setting('paxoskv.cluster_name') AS cluster_name, current_setting('paxoskv.node_id') AS node_id,
      is_primary::int AS is_primary, term, replay_lag AS replay_lag_slots, (replay_error IS NOT NULL)::int AS replay_error,
      coalesce(starts_with(detail, 'No other node could take over'), false)::int AS no_successor
    FROM paxoskv.stat_node
    WHERE term IS NOT NULL
  metrics:
    - cluster_name: {usage: LABEL, description: "paxoskv.cluster_name"}
    - node_id: {usage: LABEL, description: "paxoskv.node_id"}
    - is_primary: {usage: GAUGE, description: "1 if this node is the primary"}
    - term: {usage: GAUGE, description: "Term of the primary"}
    - replay_lag_slots: {usage: GAUGE, description: "Slots by which a standby's replay trails the log"}
    - replay_error: {usage: GAUGE, description: "1 if replay has stopped or is retrying after an error"}
    - no_successor: {usage: GAUGE, description: "1 on the primary while no other node could take over"}

# These three have rows only in physical mode, and the first two only on the primary.
paxoskv_standby:
  query: |
    SELECT current_setting('paxoskv.cluster_name') AS cluster_name, current_setting('paxoskv.node_id') AS node_id,
      s.node_id::text AS peer_id, n.voter::int AS voter, s.is_successor::int AS successor, coalesce(s.lag_bytes, 'NaN'::float8) AS lag_bytes,
      coalesce(s.retained_bytes, 'NaN'::float8) AS retained_bytes, coalesce(s.cloned_bytes, 0) AS cloned_bytes
    FROM paxoskv.stat_physical AS s JOIN paxoskv.nodes AS n USING (node_id)
    WHERE NOT n.self AND NOT pg_is_in_recovery()
  metrics:
    - cluster_name: {usage: LABEL, description: "paxoskv.cluster_name"}
    - node_id: {usage: LABEL, description: "Reporting node, which is the primary"}
    - peer_id: {usage: LABEL, description: "Standby being reported on"}
    - voter: {usage: GAUGE, description: "1 if it votes"}
    - successor: {usage: GAUGE, description: "1 if it could take over"}
    - lag_bytes: {usage: GAUGE, description: "WAL that it has not replayed, or NaN"}
    - retained_bytes: {usage: GAUGE, description: "WAL that is retained for it, or NaN"}
    - cloned_bytes: {usage: GAUGE, description: "Progress of its clone"}

paxoskv_standby_state:
  query: |
    SELECT current_setting('paxoskv.cluster_name') AS cluster_name, current_setting('paxoskv.node_id') AS node_id,
      s.node_id::text AS peer_id, v.state, (v.state = s.state)::int AS active
    FROM paxoskv.stat_physical AS s,
      unnest('{streaming, witness, catching_up, waiting, delayed, cloning, foreign_data, lost_wal, down}'::text[]) AS v (state)
    WHERE s.state <> 'primary' AND NOT pg_is_in_recovery()
  metrics:
    - cluster_name: {usage: LABEL, description: "paxoskv.cluster_name"}
    - node_id: {usage: LABEL, description: "Reporting node, which is the primary"}
    - peer_id: {usage: LABEL, description: "Standby being reported on"}
    - state: {usage: LABEL, description: "State, as in paxoskv.stat_physical"}
    - active: {usage: GAUGE, description: "1 for the standby's current state"}

paxoskv_wal:
  query: |
    SELECT current_setting('paxoskv.cluster_name') AS cluster_name, current_setting('paxoskv.node_id') AS node_id,
      coalesce(retention_limit_bytes, 'NaN'::float8) AS retention_limit_bytes, archiving_fails::int AS archiving_fails
    FROM paxoskv.stat_physical
    WHERE node_id = current_setting('paxoskv.node_id')::int
  metrics:
    - cluster_name: {usage: LABEL, description: "paxoskv.cluster_name"}
    - node_id: {usage: LABEL, description: "paxoskv.node_id"}
    - retention_limit_bytes: {usage: GAUGE, description: "How much WAL this node would retain for the others"}
    - archiving_fails: {usage: GAUGE, description: "1 on a primary that fails to archive its WAL"}

paxoskv_failover:
  query: |
    SELECT current_setting('paxoskv.cluster_name') AS cluster_name, current_setting('paxoskv.node_id') AS node_id,
      coalesce(expected_ms / 1000::float8, 'NaN') AS expected_seconds, coalesce(awaited_id, 0) AS awaited_node
    FROM paxoskv.stat_failover
  metrics:
    - cluster_name: {usage: LABEL, description: "paxoskv.cluster_name"}
    - node_id: {usage: LABEL, description: "paxoskv.node_id"}
    - expected_seconds: {usage: GAUGE, description: "How long a failover would take now, or NaN if too few voters are running"}
    - awaited_node: {usage: GAUGE, description: "ID of the voter for whose replay it would wait, or 0"}

paxoskv_transfer:
  query: |
    SELECT current_setting('paxoskv.cluster_name') AS cluster_name, current_setting('paxoskv.node_id') AS node_id, role AS direction,
      done AS done_total, failed AS failed_total, bytes AS bytes_total
    FROM paxoskv.stat_transfers
  metrics:
    - cluster_name: {usage: LABEL, description: "paxoskv.cluster_name"}
    - node_id: {usage: LABEL, description: "paxoskv.node_id"}
    - direction: {usage: LABEL, description: "sending or receiving"}
    - done_total: {usage: COUNTER, description: "Completed snapshot transfers"}
    - failed_total: {usage: COUNTER, description: "Failed snapshot transfers"}
    - bytes_total: {usage: COUNTER, description: "Snapshot bytes transferred"}

paxoskv_archive:
  query: |
    SELECT current_setting('paxoskv.cluster_name') AS cluster_name, current_setting('paxoskv.node_id') AS node_id, name AS archive,
      lag_slots, extract(epoch FROM reported_at) AS report_timestamp_seconds,
      coalesce(extract(epoch FROM last_backup_at), 0) AS backup_timestamp_seconds
    FROM paxoskv.archives
  metrics:
    - cluster_name: {usage: LABEL, description: "paxoskv.cluster_name"}
    - node_id: {usage: LABEL, description: "paxoskv.node_id"}
    - archive: {usage: LABEL, description: "Name of the archive"}
    - lag_slots: {usage: GAUGE, description: "Slots applied beyond the archiver's last reported position"}
    - report_timestamp_seconds: {usage: GAUGE, description: "Time of the archiver's last report"}
    - backup_timestamp_seconds: {usage: GAUGE, description: "Time of the newest base backup, or 0 if there is none"}

paxoskv_partition:
  query: |
    SELECT current_setting('paxoskv.cluster_name') AS cluster_name, current_setting('paxoskv.node_id') AS node_id, partition,
      keys, bytes, coalesce(max_keys, 'NaN'::float8) AS max_keys, coalesce(max_bytes, 'NaN'::float8) AS max_bytes
    FROM paxoskv.quotas
  metrics:
    - cluster_name: {usage: LABEL, description: "paxoskv.cluster_name"}
    - node_id: {usage: LABEL, description: "paxoskv.node_id"}
    - partition: {usage: LABEL, description: "A partition that has a quota"}
    - keys: {usage: GAUGE, description: "Number of its keys"}
    - bytes: {usage: GAUGE, description: "Total length of its keys and values"}
    - max_keys: {usage: GAUGE, description: "Limit on the number of keys, or NaN"}
    - max_bytes: {usage: GAUGE, description: "Limit on the bytes, or NaN"}

paxoskv_kv:
  query: |
    SELECT current_setting('paxoskv.cluster_name') AS cluster_name, current_setting('paxoskv.node_id') AS node_id,
      live_rows AS rows, dead_rows, table_bytes, toast_bytes, index_bytes,
      coalesce(needed_bytes, 'NaN'::float8) AS needed_bytes
    FROM paxoskv.stat_table
  metrics:
    - cluster_name: {usage: LABEL, description: "paxoskv.cluster_name"}
    - node_id: {usage: LABEL, description: "paxoskv.node_id"}
    - rows: {usage: GAUGE, description: "Live rows in paxoskv.kv"}
    - dead_rows: {usage: GAUGE, description: "Dead rows in paxoskv.kv"}
    - table_bytes: {usage: GAUGE, description: "Size of the table, excluding TOAST and the index"}
    - toast_bytes: {usage: GAUGE, description: "Size of the TOAST table"}
    - index_bytes: {usage: GAUGE, description: "Size of the index"}
    - needed_bytes: {usage: GAUGE, description: "Estimated size of the table without bloat"}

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
    - holder: {usage: LABEL, description: "What holds VACUUM back"}
    - held_back_transactions: {usage: GAUGE, description: "Age of its oldest snapshot, in transactions"}

# These two have no rows in a store without shards.  They contact no other node.
paxoskv_shard:
  query: |
    SELECT current_setting('paxoskv.cluster_name') AS cluster_name, current_setting('paxoskv.node_id') AS node_id, name AS shard_name,
      is_first::int AS is_first, (state = 'detached')::int AS detached, (detail IS NOT NULL)::int AS trouble, intents,
      coalesce(extract(epoch FROM clock_timestamp() - oldest_intent_at), 0) AS intent_age_seconds, commit_records,
      coalesce(copied_keys, 0) AS copied_keys, forwarded_calls AS forwarded_calls_total, failed_calls AS failed_calls_total,
      cross_shard_transactions AS transactions_total, retries AS retries_total
    FROM paxoskv.stat_shard
  metrics:
    - cluster_name: {usage: LABEL, description: "paxoskv.cluster_name"}
    - node_id: {usage: LABEL, description: "paxoskv.node_id"}
    - shard_name: {usage: LABEL, description: "Name of this node's shard"}
    - is_first: {usage: GAUGE, description: "1 in the first shard"}
    - detached: {usage: GAUGE, description: "1 while the shard serves no keys, after a restore or paxos_force_new_cluster()"}
    - trouble: {usage: GAUGE, description: "1 while the shard's worker keeps failing"}
    - intents: {usage: GAUGE, description: "Transactions across shards that are holding keys in this shard"}
    - intent_age_seconds: {usage: GAUGE, description: "Age of the oldest of them, or 0 if there is none"}
    - commit_records: {usage: GAUGE, description: "Decisions kept until the other shards have finished them"}
    - copied_keys: {usage: GAUGE, description: "Keys that the current move to this shard has copied"}
    - forwarded_calls_total: {usage: COUNTER, description: "Reads and writes sent to other shards"}
    - failed_calls_total: {usage: COUNTER, description: "Calls that no node of the other shard answered"}
    - transactions_total: {usage: COUNTER, description: "Transactions across shards coordinated by this node"}
    - retries_total: {usage: COUNTER, description: "Retries because keys were held or had moved"}

paxoskv_move:
  query: |
    SELECT current_setting('paxoskv.cluster_name') AS cluster_name, current_setting('paxoskv.node_id') AS node_id, name AS shard_name,
      m.state, (m.state IS NOT DISTINCT FROM move_state)::int AS active
    FROM paxoskv.stat_shard, unnest('{copying, purging, canceling}'::text[]) AS m (state)
  metrics:
    - cluster_name: {usage: LABEL, description: "paxoskv.cluster_name"}
    - node_id: {usage: LABEL, description: "paxoskv.node_id"}
    - shard_name: {usage: LABEL, description: "Name of this node's shard"}
    - state: {usage: LABEL, description: "copying, purging or canceling"}
    - active: {usage: GAUGE, description: "1 while a move to this shard is in that state"}

# This replaces a query of the exporter itself, which in version 0.11 fails on a standby that has a slot, as all do in physical mode.
pg_replication_slots:
  master: true
  query: |
    SELECT slot_name, database, active,
      pg_wal_lsn_diff(CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_lsn() END, restart_lsn)
    FROM pg_replication_slots
  metrics:
    - slot_name: {usage: LABEL, description: "Name of the replication slot"}
    - database: {usage: LABEL, description: "Name of the database"}
    - active: {usage: GAUGE, description: "Flag indicating if the slot is active"}
    - pg_wal_lsn_diff: {usage: GAUGE, description: "Replication lag in bytes"}
