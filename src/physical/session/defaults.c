/*
 * defaults.c - saves and restores the values that a session's settings have unless it sets them itself (M38).
 *
 * These come from the configuration files, the defaults of the role and the database, and the connection's options.  A login at the next
 * primary may get others, but a client looks at them only once: Django sets the time zone only if the login reports the wrong one.
 */
#include "postgres.h"

#include "libpq/pqformat.h"
#include "miscadmin.h"
#include "utils/guc.h"

#include "pg_compat.h"
#include "physical/session/records.h"
#include "store/shared/settings.h"

/* No setting can have this name. */
#define ROLE_OID "role OID"

typedef struct SavedDefault
{
	const char *name;
	const char *value; /* NULL for a custom setting that exists, but has no default */
} SavedDefault;

static bool is_placeholder(const struct config_generic *setting)
{
	return (setting->flags & GUC_CUSTOM_PLACEHOLDER) != 0;
}

/* What a server logs and measures, and where it has its files, is up to its own administrator. */
static bool belongs_to_server(const struct config_generic *setting)
{
	if (strcmp(setting->name, "default_tablespace") == 0 || strcmp(setting->name, "temp_tablespaces") == 0)
		return true;
	if (setting->context != PGC_SUSET)
		return setting->context < PGC_SUSET || setting->group == CLIENT_CONN_PRELOAD;
	return (setting->group >= LOGGING_WHERE && setting->group <= STATS_CUMULATIVE) ||
		   setting->group == DEVELOPER_OPTIONS || (setting->flags & GUC_SUPERUSER_ONLY) != 0 ||
		   strcmp(setting->name, "max_stack_depth") == 0;
}

static bool is_role(const struct config_generic *setting)
{
	return strcmp(setting->name, "role") == 0;
}

/* Administrators make a server read-only to fence it, which must neither follow its sessions nor spare those that arrive. */
static bool is_server_access_mode(const struct config_generic *setting)
{
	return setting->reset_source == PGC_S_FILE && strcmp(setting->name, "default_transaction_read_only") == 0;
}

static bool is_carried(const struct config_generic *setting)
{
	return !belongs_to_server(setting) && ((setting->flags & GUC_NO_RESET_ALL) == 0 || is_role(setting));
}

/* Returns the built-in value, or else the one that RESET restores. */
static const char *default_of(struct config_generic *setting, bool is_built_in)
{
	union config_var_val value = {0};
	const char *text;

#define DEFAULT_OF(type)                                                                                     \
	(is_built_in ? ((struct type *) setting)->boot_val : ((struct type *) setting)->reset_val)
	switch (setting->vartype)
	{
		case PGC_BOOL:
			value.boolval = DEFAULT_OF(config_bool);
			break;
		case PGC_INT:
			value.intval = DEFAULT_OF(config_int);
			break;
		case PGC_REAL:
			value.realval = DEFAULT_OF(config_real);
			break;
		case PGC_ENUM:
			value.enumval = DEFAULT_OF(config_enum);
			break;
		case PGC_STRING:
			text = DEFAULT_OF(config_string);
			return text != NULL ? text : "";
	}
#undef DEFAULT_OF
	return variables_exact_value(setting, &value);
}

/* ---------------------------------------------------------------- saving */

/*
 * The values are restored without a privilege check.  That must not include a client's own option for a library that is not loaded,
 * because nothing has checked it yet.  The next login passes it on anyway.
 */
static bool has_default(const struct config_generic *setting)
{
	return setting->reset_source != PGC_S_DEFAULT && !is_server_access_mode(setting) &&
		   !(is_placeholder(setting) && setting->reset_source == PGC_S_CLIENT);
}

/* A role has the same OID on all nodes, and its name may be given to another.  The OID begins the setting's "extra". */
static void save_role_oid(const struct config_generic *setting, StringInfo record)
{
	const Oid *role = ((const struct config_string *) setting)->reset_extra;

	if (role == NULL || !OidIsValid(*role))
		return;
	record_add_text(record, ROLE_OID);
	pq_sendbyte(record, true);
	record_add_text(record, psprintf("%u", *role));
}

