/*
 * files.c - writes a version of the shared configuration into this node's files, and reads them back.
 *
 * The settings get a file of their own, whose first line names the cluster and the version.  The rules become marked lines of pg_hba.conf
 * and pg_ident.conf.  PostgreSQL reads both as usual, so they stay in effect without paxoskv, and before the node has reached its cluster.
 */
#include "postgres.h"

#include <signal.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/file_perm.h"
#include "common/string.h"
#include "fmgr.h"
#include "lib/stringinfo.h"
#include "miscadmin.h"
#include "nodes/value.h"
#include "storage/fd.h"
#include "utils/guc.h"

#include "base/role_names.h"
#include "base/shared_files.h"
#include "pg_compat.h"
#include "store/configuration/document.h"

#define HEADER "# Version %llu of the shared settings of cluster %32s"
#define PROVISIONAL_MARK                                                                                     \
	"# These are those of an earlier version, until the cluster has recorded its restore.\n"
#define NEW_SUFFIX ".paxoskv_new"

/* ---------------------------------------------------------------- any file */

static char *directory_of(const char *path)
{
	char *directory = pstrdup(path);

	get_parent_directory(directory);
	return directory;
}

static char *settings_path(void)
{
	return psprintf("%s/" SHARED_SETTINGS_FILE, directory_of(ConfigFileName));
}

/* Each line ends with a newline.  A missing file has none. */
static List *read_lines(const char *path)
{
	FILE *file = AllocateFile(path, "r");
	List *lines = NIL;

	if (file == NULL && errno == ENOENT)
		return NIL;
	for (char *line; file != NULL && (line = pg_get_line(file, NULL)) != NULL;)
		lines = lappend(lines, pg_str_endswith(line, "\n") ? line : psprintf("%s\n", line));
	if (file == NULL || ferror(file) || FreeFile(file) != 0)
		ereport(ERROR, (errcode_for_file_access(), errmsg("could not read file \"%s\": %m", path)));
	return lines;
}

static char *join_lines(const List *lines)
{
	StringInfo text = makeStringInfo();
	ListCell *cell;

	foreach (cell, lines)
		appendStringInfoString(text, lfirst(cell));
	return text->data;
}

void files_write(const char *path, const char *text)
{
	FILE *file = AllocateFile(path, "w");

	if (file == NULL || fputs(text, file) < 0 || FreeFile(file) != 0)
		ereport(ERROR, (errcode_for_file_access(), errmsg("could not write file \"%s\": %m", path)));
}

/* Renaming would replace a symbolic link instead of its target. */
static char *resolve(const char *path)
{
	char real[PATH_MAX];

	return pstrdup(realpath(path, real) != NULL ? real : path);
}

/* A file that its owner has made read-only stays as it is, although renaming could replace it. */
static void check_writable(const char *path)
{
	const char *real = resolve(path);
	const char *temporary = psprintf("%s" NEW_SUFFIX, real);

	if (access(directory_of(real), W_OK) != 0 || (access(real, W_OK) != 0 && errno != ENOENT))
		ereport(ERROR, (errcode_for_file_access(), errmsg("could not write file \"%s\": %m", path)));
	if (link(real, temporary) != 0 && errno == EXDEV)
		ereport(ERROR, (errmsg("file \"%s\" cannot be replaced, because it is a mount point", path)));
	(void) unlink(temporary);
}

static void replace_file(const char *path, const char *text)
{
	const char *real = resolve(path);
	const char *temporary = psprintf("%s" NEW_SUFFIX, real);
	struct stat status;

	files_write(temporary, text);
	if (stat(real, &status) == 0)
		(void) chmod(temporary, status.st_mode);
	(void) durable_rename(temporary, real, ERROR);
}

/* ---------------------------------------------------------------- settings */

char *files_format_setting(const char *name, const char *value)
{
	StringInfo line = makeStringInfo();

	appendStringInfo(line, "%s = '", name);
	for (; *value != '\0'; value++)
	{
		if (*value == '\'' || *value == '\\' || *value == '\n')
			appendStringInfoChar(line, '\\');
		appendStringInfoChar(line, *value == '\n' ? 'n' : *value);
	}
	appendStringInfoString(line, "'\n");
	return line->data;
}

