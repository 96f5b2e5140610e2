/*
 * members.c - PROTOCOL G: from the nodes that there are to those that are wanted.
 *
 * Every node looks at what administrators declared and at what it hears of the others, and says what is in the way; who
 * leads takes the next step (command/reconfiguration.c).
 */
#include "postgres.h"

#include "utils/timestamp.h"

#include "libs/command/preference.h"
#include "store/consensus/consensus.h"
#include "store/shared/primary_board.h"
#include "store/shared/settings.h"

/* How often to look while something is not as declared, and otherwise. */
#define LOOK_MS 100
#define LOOK_IDLE_MS 1000
/* G3: so much of the log may a node lack that is to vote. */
#define NEARLY_BYTES (UINT64CONST(1) << 20)
/* G4: how long a better step is waited for without any progress; while rows are being copied, which nobody hears of. */
#define PATIENCE_MS 60000
#define PATIENCE_COPYING_MS 3600000

struct Membership
{
	uint64 due_ms;
	uint64 seen_changes;
	uint64 seen_asked;
	uint64 declared_slot;
	uint64 declared_epoch; /* of the tables that they were read from; 0: they could not be read */
	struct plan_view view;
	struct preference preference;
	uint64 handover_due_ms;
	uint64 progress; /* a sum that changes with whatever brings the nodes nearer to what is wanted */
	uint64 progress_ms;
	uint64 leads_since_ms; /* 0: this node does not lead */
	TimestampTz since[DECLARED_MAX];
	uint32 waiting[DECLARED_MAX]; /* whose "since" that is */
	int n_waits;
	MemberWait waits[DECLARED_MAX];
};

/* ---------------------------------------------------------------- what is heard of the others */

static bool is_leader(ConsensusWorker *consensus)
{
	return consensus->status.role == PAXOS_LEADER;
}

static bool is_near(ConsensusWorker *consensus, uint64 slot)
{
	return slot >= consensus->status.chosen || (slot + 1 >= plog_first_slot(consensus->log) &&
												plog_bytes_from(consensus->log, slot + 1) < NEARLY_BYTES);
}

/* One that was heard in the epoch before has not answered in this one yet. */
static bool is_live(ConsensusWorker *consensus, const struct paxos_peer_status *peer)
{
	return peer->answers || (peer->connected && peer->last_heard_ms != 0 &&
							 consensus->now_ms < peer->last_heard_ms + (uint64) paxoskv_election_timeout);
}

/*
 * Only a leader knows what of its log the others hold.  A learner's log begins with the epoch in which it came: until it has a
 * table, too, it holds nothing of what was chosen before, and must not vote (C4).
 */
static bool is_caught_up(ConsensusWorker *consensus, const struct paxos_member *member,
						 const struct paxos_peer_status *peer)
{
	uint64 slot = is_leader(consensus) ? Min(peer->match, peer->applied) : peer->applied;

	return !peer->damaged && !peer->behind && is_near(consensus, slot) &&
		   (!member->learner || peer->applied >= consensus->config.start);
}

static void add_member(ConsensusWorker *consensus, struct plan_view *view, uint32 place)
{
	const struct paxos_peer_status *peer = &consensus->status.peers[place];
	const struct paxos_member *member = &consensus->config.members[place];
	struct plan_server *server = &view->servers[view->n_servers++];
	bool self = member->node_id == (uint32) paxoskv_node_id;

	memset(server, 0, sizeof(*server));
	server->node_id = member->node_id;
	server->store_id = member->store_id;
	/* One that has joined keeps the connection by which it had asked. */
	server->empty = peer->last_heard_ms == 0 && consensus->transport != NULL &&
					transport_peer_is_empty(consensus->transport, member->node_id);
	server->live = self || is_live(consensus, peer) || (server->empty && member->leaving);
	server->caught_up = is_caught_up(consensus, member, peer);
	server->applied = peer->applied;
	server->features = NODE_FEATURES;
	if (self)
		(void) own_address(server->address);
	else if (consensus->transport == NULL ||
			 !transport_peer_features(consensus->transport, member->node_id, &server->features))
		server->features = member->features;
	else
		(void) transport_peer_address(consensus->transport, member->node_id, server->address);
	/* Who formed a cluster of one had no need of an address. */
	if (self && member->address[0] == '\0' && server->address[0] == '\0' && view->declared->n > 0)
		own_address_guess(server->address);
}

