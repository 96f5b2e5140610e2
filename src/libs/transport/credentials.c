/*
 * credentials.c - what a node proves itself with, its secrets and its certificate, and how they change while it runs.
 *
 * Connections that stand go on.  Beside each of them a new one is dialed, which takes its place once it is admitted: so a
 * change that the others don't accept shows at once, and costs nothing.
 */
#include <openssl/crypto.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libs/transport/internal.h"

/* How long connections made with the old ones are tried to be replaced. */
#define RENEW_MS 10000

static bool prove(const uint8_t *secret, enum tls_mode mode, const struct tls_context *tls)
{
	return secret != NULL || (mode == TLS_REQUIRE && tls_context_verifies(tls));
}

bool credentials_prove(const struct transport *t)
{
	return prove(t->self.secret, t->tls_mode, t->tls);
}

/* What localhost turns out to be is looked at when it is bound. */
static bool listens_to_strangers(const struct transport *t)
{
	for (uint32_t i = 0; i < t->n_listeners; i++)
	{
		if (!transport_is_loopback(t->listeners[i].address))
			return true;
	}
	return false;
}

void credentials_free(struct transport *t)
{
	if (t->self.secret != NULL)
		OPENSSL_cleanse((uint8_t *) t->self.secret, t->self.secret_length);
	free((uint8_t *) t->self.secret);
	tls_context_free(t->tls);
}

static bool same(const struct transport *t, const uint8_t *secret, uint32_t length, enum tls_mode mode,
				 const struct tls_context *tls)
{
	if ((secret == NULL) != (t->self.secret == NULL) || mode != t->tls_mode || !tls_context_same(tls, t->tls))
		return false;
	return secret == NULL || (length == t->self.secret_length && memcmp(secret, t->self.secret, length) == 0);
}

/* Beside each connection that is open another one is dialed. */
static void renew(struct transport *t)
{
	t->credentials++;
	t->renew_until_ms = t->now_ms + RENEW_MS;
	for (struct peer *p = t->peers; p < t->peers + t->n_slots; p++)
	{
		if (p->open != NULL)
			p->dial_at_ms = t->now_ms + transport_random(t, BACKOFF_FIRST_MS);
	}
}

bool transport_set_credentials(struct transport *t, const uint8_t *secret, uint32_t secret_length,
							   const struct tls_options *tls, char error[TRANSPORT_ERROR_MAX])
{
	struct tls_context *context = NULL;
	uint8_t *copy = NULL;
	const char *trouble = NULL;

	if (tls->mode != TLS_OFF && (context = tls_context_new(tls, error)) == NULL)
		return false;
	if (secret != NULL && (copy = malloc(secret_length)) == NULL)
		trouble = "Out of memory.";
	else if (!prove(secret, tls->mode, context) && listens_to_strangers(t))
		trouble =
			"Listening on a non-loopback address requires a secret, or paxoskv.tls = require with a CA.";
	if (trouble == NULL && !same(t, secret, secret_length, tls->mode, context))
	{
		if (secret != NULL)
			memcpy(copy, secret, secret_length);
		credentials_free(t);
		t->self.secret = copy;
		t->self.secret_length = secret_length;
		t->tls_mode = tls->mode;
		t->tls = context;
		renew(t);
		return true;
	}
	free(copy);
	tls_context_free(context);
	if (trouble != NULL)
		snprintf(error, TRANSPORT_ERROR_MAX, "%s", trouble);
	return trouble == NULL;
}
