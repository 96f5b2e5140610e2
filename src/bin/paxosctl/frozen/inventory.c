/*
 * inventory.c - hashes the tables, sequences and statements in a stream of steps, and compares two such streams.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libs/command/row.h"
#include "libs/command/steps.h"

#include "backup/backup_contents.h"
#include "inventory.h"
#include "outline.h"
#include "say.h"

#define DIFFERENCES_SHOWN 20
#define ITEMS_PER_ALLOCATION 1024

struct item
{
	char *label;
	struct state_hash identity; /* of a relation's name, or of a statement's outline */
	struct state_hash content;
	uint64_t rows;
	bool is_paired;
};

/* ---------------------------------------------------------------- reading steps */

static struct state_hash hash_fields(const char *payload, uint32_t length, int count)
{
	struct state_hash hash = {0, 0};

	for (int i = 0; i < count; i++)
	{
		char *field = step_field(payload, length, i);

		hash = state_hash_bytes(hash.low, field, (uint32_t) strlen(field));
		free(field);
	}
	return hash;
}

static void add_item(struct items *items, struct item item)
{
	if (items->count % ITEMS_PER_ALLOCATION == 0)
		items->item = resize(items->item, (items->count + ITEMS_PER_ALLOCATION) * sizeof item);
	items->item[items->count++] = item;
}

/* The step begins with the schema and the name.  Its first "compared" fields must be the same after a restore. */
static void add_relation(struct items *items, const char *noun, const char *payload, uint32_t length,
						 int compared)
{
	char *name = step_relation(payload, length);

	add_item(items, (struct item){.label = format_text("%s %s", noun, name),
								  .identity = hash_fields(payload, length, 2),
								  .content = hash_fields(payload, length, compared)});
	free(name);
}

static void add_statement(struct inventory *inventory, const char *payload, uint32_t length)
{
	struct outline outline;
	char *sql;

	free(inventory->superuser);
	inventory->superuser = step_field(payload, length, DDL_BOOTSTRAP_ROLE);
	if (!inventory->has_dump)
		return;
	sql = step_field(payload, length, DDL_SQL);
	outline = outline_of(sql);
	add_item(&inventory->items[ITEM_STATEMENT],
			 (struct item){.label = format_text("statement \"%.*s\"", outline.title_length, outline.title),
						   .identity = outline.stable,
						   .content = outline.whole});
	free(sql);
}

static void add_settings(struct inventory *inventory, const char *payload, uint32_t length)
{
	char *role = step_field(payload, length, 0);

	add_item(
		&inventory->items[ITEM_STATEMENT],
		(struct item){.label = format_text("the configuration of %s", role[0] != '\0' ? role : "all roles"),
					  .identity = hash_fields(payload, length, 3)});
	free(role);
}

/* A table's STEP_TABLE and its rows follow its STEP_EMPTY.  Malformed steps are left for the server to reject. */
static void add_step(struct inventory *inventory, char kind, const char *payload, uint32_t length)
{
	struct items *tables = &inventory->items[ITEM_TABLE];

	free(inventory->summary);
	inventory->summary = kind == STEP_COPY_NOTE ? step_field(payload, length, NOTE_FIELDS) : NULL;
	if ((kind == STEP_INSERT || kind == STEP_TABLE) && tables->count > 0)
	{
		struct item *table = &tables->item[tables->count - 1];

		table->content =
			state_hash_add(table->content, kind == STEP_INSERT ? state_hash_bytes(0, payload, length)
															   : hash_fields(payload, length, 3));
		table->rows += kind == STEP_INSERT;
		inventory->rows += kind == STEP_INSERT;
	}
	else if (kind == STEP_EMPTY)
		add_relation(tables, "table", payload, length, 3);
	else if (kind == STEP_SEQUENCE)
		add_relation(&inventory->items[ITEM_SEQUENCE], "sequence", payload, length, 4);
	else if (kind == STEP_DDL)
		add_statement(inventory, payload, length);
	else if (kind == STEP_SETTINGS && inventory->has_dump)
		add_settings(inventory, payload, length);
	else if (kind == STEP_COPY_BEGIN)
		inventory->has_dump = true;
}

void inventory_add(struct inventory *inventory, const SnapshotChunk *chunk, const uint8_t *payload)
{
	size_t left = inventory->unparsed_bytes + chunk->length;
	const char *next;

	inventory->has_queue |= chunk->kind == CHUNK_QUEUED;
	if (chunk->kind != CHUNK_STEPS || chunk->length == 0)
		return;
	inventory->has_steps = true;
	next = inventory->unparsed = resize(inventory->unparsed, left);
	memcpy(inventory->unparsed + inventory->unparsed_bytes, payload, chunk->length);
	while (left >= STEP_HEADER_BYTES && get_u32((const uint8_t *) next + 1) <= left - STEP_HEADER_BYTES)
	{
		uint32_t length = get_u32((const uint8_t *) next + 1);

		add_step(inventory, next[0], next + STEP_HEADER_BYTES, length);
		next += STEP_HEADER_BYTES + length;
		left -= STEP_HEADER_BYTES + length;
	}
	if (next != inventory->unparsed)
		memmove(inventory->unparsed, next, left);
	inventory->unparsed_bytes = left;
}

