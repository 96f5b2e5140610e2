/*
 * serve.c - serves the calls of other shards, which arrive as paxoskv.shard_call().
 */
#include "postgres.h"

#include "access/xact.h"
#include "access/xlog.h"
#include "catalog/pg_authid.h"
#include "funcapi.h"
#include "storage/proc.h"
#include "tcop/tcopprot.h"
#include "utils/guc.h"
#include "utils/timeout.h"

#include "store/catalog/caller.h"
#include "store/client/late_errors.h"
#include "store/shards/admin.h"
#include "store/shards/functions.h"
#include "store/shards/route.h"
#include "store/shards/serve.h"
#include "store/shards/worker.h"
#include "store/shared/clock.h"

#define HEARTBEAT_AFTER_MS 200
#define CONNECTION_CHECK_MS 100

void (*shard_health_method)(struct shard_reader *arguments, ShardReply *reply) = NULL;

/*
 * These defaults of the database or role would take effect before a call begins.  A link cannot override them with startup options,
 * because poolers refuse those.  Any user may change them, so it does not matter who else uses this application name.
 */
void shard_client_authenticated(const char *application)
{
	static const char *const settings[][2] = {{"default_transaction_isolation", "read committed"},
											  {"statement_timeout", "0"},
											  {"transaction_timeout", "0"}};

	if (application == NULL || strcmp(application, LINK_APPLICATION_NAME) != 0)
		return;
	/* The session has no user yet, and not all major versions have all of these. */
	for (int i = 0; i < (int) lengthof(settings); i++)
		if (GetConfigOption(settings[i][0], true, false) != NULL)
			(void) set_config_option_ext(settings[i][0], settings[i][1], PGC_USERSET, PGC_S_CLIENT,
										 BOOTSTRAP_SUPERUSERID, GUC_ACTION_SET, true, 0, false);
}

void shard_serve_method(ShardMethod method, struct shard_reader *arguments, ShardReply *reply)
{
	static void (*const methods[])(struct shard_reader * arguments,
								   ShardReply * reply) = {[METHOD_SUBMIT] = shard_serve_submit,
														  [METHOD_ROWS] = shard_serve_rows,
														  [METHOD_READ] = shard_serve_read,
														  [METHOD_OUTCOME] = shard_serve_outcome,
														  [METHOD_EXPORT] = shard_serve_export,
														  [METHOD_MEASURE] = shard_serve_measure,
														  [METHOD_PARTITIONS] = shard_serve_partitions,
														  [METHOD_FUNCTION] = shard_serve_function,
														  [METHOD_CHECK_JOIN] = shard_serve_check_join,
														  [METHOD_RELOCK] = shard_serve_relock,
														  [METHOD_IS_HELD] = shard_serve_is_held};

	if (method == METHOD_HEALTH)
	{
		shard_health_method(arguments, reply);
		return;
	}
	if ((size_t) method >= lengthof(methods) || methods[method] == NULL)
		ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
						errmsg("the server does not support this call from another shard"),
						errhint("Upgrade paxoskv on all shards.")));
	methods[method](arguments, reply);
}

static void put_row(const ReturnSetInfo *result, char kind, struct shard_text text)
{
	bytea *row = palloc(VARHDRSZ + 1 + (Size) text.length);
	Datum value = PointerGetDatum(row);
	bool is_null = false;

	SET_VARSIZE(row, VARHDRSZ + 1 + text.length);
	VARDATA(row)[0] = kind;
	memcpy(VARDATA(row) + 1, text.data, text.length);
	tuplestore_putvalues(result->setResult, result->setDesc, &value, &is_null);
	pfree(row);
}

static void put_part(struct shard_text part, void *result)
{
	put_row(result, REPLY_PART, part);
}

/* N14.  A node that has no ID yet says itself why it cannot serve. */
static void check_cluster(struct shard_text expected)
{
	if (expected.length == 0 || shard_text_compare(expected, shard_text_of(shard_live_cluster_id())) == 0)
		return;
	(void) client_wait_for_read(READ_LINEARIZABLE);
	if (shard_text_compare(expected, shard_text_of(shard_live_cluster_id())) != 0)
		ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
						errmsg("the server is not in the cluster that was added as this shard"),
						errdetail("Its cluster has ID %s. Either the address is wrong, or the shard was "
								  "restored or forced into a new cluster.",
								  shard_live_cluster_id()),
						errhint("Call paxos_add_shard() with the shard's name and its current addresses.")));
}

/*
 * The caller's timeouts and identity apply for this call only.  A caller that gives up closes its connection, and this backend must
 * notice that, or it would stay in a lock's queue, and a session with a short statement_timeout could use up all connections.
 */
static pg_noinline void serve_as_caller(struct shard_reader *request, ShardReply *reply)
{
	ShardMethod method = (ShardMethod) shard_read_small(request, PG_UINT16_MAX);
	int commit_timeout = (int) shard_read_small(request, INT_MAX);
	int lock_timeout = (int) shard_read_small(request, INT_MAX);
	struct shard_text identity = shard_read_text(request);
	int own_commit_timeout = paxoskv_commit_timeout;
	int own_lock_timeout = LockTimeout;
	int own_check_interval = client_connection_check_interval;
	bool was_read_only = XactReadOnly;

	shard_check_message(request);
	PG_TRY();
	{
		paxoskv_commit_timeout = commit_timeout;
		LockTimeout = lock_timeout;
		/* The caller has checked its own mode, and even a read across shards submits commands. */
		if (DefaultXactReadOnly && !IsTransactionBlock() && !RecoveryInProgress())
			XactReadOnly = false;
		client_connection_check_interval = CONNECTION_CHECK_MS;
		enable_timeout_after(CLIENT_CONNECTION_CHECK_TIMEOUT, CONNECTION_CHECK_MS);
		caller_begin_remote(identity.data, identity.length);
		shard_serve_method(method, request, reply);
	}
	PG_FINALLY();
	{
		caller_end_remote();
		shard_end_function();
		paxoskv_commit_timeout = own_commit_timeout;
		LockTimeout = own_lock_timeout;
		XactReadOnly = was_read_only;
		client_connection_check_interval = own_check_interval;
		disable_timeout(CLIENT_CONNECTION_CHECK_TIMEOUT, false);
	}
	PG_END_TRY();
}

void shard_serve_request(FunctionCallInfo fcinfo, TextArgument bytes)
{
	struct shard_reader request = shard_row_open((struct shard_text){bytes.data, bytes.length});
	struct shard_text cluster_id = shard_read_text(&request);
	ShardReply reply = {
		.on_part = put_part, .argument = fcinfo->resultinfo, .heartbeat_ms = clock_ms() + HEARTBEAT_AFTER_MS};
	uint64 applied = client_commands_applied();

	shard_check_message(&request);
	client_require_preloaded();
	client_require_database();
	compat_disable_statement_timeouts(); /* the caller has its own, and closes the connection when one expires */
	check_cluster(cluster_id);
	InitMaterializedSRF(fcinfo, MAT_SRF_USE_EXPECTED_DESC);
	serve_as_caller(&request, &reply);
	/* The caller takes any error but 40003 to mean "not applied", and even storing the reply can fail. */
	if (client_commands_applied() > applied)
		late_errors_expect(pg_atomic_read_u64(&paxos_shared->applied_slot));
	put_row(reply.argument, REPLY_END, shard_written(&reply.fields));
}
