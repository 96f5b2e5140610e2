/*
 * test_transport_tls.c - nodes that speak TLS over loopback: with whom, with whom not, and how that changes while they run.
 */
#include "libs/transport/transport.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "certificates.h"
#include "transport_hosts.h"
#include "unit.h"

static char directory[] = "/tmp/test_transport_tls.XXXXXX";

static bool says(int i, const char *words)
{
	return lines_with(&hosts[i], words) > 0;
}

/* ---------------------------------------------------------------- nodes */

/* A node's settings; files without directory and suffix. */
struct settings
{
	enum tls_mode mode;
	const char *certificate;
	const char *ca;
	const char *crl;
	const char *secret;
	const char *min_protocol;
	const char *max_protocol;
	const char *common_name;
	int (*passphrase)(char *buffer, int size);
};

static const char *path(char to[256], const char *name, const char *suffix)
{
	if (name == NULL)
		return "";
	snprintf(to, 256, "%s/%s.%s", directory, name, suffix);
	return to;
}

static const char *text(const char *value)
{
	return value != NULL ? value : "";
}

/* The options that these settings make; the paths live until the next call. */
static struct tls_options tls_of(struct settings s)
{
	static char paths[4][256];

	return (struct tls_options){.mode = s.mode,
								.cert_file = path(paths[0], s.certificate, "crt"),
								.key_file = path(paths[1], s.certificate, "key"),
								.ca_file = path(paths[2], s.ca, "crt"),
								.crl_file = path(paths[3], s.crl, "crl"),
								.crl_dir = "",
								.ciphers = "",
								.min_protocol = text(s.min_protocol),
								.max_protocol = text(s.max_protocol),
								.common_name = text(s.common_name),
								.passphrase = s.passphrase};
}

static struct transport_options options(uint32_t node_id, struct settings s)
{
	struct transport_options o = options_of(node_id, 2);

	o.tls = tls_of(s);
	o.secret = (const uint8_t *) s.secret;
	o.secret_length = s.secret != NULL ? (uint32_t) strlen(s.secret) : 0;
	return o;
}

static bool change(int i, struct settings s, char error[TRANSPORT_ERROR_MAX])
{
	struct tls_options o = tls_of(s);

	return transport_set_credentials(hosts[i].t, (const uint8_t *) s.secret,
									 s.secret != NULL ? (uint32_t) strlen(s.secret) : 0, &o, error);
}

static void start_both(struct settings a, struct settings b)
{
	struct paxos_config config;

	fresh_ports();
	config = config_of(2);
	for (uint32_t i = 0; i < 2; i++)
	{
		struct transport_options o = options(i + 1, i == 0 ? a : b);

		start((int) i, &o);
		transport_set_members(hosts[i].t, &config);
	}
}

static struct transport_security security(int i, uint32_t node_id)
{
	struct transport_security s;

	(void) transport_connection_security(hosts[i].t, node_id, &s);
	return s;
}

/* Both are connected, and both say that it is so protected; "" is clear text. */
static bool connected_by(const char *protocol)
{
	return transport_connected(hosts[0].t, 2) && transport_connected(hosts[1].t, 1) &&
		   strcmp(security(0, 2).protocol, protocol) == 0 && strcmp(security(1, 1).protocol, protocol) == 0;
}

static bool passes_a_message(void)
{
	struct paxos_message m = message_to(1, 2, PAXOS_HEARTBEAT);
	unsigned before = hosts[1].messages;

	return UNTIL(transport_send(hosts[0].t, &m)) && UNTIL(hosts[1].messages > before);
}

/* ---------------------------------------------------------------- stories */

static int right_passphrase(char *buffer, int size)
{
	return snprintf(buffer, (size_t) size, "open sesame");
}

static int wrong_passphrase(char *buffer, int size)
{
	return snprintf(buffer, (size_t) size, "open barley");
}

