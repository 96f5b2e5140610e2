/*
 * scenario_witness.c - directed scenarios for storing and fetching WAL (U48 to U52).  The hosted steward is that of node 2.
 */
#include "scenario.h"

#define STORED_OFFER (REPORT_OFFERS_WAL | REPORT_STORES_WAL)

static struct wal_position at(uint32_t timeline, uint64_t lsn)
{
	return (struct wal_position){timeline, lsn};
}

static void report_at(uint32_t id, uint32_t flags, struct wal_position position)
{
	report(id, (struct control_report){.flags = flags, .system_id = SYSTEM_ID, .position = position});
}

/* The node has joined the term, or witnesses it. */
static void join(uint32_t id, uint32_t flags, uint64_t lsn)
{
	report(id, (struct control_report){.flags = flags,
									   .system_id = SYSTEM_ID,
									   .position = at((uint32_t) control->term, lsn),
									   .keep_lsn = lsn});
}

/* ---------------------------------------------------------------- the control state */

/* U48, U49: only what a node has reported itself counts, and it goes on counting when that node restarts. */
static void majority_position(void)
{
	establish(3, 3);
	join(1, REPORT_RENEWS, 50);
	report_at(2, 0, at(1, 10));
	EXPECT(control->nodes[1].report.keep_lsn == 50 && control_majority_lsn(control, false) == 0);
	join(2, 0, 60);
	join(3, REPORT_IS_WITNESS, 70);
	EXPECT(control_majority_lsn(control, true) == 60 && control_majority_lsn(control, false) == 70);
	report(2, (struct control_report){0});
	EXPECT(control_majority_lsn(control, true) == 60);
	report_at(2, STORED_OFFER, at(2, 80));
	EXPECT(control_majority_lsn(control, true) == 60 && control_majority_lsn(control, false) == 80);
	end_term(0);
	EXPECT(control_majority_lsn(control, false) == 50);
}

/* U19, U48: the primary keeps WAL for a witness only until a majority has it as data. */
static void witness_retention(void)
{
	establish(3, 3);
	join(1, REPORT_RENEWS, 50);
	join(3, REPORT_IS_WITNESS, 20);
	EXPECT(control_keep_lsn(control) == 20);
	join(2, 0, 60);
	EXPECT(control_keep_lsn(control) == 50);
	establish(5, 5);
	join(1, REPORT_RENEWS, 90);
	join(2, 0, 90);
	join(3, 0, 90);
	join(4, 0, 30);
	join(5, REPORT_IS_WITNESS, 20);
	EXPECT(control_keep_lsn(control) == 30);
	establish(3, 3);
	join(1, REPORT_RENEWS, 50);
	join(3, REPORT_IS_WITNESS, 20);
	join(3, REPORT_IS_WITNESS, 40);
	EXPECT(control_keep_lsn(control) == 40);
}

/* U49: the primary refuses writes only if its commits depend on a voter that is out of room. */
static void out_of_room(void)
{
	establish(3, 3);
	EXPECT(!control_lacks_room(control, 0x04));
	join(3, STORED_OFFER | REPORT_IS_OUT_OF_ROOM, END_LSN);
	EXPECT(control_lacks_room(control, 0x04) && !control_lacks_room(control, 0));
	EXPECT(!control_lacks_room(control, 0x06));

	establish(3, 3);
	start(2);
	park();
	EXPECT(ask() == 0);
	facts.flags = REPORT_IS_OUT_OF_ROOM;
	EXPECT(ask() == CONTROL_REPORT && (command.report.flags & REPORT_IS_OUT_OF_ROOM) != 0);
}

/* ---------------------------------------------------------------- storing */

/* Node 3 has WAL of the term, but is not ready. */
static void start_without_data(uint32_t n_voters, bool is_witness)
{
	establish(n_voters, 3);
	join(3, 0, END_LSN);
	start(2);
	stock.is_replaceable = facts.can_store = true;
	facts.is_witness = is_witness;
}

