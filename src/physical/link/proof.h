/*
 * proof.h - how a secondary and the primary authenticate each other on a SQL connection (M23).
 */
#ifndef PAXOSKV_PRIMARY_RELAY_PROOF_H
#define PAXOSKV_PRIMARY_RELAY_PROOF_H

#include "postgres.h"

#include <openssl/ssl.h>

#include "lib/stringinfo.h"

#include "libs/command/conversation.h"
#include "paxos/paxos.h"

/* The startup parameter that marks a connection as a relay's, and its value.  It must be the first one. */
#define RELAY_PARAMETER "paxoskv.relay_protocol"
#define RELAY_PROTOCOL "1"

/* U34: the request of such a claim in physical mode. */
#define PROBE_REQUEST "probe"

/* What a secondary tells the primary about its client. */
typedef struct Claim
{
	uint64 term;
	const char *role;
	bool is_bootstrap_superuser; /* otherwise the role is replicated */
	const char *password_hash;   /* of the verifier that the client was checked against, or "" */
	int auth_method;             /* a UserAuth */
	const char *authn_id;        /* the authenticated identity, or "" */
	bool resumes;                /* the session has run at another primary, and its state follows the login */
	/* U9: if this is set, the node logs in for itself, and nothing above applies.  See senders_admit(). */
	const char *request;
	const struct paxos_config *config; /* for the sender of such a request, which may have no shared memory */
	/* These are only set for the receiver. */
	uint32 node_id;
	uint32 procno; /* of the relay */
	uint32 pid;    /* likewise */
} Claim;

/* One end of the connection.  The callbacks return false if it is lost. */
typedef struct Channel
{
	bool (*send)(void *argument, const char *body, int length);
	bool (*receive)(void *argument, StringInfo body);
	void *argument;
	SSL *ssl; /* NULL for plaintext */
	const char
		*refusal; /* why this node has refused the other one, as a sentence; NULL if a callback failed */
} Channel;

extern bool proof_send_claim(Channel *channel, uint32 primary_id, const Claim *claim);
extern bool proof_receive_claim(Channel *channel, Claim *claim);

#endif /* PAXOSKV_PRIMARY_RELAY_PROOF_H */
