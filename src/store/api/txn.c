/*
 * txn.c - paxos_txn(): a transaction of several keys in one slot, as etcd's Txn: checks, then one of two lists.
 *
 * Its JSON is checked in full before anything is proposed; what is wrong is named by its path.
 */
#include "postgres.h"

#include <math.h>
#include <time.h>

#include "catalog/pg_type.h"
#include "fmgr.h"
#include "lib/stringinfo.h"
#include "utils/builtins.h"
#include "utils/datetime.h"
#include "utils/json.h"
#include "utils/jsonb.h"
#include "utils/numeric.h"
#include "utils/timestamp.h"

#include "store/api/arguments.h"
#include "store/client/deferred_writes.h"
#include "libs/command/condition.h"
#include "store/features/features.h"
#include "store/leases/commands.h"
#include "store/shards/functions.h"

PG_FUNCTION_INFO_V1(paxos_txn);

/* For each range delete, apply goes through all keys of its batch. */
#define RANGE_DELETES_MAX 128
/* A range delete scans the rows that an earlier one of the transaction has deleted, while all other writes wait. */
#define OVERLAPPING_DELETES_MAX 8

/* The lists of a transaction, in the order of its operations. */
enum
{
	LIST_CHECKS,
	LIST_THEN,
	LIST_ELSE,
	N_LISTS
};

static const char *const list_names[N_LISTS] = {"checks", "then_do", "else_do"};

typedef enum Member
{
	MEMBER_OP,
	MEMBER_KEY,
	MEMBER_PARTITION,
	MEMBER_VALUE,
	MEMBER_REVISION,
	MEMBER_CREATE_REVISION,
	MEMBER_EXISTS,
	MEMBER_COMPARE,
	MEMBER_LEASE,
	MEMBER_LOCK,
	MEMBER_TOKEN,
	MEMBER_PREFIX,
	MEMBER_START_KEY,
	MEMBER_END_KEY,
	MEMBER_BY,
	MEMBER_TTL,
	N_MEMBERS
} Member;

static const char *const member_names[N_MEMBERS] = {
	"op",    "key",  "partition", "value",  "revision",  "create_revision", "exists", "compare",
	"lease", "lock", "token",     "prefix", "start_key", "end_key",         "by",     "ttl"};

/* One object of a list; jbvNull in "type" and absent are told apart by "given". */
typedef struct Element
{
	int list;
	int place;
	bool given[N_MEMBERS];
	JsonbValue members[N_MEMBERS];
} Element;

typedef struct Transaction
{
	struct operation *operations;
	uint32 n;
	uint32 room;
	LeasedPut *leased;
	uint32 n_leased;
	bool checks_lease;
	List *range_deletes; /* pointers into "operations" */
	uint32 n_overlapping;
} Transaction;

/* ---------------------------------------------------------------- what is wrong, and where */

/* "checks[2].key"; member NULL: the element itself. */
static const char *path_of(const Element *element, const char *member)
{
	return psprintf("%s[%d]%s%s", list_names[element->list], element->place, member != NULL ? "." : "",
					member != NULL ? member : "");
}

pg_noreturn static void invalid(const char *path, const char *detail);

static void invalid(const char *path, const char *detail)
{
	ereport(ERROR, (errcode(ERRCODE_INVALID_PARAMETER_VALUE), errmsg("invalid transaction at \"%s\"", path),
					errdetail("%s", detail),
					errhint("A check looks like {\"key\": \"a\", \"value\": \"1\"}, and an operation like "
							"{\"op\": \"put\", \"key\": \"a\", \"value\": \"2\"}.")));
}

/* Errors of checks that do not know of JSON say in which element they met what they refuse. */
static void element_context(void *argument)
{
	errcontext("transaction at \"%s\"", path_of(argument, NULL));
}

/* ---------------------------------------------------------------- reading an element */

