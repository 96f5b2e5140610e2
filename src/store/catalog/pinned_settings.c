/*
 * pinned_settings.c - the settings under which a value has the same text on every node (W12).
 */
#include "postgres.h"

#include "catalog/namespace.h"
#include "miscadmin.h"
#include "tcop/tcopprot.h"
#include "utils/guc.h"
#include "utils/memutils.h"

#include "pg_compat.h"
#include "store/catalog/pinned_settings.h"

#define PINNED_SEARCH_PATH "pg_catalog, pg_temp"

/*
 * All settings that affect the input and output functions of the types that a column may have.  Unless pg_temp comes last, a name that
 * a temporary table hides is written differently.
 */
static const char *const pinned_settings[][2] = {
	{"bytea_output", "hex"},
	{"datestyle", "ISO, YMD"},
	{"extra_float_digits", "1"},
	{"intervalstyle", "postgres"},
	{"timezone", "UTC"},
	{"array_nulls", "on"},
	{"lc_monetary", "C"},
	{"xmloption", "content"},
	{"quote_all_identifiers", "off"},
	{"search_path", PINNED_SEARCH_PATH},
};

/* Text that was written under the pinned settings can be read under any values of the first five. */
#define N_DISPLAY_SETTINGS 5
/* All but search_path, which is never left to a user (M16). */
#define N_USER_SETTINGS ((int) lengthof(pinned_settings) - 1)

/* The result of unpinned_settings() before they were pinned for life, or NULL. */
static const char *replaced_settings = NULL;

/* The stack that the origin may use to parse a row, and what workers get if the system allows it. */
#define ORIGIN_STACK_KB 2048
#define WORKER_STACK_KB 6144

void replicated_deepen_stack(void)
{
	int64 allowed = ((int64) get_stack_depth_rlimit() - STACK_DEPTH_SLOP) / 1024;
	int wanted = (int) Min(allowed, WORKER_STACK_KB);

	/* Override the setting even if it is high enough now, because a reload could lower it. */
	if (wanted > 0)
		SetConfigOption("max_stack_depth", psprintf("%d", Max(wanted, max_stack_depth)), PGC_SUSET,
						PGC_S_OVERRIDE);
}

void replicated_limit_stack(void)
{
	if (max_stack_depth > ORIGIN_STACK_KB)
		(void) set_config_option("max_stack_depth", CppAsString2(ORIGIN_STACK_KB), PGC_SUSET, PGC_S_SESSION,
								 GUC_ACTION_SAVE, true, 0, false);
}

void replicated_pin_settings_for_life(void)
{
	replicated_deepen_stack();
	replaced_settings = MemoryContextStrdup(TopMemoryContext, unpinned_settings());
	for (int i = 0; i < (int) lengthof(pinned_settings); i++)
		SetConfigOption(pinned_settings[i][0], pinned_settings[i][1], PGC_SUSET, PGC_S_OVERRIDE);
}

int replicated_pin_settings(void)
{
	int level = NewGUCNestLevel();

	for (int i = 0; i < (int) lengthof(pinned_settings); i++)
		(void) set_config_option(pinned_settings[i][0], pinned_settings[i][1], PGC_USERSET, PGC_S_SESSION,
								 GUC_ACTION_SAVE, true, 0, false);
	return level;
}

int replicated_repin_settings(void)
{
	return strcmp(namespace_search_path, PINNED_SEARCH_PATH) != 0 ? replicated_pin_settings() : 0;
}

void replicated_unpin_settings(int level)
{
	Assert(level > 0);

	AtEOXact_GUC(true, level);
}

const char *unpinned_settings(void)
{
	StringInfoData lines;

	if (replaced_settings != NULL)
		return replaced_settings;
	initStringInfo(&lines);
	for (int i = 0; i < N_USER_SETTINGS; i++)
	{
		const char *value = GetConfigOption(pinned_settings[i][0], false, false);

		if (strcmp(value, pinned_settings[i][1]) != 0)
			appendStringInfo(&lines, "%s=%s\n", pinned_settings[i][0], value);
	}
	return lines.data;
}

/* A value that this server does not know, such as a missing locale, is ignored.  If that changes an index key, replay notices (M50). */
void use_unpinned_settings(const char *lines, bool only_display)
{
	for (const char *end; (end = strchr(lines, '\n')) != NULL; lines = end + 1)
		for (int i = 0; i < (only_display ? N_DISPLAY_SETTINGS : N_USER_SETTINGS); i++)
		{
			size_t length = strlen(pinned_settings[i][0]);
			char *value;

			if (pg_strncasecmp(lines, pinned_settings[i][0], length) != 0 || lines[length] != '=')
				continue;
			value = pnstrdup(lines + length + 1, end - (lines + length + 1));
			(void) set_config_option(pinned_settings[i][0], value, PGC_USERSET, PGC_S_SESSION,
									 GUC_ACTION_SAVE, true, DEBUG1, false);
			pfree(value);
		}
}
