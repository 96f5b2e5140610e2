/*
 * steward.c - the transitions of a server in physical mode, and the commands that it submits.
 */
#include "physical/rules/steward.h"

#define RENEWALS_PER_TIMEOUT 5
#define REPORTS_PER_TIMEOUT 2
/* U5: how long a candidate waits for the votes of live nodes, because one that is ahead of it would have to clone. */
#define VOTE_GRACE_MS 300
/* How long a vacant term is left to the node that was asked to take it. */
#define SUCCESSOR_GRACE_MS 1000
/* U51: how long a candidate waits for the last WAL of a primary that has resigned in order to restart. */
#define RESTART_GRACE_MS 1000
/* Before it resigns or restarts, a primary gives its last commits and replies this long. */
#define LINGER_MS 300
/* See has_had_its_chance(). */
#define PROMOTION_TIMEOUTS 60
#define ADMISSION_TIMEOUTS 2
/* See is_source_fit(). */
#define SOURCE_TIMEOUTS 2
#define CLONE_PAUSE_MIN_MS 500
#define CLONE_PAUSE_MAX_MS 30000
#define RELIEF_PAUSE_MS 10000
/* A request whose caller has vanished must not take effect at a surprising time. */
#define TRANSFER_MAX_MS (10 * 60 * 1000)

/* The arguments of every condition. */
struct turn
{
	struct steward *steward;
	const struct steward_facts *facts;
	const struct control *control;
	int place; /* this node's, or -1 */
};

static bool has_lasted(const struct turn *t, uint64_t since_ms, uint64_t duration_ms)
{
	return t->facts->now_ms >= since_ms + duration_ms;
}

/* The places of the other live members that have any of these flags in their reports. */
static uint32_t others_with(const struct turn *t, enum report_flag flag)
{
	uint32_t places = 0;

	for (int i = 0; i < (int) t->control->config.n_members; i++)
		if (i != t->place && control_has_flag(t->control, i, flag))
			places |= 1u << i;
	return places & t->facts->live;
}

static bool others_have_majority(const struct turn *t, enum report_flag flag)
{
	return voters_have_majority(t->control->next_voters, others_with(t, flag));
}

/* ---------------------------------------------------------------- the stock */

/* U20: a former standby of the seed has its system ID, but may lack its last commits, and must not win the second election. */
bool steward_is_foreign(const struct wal_stock *stock, const struct control *control)
{
	return stock->is_replaceable || (control->system_id != 0 && stock->system_id != control->system_id);
}

/* U7: recovery aims at the newest history file, and may then stop short of the end of the WAL. */
static bool has_unused_timeline(const struct wal_stock *stock, const struct control *control)
{
	return !steward_is_foreign(stock, control) && stock->newest_timeline > stock->needed.timeline;
}

static struct wal_position end_of_data(const struct wal_stock *stock, const struct control *control)
{
	return steward_is_foreign(stock, control) ? (struct wal_position){0} : stock->replayed;
}

static struct wal_position floor_of(const struct steward_facts *facts)
{
	int place = control_place(facts->control, facts->node_id);

	return place >= 0 ? facts->control->nodes[place].floor : (struct wal_position){0};
}

/* The highest position that the node is known to have had. */
static struct wal_position highest_known(const struct wal_stock *stock, const struct steward_facts *facts)
{
	return position_max(floor_of(facts), stock->acknowledged);
}

/* Whether the node is known to have had more WAL than it has replayed, and no discard or clone accounts for that. */
static bool had_more_wal(const struct wal_stock *stock, const struct steward_facts *facts)
{
	struct wal_position had = highest_known(stock, facts);

	return position_is_before(end_of_data(stock, facts->control), had) &&
		   !position_equals(had, stock->excused);
}

/* U16: WAL that has been given up on purpose is covered by the floor. */
bool steward_has_lost_wal(const struct steward *steward, const struct steward_facts *facts)
{
	const struct wal_stock *stock = &steward->stock;
	struct wal_position had = highest_known(stock, facts);

	return !has_unused_timeline(stock, facts->control) &&
		   position_is_before(position_max(end_of_data(stock, facts->control), facts->stored), had) &&
		   !(position_equals(had, stock->excused) && position_equals(had, floor_of(facts)));
}

/* The clone has all that the node had when it was last FENCED, but it may lack what the node has stored or noted since. */
struct wal_position steward_excuse(const struct steward *steward, const struct steward_facts *facts)
{
	struct wal_position had = position_max(facts->stored, facts->stock->acknowledged);

	return position_is_before(steward->stock.acknowledged, had) ? had : facts->stock->excused;
}

/* ---------------------------------------------------------------- conditions of a standby */

static bool always(const struct turn *t)
{
	return true;
}

static bool is_promoted(const struct turn *t)
{
	return !t->facts->is_in_recovery;
}

static bool sees_own_report(const struct turn *t)
{
	return control_has_report_of(t->control, t->place, t->facts->life);
}

static bool is_parked(const struct turn *t)
{
	return t->facts->stock != NULL;
}

static bool has_term_changed(const struct turn *t)
{
	return t->control->term != t->steward->term;
}

/* U23: a primary that has resigned still sends its shutdown checkpoint.  Without that, it would diverge, and so would outside standbys. */
static bool awaits_shutdown(const struct turn *t)
{
	return t->control->former_shuts_down && t->control->primary_id == 0 &&
		   !has_lasted(t, t->steward->term_ms, t->facts->timeout_ms);
}

static bool should_leave_term(const struct turn *t)
{
	return has_term_changed(t) && !(t->facts->is_streaming && awaits_shutdown(t));
}

static bool is_incomplete(const struct turn *t)
{
	return t->facts->is_incomplete;
}

