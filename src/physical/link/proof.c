/*
 * proof.c - how a secondary and the primary authenticate each other on a SQL connection (M23).
 *
 * The primary's pg_hba.conf may admit anybody as the relay role, and its SQL port may have a certificate that nodes do not
 * trust.  So the two run an exchange of their own, before the primary sends AuthenticationOk, and demand the same credentials
 * as on the port between nodes:
 *
 *	 1. Each side sends a hello with a nonce, the primary first.
 *	 2. If either verifies certificates, they run a TLS handshake with their node certificates, carried in messages.  It
 *		encrypts nothing; it proves who they are, and yields a value that only they know.
 *	 3. The secondary signs the transcript with each of its secrets, and the primary with the one that they share.
 *	 4. The secondary sends its signed claim.
 *
 * The transcript holds both hellos, the cluster's ID, the value of step 2, and the channel binding of the connection's own TLS
 * session.  A signature is therefore useless on any other connection, including the second leg of a man in the middle.
 */
#include "postgres.h"

#include <openssl/hmac.h>
#include <openssl/sha.h>

#include "libpq/pqformat.h"

#include "pg_compat.h"
#include "store/client/members.h"
#include "physical/link/proof.h"
#include "store/shared/settings.h"
#include "libs/transport/secret.h"

#define NONCE_BYTES 32
#define SIGNATURE_BYTES SHA256_DIGEST_LENGTH

/* Flags of a hello. */
#define HELLO_HAS_CERTIFICATE 1
#define HELLO_VERIFIES 2
/* Flags of a claim.  Release 0.7.0 also uses 1 and 4. */
#define CLAIM_RESUMES 2
#define CLAIM_HAS_REQUEST 8

/* The first byte of what is signed, so that one step's signature is not valid in another. */
typedef enum Step
{
	STEP_SECONDARY = 's',
	STEP_PRIMARY = 'p',
	STEP_CLAIM = 'c'
} Step;

typedef struct Exchange
{
	Channel *channel;
	bool is_primary;
	uint32 peer_id;
	int flags;
	int peer_flags;
	StringInfoData transcript;
	struct tls_options tls;
	MembersView members;
	uint32 n_secrets;
	struct secret secrets[SECRETS_MAX];
	uint8 secret_file[TRANSPORT_SECRET_MAX + 1];
} Exchange;

static bool refuse(Exchange *exchange, const char *reason)
{
	exchange->channel->refusal = reason;
	return false;
}

static bool refuse_peer(Exchange *exchange, enum handshake_refusal refusal)
{
	return refuse(exchange, psprintf("Node %u %s.", exchange->peer_id, handshake_refusal_text(refusal)));
}

static bool send_message(Exchange *exchange, const void *body, int length)
{
	return exchange->channel->send(exchange->channel->argument, body, length);
}

static bool receive_message(Exchange *exchange, StringInfo body)
{
	return exchange->channel->receive(exchange->channel->argument, body);
}

/* ---------------------------------------------------------------- this node's credentials */

static bool read_secrets(Exchange *exchange)
{
	const char *problem;
	uint32 length;

	if (paxoskv_secret_file[0] == '\0')
	{
		exchange->secrets[0] = (struct secret){exchange->secret_file, 0};
		exchange->n_secrets = 1;
		return true;
	}
	if ((problem = secret_read(paxoskv_secret_file, exchange->secret_file, &length)) != NULL)
		return refuse(exchange,
					  psprintf("Node %d cannot use paxoskv.secret_file: %s.", paxoskv_node_id, problem));
	exchange->n_secrets = secret_list(exchange->secret_file, length, exchange->secrets);
	return true;
}

static bool bind_to_channel(Exchange *exchange)
{
	static const char label[] = "EXPORTER-paxoskv-relay";
	SSL *ssl = exchange->channel->ssl;
	uint8 binding[HANDSHAKE_BINDING_BYTES] = {0};

	if (ssl == NULL && exchange->tls.mode == TLS_REQUIRE)
		return refuse(exchange,
					  psprintf("The connection is not encrypted, but paxoskv.tls is \"require\" on node "
							   "%d. The primary must have ssl = on.",
							   paxoskv_node_id));
	/* Without the extended master secret, two TLS 1.2 sessions can be given the same binding (RFC 7627). */
	if (ssl != NULL &&
		((SSL_version(ssl) < TLS1_3_VERSION && SSL_get_extms_support(ssl) != 1) ||
		 SSL_export_keying_material(ssl, binding, sizeof(binding), label, strlen(label), NULL, 0, 0) != 1))
		return refuse(exchange, "The TLS session does not support channel binding.");
	appendBinaryStringInfo(&exchange->transcript, (char *) binding, sizeof(binding));
	return true;
}