static void store_to(uint64_t lsn)
{
	facts.is_streaming = true;
	facts.received_ms = facts.now_ms;
	stock.acknowledged = facts.received = facts.stored = at(2, lsn);
}

/* U48: a witness stores once a majority has WAL, is ready once it has caught up with an established term, and reconnects if WAL is overdue. */
static void witness_stores(void)
{
	establish(3, 3);
	start(2);
	stock.is_replaceable = facts.can_store = facts.is_witness = true;
	EXPECT(park() == ACTION_FENCE && steward.state == STEWARD_FENCED);
	join(3, REPORT_IS_READY, END_LSN);
	EXPECT(step() == ACTION_STORE);
	facts.is_streaming = true;
	facts.stored = at(1, END_LSN);
	EXPECT((reported_flags() & REPORT_IS_READY) == 0 && command.report.keep_lsn == 0);
	store_to(END_LSN);
	EXPECT((reported_flags() & REPORT_IS_READY) != 0 && command.report.keep_lsn == END_LSN);
	control->is_established = false;
	EXPECT((reported_flags() & REPORT_IS_READY) == 0);
	renew(END_LSN + 1);
	facts.is_streaming = false;
	EXPECT((reported_flags() & REPORT_IS_READY) == 0);
	EXPECT(step_after(TIMEOUT_MS) == ACTION_FENCE && (reported_flags() & REPORT_IS_CUT_OFF) != 0);

	/* One that has stored WAL needs no majority to go on. */
	establish(3, 3);
	start(2);
	stock.is_replaceable = facts.can_store = facts.is_witness = true;
	facts.stored = at(1, END_LSN);
	EXPECT(park() == ACTION_STORE);
}

/* U3: a node may go on storing a stopping primary's WAL in the next term, but it does not vote meanwhile. */
static void storing_is_no_vote(void)
{
	start_without_data(3, true);
	EXPECT(park() == ACTION_STORE);
	store_to(END_LSN);
	end_term(REPORT_SHUTS_DOWN);
	EXPECT((reported_flags() & REPORT_VOTES) == 0 && steward.state == STEWARD_STORING);
	park();
	EXPECT((reported_flags() & REPORT_VOTES) != 0);
}

/* U48: a node that clones stores only if it is a voter that commits depend on, and if the primary is fit to be cloned. */
static void storing_while_cloning(void)
{
	start_without_data(3, false);
	join(3, REPORT_IS_READY, END_LSN);
	EXPECT(park() == ACTION_CLONE && facts.stock != NULL);
	facts.live = 0x03;
	EXPECT(step() == ACTION_STORE && step() == ACTION_NONE);
	store_to(END_LSN);
	EXPECT((reported_flags() & REPORT_IS_READY) == 0);
	start_without_data(1, false);
	facts.live = 0x02;
	EXPECT(park() == ACTION_CLONE && facts.stock != NULL);
	start_without_data(3, false);
	join(1, REPORT_RENEWS | REPORT_IS_INCOMPLETE, END_LSN);
	EXPECT(park() == ACTION_FENCE && steward.state == STEWARD_FENCED);
}

/* The node restarts with a clone that ends at END_LSN. */
static void install_clone(void)
{
	struct wal_position stored = facts.stored;
	struct wal_position excused;

	facts.clone = JOB_DONE;
	EXPECT(step() == ACTION_FENCE && park() == ACTION_INSTALL);
	excused = steward_excuse(&steward, &facts);
	start(2);
	facts.can_store = true;
	facts.stored = stored;
	stock.replayed = stock.needed = facts.position = at(2, END_LSN);
	stock.newest_timeline = 2;
	stock.acknowledged = stock.excused = excused;
}

