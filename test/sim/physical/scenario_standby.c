/*
 * scenario_standby.c - directed scenarios for the steward of a standby, which is node 2 of three voters.
 */
#include "scenario.h"

static void start_in_vacant_term(void)
{
	form(3, 3);
	start(2);
}

static void start_under_primary(void)
{
	establish(3, 3);
	start(2);
}

/* The node streams from node 1, and has caught up. */
static void start_streaming(void)
{
	start_under_primary();
	EXPECT(park() == ACTION_FOLLOW);
	facts.is_streaming = true;
	facts.position = facts.received = (struct wal_position){2, END_LSN};
}

static bool reports(enum report_flag flag)
{
	return (reported_flags() & flag) != 0;
}

/* ---------------------------------------------------------------- starting and voting */

/* U1, U3, U6: a node repeats its first report and its fence until they take effect, and has no position before that. */
static void starting(void)
{
	start_under_primary();
	EXPECT(ask() == CONTROL_REPORT);
	publish(CONTROL_REPORT);
	EXPECT(step() == ACTION_FENCE && step() == ACTION_FENCE);
	EXPECT(reported_flags() == 0 && command.report.position.lsn == 0);
	facts.is_in_recovery = false;
	EXPECT(step() == ACTION_DISOWN);
}

/* U2: a restarted primary ends its term once it knows that it is still named.  It has no shutdown checkpoint to offer. */
static void restarted_primary(void)
{
	establish(3, 3);
	start(1);
	facts.life = 99;
	stock.replayed.timeline = stock.needed.timeline = 2;
	facts.is_stopping = true;
	park();
	EXPECT(steward.state == STEWARD_FENCED);
	EXPECT(ask() == CONTROL_DEPOSE && (command.report.flags & REPORT_SHUTS_DOWN) == 0);
}

/* U16, U20, U25: a candidate has the cluster's data in a consistent state, and the log from the durable slot on. */
static void candidacy(void)
{
	start_in_vacant_term();
	park();
	EXPECT(reported_flags() == CANDIDACY);
	facts.has_log = false;
	EXPECT(reported_flags() == REPORT_VOTES);
	facts.has_log = true;
	stock.is_consistent = false;
	EXPECT(reported_flags() == REPORT_VOTES);
	stock.is_consistent = true;
	stock.system_id++;
	EXPECT(reported_flags() == REPORT_VOTES && command.report.flags == REPORT_VOTES);
}

/* An election waits for the votes, so any change is reported at once. */
static void urgent_votes(void)
{
	start_in_vacant_term();
	park();
	publish(CONTROL_REPORT);
	EXPECT(ask() == 0);
	facts.has_log = false;
	publish(CONTROL_REPORT);
	stock.replayed.lsn = ++stock.needed.lsn;
	publish(CONTROL_REPORT);
	elect(1);
	end_term(0);
	publish(CONTROL_REPORT);
}

/* Returns how long the node waits before it claims the term, with the vote of node 1. */
static uint64_t claim_delay_ms(void)
{
	uint64_t delay_ms = 0;

	stock.replayed.timeline = stock.needed.timeline = (uint32_t) control->term - 1;
	vote(1, CANDIDACY, END_LSN);
	park();
	publish(CONTROL_REPORT);
	for (; ask() != CONTROL_CLAIM && delay_ms < 10000; facts.now_ms += 100)
		delay_ms += 100;
	return delay_ms;
}

/* U35: a candidate that the others could not follow lets any other go first. */
static void inaccessible_candidate(void)
{
	start_in_vacant_term();
	facts.live = 0x03;
	facts.inaccessible = 0x02;
	EXPECT(claim_delay_ms() == 2 * TIMEOUT_MS);
	start_in_vacant_term();
	facts.live = 0x03;
	facts.inaccessible = 0x01;
	EXPECT(claim_delay_ms() == 0);
}

