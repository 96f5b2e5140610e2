/*
 * functions.c - the SQL functions behind paxosctl's commands for the shared configuration and for restarts.
 *
 * A change takes two commands.  The first proposes it, so that each node can check it, and the second makes it the next version.
 */
#include "postgres.h"

#include <netdb.h>

#include "catalog/pg_type.h"
#include "common/ip.h"
#include "funcapi.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "regex/regex.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/guc_tables.h"
#include "utils/timestamp.h"

#include "base/shared_files.h"
#include "catalog/pg_collation.h"
#include "libs/command/condition.h"
#include "pg_compat.h"
#include "store/api/arguments.h"
#include "store/api/result.h"
#include "store/catalog/policy_rows.h"
#include "store/client/command.h"
#include "store/client/errors.h"
#include "store/client/port.h"
#include "store/client/request.h"
#include "store/configuration/document.h"
#include "store/features/features.h"
#include "store/shared/clock.h"
#include "store/shared/settings.h"
#include "store/shared/shmem.h"
#include "store/shared/workers.h"

PG_FUNCTION_INFO_V1(paxoskv_configure);
PG_FUNCTION_INFO_V1(paxoskv_check_restart);
PG_FUNCTION_INFO_V1(paxoskv_lock_configuration);
PG_FUNCTION_INFO_V1(paxoskv_restart_node);
PG_FUNCTION_INFO_V1(paxoskv_restore_configuration);
PG_FUNCTION_INFO_V1(paxoskv_read_shared_configuration);
PG_FUNCTION_INFO_V1(paxoskv_read_stat_configuration);

#define FEATURE "the shared configuration"
#define VERSIONS_KEPT 100
#define DOCUMENT_BYTES_MAX (256 * 1024)
#define DOCUMENT_COLUMNS 5
#define REPORT_COLUMNS 8
#define POLL_MS 50
/* In units of paxoskv.commit_timeout: how long the members get to check a proposal, and then to apply it. */
#define PATIENCE_TIMEOUTS 3
#define ORDER_MS 3000
#define LOCK_KEY "configuration_lock"

#define SETTING_NAME "^[a-z_][a-z0-9_]*([.][a-z_][a-z0-9_]*)*$"

/* EXECUTE is not enough, and neither is GRANT ALTER SYSTEM, because settings can run programs. */
static void require_superuser(const char *action)
{
	client_require_preloaded();
	if (!superuser())
		ereport(ERROR, (errcode(ERRCODE_INSUFFICIENT_PRIVILEGE), errmsg("permission denied to %s", action),
						errdetail("Only superusers may do that.")));
}

/* ---------------------------------------------------------------- arguments */

static bool matches(const char *pattern, const char *name)
{
	return RE_compile_and_execute(cstring_to_text(pattern), (char *) name, (int) strlen(name), REG_ADVANCED,
								  C_COLLATION_OID, 0, NULL);
}

/* A library that is not loaded here, or an application, may define a name with a dot. */
static void check_setting(const char *item)
{
	const char *name = setting_name(item);
	const struct config_generic *setting = setting_find(name);

	if (strchr(item, '=') == NULL || !matches(SETTING_NAME, name) ||
		(setting == NULL && !matches("^(?!paxoskv[.]).*[.]", name)))
		ereport(ERROR, (errcode(ERRCODE_UNDEFINED_OBJECT),
						errmsg("unrecognized configuration parameter \"%s\"", name)));
	if (setting != NULL && (setting->context == PGC_INTERNAL || (setting->flags & GUC_DISALLOW_IN_FILE) != 0))
		ereport(ERROR, (errcode(ERRCODE_CANT_CHANGE_RUNTIME_PARAM),
						errmsg("parameter \"%s\" cannot be set in a configuration file", name)));
	/* Outside physical mode, each node has a WAL of its own, and so needs an archive of its own. */
	if (matches(UNSHARED_SETTINGS, name) || (!paxoskv_physical && matches("^archive_", name)) ||
		(setting != NULL && (setting->group == DEVELOPER_OPTIONS ||
							 (matches("^paxoskv[.]", name) && (setting->flags & GUC_NOT_IN_SAMPLE) != 0))))
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE), errmsg("parameter \"%s\" cannot be shared", name),
				 errdetail("It describes one server, or a wrong value could cut off all nodes at once."),
				 errhint("Set it on each node, one at a time, with ALTER SYSTEM or in postgresql.conf.")));
}

