/*
 * message_fields.c - see message_fields.h.
 */
#include "paxos/message_fields.h"

/* Offsets in struct paxos_message; 0, which is that of its type: not carried. */
#define AT(member) offsetof(struct paxos_message, member)

#define HEARTBEAT_FIELDS                                                                                     \
	{                                                                                                        \
		[FIELD_SEQUENCE] = AT(heartbeat.round), [FIELD_FOLLOWED] = AT(heartbeat.followed),                   \
		[FIELD_ACCEPTED] = AT(heartbeat.accepted), [FIELD_END] = AT(heartbeat.end),                          \
		[FIELD_CHOSEN] = AT(heartbeat.chosen), [FIELD_APPLIED] = AT(heartbeat.applied),                      \
		[FIELD_CONTENT] = AT(heartbeat.content), [FIELD_ACCEPTING] = AT(heartbeat.accepting),                \
		[FIELD_READY] = AT(heartbeat.ready), [FIELD_DAMAGE] = AT(heartbeat.damage),                          \
		[FIELD_READ_LEASES] = AT(heartbeat.knows_read_leases),                                               \
	}

static const size_t offsets[PAXOS_MESSAGE_TYPES][MESSAGE_FIELDS] = {
	[PAXOS_HEARTBEAT] = HEARTBEAT_FIELDS,
	[PAXOS_HEARTBEAT_REPLY] = HEARTBEAT_FIELDS,
	[PAXOS_PROMISE] = {[FIELD_ACCEPTED] = AT(promise.accepted),
					   [FIELD_FIRST_SLOT] = AT(promise.first_slot),
					   [FIELD_END] = AT(promise.end),
					   [FIELD_CHOSEN] = AT(promise.chosen),
					   [FIELD_NAMED_RUN] = AT(promise.run),
					   [FIELD_DAMAGE] = AT(promise.damage),
					   [FIELD_HOLDERS] = AT(promise.holders)},
	[PAXOS_REFUSE] = {[FIELD_FOLLOWED] = AT(refuse.promise)},
	[PAXOS_PULL] = {[FIELD_ACCEPTED] = AT(pull.accepted),
					[FIELD_SLOT] = AT(pull.after_slot),
					[FIELD_ALL_VOTERS] = AT(pull.all_voters)},
	[PAXOS_CHUNK] = {[FIELD_ACCEPTED] = AT(chunk.accepted),
					 [FIELD_END] = AT(chunk.end),
					 [FIELD_SLOT] = AT(previous_slot)},
	[PAXOS_SYNC] = {[FIELD_BASE] = AT(sync.base),
					[FIELD_END] = AT(sync.end),
					[FIELD_CHOSEN] = AT(sync.chosen),
					[FIELD_NAMED_RUN] = AT(sync.heals_run),
					[FIELD_SLOT] = AT(previous_slot)},
	[PAXOS_SYNC_PROGRESS] = {[FIELD_BASE] = AT(sync_progress.base),
							 [FIELD_END] = AT(sync_progress.end),
							 [FIELD_SLOT] = AT(sync_progress.staged_through),
							 [FIELD_READY] = AT(sync_progress.in_order)},
	[PAXOS_ACCEPT] = {[FIELD_CHOSEN] = AT(accept.chosen), [FIELD_SLOT] = AT(previous_slot)},
	[PAXOS_CHOSEN] = {[FIELD_CHOSEN] = AT(accept.chosen), [FIELD_SLOT] = AT(previous_slot)},
	[PAXOS_ACCEPTED] = {[FIELD_SLOT] = AT(accepted.through), [FIELD_HOLDERS] = AT(accepted.holders)},
	[PAXOS_GAP] = {[FIELD_SLOT] = AT(gap.end)},
	[PAXOS_FORWARD] = {[FIELD_SEQUENCE] = AT(forward.sequence), [FIELD_BYTES] = AT(forward.bytes_before)},
	[PAXOS_FORWARD_REPLY] = {[FIELD_SEQUENCE] = AT(forward_reply.sequence),
							 [FIELD_READY] = AT(forward_reply.leads),
							 [FIELD_BYTES] = AT(forward_reply.bytes_granted),
							 [FIELD_END] = AT(forward_reply.end)},
	[PAXOS_READ_REQUEST] =
		{[FIELD_SEQUENCE] = AT(read_request.sequence), [FIELD_LEADER_ONLY] = AT(read_request.leader_only)},
	[PAXOS_READ_REPLY] = {[FIELD_SEQUENCE] = AT(read_reply.sequence),
						  [FIELD_NAMED_RUN] = AT(read_reply.run),
						  [FIELD_SLOT] = AT(read_reply.index),
						  [FIELD_READY] = AT(read_reply.confirmed)},
	[PAXOS_READ_ROUND] = {[FIELD_SEQUENCE] = AT(read_round.round)},
	[PAXOS_READ_ROUND_REPLY] =
		{[FIELD_SEQUENCE] = AT(read_round_reply.round), [FIELD_FOLLOWED] = AT(read_round_reply.promise)},
	[PAXOS_TWO_RUNS] = {[FIELD_NAMED_RUN] = AT(two_runs.run),
						[FIELD_READY] = AT(two_runs.forgot),
						[FIELD_ACCEPTED] = AT(two_runs.accepted),
						[FIELD_END] = AT(two_runs.end)},
	[PAXOS_TRIMMED] = {[FIELD_FIRST_SLOT] = AT(trimmed.first_slot), [FIELD_CHOSEN] = AT(trimmed.chosen)},
	[PAXOS_REPAIR_ASK] = {[FIELD_SEQUENCE] = AT(repair_ask.sequence),
						  [FIELD_ACCEPTED] = AT(repair_ask.accepted),
						  [FIELD_SLOT] = AT(repair_ask.after_slot),
						  [FIELD_END] = AT(repair_ask.end),
						  [FIELD_CHOSEN] = AT(repair_ask.chosen)},
	[PAXOS_REPAIR] = {[FIELD_SEQUENCE] = AT(repair.sequence),
					  [FIELD_ACCEPTED] = AT(repair.accepted),
					  [FIELD_END] = AT(repair.end),
					  [FIELD_SLOT] = AT(previous_slot)},
	[PAXOS_HISTORY_ASK] =
		{[FIELD_SEQUENCE] = AT(history_ask.sequence), [FIELD_SLOT] = AT(history_ask.after_slot)},
	[PAXOS_HISTORY] = {[FIELD_SEQUENCE] = AT(history.sequence),
					   [FIELD_FIRST_SLOT] = AT(history.first_slot),
					   [FIELD_SLOT] = AT(previous_slot)},
	[PAXOS_LEASE_ASK] = {[FIELD_SEQUENCE] = AT(lease_ask.asked_ms),
						 [FIELD_BYTES] = AT(lease_ask.length_ms),
						 [FIELD_ACCEPTED] = AT(lease_ask.heard_ballot),
						 [FIELD_END] = AT(lease_ask.heard_slot)},
	[PAXOS_LEASE_GRANT] = {[FIELD_NAMED_RUN] = AT(lease_grant.run),
						   [FIELD_SEQUENCE] = AT(lease_grant.asked_ms),
						   [FIELD_BYTES] = AT(lease_grant.length_ms),
						   [FIELD_ACCEPTED] = AT(lease_grant.accepted),
						   [FIELD_END] = AT(lease_grant.end)},
	[PAXOS_NOTICE] = {[FIELD_END] = AT(notice.end), [FIELD_READY] = AT(notice.stops)},
	[PAXOS_HEARD] = {[FIELD_SLOT] = AT(heard.through)},
};

