/*
 * multiwriter.c - the callbacks through which the store uses multi-writer tables.
 */
#include "postgres.h"

#include "catalog/dependency.h"
#include "catalog/pg_namespace.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"

#include "frozen/engines.h"
#include "frozen/multiwriter/apply.h"
#include "frozen/multiwriter/ddl_execute.h"
#include "frozen/multiwriter/ddl_rehash.h"
#include "frozen/multiwriter/format_support.h"
#include "frozen/multiwriter/optimistic/maintenance.h"
#include "frozen/multiwriter/preempt.h"
#include "frozen/multiwriter/protect.h"
#include "frozen/multiwriter/recent_writes.h"
#include "frozen/multiwriter/sequences.h"
#include "frozen/multiwriter/snapshot.h"
#include "frozen/multiwriter/write_set.h"
#include "frozen/rows/capture.h"
#include "frozen/rows/table.h"
#include "store/catalog/system_catalogs.h"

/* ---------------------------------------------------------------- apply */

static Replay batch;

static void start(uint64 applied)
{
	recent_writes_forget();
}

static void begin_batch(ReplayTarget target)
{
	batch = (Replay){.target = target};
}

static bool check(const struct operation *operation)
{
	return replay_check(&batch, operation);
}

static bool execute(uint64 slot, const struct paxos_entry *entry)
{
	bool is_done = replay_command(&batch, slot, entry);

	/* W7, W18 */
	if (batch.n_commands == REPLAY_BATCH_COMMANDS || batch.defined)
		*batch.target.is_full = true;
	return is_done;
}

bool multiwriter_has_released(void)
{
	return replay_has_released(&batch);
}

static void skip_ddl(uint64 slot)
{
	replay_skip_ddl(batch.target, slot);
}

static void end_batch(uint64 applied)
{
	replay_end(&batch);
}

/* One whose rows are others than its own hash says is named. */
static void recount_replicated(Recount *recount, const List *tables, bool repairs)
{
	struct state_hash *sum = &recount->result.found.hash;
	ListCell *cell;

	*sum = state_hash_add(*sum, definitions_hash());
	foreach (cell, tables)
	{
		ReplicatedTable *table = replicated_open_id(lfirst_oid(cell), NoLock);
		const char *name = RelationGetRelationName(table->relation);
		TableState kept;
		bool is_known = table_state_read(name, &kept);
		TableState found = {.added = kept.added};

		table_count_rows(table, &found);
		*sum = state_hash_add(*sum, found.hash);
		if (!is_known || kept.rows != found.rows || kept.hash.low != found.hash.low ||
			kept.hash.high != found.hash.high)
		{
			recount->result.differs = true;
			if (repairs)
				table_state_write(&(TableState){kept.name, found.rows, found.hash, kept.changed, kept.added});
			if (recount->detail[0] == '\0')
				snprintf(recount->detail, RECOUNT_DETAIL_MAX,
						 "The rows of replicated.%s differ from what was written.", name);
		}
		replicated_close(table);
	}
}

static bool recount(Recount *recount, bool repairs)
{
	List *tables;
	bool is_current = ddl_lock_tables(&tables);

	if (is_current)
		recount_replicated(recount, tables, repairs);
	ddl_unlock_tables(tables);
	return is_current;
}

/* ---------------------------------------------------------------- snapshots and backups */

/* Nobody retries a backup, so unlike a node's snapshot it locks the tables from the start. */
static bool begin_backup(List **manifest)
{
	List *tables;

	if (replicated_fix_contents(&tables))
		return true;
	ddl_unlock_tables(tables);
	return false;
}

static void prepare_copy(TableSize *size, uint32 *version)
{
	*version = Max(*version, replicated_snapshot_version());
}

static void send_copy(ChunkWriter writer)
{
	if (replicated_snapshot_version() != SNAPSHOT_VERSION)
		replicated_send(writer);
}

static bool begin_load(const CopyLoad *load)
{
	replicated_load(load->reader, load->version, load->rebuilds);
	return false;
}

static const char *find_data(void)
{
	ListCell *cell;

	if (!OidIsValid(replicated_schema()))
		return NULL;
	/* Default privileges and publications have an automatic dependency, and are not contents. */
	foreach (cell, dependents_of(NamespaceRelationId, replicated_schema()))
		if (((Dependency *) lfirst(cell))->type == DEPENDENCY_NORMAL)
			return getObjectDescription(&((Dependency *) lfirst(cell))->object, false);
	return NULL;
}

/* ---------------------------------------------------------------- COMMIT */

static RowsHeld rows_held(void)
{
	int n_notes;

	(void) capture_notes(&n_notes);
	if (n_notes > 0)
		return ROWS_CHANGED;
	return preempt_may_hold_rows() ? ROWS_LOCKED : ROWS_NONE;
}

static WriteSet take_changes(List *(*make_checks)(void) )
{
	return write_set_take(0, make_checks);
}

static bool make_schema_check(struct operation *operation)
{
	DdlCheck ddl = write_set_ddl_check();

	*operation = ddl.operation;
	return ddl.definition != 0;
}

static bool has_changed(Oid table, uint64 slot)
{
	const char *name = get_rel_name(table);
	TableState state;

	return name == NULL || !table_state_read(name, &state) || state.changed > slot;
}

const TableEngine multiwriter_engine = {
	.schema = REPLICATED_SCHEMA,
	.lacks_schema = table_support_lacks_schema,

	.start = start,
	.schema_version = definition_newest,
	.begin_batch = begin_batch,
	.check = check,
	.execute = execute,
	.skip_ddl = skip_ddl,
	.end_batch = end_batch,
	.wants_retry = replay_wants_retry,

	.begin_backup = begin_backup,
	.prepare_copy = prepare_copy,
	.send_copy = send_copy,
	.begin_load = begin_load,
	.find_data = find_data,
	.adopt_clone = sequences_take_over,

	.rows_held = rows_held,
	.take_changes = take_changes,
	.make_schema_check = make_schema_check,
	.has_changed = has_changed,

	.check_use = protect_check_use,
	.check_object = protect_check_replicated,

	.is_in_use = replicated_may_be_in_use,
	.maintain = replicated_maintain,
	.recount = recount,
};