static bool has_other_primary(const struct turn *t)
{
	return t->place >= 0 && t->control->primary_id != 0 && t->control->primary_id != t->facts->node_id;
}

/*
 * A node can follow the primary to its own timeline as it is, unless that would hide a loss of WAL (U17).  One whose WAL is too old can clone
 * as it is, and a restart would only make it fetch the history file and hear the verdict again.
 */
static bool must_forget(const struct turn *t)
{
	const struct wal_stock *stock = &t->steward->stock;

	return has_unused_timeline(stock, t->control) && t->facts->verdict != VERDICT_TOO_OLD &&
		   !(has_other_primary(t) && stock->newest_timeline == t->control->term &&
			 t->facts->verdict == VERDICT_NONE && !had_more_wal(stock, t->facts));
}

/* U6: an earlier life may already have written on this timeline. */
static bool is_elected(const struct turn *t)
{
	return t->control->primary_id == t->facts->node_id && t->control->primary_life == t->facts->life;
}

/* U15: a node that cannot follow the primary as it is has only this way back.  Data that ends too early may be ahead of its WAL (U17). */
static bool needs_clone(const struct turn *t)
{
	return steward_is_foreign(&t->steward->stock, t->control) || had_more_wal(&t->steward->stock, t->facts) ||
		   t->facts->verdict != VERDICT_NONE || t->facts->is_incomplete;
}

static bool has_stored_more(const struct turn *t)
{
	return position_is_before(end_of_data(&t->steward->stock, t->control), t->facts->stored);
}

/* U16: the node's votes must go on covering the WAL that it is about to give up. */
static bool is_position_published(const struct turn *t)
{
	const struct wal_stock *stock = &t->steward->stock;

	return steward_is_foreign(stock, t->control) || has_stored_more(t) ||
		   position_equals(t->control->nodes[t->place].report.position, stock->replayed);
}

static bool is_primary_incomplete(const struct turn *t)
{
	return (others_with(t, REPORT_IS_INCOMPLETE) & control_bit_of(t->control, t->control->primary_id)) != 0;
}

/*
 * U47: the primary can compare its data only with that of a standby, so a node keeps its own until the term is established.  But that may
 * need this very node.
 */
static bool is_source_fit(const struct turn *t)
{
	return !is_primary_incomplete(t) &&
		   (t->control->is_established || steward_is_foreign(&t->steward->stock, t->control) ||
			has_lasted(t, t->steward->term_ms, SOURCE_TIMEOUTS * (uint64_t) t->facts->timeout_ms));
}

static bool may_give_up_data(const struct turn *t)
{
	const struct wal_stock *stock = &t->steward->stock;

	return has_other_primary(t) && needs_clone(t) && is_position_published(t) &&
		   (stock->is_replaceable || !steward_is_foreign(stock, t->control));
}

static bool wants_clone(const struct turn *t)
{
	return may_give_up_data(t) && is_source_fit(t) && !t->facts->is_witness;
}

/* A node that clones would store the same WAL a second time, so it does that only if commits would otherwise have to wait for its clone. */
static bool is_needed_for_commits(const struct turn *t)
{
	return (t->control->next_voters.places >> t->place & 1) != 0 &&
		   !others_have_majority(t, REPORT_IS_READY | REPORT_RENEWS);
}

/* U48: new stored WAL has to begin where a majority has all that precedes it. */
static bool should_store(const struct turn *t)
{
	return t->facts->can_store && is_parked(t) && may_give_up_data(t) &&
		   (t->facts->is_witness || (is_needed_for_commits(t) && !is_primary_incomplete(t))) &&
		   (t->facts->stored.lsn != 0 || control_majority_lsn(t->control, false) != 0);
}

static bool should_clone(const struct turn *t)
{
	return wants_clone(t) && t->facts->now_ms >= t->steward->clone_due_ms;
}

static bool should_follow(const struct turn *t)
{
	return has_other_primary(t) && !needs_clone(t);
}

/* A new primary may need a while to end its recovery. */
static bool is_cut_off(const struct turn *t)
{
	return has_lasted(t, t->steward->waiting_ms,
					  (uint64_t) t->control->renewal.timeout_ms * (t->control->is_established ? 1 : 3));
}

/* TCP would notice a lost connection much later. */
static bool should_reconnect(const struct turn *t)
{
	return is_cut_off(t) && has_lasted(t, t->steward->entered_ms, t->control->renewal.timeout_ms);
}

static bool is_clone_done(const struct turn *t)
{
	return t->facts->clone == JOB_DONE;
}

/* U52: the stored WAL must have stopped growing. */
static bool may_install(const struct turn *t)
{
	return is_clone_done(t) && is_parked(t);
}

/* U40: whether a majority without this node is in the current term, and has all the WAL that this node has ever acknowledged. */
static bool others_have_own_wal(const struct turn *t)
{
	const struct control *control = t->control;
	struct wal_position had = highest_known(&t->steward->stock, t->facts);
	uint32_t places = others_with(t, REPORT_IS_READY | REPORT_RENEWS);

	for (int i = 0; i < (int) control->config.n_members; i++)
		if (position_is_before(control->nodes[i].report.position, had))
			places &= ~(1u << i);
	return !control_voters_are_changing(control) && voters_have_majority(control->voters, places);
}

/* Another system's data is cloned over only on the operator's order, and the cluster has no use for it. */
static bool should_discard(const struct turn *t)
{
	return wants_clone(t) && t->facts->clone == JOB_FAILED && t->facts->needs_room &&
		   (t->steward->stock.system_id != t->control->system_id || others_have_own_wal(t));
}

static bool is_clone_futile(const struct turn *t)
{
	return t->facts->clone == JOB_FAILED || has_term_changed(t);
}

/* ---------------------------------------------------------------- fetching (U50) */

