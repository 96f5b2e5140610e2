/*
 * prompt.h - commands line by line: typed at a prompt, or from standard input.
 */
#ifndef PROMPT_H
#define PROMPT_H

#include "arguments.h"
#include "exit_status.h"
#include "session.h"

/* The arguments are the command line's: its options hold for every line. */
enum exit_status prompt_run(struct session *session, const struct arguments *arguments);

#endif /* PROMPT_H */