static bool begin_exchange(Exchange *exchange, const struct paxos_config *config)
{
	paxoskv_settings_tls(&exchange->tls);
	exchange->tls.passphrase = paxoskv_settings_run_passphrase_command;
	if (exchange->tls.mode != TLS_OFF)
		exchange->flags = HELLO_HAS_CERTIFICATE | (exchange->tls.ca_file[0] != '\0' ? HELLO_VERIFIES : 0);
	if (config != NULL)
		exchange->members.config = *config;
	else
		client_copy_members(&exchange->members);
	initStringInfo(&exchange->transcript);
	appendStringInfoString(&exchange->transcript, RELAY_PARAMETER RELAY_PROTOCOL);
	appendBinaryStringInfo(&exchange->transcript, (char *) &exchange->members.config.cluster_id,
						   sizeof(struct paxos_id));
	return read_secrets(exchange) && bind_to_channel(exchange);
}

/* ---------------------------------------------------------------- hellos */

static bool send_hello(Exchange *exchange)
{
	char nonce[NONCE_BYTES];
	StringInfoData hello;

	if (!pg_strong_random(nonce, sizeof(nonce)))
		elog(FATAL, "could not generate a random nonce");
	initStringInfo(&hello);
	pq_sendint32(&hello, paxoskv_node_id);
	pq_sendbyte(&hello, exchange->flags);
	pq_sendbytes(&hello, nonce, sizeof(nonce));
	appendBinaryStringInfo(&exchange->transcript, hello.data, hello.len);
	return send_message(exchange, hello.data, hello.len);
}

static bool receive_hello(Exchange *exchange)
{
	uint32 expected = exchange->peer_id;
	StringInfoData hello;

	if (!receive_message(exchange, &hello))
		return false;
	exchange->peer_id = pq_getmsgint(&hello, 4);
	exchange->peer_flags = pq_getmsgbyte(&hello);
	(void) pq_getmsgbytes(&hello, NONCE_BYTES);
	pq_getmsgend(&hello);
	appendBinaryStringInfo(&exchange->transcript, hello.data, hello.len);
	if (!exchange->is_primary && exchange->peer_id != expected)
		return refuse_peer(exchange, REFUSE_OTHER_NODE);
	return config_keeps(&exchange->members.config, exchange->peer_id) ||
		   refuse_peer(exchange, REFUSE_UNKNOWN_NODE);
}

/* ---------------------------------------------------------------- certificates */

static bool run_handshake(Exchange *exchange, struct tls *tls)
{
	for (;;)
	{
		const char *reason = NULL;
		enum tls_step step = tls_shake(tls, &reason);
		size_t length;
		const uint8 *output = tls_output(tls, &length);
		uint8 *input;
		StringInfoData message;

		if (step == TLS_FAILED)
			return refuse(exchange, psprintf("The TLS handshake failed: %s.", reason));
		if (length > 0 && !send_message(exchange, output, (int) length))
			return false;
		tls_sent(tls, length);
		if (step == TLS_READY)
			return true;
		if (!receive_message(exchange, &message))
			return false;
		input = tls_input(tls, &length);
		if (message.len == 0 || (size_t) message.len > length)
			return refuse_peer(exchange, REFUSE_MALFORMED);
		memcpy(input, message.data, message.len);
		tls_put(tls, message.len);
		pfree(message.data);
	}
}

