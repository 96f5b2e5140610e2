/*
 * maintenance.c - periodic work for replicated tables.
 *
 * It notices ALTER EXTENSION UPDATE, switches the cluster to table format 2 when all members support it
 * (W22), and announces the positions of sequences whose values do not appear in rows (W13).
 */
#include "postgres.h"

#include "access/table.h"
#include "access/xact.h"
#include "catalog/pg_class.h"
#include "storage/bufmgr.h"
#include "storage/lmgr.h"
#include "utils/hsearch.h"
#include "utils/lsyscache.h"
#include "utils/snapmgr.h"

#include "base/bytes.h"
#include "base/log_limit.h"
#include "serving/guard/guard_setting.h"
#include "store/catalog/store_tables.h"
#include "store/client/client.h"
#include "store/client/command.h"
#include "frozen/multiwriter/format_support.h"
#include "frozen/multiwriter/optimistic/ddl_submit.h"
#include "frozen/multiwriter/optimistic/maintenance.h"
#include "frozen/multiwriter/sequences.h"
#include "frozen/multiwriter/write_set.h"
#include "frozen/multiwriter/table_state.h"
#include "frozen/rows/table.h"
#include "store/shared/clock.h"
#include "store/shared/shmem.h"
#include "store/shared/workers.h"

#define MAINTENANCE_INTERVAL_MS 900

/* The last position of a sequence that this node has announced. */
typedef struct Announced
{
	Oid sequence;
	int64 last;
} Announced;

/* The announcements are valid for one schema version only, since DDL can restart a sequence. */
static HTAB *announced = NULL;
static uint64 announced_version = 0;

/* ---------------------------------------------------------------- sequences */

static void reset_announced(uint64 definition)
{
	HASHCTL control = {.keysize = sizeof(Oid), .entrysize = sizeof(Announced)};

	hash_destroy(announced);
	announced = hash_create("paxoskv sequences", 16, &control, HASH_ELEM | HASH_BLOBS);
	announced_version = definition;
}

/* Returns whether the sequence has a position, *last, that the other nodes cannot know yet. */
static bool needs_announcement(Oid sequence, int64 *last)
{
	const Announced *known = hash_search(announced, &sequence, HASH_FIND, NULL);

	return !sequence_shows_in_rows(sequence) && sequence_last(sequence, last) &&
		   (known == NULL || known->last != *last);
}

static struct operation sequence_operation(Oid sequence, int64 last)
{
	char *name = get_rel_name(sequence);
	uint8 *number = palloc(SEQUENCE_NUMBER_BYTES);

	put_u64(number, (uint64) last);
	return (struct operation){.kind = OPERATION_SEQUENCE,
							  .partition = name,
							  .partition_length = (uint16) strlen(name),
							  .operand = (const char *) number,
							  .operand_length = SEQUENCE_NUMBER_BYTES};
}

static void remember_announced(const Announced *news, uint32 n)
{
	Assert(announced != NULL);

	for (uint32 i = 0; i < n; i++)
		((Announced *) hash_search(announced, &news[i].sequence, HASH_ENTER, NULL))->last = news[i].last;
}

/*
 * Moves each sequence into this node's share and announces its position, so that a node that takes over the
 * share does not repeat its values.  The command is submitted in a new transaction, which holds no lock that
 * apply could need.
 */
static void maintain_sequences(const DdlCheck *check)
{
	MemoryContext context = CurrentMemoryContext;
	List *sequences = replicated_relations(RELKIND_SEQUENCE);
	struct operation *operations = palloc((list_length(sequences) + 1) * sizeof(struct operation));
	Announced *news = palloc((list_length(sequences) + 1) * sizeof(Announced));
	uint32 n = 0;
	ListCell *cell;

	if (announced == NULL || announced_version != check->definition)
		reset_announced(check->definition);
	operations[0] = check->operation;
	foreach (cell, sequences)
	{
		Oid sequence = lfirst_oid(cell);

		LockRelationOid(sequence, AccessShareLock);
		if (get_rel_relkind(sequence) != RELKIND_SEQUENCE)
			continue;
		sequence_align(sequence);
		if (!check->is_format_2 || n == COMMAND_OPERATIONS_MAX - 1 ||
			!needs_announcement(sequence, &news[n].last))
			continue;
		news[n].sequence = sequence;
		operations[n + 1] = sequence_operation(sequence, news[n].last);
		n++;
	}
	if (n == 0)
		return;
	worker_end_transaction();
	worker_begin_transaction("announcing sequence positions");
	MemoryContextSwitchTo(context);
	if (command_submit(operations, n + 1, NULL, 0).succeeded)
		remember_announced(news, n);
}

/* ---------------------------------------------------------------- one round */

static bool has_other_members(void)
{
	bool result;

	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	result = paxos_shared->state.n_nodes > 1;
	LWLockRelease(paxos_shared->status_lock);
	return result;
}

bool replicated_may_be_in_use(void)
{
	Relation history;
	bool has_pages;

	if (!client_in_store_database() || !OidIsValid(store_find_relation("ddl_history")))
		return false;
	if ((history = store_try_open_table("ddl_history")) == NULL)
		return true;
	has_pages = RelationGetNumberOfBlocks(history) > 0;
	table_close(history, AccessShareLock);
	return has_pages;
}

static bool replicated_is_in_use(void)
{
	bool is_in_use;

	if (!OidIsValid(replicated_schema()))
		return false;
	PushActiveSnapshot(GetTransactionSnapshot());
	is_in_use = definition_newest() != 0;
	PopActiveSnapshot();
	return is_in_use;
}

static void run_maintenance(void *argument)
{
	const bool *leads = argument;
	MemoryContext context = CurrentMemoryContext;
	DdlCheck check;
	uint32 node_id;

	worker_begin_transaction("maintaining multi-writer tables");
	table_support_create_schema();
	if (replicated_is_in_use())
		guard_setting_maintain();
	worker_end_transaction();
	worker_begin_transaction("maintaining multi-writer tables");
	MemoryContextSwitchTo(context);
	if (table_support_publish() >= TABLES_FORMAT_1 && (check = write_set_ddl_check()).definition != 0)
	{
		if (!check.is_format_2 && *leads && table_support_of_cluster(&node_id) == TABLES_FORMAT_2)
			ddl_switch_format();
		else if (has_other_members())
			maintain_sequences(&check);
	}
	worker_end_transaction();
}

void replicated_maintain(bool leads)
{
	static struct log_limit errors;
	static uint64 due_ms = 0;
	ErrorData *error;

	if (clock_ms() < due_ms)
		return;
	if ((error = worker_try(run_maintenance, &leads)) != NULL && log_limit_pass(&errors, clock_ms(), NULL))
		ereport(LOG, (errcode(error->sqlerrcode),
					  errmsg("paxoskv could not maintain multi-writer tables and will retry: %s",
							 error->message)));
	due_ms = clock_ms() + MAINTENANCE_INTERVAL_MS;
}
