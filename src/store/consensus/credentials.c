/*
 * credentials.c - the node's secret and certificate, from the files that the settings name: at the start, and with each
 * reload, which changes nothing where they can't be used; and the certificate's end, of which the log is told in time.
 */
#include "postgres.h"

#include <time.h>

#include "utils/timestamp.h"

#include "store/consensus/consensus.h"
#include "store/shared/settings.h"
#include "libs/transport/secret.h"

#define HOUR_MS (60 * 60 * UINT64CONST(1000))
#define DAY_S (24 * 60 * 60)
#define WARN_DAYS 30
/* A CRL is valid for days or weeks only. */
#define CRL_WARN_DAYS 2
#define CRL_LOOK_MS 60000

/* The certificate's end, and when it is looked at and said. */
struct Credentials
{
	int64 ends_at;
	uint64 look_ms;
	uint64 warn_ms;
	uint64 pause_ms; /* between two warnings; 0: there was none of this certificate */
	uint64 crl_look_ms;
};

/* ---------------------------------------------------------------- the key's passphrase */

static bool may_ask = false; /* nobody waits for this node */

/*
 * As PostgreSQL asks for that of its own key.  The command runs before others can wait for this node, once for each reading
 * of the settings; a reload later on takes the passphrase that it gave then.
 */
static int ask_passphrase(char *buffer, int size)
{
	static char passphrase[1024];
	static int length = 0;
	static TimestampTz asked = 0;
	const char *command = paxoskv_settings_passphrase_command();

	if (may_ask && asked != PgReloadTime && command[0] != '\0')
	{
		asked = PgReloadTime;
		length = paxoskv_settings_run_passphrase_command(passphrase, sizeof(passphrase));
	}
	length = Min(length, size);
	memcpy(buffer, passphrase, length);
	return length;
}

/* ---------------------------------------------------------------- at the start */

const char *credentials_read(char secret[TRANSPORT_SECRET_MAX + 1], uint32 *length, struct tls_options *tls)
{
	const char *trouble = NULL;

	paxoskv_settings_tls(tls);
	tls->passphrase = ask_passphrase;
	*length = 0;
	if (paxoskv_secret_file[0] != '\0')
		trouble = secret_read(paxoskv_secret_file, (uint8 *) secret, length);
	return trouble == NULL ? NULL : psprintf("File \"%s\": %s.", paxoskv_secret_file, trouble);
}

/* What is wrong with the secret's file, or else with the certificate's; NULL: nothing. */
static const char *find_trouble(bool *of_secret)
{
	static char error[TLS_ERROR_MAX];
	char secret[TRANSPORT_SECRET_MAX + 1];
	struct tls_options tls;
	struct tls_context *context;
	uint32 length;
	const char *trouble = credentials_read(secret, &length, &tls);

	explicit_bzero(secret, sizeof(secret));
	*of_secret = trouble != NULL;
	if (trouble != NULL || tls.mode == TLS_OFF)
		return trouble;
	may_ask = true;
	context = tls_context_new(&tls, error);
	may_ask = false;
	tls_context_free(context);
	return context == NULL ? error : NULL;
}

static char *reported_trouble = NULL;

/* The next life of the worker either takes part, or reports the new reason. */
static bool has_trouble_changed(void)
{
	bool of_secret;
	const char *trouble = find_trouble(&of_secret);

	return trouble == NULL || strcmp(trouble, reported_trouble) != 0;
}

void credentials_require(ConsensusWorker *consensus)
{
	bool of_secret;
	const char *trouble = find_trouble(&of_secret);

	if (trouble == NULL)
		return;
	reported_trouble = pstrdup(trouble);
	consensus->reason_is_over = has_trouble_changed;
	if (of_secret)
		consensus_stay_dormant(
			consensus, "dormant", ADMIT_DORMANT, ERRCODE_CONFIG_FILE_ERROR,
			"paxoskv.secret_file cannot be used", trouble,
			"The file must be owned by the server's user with mode 0600, or by root and the server's group "
			"with mode 0640 or 0440. For a mounted secret, set this in the mount's definition. The node "
			"resumes automatically once the file is fixed.");
	consensus_stay_dormant(consensus, "dormant", ADMIT_DORMANT, ERRCODE_CONFIG_FILE_ERROR,
						   "the TLS certificate cannot be used", trouble,
						   "Fix the file, or correct the paxoskv.tls_* setting that names it and reload the "
						   "configuration. The node then resumes automatically.");
}