/* U52: a clone that ends before the stored WAL is usable, and the node votes with the stored WAL until it has fetched that from itself. */
static void clone_behind_stored_wal(void)
{
	start_without_data(3, false);
	EXPECT(park() == ACTION_CLONE && facts.stock == NULL);
	store_to(END_LSN + 5);
	install_clone();
	end_term(0);
	park();
	EXPECT(reported_flags() == (REPORT_VOTES | REPORT_STORES_WAL) &&
		   command.report.position.lsn == END_LSN + 5);
	publish(CONTROL_REPORT);
	publish(CONTROL_REPORT);
	EXPECT(step() == ACTION_FETCH && steward.donor_id == 2 && steward.is_offer_stored);
	EXPECT(steward.offered.lsn == END_LSN + 5);
}

/* U48, U52: a node that has lost WAL needs no second clone if the first one ends before the position that it has noted. */
static void clone_behind_note(void)
{
	start_without_data(3, false);
	stock.acknowledged = at(2, END_LSN - 5);
	EXPECT(park() == ACTION_CLONE && steward_has_lost_wal(&steward, &facts));
	stock.acknowledged = at(2, END_LSN + 5);
	install_clone();
	EXPECT(park() == ACTION_FOLLOW);

	/* Without stored WAL or a new note, there is nothing to excuse. */
	start_without_data(3, false);
	stock.acknowledged = at(2, END_LSN - 5);
	park();
	install_clone();
	EXPECT(stock.excused.lsn == 0);
}

/* U17, U48: stored WAL lets a node vote again, but only a clone repairs its data. */
static void short_data(void)
{
	start_without_data(3, false);
	stock.is_replaceable = false;
	stock.acknowledged = facts.stored = at(2, END_LSN);
	EXPECT(park() == ACTION_CLONE && reported_flags() == (REPORT_VOTES | REPORT_STORES_WAL));
}

/* U17, U52: an excuse for the data does not cover the loss of stored WAL that the floor does not show yet. */
static void lost_stored_wal(void)
{
	start_without_data(3, false);
	park();
	store_to(END_LSN + 5);
	install_clone();
	facts.stored = at(0, 0);
	end_term(0);
	park();
	EXPECT(reported_flags() == REPORT_IS_DAMAGED);
}

/* ---------------------------------------------------------------- fetching */

/* Node 1 has been the primary, and is down. */
static void start_after_failure(uint32_t n_voters)
{
	establish(n_voters, n_voters);
	submit(3, (struct control_command){.kind = CONTROL_DEPOSE, .slot = control->renewal_slot});
	start(2);
	facts.can_store = true;
	facts.live &= ~1u;
	stock.replayed = stock.needed = facts.position = at(2, END_LSN);
	stock.newest_timeline = 2;
	park();
	publish(CONTROL_REPORT);
}

static void expect_fetch(uint32_t donor_id)
{
	EXPECT(step() == ACTION_NONE && reported_flags() == REPORT_FETCHES);
	publish(CONTROL_REPORT);
	EXPECT(step() == ACTION_FETCH && steward.donor_id == donor_id && control->nodes[1].voted_term == 0);
}

static void end_fetch(uint64_t lsn)
{
	stock.replayed.lsn = stock.needed.lsn = facts.position.lsn = lsn;
	park();
	EXPECT(steward.state == STEWARD_FENCED);
	publish(CONTROL_REPORT);
}

/* U50: a node fetches from the best live donor.  It asks again at once if it has made progress, and otherwise only after a timeout. */
static void choosing_donors(void)
{
	start_after_failure(5);
	vote(1, STORED_OFFER, END_LSN + 9);
	vote(5, REPORT_VOTES, END_LSN + 9);
	vote(3, REPORT_OFFERS_WAL, END_LSN);
	EXPECT(ask() == 0);
	vote(3, REPORT_OFFERS_WAL, END_LSN + 1);
	vote(4, STORED_OFFER, END_LSN + 2);
	expect_fetch(4);
	end_fetch(END_LSN);
	expect_fetch(3);
	EXPECT(!steward.is_offer_stored);
	end_fetch(END_LSN + 1);
	expect_fetch(4);
	end_fetch(END_LSN + 1);
	step_after(TIMEOUT_MS - 1);
	EXPECT(steward.state == STEWARD_FENCED);
	facts.now_ms++;
	expect_fetch(4);

	/* A new term is a new chance. */
	end_fetch(END_LSN + 1);
	control->term++;
	expect_fetch(4);
}

