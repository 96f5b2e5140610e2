# Which alerts fire in which case, and which of them still do at its end ("stays").  Cases without series of their own have
# those that test/monitoring/record has written into recorded/.  Version 0.7.0 recorded relay_refused, replay_blocked and
# replay_stopped with a table engine.  Physical mode has the same metrics, but the script cannot yet cause these faults there.

# a load, and each node restarted once
normal:
  fires: []
leader_killed:
  fires: [PaxoskvNodeSilent, PaxoskvNodeUnreachable]
majority_lost:
  fires: [PaxoskvNoMajority, PaxoskvCallsFail, PaxoskvNodeSilent, PaxoskvNodeUnreachable]
disk_full:
  fires: [PaxoskvDiskFillsUp, PaxoskvNodeTrouble]
disks_full:
  fires: [PaxoskvDisksFull, PaxoskvNoMajority, PaxoskvCallsFail, PaxoskvDiskFillsUp, PaxoskvNodeTrouble]
disk_hangs:
  fires: [PaxoskvCallsFail, PaxoskvTableBehind]
slow_disk:
  fires: [PaxoskvSlowSyncs]
link_cut:
  fires: [PaxoskvPeerTrouble]
log_grows:
  fires: [PaxoskvLogGrows, PaxoskvNodeTrouble]
neglected:
  fires: [PaxoskvTableBloats, PaxoskvCertificateEnds]
node_behind:
  fires: [PaxoskvCallsFail, PaxoskvTableBehind, PaxoskvNodeTrouble]
rows_differ:
  fires: [PaxoskvRowsDiffer]
relay_refused:
  fires: [PaxoskvDegraded, PaxoskvUnavailable]
  stays: [PaxoskvDegraded, PaxoskvUnavailable]
all_killed:
  fires: [PaxoskvClusterSilent]
node_dormant:
  fires: [PaxoskvNodeTakesNoPart]
no_room:
  fires: [PaxoskvNoRoom]
replay_blocked:
  fires: [PaxoskvReplayLag]
replay_stopped:
  fires: [PaxoskvReplayStopped, PaxoskvNoSuccessor, PaxoskvNoPrimary]
archives_fail:
  fires: [PaxoskvArchiveStalled, PaxoskvBackupOld]
zone_crowded:
  fires: [PaxoskvDependsOnZone]
quota_full:
  fires: [PaxoskvQuotaNearlyFull]
shard_lost:
  fires: [PaxoskvIntentOld, PaxoskvShardCallsFail, PaxoskvShardWorkerFails, PaxoskvClusterSilent]
shard_forced:
  fires: [PaxoskvShardDetached]
move_stalled:
  fires: [PaxoskvMoveStalled]
shards_share_name:
  fires: [PaxoskvShardsShareName]
# the alert looks back for ten minutes
leaders_stall:
  fires: [PaxoskvElections]
  stays: [PaxoskvElections]

# sql_exporter goes on giving the last numbers
all_dead:
  fires: [PaxoskvClusterSilent, PaxoskvNoMajority, PaxoskvNodeSilent]
  stays: [PaxoskvClusterSilent, PaxoskvNoMajority, PaxoskvNodeSilent]
  interval: 1m
  input_series:
    - {series: 'paxoskv_node_read_timestamp_seconds{cluster_name="a", node_id="1"}', values: '0+60x5 300x10'}
    - {series: 'paxoskv_node_quorum{cluster_name="a", node_id="1"}', values: '1x15'}
    - {series: 'paxoskv_node_leader_id{cluster_name="a", node_id="1"}', values: '1x15'}

# sql_exporter still reports the dead node as the primary
primary_dead:
  fires: [PaxoskvNoPrimary, PaxoskvNodeSilent]
  stays: [PaxoskvNoPrimary, PaxoskvNodeSilent]
  interval: 1m
  input_series:
    - {series: 'paxoskv_node_read_timestamp_seconds{cluster_name="a", node_id="1"}', values: '0+60x5 300x9'}
    - {series: 'paxoskv_node_read_timestamp_seconds{cluster_name="a", node_id="2"}', values: '0+60x15'}
    - {series: 'paxoskv_schemas_is_primary{cluster_name="a", node_id="1"}', values: '1x15'}
    - {series: 'paxoskv_schemas_is_primary{cluster_name="a", node_id="2"}', values: '0x15'}