static Member member_of(const Element *element, const JsonbValue *name)
{
	for (int i = 0; i < N_MEMBERS; i++)
		if ((int) strlen(member_names[i]) == name->val.string.len &&
			memcmp(member_names[i], name->val.string.val, name->val.string.len) == 0)
			return (Member) i;
	invalid(
		path_of(element, pnstrdup(name->val.string.val, name->val.string.len)),
		element->list == LIST_CHECKS
			? "A check has \"key\", \"partition\", one of \"value\", \"revision\", \"create_revision\" and "
			  "\"exists\", and \"compare\"; or \"lease\"; or \"lock\" and \"token\"."
			: "An operation has \"op\", \"key\", \"partition\", \"value\", \"lease\", \"prefix\", "
			  "\"start_key\", \"end_key\", \"by\" and \"ttl\".");
}

static void read_element(Element *element, JsonbValue *json)
{
	JsonbIterator *iterator;
	JsonbIteratorToken token;
	JsonbValue name;

	if (json->type != jbvBinary || !JsonContainerIsObject(json->val.binary.data))
		invalid(path_of(element, NULL), "It must be an object.");
	iterator = JsonbIteratorInit(json->val.binary.data);
	(void) JsonbIteratorNext(&iterator, &name, false);
	while ((token = JsonbIteratorNext(&iterator, &name, true)) == WJB_KEY)
	{
		Member member = member_of(element, &name);

		(void) JsonbIteratorNext(&iterator, &element->members[member], true);
		element->given[member] = true;
	}
}

static void refuse_members(const Element *element, Member first, Member last, const char *detail)
{
	for (int member = first; member <= (int) last; member++)
		if (element->given[member])
			invalid(path_of(element, member_names[member]), detail);
}

static TextArgument string_member(const Element *element, Member member)
{
	const JsonbValue *value = &element->members[member];

	if (value->type != jbvString)
		invalid(path_of(element, member_names[member]), "It must be a string.");
	return (TextArgument){value->val.string.val, (uint32) value->val.string.len};
}

/* A JSON string is its text, anything else its JSON; null would be neither. */
static TextArgument value_member(const Element *element)
{
	const JsonbValue *value = &element->members[MEMBER_VALUE];
	const char *text;

	if (value->type == jbvString)
		return string_member(element, MEMBER_VALUE);
	if (value->type == jbvNull)
		invalid(path_of(element, "value"), "It must not be null, because every existing key has a value.");
	if (value->type == jbvBinary)
		text = JsonbToCString(NULL, value->val.binary.data, value->val.binary.len);
	else if (value->type == jbvNumeric)
		text = DatumGetCString(DirectFunctionCall1(numeric_out, NumericGetDatum(value->val.numeric)));
	else
		text = value->val.boolean ? "true" : "false";
	return (TextArgument){text, (uint32) strlen(text)};
}

static int64 integer_member(const Element *element, Member member, int64 least)
{
	const JsonbValue *value = &element->members[member];
	char *text = "";
	char *end;
	int64 number;

	if (value->type == jbvNumeric)
		text = DatumGetCString(DirectFunctionCall1(numeric_out, NumericGetDatum(value->val.numeric)));
	errno = 0;
	number = strtoi64(text, &end, 10);
	if (value->type != jbvNumeric || *end != '\0' || errno != 0 || number < least)
		invalid(path_of(element, member_names[member]),
				psprintf("It must be an integer from " INT64_FORMAT " to 9223372036854775807.", least));
	return number;
}

static uint64 revision_member(const Element *element, Member member)
{
	return (uint64) integer_member(element, member, 0);
}

/* Some drivers return a bigint as a string, which a program then passes on. */
static uint64 lease_member(const Element *element, Member member)
{
	const JsonbValue *value = &element->members[member];
	uint64 number;

	if (value->type == jbvString && value->val.string.len > 0 &&
		lease_read_number(value->val.string.val, (uint32) value->val.string.len, &number) ==
			(uint32) value->val.string.len &&
		number <= PG_INT64_MAX)
		return number;
	return revision_member(element, member);
}