/* Only with PGC_S_TEST may a value name an object that this database lacks. */
static void check_values(const List *settings, bool is_forced)
{
	ListCell *cell;

	foreach (cell, settings)
	{
		const char *name = setting_name(lfirst(cell));
		const char *value = strchr(lfirst(cell), '=') + 1;

		if (setting_find(name) == NULL)
			continue;
		(void) set_config_option(name, value, PGC_POSTMASTER, PGC_S_TEST, GUC_ACTION_SET, false, ERROR,
								 false);
		if (!is_forced && set_config_option(name, value, PGC_POSTMASTER, PGC_S_FILE, GUC_ACTION_SET, false,
											DEBUG3, false) == 0)
			ereport(ERROR,
					(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
					 errmsg("invalid value for parameter \"%s\": \"%s\"", name, value),
					 errhint("If it names an object that exists only in another database, use --force.")));
	}
}

/* A backslash at the end would swallow the mark, and a blank line could not carry it. */
static void check_rule(const char *rule)
{
	if (!matches("^[^#[:space:]](.*[^\\\\[:space:]])?$", rule) ||
		matches("^" SHARED_MAP_PREFIX "\\s*#", rule) || strstr(rule, SHARED_RULE_MARK) != NULL)
		ereport(
			ERROR,
			(errcode(ERRCODE_INVALID_PARAMETER_VALUE), errmsg("invalid rule \"%s\"", rule),
			 errhint(
				 "Write each rule as one line of pg_hba.conf, or as \"map\" and a line of pg_ident.conf.")));
}

static List *list_argument(FunctionCallInfo fcinfo, int position, const char *name,
						   void (*check)(const char *))
{
	List *items = NIL;
	ArrayIterator iterator;
	Datum value;
	bool is_null;

	sql_require_argument(fcinfo, position, name);
	iterator = array_create_iterator(PG_GETARG_ARRAYTYPE_P(position), 0, NULL);
	while (array_iterate(iterator, &value, &is_null))
	{
		char *item = is_null ? "" : TextDatumGetCString(value);

		if (strpbrk(item, "\r\n") != NULL)
			ereport(ERROR, (errcode(ERRCODE_INVALID_PARAMETER_VALUE),
							errmsg("%s must not contain line breaks", name)));
		if (strncmp(item, "map\t", strlen(SHARED_MAP_PREFIX)) == 0)
			memcpy(item, SHARED_MAP_PREFIX, strlen(SHARED_MAP_PREFIX));
		check(item);
		items = lappend(items, item);
	}
	return items;
}

static const char *client_address(void)
{
	char host[NI_MAXHOST] = "";

	if (MyProcPort != NULL && MyProcPort->raddr.addr.ss_family != AF_UNIX)
		(void) pg_getnameinfo_all(&MyProcPort->raddr.addr, (int) MyProcPort->raddr.salen, host, sizeof(host),
								  NULL, 0, NI_NUMERICHOST);
	return pstrdup(host);
}

/* ---------------------------------------------------------------- the members' reports */

typedef struct Member
{
	uint32 node_id;
	bool answers;
	bool is_checking; /* it has the tables, so its answer is worth waiting for */
	bool is_blind;    /* it cannot read a proposal, as a witness or a delayed replica */
	struct configuration_report report;
	bool is_paused;
} Member;

/* A peer's text can be in any encoding, and may have been cut within a character. */
static void make_valid(char *text)
{
	if (!pg_verifymbstr(text, (int) strlen(text), true))
		for (; *text != '\0'; text++)
			*text = IS_HIGHBIT_SET(*text) ? '?' : *text;
}

