/*
 * maintenance.c - notices an updated extension, switches the cluster to table format 2 (W22), and looks after sequences (W13).
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/pg_class.h"
#include "storage/lmgr.h"
#include "utils/hsearch.h"
#include "utils/lsyscache.h"
#include "utils/snapmgr.h"

#include "base/bytes.h"
#include "base/log_limit.h"
#include "client/client.h"
#include "replicated/format_support.h"
#include "replicated/optimistic/ddl_submit.h"
#include "replicated/optimistic/maintenance.h"
#include "replicated/sequences.h"
#include "replicated/table.h"
#include "replicated/write_set.h"
#include "shared/clock.h"
#include "shared/shmem.h"
#include "shared/workers.h"

#define UPKEEP_MS 900

/* The last number of a sequence that the other nodes have been told. */
typedef struct Told
{
	Oid sequence;
	int64 last;
} Told;

/* As of one definition, since DDL can restart a sequence. */
static HTAB *told = NULL;
static uint64 told_under = 0;

/* ---------------------------------------------------------------- sequences */

static void forget_told(uint64 definition)
{
	HASHCTL control = {.keysize = sizeof(Oid), .entrysize = sizeof(Told)};

	hash_destroy(told);
	told = hash_create("paxoskv sequences", 16, &control, HASH_ELEM | HASH_BLOBS);
	told_under = definition;
}

/* Whether the other nodes have to hear of its position. */
static bool is_news(Oid sequence, int64 *last)
{
	const Told *known = hash_search(told, &sequence, HASH_FIND, NULL);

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

static void remember_told(const Told *news, uint32 n)
{
	for (uint32 i = 0; i < n; i++)
		((Told *) hash_search(told, &news[i].sequence, HASH_ENTER, NULL))->last = news[i].last;
}

/*
 * Moves each copy into this node's share, and tells the others how far it has come, so that a node which takes over the share
 * does not repeat its numbers.  The command is submitted in a transaction of its own, which holds no lock that apply could need.
 */
static void look_after_sequences(const DdlCheck *check)
{
	MemoryContext context = CurrentMemoryContext;
	List *sequences = replicated_relations(RELKIND_SEQUENCE);
	struct operation *operations = palloc((list_length(sequences) + 1) * sizeof(struct operation));
	Told *news = palloc((list_length(sequences) + 1) * sizeof(Told));
	uint32 n = 0;
	ListCell *cell;

	if (told == NULL || told_under != check->definition)
		forget_told(check->definition);
	operations[0] = check->operation;
	foreach (cell, sequences)
	{
		Oid sequence = lfirst_oid(cell);

		LockRelationOid(sequence, AccessShareLock);
		if (get_rel_relkind(sequence) != RELKIND_SEQUENCE)
			continue;
		sequence_align(sequence);
		if (!check->is_format_2 || n == COMMAND_OPERATIONS_MAX - 1 || !is_news(sequence, &news[n].last))
			continue;
		news[n].sequence = sequence;
		operations[n + 1] = sequence_operation(sequence, news[n].last);
		n++;
	}
	if (n == 0)
		return;
	worker_end_transaction();
	worker_begin_transaction("telling other nodes about sequences");
	MemoryContextSwitchTo(context);
	if (client_submit_now(operations, n + 1, NULL, 0).succeeded)
		remember_told(news, n);
}

/* ---------------------------------------------------------------- a turn */

static bool has_other_members(void)
{
	bool result;

	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	result = paxos_shared->state.n_nodes > 1;
	LWLockRelease(paxos_shared->status_lock);
	return result;
}

static pg_noinline void do_turn(bool leads)
{
	MemoryContext context = CurrentMemoryContext;
	DdlCheck check;
	uint32 node_id;

	worker_begin_transaction("looking after replicated tables");
	table_support_create_schema();
	worker_end_transaction();
	worker_begin_transaction("looking after replicated tables");
	MemoryContextSwitchTo(context);
	if (table_support_publish() >= TABLES_FORMAT_1 && (check = write_set_ddl_check()).definition != 0)
	{
		if (!check.is_format_2 && leads && table_support_of_cluster(&node_id) == TABLES_FORMAT_2)
			ddl_switch_format();
		else if (has_other_members())
			look_after_sequences(&check);
	}
	worker_end_transaction();
}

void replicated_maintain(bool leads)
{
	static struct log_limit errors;
	static uint64 due_ms = 0;
	MemoryContext context = CurrentMemoryContext;

	if (clock_ms() < due_ms)
		return;
	PG_TRY();
	{
		do_turn(leads);
	}
	PG_CATCH();
	{
		ErrorData *error = worker_abort_transaction(context);

		if (log_limit_pass(&errors, clock_ms(), NULL))
			ereport(LOG, (errcode(error->sqlerrcode),
						  errmsg("paxoskv could not maintain replicated tables and will retry: %s",
								 error->message)));
	}
	PG_END_TRY();
	MemoryContextSwitchTo(context);
	due_ms = clock_ms() + UPKEEP_MS;
}
