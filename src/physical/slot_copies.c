/*
 * slot_copies.c - copies the primary's shared replication slots to this node (U53).
 *
 * PostgreSQL's own synchronization cannot copy a slot whose consumer is away, because a new copy cannot begin in the past.  After a few
 * failovers, no node would have such a slot.  Here a copy takes the exact state of its original, and fetches the WAL and the other files that
 * this state needs.  The catalog rows are there already, because the original has protected them.
 */
#include "postgres.h"

#include <unistd.h>

#include "access/rewriteheap.h"
#include "access/timeline.h"
#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "access/xlogarchive.h"
#include "access/xlogrecovery.h"
#include "catalog/pg_database.h"
#include "miscadmin.h"
#include "storage/fd.h"
#include "storage/ipc.h"
#include "storage/lock.h"
#include "utils/builtins.h"
#include "utils/memutils.h"

#include "base/log_limit.h"
#include "pg_compat.h"
#include "physical/archiving.h"
#include "physical/board.h"
#include "physical/data_files.h"
#include "physical/disk_space.h"
#include "physical/senders.h"
#include "physical/slots.h"
#include "physical/term/term.h"
#include "store/shared/clock.h"
#include "store/shared/settings.h"
#include "store/shared/shmem.h"

#define POLL_MS 50
/* In a slot's file, the state follows a magic number, a checksum, a version and a length. */
#define STATE_OFFSET 16
#define SNAPSHOTS "pg_logical/snapshots"
#define MAPPINGS "pg_logical/mappings"
#define INCOMING_FILE "pg_logical/pgsql_tmp_incoming"
#define INCOMING_SEGMENT XLOGDIR "/pgsql_tmp_incoming"

/* The view lacks some fields, and the file has old positions.  Without a snapshot at its restart_lsn, a slot could skip transactions. */
#define ORIGINAL_COLUMNS 5
static const char originals_query[] =
	"SELECT encode(pg_read_binary_file('pg_replslot/' || slot_name || '/state', 0, 4096, true), 'hex'),"
	" restart_lsn - '0/0', coalesce(confirmed_flush_lsn - '0/0', 0),"
	" encode(pg_read_binary_file('" SNAPSHOTS "/' || translate(restart_lsn::text, '/', '-') || '.snap',"
	" 0, 500000000, true), 'hex'), pg_current_wal_flush_lsn() - '0/0' FROM pg_replication_slots AS slot"
	" WHERE NOT temporary AND restart_lsn IS NOT NULL AND (slot_type = 'physical' AND slot_name IN (SELECT "
	"regexp_split_to_table("
	"lower(current_setting('paxoskv.physical_slots', true)), '[^a-z0-9_]+')) OR"
	" to_jsonb(slot) @> '{\"failover\": true}')";

typedef struct Original
{
	ReplicationSlot slot; /* only its "data" */
	const char *snapshot; /* in hexadecimal, or NULL */
} Original;

static Link primary = {.socket = PGINVALID_SOCKET};

/* The primary's shared slots at one moment.  A standby that lags keeps them until its replay has got that far. */
static struct
{
	MemoryContext memory;
	uint64 term; /* 0 if there is no sample */
	XLogRecPtr lsn;
	List *originals;
} sample;

/* ---------------------------------------------------------------- asking the primary */

static bool await(Link *link)
{
	for (;;)
	{
		int events =
			WaitLatchOrSocket(MyLatch, link->awaited | WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH,
							  link->socket, POLL_MS, PG_WAIT_EXTENSION);

		ResetLatch(MyLatch);
		CHECK_FOR_INTERRUPTS();
		if ((events & link->awaited) != 0)
			return true;
		if (primary_read_latest_view().term != link->term)
			return link_fail(link, "The primary has changed.");
	}
}

/* The session stays open, because a login for each sample would fill the primary's log. */
static bool ask_primary(const struct control *control, const char *sql, List **values)
{
	bool is_open = primary.socket != PGINVALID_SOCKET && primary.term == control->term;

	if (!is_open)
	{
		link_close(&primary);
		primary = (Link){.term = control->term, .await = await, .socket = PGINVALID_SOCKET};
		is_open =
			senders_dial(&primary, control, NULL, NULL, false) && senders_read_reply(&primary, NULL) != 0;
	}
	*values = NIL;
	if (is_open && link_send(&primary, 'Q', sql, (int) strlen(sql) + 1) &&
		senders_read_reply(&primary, &(Reply){.values = values}) != 0)
		return true;
	link_close(&primary);
	return false;
}