/* The certificate must name the node's host, as the cluster's configuration or paxoskv.peers has it. */
static bool check_certificate(Exchange *exchange, struct tls *tls, const struct tls_context *context)
{
	const struct paxos_config *config = &exchange->members.config;
	struct formation_peer peers[PAXOS_MAX_MEMBERS];
	struct address_parts hosts[2];
	int n_peers = paxoskv_settings_peers(peers);
	uint32 n_hosts =
		address_split(config->members[config_find(config, exchange->peer_id)].address, &hosts[0]);
	uint8 binding[HANDSHAKE_BINDING_BYTES];
	enum handshake_refusal refusal;

	for (int i = 0; i < n_peers; i++)
		if (peers[i].node_id == exchange->peer_id)
			n_hosts += address_split(peers[i].address, &hosts[n_hosts]);
	refusal = n_hosts > 0 ? tls_check_peer(tls, context, hosts, n_hosts) : REFUSE_UNKNOWN_NODE;
	if (refusal != REFUSE_NOT)
		return refuse_peer(exchange, refusal);
	if (!tls_binding(tls, binding))
		return refuse(exchange, "The TLS session does not support channel binding.");
	appendBinaryStringInfo(&exchange->transcript, (char *) binding, sizeof(binding));
	return true;
}

static bool exchange_certificates(Exchange *exchange)
{
	char error[TLS_ERROR_MAX];
	struct tls_context *context = tls_context_new(&exchange->tls, error);
	struct tls *tls;
	bool is_good;

	if (context == NULL)
		return refuse(exchange, psprintf("Node %d cannot use its certificate. %s", paxoskv_node_id, error));
	if ((tls = tls_new(context, !exchange->is_primary)) == NULL)
		ereport(FATAL, (errcode(ERRCODE_OUT_OF_MEMORY), errmsg("out of memory")));
	is_good = run_handshake(exchange, tls) && check_certificate(exchange, tls, context);
	tls_free(tls);
	tls_context_free(context);
	return is_good;
}

/* Without a secret or a certificate, a node could not be told from any other client of the SQL port. */
static bool check_credentials(Exchange *exchange)
{
	bool have_certificates = (exchange->flags & exchange->peer_flags & HELLO_HAS_CERTIFICATE) != 0;

	if (!have_certificates && exchange->tls.mode == TLS_REQUIRE)
		return refuse_peer(exchange, REFUSE_CERTIFICATE_MISSING);
	if (paxoskv_secret_file[0] == '\0' && !(have_certificates && (exchange->flags & HELLO_VERIFIES) != 0))
		return refuse(exchange,
					  "Relaying requires paxoskv.secret_file, or paxoskv.tls with a CA, on all nodes.");
	if (have_certificates && ((exchange->flags | exchange->peer_flags) & HELLO_VERIFIES) != 0)
		return exchange_certificates(exchange);
	return true;
}

/* ---------------------------------------------------------------- signatures */

static void sign(const Exchange *exchange, struct secret secret, Step step, const StringInfoData *payload,
				 uint8 signature[SIGNATURE_BYTES])
{
	StringInfoData text;

	initStringInfo(&text);
	pq_sendbyte(&text, step);
	pq_sendint32(&text, exchange->transcript.len);
	pq_sendbytes(&text, exchange->transcript.data, exchange->transcript.len);
	pq_sendbytes(&text, payload->data, payload->len);
	if (HMAC(EVP_sha256(), secret.bytes, (int) secret.length, (uint8 *) text.data, text.len, signature,
			 NULL) == NULL)
		elog(FATAL, "could not compute an HMAC");
	pfree(text.data);
}

static bool send_signed(Exchange *exchange, Step step, const StringInfoData *payload)
{
	StringInfoData message;

	initStringInfo(&message);
	pq_sendint32(&message, payload->len);
	pq_sendbytes(&message, payload->data, payload->len);
	for (uint32 i = 0; i < exchange->n_secrets; i++)
	{
		uint8 signature[SIGNATURE_BYTES];

		sign(exchange, exchange->secrets[i], step, payload, signature);
		pq_sendbytes(&message, (char *) signature, sizeof(signature));
	}
	return send_message(exchange, message.data, message.len);
}

