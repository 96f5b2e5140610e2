/*
 * logins.c - reports the pairs of voters between which a failover or the relay could not log in.
 */
#include "postgres.h"

#include "health/logins.h"
#include "store/shared/configuration_board.h"
#include "store/shared/logins.h"

#define foreach_member(node, evidence)                                                                       \
	for (const NodeEvidence *node = (evidence)->nodes; node < (evidence)->nodes + (evidence)->n_nodes; node++)

/* A node can get its vote before its vitals invite the test logins, which must not count as made meanwhile. */
static bool is_about_to_accept(const NodeEvidence *node)
{
	return node->status->voter && !node->wal.is_witness &&
		   !configuration_awaits_promotion(&node->details.configuration) &&
		   (node->vitals & (VITAL_STREAMS | VITAL_CATCHES_UP | VITAL_PROBES_LOGINS | VITAL_ACCEPTS_PROBES |
							VITAL_STOPPING)) == (VITAL_STREAMS | VITAL_PROBES_LOGINS);
}

static struct login_result between(const NodeEvidence *from, const NodeEvidence *to)
{
	if (!from->status->voter || !from->answers || !to->answers || from == to)
		return (struct login_result){.outcome = LOGIN_EXEMPT};
	return is_about_to_accept(to) ? (struct login_result){.outcome = LOGIN_PENDING}
								  : logins_between(from->id, to->id);
}

bool health_awaits_logins(const Evidence *evidence)
{
	foreach_member(from, evidence)
		foreach_member(to, evidence) if (between(from, to).outcome == LOGIN_PENDING) return true;
	return false;
}

/* A primary that only rejects the other nodes still serves the clients that connect to it directly. */
static bool answers_nobody(const Evidence *evidence, const NodeEvidence *to)
{
	foreach_member(from, evidence)
	{
		struct login_result result = between(from, to);

		if (result.outcome != LOGIN_EXEMPT && (result.outcome != LOGIN_UNANSWERED || !result.is_lasting))
			return false;
	}
	return true;
}

static const char *describe_purpose(enum login_purpose purpose)
{
	switch (purpose)
	{
		case LOGIN_TO_STREAM:
			return " to stream WAL";
		case LOGIN_TO_CLONE:
			return " to clone or relay sessions";
		case LOGIN_TO_RELAY:
			return " to relay sessions";
	}
	/* A later release may test other logins. */
	return "";
}

static void check_pair(Health *health, const Evidence *evidence, const char *check, const NodeEvidence *from,
					   const NodeEvidence *to)
{
	struct login_result result = between(from, to);
	HealthProblem problem = {DEGRADED, to->id, .check = check};

	if (result.outcome == LOGIN_PENDING)
	{
		problem.problem = psprintf(
			"Node %u has not logged in at node %u since that node's last start or reload.", from->id, to->id);
		problem.remedy = psprintf("If this persists, see the server log of node %u, and check that its login "
								  "prober has a background worker slot.",
								  from->id);
	}
	else if (login_has_failed(&result))
	{
		if (to->id == evidence->view.primary_id && answers_nobody(evidence, to))
			problem.verdict = UNAVAILABLE;
		problem.problem = psprintf("Node %u cannot log in at node %u%s. %s", from->id, to->id,
								   describe_purpose(result.purpose), logins_printable(result.reason));
		problem.remedy = logins_printable(result.hint);
	}
	if (problem.problem != NULL)
		health_add(health, problem);
}

void health_check_logins(Health *health, const Evidence *evidence, const char *check)
{
	foreach_member(to, evidence) foreach_member(from, evidence) check_pair(health, evidence, check, from, to);
}
