/*
 * scenario_primary.c - directed scenarios for the steward of a primary, which is node 1.
 */
#include "scenario.h"

static void win(uint32_t n_voters)
{
	form(n_voters, n_voters);
	for (uint32_t id = 2; id <= n_voters; id++)
		vote(id, CANDIDACY, END_LSN);
	start(1);
	park();
	publish(CONTROL_REPORT);
	publish(CONTROL_CLAIM);
	EXPECT(step() == ACTION_PROMOTE);
}

static void write_wal(void)
{
	facts.flushed_lsn = ++facts.position.lsn;
}

static void finish_promotion(void)
{
	facts.is_in_recovery = false;
	facts.position.timeline = 2;
	write_wal();
	EXPECT(step() == ACTION_COUNT);
}

static void serve(uint32_t n_voters)
{
	win(n_voters);
	finish_promotion();
	facts.quorum_lsn = facts.flushed_lsn;
	publish(CONTROL_REPORT);
	step();
	EXPECT(term_lease_is_valid(&lease, facts.now_ms));
}

/* The others of three voters report these flags. */
static void standbys_report(uint32_t flags)
{
	vote(2, flags, END_LSN);
	vote(3, flags, END_LSN);
}

static void depose(void)
{
	submit(2, (struct control_command){.kind = CONTROL_DEPOSE, .slot = control->renewal_slot});
}

/* ---------------------------------------------------------------- taking office */

/* U6: a promotion for a term that has ended is abandoned. */
static void deposed_while_promoting(void)
{
	win(3);
	depose();
	EXPECT(step() == ACTION_RESTART && ask() == 0);
}

/* U10, U13: the primary establishes its term as soon as a majority has its first record, and serves until the term ends. */
static void establishing(void)
{
	win(3);
	finish_promotion();
	EXPECT(ask() == 0 && !steward_has_joined_term(&steward, &facts));
	facts.quorum_lsn = facts.flushed_lsn;
	publish(CONTROL_REPORT);
	EXPECT(reported_flags() == REPORT_RENEWS && steward_has_joined_term(&steward, &facts));
	depose();
	vote(2, CANDIDACY, END_LSN);
	elect(3);
	renew(END_LSN);
	EXPECT(!steward_has_joined_term(&steward, &facts));
}

/* U13: a late renewal counts unless a shorter timeout has been sent since, and none shortens what pulses have granted. */
static void renewals_in_flight(void)
{
	struct control_command late;

	serve(3);
	EXPECT(ask_after(200) == CONTROL_REPORT);
	late = command;
	EXPECT(ask_after(200) == CONTROL_REPORT);
	submit(1, late);
	late = command;
	step();
	EXPECT(lease.until_ms == facts.now_ms - 200 + term_lease_ms(TIMEOUT_MS));
	lease.until_ms++;
	step();
	EXPECT(lease.until_ms > facts.now_ms - 200 + term_lease_ms(TIMEOUT_MS));
	facts.timeout_ms = TIMEOUT_MS / 4;
	EXPECT(ask_after(200) == CONTROL_REPORT);
	facts.timeout_ms = TIMEOUT_MS;
	EXPECT(ask_after(200) == CONTROL_REPORT);
	submit(1, late);
	step();
	EXPECT(!term_lease_is_valid(&lease, facts.now_ms));
}

/* U25: a slot becomes durable when a majority has the WAL of its rows. */
static void durable_slot(void)
{
	serve(3);
	facts.applied_slot = 5;
	write_wal();
	step_after(200);
	publish(CONTROL_REPORT);
	EXPECT(control->durable_slot == 0);
	facts.quorum_lsn = facts.flushed_lsn;
	step_after(200);
	publish(CONTROL_REPORT);
	EXPECT(control->durable_slot == 5);
}

/* U11: the primary replaces its senders, has its WAL acknowledged by the next voters, and then retires the old ones at once. */
static void changing_voters(void)
{
	serve(3);
	facts.senders = 0x06;
	facts.wanted_voters = 0x03;
	publish(CONTROL_ANNOUNCE);
	EXPECT(step() == ACTION_RECOUNT && step() == ACTION_RECOUNT);
	EXPECT(ask() == 0 && command.renewal.generation == 0);
	facts.senders = 0;
	write_wal();
	EXPECT(step() == ACTION_COUNT && ask() == 0);
	facts.quorum_lsn = facts.flushed_lsn;
	publish(CONTROL_REPORT);
	EXPECT(control->voters.size == 2);
}