/* Returns false if the slot has changed while the query read it. */
static bool add_original(char *const *row)
{
	Original *original = palloc0(sizeof(*original));
	ReplicationSlotPersistentData *data = &original->slot.data;
	XLogRecPtr restart_lsn = strtou64(row[1], NULL, 10);
	/* A consumer can confirm a position that does not exist, and which replay would never reach. */
	XLogRecPtr end = strtou64(row[4], NULL, 10);

	if (row[0] == NULL || strlen(row[0]) != 2 * (STATE_OFFSET + sizeof(*data)))
		return false;
	(void) hex_decode(row[0] + (size_t) 2 * STATE_OFFSET, 2 * sizeof(*data), (char *) data);
	if (data->persistency != RS_PERSISTENT || compat_slot_is_invalid(&original->slot))
		return true;
	if (SlotIsLogical(&original->slot))
	{
		if (data->restart_lsn != restart_lsn)
			return false;
		data->confirmed_flush = Min(end, Max(data->confirmed_flush, strtou64(row[2], NULL, 10)));
		compat_set_slot_synced(data, true);
		original->snapshot = row[3];
	}
	else
	{
		/* This standby would pass the horizons on as its own feedback, and so hold back VACUUM for good. */
		data->xmin = data->catalog_xmin = InvalidTransactionId;
		data->restart_lsn = Min(end, restart_lsn);
		namestrcpy(&data->plugin, PHYSICAL_COPY_MARK);
	}
	sample.lsn = Max(sample.lsn, Max(data->restart_lsn, data->confirmed_flush));
	sample.originals = lappend(sample.originals, original);
	return true;
}

static void take_sample(const struct control *control)
{
	MemoryContext caller;
	List *values;
	bool is_good;

	if (sample.memory == NULL)
		sample.memory = AllocSetContextCreate(TopMemoryContext, "paxoskv slots", ALLOCSET_DEFAULT_SIZES);
	MemoryContextReset(sample.memory);
	caller = MemoryContextSwitchTo(sample.memory);
	sample.originals = NIL;
	sample.lsn = InvalidXLogRecPtr;
	is_good = ask_primary(control, originals_query, &values);
	for (int i = 0; is_good && i < list_length(values); i += ORIGINAL_COLUMNS)
		is_good =
			add_original((char *[]){list_nth(values, i), list_nth(values, i + 1), list_nth(values, i + 2),
									list_nth(values, i + 3), list_nth(values, i + 4)});
	sample.term = is_good ? control->term : 0;
	MemoryContextSwitchTo(caller);
}

/* ---------------------------------------------------------------- the files that a slot needs */

static int create_file(const char *path)
{
	int file = OpenTransientFile(path, O_WRONLY | O_CREAT | O_TRUNC);

	if (file < 0)
		ereport(ERROR, (errcode_for_file_access(), errmsg("could not create file \"%s\": %m", path)));
	return file;
}

static void add_file(const char *path, const char *hexadecimal)
{
	char *bytes;
	ssize_t length;
	int file;

	if (hexadecimal == NULL || file_exists(path))
		return;
	bytes = palloc(strlen(hexadecimal) / 2 + 1);
	length = (ssize_t) hex_decode(hexadecimal, strlen(hexadecimal), bytes);
	file = create_file(INCOMING_FILE);
	errno = ENOSPC;
	if (write(file, bytes, length) != length)
		ereport(ERROR, (errcode_for_file_access(), errmsg("could not write file \"%s\": %m", INCOMING_FILE)));
	(void) CloseTransientFile(file);
	(void) durable_rename(INCOMING_FILE, path, ERROR);
}

/* These say where VACUUM FULL has moved catalog rows.  Replay writes the later ones, which a failover could still undo. */
static void fetch_mappings(const struct control *control)
{
	XLogRecPtr replayed = GetXLogReplayRecPtr(NULL);
	List *values;

	if (!ask_primary(control,
					 "SELECT name, encode(pg_read_binary_file('" MAPPINGS "/' || name, 0, 500000000, true),"
					 " 'hex') FROM pg_ls_dir('" MAPPINGS "') AS name",
					 &values))
		ereport(ERROR, (errcode(ERRCODE_CONNECTION_FAILURE), errmsg("could not query the primary"),
						errdetail_internal("%s", primary.failure)));
	for (int i = 0; i < list_length(values); i += 2)
	{
		uint32 field[6];

		if (sscanf(list_nth(values, i), LOGICAL_REWRITE_FORMAT, &field[0], &field[1], &field[2], &field[3],
				   &field[4], &field[5]) == lengthof(field) &&
			((uint64) field[2] << 32 | field[3]) < replayed)
			add_file(file_join(MAPPINGS, list_nth(values, i)), list_nth(values, i + 1));
	}
}

