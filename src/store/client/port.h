/*
 * port.h - PostgreSQL's declarations for the connection to a backend's client.
 */
#ifndef PAXOSKV_CLIENT_PORT_H
#define PAXOSKV_CLIENT_PORT_H

#include "postgres.h"

#include <openssl/ssl.h>

/* The GSSAPI headers may not be installed.  Port has the same layout without them. */
#undef ENABLE_GSS
#include "libpq/auth.h"
#include "libpq/libpq.h"

/* Returns NULL if the connection does not use TLS. */
static inline SSL *port_ssl(const Port *port)
{
#ifdef USE_OPENSSL
	return port->ssl_in_use ? port->ssl : NULL;
#else
	return NULL;
#endif
}

#endif /* PAXOSKV_CLIENT_PORT_H */
