/*
 * dump_session.c - answers pg_dump's queries in the current transaction.
 *
 * pg_dump does not connect to the server, but to the process that has started it.  So it needs no credential, no line in pg_hba.conf and
 * no connection slot, and sees exactly the snapshot of the rows.  Its LOCK TABLE statements can be ignored, which would otherwise limit
 * the number of tables.  For a schema, it only uses the simple query protocol.
 */
#include "postgres.h"

#include <sys/socket.h>

#include "access/transam.h"
#include "catalog/pg_collation.h"
#include "commands/prepare.h"
#include "executor/spi.h"
#include "libpq/pqformat.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "storage/latch.h"
#include "tcop/utility.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"

#include "pg_compat.h"
#include "store/client/relation_locks.h"
#include "frozen/logical/copies/dump_session.h"

#define FLUSH_BYTES 65536

typedef struct DumpSession
{
	DestReceiver receiver; /* must be first */
	pgsocket socket;
	StringInfoData input; /* the body of the last message */
	StringInfoData output;
	List *prepared; /* names */
	MemoryContext memory;
	MemoryContext query_memory;
	MemoryContext row_memory;
} DumpSession;

/* ---------------------------------------------------------------- messages */

/* Returns false if the client has gone.  Its exit status then tells why. */
static bool transfer(const DumpSession *session, char *bytes, int length, int event)
{
	while (length > 0)
	{
		ssize_t n = event == WL_SOCKET_READABLE ? recv(session->socket, bytes, length, 0)
												: send(session->socket, bytes, length, MSG_NOSIGNAL);

		if (n > 0)
		{
			bytes += n;
			length -= (int) n;
			continue;
		}
		if (n == 0 || (errno != EAGAIN && errno != EINTR))
			return false;
		/* Waking up uses CPU time, by which the consensus worker tells that a sender is at work. */
		(void) WaitLatchOrSocket(MyLatch, event | WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH,
								 session->socket, 1000, compat_wait_event("PaxoskvSnapshot"));
		ResetLatch(MyLatch);
		CHECK_FOR_INTERRUPTS();
	}
	return true;
}

static bool receive_body(DumpSession *session)
{
	uint32 word;
	int length;

	if (!transfer(session, (char *) &word, sizeof(word), WL_SOCKET_READABLE))
		return false;
	length = (int) (pg_ntoh32(word) - sizeof(word));
	enlargeStringInfo(&session->input, length);
	session->input.data[length] = '\0';
	return transfer(session, session->input.data, length, WL_SOCKET_READABLE);
}

static void flush(DumpSession *session)
{
	(void) transfer(session, session->output.data, session->output.len, WL_SOCKET_WRITEABLE);
	resetStringInfo(&session->output);
}

static void put_message(DumpSession *session, char type, const char *body, int length)
{
	pq_sendbyte(&session->output, type);
	pq_sendint32(&session->output, length + 4);
	pq_sendbytes(&session->output, body, length);
	if (type == 'Z' || session->output.len >= FLUSH_BYTES)
		flush(session);
}

/* Unlike pq_sendstring(), this does not convert to the encoding of this process's own client. */
static void append_string(StringInfo body, const char *text)
{
	appendBinaryStringInfo(body, text, (int) strlen(text) + 1);
}

static void greet(DumpSession *session)
{
	const char *const parameters[][2] = {{"server_version", GetConfigOption("server_version", false, false)},
										 {"server_encoding", GetDatabaseEncodingName()},
										 {"client_encoding", GetDatabaseEncodingName()},
										 {"standard_conforming_strings", "on"},
										 {"is_superuser", "on"}};

	put_message(session, 'R', "\0\0\0\0", 4);
	for (int i = 0; i < (int) lengthof(parameters); i++)
	{
		StringInfo body = makeStringInfo();

		append_string(body, parameters[i][0]);
		append_string(body, parameters[i][1]);
		put_message(session, 'S', body->data, body->len);
	}
	put_message(session, 'Z', "I", 1);
}

/* ---------------------------------------------------------------- results */

static void describe_rows(DestReceiver *session, int operation, TupleDesc columns)
{
	StringInfo body = makeStringInfo();

	pq_sendint16(body, columns->natts);
	for (int i = 0; i < columns->natts; i++)
	{
		Form_pg_attribute column = TupleDescAttr(columns, i);

		append_string(body, NameStr(column->attname));
		pq_sendint32(body, InvalidOid);
		pq_sendint16(body, InvalidAttrNumber);
		pq_sendint32(body, column->atttypid);
		pq_sendint16(body, column->attlen);
		pq_sendint32(body, column->atttypmod);
		pq_sendint16(body, 0); /* text format */
	}
	put_message((DumpSession *) session, 'T', body->data, body->len);
}