/* Returns false if a connected member has not yet answered that question. */
static bool copy_members(Member members[PAXOS_MAX_MEMBERS], int *n, uint64 asked)
{
	const StateBoard *board = &paxos_shared->state;
	bool is_complete = true;

	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	for (*n = 0; *n < board->n_nodes; (*n)++)
	{
		const NodeState *node = &board->nodes[*n];
		bool answers = node->connected && node->vitals_answered >= asked;
		bool can_read = answers && !configuration_awaits_promotion(&node->details.configuration);

		members[*n] = (Member){node->node_id, answers && node->details.configuration.port != 0,
							   can_read && (!paxoskv_physical || node->node_id == (uint32) paxoskv_node_id ||
											(node->vitals & VITAL_STREAMS) != 0),
							   (node->vitals & VITAL_DELAYS) != 0, .report = node->details.configuration};
		members[*n].is_paused = members[*n].is_blind && (node->vitals & VITAL_REPLAY_BLOCKED) != 0;
		is_complete &= answers || !node->connected;
	}
	LWLockRelease(paxos_shared->status_lock);
	return is_complete;
}

static void pause_for_reports(void)
{
	(void) ConditionVariableTimedSleep(&paxos_shared->state.heard_cv, POLL_MS,
									   compat_wait_event("PaxoskvMembers"));
}

/* Asks all members, and returns their number. */
static int ask_members(Member members[PAXOS_MAX_MEMBERS])
{
	uint64 asked = vitals_ask();
	int n;

	while (!copy_members(members, &n, asked) &&
		   request_time_left(asked + (uint64) paxoskv_election_timeout) > 0)
		pause_for_reports();
	ConditionVariableCancelSleep();
	for (Member *member = members; member < members + n; member++)
	{
		member->is_blind |= shmem_is_witness(member->node_id);
		member->is_checking &= !member->is_blind;
		make_valid(member->report.refusal);
		make_valid(member->report.problem);
		make_valid(member->report.overridden);
		make_valid(member->report.pending);
	}
	return n;
}

/* Waits for the members' verdicts on that proposal, or else until they have applied that version.  Returns their number. */
static int await_members(Member members[PAXOS_MAX_MEMBERS], uint64 proposal, uint64 version, bool is_restart)
{
	uint64 deadline = clock_ms() + PATIENCE_TIMEOUTS * (uint64) paxoskv_commit_timeout;

	/* Apply commits asynchronously, and the standbys get only what is flushed. */
	worker_flush_wal();
	for (;; pg_usleep(POLL_MS * 1000L))
	{
		int n = ask_members(members);
		bool is_complete = true;

		CHECK_FOR_INTERRUPTS();
		for (const Member *member = members; member < members + n; member++)
			is_complete &= !(member->is_checking || (is_restart && member->is_blind && member->answers)) ||
						   (member->report.checked >= proposal && member->report.version >= version);
		if (is_complete || request_time_left(deadline) == 0)
			return n;
	}
}

/* ---------------------------------------------------------------- making a change */

pg_noreturn static void refuse_concurrent_change(void)
{
	ereport(ERROR, (errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
					errmsg("the shared configuration is being changed by another session"),
					errdetail("Nothing was changed."), errhint("Look at it again, and repeat the change.")));
}

/*
 * CF2: returns NULL if no member objects.  A change must not depend on the standbys' verdicts, because it may be undoing one that has broken their
 * streams.  But a restart has no second check, and reaches every node that answers.  One that awaits its promotion cannot give a verdict,
 * and only a restart repairs it.  Its files were checked by the run that has left it in that state.
 */
static const char *find_objection(const Member *members, int n, uint64 proposal, bool is_restart)
{
	for (const Member *member = members; member < members + n; member++)
	{
		bool has_checked = member->answers && member->report.checked >= proposal;
		bool must_check = is_restart && member->answers && !configuration_awaits_promotion(&member->report);

		if (member->is_blind && !is_restart)
			continue;
		if (member->answers && member->report.checked > proposal && !member->is_blind)
			refuse_concurrent_change();
		if (must_check && member->is_paused)
			return psprintf("It would end the pause of the delayed replica, node %u, which would then replay "
							"what it is holding back",
							member->node_id);
		if (has_checked && member->report.refusal[0] != '\0')
			return psprintf("On node %u, %s", member->node_id, member->report.refusal);
		if (!has_checked && (member->node_id == (uint32) paxoskv_node_id || must_check))
			return psprintf(member->is_checking || member->is_blind
								? "Node %u has not checked it in time; see paxos_health()"
								: "Node %u cannot check it until it streams from the primary",
							member->node_id);
	}
	return NULL;
}

