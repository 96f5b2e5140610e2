/*
 * history_rows.h - names and reads the rows that hold the history of keys (K13).
 *
 * They are in HISTORY_PARTITION, so the state hash, snapshots, backups and dumps cover them.  This is version 1 of their format, in which
 * <length> is that of the partition, in bytes:
 *
 *	 floor/<length>/<partition>/<prefix>
 *		"<revision>": every later change of a key with this prefix has a record.  Apply records changes for as long as this row exists.
 *		No change whose record is gone was later than the row's date.  Retention counts from its create revision at the earliest.
 *	 <length>/<partition>/<key> 0x01 0x01 <revision in 16 hexadecimal digits>
 *		"<role tag> <1 if the key expired, else 0> <revision> <create revision> <written at> <value>": a *record* of the change at that
 *		revision.  The last four fields describe the key before the change, and the revisions are 0 if it did not exist.  The row's own time
 *		is that of the change.  A byte 0x01 in the key is followed by 0x02, so that records sort by key and then by revision.
 *
 * What a change has written is in the key's next record, or else in the key itself.  So a current value is stored only once, nothing has to
 * be copied when a history begins, and the oldest records can simply be deleted.
 */
#ifndef PAXOSKV_CATALOG_HISTORY_ROWS_H
#define PAXOSKV_CATALOG_HISTORY_ROWS_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "store/catalog/kv_scan.h"
#include "libs/command/policy.h"

#define HISTORY_FLOOR "floor/"
/* Apply compares each written key with all the prefixes of its partition. */
#define HISTORIES_MAX 100

/* ---------------------------------------------------------------- histories */

typedef struct KeptHistory
{
	KeyRange keys; /* the partition and the start, which is the prefix, are zero-terminated */
	uint64 floor;
	/* These are of the floor's row. */
	uint64 floor_revision;
	uint64 create_revision;
	int64 floor_date_us;
} KeptHistory;

typedef struct HistoryLimits
{
	uint64 retention_ms;
	int64 max_bytes;
} HistoryLimits;

/* Returns the key of a history's row; "kind" is POLICY_HISTORY or HISTORY_FLOOR. */
extern char *history_name(const char *kind, const char *partition, const char *prefix);
/* Reads a name without its kind.  The partition is empty if the name is malformed. */
extern KeptHistory history_of_name(const char *name, uint32 length);
extern KeptHistory history_of_floor(const char *key, uint32 key_length, const char *value,
									uint32 value_length);
extern bool history_is_floor(const struct operation *operation);

/* Returns the KeptHistories of a partition, or of all for NULL.  Without a snapshot, this sees the latest state. */
extern List *history_kept(const char *partition, Snapshot snapshot, MemoryContext memory);
extern HistoryLimits history_limits(const KeptHistory *kept);
/* Narrows a range to the history's keys.  Returns false if none are left. */
extern bool history_narrow(const KeptHistory *kept, KeyRange *keys);
/* Returns the history that has all these keys in the active snapshot, or NULL. */
extern const KeptHistory *history_covering(const KeyRange *keys);

/* These return rows of HISTORY_PARTITION. */
extern KeyRange history_floor_range(const KeptHistory *kept);
extern KeyRange history_records_range(const KeyRange *keys);
extern KeyRange history_records_after(const KeyRange *key, uint64 revision); /* of one key */
/* Returns an operation on such a row, which points to the given strings.  The value is NULL except for a put. */
extern struct operation history_operation(enum operation_kind kind, const char *key, const char *value);
/* Returns an operation that writes the floor's row as described.  Unlike a put, it need not take the date from its command's header. */
extern struct operation history_import_of_floor(const KeptHistory *kept);

/* ---------------------------------------------------------------- changes */

typedef struct KeyChange
{
	const char *key;
	uint32 key_length;
	uint64 revision;
	int64 changed_at_us; /* since 1970 */
	uint32 role_tag;     /* 0 if it is not known */
	bool is_expiry;
	struct key_state before;
	/* Only history_walk() sets these. */
	struct key_state after;
	uint64 until;     /* the revision of the key's next change, or PG_UINT64_MAX */
	bool is_recorded; /* otherwise this is the write of the oldest known version, and "before" is unknown */
} KeyChange;

/* Returns the put of a change's record. */
extern struct operation history_put_of_change(const char *partition, uint32 partition_length,
											  const KeyChange *change);

#define HISTORY_END ((uint64) PG_INT64_MAX)

typedef enum HistoryScope
{
	ALL_KEYS,
	RECORDED_KEYS /* only those that have a record */
} HistoryScope;

/*
 * Passes on the changes of the keys in the active snapshot, ordered by key and then by revision.  Each is valid only during its call.  A key's
 * first is its version at revision "from", as an unrecorded change, and none follows that is later than "through".  The walk ends
 * when "visit" returns false.
 */
extern void history_walk(const KeyRange *keys, uint64 from, uint64 through, HistoryScope scope,
						 bool (*visit)(const KeyChange *change, void *argument), void *argument);
/*
 * Returns what the first change of one key after the revision has replaced, or else the key's row, in the active snapshot.  That is the
 * version at the revision if the history reaches back so far, as it does if *has_earlier is set.  That pointer may be NULL.
 */
extern struct key_state history_version_at(const KeyRange *key, uint64 revision, bool *has_earlier);

#endif /* PAXOSKV_CATALOG_HISTORY_ROWS_H */