/* U5: a candidate waits briefly for a live voter that might be ahead of it.  One that is stopping never claims. */
static void rivals(void)
{
	start_in_vacant_term();
	EXPECT(claim_delay_ms() == 300);
	start_in_vacant_term();
	facts.live = 0x03;
	EXPECT(claim_delay_ms() == 0);
	start_in_vacant_term();
	vote(3, CANDIDACY, END_LSN + 1);
	EXPECT(claim_delay_ms() == 300);
	start_in_vacant_term();
	vote(3, CANDIDACY, END_LSN);
	EXPECT(claim_delay_ms() == 0);
	facts.is_stopping = true;
	EXPECT(ask() == 0);

	/* U37: so does one whose vote is late. */
	start_in_vacant_term();
	vote(3, CANDIDACY, END_LSN);
	step();
	facts.now_ms += 2 * TIMEOUT_MS;
	EXPECT(claim_delay_ms() == 300);
}

static void start_after_transfer(uint32_t successor, uint32_t flags)
{
	start_under_primary();
	request(1, successor, CAUSE_REQUEST);
	end_term(flags);
}

/* U23: the successor gets a head start, and a longer one after a shutdown, unless its vote shows that it cannot win. */
static void successor_first(void)
{
	start_after_transfer(3, REPORT_SHUTS_DOWN);
	EXPECT(claim_delay_ms() == 1000 + TIMEOUT_MS);
	start_after_transfer(3, 0);
	EXPECT(claim_delay_ms() == 1000);
	start_after_transfer(9, REPORT_SHUTS_DOWN);
	EXPECT(claim_delay_ms() == 1000);
	start_after_transfer(3, REPORT_SHUTS_DOWN);
	facts.live = 0x03;
	EXPECT(claim_delay_ms() == 1000);
	start_after_transfer(3, REPORT_SHUTS_DOWN);
	vote(3, CANDIDACY, END_LSN);
	EXPECT(claim_delay_ms() == 1000 + TIMEOUT_MS);
	start_after_transfer(3, REPORT_SHUTS_DOWN);
	vote(3, CANDIDACY, END_LSN - 1);
	EXPECT(claim_delay_ms() == 1000);
}

/* M2: a new member waits for a whole timeout, because pulses that it did not have to echo may have extended the lease. */
static void newcomer_waits(void)
{
	start_under_primary();
	step_after(5 * TIMEOUT_MS);
	park();
	EXPECT(ask_after(TIMEOUT_MS - 1) != CONTROL_DEPOSE);
	EXPECT(ask_after(1) == CONTROL_DEPOSE);
}

/* The primary could not renew while the log had no quorum, so it gets half a timeout to do that afterward. */
static void quorum_returns(void)
{
	start_streaming();
	facts.has_quorum = false;
	step_after(5 * TIMEOUT_MS);
	facts.has_quorum = true;
	EXPECT(ask() != CONTROL_DEPOSE);
	EXPECT(ask_after(TIMEOUT_MS / 2) == CONTROL_DEPOSE);
}

/* ---------------------------------------------------------------- following */

/* U13, U22: a standby shows its data only while it streams in the current term, and that term is established. */
static void joining(void)
{
	start_streaming();
	EXPECT(steward_has_joined_term(&steward, &facts));
	facts.is_streaming = false;
	EXPECT(!steward_has_joined_term(&steward, &facts));
	facts.is_streaming = true;
	renew(END_LSN + 1);
	step_after(TIMEOUT_MS);
	EXPECT(steward.state == STEWARD_FENCING && !steward_has_joined_term(&steward, &facts));

	form(3, 3);
	elect(1);
	start(2);
	park();
	facts.is_streaming = true;
	facts.position.timeline = 2;
	EXPECT(!steward_has_joined_term(&steward, &facts));
}

