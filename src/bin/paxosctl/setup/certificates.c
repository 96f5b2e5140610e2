/*
 * certificates.c - issues a node's certificate from the cluster's own CA, or checks the one that the user provides.
 */
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "setup.h"

#define NODE_DAYS 3653
#define CA_DAYS (2 * NODE_DAYS)

/* Both are in PEM format. */
struct identity
{
	const char *certificate;
	const char *key;
};

/* ---------------------------------------------------------------- checking */

static STACK_OF(X509) * parse_certificates(const char *text)
{
	BIO *input = require_memory(BIO_new_mem_buf(text, -1));
	STACK_OF(X509) *certificates = require_memory(sk_X509_new_null());

	for (X509 *one; (one = PEM_read_bio_X509(input, NULL, NULL, NULL)) != NULL;)
		(void) sk_X509_push(certificates, one);
	BIO_free(input);
	ERR_clear_error();
	return certificates;
}

/* The empty passphrase keeps OpenSSL from prompting for one. */
static EVP_PKEY *parse_key(const char *text)
{
	BIO *input = require_memory(BIO_new_mem_buf(text, -1));
	EVP_PKEY *key = PEM_read_bio_PrivateKey(input, NULL, NULL, "");

	BIO_free(input);
	return key;
}

static const char *find_chain_flaw(STACK_OF(X509) * chain, const char *ca, const char *host)
{
	X509_STORE_CTX *context = require_memory(X509_STORE_CTX_new());
	STACK_OF(X509) *trusted = parse_certificates(ca);
	const char *flaw = "out of memory";

	if (X509_STORE_CTX_init(context, NULL, sk_X509_value(chain, 0), chain) == 1)
	{
		X509_VERIFY_PARAM *parameters = X509_STORE_CTX_get0_param(context);

		X509_STORE_CTX_set0_trusted_stack(context, trusted);
		(void) X509_VERIFY_PARAM_set_flags(parameters, X509_V_FLAG_PARTIAL_CHAIN);
		X509_VERIFY_PARAM_set_hostflags(parameters, X509_CHECK_FLAG_NEVER_CHECK_SUBJECT);
		if (X509_VERIFY_PARAM_set1_ip_asc(parameters, host) != 1)
			(void) X509_VERIFY_PARAM_set1_host(parameters, host, 0);
		flaw = X509_verify_cert(context) == 1
				   ? NULL
				   : X509_verify_cert_error_string(X509_STORE_CTX_get_error(context));
	}
	X509_STORE_CTX_free(context);
	sk_X509_pop_free(trusted, X509_free);
	return flaw;
}

/* Returns why other nodes would not accept the identity, or NULL. */
static const char *find_flaw(struct identity identity, const char *ca, const char *host)
{
	STACK_OF(X509) *chain = parse_certificates(identity.certificate);
	EVP_PKEY *key = parse_key(identity.key);
	const char *flaw;

	if (sk_X509_num(chain) == 0)
		flaw = "it is not a certificate in PEM format";
	else if (key == NULL)
		flaw = "its key is encrypted, or not in PEM format";
	else if (X509_check_private_key(sk_X509_value(chain, 0), key) != 1)
		flaw = "it does not match the key";
	else
		flaw = find_chain_flaw(chain, ca, host);
	EVP_PKEY_free(key);
	sk_X509_pop_free(chain, X509_free);
	ERR_clear_error();
	return flaw;
}

/* ---------------------------------------------------------------- issuing */

static void require(bool succeeded)
{
	if (!succeeded)
		setup_fail("could not create a certificate: %s", ERR_error_string(ERR_get_error(), NULL));
}

static void add_extension(X509 *certificate, X509 *issuer, int kind, const char *value)
{
	X509_EXTENSION *extension;
	X509V3_CTX context = {0};

	X509V3_set_ctx(&context, issuer, certificate, NULL, NULL, 0);
	extension = X509V3_EXT_conf_nid(NULL, &context, kind, value);
	require(extension != NULL && X509_add_ext(certificate, extension, -1) == 1);
	X509_EXTENSION_free(extension);
}

