/*
 * wait.h - waiting that ends: by a deadline, or by Ctrl-C.
 */
#ifndef WAIT_H
#define WAIT_H

#include <setjmp.h>
#include <stdbool.h>
#include <stdint.h>

/* Milliseconds of a clock that nobody sets. */
int64_t now_ms(void);
#define NEVER INT64_MAX

enum wake
{
	WAKE_READY,
	WAKE_LATE,
	WAKE_INTERRUPTED
};

/* Until the socket is ready for POLLIN or POLLOUT; socket -1: only until then. */
enum wake wait_until(int socket, short events, int64_t until);

/* From now on Ctrl-C is noted and ends no more than what waits here. */
void interrupt_catch(void);
/* While this is on, SIGTERM and SIGHUP count as Ctrl-C, so that a command can remove its temporary files. */
void interrupt_on_termination(bool on);
bool interrupt_came(void);
void interrupt_forget(void);

/* While a line is read at a prompt, Ctrl-C jumps there: the arguments of sigsetjmp() and its result are the caller's. */
extern sigjmp_buf interrupt_jump;
void interrupt_jumps(bool jumps);

#endif /* WAIT_H */
