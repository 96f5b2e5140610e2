/*
 * write_set.c - the net change of a transaction, as a command.
 */
#include "postgres.h"

#include "store/commit/write_set.h"

static const char *copy_bytes(const char *bytes, uint32 length)
{
	return length == 0 ? NULL : memcpy(MemoryContextAllocHuge(CurrentMemoryContext, length), bytes, length);
}

void write_set_add(WriteSet *change, const struct operation *operations, uint32 n)
{
	struct operation *all;

	if (n == 0)
		return;
	all = MemoryContextAllocHuge(CurrentMemoryContext, (change->n_operations + n) * sizeof(struct operation));
	if (change->n_operations > 0)
		memcpy(all, change->operations, change->n_operations * sizeof(struct operation));
	for (uint32 i = 0; i < n; i++)
	{
		struct operation *to = &all[change->n_operations++];

		*to = operations[i];
		to->partition = copy_bytes(to->partition, to->partition_length);
		to->key = copy_bytes(to->key, to->key_length);
		to->value = copy_bytes(to->value, to->value_length);
		to->operand = copy_bytes(to->operand, to->operand_length);
	}
	change->operations = all;
}
