/*
 * scenario.h - directed scenarios, for the cases that seeds reach too rarely and for the rules that no oracle judges.
 *
 * A scenario has no machines.  It folds commands into world.control, and it can host one steward, whose facts it sets itself.
 */
#ifndef PAXOSKV_TEST_PHYSICAL_SCENARIO_H
#define PAXOSKV_TEST_PHYSICAL_SCENARIO_H

#include "sim.h"

#define SYSTEM_ID 77
#define TIMEOUT_MS 1000
/* Where the WAL of every node ends, unless a scenario says otherwise. */
#define END_LSN 100
#define CANDIDACY (REPORT_VOTES | REPORT_IS_CANDIDATE)

#define EXPECT(condition) ((condition) ? (void) 0 : control_assert_failed(#condition, __FILE__, __LINE__))
#define SCENARIO(function)                                                                                   \
	{                                                                                                        \
#function, function                                                                                  \
	}

struct scenario
{
	const char *name;
	void (*run)(void);
};

/* Each list ends with an entry that has no name. */
extern const struct scenario control_scenarios[];
extern const struct scenario standby_scenarios[];
extern const struct scenario primary_scenarios[];
extern const struct scenario witness_scenarios[];

/* The log.  Node N has the place N - 1, and its life is N. */
extern struct control *const control;
void form(uint32_t n_voters, uint32_t n_members);
void submit(uint32_t id, struct control_command submitted);
void report(uint32_t id, struct control_report contents);
void vote(uint32_t id, uint32_t flags, uint64_t lsn);
void elect(uint32_t id);
void renew(uint64_t lsn);
void establish(uint32_t n_voters, uint32_t n_members);
void announce(uint32_t voters);
void request(uint32_t id, uint32_t successor, enum transfer_cause cause);
void end_term(uint32_t flags);

/* The hosted steward */
extern struct steward steward;
extern struct term_lease lease;
extern struct steward_facts facts;
extern struct wal_stock stock;
extern struct control_command command;
void start(uint32_t id);
enum steward_action step(void);
enum steward_action step_after(uint64_t delay_ms);
uint32_t ask(void);
uint32_t ask_after(uint64_t delay_ms);
uint32_t reported_flags(void);
void publish(enum control_kind kind);
enum steward_action park(void);

#endif /* PAXOSKV_TEST_PHYSICAL_SCENARIO_H */
