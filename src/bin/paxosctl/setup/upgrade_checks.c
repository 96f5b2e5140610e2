/*
 * upgrade_checks.c - all that "paxosctl upgrade" checks before it touches the old cluster.
 *
 * Settings, libraries, locales and the schema are not examined, but tried on a scratch server of the new version.
 */
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#include "say.h"
#include "upgrade.h"

#define OLDEST_VERSION 15
#define PASSWORD_FILE CREDENTIALS_DIRECTORY "/password"
#define CORRECT_IT "Correct that in the running cluster, or install what the new version lacks."
/* An array of the libraries and extensions that a machine has for that version. */
#define MODULES(version)                                                                                     \
	"ARRAY(SELECT f FROM unnest(ARRAY[format('/usr/lib/postgresql/%s/lib', " version                         \
	"), format('/usr/share/postgresql/%s/extension', " version                                               \
	")]) AS d, pg_ls_dir(d, true, false) AS f WHERE f ~ '[.](so|control)$')"

static bool has_file(const char *directory, const char *name)
{
	return access(keep_format("%s/%s", directory, name), F_OK) == 0;
}

/* ---------------------------------------------------------------- this machine */

/* Earlier upgrades may have left even older servers behind. */
struct upgrade upgrade_locate(struct setup *setup)
{
	const char *name = setup->arguments->option[OPTION_NAME];
	struct upgrade upgrade = {setup, name != NULL ? name : "main", .new_version = setup->arguments->words[0]};

	if (strlen(upgrade.new_version) != 2 || strspn(upgrade.new_version, "0123456789") != 2)
		setup_fail("invalid major version \"%s\"\nHINT:  Write a number, such as 17.", upgrade.new_version);
	if (getuid() != 0 || setup->session->at_prompt)
		setup_fail("this command must run as root, and not at the prompt of paxosctl\nHINT:  Use sudo.");
	local_act_as_caller(false);
	upgrade.new_directory = keep_format(SERVERS_DIRECTORY "/%s/%s", upgrade.new_version, upgrade.name);
	for (int version = atoi(upgrade.new_version) - 1; version >= OLDEST_VERSION; version--)
	{
		upgrade.old_version = keep_format("%d", version);
		upgrade.old_directory = keep_format(SERVERS_DIRECTORY "/%d/%s", version, upgrade.name);
		if (!has_file(upgrade.old_directory, PASSWORD_FILE) ||
			!has_file(upgrade.old_directory, "paxoskv.conf"))
			continue;
		/* The lock lasts until the process ends. */
		if (flock(open(SERVERS_DIRECTORY, O_RDONLY | O_CLOEXEC), LOCK_EX | LOCK_NB) != 0)
			setup_fail("another paxosctl is upgrading this machine");
		return upgrade;
	}
	setup_fail(
		"postgresql-common has no server \"%s\" of a version before %s that paxosctl has set up\n"
		"HINT:  If pg_lsclusters shows the node under another name, add --name. Otherwise, " UPGRADE_BY_HAND
		".",
		upgrade.name, upgrade.new_version);
}

static void refuse_existing_server(const struct upgrade *upgrade, const char *machine)
{
	setup_fail("%s already has the directory \"%s\"\nHINT:  If that is the empty server which the package "
			   "has created, drop it there with \"sudo pg_dropcluster --stop %s %s\".",
			   machine, upgrade->new_directory, upgrade->new_version, quote_word(upgrade->name));
}

void upgrade_check_machine(const struct upgrade *upgrade)
{
	const char *control = read_optional_file(
		keep_format("/usr/share/postgresql/%s/extension/paxoskv.control", upgrade->new_version));

	if (control == NULL || strstr(control, "'" VERSION "'") == NULL)
		setup_fail("paxoskv " VERSION " is not installed for PostgreSQL %1$s\nHINT:  Install the packages "
				   "postgresql-%1$s and postgresql-%1$s-paxoskv on all nodes.",
				   upgrade->new_version);
	if (has_file(upgrade->new_directory, "."))
		refuse_existing_server(upgrade, "this machine");
}

/* ---------------------------------------------------------------- the cluster */

void upgrade_prepare_login(const struct upgrade *upgrade, const char *address, const char *database)
{
	const char *file = read_required_file(keep_format("%s/" PASSWORD_FILE, upgrade->old_directory));

	prepare_admin_login(&upgrade->setup->member, address_parse(address), database, next_item(&file, '\n'));
}

/* pg_upgrade leaves tablespaces where they are, so pg_dropcluster would delete the new server's tables, or the link to them. */
static void check_tablespaces(struct connection *node, const char *machine)
{
	if (!sql_try_execute(node, "COPY (SELECT WHERE false) TO PROGRAM '! { realpath -qe pg_tblspc/*/PG_*; "
							   "readlink pg_tblspc/*; } | grep -qF \"$(pwd -P)/\"'"))
		setup_fail("%s has a tablespace inside its data directory\nDETAIL:  It would be deleted with the old "
				   "server.\nHINT:  Move its contents to a tablespace elsewhere, and drop it.",
				   machine);
}