/* A standby is ready while it has joined the term, has a sound disk, and lags by no more than one renewal. */
static void readiness(void)
{
	start_streaming();
	facts.keep_lsn = 50;
	publish(CONTROL_REPORT);
	EXPECT(command.report.flags == REPORT_IS_READY && command.report.keep_lsn == 50);
	facts.position.lsn++;
	EXPECT(ask() == 0);
	facts.is_unfit = true;
	EXPECT(reported_flags() == 0);
	facts.is_unfit = facts.is_streaming = false;
	EXPECT(reported_flags() == 0);
	facts.is_streaming = true;
	renew(2 * END_LSN);
	EXPECT(reports(REPORT_IS_READY));
	renew(3 * END_LSN);
	EXPECT(!reports(REPORT_IS_READY));
}

/* A standby is cut off if WAL that it could use has been overdue for a timeout, or for three before the term is established. */
static void overdue_wal(void)
{
	start_streaming();
	step_after(5 * TIMEOUT_MS);
	renew(2 * END_LSN);
	EXPECT(!reports(REPORT_IS_CUT_OFF));
	facts.received_ms = facts.now_ms + TIMEOUT_MS / 2;
	facts.now_ms += TIMEOUT_MS;
	EXPECT(!reports(REPORT_IS_CUT_OFF));
	EXPECT(step_after(TIMEOUT_MS / 2) == ACTION_FENCE && reports(REPORT_IS_CUT_OFF));

	form(3, 3);
	elect(1);
	start(2);
	park();
	step_after(3 * TIMEOUT_MS);
	EXPECT(reports(REPORT_IS_CUT_OFF));
}

static bool blames_primary(void)
{
	renew(2 * END_LSN);
	step_after(5 * TIMEOUT_MS);
	return reports(REPORT_IS_CUT_OFF);
}

/* It is not the primary's fault if a node has not tried to follow it, or cannot. */
static void own_fault(void)
{
	start_under_primary();
	publish(CONTROL_REPORT);
	EXPECT(!blames_primary());
	start_streaming();
	facts.verdict = VERDICT_DIVERGED;
	EXPECT(!blames_primary());
	park();
	EXPECT(!blames_primary());
	start_streaming();
	stock.system_id++;
	park();
	EXPECT(!blames_primary());
	stock.is_replaceable = true;
	EXPECT(!blames_primary() && steward.state == STEWARD_CLONING);
}

static void await_shutdown(void)
{
	start_streaming();
	end_term(REPORT_SHUTS_DOWN);
	EXPECT(step() == ACTION_NONE);
}

/* U23: the wait for the shutdown checkpoint ends with the stream, with an election, or after a timeout. */
static void delayed_fence(void)
{
	await_shutdown();
	facts.is_streaming = false;
	EXPECT(step() == ACTION_FENCE);
	await_shutdown();
	elect(3);
	EXPECT(step() == ACTION_FENCE);
	await_shutdown();
	EXPECT(step_after(TIMEOUT_MS - 1) == ACTION_NONE && step_after(1) == ACTION_FENCE);
}

/* ---------------------------------------------------------------- rejoining */

static enum steward_action park_with_history_file(void)
{
	stock.newest_timeline = 2;
	return park();
}

/* U7: a node keeps the history file of an unused timeline only if it can follow that timeline's primary as it is. */
static void unused_history_file(void)
{
	start_under_primary();
	EXPECT(park_with_history_file() == ACTION_FOLLOW);
	start_in_vacant_term();
	EXPECT(park_with_history_file() == ACTION_FORGET);
	start_under_primary();
	end_term(0);
	elect(1);
	EXPECT(park_with_history_file() == ACTION_FORGET);
	start_under_primary();
	facts.verdict = VERDICT_DIVERGED;
	EXPECT(park_with_history_file() == ACTION_FORGET);

	/* A restart would only lead to the same verdict. */
	start_under_primary();
	facts.verdict = VERDICT_TOO_OLD;
	park_with_history_file();
	publish(CONTROL_REPORT);
	EXPECT(step() == ACTION_CLONE && reports(REPORT_VOTES));

	/* Replay may only have stopped short, so this is no proof of damage yet. */
	start_under_primary();
	stock.acknowledged = (struct wal_position){1, END_LSN + 1};
	EXPECT(park_with_history_file() == ACTION_FORGET && !steward_has_lost_wal(&steward, &facts));
}

