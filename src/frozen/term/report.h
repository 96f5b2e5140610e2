/*
 * report.h - what each node tells the others about its ability to take over (M34 to M37).
 *
 * The key "primary/report/<ID>" has the fields of a NodeReport as decimal numbers, in that order; later versions may append more.  The key
 * "primary/relay/<ID>" has a line for each RelayProblem, with tabs between the fields.
 */
#ifndef PAXOSKV_PRIMARY_TERM_REPORT_H
#define PAXOSKV_PRIMARY_TERM_REPORT_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "store/engine/engine.h"
#include "store/shared/primary_board.h"

#define SLOW_CHANGES 8

/* M36: transactions are paced by class.  The unit of medium and bulk ones is 32 kB, and that of the others is a transaction. */
typedef enum PaceClass
{
	PACE_SMALL,
	PACE_MEDIUM,
	PACE_BULK,
	PACE_DDL,
	PACE_SLOW, /* the first of the classes that each belong to one signature of slow changes */
	PACE_CLASSES = PACE_SLOW + SLOW_CHANGES
} PaceClass;

typedef enum Fitness
{
	FIT,
	UNFIT_STOPPING, /* the server is shutting down, and accepts no logins */
	UNFIT_DISK,     /* the database's disk is full or read-only */
	UNFIT_STORAGE,  /* see storage_is_failing(); version 0.5.0 takes this and the next for UNFIT_DISK */
	UNFIT_XIDS      /* see xids_obstacle() */
} Fitness;

typedef struct NodeReport
{
	Fitness fitness;
	/* These four are 0 while replay keeps up. */
	uint64 lag_ms;                        /* the age of the oldest transaction that awaits replay */
	uint64 catch_up_ms;                   /* how long replay would need if no more arrived */
	uint64 costs_us[PACE_CLASSES];        /* what it needs for a unit of each class */
	uint32 slow_signatures[SLOW_CHANGES]; /* the changes that the classes from PACE_SLOW on stand for */
	uint64
		ready_slot; /* if the node is asked to take over and keeps up, it has replayed this far; or else 0 */
	uint64 reload_time; /* changes when it reloads its configuration */
	bool is_full;       /* it has too few connection slots for the primary's sessions */
	bool is_suspect;    /* see storage_is_suspect() */
	uint32 blocker;     /* on the primary, see drain_blocker() */
} NodeReport;

/* Needs a transaction.  Returns false, and a report of zeroes, if the node publishes none. */
extern bool node_report_read(uint32 node_id, NodeReport *report);
/* Adds what replay costs to the report of a node that lags. */
typedef void (*ReportCosts)(NodeReport *report, EngineProgress progress, uint64 now_ms);
/* For the term keeper, at every turn. */
extern NodeReport node_report_make(const TermView *view, ReportCosts add_costs);
extern char *node_report_text(const NodeReport *report);

typedef struct RelayProblem
{
	uint32 target;
	bool is_unreachable; /* otherwise the target has refused the login */
	const char *reason;  /* one or more sentences */
	const char *hint;
} RelayProblem;

/* Needs a transaction.  Returns the result of the node's last probe, and its revision, which is 0 if there has been none. */
extern List *relay_problems_read(uint32 node_id, uint64 *revision);
/* The same for one target.  Returns NULL if there is no problem. */
extern const RelayProblem *relay_problem_find(uint32 from, uint32 to, uint64 *revision);
extern char *relay_problems_text(const List *problems);
/* For the term keeper, in a transaction: starts the worker of relay/prober.c if a probe is due. */
extern void relay_problems_refresh(void);

#endif /* PAXOSKV_PRIMARY_TERM_REPORT_H */