static enum operation_comparison comparison_member(const Element *element)
{
	static const struct
	{
		const char *name;
		enum operation_comparison comparison;
	} comparisons[] = {{"=", COMPARE_EQUAL},   {"!=", COMPARE_NOT_EQUAL}, {"<", COMPARE_LESS},
					   {">", COMPARE_GREATER}, {"<=", COMPARE_AT_MOST},   {">=", COMPARE_AT_LEAST}};
	TextArgument name;

	if (!element->given[MEMBER_COMPARE])
		return COMPARE_EQUAL;
	name = string_member(element, MEMBER_COMPARE);
	for (int i = 0; i < (int) lengthof(comparisons); i++)
		if (strlen(comparisons[i].name) == name.length &&
			memcmp(comparisons[i].name, name.data, name.length) == 0)
			return comparisons[i].comparison;
	invalid(path_of(element, "compare"), "It must be \"=\", \"!=\", \"<\", \"<=\", \">\" or \">=\".");
}

/* ---------------------------------------------------------------- elements to operations */

static TextArgument partition_member(const Element *element)
{
	return element->given[MEMBER_PARTITION] ? string_member(element, MEMBER_PARTITION)
											: (TextArgument){"default", strlen("default")};
}

static void set_range(struct operation *operation, Element *element)
{
	ErrorContextCallback context = {error_context_stack, element_context, element};
	bool is_prefix = operation->kind == OPERATION_DELETE_PREFIX;
	const char *usage = is_prefix ? "A prefix delete takes a \"prefix\"."
								  : "A range delete takes a \"start_key\", an \"end_key\" or both.";
	Member first = is_prefix ? MEMBER_PREFIX : MEMBER_START_KEY;
	TextArgument partition = partition_member(element);
	TextArgument start = {"", 0};
	TextArgument end = {"", 0};

	refuse_members(element, MEMBER_KEY, MEMBER_KEY, usage);
	refuse_members(element, is_prefix ? MEMBER_START_KEY : MEMBER_PREFIX,
				   is_prefix ? MEMBER_END_KEY : MEMBER_PREFIX, usage);
	if (!element->given[first] && !element->given[MEMBER_END_KEY])
		invalid(path_of(element, NULL), usage);
	if (element->given[first])
		start = string_member(element, first);
	if (element->given[MEMBER_END_KEY])
		end = string_member(element, MEMBER_END_KEY);
	error_context_stack = &context;
	sql_operation_set_range(operation, partition, start, element->given[MEMBER_END_KEY] ? &end : NULL);
	error_context_stack = context.previous;
}

static void set_names(struct operation *operation, Element *element)
{
	ErrorContextCallback context = {error_context_stack, element_context, element};
	TextArgument partition;
	TextArgument key;

	if (!element->given[MEMBER_KEY])
		invalid(path_of(element, NULL), "It has no \"key\".");
	key = string_member(element, MEMBER_KEY);
	partition = partition_member(element);
	error_context_stack = &context;
	sql_check_key(partition, key);
	error_context_stack = context.previous;
	sql_operation_set_partition(operation, partition);
	sql_operation_set_key(operation, key);
}

static void set_precondition(struct operation *operation, const Element *element, Member member)
{
	if (member == MEMBER_EXISTS)
	{
		const JsonbValue *value = &element->members[MEMBER_EXISTS];

		if (value->type != jbvBool)
			invalid(path_of(element, "exists"), "It must be true or false.");
		refuse_members(element, MEMBER_COMPARE, MEMBER_COMPARE,
					   "\"compare\" cannot be used with \"exists\".");
		operation->precondition = value->val.boolean ? PRECONDITION_EXISTS : PRECONDITION_ABSENT;
	}
	else if (member == MEMBER_VALUE)
	{
		TextArgument value = value_member(element);
		char *operand = MemoryContextAllocHuge(CurrentMemoryContext, (Size) value.length + 1);

		condition_set_value(operation, comparison_member(element), value.data, value.length, operand);
		if (element->members[MEMBER_VALUE].type != jbvNumeric ||
			comparison_member(element) <= COMPARE_NOT_EQUAL)
			return;
		if (value.length >= NUMBER_BYTES_LIMIT)
			invalid(path_of(element, "value"),
					psprintf("A number can have at most %d characters.", NUMBER_BYTES_LIMIT - 1));
		operation->precondition = PRECONDITION_DECIMAL;
	}
	else
		condition_set_number(
			operation, member == MEMBER_REVISION ? PRECONDITION_REVISION : PRECONDITION_CREATE_REVISION,
			comparison_member(element), revision_member(element, member), palloc(PRECONDITION_NUMBER_BYTES));
}

