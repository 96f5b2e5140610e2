/*
 * oauth_validator.c - an OAuth validator module for relay_access.pl.  The token "valid-NAME" authenticates NAME.
 */
#include "postgres.h"

/* The server's headers would need those of GSSAPI, which may not be installed. */
#undef ENABLE_GSS

#include "fmgr.h"
#include "libpq/oauth.h"

#define PREFIX "valid-"

PG_MODULE_MAGIC;

static bool validate(const ValidatorModuleState *state, const char *token, const char *role,
					 ValidatorModuleResult *result)
{
	result->authorized = strncmp(token, PREFIX, strlen(PREFIX)) == 0;
	result->authn_id = result->authorized ? pstrdup(token + strlen(PREFIX)) : NULL;
	return true;
}

const OAuthValidatorCallbacks *_PG_oauth_validator_module_init(void)
{
	static const OAuthValidatorCallbacks callbacks = {PG_OAUTH_VALIDATOR_MAGIC, .validate_cb = validate};

	return &callbacks;
}
