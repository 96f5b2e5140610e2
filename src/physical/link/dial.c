/*
 * dial.c - logging in at the primary on behalf of this backend's client (M22).
 *
 * This speaks the startup phase of the protocol itself.  libpq could not take part in the exchange of proof.c, would consume
 * the greeting that the client is to see, and takes options from the server's environment and home directory.
 */
#include "postgres.h"

#include <netdb.h>
#include <openssl/hmac.h>
#include <openssl/sha.h>

#include "common/ip.h"
#include "libpq/pqformat.h"
#include "storage/ipc.h"

#include "pg_compat.h"
#include "libs/transport/resolver.h"
#include "store/client/port.h"
#include "physical/link/dial.h"
#include "physical/guard/relay_role.h"
#include "store/shared/clock.h"
#include "store/shared/settings.h"

/* How long one of a host's addresses is tried if it has another. */
#define ADDRESS_TIMEOUT_MS 1000
/* A login takes a few dozen messages.  A peer that has not proved itself must not keep us reading and allocating. */
#define LOGIN_MESSAGES_MAX 200

typedef struct Dial
{
	Link *link;
	const TermView *view;
	const char *database; /* NULL for the client's, or else paxoskv.database */
	List *options;        /* of the startup packet: names and values */
	bool greets_client;   /* otherwise there is none, or it has been greeted before */
	bool needs_tls;       /* because the client's connection has it */
	bool is_rejected;     /* by the primary's pg_hba.conf */
	char type;            /* of the last message received */
	StringInfoData message;
	bool has_unread_message;
	int n_messages;
} Dial;

/* ---------------------------------------------------------------- errors */

/* Returns a field of the ErrorResponse that was just received. */
static const char *error_field(const Dial *dial, char code)
{
	const char *end = dial->message.data + dial->message.len;

	for (const char *field = dial->message.data; field < end && *field != '\0'; field += strlen(field) + 1)
		if (*field == code)
			return field + 1;
	return "";
}

static bool has_sqlstate(const Dial *dial, const char *prefix)
{
	return strncmp(error_field(dial, PG_DIAG_SQLSTATE), prefix, strlen(prefix)) == 0;
}

static bool fail_with_error(Dial *dial)
{
	const char *detail = error_field(dial, PG_DIAG_MESSAGE_DETAIL);

	return link_fail(dial->link, "That node reported: %s.%s%s", error_field(dial, PG_DIAG_MESSAGE_PRIMARY),
					 detail[0] != '\0' ? " " : "", detail);
}

static char *hba_hint(const Link *link)
{
	struct sockaddr_storage own = {0};
	socklen_t length = sizeof(own);
	char host[NI_MAXHOST] = "ADDRESS";

	if (getsockname(link->socket, (struct sockaddr *) &own, &length) == 0)
		(void) pg_getnameinfo_all(&own, (int) length, host, sizeof(host), NULL, 0, NI_NUMERICHOST);
	return psprintf("Add the line \"host all %s %s/%d scram-sha-256\" at the top of pg_hba.conf on all "
					"nodes, and reload their configuration.",
					RELAY_ROLE, host, own.ss_family == AF_INET6 ? 128 : 32);
}

/* Class 57 means that the server is starting or stopping, or is not the primary.  The client sees other errors as they are. */
static bool pass_on_error(Dial *dial)
{
	dial->link->is_full = has_sqlstate(dial, "53300");
	/* Other errors recur at every login, such as that for a library which cannot be loaded. */
	dial->link->is_rejected = !has_sqlstate(dial, "53") && !has_sqlstate(dial, "57") &&
							  !has_sqlstate(dial, "55P03") && !has_sqlstate(dial, "40");
	/* A moving session may find the connection slots taken by backends that are about to exit. */
	if (!dial->greets_client && !has_sqlstate(dial, "57P") && (MyProcPort == NULL || !dial->link->is_full))
		dial->link->hint = "See the server log of that node.";
	if (!dial->greets_client || has_sqlstate(dial, "57P"))
		return fail_with_error(dial);
	ereport(LOG, (errmsg("the primary refused a relayed session: %s",
						 error_field(dial, PG_DIAG_MESSAGE_PRIMARY))));
	(void) pq_putmessage('E', dial->message.data, dial->message.len);
	(void) pq_flush();
	proc_exit(1);
}

