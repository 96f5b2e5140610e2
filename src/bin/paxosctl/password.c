/*
 * password.c - see password.h.  Apart from the rest, as PostgreSQL's headers take over much of the C library.
 */
#include "postgres_fe.h"

#include "common/string.h"

#include "password.h"

const char *password_read(void)
{
	return simple_prompt("Password: ", false);
}
