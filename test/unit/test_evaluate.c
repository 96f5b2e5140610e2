/*
 * test_evaluate.c - the table of operations agrees with the evaluator, and results keep their released encoding.
 */
#include "libs/command/evaluate.h"

#include <string.h>

#include "unit.h"

/* Other code trusts the table, so each kind must do what its row says.  This covers kinds that are added later. */
static void check_kind(uint8_t kind)
{
	const struct operation operation = {.kind = kind,
										.key = "k",
										.key_length = 1,
										.value = "5",
										.value_length = 1,
										.operand = "\3\0\0\0\0\0\0"};
	const struct operation_type *type = operation_type(&operation);
	bool is_defined = operation_is_on_one_key(&operation) && !type->is_condition;
	struct key_state state = {true, 3, 2, "99", 2, 30, {.ttl_ms = 1000, .since = 3}};
	char buffer[COMPUTED_VALUE_BYTES];
	struct operation_result result;
	enum operation_failure failure =
		evaluate(&operation, (struct write_context){4, 40, buffer}, &state, &result);

	if (!is_defined)
	{
		ok(failure == FAILURE_UNKNOWN_KIND && state.revision == 3, "kind %d is rejected", kind);
		return;
	}
	ok(failure == FAILURE_NONE && (state.revision != 3) == type->writes, "%s: writes", type->name);
	ok((state.revision == 4) == type->stores, "%s: stores", type->name);
	ok((state.value == buffer) == type->computes, "%s: computes", type->name);
	ok((result.row.value != NULL) == type->reads, "%s: reads", type->name);
	ok(!type->stores || 1 + state.value_length <= evaluate_stored_bytes(&operation), "%s: size", type->name);
}

/* K12: the keeper's command may arrive after the key has been written again. */
static void check_late_expiry(void)
{
	const struct operation expire = {.kind = OPERATION_EXPIRE, .operand = "\3\0\0\0\0\0\0"};
	struct key_state renewed = {.exists = true, .revision = 4, .expiry = {.ttl_ms = 1000, .since = 4}};
	struct key_state lasting = {.exists = true, .revision = 3};
	struct operation_result result;

	evaluate(&expire, (struct write_context){5, 50, NULL}, &renewed, &result);
	ok(renewed.exists && result.count == 0, "a key whose TTL has begun again does not expire");
	evaluate(&expire, (struct write_context){5, 50, NULL}, &lasting, &result);
	ok(lasting.exists && result.count == 0, "nor does one without a TTL");
}

static void check_encoding(void)
{
	static const char released[] = "\5"
								   "\1\0\0\0\0\0\0\0"
								   "\3\0\0\0\0\0\0\0"
								   "\2\0\0\0\0\0\0\0"
								   "\7\0\0\0\0\0\0\0"
								   "\2\0\0\0"
								   "99";
	struct operation_result result;
	uint8_t head[RESULT_DETAIL_BYTES];
	uint32_t length = sizeof(released) - 1;
	uint32_t at = 0;

	for (uint32_t cut = 0; cut < length; cut++)
		ok(!result_decode(released, cut, &at, &result), "%u bytes are no result", cut);
	ok(result_decode(released, length, &at, &result) && at == length && result.row.exists &&
		   result.row.revision == 3 && result.row.create_revision == 2 && result.row.written_at_us == 7 &&
		   strcmp(result.row.value, "99") == 0,
	   "a result is decoded");
	result_encode(head, &result);
	ok(memcmp(head, released, sizeof(head)) == 0, "and encoded again");
}

int main(void)
{
	for (int kind = 0; kind <= UINT8_MAX; kind++)
		check_kind((uint8_t) kind);
	check_late_expiry();
	check_encoding();
	return done();
}
