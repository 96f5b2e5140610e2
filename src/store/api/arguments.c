/*
 * arguments.c - argument checks shared by the SQL functions.
 */
#include "postgres.h"

#include <math.h>

#include "access/genam.h"
#include "access/stratnum.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/pg_collation.h"
#include "catalog/pg_type.h"
#include "common/hashfn.h"
#include "fmgr.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "optimizer/optimizer.h"
#include "parser/parse_coerce.h"
#include "parser/parse_collate.h"
#include "storage/lmgr.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/datetime.h"
#include "utils/fmgroids.h"
#include "utils/formatting.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"
#include "utils/timestamp.h"

#include "pg_compat.h"
#include "store/api/arguments.h"
#include "store/catalog/store_tables.h"
#include "store/client/deferred_writes.h"
#include "store/client/privileges.h"
#include "store/features/features.h"
#include "store/shards/route.h"
#include "store/shared/settings.h"

TextArgument sql_text_of_datum(Datum datum)
{
	struct varlena *value = PG_DETOAST_DATUM_PACKED(datum);
	TextArgument text;

	text.data = VARDATA_ANY(value);
	text.length = VARSIZE_ANY_EXHDR(value);
	return text;
}

Datum sql_text_datum(TextArgument text)
{
	return PointerGetDatum(cstring_to_text_with_len(text.data, (int) text.length));
}

void sql_require_argument(FunctionCallInfo fcinfo, int position, const char *name)
{
	if (PG_ARGISNULL(position))
		ereport(ERROR,
				(errcode(ERRCODE_NULL_VALUE_NOT_ALLOWED), errmsg("parameter \"%s\" must not be null", name)));
}

TextArgument sql_text_argument(FunctionCallInfo fcinfo, int position, const char *name)
{
	if (PG_ARGISNULL(position))
		ereport(ERROR,
				(errcode(ERRCODE_NULL_VALUE_NOT_ALLOWED), errmsg("parameter \"%s\" must not be null", name),
				 strcmp(name, "value") == 0 ? errhint("Use paxos_delete() to remove a key.") : 0));
	return sql_text_of_datum(PG_GETARG_DATUM(position));
}

TextArgument *sql_text_array_argument(FunctionCallInfo fcinfo, int position, const char *name, int *n)
{
	ArrayType *array;
	Datum *elements;
	bool *nulls;
	TextArgument *texts;

	sql_require_argument(fcinfo, position, name);
	array = PG_GETARG_ARRAYTYPE_P(position);
	if (ARR_NDIM(array) > 1)
		ereport(ERROR, (errcode(ERRCODE_ARRAY_SUBSCRIPT_ERROR),
						errmsg("parameter \"%s\" must be a one-dimensional array", name),
						errdetail("The array has %d dimensions.", ARR_NDIM(array)),
						errhint("Use the form ARRAY['a', 'b'] or '{a,b}'.")));
	deconstruct_array(array, TEXTOID, -1, false, TYPALIGN_INT, &elements, &nulls, n);
	texts = palloc(sizeof(TextArgument) * Max(*n, 1));
	for (int i = 0; i < *n; i++)
	{
		if (nulls[i])
			ereport(
				ERROR,
				(errcode(ERRCODE_NULL_VALUE_NOT_ALLOWED),
				 errmsg("parameter \"%s\" must not contain nulls", name),
				 errdetail("Element %d is null.", i + 1),
				 errhint(
					 "Remove nulls with array_remove() or array_agg(...) FILTER (WHERE ... IS NOT NULL).")));
		texts[i] = sql_text_of_datum(elements[i]);
	}
	return texts;
}

