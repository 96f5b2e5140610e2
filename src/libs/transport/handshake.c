/*
 * handshake.c - making and checking hellos, proofs and refusals.
 *
 * A proof is HMAC-SHA256(secret, label of the direction, both hellos with their lengths, binding).  The label keeps a
 * side's own proof from being sent back to it, the challenges in the hellos keep an old one from being used
 * again, and the binding (of TLS) keeps it from being passed on by somebody in between.
 */
#include "libs/transport/handshake.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <string.h>

#include "libs/transport/arena.h"
#include "base/bytes.h"
#include "libs/transport/paxoskv.pb-c.h"
#include "libs/transport/secret.h"
#include "libs/transport/wire_formation.h"

/* Unpacking a payload of HANDSHAKE_PAYLOAD_MAX never takes more in good faith. */
#define ARENA_BYTES (8u << 10)
#define LABEL_BYTES 24

static const struct
{
	const char *local;  /* the other side ... */
	const char *remote; /* to the refused side */
} refusal_texts[REFUSE_MAX] = {
	[REFUSE_NOT] = {"was refused for an unknown reason", "refused"},
	[REFUSE_MALFORMED] = {"sent an invalid handshake", "the handshake is malformed"},
	[REFUSE_VERSION] = {"supports none of this node's protocol versions", "no protocol version in common"},
	[REFUSE_CLUSTER_NAME] = {"has a different paxoskv.cluster_name", "the cluster names differ"},
	[REFUSE_CLUSTER_ID] = {"belongs to a different cluster with the same name", "the cluster IDs differ"},
	[REFUSE_SECRET_MISSING] = {"has no secret, but this node has one (paxoskv.secret_file)",
							   "a secret is required (paxoskv.secret_file)"},
	[REFUSE_SECRET_UNEXPECTED] = {"has a secret, but this node has none (paxoskv.secret_file)",
								  "the refusing node has no secret (paxoskv.secret_file)"},
	[REFUSE_SECRET_WRONG] = {"has a different secret (paxoskv.secret_file)",
							 "the secrets differ (paxoskv.secret_file)"},
	[REFUSE_OTHER_NODE] = {"is not the node expected at this address",
						   "another node was expected at this address"},
	[REFUSE_OWN_ID] = {"has the same paxoskv.node_id as this node", "the node IDs are the same"},
	[REFUSE_UNKNOWN_NODE] = {"has a node ID that is not among this node's peers",
							 "the node ID is not among the peers"},
	[REFUSE_OLDER_RUN] = {"has an older copy of its log directory than was seen before",
						  "a newer copy of this node's log directory was seen before"},
	[REFUSE_OTHER_STORE] = {"has a different log directory than the connected member with that node ID",
							"a member with this node ID and a different log directory is connected"},
	[REFUSE_DUPLICATE] = {"is already connected", "already connected"},
	[REFUSE_NO_STREAM] = {"cannot transfer a snapshot now", "no snapshot can be sent now"},
	[REFUSE_BUSY] = {"must wait while a snapshot is being sent to another node",
					 "a snapshot is being sent to another node"},
	[REFUSE_ITSELF] = {"is this node itself, whose address is listed under another ID in paxoskv.peers",
					   "this is the node's own address, listed under another ID in paxoskv.peers"},
	[REFUSE_FULL] = {"exceeds the limit on connections from non-members",
					 "too many non-members are connected"},
	[REFUSE_CLEAR_TEXT] = {"uses plaintext, but this node requires TLS (paxoskv.tls)",
						   "TLS is required (paxoskv.tls)"},
	[REFUSE_CERTIFICATE_MISSING] = {"did not present a certificate", "a certificate is required"},
	[REFUSE_CERTIFICATE_EXPIRED] = {"has an expired certificate", "this node's certificate has expired"},
	[REFUSE_CERTIFICATE_EARLY] = {"has a certificate that is not yet valid",
								  "this node's certificate is not yet valid"},
	[REFUSE_CERTIFICATE_REVOKED] = {"has a revoked certificate", "this node's certificate is revoked"},
	[REFUSE_CERTIFICATE_CRL] = {"has a certificate whose CA has no valid CRL in paxoskv.tls_crl_file",
								"the refusing node has no valid CRL for this CA in paxoskv.tls_crl_file"},
	[REFUSE_CERTIFICATE_CA] =
		{"has a certificate that is not signed by a CA in paxoskv.tls_ca_file",
		 "this node's certificate is not signed by a CA in the refusing node's paxoskv.tls_ca_file"},
	[REFUSE_CERTIFICATE_NAME] = {"has a certificate that does not match its host name",
								 "this node's certificate does not match its host name"},
	[REFUSE_CERTIFICATE_BAD] = {"has a certificate that OpenSSL does not accept",
								"OpenSSL on the refusing node does not accept this node's certificate"},
	[REFUSE_OLD_RELEASE] = {"runs paxoskv older than 0.7.0; upgrade all nodes to 0.7.0 first",
							"this node runs paxoskv older than 0.7.0; upgrade all nodes to 0.7.0 first"},
	[REFUSE_CLUSTER_VERSION] = {"runs paxoskv older than the cluster version; upgrade that node",
								"this node runs paxoskv older than the cluster version; upgrade this node"},
};