/* ---------------------------------------------------------------- passing the primary's pg_hba.conf */

static bool receive(Dial *dial)
{
	if (++dial->n_messages > LOGIN_MESSAGES_MAX)
		return link_fail(dial->link, "It has sent too many messages during the login.");
	if (!dial->has_unread_message)
		return link_receive(dial->link, &dial->type, &dial->message);
	dial->has_unread_message = false;
	return true;
}

static void append_parameter(StringInfo packet, const char *name, const char *value)
{
	appendStringInfo(packet, "%s%c%s%c", name, 0, value, 0);
}

/* The minor versions of protocol 3 differ only in the cancel key, and the client gets this backend's. */
static bool send_startup_packet(Link *link, const char *database, const List *options)
{
	StringInfoData packet;

	if (database == NULL)
		database = MyProcPort != NULL ? MyProcPort->database_name : paxoskv_database;
	initStringInfo(&packet);
	pq_sendint32(&packet, PG_PROTOCOL(3, 0));
	append_parameter(&packet, RELAY_PARAMETER, RELAY_PROTOCOL);
	append_parameter(&packet, "user", RELAY_ROLE);
	append_parameter(&packet, "database", database);
	if (MyProcPort != NULL && MyProcPort->cmdline_options != NULL)
		append_parameter(&packet, "options", MyProcPort->cmdline_options);
	for (int i = 0; i + 1 < list_length(options); i += 2)
		append_parameter(&packet, list_nth(options, i), list_nth(options, i + 1));
	return link_send(link, 0, packet.data, packet.len + 1);
}

static char *scram_proof(const char *auth_message)
{
	static const char key_name[] = "Client Key";
	uint8 salted[SHA256_DIGEST_LENGTH];
	uint8 key[SHA256_DIGEST_LENGTH];
	uint8 stored[SHA256_DIGEST_LENGTH];
	uint8 proof[SHA256_DIGEST_LENGTH];
	char *encoded = palloc(2 * sizeof(proof));

	if (PKCS5_PBKDF2_HMAC(RELAY_PASSWORD, -1, (const uint8 *) RELAY_SALT, strlen(RELAY_SALT), 1, EVP_sha256(),
						  sizeof(salted), salted) != 1 ||
		!HMAC(EVP_sha256(), salted, sizeof(salted), (const uint8 *) key_name, strlen(key_name), key, NULL) ||
		!SHA256(key, sizeof(key), stored) ||
		!HMAC(EVP_sha256(), stored, sizeof(stored), (const uint8 *) auth_message, strlen(auth_message), proof,
			  NULL))
		elog(FATAL, "could not compute a SCRAM proof");
	for (size_t i = 0; i < sizeof(proof); i++)
		proof[i] ^= key[i];
	(void) EVP_EncodeBlock((uint8 *) encoded, proof, sizeof(proof));
	return encoded;
}

/* The password is public, so SCRAM is a formality: it needs neither a fresh nonce nor the server's signature. */
#define SCRAM_CLIENT_FIRST "n=,r=paxoskv"

static bool begin_scram(Link *link)
{
	static const char response[] = "n,," SCRAM_CLIENT_FIRST;
	StringInfoData message;

	initStringInfo(&message);
	appendStringInfo(&message, "SCRAM-SHA-256%c", 0);
	pq_sendint32(&message, strlen(response));
	appendStringInfoString(&message, response);
	return link_send(link, 'p', message.data, message.len);
}

static bool lacks_role(Link *link)
{
	return link_fail(link, "That node has not set up the relay role yet.");
}