/* Afterwards only the secret that both sides have is used. */
static bool receive_signed(Exchange *exchange, Step step, StringInfo payload)
{
	StringInfoData message;
	int length;

	if (!receive_message(exchange, &message))
		return false;
	length = (int) pq_getmsgint(&message, 4);
	initStringInfo(payload);
	appendBinaryStringInfo(payload, pq_getmsgbytes(&message, length), length);
	for (int n = 0; n < SECRETS_MAX && message.cursor < message.len; n++)
	{
		const char *received = pq_getmsgbytes(&message, SIGNATURE_BYTES);

		for (uint32 i = 0; i < exchange->n_secrets; i++)
		{
			uint8 expected[SIGNATURE_BYTES];

			sign(exchange, exchange->secrets[i], step, payload, expected);
			if (CRYPTO_memcmp(expected, received, SIGNATURE_BYTES) != 0)
				continue;
			exchange->secrets[0] = exchange->secrets[i];
			exchange->n_secrets = 1;
			return true;
		}
	}
	return refuse(exchange,
				  psprintf("Node %u has a different secret or cluster ID, or a proxy has intercepted "
						   "the TLS session.",
						   exchange->peer_id));
}

/* ---------------------------------------------------------------- the two sides */

static void end_exchange(Exchange *exchange)
{
	explicit_bzero(exchange, sizeof(*exchange));
	pfree(exchange);
}

bool proof_send_claim(Channel *channel, uint32 primary_id, const Claim *claim)
{
	Exchange *exchange = palloc0(sizeof(Exchange));
	StringInfoData empty;
	StringInfoData payload;
	bool is_good;

	exchange->channel = channel;
	exchange->peer_id = primary_id;
	initStringInfo(&empty);
	initStringInfo(&payload);
	pq_sendint64(&payload, claim->term);
	pq_sendbyte(&payload, claim->is_bootstrap_superuser);
	pq_sendbyte(&payload, claim->auth_method);
	appendStringInfo(&payload, "%s%c%s%c%s%c", claim->role, 0, claim->password_hash, 0, claim->authn_id, 0);
	pq_sendbyte(&payload,
				(claim->resumes ? CLAIM_RESUMES : 0) | (claim->request != NULL ? CLAIM_HAS_REQUEST : 0));
	pq_sendint32(&payload, claim->request != NULL ? 0 : compat_my_procno());
	pq_sendint32(&payload, MyProcPid);
	if (claim->request != NULL)
		pq_sendbytes(&payload, claim->request, (int) strlen(claim->request) + 1);
	is_good = begin_exchange(exchange, claim->config) && receive_hello(exchange) && send_hello(exchange) &&
			  check_credentials(exchange) && send_signed(exchange, STEP_SECONDARY, &empty) &&
			  receive_signed(exchange, STEP_PRIMARY, &empty) && send_signed(exchange, STEP_CLAIM, &payload);
	end_exchange(exchange);
	return is_good;
}

bool proof_receive_claim(Channel *channel, Claim *claim)
{
	Exchange *exchange = palloc0(sizeof(Exchange));
	StringInfoData empty;
	StringInfoData payload;
	bool is_good;
	int flags;

	exchange->channel = channel;
	exchange->is_primary = true;
	initStringInfo(&empty);
	is_good = begin_exchange(exchange, NULL) && send_hello(exchange) && receive_hello(exchange) &&
			  check_credentials(exchange) && receive_signed(exchange, STEP_SECONDARY, &payload) &&
			  send_signed(exchange, STEP_PRIMARY, &empty) && receive_signed(exchange, STEP_CLAIM, &payload);
	claim->node_id = exchange->peer_id;
	end_exchange(exchange);
	if (!is_good)
		return false;
	claim->term = (uint64) pq_getmsgint64(&payload);
	claim->is_bootstrap_superuser = pq_getmsgbyte(&payload) != 0;
	claim->auth_method = pq_getmsgbyte(&payload);
	claim->role = pq_getmsgrawstring(&payload);
	claim->password_hash = pq_getmsgrawstring(&payload);
	claim->authn_id = pq_getmsgrawstring(&payload);
	flags = pq_getmsgbyte(&payload);
	claim->resumes = (flags & CLAIM_RESUMES) != 0;
	claim->procno = pq_getmsgint(&payload, 4);
	claim->pid = pq_getmsgint(&payload, 4);
	claim->request = (flags & CLAIM_HAS_REQUEST) != 0 ? pq_getmsgrawstring(&payload) : NULL;
	return true;
}
