/*
 * ready.h - what the two forms of "paxosctl ready" share.
 */
#ifndef READY_H
#define READY_H

#include "connection.h"
#include "exit_status.h"

/* Whether a value of paxoskv.readiness is "primary", "standby", or either for NULL.  The leader of keys counts as the primary. */
bool readiness_has_role(const char *readiness, const char *wanted);

/* Answers HTTP checks about the connection's node until Ctrl-C or SIGTERM. */
enum exit_status serve_readiness(const struct connection *model, const struct arguments *arguments);

#endif /* READY_H */
