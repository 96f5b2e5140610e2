/*
 * backup.c - what a backup says about the replicated schemas, and what a restore checks and does for them.
 */
#include "postgres.h"

#include "catalog/namespace.h"
#include "commands/extension.h"
#include "miscadmin.h"
#include "utils/acl.h"

#include "base/role_names.h"
#include "frozen/logical/copies/snapshot.h"
#include "frozen/logical/objects.h"
#include "frozen/logical/replay/replay.h"
#include "frozen/logical/replay_queue.h"
#include "frozen/multiwriter/release.h"
#include "libs/command/members.h"
#include "store/backup/backup.h"
#include "store/catalog/kv_lookup.h"
#include "store/shared/primary_board.h"

/* ---------------------------------------------------------------- backups */

/* The rows of an adopted schema are not in the queue, so the backup would lack them (M8). */
static void check_adoption(void)
{
	uint64 slot;

	(void) lookup_text(MEMBERS_PARTITION, PRIMARY_KEY_ADOPTED, &slot);
	if (replay_queue_has(slot))
		ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
						errmsg("this node has not yet copied the rows of a newly replicated schema"),
						errhint("Retry later, or take the backup on the primary.")));
}

static List *ordinary_roles(void)
{
	List *names = NIL;
	ListCell *cell;

	foreach (cell, objects_names(LISTED_ROLE))
		if (!superuser_arg(get_role_oid(lfirst(cell), true)))
			names = lappend(names, lfirst(cell));
	return names;
}

bool primary_begin_backup(List **manifest)
{
	check_adoption();
	*manifest = manifest_add_all(*manifest, "role", ordinary_roles());
	*manifest = manifest_add_all(*manifest, "schema", objects_names(LISTED_SCHEMA));
	*manifest = manifest_add_all(*manifest, "extension", objects_names(LISTED_EXTENSION));
	return true;
}

/* ---------------------------------------------------------------- restores */

static void check_is_available(const char *name)
{
	if (catalog_query("SELECT name FROM pg_available_extensions WHERE name = $1", name) == NIL)
		ereport(ERROR, (errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
						errmsg("the backup needs extension \"%s\", which is not available", name),
						errhint("Install its package on every node.")));
}

static void check_extension(const char *name)
{
	check_is_available(name);
	if (OidIsValid(get_extension_oid(name, true)) && !objects_contain(LISTED_EXTENSION, name))
		ereport(ERROR, (errcode(ERRCODE_DUPLICATE_OBJECT),
						errmsg("the backup has extension \"%s\", which already exists on this node", name),
						errhint("Drop it on every node. The restore creates it again.")));
}

static void check_schema(const char *name)
{
	Oid schema = get_namespace_oid(name, true);
	List *objects;

	/* A replicated schema is either empty, or holds part of an interrupted restore. */
	if (!OidIsValid(schema) || objects_contain(LISTED_SCHEMA, name) || schema == replicated_schema())
		return;
	objects = objects_in_schema(schema);
	if (objects != NIL)
		ereport(ERROR, (errcode(ERRCODE_DUPLICATE_SCHEMA),
						errmsg("the backup has schema \"%s\", but this node has its own objects in it", name),
						errdetail("One of them is %s.", getObjectDescription(linitial(objects), false)),
						errhint("Drop them, or move them to another schema, on every node.")));
}

void primary_check_manifest(const char *name, const char *value)
{
	if (strcmp(name, "extension") == 0)
		check_extension(value);
	else if (strcmp(name, "past_extension") == 0)
		check_is_available(value);
	else if (strcmp(name, "schema") == 0)
		check_schema(value);
	else if (strcmp(name, "role") == 0 && get_role_oid(value, true) == GetUserId())
		manifest_refuse_role(value);
}

const char *primary_find_data(void)
{
	ListCell *cell;

	if (release_slot() != 0)
		return "schema \"" REPLICATED_SCHEMA "\" in primary mode";
	foreach (cell, objects_names(LISTED_SCHEMA))
	{
		List *objects = objects_in_schema(get_namespace_oid(lfirst(cell), false));

		if (objects != NIL)
			return getObjectDescription(linitial(objects), false);
	}
	return NULL;
}

void primary_begin_restore(void)
{
	replay_lock_for_life();
	/* The old cluster's password would invalidate the new cluster's join file, which the client may be using. */
	replay_kept_login = get_role_oid(DBA_ROLE, true);
}

void primary_replay_restored(void (*before_commit)(void))
{
	static uint64 replayed = 0; /* the queue has no transaction through this slot */

	replay_whole_queue(&replayed, restore_skips_errors, before_commit);
}

/* What is left in the queue are the leading parts of transactions that had not committed. */
void primary_end_restore(void)
{
	store_table_empty(REPLAY_QUEUE);
}
