/*
 * caller.c - the identity of the caller.
 *
 * Roles belong to a server, and grants on keys name them.  So a forwarded call carries the names of all roles whose privileges its
 * user has, and the shard that serves it need not have these roles.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "catalog/pg_authid.h"
#include "miscadmin.h"
#include "utils/acl.h"
#include "utils/inval.h"
#include "utils/memutils.h"
#include "utils/syscache.h"

#include "store/catalog/caller.h"
#include "store/catalog/predefined_roles.h"

static struct
{
	bool is_active;
	uint64 id; /* above all OIDs; it changes with the identity */
	StringInfoData identity;
} remote = {.id = UINT64CONST(1) << 32};

static struct
{
	Oid user; /* InvalidOid if the identity is out of date */
	bool is_current;
	StringInfoData identity;
} local;

static void reset(StringInfo identity)
{
	if (identity->data == NULL)
	{
		MemoryContext caller = MemoryContextSwitchTo(TopMemoryContext);

		initStringInfo(identity);
		MemoryContextSwitchTo(caller);
	}
	resetStringInfo(identity);
}

bool caller_is_superuser(void)
{
	return remote.is_active ? remote.identity.data[0] == 's' : superuser();
}

const char *caller_name(void)
{
	return remote.is_active ? remote.identity.data + 1 : GetUserNameFromId(GetUserId(), false);
}

bool caller_is_remote(void)
{
	return remote.is_active;
}

bool caller_has_role(const char *name)
{
	if (!remote.is_active)
		return user_has_role(name);
	for (const char *role = caller_name(); role < remote.identity.data + remote.identity.len;
		 role += strlen(role) + 1)
		if (strcmp(role, name) == 0)
			return true;
	return caller_is_superuser();
}

uint64 caller_id(void)
{
	return remote.is_active ? remote.id : GetUserId();
}

static void on_roles_changed(Datum argument, int cache_id, uint32 hash)
{
	local.is_current = false;
}

static void append_roles(StringInfo identity)
{
	Relation roles = table_open(AuthIdRelationId, AccessShareLock);
	SysScanDesc scan = systable_beginscan(roles, InvalidOid, false, NULL, 0, NULL);

	for (HeapTuple tuple; HeapTupleIsValid(tuple = systable_getnext(scan));)
	{
		Form_pg_authid role = (Form_pg_authid) GETSTRUCT(tuple);

		if (role->oid != GetUserId() && has_privs_of_role(GetUserId(), role->oid))
			appendBinaryStringInfo(identity, NameStr(role->rolname),
								   (int) strlen(NameStr(role->rolname)) + 1);
	}
	systable_endscan(scan);
	table_close(roles, AccessShareLock);
}

const StringInfoData *caller_identity(void)
{
	if (remote.is_active)
		return &remote.identity;
	if (local.identity.data == NULL)
	{
		CacheRegisterSyscacheCallback(AUTHOID, on_roles_changed, (Datum) 0);
		CacheRegisterSyscacheCallback(AUTHMEMROLEMEM, on_roles_changed, (Datum) 0);
		CacheRegisterSyscacheCallback(DATABASEOID, on_roles_changed, (Datum) 0); /* pg_database_owner */
	}
	AcceptInvalidationMessages();
	if (local.is_current && local.user == GetUserId())
		return &local.identity;
	local.user = InvalidOid; /* until the end, in case of an error */
	local.is_current = true;
	reset(&local.identity);
	appendStringInfo(&local.identity, "%c%s%c", superuser() ? 's' : 'u', caller_name(), '\0');
	if (!superuser())
		append_roles(&local.identity);
	local.user = GetUserId();
	return &local.identity;
}

void caller_begin_remote(const char *identity, uint32 length)
{
	if (length < 2)
		ereport(ERROR, (errcode(ERRCODE_PROTOCOL_VIOLATION), errmsg("invalid call from another shard")));
	if (remote.identity.len != (int) length || memcmp(remote.identity.data, identity, length) != 0)
	{
		remote.id++;
		reset(&remote.identity);
		appendBinaryStringInfo(&remote.identity, identity, (int) length);
	}
	remote.is_active = true;
}

void caller_end_remote(void)
{
	remote.is_active = false;
}
