/*
 * paxos_execute_result.c - builds the jsonb result of paxos_execute(), using memory proportional to its size.
 *
 * PostgreSQL builds a jsonb value from a tree of all its parts, which takes about 400 bytes for a row of one
 * integer.  So each row is converted separately, and the containers around the rows are laid out here, in
 * jsonb's on-disk format (utils/jsonb.h).
 */
#include "postgres.h"

#include "executor/tuptable.h"
#include "funcapi.h"
#include "utils/builtins.h"
#include "utils/memutils.h"
#include "utils/numeric.h"

#include "pg_compat.h"
#include "store/client/errors.h"
#include "frozen/multiwriter/optimistic/paxos_execute.h"

/* The size limit of the result as jsonb.  It is in memory twice while it is being assembled. */
#define RETURNED_BYTES_MAX (64 << 20)

/* A jsonb array or object under construction. */
typedef struct Container
{
	StringInfoData entries; /* a JEntry for each child */
	StringInfoData data;
} Container;

struct ReturnedRows
{
	DestReceiver receiver; /* first, as its functions get a pointer to it */
	MemoryContext row_context;
	bool returns_rows;
	uint64 count;
	Container array;
	StringInfo text; /* NULL unless as_text was requested */
};

/* ---------------------------------------------------------------- containers */

static void init_container(Container *container)
{
	initStringInfo(&container->entries);
	initStringInfo(&container->data);
}

static uint32 count_children(const Container *container)
{
	return (uint32) container->entries.len / sizeof(JEntry);
}

/*
 * Pads for numbers and containers, which are aligned.  Returns the offset before the padding, which counts as
 * part of the child.
 */
static int begin_child(Container *container, JEntry type)
{
	int start = container->data.len;

	while ((type == JENTRY_ISNUMERIC || type == JENTRY_ISCONTAINER) && container->data.len % ALIGNOF_INT != 0)
		appendStringInfoChar(&container->data, '\0');
	return start;
}

/* Every JB_OFFSET_STRIDE'th entry holds the child's end offset, and the others hold its length. */
static void end_child(Container *container, JEntry type, int start)
{
	JEntry entry = count_children(container) % JB_OFFSET_STRIDE == 0
					   ? type | JENTRY_HAS_OFF | (JEntry) container->data.len
					   : type | (JEntry) (container->data.len - start);

	Assert(start <= container->data.len);

	appendBinaryStringInfo(&container->entries, (const char *) &entry, sizeof(entry));
}

static void add_child(Container *container, JEntry type, const void *bytes, Size length)
{
	int start = begin_child(container, type);

	appendBinaryStringInfo(&container->data, bytes, (int) length);
	end_child(container, type, start);
}

static void add_number(Container *container, uint64 value)
{
	Numeric number = int64_to_numeric((int64) value);

	add_child(container, JENTRY_ISNUMERIC, number, VARSIZE(number));
}

static void append_container(StringInfo to, uint32 header, const Container *container)
{
	appendBinaryStringInfo(to, (const char *) &header, sizeof(header));
	appendBinaryStringInfo(to, container->entries.data, container->entries.len);
	appendBinaryStringInfo(to, container->data.data, container->data.len);
}

/* ---------------------------------------------------------------- receiving rows */

void returned_discard(ReturnedRows *rows)
{
	resetStringInfo(&rows->array.entries);
	resetStringInfo(&rows->array.data);
	if (rows->text != NULL)
		resetStringInfo(rows->text);
	rows->count = 0;
	rows->returns_rows = false;
}

static void on_startup(DestReceiver *receiver, int operation, TupleDesc columns)
{
	returned_discard((ReturnedRows *) receiver);
	((ReturnedRows *) receiver)->returns_rows = true;
}

static char *row_as_json(TupleTableSlot *slot)
{
	BlessTupleDesc(slot->tts_tupleDescriptor);
	return TextDatumGetCString(DirectFunctionCall1(row_to_json, ExecFetchSlotHeapTupleDatum(slot)));
}

/* Some json values are not valid jsonb.  Converting now makes them fail before the change is submitted. */
static void add_row(ReturnedRows *rows, const char *json)
{
	Jsonb *row = DatumGetJsonbP(DirectFunctionCall1(jsonb_in, CStringGetDatum(json)));

	if ((Size) rows->array.entries.len + (Size) rows->array.data.len + VARSIZE(row) > RETURNED_BYTES_MAX)
		ereport(ERROR,
				(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED), errmsg("result of paxos_execute() is too large"),
				 errdetail("The limit is %d MB. Nothing was changed.", RETURNED_BYTES_MAX >> 20),
				 errhint("Read the rows with an ordinary query.")));
	add_child(&rows->array, JENTRY_ISCONTAINER, &row->root, VARSIZE(row) - VARHDRSZ);
	if (rows->text != NULL)
	{
		appendStringInfo(rows->text, "%s%s", rows->count > 0 ? "," : "", json);
		client_check_command_bytes((uint64) rows->text->len);
	}
	rows->count++;
}

