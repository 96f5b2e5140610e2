/*
 * command.h - what judges the partitions that commands change, and commands that were judged.
 */
#ifndef PAXOSKV_CLIENT_COMMAND_H
#define PAXOSKV_CLIENT_COMMAND_H

#include "store/client/client.h"

/* Refuses a write that this session may not make now, as client_submit() does. */
extern void client_check_write_allowed(void);
/* U38: in physical mode, refuses a write while unarchived WAL nearly fills the primary's disk. */
extern void client_check_archive_space(void);

/* A command on its way to a log. */
typedef struct Command
{
	const struct operation *operations;
	uint32 n_operations;
	const char *request_id;
	uint32 request_id_length; /* 0: none */
	/* The operations on whose keys the caller needs privileges; NULL if these are not checked. */
	const struct operation *checked;
	uint32 n_checked;
} Command;

/* Set by hooks.c.  In a shard, it submits each command whose keys have an owner, here or elsewhere (section N). */
extern ClientResult (*command_router)(const Command *command);
/* Set by hooks.c.  O7: raises 72KV1 if this request ID, which is not remembered, may have been forgotten and must not count as new then. */
extern void (*command_check_id_age)(TextArgument id);
/* If not 0, the router retries a refused command for only this long, and then returns SHARD_BUSY if its keys are still held. */
extern int command_retry_limit_ms;
/* For the router, and for a call from another shard: submits to this cluster's log.  The result's verdict may be a refusal (N1). */
extern ClientResult command_submit_here(const Command *command);
/* Returns the command as an entry.  Raises the errors that its text or its size would cause in this cluster. */
extern struct paxos_entry command_as_entry(const Command *command);
/* Returns the tag of the role for a command's header, or 0 if nobody needs it. */
extern uint32 command_role_tag(void);
/* Another shard has applied a command of this session (W19). */
extern void command_note_forwarded(void);
/* Only this process knows the locks that it has taken in another shard, so they pin the session (M39). */
extern bool command_holds_forwarded_locks;
/* Called before a session submits or forwards a command that takes effect outside a transaction of the primary (M42). */
extern void (*command_before_effect)(void);

/* Like client_submit(), but never defers the operations, and checks neither their partitions nor privileges. */
extern ClientResult command_submit(const struct operation *operations, uint32 n_operations,
								   const char *request_id, uint32 request_id_length);

/* The same, after checking the user's privileges on the keys. */
extern ClientResult command_submit_checked(const struct operation *operations, uint32 n_operations,
										   const char *request_id, uint32 request_id_length);

/* What became of a command whose submitter decides how long to wait. */
typedef enum CommandFate
{
	FATE_APPLIED,
	FATE_FAILED,     /* no effect: a precondition did not hold */
	FATE_ID_USED,    /* no effect: its request ID belongs to another command, or was given up */
	FATE_OVER_QUOTA, /* no effect */
	FATE_REFUSED,    /* no effect: it was withdrawn, or the cluster cannot take it at the moment */
	FATE_CHOSEN,     /* it is in the log, but the wait ended before it was applied */
	FATE_UNKNOWN
} CommandFate;

typedef struct CommandWatch
{
	/* Called every few milliseconds, with interrupts held. */
	bool (*keep_waiting)(bool is_chosen, void *argument);
	void *argument;
} CommandWatch;

/*
 * Submits a command, and waits without regard to interrupts or paxoskv.commit_timeout.  An error means that it was not
 * submitted.  An empty request ID means none.  *slot is set for FATE_APPLIED.
 */
extern CommandFate command_submit_watched(const struct operation *operations, uint32 n_operations,
										  const char *request_id, const CommandWatch *watch, uint64 *slot);

/* For FATE_ID_USED, if the ID was paxoskv.transaction_id. */
pg_noreturn extern void command_raise_transaction_id_used(void);

/* The low 32 bits of the revisions that the current SERIALIZABLE transaction has written.  It is reset with the read set. */
extern List *command_own_revisions;

/* What the session has had applied since client_commands_applied() was so many leaves nothing if the statement is cancelled. */
extern void command_discount(uint64 applied);

/* After 40003: whether that command is chosen, and only this node has not applied it yet. */
extern bool command_will_be_applied(void);

/* 42501 if the operation changes what belongs to the store. */
extern void client_check_partition(const struct operation *operation);

/*
 * Submits a command that only prepares for the client's own, and is harmless to repeat.  If its outcome is unknown, this raises
 * 53000, because the client would take 40003 and its command name to be about its own write.
 */
extern void command_submit_preparatory(const struct operation *operations, uint32 n_operations);

#endif /* PAXOSKV_CLIENT_COMMAND_H */