static bool continue_scram(Link *link, const char *server_first)
{
	const char *salt = strchr(server_first, ',');
	char *final;

	if (salt == NULL || strcmp(salt, ",s=" RELAY_SALT_BASE64 ",i=1") != 0)
		return lacks_role(link);
	final = psprintf("c=biws,%.*s", (int) (salt - server_first), server_first);
	final =
		psprintf("%s,p=%s", final, scram_proof(psprintf(SCRAM_CLIENT_FIRST ",%s,%s", server_first, final)));
	return link_send(link, 'p', final, (int) strlen(final));
}

static bool answer_request(Dial *dial)
{
	switch (pq_getmsgint(&dial->message, 4))
	{
		case AUTH_REQ_PASSWORD:
			return link_send(dial->link, 'p', RELAY_PASSWORD, sizeof(RELAY_PASSWORD));
		case AUTH_REQ_SASL:
			return begin_scram(dial->link);
		case AUTH_REQ_SASL_CONT:
			return continue_scram(dial->link, dial->message.data + dial->message.cursor);
		case AUTH_REQ_SASL_FIN:
			return true;
		case AUTH_REQ_MD5: /* Method md5 uses SCRAM for a role that has a SCRAM verifier. */
			return lacks_role(dial->link);
		case AUTH_REQ_OK:
			return link_fail(dial->link, "The server at its address does not run paxoskv.");
		default:
			dial->is_rejected = true;
			return link_fail(dial->link, "That node requires an authentication method that the relay lacks.");
	}
}

/* Succeeds when the primary begins the exchange of proof.c. */
static bool pass_hba(Dial *dial)
{
	if (dial->needs_tls && dial->link->ssl == NULL)
	{
		dial->link->hint = "Set ssl = on on all nodes.";
		return link_fail(dial->link,
						 "The client's connection uses TLS, but the primary does not offer that.");
	}
	if (!send_startup_packet(dial->link, dial->database, dial->options))
		return false;
	while (receive(dial))
	{
		if (dial->type == RELAY_MESSAGE || (dial->type == 'E' && has_sqlstate(dial, "08004")))
			return dial->has_unread_message = true;
		if (dial->type == 'E' && !has_sqlstate(dial, "28") && !has_sqlstate(dial, "F0"))
			return pass_on_error(dial);
		if (dial->type == 'E')
		{
			dial->is_rejected = true;
			return fail_with_error(dial);
		}
		if (dial->type == 'R' && !answer_request(dial))
			return false;
	}
	return false;
}

/* ---------------------------------------------------------------- the claim and the greeting */

/* A failure is left to the next receive, which may still find the primary's reason for closing the connection. */
static bool send_for_proof(void *argument, const char *body, int length)
{
	(void) link_send(((Dial *) argument)->link, RELAY_MESSAGE, body, length);
	return true;
}

static bool receive_for_proof(void *argument, StringInfo body)
{
	Dial *dial = argument;

	while (receive(dial) && dial->type != 'E')
	{
		*body = dial->message;
		if (dial->type == RELAY_MESSAGE)
			return true;
	}
	return false;
}

static bool prove(Dial *dial, const Claim *claim)
{
	Channel channel = {send_for_proof, receive_for_proof, dial, dial->link->ssl, NULL};

	if (proof_send_claim(&channel, dial->view->primary_id, claim))
		return true;
	if (channel.refusal != NULL)
		dial->link->failure = channel.refusal;
	else if (dial->type != 'E')
		return false;
	else if (!has_sqlstate(dial, "08004"))
		return pass_on_error(dial);
	else
		(void) fail_with_error(dial);
	dial->link->is_rejected = true;
	dial->link->hint = "Check paxoskv.sql_address, paxoskv.secret_file and the TLS settings of both nodes.";
	return false;
}