/* {"lease": 7}, or {"lock": "report", "token": 7} */
static void set_lease_check(struct operation *operation, const Element *element)
{
	bool is_lock = element->given[MEMBER_LOCK];
	TextArgument lock = {"", 0};
	Lease lease;

	refuse_members(element, MEMBER_KEY, MEMBER_COMPARE, "A lease or lock check cannot also test a key.");
	if (element->given[MEMBER_TOKEN] != is_lock || element->given[MEMBER_LEASE] == is_lock)
		invalid(path_of(element, NULL), "It must have either \"lease\", or both \"lock\" and \"token\".");
	if (is_lock)
		lock = string_member(element, MEMBER_LOCK);
	if (is_lock && (lock.length == 0 || lock.length > LEASE_LOCK_MAX))
		invalid(path_of(element, "lock"), "The lock name is empty or too long.");
	(void) lease_set_check(operation, lease_member(element, is_lock ? MEMBER_TOKEN : MEMBER_LEASE), lock.data,
						   lock.length, &lease);
}

static void set_check(struct operation *operation, Element *element)
{
	int tested = -1;

	refuse_members(element, MEMBER_OP, MEMBER_OP, "\"op\" is not allowed in a check.");
	refuse_members(element, MEMBER_PREFIX, MEMBER_END_KEY, "A check tests a single key.");
	refuse_members(element, MEMBER_BY, MEMBER_BY, "\"by\" is not allowed in a check.");
	refuse_members(element, MEMBER_TTL, MEMBER_TTL, "\"ttl\" is not allowed in a check.");
	if (element->given[MEMBER_LEASE] || element->given[MEMBER_LOCK] || element->given[MEMBER_TOKEN])
	{
		set_lease_check(operation, element);
		return;
	}
	operation->kind = OPERATION_CHECK;
	set_names(operation, element);
	for (int member = MEMBER_VALUE; member <= MEMBER_EXISTS; member++)
	{
		if (!element->given[member])
			continue;
		if (tested >= 0)
			invalid(path_of(element, NULL), "It has more than one condition; each needs a separate check.");
		tested = member;
	}
	if (tested < 0)
		invalid(path_of(element, NULL),
				"It must have one of \"value\", \"revision\", \"create_revision\" and \"exists\".");
	set_precondition(operation, element, (Member) tested);
}

static uint8 op_member(const Element *element)
{
	TextArgument op;

	if (!element->given[MEMBER_OP])
		invalid(path_of(element, NULL), "It has no \"op\".");
	op = string_member(element, MEMBER_OP);
	for (struct operation candidate = {.kind = 1}; candidate.kind != 0; candidate.kind++)
	{
		const struct operation_type *type = operation_type(&candidate);

		if (type->family == FAMILY_KEYS && !type->is_internal &&
			compare_bytes(type->name, (uint32) strlen(type->name), op.data, op.length) == 0)
			return candidate.kind;
	}
	invalid(path_of(element, "op"),
			"It must be \"put\", \"increment\", \"delete\", \"delete_prefix\", \"delete_range\" or \"get\".");
}

static void set_amount(struct operation *operation, const Element *element)
{
	const char *amount = psprintf(
		INT64_FORMAT, element->given[MEMBER_BY] ? integer_member(element, MEMBER_BY, PG_INT64_MIN) : 1);

	sql_operation_set_value(operation, (TextArgument){amount, (uint32) strlen(amount)});
}

