/*
 * redo.h - lets physical mode act before and after the replay of a WAL record.
 */
#ifndef PAXOSKV_PHYSICAL_REDO_H
#define PAXOSKV_PHYSICAL_REDO_H

#include "postgres.h"

#include "access/xlogreader.h"

/* Continues with the next wrapper, or else with PostgreSQL.  A wrapper calls it at most once. */
typedef void (*RedoFunction)(XLogReaderState *record);

typedef enum RedoServer
{
	REDO_ON_NODE,
	REDO_ON_RESTORED /* a server that was restored from a backup, and belongs to no cluster */
} RedoServer;

/* In the postmaster, once. */
extern void redo_install(RedoServer server);

#endif /* PAXOSKV_PHYSICAL_REDO_H */
