/*
 * exit_status.h - what the program exits with, and what each command returns.
 */
#ifndef EXIT_STATUS_H
#define EXIT_STATUS_H

enum exit_status
{
	EXIT_DONE = 0,
	EXIT_NOT_SO = 1,   /* done, and the answer is no: no such key, a condition that does not hold */
	EXIT_NOT_DONE = 2, /* certainly not done, now or later */
	EXIT_UNKNOWN = 3   /* it may have been done */
};

#endif /* EXIT_STATUS_H */
