/*
 * variables.c - saves and restores a session's settings, including its role and custom variables.
 *
 * They are read from the server's own tables.  Repeating SET statements would miss set_config() in functions, and repeat what was rolled back.
 */
#include "postgres.h"

#include "common/string.h"
#include "libpq/pqformat.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "utils/guc.h"
#include "utils/guc_tables.h"

#include "pg_compat.h"
#include "store/client/replies.h"
#include "physical/session/records.h"
#include "store/shared/settings.h"

/* ---------------------------------------------------------------- saving */

const char *variables_exact_value(struct config_generic *setting, const union config_var_val *saved)
{
	switch (setting->vartype)
	{
		case PGC_BOOL:
			return (saved ? saved->boolval : *((struct config_bool *) setting)->variable) ? "on" : "off";
		case PGC_INT:
			return psprintf("%d", saved ? saved->intval : *((struct config_int *) setting)->variable);
		case PGC_REAL:
			return psprintf("%.17g", saved ? saved->realval : *((struct config_real *) setting)->variable);
		case PGC_STRING:
			return saved ? saved->stringval : *((struct config_string *) setting)->variable;
		case PGC_ENUM:
			return config_enum_lookup_by_value((struct config_enum *) setting,
											   saved ? saved->enumval
													 : *((struct config_enum *) setting)->variable);
	}
	return NULL;
}

/*
 * A role has the same OID on all nodes, and its name may have been given to another role since it was set.  So an entry
 * with the OID, which begins the "extra" of both settings, precedes the one with the name.
 */
static void save_role_oid(const char *name, const Oid *extra, StringInfo record)
{
	if (extra == NULL || !OidIsValid(*extra))
		return;
	record_add_text(record, name);
	record_add_text(record, psprintf("%u", *extra));
}

/* Apart from the session authorization and the role, RESET ALL skips only the random seed and the settings of the current transaction. */
static void save(struct config_generic *setting, StringInfo record)
{
	const GucStack *stack = setting->stack;
	bool is_local = stack != NULL && (stack->state == GUC_LOCAL || stack->state == GUC_SAVE);
	bool is_masked = stack != NULL && stack->state == GUC_SET_LOCAL;
	bool is_role = strcmp(setting->name, "role") == 0;
	bool is_identity = is_role || strcmp(setting->name, "session_authorization") == 0;
	const char *value = NULL;

	if (setting->context < PGC_SUSET || ((setting->flags & GUC_NO_RESET_ALL) != 0 && !is_identity))
		return;
	if (is_masked || (is_local ? stack->source : setting->source) == PGC_S_SESSION)
		value = variables_exact_value(setting, is_local    ? &stack->prior.val
											   : is_masked ? &stack->masked.val
														   : NULL);
	/* Older minor releases leave the variable unchanged when SET SESSION AUTHORIZATION resets the role. */
	if (is_role && !is_local && !is_masked && !OidIsValid(GetCurrentRoleId()) &&
		strcmp(variables_exact_value(setting, NULL), "none") != 0)
		value = "none";
	if (value == NULL)
		return;
	if (is_identity && strcmp(value, "none") != 0)
		save_role_oid(setting->name,
					  is_local    ? stack->prior.extra
					  : is_masked ? stack->masked.extra
								  : setting->extra,
					  record);
	record_add_text(record, setting->name);
	record_add_text(record, value);
}

#if COMPAT_LISTS_CHANGED_SETTINGS
/* The head of the server's list of changed settings is the only node that belongs to none of them. */
static dlist_node *find_list_of_changed(void)
{
	int n;
	struct config_generic **all = compat_guc_variables(&n);
	List *nodes = NIL;
	dlist_node *node;

	for (int i = 0; i < n; i++)
		if (all[i]->source != PGC_S_DEFAULT)
			nodes = lappend(nodes, &all[i]->nondef_link);
	for (node = linitial(nodes); list_member_ptr(nodes, node);)
		node = node->next;
	return node;
}

/* Listing all settings sorts them, which is too slow for an application that calls set_config() in each transaction. */
static void save_changed(StringInfo record)
{
	static dlist_node *head = NULL;

	if (head == NULL)
		head = find_list_of_changed();
	for (dlist_node *node = head->next; node != head; node = node->next)
		save(dlist_container(struct config_generic, nondef_link, node), record);
}
#else
static void save_changed(StringInfo record)
{
	int n;
	struct config_generic **all = compat_guc_variables(&n);

	for (int i = 0; i < n; i++)
		if (all[i]->source != PGC_S_DEFAULT)
			save(all[i], record);
}
#endif

StringInfo variables_save(void)
{
	StringInfo record = makeStringInfo();

	save_changed(record);
	return record;
}

/* ---------------------------------------------------------------- restoring */

static bool restore(const char *name, const char *value, int error_level)
{
	GucContext context = superuser() || superuser_arg(GetAuthenticatedUserId()) ? PGC_SUSET : PGC_USERSET;

	return set_config_option(name, value, context, PGC_S_SESSION, GUC_ACTION_SET, true, error_level, false) !=
		   0;
}

/* Returns the role's present name, if the record has had its OID.  Raises an error if it has been dropped. */
static const char *name_of_role(const char *oid, const char *saved_name)
{
	return oid != NULL ? GetUserNameFromId(atooid(oid), false) : saved_name;
}

/*
 * The session authorization and the role come last, because they may give up privileges.  They may also add some, so refused settings are
 * tried again after them.
 */
void variables_restore(StringInfo record)
{
	const char *authorization = NULL;
	const char *role = NULL;
	StringInfo refused = makeStringInfo();

	for (record->cursor = 0; record->cursor < record->len;)
	{
		const char *name = pq_getmsgrawstring(record);
		const char *value = pq_getmsgrawstring(record);

		if (strcmp(name, "session_authorization") == 0)
			authorization = name_of_role(authorization, value);
		else if (strcmp(name, "role") == 0)
			role = name_of_role(role, value);
		else if (!restore(name, value, DEBUG1))
		{
			record_add_text(refused, name);
			record_add_text(refused, value);
		}
	}
	if (authorization != NULL)
		(void) restore("session_authorization", authorization, ERROR);
	/* That has set the role to NONE.  If the record has no role, the session has run RESET ROLE since, which NULL repeats. */
	if (authorization != NULL || role != NULL)
		(void) restore("role", role, ERROR);
	while (refused->cursor < refused->len)
	{
		const char *name = pq_getmsgrawstring(refused);

		(void) restore(name, pq_getmsgrawstring(refused), ERROR);
	}
}

void variables_announce(void)
{
	int n;
	struct config_generic **all = compat_guc_variables(&n);

	for (int i = 0; i < n; i++)
	{
		StringInfoData message;
		const char *value;

		if ((all[i]->flags & GUC_REPORT) == 0 || (all[i]->flags & GUC_SUPERUSER_ONLY) != 0)
			continue;
		value = GetConfigOptionByName(all[i]->name, NULL, false);
		/* A failed conversion would add an error to a complete reply. */
		if (pg_get_client_encoding() != GetDatabaseEncoding() && !pg_is_ascii(value))
			continue;
		initStringInfo(&message);
		pq_sendstring(&message, all[i]->name);
		pq_sendstring(&message, value);
		replies_send('S', message.data, (size_t) message.len);
	}
}
