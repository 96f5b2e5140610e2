/*
 * errors.h - what a backend's client is told when a command or a read did not go well (docs/reference/sqlstates.md).
 *
 * "Refused" always means: certainly not applied, which is said of this attempt.  "Unknown" (40003) always means: it
 * may have been, or may yet be.
 */
#ifndef PAXOSKV_CLIENT_ERRORS_H
#define PAXOSKV_CLIENT_ERRORS_H

#include "postgres.h"

#include "pg_compat.h"

#include "store/shared/failed_operation.h"
#include "store/shared/shmem.h"

typedef enum Refused
{
	REFUSED_READ,    /* or a look at the log */
	REFUSED_TRIM,    /* of the log */
	REFUSED_COMMAND, /* or a fence */
	REFUSED_ATTEMPT  /* a command with a request id: an earlier attempt may have been applied */
} Refused;

/* What is certain then, as a sentence. */
extern const char *client_explain_refusal(Refused refused);

/* 55000 where the library was not preloaded; on a standby. */
extern void client_require_preloaded(void);
extern void client_require_primary(void);
/* Both, and 55000 outside the store's database. */
extern void client_require_workers(void);

/* 53000, 53100 or 55000, as the state of affairs has it. */
pg_noreturn extern void client_refuse(Refused refused, Admission admission);

/* The deadline passed and the request was withdrawn. */
pg_noreturn extern void client_refuse_late(Refused refused);

/* 53000: no free place in the queue, or (for_bytes) no memory for a large command, before the deadline. */
pg_noreturn extern void client_refuse_full(Refused refused, bool for_bytes);
/* The same at once, where others have waited for so long already. */
pg_noreturn extern void client_refuse_overloaded(Refused refused, bool for_bytes, uint64 waited_ms);

/* 54000 if a command that is still being put together, and will have at least so many bytes, is too large. */
extern void client_check_command_bytes(uint64 bytes);
#define COMMAND_TOO_LARGE_HINT                                                                               \
	"Split it, or raise paxoskv.max_command_size (up to 8 MB) and restart the server."

/* 40003 for a numbered command; why: a sentence. */
pg_noreturn extern void client_raise_unknown(Request *request, const char *why);

/* Why the result of an applied command is not available. */
typedef enum ResultLoss
{
	LOSS_TOO_LARGE,
	LOSS_OUT_OF_MEMORY,
	LOSS_APPLY_EXITED
} ResultLoss;

/* The error for LOSS_TOO_LARGE has this as its constraint name, by which other shards recognize it. */
#define RESULT_SIZE_CONSTRAINT "result_size"

/* 40003: applied, but what it did is not known any more (X6). */
pg_noreturn extern void client_raise_result_lost(uint64 session, uint64 number, uint64 slot, ResultLoss loss);

/* 40003: likewise, of a repeated request id. */
pg_noreturn extern void client_raise_result_forgotten(uint64 slot);

/* O1, 22023: the id belongs to another command.  O4, 55000: given up.  O3, 40003: it came too late. */
pg_noreturn extern void client_raise_conflict(const char *request_id, uint32 length);
pg_noreturn extern void client_raise_given_up(void);
pg_noreturn extern void client_raise_too_old(Request *request);

/* V5, 53400 */
pg_noreturn extern void client_raise_over_quota(const QuotaExcess *excess, Refused refused);

/* The request id in a command's bytes. */
extern const char *request_id_of(Request *request);
extern uint32 request_id_length_of(Request *request);

/* The error that is being handled in a PG_CATCH block, as a sentence; it is over then.  context: one that outlives the
 * block. */
extern void client_error_as_sentence(MemoryContext context, char *why, size_t size);

/* 40003: the statement was cancelled when its command was applied already; why: a sentence. */
pg_noreturn extern void client_raise_cancelled(uint64 session, uint64 number, uint64 slot, const char *why);

/* 53000: a read or wait that has not applied far enough. */
pg_noreturn extern void client_refuse_not_applied(uint64 slot, uint64 applied);

/* Raises 22P02 or 22003. */
pg_noreturn extern void client_raise_failed(const FailedOperation *failed, Refused refused);

#endif /* PAXOSKV_CLIENT_ERRORS_H */