const char *handshake_refusal_text(enum handshake_refusal refusal)
{
	return refusal_texts[refusal < REFUSE_MAX ? refusal : REFUSE_NOT].local;
}

const char *handshake_reject_text(enum handshake_refusal refusal)
{
	return refusal_texts[refusal < REFUSE_MAX ? refusal : REFUSE_NOT].remote;
}

void handshake_begin(struct handshake *h, const struct handshake_self *self, uint32_t node_id,
					 enum handshake_purpose purpose, const uint8_t challenge[HANDSHAKE_CHALLENGE_BYTES])
{
	Paxoskv__Hello hello = PAXOSKV__HELLO__INIT;

	memset(h, 0, sizeof(*h));
	h->dialer = node_id != 0;
	h->expected_node_id = node_id;
	h->purpose = purpose;
	hello.version_min = HANDSHAKE_VERSION_MIN;
	hello.version_max = HANDSHAKE_VERSION_MAX;
	hello.cluster_name = (char *) self->cluster_name;
	hello.cluster_id = wire_put_id(&self->cluster_id);
	hello.node_id = self->node_id;
	hello.to_node_id = node_id == HANDSHAKE_ANYONE ? 0 : node_id;
	hello.store_id = wire_put_id(&self->store_id);
	hello.run = self->run;
	hello.nonce = self->nonce;
	hello.has_secret = self->secret != NULL;
	hello.challenge.len = HANDSHAKE_CHALLENGE_BYTES;
	hello.challenge.data = (uint8_t *) challenge;
	hello.purpose = purpose;
	hello.election_timeout_ms = self->election_timeout_ms;
	hello.epoch = self->epoch;
	hello.features = self->features;
	hello.joins = self->joins;
	hello.address = (char *) self->address;
	/* At most 480 bytes: every field has a bound. */
	h->mine[0] = HANDSHAKE_HELLO;
	h->mine_length = (uint16_t) (1 + paxoskv__hello__pack(&hello, h->mine + 1));
}

static bool unpack_hello(struct handshake_hello *to, const uint8_t *bytes, uint32_t length)
{
	_Alignas(16) uint8_t memory[ARENA_BYTES];
	struct arena arena;
	Paxoskv__Hello *from;

	arena_init(&arena, memory, sizeof(memory));
	from = paxoskv__hello__unpack(&arena.allocator, length, bytes);
	if (from == NULL || from->challenge.len != HANDSHAKE_CHALLENGE_BYTES ||
		strlen(from->cluster_name) > HANDSHAKE_NAME_MAX || strlen(from->address) > PAXOS_ADDRESS_MAX ||
		from->node_id == 0 || from->version_min == 0 || from->version_max < from->version_min)
		return false;
	to->version_min = from->version_min;
	to->version_max = from->version_max;
	strcpy(to->cluster_name, from->cluster_name);
	to->node_id = from->node_id;
	to->to_node_id = from->to_node_id;
	to->run = from->run;
	to->nonce = from->nonce;
	to->has_secret = from->has_secret;
	to->purpose = from->purpose;
	to->election_timeout_ms = from->election_timeout_ms;
	to->epoch = from->epoch;
	to->features = from->features;
	to->joins = from->joins;
	strcpy(to->address, from->address);
	return wire_get_id(&to->cluster_id, &from->cluster_id) && wire_get_id(&to->store_id, &from->store_id) &&
		   !paxos_id_is_none(&to->store_id);
}