static bool is_data_usable(const struct turn *t)
{
	const struct wal_stock *stock = &t->steward->stock;

	return !steward_is_foreign(stock, t->control) && !had_more_wal(stock, t->facts) && stock->is_consistent &&
		   t->facts->has_log && !t->facts->is_incomplete;
}

/*
 * Whether the position is beyond the last fork, and another node than the former primary has followed that.  If that node has no data, its
 * WAL can be replayed only by one that has not passed the fork.
 */
static bool is_abandoned(const struct control *control, struct wal_position position)
{
	if (position.lsn <= control->fork.lsn)
		return false;
	for (uint32_t i = 0; i < control->config.n_members; i++)
		if (control->nodes[i].floor.timeline > position.timeline &&
			control->config.members[i].node_id != control->former_id)
			return true;
	return false;
}

/* U51: the place of a former primary that is restarting, for as long as it is waited for. */
static uint32_t restarting_former(const struct turn *t)
{
	return t->control->former_restarts && !has_lasted(t, t->steward->term_ms, RESTART_GRACE_MS)
			   ? control_bit_of(t->control, t->control->former_id)
			   : 0;
}

/* Returns the place of the live member that offers the most WAL beyond this node's data, or -1.  It can be this node itself. */
static int find_donor(const struct turn *t, uint32_t places)
{
	/* A node's first report can arrive before it counts as live. */
	uint32_t live = t->facts->live | restarting_former(t);
	struct wal_position best = t->steward->stock.replayed;
	int donor = -1;

	for (int i = 0; i < (int) t->control->config.n_members; i++)
	{
		const struct control_report *report = &t->control->nodes[i].report;

		if (((places & live) >> i & 1) == 0 || (report->flags & REPORT_OFFERS_WAL) == 0 ||
			!position_is_before(best, report->position) || is_abandoned(t->control, report->position))
			continue;
		best = report->position;
		donor = i;
	}
	return donor;
}

static bool has_withdrawn(const struct turn *t)
{
	return control_has_flag(t->control, t->place, REPORT_FETCHES);
}

static bool is_election_over(const struct turn *t)
{
	return t->place < 0 || t->control->primary_id != 0 || has_term_changed(t);
}

static bool has_donor(const struct turn *t)
{
	uint32_t voters = t->control->voters.places | t->control->next_voters.places;

	/* U30: a replica must have no WAL that the election can abandon. */
	return t->facts->can_store && (voters >> t->place & 1) != 0 && find_donor(t, ~t->steward->tried) >= 0;
}

/* A candidate that is ahead needs this node's vote, and will win at once unless it is unfit or the former primary. */
static bool should_fetch(const struct turn *t)
{
	uint32_t rivals =
		others_with(t, REPORT_IS_CANDIDATE) & ~control_bit_of(t->control, t->control->former_id);

	return !is_election_over(t) && !has_withdrawn(t) && is_data_usable(t) && has_donor(t) &&
		   (find_donor(t, rivals) < 0 || has_lasted(t, t->steward->term_ms, t->facts->timeout_ms / 2));
}

static bool is_fetch_over(const struct turn *t)
{
	uint32_t patience_ms = t->facts->timeout_ms / 2;

	return is_parked(t) || is_election_over(t) ||
		   (has_lasted(t, t->steward->entered_ms, patience_ms) &&
			has_lasted(t, t->facts->received_ms, patience_ms));
}

/* ---------------------------------------------------------------- conditions of a primary */

static bool has_no_senders(const struct turn *t)
{
	return t->facts->senders == 0;
}

static bool has_other_voters(const struct turn *t)
{
	return t->control->generation != t->steward->generation;
}

/* A promotion can take long, and any other winner would have to do the same work.  The standbys then need time to log in. */
static bool has_had_its_chance(const struct turn *t)
{
	uint64_t timeouts = t->facts->is_in_recovery ? PROMOTION_TIMEOUTS : ADMISSION_TIMEOUTS;

	return has_lasted(t, t->steward->promotion_ms, timeouts * t->facts->timeout_ms);
}

/* U35: if the standbys cannot log in at each other either, every further term would end like this one. */
static bool could_others_stream(const struct turn *t)
{
	uint32_t eligible =
		t->control->next_voters.places & ~t->facts->inaccessible & ~control_witnesses(t->control);

	return others_have_majority(t, REPORT_IS_CUT_OFF) && (others_with(t, REPORT_IS_CUT_OFF) & eligible) != 0;
}

/* Resigning costs a restart, so it is only worth it if the others can go on without this node. */
static bool should_resign(const struct turn *t)
{
	if (t->facts->is_stopping)
		return true;
	return control_may_depose(t->control) &&
		   ((could_others_stream(t) && has_had_its_chance(t)) ||
			(t->facts->is_unfit && others_have_majority(t, REPORT_IS_READY)));
}

static bool is_transfer_requested(const struct turn *t)
{
	return t->control->transfer.successor != 0;
}

static bool is_transfer_withdrawn(const struct turn *t)
{
	return !is_transfer_requested(t) || t->control->transfer_slot != t->steward->transfer_slot;
}

/* Long transactions cannot keep a node in the cluster. */
static bool is_drained(const struct turn *t)
{
	return t->facts->drain == JOB_DONE ||
		   (t->facts->drain == JOB_FAILED && t->control->transfer.cause == CAUSE_LEAVING);
}

static bool is_unplanned(const struct turn *t)
{
	return t->steward->transfer_slot == 0;
}

static bool have_sessions_left(const struct turn *t)
{
	return !t->facts->has_sessions || has_lasted(t, t->steward->entered_ms, LINGER_MS);
}

/* ---------------------------------------------------------------- the transitions */

