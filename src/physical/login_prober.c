/*
 * login_prober.c - the background worker that makes, at each other voter, the logins that a failover and the relay would need (U34).
 *
 * Open streams outlast a change of pg_hba.conf, a firewall or a name server, so they prove nothing about the next login.  This worker opens
 * no database and writes nothing to the log, so it also works on a standby and without a primary.  It is a process of its own because a
 * login can take seconds.  relay/prober.c is the receiving side, and access.c draws the conclusions.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "storage/latch.h"

#include "pg_compat.h"
#include "physical/access.h"
#include "physical/board.h"
#include "physical/link/dial.h"
#include "physical/term/term.h"
#include "store/client/request.h"
#include "store/shared/clock.h"
#include "store/shared/logins.h"
#include "store/shared/settings.h"
#include "store/shared/shmem.h"
#include "store/shared/workers.h"

#define TURN_MS 100
#define IDLE_TURN_MS 1000
#define PRIMARY_INTERVAL_MS 10000
#define STANDBY_INTERVAL_MS 30000
#define RETRY_MIN_MS 100
/* A rejection can be a line in the other node's log, but an attempt that gets no answer is not. */
#define RETRY_MAX_MS 10000
#define UNANSWERED_RETRY_MAX_MS 2000
#define LOGIN_TIMEOUT_MIN_MS 5000
/* A login can fail for a moment, as when a server is starting or a database has just been dropped. */
#define TOLERATED_FAILURES 1

typedef struct Target
{
	uint32 node_id; /* 0 if the entry is unused */
	uint64 reload_mark;
	char address[PAXOS_ADDRESS_MAX + 1];
	uint64 tested_ms;
	bool is_due; /* regardless of that time */
	uint32 n_failures;
	enum login_outcome outcome; /* of the last attempt, */
	uint64 outcome_ms;          /* and when the first of the attempts with that outcome began */
} Target;

/* Both arrays are indexed by the member's place. */
typedef struct LoginProber
{
	Target targets[STATE_LOGINS_MAX];
	struct login_result results[STATE_LOGINS_MAX];
	int next_place;
} LoginProber;

StaticAssertDecl(STATE_LOGINS_MAX == PAXOS_MAX_MEMBERS, "each member needs an entry");

/* ---------------------------------------------------------------- logging in */

/* A node that has gone down must not delay the tests of the others, which an election may be waiting for. */
static bool await(Link *link)
{
	while (request_time_left(link->deadline) > 0 && term_node_is_live(link->live_node))
	{
		int events =
			WaitLatchOrSocket(MyLatch, link->awaited | WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH,
							  link->socket, TURN_MS, compat_wait_event("PaxoskvRelay"));

		ResetLatch(MyLatch);
		/* This worker has no statement that a cancel request could be meant for. */
		QueryCancelPending = false;
		CHECK_FOR_INTERRUPTS();
		logins_note_progress();
		if ((events & link->awaited) != 0)
			return true;
	}
	return link_fail(link, "That node did not answer.");
}

static enum login_outcome classify(const Link *link)
{
	if (link->is_full)
		return LOGIN_FULL;
	if (link->is_rejected)
		return LOGIN_REJECTED;
	return link->has_answered ? LOGIN_FAILED : LOGIN_UNANSWERED;
}

static const char *choose_hint(const Target *target, const Link *link)
{
	if (link->is_full)
		return psprintf("Close idle sessions on node %u, or increase max_connections.", target->node_id);
	if (link->hint != NULL)
		return link->hint;
	if (link->has_answered)
		return psprintf("See the server log of node %u, and check its load.", target->node_id);
	return psprintf("Check that the postmaster of node %u is running and accepts connections at %s: see its "
					"listen_addresses, paxoskv.sql_address and firewall.",
					target->node_id, target->address);
}

/* Returns false, and describes the failure in "result", unless the login works.  See dial_probe() for "others". */
static bool log_in(const struct control *control, const Target *target, enum login_purpose purpose,
				   const char *database, List **others, struct login_result *result)
{
	Link link = {.deadline = clock_ms() + (uint64) Max(paxoskv_primary_timeout, LOGIN_TIMEOUT_MIN_MS),
				 .live_node = target->node_id,
				 .await = await};

	if (dial_probe(&link, &control->config, target->node_id, target->address,
				   purpose == LOGIN_TO_STREAM ? NULL : database, others))
		return true;
	/* A primary takes the members' senders back from other clients.  The next login has to pass the same rule of pg_hba.conf. */
	if (link.is_full && purpose == LOGIN_TO_STREAM)
		return true;
	result->outcome = classify(&link);
	result->purpose = purpose;
	strlcpy(result->reason, link.failure, sizeof(result->reason));
	strlcpy(result->hint, choose_hint(target, &link), sizeof(result->hint));
	return false;
}

/* The login for the queries of a clone also stands for the relay's in all databases to which the same rules apply. */
static struct login_result make_logins(const struct control *control, const Target *target)
{
	struct login_result result = {target->node_id, LOGIN_WORKS, .reload_mark = target->reload_mark};
	List *databases = NIL;
	ListCell *cell;

	if (!log_in(control, target, LOGIN_TO_STREAM, NULL, NULL, &result) ||
		!log_in(control, target, LOGIN_TO_CLONE, paxoskv_database, &databases, &result))
		return result;
	foreach (cell, databases)
		if (!log_in(control, target, LOGIN_TO_RELAY, lfirst(cell), NULL, &result))
			break;
	return result;
}

/* ---------------------------------------------------------------- the schedule */

static void test_all_again(LoginProber *prober, const Target *except)
{
	for (Target *target = prober->targets; target < prober->targets + STATE_LOGINS_MAX; target++)
		target->is_due |= target != except;
}

