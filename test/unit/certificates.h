/*
 * certificates.h - certificates made on the fly, for tests of TLS.
 */
#ifndef CERTIFICATES_H
#define CERTIFICATES_H

#include "libs/transport/tls.h"

struct certificate
{
	const char *issuer;      /* a name made before; NULL: it signs itself, and may sign others */
	const char *common_name; /* its own name, where it isn't set */
	const char *alternative; /* "IP:127.0.0.1,DNS:db1"; NULL: none */
	int begins_days;         /* from now */
	int ends_days;
	const char *passphrase; /* of the key; NULL: it is not encrypted */
};

/* Writes NAME.crt and NAME.key (mode 0600) into the directory; aborts where that fails. */
void make_certificate(const char *directory, const char *name, struct certificate what);

/* Enters a new directory (a template for mkdtemp()) with one certificate, and returns the options for nodes that require it. */
struct tls_options enter_with_certificate(char *directory);

/* Writes NAME.crl, by which that CA revokes another one's certificate, or nothing (NULL). */
void make_crl(const char *directory, const char *ca, const char *name, const char *revoked);

#endif /* CERTIFICATES_H */
