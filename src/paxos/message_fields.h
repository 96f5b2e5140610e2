/*
 * message_fields.h - what each type of message carries, in one table: for whoever treats messages alike whatever their
 * type (the bytes on the wire, the check of what a peer says, traces).  Who knows the type reads its struct (paxos.h).
 *
 * A field here is one of the wire's (Head in src/libs/transport/paxoskv.proto).  What a type calls it stands in the table.
 */
#ifndef PAXOSKV_PAXOS_MESSAGE_FIELDS_H
#define PAXOSKV_PAXOS_MESSAGE_FIELDS_H

#include "paxos/paxos.h"

enum message_field
{
	/* uint64_t */
	FIELD_SEQUENCE,
	FIELD_SLOT,
	FIELD_BASE,
	FIELD_END,
	FIELD_FIRST_SLOT,
	FIELD_CHOSEN,
	FIELD_APPLIED,
	FIELD_BYTES,
	FIELD_NAMED_RUN,
	/* bool */
	FIELD_CONTENT,
	FIELD_ACCEPTING,
	FIELD_READY,
	FIELD_LEADER_ONLY,
	FIELD_ALL_VOTERS,
	FIELD_READ_LEASES,
	/* struct paxos_ballot */
	FIELD_FOLLOWED,
	FIELD_ACCEPTED,
	/* struct paxos_damage */
	FIELD_DAMAGE,
	/* struct paxos_holders */
	FIELD_HOLDERS
};

#define MESSAGE_FIELDS (FIELD_HOLDERS + 1)

/* Where the message has that field; NULL: its type carries none. */
void *message_field(struct paxos_message *m, enum message_field field);

/* What it says there; zero where its type carries none. */
uint64_t message_number(const struct paxos_message *m, enum message_field field);
bool message_flag(const struct paxos_message *m, enum message_field field);
struct paxos_ballot message_ballot(const struct paxos_message *m, enum message_field field);

/* Does nothing where its type carries none. */
void message_set_number(struct paxos_message *m, enum message_field field, uint64_t value);
void message_set_flag(struct paxos_message *m, enum message_field field, bool value);
void message_set_ballot(struct paxos_message *m, enum message_field field, struct paxos_ballot value);

#endif /* PAXOSKV_PAXOS_MESSAGE_FIELDS_H */