static void who_speaks(void)
{
	struct settings ca = {.mode = TLS_REQUIRE, .certificate = "node", .ca = "ca"};
	struct settings both = {.mode = TLS_REQUIRE, .certificate = "node", .ca = "ca", .secret = "pear"};
	struct settings alone = {.mode = TLS_REQUIRE, .certificate = "stranger", .secret = "pear"};
	struct settings clear = {.secret = "pear"};
	struct settings prefers = both;
	struct settings old = ca;
	struct settings named = ca;
	struct settings locked = ca;

	prefers.mode = TLS_PREFER;
	old.max_protocol = "TLSv1.2";
	named.common_name = "node-?.fru*";
	locked.certificate = "locked";
	locked.passphrase = right_passphrase;
	start_both(ca, ca);
	ok(UNTIL(connected_by("TLSv1.3")) && passes_a_message(), "certificates alone");
	ok(security(0, 2).encrypted && security(0, 2).certificate_ends_at / 86400 == time(NULL) / 86400 + 20,
	   "... whose end is known");
	ok(security(0, 1).certificate_ends_at == security(0, 2).certificate_ends_at, "... also one's own");
	stop_all();
	start_both(both, both);
	ok(UNTIL(connected_by("TLSv1.3")) && passes_a_message(), "with a secret, too");
	stop_all();
	start_both(alone, alone);
	ok(UNTIL(connected_by("TLSv1.3")) && passes_a_message(),
	   "any certificate, with a secret and without a CA");
	stop_all();
	start_both(old, ca);
	ok(UNTIL(connected_by("TLSv1.2")) && passes_a_message(), "one that speaks TLS 1.2");
	stop_all();
	start_both(prefers, clear);
	ok(UNTIL(connected_by("")) && passes_a_message(), "who prefers TLS speaks clear text with who has none");
	stop_all();
	start_both(clear, prefers);
	ok(UNTIL(connected_by("")) && passes_a_message(), "... whoever dials");
	stop_all();
	start_both(prefers, both);
	ok(UNTIL(connected_by("TLSv1.3")) && passes_a_message(), "... and TLS with who requires it");
	stop_all();
	start_both(named, named);
	ok(UNTIL(says(0, "its host name") || connected_by("TLSv1.3")) && !connected_by("TLSv1.3"),
	   "a common name that does not fit");
	stop_all();
	named.certificate = "elsewhere";
	start_both(named, named);
	ok(UNTIL(connected_by("TLSv1.3")), "one that does, for any address");
	stop_all();
	start_both(locked, ca);
	ok(UNTIL(connected_by("TLSv1.3")), "an encrypted key");
	stop_all();
}

/* Node 1 refuses node 2, or its own TLS fails at it; both say why. */
static void refused(struct settings a, struct settings b, const char *words_a, const char *words_b,
					const char *what)
{
	start_both(a, b);
	ok(UNTIL(says(0, words_a) && says(1, words_b)), "%s: both sides say so", what);
	ok(!transport_connected(hosts[0].t, 2) && !transport_connected(hosts[1].t, 1), "... and don't connect");
	stop_all();
}

static void who_is_refused(void)
{
	struct settings good = {.mode = TLS_REQUIRE, .certificate = "node", .ca = "ca"};
	struct settings bad = good;
	struct settings clear = {.mode = TLS_OFF};
	struct settings crl = good;

	bad.certificate = "expired";
	refused(good, bad, "an expired certificate", "this node's certificate has expired", "expired");
	refused(bad, good, "this node's certificate has expired", "an expired certificate", "... the other way");
	bad.certificate = "early";
	refused(good, bad, "not yet valid", "not yet valid", "not yet valid");
	bad.certificate = "stranger";
	refused(good, bad, "by a CA in paxoskv.tls_ca_file", "by a CA in the refusing node's", "another CA");
	bad.certificate = "elsewhere";
	refused(good, bad, "its host name", "its host name", "another name");
	bad.certificate = "node2";
	crl.crl = "revoked";
	refused(crl, bad, "a revoked certificate", "is revoked", "revoked");
	refused(good, clear, "uses plaintext", "TLS is required", "clear text");
	good.min_protocol = "TLSv1.3";
	bad.certificate = "node";
	bad.max_protocol = "TLSv1.2";
	refused(good, bad, "no TLS version in common", "no TLS version in common", "an old version");
}

static void cannot_start(struct settings s, const char *words, const char *what)
{
	struct transport_options o = options(1, s);
	char error[TRANSPORT_ERROR_MAX] = "";

	ok(transport_create(&o, error) == NULL && strstr(error, words) != NULL, "%s: %s", what, error);
}

static void files(void)
{
	struct settings s = {.mode = TLS_PREFER, .certificate = "node", .ca = "ca", .secret = "pear"};
	char name[256];
	FILE *file;

	s.certificate = NULL;
	cannot_start(s, "No certificate", "none");
	s.certificate = "missing";
	cannot_start(s, "No such file", "a missing file");
	s.certificate = "locked";
	cannot_start(s, "locked.key", "an encrypted key without its passphrase");
	s.passphrase = wrong_passphrase;
	cannot_start(s, "locked.key", "a wrong passphrase");
	s.certificate = "node";
	s.ca = "broken";
	file = fopen(path(name, "broken", "crt"), "w");
	fputs("no certificate\n", file);
	fclose(file);
	cannot_start(s, "broken.crt", "a CA that is none");
	s.ca = "ca";
	chmod(path(name, "node", "key"), 0644);
	cannot_start(s, "group or world access", "a key that others can read");
	chmod(name, 0600);
	s.min_protocol = "TLSv1.3";
	s.max_protocol = "TLSv1.2";
	cannot_start(s, "maximum TLS version", "versions that exclude each other");
}

