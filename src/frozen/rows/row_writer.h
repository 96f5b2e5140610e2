/*
 * row_writer.h - writes rows that arrive as bytes into a replicated table and its indexes.
 *
 * Apply, DDL and the snapshot loader all write through it, so that a row which one of them can store fits for the others, too.
 * No trigger, default or CHECK runs.  Everything here needs an active snapshot and the pinned settings.
 */
#ifndef PAXOSKV_ROWS_ROW_WRITER_H
#define PAXOSKV_ROWS_ROW_WRITER_H

#include "postgres.h"

#include "nodes/execnodes.h"

#include "pg_compat.h"
#include "frozen/rows/table.h"

typedef struct RowWriter
{
	ReplicatedTable *table;
	EState *executor;
	ResultRelInfo *result;
	TupleTableSlot *old;    /* the caller puts the row here that an update replaces */
	TupleTableSlot *new;    /* the row that was written last */
	TupleTableSlot *stored; /* private */
	struct InsertRun *run;  /* private */
	/*
	 * Whether a large row gets its index entries from its stored, compressed form, as CREATE INDEX does.  Only commands of table
	 * format 1 turn this off, because they have to fail where version 0.3.0 does.
	 */
	bool indexes_stored_form;
	/* Whether unique and exclusion constraints are enforced.  Rows that the primary has committed may violate them in passing. */
	bool checks_constraints;
	/* If this is set, no index entries are made, and the caller must rebuild the indexes after closing the writer. */
	bool skips_indexes;
	/* Leaves dead index entries to VACUUM.  This has no effect if constraints are checked. */
	bool is_bulk_update;
	/* For the indexes' functions, in the form of unpinned_settings(); or NULL. */
	const char *settings;
	/* If set, this sees a row's entry for each index, unless it gets only some.  "values" is NULL if the predicate is false. */
	void (*visit_entry)(void *argument, Relation index, const Datum *values, const bool *nulls);
	void *visitor;
} RowWriter;

/*
 * True while index entries are being made.  An error leaves it set, which tells apply where the error came
 * from (W7).  replay_command() resets it.
 */
extern bool row_writer_in_index;

extern void row_writer_open(RowWriter *writer, ReplicatedTable *table);
extern void row_writer_close(RowWriter *writer);
/* A writer that outlives subtransactions needs this before one begins or commits, and after one has aborted. */
extern void row_writer_unpin(RowWriter *writer, bool aborted);

extern void row_writer_insert(RowWriter *writer, const char *bytes);
/*
 * Like row_writer_insert(), but a long run of rows is written in groups, as COPY does.  row_writer_flush() ends the run, and must
 * come before any other use of the table.
 */
extern void row_writer_append(RowWriter *writer, const char *bytes);
extern void row_writer_flush(RowWriter *writer);
/* The new version has no index entries yet: pass the result to one of the next two functions. */
extern CompatUpdateIndexes row_writer_update(RowWriter *writer, const char *bytes);
extern void row_writer_index_new(RowWriter *writer, CompatUpdateIndexes which);
extern void row_writer_index_at(RowWriter *writer, ItemPointer place, CompatUpdateIndexes which);
/* Computes an index entry in the executor's per-tuple memory.  Returns false if the predicate excludes the row. */
extern bool row_writer_form_entry(RowWriter *writer, IndexInfo *index, TupleTableSlot *row, Datum *values,
								  bool *nulls);

/* Whether PostgreSQL may compress the row of a virtual slot, or move values of it out of line. */
extern bool row_may_be_toasted(const TupleTableSlot *slot);

/* Inserts a list of length-prefixed rows (command/ddl_inputs.h). */
extern void rows_insert_list(ReplicatedTable *table, const char *rows, uint32 length);

/*
 * Stores each large row again as a joining node would, after DDL has changed how values are stored.  Raises 54000 if a row or
 * an index entry no longer fits.
 */
extern void rows_store_again(ReplicatedTable *table);

/* ---------------------------------------------------------------- rewriting a table */

/*
 * Moves the table to a new file that has only the rows that the active snapshot sees, or none.  Older
 * snapshots see no rows in it.  This gets rid of deleted rows, which an index build would otherwise include,
 * and could fail on, as long as some snapshot can see them.
 */
extern void rewrite_table(Oid table, bool with_rows);

#endif /* PAXOSKV_ROWS_ROW_WRITER_H */