/* A node that cannot follow would leave the new cluster without failover.  It needs the new version of each module that it has now. */
static void check_standby(const struct upgrade *upgrade, const char *address)
{
	struct setup *setup = upgrade->setup;
	const char *machine = keep_format("the node at \"%s\"", address);
	const char *missing;

	upgrade_prepare_login(upgrade, address, PQdb(setup->local.server));
	if (strcmp(sql_setting(&setup->member, "config_file"), setup->config_file) != 0)
		setup_fail("%s does not have its configuration in \"%s\"\nHINT:  To upgrade it, " UPGRADE_BY_HAND ".",
				   machine, upgrade->old_directory);
	check_tablespaces(&setup->member, machine);
	missing = sql_value(&setup->member,
						"SELECT string_agg(m, ', ' ORDER BY m !~ 'paxoskv', m) FROM unnest($3::text[]) AS m "
						"WHERE m = ANY (" MODULES("$1::int") ") AND m <> ALL (" MODULES("$2::int") ")",
						upgrade->old_version, upgrade->new_version,
						sql_value(&setup->local, "SELECT " MODULES("$1::int"), upgrade->new_version));
	if (missing[0] != '\0')
		setup_fail("%s lacks files of PostgreSQL %s\nDETAIL:  It lacks %.200s.\nHINT:  Install the same "
				   "packages on all nodes.",
				   machine, upgrade->new_version, missing);
	if (sql_is_true(&setup->member, "SELECT isdir FROM pg_stat_file($1, true)", upgrade->new_directory))
		refuse_existing_server(upgrade, machine);
	if (!sql_try_execute(&setup->member, "COPY (SELECT WHERE false) TO PROGRAM 'test $(df -k --output=avail "
										 ". | tail -n 1) -gt $(du -sk base | cut -f 1)'"))
		complain("WARNING:  %s has no room for a second copy of the data\nHINT:  When its upgrade waits for "
				 "space, drop its old server with pg_dropcluster.",
				 machine);
}

/* pg_upgrade would silently lose their positions, or at least that of a consumer which lags. */
static void check_logical_replication(struct setup *setup)
{
	const char *found = sql_value(
		&setup->local, "SELECT format('logical replication slot \"%s\"', slot_name) FROM "
					   "pg_replication_slots WHERE slot_type = 'logical'"
					   " UNION ALL SELECT format('subscription \"%s\"', subname) FROM pg_subscription");

	if (found[0] != '\0')
		setup_fail("%s would lose its position\nHINT:  Stop its writers, let it catch up, and drop it. "
				   "Create it again after the upgrade.",
				   found);
}

void upgrade_refuse_standby(const struct upgrade *upgrade)
{
	setup_fail("this server is not the primary\nHINT:  Upgrade the primary first. Then add its address here, "
			   "as in \"paxosctl upgrade %s db1\".",
			   upgrade->new_version);
}

void upgrade_check_cluster(const struct upgrade *upgrade)
{
	struct setup *setup = upgrade->setup;
	const PGresult *rows;

	if (!local_runs_physical_mode(setup))
		setup_fail("this server is not in physical mode\nHINT:  A cluster of keys needs no downtime; see "
				   "\"Upgrading PostgreSQL\" in the manual.");
	if (local_is_standby(setup))
		upgrade_refuse_standby(upgrade);
	if (strcmp(setup->local.version, VERSION) != 0)
		setup_fail("the extension has not been updated to version " VERSION
				   "\nHINT:  First finish \"Upgrading paxoskv\" in the manual.");
	if (verdict_await(&setup->local, VERDICT_AT_ONCE) != EXIT_DONE)
		setup_fail("only a healthy cluster can be upgraded");
	check_logical_replication(setup);
	check_tablespaces(&setup->local, "this server");
	rows =
		sql_rows(&setup->local,
				 "SELECT sql_address FROM paxoskv.stat_physical WHERE state <> 'primary' AND NOT is_witness");
	for (int i = 0; i < PQntuples(rows); i++)
		check_standby(upgrade, PQgetvalue(rows, i, 0));
}

/* ---------------------------------------------------------------- the rehearsal */

static void try(const struct upgrade *upgrade, const char *step, const char *argument, const char *problem,
				const char *hint)
{
	if (step_try(upgrade, step, argument) != NULL && !interrupt_came())
		return;
	(void) step_run(upgrade, "discard", NULL);
	if (interrupt_came())
		setup_fail("canceled");
	setup_fail("%s\nDETAIL:  The lines above have the reason.\nHINT:  %s", problem, hint);
}

void upgrade_create_server(const struct upgrade *upgrade, const char *line)
{
	const char *archiver =
		sql_value(&upgrade->setup->local,
				  "SELECT concat(current_setting('archive_library'), current_setting('archive_command')) "
				  "WHERE current_setting('archive_mode') <> 'off'");

	try(upgrade, "create", line, "could not create a new server with this configuration", CORRECT_IT);
	try(upgrade, "check", NULL, "the checks of pg_upgrade have failed", CORRECT_IT);
	if (strstr(archiver, "archive-push") != NULL)
		try(upgrade, "try_pgbackrest", NULL, "pgBackRest does not work with the new version",
			"Install a later release of pgBackRest on all nodes.");
	else if (archiver[0] != '\0')
		try(upgrade, "check_archive", NULL, "the new server could overwrite the old WAL archive",
			"Set archive_command to \"true\" and reset archive_library, with \"paxosctl settings\". After "
			"the "
			"upgrade, set up a new archive, and take a base backup.");
}

void upgrade_rehearse(const struct upgrade *upgrade)
{
	remark("rehearsing the upgrade on a scratch server");
	upgrade_create_server(upgrade, "");
	try(upgrade, "restore_schema", NULL, "the new version does not accept the schema", CORRECT_IT);
	(void) step_run(upgrade, "discard", NULL);
}
