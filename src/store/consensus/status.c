/*
 * status.c - what everybody else may see of the consensus worker: whether requests are admitted
 * now, and the status that client_status() copies.
 */
#include "postgres.h"

#include "access/xlog.h"
#include "utils/timestamp.h"

#include "store/consensus/consensus.h"
#include "store/shared/primary_board.h"
#include "store/shared/settings.h"

/*
 * The worker refreshes its status at most REFRESH_PASSES times in REFRESH_MS.  If it skips a refresh, it must wake up later to make up for
 * that.  A single heartbeat or command needs fewer passes, so an idle worker is spared those wakeups.
 */
#define REFRESH_MS 20
#define REFRESH_PASSES 6
#define PUBLISH_MS 100
/* Where nothing happens: when the others were last heard, and why they can't be reached. */
#define PUBLISH_IDLE_MS 1000
/* T2: chosen and unapplied, in slots or in bytes of the log, beyond which this node's own clients are refused. */
#define UNAPPLIED_SLOTS_MAX 50000
#define UNAPPLIED_BYTES_MAX (UINT64CONST(64) << 20)

/* ---------------------------------------------------------------- admission */

/* Whether the last two rounds (E1) of a node that has seen one found no quorum. */
static bool quorum_is_lost(ConsensusWorker *consensus)
{
	uint64 two_rounds = 2 * (uint64) paxoskv_election_timeout / 5;

	if (consensus->status.quorum || consensus->status.forming_view)
	{
		consensus->no_quorum_since_ms = 0;
		return false;
	}
	if (consensus->no_quorum_since_ms == 0)
		consensus->no_quorum_since_ms = consensus->now_ms;
	return consensus->now_ms - consensus->no_quorum_since_ms >= two_rounds;
}

static bool is_apply_far_behind(ConsensusWorker *consensus)
{
	uint64 applied = pg_atomic_read_u64(&paxos_shared->applied_slot);

	/* A cluster that is formed from existing rows begins at a high slot, which the apply worker publishes only a moment later. */
	if (applied == 0)
		applied = consensus->applied;
	if (consensus->chosen <= applied)
		return false;
	return consensus->chosen - applied > UNAPPLIED_SLOTS_MAX ||
		   plog_bytes_from(consensus->log, applied + 1) > UNAPPLIED_BYTES_MAX;
}

/* One whose paxoskv.peers have formed no cluster yet may be about to form it with them. */
static bool is_joining(ConsensusWorker *consensus)
{
	return joining_is_under_way(consensus) &&
		   (consensus->formation.options.n_peers == 1 || formation_found(&consensus->formation) != NULL);
}

static Admission unformed_admission(ConsensusWorker *consensus)
{
	if (consensus->formation.state == FORMATION_OUTSIDER)
		return ADMIT_OUTSIDER;
	if (is_joining(consensus))
		return ADMIT_JOINING;
	return formation_alone(&consensus->formation) ? ADMIT : ADMIT_UNFORMED;
}

static Admission compute_admission(ConsensusWorker *consensus, bool lost)
{
	PaxosShared *shared = paxos_shared;
	DatabaseState database;
	bool stopped;
	bool is_restoring = restore_is_pending(consensus);

	LWLockAcquire(shared->status_lock, LW_SHARED);
	database = shared->report.database;
	stopped = shared->report.stopped;
	LWLockRelease(shared->status_lock);
	if (consensus->core == NULL && unformed_admission(consensus) != ADMIT)
		return unformed_admission(consensus);
	if (consensus_is_leaving(consensus))
		return ADMIT_REMOVED;
	if (is_restoring)
		return ADMIT_RESTORING;
	if (pg_atomic_read_u32(&shared->state.diverged) != 0)
		return ADMIT_DIVERGED;
	if (stopped)
		return ADMIT_APPLY_STOPPED;
	if (consensus->log_full)
		return ADMIT_DISK_FULL;
	if (lost)
		return ADMIT_NO_QUORUM;
	/* U24: a standby has no apply worker to wait for. */
	if (!state_machine->is_in_tables && RecoveryInProgress())
		return consensus->status.behind != 0 ? ADMIT_APPLY_BEHIND : ADMIT;
	if (database != DATABASE_READY)
		return ADMIT_STARTING;
	/* What is chosen meanwhile would be applied here when its clients have long been told that nobody knows. */
	if (consensus->status.behind != 0 || consensus->loading)
		return ADMIT_APPLY_BEHIND;
	if (is_apply_far_behind(consensus) || force_wants_jump(consensus))
		return ADMIT_APPLY_BEHIND;
	return ADMIT;
}

