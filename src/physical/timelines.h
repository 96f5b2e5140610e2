/*
 * timelines.h - timeline history files and promotion, such that each term has the timeline of its number (U6, U7).
 *
 * PostgreSQL finds the newest timeline by probing for consecutive history files, and promotes to the first number without one.  So a term
 * that never wrote any WAL needs a *filler*: a history file without entries.
 */
#ifndef PAXOSKV_PHYSICAL_TIMELINES_H
#define PAXOSKV_PHYSICAL_TIMELINES_H

#include "postgres.h"

#include "access/xlogdefs.h"
#include "nodes/pg_list.h"

#include "physical/rules/control.h"

/* Before recovery begins, which would take a filler for its target. */
extern void timelines_drop_last_fillers(void);
/* Deletes the WAL segments and history files of all later timelines. */
extern void timelines_forget_after(TimeLineID timeline);
/* Returns the history file of an earlier timeline, given that of a later one: a part of it, or else a filler. */
extern char *timelines_derive_history(const char *history, TimeLineID timeline);
/* Like readTimeLineHistory(), for the contents of that timeline's file. */
extern List *timelines_parse_history(const char *text, TimeLineID timeline);
/* The timeline and the name of the file that has all of that segment, according to a history. */
extern TimeLineID timelines_of_segment(XLogSegNo segment, List *history);
extern char *timelines_segment_name(XLogSegNo segment, List *history);
/* U8: whether WAL that ends at the position is a prefix of that history, whose newest timeline has no end. */
extern bool timelines_contain(List *history, struct wal_position position);

/* Makes pg_promote() and "pg_ctl promote" fail. */
extern void timelines_block_promotion(void);
/* Makes the next promotion take that timeline. */
extern void timelines_skip_to(TimeLineID parent, TimeLineID timeline);
extern void timelines_promote(void);

#endif /* PAXOSKV_PHYSICAL_TIMELINES_H */