no_successor:
  fires: [PaxoskvNoSuccessor]
  interval: 1m
  input_series:
    - {series: 'paxoskv_node_read_timestamp_seconds{cluster_name="a", node_id="1"}', values: '0+60x9'}
    - {series: 'paxoskv_schemas_no_successor{cluster_name="a", node_id="1"}', values: '1x4 0x4'}

# Node 2 has old times of a healthy archive.
archive_seen_late:
  fires: []
  interval: 1m
  input_series:
    - {series: 'paxoskv_archive_report_timestamp_seconds{cluster_name="a", node_id="1", archive="x"}', values: '0+60x15'}
    - {series: 'paxoskv_archive_report_timestamp_seconds{cluster_name="a", node_id="2", archive="x"}', values: '0x15'}
    - {series: 'paxoskv_archive_backup_timestamp_seconds{cluster_name="a", node_id="1", archive="x"}', values: '-90000x15'}
    - {series: 'paxoskv_archive_backup_timestamp_seconds{cluster_name="a", node_id="2", archive="x"}', values: '-180000x15'}

# two of three disks, which are those of log and data at once
shared_disks_full:
  fires: [PaxoskvDisksFull, PaxoskvDiskFillsUp]
  stays: [PaxoskvDisksFull, PaxoskvDiskFillsUp]
  interval: 1m
  input_series:
    - {series: 'paxoskv_node_log_disk_bytes{cluster_name="a", node_id="1"}', values: '100x9'}
    - {series: 'paxoskv_node_log_disk_bytes{cluster_name="a", node_id="2"}', values: '100x9'}
    - {series: 'paxoskv_node_log_disk_bytes{cluster_name="a", node_id="3"}', values: '100x9'}
    - {series: 'paxoskv_node_log_disk_free_bytes{cluster_name="a", node_id="1"}', values: '50x4 4x4'}
    - {series: 'paxoskv_node_log_disk_free_bytes{cluster_name="a", node_id="2"}', values: '4x9'}
    - {series: 'paxoskv_node_log_disk_free_bytes{cluster_name="a", node_id="3"}', values: '50x9'}
    - {series: 'paxoskv_node_data_disk_bytes{cluster_name="a", node_id="1"}', values: '100x9'}
    - {series: 'paxoskv_node_data_disk_bytes{cluster_name="a", node_id="2"}', values: '100x9'}
    - {series: 'paxoskv_node_data_disk_bytes{cluster_name="a", node_id="3"}', values: '100x9'}
    - {series: 'paxoskv_node_data_disk_free_bytes{cluster_name="a", node_id="1"}', values: '50x4 4x4'}
    - {series: 'paxoskv_node_data_disk_free_bytes{cluster_name="a", node_id="2"}', values: '4x9'}
    - {series: 'paxoskv_node_data_disk_free_bytes{cluster_name="a", node_id="3"}', values: '50x9'}

one_disk_full:
  fires: [PaxoskvDiskFillsUp]
  stays: [PaxoskvDiskFillsUp]
  interval: 1m
  input_series:
    - {series: 'paxoskv_node_log_disk_bytes{cluster_name="a", node_id="1"}', values: '100x9'}
    - {series: 'paxoskv_node_log_disk_bytes{cluster_name="a", node_id="2"}', values: '100x9'}
    - {series: 'paxoskv_node_log_disk_free_bytes{cluster_name="a", node_id="1"}', values: '50x9'}
    - {series: 'paxoskv_node_log_disk_free_bytes{cluster_name="a", node_id="2"}', values: '4x9'}
    - {series: 'paxoskv_node_data_disk_bytes{cluster_name="a", node_id="1"}', values: '100x9'}
    - {series: 'paxoskv_node_data_disk_bytes{cluster_name="a", node_id="2"}', values: '100x9'}
    - {series: 'paxoskv_node_data_disk_free_bytes{cluster_name="a", node_id="1"}', values: '50x9'}
    - {series: 'paxoskv_node_data_disk_free_bytes{cluster_name="a", node_id="2"}', values: '4x9'}

