/*
 * ddl_capture.h - runs DDL in a database with replicated schemas, and records what other nodes have to replay (M11 to M15).
 */
#ifndef PAXOSKV_PRIMARY_CAPTURE_DDL_CAPTURE_H
#define PAXOSKV_PRIMARY_CAPTURE_DDL_CAPTURE_H

#include "postgres.h"

#include "access/xact.h"
#include "nodes/plannodes.h"

#include "pg_compat.h"
#include "frozen/logical/capture/ddl_effects.h"

extern void ddl_capture(const PlannedStmt *plan, const char *text, RunStatement run, void *argument);
/* Called by logical_hooks.c. */
extern void ddl_capture_xact_event(XactEvent event);
/* For TRUNCATE and REFRESH MATERIALIZED VIEW, which are replicated as the contents that they leave. */
extern void ddl_capture_refill(const Node *statement, RunStatement run, void *argument);
/* CLUSTER changes only this node's copy, but the index that it marks for next time is part of the table's definition. */
extern void ddl_capture_cluster(const ClusterStmt *cluster, RunStatement run, void *argument);

/* Raises 0A000 if the other nodes could not have this replicated object, because of what it depends on or where it is stored. */
extern void ddl_check_replicable(Oid catalog, Oid object);
/* Likewise, but only because of what it depends on. */
extern void ddl_check_dependencies(Oid catalog, Oid object);

/* Returns the names and values of the session's settings that a STEP_DDL carries. */
extern List *ddl_current_settings(void);

#endif /* PAXOSKV_PRIMARY_CAPTURE_DDL_CAPTURE_H */
