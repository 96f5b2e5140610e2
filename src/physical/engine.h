/*
 * engine.h - what physical mode offers to src/engines.c.
 */
#ifndef PAXOSKV_PHYSICAL_ENGINE_H
#define PAXOSKV_PHYSICAL_ENGINE_H

#include "postgres.h"

#include "serving/term/replicator.h"
#include "store/engine/controller.h"
#include "store/engine/engine.h"
#include "store/engine/hooks.h"

extern const TableEngine physical_engine;
extern const EngineHooks physical_hooks;
extern const Replicator physical_replicator;
extern const Controller physical_controller;
extern bool physical_stays_inactive(void);

#endif /* PAXOSKV_PHYSICAL_ENGINE_H */
