/*
 * slots.c - tells which nodes have the shared replication slots, and keeps any slot from resuming with a gap.
 *
 * slot_copies.c makes the copies, and outsiders.c keeps the consumers from getting ahead of the majority.
 */
#include "postgres.h"

#include <unistd.h>

#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "access/xlogrecovery.h"
#include "common/hashfn.h"
#include "storage/procarray.h"
#include "utils/guc_tables.h"

#include "pg_compat.h"
#include "physical/board.h"
#include "physical/data_files.h"
#include "physical/slots.h"
#include "store/shared/settings.h"
#include "store/shared/shmem.h"

#define COUNT_SHIFT 48
#define PROMOTION_POLLS 1000
#define SLOT_DIRECTORY "pg_replslot"
/* See slots_install(). */
#define HIDDEN_DIRECTORY "pgsql_tmp_replslot"

/* ---------------------------------------------------------------- this node's slots */

/* Requires ReplicationSlotControlLock.  Returns NULL for a slot that is temporary or is being created. */
static ReplicationSlot *copy_entry(ReplicationSlot *slot)
{
	ReplicationSlot *copy;

	if (slot == NULL || !slot->in_use)
		return NULL;
	copy = palloc(sizeof(*copy));
	SpinLockAcquire(&slot->mutex);
	*copy = *slot;
	SpinLockRelease(&slot->mutex);
	return copy->data.persistency == RS_PERSISTENT ? copy : NULL;
}

List *slots_list(void)
{
	List *slots = NIL;

	LWLockAcquire(ReplicationSlotControlLock, LW_SHARED);
	for (int i = 0; i < max_replication_slots; i++)
	{
		ReplicationSlot *copy = copy_entry(&ReplicationSlotCtl->replication_slots[i]);

		if (copy != NULL)
			slots = lappend(slots, copy);
	}
	LWLockRelease(ReplicationSlotControlLock);
	return slots;
}

const ReplicationSlot *slots_find(const char *name)
{
	const ReplicationSlot *copy;

	LWLockAcquire(ReplicationSlotControlLock, LW_SHARED);
	copy = copy_entry(SearchNamedReplicationSlot(name, false));
	LWLockRelease(ReplicationSlotControlLock);
	return copy;
}

/* A standby copies what the primary lists, whatever its own setting.  That only tells it which of its slots were originals. */
static bool is_shared(const ReplicationSlot *slot, const List *physical_names)
{
	ListCell *cell;

	/* A copy keeps its mark when it becomes the original, even if "failover" is then turned off.  No user could drop that on a standby. */
	if (SlotIsLogical(slot))
		return compat_slot_fails_over(slot) || (RecoveryInProgress() && compat_slot_is_synced(slot));
	if (RecoveryInProgress() && strcmp(NameStr(slot->data.plugin), PHYSICAL_COPY_MARK) == 0)
		return true;
	foreach (cell, physical_names)
		if (strcmp(lfirst(cell), NameStr(slot->data.name)) == 0)
			return true;
	return false;
}

bool slots_is_shared(const ReplicationSlot *slot)
{
	/* For a standby's copy, the first call saves parsing the setting. */
	return is_shared(slot, NIL) || is_shared(slot, paxoskv_settings_physical_slots());
}

List *slots_list_shared(void)
{
	const List *physical_names = paxoskv_settings_physical_slots();
	List *shared = NIL;
	ListCell *cell;

	foreach (cell, slots_list())
		if (is_shared(lfirst(cell), physical_names))
			shared = lappend(shared, lfirst(cell));
	return shared;
}

uint64 slots_digest(void)
{
	uint64 digest = 0;
	ListCell *cell;

	foreach (cell, slots_list_shared())
	{
		const ReplicationSlot *slot = lfirst(cell);

		if (!compat_slot_is_invalid(slot) && slot->data.restart_lsn != InvalidXLogRecPtr)
			digest += (UINT64CONST(1) << COUNT_SHIFT) +
					  hash_combine(string_hash(NameStr(slot->data.name), NAMEDATALEN), slot->data.database);
	}
	return digest;
}