/* CF10: returns NULL if that setting would take effect on any of the members that have checked the proposal. */
static const char *find_override(const Member *members, int n, uint64 proposal, const List *settings,
								 const char *item)
{
	const char *name = setting_name(item);
	const struct config_generic *setting = setting_find(name);
	const char *source = trial_find_override(settings, name);

	if (setting != NULL && configuration_is_overruled(setting, strchr(item, '=') + 1))
		return psprintf("That value of %s would have no effect, because physical mode overrides it", name);
	for (const Member *member = members; member < members + n; member++)
		if (member->answers && !member->is_blind && member->report.checked == proposal &&
			strstr(psprintf(", %s,", member->report.ineffective), psprintf(", %s,", name)) == NULL)
			return NULL;
	return psprintf(
		"That value of %s would have no effect, because each node overrides it; node %d does with %s", name,
		paxoskv_node_id, source != NULL ? source : "its own configuration");
}

static void withdraw_proposal(void)
{
	struct operation delete = policy_operation(OPERATION_DELETE, PROPOSAL_KEY, NULL);

	command_submit_preparatory(&delete, 1);
}

static void propose(const Document *document, const List *changed)
{
	const char *text = document_encode(document);
	struct operation put = policy_operation(OPERATION_PUT, PROPOSAL_KEY, text);
	Member members[PAXOS_MAX_MEMBERS];
	const char *objection;
	const char *override = NULL;
	uint64 revision;
	int n;

	if (strlen(text) > DOCUMENT_BYTES_MAX)
		ereport(ERROR,
				(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED), errmsg("the shared configuration is too large"),
				 errdetail("The limit is %d kB.", DOCUMENT_BYTES_MAX / 1024)));
	command_submit_preparatory(&put, 1);
	if (policy_read(PROPOSAL_KEY, &revision) == NULL ||
		strcmp(policy_read(PROPOSAL_KEY, &revision), text) != 0)
		refuse_concurrent_change();
	n = await_members(members, revision, 0, document->is_restart);
	objection = find_objection(members, n, revision, document->is_restart);
	for (int i = 0; i < list_length(changed) && objection == NULL && !document->is_forced; i++)
		objection = override = find_override(members, n, revision, document->settings, list_nth(changed, i));
	if (objection == NULL)
		return;
	withdraw_proposal();
	ereport(ERROR,
			(errcode(ERRCODE_CONFIG_FILE_ERROR),
			 errmsg("the %s was refused",
					document->is_restart ? "restart" : "change of the shared configuration"),
			 errdetail_internal("%s. Nothing was changed.", objection),
			 override != NULL
				 ? errhint("Remove the override if you can, or share the value in any case with --force.")
				 : 0));
}

/* The first change also records the state before it as a version, so that it can be undone like any other. */
static uint64 commit(const Document *document, const Document *latest, bool is_first)
{
	uint64 version = document->version + is_first;
	Document start = {
		.role = document->role, .client = "", .settings = latest->settings, .rules = latest->rules};
	struct operation operations[] = {
		policy_operation(OPERATION_PUT, document_key(version), document_encode(document)),
		policy_operation(OPERATION_DELETE, PROPOSAL_KEY, NULL),
		policy_operation(OPERATION_DELETE, document_key(version - Min(version, VERSIONS_KEPT)), NULL),
		policy_operation(OPERATION_PUT, document_key(version - 1), document_encode(&start))};
	Member members[PAXOS_MAX_MEMBERS];

	operations[0].precondition = operations[3].precondition = PRECONDITION_ABSENT;
	if (!command_submit(operations, is_first ? 4 : 3, NULL, 0).succeeded)
		refuse_concurrent_change();
	(void) await_members(members, 0, version, false);
	return version;
}

/* Until a cluster has a version, this node's files stand in for one.  They may be from before a restore or a major upgrade. */
static List *list_versions(void)
{
	Document *proposal;
	List *versions = documents_read(&proposal);
	Document *files;

	if (versions != NIL)
		return versions;
	files = files_read();
	files->version = 0;
	return list_make1(files);
}