/* ---------------------------------------------------------------- with a reload */

void credentials_report(ConsensusWorker *consensus, const char *trouble)
{
	consensus->status_due = true;
	strlcpy(consensus->credentials_trouble, trouble == NULL ? "" : trouble,
			sizeof(consensus->credentials_trouble));
	if (trouble != NULL)
		ereport(LOG,
				(errcode(ERRCODE_CONFIG_FILE_ERROR),
				 errmsg("paxoskv: the secret and the TLS certificate were not reloaded"),
				 errdetail("%s", trouble), errhint("Fix the problem, and reload the configuration again.")));
}

void credentials_reload(ConsensusWorker *consensus)
{
	char secret[TRANSPORT_SECRET_MAX + 1];
	char error[TRANSPORT_ERROR_MAX];
	struct tls_options tls;
	uint32 length;
	const char *trouble = credentials_read(secret, &length, &tls);

	if (trouble == NULL &&
		!transport_set_credentials(consensus->transport, length > 0 ? (uint8 *) secret : NULL, length, &tls,
								   error))
		trouble = error;
	explicit_bzero(secret, sizeof(secret));
	consensus->credentials->look_ms = consensus->credentials->crl_look_ms = 0;
	credentials_report(consensus, trouble);
}

/* ---------------------------------------------------------------- the certificate's end */

static void warn(int64 left)
{
	if (left > 0)
		ereport(
			WARNING,
			(errmsg("paxoskv: this node's certificate expires in %d days", (int) (left / DAY_S)),
			 errdetail(
				 "This is the earliest expiration date in the certificate chain; it may be that of a CA."),
			 errhint("Install a new certificate, and reload the configuration.")));
	else
		ereport(WARNING, (errmsg("paxoskv: this node's certificate has expired"),
						  errdetail("The certificate or a CA in its chain has expired. Existing connections "
									"continue; new ones are refused."),
						  errhint("Install a new certificate, and reload the configuration.")));
}

/* An expired CRL makes this node refuse all others, just as an expired certificate would. */
static void check_crls(ConsensusWorker *consensus)
{
	struct Credentials *own = consensus->credentials;
	int64 ends_at;
	bool ends_soon;

	if (consensus->transport == NULL || consensus->now_ms < own->crl_look_ms)
		return;
	own->crl_look_ms = consensus->now_ms + CRL_LOOK_MS;
	ends_at = transport_crl_ends_at(consensus->transport);
	ends_soon = ends_at != 0 && ends_at - (int64) time(NULL) < CRL_WARN_DAYS * DAY_S;
	if (ends_soon && !consensus->crl_ends_soon)
		ereport(WARNING,
				(errmsg("paxoskv: a certificate revocation list expires within %d days, or has expired",
						CRL_WARN_DAYS),
				 errdetail("Once it has expired, this node refuses new connections with other nodes."),
				 errhint("Install a current list, and reload the configuration.")));
	consensus->crl_ends_soon = ends_soon;
}

void credentials_step(ConsensusWorker *consensus)
{
	struct Credentials *own = consensus->credentials;
	struct transport_security security;
	int64 left;

	check_crls(consensus);
	if (consensus->transport == NULL || consensus->now_ms < own->look_ms)
		return;
	own->look_ms = consensus->now_ms + HOUR_MS;
	(void) transport_connection_security(consensus->transport, (uint32) paxoskv_node_id, &security);
	if (security.certificate_ends_at != own->ends_at)
		own->warn_ms = own->pause_ms = 0;
	own->ends_at = security.certificate_ends_at;
	left = own->ends_at - (int64) time(NULL);
	if (own->ends_at == 0 || left > WARN_DAYS * DAY_S || consensus->now_ms < own->warn_ms)
		return;
	warn(left);
	own->pause_ms = own->pause_ms == 0 ? 24 * HOUR_MS : 2 * own->pause_ms;
	own->warn_ms = consensus->now_ms + own->pause_ms;
}

void credentials_start(ConsensusWorker *consensus)
{
	consensus->credentials = consensus_part(consensus->credentials, sizeof(*consensus->credentials));
}