/* Cancel requests arrive at this node, so the client gets this backend's key. */
static void greet_client(const List *messages)
{
	ListCell *cell;

	foreach (cell, messages)
	{
		const StringInfoData *message = lfirst(cell);
		StringInfoData key;

		if (message->data[0] != 'K')
		{
			(void) pq_putmessage(message->data[0], message->data + 1, message->len - 1);
			continue;
		}
		pq_beginmessage(&key, 'K');
		pq_sendint32(&key, MyProcPid);
		compat_send_cancel_key(&key);
		pq_endmessage(&key);
	}
}

/* This process cannot change its database or role, and takes the session over if its node becomes the primary. */
static bool check_identity(Dial *dial)
{
	StringInfoData report = dial->message;

	if (dial->type != RELAY_MESSAGE || pq_getmsgbyte(&report) != REPORT_IDENTITY)
		return true;
	if (pq_getmsgint(&report, 4) == MyDatabaseId && pq_getmsgint(&report, 4) == GetAuthenticatedUserId())
		return true;
	dial->link->hint = "Connect to another node, or retry when this one has caught up.";
	return link_fail(dial->link,
					 "The session's database or role has been dropped or renamed on the primary.");
}

/* The greeting is held back until it is complete, because the client must not see that of a failed attempt. */
static bool receive_greeting(Dial *dial)
{
	List *messages = NIL;

	do
	{
		StringInfo message = makeStringInfo();

		if (!receive(dial))
			return false;
		/* Only the unnamed statement of a restored session can fail without ending the login. */
		if (dial->type == 'E' && strcmp(error_field(dial, PG_DIAG_SEVERITY_NONLOCALIZED), "ERROR") != 0)
			return pass_on_error(dial);
		if (dial->type == RELAY_MESSAGE && MyProcPort == NULL)
			return true;
		if (!check_identity(dial))
			return false;
		if (dial->type == RELAY_MESSAGE && dial->message.data[0] == REPORT_STATUS &&
			dial->message.len > SESSION_STATUS_BYTES)
			dial->link->status = session_status_decode((const uint8 *) dial->message.data + 1);
		if (dial->type == 'K')
			pq_copymsgbytes(&dial->message, dial->link->cancel_key, CANCEL_KEY_BYTES);
		appendStringInfoChar(message, dial->type);
		appendBinaryStringInfo(message, dial->message.data, dial->message.len);
		/* The client gets this node's AuthenticationOk. */
		if (dial->type != 'R' && dial->type != RELAY_MESSAGE)
			messages = lappend(messages, message);
	} while (dial->type != 'Z');
	if (dial->greets_client)
		greet_client(messages);
	return true;
}

/* ---------------------------------------------------------------- connecting */

/* A name server that does not answer must not keep a WAL receiver from its fence, or a worker from a shutdown. */
static bool resolve(Link *link, const struct address_parts *parts, struct address_list *list)
{
	struct resolver *resolver = link->await != NULL ? resolver_create() : NULL;
	struct resolver_answer answer = {.error = EAI_AGAIN};

	if (resolver != NULL && resolver_ask(resolver, parts, 0))
	{
		link->socket = resolver_fd(resolver);
		link->awaited = WL_SOCKET_READABLE;
		while (!resolver_next(resolver, &answer) && link->await(link))
			continue;
		link->socket = PGINVALID_SOCKET;
	}
	else
		answer.error = address_resolve(parts, &answer.list);
	if (resolver != NULL)
		resolver_destroy(resolver);
	*list = answer.list;
	return answer.error == 0 || link_fail(link, "Could not resolve host name \"%s\": %s.", parts->host,
										  gai_strerror(answer.error));
}

static bool connect_to_host(Link *link, const char *address)
{
	uint64 deadline = link->deadline;
	struct address_parts parts;
	struct address_list list;

	if (!address_split(address, &parts))
		return link_fail(link, "That node has not published its paxoskv.sql_address.");
	if (!address_numeric(&parts, &list) && !resolve(link, &parts, &list))
		return false;
	for (uint32 i = 0; i < list.n; i++)
	{
		bool is_connected;

		link->address = list.addresses[i];
		if (i + 1 < list.n)
			link->deadline = Min(deadline, clock_ms() + ADDRESS_TIMEOUT_MS);
		is_connected = link_connect(link);
		link->deadline = deadline;
		if (is_connected)
			return true;
		link_close(link);
	}
	return false;
}

