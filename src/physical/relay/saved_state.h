/*
 * saved_state.h - a relay's copy of its session's state (M38).
 */
#ifndef PAXOSKV_PRIMARY_RELAY_SAVED_STATE_H
#define PAXOSKV_PRIMARY_RELAY_SAVED_STATE_H

#include "postgres.h"

#include "lib/stringinfo.h"

/* Starts with no records, in the current memory context. */
extern void saved_state_begin(void);
/* A RecordSink. */
extern void saved_state_put(uint64 key, const char *bytes, int length);

/* The callbacks of a conversation.  A reported record only counts once the client has the reply that it belongs to. */
extern void saved_state_take_report(void *argument, const char *bytes, size_t length, bool is_last);
extern void saved_state_confirm(void *argument);
extern void saved_state_discard_unconfirmed(void);

/* Appends the argument for session_resume() to the buffer, and returns that. */
extern StringInfo saved_state_encode(StringInfo state, int flags);
/* Returns the body of the Parse message for the unnamed statement, or NULL. */
extern const char *saved_state_unnamed(int *length);

#endif /* PAXOSKV_PRIMARY_RELAY_SAVED_STATE_H */