/* CF8: only a new version replaces a provisional one, which its node reports as a problem. */
static bool is_in_effect(const Document *document, const Document *latest)
{
	Member members[PAXOS_MAX_MEMBERS];

	if (latest->version == 0 || !documents_are_equal(latest, document))
		return false;
	for (int n = ask_members(members); n > 0; n--)
		if (members[n - 1].answers && members[n - 1].report.problem[0] != '\0')
			return false;
	return true;
}

/* Before ALTER EXTENSION UPDATE, the function has only three parameters. */
Datum paxoskv_configure(PG_FUNCTION_ARGS)
{
	Document document = {.role = GetUserNameFromId(GetSessionUserId(), false),
						 .client = client_address(),
						 .is_forced = PG_NARGS() > 3 && !PG_ARGISNULL(3) && PG_GETARG_BOOL(3)};
	const Document *latest;
	const List *rules;
	const List *changed;

	require_superuser("change the shared configuration");
	client_check_may_write("paxoskv.configure()");
	document.settings = list_argument(fcinfo, 0, "settings", check_setting);
	rules = list_argument(fcinfo, 1, "rules", check_rule);
	document.rules = list_concat(rules_select(rules, false), rules_select(rules, true));
	sql_require_argument(fcinfo, 2, "replaces");
	require_cluster_version(7, FEATURE);
	if (document_is_new_format(&document))
		require_cluster_version(8, document.is_forced ? "forced changes of the configuration"
													  : "shared user maps");
	(void) client_wait_for_read(READ_LINEARIZABLE);
	document.version = documents_last_number() + 1;
	latest = llast(list_versions());
	/* CF1: "init" passes -1, because the files lack the values that it moves from ALTER SYSTEM. */
	if (latest->version != (uint64) Max(PG_GETARG_INT64(2), 0))
		refuse_concurrent_change();
	if (is_in_effect(&document, latest))
		PG_RETURN_INT64((int64) latest->version);
	changed = settings_changed(document.settings, latest->settings);
	check_values(changed, document.is_forced);
	propose(&document, changed);
	document.is_forced = false;
	PG_RETURN_INT64((int64) commit(&document, latest, PG_GETARG_INT64(2) == 0));
}

/* A server that fails to start stays down, so this precedes the first order. */
Datum paxoskv_check_restart(PG_FUNCTION_ARGS)
{
	require_superuser("restart a node");
	client_check_may_write("paxoskv.check_restart()");
	require_cluster_version(7, FEATURE);
	propose(&(Document){.is_restart = true, .role = "", .client = ""}, NIL);
	withdraw_proposal();
	PG_RETURN_VOID();
}

/* CF7: the lock is not in a partition of users, who could otherwise prevent all changes.  A TTL of 0 releases it. */
Datum paxoskv_lock_configuration(PG_FUNCTION_ARGS)
{
	struct operation change;
	const char *holder;
	uint32 length;
	int32 ttl_ms;

	require_superuser("change the shared configuration");
	client_check_may_write("paxoskv.lock_configuration()");
	sql_require_argument(fcinfo, 0, "holder");
	sql_require_argument(fcinfo, 1, "ttl_ms");
	require_cluster_version(7, FEATURE);
	holder = TextDatumGetCString(PG_GETARG_DATUM(0));
	length = (uint32) strlen(holder);
	ttl_ms = Max(PG_GETARG_INT32(1), 0);
	change = ttl_ms > 0 ? policy_operation(OPERATION_PUT, LOCK_KEY, holder)
						: policy_operation(OPERATION_DELETE, LOCK_KEY, NULL);
	change.ttl_ms = (uint64) ttl_ms;
	change.precondition = PRECONDITION_ABSENT;
	if (ttl_ms > 0 && command_submit(&change, 1, NULL, 0).succeeded)
		PG_RETURN_BOOL(true);
	condition_set_value(&change, COMPARE_EQUAL, holder, length, palloc(length + 1));
	PG_RETURN_BOOL(command_submit(&change, 1, NULL, 0).succeeded);
}