/* Like libpq's sslmode=prefer, this falls back to plaintext if pg_hba.conf admits only that, and the client uses plaintext too. */
static bool get_admitted(Dial *dial)
{
	Link *link = dial->link;
	struct tls_options tls;
	const char *rejection;
	char *hint;

	if (connect_to_host(link, dial->view->address) && link_request_tls(link) && pass_hba(dial))
		return true;
	if (!dial->is_rejected)
		return false;
	rejection = link->failure;
	hint = hba_hint(link);
	paxoskv_settings_tls(&tls);
	if (link->ssl != NULL && tls.mode != TLS_REQUIRE && !dial->needs_tls)
	{
		link_close(link);
		dial->is_rejected = false;
		if (link_connect(link) && pass_hba(dial))
			return true;
		if (!dial->is_rejected)
			return false;
	}
	link->failure = rejection;
	link->hint = hint;
	link->is_rejected = true;
	return false;
}

bool dial_primary(Link *link, const TermView *view, const Claim *claim)
{
	Dial dial = {.link = link,
				 .view = view,
				 .options = MyProcPort != NULL ? MyProcPort->guc_options : NIL,
				 .greets_client = MyProcPort != NULL && !claim->resumes,
				 .needs_tls = MyProcPort != NULL && port_ssl(MyProcPort) != NULL};

	link->socket = PGINVALID_SOCKET;
	if (get_admitted(&dial) && prove(&dial, claim) && receive_greeting(&dial))
		return true;
	link_close(link);
	return false;
}

/* With replication=database, the relay role's line in pg_hba.conf applies to WAL senders too. */
static bool log_in_as_peer(Dial *dial, const struct paxos_config *config, uint32 node_id, const char *address,
						   const char *request, bool is_replication)
{
	const Claim claim = {
		.role = "", .password_hash = "", .authn_id = "", .request = request, .config = config};
	TermView view = {.primary_id = node_id};
	bool is_admitted;

	strlcpy(view.address, address, sizeof(view.address));
	dial->view = &view;
	dial->options = list_make4("application_name", psprintf("paxoskv node %d", paxoskv_node_id),
							   "replication", is_replication ? "database" : "false");
	dial->link->socket = PGINVALID_SOCKET;
	is_admitted = get_admitted(dial) && prove(dial, &claim);
	dial->view = NULL;
	return is_admitted;
}

bool dial_peer(Link *link, const struct paxos_config *config, uint32 node_id, const char *address,
			   const char *database, const char *request, bool is_replication)
{
	Dial dial = {.link = link, .database = database};

	if (log_in_as_peer(&dial, config, node_id, address, request, is_replication))
		return true;
	link_close(link);
	return false;
}

bool dial_probe(Link *link, const struct paxos_config *config, uint32 node_id, const char *address,
				const char *database, List **others)
{
	Dial dial = {.link = link, .database = database};
	bool works = log_in_as_peer(&dial, config, node_id, address, PROBE_REQUEST, database == NULL) &&
				 receive_greeting(&dial);

	link_close(link);
	for (int at = 0; works && others != NULL && at < dial.message.len; at += (int) strlen(llast(*others)) + 1)
		*others = lappend(*others, dial.message.data + at);
	return works;
}

bool dial_resume(Link *link, StringInfo messages)
{
	Dial dial = {.link = link};

	if (link->status.ticket == 0)
	{
		link->failure = "The new primary's version of paxoskv cannot move sessions.";
		link->hint = "Upgrade that node.";
	}
	else if (link_send_bytes(link, messages->data, messages->len) && receive_greeting(&dial))
		return true;
	link_close(link);
	return false;
}
