/*
 * scenario_control.c - directed scenarios for the fold of the control state: elections, retention, voters and transfers.
 */
#include "scenario.h"

static bool can_win(uint32_t id)
{
	return control_can_win(control, control_place(control, id));
}

/* ---------------------------------------------------------------- elections */

/* U20: a learner has no say in the first election, and the seed must be a candidate. */
static void first_election(void)
{
	form(2, 3);
	control->system_id = 0;
	report(2, (struct control_report){.flags = REPORT_VOTES | REPORT_IS_REPLACEABLE, .position = {9, 9}});
	EXPECT(control->nodes[1].floor.lsn == 0);
	vote(1, REPORT_VOTES, END_LSN);
	EXPECT(!can_win(1));
	vote(1, CANDIDACY, END_LSN);
	EXPECT(can_win(1));
}

/* U6, U20: neither a learner, nor another system's data, nor a timeline that no election has begun can win. */
static void ineligible_candidates(void)
{
	form(3, 4);
	for (uint32_t id = 2; id <= 4; id++)
		vote(id, CANDIDACY, END_LSN);
	EXPECT(can_win(2) && !can_win(4));
	report(1, (struct control_report){.flags = CANDIDACY, .system_id = SYSTEM_ID + 1, .position = {1, 500}});
	EXPECT(!can_win(1) && control->nodes[0].floor.lsn == 0);
	report(1, (struct control_report){.flags = CANDIDACY, .system_id = SYSTEM_ID, .position = {2, 500}});
	EXPECT(!can_win(1));
}

/* U1: a command counts only for the term, the life and the member that it comes from. */
static void stray_commands(void)
{
	establish(3, 3);
	submit(9, (struct control_command){.kind = CONTROL_DEPOSE, .slot = control->renewal_slot});
	submit(1, (struct control_command){.kind = CONTROL_DEPOSE, .report.term = 1});
	submit(1, (struct control_command){.kind = CONTROL_RESUME + 1, .transfer = {2, CAUSE_REQUEST}});
	EXPECT(control->term == 2 && control->transfer.successor == 0);
	end_term(0);
	EXPECT(!control_has_flag(control, 2, REPORT_VOTES));
	submit(2, (struct control_command){.kind = CONTROL_DEPOSE, .slot = control->renewal_slot});
	EXPECT(control->term == 3);
	vote(2, CANDIDACY, END_LSN);
	vote(3, CANDIDACY, END_LSN);
	submit(2, (struct control_command){.kind = CONTROL_CLAIM, .report.life = 99});
	EXPECT(can_win(2));
}

/* U5: half of the voters win only if the others are known to have no usable data. */
static void half_of_the_voters(void)
{
	form(2, 2);
	vote(1, CANDIDACY, END_LSN);
	EXPECT(!can_win(1));
	vote(2, CANDIDACY, END_LSN + 1);
	EXPECT(!can_win(1));
	vote(2, REPORT_VOTES, END_LSN + 1);
	EXPECT(can_win(1));
}

/* Ends a term in the middle of a change of voters.  The supporters vote, and the others report these flags. */
static void interrupt_change(uint32_t n_voters, uint32_t next_voters, uint32_t supporters, uint32_t flags)
{
	establish(n_voters, 5);
	announce(next_voters);
	end_term(0);
	for (uint32_t id = 1; id <= 5; id++)
		vote(id, (supporters >> (id - 1) & 1) != 0 ? CANDIDACY : flags, END_LSN);
}

/* U11: either set may have acknowledged the last commit, so an election needs a majority of both. */
static void joint_majority(void)
{
	interrupt_change(3, 0x1c, 0x03, 0);
	EXPECT(!can_win(1));
	interrupt_change(3, 0x1c, 0x18, 0);
	EXPECT(!can_win(4));
	interrupt_change(3, 0x1c, 0x0d, 0);
	EXPECT(can_win(1));
}

/* U5, U11: likewise, it needs half of both if the others are damaged. */
static void joint_half(void)
{
	interrupt_change(2, 0x0c, 0x01, REPORT_IS_DAMAGED);
	EXPECT(!can_win(1));
	interrupt_change(2, 0x0c, 0x04, REPORT_IS_DAMAGED);
	EXPECT(!can_win(3));
	interrupt_change(2, 0x0c, 0x05, REPORT_IS_DAMAGED);
	EXPECT(can_win(1));
}

