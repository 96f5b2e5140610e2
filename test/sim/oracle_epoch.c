/*
 * oracle_epoch.c - section C: who enters an epoch, with which log, and what is said of it before.
 */
#include "oracle.h"

#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"

bool oracle_is_stop_sign(const struct world *w, uint64_t epoch, uint64_t slot, uint32_t id)
{
	return id != 0 && slot > epochs_config(w, epoch)->start &&
		   w->oracle->names[id - 1].bytes[1] == ENTRY_STOP_SIGN;
}

/*
 * C16: the skipped slots count as chosen in the next epoch, with a placeholder that is no entry.  Every log of that epoch then
 * stands for the same prefix, and S1 and S2 catch any entry there.
 */
static void skip_slots(struct world *w, const struct paxos_config *next)
{
	static const uint8_t placeholder[2] = {0};
	struct oracle *o = w->oracle;
	uint32_t id = oracle_name(o, &(struct paxos_entry){placeholder, sizeof(placeholder)});

	w->restore.stop_slot = o->chosen_through;
	w->restore.slot = next->start;
	oracle_ballot(w, epoch_ballot(next->epoch, (struct paxos_ballot){.round = 1}));
	while (o->chosen_through < next->start)
	{
		slots_set(&o->chosen, ++o->chosen_through, id);
		slots_set(&o->chosen_at, o->chosen_through, o->last_ballot + 1);
	}
	model_jump(w, o->model, next);
}

uint64_t oracle_stop_slot(const struct world *w, const struct paxos_config *next)
{
	return config_has_jumped(next) ? w->restore.stop_slot : next->start;
}

void oracle_stop_sign_chosen(struct world *w, uint32_t id)
{
	const struct name *name = &w->oracle->names[id - 1];
	struct paxos_config next;

	if (!config_decode(&next, name->bytes + ENTRY_HEADER_BYTES, name->length - ENTRY_HEADER_BYTES))
		world_fail(w, "C2", "a stop sign is chosen that can't be read");
	epochs_chosen(w, &next);
	if (next.start > w->oracle->chosen_through)
		skip_slots(w, &next);
}

/* C3: it says what was chosen; the metadata keep it behind a version and its length. */
static const struct paxos_config *check_config(struct world *w, const struct node *n,
											   const struct paxos_write *write)
{
	const struct paxos_config *chosen = epochs_config(w, write->epoch);
	struct paxos_config config;
	struct paxos_id a, b;

	if (chosen == NULL)
		world_fail(w, "C3", "n%u enters epoch %u, which is not chosen", n->id, (unsigned) write->epoch);
	if (!config_decode(&config, write->entries[0].bytes + 3, get_u16(write->entries[0].bytes + 1)))
		world_fail(w, "C4", "n%u writes a configuration that can't be read", n->id);
	a = config_hash(&config);
	b = config_hash(chosen);
	if (!paxos_id_equal(&a, &b) || config_member_of(chosen, n) == NULL)
		world_fail(w, "C3", "n%u enters epoch %u with other members than were chosen, or is none", n->id,
				   (unsigned) write->epoch);
	if (write->ballot.round != 1 || write->ballot.node_id != chosen->first_leader)
		world_fail(w, "C5", "n%u enters epoch %u at ballot %u.%u", n->id, (unsigned) write->epoch,
				   (unsigned) write->ballot.round, write->ballot.node_id);
	return chosen;
}

/*
 * C4: what its log lacks, or is about to drop, the table holds durably.  An empty server that joins begins behind the stop
 * sign and gets the table then; until it has that, it may only learn.
 */
static void check_prefix(struct world *w, const struct node *n, const struct paxos_config *config,
						 uint64_t through)
{
	struct witness *witness = &w->oracle->witnesses[n->id];
	bool begins = witness->taken.damaged || through > witness->taken.end;

	if (!begins && through > witness->durable.end)
		world_fail(w, "C3", "n%u enters behind slot %u; durable there is %u", n->id, (unsigned) through,
				   (unsigned) witness->durable.end);
	if (begins && witness->trims <= through)
		witness->trims = through + 1;
	if (!begins || oracle_table_through(w, n) >= through)
		return;
	if (witness->taken.accepted.round != 0 || !config_member_of(config, n)->learner)
		world_fail(w, "C4", "n%u enters behind slot %u without the log before it; its table is of slot %u",
				   n->id, (unsigned) through, (unsigned) n->database.flushed.applied);
	witness->table_owed = through;
}

