/*
 * tls_context.c - a node's certificate, its key, and whose certificates it trusts, from the files that the settings name.
 */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif
#include "libs/transport/tls_context.h"

#include <errno.h>
#include <fcntl.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "libs/transport/secret.h"

#define NOTICE_S_MAX (30 * 24 * 3600)

static int64_t seconds_of(const ASN1_TIME *time)
{
	struct tm tm;

	return time != NULL && ASN1_TIME_to_tm(time, &tm) == 1 ? (int64_t) timegm(&tm) : 0;
}

/* 0 stands for never. */
static int64_t earlier(int64_t a, int64_t b)
{
	return a == 0 || (b != 0 && b < a) ? b : a;
}

int64_t tls_end_of(const X509 *certificate, const STACK_OF(X509) * chain)
{
	int64_t end = seconds_of(X509_get0_notAfter(certificate));

	for (int i = 0; i < sk_X509_num(chain); i++)
		end = earlier(end, seconds_of(X509_get0_notAfter(sk_X509_value(chain, i))));
	return end;
}

/* The share of its lifetime leaves time for automatic renewal, which CloudNativePG does after 83 of 90 days. */
static struct tls_expiry add_expiry(struct tls_expiry expiry, const X509 *certificate)
{
	int64_t end = tls_end_of(certificate, NULL);
	int64_t notice = earlier((end - seconds_of(X509_get0_notBefore(certificate))) / 20, NOTICE_S_MAX);

	return (struct tls_expiry){earlier(expiry.ends_at, end), earlier(expiry.due_at, end - notice)};
}

struct tls_expiry tls_file_expiry(const char *path)
{
	BIO *file = BIO_new_file(path, "r");
	struct tls_expiry expiry = {0};

	for (X509 *next; file != NULL && (next = PEM_read_bio_X509(file, NULL, NULL, NULL)) != NULL;
		 X509_free(next))
		expiry = add_expiry(expiry, next);
	BIO_free(file);
	ERR_clear_error();
	return expiry;
}

int64_t tls_end_if_due(struct tls_expiry expiry)
{
	return (int64_t) time(NULL) >= expiry.due_at ? expiry.ends_at : 0;
}

/* False, with the words that the format makes. */
__attribute__((format(printf, 2, 3))) static bool fail(char error[TLS_ERROR_MAX], const char *format, ...)
{
	va_list arguments;

	va_start(arguments, format);
	vsnprintf(error, TLS_ERROR_MAX, format, arguments);
	va_end(arguments);
	return false;
}

/* False, with what OpenSSL says of that file. */
static bool fail_at(char error[TLS_ERROR_MAX], const char *path)
{
	const char *text = ERR_reason_error_string(ERR_peek_error());

	return fail(error, "File \"%.160s\": %.60s.", path, text != NULL ? text : "OpenSSL cannot use it");
}

/* ---------------------------------------------------------------- whether anything has changed */

static bool digest_bytes(EVP_MD_CTX *digest, int fd)
{
	uint8_t bytes[4096];
	ssize_t got;

	while ((got = read(fd, bytes, sizeof(bytes))) > 0 || (got < 0 && errno == EINTR))
	{
		if (got > 0 && EVP_DigestUpdate(digest, bytes, (size_t) got) != 1)
			return false;
	}
	return got == 0;
}

/* PostgreSQL's rule for the key of its certificate: who may read it, and whose it is. */
static const char *key_trouble(const struct stat *st)
{
	const char *trouble = secret_file_trouble(st);

	if (trouble == NULL && st->st_uid != 0 && st->st_uid != geteuid())
		trouble = "it is not owned by the server's user or root";
	return trouble;
}

static bool digest_file(EVP_MD_CTX *digest, const char *path, bool is_key, char error[TLS_ERROR_MAX])
{
	const char *trouble = NULL;
	struct stat st;
	int fd;

	(void) EVP_DigestUpdate(digest, path, strlen(path) + 1);
	if (path[0] == '\0')
		return true;
	/* Without O_NONBLOCK a named pipe would be waited for. */
	fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
	if (fd < 0 || fstat(fd, &st) != 0)
		trouble = strerror(errno);
	else if (!S_ISREG(st.st_mode))
		trouble = "it is not a regular file";
	else if (is_key)
		trouble = key_trouble(&st);
	if (trouble == NULL && !digest_bytes(digest, fd))
		trouble = strerror(errno);
	if (fd >= 0)
		close(fd);
	return trouble == NULL || fail(error, "File \"%.160s\": %.60s.", path, trouble);
}

