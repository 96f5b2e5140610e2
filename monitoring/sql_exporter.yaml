# paxoskv's metrics for sql_exporter (Debian's prometheus-sql-exporter).  Copy this file to /etc/prometheus-sql-exporter.yml and
# adjust the connection.  metric_relabel_configs in prometheus_sql_exporter.yml gives the metrics the same names as in
# postgres_exporter.yaml.

jobs:
  - name: paxoskv
    interval: 15s
    connections:
      # Debian's service runs as the system user postgres, so peer authentication requires that role.  With
      # another schema in the search path, whoever can create functions there could run them as that superuser.
      - postgres:///postgres?host=/var/run/postgresql&user=postgres&role=pg_monitor&search_path=pg_catalog&sslmode=disable
    queries:
      - name: paxoskv_node
        help: "see postgres_exporter.yaml"
        labels: [cluster_name, node_id]
        values: [quorum, leader_id, trouble, chosen_slot, applied_slot, elections_total, commands_total, log_bytes, log_retention_bytes, log_disk_bytes, log_disk_free_bytes, data_disk_bytes, data_disk_free_bytes, requests, queue_size, connections, max_connections, workers, read_timestamp_seconds, stats_reset_timestamp_seconds]
        query: |
          SELECT current_setting('paxoskv.cluster_name') AS cluster_name, current_setting('paxoskv.node_id') AS node_id,
            coalesce(quorum, false)::int AS quorum, coalesce(leader_id, 0) AS leader_id, (detail IS NOT NULL)::int AS trouble,
            chosen_slot, applied_slot, elections AS elections_total, commands AS commands_total, log_bytes,
            pg_size_bytes(current_setting('paxoskv.log_retention')) AS log_retention_bytes,
            log_disk_bytes, log_disk_free_bytes, data_disk_bytes, data_disk_free_bytes, requests, queue_size, connections,
            max_connections, workers, extract(epoch FROM clock_timestamp()) AS read_timestamp_seconds,
            extract(epoch FROM stats_reset) AS stats_reset_timestamp_seconds
          FROM paxoskv.stat_node
      - name: paxoskv_health
        help: "see postgres_exporter.yaml"
        labels: [cluster_name, node_id, verdict]
        values: [active]
        query: |
          SELECT current_setting('paxoskv.cluster_name') AS cluster_name, current_setting('paxoskv.node_id') AS node_id, v.verdict,
            (v.verdict = (SELECT verdict FROM paxoskv.stat_health))::int AS active
          FROM unnest('{healthy, degraded, unavailable}'::text[]) AS v (verdict)
      - name: paxoskv_role
        help: "see postgres_exporter.yaml"
        labels: [cluster_name, node_id, role]
        values: [active]
        query: |
          SELECT current_setting('paxoskv.cluster_name') AS cluster_name, current_setting('paxoskv.node_id') AS node_id, r.role,
            (r.role = s.role)::int AS active
          FROM public.paxos_status() AS s, unnest('{leader, follower, candidate, starting, unformed, joining, leaving, removed, outsider, fenced,
            damaged, dormant}'::text[]) AS r (role)
      - name: paxoskv_call
        help: "see postgres_exporter.yaml"
        labels: [cluster_name, node_id, kind, outcome]
        values: [duration_seconds_sum, duration_seconds_count]
        query: |
          SELECT current_setting('paxoskv.cluster_name') AS cluster_name, current_setting('paxoskv.node_id') AS node_id, kind, outcome,
            seconds AS duration_seconds_sum, calls AS duration_seconds_count
          FROM paxoskv.stat_calls
      - name: paxoskv_call_duration
        help: "see postgres_exporter.yaml"
        labels: [cluster_name, node_id, kind, outcome, le]
        values: [seconds_bucket]
        query: |
          SELECT current_setting('paxoskv.cluster_name') AS cluster_name, current_setting('paxoskv.node_id') AS node_id, kind, outcome,
            replace(le::text, 'Infinity', '+Inf') AS le, count AS seconds_bucket
          FROM paxoskv.stat_calls, unnest(bounds || 'Infinity'::float8, buckets || calls) AS b (le, count)
      - name: paxoskv_refused
        help: "see postgres_exporter.yaml"
        labels: [cluster_name, node_id, reason]
        values: [calls_total, now]
        query: |
          SELECT current_setting('paxoskv.cluster_name') AS cluster_name, current_setting('paxoskv.node_id') AS node_id, reason,
            calls AS calls_total, now::int AS now
          FROM paxoskv.stat_refusals
      - name: paxoskv_sync
        help: "see postgres_exporter.yaml"
        labels: [cluster_name, node_id]
        values: [duration_seconds_sum, duration_seconds_count]
        query: |
          SELECT current_setting('paxoskv.cluster_name') AS cluster_name, current_setting('paxoskv.node_id') AS node_id,
            seconds AS duration_seconds_sum, syncs AS duration_seconds_count
          FROM paxoskv.stat_syncs
      - name: paxoskv_sync_duration
        help: "see postgres_exporter.yaml"
        labels: [cluster_name, node_id, le]
        values: [seconds_bucket]
        query: |
          SELECT current_setting('paxoskv.cluster_name') AS cluster_name, current_setting('paxoskv.node_id') AS node_id,
            replace(le::text, 'Infinity', '+Inf') AS le, count AS seconds_bucket
          FROM paxoskv.stat_syncs, unnest(bounds || 'Infinity'::float8, buckets || syncs) AS b (le, count)
      - name: paxoskv_peer
        help: "see postgres_exporter.yaml"
        labels: [cluster_name, node_id, peer_id]
        values: [connected, trouble]
        allow_zero_rows: true
        query: |
          SELECT current_setting('paxoskv.cluster_name') AS cluster_name, current_setting('paxoskv.node_id') AS node_id,
            n.node_id::text AS peer_id, connected::int AS connected, (trouble IS NOT NULL)::int AS trouble
          FROM paxoskv.nodes AS n
          WHERE NOT self
      - name: paxoskv_zone
        help: "see postgres_exporter.yaml"
        labels: [cluster_name, node_id, zone_name]
        values: [voters, replicas, commits_alone, survives_loss]
        query: |
          SELECT current_setting('paxoskv.cluster_name') AS cluster_name, current_setting('paxoskv.node_id') AS node_id,
            coalesce(zone, '') AS zone_name, voters, replicas, commits_alone::int AS commits_alone, survives_loss::int AS survives_loss
          FROM paxoskv.zones
      - name: paxoskv_lag
        help: "see postgres_exporter.yaml"
        labels: [cluster_name, node_id, peer_id]
        values: [slots, bytes]
        allow_zero_rows: true
        query: |
          SELECT current_setting('paxoskv.cluster_name') AS cluster_name, current_setting('paxoskv.node_id') AS node_id,
            n.node_id::text AS peer_id, lag_slots AS slots, lag_bytes AS bytes
          FROM paxoskv.nodes AS n
          WHERE lag_slots IS NOT NULL AND lag_bytes IS NOT NULL
      - name: paxoskv_certificate
        help: "see postgres_exporter.yaml"
        labels: [cluster_name, node_id, peer_id]
        values: [end_timestamp_seconds]
        allow_zero_rows: true
        query: |
          SELECT current_setting('paxoskv.cluster_name') AS cluster_name, current_setting('paxoskv.node_id') AS node_id,
            n.node_id::text AS peer_id, extract(epoch FROM certificate_ends_at) AS end_timestamp_seconds
          FROM paxoskv.nodes AS n
          WHERE certificate_ends_at IS NOT NULL
      - name: paxoskv_schemas
        help: "see postgres_exporter.yaml"
        labels: [cluster_name, node_id]
        values: [is_primary, term, replay_lag_slots, replay_error, no_successor]
        allow_zero_rows: true
        query: |
          SELECT current_setting('paxoskv.cluster_name') AS cluster_name, current_setting('paxoskv.node_id') AS node_id,
            is_primary::int AS is_primary, term, replay_lag AS replay_lag_slots, (replay_error IS NOT NULL)::int AS replay_error,
            coalesce(starts_with(detail, 'No other node could take over'), false)::int AS no_successor
          FROM paxoskv.stat_node
          WHERE term IS NOT NULL
      - name: paxoskv_standby
        help: "see postgres_exporter.yaml"
        labels: [cluster_name, node_id, peer_id]
        values: [voter, successor, lag_bytes, retained_bytes, cloned_bytes]
        allow_zero_rows: true
        query: |
          SELECT current_setting('paxoskv.cluster_name') AS cluster_name, current_setting('paxoskv.node_id') AS node_id,
            s.node_id::text AS peer_id, n.voter::int AS voter, s.is_successor::int AS successor, coalesce(s.lag_bytes, 'NaN'::float8) AS lag_bytes,
            coalesce(s.retained_bytes, 'NaN'::float8) AS retained_bytes, coalesce(s.cloned_bytes, 0) AS cloned_bytes
          FROM paxoskv.stat_physical AS s JOIN paxoskv.nodes AS n USING (node_id)
          WHERE NOT n.self AND NOT pg_is_in_recovery()
      - name: paxoskv_standby_state
        help: "see postgres_exporter.yaml"
        labels: [cluster_name, node_id, peer_id, state]
        values: [active]
        allow_zero_rows: true
        query: |
          SELECT current_setting('paxoskv.cluster_name') AS cluster_name, current_setting('paxoskv.node_id') AS node_id,
            s.node_id::text AS peer_id, v.state, (v.state = s.state)::int AS active
          FROM paxoskv.stat_physical AS s,
            unnest('{streaming, witness, catching_up, waiting, delayed, cloning, foreign_data, lost_wal, down}'::text[]) AS v (state)
          WHERE s.state <> 'primary' AND NOT pg_is_in_recovery()
      - name: paxoskv_wal
        help: "see postgres_exporter.yaml"
        labels: [cluster_name, node_id]
        values: [retention_limit_bytes, archiving_fails]
        allow_zero_rows: true
        query: |
          SELECT current_setting('paxoskv.cluster_name') AS cluster_name, current_setting('paxoskv.node_id') AS node_id,
            coalesce(retention_limit_bytes, 'NaN'::float8) AS retention_limit_bytes, archiving_fails::int AS archiving_fails
          FROM paxoskv.stat_physical
          WHERE node_id = current_setting('paxoskv.node_id')::int
      - name: paxoskv_failover
        help: "see postgres_exporter.yaml"
        labels: [cluster_name, node_id]
        values: [expected_seconds, awaited_node]
        allow_zero_rows: true
        query: |
          SELECT current_setting('paxoskv.cluster_name') AS cluster_name, current_setting('paxoskv.node_id') AS node_id,
            coalesce(expected_ms / 1000::float8, 'NaN') AS expected_seconds, coalesce(awaited_id, 0) AS awaited_node
          FROM paxoskv.stat_failover
      - name: paxoskv_transfer
        help: "see postgres_exporter.yaml"
        labels: [cluster_name, node_id, direction]
        values: [done_total, failed_total, bytes_total]
        query: |
          SELECT current_setting('paxoskv.cluster_name') AS cluster_name, current_setting('paxoskv.node_id') AS node_id, role AS direction,
            done AS done_total, failed AS failed_total, bytes AS bytes_total
          FROM paxoskv.stat_transfers
      - name: paxoskv_archive
        help: "see postgres_exporter.yaml"
        labels: [cluster_name, node_id, archive]
        values: [lag_slots, report_timestamp_seconds, backup_timestamp_seconds]
        query: |
          SELECT current_setting('paxoskv.cluster_name') AS cluster_name, current_setting('paxoskv.node_id') AS node_id, name AS archive,
            lag_slots, extract(epoch FROM reported_at) AS report_timestamp_seconds,
            coalesce(extract(epoch FROM last_backup_at), 0) AS backup_timestamp_seconds
          FROM paxoskv.archives
      - name: paxoskv_partition
        help: "see postgres_exporter.yaml"
        labels: [cluster_name, node_id, partition]
        values: [keys, bytes, max_keys, max_bytes]
        query: |
          SELECT current_setting('paxoskv.cluster_name') AS cluster_name, current_setting('paxoskv.node_id') AS node_id, partition,
            keys, bytes, coalesce(max_keys, 'NaN'::float8) AS max_keys, coalesce(max_bytes, 'NaN'::float8) AS max_bytes
          FROM paxoskv.quotas
      - name: paxoskv_kv
        help: "see postgres_exporter.yaml"
        labels: [cluster_name, node_id]
        values: [rows, dead_rows, table_bytes, toast_bytes, index_bytes, needed_bytes]
        query: |
          SELECT current_setting('paxoskv.cluster_name') AS cluster_name, current_setting('paxoskv.node_id') AS node_id,
            live_rows AS rows, dead_rows, table_bytes, toast_bytes, index_bytes,
            coalesce(needed_bytes, 'NaN'::float8) AS needed_bytes
          FROM paxoskv.stat_table
      - name: paxoskv_vacuum
        help: "see postgres_exporter.yaml"
        labels: [cluster_name, node_id, holder]
        values: [held_back_transactions]
        query: |
          SELECT current_setting('paxoskv.cluster_name') AS cluster_name, current_setting('paxoskv.node_id') AS node_id, h.holder,
            coalesce(max(transactions), 0) AS held_back_transactions
          FROM unnest('{session, prepared_transaction, replication_slot, standby}'::text[]) AS h (holder)
          LEFT JOIN paxoskv.stat_vacuum_holders AS s ON s.holder = h.holder
          GROUP BY h.holder
      - name: paxoskv_shard
        help: "see postgres_exporter.yaml"
        labels: [cluster_name, node_id, shard_name]
        values: [is_first, detached, trouble, intents, intent_age_seconds, commit_records, copied_keys, forwarded_calls_total, failed_calls_total, transactions_total, retries_total]
        allow_zero_rows: true
        query: |
          SELECT current_setting('paxoskv.cluster_name') AS cluster_name, current_setting('paxoskv.node_id') AS node_id, name AS shard_name,
            is_first::int AS is_first, (state = 'detached')::int AS detached, (detail IS NOT NULL)::int AS trouble, intents,
            coalesce(extract(epoch FROM clock_timestamp() - oldest_intent_at), 0) AS intent_age_seconds, commit_records,
            coalesce(copied_keys, 0) AS copied_keys, forwarded_calls AS forwarded_calls_total, failed_calls AS failed_calls_total,
            cross_shard_transactions AS transactions_total, retries AS retries_total
          FROM paxoskv.stat_shard
      - name: paxoskv_move
        help: "see postgres_exporter.yaml"
        labels: [cluster_name, node_id, shard_name, state]
        values: [active]
        allow_zero_rows: true
        query: |
          SELECT current_setting('paxoskv.cluster_name') AS cluster_name, current_setting('paxoskv.node_id') AS node_id, name AS shard_name,
            m.state, (m.state IS NOT DISTINCT FROM move_state)::int AS active
          FROM paxoskv.stat_shard, unnest('{copying, purging, canceling}'::text[]) AS m (state)
