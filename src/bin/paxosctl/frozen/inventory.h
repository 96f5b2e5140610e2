/*
 * inventory.h - summarizes the steps of primary mode in a backup, so that two backups can be compared.
 *
 * It keeps a name and hashes for each table, sequence and statement.  Its size does not depend on the number of rows.
 */
#ifndef INVENTORY_H
#define INVENTORY_H

#include <stdbool.h>

#include "libs/command/snapshot_format.h"

enum item_kind
{
	ITEM_TABLE,
	ITEM_SEQUENCE,
	ITEM_STATEMENT,
	ITEM_KINDS
};

struct items
{
	struct item *item;
	size_t count;
};

/* Zero-initialize it. */
struct inventory
{
	struct items items[ITEM_KINDS];
	uint64_t rows;
	bool has_steps;
	bool has_dump;   /* the statements describe the schemas, and are not a DDL history */
	bool has_queue;  /* the backup has transactions that its node had not yet replayed */
	char *superuser; /* the name of the bootstrap superuser, or NULL if no statement has told */
	char *summary;   /* of the objects, from the note that ends the steps (M51); or NULL */

	char *unparsed; /* the beginning of a step that continues in the next chunk */
	size_t unparsed_bytes;
};

void inventory_add(struct inventory *inventory, const SnapshotChunk *chunk, const uint8_t *payload);

struct differences
{
	size_t errors;
	size_t reworded; /* statements that differ only outside of their outlines (outline.h) */
};

/* Compares the items of one kind, reports the first differences, and adds to the counts.  Call it once for each kind. */
void inventory_compare(struct inventory *backup, struct inventory *restored, enum item_kind kind,
					   struct differences *differences);

/* Whether the servers have found the same meaning in the definitions, as far as their summaries can tell. */
bool inventory_has_same_meaning(const struct inventory *backup, const struct inventory *restored);

void inventory_free(struct inventory *inventory);

#endif /* INVENTORY_H */
