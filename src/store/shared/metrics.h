/*
 * metrics.h - what this node counts for monitoring, since the server started or paxos_stat_reset() was called.
 *
 * Counting takes no lock.  There are several copies of the counters of calls, each process adds to the one that its place
 * among the processes says, and who reads adds the copies up: so two that count at the same time seldom meet.
 */
#ifndef PAXOSKV_SHARED_METRICS_H
#define PAXOSKV_SHARED_METRICS_H

#include "postgres.h"

#include "datatype/timestamp.h"
#include "port/atomics.h"
#include "portability/instr_time.h"

#include "store/shared/snapshot.h"

#define METRICS_COPIES 16
/* Upper bounds of a histogram's buckets; one more bucket has what took longer. */
#define METRICS_BOUNDS 18

typedef enum CallKind
{
	CALL_PUT = 0,
	CALL_DELETE,
	CALL_CLEAR,
	CALL_CONDITIONAL, /* of one key: insert, update, compare and set */
	CALL_BATCH,
	CALL_TRANSACTION,
	CALL_MEMBERS, /* a change of the cluster's nodes, and what is declared of them */
	CALL_GIVE_UP,
	CALL_READ_LINEARIZABLE,
	CALL_READ_LEASE, /* linearizable, and served under the node's read lease */
	CALL_READ_LEADER,
	CALL_READ_LOCAL,
	CALL_WAIT, /* for a revision */
	CALL_KINDS
} CallKind;

typedef enum CallOutcome
{
	CALL_DONE = 0, /* also where a condition did not hold: that is its answer */
	CALL_NOT_DONE, /* and never will be */
	CALL_UNKNOWN,  /* 40003: it may have taken effect, or may yet */
	CALL_OUTCOMES
} CallOutcome;

/* Why a call was not done. */
typedef enum Refusal
{
	REFUSAL_OTHER = 0, /* mostly the caller's mistake: too large, read-only */
	REFUSAL_CANCELLED, /* by the caller or a timeout of his, or his connection ended */
	REFUSAL_TIMEOUT,   /* nobody took it within paxoskv.commit_timeout */
	REFUSAL_QUEUE_FULL,
	REFUSAL_MEMORY_FULL, /* that large commands share */
	REFUSAL_REQUEST_ID,  /* it belongs to another command, or was given up */
	REFUSAL_QUOTA,
	REFUSAL_NO_MAJORITY,
	REFUSAL_APPLY_BEHIND,
	REFUSAL_APPLY_STOPPED,
	REFUSAL_ROWS_DIFFER,
	REFUSAL_LOG_DISK_FULL,
	REFUSAL_STARTING,
	REFUSAL_NOT_MEMBER, /* the cluster has not formed, or this server is not in it, or no more */
	REFUSAL_DORMANT,
	REFUSALS
} Refusal;

typedef struct Histogram
{
	pg_atomic_uint64 buckets[METRICS_BOUNDS + 1];
	pg_atomic_uint64 total_us;
} Histogram;

typedef struct CallCounters
{
	Histogram calls[CALL_KINDS][CALL_OUTCOMES];
	pg_atomic_uint64 refusals[REFUSALS];
	char padding[PG_CACHE_LINE_SIZE]; /* no line belongs to two copies */
} CallCounters;

typedef struct Metrics
{
	CallCounters copies[METRICS_COPIES]; /* any process that calls */
	Histogram syncs;                     /* the consensus worker, as all below */
	pg_atomic_uint64 transfers[SNAPSHOT_ROLES];
	pg_atomic_uint64 failed_transfers[SNAPSHOT_ROLES];
	pg_atomic_uint64 transferred_bytes[SNAPSHOT_ROLES];
	pg_atomic_uint64 reset_at; /* a TimestampTz; who resets */
} Metrics;

/* A histogram as it is read: the copies added up. */
typedef struct HistogramSum
{
	uint64 buckets[METRICS_BOUNDS + 1];
	uint64 total_us;
} HistogramSum;

extern const double metrics_bounds[METRICS_BOUNDS]; /* seconds */
extern const char *const metrics_kind_names[CALL_KINDS];
extern const char *const metrics_outcome_names[CALL_OUTCOMES];
extern const char *const metrics_refusal_names[REFUSALS];

/* In each process that is started anew: where they are; "first": nothing has been counted there yet. */
extern void metrics_attach(Metrics *metrics, bool first);
extern void metrics_reset(void);
extern TimestampTz metrics_reset_at(void);

static inline uint64 metrics_clock_us(void)
{
	instr_time now;

	INSTR_TIME_SET_CURRENT(now);
	return (uint64) INSTR_TIME_GET_MICROSEC(now);
}

extern void metrics_count_call(CallKind kind, CallOutcome outcome, uint64 took_us);
extern void metrics_count_refusal(Refusal refusal);
/* Of the log; one is under way at a time. */
extern void metrics_sync_begins(void);
extern void metrics_sync_ended(void);
extern void metrics_count_transfer(SnapshotRole role, bool done, uint64 bytes);

extern void metrics_sum_calls(CallKind kind, CallOutcome outcome, HistogramSum *sum);
extern uint64 metrics_sum_refusals(Refusal refusal);
extern void metrics_sum_syncs(HistogramSum *sum);
extern void metrics_read_transfers(SnapshotRole role, uint64 *done, uint64 *failed, uint64 *bytes);

#endif /* PAXOSKV_SHARED_METRICS_H */