/* E1: answers count for an election timeout; near it every delay costs the leader its place. */
static void warn_of_slow_rounds(ConsensusWorker *consensus)
{
	uint64 limit_ms = (uint64) paxoskv_election_timeout / 2;

	if (consensus->status.round_trip_max_ms <= limit_ms ||
		!log_limit_pass(&consensus->slow_rounds, consensus->now_ms, NULL))
		return;
	ereport(WARNING, (errmsg("paxoskv: a heartbeat to another node took %llu ms",
							 (unsigned long long) consensus->status.round_trip_max_ms),
					  errdetail("A heartbeat should take at most %llu ms (half of paxoskv.election_timeout).",
								(unsigned long long) limit_ms),
					  errhint("If this persists, increase paxoskv.election_timeout on all nodes.")));
}

static void report_healed(ConsensusWorker *consensus)
{
	if (!consensus->damage_reported || consensus->status.damage.damaged)
		return;
	consensus->damage_reported = false;
	ereport(LOG, (errmsg("paxoskv log has been repaired through slot %llu",
						 (unsigned long long) consensus->status.end)));
}

bool status_refresh(ConsensusWorker *consensus, bool now)
{
	bool had_quorum = consensus->status.quorum;
	Admission admission;
	bool changed;
	bool lost;

	if (consensus->now_ms >= consensus->admission_checked_ms + REFRESH_MS)
	{
		consensus->admission_checked_ms = consensus->now_ms;
		consensus->n_refreshes = 0;
	}
	consensus->refresh_skipped = !now && consensus->n_refreshes >= REFRESH_PASSES;
	if (consensus->refresh_skipped)
		return false;
	consensus->n_refreshes++;
	if (consensus->core != NULL)
	{
		paxos_status(consensus->core, &consensus->status);
		warn_of_slow_rounds(consensus);
		report_healed(consensus);
	}
	lost = consensus->core != NULL && quorum_is_lost(consensus);
	admission = compute_admission(consensus, lost);
	changed = admission != consensus->admission;
	if (changed || (consensus->status.quorum && !had_quorum))
		consensus->status_due = true;
	consensus->admission = admission;
	pg_atomic_write_u32(&paxos_shared->admission, admission);
	if (changed && admission != ADMIT)
		shmem_wake_waiting();
	report_cluster(consensus, lost);
	return true;
}

/* ---------------------------------------------------------------- status */

static const char *role_name(ConsensusWorker *consensus)
{
	if (consensus->core == NULL && is_joining(consensus))
		return "joining";
	if (consensus->core == NULL)
		return consensus->formation.state == FORMATION_OUTSIDER ? "outsider" : "unformed";
	if (consensus_is_leaving(consensus))
		return "leaving"; /* C10: "removed" is one that is released, and dormant */
	if (consensus->status.role == PAXOS_SHUT_OUT)
		return "fenced";
	if (consensus->status.damage.damaged)
		return "damaged";
	if (consensus->status.role == PAXOS_LEADER)
		return "leader";
	return consensus->status.role == PAXOS_CANDIDATE ? "candidate" : "follower";
}

static TimestampTz wall_clock(ConsensusWorker *consensus, uint64 heard_ms)
{
	if (heard_ms == 0 || heard_ms > consensus->now_ms)
		return 0;
	return TimestampTzPlusMilliseconds(GetCurrentTimestamp(), -(int64) (consensus->now_ms - heard_ms));
}

/* Of the connection with that node; of this one only the certificate. */
static void fill_security(ConsensusWorker *consensus, MemberStatus *node)
{
	struct transport_security security;

	if (consensus->transport == NULL)
		return;
	node->encryption_known = transport_connection_security(consensus->transport, node->node_id, &security);
	node->encrypted = security.encrypted;
	strlcpy(node->protocol, security.protocol, sizeof(node->protocol));
	if (security.certificate_ends_at != 0)
		node->certificate_ends_at = time_t_to_timestamptz((pg_time_t) security.certificate_ends_at);
}

/* The bytes of this node's log that the peer has not applied; what is trimmed can't be counted. */
static int64 bytes_lacked(ConsensusWorker *consensus, const struct paxos_peer_status *peer)
{
	if (peer->last_heard_ms == 0)
		return -1;
	if (peer->applied >= consensus->status.chosen)
		return 0;
	return (int64) plog_bytes_from(consensus->log, Max(peer->applied + 1, plog_first_slot(consensus->log)));
}

static void fill_peer(ConsensusWorker *consensus, MemberStatus *node, const struct paxos_peer_status *peer)
{
	node->connected = peer->connected;
	node->applied_known = peer->last_heard_ms != 0;
	node->applied_slot = peer->applied;
	node->end_slot = peer->end;
	node->bytes_behind = consensus->status.role == PAXOS_LEADER ? bytes_lacked(consensus, peer) : -1;
	node->last_heard_at = wall_clock(consensus, peer->last_heard_ms);
	if (peer->damaged)
		strlcpy(node->trouble, "its log is corrupt", sizeof(node->trouble));
	else if (peer->forgot)
		strlcpy(node->trouble, "its log is an older copy and has lost acknowledged entries",
				sizeof(node->trouble));
	else if (consensus->transport != NULL)
		(void) transport_peer_error(consensus->transport, peer->node_id, node->trouble);
}