/* A number counts seconds, and a string is an interval or "keep". */
static void set_ttl(struct operation *operation, Element *element)
{
	ErrorContextCallback context = {error_context_stack, element_context, element};
	const JsonbValue *ttl = &element->members[MEMBER_TTL];

	if (!element->given[MEMBER_TTL] || ttl->type == jbvNull)
		return;
	if (!operation_type(operation)->stores || element->given[MEMBER_LEASE])
		invalid(path_of(element, "ttl"), "Only an increment, or a put without a lease, can have a TTL.");
	if (ttl->type != jbvNumeric && ttl->type != jbvString)
		invalid(path_of(element, "ttl"),
				"It must be a number of seconds, an interval such as \"5 min\", or \"keep\".");
	error_context_stack = &context;
	if (ttl->type == jbvString && compare_bytes(ttl->val.string.val, ttl->val.string.len, "keep", 4) == 0)
		operation->keeps_ttl = true;
	else if (ttl->type == jbvNumeric)
		operation->ttl_ms = sql_checked_ttl(
			1000 * DatumGetFloat8(DirectFunctionCall1(numeric_float8, NumericGetDatum(ttl->val.numeric))));
	else
		operation->ttl_ms = sql_checked_ttl(sql_interval_ms(DirectFunctionCall3(
			interval_in, CStringGetDatum(pnstrdup(ttl->val.string.val, ttl->val.string.len)),
			ObjectIdGetDatum(INTERVALOID), Int32GetDatum(-1))));
	error_context_stack = context.previous;
}

static void set_operation(struct operation *operation, Element *element)
{
	operation->kind = op_member(element);
	refuse_members(element, MEMBER_REVISION, MEMBER_COMPARE, "Conditions belong in \"checks\".");
	refuse_members(element, MEMBER_LOCK, MEMBER_TOKEN, "Conditions belong in \"checks\".");
	if (operation->kind != OPERATION_PUT || element->list != LIST_THEN)
		refuse_members(element, MEMBER_LEASE, MEMBER_LEASE, "Only a put in \"then_do\" can have a lease.");
	operation->branch = element->list == LIST_THEN ? BRANCH_THEN : BRANCH_ELSE;
	if (operation_is_range_delete(operation))
		set_range(operation, element);
	else
	{
		refuse_members(element, MEMBER_PREFIX, MEMBER_END_KEY,
					   "Use \"delete_prefix\" or \"delete_range\" to delete several keys.");
		set_names(operation, element);
	}
	set_ttl(operation, element);
	if (operation->kind == OPERATION_INCREMENT)
		set_amount(operation, element);
	else
		refuse_members(element, MEMBER_BY, MEMBER_BY, "Only an increment can have \"by\".");
	if (operation->kind != OPERATION_PUT)
		refuse_members(element, MEMBER_VALUE, MEMBER_VALUE, "Only a put can have a value.");
	else if (!element->given[MEMBER_VALUE])
		invalid(path_of(element, NULL), "A put requires a \"value\".");
	else
		sql_operation_set_value(operation, value_member(element));
}

static void note_lease(Transaction *transaction, const Element *element)
{
	if (element->list == LIST_CHECKS)
		transaction->checks_lease |= element->given[MEMBER_LEASE] || element->given[MEMBER_LOCK];
	else if (element->given[MEMBER_LEASE])
		transaction->leased[transaction->n_leased++] =
			(LeasedPut){transaction->n - 1, lease_member(element, MEMBER_LEASE)};
}

static bool covers_start(const struct operation *range, const struct operation *other)
{
	return range->branch == other->branch &&
		   operation_covers_key(range, other->partition, other->partition_length, other->key,
								other->key_length);
}

static bool overlaps_any(const struct operation *range, const List *others)
{
	ListCell *cell;

	foreach (cell, others)
		if (covers_start(range, lfirst(cell)) || covers_start(lfirst(cell), range))
			return true;
	return false;
}

