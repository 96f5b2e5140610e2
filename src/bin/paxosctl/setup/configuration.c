/*
 * configuration.c - plans all that makes a server a node, and completes it after the restart.
 */
#include <string.h>

#include "say.h"
#include "setup.h"

#define PROMOTION_MS 120000

static void plan_roles(struct setup *setup, const struct node_spec *node)
{
	bool has_admin = sql_is_true(&setup->local, "SELECT to_regrole('" DBA_ROLE "') IS NOT NULL");
	bool is_new = plan_credential(setup, "password", keep_format("%s\n", node->password), 0600);

	/* A standby gets its roles with the copy. */
	if (node->is_physical && node->members != NULL)
		return;
	/* The creator of an existing role may have granted it to other roles, which could then become superusers. */
	if (sql_is_true(&setup->local, "SELECT NOT rolsuper FROM pg_roles WHERE rolname = '" DBA_ROLE "'"))
		setup_fail("role \"" DBA_ROLE "\" already exists, and is not a superuser\nHINT:  Drop or rename it.");
	if (is_new || !has_admin)
		plan_statement(
			setup,
			keep_format("%s ROLE " DBA_ROLE " SUPERUSER LOGIN VALID UNTIL 'infinity' PASSWORD %s",
						has_admin ? "ALTER" : "CREATE", sql_password(&setup->local, node->password)),
			has_admin ? "set the password of superuser " DBA_ROLE
					  : "create the superuser " DBA_ROLE ", for administration and for joining servers");
	if (!node->is_physical && sql_is_true(&setup->local, "SELECT to_regrole('" APPLICATION_ROLE "') IS NULL"))
		plan_statement(setup, "CREATE ROLE " APPLICATION_ROLE,
					   "create the group " APPLICATION_ROLE ", for applications' roles");
}

/* The signal files come last, when the configuration that they are meant for is complete. */
static void plan_physical_mode(struct setup *setup, const struct node_spec *node)
{
	if (strcmp(sql_setting(&setup->local, "wal_level"), "minimal") == 0)
		setup_fail("physical mode cannot begin while wal_level is \"minimal\"\nHINT:  Set it to \"replica\", "
				   "and restart the server.");
	if (node->members != NULL)
		plan_signal(setup, REPLACE_SIGNAL_FILE);
	else if (local_has_file(setup, REPLACE_SIGNAL_FILE))
		plan_removal(setup, local_path(setup, REPLACE_SIGNAL_FILE));
	if (!node->forgets_cluster)
		return;
	plan_signal(setup, RESET_SIGNAL_FILE);
	plan_restart(setup);
}

void configuration_plan(struct setup *setup, const struct node_spec *node)
{
	struct tls_files files;

	/* Files are written in this order, so the configuration never names one that is missing. */
	settings_plan_private_files(setup);
	plan_roles(setup, node);
	if (node->secret != NULL)
		(void) plan_credential(setup, "secret", node->secret, 0600);
	files = certificates_plan(setup, node);
	rules_plan(setup, node);
	settings_plan_node(setup, node);
	settings_plan_tls(setup, files);
	if (node->members != NULL)
		settings_plan_copies(setup, node);
	settings_plan_shared(setup, node);
	if (node->is_physical)
		plan_physical_mode(setup, node);
	/* An interrupted join leaves the member's settings pending. */
	if (setup->plan.restart_command != NULL && node->members == NULL)
		local_check_pending_settings(setup);
	if (setup->plan.restart_command != NULL)
		local_check_ssl_files(setup);
}

/* In physical mode, every server starts as a standby. */
static void await_promotion(struct setup *setup)
{
	int64_t until = now_ms() + PROMOTION_MS;

	for (; first_value(sql_try(&setup->local, "SELECT pg_is_in_recovery()"))[0] != 'f'; setup_pause())
		if (now_ms() >= until)
			setup_fail("the server has not become the primary\nHINT:  Its log has the reason.");
}

/* A user's event trigger may depend on another search path, or change the owner or privileges of each new table, including ours. */
static void create_extension(struct connection *local, const char *schema)
{
	static const char text[] =
		"SELECT format('ALTER EVENT TRIGGER %I', evtname), CASE evtenabled WHEN 'A' THEN 'ALWAYS' END"
		" FROM pg_event_trigger WHERE evtenabled IN ('O', 'A') AND evtevent <> 'login'";
	const PGresult *triggers;

	/* Other sessions never see the triggers disabled. */
	sql_execute(local, "BEGIN");
	sql_execute(local, "SET LOCAL session_replication_role = origin");
	triggers = sql_rows(local, text);
	for (int i = 0; i < PQntuples(triggers); i++)
		sql_execute(local, keep_format("%s DISABLE", PQgetvalue(triggers, i, 0)));
	sql_execute(local, keep_format("CREATE SCHEMA IF NOT EXISTS %s", schema));
	sql_execute(local, keep_format("CREATE EXTENSION paxoskv SCHEMA %s", schema));
	for (int i = 0; i < PQntuples(triggers); i++)
		sql_execute(local,
					keep_format("%s ENABLE %s", PQgetvalue(triggers, i, 0), PQgetvalue(triggers, i, 1)));
	sql_execute(local, "COMMIT");
}

void configuration_finish(struct setup *setup, const struct node_spec *node, const char *schema)
{
	if (setup->plan.restart_command != NULL)
	{
		setup->plan = (struct plan){0};
		settings_plan_node(setup, node);
	}
	if (setup->plan.restart_command != NULL ||
		(node->is_physical && local_has_file(setup, RESET_SIGNAL_FILE)))
		setup_fail("the server has not been restarted\nHINT:  Restart it yourself, or run this command with "
				   "sudo or --restart-command.");
	if (node->is_physical && node->members != NULL)
		return;
	if (node->is_physical)
		await_promotion(setup);
	else
		rules_warn_about_order(setup, node->database);
	local_use_database(setup, node->database);
	if (local_has_extension(setup))
		return;
	setup_note_change();
	create_extension(&setup->local, schema);
	local_use_database(setup, node->database);
}