TextArgument sql_request_id_argument(FunctionCallInfo fcinfo, int position)
{
	TextArgument id = {"", 0};
	uint64 session;
	uint64 number;

	if (PG_ARGISNULL(position))
		return id;
	id = sql_text_of_datum(PG_GETARG_DATUM(position));
	if (id.length == 0)
		ereport(ERROR, (errcode(ERRCODE_INVALID_PARAMETER_VALUE), errmsg("request ID must not be empty"),
						errhint("To write without a request ID, omit \"request_id\" or pass NULL.")));
	if (id.length > COMMAND_REQUEST_ID_MAX)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE), errmsg("request ID is too long"),
				 errdetail("It is %u bytes long, and the maximum is %d.", id.length, COMMAND_REQUEST_ID_MAX),
				 errhint("Use a shorter ID, such as a UUID.")));
	if (parse_command_name(id.data, id.length, &session, &number))
		ereport(ERROR, (errcode(ERRCODE_INVALID_PARAMETER_VALUE),
						errmsg("request ID \"%.*s\" is reserved", (int) id.length, id.data),
						errhint("The cluster assigns names of the form s<session>-<number> to commands. Use "
								"another ID, such as a UUID.")));
	return id;
}

double sql_interval_ms(Datum interval)
{
	const Interval *parts = DatumGetIntervalP(interval);
	int years = parts->month / MONTHS_PER_YEAR;
	/* This agrees with extract(epoch FROM ...).  Twelve months of 30 days would end a year five days early. */
	double days = years * DAYS_PER_YEAR + parts->month % MONTHS_PER_YEAR * DAYS_PER_MONTH + parts->day;

	return ceil((double) parts->time / 1000) + days * (SECS_PER_DAY * 1000.0);
}

uint64 sql_checked_ttl(double ms)
{
	if (!(ms >= 1000 && ms <= (double) TTL_MS_MAX))
		ereport(ERROR, (errcode(ERRCODE_INVALID_PARAMETER_VALUE), errmsg("TTL is out of range"),
						errdetail("The TTL of a key must be between one second and 100 years."),
						errhint("Omit the TTL for a key that does not expire.")));
	return (uint64) ceil(ms);
}

uint64 sql_ttl_argument(FunctionCallInfo fcinfo, int position)
{
	return PG_ARGISNULL(position) ? 0 : sql_checked_ttl(sql_interval_ms(PG_GETARG_DATUM(position)));
}

ClientResult sql_submit_operations(const struct operation *operations, uint32 n_operations,
								   TextArgument request_id)
{
	require_known_operations(operations, n_operations);
	if (deferred_writes_is_wanted())
		shard_check_deferred(&(Command){.operations = operations, .n_operations = n_operations});
	return client_submit(operations, n_operations, request_id.data, request_id.length);
}

void sql_check_cluster_name(TextArgument name)
{
	NodeStatus *status = palloc(sizeof(NodeStatus));

	client_status(status);
	if (name.length != strlen(status->cluster_name) ||
		memcmp(name.data, status->cluster_name, name.length) != 0)
		ereport(ERROR, (errcode(ERRCODE_INVALID_PARAMETER_VALUE),
						errmsg("this cluster is not named \"%.*s\"",
							   pg_mbcliplen(name.data, (int) name.length, 64), name.data),
						errhint("Its name is \"%s\" (paxoskv.cluster_name).", status->cluster_name)));
	pfree(status);
}

void sql_check_partition(TextArgument partition)
{
	if (partition.length == 0)
		ereport(ERROR, (errcode(ERRCODE_INVALID_PARAMETER_VALUE), errmsg("partition must not be empty"),
						errhint("The default partition is named 'default'.")));
	if (partition.length >= COMMAND_KEY_BYTES_MAX)
		ereport(ERROR, (errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED), errmsg("partition is too long"),
						errdetail("It is %u bytes long. Partition and key together are limited to %d bytes, "
								  "and the key must not be empty.",
								  partition.length, COMMAND_KEY_BYTES_MAX)));
}

void sql_check_key(TextArgument partition, TextArgument key)
{
	sql_check_partition(partition);
	if (key.length == 0)
		ereport(ERROR, (errcode(ERRCODE_INVALID_PARAMETER_VALUE), errmsg("key must not be empty")));
	if ((uint64) partition.length + key.length > COMMAND_KEY_BYTES_MAX)
		ereport(ERROR,
				(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED), errmsg("key is too long"),
				 errdetail("Partition (%u bytes) and key (%u bytes) together exceed the maximum of %d bytes.",
						   partition.length, key.length, COMMAND_KEY_BYTES_MAX),
				 errhint("Store long data in the value, or use a hash of it as the key.")));
}

