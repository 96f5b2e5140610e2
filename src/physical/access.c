/*
 * access.c - decides from the test logins whether the others could follow a node, and whether the primary has to be replaced.
 *
 * A node that takes no part in the tests counts as able to follow and to be followed.
 */
#include "postgres.h"

#include "access/xlog.h"
#include "access/xlogrecovery.h"

#include "physical/access.h"
#include "physical/board.h"
#include "physical/term/term.h"
#include "store/shared/clock.h"
#include "store/shared/logins.h"
#include "store/shared/settings.h"
#include "store/shared/shmem.h"

#define PATIENCE_MIN_MS 10000
#define PATIENCE_TIMEOUTS 2

bool access_is_voter(const struct control *control, int place)
{
	return place >= 0 && (control->next_voters.places >> place & 1) != 0;
}

/* A server without the cluster's data lacks the relay role, and one that is not a hot standby refuses all logins.  A future voter
 * already says that it makes logins, so that health cannot overlook that those are pending. */
uint32 access_own_vitals(const struct control *control)
{
	int place = control_place(control, (uint32) paxoskv_node_id);

	if (!access_is_voter(control, place) || control->nodes[place].floor.lsn == 0 || paxoskv_witness ||
		control_has_flag(control, place, REPORT_IS_REPLACEABLE) ||
		(RecoveryInProgress() && !HotStandbyActive()))
		return VITAL_PROBES_LOGINS;
	return VITAL_PROBES_LOGINS | VITAL_ACCEPTS_PROBES;
}

uint64 access_patience_ms(void)
{
	return Max(PATIENCE_MIN_MS, PATIENCE_TIMEOUTS * (uint64) paxoskv_primary_timeout);
}

/* ---------------------------------------------------------------- sets of voters */

typedef bool (*LoginTest)(const struct login_result *result);

static bool cannot_stream(const struct login_result *result)
{
	return login_has_failed(result) && result->purpose == LOGIN_TO_STREAM;
}

/* A successor's connection slots are in use by relays, which become its sessions, so their number is no obstacle. */
static bool cannot_open_session(const struct login_result *result)
{
	return login_has_failed(result) && result->purpose != LOGIN_TO_STREAM && result->outcome != LOGIN_FULL;
}

/* A login that is slow or ends with an error may well work when it is retried. */
static bool is_shut_out(const struct login_result *result)
{
	return cannot_stream(result) && result->outcome != LOGIN_FAILED;
}

static bool is_pending(const struct login_result *result)
{
	return result->outcome == LOGIN_PENDING;
}

static bool is_long_rejected(const struct login_result *result)
{
	return cannot_stream(result) && result->is_lasting && result->outcome == LOGIN_REJECTED;
}

static bool is_long_without_sessions(const struct login_result *result)
{
	return result->purpose == LOGIN_TO_CLONE && result->is_lasting && result->outcome == LOGIN_REJECTED;
}

static bool is_long_unanswered(const struct login_result *result)
{
	return cannot_stream(result) && result->is_lasting && result->outcome == LOGIN_UNANSWERED;
}

/* Returns the places of the live voters whose logins at that node pass the test. */
static uint32 voters_that(LoginTest test, const struct control *control, uint32 live, uint32 node_id)
{
	uint32 places = 0;

	for (int i = 0; i < (int) control->config.n_members; i++)
	{
		struct login_result result;

		if (!access_is_voter(control, i) || (live >> i & 1) == 0)
			continue;
		result = logins_between(control->config.members[i].node_id, node_id);
		places |= test(&result) ? 1u << i : 0;
	}
	return places;
}

/* ---------------------------------------------------------------- conclusions */

/* The node whose term is ending has to restart, and may be lost although it still seems live, so a successor cannot count on it. */
uint32 access_inaccessible_places(const struct control *control, uint32 live)
{
	uint32 others =
		live & ~control_bit_of(control, control->primary_id != 0 ? control->primary_id : control->former_id);
	uint32 places = 0;

	for (int i = 0; i < (int) control->config.n_members; i++)
	{
		uint32 shut_out = voters_that(is_shut_out, control, others, control->config.members[i].node_id);

		if (shut_out != 0 && !voters_have_majority(control->next_voters, (others | 1u << i) & ~shut_out))
			places |= 1u << i;
	}
	return places;
}

/* An overloaded server can miss some connections, but it still accepts others, or else has no slot for them. */
static bool is_accepting_connections(void)
{
	VitalsBoard *board = &paxos_shared->state.vitals;

	return clock_ms() < pg_atomic_read_u64(&board->connected_ms) + access_patience_ms() ||
		   (pg_atomic_read_u32(&board->measured) & VITAL_CONNECTIONS_FULL) != 0;
}

bool access_is_primary_closed(const struct control *control, uint32 live, uint32 successor_id)
{
	uint32 places = voters_that(is_long_rejected, control, live, control->primary_id);

	/* The cause may be in the catalogs, which all nodes have. */
	if (voters_that(cannot_open_session, control, live, successor_id) == 0)
		places |= voters_that(is_long_without_sessions, control, live, control->primary_id);
	if (!is_accepting_connections())
		places |= voters_that(is_long_unanswered, control, live, control->primary_id);
	return voters_have_majority(control->next_voters, places);
}

static const char *explain(const struct control *control, uint32 places, uint32 node_id)
{
	uint32 from = control->config.members[__builtin_ctz(places)].node_id;
	struct login_result result = logins_between(from, node_id);

	if (!login_has_failed(&result))
		return psprintf("Node %u has not logged in at it since its last start or reload.", from);
	return psprintf("Node %u cannot log in at it. %s", from, logins_printable(result.reason));
}

/*
 * The successor needs a majority that can follow it.  Beyond that, a fault counts only if the transfer would make things worse, so that a
 * node which can log in nowhere, or a database that is closed on all nodes, does not prevent every transfer.
 */
const char *access_obstacle(const struct control *control, uint32 live, uint32 node_id)
{
	uint32 failing = voters_that(cannot_stream, control, live, node_id);
	uint32 pending = voters_that(is_pending, control, live, node_id);
	uint32 refused = voters_that(cannot_open_session, control, live, node_id);
	uint32 excused;

	if ((failing | pending | refused) == 0)
		return NULL;
	if ((failing | pending) != 0 && !voters_have_majority(control->next_voters, live & ~(failing | pending)))
		return explain(control, failing != 0 ? failing : pending, node_id);
	excused = voters_that(cannot_stream, control, live, control->primary_id);
	if (term_node_is_unwanted(control->primary_id) || voters_have_majority(control->next_voters, excused))
		excused |= control_bit_of(control, control->primary_id);
	if (voters_that(cannot_open_session, control, live, control->primary_id) != 0)
		refused = 0;
	failing = (failing | refused) & ~excused;
	return failing != 0 ? explain(control, failing, node_id) : NULL;
}