outsider:
  fires: [PaxoskvNodeTakesNoPart, PaxoskvPeerTrouble]
  stays: [PaxoskvNodeTakesNoPart, PaxoskvPeerTrouble]
  interval: 1m
  input_series:
    - {series: 'paxoskv_role_active{cluster_name="a", node_id="2", role="outsider"}', values: '1x9'}
    - {series: 'paxoskv_peer_trouble{cluster_name="a", node_id="1", peer_id="2"}', values: '1x9'}
    - {series: 'paxoskv_peer_connected{cluster_name="a", node_id="1", peer_id="2"}', values: '1x9'}

quota_below_the_threshold:
  fires: []
  interval: 1m
  input_series:
    - {series: 'paxoskv_partition_bytes{cluster_name="a", node_id="1", partition="p"}', values: '79x9'}
    - {series: 'paxoskv_partition_max_bytes{cluster_name="a", node_id="1", partition="p"}', values: '100x9'}
    - {series: 'paxoskv_partition_keys{cluster_name="a", node_id="1", partition="p"}', values: '5x9'}
    - {series: 'paxoskv_partition_max_keys{cluster_name="a", node_id="1", partition="p"}', values: 'NaN NaN NaN NaN NaN NaN'}

quota_at_the_threshold:
  fires: [PaxoskvQuotaNearlyFull]
  stays: [PaxoskvQuotaNearlyFull]
  interval: 1m
  input_series:
    - {series: 'paxoskv_partition_bytes{cluster_name="a", node_id="1", partition="p"}', values: '80x9'}
    - {series: 'paxoskv_partition_max_bytes{cluster_name="a", node_id="1", partition="p"}', values: '100x9'}

# Node 1 of a healthy shard does not hide node 1 of another.
one_shard_without_majority:
  fires: [PaxoskvNoMajority]
  stays: [PaxoskvNoMajority]
  interval: 1m
  input_series:
    - {series: 'paxoskv_node_read_timestamp_seconds{cluster_name="a", node_id="1"}', values: '0+60x9'}
    - {series: 'paxoskv_node_quorum{cluster_name="a", node_id="1"}', values: '1x9'}
    - {series: 'paxoskv_node_leader_id{cluster_name="a", node_id="1"}', values: '1x9'}
    - {series: 'paxoskv_shard_is_first{cluster_name="a", node_id="1", shard_name="a"}', values: '1x9'}
    - {series: 'paxoskv_node_read_timestamp_seconds{cluster_name="b", node_id="1"}', values: '0+60x9'}
    - {series: 'paxoskv_node_quorum{cluster_name="b", node_id="1"}', values: '0x9'}
    - {series: 'paxoskv_node_leader_id{cluster_name="b", node_id="1"}', values: '0x9'}
    - {series: 'paxoskv_shard_is_first{cluster_name="b", node_id="1", shard_name="b"}', values: '0x9'}

# Node 2 lags, and still has an intent and a move that have ended.
shard_seen_late:
  fires: []
  interval: 1m
  input_series:
    - {series: 'paxoskv_node_read_timestamp_seconds{cluster_name="a", node_id="1"}', values: '0+60x9'}
    - {series: 'paxoskv_node_read_timestamp_seconds{cluster_name="a", node_id="2"}', values: '0+60x9'}
    - {series: 'paxoskv_shard_intent_age_seconds{cluster_name="a", node_id="1", shard_name="s"}', values: '0x9'}
    - {series: 'paxoskv_shard_intent_age_seconds{cluster_name="a", node_id="2", shard_name="s"}', values: '0+60x9'}
    - {series: 'paxoskv_move_active{cluster_name="a", node_id="1", shard_name="s", state="copying"}', values: '0x9'}
    - {series: 'paxoskv_move_active{cluster_name="a", node_id="2", shard_name="s", state="copying"}', values: '1x9'}