/* U50: a fetch ends when the donor has been silent for half a timeout, or with the election. */
static void ending_fetches(void)
{
	start_after_failure(3);
	vote(3, STORED_OFFER, END_LSN + 1);
	expect_fetch(3);
	EXPECT(step_after(TIMEOUT_MS / 2 - 1) == ACTION_NONE);
	facts.received_ms = facts.now_ms;
	EXPECT(step_after(TIMEOUT_MS / 2 - 1) == ACTION_NONE && step_after(1) == ACTION_FENCE);

	start_after_failure(3);
	vote(3, STORED_OFFER, END_LSN + 1);
	expect_fetch(3);
	control->term++;
	EXPECT(step() == ACTION_FENCE);

	start_after_failure(3);
	vote(3, STORED_OFFER, END_LSN + 1);
	EXPECT(step() == ACTION_NONE);
	control->primary_id = 3;
	EXPECT(step() == ACTION_FOLLOW);

	/* The parked receiver can be replaced at any time. */
	start_after_failure(3);
	vote(3, STORED_OFFER, END_LSN + 1);
	step();
	facts.stock = NULL;
	control->primary_id = 3;
	EXPECT(step() == ACTION_FOLLOW);
}

/* U50: a candidate that is ahead gets half a timeout to win, and this node does not claim the term meanwhile. */
static void candidate_ahead(void)
{
	start_after_failure(5);
	vote(3, CANDIDACY | REPORT_OFFERS_WAL, END_LSN + 1);
	vote(4, CANDIDACY, END_LSN);
	vote(5, CANDIDACY, END_LSN);
	EXPECT(ask_after(TIMEOUT_MS / 2 - 1) == 0);
	facts.now_ms++;
	expect_fetch(3);
}

/* Node 3 has won term 3 with the WAL up to END_LSN + 1, and is lost.  Node 1 has more of term 2, and node 4 is a witness. */
static void start_behind_fork(void)
{
	start_after_failure(5);
	for (uint32_t id = 3; id <= 5; id++)
		vote(id, CANDIDACY, END_LSN + 1);
	submit(3, (struct control_command){.kind = CONTROL_CLAIM});
	renew(END_LSN + 2);
	submit(4, (struct control_command){.kind = CONTROL_DEPOSE, .slot = control->renewal_slot});
	facts.live = 0x03;
	publish(CONTROL_REPORT);
}

/* U50: a node does not pass a fork that another one has followed, although it may fetch up to that fork, or along the new timeline. */
static void abandoned_wal(void)
{
	start_behind_fork();
	report_at(1, REPORT_OFFERS_WAL, at(2, END_LSN + 9));
	expect_fetch(1);
	start_behind_fork();
	report_at(4, STORED_OFFER, at(3, END_LSN + 2));
	report_at(1, REPORT_OFFERS_WAL, at(2, END_LSN + 9));
	EXPECT(ask() == 0);
	report_at(1, REPORT_OFFERS_WAL, at(2, END_LSN + 1));
	expect_fetch(1);
}

/* Node 1 has resigned, or has been deposed by node 3.  The hosted node can win, and node 4 is a replica. */
static void start_after_resignation(uint32_t id, uint32_t deposer_id, uint32_t flags)
{
	establish(3, 4);
	submit(deposer_id, (struct control_command){.kind = CONTROL_DEPOSE,
												.report.flags = flags,
												.slot = deposer_id == 1 ? 0 : control->renewal_slot});
	vote(3, REPORT_VOTES, END_LSN);
	start(id);
	facts.can_store = true;
	facts.live = 0x04 | 1u << (id - 1);
	stock.replayed = stock.needed = facts.position = at(2, END_LSN);
	stock.newest_timeline = 2;
	park();
	publish(CONTROL_REPORT);
}

