/*
 * deleted_keys.c - remembers the keys that apply has deleted, so that it need not search the index for them.
 */
#include "postgres.h"

#include "access/xact.h"
#include "utils/memutils.h"

#include "store/apply/deleted_keys.h"
#include "store/shared/absent_cache.h"
#include "store/shared/injection.h"
#include "store/shared/shmem.h"
#include "store/shared/workers.h"

#define PLACES 4096

/* Deleting these takes a few milliseconds. */
#define LONG_DELETE_KEYS 2000

typedef struct DeletedKey
{
	uint32 partition_length;
	uint32 key_length;
	char bytes[FLEXIBLE_ARRAY_MEMBER]; /* the partition, then the key */
} DeletedKey;

static DeletedKey *keys[PLACES]; /* by their hashes; in TopMemoryContext */

static void forget(uint32 place)
{
	if (keys[place] != NULL)
		pfree(keys[place]);
	keys[place] = NULL;
}

/* The server calls this when the transaction is visible to new snapshots. */
void deleted_xact_event(XactEvent event)
{
	if (event == XACT_EVENT_COMMIT && am_apply_worker())
		absent_commit();
}

static void tell_readers(const ApplyRow *row)
{
	if (row->partition_length + row->key_length <= COMMAND_KEY_BYTES_MAX)
		absent_add(
			(AbsentKey){row->key_hash, row->partition, row->partition_length, row->key, row->key_length});
}

void deleted_add(const ApplyRow *row)
{
	DeletedKey *key =
		MemoryContextAlloc(TopMemoryContext, sizeof(DeletedKey) + row->partition_length + row->key_length);

	key->partition_length = row->partition_length;
	key->key_length = row->key_length;
	memcpy(key->bytes, row->partition, row->partition_length);
	memcpy(key->bytes + row->partition_length, row->key, row->key_length);
	forget(row->key_hash % PLACES);
	keys[row->key_hash % PLACES] = key;
	tell_readers(row);
}

bool deleted_has(const ApplyRow *row)
{
	const DeletedKey *key = keys[row->key_hash % PLACES];

	return key != NULL && key->partition_length == row->partition_length &&
		   key->key_length == row->key_length &&
		   memcmp(key->bytes, row->partition, row->partition_length) == 0 &&
		   memcmp(key->bytes + row->partition_length, row->key, row->key_length) == 0;
}

bool deleted_take(const ApplyRow *row)
{
	absent_remove(row->key_hash);
	if (!deleted_has(row))
		return false;
	forget(row->key_hash % PLACES);
	return true;
}

void deleted_forget_all(void)
{
	absent_forget_all();
	for (uint32 place = 0; place < PLACES; place++)
		forget(place);
}

void deleted_note_progress(int64 n_keys)
{
	uint64 next = pg_atomic_read_u64(&paxos_shared->applied_slot) + 1;

	if (n_keys < LONG_DELETE_KEYS || !am_apply_worker() ||
		pg_atomic_read_u64(&paxos_shared->long_delete_slot) == next)
		return;
	pg_atomic_write_u64(&paxos_shared->long_delete_slot, next);
	ConditionVariableBroadcast(&paxos_shared->applied_cv);
	injection_point("long_delete");
}
