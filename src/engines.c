/*
 * engines.c - lists the table engines.  No other file outside src/engines names any.
 *
 * The order is that of their parts in a snapshot, so it cannot change.  "make check-store" tests a library without any, which shows that the
 * store and serving stand alone.
 */
#include "postgres.h"

#include "serving/term/replicator.h"
#include "store/engine/engine.h"
#include "store/engine/hooks.h"

#ifdef WITHOUT_ENGINES

const TableEngine *const table_engines[] = {NULL};
const EngineHooks *const engine_hooks[] = {NULL};
const Replicator *const replicator = NULL;

#else

#include "engines/engines.h"

const TableEngine *const table_engines[] = {&multiwriter_engine, &logical_engine, NULL};
const EngineHooks *const engine_hooks[] = {&multiwriter_hooks, &logical_hooks, NULL};
const Replicator *const replicator = &logical_replicator;

#endif