/* U51: candidates wait a second for the offer of a primary that restarts, and fetch from it even if it is a candidate itself, or not live yet. */
static void awaiting_restart(void)
{
	start_after_resignation(2, 1, 0);
	EXPECT(ask_after(999) != CONTROL_CLAIM && ask_after(1) == CONTROL_CLAIM);
	start_after_resignation(2, 1, 0);
	vote(1, REPORT_OFFERS_WAL, END_LSN);
	EXPECT(ask() == CONTROL_CLAIM);
	start_after_resignation(2, 1, 0);
	vote(1, CANDIDACY | REPORT_OFFERS_WAL, END_LSN + 1);
	expect_fetch(1);
	start_after_resignation(2, 1, 0);
	facts.can_store = false;
	EXPECT(ask() == CONTROL_CLAIM);
	start_after_resignation(2, 1, 0);
	control->config.members[0].leaving = true;
	EXPECT(ask() == CONTROL_CLAIM);
	start_after_resignation(2, 1, REPORT_SHUTS_DOWN);
	EXPECT(ask() == CONTROL_CLAIM);
	start_after_resignation(2, 3, 0);
	EXPECT(ask() == CONTROL_CLAIM);
}

/* U51: a primary that has restarted offers its WAL before it has replayed that, and lets other candidates go first. */
static void restarted_donor(void)
{
	establish(3, 3);
	start(1);
	facts.life = 99;
	EXPECT(ask() == CONTROL_REPORT && command.report.flags == 0);
	facts.unreplayed = at(2, END_LSN + 1);
	EXPECT(ask() == CONTROL_REPORT && command.report.flags == REPORT_OFFERS_WAL);
	EXPECT(command.report.position.lsn == END_LSN + 1);

	start_after_resignation(1, 1, 0);
	vote(4, CANDIDACY, END_LSN);
	EXPECT(ask() == CONTROL_CLAIM);
	vote(3, CANDIDACY, END_LSN);
	EXPECT(ask_after(1000 + TIMEOUT_MS / 2 - 1) != CONTROL_CLAIM && ask_after(1) == CONTROL_CLAIM);
	start_after_resignation(1, 1, 0);
	vote(3, CANDIDACY, END_LSN);
	control->is_paused = true;
	EXPECT(ask() == CONTROL_CLAIM);
	/* Node 3 has ended a fetch, and has yet to vote again. */
	start_after_resignation(1, 1, 0);
	vote(3, 0, END_LSN);
	facts.live = 0x01;
	EXPECT(ask() != CONTROL_CLAIM);
	start_after_resignation(1, 1, 0);
	vote(3, CANDIDACY, END_LSN);
	facts.can_store = false;
	EXPECT(ask() == CONTROL_CLAIM);
	start_after_resignation(1, 3, 0);
	vote(3, CANDIDACY, END_LSN);
	EXPECT(ask() == CONTROL_CLAIM);
	start_after_resignation(2, 1, 0);
	vote(1, REPORT_OFFERS_WAL, END_LSN);
	vote(3, CANDIDACY, END_LSN);
	EXPECT(ask() == CONTROL_CLAIM);
}

const struct scenario witness_scenarios[] = {SCENARIO(majority_position),
											 SCENARIO(witness_retention),
											 SCENARIO(out_of_room),
											 SCENARIO(witness_stores),
											 SCENARIO(storing_is_no_vote),
											 SCENARIO(storing_while_cloning),
											 SCENARIO(clone_behind_stored_wal),
											 SCENARIO(clone_behind_note),
											 SCENARIO(short_data),
											 SCENARIO(lost_stored_wal),
											 SCENARIO(choosing_donors),
											 SCENARIO(ending_fetches),
											 SCENARIO(candidate_ahead),
											 SCENARIO(abandoned_wal),
											 SCENARIO(awaiting_restart),
											 SCENARIO(restarted_donor),
											 {0}};