static char *format_settings(const Document *document)
{
	List *lines = list_make1(
		psprintf(HEADER "\n# Change them with \"paxosctl settings\", or override them with ALTER SYSTEM.\n%s",
				 (unsigned long long) document->version, document_cluster_id(),
				 document->is_provisional ? PROVISIONAL_MARK : ""));
	ListCell *cell;

	foreach (cell, document->settings)
		lines =
			lappend(lines, files_format_setting(setting_name(lfirst(cell)), strchr(lfirst(cell), '=') + 1));
	return join_lines(lines);
}

bool files_is_include(const char *line)
{
	return strstr(line, SHARED_SETTINGS_INCLUDE) == line + strspn(line, " \t");
}

static bool is_included(void)
{
	ListCell *cell;

	foreach (cell, read_lines(ConfigFileName))
		if (files_is_include(lfirst(cell)))
			return true;
	return false;
}

/* ---------------------------------------------------------------- rules */

static bool is_rule(const char *line)
{
	return strchr("#\n", line[strspn(line, " \t\r")]) == NULL;
}

static bool is_shared_rule(const char *line)
{
	return is_rule(line) && strstr(line, SHARED_RULE_MARK) != NULL;
}

/* Returns the first rule that is not one of those with which paxosctl admits the nodes and the administrator, or the number of lines. */
static int find_first_rule(const List *lines)
{
	bool is_continued = false;
	int i;

	for (i = 0; i < list_length(lines); i++)
	{
		const char *line = list_nth(lines, i);

		if (is_shared_rule(line) || (is_rule(line) && !is_continued && strstr(line, RELAY_ROLE) == NULL &&
									 strstr(line, DBA_ROLE) == NULL))
			break;
		is_continued = pg_str_endswith(line, "\\\n") || pg_str_endswith(line, "\\\r\n");
	}
	return i;
}

/* Returns -1 if there is none. */
static int find_shared_rule(const List *lines)
{
	for (int i = 0; i < list_length(lines); i++)
		if (is_shared_rule(list_nth(lines, i)))
			return i;
	return -1;
}

/* The shared rules stay where they are, so that a node's own rules can precede them. */
static char *format_rules(const List *rules, bool are_maps)
{
	List *lines = read_lines(are_maps ? IdentFileName : HbaFileName);
	int place = find_shared_rule(lines) >= 0 ? find_shared_rule(lines) : find_first_rule(lines);
	ListCell *cell;

	foreach (cell, lines)
		if (is_shared_rule(lfirst(cell)))
			lines = foreach_delete_current(lines, cell);
	foreach (cell, rules_select(rules, are_maps))
		lines = list_insert_nth(lines, place++,
								psprintf("%s\t" SHARED_RULE_MARK "\n",
										 (char *) lfirst(cell) + (are_maps ? strlen(SHARED_MAP_PREFIX) : 0)));
	return join_lines(lines);
}

static List *read_rules(const char *path, const char *prefix)
{
	List *rules = NIL;
	ListCell *cell;

	foreach (cell, read_lines(path))
	{
		char *line = lfirst(cell);
		char *end;

		if (!is_shared_rule(line))
			continue;
		for (end = strstr(line, SHARED_RULE_MARK); isspace((unsigned char) end[-1]);)
			end--;
		rules = lappend(rules, psprintf("%s%.*s", prefix, (int) (end - line), line));
	}
	return rules;
}

static bool rules_differ(const Document *a, const Document *b, bool are_maps)
{
	return !strings_are_equal(rules_select(a->rules, are_maps), rules_select(b->rules, are_maps));
}

bool files_override_rules(void)
{
	const List *lines = read_lines(HbaFileName);

	return find_shared_rule(lines) > find_first_rule(lines);
}

/* ---------------------------------------------------------------- both */

/* The node's own file may have been edited, so what cannot be parsed there counts as missing. */
Document *files_read(void)
{
	Document *document = palloc0(sizeof(Document));
	ConfigVariable *first = NULL;
	ConfigVariable *last = NULL;
	unsigned long long version;
	char cluster_id[33];
	const char *text = join_lines(read_lines(settings_path()));

	if (sscanf(text, HEADER, &version, cluster_id) == 2 && strcmp(cluster_id, document_cluster_id()) == 0)
		document->version = version;
	document->is_provisional = document->version != 0 && strstr(text, "\n" PROVISIONAL_MARK) != NULL;
	(void) ParseConfigFile(settings_path(), false, NULL, 0, 0, DEBUG3, &first, &last);
	for (const ConfigVariable *line = first; line != NULL; line = line->next)
		if (line->name != NULL)
			document->settings = lappend(document->settings, psprintf("%s=%s", line->name, line->value));
	document->rules = list_concat(read_rules(HbaFileName, ""), read_rules(IdentFileName, SHARED_MAP_PREFIX));
	return document;
}

