/*
 * tls_context.h - what the sessions of a node are made of; for the files of TLS alone.
 */
#ifndef PAXOSKV_TRANSPORT_TLS_CONTEXT_H
#define PAXOSKV_TRANSPORT_TLS_CONTEXT_H

#include <limits.h>
#include <openssl/ssl.h>

#include "libs/transport/tls.h"

#define TLS_NAME_MAX 255
#define TLS_DIGEST_BYTES 32

/* Where to find CRLs beside those of the store. */
struct tls_crls
{
	char directory[PATH_MAX]; /* "": nowhere */
	bool optional;            /* a CA without a CRL is accepted */
};

struct tls_context
{
	SSL_CTX *ssl;
	bool verifies; /* there is a CA */
	struct tls_expiry expiry;
	struct tls_crls crls;
	char common_name[TLS_NAME_MAX + 1];
	uint8_t digest[TLS_DIGEST_BYTES]; /* of options and files */
};

/* When the first of these certificates expires, in seconds since 1970.  The chain may be NULL. */
int64_t tls_end_of(const X509 *certificate, const STACK_OF(X509) * chain);

/* The CRLs of that issuer, from the store and from the directory.  The caller frees them; NULL: there are none. */
STACK_OF(X509_CRL) *
	tls_find_crls(const X509_STORE_CTX *store, const X509_NAME *issuer, const struct tls_crls *crls);

#endif /* PAXOSKV_TRANSPORT_TLS_CONTEXT_H */