XLogRecPtr slots_oldest_lsn(void)
{
	XLogRecPtr oldest = PG_UINT64_MAX;
	ListCell *cell;

	foreach (cell, slots_list_shared())
	{
		const ReplicationSlot *slot = lfirst(cell);

		if (slot->data.restart_lsn != InvalidXLogRecPtr)
			oldest = Min(oldest, slot->data.restart_lsn);
	}
	return oldest;
}

/* ---------------------------------------------------------------- the other nodes' slots */

/* Returns false if the node has not reported its slots, which release 0.7.0 never does. */
static bool find_digest(uint32 node_id, uint64 *digest)
{
	const StateBoard *board = &paxos_shared->state;
	bool is_known = false;

	if (node_id == (uint32) paxoskv_node_id)
	{
		*digest = slots_digest();
		return true;
	}
	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	for (const NodeState *node = board->nodes; node < board->nodes + board->n_nodes; node++)
		if (node->node_id == node_id && (is_known = node->details.server_version != 0))
			*digest = node->details.slots;
	LWLockRelease(paxos_shared->status_lock);
	return is_known;
}

bool slots_may_exist_on(uint32 node_id)
{
	uint64 digest;

	return !find_digest(node_id, &digest) || digest != 0;
}

bool slots_differ(uint32 node_id, uint32 primary_id)
{
	uint64 wanted;
	uint64 digest;

	return find_digest(primary_id, &wanted) && find_digest(node_id, &digest) && digest != wanted;
}

bool slots_are_being_created(void)
{
	bool is_found = false;

	LWLockAcquire(ReplicationSlotControlLock, LW_SHARED);
	for (int i = 0; i < max_replication_slots; i++)
	{
		const ReplicationSlot *slot = &ReplicationSlotCtl->replication_slots[i];

		is_found |= slot->in_use && slot->data.persistency == RS_EPHEMERAL && compat_slot_fails_over(slot);
	}
	LWLockRelease(ReplicationSlotControlLock);
	return is_found;
}

bool slots_are_fewer(const struct control *control, uint32 places)
{
	uint64 own = slots_digest();
	uint64 digest;

	for (uint32 i = 0; i < control->config.n_members; i++)
		if ((places >> i & 1) != 0 && find_digest(control->config.members[i].node_id, &digest) &&
			digest >> COUNT_SHIFT > own >> COUNT_SHIFT)
			return true;
	return false;
}

/* ---------------------------------------------------------------- the catalogs' horizon (U31) */

/* A standby that is still streaming relies on its reported horizon even if its consensus connection is down. */
static bool has_sender(uint32 node_id)
{
	for (int i = 0; i < PAXOS_MAX_MEMBERS; i++)
		if (physical_board->senders.senders[i].node_id == node_id)
			return true;
	return false;
}

/* Returns the catalog_xmin that node "node_id" has reported, or the oldest of all other nodes if that is 0. */
static TransactionId told_catalog_xmin(uint32 node_id)
{
	const StateBoard *board = &paxos_shared->state;
	TransactionId oldest = InvalidTransactionId;

	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	for (const NodeState *node = board->nodes; node < board->nodes + board->n_nodes; node++)
		if ((node->connected || has_sender(node->node_id)) &&
			(node_id != 0 ? node->node_id == node_id : node->node_id != (uint32) paxoskv_node_id))
			oldest = TransactionIdOlder(oldest, node->details.catalog_xmin);
	LWLockRelease(paxos_shared->status_lock);
	return oldest;
}

/* The value is never saved with the slot, because a standby would report it as its own, and it could then never advance. */
void slots_hold_catalogs(void)
{
	TransactionId needed;

	if (RecoveryInProgress())
	{
		ProcArrayGetReplicationSlotXmin(NULL, &needed);
		pg_atomic_write_u32(&paxos_shared->state.vitals.needed_catalog_xmin, needed);
		return;
	}
	if ((needed = told_catalog_xmin(0)) == MyReplicationSlot->effective_catalog_xmin)
		return;
	SpinLockAcquire(&MyReplicationSlot->mutex);
	MyReplicationSlot->effective_catalog_xmin = needed;
	SpinLockRelease(&MyReplicationSlot->mutex);
	ReplicationSlotsComputeRequiredXmin(false);
	pg_atomic_write_u32(&paxos_shared->state.vitals.held_catalog_xmin, needed);
}