static bool digest_all(struct tls_context *context, const struct tls_options *o, char error[TLS_ERROR_MAX])
{
	const char *const texts[] = {o->ciphers,     o->min_protocol, o->max_protocol,
								 o->common_name, o->crl_dir,      o->crl_dir_is_partial ? "partial" : ""};
	EVP_MD_CTX *digest = EVP_MD_CTX_new();
	bool good = digest != NULL && EVP_DigestInit_ex(digest, EVP_sha256(), NULL) == 1;

	if (!good)
		(void) fail(error, "Out of memory.");
	for (size_t i = 0; good && i < sizeof(texts) / sizeof(texts[0]); i++)
		(void) EVP_DigestUpdate(digest, texts[i], strlen(texts[i]) + 1);
	good = good && digest_file(digest, o->cert_file, false, error) &&
		   digest_file(digest, o->key_file, true, error) && digest_file(digest, o->ca_file, false, error) &&
		   digest_file(digest, o->crl_file, false, error);
	if (good)
		(void) EVP_DigestFinal_ex(digest, context->digest, NULL);
	EVP_MD_CTX_free(digest);
	return good;
}

bool tls_context_same(const struct tls_context *a, const struct tls_context *b)
{
	return a == b || (a != NULL && b != NULL && memcmp(a->digest, b->digest, sizeof(a->digest)) == 0);
}

/* ---------------------------------------------------------------- chains and CRLs */

/* NULL: there is no such file, or it has no CRL. */
static X509_CRL *read_crl(const char *directory, const X509_NAME *issuer, int suffix)
{
	char path[PATH_MAX + 32];
	X509_CRL *crl;
	FILE *file;

	snprintf(path, sizeof(path), "%s/%08lx.r%d", directory, X509_NAME_hash_ex(issuer, NULL, NULL, NULL),
			 suffix);
	file = fopen(path, "re");
	if (file == NULL)
		return NULL;
	ERR_set_mark();
	crl = PEM_read_X509_CRL(file, NULL, NULL, NULL);
	ERR_pop_to_mark();
	fclose(file);
	return crl;
}

/* OpenSSL's own lookup in a directory would also trust every CA certificate that it finds there. */
STACK_OF(X509_CRL) *
	tls_find_crls(const X509_STORE_CTX *store, const X509_NAME *issuer, const struct tls_crls *crls)
{
	STACK_OF(X509_CRL) *found = X509_STORE_CTX_get1_crls(store, issuer);
	X509_CRL *crl;

	for (int i = 0; crls->directory[0] != '\0' && (crl = read_crl(crls->directory, issuer, i)) != NULL; i++)
	{
		if (found == NULL)
			found = sk_X509_CRL_new_null();
		if (found == NULL || sk_X509_CRL_push(found, crl) <= 0)
			X509_CRL_free(crl);
	}
	return found;
}

static int ignore_trouble(int good, X509_STORE_CTX *store)
{
	return 1;
}

/* Builds as much of this node's own chain as its files have, valid or not.  NULL: no memory. */
static X509_STORE_CTX *build_own_chain(SSL_CTX *ssl)
{
	X509_STORE_CTX *store = X509_STORE_CTX_new();
	STACK_OF(X509) *intermediates = NULL;

	(void) SSL_CTX_get0_chain_certs(ssl, &intermediates);
	if (store == NULL || X509_STORE_CTX_init(store, SSL_CTX_get_cert_store(ssl),
											 SSL_CTX_get0_certificate(ssl), intermediates) != 1)
	{
		X509_STORE_CTX_free(store);
		return NULL;
	}
	X509_STORE_CTX_set_verify_cb(store, ignore_trouble);
	X509_VERIFY_PARAM_clear_flags(X509_STORE_CTX_get0_param(store),
								  X509_V_FLAG_CRL_CHECK | X509_V_FLAG_CRL_CHECK_ALL);
	(void) X509_verify_cert(store);
	return store;
}

static struct tls_expiry own_expiry(SSL_CTX *ssl)
{
	X509_STORE_CTX *store = build_own_chain(ssl);
	const STACK_OF(X509) *chain = store != NULL ? X509_STORE_CTX_get0_chain(store) : NULL;
	struct tls_expiry expiry = add_expiry((struct tls_expiry){0}, SSL_CTX_get0_certificate(ssl));

	for (int i = 0; i < sk_X509_num(chain); i++)
		expiry = add_expiry(expiry, sk_X509_value(chain, i));
	X509_STORE_CTX_free(store);
	return expiry;
}

