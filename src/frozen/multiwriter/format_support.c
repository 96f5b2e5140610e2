/*
 * format_support.c - refuses multi-writer tables on a node that cannot have them yet.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/namespace.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_extension.h"
#include "catalog/pg_namespace.h"
#include "commands/extension.h"
#include "utils/snapmgr.h"

#include "pg_compat.h"
#include "store/catalog/store_tables.h"
#include "frozen/multiwriter/format_support.h"
#include "frozen/multiwriter/release.h"
#include "frozen/rows/table.h"
#include "store/shared/settings.h"

/* The primary message includes the remedy, because a stopped apply worker shows only that in its status. */
void table_support_refuse(uint32 node_id, enum table_support support)
{
	if (support == TABLES_SCHEMA_TAKEN)
		ereport(
			ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("node %u cannot have multi-writer tables until its own schema \"%s\" is renamed", node_id,
					REPLICATED_SCHEMA),
			 errhint("Rename schema \"%s\" on node %u with ALTER SCHEMA. paxoskv then creates its own schema"
					 " automatically.",
					 REPLICATED_SCHEMA, node_id)));
	ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					errmsg("node %u needs ALTER EXTENSION paxoskv UPDATE for multi-writer tables", node_id),
					errhint("Run ALTER EXTENSION %s UPDATE on each node.", PAXOSKV_EXTENSION)));
}

void table_support_require(bool format_2)
{
	enum table_support support = table_support_find();

	if (support < (format_2 ? TABLES_FORMAT_2 : TABLES_FORMAT_1))
		table_support_refuse((uint32) paxoskv_node_id, support);
}

bool table_support_lacks_schema(void)
{
	return !OidIsValid(replicated_schema()) && release_slot() == 0;
}

void table_support_create_schema(void)
{
	ObjectAddress schema;
	ObjectAddress extension;

	if (table_support_find() != TABLES_SCHEMA_TAKEN || OidIsValid(get_namespace_oid(REPLICATED_SCHEMA, true)))
		return;
	/* A catalog with a TOAST table may only be written under a snapshot. */
	PushActiveSnapshot(GetTransactionSnapshot());
	ObjectAddressSet(extension, ExtensionRelationId, get_extension_oid(PAXOSKV_EXTENSION, false));
	ObjectAddressSet(schema, NamespaceRelationId,
					 NamespaceCreate(REPLICATED_SCHEMA, BOOTSTRAP_SUPERUSERID, false));
	recordDependencyOn(&schema, &extension, DEPENDENCY_EXTENSION);
	PopActiveSnapshot();
	CommandCounterIncrement();
}