/* It is valid from yesterday, in case another machine's clock is behind. */
static X509 *new_certificate(EVP_PKEY *key, const char *name, int days)
{
	X509 *certificate = require_memory(X509_new());

	require(X509_set_version(certificate, X509_VERSION_3) == 1 && X509_set_pubkey(certificate, key) == 1);
	require(ASN1_INTEGER_set_uint64(X509_get_serialNumber(certificate), strtoull(random_hex(8), NULL, 16)) ==
			1);
	require(X509_time_adj_ex(X509_getm_notBefore(certificate), -1, 0, NULL) != NULL);
	require(X509_time_adj_ex(X509_getm_notAfter(certificate), days, 0, NULL) != NULL);
	require(X509_NAME_add_entry_by_txt(X509_get_subject_name(certificate), "CN", MBSTRING_ASC,
									   (const unsigned char *) name, (int) strnlen(name, ub_common_name), -1,
									   0) == 1);
	add_extension(certificate, certificate, NID_subject_key_identifier, "hash");
	return certificate;
}

static const char *take_text(BIO *output)
{
	char *bytes;
	long length = BIO_get_mem_data(output, &bytes);
	const char *text = keep_text(copy_bytes(bytes, (size_t) length));

	(void) BIO_reset(output);
	return text;
}

/* Frees the certificate and its key. */
static struct identity sign(X509 *certificate, EVP_PKEY *key, X509 *issuer, EVP_PKEY *issuer_key)
{
	BIO *output = require_memory(BIO_new(BIO_s_mem()));
	struct identity identity;

	require(X509_set_issuer_name(certificate, X509_get_subject_name(issuer)) == 1);
	require(X509_sign(certificate, issuer_key, EVP_sha256()) > 0 &&
			PEM_write_bio_X509(output, certificate) == 1);
	identity.certificate = take_text(output);
	require(PEM_write_bio_PrivateKey(output, key, NULL, NULL, 0, NULL, NULL) == 1);
	identity.key = take_text(output);
	BIO_free(output);
	X509_free(certificate);
	EVP_PKEY_free(key);
	return identity;
}

static struct identity create_ca(void)
{
	EVP_PKEY *key = require_memory(EVP_EC_gen("P-256"));
	X509 *certificate = new_certificate(key, keep_format("paxoskv CA %s", random_hex(4)), CA_DAYS);

	add_extension(certificate, certificate, NID_basic_constraints, "critical,CA:TRUE,pathlen:0");
	add_extension(certificate, certificate, NID_key_usage, "critical,keyCertSign,cRLSign");
	return sign(certificate, key, certificate, key);
}

static struct identity issue(struct identity ca, const char *host)
{
	bool is_ip = strchr(host, ':') != NULL || host[strspn(host, "0123456789.")] == '\0';
	STACK_OF(X509) *trusted = parse_certificates(ca.certificate);
	EVP_PKEY *issuer_key = ca.key != NULL ? parse_key(ca.key) : NULL;
	EVP_PKEY *key = require_memory(EVP_EC_gen("P-256"));
	X509 *certificate = new_certificate(key, host, NODE_DAYS);
	struct identity identity;
	X509 *issuer = NULL;

	for (int i = 0; issuer_key != NULL && i < sk_X509_num(trusted); i++)
		if (X509_check_private_key(sk_X509_value(trusted, i), issuer_key) == 1)
			issuer = sk_X509_value(trusted, i);
	if (issuer == NULL)
		setup_fail("cannot issue a certificate, because paxosctl does not have the key of the cluster's "
				   "CA\nHINT:  Provide one for \"%s\" with --tls-cert, --tls-key and --tls-ca.",
				   host);
	add_extension(certificate, issuer, NID_authority_key_identifier, "keyid");
	add_extension(certificate, issuer, NID_ext_key_usage, "serverAuth,clientAuth");
	add_extension(certificate, issuer, NID_subject_alt_name,
				  keep_format("%s:%s", is_ip ? "IP" : "DNS", host));
	identity = sign(certificate, key, issuer, issuer_key);
	EVP_PKEY_free(issuer_key);
	sk_X509_pop_free(trusted, X509_free);
	return identity;
}