#define IN(state) (1u << STEWARD_##state)
#define IN_FETCH (IN(WITHDRAWING) | IN(FETCHING))
#define WITHOUT_DATA (IN(STORING) | IN(CLONING))
#define STANDBY (IN(STARTING) | IN(FENCING) | IN(FENCED) | IN_FETCH | IN(FOLLOWING) | WITHOUT_DATA)
#define IN_OFFICE (IN(RECOUNTING) | IN(SERVING) | IN(DRAINING) | IN(RELEASING))

static const struct transition
{
	uint32_t from; /* a set of states */
	bool (*condition)(const struct turn *t);
	enum steward_state to;
	enum steward_action action;
} transitions[] = {
	/* The first row that applies is taken. */
	{STANDBY, is_promoted, STEWARD_RESTARTING, ACTION_DISOWN},
	{IN(STARTING), sees_own_report, STEWARD_FENCING, ACTION_FENCE},
	{IN(FENCING), is_parked, STEWARD_FENCED, ACTION_NONE},
	{IN(FENCING), always, STEWARD_FENCING, ACTION_FENCE},
	{IN(FENCED), must_forget, STEWARD_RESTARTING, ACTION_FORGET},
	{IN(FENCED), is_elected, STEWARD_PROMOTING, ACTION_PROMOTE},
	{IN(FENCED), should_fetch, STEWARD_WITHDRAWING, ACTION_NONE},
	{IN(FENCED), should_discard, STEWARD_RESTARTING, ACTION_DISCARD},
	{IN(FENCED), should_store, STEWARD_STORING, ACTION_STORE},
	{IN(FENCED), should_follow, STEWARD_FOLLOWING, ACTION_FOLLOW},
	{IN(WITHDRAWING), is_election_over, STEWARD_FENCED, ACTION_NONE},
	{IN(WITHDRAWING), has_withdrawn, STEWARD_FETCHING, ACTION_FETCH},
	{IN(FETCHING), is_fetch_over, STEWARD_FENCING, ACTION_FENCE},
	{IN(FOLLOWING) | IN(STORING), should_leave_term, STEWARD_FENCING, ACTION_FENCE},
	{IN(FOLLOWING), is_incomplete, STEWARD_FENCING, ACTION_FENCE},
	{IN(FENCED) | IN(STORING), should_clone, STEWARD_CLONING, ACTION_CLONE},
	{IN(FOLLOWING) | IN(STORING), is_parked, STEWARD_FENCING, ACTION_FENCE},
	{IN(FOLLOWING) | IN(STORING), should_reconnect, STEWARD_FENCING, ACTION_FENCE},
	{IN(CLONING), is_primary_incomplete, STEWARD_FENCING, ACTION_STOP_CLONE},
	{IN(CLONING), may_install, STEWARD_RESTARTING, ACTION_INSTALL},
	{IN(CLONING), is_clone_done, STEWARD_CLONING, ACTION_FENCE},
	{IN(CLONING), is_clone_futile, STEWARD_FENCING, ACTION_STOP_CLONE},
	{IN(CLONING), should_store, STEWARD_CLONING, ACTION_STORE},

	{IN(PROMOTING), has_term_changed, STEWARD_RESTARTING, ACTION_RESTART},
	{IN(PROMOTING), is_promoted, STEWARD_RECOUNTING, ACTION_RECOUNT},
	{IN_OFFICE | IN(RESIGNED), has_term_changed, STEWARD_DEPOSED, ACTION_END_TERM},
	{IN_OFFICE | IN(PROMOTING), should_resign, STEWARD_RESIGNED, ACTION_END_TERM},
	{IN(RECOUNTING), has_no_senders, STEWARD_SERVING, ACTION_COUNT},
	{IN(RECOUNTING), always, STEWARD_RECOUNTING, ACTION_RECOUNT},
	{IN(SERVING) | IN(DRAINING), has_other_voters, STEWARD_RECOUNTING, ACTION_RECOUNT},
	{IN(SERVING), is_transfer_requested, STEWARD_DRAINING, ACTION_BEGIN_DRAIN},
	{IN(DRAINING), is_transfer_withdrawn, STEWARD_SERVING, ACTION_END_DRAIN},
	{IN(DRAINING), is_drained, STEWARD_RELEASING, ACTION_ISOLATE},
	{IN(DRAINING), always, STEWARD_DRAINING, ACTION_DRAIN},
	{IN(RELEASING), is_transfer_withdrawn, STEWARD_RECOUNTING, ACTION_RECOUNT},
	{IN(DEPOSED), is_unplanned, STEWARD_RESTARTING, ACTION_RESTART},
	{IN(DEPOSED), have_sessions_left, STEWARD_RESTARTING, ACTION_HAND_OVER},
};

static bool is_in(const struct steward *steward, uint32_t states)
{
	return (states >> steward->state & 1) != 0;
}