void oracle_enters(struct world *w, struct node *n, const struct paxos_write *write, struct pending *pending)
{
	const struct paxos_config *config = check_config(w, n, write);
	struct witness *witness = &w->oracle->witnesses[n->id];

	if (write->base < config->start || write->base > w->oracle->chosen_through)
		world_fail(w, "C4", "n%u enters epoch %u behind slot %u; it begins behind %u", n->id,
				   (unsigned) write->epoch, (unsigned) write->base, (unsigned) config->start);
	check_prefix(w, n, config, write->base);
	if (epoch_ballot_is_last(witness->taken.accepted) || write->base > config->start)
		witness->late_epoch = write->epoch;
	pending->jumps = config_has_jumped(config) && write->base > witness->taken.end;
	pending->n = (uint32_t) write->base;
	pending->ids = malloc(write->base * sizeof(*pending->ids));
	for (uint64_t slot = 1; slot <= write->base; slot++)
		pending->ids[slot - 1] = slots_get(&w->oracle->chosen, slot);
}

void oracle_entered(struct world *w, const struct node *n)
{
	const struct witness *witness = &w->oracle->witnesses[n->id];
	uint64_t epoch = epoch_of_ballot(witness->durable.accepted);
	uint32_t settled = w->epochs.settled;
	uint64_t table = oracle_table_through(w, n);

	/* A node whose first record was torn can receive the whole log instead of the snapshot that it was owed. */
	if (!w->formed || witness->durable.damaged ||
		(witness->table_owed > table && witness->durable.before > table))
		return;
	epochs_entered(w, n, epoch);
	for (uint32_t i = 1; i <= w->config.n_nodes && settled != w->epochs.settled; i++)
		adopted_check_copies(w, &w->nodes[i], 1);
}

void oracle_check_ended(struct world *w, const struct node *n, const struct pending *install)
{
	const struct image *taken = &w->oracle->witnesses[n->id].taken;
	const struct paxos_config *next = epochs_config(w, epoch_of_ballot(install->ballot) + 1);

	if (next == NULL || oracle_stop_slot(w, next) != install->end)
		world_fail(w, "C7", "n%u takes slot %u for the end of its epoch", n->id, (unsigned) install->end);
	for (uint64_t slot = 1; slot <= taken->end; slot++)
	{
		uint32_t id = slots_get(&taken->log, slot);

		if (id != slots_get(&w->oracle->chosen, slot))
			world_fail(w, "C7", "n%u takes over another slot %u than was chosen", n->id, (unsigned) slot);
		oracle_put(w, oracle_ballot(w, install->ballot), slot, id, n);
	}
}

/* Who enters the next epoch has only last words for the old one (C6): what is chosen there. */
void oracle_check_epoch(struct world *w, const struct node *n, const struct paxos_message *m)
{
	const struct witness *witness = &w->oracle->witnesses[n->id];
	const struct paxos_member *member = config_member_of(epochs_config(w, m->epoch), n);
	bool last_words = m->type == PAXOS_ACCEPT || m->type == PAXOS_CHOSEN;

	if (m->epoch > epoch_of_ballot(witness->durable.promise))
		world_fail(w, "C4", "n%u sends %s of epoch %u, and is not durably in it", n->id,
				   message_name(m->type), (unsigned) m->epoch);
	if (m->epoch < epoch_of_ballot(witness->taken.promise) && !last_words)
		world_fail(w, "C4", "n%u sends %s of epoch %u, and enters the next one", n->id, message_name(m->type),
				   (unsigned) m->epoch);
	if (member->leaving && m->type != PAXOS_HEARTBEAT && m->type != PAXOS_HEARTBEAT_REPLY &&
		m->type != PAXOS_HISTORY_ASK && m->type != PAXOS_HISTORY && m->type != PAXOS_TWO_RUNS)
		world_fail(w, "C10", "n%u has left the cluster and sends %s", n->id, message_name(m->type));
}

void oracle_check_history(struct world *w, const struct node *n, const struct paxos_message *m)
{
	const struct paxos_config *config = epochs_config(w, m->epoch);

	/* C16: the stop sign of a jump is sent in place of any earlier slot. */
	if (!config_has_jumped(config) || m->previous_slot >= config->start)
		oracle_check_proven(w, n, m);
}

/*
 * C13: a stop sign's slot is never a read index.  The old leader would know that the next epoch may have chosen more, and the
 * new one would not have chosen its no-op.
 */
void oracle_check_read_index(struct world *w, const struct node *n, uint64_t index)
{
	if (oracle_is_stop_sign(w, 1, index, slots_get(&w->oracle->chosen, index)))
		world_fail(w, "C13", "n%u confirms a read at slot %u, where its epoch has ended", n->id,
				   (unsigned) index);
}