static void give_orders(struct restart_order restart, struct restore_order restore)
{
	ConfigurationBoard *board = &paxos_shared->state.configuration;

	LWLockAcquire(paxos_shared->status_lock, LW_EXCLUSIVE);
	board->order = restart;
	board->restore_order = restore;
	board->order_until_ms = clock_ms() + ORDER_MS;
	LWLockRelease(paxos_shared->status_lock);
	configuration_board_announce();
}

/* The caller repeats this until the node reports another start time. */
Datum paxoskv_restart_node(PG_FUNCTION_ARGS)
{
	require_superuser("restart a node");
	client_check_session_may_write("paxoskv.restart_node()");
	sql_require_argument(fcinfo, 0, "node_id");
	sql_require_argument(fcinfo, 1, "started_at");
	sql_require_argument(fcinfo, 2, "lowers");
	give_orders(
		(struct restart_order){(uint32) PG_GETARG_INT32(0), PG_GETARG_TIMESTAMPTZ(1), PG_GETARG_BOOL(2)},
		(struct restore_order){0});
	PG_RETURN_VOID();
}

/* CF8: this needs neither a primary nor a majority.  Other nodes may have a later version than this one. */
Datum paxoskv_restore_configuration(PG_FUNCTION_ARGS)
{
	Member members[PAXOS_MAX_MEMBERS];
	struct restore_order order;

	require_superuser("change the shared configuration");
	client_check_session_may_write("paxoskv.restore_configuration()");
	client_require_database();
	sql_require_argument(fcinfo, 0, "version");
	order =
		(struct restore_order){(uint64) PG_GETARG_INT64(0), ((Document *) llast(list_versions()))->version};
	order.replaces = Max(order.replaces, files_read()->version);
	for (int n = ask_members(members); n > 0; n--)
		order.replaces = Max(order.replaces, members[n - 1].report.version);
	configuration_board_request_restore(order);
	give_orders((struct restart_order){0}, order);
	PG_RETURN_VOID();
}

/* ---------------------------------------------------------------- the views */

static Datum make_array(const List *items)
{
	ArrayBuildState *array = initArrayResult(TEXTOID, CurrentMemoryContext, false);
	ListCell *cell;

	foreach (cell, items)
	{
		make_valid(lfirst(cell));
		array =
			accumArrayResult(array, CStringGetTextDatum(lfirst(cell)), false, TEXTOID, CurrentMemoryContext);
	}
	return makeArrayResult(array, CurrentMemoryContext);
}

Datum paxoskv_read_shared_configuration(PG_FUNCTION_ARGS)
{
	ListCell *cell;

	require_superuser("read the shared configuration");
	client_require_database();
	InitMaterializedSRF(fcinfo, 0);
	foreach (cell, list_versions())
	{
		const Document *document = lfirst(cell);
		RowBuilder row = row_begin(DOCUMENT_COLUMNS);

		row_add_int64(&row, document->version);
		row_add_int64_or_null(&row, (uint64) document->written_at);
		row_add_text_or_null(&row, document->role != NULL ? document->role : "");
		row_add(&row, make_array(document->settings));
		row_add(&row, make_array(document->rules));
		row_put(fcinfo, &row);
	}
	PG_RETURN_NULL();
}

Datum paxoskv_read_stat_configuration(PG_FUNCTION_ARGS)
{
	Member members[PAXOS_MAX_MEMBERS];
	int n = paxos_shared != NULL ? ask_members(members) : 0;

	InitMaterializedSRF(fcinfo, 0);
	for (const Member *member = members; member < members + n; member++)
	{
		RowBuilder row = row_begin(REPORT_COLUMNS);

		row_add_int32(&row, member->node_id);
		row_add_int32(&row, member->report.port);
		row_add(&row, TimestampTzGetDatum(member->report.started_at));
		row_add_int64(&row, member->report.version);
		row_add_text_or_null(&row, member->report.problem);
		row_add_text_or_null(&row, member->report.overridden);
		row_add_text_or_null(&row, member->report.pending);
		row_add_bool(&row, member->report.only_lowers);
		memset(row.nulls + 1, true, member->answers ? 0 : REPORT_COLUMNS - 1);
		row_put(fcinfo, &row);
	}
	PG_RETURN_NULL();
}