static void enter(const struct turn *t, enum steward_state state)
{
	struct steward *steward = t->steward;
	const struct steward_facts *facts = t->facts;

	if (state == STEWARD_FENCED && steward->state == STEWARD_FENCING)
	{
		/* U50: the donor may have more by now, and the WAL of another one may have come within reach. */
		if (position_is_before(steward->stock.replayed, facts->stock->replayed))
			steward->tried = 0;
		steward->stock = *facts->stock;
	}
	else if (state == STEWARD_FOLLOWING || state == STEWARD_STORING)
		steward->followed_term = steward->term;
	else if (state == STEWARD_WITHDRAWING)
	{
		int donor = find_donor(t, ~steward->tried);

		steward->donor_id = t->control->config.members[donor].node_id;
		steward->offered = t->control->nodes[donor].report.position;
		steward->is_offer_stored = (t->control->nodes[donor].report.flags & REPORT_STORES_WAL) != 0;
		steward->tried |= 1u << donor;
	}
	else if (state == STEWARD_PROMOTING)
	{
		/* U3: nothing may have moved behind the fence since the node reported. */
		CONTROL_ASSERT(position_equals(facts->position, t->control->fork));
		CONTROL_ASSERT(steward->stock.is_consistent && steward->stock.newest_timeline < steward->term);
	}
	else if (state == STEWARD_SERVING && steward->state == STEWARD_RECOUNTING)
	{
		/* U10, U11: this covers the timeline's first record, and all that earlier voters have acknowledged. */
		steward->generation = t->control->generation;
		steward->barrier_lsn = facts->flushed_lsn;
	}
	if (steward->state == STEWARD_CLONING && facts->clone == JOB_FAILED)
	{
		steward->clone_pause_ms = 2 * steward->clone_pause_ms + CLONE_PAUSE_MIN_MS;
		if (steward->clone_pause_ms > CLONE_PAUSE_MAX_MS)
			steward->clone_pause_ms = CLONE_PAUSE_MAX_MS;
		steward->clone_due_ms = facts->now_ms + steward->clone_pause_ms;
	}
	if (state == STEWARD_PROMOTING || steward->state == STEWARD_PROMOTING)
		steward->promotion_ms = facts->now_ms;
	if (state == STEWARD_DRAINING)
		steward->transfer_slot = t->control->transfer_slot;
	else if (state != STEWARD_RELEASING && !(state == STEWARD_DEPOSED && steward->state == STEWARD_RELEASING))
		steward->transfer_slot = 0;
	steward->final_lsn = 0;
	steward->state = state;
	steward->entered_ms = facts->now_ms;
}

/* ---------------------------------------------------------------- keeping track */

static void watch_control(const struct turn *t, struct term_lease *lease)
{
	struct steward *steward = t->steward;
	const struct control *control = t->control;
	uint64_t now_ms = t->facts->now_ms;
	int primary = control_place(control, control->primary_id);

	CONTROL_ASSERT(control->term >= steward->seen_term);
	if (control->term != steward->seen_term)
	{
		steward->seen_term = control->term;
		steward->term_ms = now_ms;
		steward->clone_due_ms = steward->clone_pause_ms = 0;
		steward->tried = 0;
	}
	/* U50: a donor that has failed is asked again only after the node has voted for a while. */
	if (is_in(steward, IN_FETCH | IN(FENCING)))
		steward->fetched_ms = now_ms;
	else if (has_lasted(t, steward->fetched_ms, t->facts->timeout_ms))
		steward->tried = 0;
	if (!t->facts->has_quorum)
		steward->no_quorum_ms = now_ms;
	/* M2: the primary may have extended its lease by pulses that this node, not yet a member, did not have to echo. */
	if (is_in(steward, IN(STARTING)))
		steward->renewal_ms = now_ms;
	if (control->renewal_slot == steward->seen_renewal)
		return;
	steward->seen_renewal = control->renewal_slot;
	steward->renewal_ms = lease->progress_ms = now_ms;
	if (primary < 0)
		return;
	steward->primary_positions[1] = steward->primary_positions[0];
	steward->primary_positions[0] = control->nodes[primary].report.position;
}

/*
 * U13: to depose this node, another one has to name the latest renewal, and to wait for the timeout after seeing it.  So a renewal may even
 * revive a lease that has lapsed.
 */
static void maintain_lease(const struct turn *t, struct term_lease *lease)
{
	const struct control_renewal *renewal = &t->control->renewal;
	uint64_t until_ms = renewal->sent_ms + term_lease_ms(renewal->timeout_ms);

	if (!is_in(t->steward, IN_OFFICE & ~IN(RELEASING)) || has_term_changed(t) || !t->control->is_established)
		term_lease_end(lease);
	else if (renewal->sent_ms >= t->steward->shortened_ms && until_ms > lease->until_ms)
	{
		lease->term = t->control->term;
		lease->timeout_ms = renewal->timeout_ms;
		lease->until_ms = until_ms;
	}
}

static void watch_stream(const struct turn *t)
{
	struct steward *steward = t->steward;
	const struct steward_facts *facts = t->facts;

	if (steward->followed_term != t->control->term || facts->verdict != VERDICT_NONE ||
		(is_in(steward, IN(FENCED) | WITHOUT_DATA) && needs_clone(t) && !facts->is_witness) ||
		(t->control->is_established && !position_is_before(facts->received, steward->primary_positions[0])))
		steward->waiting_ms = facts->now_ms;
	else if (facts->received_ms > steward->waiting_ms)
		steward->waiting_ms = facts->received_ms;
}

static bool has_quorum_at(const struct turn *t, uint64_t lsn)
{
	return is_in(t->steward, IN(SERVING) | IN(DRAINING)) && t->facts->quorum_lsn >= t->steward->barrier_lsn &&
		   t->facts->quorum_lsn >= lsn;
}

static void watch_quorum(const struct turn *t)
{
	struct steward *steward = t->steward;
	const struct steward_facts *facts = t->facts;

	if (has_quorum_at(t, steward->sampled_lsn))
	{
		steward->durable_slot = steward->sampled_slot;
		steward->sampled_slot = facts->applied_slot;
		steward->sampled_lsn = facts->flushed_lsn;
	}
	/* No other standby can be ahead of this position, so the successor wins the election once it has reached it. */
	if (is_in(steward, IN(RELEASING)) && steward->final_lsn == 0 &&
		(facts->senders & ~control_bit_of(t->control, t->control->transfer.successor)) == 0)
		steward->final_lsn = facts->flushed_lsn;
}