void sql_operation_set_partition(struct operation *operation, TextArgument partition)
{
	operation->partition = partition.data;
	operation->partition_length = (uint16_t) partition.length;
}

void sql_operation_set_key(struct operation *operation, TextArgument key)
{
	operation->key = key.data;
	operation->key_length = key.length;
}

void sql_operation_set_checked_key(struct operation *operation, TextArgument partition, TextArgument key)
{
	sql_check_key(partition, key);
	sql_operation_set_partition(operation, partition);
	sql_operation_set_key(operation, key);
}

void sql_operation_set_value(struct operation *operation, TextArgument value)
{
	operation->value_kind = VALUE_TEXT;
	operation->value = value.data;
	operation->value_length = value.length;
}

struct operation sql_put_arguments(FunctionCallInfo fcinfo, ValueArgument value_argument, int value_position,
								   TextArgument *request_id)
{
	struct operation operation = {.kind = OPERATION_PUT};
	bool has_ttl = PG_NARGS() > value_position + 3;
	TextArgument key = sql_text_argument(fcinfo, 0, "key");
	TextArgument value = value_argument(fcinfo, value_position, "value");
	TextArgument partition = sql_text_argument(fcinfo, PG_NARGS() - 2, "partition");

	*request_id = sql_request_id_argument(fcinfo, PG_NARGS() - 1);
	sql_operation_set_checked_key(&operation, partition, key);
	sql_operation_set_value(&operation, value);
	if (has_ttl)
		operation.ttl_ms = sql_ttl_argument(fcinfo, value_position + 1);
	else
		sql_check_ttl_as_partition(partition);
	sql_notice_empty_partition(partition, has_ttl ? "key, value, ttl, partition, request_id"
										  : value_position == 1
											  ? "key, value, partition, request_id"
											  : "key, expected, value, partition, request_id");
	return operation;
}

void sql_operation_set_range(struct operation *operation, TextArgument partition, TextArgument start,
							 const TextArgument *end)
{
	if (start.length == 0 && end == NULL)
		ereport(ERROR, (errcode(ERRCODE_INVALID_PARAMETER_VALUE),
						operation_type(operation)->scope == SCOPE_PREFIX
							? errmsg("the prefix to delete must not be empty")
							: errmsg("the range to delete must have a start or an end"),
						errhint("Use paxos_clear() to delete all keys of a partition.")));
	sql_check_partition(partition);
	if (start.length > 0)
		sql_check_key(partition, start);
	sql_operation_set_partition(operation, partition);
	sql_operation_set_key(operation, start);
	if (end != NULL)
		sql_operation_set_value(operation, *end);
}

ReadLevel sql_consistency_argument(FunctionCallInfo fcinfo, int position)
{
	const char *level;

	if (PG_ARGISNULL(position))
		return (ReadLevel) paxoskv_read_consistency;
	level = text_to_cstring(PG_GETARG_TEXT_PP(position));
	if (strcmp(level, "linearizable") == 0)
		return READ_LINEARIZABLE;
	if (strcmp(level, "leader") == 0)
		return READ_LEADER;
	if (strcmp(level, "local") == 0)
		return READ_LOCAL;
	ereport(ERROR,
			(errcode(ERRCODE_INVALID_PARAMETER_VALUE), errmsg("invalid consistency level: \"%s\"", level),
			 errhint("Use 'linearizable', 'leader' or 'local', or NULL for the setting "
					 "paxoskv.read_consistency.")));
}

/* ---------------------------------------------------------------- values of any type */

/*
 * The text that is stored of a value of any type: what a cast to text gives, whoever writes it.
 *
 * The cast is the one that PostgreSQL would make of value::text, a type's own cast function included.  It runs under
 * settings of its own, because a key's value must not depend on the session that wrote it.
 */

