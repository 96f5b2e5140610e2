/*
 * tls.c - sessions of OpenSSL between two buffers.
 */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif
#include "libs/transport/tls.h"

#include <fnmatch.h>
#include <openssl/bio.h>
#include <openssl/err.h>
#include <openssl/x509v3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libs/transport/tls_context.h"

/* What is read from a socket at once, and about what is encrypted at once. */
#define INPUT_BYTES (64u << 10)
#define OUTPUT_BYTES (64u << 10)
#define OUTPUT_FIRST_BYTES (4u << 10)
#define RECORD_BYTES (16u << 10)
/* AES-GCM wants another key after some million records; a connection between nodes may last for years. */
#define RECORDS_PER_KEY (1u << 20)

struct tls
{
	SSL *ssl;
	int trouble;          /* what was first found wrong with the other side's certificate (X509_V_...) */
	struct tls_crls crls; /* a copy, because a session can outlive its context */
	uint32_t records;
	size_t in_start;
	size_t in_end;
	uint8_t *out;
	size_t out_start;
	size_t out_end;
	size_t out_capacity;
	uint8_t in[INPUT_BYTES];
};

/* ---------------------------------------------------------------- the session's two buffers, as OpenSSL sees them */

static int buffer_read(BIO *bio, char *to, int size)
{
	struct tls *s = BIO_get_data(bio);
	size_t length = s->in_end - s->in_start;

	BIO_clear_retry_flags(bio);
	if (length == 0)
	{
		BIO_set_retry_read(bio);
		return -1;
	}
	if (length > (size_t) size)
		length = (size_t) size;
	memcpy(to, s->in + s->in_start, length);
	s->in_start += length;
	return (int) length;
}

static int buffer_write(BIO *bio, const char *from, int size)
{
	struct tls *s = BIO_get_data(bio);
	size_t needed = s->out_end + (size_t) size;

	BIO_clear_retry_flags(bio);
	if (needed > s->out_capacity)
	{
		size_t capacity = s->out_capacity == 0 ? OUTPUT_FIRST_BYTES : s->out_capacity;
		uint8_t *out;

		while (capacity < needed)
			capacity *= 2;
		out = realloc(s->out, capacity);
		if (out == NULL)
			return -1;
		s->out = out;
		s->out_capacity = capacity;
	}
	memcpy(s->out + s->out_end, from, (size_t) size);
	s->out_end = needed;
	return size;
}

static long buffer_control(BIO *bio, int command, long number, void *pointer)
{
	return command == BIO_CTRL_FLUSH;
}

static BIO *buffer_bio(struct tls *s)
{
	static BIO_METHOD *method; /* for as long as the process lives */
	BIO *bio;

	if (method == NULL)
	{
		method = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "paxoskv");
		if (method == NULL)
			return NULL;
		BIO_meth_set_read(method, buffer_read);
		BIO_meth_set_write(method, buffer_write);
		BIO_meth_set_ctrl(method, buffer_control);
	}
	bio = BIO_new(method);
	if (bio == NULL)
		return NULL;
	BIO_set_data(bio, s);
	BIO_set_init(bio, 1);
	return bio;
}

uint8_t *tls_input(struct tls *s, size_t *room)
{
	if (s->in_start == s->in_end)
		s->in_start = s->in_end = 0;
	*room = INPUT_BYTES - s->in_end;
	return s->in + s->in_end;
}

void tls_put(struct tls *s, size_t length)
{
	s->in_end += length;
}

const uint8_t *tls_output(const struct tls *s, size_t *length)
{
	*length = s->out_end - s->out_start;
	return s->out + s->out_start;
}

void tls_sent(struct tls *s, size_t length)
{
	s->out_start += length;
	if (s->out_start == s->out_end)
		s->out_start = s->out_end = 0;
}

/* ---------------------------------------------------------------- sessions */

/* NULL while OpenSSL builds this node's own chain. */
static struct tls *session_of(const X509_STORE_CTX *store)
{
	SSL *ssl = X509_STORE_CTX_get_ex_data(store, SSL_get_ex_data_X509_STORE_CTX_idx());

	return ssl != NULL ? SSL_get_app_data(ssl) : NULL;
}

static STACK_OF(X509_CRL) * find_crls(const X509_STORE_CTX *store, const X509_NAME *issuer)
{
	const struct tls *s = session_of(store);

	return s != NULL ? tls_find_crls(store, issuer, &s->crls) : NULL;
}

