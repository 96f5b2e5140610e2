/*
 * engines.c - lists the table engines.  No other file outside src/physical and src/frozen names any.
 *
 * The order is that of their parts in a snapshot, so it cannot change.  "make check-store" tests a library without the frozen engines, which
 * shows that the rest stands alone.
 */
#include "postgres.h"

#include "physical/engine.h"
#include "store/shared/settings.h"

const Controller *controller = NULL;

const TableEngine *const *table_engines = (const TableEngine *const[]){NULL};
const EngineHooks *const *engine_hooks = (const EngineHooks *const[]){NULL};
const Replicator *replicator = NULL;

void engines_wake(void)
{
}

/* Physical mode replicates the whole server, so it takes the place of the other engines. */
bool engines_choose(void)
{
	static const TableEngine *const engines[] = {&physical_engine, NULL};
	static const EngineHooks *const hooks[] = {&physical_hooks, NULL};

	if (!paxoskv_physical)
		return true;
	if (physical_stays_inactive())
		return false;
	table_engines = engines;
	engine_hooks = hooks;
	replicator = &physical_replicator;
	controller = &physical_controller;
	return true;
}
