/*
 * schema_dump.h - the steps that create the replicated objects as they are now (M8).
 */
#ifndef PAXOSKV_PRIMARY_COPIES_SCHEMA_DUMP_H
#define PAXOSKV_PRIMARY_COPIES_SCHEMA_DUMP_H

#include "frozen/logical/spool.h"

typedef struct DumpStatement
{
	char *sql;
	const char *role; /* NULL for the bootstrap superuser */
	const char *table_method;
	const char *search_path; /* NULL for an empty one */
	char *function_settings;
	List *index_columns; /* ATTACHED_INDEX_COLUMNS */
	List *grantor;       /* ATTACHED_GRANTOR */
	List *key_index;     /* ATTACHED_KEY_INDEXES */
	List *type_oids;     /* ATTACHED_TYPE_OIDS */
	bool is_optional;    /* NOTE_IS_OPTIONAL */
	List *extension;     /* for CREATE EXTENSION and for "table_parts", the further fields of its note */
	Oid indexed;         /* the table on which it builds an index */
	Oid index;
	int position; /* for sorting */
	bool is_btree;
	Oid view; /* the materialized view that it creates */
} DumpStatement;

/* Lists of DumpStatement. */
typedef struct SchemaDump
{
	List *grants;     /* on built-in objects, such as the key functions, which a loading node keeps serving */
	List *extensions; /* schemas' privileges, and everything through the last CREATE EXTENSION */
	List *before_rows;
	List *after_rows;
	/* Those of extensions' tables.  They precede "after_rows", and the receiver may have them already. */
	List *table_parts;
	List *table_keys;  /* likewise their foreign keys, which follow it */
	List *tables;      /* likewise the tables themselves */
	List *last_grants; /* in information_schema; they follow all rows and indexes */
} SchemaDump;

/* The catalogs must not change meanwhile.  Needs an active snapshot. */
extern SchemaDump dump_make(void);
/* Sends the schemas and the names of the extensions, which all statements but "grants" rely on. */
extern void dump_send_schemas(StepSink sink);
extern void dump_send_statement(StepSink sink, const DumpStatement *statement);

#endif /* PAXOSKV_PRIMARY_COPIES_SCHEMA_DUMP_H */
