/*
 * schema_summary.c - sums up the descriptions of all replicated objects, and compares two nodes' sums.
 */
#include "postgres.h"

#include "catalog/pg_class.h"
#include "mb/pg_wchar.h"
#include "utils/builtins.h"

#include "frozen/logical/board.h"
#include "store/client/members.h"
#include "frozen/logical/catalogs/catalog_rows.h"
#include "frozen/logical/catalogs/description.h"
#include "frozen/logical/objects.h"
#include "frozen/logical/pending_index.h"
#include "frozen/logical/keeper/schema_summary.h"
#include "serving/term/term.h"

/* The catalogs of different major versions have different columns, so such nodes only compare which objects exist. */
#define NAMES_FORMAT "2/names"

#define INVALID_INDEXES                                                                                      \
	"SELECT oid FROM pg_index JOIN pg_class ON oid = indexrelid WHERE NOT indisvalid AND relkind = 'i'"

SchemaSummary *summary_begin(uint64 slot)
{
	SchemaSummary *summary = palloc0(sizeof(*summary));
	MembersView *view = palloc(sizeof(MembersView));

	summary->slot = slot;
	summary->format = DESCRIPTION_FORMAT;
	client_copy_members(view);
	for (uint32 i = 0; i < view->config.n_members; i++)
	{
		const char *major = term_node_fact(view->config.members[i].node_id, NODE_MAJOR);

		if (major != NULL && strcmp(major, PG_MAJORVERSION) != 0)
			summary->format = NAMES_FORMAT;
	}
	return summary;
}

void summary_add_rows(SchemaSummary *summary, Oid table, uint64 hash)
{
	sketch_add(&summary->sketch, psprintf("the rows of %s", catalog_object_name(RelationRelationId, table)),
			   hash);
}

static void add_object(const Description *description, void *argument)
{
	SchemaSummary *summary = argument;
	bool has_only_names = strcmp(summary->format, NAMES_FORMAT) == 0;
	uint64 hash = has_only_names
					  ? state_hash_bytes(0, description->name, (uint32) strlen(description->name)).low
					  : description->hash;
	uint64 n_operators = has_only_names ? 0 : description->n_row_operators;

	summary->meanings[description->kind] += has_only_names ? hash : description->meaning;
	summary->hashes[description->kind] += hash;
	summary->n_row_operators[description->kind] += n_operators;
	sketch_add(&summary->sketch, description->name, hash + n_operators);
}

void summary_add_objects(SchemaSummary *summary)
{
	PendingIndex pending;
	ListCell *cell;

	summary->has_settled_indexes = !pending_index_find(&pending);
	foreach (cell, catalog_query(INVALID_INDEXES, NULL))
		summary->has_settled_indexes &= !relation_is_replicated(atooid(lfirst(cell)));
	describe_all_objects(add_object, summary);
}

char *summary_text(const SchemaSummary *summary)
{
	Datum bytes =
		PointerGetDatum(cstring_to_text_with_len((const char *) &summary->sketch, sizeof(summary->sketch)));
	char *value =
		psprintf(UINT64_FORMAT " %s %d", summary->slot, summary->format, summary->has_settled_indexes);

	for (int i = 0; i < DESCRIBED_KINDS; i++)
		value = psprintf("%s " UINT64_FORMAT, value, summary->meanings[i]);
	for (int i = 0; i < DESCRIBED_KINDS; i++)
		value = psprintf("%s " UINT64_FORMAT, value, summary->hashes[i]);
	value = psprintf(
		"%s %s", value,
		TextDatumGetCString(DirectFunctionCall2(binary_encode, bytes, CStringGetTextDatum("base64"))));
	/* To 0.6.0, groups of four digits are more base64, and it ignores what follows the sketch. */
	for (int i = 0; i < DESCRIBED_KINDS; i++)
		value = psprintf("%s %020llu", value, (unsigned long long) summary->n_row_operators[i]);
	return value;
}

