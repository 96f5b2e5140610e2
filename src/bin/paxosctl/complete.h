/*
 * complete.h - what a line may go on with, for Tab at the prompt and in a shell.
 */
#ifndef COMPLETE_H
#define COMPLETE_H

#include "memory.h"
#include "session.h"

/*
 * Returns the candidates for the last word of a line that begins with a command; the caller frees them.  "tail" is the end of
 * the line that the editor replaces, or NULL for the tail that line_split() finds.  Each candidate is that tail followed
 * by the rest of a word, safely quoted.  Words that cannot be quoted safely there are left out.
 */
struct texts complete_line(struct session *session, const char *line, const char *tail);

#endif /* COMPLETE_H */