/* Starts afresh with each node that has reloaded, restarted or moved, or that was down. */
static void update_targets(LoginProber *prober, const struct control *control)
{
	uint32 live = physical_live_places(control);
	int own = control_place(control, (uint32) paxoskv_node_id);
	uint32 places = access_is_voter(control, own) ? live & ~(1u << own) : 0;

	for (int i = 0; i < STATE_LOGINS_MAX; i++)
	{
		Target *target = &prober->targets[i];
		const char *address = control->nodes[i].report.address;
		uint32 node_id = (places >> i & 1) != 0 ? control->config.members[i].node_id : 0;
		uint64 mark = node_id != 0 ? logins_mark_of(node_id) : 0;

		if (mark == 0)
			*target = (Target){0};
		else if (target->node_id != node_id || target->reload_mark != mark ||
				 strcmp(target->address, address) != 0)
		{
			*target = (Target){node_id, mark, .is_due = true};
			strlcpy(target->address, address, sizeof(target->address));
		}
	}
}

static uint64 due_ms(const Target *target, const struct control *control)
{
	uint64 pause_ms = target->node_id == control->primary_id ? PRIMARY_INTERVAL_MS : STANDBY_INTERVAL_MS;

	if (target->n_failures > 0)
		pause_ms = Min((uint64) RETRY_MIN_MS << Min(target->n_failures - 1, 10),
					   target->outcome == LOGIN_UNANSWERED ? UNANSWERED_RETRY_MAX_MS : RETRY_MAX_MS);
	if (target->node_id == 0)
		return PG_UINT64_MAX;
	return target->is_due ? 0 : target->tested_ms + pause_ms;
}

/* Nothing wakes this worker when a member becomes live, so it polls unless all others are targets already. */
static long time_to_sleep(const LoginProber *prober, const struct control *control)
{
	long sleep_ms = IDLE_TURN_MS;

	for (uint32 i = 0; i < control->config.n_members; i++)
	{
		const Target *target = &prober->targets[i];

		if (target->node_id != 0)
			sleep_ms = Min(sleep_ms, request_time_left(due_ms(target, control)));
		else if (control->config.members[i].node_id != (uint32) paxoskv_node_id)
			sleep_ms = Min(sleep_ms, TURN_MS);
	}
	return control->term != 0 ? sleep_ms : TURN_MS;
}

/* ---------------------------------------------------------------- results */

/* Health cannot be asked on a node that nobody can log in to, so the server log has each change too. */
static void log_change(const struct login_result *before, const struct login_result *after)
{
	bool had_failed = before->node_id == after->node_id && login_has_failed(before);

	if (login_has_failed(after) && (!had_failed || before->outcome != after->outcome))
		ereport(LOG, (errcode(ERRCODE_CONNECTION_FAILURE),
					  errmsg("paxoskv could not make a test login at node %u", after->node_id),
					  errdetail_internal("%s", after->reason), errhint("%s", after->hint)));
	else if (had_failed && !login_has_failed(after))
		ereport(LOG, (errmsg("paxoskv can log in at node %u again", after->node_id)));
}

/* A fault that has just ended at one node may have ended at the primary too, so the failures there do not count until one has recurred. */
static void doubt_primary(LoginProber *prober, const struct control *control)
{
	int place = control_place(control, control->primary_id);

	if (place < 0)
		return;
	prober->results[place].is_lasting = false;
	prober->targets[place].is_due = true;
}

static void test(LoginProber *prober, const struct control *control, int place)
{
	Target *target = &prober->targets[place];
	uint64 begun_ms = clock_ms();
	struct login_result result = make_logins(control, target);

	target->is_due = false;
	target->tested_ms = clock_ms();
	target->n_failures = login_has_failed(&result) ? target->n_failures + 1 : 0;
	if (target->outcome != result.outcome)
		target->outcome_ms = begun_ms;
	target->outcome = result.outcome;
	if (target->n_failures > 0 && target->n_failures <= TOLERATED_FAILURES)
		return;
	result.is_lasting =
		target->n_failures > 0 && target->tested_ms >= target->outcome_ms + access_patience_ms();
	/* The primary is replaced only by a node at which logins have worked since they began to fail there. */
	if (target->n_failures > 0 && target->node_id == control->primary_id && !result.is_lasting)
		test_all_again(prober, target);
	if (login_has_failed(&prober->results[place]) && !login_has_failed(&result))
		doubt_primary(prober, control);
	log_change(&prober->results[place], &result);
	if (memcmp(&prober->results[place], &result, sizeof(result)) == 0)
		return;
	prober->results[place] = result;
	logins_publish(prober->results);
}

/* The targets take turns, so one that does not answer cannot starve the others. */
static long take_turn(void *state, bool has_new_settings)
{
	LoginProber *prober = state;
	const struct control *control = physical_read_control();

	/* The latch is then set by the next state message, which is what tells of a reload or a restart. */
	ConditionVariablePrepareToSleep(&paxos_shared->state.heard_cv);
	logins_note_progress();
	update_targets(prober, control);
	if (has_new_settings)
		test_all_again(prober, NULL);
	for (int n = 0; n < STATE_LOGINS_MAX; n++)
	{
		int place = prober->next_place;

		prober->next_place = (place + 1) % STATE_LOGINS_MAX;
		if (clock_ms() < due_ms(&prober->targets[place], control))
			continue;
		test(prober, control, place);
		return 0;
	}
	return time_to_sleep(prober, control);
}

void paxoskv_login_prober_main(Datum argument)
{
	static LoginProber prober;

	worker_start(NULL);
	logins_publish(prober.results);
	worker_loop(take_turn, &prober);
}
