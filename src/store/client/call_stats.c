/*
 * call_stats.c - how long a backend's call took and what came of it, counted for monitoring.
 */
#include "postgres.h"

#include "utils/elog.h"

#include "store/client/call_stats.h"

/* Of the call that is under way. */
static Refusal noted = REFUSAL_OTHER;

Call call_begins(CallKind kind)
{
	noted = REFUSAL_OTHER;
	return (Call){kind, metrics_clock_us()};
}

void call_done(const Call *call)
{
	metrics_count_call(call->kind, CALL_DONE, metrics_clock_us() - call->begun_us);
}

/*
 * The end of a connection (code is not 0 then) comes here only from before the hand-over: after it the client gets 40003
 * first, which has been counted.
 */
void call_failed(int code, Datum datum)
{
	const Call *call = (const Call *) DatumGetPointer(datum);
	int error = code == 0 ? geterrcode() : ERRCODE_QUERY_CANCELED;
	uint64 took_us = metrics_clock_us() - call->begun_us;

	if (error == ERRCODE_T_R_STATEMENT_COMPLETION_UNKNOWN)
	{
		metrics_count_call(call->kind, CALL_UNKNOWN, took_us);
		return;
	}
	metrics_count_call(call->kind, CALL_NOT_DONE, took_us);
	metrics_count_refusal(error == ERRCODE_QUERY_CANCELED ? REFUSAL_CANCELLED : noted);
}

void call_note_refusal(Refusal refusal)
{
	noted = refusal;
}

Refusal call_refusal_of(Admission admission)
{
	switch (admission)
	{
		case ADMIT_NO_QUORUM:
			return REFUSAL_NO_MAJORITY;
		case ADMIT_APPLY_BEHIND:
			return REFUSAL_APPLY_BEHIND;
		case ADMIT_DISK_FULL:
			return REFUSAL_LOG_DISK_FULL;
		case ADMIT_APPLY_STOPPED:
			return REFUSAL_APPLY_STOPPED;
		case ADMIT_DIVERGED:
			return REFUSAL_ROWS_DIFFER;
		case ADMIT_STARTING:
		case ADMIT_RESTORING:
			return REFUSAL_STARTING;
		case ADMIT_UNFORMED:
		case ADMIT_JOINING:
		case ADMIT_OUTSIDER:
		case ADMIT_REMOVED:
			return REFUSAL_NOT_MEMBER;
		case ADMIT_SHUT_OUT:
		case ADMIT_FORGOT:
		case ADMIT_DORMANT:
			return REFUSAL_DORMANT;
		case ADMIT:
			break;
	}
	return REFUSAL_OTHER;
}

CallKind call_kind_of(const struct operation *operations, uint32 n_operations)
{
	for (uint32 i = 0; i < n_operations; i++)
		if (operation_is_of_shards(&operations[i]))
			return CALL_TRANSACTION;
	for (uint32 i = 0; i < n_operations; i++)
		if (operations[i].branch != BRANCH_ALWAYS || operation_only_reads(&operations[i]) ||
			operation_type(&operations[i])->is_condition)
			return CALL_TRANSACTION;
	if (n_operations != 1)
		return CALL_BATCH;
	if (operations[0].precondition != PRECONDITION_NONE)
		return CALL_CONDITIONAL;
	if (operation_type(&operations[0])->stores)
		return CALL_PUT;
	return operation_is_on_one_key(&operations[0]) ? CALL_DELETE : CALL_CLEAR;
}