/* ---------------------------------------------------------------- reports */

/* X3: an old copy of a report does not replace a newer one, whether it is of the same session or of an earlier one. */
static void repeated_reports(void)
{
	const struct control_command older = {.kind = CONTROL_REPORT, .report.life = 1};
	const struct control_command newer = {.kind = CONTROL_REPORT, .report.life = 2};

	form(3, 3);
	control_apply(control, (struct control_origin){1, 2, 5}, &newer);
	control_apply(control, (struct control_origin){1, 2, 4}, &older);
	control_apply(control, (struct control_origin){1, 1, 6}, &older);
	EXPECT(control_has_report_of(control, 0, 2));
}

/* U13: only the life that has won the term renews it, and only when it says so. */
static void false_renewals(void)
{
	uint64_t renewal_slot;

	establish(3, 3);
	renewal_slot = control->renewal_slot;
	report(1, (struct control_report){0});
	report(1, (struct control_report){.flags = REPORT_RENEWS, .life = 99});
	report(2, (struct control_report){.flags = REPORT_RENEWS, .life = control->primary_life});
	EXPECT(control->renewal_slot == renewal_slot);
}

static uint64_t report_checkpoint(uint32_t id, uint64_t term, uint64_t system_id, uint64_t keep_lsn)
{
	report(id, (struct control_report){.term = term, .system_id = system_id, .keep_lsn = keep_lsn});
	return control->nodes[id - 1].report.keep_lsn;
}

/* U19: the oldest checkpoint counts, if it is of this term and of the cluster's data. */
static void retention(void)
{
	establish(3, 3);
	EXPECT(report_checkpoint(1, 2, SYSTEM_ID, 50) == 50 && control_keep_lsn(control) == 50);
	EXPECT(report_checkpoint(2, 2, SYSTEM_ID + 1, 70) == 50);
	EXPECT(report_checkpoint(2, 2, SYSTEM_ID, 80) == 80 && control_keep_lsn(control) == 50);
	EXPECT(report_checkpoint(2, 2, SYSTEM_ID, 0) == 80);
	EXPECT(report_checkpoint(2, 1, SYSTEM_ID, 90) == 80);
	EXPECT(report_checkpoint(3, 2, SYSTEM_ID, 40) == 40 && control_keep_lsn(control) == 40);

	/* An election lowers the reports to the winner's checkpoint, if it names one, and raises none. */
	end_term(0);
	elect(1);
	EXPECT(control_keep_lsn(control) == 40);
	end_term(0);
	vote(1, CANDIDACY, END_LSN);
	vote(3, CANDIDACY, END_LSN);
	submit(1, (struct control_command){.kind = CONTROL_CLAIM, .report.keep_lsn = 45});
	EXPECT(control->nodes[1].report.keep_lsn == 45 && control_keep_lsn(control) == 40);
}

/* ---------------------------------------------------------------- voters */

/* U11: a voter that has a new disk, or is leaving, loses its vote.  It still counts in the size, because it may have acknowledged. */
static void dropped_voters(void)
{
	struct paxos_config next;

	establish(5, 5);
	next = control->config;
	next.members[4].store_id.bytes[0]++;
	EXPECT(control_voters_of(control, &next).places == 0x0f);
	next.members[3].leaving = true;
	control_reconfigure(control, &next);
	EXPECT(control->voters.places == 0x07 && control->nodes[4].floor.lsn == 0);
	end_term(0);
	vote(1, CANDIDACY, END_LSN);
	vote(3, CANDIDACY, END_LSN);
	EXPECT(!can_win(1));
	vote(2, CANDIDACY, END_LSN);
	elect(1);
	renew(END_LSN);
	announce(0x07);
	EXPECT(control_voters_are_changing(control));
}