enum steward_action steward_step(struct steward *steward, struct term_lease *lease,
								 const struct steward_facts *facts)
{
	const struct turn t = {steward, facts, facts->control, control_place(facts->control, facts->node_id)};
	enum steward_action action = ACTION_NONE;

	watch_control(&t, lease);
	watch_stream(&t);
	watch_quorum(&t);
	/* U3: a parked receiver stays parked until this code lets it go, so the fence holds for any later term too. */
	if (is_in(steward, IN(FENCING) | IN(FENCED)))
		steward->term = facts->control->term;
	/* The operator may have given the order meanwhile. */
	if (is_in(steward, IN(FENCED)) && facts->stock != NULL)
		steward->stock = *facts->stock;
	for (size_t i = 0; i < sizeof(transitions) / sizeof(transitions[0]); i++)
	{
		if (!is_in(steward, transitions[i].from) || !transitions[i].condition(&t))
			continue;
		if (transitions[i].to != steward->state)
			enter(&t, transitions[i].to);
		action = transitions[i].action;
		break;
	}
	maintain_lease(&t, lease);
	CONTROL_ASSERT(lease->term == 0 || (is_elected(&t) && lease->term == steward->term));
	CONTROL_ASSERT(!is_in(steward, IN_OFFICE) || !facts->is_in_recovery);
	return action;
}

bool steward_is_dispensable(const struct control *control, uint32_t live, uint32_t node_id)
{
	return voters_have_majority(control->next_voters, live & ~control_bit_of(control, node_id));
}

bool steward_has_joined_term(const struct steward *steward, const struct steward_facts *facts)
{
	const struct control *control = facts->control;

	if (!control->is_established || steward->term != control->term)
		return false;
	/* The position alone would also be that of a node whose WAL goes beyond the primary's. */
	return is_in(steward, IN_OFFICE) || (is_in(steward, IN(FOLLOWING)) && facts->is_streaming &&
										 facts->position.timeline == control->term);
}

/* ---------------------------------------------------------------- commands */

static void offer(struct control_report *report, uint64_t system_id, struct wal_position end)
{
	report->flags |= REPORT_OFFERS_WAL;
	report->system_id = system_id;
	report->position = end;
}

static void describe_fenced(const struct turn *t, struct control_command *command)
{
	const struct wal_stock *stock = &t->steward->stock;
	struct control_report *report = &command->report;

	report->flags |= stock->is_replaceable ? REPORT_IS_REPLACEABLE : 0;
	if (has_stored_more(t))
	{
		offer(report, t->control->system_id, t->facts->stored);
		report->flags |= REPORT_STORES_WAL;
	}
	else if (!steward_is_foreign(stock, t->control))
		offer(report, stock->system_id, stock->replayed);
	/* A verdict means that the term has its primary, so a vote only tells the others that this node is not about to stream. */
	if (has_unused_timeline(stock, t->control) && t->facts->verdict != VERDICT_TOO_OLD)
		return;
	/* U17: a node that has lost WAL cannot know how much it has acknowledged. */
	if (steward_has_lost_wal(t->steward, t->facts))
	{
		report->flags |= REPORT_IS_DAMAGED;
		return;
	}
	/* U3: a node that stores WAL may still be acknowledging it to the former primary. */
	if (!has_term_changed(t))
		report->flags |= REPORT_VOTES;
	if (is_in(t->steward, IN(FENCED)) && is_data_usable(t) && !has_stored_more(t))
		report->flags |= REPORT_IS_CANDIDATE;
}

/* U10: what steward_has_joined_term() is to a standby, but a witness has nothing to show. */
static bool witnesses_term(const struct turn *t)
{
	return t->facts->is_witness && t->control->is_established && t->facts->is_streaming &&
		   t->facts->stored.timeline == t->control->term;
}

static void describe(const struct turn *t, struct control_command *command)
{
	const struct steward *steward = t->steward;
	const struct steward_facts *facts = t->facts;
	struct control_report *report = &command->report;

	report->flags = facts->flags | (facts->is_incomplete ? REPORT_IS_INCOMPLETE : 0) |
					(facts->is_witness ? REPORT_IS_WITNESS : 0) |
					(is_in(steward, IN_FETCH) ? REPORT_FETCHES : 0);
	if (is_in(steward, IN(FENCED) | WITHOUT_DATA))
		describe_fenced(t, command);
	else if (is_in(steward, IN_FETCH | IN(FOLLOWING) | IN(PROMOTING) | IN_OFFICE))
	{
		report->system_id = steward->stock.system_id;
		report->position = facts->position;
	}
	else if (facts->unreplayed.lsn != 0)
		offer(report, t->control->system_id, facts->unreplayed);
	if ((steward_has_joined_term(steward, facts) || witnesses_term(t)) && is_in(steward, STANDBY) &&
		!facts->is_unfit && !position_is_before(report->position, steward->primary_positions[1]))
		report->flags |= REPORT_IS_READY;
	if (is_in(steward, STANDBY) && has_other_primary(t) && is_cut_off(t))
		report->flags |= REPORT_IS_CUT_OFF;
	if (!is_in(steward, IN(PROMOTING) | IN_OFFICE))
		return;
	report->flags |= REPORT_RENEWS;
	command->renewal.generation = has_quorum_at(t, 0) ? steward->generation : 0;
	command->renewal.durable_slot = steward->durable_slot;
	command->renewal.archived_lsn = facts->archived_lsn;
}

/* Whether the others, or this node itself, may be waiting for the report. */
static bool is_report_urgent(const struct turn *t, const struct control_command *command)
{
	const struct control *control = t->control;
	const struct control_node *node = &control->nodes[t->place];
	uint32_t changes = (command->report.flags ^ node->report.flags) & ~(uint32_t) REPORT_HAS_JOINED;

	if (!sees_own_report(t) || (changes & (REPORT_IS_INCOMPLETE | REPORT_IS_OUT_OF_ROOM)) != 0)
		return true;
	if ((command->report.flags & REPORT_RENEWS) != 0)
		return command->renewal.generation == control->generation &&
			   (!control->is_established || control_voters_are_changing(control));
	if (control->primary_id == 0)
		return changes != 0 || node->report.term != control->term ||
			   !position_equals(node->report.position, command->report.position);
	return (changes & (REPORT_IS_READY | REPORT_IS_CUT_OFF)) != 0 ||
		   (is_in(t->steward, IN(FENCED)) && !is_position_published(t));
}