static void download_segment(const struct control *control, XLogSegNo segment, const char *name)
{
	int file = create_file(INCOMING_SEGMENT);

	if (archiving_download(control, control->primary_id, segment, name, file) != JOB_DONE)
		ereport(ERROR,
				(errcode(ERRCODE_IO_ERROR), errmsg("could not fetch WAL segment %s from the primary", name)));
	(void) CloseTransientFile(file);
}

/* A node that has cloned has kept most segments.  Each timeline is written only once, so the name of a complete one identifies its contents. */
static void fetch_segment(const struct control *control, XLogSegNo segment, const char *name, int64 n_missing)
{
	if (!archiving_take_kept_segment(control, name, INCOMING_SEGMENT))
	{
		if (n_missing * wal_segment_size > (int64) (disk_room(XLOGDIR) / 2))
			ereport(ERROR, (errcode(ERRCODE_DISK_FULL),
							errmsg("the WAL that the slot needs would take over half of the free disk space"),
							errhint("Let the slot's consumer catch up, or free some space.")));
		download_segment(control, segment, name);
	}
	/* Otherwise this node would archive the segment a second time after its promotion. */
	XLogArchiveForceDone(name);
	(void) durable_rename(INCOMING_SEGMENT, file_join(XLOGDIR, name), ERROR);
}

/* Going backward leaves no gap in pg_wal, which would stop the WAL summarizer. */
static void fetch_wal(const struct control *control, XLogSegNo first)
{
	List *history = readTimeLineHistory((TimeLineID) control->term);
	int n_kept = list_length(file_names_in(UNARCHIVED_WAL));
	MemoryContext memory =
		AllocSetContextCreate(CurrentMemoryContext, "paxoskv segment", ALLOCSET_DEFAULT_SIZES);
	MemoryContext caller = MemoryContextSwitchTo(memory);

	for (XLogSegNo segment = GetXLogReplayRecPtr(NULL) / wal_segment_size; segment-- > first;)
	{
		char name[MAXFNAMELEN];

		/* PostgreSQL refuses to read a segment that it has removed since it started, even if the file is back. */
		if (XLogGetLastRemovedSegno() >= first)
			ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
							errmsg("this node has already removed WAL that the slot needs"),
							errhint("Let the slot's consumer catch up, or restart this node.")));
		MemoryContextReset(memory);
		XLogFileName(name, tliOfPointInHistory((segment + 1) * wal_segment_size - 1, history), segment,
					 wal_segment_size);
		if (!file_exists(file_join(XLOGDIR, name)))
			fetch_segment(control, segment, name, (int64) (segment + 1 - first) - n_kept);
	}
	MemoryContextSwitchTo(caller);
}

/* ---------------------------------------------------------------- the copies */

static void unlock_database(int code, Datum argument)
{
	LockReleaseSession(DEFAULT_LOCKMETHOD);
}

/* The replay of DROP DATABASE fails if one of that database's slots is in use.  This process has no timer for the deadlock detector, so it polls. */
static void lock_database(Oid database)
{
	static bool has_callback = false;
	LOCKTAG tag;

	if (!has_callback)
		before_shmem_exit(unlock_database, (Datum) 0);
	has_callback = true;
	SET_LOCKTAG_OBJECT(tag, InvalidOid, DatabaseRelationId, database, 0);
	while (OidIsValid(database) && LockAcquire(&tag, AccessShareLock, true, true) == LOCKACQUIRE_NOT_AVAIL)
		term_sleep(POLL_MS);
}

static void set_state(const ReplicationSlotPersistentData *data)
{
	SpinLockAcquire(&MyReplicationSlot->mutex);
	MyReplicationSlot->data = *data;
	SpinLockRelease(&MyReplicationSlot->mutex);
	ReplicationSlotsComputeRequiredLSN();
}

/* Gives the acquired slot the original's state.  As in PostgreSQL, a horizon advances only after it has been saved. */
static void save_copy(const Original *original)
{
	const ReplicationSlotPersistentData *data = &original->slot.data;

	add_file(psprintf(SNAPSHOTS "/%X-%X.snap", LSN_FORMAT_ARGS(data->restart_lsn)), original->snapshot);
	set_state(data);
	ReplicationSlotMarkDirty();
	ReplicationSlotSave();
	SpinLockAcquire(&MyReplicationSlot->mutex);
	MyReplicationSlot->effective_xmin = InvalidTransactionId;
	MyReplicationSlot->effective_catalog_xmin = data->catalog_xmin;
	SpinLockRelease(&MyReplicationSlot->mutex);
	ReplicationSlotsComputeRequiredXmin(false);
	ReplicationSlotsComputeRequiredLSN();
	ReplicationSlotRelease();
}

