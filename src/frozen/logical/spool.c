/*
 * spool.c - encodes steps, keeps those of the current transaction, and maintains the DDL history.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "catalog/indexing.h"
#include "commands/tablespace.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "storage/fd.h"
#include "utils/builtins.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/resowner.h"
#include "utils/snapmgr.h"

#include "frozen/logical/replay_queue.h"
#include "store/catalog/store_tables.h"
#include "libs/command/row.h"
#include "frozen/logical/frozen_catalog.h"
#include "frozen/logical/spool.h"
#include "store/catalog/text_row.h"
#include "store/shared/settings.h"

/* ---------------------------------------------------------------- building a step */

void step_begin(StringInfo step, enum step_kind kind)
{
	resetStringInfo(step);
	appendStringInfoSpaces(step, STEP_HEADER_BYTES);
	step->data[0] = (char) kind;
}

void step_end(StringInfo step)
{
	put_u32((uint8 *) step->data + 1, (uint32) (step->len - STEP_HEADER_BYTES));
}

StringInfo step_of_fields(enum step_kind kind, const List *fields)
{
	StringInfo step = makeStringInfo();

	step_begin(step, kind);
	text_row_append(step, fields);
	step_end(step);
	return step;
}

char *step_hex(const char *bytes, Size length)
{
	char *hex = palloc0(2 * length + 1);

	(void) hex_encode(bytes, length, hex);
	return hex;
}

void step_refuse_malformed(void)
{
	ereport(ERROR, (errcode(ERRCODE_DATA_CORRUPTED),
					errmsg("transaction of the primary contains a malformed step")));
}

List *step_fields(const char *payload, uint32 length, int least)
{
	if (!row_is_whole(payload, length) || row_open(payload).n_columns < least)
		step_refuse_malformed();
	return text_row_read(payload);
}

int64 step_number(const char *field)
{
	if (field == NULL)
		step_refuse_malformed();
	return pg_strtoint64(field);
}

List *step_attach(List *fields, const char *name, const List *texts)
{
	StringInfoData value;
	ListCell *cell;

	if (texts == NIL)
		return fields;
	initStringInfo(&value);
	foreach (cell, texts)
		appendStringInfo(&value, "%zu:%s", strlen(lfirst(cell)), (const char *) lfirst(cell));
	return lappend(lappend(fields, unconstify(char *, name)), value.data);
}

List *step_attachment(const List *fields, const char *name)
{
	List *texts = NIL;
	char *rest = "";

	for (int i = DDL_FIELDS; i + 1 < list_length(fields); i += 2)
		if (strcmp(list_nth(fields, i), name) == 0)
			rest = list_nth(fields, i + 1);
	while (*rest != '\0')
	{
		size_t length = strtoul(rest, &rest, 10);

		if (*rest != ':' || strnlen(rest + 1, length) != length)
			step_refuse_malformed();
		texts = lappend(texts, pnstrdup(rest + 1, length));
		rest += 1 + length;
	}
	return texts;
}

void step_send(StepSink sink, enum step_kind kind, const List *fields)
{
	StringInfo step = step_of_fields(kind, fields);

	sink(step->data, (Size) step->len);
	pfree(step->data);
	pfree(step);
}

void step_send_object(StepSink sink, ListAction action, ListedKind kind, const char *name,
					  const char *new_name)
{
	step_send(sink, STEP_OBJECT,
			  list_make4(psprintf("%c", action), psprintf("%c", kind), unconstify(char *, name),
						 unconstify(char *, new_name)));
}

void steps_cut(StringInfo pending, const char *bytes, Size length, StepVisitor visit, void *argument)
{
	int done = 0;

	appendBinaryStringInfo(pending, bytes, (int) length);
	while (pending->len - done >= STEP_HEADER_BYTES)
	{
		const char *step = pending->data + done;
		uint32 payload_length = get_u32((const uint8 *) step + 1);

		if (payload_length > (uint32) (pending->len - done - STEP_HEADER_BYTES))
			break;
		CHECK_FOR_INTERRUPTS();
		visit(argument, (enum step_kind) step[0], step + STEP_HEADER_BYTES, payload_length);
		done += STEP_HEADER_BYTES + (int) payload_length;
	}
	if (done == 0)
		return;
	pending->len -= done;
	memmove(pending->data, pending->data + done, (Size) pending->len);
}