const char *certificate_end(const char *path)
{
	STACK_OF(X509) *chain = parse_certificates(read_required_file(path));
	struct tm end = {0};

	(void) ASN1_TIME_to_tm(X509_get0_notAfter(sk_X509_value(chain, 0)), &end);
	sk_X509_pop_free(chain, X509_free);
	return keep_format("%d-%02d-%02d", end.tm_year + 1900, end.tm_mon + 1, end.tm_mday);
}

/* ---------------------------------------------------------------- planning */

/* A link is not resolved, because tools that renew certificates point it to the new file. */
static const char *users_file(struct setup *setup, enum option_id option, const char *setting)
{
	const char *path = setup->arguments->option[option];

	if (path != NULL)
		return path[0] == '/' ? path : keep_format("%s/%s", keep_text(require_memory(getcwd(NULL, 0))), path);
	path = local_configured(setup, setting);
	return path[0] == '\0' || strstr(path, CREDENTIALS_DIRECTORY "/") != NULL ? NULL
																			  : local_path(setup, path);
}

static void check_users_files(struct setup *setup, struct tls_files files, const struct node_spec *node)
{
	struct identity identity;
	struct stat status;
	const char *flaw;

	if (files.certificate == NULL || files.key == NULL || files.ca == NULL)
		setup_fail("--tls-cert, --tls-key and --tls-ca must be given together");
	identity = (struct identity){read_required_file(files.certificate), read_required_file(files.key)};
	flaw = find_flaw(identity, read_required_file(files.ca), node->address.host);
	if (flaw == NULL && (node->members != NULL || setup->is_renewing))
		flaw = find_flaw(identity, node->ca_certificate, node->address.host);
	if (flaw != NULL)
		setup_fail("cannot use certificate \"%s\": %s\nHINT:  It must be from the cluster's CA, and have "
				   "\"%s\" as a subject alternative name.",
				   files.certificate, flaw, node->address.host);
	if (stat(files.key, &status) != 0 || (status.st_uid != 0 && status.st_uid != geteuid()) ||
		(status.st_mode & (status.st_uid == 0 ? 037 : 077)) != 0)
		setup_fail("key file \"%s\" has the wrong owner or permissions\nHINT:  It must belong to the "
				   "server's user with mode 0600, or to root with mode 0640.",
				   files.key);
}

struct tls_files certificates_plan(struct setup *setup, const struct node_spec *node)
{
	struct tls_files files = {users_file(setup, OPTION_TLS_CERT, "paxoskv.tls_cert_file"),
							  users_file(setup, OPTION_TLS_KEY, "paxoskv.tls_key_file"),
							  users_file(setup, OPTION_TLS_CA, "paxoskv.tls_ca_file")};
	struct identity ca = {node->ca_certificate, node->ca_key};
	struct identity own;
	const char *flaw;

	if (files.certificate != NULL || files.key != NULL || files.ca != NULL)
	{
		check_users_files(setup, files, node);
		return files;
	}
	files = (struct tls_files){local_credential(setup, "server.crt"), local_credential(setup, "server.key"),
							   local_credential(setup, "ca.crt")};
	own = (struct identity){read_optional_file(files.certificate), read_optional_file(files.key)};
	if (ca.certificate == NULL)
		ca = create_ca();
	if (setup->is_renewing || own.certificate == NULL || own.key == NULL ||
		find_flaw(own, ca.certificate, node->address.host) != NULL)
		own = issue(ca, node->address.host);
	if ((flaw = find_flaw(own, ca.certificate, node->address.host)) != NULL)
		setup_fail("could not issue a valid certificate: %s\nHINT:  To replace the CA, see \"Renewing "
				   "certificates\" in the manual.",
				   flaw);
	/* The key comes first, so that an interruption cannot leave a CA without it. */
	if (ca.key != NULL)
		(void) plan_credential(setup, "ca.key", ca.key, 0600);
	(void) plan_credential(setup, "ca.crt", ca.certificate, 0644);
	(void) plan_credential(setup, "server.key", own.key, 0600);
	(void) plan_credential(setup, "server.crt", own.certificate, 0644);
	return files;
}
