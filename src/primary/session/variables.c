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
#include "client/replies.h"
#include "primary/session/records.h"

/* SET SESSION AUTHORIZATION resets the role, and both may give up the privileges for other settings. */
static const char *const identities[] = {"session_authorization", "role"};

static int rank_of(const char *name)
{
	for (int i = 0; i < (int) lengthof(identities); i++)
		if (strcmp(name, identities[i]) == 0)
			return i + 1;
	return 0;
}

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

/* Apart from the identities, the settings that RESET ALL skips are the random seed and those of the current transaction. */
static void save(struct config_generic *setting, StringInfo record)
{
	const GucStack *stack = setting->stack;
	bool is_local = stack != NULL && (stack->state == GUC_LOCAL || stack->state == GUC_SAVE);
	bool is_masked = stack != NULL && stack->state == GUC_SET_LOCAL;
	const char *value;

	if ((!is_masked && (is_local ? stack->source : setting->source) != PGC_S_SESSION) ||
		setting->context < PGC_SUSET ||
		((setting->flags & GUC_NO_RESET_ALL) != 0 && rank_of(setting->name) == 0))
		return;
	value = variables_exact_value(setting, is_local    ? &stack->prior.val
										   : is_masked ? &stack->masked.val
													   : NULL);
	/* Older minor releases leave the variable unchanged when SET SESSION AUTHORIZATION resets the role. */
	if (strcmp(setting->name, "role") == 0 && !is_local && !is_masked && !OidIsValid(GetCurrentRoleId()))
		value = "none";
	if (value == NULL)
		return;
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

void variables_restore(StringInfo record)
{
	for (int rank = 0; rank <= (int) lengthof(identities); rank++)
		for (record->cursor = 0; record->cursor < record->len;)
		{
			const char *name = pq_getmsgrawstring(record);
			const char *value = pq_getmsgrawstring(record);

			if (rank_of(name) == rank)
				(void) set_config_option(name, value, superuser() ? PGC_SUSET : PGC_USERSET, PGC_S_SESSION,
										 GUC_ACTION_SET, true, ERROR, false);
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