static void note_range_delete(Transaction *transaction, struct operation *range)
{
	if (list_length(transaction->range_deletes) == RANGE_DELETES_MAX)
		ereport(ERROR,
				(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED), errmsg("too many range deletes in one transaction"),
				 errdetail("The limit is %d, prefix deletes included.", RANGE_DELETES_MAX),
				 errhint("Split the transaction.")));
	if (overlaps_any(range, transaction->range_deletes) &&
		++transaction->n_overlapping > OVERLAPPING_DELETES_MAX)
		ereport(ERROR, (errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
						errmsg("too many overlapping range deletes in one transaction"),
						errdetail("At most %d can overlap an earlier one.", OVERLAPPING_DELETES_MAX),
						errhint("Merge the ranges that overlap.")));
	transaction->range_deletes = lappend(transaction->range_deletes, range);
}

static void add_list(Transaction *transaction, int list, Jsonb *json)
{
	uint32 count = JB_ROOT_COUNT(json);

	if (!JB_ROOT_IS_ARRAY(json) || JB_ROOT_IS_SCALAR(json))
		invalid(list_names[list], "It must be an array.");
	for (uint32 i = 0; i < count; i++)
	{
		Element *element = palloc0(sizeof(Element));
		struct operation *operation;

		if (transaction->n == COMMAND_OPERATIONS_MAX)
			ereport(ERROR, (errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
							errmsg("too many operations in one transaction"),
							errdetail("The limit is %d, checks included.", COMMAND_OPERATIONS_MAX),
							errhint("Split the transaction, or use paxos_batch() to write many keys.")));
		operation = &transaction->operations[transaction->n++];
		element->list = list;
		element->place = (int) i;
		read_element(element, getIthJsonbValueFromContainer(&json->root, i));
		if (list == LIST_CHECKS)
			set_check(operation, element);
		else
			set_operation(operation, element);
		note_lease(transaction, element);
		if (operation_is_range_delete(operation))
			note_range_delete(transaction, operation);
	}
}

/* ---------------------------------------------------------------- the result */

static void push_key(JsonbParseState **state, const char *name)
{
	JsonbValue key = {.type = jbvString, .val.string = {(int) strlen(name), unconstify(char *, name)}};

	pushJsonbValue(state, WJB_KEY, &key);
}

static void push_text(JsonbParseState **state, const char *name, const char *bytes, uint32 length)
{
	JsonbValue value = {.type = jbvString, .val.string = {(int) length, unconstify(char *, bytes)}};

	push_key(state, name);
	pushJsonbValue(state, WJB_VALUE, &value);
}

static void push_number(JsonbParseState **state, const char *name, uint64 number)
{
	JsonbValue value = {.type = jbvNumeric, .val.numeric = int64_to_numeric((int64) number)};

	push_key(state, name);
	pushJsonbValue(state, WJB_VALUE, &value);
}

static void push_bool(JsonbParseState **state, const char *name, bool boolean)
{
	JsonbValue value = {.type = jbvBool, .val.boolean = boolean};

	push_key(state, name);
	pushJsonbValue(state, WJB_VALUE, &value);
}

static void push_null(JsonbParseState **state, const char *name)
{
	push_key(state, name);
	pushJsonbValue(state, WJB_VALUE, &(JsonbValue){.type = jbvNull});
}

/* A write that waits for its transaction, or is prepared in another shard, has no revision yet. */
static void push_revision(JsonbParseState **state, const char *name, uint64 revision)
{
	if (revision > 0)
		push_number(state, name, revision);
	else
		push_null(state, name);
}

static JsonbValue json_of_time(TimestampTz time)
{
	char *text = JsonEncodeDateTime(NULL, TimestampTzGetDatum(time), TIMESTAMPTZOID, NULL);

	return (JsonbValue){.type = jbvString, .val.string = {(int) strlen(text), text}};
}

