/*
 * utility.h - a utility command on its way through physical mode.
 */
#ifndef PAXOSKV_PHYSICAL_UTILITY_H
#define PAXOSKV_PHYSICAL_UTILITY_H

#include "postgres.h"

#include "tcop/utility.h"

typedef struct Utility
{
	PlannedStmt *statement; /* it may be replaced before it runs */
	const char *text;
	ProcessUtilityContext context;
} Utility;

/* Runs the command. */
typedef void (*RunStatement)(void *argument);

#endif /* PAXOSKV_PHYSICAL_UTILITY_H */
