/*
 * quorum.c - quorum arithmetic.
 */
#include "paxos/quorum.h"

uint32_t quorum_majority(uint32_t n_voters)
{
	return n_voters / 2 + 1;
}

struct quorums quorum_sizes(uint32_t n_voters, uint32_t write_quorum)
{
	uint32_t majority = quorum_majority(n_voters);

	if (write_quorum == 0 || write_quorum >= majority)
		return (struct quorums){.voters = n_voters, .write = majority, .election = majority};
	return (struct quorums){
		.voters = n_voters, .write = write_quorum, .election = n_voters - write_quorum + 1};
}

struct quorums quorums_of(const struct paxos_config *config)
{
	uint32_t n_voters = 0;

	for (uint32_t i = 0; i < config->n_members; i++)
		n_voters += !config->members[i].learner;
	return quorum_sizes(n_voters, config->write_quorum);
}

static inline void sort_descending(uint64_t *values, uint32_t n)
{
	for (uint32_t i = 1; i < n; i++)
	{
		uint64_t value = values[i];
		uint32_t j = i;

		for (; j > 0 && values[j - 1] < value; j--)
			values[j] = values[j - 1];
		values[j] = value;
	}
}

uint64_t quorum_chosen(uint64_t *match, struct quorums quorums)
{
	sort_descending(match, quorums.voters);
	return match[quorums.write - 1];
}

uint64_t quorum_lease_end(uint64_t *until, struct quorums quorums)
{
	sort_descending(until, quorums.voters);
	return until[quorums.voters - quorums.write];
}

uint64_t quorum_applied(uint64_t *applied, struct quorums quorums)
{
	sort_descending(applied, quorums.voters);
	return applied[quorum_majority(quorums.voters) - 1];
}

bool quorum_survives(struct quorums quorums, bool is_serving, uint32_t n_answers)
{
	return is_serving || n_answers >= quorums.election;
}

/* Logs in order, by accepted ballot, then length. */
static int compare_logs(struct paxos_ballot ballot_a, uint64_t slot_a, struct paxos_ballot ballot_b,
						uint64_t slot_b)
{
	int order = paxos_ballot_compare(ballot_a, ballot_b);

	if (order != 0)
		return order;
	return slot_a < slot_b ? -1 : slot_a > slot_b;
}

bool quorum_vouched(const struct quorum_vote *votes, uint32_t n_voters, const struct quorum_vote *damaged)
{
	for (uint32_t i = 0; i < n_voters; i++)
	{
		const struct quorum_vote *v = &votes[i];

		if (v->answered && !v->damaged &&
			compare_logs(v->ballot, v->slot, damaged->named_ballot, damaged->named_slot) >= 0)
			return true;
	}
	return false;
}

/* The best log among those that answered, of undamaged voters only or of all. */
static uint32_t best_log(const struct quorum_vote *votes, uint32_t n_voters, uint32_t preferred,
						 bool undamaged_only)
{
	uint32_t best = n_voters;

	for (uint32_t i = 0; i < n_voters; i++)
	{
		const struct quorum_vote *v = &votes[i];
		int order;

		if (!v->answered || (undamaged_only && v->damaged))
			continue;
		order = best == n_voters ? 1 : compare_logs(v->ballot, v->slot, votes[best].ballot, votes[best].slot);
		if (order > 0 || (order == 0 && (i == preferred || (best != preferred && votes[best].damaged))))
			best = i;
	}
	return best;
}

enum quorum_verdict quorum_phase1(const struct quorum_vote *votes, struct quorums quorums, uint32_t preferred,
								  uint32_t *source)
{
	uint32_t n_voters = quorums.voters;
	uint32_t n_answered = 0;
	uint32_t n_counted = 0;
	bool only_doubt = true;

	for (uint32_t i = 0; i < n_voters; i++)
	{
		const struct quorum_vote *v = &votes[i];

		if (!v->answered)
			continue;
		n_answered++;
		if (!v->damaged || quorum_vouched(votes, n_voters, v))
			n_counted++;
		if (v->damaged && !v->doubtful)
			only_doubt = false;
	}
	if (n_counted >= quorums.election)
	{
		*source = best_log(votes, n_voters, preferred, true);
		return QUORUM_ADOPT;
	}
	if (n_answered < n_voters)
		return QUORUM_NOT_YET;
	*source = best_log(votes, n_voters, preferred, false);
	return only_doubt ? QUORUM_ADOPT_OF_ALL : QUORUM_UNRECOVERABLE;
}
