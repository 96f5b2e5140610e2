/*
 * spool.h - the steps of the current transaction, until COMMIT submits them (M9, M20), and the DDL history.
 *
 * Steps are kept in memory up to the size of one part, and beyond that in a temporary file.  Rolling back a subtransaction
 * discards its steps.
 */
#ifndef PAXOSKV_PRIMARY_SPOOL_H
#define PAXOSKV_PRIMARY_SPOOL_H

#include "postgres.h"

#include "access/xact.h"
#include "lib/stringinfo.h"
#include "nodes/pg_list.h"

#include "pg_compat.h"
#include "libs/command/steps.h"
#include "frozen/logical/objects.h"

/* Where steps go: to spool_write(), or into a snapshot. */
typedef void (*StepSink)(const char *bytes, Size length);

/* ---- building a step */

extern void step_begin(StringInfo step, enum step_kind kind);
extern void step_end(StringInfo step);
/* Makes a whole step from a list of C strings, in which NULL stands for null. */
extern StringInfo step_of_fields(enum step_kind kind, const List *fields);
/* The reverse, for a payload.  Raises XX001 if there are fewer than "least" fields. */
extern List *step_fields(const char *payload, uint32 length, int least);
extern int64 step_number(const char *field);
/* Returns bytes as the text of a field. */
extern char *step_hex(const char *bytes, Size length);
extern void step_send(StepSink sink, enum step_kind kind, const List *fields);
extern void step_send_object(StepSink sink, ListAction action, ListedKind kind, const char *name,
							 const char *new_name);
pg_noreturn extern void step_refuse_malformed(void);
/* These take the fields of a STEP_DDL.  An attachment is a list of C strings, and NIL stands for none. */
extern List *step_attach(List *fields, const char *name, const List *texts);
extern List *step_attachment(const List *fields, const char *name);
extern bool step_builds_index_concurrently(const List *fields);

/* The step's header precedes the payload in memory. */
typedef void (*StepVisitor)(void *argument, enum step_kind kind, const char *payload, uint32 length);
/* Takes a piece of a stream, cut anywhere, and visits the steps that it completes.  "pending" keeps the rest. */
extern void steps_cut(StringInfo pending, const char *bytes, Size length, StepVisitor visit, void *argument);

/* ---- the transaction's steps */

extern void spool_write(const char *bytes, Size length);
extern uint64 spool_length(void);
/* This also counts steps that a subtransaction has rolled back. */
extern bool spool_has_ddl(void);
/* Returns all steps, or NULL if they are not in memory. */
extern const char *spool_in_memory(void);
/* Returns the number of parts, and one of them, which is valid until the next call. */
extern uint64 spool_parts(void);
extern const char *spool_part(uint64 number, uint32 *length);
/* Returns any part but the last in the form of STEPS_COMPRESSED, or NULL if it does not compress. */
extern const char *spool_compressed_part(uint64 number, uint32 *length);
/* Leading parts, which are all but the last, are sent in order.  They count as sent until a rollback discards any of their steps. */
extern bool spool_has_unsent_leading_part(void);
extern void spool_note_sent(uint64 slot);
extern uint64 spool_sent_parts(void);
extern uint64 spool_last_sent_slot(void);
/* Closes the temporary file, which has to happen before the transaction commits. */
extern void spool_close(void);

extern void spool_end_transaction(void);
extern void spool_subxact_event(SubXactEvent event, SubTransactionId id);

/* ---- the DDL history */

/* It holds the last step if that step's index may be pending (M26).  Until the next DDL, it can also hold all steps of release 0.4.0. */
#define HISTORY_TABLE "schema_history"

/* Adds a step to the history and to the transaction.  The caller holds the DDL lock. */
extern void history_record(enum step_kind kind, const List *fields);
extern void history_write(const char *step, Size length);
/* While this is set, the objects exist already, so only their entries in the list of replicated objects are recorded. */
extern bool history_is_passive;
/* Changes the list of replicated objects here, and records the change. */
extern void history_record_object(ListAction action, ListedKind kind, const char *name, const char *new_name);

/* These affect only this node's table. */
extern void history_append(const char *step, Size length);
extern void history_clear(void);
/* Returns the fields of the last step if that is a STEP_DDL, or else NIL.  Needs an active snapshot. */
extern List *history_last_ddl(void);

#endif /* PAXOSKV_PRIMARY_SPOOL_H */