/* The beginning of a summary (logical/keeper/schema_summary.h), as text. */
struct meaning
{
	char format[16];
	char has_settled_indexes;
	char objects[24];
	char indexes[24];
	char row_operators[2][24]; /* in objects and in indexes; empty in a backup of 0.6.0 */
};

static bool parse_meaning(const char *summary, struct meaning *meaning)
{
	return summary != NULL &&
		   sscanf(summary, "0 %15s %c %23s %23s %*s %*s %*s %*s %*[^ ] %23s %23s", meaning->format,
				  &meaning->has_settled_indexes, meaning->objects, meaning->indexes,
				  meaning->row_operators[0], meaning->row_operators[1]) >= 4;
}

static bool has_same_operators(const char *a, const char *b)
{
	return a[0] == '\0' || b[0] == '\0' || strcmp(a, b) == 0;
}

bool inventory_has_same_meaning(const struct inventory *backup, const struct inventory *restored)
{
	struct meaning a = {0};
	struct meaning b = {0};

	if (!parse_meaning(backup->summary, &a) || !parse_meaning(restored->summary, &b) ||
		strcmp(a.format, b.format) != 0)
		return true;
	return strcmp(a.objects, b.objects) == 0 && has_same_operators(a.row_operators[0], b.row_operators[0]) &&
		   (a.has_settled_indexes == '0' || (strcmp(a.indexes, b.indexes) == 0 &&
											 has_same_operators(a.row_operators[1], b.row_operators[1])));
}

void inventory_free(struct inventory *inventory)
{
	for (int kind = 0; kind < ITEM_KINDS; kind++)
	{
		for (size_t i = 0; i < inventory->items[kind].count; i++)
			free(inventory->items[kind].item[i].label);
		free(inventory->items[kind].item);
	}
	free(inventory->superuser);
	free(inventory->summary);
	free(inventory->unparsed);
}

/* ---------------------------------------------------------------- comparing */

static int compare_identities(const void *a, const void *b)
{
	return memcmp(&((const struct item *) a)->identity, &((const struct item *) b)->identity,
				  sizeof(struct state_hash));
}

static int compare_items(const void *a, const void *b)
{
	int order = compare_identities(a, b);

	if (order != 0)
		return order;
	return memcmp(&((const struct item *) a)->content, &((const struct item *) b)->content,
				  sizeof(struct state_hash));
}

static void report_change(const struct item *old, const struct item *new, enum item_kind kind,
						  struct differences *differences)
{
	size_t *count = kind == ITEM_STATEMENT ? &differences->reworded : &differences->errors;

	if (++*count > DIFFERENCES_SHOWN)
		return;
	if (kind == ITEM_STATEMENT)
		remark("%s has a differently written expression or version after the restore", old->label);
	else if (old->rows != new->rows)
		complain("%s has %" PRIu64 " rows in the backup, but %" PRIu64 " after the restore", old->label,
				 old->rows, new->rows);
	else
		complain("%s has different contents after the restore", old->label);
}

/* Merges two sorted lists, and pairs the remaining items that "compare" finds equal. */
static void pair_items(struct items *old, struct items *new, int (*compare)(const void *, const void *),
					   enum item_kind kind, struct differences *differences)
{
	for (size_t i = 0, j = 0; i < old->count && j < new->count;)
	{
		struct item *left = &old->item[i];
		struct item *right = &new->item[j];
		int order = left->is_paired ? -1 : right->is_paired ? 1 : compare(left, right);

		i += order <= 0;
		j += order >= 0;
		if (order != 0)
			continue;
		left->is_paired = right->is_paired = true;
		if (compare_items(left, right) != 0)
			report_change(left, right, kind, differences);
	}
}

static void report_unpaired(const struct items *items, const char *place, struct differences *differences)
{
	for (size_t i = 0; i < items->count; i++)
	{
		if (!items->item[i].is_paired && ++differences->errors <= DIFFERENCES_SHOWN)
			complain("only %s has %s", place, items->item[i].label);
	}
}

void inventory_compare(struct inventory *backup, struct inventory *restored, enum item_kind kind,
					   struct differences *differences)
{
	struct items *old = &backup->items[kind];
	struct items *new = &restored->items[kind];

	if (old->count > 0 && new->count > 0)
	{
		qsort(old->item, old->count, sizeof *old->item, compare_items);
		qsort(new->item, new->count, sizeof *new->item, compare_items);
	}
	pair_items(old, new, compare_items, kind, differences);
	pair_items(old, new, compare_identities, kind, differences);
	report_unpaired(old, "the backup", differences);
	/* A newer version of an extension can have more relations.  Any others show as statements. */
	if (kind == ITEM_STATEMENT)
		report_unpaired(new, "the restored database", differences);
}