/* U11: it takes an announcement to remove a dropped voter from the size. */
static void shrinking_size(void)
{
	struct paxos_config next;

	serve(3);
	next = control->config;
	next.n_members--;
	control_reconfigure(control, &next);
	EXPECT(ask() == 0);
	facts.wanted_voters = 0x03;
	EXPECT(ask() == CONTROL_ANNOUNCE);
}

/* ---------------------------------------------------------------- resigning */

/* A primary resigns if the others are cut off, but not before its promotion and their logins have had their time. */
static void cut_off_standbys(void)
{
	win(3);
	standbys_report(REPORT_IS_CUT_OFF);
	EXPECT(step_after(60 * TIMEOUT_MS - 1) == ACTION_NONE && step_after(1) == ACTION_END_TERM);
	win(3);
	step_after(10 * TIMEOUT_MS);
	finish_promotion();
	standbys_report(REPORT_IS_CUT_OFF);
	EXPECT(step_after(2 * TIMEOUT_MS - 1) == ACTION_NONE && step_after(1) == ACTION_END_TERM);

	/* Later changes of its state do not restart that time. */
	serve(3);
	EXPECT(step_after(2 * TIMEOUT_MS) == ACTION_NONE);
	announce(0x07);
	EXPECT(step() == ACTION_COUNT);
	standbys_report(REPORT_IS_CUT_OFF);
	EXPECT(step() == ACTION_END_TERM);
}

/* U35: it stays if the others could not follow each other either. */
static void inaccessible_standbys(void)
{
	serve(3);
	standbys_report(REPORT_IS_CUT_OFF);
	facts.inaccessible = 0x06;
	EXPECT(step_after(2 * TIMEOUT_MS) == ACTION_NONE);
	facts.inaccessible = 0x03;
	vote(3, REPORT_IS_CUT_OFF | REPORT_IS_WITNESS, END_LSN);
	EXPECT(step() == ACTION_NONE);
	vote(3, REPORT_IS_CUT_OFF, END_LSN);
	vote(2, 0, END_LSN);
	EXPECT(step() == ACTION_NONE);
	vote(2, REPORT_IS_CUT_OFF, END_LSN);
	EXPECT(step() == ACTION_END_TERM);
}

/* A primary with a failing disk resigns if the others are ready.  Its last commits get a moment, and no checkpoint follows. */
static void unfit_primary(void)
{
	serve(3);
	facts.is_unfit = facts.has_commits = true;
	EXPECT(step() == ACTION_NONE);
	standbys_report(REPORT_IS_READY);
	EXPECT(step() == ACTION_END_TERM && ask() != CONTROL_DEPOSE);
	facts.has_commits = false;
	EXPECT(ask() == CONTROL_DEPOSE);
	facts.has_commits = true;
	EXPECT(ask_after(300) == CONTROL_DEPOSE && command.report.flags == 0);
}

/* A leaving primary asks for a transfer if the election can do without it, has all voters, or shuts them out.  It pauses between its attempts. */
static void relief(void)
{
	serve(3);
	standbys_report(REPORT_IS_READY);
	EXPECT(ask() == 0);
	facts.relief = (struct control_transfer){2, CAUSE_LEAVING};
	vote(3, 0, END_LSN);
	EXPECT(ask() == 0);
	facts.live = 0x03;
	EXPECT(ask() == CONTROL_TRANSFER && ask() == 0);

	serve(3);
	standbys_report(REPORT_IS_READY);
	facts.relief = (struct control_transfer){2, CAUSE_LEAVING};
	vote(3, 0, END_LSN);
	facts.senders = 0x06;
	EXPECT(ask() == 0);
	facts.is_unfit = true;
	facts.senders = 0x02;
	EXPECT(ask() == 0);
	facts.senders = 0x06;
	EXPECT(ask() == CONTROL_TRANSFER);

	serve(3);
	standbys_report(REPORT_IS_READY);
	facts.relief = (struct control_transfer){2, CAUSE_LEAVING};
	vote(3, 0, END_LSN);
	facts.inaccessible = 0x01;
	EXPECT(ask() == CONTROL_TRANSFER);

	serve(5);
	facts.relief = (struct control_transfer){2, CAUSE_LEAVING};
	standbys_report(REPORT_IS_READY);
	vote(4, REPORT_IS_READY, END_LSN);
	EXPECT(ask() == CONTROL_TRANSFER);
}