# sql_exporter still reports that dead node 1 has no intent, is detached, and has a failing worker.
shard_node_dead:
  fires: [PaxoskvIntentOld, PaxoskvNodeSilent]
  stays: [PaxoskvIntentOld, PaxoskvNodeSilent]
  interval: 1m
  input_series:
    - {series: 'paxoskv_node_read_timestamp_seconds{cluster_name="a", node_id="1"}', values: '0x9'}
    - {series: 'paxoskv_node_read_timestamp_seconds{cluster_name="a", node_id="2"}', values: '0+60x9'}
    - {series: 'paxoskv_shard_intent_age_seconds{cluster_name="a", node_id="1", shard_name="s"}', values: '0x9'}
    - {series: 'paxoskv_shard_intent_age_seconds{cluster_name="a", node_id="2", shard_name="s"}', values: '0+60x9'}
    - {series: 'paxoskv_shard_detached{cluster_name="a", node_id="1", shard_name="s"}', values: '1x9'}
    - {series: 'paxoskv_shard_trouble{cluster_name="a", node_id="1", shard_name="s"}', values: '1x9'}

long_move:
  fires: []
  interval: 1m
  input_series:
    - {series: 'paxoskv_node_read_timestamp_seconds{cluster_name="a", node_id="1"}', values: '0+60x9'}
    - {series: 'paxoskv_move_active{cluster_name="a", node_id="1", shard_name="s", state="copying"}', values: '1x9'}
    - {series: 'paxoskv_shard_copied_keys{cluster_name="a", node_id="1", shard_name="s"}', values: '0+1000x9'}

# The five nodes of another shard are restarted 45 seconds apart.
other_shard_restarts:
  fires: []
  interval: 15s
  input_series:
    - {series: 'paxoskv_shard_failed_calls_total{cluster_name="a", node_id="1", shard_name="s"}', values: '0x8 50x2 100x2 150x2 200x2 250x20'}

# One node is cut off, and the other serves.
one_node_unavailable:
  fires: [PaxoskvDegraded]
  stays: [PaxoskvDegraded]
  interval: 1m
  input_series:
    - {series: 'paxoskv_node_read_timestamp_seconds{cluster_name="a", node_id="1"}', values: '0+60x9'}
    - {series: 'paxoskv_node_read_timestamp_seconds{cluster_name="a", node_id="2"}', values: '0+60x9'}
    - {series: 'paxoskv_health_active{cluster_name="a", node_id="1", verdict="healthy"}', values: '0x9'}
    - {series: 'paxoskv_health_active{cluster_name="a", node_id="1", verdict="unavailable"}', values: '1x9'}
    - {series: 'paxoskv_health_active{cluster_name="a", node_id="2", verdict="unavailable"}', values: '0x9'}

# In physical mode, neither the other voter nor a replica could take over.
no_standby_can_take_over:
  fires: [PaxoskvNoSuccessor]
  stays: [PaxoskvNoSuccessor]
  interval: 1m
  input_series:
    - {series: 'paxoskv_node_read_timestamp_seconds{cluster_name="a", node_id="1"}', values: '0+60x9'}
    - {series: 'paxoskv_standby_voter{cluster_name="a", node_id="1", peer_id="2"}', values: '1x9'}
    - {series: 'paxoskv_standby_successor{cluster_name="a", node_id="1", peer_id="2"}', values: '0x9'}
    - {series: 'paxoskv_standby_voter{cluster_name="a", node_id="1", peer_id="3"}', values: '0x9'}
    - {series: 'paxoskv_standby_successor{cluster_name="a", node_id="1", peer_id="3"}', values: '0x9'}

# Node 3 clones the primary for a long time, and node 2 could take over.
standby_clones:
  fires: []
  interval: 1m
  input_series:
    - {series: 'paxoskv_node_read_timestamp_seconds{cluster_name="a", node_id="1"}', values: '0+60x9'}
    - {series: 'paxoskv_standby_voter{cluster_name="a", node_id="1", peer_id="2"}', values: '1x9'}
    - {series: 'paxoskv_standby_successor{cluster_name="a", node_id="1", peer_id="2"}', values: '1x9'}
    - {series: 'paxoskv_standby_voter{cluster_name="a", node_id="1", peer_id="3"}', values: '1x9'}
    - {series: 'paxoskv_standby_successor{cluster_name="a", node_id="1", peer_id="3"}', values: '0x9'}
    - {series: 'paxoskv_standby_state_active{cluster_name="a", node_id="1", peer_id="3", state="cloning"}', values: '1x9'}
    - {series: 'paxoskv_schemas_replay_error{cluster_name="a", node_id="3"}', values: '1x9'}
