/*
 * call_stats.h - how long a backend's call took and what came of it, counted for monitoring (shared/metrics.h).
 *
 *	 call = call_begins(kind);
 *	 PG_ENSURE_ERROR_CLEANUP(call_failed, PointerGetDatum(&call));
 *	 { the call }
 *	 PG_END_ENSURE_ERROR_CLEANUP(call_failed, PointerGetDatum(&call));
 *	 call_done(&call);
 */
#ifndef PAXOSKV_CLIENT_CALL_STATS_H
#define PAXOSKV_CLIENT_CALL_STATS_H

#include "postgres.h"

#include "store/shared/metrics.h"
#include "store/shared/shmem.h"
#include "libs/command/command.h"

typedef struct Call
{
	CallKind kind;
	uint64 begun_us;
} Call;

extern Call call_begins(CallKind kind);
extern void call_done(const Call *call);
/* After an ERROR the SQLSTATE says what came of it. */
extern void call_failed(int code, Datum call);

/* Says why the call that is under way is refused: the next error ends it. */
extern void call_note_refusal(Refusal refusal);
extern Refusal call_refusal_of(Admission admission);

/* By what the command does. */
extern CallKind call_kind_of(const struct operation *operations, uint32 n_operations);

#endif /* PAXOSKV_CLIENT_CALL_STATS_H */