/* ---------------------------------------------------------------- the transaction's steps */

/* The length of the steps when a subtransaction added its first one. */
typedef struct SpoolMark
{
	SubTransactionId subtransaction;
	uint64 length;
} SpoolMark;

/* A full part in the temporary file.  It is compressed if it is shorter than part_bytes(). */
typedef struct SpilledPart
{
	uint64 position;
	uint32 length;
	uint64 slot; /* if it is among the first n_sent */
} SpilledPart;

/*
 * Everything is in TopTransactionContext.  The first "in_file" bytes of the steps are in the file, and the rest in "tail".  A rollback
 * must not read the file, so it can leave "length" below "in_file" until the next write.
 */
static struct
{
	StringInfoData tail;
	File file; /* or 0 */
	List *spilled;
	char *last_read;
	uint64 in_file;
	uint64 length;
	uint64 n_sent;
	List *marks;
	bool has_ddl;
} spool;

/* A part leaves room in its command for the transaction's keys. */
static uint64 part_bytes(void)
{
	return (uint64) Min(STEPS_PART_BYTES_MAX, paxoskv_max_command_size / 4);
}

/* The file must outlive the current subtransaction. */
static void create_file(void)
{
	ResourceOwner owner = CurrentResourceOwner;

	PrepareTempTablespaces();
	CurrentResourceOwner = TopTransactionResourceOwner;
	spool.file = OpenTemporaryFile(false);
	CurrentResourceOwner = owner;
}

/* A BufFile would keep the bytes of a failed write, and fail on them again at COMMIT, even if their savepoint has been rolled back. */
static void write_stored(const SpilledPart *part, char *bytes)
{
	if (spool.file == 0)
		create_file();
	if (FileWrite(spool.file, bytes, (int) part->length, (off_t) part->position, WAIT_EVENT_BUFFILE_WRITE) !=
		(int) part->length)
		ereport(ERROR, (errcode_for_file_access(),
						errmsg("could not write to the transaction's temporary file: %m")));
}

/* A part would be compressed for its command anyway, and doing that now saves most of the file's I/O. */
static void spill_tail(void)
{
	MemoryContext context = MemoryContextSwitchTo(TopTransactionContext);
	const SpilledPart *previous = spool.spilled != NIL ? llast(spool.spilled) : NULL;
	SpilledPart *part = palloc(sizeof(*part));
	char *compressed = NULL;

	*part = (SpilledPart){.position = previous != NULL ? previous->position + previous->length : 0,
						  .length = (uint32) spool.tail.len};
#ifdef USE_LZ4
	compressed = replay_queue_compress(spool.tail.data, &part->length);
#endif
	write_stored(part, compressed != NULL ? compressed : spool.tail.data);
	if (compressed != NULL)
		pfree(compressed);
	spool.spilled = lappend(spool.spilled, part);
	MemoryContextSwitchTo(context);
	spool.in_file += (uint64) spool.tail.len;
	resetStringInfo(&spool.tail);
}

/* Returns the part as it is stored, in a buffer that has room for its expanded form. */
static char *read_stored(const SpilledPart *part)
{
	if (spool.last_read == NULL)
		spool.last_read = MemoryContextAlloc(TopTransactionContext, part_bytes());
	if (FileRead(spool.file, spool.last_read, (int) part->length, (off_t) part->position,
				 WAIT_EVENT_BUFFILE_READ) != (int) part->length)
		ereport(ERROR,
				(errcode_for_file_access(), errmsg("could not read the transaction's temporary file")));
	return spool.last_read;
}

