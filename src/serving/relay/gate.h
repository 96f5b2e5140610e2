/*
 * gate.h - decides whether this node can judge a login, and sends the client to the next host if it cannot (M35).
 */
#ifndef PAXOSKV_PRIMARY_RELAY_GATE_H
#define PAXOSKV_PRIMARY_RELAY_GATE_H

#include "postgres.h"

#include "pg_compat.h"
#include "store/client/port.h"

extern char *hash_password(const char *role);
extern bool is_password_method(int method);
extern void require_shared_role(const char *name, bool is_bootstrap_superuser);
/* Needs a database connection. */
extern bool is_primary_mode(void);

/* Right after authentication.  From then on, libpq tries its next host after an error with SQLSTATE 57P03. */
extern void gate_begin(const Port *port, bool is_authenticated);
/* Takes an error with SQLSTATE 28000 that is being reported before authentication has ended. */
extern void gate_correct_rejection(const Port *port, ErrorData *error);
/* The result of hash_password() at that time, if the client has used a password. */
extern const char *gate_password_hash(void);

/* These are for the end of the startup transaction.  This one tells whether a node that knows no term may have missed one. */
extern bool gate_is_in_doubt(void);
/* Refuses a session that would stay on a secondary, if its role has changed on the primary. */
extern void gate_check_role(void);
/* Refuses it if replay has changed the role since authentication. */
extern void gate_recheck_role(void);
pg_noreturn extern void gate_refuse(const char *detail);

/* For a session that has moved here.  Waits until the keys are current, but not beyond paxoskv.commit_timeout, and never fails. */
extern void gate_await_keys(void);

/* Call this before PostgreSQL looks up the role. */
extern void gate_note_role(const Port *port);
/* Checks the role again, in a transaction of its own.  If that fails, this process must never run the session. */
extern bool gate_login_is_current(void);
/* A login calls these around a wait for replay or for a primary, and reads no catalog in between. */
extern void gate_begin_wait(void);
extern void gate_end_wait(void);

#endif /* PAXOSKV_PRIMARY_RELAY_GATE_H */