/* J1: only a server that belongs to no cluster. */
static void add_newcomers(ConsensusWorker *consensus, struct plan_view *view)
{
	struct transport_guest guests[TRANSPORT_MAX_GUESTS];
	uint32 n = consensus->transport == NULL ? 0 : transport_guests(consensus->transport, guests);

	for (uint32 i = 0; i < n && view->n_servers < PLAN_SERVERS_MAX; i++)
	{
		struct plan_server *server = &view->servers[view->n_servers];

		if (!guests[i].joins || !paxos_id_is_none(&guests[i].cluster_id))
			continue;
		memset(server, 0, sizeof(*server));
		server->node_id = guests[i].node_id;
		server->store_id = guests[i].store_id;
		server->live = server->empty = true;
		server->features = guests[i].features;
		strlcpy(server->address, guests[i].address, sizeof(server->address));
		view->n_servers++;
	}
}

/* G6: a member that was silent for that long, and whose id an empty server has. */
static uint32 find_lost(ConsensusWorker *consensus, const struct plan_view *view)
{
	struct Membership *own = consensus->members;
	uint64 limit_ms = (uint64) view->declared->replace_lost_after_s * 1000;

	if (limit_ms == 0 || own->leads_since_ms == 0)
		return 0;
	for (uint32 i = 0; i < consensus->status.n_peers; i++)
	{
		const struct paxos_peer_status *peer = &consensus->status.peers[i];
		uint64 heard_ms = Max(peer->last_heard_ms, own->leads_since_ms);

		if (peer->answers || consensus->config.members[i].leaving || consensus->now_ms < heard_ms + limit_ms)
			continue;
		for (uint32 k = consensus->status.n_peers; k < view->n_servers; k++)
			if (view->servers[k].node_id == peer->node_id)
				return peer->node_id;
	}
	return 0;
}

/* ---------------------------------------------------------------- patience */

static uint64 measure_progress(ConsensusWorker *consensus, const struct plan_view *view, bool *copying)
{
	uint64 sum = consensus->config.epoch + consensus->members->declared_slot;

	*copying = false;
	for (uint32 i = 0; i < view->n_servers; i++)
		sum += view->servers[i].live + view->servers[i].caught_up;
	for (uint32 i = 0; i < consensus->status.n_peers; i++)
	{
		const struct paxos_peer_status *peer = &consensus->status.peers[i];

		if (!consensus->config.members[i].learner || consensus->config.members[i].leaving ||
			declared_options(&consensus->declared, peer->node_id)->replica)
			continue;
		sum += peer->applied;
		*copying |= peer->answers && peer->applied < consensus->config.start;
	}
	return sum;
}

/* G4. */
static bool is_patient(ConsensusWorker *consensus, const struct plan_view *view)
{
	struct Membership *own = consensus->members;
	bool copying;
	uint64 progress = measure_progress(consensus, view, &copying);

	if (progress != own->progress)
	{
		own->progress = progress;
		own->progress_ms = consensus->now_ms;
	}
	return consensus->now_ms < own->progress_ms + (copying ? PATIENCE_COPYING_MS : PATIENCE_MS);
}