static bool should_depose(const struct turn *t, const struct term_lease *lease)
{
	const struct steward *steward = t->steward;
	uint64_t timeout_ms = t->control->renewal.timeout_ms;

	/* Without a quorum, the primary could not have renewed either, and it should get its turn first. */
	return is_in(steward, STANDBY & ~IN(STARTING)) && has_other_primary(t) &&
		   control_may_depose(t->control) && has_lasted(t, steward->renewal_ms, timeout_ms) &&
		   has_lasted(t, lease->heard_ms, timeout_ms) && has_lasted(t, steward->no_quorum_ms, timeout_ms / 2);
}

static bool should_step_down(const struct turn *t)
{
	if (t->control->primary_id != t->facts->node_id)
		return false;
	if (is_in(t->steward, IN(RESIGNED)))
		return !t->facts->has_commits || has_lasted(t, t->steward->entered_ms, LINGER_MS);
	/* U2: the server has restarted, and has lost its waiting commits. */
	return is_in(t->steward, STANDBY & ~IN(STARTING)) && !is_elected(t);
}

/* Whether a live voter might still turn out to be a better primary. */
static bool awaits_rival(const struct turn *t)
{
	const struct control *control = t->control;
	uint32_t rivals = (control->voters.places | control->next_voters.places) & t->facts->live &
					  ~control_bit_of(control, control->former_id);

	for (int i = 0; i < (int) control->config.n_members; i++)
		if ((rivals >> i & 1) != 0 &&
			(control->nodes[i].voted_term != control->term ||
			 position_is_before(control->nodes[t->place].floor, control->nodes[i].floor)))
			return true;
	return false;
}

/*
 * The successor votes only after it has received the shutdown checkpoint.  With five voters, the others could win without it, so they wait
 * for its claim too.  If they waited only for its vote, a slow shutdown would leave it no head start.
 */
static bool awaits_successor(const struct turn *t)
{
	int place = control_place(t->control, t->control->transfer.successor);

	return t->control->former_shuts_down && place >= 0 && (t->facts->live >> place & 1) != 0 &&
		   (t->control->nodes[place].voted_term != t->control->term || control_can_win(t->control, place));
}

/* U51: its next life offers the WAL that no standby has received, without which it would have to clone. */
static bool awaits_former(const struct turn *t)
{
	uint32_t former = restarting_former(t);

	return t->facts->can_store && former != 0 &&
		   (t->control->nodes[__builtin_ctz(former)].report.flags & REPORT_OFFERS_WAL) == 0;
}

/* U51: the others wait for this node's WAL and not for its claim, because the fault that made it restart may still be there. */
static bool yields_as_former(const struct turn *t)
{
	const struct control *control = t->control;

	if (!t->facts->can_store || !control->former_restarts || control->former_id != t->facts->node_id ||
		control->is_paused)
		return false;
	/* Just after a restart, a report shows better who is live.  A node reports nothing of its data between a fetch and its next vote. */
	for (int i = 0; i < (int) control->config.n_members; i++)
		if (i != t->place && (control->voters.places >> i & 1) != 0 &&
			control->nodes[i].report.term == control->term &&
			(control_has_flag(control, i, REPORT_IS_CANDIDATE) ||
			 !control_has_flag(control, i, REPORT_VOTES | REPORT_IS_DAMAGED | REPORT_IS_WITNESS)))
			return true;
	return false;
}

static bool should_claim(const struct turn *t)
{
	uint32_t successor = t->control->transfer.successor;
	uint64_t delay_ms = t->facts->is_unfit ? t->facts->timeout_ms : 0;

	if (!is_in(t->steward, IN(FENCED)) || !sees_own_report(t) || t->facts->is_stopping ||
		!control_can_win(t->control, t->place) || awaits_former(t) || has_donor(t))
		return false;
	/* U35: even a node that is unfit makes a better primary than one that the others cannot follow. */
	if ((t->facts->inaccessible >> t->place & 1) != 0)
		delay_ms += 2 * (uint64_t) t->facts->timeout_ms;
	if (yields_as_former(t))
		delay_ms += RESTART_GRACE_MS + t->facts->timeout_ms / 2;
	/* U46: a node whose data has been compared goes first. */
	if (t->facts->is_unchecked && successor != t->facts->node_id)
		delay_ms += VOTE_GRACE_MS;
	/* A successor that has only just started may not seem live from here, although it has caught up with the primary. */
	if (successor != 0 && successor != t->facts->node_id)
		delay_ms += SUCCESSOR_GRACE_MS + (awaits_successor(t) ? t->facts->timeout_ms : 0);
	else if (awaits_rival(t))
		delay_ms += VOTE_GRACE_MS;
	/* U37: a node whose replay has kept the election waiting is likely to be a slow primary too, so the others go first. */
	if (t->steward->entered_ms > t->steward->term_ms + t->facts->timeout_ms &&
		!has_lasted(t, t->steward->entered_ms, VOTE_GRACE_MS))
		return false;
	return has_lasted(t, t->steward->term_ms, delay_ms);
}

