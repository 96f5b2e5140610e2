/*
 * idle.c - takes the frozen engines' hooks out of a session for as long as neither engine is in use.
 *
 * The hooks would cost such a session's simplest statements 3% more instructions.  They are taken out only at the end of a transaction,
 * when they have no state left to clean up, and they come back before anything could need them:
 *
 * - Another process can begin to use an engine only by changing the catalogs or the list of replicated objects.  This session cannot see
 *   such a change without processing its invalidation message, which calls engines_wake().
 * - The session itself can do so only with a utility statement or a function, for which src/hooks.c calls engines_wake().
 *
 * The hooks may thus come back in the middle of a statement whose beginning they have missed, and then they assume the worst about it.
 * For that reason, a secondary can refuse a mere read of a sequence that runs while the first schema becomes replicated.
 */
#include "postgres.h"

#include "catalog/pg_depend.h"
#include "catalog/pg_namespace.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "utils/inval.h"
#include "utils/syscache.h"

#include "frozen/engines.h"
#include "frozen/logical/capture/reads.h"
#include "frozen/logical/catalogs/type_oids.h"
#include "frozen/logical/objects.h"
#include "store/catalog/system_catalogs.h"
#include "store/client/client.h"
#include "store/engine/applied_tables.h"

/* What engine_hooks was before the hooks were taken out, or NULL while they are in place. */
static const EngineHooks *const *suspended_hooks = NULL;
/* Set by a query that finds both engines unused, and cleared by whatever might change that. */
static bool may_suspend = false;
/* Counts the calls of idle_wake(), so that one during a lookup is noticed. */
static uint64 wakes = 0;
/* Counts the changes of pg_class, starting at 1. */
static uint64 relation_changes = 0;

void idle_wake(void)
{
	may_suspend = false;
	wakes++;
	if (suspended_hooks == NULL)
		return;
	engine_hooks = suspended_hooks;
	suspended_hooks = NULL;
	/* The logical engine must assume that the statements that it has missed have used the transaction's snapshot. */
	reads_statement_end();
}

static void note_relation_change(Datum argument, int cache, uint32 hash)
{
	relation_changes++;
	idle_wake();
}

/* The lookup is optional, so it must not make a query wait for VACUUM FULL or REINDEX of pg_depend.  Returns false if it would have. */
static bool find_multiwriter_objects(bool *has_objects)
{
	static const Oid relations[] = {DependRelationId, DependDependerIndexId, DependReferenceIndexId};
	Size n_locked = 0;
	bool is_free;

	while (n_locked < lengthof(relations) && ConditionalLockRelationOid(relations[n_locked], AccessShareLock))
		n_locked++;
	is_free = n_locked == lengthof(relations);
	if (is_free)
	{
		Oid schema = replicated_schema();

		*has_objects = OidIsValid(schema) && dependents_of(NamespaceRelationId, schema) != NIL;
	}
	while (n_locked > 0)
		UnlockRelationOid(relations[--n_locked], AccessShareLock);
	return is_free;
}

/* A session that has once found an object keeps its hooks, so that it need not look again after every DDL statement. */
static bool may_have_multiwriter_objects(void)
{
	static uint64 examined = 0;
	static bool has_objects = false;
	uint64 changes;

	if (relation_changes == 0)
	{
		CacheRegisterSyscacheCallback(RELOID, note_relation_change, (Datum) 0);
		relation_changes = 1;
	}
	changes = relation_changes;
	if (!has_objects && examined != changes && find_multiwriter_objects(&has_objects))
		examined = changes;
	return has_objects || examined != changes;
}

void idle_begin_query(void)
{
	uint64 wakes_before;

	if (may_suspend || statement_nesting != 0 || MyBackendType != B_BACKEND ||
		pg_atomic_read_u64(&primary_board->term) != 0)
		return;
	/* Its first call records a baseline and refreshes nothing.  If that call came after a copy, the session would keep stale type OIDs. */
	type_oids_refresh_cache();
	wakes_before = wakes;
	/* The lookups may themselves process invalidations. */
	may_suspend = !objects_are_replicated() && !may_have_multiwriter_objects() && wakes == wakes_before;
}

void idle_commit(void)
{
	static const EngineHooks *const no_hooks[] = {NULL};

	if (!may_suspend || statement_nesting != 0)
		return;
	suspended_hooks = engine_hooks;
	engine_hooks = no_hooks;
}