/* U55 */
static void paused_primary(void)
{
	serve(3);
	standbys_report(REPORT_IS_READY);
	control->is_paused = facts.is_unfit = true;
	EXPECT(step() == ACTION_NONE);
	facts.is_stopping = true;
	EXPECT(step() == ACTION_END_TERM);
}

/* ---------------------------------------------------------------- transfers */

/* Node 2 is the successor, and both standbys have a sender. */
static void drain(enum transfer_cause cause)
{
	serve(3);
	facts.senders = 0x06;
	request(1, 2, cause);
	EXPECT(step() == ACTION_DRAIN);
}

static void release(void)
{
	drain(CAUSE_REQUEST);
	facts.drain = JOB_DONE;
	EXPECT(step() == ACTION_ISOLATE);
}

static bool gives_up_after(uint64_t delay_ms)
{
	return ask_after(delay_ms) == CONTROL_TRANSFER && command.transfer.successor == 0;
}

/* U23: the primary resigns when the successor has all that another standby can have.  Sessions then get a moment to leave. */
static void handover(void)
{
	release();
	facts.successor_lsn = facts.flushed_lsn;
	EXPECT(ask() == 0 && command.report.flags == REPORT_RENEWS);
	write_wal();
	facts.senders = 0x02;
	EXPECT(ask() == 0);
	facts.successor_lsn = facts.flushed_lsn;
	write_wal();
	publish(CONTROL_DEPOSE);
	facts.has_sessions = true;
	EXPECT(step() == ACTION_END_TERM && ask() == 0 && step_after(300) == ACTION_HAND_OVER);

	release();
	depose();
	EXPECT(step() == ACTION_HAND_OVER);
}

/* A withdrawn or replaced request ends the drain, or has the other standbys admitted again. */
static void withdrawal(void)
{
	drain(CAUSE_REQUEST);
	write_wal();
	request(1, 0, 0);
	EXPECT(step() == ACTION_END_DRAIN);
	EXPECT(ask_after(200) == CONTROL_REPORT && command.renewal.generation == control->generation);
	release();
	request(1, 0, 0);
	request(1, 3, CAUSE_REQUEST);
	EXPECT(step() == ACTION_RECOUNT);
}

/* U14: a term that ends before its sessions are drained may have waiting commits.  The host names a transfer only if that is the cause. */
static void interrupted_transfer(void)
{
	drain(CAUSE_REQUEST);
	depose();
	EXPECT(step() == ACTION_RESTART);
	release();
	facts.is_stopping = true;
	EXPECT(step() == ACTION_END_TERM && steward.transfer_slot == 0);
}

/* The primary gives up if the drain fails, unless it is leaving, or if the successor is down or does not catch up. */
static void failed_transfer(void)
{
	drain(CAUSE_REQUEST);
	facts.wanted_voters = 0x03;
	EXPECT(ask() == 0);
	facts.drain = JOB_FAILED;
	EXPECT(gives_up_after(0));
	drain(CAUSE_LEAVING);
	facts.drain = JOB_FAILED;
	EXPECT(step() == ACTION_ISOLATE);
	EXPECT(!gives_up_after(TIMEOUT_MS - 1) && gives_up_after(1));
	drain(CAUSE_REQUEST);
	facts.live = 0x05;
	EXPECT(!gives_up_after(TIMEOUT_MS - 1) && gives_up_after(1));
}

/* U47: a primary that lacks a file says so at once, and hands over although a voter is waiting to clone. */
static void incomplete_primary(void)
{
	serve(3);
	standbys_report(REPORT_IS_READY);
	vote(3, REPORT_VOTES, END_LSN);
	facts.relief = (struct control_transfer){2, CAUSE_LEAVING};
	EXPECT(ask() == 0);
	facts.is_incomplete = true;
	publish(CONTROL_REPORT);
	EXPECT(ask() == CONTROL_TRANSFER);
}

const struct scenario primary_scenarios[] = {SCENARIO(deposed_while_promoting),
											 SCENARIO(establishing),
											 SCENARIO(renewals_in_flight),
											 SCENARIO(durable_slot),
											 SCENARIO(changing_voters),
											 SCENARIO(shrinking_size),
											 SCENARIO(cut_off_standbys),
											 SCENARIO(inaccessible_standbys),
											 SCENARIO(unfit_primary),
											 SCENARIO(relief),
											 SCENARIO(incomplete_primary),
											 SCENARIO(handover),
											 SCENARIO(withdrawal),
											 SCENARIO(interrupted_transfer),
											 SCENARIO(failed_transfer),
											 SCENARIO(paused_primary),
											 {0}};
