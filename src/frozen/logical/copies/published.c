/*
 * published.c - keeps replicated tables and schemas in this node's publications while a snapshot replaces them.
 *
 * Dropping a table removes it from publications, and their consumers would not notice.  A staged load can be interrupted after that, so
 * the entries are kept in a security label on their publication until a load has finished.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_inherits.h"
#include "catalog/pg_publication.h"
#include "commands/publicationcmds.h"
#include "commands/seclabel.h"
#include "parser/parser.h"
#include "utils/guc.h"
#include "utils/memutils.h"

#include "frozen/logical/copies/published.h"
#include "frozen/logical/identity.h"
#include "frozen/logical/local_objects.h"
#include "frozen/logical/objects.h"
#include "frozen/logical/replay/decoding.h"

#define PROVIDER "paxoskv"
#define LABELS                                                                                               \
	"pg_seclabel JOIN pg_publication AS p ON (classoid, objoid, provider) = (p.tableoid, p.oid, '" PROVIDER  \
	"')"

/* Returns "<publication's OID> <array of entries>", including those that an interrupted load has saved. */
static const char *const all_entries =
	"WITH n AS (SELECT oid, nspname FROM pg_namespace "
	"WHERE ('s', nspname) IN (TABLE paxoskv.replicated_objects)) "
	"SELECT concat(id, ' ', array_agg(entry)) FROM ("
	"SELECT prpubid, concat(format('TABLE ONLY %I.%I', nspname, relname), "
	"(SELECT ' (' || string_agg(quote_ident(attname), ', ') || ')' FROM pg_attribute "
	"WHERE attrelid = prrelid AND attnum = ANY (prattrs)), "
	"' WHERE (' || pg_get_expr(prqual, prrelid) || ')') "
	"FROM pg_publication_rel JOIN pg_class AS c ON c.oid = prrelid JOIN n ON n.oid = relnamespace "
	"UNION SELECT pnpubid, format('TABLES IN SCHEMA %I', nspname) "
	"FROM pg_publication_namespace JOIN n ON n.oid = pnnspid "
	"UNION SELECT objoid, unnest(label::text[]) FROM " LABELS ") AS e (id, entry) GROUP BY id";

static List *pending = NIL; /* statements, in TopMemoryContext */

/* A row that has only the OID removes the label. */
static void set_labels(const char *query)
{
	ListCell *cell;

	foreach (cell, catalog_query(query, NULL))
	{
		char *rest;
		const ObjectAddress publication = {PublicationRelationId, (Oid) strtoul(lfirst(cell), &rest, 10), 0};

		SetSecurityLabel(&publication, PROVIDER, rest[0] != '\0' ? rest + 1 : NULL);
	}
}

void published_save(void)
{
	MemoryContext context;

	set_labels(all_entries);
	local_publications_are_saved = true;
	context = MemoryContextSwitchTo(TopMemoryContext);
	pending = catalog_query(
		"SELECT format('ALTER PUBLICATION %I ADD %s', pubname, unnest(label::text[])) FROM " LABELS, NULL);
	MemoryContextSwitchTo(context);
}

/* The consumer has missed the TRUNCATE that was logged when the tables were created. */
static void log_truncation(const PublicationObjSpec *entry)
{
	List *tables =
		entry->pubtable != NULL
			? find_all_inheritors(RangeVarGetRelid(entry->pubtable->relation, NoLock, false), NoLock, NULL)
			: GetSchemaPublicationRelations(get_namespace_oid(entry->name, false), PUBLICATION_PART_ALL);
	ListCell *cell;

	foreach (cell, tables)
		decoding_note_emptied(lfirst_oid(cell));
}

/* PostgreSQL allows only built-in functions and types in a row filter, so no user's code runs. */
static void add_entry(void *sql)
{
	ParseState *state = make_parsestate(NULL);
	int level = NewGUCNestLevel();
	AlterPublicationStmt *statement;

	(void) set_config_option("search_path", "pg_catalog, pg_temp", PGC_USERSET, PGC_S_SESSION,
							 GUC_ACTION_SAVE, true, 0, false);
	(void) set_config_option("standard_conforming_strings", "on", PGC_USERSET, PGC_S_SESSION, GUC_ACTION_SAVE,
							 true, 0, false);
	statement =
		castNode(AlterPublicationStmt, linitial_node(RawStmt, raw_parser(sql, RAW_PARSE_DEFAULT))->stmt);
	state->p_sourcetext = sql;
	AlterPublication(state, statement);
	CommandCounterIncrement();
	AtEOXact_GUC(true, level);
	log_truncation(linitial(statement->pubobjects));
}

static void warn_of_loss(const char *sql, const char *reason)
{
	ereport(WARNING,
			(errmsg("paxoskv could not restore an entry of a publication: %s", reason),
			 errdetail("The statement was: %s", sql),
			 errhint("If the entry is still needed, add it again, and have the consumer copy its tables.")));
}

void published_restore(void (*pause)(void))
{
	ListCell *cell;

	foreach (cell, pending)
	{
		const ErrorData *error;

		pause();
		error = replay_try(add_entry, lfirst(cell));
		if (error != NULL &&
			(error->sqlerrcode == ERRCODE_UNDEFINED_TABLE || error->sqlerrcode == ERRCODE_UNDEFINED_SCHEMA))
			continue;
		if (error != NULL && error->sqlerrcode != ERRCODE_DUPLICATE_OBJECT)
			warn_of_loss(lfirst(cell), error->message);
		pending = foreach_delete_current(pending, cell);
	}
	decoding_flush();
}

void published_finish(void)
{
	for (; pending != NIL; pending = list_delete_last(pending))
		warn_of_loss(llast(pending), "its table or schema has been dropped or renamed");
	local_publications_are_saved = false;
	set_labels("SELECT objoid FROM " LABELS);
}