static bool send_row(TupleTableSlot *row, DestReceiver *receiver)
{
	DumpSession *session = (DumpSession *) receiver;
	MemoryContext context = MemoryContextSwitchTo(session->row_memory);
	StringInfo body = makeStringInfo();

	slot_getallattrs(row);
	pq_sendint16(body, row->tts_tupleDescriptor->natts);
	for (int i = 0; i < row->tts_tupleDescriptor->natts; i++)
	{
		const char *text;
		bool is_varlena;
		Oid output;

		getTypeOutputInfo(TupleDescAttr(row->tts_tupleDescriptor, i)->atttypid, &output, &is_varlena);
		text = row->tts_isnull[i] ? "" : OidOutputFunctionCall(output, row->tts_values[i]);
		pq_sendint32(body, row->tts_isnull[i] ? PG_UINT32_MAX : (uint32) strlen(text));
		appendStringInfoString(body, text);
	}
	put_message(session, 'D', body->data, body->len);
	MemoryContextSwitchTo(context);
	MemoryContextReset(session->row_memory);
	return true;
}

/* ---------------------------------------------------------------- queries */

/* The caller has set up the transaction, and keeps the catalogs from changing. */
static bool is_ignored(const Node *statement)
{
	return IsA(statement, TransactionStmt) || IsA(statement, LockStmt) ||
		   (IsA(statement, VariableSetStmt) && ((const VariableSetStmt *) statement)->kind == VAR_SET_MULTI);
}

/*
 * M48: PostgreSQL records what an extension's script grants or revokes as an object's initial privileges, even if the object is no member,
 * and keeps the record when the extension is dropped.  pg_dump would omit those privileges, so it is not shown such records.
 */
static const char *hide_false_initial_privileges(const char *query)
{
	const char *pattern =
		"(?<= JOIN )(pg_catalog[.])?pg_init_privs pip(?= ON )|(?<=initprivs FROM )pg_init_privs$";
	const char *shown = psprintf("(SELECT * FROM pg_init_privs WHERE objoid < %d OR (classoid, objoid) IN "
								 "(SELECT classid, objid FROM pg_depend WHERE deptype = 'e')) AS pip",
								 FirstNormalObjectId);

	if (strstr(query, "pg_init_privs") == NULL)
		return query;
	return TextDatumGetCString(
		DirectFunctionCall3Coll(textregexreplace_noopt, C_COLLATION_OID, CStringGetTextDatum(query),
								CStringGetTextDatum(pattern), CStringGetTextDatum(shown)));
}

static void run_select(DumpSession *session, const char *query)
{
	const SPIExecuteOptions options = {.read_only = true, .dest = &session->receiver};

	SPI_connect();
	if (SPI_execute_extended(query, &options) < 0)
		elog(ERROR, "could not run \"%s\"", query);
	SPI_finish();
}

static void run_query(void *argument)
{
	DumpSession *session = argument;
	const char *query = hide_false_initial_privileges(session->input.data);
	List *parsed = pg_parse_query(query);
	Node *statement = list_length(parsed) == 1 ? linitial_node(RawStmt, parsed)->stmt : NULL;
	PlannedStmt plan = {.type = T_PlannedStmt, .commandType = CMD_UTILITY, .utilityStmt = statement};

	if (statement == NULL)
		elog(ERROR, "unexpected query from pg_dump: %s", query);
	if (IsA(statement, SelectStmt))
		run_select(session, query);
	else if (!is_ignored(statement))
		standard_ProcessUtility(&plan, query, false, PROCESS_UTILITY_QUERY, NULL, NULL, &session->receiver,
								NULL);
	MemoryContextSwitchTo(session->memory);
	if (IsA(statement, PrepareStmt))
		session->prepared = lappend(session->prepared, pstrdup(((PrepareStmt *) statement)->name));
}

static void answer_queries(DumpSession *session)
{
	char type;

	if (!receive_body(session))
		return;
	greet(session);
	while (transfer(session, &type, 1, WL_SOCKET_READABLE) && receive_body(session) && type != 'X')
	{
		if (type != 'Q')
			elog(ERROR, "unexpected message type 0x%02X from pg_dump", (unsigned char) type);
		MemoryContextSwitchTo(session->query_memory);
		locks_release_after(run_query, session);
		MemoryContextReset(session->query_memory);
		put_message(session, 'C', "", 1);
		put_message(session, 'Z', "T", 1);
	}
}

void dump_session_serve(pgsocket socket)
{
	MemoryContext memory =
		AllocSetContextCreate(CurrentMemoryContext, "paxoskv pg_dump", ALLOCSET_DEFAULT_SIZES);
	MemoryContext caller = MemoryContextSwitchTo(memory);
	DumpSession *session = palloc(sizeof(*session));
	int settings = NewGUCNestLevel();

	*session = (DumpSession){
		.receiver = {send_row, describe_rows, None_Receiver->rShutdown, None_Receiver->rDestroy, DestDebug},
		.socket = socket,
		.memory = memory};
	session->query_memory = AllocSetContextCreate(memory, "paxoskv pg_dump query", ALLOCSET_DEFAULT_SIZES);
	session->row_memory = AllocSetContextCreate(memory, "paxoskv pg_dump row", ALLOCSET_DEFAULT_SIZES);
	initStringInfo(&session->input);
	initStringInfo(&session->output);
	PG_TRY();
	{
		answer_queries(session);
	}
	PG_FINALLY();
	{
		for (int i = 0; i < list_length(session->prepared); i++)
			DropPreparedStatement(list_nth(session->prepared, i), false);
	}
	PG_END_TRY();
	/* This undoes pg_dump's SET statements. */
	AtEOXact_GUC(false, settings);
	MemoryContextSwitchTo(caller);
	MemoryContextDelete(memory);
}
