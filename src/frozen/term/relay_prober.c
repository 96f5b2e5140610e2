/*
 * relay_prober.c - a short-lived worker that logs in at each other voter as a relay would, and publishes what has failed (M34).
 *
 * Otherwise a missing line in pg_hba.conf or a closed port would show only after a failover.
 */
#include "postgres.h"

#include "utils/memutils.h"

#include "frozen/term/report.h"
#include "serving/relay/dial.h"
#include "serving/relay/prober.h"
#include "serving/term/term.h"
#include "store/client/command.h"
#include "store/client/members.h"
#include "store/client/request.h"
#include "store/shared/clock.h"
#include "store/shared/settings.h"
#include "store/shared/shmem.h"
#include "store/shared/workers.h"

#define ATTEMPTS 2
#define RETRY_US 500000

/* Returns a TermView for each node that could become the primary, and that understands a probe. */
static List *find_targets(void)
{
	MembersView *members = palloc(sizeof(MembersView));
	List *targets = NIL;

	client_copy_members(members);
	for (uint32 i = 0; i < members->config.n_members && paxoskv_relay_roles[0] != '\0'; i++)
	{
		uint32 node_id = members->config.members[i].node_id;
		const char *address = term_node_fact(node_id, NODE_ADDRESS);
		NodeReport report;
		TermView *target;

		/* A node that has just joined may have published its report before its address. */
		if (address == NULL || node_id == (uint32) paxoskv_node_id || members->config.members[i].learner ||
			!members->servers[i].live || !node_report_read(node_id, &report) ||
			report.fitness == UNFIT_STOPPING)
			continue;
		target = palloc0(sizeof(TermView));
		target->primary_id = node_id;
		strlcpy(target->address, address, sizeof(target->address));
		targets = lappend(targets, target);
	}
	return targets;
}

/* Returns NULL if the login works, or if the node has gone down meanwhile. */
static RelayProblem *probe(const TermView *target, uint64 term)
{
	static const Claim claim = {.term = PROBE_TERM, .role = "", .password_hash = "", .authn_id = ""};
	RelayProblem *problem = palloc(sizeof(RelayProblem));
	Link link = {.term = term};

	for (int i = 0; i < ATTEMPTS && link.hint == NULL; i++)
	{
		pg_usleep(i > 0 ? RETRY_US : 0);
		link.deadline = clock_ms() + (uint64) Max(paxoskv_primary_timeout, PROBE_MIN_MS);
		if (dial_primary(&link, target, &claim) || !term_node_is_live(target->primary_id))
		{
			link_close(&link);
			return NULL;
		}
	}
	*problem = (RelayProblem){target->primary_id, link.hint == NULL, link.failure, link.hint};
	if (link.hint == NULL)
		problem->hint = psprintf("Check that node %u accepts connections at %s: see its listen_addresses, "
								 "paxoskv.sql_address and firewall.",
								 target->primary_id, target->address);
	return problem;
}

/* A problem is repeated in each term, because only then does it count against that term's primary. */
static void publish(const List *problems, uint64 term)
{
	const char *text = relay_problems_text(problems);
	struct operation put = term_put(psprintf(PRIMARY_KEY_RELAY "%d", paxoskv_node_id), text);
	uint64 deadline = request_deadline();
	const CommandWatch watch = {.keep_waiting = request_is_in_time, .argument = &deadline};
	uint64 revision;
	const char *published = relay_problems_text(relay_problems_read((uint32) paxoskv_node_id, &revision));

	if (strcmp(text, published) != 0 || revision == 0 || (problems != NIL && revision < term))
		(void) command_submit_watched(&put, 1, "", &watch, &revision);
}

void paxoskv_prober_main(Datum arg)
{
	uint64 term = pg_atomic_read_u64(&primary_board->term);
	List *problems = NIL;
	List *targets;
	ListCell *cell;

	worker_start(NULL);
	if (!primary_worker_attach(RELAY_PROBER))
		return;
	worker_begin_transaction("testing the relay");
	MemoryContextSwitchTo(TopMemoryContext);
	targets = find_targets();
	worker_end_transaction();
	foreach (cell, targets)
	{
		RelayProblem *problem = probe(lfirst(cell), term);

		if (problem != NULL)
			problems = lappend(problems, problem);
	}
	if (pg_atomic_read_u64(&primary_board->term) != term ||
		pg_atomic_read_u32(&paxos_shared->admission) != ADMIT)
		return;
	worker_begin_transaction("testing the relay");
	publish(problems, term);
	worker_end_transaction();
}