/*
 * The original may have advanced since the sample, and replay may have removed catalog rows that the sample's state needs.  Once the copy has
 * its horizon, any further removal invalidates it.
 */
static bool secure_horizon(const struct control *control, ReplicationSlotPersistentData *data,
						   TransactionId xmin)
{
	List *values;

	data->catalog_xmin = MyReplicationSlot->effective_catalog_xmin = xmin;
	set_state(data);
	return ask_primary(
			   control,
			   psprintf("SELECT 1 FROM pg_replication_slots WHERE slot_name = '%s' AND catalog_xmin = '%u'",
						NameStr(data->name), xmin),
			   &values) &&
		   values != NIL && !compat_slot_is_invalid(MyReplicationSlot);
}

/* An ephemeral slot retains the files as they arrive, and does not survive an error or a crash.  Without a horizon and a database, it cannot hold up replay. */
static void create_copy(const struct control *control, const Original *original)
{
	ReplicationSlotPersistentData data = original->slot.data;

	if (SlotIsLogical(&original->slot) && wal_level < WAL_LEVEL_LOGICAL)
		ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
						errmsg("this node could not start again with a logical slot"),
						errhint("Set \"wal_level\" to \"logical\" on this node, and restart it.")));
	data.persistency = RS_EPHEMERAL;
	data.catalog_xmin = InvalidTransactionId;
	data.database = InvalidOid;
	compat_set_slot_synced(&data, false);
	compat_create_slot(NameStr(data.name), RS_EPHEMERAL);
	set_state(&data);
	fetch_wal(control, data.restart_lsn / wal_segment_size);
	data.database = original->slot.data.database;
	lock_database(data.database);
	set_state(&data);
	if (SlotIsLogical(&original->slot))
	{
		fetch_mappings(control);
		if (!secure_horizon(control, &data, original->slot.data.catalog_xmin))
		{
			ReplicationSlotRelease();
			return;
		}
	}
	save_copy(original);
	ereport(LOG, (errmsg("paxoskv has copied replication slot \"%s\" from the primary", NameStr(data.name))));
}

/* After a failover, a copy can be ahead of the new original.  It is then still a state that the consumer has reached, so it stays. */
static bool should_advance(const ReplicationSlot *copy, const ReplicationSlot *original)
{
	const ReplicationSlotPersistentData *old = &copy->data;
	const ReplicationSlotPersistentData *next = &original->data;

	if (Max(old->restart_lsn, old->confirmed_flush) > GetXLogReplayRecPtr(NULL))
		return true;
	if (next->restart_lsn < old->restart_lsn || next->confirmed_flush < old->confirmed_flush ||
		(SlotIsLogical(original) && TransactionIdPrecedes(next->catalog_xmin, old->catalog_xmin)))
		return false;
	/* Any field counts, whichever the server's version has.  Different padding would only cause a needless write. */
	return memcmp((const char *) next, (const char *) old, sizeof(*next)) != 0;
}

static const ReplicationSlot *find_slot(const List *slots, const char *name)
{
	ListCell *cell;

	foreach (cell, slots)
		if (strcmp(NameStr(((const ReplicationSlot *) lfirst(cell))->data.name), name) == 0)
			return lfirst(cell);
	return NULL;
}

/* A slot of the same name, such as a former primary's original, becomes the copy.  One that a consumer uses on this node is left alone. */
static void update_copy(const struct control *control, const char *name)
{
	const Original *original = (const Original *) find_slot(sample.originals, name);
	const ReplicationSlot *copy = slots_find(name);

	if (copy != NULL && copy->active_pid != 0)
		return;
	if (copy != NULL)
		lock_database(copy->data.database);
	if (copy != NULL &&
		(original == NULL || compat_slot_is_invalid(copy) || copy->data.restart_lsn == InvalidXLogRecPtr ||
		 copy->data.database != original->slot.data.database ||
		 (!slots_is_shared(copy) && !should_advance(copy, &original->slot))))
	{
		compat_acquire_slot(name);
		/* ReplicationSlotDrop() would refuse a copy. */
		MyReplicationSlot->data.persistency = RS_EPHEMERAL;
		ReplicationSlotRelease();
		unlock_database(0, (Datum) 0);
		copy = NULL;
	}
	if (copy == NULL && original != NULL)
		create_copy(control, original);
	else if (copy != NULL)
	{
		/* This also keeps idle_replication_slot_timeout from invalidating the copy of a slot that is in use. */
		compat_acquire_slot(name);
		if (should_advance(copy, &original->slot))
			save_copy(original);
		else
			ReplicationSlotRelease();
	}
}