void slots_divert_feedback(char *catalog_xmin, uint32 primary_id)
{
	TransactionId held = told_catalog_xmin(primary_id);
	TransactionId needed;

	memcpy(&needed, catalog_xmin, sizeof(needed));
	needed = pg_ntoh32(needed);
	if (TransactionIdIsValid(held) && TransactionIdPrecedesOrEquals(held, needed))
		memset(catalog_xmin, 0, sizeof(needed));
}

/*
 * Replay invalidates a logical slot when it removes catalog rows that the slot needs, but only on a hot standby of version 16 or later.  Otherwise
 * the slot would skip changes without an error once this node is the primary again.  The original of a shared slot protects its copies.
 */
void slots_drop_unprotected(void)
{
	ListCell *cell;

	foreach (cell, COMPAT_REPLAY_INVALIDATES_SLOTS && EnableHotStandby ? NIL : slots_list())
	{
		const ReplicationSlot *slot = lfirst(cell);

		if (!SlotIsLogical(slot) || slots_is_shared(slot))
			continue;
		ereport(LOG, (errmsg("paxoskv is dropping replication slot \"%s\"", NameStr(slot->data.name)),
					  errdetail("It cannot follow the primary, and could miss changes."),
					  errhint("Create it again on the primary, and have its consumer take a new snapshot.")));
		ReplicationSlotDrop(NameStr(slot->data.name), false);
	}
}

/* ---------------------------------------------------------------- starting */

static void (*next_startup)(void);

bool slots_unhide(void)
{
	if (!file_exists(HIDDEN_DIRECTORY))
		return false;
	(void) rmdir(SLOT_DIRECTORY);
	file_move(HIDDEN_DIRECTORY, SLOT_DIRECTORY);
	return true;
}

void slots_attach(void)
{
	pg_atomic_init_u32(&physical_board->are_slots_hidden, file_exists(HIDDEN_DIRECTORY));
}

/* The startup process does this before its first record.  If there is none, the steward has to. */
static void load_hidden_slots(void)
{
	if (!slots_unhide())
		return;
	EnableHotStandby = true;
	StartupReplicationSlots();
	EnableHotStandby = false;
	(void) pg_atomic_exchange_u32(&physical_board->are_slots_hidden, 0);
}

static void begin_replay(void)
{
	load_hidden_slots();
	if (next_startup != NULL)
		next_startup();
}

void slots_install(void)
{
	static bool unused;
	struct config_bool *setting = (struct config_bool *) setting_find("sync_replication_slots");

	/*
	 * PostgreSQL refuses to start a standby with a logical slot if "hot_standby" is off, as it is in order to lower max_connections and its
	 * like.  So the slots are then loaded only when replay begins.
	 */
	if (!EnableHotStandby)
	{
		file_move(SLOT_DIRECTORY, HIDDEN_DIRECTORY);
		file_make_directory(SLOT_DIRECTORY);
	}
	next_startup = RmgrTable[RM_STANDBY_ID].rm_startup;
	RmgrTable[RM_STANDBY_ID].rm_startup = begin_replay;
	/* PostgreSQL's own synchronization must stay off, but there is no reason to reject a configuration that asks for it. */
	if (setting == NULL)
		return;
	unused = *setting->variable;
	*setting->variable = false;
	setting->variable = &unused;
}

/* PostgreSQL asserts that no copy is in use when recovery ends.  The copy checker takes none once the stream has ended. */
void slots_prepare_promotion(void)
{
	ListCell *cell;

	load_hidden_slots();
	foreach (cell, slots_list())
	{
		const ReplicationSlot *copy = lfirst(cell);
		const volatile ReplicationSlot *slot = SearchNamedReplicationSlot(NameStr(copy->data.name), true);

		for (int i = 0;
			 i < PROMOTION_POLLS && slot != NULL && compat_slot_is_synced(slot) && slot->active_pid != 0; i++)
			pg_usleep(1000);
	}
}

bool slots_are_loaded(void)
{
	return (!RecoveryInProgress() || GetXLogReplayRecPtr(NULL) != InvalidXLogRecPtr) &&
		   pg_atomic_read_u32(&physical_board->are_slots_hidden) == 0;
}
