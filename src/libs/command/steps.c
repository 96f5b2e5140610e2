/*
 * steps.c - recognizes the commands that carry nothing but a transaction of the primary.
 */
#include "libs/command/steps.h"

#include "libs/command/command.h"

bool entry_has_only_steps(const struct paxos_entry *entry, struct steps_key *key)
{
	struct command_reader reader;
	struct operation check;
	struct operation steps;

	if (command_open(&reader, entry) != DECODE_OK ||
		(reader.header.features & ~ENTRY_FEATURE_SHARING) != ENTRY_FEATURE_STEPS ||
		reader.request_id_length != 0 || reader.n_operations != 2 ||
		command_next(&reader, &check) != DECODE_OK || command_next(&reader, &steps) != DECODE_OK ||
		check.kind != OPERATION_CHECK || steps.kind != OPERATION_STEPS || steps.key_length != STEPS_KEY_BYTES)
		return false;
	*key = steps_key_decode(steps.key);
	return true;
}