/* When the issuer's latest CRL expires; 0: it has none, or one without an end. */
static int64_t crl_end(const X509_STORE_CTX *store, const X509_NAME *issuer, const struct tls_crls *crls)
{
	STACK_OF(X509_CRL) *found = tls_find_crls(store, issuer, crls);
	int64_t latest = 0;

	for (int i = 0; i < sk_X509_CRL_num(found); i++)
	{
		int64_t end = seconds_of(X509_CRL_get0_nextUpdate(sk_X509_CRL_value(found, i)));

		if (end > latest)
			latest = end;
	}
	sk_X509_CRL_pop_free(found, X509_CRL_free);
	return latest;
}

int64_t tls_context_crl_ends_at(const struct tls_context *context)
{
	unsigned long flags =
		X509_VERIFY_PARAM_get_flags(X509_STORE_get0_param(SSL_CTX_get_cert_store(context->ssl)));
	X509_STORE_CTX *store = (flags & X509_V_FLAG_CRL_CHECK) != 0 ? build_own_chain(context->ssl) : NULL;
	const STACK_OF(X509) *chain = store != NULL ? X509_STORE_CTX_get0_chain(store) : NULL;
	int64_t end = 0;

	for (int i = 0; i < sk_X509_num(chain); i++)
		end = earlier(end, crl_end(store, X509_get_issuer_name(sk_X509_value(chain, i)), &context->crls));
	X509_STORE_CTX_free(store);
	return end;
}

/* ---------------------------------------------------------------- loading */

static int ask_passphrase(char *buffer, int size, int writing, void *asked)
{
	int (*passphrase)(char *, int) = *(int (**)(char *, int)) asked;

	return passphrase != NULL ? passphrase(buffer, size) : 0;
}

static bool load_key(SSL_CTX *ssl, const struct tls_options *o, char error[TLS_ERROR_MAX])
{
	int (*passphrase)(char *, int) = o->passphrase;
	bool good;

	if (o->cert_file[0] == '\0' || o->key_file[0] == '\0')
		return fail(error, "No certificate file or no key file is configured.");
	if (SSL_CTX_use_certificate_chain_file(ssl, o->cert_file) != 1)
		return fail_at(error, o->cert_file);
	SSL_CTX_set_default_passwd_cb(ssl, ask_passphrase);
	SSL_CTX_set_default_passwd_cb_userdata(ssl, &passphrase);
	good = SSL_CTX_use_PrivateKey_file(ssl, o->key_file, SSL_FILETYPE_PEM) == 1;
	SSL_CTX_set_default_passwd_cb_userdata(ssl, NULL);
	if (!good && ERR_GET_REASON(ERR_peek_error()) != X509_R_KEY_VALUES_MISMATCH)
		return fail_at(error, o->key_file);
	/* A key of another kind is taken, and then has no certificate. */
	if (!good || SSL_CTX_check_private_key(ssl) != 1)
		return fail(error, "The key in \"%.100s\" does not match the certificate in \"%.100s\".", o->key_file,
					o->cert_file);
	return true;
}

/* OpenSSL would do it with the first handshake, and take a CA for a bad one for good if it had no memory then. */
static void look_at_all(const STACK_OF(X509_OBJECT) * objects)
{
	for (int i = 0; i < sk_X509_OBJECT_num(objects); i++)
	{
		X509 *certificate = X509_OBJECT_get0_X509(sk_X509_OBJECT_value(objects, i));

		if (certificate != NULL) /* a file can have revocation lists, too */
			(void) X509_check_purpose(certificate, -1, 0);
	}
}

/* Whether one of the store's certificates has issued that one, perhaps itself. */
static bool has_issuer(const STACK_OF(X509_OBJECT) * objects, X509 *certificate)
{
	for (int i = 0; i < sk_X509_OBJECT_num(objects); i++)
	{
		X509 *issuer = X509_OBJECT_get0_X509(sk_X509_OBJECT_value(objects, i));

		if (issuer != NULL && X509_check_issued(issuer, certificate) == X509_V_OK)
			return true;
	}
	return false;
}

/*
 * An intermediate CA without its root is trusted by itself: the root of a company would admit far more than the nodes.  The flag
 * is set only then, because it ends every chain at the first trusted certificate, which the root's CRL could no longer revoke.
 * Returns false if that would happen to another intermediate CA in the store.
 */
