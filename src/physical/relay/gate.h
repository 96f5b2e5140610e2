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

/* Right after authentication.  From then on, libpq tries its next host after an error with SQLSTATE 57P03. */
extern void gate_begin(const Port *port, bool is_authenticated);
/* Takes an error with SQLSTATE 28000 that is being reported before authentication has ended. */
extern void gate_correct_rejection(const Port *port, ErrorData *error);
/* The result of hash_password() at that time, if the client has used a password. */
extern const char *gate_password_hash(void);

/* At the end of the startup transaction: refuses the session if replay has changed its role since authentication. */
extern void gate_recheck_role(void);
extern void gate_refuse_without_data(const Port *port);
pg_noreturn extern void gate_refuse(const char *detail);

/* For a session that has moved here.  Waits until the keys are current, but not beyond paxoskv.commit_timeout, and never fails. */
extern void gate_await_keys(void);

/* Call this before PostgreSQL looks up the role. */
extern void gate_note_role(const Port *port);
/* Checks the role again, in a transaction of its own.  If that fails, this process must never run the session. */
extern bool gate_login_is_current(void);
/* Whether this node cannot use the log, so that a client should not wait long here for the next primary. */
extern bool gate_is_cut_off(void);
/* A login calls these around a wait for replay or for a primary, and reads no catalog in between. */
extern void gate_begin_wait(void);
extern void gate_end_wait(void);

#endif /* PAXOSKV_PRIMARY_RELAY_GATE_H */