static void look(ConsensusWorker *consensus)
{
	struct Membership *own = consensus->members;
	struct plan_view *view = &own->view;

	if (!is_leader(consensus))
		own->leads_since_ms = 0;
	else if (own->leads_since_ms == 0)
		own->leads_since_ms = consensus->now_ms;
	view->config = &consensus->config;
	view->declared = &consensus->declared;
	view->leader_id = consensus->status.leader_id;
	view->chosen = consensus->status.chosen;
	view->n_servers = 0;
	for (uint32 i = 0; i < consensus->config.n_members; i++)
		add_member(consensus, view, i);
	if (state_machine->adjust_plan != NULL)
		state_machine->adjust_plan(view);
	add_newcomers(consensus, view);
	view->replace = find_lost(consensus, view);
	view->patient = is_patient(consensus, view);
	view->outdated = consensus->config.epoch > 1 && own->declared_epoch < consensus->config.epoch;
	/* In physical mode the primary heeds the preferences, and the leadership follows it. */
	if (view->needs_primary)
	{
		own->handover_due_ms = UINT64_MAX;
		return;
	}
	preference_observe(&own->preference, view, consensus->status.ballot, (uint32) paxoskv_election_timeout,
					   consensus->now_ms);
	view->preferred = preference_choose(&own->preference, view, (uint32) paxoskv_election_timeout,
										consensus->now_ms, &own->handover_due_ms);
}

/* ---------------------------------------------------------------- the next step */

/* C16: the restored state is stored with the configuration of the jump. */
static bool may_change(ConsensusWorker *consensus)
{
	return is_leader(consensus) && paxos_can_change(consensus->core) &&
		   consensus->admission != ADMIT_RESTORING;
}

static void propose(ConsensusWorker *consensus, const struct paxos_config *next)
{
	ereport(LOG, (errmsg("paxoskv: changing cluster membership: %s", next->reason)));
	host_note_input(consensus, "change");
	paxos_change(consensus->core, next);
	host_pump_writes(consensus);
	consensus->status_due = true;
}

static void take_step(ConsensusWorker *consensus)
{
	struct Membership *own = consensus->members;
	struct paxos_config next;

	if (!may_change(consensus))
		return;
	if (state_machine->plan(consensus, &own->view, &next))
	{
		next.same_members = config_same_members(&consensus->config, &next);
		propose(consensus, &next);
	}
}

/* The voter of highest preference, and then with the longest log, among those that have applied at least through min_applied. */
static uint32 find_successor(ConsensusWorker *consensus, uint64 min_applied)
{
	const struct plan_view *view = &consensus->members->view;
	const struct paxos_peer_status *best = NULL;

	for (uint32 i = 0; i < consensus->config.n_members; i++)
	{
		const struct plan_server *server = &view->servers[i];
		const struct paxos_peer_status *peer = &consensus->status.peers[i];

		if (consensus->config.members[i].learner || server->node_id == (uint32) paxoskv_node_id ||
			!server->live || !server->caught_up || peer->applied < min_applied)
			continue;
		if (best == NULL || preference_outranks(view->declared, peer->node_id, best->node_id) ||
			(!preference_outranks(view->declared, best->node_id, peer->node_id) &&
			 peer->match >= best->match))
			best = peer;
	}
	return best != NULL ? best->node_id : 0;
}

bool members_hand_over(ConsensusWorker *consensus, uint64 min_applied, const char *why)
{
	struct paxos_config next = consensus->config;

	status_refresh(consensus, true);
	if (!may_change(consensus))
		return false;
	look(consensus);
	next.first_leader = find_successor(consensus, min_applied);
	if (next.first_leader == 0)
		return false;
	next.same_members = true;
	snprintf(next.reason, sizeof(next.reason), "node %u leads, as node %d %s", next.first_leader,
			 paxoskv_node_id, why);
	propose(consensus, &next);
	return true;
}

/* ---------------------------------------------------------------- for people */

/* The voters that do not answer, or lack too much. */
static void list_absent(const struct plan_view *view, uint32 without, char *text, size_t size)
{
	size_t used = 0;

	text[0] = '\0';
	for (uint32 i = 0; i < view->config->n_members && used < size; i++)
	{
		const struct plan_server *server = &view->servers[i];

		if (view->config->members[i].learner || server->node_id == without ||
			(server->live && server->caught_up))
			continue;
		used += snprintf(text + used, size - used, "%snode %u %s", used > 0 ? ", " : "", server->node_id,
						 server->live ? "is behind" : "does not answer");
	}
}

