/*
 * schema_summary.h - what a node publishes about its catalogs in the last round of a comparison (M29), and sends with a copy (M51).
 */
#ifndef PAXOSKV_PRIMARY_TERM_SCHEMA_SUMMARY_H
#define PAXOSKV_PRIMARY_TERM_SCHEMA_SUMMARY_H

#include "postgres.h"

#include "base/set_sketch.h"
#include "frozen/logical/catalogs/description.h"

typedef struct SchemaSummary
{
	uint64 slot;
	const char *format;       /* summaries of different formats are not compared */
	bool has_settled_indexes; /* none is being built or dropped concurrently, or was left invalid by that */
	uint64 meanings[DESCRIBED_KINDS]; /* sums over the descriptions, like the next */
	uint64 hashes[DESCRIBED_KINDS];
	struct set_sketch sketch; /* of all objects, and of the rows of this round's tables */
	bool has_row_operators;   /* 0.6.0 neither sends nor reads the next field */
	uint64 n_row_operators[DESCRIBED_KINDS];
} SchemaSummary;

/* For the checker.  The second and third function need its frozen catalogs. */
extern SchemaSummary *summary_begin(uint64 slot);
extern void summary_add_rows(SchemaSummary *summary, Oid table, uint64 hash);
extern void summary_add_objects(SchemaSummary *summary);
/* Returns the value of the node's key: the fields in their order, with the sketch in base64. */
extern char *summary_text(const SchemaSummary *summary);

typedef struct SchemaDifference
{
	uint64 sum;         /* of the objects that differ; 0 if none does, or if that is not known */
	bool is_certain;    /* the objects differ in more than their wording */
	const char *detail; /* a sentence that names objects and tables, or NULL */
} SchemaDifference;

/* Compares what two nodes have published for the round of that slot. */
extern SchemaDifference summary_compare(uint32 node_id, uint32 other_id, uint64 slot);

/* Returns the text that ends a copy.  The receiver compares its objects with that, except for the roles in a restore. */
extern char *summary_of_copy(void);
extern SchemaDifference summary_compare_copy(const char *text, bool with_roles);

#endif /* PAXOSKV_PRIMARY_TERM_SCHEMA_SUMMARY_H */