/* A trusted intermediate CA at the top of the chain has no issuer here whose CRL could be verified. */
static bool is_excused(const struct tls *s, X509_STORE_CTX *store)
{
	int error = X509_STORE_CTX_get_error(store);
	int depth = X509_STORE_CTX_get_error_depth(store);
	bool is_trusted_intermediate = depth > 0 && depth == sk_X509_num(X509_STORE_CTX_get0_chain(store)) - 1 &&
								   depth >= X509_STORE_CTX_get_num_untrusted(store) &&
								   X509_self_signed(X509_STORE_CTX_get_current_cert(store), 0) == 0;

	if (error == X509_V_ERR_UNABLE_TO_GET_CRL)
		return s->crls.optional || is_trusted_intermediate;
	return is_trusted_intermediate &&
		   (error == X509_V_ERR_UNABLE_TO_GET_CRL_ISSUER || error == X509_V_ERR_CRL_SIGNATURE_FAILURE);
}

/* Notes what is wrong, and lets TLS go on: tls_check_peer() decides. */
static int note_trouble(int good, X509_STORE_CTX *store)
{
	struct tls *s = session_of(store);

	if (!good && is_excused(s, store))
		X509_STORE_CTX_set_error(store, X509_V_OK);
	else if (!good && s->trouble == X509_V_OK)
		s->trouble = X509_STORE_CTX_get_error(store);
	return 1;
}

struct tls *tls_new(const struct tls_context *context, bool dialer)
{
	struct tls *s = calloc(1, sizeof(*s));
	BIO *bio;

	if (s == NULL)
		return NULL;
	ERR_clear_error();
	s->ssl = SSL_new(context->ssl);
	bio = s->ssl != NULL ? buffer_bio(s) : NULL;
	if (bio == NULL || SSL_set_app_data(s->ssl, s) != 1)
	{
		BIO_free(bio);
		tls_free(s);
		return NULL;
	}
	SSL_set_bio(s->ssl, bio, bio);
	s->crls = context->crls;
	X509_STORE_set_lookup_crls(SSL_CTX_get_cert_store(context->ssl), find_crls);
	SSL_set_verify(s->ssl, SSL_VERIFY_PEER, note_trouble);
	if (dialer)
		SSL_set_connect_state(s->ssl);
	else
		SSL_set_accept_state(s->ssl);
	return s;
}

void tls_free(struct tls *s)
{
	if (s == NULL)
		return;
	SSL_free(s->ssl);
	free(s->out);
	free(s);
}

bool tls_is_first_byte(uint8_t byte)
{
	return byte == SSL3_RT_HANDSHAKE || byte == SSL3_RT_ALERT;
}

/* In words that are the same in all versions of OpenSSL, where the settings can mend it. */
static const char *reason(void)
{
	unsigned long error = ERR_peek_error();
	const char *text = ERR_reason_error_string(error);

	if (ERR_GET_LIB(error) == ERR_LIB_SSL)
		switch (ERR_GET_REASON(error))
		{
			case SSL_R_UNSUPPORTED_PROTOCOL:
			case SSL_R_TLSV1_ALERT_PROTOCOL_VERSION:
				return "no TLS version in common (paxoskv.tls_min_protocol_version)";
			case SSL_R_NO_SHARED_CIPHER:
			case SSL_R_SSLV3_ALERT_HANDSHAKE_FAILURE:
				return "no cipher in common (paxoskv.tls_ciphers)";
		}
	return text != NULL ? text : "unknown reason";
}

enum tls_step tls_shake(struct tls *s, const char **why)
{
	int result;

	ERR_clear_error();
	result = SSL_do_handshake(s->ssl);
	if (result != 1)
	{
		if (SSL_get_error(s->ssl, result) == SSL_ERROR_WANT_READ)
			return TLS_WAITS;
		*why = reason();
		return TLS_FAILED;
	}
	/* Without it somebody in between could give two sessions of TLS 1.2 the same binding (RFC 7627). */
	if (SSL_version(s->ssl) < TLS1_3_VERSION && SSL_get_extms_support(s->ssl) != 1)
	{
		*why = "the extended master secret is missing";
		return TLS_FAILED;
	}
	return TLS_READY;
}

ssize_t tls_read(struct tls *s, uint8_t *to, size_t room)
{
	int got;

	ERR_clear_error();
	got = SSL_read(s->ssl, to, room > INT32_MAX ? INT32_MAX : (int) room);
	if (got > 0)
		return got;
	switch (SSL_get_error(s->ssl, got))
	{
		case SSL_ERROR_WANT_READ:
		case SSL_ERROR_ZERO_RETURN: /* the end of the socket's bytes follows */
			return 0;
		default:
			return -1;
	}
}

static bool write_record(struct tls *s, const uint8_t *record, size_t length)
{
	ERR_clear_error();
	if (++s->records % RECORDS_PER_KEY == 0 && SSL_version(s->ssl) == TLS1_3_VERSION)
		(void) SSL_key_update(s->ssl, SSL_KEY_UPDATE_NOT_REQUESTED);
	return SSL_write(s->ssl, record, (int) length) == (int) length;
}