static void create_original(const struct control *control, const char *name)
{
	const ReplicationSlot *slot = SearchNamedReplicationSlot(name, true);

	if (slot == NULL)
		compat_create_slot(name, RS_PERSISTENT);
	else if (SlotIsPhysical(slot) && slot->data.restart_lsn == InvalidXLogRecPtr && slot->active_pid == 0 &&
			 !compat_slot_is_invalid(slot))
		compat_acquire_slot(name);
	else
		return;
	ReplicationSlotReserveWal();
	ReplicationSlotMarkDirty();
	ReplicationSlotSave();
	ReplicationSlotRelease();
}

/* ---------------------------------------------------------------- a turn */

static void publish_missing(const char *name)
{
	LWLockAcquire(paxos_shared->status_lock, LW_EXCLUSIVE);
	strlcpy(paxos_shared->state.vitals.missing_slot, name, NAMEDATALEN);
	LWLockRelease(paxos_shared->status_lock);
}

/* An error, such as a lack of free slots, must affect neither the other slots nor the worker's other job. */
static bool try_slot(void (*work)(const struct control *, const char *), const struct control *control,
					 const char *name)
{
	static struct log_limit failures;
	MemoryContext context = CurrentMemoryContext;
	volatile bool is_done = true;

	PG_TRY();
	{
		work(control, name);
	}
	PG_CATCH();
	{
		const ErrorData *error;

		MemoryContextSwitchTo(context);
		error = CopyErrorData();
		FlushErrorState();
		LWLockReleaseAll();
		AtEOXact_Files(false);
		if (MyReplicationSlot != NULL)
			ReplicationSlotRelease();
		if (log_limit_pass(&failures, clock_ms(), NULL))
			ereport(LOG,
					(errcode(error->sqlerrcode),
					 errmsg("paxoskv could not maintain replication slot \"%s\": %s", name, error->message),
					 error->hint != NULL ? errhint("%s", error->hint) : 0));
		is_done = false;
	}
	PG_END_TRY();
	unlock_database(0, (Datum) 0);
	return is_done;
}

/* Returns the names of the slots to drop, followed by those to copy. */
static List *list_copies(void)
{
	List *names = NIL;
	ListCell *cell;

	foreach (cell, slots_list_shared())
	{
		ReplicationSlot *slot = lfirst(cell);

		if (find_slot(sample.originals, NameStr(slot->data.name)) == NULL)
			names = lappend(names, NameStr(slot->data.name));
	}
	foreach (cell, sample.originals)
		names = lappend(names, NameStr(((Original *) lfirst(cell))->slot.data.name));
	return names;
}

/* Returns whether there is a sample to go by.  A copy that was ahead of this node's WAL would skip what the node writes there after its promotion. */
static bool prepare_sample(const struct control *control)
{
	if (!slots_may_exist_on(control->primary_id) && slots_oldest_lsn() == PG_UINT64_MAX)
	{
		link_close(&primary);
		sample.originals = NIL;
		return true;
	}
	if (sample.term != control->term)
		take_sample(control);
	return sample.term != 0 && GetXLogReplayRecPtr(NULL) >= sample.lsn;
}

void slot_copies_maintain(const struct control *control, bool follows_primary)
{
	static uint64 due_ms = 0;
	bool is_primary = primary_active_term() != 0;
	const char *missing = "";
	ListCell *cell;

	if (!follows_primary)
		link_close(&primary);
	if ((!follows_primary && !is_primary) || clock_ms() < due_ms ||
		strstr(paxoskv_suspend_at, "slot_copies") != NULL)
		return;
	due_ms = clock_ms() + SLOT_COPIES_INTERVAL_MS;
	if (!is_primary && !prepare_sample(control))
		return;
	sample.term = 0;
	foreach (cell, is_primary ? paxoskv_settings_physical_slots() : list_copies())
		if (!try_slot(is_primary ? create_original : update_copy, control, lfirst(cell)))
			missing = lfirst(cell);
	publish_missing(missing);
	if (missing[0] == '\0')
		pg_atomic_write_u32(&physical_board->has_copied_slots, 1);
}