static bool trust_intermediates(X509_STORE *store)
{
	const STACK_OF(X509_OBJECT) *objects = X509_STORE_get0_objects(store);
	bool has_rootless = false;
	bool has_rooted = false;

	for (int i = 0; i < sk_X509_OBJECT_num(objects); i++)
	{
		X509 *certificate = X509_OBJECT_get0_X509(sk_X509_OBJECT_value(objects, i));

		if (certificate == NULL || X509_check_ca(certificate) == 0 ||
			X509_check_issued(certificate, certificate) == X509_V_OK)
			continue;
		if (has_issuer(objects, certificate))
			has_rooted = true;
		else
			has_rootless = true;
	}
	if (has_rootless)
		X509_STORE_set_flags(store, X509_V_FLAG_PARTIAL_CHAIN);
	return !(has_rootless && has_rooted);
}

static bool load_ca(struct tls_context *context, const struct tls_options *o, char error[TLS_ERROR_MAX])
{
	X509_STORE *store = SSL_CTX_get_cert_store(context->ssl);
	bool keeps_chains;

	if (o->ca_file[0] == '\0')
		return true;
	if (SSL_CTX_load_verify_locations(context->ssl, o->ca_file, NULL) != 1)
		return fail_at(error, o->ca_file);
	look_at_all(X509_STORE_get0_objects(store));
	keeps_chains = trust_intermediates(store);
	if (o->crl_file[0] == '\0' && o->crl_dir[0] == '\0')
		return true;
	if (!keeps_chains)
		return fail(error, "With revocation lists, the CA file must contain the roots of either all of its "
						   "intermediate CAs or none.");
	if (o->crl_file[0] != '\0' && X509_STORE_load_locations(store, o->crl_file, NULL) != 1)
		return fail_at(error, o->crl_file);
	snprintf(context->crls.directory, sizeof(context->crls.directory), "%s", o->crl_dir);
	context->crls.optional = o->crl_file[0] == '\0' && o->crl_dir_is_partial;
	X509_STORE_set_flags(store, X509_V_FLAG_CRL_CHECK | X509_V_FLAG_CRL_CHECK_ALL);
	return true;
}

static bool set_protocols(SSL_CTX *ssl, const struct tls_options *o, char error[TLS_ERROR_MAX])
{
	int least = strcmp(o->min_protocol, "TLSv1.3") == 0 ? TLS1_3_VERSION : TLS1_2_VERSION;
	int most = o->max_protocol[0] == '\0' || strcmp(o->max_protocol, "TLSv1.3") == 0 ? 0 : TLS1_2_VERSION;

	if (most != 0 && least > most)
		return fail(error, "The maximum TLS version is lower than the minimum.");
	if (SSL_CTX_set_min_proto_version(ssl, least) != 1 || SSL_CTX_set_max_proto_version(ssl, most) != 1)
		return fail(error, "OpenSSL does not support the configured TLS versions.");
	if (o->ciphers[0] != '\0' && SSL_CTX_set_cipher_list(ssl, o->ciphers) != 1)
		return fail(error, "OpenSSL supports none of the ciphers \"%.160s\".", o->ciphers);
	return true;
}

struct tls_context *tls_context_new(const struct tls_options *o, char error[TLS_ERROR_MAX])
{
	struct tls_context *context = calloc(1, sizeof(*context));

	ERR_clear_error();
	if (context != NULL)
		context->ssl = SSL_CTX_new(TLS_method());
	if (context == NULL || context->ssl == NULL)
		(void) fail(error, "Out of memory.");
	else if (digest_all(context, o, error) && load_key(context->ssl, o, error) &&
			 load_ca(context, o, error) && set_protocols(context->ssl, o, error))
	{
		/* Each connection shows its certificate; one that is good for a server alone is good enough for a node. */
		SSL_CTX_set_session_cache_mode(context->ssl, SSL_SESS_CACHE_OFF);
		SSL_CTX_set_num_tickets(context->ssl, 0);
		SSL_CTX_set_options(context->ssl, SSL_OP_NO_TICKET | SSL_OP_NO_COMPRESSION | SSL_OP_NO_RENEGOTIATION);
		SSL_CTX_set_purpose(context->ssl, X509_PURPOSE_ANY);
		context->verifies = o->ca_file[0] != '\0';
		context->expiry = own_expiry(context->ssl);
		snprintf(context->common_name, sizeof(context->common_name), "%s", o->common_name);
		return context;
	}
	tls_context_free(context);
	return NULL;
}

void tls_context_free(struct tls_context *context)
{
	if (context == NULL)
		return;
	SSL_CTX_free(context->ssl);
	free(context);
}

bool tls_context_verifies(const struct tls_context *context)
{
	return context->verifies;
}

struct tls_expiry tls_context_expiry(const struct tls_context *context)
{
	return context->expiry;
}
