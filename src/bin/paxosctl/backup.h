/*
 * backup.h - takes a backup, for "paxosctl backup" and "paxosctl archive".
 */
#ifndef BACKUP_H
#define BACKUP_H

#include "backup_contents.h"
#include "connection.h"

/*
 * Startup options for a session that streams a backup: no timeout may end it, and it stays on the node that it has reached.  On a
 * secondary that makes it read-only by default, but the archiver must write its reports.
 */
#define STREAMING_OPTIONS                                                                                    \
	"-c statement_timeout=0 -c idle_in_transaction_session_timeout=0 -c paxoskv.relay=off "                  \
	"-c default_transaction_read_only=off"

/* Copies a backup into the writer, verifying it on the way.  Returns false if it has reported an error. */
bool backup_download(struct connection *connection, const struct arguments *arguments,
					 struct file_writer *writer, struct contents *contents);

#endif /* BACKUP_H */