/* U11: only the established primary announces, one change at a time, and only by the configuration and the voters that are current. */
static void refused_announcements(void)
{
	static const struct
	{
		uint32_t id;
		uint64_t epoch;
		uint64_t generation;
		uint32_t voters;
	} refused[] = {{2, 1, 1, 0x03}, {1, 0, 1, 0x03}, {1, 1, 0, 0x03}, {1, 1, 1, 0}, {1, 1, 1, 0x09}};

	form(3, 3);
	elect(1);
	announce(0x03);
	EXPECT(control->generation == 1);
	renew(END_LSN);
	for (size_t i = 0; i < sizeof(refused) / sizeof(refused[0]); i++)
		submit(refused[i].id, (struct control_command){.kind = CONTROL_ANNOUNCE,
													   .epoch = refused[i].epoch,
													   .generation = refused[i].generation,
													   .voters = refused[i].voters});
	EXPECT(control->generation == 1);
	announce(0x03);
	announce(0x05);
	EXPECT(control->next_voters.places == 0x03);
}

/* U11: a renewal of the previous generation says nothing about what the next voters have. */
static void late_renewal(void)
{
	establish(3, 3);
	announce(0x03);
	submit(1, (struct control_command){
				  .kind = CONTROL_REPORT, .report.flags = REPORT_RENEWS, .renewal.generation = 1});
	EXPECT(control_voters_are_changing(control));
	renew(END_LSN);
	EXPECT(!control_voters_are_changing(control));
}

/* ---------------------------------------------------------------- transfers */

/* One request is pending at a time.  Only its caller or the primary withdraws it, and the primary can then no longer carry it out. */
static void competing_requests(void)
{
	struct control_command handover = {.kind = CONTROL_DEPOSE};

	establish(3, 3);
	request(2, 3, CAUSE_REQUEST);
	handover.slot = control->slot;
	request(3, 2, CAUSE_REQUEST);
	request(3, 0, 0);
	EXPECT(control->transfer.successor == 3);
	request(2, 0, 0);
	submit(1, handover);
	request(2, 2, CAUSE_REQUEST);
	submit(1, handover);
	EXPECT(control->primary_id == 1 && control->transfer.successor == 2);
	end_term(0);
	request(2, 0, 0);
	EXPECT(control->transfer.successor == 2);
}

static bool is_pinned_after(enum transfer_cause cause, uint32_t winner)
{
	establish(3, 3);
	request(1, 3, cause);
	end_term(0);
	elect(winner);
	return control->is_pinned;
}

/* Preferences cease to apply only if the primary is the one that an administrator has asked for. */
static void pinning(void)
{
	EXPECT(is_pinned_after(CAUSE_REQUEST, 3));
	EXPECT(!is_pinned_after(CAUSE_REQUEST, 1));
	EXPECT(!is_pinned_after(CAUSE_PREFERENCE, 3));
	request(1, 3, CAUSE_REQUEST);
	EXPECT(control->is_pinned && control->transfer.successor == 0);
}

static void pause_failover(bool pauses)
{
	submit(2, (struct control_command){.kind = pauses ? CONTROL_PAUSE : CONTROL_RESUME, .report.term = 1});
}

static void time_out(void)
{
	submit(2, (struct control_command){.kind = CONTROL_DEPOSE, .slot = control->renewal_slot});
}

/* U55, U56: only the primary itself or a forced transfer ends a term, and only the former primary or the successor can win the next. */
static void pausing(void)
{
	establish(3, 3);
	pause_failover(true);
	request(2, 3, CAUSE_REQUEST);
	time_out();
	EXPECT(control->primary_id == 1);
	request(3, 2, CAUSE_FORCE);
	time_out();
	for (uint32_t id = 1; id <= 3; id++)
		vote(id, CANDIDACY, END_LSN);
	EXPECT(control_can_win(control, 0) && control_can_win(control, 1) && !control_can_win(control, 2));
	request(3, 3, CAUSE_FORCE);
	elect(3);
	EXPECT(control->is_pinned && control->is_paused);
	pause_failover(false);
	time_out();
	elect(1);
}

const struct scenario control_scenarios[] = {SCENARIO(first_election),
											 SCENARIO(ineligible_candidates),
											 SCENARIO(stray_commands),
											 SCENARIO(half_of_the_voters),
											 SCENARIO(joint_majority),
											 SCENARIO(joint_half),
											 SCENARIO(repeated_reports),
											 SCENARIO(false_renewals),
											 SCENARIO(retention),
											 SCENARIO(dropped_voters),
											 SCENARIO(refused_announcements),
											 SCENARIO(late_renewal),
											 SCENARIO(competing_requests),
											 SCENARIO(pinning),
											 SCENARIO(pausing),
											 {0}};