/* U20: another system's data is left as it is until the operator orders its replacement. */
static void foreign_data(void)
{
	start_under_primary();
	stock.system_id++;
	facts.verdict = VERDICT_DIVERGED;
	park_with_history_file();
	EXPECT(steward.state == STEWARD_FENCED);
	stock.is_replaceable = true;
	EXPECT(step() == ACTION_CLONE);
}

/* U16: a clone follows the report of the position.  After a failure it pauses for longer each time, until the term changes. */
static void clone_attempts(void)
{
	static const uint64_t pauses_ms[] = {500, 1500, 3500, 7500, 15500, 30000, 30000};

	start_under_primary();
	facts.verdict = VERDICT_TOO_OLD;
	facts.clone = JOB_FAILED;
	park();
	publish(CONTROL_REPORT);
	EXPECT(step() == ACTION_CLONE && reported_flags() == REPORT_VOTES);
	for (size_t i = 0; i < sizeof(pauses_ms) / sizeof(pauses_ms[0]); i++)
	{
		facts.clone = JOB_FAILED;
		EXPECT(step() == ACTION_STOP_CLONE);
		EXPECT(step_after(pauses_ms[i] - 1) == ACTION_NONE && step_after(1) == ACTION_CLONE);
	}
	end_term(0);
	elect(1);
	EXPECT(step() == ACTION_STOP_CLONE);
	renew(END_LSN);
	EXPECT(step() == ACTION_CLONE);
}

static void report_ready(uint32_t id, uint64_t lsn)
{
	report(id,
		   (struct control_report){.flags = REPORT_IS_READY, .system_id = SYSTEM_ID, .position = {2, lsn}});
}

/* The node has acknowledged WAL of the current term, and its clone has failed for lack of space. */
static void start_cramped(uint32_t n_voters)
{
	establish(n_voters, n_voters);
	start(2);
	stock.is_replaceable = true;
	stock.acknowledged = (struct wal_position){2, END_LSN};
	EXPECT(park() == ACTION_CLONE);
	facts.stock = &stock;
	facts.needs_room = true;
	facts.clone = JOB_FAILED;
}

/* U40: a node makes room for a clone only if a majority of the others has its WAL, or if its data is not the cluster's. */
static void discarding(void)
{
	start_cramped(3);
	report_ready(3, END_LSN);
	facts.clone = JOB_PENDING;
	EXPECT(step() == ACTION_NONE);
	facts.clone = JOB_FAILED;
	EXPECT(step() == ACTION_DISCARD);
	start_cramped(3);
	report_ready(3, END_LSN);
	facts.needs_room = false;
	EXPECT(step() == ACTION_STOP_CLONE);
	start_cramped(3);
	report_ready(3, END_LSN - 1);
	EXPECT(step() == ACTION_STOP_CLONE);
	start_cramped(4);
	report_ready(3, END_LSN);
	report_ready(4, END_LSN);
	announce(0x03);
	EXPECT(step() == ACTION_STOP_CLONE);
	start_cramped(3);
	stock.system_id++;
	EXPECT(step() == ACTION_DISCARD);
	start_cramped(3);
	stock.system_id++;
	stock.is_replaceable = false;
	EXPECT(step() == ACTION_STOP_CLONE);

	/* A copy is tried first. */
	establish(3, 3);
	start(2);
	stock.system_id++;
	stock.is_replaceable = facts.needs_room = true;
	EXPECT(park() == ACTION_CLONE);
}