/* The copies lie beside the files, because a rule can name a file relative to those. */
static void check_rules(const Document *document, const Document *installed, bool is_thorough)
{
	const char *rules_path = psprintf("%s" NEW_SUFFIX, HbaFileName);
	const char *maps_path =
		rules_differ(document, installed, true) ? psprintf("%s" NEW_SUFFIX, IdentFileName) : NULL;

	if (strings_are_equal(document->rules, installed->rules))
	{
		if (is_thorough)
			lockout_check_syntax(HbaFileName, NULL);
		return;
	}
	check_writable(HbaFileName);
	if (maps_path != NULL)
		check_writable(IdentFileName);
	PG_TRY();
	{
		files_write(rules_path, format_rules(document->rules, false));
		if (maps_path != NULL)
			files_write(maps_path, format_rules(document->rules, true));
		lockout_check_syntax(rules_path, maps_path);
		if (is_thorough)
			lockout_check_rules(rules_path, maps_path, document);
	}
	PG_FINALLY();
	{
		(void) unlink(rules_path);
		(void) unlink(psprintf("%s" NEW_SUFFIX, IdentFileName));
	}
	PG_END_TRY();
}

/* The rules come second, so that they are parsed under the document's settings. */
void files_check(const Document *document, bool is_thorough)
{
	const Document *installed = files_read();
	List *rejected = NIL;
	ListCell *cell;

	check_writable(settings_path());
	if (!is_included())
		check_writable(ConfigFileName);
	if (is_thorough || !strings_are_equal(installed->settings, document->settings) || !is_included())
		rejected = trial_check_settings(document->settings, TRIAL_CHANGE);
	foreach (cell, is_thorough ? settings_changed(document->settings, installed->settings) : NIL)
	{
		const char *value = strchr(lfirst(cell), '=') + 1;

		/* A server starts without this library, so the trial does not load it. */
		if (strcmp(setting_name(lfirst(cell)), "archive_library") == 0 && value[0] != '\0')
			(void) load_external_function(value, "_PG_archive_module_init", true, NULL);
		if (list_member(rejected, makeString(setting_name(lfirst(cell)))))
			ereport(ERROR,
					(errmsg("parameter \"%s\" is unknown to its library, or has an invalid value" FORCEABLE,
							setting_name(lfirst(cell)))));
	}
	check_rules(document, installed, is_thorough);
}

void files_check_restart(void)
{
	(void) trial_check_settings(is_included() ? files_read()->settings : NIL, TRIAL_RESTART);
	lockout_check_syntax(HbaFileName, NULL);
}

/* A standby's tables, or a new primary's, can be behind its files for a moment.  The version goes last, so a crash only repeats this. */
bool files_install(const Document *document)
{
	const Document *installed = files_read();
	bool has_rules = strings_are_equal(installed->rules, document->rules);
	bool has_version = installed->version == document->version;

	if (installed->version > document->version ||
		(has_version && installed->is_provisional && !document->is_provisional) ||
		(has_version && has_rules && is_included() &&
		 strings_are_equal(installed->settings, document->settings)))
		return false;
	files_check(document, false);
	if (!has_rules && has_version && !document->is_provisional)
		ereport(WARNING, (errmsg("the shared rules in \"%s\" were edited, and are being restored",
								 rules_differ(document, installed, false) ? HbaFileName : IdentFileName),
						  errhint("Use \"paxosctl rules\", or remove the comment \"" SHARED_RULE_MARK
								  "\" from a line of your own.")));
	if (rules_differ(document, installed, true))
		replace_file(IdentFileName, format_rules(document->rules, true));
	if (rules_differ(document, installed, false))
		replace_file(HbaFileName, format_rules(document->rules, false));
	replace_file(settings_path(), format_settings(document));
	if (!is_included())
		replace_file(ConfigFileName,
					 psprintf("%s" SHARED_SETTINGS_INCLUDE "\n", join_lines(read_lines(ConfigFileName))));
	(void) kill(PostmasterPid, SIGHUP);
	return true;
}
