/*
 * scenario.c - runs the directed scenarios, and provides the log and the host that they share.
 */
#include "scenario.h"

struct control *const control = &world.control;
struct steward steward;
struct term_lease lease;
struct steward_facts facts;
struct wal_stock stock;
struct control_command command;

/* Returns whether there is such a scenario. */
bool run_scenarios(const char *name)
{
	static const struct scenario *const lists[] = {control_scenarios, standby_scenarios, primary_scenarios,
												   witness_scenarios};
	int n_run = 0;

	for (size_t i = 0; i < sizeof(lists) / sizeof(lists[0]); i++)
		for (const struct scenario *scenario = lists[i]; scenario->name != NULL; scenario++)
		{
			if (strcmp(name, "all") != 0 && strcmp(name, scenario->name) != 0)
				continue;
			world.scenario = scenario->name;
			scenario->run();
			n_run++;
		}
	if (n_run == 0)
		printf("there is no scenario called %s\n", name);
	else
		printf("ok - %d scenarios\n", n_run);
	return n_run != 0;
}

/* ---------------------------------------------------------------- the log */

/* The term is vacant, but the cluster's data has already been chosen. */
void form(uint32_t n_voters, uint32_t n_members)
{
	struct paxos_config config = {.epoch = 1};

	for (uint32_t id = 1; id <= n_members; id++)
		config_add(&config, id, id, id > n_voters);
	control_init(control, &config);
	control->system_id = SYSTEM_ID;
}

/* The term and the life default to the current ones. */
void submit(uint32_t id, struct control_command submitted)
{
	if (submitted.report.term == 0)
		submitted.report.term = control->term;
	if (submitted.report.life == 0)
		submitted.report.life = id;
	control->slot++;
	control_apply(control, (struct control_origin){id, 1, control->slot}, &submitted);
}

void report(uint32_t id, struct control_report contents)
{
	submit(id, (struct control_command){.kind = CONTROL_REPORT, .report = contents});
}

/* The position is on the previous term's timeline. */
void vote(uint32_t id, uint32_t flags, uint64_t lsn)
{
	report(id, (struct control_report){
				   .flags = flags, .system_id = SYSTEM_ID, .position = {(uint32_t) control->term - 1, lsn}});
}

/* All members vote, except for the one whose steward a scenario may host as a standby, which is node 2. */
void elect(uint32_t id)
{
	for (uint32_t voter = 1; voter <= control->config.n_members; voter++)
		if (voter != 2 || control->voters.size < 3)
			vote(voter, CANDIDACY, END_LSN);
	submit(id, (struct control_command){.kind = CONTROL_CLAIM, .renewal.timeout_ms = TIMEOUT_MS});
	EXPECT(control->primary_id == id);
}

void renew(uint64_t lsn)
{
	submit(
		control->primary_id,
		(struct control_command){.kind = CONTROL_REPORT,
								 .report = {.flags = REPORT_RENEWS,
											.system_id = SYSTEM_ID,
											.position = {(uint32_t) control->term, lsn}},
								 .renewal = {.timeout_ms = TIMEOUT_MS, .generation = control->generation}});
}

/* Node 1 is the primary. */
void establish(uint32_t n_voters, uint32_t n_members)
{
	form(n_voters, n_members);
	elect(1);
	renew(END_LSN);
}

void announce(uint32_t voters)
{
	submit(control->primary_id, (struct control_command){.kind = CONTROL_ANNOUNCE,
														 .epoch = control->config.epoch,
														 .generation = control->generation,
														 .voters = voters});
}

/* Without a successor, this withdraws the request. */
void request(uint32_t id, uint32_t successor, enum transfer_cause cause)
{
	submit(id, (struct control_command){.kind = CONTROL_TRANSFER, .transfer = {successor, cause}});
}

void end_term(uint32_t flags)
{
	submit(control->primary_id, (struct control_command){.kind = CONTROL_DEPOSE, .report.flags = flags});
}

/* ---------------------------------------------------------------- the host */

/* The node has sound data, and its receiver has not parked yet. */
void start(uint32_t id)
{
	const struct wal_position end = {1, END_LSN};

	steward = (struct steward){0};
	lease = (struct term_lease){0};
	stock = (struct wal_stock){
		.system_id = SYSTEM_ID, .replayed = end, .needed = end, .newest_timeline = 1, .is_consistent = true};
	facts = (struct steward_facts){.control = control,
								   .now_ms = 1000000,
								   .node_id = id,
								   .life = id,
								   .timeout_ms = TIMEOUT_MS,
								   .address = "",
								   .live = (1u << control->config.n_members) - 1,
								   .has_quorum = true,
								   .has_log = true,
								   .is_in_recovery = true,
								   .position = end,
								   .received = end};
}

/* Steps until the state is stable, and returns the last action.  Like the real host, it has no stock once the receiver is released. */
enum steward_action step(void)
{
	enum steward_action last = ACTION_NONE;
	enum steward_state before;
	int n_steps = 0;

	do
	{
		enum steward_action action;

		EXPECT(++n_steps < 20);
		before = steward.state;
		action = steward_step(&steward, &lease, &facts);
		if (action == ACTION_FOLLOW || action == ACTION_STORE || action == ACTION_FETCH ||
			action == ACTION_PROMOTE)
			facts.stock = NULL;
		if (action == ACTION_CLONE)
			facts.clone = JOB_PENDING;
		if (action != ACTION_NONE)
			last = action;
	} while (steward.state != before);
	return last;
}

enum steward_action step_after(uint64_t delay_ms)
{
	step();
	facts.now_ms += delay_ms;
	return step();
}

/* Returns the kind of the steward's next command, or 0.  The command is not submitted. */
uint32_t ask(void)
{
	step();
	return steward_command(&steward, &lease, &facts, &command) ? command.kind : 0;
}

uint32_t ask_after(uint64_t delay_ms)
{
	step_after(delay_ms);
	return ask();
}

/* Nearly every vote comes with an offer, so this leaves that flag out. */
uint32_t reported_flags(void)
{
	ask();
	return command.report.flags & ~(uint32_t) REPORT_OFFERS_WAL;
}

void publish(enum control_kind kind)
{
	EXPECT(ask() == kind);
	submit(facts.node_id, command);
}

/* Parks the receiver.  A node that is starting submits its first report beforehand. */
enum steward_action park(void)
{
	if (steward.state == STEWARD_STARTING)
		publish(CONTROL_REPORT);
	facts.is_streaming = false;
	facts.stock = &stock;
	return step();
}
