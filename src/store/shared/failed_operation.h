/*
 * failed_operation.h - which operation has kept a command from having any effect, in a form that fits into a request's details.
 */
#ifndef PAXOSKV_SHARED_FAILED_OPERATION_H
#define PAXOSKV_SHARED_FAILED_OPERATION_H

#include "postgres.h"

#include "mb/pg_wchar.h"

#include "libs/command/evaluate.h"

typedef struct FailedOperation
{
	enum operation_failure failure;
	/* Both are truncated if necessary. */
	char partition[80];
	char key[160];
} FailedOperation;

static inline FailedOperation failed_operation(enum operation_failure failure,
											   const struct operation *operation)
{
	FailedOperation failed = {.failure = failure};

	memcpy(failed.partition, operation->partition,
		   pg_mbcliplen(operation->partition, operation->partition_length, sizeof(failed.partition) - 1));
	memcpy(failed.key, operation->key,
		   pg_mbcliplen(operation->key, (int) operation->key_length, sizeof(failed.key) - 1));
	return failed;
}

#endif /* PAXOSKV_SHARED_FAILED_OPERATION_H */