static void push_row(JsonbParseState **state, const struct operation_result *detail)
{
	JsonbValue written_at =
		json_of_time(detail->row.written_at_us - (POSTGRES_EPOCH_JDATE - UNIX_EPOCH_JDATE) * USECS_PER_DAY);

	push_text(state, "value", detail->row.value, detail->row.value_length);
	push_revision(state, "revision", detail->row.revision);
	push_revision(state, "create_revision", detail->row.create_revision);
	if (detail->row.revision == 0)
		push_null(state, "written_at");
	else
		push_text(state, "written_at", written_at.val.string.val, (uint32) written_at.val.string.len);
}

static void push_range(JsonbParseState **state, const struct operation *operation,
					   const struct operation_result *detail)
{
	if (operation->key_length > 0)
		push_text(state, operation->kind == OPERATION_DELETE_PREFIX ? "prefix" : "start_key", operation->key,
				  operation->key_length);
	if (operation->value_kind != VALUE_NONE)
		push_text(state, "end_key", operation->value, operation->value_length);
	push_number(state, "deleted", detail->count);
}

static void push_result(JsonbParseState **state, const struct operation *operation,
						const struct operation_result *detail)
{
	const char *name = operation_type(operation)->name;

	pushJsonbValue(state, WJB_BEGIN_OBJECT, NULL);
	push_text(state, "op", name, (uint32) strlen(name));
	if (operation_is_range_delete(operation))
		push_range(state, operation, detail);
	else
		push_text(state, "key", operation->key, operation->key_length);
	push_text(state, "partition", operation->partition, operation->partition_length);
	if (operation->kind == OPERATION_DELETE)
		push_bool(state, "deleted", detail->count > 0);
	if (operation->kind == OPERATION_GET)
		push_bool(state, "exists", detail->count > 0);
	if (detail->row.exists)
		push_row(state, detail);
	pushJsonbValue(state, WJB_END_OBJECT, NULL);
}

static Jsonb *result_of(const Transaction *transaction, const ClientResult *result)
{
	JsonbParseState *state = NULL;
	struct operation_result detail;
	uint32 at = 0;

	pushJsonbValue(&state, WJB_BEGIN_OBJECT, NULL);
	push_bool(&state, "succeeded", result->succeeded);
	push_revision(&state, "revision", result->revision);
	push_key(&state, "results");
	pushJsonbValue(&state, WJB_BEGIN_ARRAY, NULL);
	for (uint32 i = 0; i < transaction->n; i++)
		if (operation_is_done(&transaction->operations[i], result->succeeded) &&
			client_next_detail(result, &at, &detail))
			push_result(&state, &transaction->operations[i], &detail);
	pushJsonbValue(&state, WJB_END_ARRAY, NULL);
	return JsonbValueToJsonb(pushJsonbValue(&state, WJB_END_OBJECT, NULL));
}

/* Unlike timestamptz_in(), this raises no error: the transaction has been applied, and a shard of 0.4.0 can send an invalid time. */
static bool parse_time(const JsonbValue *json, TimestampTz *time)
{
	struct tm fields = {0};
	char *rest = strptime(pnstrdup(json->val.string.val, json->val.string.len), "%Y-%m-%dT%T", &fields);
	double seconds = 0;
	double unit;

	if (rest != NULL && *rest == '.')
		seconds = strtod(rest, &rest);
	if (rest == NULL || (*rest != '+' && *rest != '-'))
		return false;
	/* The offset has hours, minutes, and sometimes seconds. */
	unit = *rest == '+' ? SECS_PER_HOUR : -SECS_PER_HOUR;
	do
	{
		seconds -= unit * (double) strtol(rest + 1, &rest, 10);
		unit /= SECS_PER_MINUTE;
	} while (*rest == ':');
	if (*rest != '\0' || fabs(seconds) > SECS_PER_YEAR)
		return false;
	*time = time_t_to_timestamptz(timegm(&fields)) + (int64) rint(seconds * USECS_PER_SEC);
	return true;
}

