/*
 * session.h - what the commands of one run have in common.
 */
#ifndef SESSION_H
#define SESSION_H

#include <stdbool.h>
#include <stdint.h>

#include "connection.h"

struct session
{
	struct connection connection;
	bool at_prompt; /* standard input has commands, and no value */
};

#endif /* SESSION_H */
