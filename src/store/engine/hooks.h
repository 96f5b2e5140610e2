/*
 * hooks.h - the events of PostgreSQL that src/hooks.c passes on to each engine.
 *
 * These run in every process of the server, so an engine returns at once if it has nothing to do.  The three wrappers and refuse() are
 * required, and the other members may be NULL.
 */
#ifndef PAXOSKV_STORE_ENGINE_HOOKS_H
#define PAXOSKV_STORE_ENGINE_HOOKS_H

#include "postgres.h"

#include "access/xact.h"
#include "catalog/objectaccess.h"
#include "executor/execdesc.h"
#include "fmgr.h"
#include "tcop/utility.h"

/* Continues with the next engine, or else with PostgreSQL. */
typedef void (*RunStatement)(void *argument);

/* The arguments of ProcessUtility_hook that an engine needs. */
typedef struct Utility
{
	PlannedStmt *statement; /* an engine may replace it before it continues */
	const char *text;
	ProcessUtilityContext context;
} Utility;

typedef struct EngineHooks
{
	/* In the postmaster, before it has started any process. */
	void (*start_server)(void);
	Size (*shmem_size)(void);
	/* In the postmaster, after the store has attached, and again after each crash. */
	void (*shmem_attach)(void);
	/* A client has passed authentication as that role.  This may still refuse it. */
	void (*login_passed)(const char *role);
	/* A client has not passed authentication as that role. */
	void (*login_failed)(const char *role);

	/*
	 * Each of these wraps the engines after it, and the first two may call next() only once.  Only executor_start() runs before
	 * statement_nesting is incremented.
	 */
	void (*executor_start)(QueryDesc *query, int flags, RunStatement next, void *argument);
	void (*executor_run)(QueryDesc *query, RunStatement next, void *argument);
	void (*run_utility)(Utility *utility, RunStatement next, void *argument);

	/* Before the store's own checks. */
	void (*before_utility)(const Utility *utility);
	/* May execute a top-level statement in its own way and return true.  run() bypasses all engines. */
	bool (*take_over_utility)(const Utility *utility, RunStatement run, void *argument);
	/* The outermost statement has succeeded. */
	void (*end_statement)(bool may_have_written);

	void (*object_access)(ObjectAccessType access, Oid catalog, Oid object, int column, void *argument);
	bool (*needs_fmgr)(Oid function);
	void (*fmgr)(FmgrHookEventType event, FmgrInfo *function);
	/* May change an error before the client or the log gets it. */
	void (*correct_error)(ErrorData *error);

	/* The first phase of a commit or prepare: raises an error if the transaction must not end that way. */
	void (*refuse)(XactEvent event);
	/* Whether submit() will put the transaction into the log, together with its deferred writes. */
	bool (*will_submit)(void);
	/* The second phase.  Once the transaction is in the log, nothing may refuse it (M4). */
	void (*submit)(XactEvent event);
	/* The third phase, for all other events. */
	void (*finish)(XactEvent event);
	void (*subxact_event)(SubXactEvent event, SubTransactionId id);
} EngineHooks;

/* In the order of table_engines.  Ends with NULL. */
extern const EngineHooks *const *engine_hooks;

#endif /* PAXOSKV_STORE_ENGINE_HOOKS_H */