/* Another shard renders the times of a result in its own TimeZone. */
static Jsonb *in_session_time_zone(Jsonb *result)
{
	JsonbIterator *iterator = JsonbIteratorInit(&result->root);
	JsonbParseState *state = NULL;
	JsonbValue *copy = NULL;
	bool is_time = false;
	JsonbIteratorToken token;
	JsonbValue value;

	while ((token = JsonbIteratorNext(&iterator, &value, false)) != WJB_DONE)
	{
		TimestampTz time;

		if (is_time && value.type == jbvString && parse_time(&value, &time))
			value = json_of_time(time);
		is_time = token == WJB_KEY && compare_bytes(value.val.string.val, (uint32) value.val.string.len,
													"written_at", strlen("written_at")) == 0;
		copy = pushJsonbValue(&state, token, token < WJB_BEGIN_ARRAY ? &value : NULL);
	}
	return JsonbValueToJsonb(copy);
}

/* ---------------------------------------------------------------- the function */

static const char *text_of(Jsonb *lists[N_LISTS])
{
	StringInfoData text;

	initStringInfo(&text);
	for (int i = 0; i < N_LISTS; i++)
		(void) JsonbToCString(&text, &lists[i]->root, (int) VARSIZE(lists[i]));
	return text.data;
}

static ClientResult submit(Transaction *transaction, Jsonb *lists[N_LISTS], TextArgument request_id)
{
	bool joins = deferred_writes_is_wanted();
	LeaseRequest request;

	if (transaction->n_leased > 0 && joins)
		ereport(ERROR, (errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
						errmsg("%s cannot take part in a transaction", "a put under a lease"),
						errhint("Call it outside the transaction, or use paxos_lease_put(), which takes "
								"effect immediately.")));
	if (transaction->n_leased == 0 && (!transaction->checks_lease || request_id.length == 0 || joins))
		return sql_submit_operations(transaction->operations, transaction->n, request_id);
	request = lease_request(request_id.data, request_id.length, request_id.length > 0 ? text_of(lists) : "");
	return lease_submit_transaction(transaction->operations, transaction->n, transaction->leased,
									transaction->n_leased, &request);
}

Datum paxos_txn(PG_FUNCTION_ARGS)
{
	Transaction transaction = {0};
	TextArgument request_id;
	ClientResult result;
	Jsonb *lists[N_LISTS];

	client_check_may_write("paxos_txn()");
	for (int i = 0; i < N_LISTS; i++)
	{
		if (PG_ARGISNULL(i))
			ereport(ERROR, (errcode(ERRCODE_NULL_VALUE_NOT_ALLOWED),
							errmsg("parameter \"%s\" must not be null", list_names[i]),
							errhint("Pass '[]' for an empty list.")));
		lists[i] = PG_GETARG_JSONB_P(i);
		transaction.room += JB_ROOT_COUNT(lists[i]);
	}
	request_id = sql_request_id_argument(fcinfo, N_LISTS);
	transaction.operations = MemoryContextAllocExtended(
		CurrentMemoryContext,
		sizeof(struct operation) * ((Size) Min(transaction.room, COMMAND_OPERATIONS_MAX) + 1),
		MCXT_ALLOC_ZERO | MCXT_ALLOC_HUGE);
	transaction.leased = palloc(sizeof(LeasedPut) * Min(transaction.room, COMMAND_OPERATIONS_MAX));
	for (int i = 0; i < N_LISTS; i++)
		add_list(&transaction, i, lists[i]);
	if (transaction.n == 0)
		ereport(ERROR, (errcode(ERRCODE_INVALID_PARAMETER_VALUE), errmsg("the transaction is empty"),
						errhint("Specify at least one check or operation.")));
	require_known_operations(transaction.operations, transaction.n);
	/* Only the first shard can tell which rows a lease has. */
	if ((transaction.checks_lease || transaction.n_leased > 0) && !deferred_writes_is_wanted() &&
		shard_leases_are_elsewhere())
		PG_RETURN_JSONB_P(in_session_time_zone(DatumGetJsonbP(shard_call_first(fcinfo, request_id, false))));
	result = submit(&transaction, lists, request_id);
	PG_RETURN_JSONB_P(result_of(&transaction, &result));
}
