/*
 * formation.c - from an empty log to a core: formation (F), and what its messages and its blob need of the host.
 */
#include "postgres.h"

#include "utils/timestamp.h"

#include "store/consensus/consensus.h"
#include "store/shared/settings.h"

/* How often a member that was not heard is asked again. */
#define FORMATION_RETRY_MS 250

/* ---------------------------------------------------------------- start */

/*
 * F3, F5: this node has agreed and not written it down yet: from now on nothing is loaded any more.  False: something was
 * since it looked.
 */
static bool settle_base(void)
{
	PaxosShared *shared = paxos_shared;

	LWLockAcquire(shared->status_lock, LW_EXCLUSIVE);
	shared->agreed = shared->agreed || shared->report.has_state || shared->report.base_loads == shared->loads;
	LWLockRelease(shared->status_lock);
	return shared->agreed;
}

/*
 * F5: tells the formation what the apply worker found in the table.
 *
 * A restored cluster begins at the slot that equals the time in microseconds.  No cluster uses a million slots a second, so that
 * is beyond every revision of the cluster that was dumped, and of every earlier restore of the same dump.
 */
static void take_base(ConsensusWorker *consensus)
{
	PaxosShared *shared = paxos_shared;
	struct paxos_base base;
	bool known;
	bool restored;

	LWLockAcquire(shared->status_lock, LW_SHARED);
	known = state_machine->find_base(&base, &restored);
	LWLockRelease(shared->status_lock);
	consensus->formation.base_slot_min = restored ? (uint64) Max(GetCurrentTimestamp(), 0) : 0;
	if (known != consensus->formation.base_known || (known && !base_same(&base, &consensus->formation.base)))
		formation_set_base(&consensus->formation, known ? &base : NULL);
}

static void refuse_peers_of_one(ConsensusWorker *consensus)
{
	struct formation_peer peers[PAXOS_MAX_MEMBERS];
	char detail[200];

	if (formation_activated(&consensus->formation) == NULL || !formation_alone(&consensus->formation) ||
		(consensus->formation.proposal.epoch > 1 && !consensus->formation.proposal.first_members) ||
		paxoskv_settings_peers(peers) == 1)
		return;
	snprintf(detail, sizeof(detail),
			 "Node %d has formed a single-node cluster, but paxoskv.peers now lists other nodes.",
			 paxoskv_node_id);
	consensus_stay_dormant(consensus, "dormant", ADMIT_DORMANT, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
						   "paxoskv.peers cannot add nodes to an existing cluster", detail,
						   "Unset paxoskv.peers and restart the server. Then start the other nodes with "
						   "paxoskv.join, and add them with paxos_add_node().");
}

/*
 * A server that was meant to be one of several nodes, and was not told of them, would take writes into a store of its own.
 * One that has formed such a cluster already goes on.
 */
static void refuse_to_be_alone_by_mistake(ConsensusWorker *consensus)
{
	char *signs = consensus->formation.have_proposal ? NULL : paxoskv_settings_expect_others();

	if (signs == NULL)
		return;
	consensus_stay_dormant(consensus, "dormant", ADMIT_DORMANT, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
						   "paxoskv.peers lists no nodes, but other settings suggest a multi-node cluster",
						   psprintf("%s.", signs),
						   psprintf("Set paxoskv.peers to the list of all nodes, or paxoskv.join to the "
									"address of a member, and restart the server. For a single-node cluster, "
									"list only this node: paxoskv.peers = '%d=localhost:7432'.",
									paxoskv_node_id));
}

void formation_start(ConsensusWorker *consensus)
{
	struct formation_options options = {
		.node_id = (uint32_t) paxoskv_node_id,
		.store_id = consensus->state.store_id,
		.features = NODE_FEATURES,
		.retry_ms = FORMATION_RETRY_MS,
	};

	strlcpy(options.cluster_name, paxoskv_cluster_name, sizeof(options.cluster_name));
	options.joins = paxoskv_join[0] != '\0';
	options.n_peers = (uint32_t) paxoskv_settings_peers(options.peers);
	consensus_random(&options.new_cluster_id, sizeof(options.new_cluster_id));
	if (!formation_init(&consensus->formation, &options, consensus->state.config,
						consensus->state.config_length, consensus->now_ms))
		consensus_stay_dormant(consensus, "dormant", ADMIT_DORMANT, ERRCODE_DATA_CORRUPTED,
							   "the configuration in the log's metadata cannot be read",
							   "It was written by a newer version of paxoskv, or it is corrupt.",
							   "Start the version that wrote it. If the log is corrupt, " JOIN_ANEW);
	LWLockAcquire(paxos_shared->status_lock, LW_EXCLUSIVE);
	paxos_shared->agreed = consensus->formation.have_proposal;
	LWLockRelease(paxos_shared->status_lock);
	take_base(consensus);
	if (consensus->formation.released)
		epoch_stay_removed(consensus);
	if (formation_activated(&consensus->formation) != NULL)
		epoch_publish(formation_activated(&consensus->formation));
	refuse_peers_of_one(consensus);
	refuse_to_be_alone_by_mistake(consensus);
	/* F4: of a cluster that has formed, with its members. */
	network_start(consensus);
}

/* ---------------------------------------------------------------- step */

