/*
 * engines.h - what each engine offers to src/engines.c.
 */
#ifndef PAXOSKV_ENGINES_ENGINES_H
#define PAXOSKV_ENGINES_ENGINES_H

#include "postgres.h"

#include "serving/term/replicator.h"
#include "store/engine/controller.h"
#include "store/engine/engine.h"
#include "store/engine/hooks.h"

extern const TableEngine multiwriter_engine;
extern const EngineHooks multiwriter_hooks;
/* Whether the command just executed has handed schema "replicated" over to the logical engine. */
extern bool multiwriter_has_released(void);

extern const TableEngine logical_engine;
extern const EngineHooks logical_hooks;
extern const Replicator logical_replicator;

extern const TableEngine physical_engine;
extern const EngineHooks physical_hooks;
extern const Replicator physical_replicator;
extern const Controller physical_controller;
extern bool physical_stays_inactive(void);

#endif /* PAXOSKV_ENGINES_ENGINES_H */
