/*
 * pinned_settings.c - the settings under which a value has the same text on every node (W12).
 */
#include "postgres.h"

#include "catalog/namespace.h"
#include "miscadmin.h"
#include "tcop/tcopprot.h"
#include "utils/guc.h"

#include "pg_compat.h"
#include "store/catalog/pinned_settings.h"

#define PINNED_SEARCH_PATH "pg_catalog, pg_temp"

/*
 * All settings that affect the input and output functions of the types that a column may have.  Unless pg_temp comes last, a name that
 * a temporary table hides is written differently.
 */
static const char *const pinned_settings[][2] = {
	{"array_nulls", "on"},         {"bytea_output", "hex"},
	{"datestyle", "ISO, YMD"},     {"extra_float_digits", "1"},
	{"intervalstyle", "postgres"}, {"search_path", PINNED_SEARCH_PATH},
	{"timezone", "UTC"},           {"xmloption", "content"},
	{"lc_monetary", "C"},          {"quote_all_identifiers", "off"},
};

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
