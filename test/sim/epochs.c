/*
 * epochs.c - which configurations there were, and which of them must bear faults now (PROTOCOL section C).
 *
 * The oracle says which are chosen, and who has entered which epoch.  One that a quorum has entered needs nobody of those
 * before it any more; one that was proposed may still come to be chosen until its slot is.
 */
#include "sim.h"

#include <stdlib.h>
#include <string.h>

/* No election counts that far. */
#define ROUND_BITS 40
#define LAST_ROUND ((UINT64_C(1) << ROUND_BITS) - 1)

/* ---------------------------------------------------------------- ballots */

struct paxos_ballot epoch_ballot(uint64_t epoch, struct paxos_ballot ballot)
{
	if (ballot.round == 0)
		return ballot;
	if (ballot.round > LAST_ROUND)
		ballot.round = LAST_ROUND;
	if (epoch > 1)
		ballot.round |= (epoch - 1) << ROUND_BITS;
	return ballot;
}

uint64_t epoch_of_ballot(struct paxos_ballot ballot)
{
	return (ballot.round >> ROUND_BITS) + 1;
}

bool epoch_ballot_is_last(struct paxos_ballot ballot)
{
	return (ballot.round & LAST_ROUND) == LAST_ROUND;
}

struct paxos_message epoch_message(const struct paxos_message *m)
{
	struct paxos_message in_epoch = *m;

	in_epoch.ballot = epoch_ballot(m->epoch, m->ballot);
	switch (m->type)
	{
		case PAXOS_HEARTBEAT:
		case PAXOS_HEARTBEAT_REPLY:
			in_epoch.heartbeat.followed = epoch_ballot(m->epoch, m->heartbeat.followed);
			in_epoch.heartbeat.accepted = epoch_ballot(m->epoch, m->heartbeat.accepted);
			break;
		case PAXOS_PROMISE:
			in_epoch.promise.accepted = epoch_ballot(m->epoch, m->promise.accepted);
			in_epoch.promise.damage.named_ballot = epoch_ballot(m->epoch, m->promise.damage.named_ballot);
			break;
		case PAXOS_CHUNK:
			in_epoch.chunk.accepted = epoch_ballot(m->epoch, m->chunk.accepted);
			break;
		case PAXOS_REPAIR:
			in_epoch.repair.accepted = epoch_ballot(m->epoch, m->repair.accepted);
			break;
		default:
			break;
	}
	return in_epoch;
}

/* ---------------------------------------------------------------- members */

static bool same_store(const struct paxos_member *member, const struct node *n)
{
	return paxos_id_equal(&member->store_id, &n->log_state.store_id);
}

const struct paxos_member *config_member_of(const struct paxos_config *config, const struct node *n)
{
	int place = config_find(config, n->node_id);

	return place >= 0 && same_store(&config->members[place], n) ? &config->members[place] : NULL;
}

uint32_t config_voters(const struct paxos_config *config)
{
	uint32_t voters = 0;

	for (uint32_t i = 0; i < config->n_members; i++)
		if (!config->members[i].learner)
			voters |= 1u << config->members[i].node_id;
	return voters;
}

uint32_t config_write_quorum(const struct paxos_config *config)
{
	uint32_t n = (uint32_t) __builtin_popcount(config_voters(config));

	return config->write_quorum != 0 ? config->write_quorum : n / 2 + 1;
}

uint32_t config_election_quorum(const struct paxos_config *config)
{
	uint32_t n = (uint32_t) __builtin_popcount(config_voters(config));

	return config->write_quorum != 0 ? n - config->write_quorum + 1 : n / 2 + 1;
}

/* ---------------------------------------------------------------- epochs */

static uint32_t add(struct epochs *e, const struct paxos_config *config)
{
	if (e->n == e->capacity)
	{
		e->capacity = e->capacity == 0 ? 8 : e->capacity * 2;
		e->all = realloc(e->all, e->capacity * sizeof(*e->all));
		e->by_number = realloc(e->by_number, e->capacity * sizeof(*e->by_number));
	}
	e->all[e->n] = (struct epoch){.config = *config, .voters = config_voters(config)};
	return e->n++;
}

void epochs_form(struct world *w, const struct paxos_config *config)
{
	uint32_t first = add(&w->epochs, config);

	w->epochs.all[first].chosen = true;
	w->epochs.by_number[w->epochs.n_chosen++] = first;
	w->voters = w->epochs.all[first].voters;
}