/* U16, U17: a node that has discarded its data goes on voting, unless it has acknowledged more WAL since. */
static void discarded_wal(void)
{
	establish(3, 3);
	report_ready(2, END_LSN);
	end_term(0);
	start(2);
	stock.is_replaceable = true;
	stock.excused = stock.acknowledged = (struct wal_position){2, END_LSN};
	park();
	EXPECT(reported_flags() == (REPORT_VOTES | REPORT_IS_REPLACEABLE));
	stock.acknowledged.lsn++;
	EXPECT(reported_flags() == (REPORT_IS_DAMAGED | REPORT_IS_REPLACEABLE));
}

/* U47: a node that lacks a file says so at once, clones, and votes without being a candidate. */
static void incomplete_standby(void)
{
	start_streaming();
	publish(CONTROL_REPORT);
	facts.is_incomplete = true;
	EXPECT(step() == ACTION_FENCE);
	publish(CONTROL_REPORT);
	stock.replayed = stock.needed = facts.position;
	park();
	publish(CONTROL_REPORT);
	EXPECT(command.report.flags == (REPORT_VOTES | REPORT_OFFERS_WAL | REPORT_IS_INCOMPLETE) &&
		   step() == ACTION_CLONE);
}

static void start_diverged(void)
{
	start(2);
	facts.verdict = VERDICT_DIVERGED;
	park();
	publish(CONTROL_REPORT);
}

/* U47: a node keeps its data until the primary has had a chance to compare its own, and while that is known to lack something. */
static void unfit_source(void)
{
	const struct control_report incomplete = {.flags = REPORT_IS_INCOMPLETE, .system_id = SYSTEM_ID};

	form(3, 3);
	elect(1);
	start_diverged();
	EXPECT(ask_after(TIMEOUT_MS / 2 - 1) == 0);
	start_diverged();
	EXPECT(step_after(2 * TIMEOUT_MS - 1) == ACTION_NONE && step_after(1) == ACTION_CLONE);
	report(3, incomplete);
	EXPECT(step() == ACTION_NONE);
	report(1, incomplete);
	facts.clone = JOB_DONE;
	EXPECT(step() == ACTION_STOP_CLONE && step() == ACTION_NONE);

	/* A node without the cluster's data has nothing to lose. */
	form(3, 3);
	elect(1);
	start(2);
	stock.is_replaceable = true;
	EXPECT(park() == ACTION_CLONE);
}

/* U46: a node that has not compared its data lets any other go first, unless it is the successor. */
static void unchecked_candidate(void)
{
	start_in_vacant_term();
	facts.live = 0x03;
	facts.is_unchecked = true;
	EXPECT(claim_delay_ms() == 300);
	start_after_transfer(2, 0);
	facts.live = 0x03;
	facts.is_unchecked = true;
	EXPECT(claim_delay_ms() == 0);
}

/* U55: the fold would ignore the command, which would crowd out the reports. */
static void paused_standby(void)
{
	establish(3, 3);
	start(2);
	park();
	control->is_paused = true;
	EXPECT(ask_after(2 * TIMEOUT_MS) != CONTROL_DEPOSE);
	control->is_paused = false;
	EXPECT(ask() == CONTROL_DEPOSE);
}

const struct scenario standby_scenarios[] = {SCENARIO(starting),
											 SCENARIO(restarted_primary),
											 SCENARIO(candidacy),
											 SCENARIO(urgent_votes),
											 SCENARIO(rivals),
											 SCENARIO(inaccessible_candidate),
											 SCENARIO(successor_first),
											 SCENARIO(newcomer_waits),
											 SCENARIO(quorum_returns),
											 SCENARIO(joining),
											 SCENARIO(readiness),
											 SCENARIO(overdue_wal),
											 SCENARIO(own_fault),
											 SCENARIO(delayed_fence),
											 SCENARIO(unused_history_file),
											 SCENARIO(foreign_data),
											 SCENARIO(clone_attempts),
											 SCENARIO(discarding),
											 SCENARIO(discarded_wal),
											 SCENARIO(incomplete_standby),
											 SCENARIO(unfit_source),
											 SCENARIO(unchecked_candidate),
											 SCENARIO(paused_standby),
											 {0}};