static const char *read_expanded(const SpilledPart *part)
{
	char *bytes = read_stored(part);

	if (part->length < part_bytes())
	{
		Datum compressed = replay_queue_datum(bytes, part->length, true);
		bytea *steps = DatumGetByteaP(compressed);

		if (VARSIZE(steps) - VARHDRSZ != part_bytes())
			elog(ERROR, "a part in the transaction's temporary file has the wrong length");
		memcpy(bytes, VARDATA(steps), part_bytes());
		pfree(steps);
		pfree(DatumGetPointer(compressed));
	}
	return bytes;
}

/* After a rollback, the part in which the steps now end becomes the tail again. */
static void restore_tail(void)
{
	int number = (int) (spool.length / part_bytes());

	Assert(spool.tail.len == 0);
	appendBinaryStringInfo(&spool.tail, read_expanded(list_nth(spool.spilled, number)),
						   (int) (spool.length % part_bytes()));
	spool.spilled = list_truncate(spool.spilled, number);
	spool.in_file = number * part_bytes();
}

static void mark_subtransaction(void)
{
	SubTransactionId id = GetCurrentSubTransactionId();
	MemoryContext context = MemoryContextSwitchTo(TopTransactionContext);

	if (spool.tail.data == NULL)
		initStringInfo(&spool.tail);
	if (spool.marks == NIL || ((SpoolMark *) llast(spool.marks))->subtransaction < id)
	{
		SpoolMark *mark = palloc(sizeof(*mark));

		*mark = (SpoolMark){id, spool.length};
		spool.marks = lappend(spool.marks, mark);
	}
	MemoryContextSwitchTo(context);
}

void spool_write(const char *bytes, Size length)
{
	mark_subtransaction();
	if (spool.length < spool.in_file)
		restore_tail();
	while (length > 0)
	{
		Size piece;

		if ((uint64) spool.tail.len == part_bytes())
			spill_tail();
		piece = Min(length, part_bytes() - (uint64) spool.tail.len);
		appendBinaryStringInfo(&spool.tail, bytes, (int) piece);
		spool.length += piece;
		bytes += piece;
		length -= piece;
	}
}

const char *spool_in_memory(void)
{
	return spool.in_file == 0 ? spool.tail.data : NULL;
}

bool spool_has_ddl(void)
{
	return spool.has_ddl;
}

uint64 spool_length(void)
{
	return spool.length;
}

uint64 spool_parts(void)
{
	return (spool.length + part_bytes() - 1) / part_bytes();
}

const char *spool_part(uint64 number, uint32 *length)
{
	uint64 position = number * part_bytes();

	*length = (uint32) Min(part_bytes(), spool.length - position);
	return position < spool.in_file ? read_expanded(list_nth(spool.spilled, (int) number)) : spool.tail.data;
}

const char *spool_compressed_part(uint64 number, uint32 *length)
{
	const SpilledPart *part = list_nth(spool.spilled, (int) number);

	Assert(number + 1 < spool_parts());
	*length = part->length;
	return part->length < part_bytes() ? read_stored(part) : NULL;
}

uint64 spool_sent_parts(void)
{
	return spool.n_sent;
}

bool spool_has_unsent_leading_part(void)
{
	return spool.length > (spool.n_sent + 1) * part_bytes();
}

void spool_note_sent(uint64 slot)
{
	Assert(spool_has_unsent_leading_part());
	((SpilledPart *) list_nth(spool.spilled, (int) spool.n_sent++))->slot = slot;
}

uint64 spool_last_sent_slot(void)
{
	return spool.n_sent > 0 ? ((SpilledPart *) list_nth(spool.spilled, (int) spool.n_sent - 1))->slot : 0;
}

void spool_close(void)
{
	if (spool.file != 0)
		FileClose(spool.file);
	spool.file = 0;
}

void spool_end_transaction(void)
{
	memset(&spool, 0, sizeof(spool));
	history_is_passive = false;
}

/* Subtransaction IDs only increase, so the marks of an aborted one and its children are the last ones. */
void spool_subxact_event(SubXactEvent event, SubTransactionId id)
{
	if (event != SUBXACT_EVENT_ABORT_SUB)
		return;
	history_is_passive = false;
	while (spool.marks != NIL && ((SpoolMark *) llast(spool.marks))->subtransaction >= id)
	{
		spool.length = ((SpoolMark *) llast(spool.marks))->length;
		spool.tail.len = (int) (spool.length - Min(spool.in_file, spool.length));
		/* The part in which the steps now end will be sent again, even if it is full, because it may be the last one. */
		spool.n_sent = Min(spool.n_sent, Max(spool_parts(), 1) - 1);
		pfree(llast(spool.marks));
		spool.marks = list_delete_last(spool.marks);
	}
}