/* From clear text to TLS, another secret and another CA, each node by node: messages pass all the while. */
static void changes(void)
{
	static const struct
	{
		int node;
		struct settings to;
		const char *protocol; /* afterwards */
		const char *what;
	} steps[] = {
		{0, {TLS_PREFER, "node", "ca", NULL, "pear", .passphrase = NULL}, "", "node 1 prefers TLS"},
		{1, {TLS_PREFER, "node", "ca", NULL, "pear", .passphrase = NULL}, "TLSv1.3", "node 2 prefers TLS"},
		{0, {TLS_REQUIRE, "node", "ca", NULL, "pear", .passphrase = NULL}, "TLSv1.3", "node 1 requires it"},
		{1, {TLS_REQUIRE, "node", "ca", NULL, "pear", .passphrase = NULL}, "TLSv1.3", "node 2 requires it"},
		{0, {TLS_REQUIRE, "node", "ca", NULL, "plum\npear", .passphrase = NULL}, "TLSv1.3", "a new secret"},
		{1, {TLS_REQUIRE, "node", "ca", NULL, "plum", .passphrase = NULL}, "TLSv1.3", "... there, too"},
		{0, {TLS_REQUIRE, "node", "ca", NULL, "plum", .passphrase = NULL}, "TLSv1.3", "the old one is gone"},
		{0, {TLS_REQUIRE, "node", "cas", NULL, "plum", .passphrase = NULL}, "TLSv1.3", "another CA as well"},
		{1, {TLS_REQUIRE, "new", "cas", NULL, "plum", .passphrase = NULL}, "TLSv1.3", "its certificate"},
		{0, {TLS_REQUIRE, "new", "ca2", NULL, "plum", .passphrase = NULL}, "TLSv1.3", "the old CA is gone"},
	};
	char error[TRANSPORT_ERROR_MAX] = "";

	start_both((struct settings){.secret = "pear"}, (struct settings){.secret = "pear"});
	ok(UNTIL(connected_by("")), "clear text");
	for (unsigned i = 0; i < sizeof(steps) / sizeof(steps[0]); i++)
	{
		unsigned connects = hosts[0].connects;

		ok(change(steps[i].node, steps[i].to, error), "%s %s", steps[i].what, error);
		ok(UNTIL(hosts[0].connects > connects && connected_by(steps[i].protocol)) && passes_a_message(),
		   "... and a new connection takes the old one's place");
	}
	is_u64(hosts[0].resets + hosts[1].resets, 0, "no process seemed to have died");
	ok(!says(0, "refuse") && !says(1, "refuse"), "nobody was refused");
	stop_all();
}

/* What can't be used changes nothing; what the others refuse leaves the connection that stands. */
static void bad_changes(void)
{
	struct settings s = {.mode = TLS_REQUIRE, .certificate = "node", .ca = "ca"};
	struct settings missing = s;
	struct settings expired = s;
	char error[TRANSPORT_ERROR_MAX] = "";
	unsigned disconnects;

	missing.certificate = "missing";
	expired.certificate = "expired";
	start_both(s, s);
	ok(UNTIL(connected_by("TLSv1.3") && hosts[0].connects > 0 && hosts[1].connects > 0), "connected");
	disconnects = hosts[0].disconnects;
	ok(!change(0, missing, error) && strstr(error, "No such file") != NULL, "a file that is missing");
	ok(change(0, s, error), "the same files again");
	ok(change(0, expired, error) && UNTIL(says(0, "certificate has expired")), "one that node 2 refuses");
	ok(passes_a_message() && hosts[0].disconnects == disconnects, "the connection has stood all the while");
	stop_all();
}

int main(void)
{
	char command[600];

	if (mkdtemp(directory) == NULL)
		abort();
	make_certificate(directory, "ca", (struct certificate){.ends_days = 30});
	make_certificate(directory, "ca2", (struct certificate){.ends_days = 30});
	make_certificate(directory, "node",
					 (struct certificate){.issuer = "ca", .alternative = "IP:127.0.0.1", .ends_days = 20});
	make_certificate(directory, "node2",
					 (struct certificate){.issuer = "ca", .alternative = "IP:127.0.0.1", .ends_days = 20});
	make_certificate(directory, "new",
					 (struct certificate){.issuer = "ca2", .alternative = "IP:127.0.0.1", .ends_days = 20});
	make_certificate(directory, "expired",
					 (struct certificate){
						 .issuer = "ca", .alternative = "IP:127.0.0.1", .begins_days = -3, .ends_days = -1});
	make_certificate(directory, "early",
					 (struct certificate){
						 .issuer = "ca", .alternative = "IP:127.0.0.1", .begins_days = 2, .ends_days = 9});
	make_certificate(
		directory, "elsewhere",
		(struct certificate){
			.issuer = "ca", .common_name = "node-7.fruit", .alternative = "IP:10.0.0.1", .ends_days = 20});
	make_certificate(directory, "stranger",
					 (struct certificate){.alternative = "IP:127.0.0.1", .ends_days = 20});
	make_certificate(
		directory, "locked",
		(struct certificate){
			.issuer = "ca", .alternative = "IP:127.0.0.1", .ends_days = 20, .passphrase = "open sesame"});
	make_crl(directory, "ca", "revoked", "node2");
	snprintf(command, sizeof(command), "cat %s/ca.crt %s/ca2.crt >%s/cas.crt", directory, directory,
			 directory);
	if (system(command) != 0)
		abort();
	who_speaks();
	who_is_refused();
	files();
	changes();
	bad_changes();
	snprintf(command, sizeof(command), "rm -r %s", directory);
	return system(command) != 0 || done();
}