size_t tls_write(struct tls *s, const struct iovec *pieces, uint32_t n_pieces)
{
	uint8_t record[RECORD_BYTES];
	size_t length = 0;
	size_t taken = 0;

	for (uint32_t i = 0; i < n_pieces && taken < OUTPUT_BYTES; i++)
	{
		const uint8_t *from = pieces[i].iov_base;
		size_t left = pieces[i].iov_len;

		while (left > 0 && taken < OUTPUT_BYTES)
		{
			size_t take = left < RECORD_BYTES - length ? left : RECORD_BYTES - length;

			memcpy(record + length, from, take);
			from += take;
			left -= take;
			length += take;
			taken += take;
			if (length == RECORD_BYTES && !write_record(s, record, length))
				return 0;
			length %= RECORD_BYTES;
		}
	}
	return length == 0 || write_record(s, record, length) ? taken : 0;
}

bool tls_binding(struct tls *s, uint8_t binding[HANDSHAKE_BINDING_BYTES])
{
	static const char label[] = "EXPORTER-paxoskv";

	return SSL_export_keying_material(s->ssl, binding, HANDSHAKE_BINDING_BYTES, label, sizeof(label) - 1,
									  NULL, 0, 0) == 1;
}

/* ---------------------------------------------------------------- the other side's certificate */

static enum handshake_refusal refusal_of(int trouble)
{
	switch (trouble)
	{
		case X509_V_OK:
			return REFUSE_NOT;
		case X509_V_ERR_CERT_HAS_EXPIRED:
			return REFUSE_CERTIFICATE_EXPIRED;
		case X509_V_ERR_CERT_NOT_YET_VALID:
			return REFUSE_CERTIFICATE_EARLY;
		case X509_V_ERR_CERT_REVOKED:
			return REFUSE_CERTIFICATE_REVOKED;
		case X509_V_ERR_UNABLE_TO_GET_CRL:
		case X509_V_ERR_CRL_HAS_EXPIRED:
		case X509_V_ERR_CRL_NOT_YET_VALID:
			return REFUSE_CERTIFICATE_CRL;
		case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT:
		case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY:
		case X509_V_ERR_UNABLE_TO_VERIFY_LEAF_SIGNATURE:
		case X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT:
		case X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN:
		case X509_V_ERR_CERT_SIGNATURE_FAILURE:
			return REFUSE_CERTIFICATE_CA;
		default:
			return REFUSE_CERTIFICATE_BAD;
	}
}

static bool common_name_fits(X509 *certificate, const char *pattern)
{
	X509_NAME *subject = X509_get_subject_name(certificate);
	int at = X509_NAME_get_index_by_NID(subject, NID_commonName, -1);
	unsigned char *name = NULL;
	bool fits = false;

	if (at >= 0)
	{
		int length = ASN1_STRING_to_UTF8(&name, X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, at)));

		/* A zero inside of it would hide what follows. */
		fits = length > 0 && strlen((char *) name) == (size_t) length &&
			   fnmatch(pattern, (char *) name, FNM_NOESCAPE) == 0;
	}
	OPENSSL_free(name);
	return fits;
}

static bool names_host(X509 *certificate, const struct address_parts *parts)
{
	struct address_list list;

	if (address_numeric(parts, &list))
		return X509_check_ip_asc(certificate, parts->host, 0) == 1;
	return X509_check_host(certificate, parts->host, 0, 0, NULL) == 1;
}

static bool is_named(X509 *certificate, const struct tls_context *context, const struct address_parts *hosts,
					 uint32_t n_hosts)
{
	if (context->common_name[0] != '\0')
		return common_name_fits(certificate, context->common_name);
	for (uint32_t i = 0; i < n_hosts; i++)
	{
		if (names_host(certificate, &hosts[i]))
			return true;
	}
	return n_hosts == 0;
}

enum handshake_refusal tls_check_peer(const struct tls *s, const struct tls_context *context,
									  const struct address_parts *hosts, uint32_t n_hosts)
{
	X509 *certificate;
	enum handshake_refusal refusal =
		refusal_of(s->trouble != X509_V_OK ? s->trouble : (int) SSL_get_verify_result(s->ssl));

	if (!context->verifies)
		return REFUSE_NOT;
	certificate = SSL_get_peer_certificate(s->ssl);
	if (certificate == NULL)
		return REFUSE_CERTIFICATE_MISSING;
	if (refusal == REFUSE_NOT && !is_named(certificate, context, hosts, n_hosts))
		refusal = REFUSE_CERTIFICATE_NAME;
	X509_free(certificate);
	return refusal;
}

void tls_describe(const struct tls *s, char protocol[TLS_PROTOCOL_MAX], int64_t *ends_at)
{
	X509 *certificate = SSL_get_peer_certificate(s->ssl);

	snprintf(protocol, TLS_PROTOCOL_MAX, "%s", SSL_get_version(s->ssl));
	*ends_at = certificate != NULL ? tls_end_of(certificate, SSL_get0_verified_chain(s->ssl)) : 0;
	X509_free(certificate);
}