static enum handshake_refusal check_hello(const struct handshake *h, const struct handshake_self *self)
{
	const struct handshake_hello *hello = &h->hello;
	uint32_t version = version_in_features(hello->features);

	if (hello->version_min > HANDSHAKE_VERSION_MAX || hello->version_max < HANDSHAKE_VERSION_MIN)
		return REFUSE_VERSION;
	if (version < self->cluster_version)
		return version < VERSION_OLDEST ? REFUSE_OLD_RELEASE : REFUSE_CLUSTER_VERSION;
	if (strcmp(hello->cluster_name, self->cluster_name) != 0)
		return REFUSE_CLUSTER_NAME;
	if (self->secret != NULL && !hello->has_secret)
		return REFUSE_SECRET_MISSING;
	if (self->secret == NULL && hello->has_secret)
		return REFUSE_SECRET_UNEXPECTED;
	if (hello->node_id == self->node_id)
		return hello->nonce == self->nonce && paxos_id_equal(&hello->store_id, &self->store_id)
				   ? REFUSE_ITSELF
				   : REFUSE_OWN_ID;
	if (h->dialer ? h->expected_node_id != HANDSHAKE_ANYONE && hello->node_id != h->expected_node_id
				  : hello->to_node_id != 0 && hello->to_node_id != self->node_id)
		return REFUSE_OTHER_NODE;
	if (!h->dialer && hello->purpose > PURPOSE_STREAM)
		return REFUSE_NO_STREAM;
	/* Before formation a side knows no cluster id. */
	if (!paxos_id_is_none(&self->cluster_id) && !paxos_id_is_none(&hello->cluster_id) &&
		!paxos_id_equal(&self->cluster_id, &hello->cluster_id))
		return REFUSE_CLUSTER_ID;
	return REFUSE_NOT;
}

enum handshake_refusal handshake_take_hello(struct handshake *h, const struct handshake_self *self,
											const uint8_t *payload, uint32_t length)
{
	if (length < 2 || length > HANDSHAKE_PAYLOAD_MAX || payload[0] != HANDSHAKE_HELLO ||
		h->theirs_length != 0)
		return REFUSE_MALFORMED;
	memcpy(h->theirs, payload, length);
	h->theirs_length = (uint16_t) length;
	if (!unpack_hello(&h->hello, payload + 1, length - 1))
		return REFUSE_MALFORMED;
	return check_hello(h, self);
}

_Static_assert(1 + SECRETS_MAX * HANDSHAKE_PROOF_BYTES <= HANDSHAKE_PAYLOAD_MAX, "a proof of each secret");

/* Returns the number of this side's keys.  Without a secret it has one, which is empty. */
static uint32_t list_keys(const struct handshake_self *self, struct secret keys[SECRETS_MAX])
{
	if (self->secret != NULL)
		return secret_list(self->secret, self->secret_length, keys);
	keys[0] = (struct secret){(const uint8_t *) "", 0};
	return 1;
}

/* What a side proves: "dialer" says which, whichever side this one is.  Returns its length. */
static uint32_t
proven_text(const struct handshake *h, bool dialer,
			uint8_t text[LABEL_BYTES + 2 * (4 + HANDSHAKE_PAYLOAD_MAX) + HANDSHAKE_BINDING_BYTES])
{
	static const char dialer_label[LABEL_BYTES] = "paxoskv proof: dialer";
	static const char dialed_label[LABEL_BYTES] = "paxoskv proof: dialed";
	uint32_t length = LABEL_BYTES;

	memcpy(text, dialer ? dialer_label : dialed_label, LABEL_BYTES);
	for (int i = 0; i < 2; i++)
	{
		/* The dialer's hello comes first. */
		bool mine = (i == 0) == h->dialer;
		uint32_t hello_length = mine ? h->mine_length : h->theirs_length;

		put_u32(text + length, hello_length);
		memcpy(text + length + 4, mine ? h->mine : h->theirs, hello_length);
		length += 4 + hello_length;
	}
	memcpy(text + length, h->binding, h->binding_length);
	return length + h->binding_length;
}

