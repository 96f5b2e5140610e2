/*
 * protect.h - which tables are protected, and the errors for touching them.
 *
 *	 protect.c				which tables these are, the check of plans, and the errors
 *	 utility.c				utility commands, checked before they run
 *	 object_access.c		DDL, checked while it runs
 *	 publications.c			publications and subscriptions, checked after their command has run
 *	 all_tables.c			keeps them out of publications FOR ALL TABLES
 *	 key_privileges.c		roles that have privileges on keys, and pg_dump of the keys
 *	 maintenance.c			VACUUM FULL and REINDEX DATABASE by the database's owner
 *	 dumps.c				pg_dump by a role that cannot read the keys
 *
 * These checks are called from hooks, not triggers: they bind superusers, cover DDL and locks, and cannot be disabled.
 *
 * Protected are the extension's tables in schema paxoskv, with their indexes and TOAST relations: their rows
 * must follow from the log alone.  Not bound by it are the apply worker, the extension's own scripts and its
 * DROP EXTENSION.
 *
 * The extension may be in other databases than the store's, too: in one that a dump of the store's was restored
 * into, or in a program's test database.  There the rows are anybody's, and can be dropped.  The definitions stay as
 * they are, since the database may become the store's one day.
 */
#ifndef PAXOSKV_PROTECT_PROTECT_H
#define PAXOSKV_PROTECT_PROTECT_H

#include "postgres.h"

#include "catalog/objectaccess.h"
#include "nodes/parsenodes.h"
#include "nodes/plannodes.h"

#include "pg_compat.h"

/* Whether the relation, or the table it belongs to, is protected from what runs now.  False for InvalidOid. */
extern bool protect_is_protected(Oid relation);

/*
 * Whether the rows of a protected table follow from a log: in the store's database, and in one that was the store's or
 * was copied from it file by file.
 */
extern bool protect_keeps_state(Oid relation);

/* Whether apply has written in this database: then its rows follow from a log, known to this server or not. */
extern bool protect_store_has_state(void);

/* The protected tables of this database, as a list of OIDs. */
extern List *protect_tables(void);

/* Refuses a plan that writes or locks rows of a protected table. */
extern void protect_check_plan(const PlannedStmt *plan);
/* Refuses to read the keys while this node may hold part of a restore (Z3), or after its removal. */
extern void protect_check_reads(const PlannedStmt *plan);
extern void protect_check_read(Oid relation);

/* All 42501. */
pg_noreturn extern void protect_refuse_rows(Oid relation);
pg_noreturn extern void protect_refuse_copy(Oid relation);
pg_noreturn extern void protect_refuse_row_locks(Oid relation);
pg_noreturn extern void protect_refuse_definition(Oid relation);
pg_noreturn extern void protect_refuse_drop(Oid relation);
pg_noreturn extern void protect_refuse_table_lock(Oid relation, const char *command);

/* ---- utility.c */

/* Checks a utility command before it runs. */
extern void protect_check_utility(PlannedStmt *statement, bool is_top_level);
/* Behind that, where it turns out to be done on this node alone. */
extern void protect_check_local_utility(const PlannedStmt *statement);

/* Whether it is DROP EXTENSION of paxoskv, which protect_check_utility() has let pass. */
extern bool protect_drops_extension(const Node *command);

/* ---- object_access.c */

/*
 * What a command may do to a protected definition after all.  A command that runs inside of it (an event
 * trigger's, say) has its own.
 */
typedef struct Waiver
{
	bool drop;             /* DROP EXTENSION of a server that is no member */
	const char *adjusting; /* the command's name; NULL: it may not */
	bool in_block;
} Waiver;

/* Whether ALTER TABLE or ALTER INDEX changes nothing but where and how the rows are kept, and whose they are. */
extern bool protect_only_adjusts(const AlterTableStmt *alter);

/* Says what the checked command that is about to run may do; returns what the one around it may. */
extern Waiver protect_begin_waiver(PlannedStmt *statement, bool is_top_level);
extern void protect_end_waiver(Waiver outer);

/* Refuses (42501) what the object access hook reports, where it touches a protected table. */
extern void protect_check_definition(ObjectAccessType access, Oid catalog, Oid object, int column,
									 void *argument);

/* ---- key_privileges.c */

/* Raises 2BP01 if a role that is to be dropped or renamed has privileges on keys. */
extern void protect_check_role_name(const char *role, const char *action);
/* Whether the planner must do without the column's statistics, because they contain values that the user may not read. */
extern bool protect_hides_statistics(Oid table, AttrNumber column);
/* Whether row_security is off, but must be on for this command of pg_dump or pg_restore, which reads paxoskv.kv. */
extern bool protect_needs_row_security(const Node *command);

/* ---- maintenance.c */

/* Returns the statement, or a copy without the tables that the user may not rebuild. */
extern PlannedStmt *protect_omit_from_vacuum(PlannedStmt *plan);
/* Returns true if it has run the command. */
extern bool protect_reindex_database(const Node *command, bool is_top_level);

/* ---- dumps.c */

/* Returns the statement, or one without effect if pg_dump is about to read a table of paxoskv that its role cannot. */
extern PlannedStmt *protect_omit_from_dump(PlannedStmt *statement, const char *text);

/* ---- all_tables.c */

/* Replaces pg_get_publication_tables(). */
extern Datum protect_list_published(PG_FUNCTION_ARGS);
/* In the postmaster. */
extern void protect_filter_pgoutput(void);

/* ---- publications.c */

typedef struct ReplicationChange
{
	bool subscription;
	const char *publication; /* its name */
} ReplicationChange;

/* What a command that is about to run changes of publications and subscriptions. */
extern ReplicationChange protect_replication_change(const PlannedStmt *statement);

/*
 * Refuses, when it has run, a subscription that would write to a protected table (42501), and a publication that would
 * not tell its subscribers what is deleted there (42P10).
 */
extern void protect_check_replication(ReplicationChange change);

#endif /* PAXOSKV_PROTECT_PROTECT_H */