static bool on_row(TupleTableSlot *slot, DestReceiver *receiver)
{
	ReturnedRows *rows = (ReturnedRows *) receiver;
	MemoryContext context = MemoryContextSwitchTo(rows->row_context);

	add_row(rows, row_as_json(slot));
	MemoryContextSwitchTo(context);
	MemoryContextReset(rows->row_context);
	return true;
}

static void do_nothing(DestReceiver *receiver)
{
}

ReturnedRows *returned_create(bool as_text)
{
	ReturnedRows *rows = palloc0(sizeof(*rows));

	rows->receiver = (DestReceiver){on_row, on_startup, do_nothing, do_nothing, DestTuplestore};
	rows->row_context = AllocSetContextCreate(CurrentMemoryContext, "paxoskv row", ALLOCSET_DEFAULT_SIZES);
	init_container(&rows->array);
	rows->text = as_text ? makeStringInfo() : NULL;
	return rows;
}

DestReceiver *returned_receiver(ReturnedRows *rows)
{
	return &rows->receiver;
}

void returned_finish(ReturnedRows *rows, uint64 processed)
{
	if (!rows->returns_rows)
		rows->count = processed;
}

/* ---------------------------------------------------------------- the result */

void returned_append_text(const ReturnedRows *rows, StringInfo to)
{
	Assert(rows->text != NULL);

	appendStringInfo(to, "\"rows\": " UINT64_FORMAT ", \"returned\": [%s]", rows->count, rows->text->data);
}

/* Returns the end of the JSON object that starts here, or the end of the string if it is incomplete. */
static const char *skip_object(const char *at)
{
	bool in_string = false;
	int depth = 0;

	for (; *at != '\0'; at++)
		if (in_string && *at == '\\' && at[1] != '\0')
			at++;
		else if (*at == '"')
			in_string = !in_string;
		else if (!in_string && *at == '{')
			depth++;
		else if (!in_string && *at == '}' && --depth == 0)
			return at + 1;
	return at;
}

ReturnedRows *returned_from_text(const char *members)
{
	ReturnedRows *rows = returned_create(false);
	MemoryContext context = MemoryContextSwitchTo(rows->row_context);
	const char *count = strchr(members, ':');
	const char *end;

	if (count == NULL)
		elog(ERROR, "stored result of paxos_execute() is malformed");
	for (const char *row = strchr(count, '{'); row != NULL; row = strchr(end, '{'))
	{
		end = skip_object(row);
		add_row(rows, pnstrdup(row, (Size) (end - row)));
		MemoryContextReset(rows->row_context);
	}
	MemoryContextSwitchTo(context);
	rows->count = strtou64(count + 1, NULL, 10);
	return rows;
}

/* An object has all keys first, sorted by length and then by their bytes, and then the values in the same order. */
Jsonb *returned_as_jsonb(const ReturnedRows *rows, uint64 revision)
{
	static const char *const keys[] = {"rows", "returned", "revision"};
	const uint32 header = JB_FOBJECT | lengthof(keys);
	Container object;
	char *value;
	Size head;
	int start;

	init_container(&object);
	for (int i = 0; i < (int) lengthof(keys); i++)
		add_child(&object, JENTRY_ISSTRING, keys[i], strlen(keys[i]));
	add_number(&object, rows->count);
	start = begin_child(&object, JENTRY_ISCONTAINER);
	append_container(&object.data, JB_FARRAY | count_children(&rows->array), &rows->array);
	end_child(&object, JENTRY_ISCONTAINER, start);
	if (revision == 0)
		add_child(&object, JENTRY_ISNULL, "", 0);
	else
		add_number(&object, revision);
	/* The headers are put in front of the data where it is, which saves a third copy. */
	head = VARHDRSZ + sizeof(header) + (Size) object.entries.len;
	enlargeStringInfo(&object.data, (int) head);
	value = object.data.data;
	memmove(value + head, value, (Size) object.data.len);
	SET_VARSIZE(value, head + (Size) object.data.len);
	memcpy(value + VARHDRSZ, &header, sizeof(header));
	memcpy(value + VARHDRSZ + sizeof(header), object.entries.data, (Size) object.entries.len);
	return (Jsonb *) value;
}
