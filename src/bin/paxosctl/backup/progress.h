/*
 * progress.h - a progress bar on standard error, if that is a terminal.
 */
#ifndef PROGRESS_H
#define PROGRESS_H

#include <stdint.h>

/* Cheap enough to call for every chunk.  "total" may be an estimate, or 0 if it is unknown. */
void progress_show(const char *activity, uint64_t bytes, uint64_t total);

/* Erases the bar, if there is one. */
void progress_end(void);

#endif /* PROGRESS_H */