static void fill_self(ConsensusWorker *consensus, MemberStatus *node)
{
	node->self = node->connected = node->applied_known = true;
	node->applied_slot = state_machine->position(consensus).applied;
	node->end_slot = consensus->status.end;
	node->bytes_behind = consensus->status.role == PAXOS_LEADER ? 0 : -1;
	node->last_heard_at = GetCurrentTimestamp();
}

static const char *state_name(const struct paxos_member *member, const MemberStatus *node)
{
	if (member->leaving)
		return "leaving";
	if (!member->learner)
		return "voter";
	return node->options.replica && (!node->applied_known || node->applied_slot > 0) ? "replica" : "copying";
}

static void fill_member(ConsensusWorker *consensus, MemberStatus *node, uint32 place)
{
	const struct paxos_member *member = &consensus->config.members[place];

	node->node_id = member->node_id;
	strlcpy(node->address, member->address, sizeof(node->address));
	node->options = *declared_options(&consensus->declared, member->node_id);
	node->voter = !member->learner;
	node->leader = node->node_id == consensus->status.leader_id;
	node->bytes_behind = -1;
	if (node->node_id == (uint32) paxoskv_node_id)
		fill_self(consensus, node);
	for (uint32 k = 0; k < consensus->status.n_peers; k++)
	{
		if (consensus->status.peers[k].node_id != node->node_id)
			continue;
		node->epoch = consensus->status.peers[k].epoch;
		if (!node->self)
			fill_peer(consensus, node, &consensus->status.peers[k]);
	}
	strlcpy(node->state, state_name(member, node), sizeof(node->state));
	fill_security(consensus, node);
	state_describe_trouble(node->node_id, node->trouble, sizeof(node->trouble));
}

/* Who has left and is gone is none of them any more, though the configuration still names it (C10). */
static bool is_gone(ConsensusWorker *consensus, uint32 place)
{
	const struct paxos_member *member = &consensus->config.members[place];

	return member->leaving && member->node_id != (uint32) paxoskv_node_id &&
		   (consensus->transport == NULL || !transport_connected(consensus->transport, member->node_id));
}

static void fill_members(ConsensusWorker *consensus, NodeStatus *status)
{
	for (uint32 i = 0; i < consensus->config.n_members; i++)
		if (!is_gone(consensus, i))
			fill_member(consensus, &status->nodes[status->n_nodes++], i);
}

static void fill_unformed_peers(ConsensusWorker *consensus, NodeStatus *status)
{
	const struct formation *formation = &consensus->formation;

	status->n_nodes = (int) formation->options.n_peers;
	for (int i = 0; i < status->n_nodes; i++)
	{
		MemberStatus *node = &status->nodes[i];

		node->node_id = formation->options.peers[i].node_id;
		strlcpy(node->address, formation->options.peers[i].address, sizeof(node->address));
		node->bytes_behind = -1;
		node->self = node->node_id == (uint32) paxoskv_node_id;
		node->connected = node->self || (consensus->transport != NULL &&
										 transport_connected(consensus->transport, node->node_id));
		if (!node->self)
			formation_describe_peer(consensus, node->trouble, sizeof(node->trouble), (uint32) i);
		fill_security(consensus, node);
	}
}

void status_list_dormant_nodes(ConsensusWorker *consensus, NodeStatus *status)
{
	const struct formation_options *options = &consensus->formation.options;
	struct formation_peer configured[PAXOS_MAX_MEMBERS];
	const struct formation_peer *peers = options->n_peers > 0 ? options->peers : configured;

	status->n_nodes = options->n_peers > 0 ? (int) options->n_peers : paxoskv_settings_peers(configured);
	for (int i = 0; i < status->n_nodes; i++)
	{
		MemberStatus *node = &status->nodes[i];

		*node = (MemberStatus){.node_id = peers[i].node_id, .bytes_behind = -1};
		strlcpy(node->address, peers[i].address, sizeof(node->address));
		node->self = node->connected = node->node_id == (uint32) paxoskv_node_id;
		if (node->self)
			strlcpy(node->trouble, status->detail, sizeof(node->trouble));
		else
			strlcpy(node->trouble, "this node is dormant and does not connect to other nodes",
					sizeof(node->trouble));
	}
}