/* Returns NULL if there is no text, or if it is of another slot or in a format that this version does not know. */
static SchemaSummary *summary_parse(const char *text, uint64 slot)
{
	char *rest = unconstify(char *, text);
	SchemaSummary *summary = palloc0(sizeof(*summary));
	bytea *bytes;

	if (rest == NULL || strtou64(rest, &rest, 10) != slot || *rest++ != ' ' ||
		atoi(rest) != atoi(DESCRIPTION_FORMAT))
		return NULL;
	summary->format = pnstrdup(rest, strcspn(rest, " "));
	summary->has_settled_indexes = strtou64(rest + strlen(summary->format), &rest, 10) != 0;
	for (int i = 0; i < DESCRIBED_KINDS; i++)
		summary->meanings[i] = strtou64(rest, &rest, 10);
	for (int i = 0; i < DESCRIBED_KINDS; i++)
		summary->hashes[i] = strtou64(rest, &rest, 10);
	rest += strspn(rest, " ");
	bytes = DatumGetByteaP(DirectFunctionCall2(binary_decode,
											   CStringGetTextDatum(pnstrdup(rest, strcspn(rest, " "))),
											   CStringGetTextDatum("base64")));
	memcpy(&summary->sketch, VARDATA(bytes), Min(VARSIZE(bytes) - VARHDRSZ, sizeof(summary->sketch)));
	rest = strchr(rest, ' ');
	summary->has_row_operators = rest != NULL;
	for (int i = 0; i < DESCRIBED_KINDS && rest != NULL; i++)
		summary->n_row_operators[i] = strtou64(rest, &rest, 10);
	return summary;
}

static SchemaDifference compare(const SchemaSummary *a, const SchemaSummary *b, bool with_roles)
{
	SchemaDifference difference = {0};
	StringInfo names = makeStringInfo();
	char name[SKETCH_NAME_BYTES + 1];

	if (a == NULL || b == NULL || strcmp(a->format, b->format) != 0)
		return difference;
	for (int i = 0; i < DESCRIBED_KINDS; i++)
	{
		if (i == DESCRIBED_INDEX ? !a->has_settled_indexes || !b->has_settled_indexes
								 : i == DESCRIBED_ROLE && !with_roles)
			continue;
		difference.sum += a->hashes[i] - b->hashes[i];
		difference.is_certain |= a->meanings[i] != b->meanings[i];
		if (a->has_row_operators && b->has_row_operators && a->n_row_operators[i] != b->n_row_operators[i])
		{
			difference.sum += a->n_row_operators[i] - b->n_row_operators[i];
			difference.is_certain = true;
		}
	}
	/* A long name may have been cut within a character. */
	for (int i = 0; i < SKETCH_CELLS; i++)
		if (sketch_find_difference(&a->sketch, &b->sketch, i, name))
			appendStringInfo(names, "%s%.*s", names->len > 0 ? ", " : "",
							 pg_encoding_verifymbstr(PG_UTF8, name, (int) strlen(name)), name);
	if (names->len > 0)
		difference.detail = psprintf("The differences include %s.", names->data);
	return difference;
}

SchemaDifference summary_compare(uint32 node_id, uint32 other_id, uint64 slot)
{
	return compare(summary_parse(term_read_key(psprintf(PRIMARY_KEY_SCHEMA "%u", node_id)), slot),
				   summary_parse(term_read_key(psprintf(PRIMARY_KEY_SCHEMA "%u", other_id)), slot), true);
}

char *summary_of_copy(void)
{
	SchemaSummary summary = {.format = DESCRIPTION_FORMAT};

	summary_add_objects(&summary);
	return summary_text(&summary);
}

SchemaDifference summary_compare_copy(const char *text, bool with_roles)
{
	return compare(summary_parse(summary_of_copy(), 0), summary_parse(text, 0), with_roles);
}