/* All settings that change what output functions of PostgreSQL write. */
static const struct
{
	const char *name;
	const char *value;
} pinned_settings[] = {
	{"bytea_output", "hex"},
	{"datestyle", "ISO, YMD"},
	{"extra_float_digits", "1"},
	{"intervalstyle", "postgres"},
	{"lc_monetary", "C"},
	{"quote_all_identifiers", "off"}, /* regclass and the like */
	{"search_path", "pg_catalog, pg_temp"},
	{"timezone", "UTC"},
};

/* Types whose text depends on no setting; the usual ones need not wait for all of them to be set. */
static bool has_constant_text(Oid type)
{
	switch (type)
	{
		case BOOLOID:
		case INT2OID:
		case INT4OID:
		case INT8OID:
		case NUMERICOID:
		case UUIDOID:
		case JSONOID:
		case JSONBOID:
		case TEXTOID:
		case VARCHAROID:
		case BPCHAROID:
			return true;
		default:
			return false;
	}
}

/* The expression value::text. */
static Expr *make_cast(Datum value, Oid type)
{
	int16 length;
	bool by_value;
	Node *cast;

	get_typlenbyval(type, &length, &by_value);
	cast = (Node *) makeConst(type, -1, get_typcollation(type), length, value, false, by_value);
	cast = coerce_to_target_type(NULL, cast, type, TEXTOID, -1, COERCION_EXPLICIT, COERCE_EXPLICIT_CAST, -1);
	if (cast == NULL) /* PostgreSQL casts each type to text, if need be by its output function */
		elog(ERROR, "cannot cast type %u to text", type);
	assign_expr_collations(NULL, cast);
	return (Expr *) cast;
}

static Datum cast_to_text(Datum value, Oid type, bool *is_null)
{
	Const *text;
	int nest_level = 0;

	if (!has_constant_text(type))
	{
		nest_level = NewGUCNestLevel();
		for (int i = 0; i < (int) lengthof(pinned_settings); i++)
			(void) set_config_option(pinned_settings[i].name, pinned_settings[i].value, PGC_USERSET,
									 PGC_S_SESSION, GUC_ACTION_SAVE, true, 0, false);
	}
	text = castNode(Const, evaluate_expr(make_cast(value, type), TEXTOID, -1, DEFAULT_COLLATION_OID));
	if (nest_level > 0)
		AtEOXact_GUC(true, nest_level);
	*is_null = text->constisnull;
	return text->constvalue;
}

TextArgument sql_any_argument(FunctionCallInfo fcinfo, int position, const char *name)
{
	Oid type = get_fn_expr_argtype(fcinfo->flinfo, position);
	Datum text;
	bool is_null;

	if (PG_ARGISNULL(position))
		return sql_text_argument(fcinfo, position, name);
	if (!OidIsValid(type))
		ereport(ERROR, (errcode(ERRCODE_INDETERMINATE_DATATYPE),
						errmsg("could not determine the type of parameter \"%s\"", name),
						errhint("Cast it to text.")));
	if (type == TEXTOID)
		return sql_text_argument(fcinfo, position, name);
	text = cast_to_text(PG_GETARG_DATUM(position), type, &is_null);
	if (is_null)
		ereport(ERROR,
				(errcode(ERRCODE_NULL_VALUE_NOT_ALLOWED), errmsg("parameter \"%s\" must not be null", name),
				 errdetail("The cast from type %s to text returned null.", format_type_be(type))));
	return sql_text_of_datum(text);
}

/* ---------------------------------------------------------------- empty partitions */

/*
 * A word to whoever names a partition that has no keys, as he may have meant something else.
 *
 * paxos_get('apple', 'local') reads partition "local", and paxos_put('app', 'config', 'x') writes into partition "x".
 * Both are right calls, so a NOTICE is all that they get.  It costs a call in partition "default" nothing, and others one
 * look into the index where a session comes to another partition.
 */