/* ---------------------------------------------------------------- the DDL history */

bool history_is_passive = false;

static void insert_step(const char *step, Size length)
{
	Relation table = table_open(store_relation_id(HISTORY_TABLE), RowExclusiveLock);
	bool nulls[] = {false, false};
	Datum values[] = {Int64GetDatum(1), store_bytes_datum(step, length)};

	PushActiveSnapshot(GetTransactionSnapshot());
	CatalogTupleInsert(table, heap_form_tuple(RelationGetDescr(table), values, nulls));
	PopActiveSnapshot();
	table_close(table, NoLock);
	CommandCounterIncrement();
}

void history_clear(void)
{
	CommandCounterIncrement();
	PushActiveSnapshot(GetLatestSnapshot());
	store_table_empty(HISTORY_TABLE);
	PopActiveSnapshot();
	CommandCounterIncrement();
}

bool step_builds_index_concurrently(const List *fields)
{
	static const char *const beginnings[] = {"CREATE INDEX CONCURRENTLY ",
											 "CREATE UNIQUE INDEX CONCURRENTLY "};
	const char *sql = list_nth(fields, DDL_SQL);

	/* The primary has generated the text of such a step, so its beginning is known. */
	return sql != NULL && list_nth(fields, DDL_RESULT) != NULL &&
		   (strncmp(sql, beginnings[0], strlen(beginnings[0])) == 0 ||
			strncmp(sql, beginnings[1], strlen(beginnings[1])) == 0);
}

void history_append(const char *step, Size length)
{
	history_clear();
	if (length >= STEP_HEADER_BYTES && step[0] == STEP_DDL &&
		step_builds_index_concurrently(
			step_fields(step + STEP_HEADER_BYTES, (uint32) length - STEP_HEADER_BYTES, DDL_FIELDS)))
		insert_step(step, length);
}

List *history_last_ddl(void)
{
	Relation table = store_open_table(HISTORY_TABLE);
	Relation index = index_open(RelationGetReplicaIndex(table), AccessShareLock);
	SysScanDesc scan = systable_beginscan_ordered(table, index, frozen_snapshot_or(SnapshotSelf), 0, NULL);
	HeapTuple last = systable_getnext_ordered(scan, BackwardScanDirection);
	List *fields = NIL;
	bool is_null;

	if (HeapTupleIsValid(last))
	{
		bytea *step = DatumGetByteaPCopy(heap_getattr(last, 2, RelationGetDescr(table), &is_null));
		uint32 length = VARSIZE(step) - VARHDRSZ;

		if (length >= STEP_HEADER_BYTES && VARDATA(step)[0] == STEP_DDL)
			fields = step_fields(VARDATA(step) + STEP_HEADER_BYTES, length - STEP_HEADER_BYTES, DDL_FIELDS);
	}
	systable_endscan_ordered(scan);
	index_close(index, AccessShareLock);
	table_close(table, AccessShareLock);
	return fields;
}

void history_write(const char *step, Size length)
{
	if (!history_is_passive)
		history_append(step, length);
	else if (step[0] != STEP_OBJECT)
		return;
	else
	{
		char header[STEP_HEADER_BYTES] = {STEP_HISTORY};

		put_u32((uint8 *) header + 1, (uint32) length);
		spool_write(header, sizeof(header));
	}
	spool_write(step, length);
}

void history_record(enum step_kind kind, const List *fields)
{
	spool.has_ddl |= kind == STEP_DDL;
	step_send(history_write, kind, fields);
}

void history_record_object(ListAction action, ListedKind kind, const char *name, const char *new_name)
{
	objects_change(action, kind, name, new_name);
	step_send_object(history_write, action, kind, name, new_name);
}
