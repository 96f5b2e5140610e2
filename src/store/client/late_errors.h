/*
 * late_errors.h - W19: an error that follows an applied write never says that nothing was changed.
 */
#ifndef PAXOSKV_CLIENT_LATE_ERRORS_H
#define PAXOSKV_CLIENT_LATE_ERRORS_H

#include "postgres.h"

/* A command of this session was applied; slot 0 if in another shard.  Until the client has its answer, cancels and timeouts are reported as 40003. */
extern void late_errors_note_command(uint64 slot);
/* The last n of these commands have left nothing behind. */
extern void late_errors_discount(uint64 n);

/*
 * The command in this slot was the whole effect of the client's statement, so that any error of that statement is reported as
 * 40003.  Slot 0 means that the statement changed nothing.
 */
extern void late_errors_expect(uint64 slot);

/*
 * A query that has had a command applied may be suspended at a row limit, and resumed after the client has been answered.  It is
 * known by its memory context, and remembered for as long as that exists.
 */
extern void late_errors_suspend(MemoryContext query);
extern void late_errors_resume(MemoryContext query);

/* Called by hooks.c for each message that goes to the server log. */
extern void late_errors_correct(ErrorData *error);

#endif /* PAXOSKV_CLIENT_LATE_ERRORS_H */
