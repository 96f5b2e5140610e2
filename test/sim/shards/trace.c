/*
 * trace.c - prints each command of a run, and the state in which it leaves its shard.
 */
#include <inttypes.h>
#include <stdio.h>

#include "model.h"

static void print_span(const struct shard_span *span)
{
	foreach (key, keys_in(span))
		putchar('a' + key);
}

static void print_command(const struct paxos_entry *entry)
{
	size_t prefix = strlen(SHARD_PREFIX);
	struct command_reader command;
	struct operation operation;

	(void) command_open(&command, entry);
	if (command.request_id_length > 0)
		printf(" id %d:", value_of(command.request_id, command.request_id_length));
	while (command_next(&command, &operation) == DECODE_OK)
	{
		struct shard_span span = shard_span_of_operation(&operation);

		if (operation.kind == OPERATION_REQUIRE || operation.kind == OPERATION_ANSWER)
			continue;
		printf(" %s(", operation_kind_name(operation.kind));
		if (is_members_partition(operation.partition, operation.partition_length))
			printf("%.*s", (int) (operation.key_length - prefix), operation.key + prefix);
		else if (operation.partition_length == 1)
			print_span(&span);
		else
			printf("%.*s", (int) operation.key_length, operation.key);
		putchar(')');
	}
}

/* The values of keys that the shard does not own are in parentheses. */
static void print_shard(const struct shard *shard)
{
	static const char *const states[] = {"none",     "clearing", "copying",  "taken over",
										 "dropping", "dropped",  "released", "kept"};
	const struct shard_plan *plan = &shard->directory->plan;

	printf(" | rows");
	for (int key = 0; key < options.n_keys; key++)
		printf((shard->owned_keys & BIT(key)) != 0 ? " %d" : " (%d)", shard->values[key]);
	printf(" | move %" PRIu64 " %s | directory %" PRIu64, shard->move.number, states[shard->move.state],
		   shard->directory->version);
	if (plan->number != 0)
	{
		printf(", move %" PRIu64 " of ", plan->number);
		print_span(&plan->span);
		printf(" from %s to %s", plan->source, plan->destination);
	}
	puts(shard->is_attached ? "" : " | detached");
}

void trace_call(int actor, const struct call *call, enum status status)
{
	static const char *const statuses[] = {"lost",     "gone", "done",     "repeated", "given up",
										   "not here", "busy", "required", "leased"};

	if (call->command.bytes == NULL && call->fenced_id == 0)
		return;
	printf("%7.1f shard %s, actor %2d:", now, shard_name(call->shard), actor);
	if (call->fenced_id != 0)
		printf(" fence(%d)", call->fenced_id);
	else
		print_command(&call->command);
	printf(" -> %s", statuses[status]);
	print_shard(&shards[call->shard]);
}

void trace_event(const char *what, int shard)
{
	if (!is_tracing)
		return;
	printf("%7.1f shard %s, %s", now, shard_name(shard), what);
	print_shard(&shards[shard]);
}