static void describe_wait(const struct plan_view *view, bool listens, MemberWait *wait)
{
	char absent[160];

	switch (wait->wait)
	{
		case WAIT_NOTHING:
			break;
		case WAIT_STEP:
			strlcpy(wait->text, "the leader's next step", sizeof(wait->text));
			break;
		case WAIT_CALL:
			snprintf(wait->text, sizeof(wait->text),
					 "%san empty server with paxoskv.node_id = %u and paxoskv.join",
					 listens ? "" : "paxoskv.listen to be set on this node, and ", wait->node_id);
			break;
		case WAIT_COPY:
			strlcpy(wait->text, "a copy of the data", sizeof(wait->text));
			break;
		case WAIT_OTHERS:
			strlcpy(wait->text, "the other new voters", sizeof(wait->text));
			break;
		case WAIT_MAJORITY:
			list_absent(view, wait->node_id, absent, sizeof(absent));
			snprintf(wait->text, sizeof(wait->text), "%s without it%s%s",
					 view->config->write_quorum != 0 ? "an election quorum" : "a majority",
					 absent[0] != '\0' ? ": " : "", absent);
			break;
		case WAIT_DATA:
			strlcpy(wait->text, "more voters with data, which must outnumber the witnesses",
					sizeof(wait->text));
			break;
		case WAIT_ZONES:
			strlcpy(wait->text, "other changes, without which the cluster would depend on one zone",
					sizeof(wait->text));
			break;
		case WAIT_PRIMARY:
			strlcpy(wait->text, "a remaining voter to take over as the primary", sizeof(wait->text));
			break;
		case WAIT_ROOM:
			snprintf(wait->text, sizeof(wait->text), "a free place: a cluster can have at most %d nodes",
					 PAXOS_MAX_MEMBERS);
			break;
	}
}

/* Since when that node waits. */
static TimestampTz waits_since(struct Membership *own, uint32 node_id)
{
	int place = 0;

	for (int i = 0; i < DECLARED_MAX; i++)
	{
		if (own->waiting[i] == node_id)
			return own->since[i];
		if (own->waiting[i] == 0)
			place = i;
	}
	own->waiting[place] = node_id;
	own->since[place] = GetCurrentTimestamp();
	return own->since[place];
}

static void forget_wait(struct Membership *own, uint32 node_id)
{
	for (int i = 0; i < DECLARED_MAX; i++)
		if (own->waiting[i] == node_id)
			own->waiting[i] = 0;
}

static int64 lag_of(ConsensusWorker *consensus, uint32 node_id)
{
	int place = config_find(&consensus->config, node_id);
	uint64 applied = place < 0 ? 0 : consensus->status.peers[place].applied;

	if (place < 0 || applied + 1 < plog_first_slot(consensus->log))
		return -1;
	return applied >= consensus->status.chosen ? 0 : (int64) plog_bytes_from(consensus->log, applied + 1);
}

static void add_wait(ConsensusWorker *consensus, uint32 node_id)
{
	struct Membership *own = consensus->members;
	MemberWait *wait = &own->waits[own->n_waits];

	if (own->n_waits == DECLARED_MAX)
		return;
	memset(wait, 0, sizeof(*wait));
	wait->node_id = node_id;
	wait->wait = plan_wait(&own->view, node_id);
	if (wait->wait == WAIT_NOTHING)
	{
		forget_wait(own, node_id);
		return;
	}
	wait->wanted = declared_wanted(&consensus->declared, &consensus->config, node_id);
	wait->lag_bytes = lag_of(consensus, node_id);
	wait->since = waits_since(own, node_id);
	describe_wait(&own->view, consensus->transport != NULL, wait);
	own->n_waits++;
}