/* F5: the new log's first slot is the one behind what the cluster begins with.  False: no space, now. */
static bool begin_behind_base(ConsensusWorker *consensus, const struct paxos_config *config)
{
	struct paxos_durable_state *state = &consensus->state.paxos;
	struct plog_error error;
	enum plog_code code;

	if (!database_begins_log(consensus))
		return true;
	code = plog_trim(consensus->log, config->base.slot + 1, &error);
	if (code == PLOG_NO_SPACE)
		return false;
	if (code != PLOG_OK)
		consensus_log_failed(consensus, &error);
	state->first_slot = config->base.slot + 1;
	state->end = config->base.slot;
	return true;
}

/*
 * C4: a node that ended between its table's commit and its metadata has applied the stop sign that it would wait for: the table
 * says which epoch there is.
 */
static struct paxos_config latest_config(ConsensusWorker *consensus, const struct paxos_config *config)
{
	struct paxos_config latest = *config;
	const struct paxos_config *table = state_machine->position(consensus).config;

	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	if (table->n_members > 0 && table->epoch > config->epoch &&
		paxos_id_equal(&table->cluster_id, &config->cluster_id) &&
		config_find(table, (uint32) paxoskv_node_id) >= 0)
		latest = *table;
	LWLockRelease(paxos_shared->status_lock);
	return latest;
}

/* C12: a damaged log begins behind the table when it enters that one's epoch, so the table has to be on its disk. */
static bool waits_for_table(ConsensusWorker *consensus, const struct paxos_config *config)
{
	struct paxos_config latest = latest_config(consensus, config);

	if (!state_machine->is_in_tables || !consensus->state.paxos.damage.damaged ||
		latest.epoch == config->epoch || pg_atomic_read_u32(&paxos_shared->fsync_was_off) != 0 ||
		pg_atomic_read_u64(&paxos_shared->flushed_slot) >= database_applied(consensus))
		return false;
	shmem_ask_for_flush();
	return true;
}

static void activate(ConsensusWorker *consensus)
{
	const struct paxos_config *config = formation_activated(&consensus->formation);

	if (consensus->core != NULL || config == NULL || !begin_behind_base(consensus, config) ||
		waits_for_table(consensus, config))
		return;
	database_check(consensus);
	consensus->config = latest_config(consensus, config);
	if (state_machine->activate != NULL)
		state_machine->activate(consensus);
	if (consensus->config.epoch > 1)
		formation_enter(&consensus->formation, &consensus->config);
	epoch_publish(&consensus->config);
	host_create_core(consensus, database_applied(consensus));
	report_member(consensus);
	status_refresh(consensus, true);
	status_publish(consensus, true);
}

/*
 * F1: the first server of a cluster may still list only itself in paxoskv.peers when it loses its data.  It has no peer to ask, but the
 * other members keep dialing its address.
 */
static void refuse_to_form_second_cluster(ConsensusWorker *consensus)
{
	struct transport_guest guests[TRANSPORT_MAX_GUESTS];
	uint32 n_guests;

	if (consensus->transport == NULL || formation_activated(&consensus->formation) != NULL ||
		!formation_alone(&consensus->formation))
		return;
	n_guests = transport_guests(consensus->transport, guests);
	for (uint32 i = 0; i < n_guests; i++)
		if (!paxos_id_is_none(&guests[i].cluster_id))
			consensus_stay_dormant(
				consensus, "outsider", ADMIT_OUTSIDER, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
				"this server has taken the address of a member of an existing cluster",
				psprintf(
					"Node %u of that cluster expects node %d here, but this server does not have its log.",
					guests[i].node_id, paxoskv_node_id),
				"To replace that member, set paxoskv.join to the address of another node, restart this "
				"server, and call paxos_replace_node() on that node. To start a new cluster, first stop "
				"the old nodes or change the secret, and restart this server.");
}

/* What was agreed to was neither written down nor sent. */
static void begin_formation_again(ConsensusWorker *consensus)
{
	struct formation_options options = consensus->formation.options;
	bool first_command = consensus->formation.first_command;

	(void) formation_init(&consensus->formation, &options, NULL, 0, consensus->now_ms);
	take_base(consensus);
	if (first_command)
		formation_first_command(&consensus->formation);
}

void formation_step(ConsensusWorker *consensus)
{
	struct formation *formation = &consensus->formation;
	struct formation_message message;
	uint8_t blob[FORMATION_BLOB_MAX];
	struct plog_error error;

	if (consensus->core == NULL)
	{
		refuse_to_form_second_cluster(consensus);
		take_base(consensus);
	}
	formation_tick(formation, consensus->now_ms);
	/* What is said of the other members changes by time and by their messages. */
	if (consensus->core == NULL && !formation_alone(&consensus->formation))
		consensus->status_due = true;
	if (formation_dirty(formation))
	{
		uint32 length = formation_blob(formation, blob);

		if (!settle_base())
		{
			begin_formation_again(consensus);
			return;
		}
		if (plog_set_config(consensus->log, blob, length, &error) != PLOG_OK)
			consensus_log_failed(consensus, &error);
		formation_durable(formation);
		consensus->status_due = true;
	}
	while (formation_next_message(formation, &message))
		if (consensus->transport != NULL)
			transport_send_formation(consensus->transport, &message);
	activate(consensus);
}