void epochs_free(struct world *w)
{
	free(w->epochs.all);
	free(w->epochs.by_number);
}

static bool same_config(const struct paxos_config *a, const struct paxos_config *b)
{
	struct paxos_id hash_a = config_hash(a);
	struct paxos_id hash_b = config_hash(b);

	return paxos_id_equal(&hash_a, &hash_b);
}

void epochs_proposed(struct world *w, const struct paxos_config *config)
{
	add(&w->epochs, config);
}

void epochs_chosen(struct world *w, const struct paxos_config *config)
{
	struct epochs *e = &w->epochs;
	uint32_t i = e->n - 1;

	if (config->epoch != e->n_chosen + 1)
		world_fail(w, "C2", "epoch %u is chosen behind epoch %u", (unsigned) config->epoch, e->n_chosen);
	while (i > 0 && !same_config(&e->all[i].config, config))
		i--;
	if (i == 0)
		world_fail(w, "C2", "epoch %u is chosen with members that nobody proposed", (unsigned) config->epoch);
	e->all[i].chosen = true;
	e->by_number[e->n_chosen++] = i;
}

const struct paxos_config *epochs_config(const struct world *w, uint64_t epoch)
{
	const struct epochs *e = &w->epochs;

	if (epoch == 0)
		epoch = 1;
	return epoch <= e->n_chosen ? &e->all[e->by_number[epoch - 1]].config : NULL;
}

const struct paxos_config *epochs_settled(const struct world *w)
{
	return w->formed ? &w->epochs.all[w->epochs.settled].config : NULL;
}

uint32_t epochs_voters(const struct world *w, uint64_t epoch)
{
	const struct epochs *e = &w->epochs;

	return epoch >= 1 && epoch <= e->n_chosen ? e->all[e->by_number[epoch - 1]].voters : 0;
}

const struct paxos_config *epochs_latest(const struct world *w)
{
	return epochs_config(w, w->epochs.n_chosen);
}

/* Whose epoch is later has passed the ones before it. */
void epochs_entered(struct world *w, const struct node *n, uint64_t number)
{
	struct epochs *e = &w->epochs;
	uint64_t settled = e->all[e->settled].config.epoch;

	for (; number > settled && number <= e->n_chosen; number--)
	{
		struct epoch *epoch = &e->all[e->by_number[number - 1]];
		const struct paxos_member *member = config_member_of(&epoch->config, n);

		if (member == NULL || member->learner)
			continue;
		epoch->entered |= 1u << n->node_id;
		if ((uint32_t) __builtin_popcount(epoch->entered) < config_write_quorum(&epoch->config))
			continue;
		e->settled = e->by_number[number - 1];
		w->voters = epoch->voters;
		TRACE(&w->trace, "oracle: a quorum has entered epoch %u", number);
		return;
	}
}

/* ---------------------------------------------------------------- what may be lost */

/* Its slot holds something else, or its epoch has other members. */
static bool is_refuted(const struct world *w, const struct epoch *epoch)
{
	return !epoch->chosen &&
		   (epoch->config.epoch <= w->epochs.n_chosen || epoch->config.start <= oracle_chosen(w));
}

static bool bears(const struct world *w, const struct paxos_config *config, const struct node *n)
{
	uint32_t lost = 0;

	for (uint32_t i = 0; i < config->n_members; i++)
	{
		const struct paxos_member *member = &config->members[i];
		const struct node *other = &w->nodes[member->node_id];

		if (!member->learner)
			lost += other == n || !same_store(member, other) || faults_is_impaired(w, other->id);
	}
	return lost + config_election_quorum(config) <= (uint32_t) __builtin_popcount(config_voters(config));
}

bool epochs_may_begin(const struct world *w, const struct paxos_config *config)
{
	return bears(w, config, NULL);
}

bool epochs_bear(const struct world *w, const struct node *n)
{
	const struct epochs *e = &w->epochs;

	for (uint32_t i = e->settled; i < e->n; i++)
		if (!is_refuted(w, &e->all[i]) && e->all[i].config.epoch >= e->all[e->settled].config.epoch &&
			!bears(w, &e->all[i].config, n))
			return false;
	return true;
}