void defaults_save(StringInfo record)
{
	int n;
	struct config_generic **all = compat_guc_variables(&n);

	for (int i = 0; i < n; i++)
	{
		if (!(has_default(all[i]) || is_placeholder(all[i])) || !is_carried(all[i]))
			continue;
		record_add_text(record, all[i]->name);
		pq_sendbyte(record, has_default(all[i]));
		if (has_default(all[i]))
			record_add_text(record, default_of(all[i], false));
		if (is_role(all[i]))
			save_role_oid(all[i], record);
	}
}

/* ---------------------------------------------------------------- restoring */

/* Also creates the custom settings that this process lacks.  A setting that this version of PostgreSQL does not have is ignored. */
static List *read_defaults(StringInfo record)
{
	List *defaults = NIL;

	while (record->cursor < record->len)
	{
		SavedDefault *saved = palloc(sizeof(SavedDefault));

		saved->name = pq_getmsgrawstring(record);
		saved->value = pq_getmsgbyte(record) != 0 ? pq_getmsgrawstring(record) : NULL;
		if (strchr(saved->name, '.') != NULL)
			(void) set_config_option(saved->name, NULL, PGC_USERSET, PGC_S_SESSION, GUC_ACTION_SET, false,
									 DEBUG1, false);
		defaults = lappend(defaults, saved);
	}
	return defaults;
}

static const SavedDefault *find_default(const List *defaults, const char *name)
{
	ListCell *cell;

	foreach (cell, defaults)
		if (pg_strcasecmp(((const SavedDefault *) lfirst(cell))->name, name) == 0)
			return lfirst(cell);
	return NULL;
}

/* Returns the default that the session had, or NULL if the setting is to stay as it is. */
static const char *former_default(struct config_generic *setting, const SavedDefault *saved)
{
	if (saved != NULL && saved->value != NULL)
		return saved->value;
	if (setting->reset_source == PGC_S_DEFAULT || setting->reset_source == PGC_S_CLIENT ||
		is_server_access_mode(setting))
		return NULL;
	/* The previous server may have lacked the library, and a move must not turn off auditing, for example. */
	if (setting->group == CUSTOM_OPTIONS && setting->context == PGC_SUSET)
		return NULL;
	if (saved != NULL || !is_placeholder(setting))
		return default_of(setting, true);
	/* A custom setting cannot be removed from a process.  The configuration file can add one to any session, but ALTER ROLE cannot. */
	if (setting->reset_source >= PGC_S_GLOBAL)
		ereport(ERROR, (errmsg("parameter \"%s\" has been given a default since the login", setting->name)));
	return NULL;
}

/*
 * A value that differs has to outrank the configuration file, or the next reload would change it.  The others go on following the file.
 * A role is looked up again in any case, because it may have been revoked.
 */
static void restore_default(struct config_generic *setting, const List *defaults)
{
	const char *value = former_default(setting, find_default(defaults, setting->name));
	const SavedDefault *role = is_role(setting) ? find_default(defaults, ROLE_OID) : NULL;

	if (role != NULL)
		value = GetUserNameFromId(atooid(role->value), false);
	if (value != NULL &&
		(strcmp(value, default_of(setting, false)) != 0 || (is_role(setting) && strcmp(value, "none") != 0)))
		(void) set_config_option(setting->name, value, PGC_SUSET, PGC_S_OVERRIDE, GUC_ACTION_SET, true, ERROR,
								 false);
}

void defaults_restore(StringInfo record)
{
	const List *defaults = read_defaults(record);
	int n;
	struct config_generic **all = compat_guc_variables(&n);

	for (int i = 0; i < n; i++)
		if (is_carried(all[i]))
			restore_default(all[i], defaults);
}