void *message_field(struct paxos_message *m, enum message_field field)
{
	size_t offset = (unsigned) m->type < PAXOS_MESSAGE_TYPES ? offsets[m->type][field] : 0;

	return offset != 0 ? (char *) m + offset : NULL;
}

/* For reading alone. */
static const void *field_of(const struct paxos_message *m, enum message_field field)
{
	return message_field((struct paxos_message *) m, field);
}

uint64_t message_number(const struct paxos_message *m, enum message_field field)
{
	const uint64_t *number = field_of(m, field);

	return number != NULL ? *number : 0;
}

bool message_flag(const struct paxos_message *m, enum message_field field)
{
	const bool *flag = field_of(m, field);

	return flag != NULL && *flag;
}

struct paxos_ballot message_ballot(const struct paxos_message *m, enum message_field field)
{
	const struct paxos_ballot *ballot = field_of(m, field);

	return ballot != NULL ? *ballot : (struct paxos_ballot){0};
}

void message_set_number(struct paxos_message *m, enum message_field field, uint64_t value)
{
	uint64_t *number = message_field(m, field);

	if (number != NULL)
		*number = value;
}

void message_set_flag(struct paxos_message *m, enum message_field field, bool value)
{
	bool *flag = message_field(m, field);

	if (flag != NULL)
		*flag = value;
}

void message_set_ballot(struct paxos_message *m, enum message_field field, struct paxos_ballot value)
{
	struct paxos_ballot *ballot = message_field(m, field);

	if (ballot != NULL)
		*ballot = value;
}