/* Why something is not as it should be, for paxos_status() and for errors. */
static void fill_detail(ConsensusWorker *consensus, NodeStatus *status)
{
	if (is_joining(consensus))
		joining_describe(consensus, status->detail, sizeof(status->detail));
	else if (consensus_is_leaving(consensus))
		strlcpy(status->detail,
				"This node is leaving. Keep its log until a majority of the remaining nodes has continued "
				"without it.",
				sizeof(status->detail));
	else if (consensus->admission == ADMIT_RESTORING)
		restore_describe(consensus, status->detail, sizeof(status->detail));
	else
		formation_describe(consensus, status->detail, sizeof(status->detail));
	if (status->detail[0] == '\0' && consensus->log_full)
		strlcpy(status->detail, "The log's disk is full.", sizeof(status->detail));
	if (status->detail[0] == '\0' && consensus->trim_prevented)
		strlcpy(status->detail, "The log is not trimmed, because fsync is or was off.",
				sizeof(status->detail));
	if (status->detail[0] == '\0' && consensus->loading_from != 0)
		snprintf(status->detail, sizeof(status->detail), "A snapshot from node %u is being loaded.",
				 consensus->loading_from);
	else if (status->detail[0] == '\0' && !consensus->loading && consensus->status.behind != 0)
		snprintf(
			status->detail, sizeof(status->detail),
			"This node needs a snapshot, because the other nodes have trimmed their logs through slot %llu.",
			(unsigned long long) consensus->status.behind);
	if (status->detail[0] == '\0' && consensus->transport != NULL)
	{
		struct transport_status transport;

		transport_status(consensus->transport, &transport);
		strlcpy(status->detail, transport.listen_error, sizeof(status->detail));
	}
	if (status->detail[0] == '\0' && consensus->credentials_trouble[0] != '\0')
		snprintf(status->detail, sizeof(status->detail),
				 "The secret and the TLS certificate were not reloaded. %s", consensus->credentials_trouble);
	if (status->detail[0] == '\0' && consensus->crl_ends_soon)
		strlcpy(status->detail, "A certificate revocation list expires soon, or has expired.",
				sizeof(status->detail));
	if (status->detail[0] == '\0')
		formation_describe_settings(consensus, status->detail, sizeof(status->detail));
}

static void fill(ConsensusWorker *consensus, NodeStatus *status)
{
	const struct paxos_status *core = &consensus->status;

	memset(status, 0, sizeof(*status));
	status->node_id = (uint32) paxoskv_node_id;
	strlcpy(status->cluster_name, paxoskv_cluster_name, sizeof(status->cluster_name));
	status->cluster_id = consensus->config.cluster_id;
	status->store_id = consensus->state.store_id;
	strlcpy(status->role, role_name(consensus), sizeof(status->role));
	status->leader_id = core->leader_id;
	status->ballot = core->ballot;
	status->epoch = core->epoch;
	status->session = core->session;
	status->run = consensus->state.run;
	status->quorum = core->quorum;
	status->first_slot = core->first_slot;
	status->last_slot = core->end;
	status->log_bytes = plog_bytes(consensus->log);
	scrub_describe(consensus, status);
	status->elections = core->elections;
	strlcpy(status->join_state, joining_state(consensus), sizeof(status->join_state));
	fill_detail(consensus, status);
	if (consensus->core != NULL)
		fill_members(consensus, status);
	else
		fill_unformed_peers(consensus, status);
}

void status_publish_starting(ConsensusWorker *consensus)
{
	PaxosShared *shared = paxos_shared;

	consensus->admission = ADMIT_STARTING;
	pg_atomic_write_u32(&shared->admission, ADMIT_STARTING);
	LWLockAcquire(shared->status_lock, LW_EXCLUSIVE);
	strlcpy(shared->status.role, "starting", sizeof(shared->status.role));
	shared->status.detail[0] = '\0';
	shared->status.join_state[0] = '\0';
	shared->hint[0] = '\0';
	LWLockRelease(shared->status_lock);
}

void status_publish(ConsensusWorker *consensus, bool now)
{
	PaxosShared *shared = paxos_shared;
	static NodeStatus status;

	if (consensus->transport != NULL && consensus->now_ms >= consensus->status_published_ms + PUBLISH_IDLE_MS)
		consensus->status_due = true;
	/* Without a fresh look what is due would be published as it was before. */
	if (!now && (!consensus->status_due || consensus->refresh_skipped ||
				 consensus->now_ms < consensus->status_published_ms + PUBLISH_MS))
		return;
	consensus->status_due = false;
	consensus->status_published_ms = consensus->now_ms;
	fill(consensus, &status);
	pg_atomic_write_u64(&shared->log_bytes, status.log_bytes);
	LWLockAcquire(shared->status_lock, LW_EXCLUSIVE);
	shared->status = status;
	LWLockRelease(shared->status_lock);
}
