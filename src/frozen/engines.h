/*
 * engines.h - what the frozen engines offer to src/engines.c.
 */
#ifndef PAXOSKV_FROZEN_ENGINES_H
#define PAXOSKV_FROZEN_ENGINES_H

#include "postgres.h"

#include "serving/term/replicator.h"
#include "store/engine/engine.h"
#include "store/engine/hooks.h"

extern const TableEngine multiwriter_engine;
extern const EngineHooks multiwriter_hooks;
/* Whether the command just executed has handed schema "replicated" over to the logical engine. */
extern bool multiwriter_has_released(void);

extern const TableEngine logical_engine;
extern const EngineHooks logical_hooks;
extern const Replicator logical_replicator;

/* idle.c: a session does without the hooks of both engines while neither is in use. */
extern void idle_begin_query(void);
extern void idle_commit(void);
extern void idle_wake(void);

#endif /* PAXOSKV_FROZEN_ENGINES_H */
