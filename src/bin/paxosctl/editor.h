/*
 * editor.h - a line typed at the terminal, with history and Tab where the system has readline or libedit.
 *
 * The library is looked for when there is a prompt, so that neither a build nor a single command needs it.
 */
#ifndef EDITOR_H
#define EDITOR_H

#include <stdbool.h>

#include "memory.h"

/* Returns what may replace "tail", the end of the line that the editor takes for the last word. */
typedef struct texts (*completer)(const char *line, const char *tail);

/* history_file: where the lines of earlier runs are; NULL: nowhere. */
void editor_open(completer complete, const char *history_file);

/* The caller's to free; NULL: the input has ended. */
char *editor_read(const char *prompt);

/* Keeps a line for the next runs. */
void editor_keep(const char *line);

#endif /* EDITOR_H */