static bool compute_proof(const struct handshake *h, const struct secret *key, bool dialer,
						  uint8_t proof[HANDSHAKE_PROOF_BYTES])
{
	uint8_t text[LABEL_BYTES + 2 * (4 + HANDSHAKE_PAYLOAD_MAX) + HANDSHAKE_BINDING_BYTES];
	uint32_t length = proven_text(h, dialer, text);
	unsigned int proof_length = 0;

	return HMAC(EVP_sha256(), key->bytes, (int) key->length, text, length, proof, &proof_length) != NULL &&
		   proof_length == HANDSHAKE_PROOF_BYTES;
}

uint32_t handshake_make_proof(const struct handshake *h, const struct handshake_self *self,
							  uint8_t payload[HANDSHAKE_PAYLOAD_MAX])
{
	struct secret keys[SECRETS_MAX];
	uint32_t n = list_keys(self, keys);
	uint32_t first = h->dialer ? 0 : h->proven;
	uint32_t end = h->dialer ? n : first + 1;
	uint32_t length = 1;

	payload[0] = HANDSHAKE_PROOF;
	for (uint32_t i = first; i < end; i++, length += HANDSHAKE_PROOF_BYTES)
	{
		if (!compute_proof(h, &keys[i], h->dialer, payload + length))
			return 0;
	}
	return length;
}

enum handshake_refusal handshake_take_proof(struct handshake *h, const struct handshake_self *self,
											const uint8_t *payload, uint32_t length)
{
	struct secret keys[SECRETS_MAX];
	uint32_t n = list_keys(self, keys);
	uint8_t proof[HANDSHAKE_PROOF_BYTES];

	if (length < 1 + HANDSHAKE_PROOF_BYTES || length > HANDSHAKE_PAYLOAD_MAX ||
		(length - 1) % HANDSHAKE_PROOF_BYTES != 0 || payload[0] != HANDSHAKE_PROOF || h->theirs_length == 0)
		return REFUSE_MALFORMED;
	for (h->proven = 0; h->proven < n; h->proven++)
	{
		if (!compute_proof(h, &keys[h->proven], !h->dialer, proof))
			break;
		for (uint32_t at = 1; at < length; at += HANDSHAKE_PROOF_BYTES)
		{
			if (CRYPTO_memcmp(proof, payload + at, sizeof(proof)) == 0)
				return REFUSE_NOT;
		}
	}
	return REFUSE_SECRET_WRONG;
}

uint32_t handshake_make_reject(enum handshake_refusal refusal, uint8_t payload[HANDSHAKE_PAYLOAD_MAX])
{
	Paxoskv__Reject reject = PAXOSKV__REJECT__INIT;

	reject.code = (uint32_t) refusal;
	reject.text = (char *) handshake_reject_text(refusal);
	payload[0] = HANDSHAKE_REJECT;
	return 1 + (uint32_t) paxoskv__reject__pack(&reject, payload + 1);
}

bool handshake_take_reject(const uint8_t *payload, uint32_t length, uint32_t *code,
						   char text[HANDSHAKE_TEXT_MAX + 1])
{
	_Alignas(16) uint8_t memory[ARENA_BYTES];
	struct arena arena;
	Paxoskv__Reject *from;
	size_t n;

	if (length < 1 || length > HANDSHAKE_PAYLOAD_MAX || payload[0] != HANDSHAKE_REJECT)
		return false;
	arena_init(&arena, memory, sizeof(memory));
	from = paxoskv__reject__unpack(&arena.allocator, length - 1, payload + 1);
	if (from == NULL)
		return false;
	*code = from->code;
	/* It goes to log and status: nothing but printable ASCII. */
	for (n = 0; from->text[n] != '\0' && n < HANDSHAKE_TEXT_MAX; n++)
		text[n] = from->text[n] >= ' ' && from->text[n] <= '~' ? from->text[n] : '?';
	text[n] = '\0';
	return true;
}