static void find_waits(ConsensusWorker *consensus)
{
	struct Membership *own = consensus->members;

	own->n_waits = 0;
	for (uint32 i = 0; i < consensus->declared.n; i++)
		add_wait(consensus, consensus->declared.nodes[i].node_id);
	for (uint32 i = 0; i < consensus->config.n_members; i++)
		if (!consensus->config.members[i].leaving &&
			declared_find(&consensus->declared, consensus->config.members[i].node_id) == NULL)
			add_wait(consensus, consensus->config.members[i].node_id);
}

static void publish(ConsensusWorker *consensus)
{
	struct Membership *own = consensus->members;
	MembersBoard *board = &paxos_shared->members;
	MembersView *view = &board->view;

	LWLockAcquire(paxos_shared->status_lock, LW_EXCLUSIVE);
	view->config = consensus->config;
	memcpy(view->servers, own->view.servers, sizeof(view->servers));
	view->settled = consensus->status.settled && !consensus->status.changing;
	view->looked = own->seen_asked;
	view->overrides_preferences = preference_is_overridden(&own->preference, &consensus->declared);
	view->declared = consensus->declared;
	view->declared_slot = own->declared_slot;
	view->n_waits = own->n_waits;
	memcpy(view->waits, own->waits, sizeof(view->waits));
	LWLockRelease(paxos_shared->status_lock);
	ConditionVariableBroadcast(&board->changed_cv);
}

/* ---------------------------------------------------------------- the loop */

static void take_declared(ConsensusWorker *consensus, uint64 changes)
{
	struct Membership *own = consensus->members;
	const MembersBoard *board = &paxos_shared->members;

	pg_memory_barrier();
	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	consensus->declared = board->declared;
	own->declared_slot = board->declared_slot;
	own->declared_epoch = board->declared.is_complete ? board->table_config.epoch : 0;
	LWLockRelease(paxos_shared->status_lock);
	own->seen_changes = changes;
	consensus->status_due = true;
}

/* Whether something is on its way that others wait for. */
static bool is_moving(ConsensusWorker *consensus)
{
	const struct Membership *own = consensus->members;
	bool moving = own->n_waits > 0 || !consensus->status.settled || consensus->status.changing ||
				  own->handover_due_ms != UINT64_MAX;

	for (uint32 i = 0; i < own->view.n_servers; i++)
		moving |= own->view.servers[i].live && !own->view.servers[i].caught_up;
	return moving;
}

void members_step(ConsensusWorker *consensus)
{
	struct Membership *own = consensus->members;
	uint64 asked = pg_atomic_read_u64(&paxos_shared->members.asked);
	uint64 changes;

	/* A view must include the changes that preceded the request for it. */
	pg_read_barrier();
	changes = pg_atomic_read_u64(&paxos_shared->members.changes);
	if (consensus->core == NULL ||
		(changes == own->seen_changes && asked == own->seen_asked && consensus->now_ms < own->due_ms))
		return;
	if (changes != own->seen_changes)
		take_declared(consensus, changes);
	if (!status_refresh(consensus, true) || consensus->status.epoch != consensus->config.epoch)
		return;
	own->seen_asked = asked;
	look(consensus);
	take_step(consensus);
	find_waits(consensus);
	publish(consensus);
	if (is_moving(consensus))
		own->due_ms = consensus->now_ms + LOOK_MS;
	else
		own->due_ms = consensus->transport == NULL ? UINT64_MAX : consensus->now_ms + LOOK_IDLE_MS;
}

void members_look_again(ConsensusWorker *consensus)
{
	consensus->members->due_ms = 0;
}

uint64 members_next_deadline(ConsensusWorker *consensus)
{
	return consensus->core == NULL ? UINT64_MAX : consensus->members->due_ms;
}

void members_start(ConsensusWorker *consensus)
{
	consensus->members = consensus_part(consensus->members, sizeof(*consensus->members));
}
