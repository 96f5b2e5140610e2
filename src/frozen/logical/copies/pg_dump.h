/*
 * pg_dump.h - runs the server's own pg_dump and pg_restore, to get the SQL that creates the replicated objects.
 */
#ifndef PAXOSKV_PRIMARY_COPIES_PG_DUMP_H
#define PAXOSKV_PRIMARY_COPIES_PG_DUMP_H

typedef struct DumpScripts
{
	char *before_rows;
	char *after_rows;
} DumpScripts;

/*
 * Dumps what the active snapshot sees.  Local objects are left out, but the scripts can still have shell types, privileges, comments
 * and labels that belong to them.
 */
extern DumpScripts pg_dump_schema(void);

#endif /* PAXOSKV_PRIMARY_COPIES_PG_DUMP_H */
