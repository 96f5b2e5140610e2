/*
 * tls.h - TLS between nodes, as a thing that turns bytes into bytes: no sockets, no clock, never waits.
 *
 * A context is what the settings' files hold; a session is one connection's.  What comes from the socket is put into the
 * session, what it has to say is taken out and sent.  A certificate that is not as it should be doesn't end TLS's own
 * handshake: it is looked at when the node behind it has said who it is (tls_check_peer()), so that both sides can say
 * in plain words whom they refuse, and why.  Nothing is told such a node that a stranger may not know.
 */
#ifndef PAXOSKV_TRANSPORT_TLS_H
#define PAXOSKV_TRANSPORT_TLS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/uio.h>

#include "libs/transport/address.h"
#include "libs/transport/handshake.h"

#define TLS_ERROR_MAX 256
#define TLS_PROTOCOL_MAX 16

enum tls_mode
{
	TLS_OFF,
	TLS_PREFER, /* clear text with who speaks no TLS */
	TLS_REQUIRE
};

/* As the settings have them; the strings are the caller's, "" is none. */
struct tls_options
{
	enum tls_mode mode; /* TLS_OFF: nothing else counts */
	const char *cert_file;
	const char *key_file;
	const char *ca_file; /* none: certificates are not looked at, the secret alone proves who speaks */
	const char *crl_file;
	const char *crl_dir;      /* prepared by "openssl rehash"; read at each handshake */
	bool crl_dir_is_partial;  /* it was set up for other CAs, and need not have a CRL for ours */
	const char *ciphers;      /* of TLS 1.2 */
	const char *min_protocol; /* "TLSv1.2" or "TLSv1.3"; what is older counts as TLSv1.2 */
	const char *max_protocol;
	const char *common_name; /* a pattern with "*" that stands in place of the peer's host */
	/* Asked when the key is encrypted.  Returns the passphrase's length; 0: there is none. */
	int (*passphrase)(char *buffer, int size);
};

struct tls_context;
struct tls;

/* NULL: *error says which file can't be used, and why.  Not for TLS_OFF. */
struct tls_context *tls_context_new(const struct tls_options *options, char error[TLS_ERROR_MAX]);

/* Sessions that were made of it go on.  NULL is allowed. */
void tls_context_free(struct tls_context *context);

/* Whether both were made of the same options and the same bytes.  NULL is allowed. */
bool tls_context_same(const struct tls_context *a, const struct tls_context *b);

/* Whether a certificate by itself proves that a node belongs here. */
bool tls_context_verifies(const struct tls_context *context);

/* Of some certificates, in seconds since 1970.  Both are 0 if there is none. */
struct tls_expiry
{
	int64_t ends_at; /* when the first one expires */
	int64_t due_at;  /* when the first one has only a twentieth of its lifetime left, and at most 30 days */
};

/* Of this node's certificate and its CAs. */
struct tls_expiry tls_context_expiry(const struct tls_context *context);

/* Of the certificates in a PEM file, if it can be read. */
struct tls_expiry tls_file_expiry(const char *path);

/* Returns ends_at once a renewal is due, and 0 before. */
int64_t tls_end_if_due(struct tls_expiry expiry);

/* When the first CRL of those CAs expires; 0: none does.  Reads the CRL directory. */
int64_t tls_context_crl_ends_at(const struct tls_context *context);

/* NULL: no memory. */
struct tls *tls_new(const struct tls_context *context, bool dialer);
void tls_free(struct tls *s);

/* Whether that can be the first byte of a TLS connection, from either side. */
bool tls_is_first_byte(uint8_t byte);

/* Where bytes from the socket go, and how many find room; then how many were put there. */
uint8_t *tls_input(struct tls *s, size_t *room);
void tls_put(struct tls *s, size_t length);

/* What is to be sent; *length 0: nothing.  Then how much of it was. */
const uint8_t *tls_output(const struct tls *s, size_t *length);
void tls_sent(struct tls *s, size_t length);

enum tls_step
{
	TLS_WAITS, /* for bytes of the other side */
	TLS_READY,
	TLS_FAILED /* *why, in words that follow "TLS failed: " */
};

/* TLS's own handshake, as far as it goes with what was put in. */
enum tls_step tls_shake(struct tls *s, const char **why);

/* Decrypted bytes.  0: there are none until more is put in.  -1: what came is broken. */
ssize_t tls_read(struct tls *s, uint8_t *to, size_t room);

/* Encrypts pieces, from the first on.  Returns how many bytes it took, some at least; 0: no memory. */
size_t tls_write(struct tls *s, const struct iovec *pieces, uint32_t n_pieces);

/* What only the two ends of this session know.  False: OpenSSL failed. */
bool tls_binding(struct tls *s, uint8_t binding[HANDSHAKE_BINDING_BYTES]);

/*
 * Whether the other side's certificate is good, and names one of these hosts (none: whatever it names); else what is wrong
 * with it.
 */
enum handshake_refusal tls_check_peer(const struct tls *s, const struct tls_context *context,
									  const struct address_parts *hosts, uint32_t n_hosts);

/* For status.  *ends_at: when the other side's certificate or one of its CAs expires; 0: it has none. */
void tls_describe(const struct tls *s, char protocol[TLS_PROTOCOL_MAX], int64_t *ends_at);

#endif /* PAXOSKV_TRANSPORT_TLS_H */
