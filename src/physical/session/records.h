/*
 * records.h - a session's state as a set of records, which its relay keeps without reading them (M38).
 *
 * docs/internals/wire.md has their formats.  All text is in the database's encoding.
 */
#ifndef PAXOSKV_PRIMARY_SESSION_RECORDS_H
#define PAXOSKV_PRIMARY_SESSION_RECORDS_H

#include "postgres.h"

#include "lib/stringinfo.h"
#include "utils/guc_tables.h"

/* The keys of records.  Each named statement has its own, from RECORD_FIRST_STATEMENT on. */
#define RECORD_SETTINGS 1
#define RECORD_UNNAMED                                                                                       \
	3 /* a hash of the result types, and then the body of a Parse message for the relay to send */
#define RECORD_ORIGINS 4
#define RECORD_FIRST_STATEMENT 16
/* The process IDs and the defaults of the settings.  Nodes of 0.7.0 expect the header. */
#define RECORD_LOGIN PG_UINT64_MAX
#define LOGIN_HEADER "\0?\0\0\0\0\0"

#define UNNAMED_HASH_BYTES 8
/* The limit for the settings, and for all statements together. */
#define RECORD_BYTES_MAX (32 * 1024 * 1024)

/* Takes a new or changed record.  A length of 0 deletes it. */
typedef void (*RecordSink)(uint64 key, const char *bytes, int length);

static inline void record_add_text(StringInfo record, const char *text)
{
	appendBinaryStringInfo(record, text, (int) strlen(text) + 1);
}

/* ---- variables.c */

/* Returns "saved" as text, or the current value if that is NULL.  Unlike SHOW, this neither rounds numbers nor checks privileges. */
extern const char *variables_exact_value(struct config_generic *setting, const union config_var_val *saved);
/* Returns the session's settings as they will be once its transaction has committed.  Reads no catalogs. */
extern StringInfo variables_save(void);
extern void variables_restore(StringInfo record);
/* Sends a ParameterStatus message for every setting that has one. */
extern void variables_announce(void);

/* ---- defaults.c */

/* Reads no catalogs. */
extern void defaults_save(StringInfo record);
/* Needs a transaction, and must precede variables_restore(). */
extern void defaults_restore(StringInfo record);

/* ---- prepared.c */

/* Needs a transaction. */
extern void prepared_begin_tracking(void);
/* After ParseComplete, BindComplete and PREPARE. */
extern void prepared_note_parse(void);
extern void prepared_note_bind(void);
extern void prepared_note_named(const char *name);
/* Takes a ParameterDescription.  Raises an error if its statement was lost in a move. */
extern void prepared_check_parameters(const char *body, size_t length);
/* Call this for each reply that can be the last one to a message. */
extern void prepared_note_encoding(void);
/* At the end of a request, or just before its last commit.  Returns an enum session_pin. */
extern int prepared_settle(bool is_idle);
/* Whether the client is expected to bind the unnamed statement in a later request. */
extern bool prepared_keeps_unnamed(void);
/* Passes on the changes since the last call.  Reads no catalogs. */
extern void prepared_report(RecordSink sink);
/* Needs a transaction. */
extern void prepared_restore(uint64 key, StringInfo record, bool is_reported);
/* The relay has sent the unnamed statement, if there is one. */
extern void prepared_end_restore(bool is_reported);
extern void prepared_drop_all(void);

/* ---- origins.c */

/* A ReplyGate for RowDescription. */
extern bool origins_check_description(const char *body, size_t length);
extern void origins_report(RecordSink sink);
extern void origins_restore(StringInfo saved);

/* ---- pins.c */

extern void pins_note_utility(const Node *statement);
/* Takes an enum session_pin that lasts until the session ends. */
extern void pins_set_permanent(int pin);
/* The current statement or transaction may create a pin. */
extern void pins_suspect(void);
/* Returns an enum session_pin.  It is only exact at an idle point. */
extern int pins_find(bool is_idle);

#endif /* PAXOSKV_PRIMARY_SESSION_RECORDS_H */
