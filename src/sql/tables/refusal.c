/*
 * refusal.c - the error for a definition that nodes would not do alike.
 */
#include "postgres.h"

#include "sql/tables/refusal.h"

void refusal_raise(const char *what, const char *why, const char *instead)
{
	ereport(ERROR, (errcode(ERRCODE_FEATURE_NOT_SUPPORTED), errmsg("replicated tables cannot have %s", what),
					errdetail("%s", why), errhint("%s", instead)));
}