/* The primary can take a moment to notice that a successor which has just restarted is live. */
static bool should_give_up_transfer(const struct turn *t)
{
	const struct steward *steward = t->steward;
	bool is_live = (control_bit_of(t->control, t->control->transfer.successor) & t->facts->live) != 0;

	if (is_in(steward, IN(RELEASING)))
		return has_lasted(t, steward->entered_ms, t->facts->timeout_ms);
	return is_in(steward, IN(DRAINING)) &&
		   (t->facts->drain == JOB_FAILED ||
			has_lasted(t, steward->entered_ms, is_live ? TRANSFER_MAX_MS : t->facts->timeout_ms));
}

/*
 * If the election needs this node's vote, it may win again, and each such term would abort the clone of the voter that is missing.  But waiting
 * is no use if that voter cannot log in here, or if it streams and this node is unfit, as when both have a damaged page.
 */
static bool may_seek_relief(const struct turn *t)
{
	const struct steward_facts *facts = t->facts;
	uint32_t others = t->control->voters.places & facts->live & ~(1u << t->place);

	if (facts->now_ms < t->steward->relief_due_ms)
		return false;
	/* U47: this node cannot win again, and no voter can clone it. */
	if (facts->is_incomplete)
		return true;
	if (others_have_majority(t, REPORT_IS_READY) || (others & ~others_with(t, REPORT_IS_READY)) == 0)
		return true;
	return (facts->inaccessible >> t->place & 1) != 0 ||
		   (facts->is_unfit && voters_have_majority(t->control->next_voters, facts->senders));
}

/* Returns the kind of command that the primary has to submit between its renewals, or 0. */
static uint32_t choose_as_primary(const struct turn *t, struct control_command *command)
{
	struct steward *steward = t->steward;
	const struct steward_facts *facts = t->facts;
	const struct control *control = t->control;

	if (is_in(steward, IN(RELEASING)) && steward->final_lsn != 0 &&
		facts->successor_lsn >= steward->final_lsn)
	{
		command->slot = steward->transfer_slot;
		return CONTROL_DEPOSE;
	}
	if (should_give_up_transfer(t))
		return CONTROL_TRANSFER;
	if (!is_in(steward, IN(SERVING)) || !control->is_established || control_voters_are_changing(control))
		return 0;
	/* A stop sign that follows a late announcement can drop a voter, which then still counts in the size. */
	if (facts->wanted_voters != 0 &&
		(facts->wanted_voters != control->voters.places ||
		 (uint32_t) __builtin_popcount(facts->wanted_voters) != control->voters.size))
	{
		command->epoch = control->config.epoch;
		command->generation = control->generation;
		command->voters = facts->wanted_voters;
		return CONTROL_ANNOUNCE;
	}
	if (facts->relief.successor == 0 || !may_seek_relief(t))
		return 0;
	steward->relief_due_ms = facts->now_ms + RELIEF_PAUSE_MS;
	command->transfer = facts->relief;
	return CONTROL_TRANSFER;
}

/* After the timeout has been raised, the standbys go by the old one until they have a renewal with the new one. */
static uint64_t report_interval_ms(const struct turn *t, const struct control_command *command)
{
	uint32_t own_ms = t->facts->timeout_ms;
	uint32_t folded_ms = t->control->renewal.timeout_ms;

	if ((command->report.flags & REPORT_RENEWS) == 0)
		return own_ms / REPORTS_PER_TIMEOUT;
	return (own_ms < folded_ms ? own_ms : folded_ms) / RENEWALS_PER_TIMEOUT;
}

static uint32_t choose(const struct turn *t, const struct term_lease *lease, struct control_command *command)
{
	bool is_due = has_lasted(t, t->steward->reported_ms, report_interval_ms(t, command));
	uint32_t kind;

	if (should_step_down(t))
		return CONTROL_DEPOSE;
	if (should_depose(t, lease))
	{
		command->slot = t->control->renewal_slot;
		return CONTROL_DEPOSE;
	}
	if (is_report_urgent(t, command))
		return CONTROL_REPORT;
	if (should_claim(t))
		return CONTROL_CLAIM;
	/* On a slow log a renewal is always due, and the others are rare. */
	if ((kind = choose_as_primary(t, command)) != 0)
		return kind;
	return is_due ? CONTROL_REPORT : 0;
}

bool steward_command(struct steward *steward, struct term_lease *lease, const struct steward_facts *facts,
					 struct control_command *command)
{
	const struct turn t = {steward, facts, facts->control, control_place(facts->control, facts->node_id)};

	if (t.place < 0 || is_in(steward, IN(DEPOSED) | IN(RESTARTING)))
		return false;
	*command =
		(struct control_command){.report = {.term = facts->control->term, .life = facts->life},
								 .renewal = {.sent_ms = facts->now_ms, .timeout_ms = facts->timeout_ms}};
	memcpy(command->report.address, facts->address, strnlen(facts->address, PAXOS_ADDRESS_MAX));
	describe(&t, command);
	command->kind = choose(&t, lease, command);
	if (command->kind == CONTROL_DEPOSE &&
		(is_in(steward, IN(RELEASING)) || (is_in(steward, IN(RESIGNED)) && facts->is_stopping)))
		command->report.flags |= REPORT_SHUTS_DOWN;
	/* U19: a node that has neither won nor joined the term may have WAL beyond the fork, but its clone can need the WAL from the fork on. */
	if (command->kind == CONTROL_CLAIM || steward_has_joined_term(steward, facts))
		command->report.keep_lsn = facts->keep_lsn;
	else if (witnesses_term(&t))
		command->report.keep_lsn = facts->stored.lsn;
	if (command->kind == CONTROL_REPORT)
	{
		term_begin_renewal(lease, facts->now_ms, facts->timeout_ms);
		if (facts->timeout_ms < steward->sent_timeout_ms)
			steward->shortened_ms = facts->now_ms;
		steward->sent_timeout_ms = facts->timeout_ms;
		steward->reported_ms = facts->now_ms;
	}
	return command->kind != 0;
}
