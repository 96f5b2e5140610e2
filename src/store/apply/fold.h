/*
 * fold.h - a batch in progress: the keys that it names, and the operations that change them.
 */
#ifndef PAXOSKV_APPLY_FOLD_H
#define PAXOSKV_APPLY_FOLD_H

#include "pg_compat.h"
#include "store/apply/apply.h"
#include "store/catalog/policy_rows.h"

/* A row's value for as long as it is looked at. */
typedef struct Value
{
	const char *bytes;
	uint32 length;
	MemoryContext memory; /* NULL: it is in memory anyway */
} Value;

typedef struct Fold
{
	struct row_table_hash *table;
	ApplyRow **rows;
	int n_rows;
	int room;
	StoreRows *store; /* NULL until there are rows */
	ApplyState *state;
	uint64 own_session; /* of this node: its clients wait for details */
	Size details_bytes; /* kept for them so far */
	MemoryContext details_context;
	bool policy_changed; /* by the last command, which therefore ends the batch (V4) */
	Value purged_key;    /* at which the last purge has reached its limit, or empty */
} Fold;

/* n_keys is an estimate. */
extern void fold_init(Fold *fold, ApplyState *state, int n_keys);
/* Writes the rows and closes the table. */
extern void fold_end(Fold *fold);

/* Opens the table unless it is open.  What this allocates has to last until fold_end(). */
extern void fold_open_table(Fold *fold);

/* Returns the row of the operation's key.  All rows are named this way first, and then read by fold_read_rows(). */
extern ApplyRow *fold_find_row(Fold *fold, const struct operation *operation);
extern void fold_read_rows(Fold *fold);
/* The same for a row that turns out to be needed later.  The key is copied. */
extern ApplyRow *fold_load_row(Fold *fold, const struct operation *operation);
/* Returns the row of a key in the operation's partition, or NULL if the batch has not named it. */
extern ApplyRow *fold_named_row(Fold *fold, const struct operation *operation, const char *key,
								uint32 key_length);

extern Value fold_fetch_value(Fold *fold, const ApplyRow *row);
/* The same, but reads at most "limit" bytes from the table, so that a short operation cannot cause much work. */
extern Value fold_fetch_prefix(Fold *fold, const ApplyRow *row, uint32 limit);
extern void fold_release_value(Value value);

/* The value is NULL unless it is in memory. */
static inline struct key_state fold_state(const ApplyRow *row)
{
	return (struct key_state){row->exists,       row->revision,      row->create_revision, row->value,
							  row->value_length, row->written_at_us, row->expiry};
}

/* Brings the state's hash and row count up to date. */
extern void fold_count_rows(Fold *fold);
/* Brings the table up to date as well. */
extern void fold_write_rows(Fold *fold);

static inline uint64 fold_revision(const Fold *fold, const ApplyEntry *entry)
{
	return entry->slot + fold->state->revision_offset;
}

/* Writes or deletes a row as another shard has it, without an event. */
extern void fold_import(Fold *fold, const ApplyEntry *entry, const struct operation *operation);
/*
 * Creates the operation's key with this state, without an event, unless it exists.  The row goes into the table at once, so that one short
 * command can create any number of them.  Returns whether it was created.
 */
extern bool fold_add_row(Fold *fold, const struct operation *operation, struct key_state state);
/* Runs an operation on one key.  A value in the result is NULL unless it is in memory. */
extern struct operation_result fold_key(Fold *fold, const ApplyEntry *entry,
										const struct entry_header *header, const struct operation *operation);
/* As evaluate(), for a state of this row.  It fetches the stored value if that is needed, and does not change the row. */
extern enum operation_failure fold_evaluate(Fold *fold, const ApplyRow *row,
											const struct operation *operation, struct write_context write,
											struct key_state *state, struct operation_result *result);
pg_noreturn extern void fold_raise_unknown(const ApplyEntry *entry, const struct operation *operation);
/* These return what they have removed. */
extern int64 fold_clear(Fold *fold, const ApplyEntry *entry, const struct operation *operation);
extern Usage fold_delete_range(Fold *fold, const ApplyEntry *entry, const struct operation *operation);

#endif /* PAXOSKV_APPLY_FOLD_H */