static bool is_text(TextArgument text, const char *other)
{
	return text.length == strlen(other) && memcmp(text.data, other, text.length) == 0;
}

static bool scan_finds_key(Relation table, Oid index, TextArgument partition)
{
	ScanKeyData scan_key;
	SysScanDesc scan;
	bool found;

	store_text_condition(&scan_key, KV_PARTITION, BTEqualStrategyNumber, F_TEXTEQ, partition.data,
						 partition.length);
	PushActiveSnapshot(GetLatestSnapshot());
	scan = systable_beginscan(table, index, true, GetActiveSnapshot(), 1, &scan_key);
	found = HeapTupleIsValid(systable_getnext(scan));
	systable_endscan(scan);
	PopActiveSnapshot();
	return found;
}

/* True also where a lock is in the way: a NOTICE is worth no wait. */
static bool has_keys(TextArgument partition)
{
	Oid table_id = store_relation_id("kv");
	Relation table;
	Oid index;
	bool found = true;

	if (!ConditionalLockRelationOid(table_id, AccessShareLock))
		return true;
	table = table_open(table_id, NoLock);
	index = RelationGetReplicaIndex(table);
	if (ConditionalLockRelationOid(index, AccessShareLock))
	{
		found = scan_finds_key(table, index, partition);
		UnlockRelationOid(index, AccessShareLock);
	}
	table_close(table, AccessShareLock);
	return found;
}

/* Another shard may have the partition's keys.  Nobody restricts a partition by mistake, and whether it is empty is not for everybody to know. */
static bool may_be_in_use(TextArgument partition)
{
	return shards_use() == SHARDS_PRESENT || has_keys(partition) || privileges_restrict_partition(partition);
}

/* A plain string after the value is a partition, so a key that was meant to expire would stay, and no read would find it. */
void sql_check_ttl_as_partition(TextArgument partition)
{
	static bool told = false;
	char *name;
	int digits;
	int unit;

	if (partition.length == 0 || !isdigit((unsigned char) partition.data[0]))
		return;
	name = asc_tolower(partition.data, partition.length);
	digits = (int) strspn(name, "0123456789. ");
	if (name[digits] == '\0' || DecodeUnits(0, name + digits, &unit) != UNITS)
		return;
	if (!may_be_in_use(partition))
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("partition name \"%.*s\" looks like a TTL", (int) partition.length, partition.data),
				 errdetail("No partition of that name has any keys. Nothing was written."),
				 errhint("To let the key expire, pass ttl => '%s'. To begin such a partition, call "
						 "paxos_put() with ttl => NULL.",
						 name)));
	if (!told)
		ereport(WARNING, (errmsg("\"%.*s\" is taken as the name of a partition, not as a TTL",
								 (int) partition.length, partition.data),
						  errhint("To let the key expire, pass ttl => '%s'.", name)));
	told = true;
}

void sql_notice_empty_partition(TextArgument partition, const char *order)
{
	static bool told = false;
	/* Of the partition that was last seen to have keys.  Another one with that hash is spared its NOTICE. */
	static uint32 known = 0;
	uint32 hash;

	if (told || is_text(partition, "default"))
		return;
	hash = hash_bytes((const unsigned char *) partition.data, (int) partition.length);
	if (hash == known)
		return;
	if (may_be_in_use(partition))
	{
		known = hash;
		return;
	}
	told = true;
	ereport(NOTICE, (errmsg("partition \"%.*s\" has no keys yet",
							pg_mbcliplen(partition.data, (int) partition.length, 64), partition.data),
					 errhint("The order of arguments is %s.", order)));
}

uint32 sql_node_argument(FunctionCallInfo fcinfo, int position, const char *name)
{
	int32 id;

	sql_require_argument(fcinfo, position, name);
	id = PG_GETARG_INT32(position);
	if (id < 1)
		ereport(ERROR, (errcode(ERRCODE_INVALID_PARAMETER_VALUE), errmsg("invalid node ID: %d", id),
						errhint("A node's ID is its paxoskv.node_id, which is at least 1.")));
	return (uint32) id;
}
