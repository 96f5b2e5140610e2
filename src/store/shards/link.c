/*
 * link.c - connects to the nodes of other shards, sends calls, and decides what a failure means.
 *
 * A call goes on to a shard's next node only if it certainly had no effect.  The server's SQLSTATE says so, because paxoskv reports
 * every error that follows an applied write as 40003 (W19).  A connection that ends after a call was sent says nothing.
 */
#include "postgres.h"

#include "common/ip.h"
#include "libpq-fe.h"
#include "miscadmin.h"
#include "port/pg_bswap.h"
#include "storage/fd.h"
#include "storage/ipc.h"
#include "storage/latch.h"
#include "storage/proc.h"
#include "catalog/pg_type.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/memutils.h"

#include "base/host_port.h"
#include "libs/transport/resolver.h"
#include "store/catalog/caller.h"
#include "store/client/command.h"
#include "store/client/errors.h"
#include "store/client/large_delete.h"
#include "store/client/request.h"
#include "store/client/watch_wait.h"
#include "store/shards/link.h"
#include "store/shards/request_id.h"
#include "store/shared/clock.h"
#include "store/shared/settings.h"

#define ADDRESSES_MAX 32
#define DEFAULT_PORT "5432"
/* A node that answers at its own deadline must still be heard. */
#define ANSWER_MARGIN_MS 1000
#define PROBE_MARGIN_MS 250
#define POSTED_WAIT_MS 100
#define HEARTBEAT_MS 200
/* The one 40003 that says more than "unknown" (client/errors.c). */
#define RESULT_LOST_MESSAGE "the command was applied, but its result is not available"
#define NO_DEADLINE PG_UINT64_MAX
#define CALL_QUERY "SELECT paxoskv.shard_call($1)"
#define CALL_STATEMENT "paxoskv_shard_call"

typedef enum LinkState
{
	LINK_IDLE,
	LINK_CALLING,
	LINK_POSTED
} LinkState;

/*
 * Parsing and planning its query takes a good part of a call's CPU time, but a prepared statement is session state, which a pooler may
 * not keep.  A pooler makes up the process ID that libpq is told, so a connection's first call also asks for the real one.
 */
typedef enum LinkSession
{
	SESSION_UNKNOWN,
	SESSION_POOLED,
	SESSION_DIRECT,
	SESSION_PREPARED
} LinkSession;

typedef struct Link
{
	char *key;                      /* the shard's addresses */
	char shard[SHARD_NAME_MAX + 1]; /* that it last connected to */
	List *addresses;
	int current;
	PGconn *connection;
	char *conninfo;    /* that it was made with */
	bool requires_tls; /* likewise */
	LinkState state;
	LinkSession session;
	WaitEventSet *input; /* for an established connection, which saves five system calls in each wait */
} Link;

void (*shard_dispatch)(ShardMethod method, struct shard_reader *arguments, ShardReply *reply) = NULL;

static const Oid request_type = BYTEAOID;
static List *links = NIL;

/* ---------------------------------------------------------------- replies */

void shard_reply_part(ShardReply *reply, struct shard_writer *part)
{
	if (part->length > 0)
		reply->on_part(shard_written(part), reply->argument);
	part->length = 0;
	shard_reply_heartbeat(reply);
}

/* INFO is sent whatever client_min_messages says, and is flushed at once. */
void shard_reply_heartbeat(ShardReply *reply)
{
	if (reply->heartbeat_ms == 0 || clock_ms() < reply->heartbeat_ms)
		return;
	reply->heartbeat_ms = clock_ms() + HEARTBEAT_MS;
	ereport(INFO, (errmsg_internal("still running")));
}

void shard_check_message(const struct shard_reader *reader)
{
	if (reader->failed)
		ereport(ERROR, (errcode(ERRCODE_PROTOCOL_VIOLATION), errmsg("invalid message from another shard")));
}

/* ---------------------------------------------------------------- addresses */

/* Returns false if the address is malformed.  Only a socket's directory may have other characters than a host name. */
static bool split_address(const char *address, const char **host, const char **port)
{
	struct host_port parsed = host_port_parse(address);
	const char *allowed = parsed.kind == HOST_IPV6
							  ? "0123456789abcdefABCDEF:."
							  : "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ.-_";

	*host = pnstrdup(parsed.host, parsed.host_length);
	*port = parsed.port != NULL ? parsed.port : DEFAULT_PORT;
	if (parsed.kind == HOST_INVALID || port_parse(*port) < 1)
		return false;
	if (parsed.kind == HOST_DIRECTORY)
		return parsed.port != NULL || strchr(address, ':') == NULL;
	return strspn(*host, allowed) == parsed.host_length;
}

List *shard_parse_addresses(const char *addresses)
{
	List *list = NIL;

	for (const char *next = addresses, *end; next != NULL; next = *end == ',' ? end + 1 : NULL)
	{
		const char *host;
		const char *port;
		char *address;

		end = next + strcspn(next, ",");
		next += strspn(next, " \t\r\n");
		address = pnstrdup(next, end - next);
		for (size_t n = strlen(address); n > 0 && isspace((unsigned char) address[n - 1]); n--)
			address[n - 1] = '\0';
		/* The text is not repeated, because it might be a connection string with a password. */
		if (!split_address(address, &host, &port) || strlen(address) >= MAXPGPATH ||
			list_length(list) == ADDRESSES_MAX)
			ereport(
				ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("invalid address at position %d in the list of a shard's nodes",
						list_length(list) + 1),
				 errhint(
					 "List up to %d SQL addresses, as in 'db1,db2:5433,[::1]:5434'. Other connection options "
					 "belong in paxoskv.shard_conninfo.",
					 ADDRESSES_MAX)));
		list = lappend(list, address);
	}
	return list;
}

/* ---------------------------------------------------------------- connections */

static void close_all_links(int code, Datum argument);

static Link *link_to(const struct shard_member *shard)
{
	MemoryContext caller;
	ListCell *cell;
	Link *link;

	foreach (cell, links)
		if (strcmp(((Link *) lfirst(cell))->key, shard->addresses) == 0)
			return lfirst(cell);
	(void) shard_parse_addresses(shard->addresses); /* so that an error leaks nothing */
	if (links == NIL)
		on_shmem_exit(close_all_links, (Datum) 0);
	caller = MemoryContextSwitchTo(TopMemoryContext);
	link = palloc0(sizeof(*link));
	link->key = pstrdup(shard->addresses);
	link->addresses = shard_parse_addresses(shard->addresses);
	link->current = MyProcPid % list_length(link->addresses); /* spreads the sessions over the nodes */
	links = lappend(links, link);
	MemoryContextSwitchTo(caller);
	return link;
}

static void close_link(Link *link)
{
	if (link->input != NULL)
		FreeWaitEventSet(link->input);
	if (link->connection != NULL)
	{
		PQfinish(link->connection);
		ReleaseExternalFD();
	}
	link->input = NULL;
	link->connection = NULL;
	link->session = SESSION_UNKNOWN;
	link->state = LINK_IDLE;
}

void shard_disconnect(const struct shard_member *shard)
{
	close_link(link_to(shard));
}

static int wait_once(const Link *link, int events, long timeout_ms)
{
	uint32 reason = compat_wait_event("PaxoskvShard");
	WaitEvent ready[2] = {0};

	if (link->input == NULL || events != WL_SOCKET_READABLE)
		return WaitLatchOrSocket(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH | events,
								 PQsocket(link->connection), timeout_ms, reason);
	(void) WaitEventSetWait(link->input, timeout_ms, ready, lengthof(ready), reason);
	return (int) (ready[0].events | ready[1].events);
}

/* Returns the socket's events, or 0 at the deadline. */
static int wait_for_socket(const Link *link, int events, uint64 deadline)
{
	for (;;)
	{
		long left = deadline == NO_DEADLINE ? INT_MAX : request_time_left(deadline);
		int ready = wait_once(link, events, left);

		if ((ready & events) != 0)
			return ready & events;
		ResetLatch(MyLatch);
		CHECK_FOR_INTERRUPTS();
		if (left == 0)
			return 0;
	}
}

/* A pending cancel must not raise its error inside libpq. */
static void pass_on_progress(void *argument, const char *message)
{
	HOLD_INTERRUPTS();
	if (strstr(message, LARGE_DELETE_PROGRESS) != NULL)
		large_delete_report_progress();
	RESUME_INTERRUPTS();
}

/* Returns 0, or a code for gai_strerror().  Not inlined: gcc warns of variables that live across the jump. */
static pg_noinline int await_lookup(struct resolver *resolver, uint64 deadline, struct address_list *list)
{
	struct resolver_answer answer = {.error = EAI_AGAIN};

	while (!resolver_next(resolver, &answer) && clock_ms() < deadline)
	{
		(void) WaitLatchOrSocket(MyLatch,
								 WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH | WL_SOCKET_READABLE,
								 resolver_fd(resolver), HEARTBEAT_MS, compat_wait_event("PaxoskvShard"));
		ResetLatch(MyLatch);
		CHECK_FOR_INTERRUPTS();
	}
	*list = answer.list;
	return answer.error;
}

/* libpq's own lookup would block, beyond any deadline or cancel.  Leaves the list empty if libpq needs none.  Returns as above. */
static int look_up(const char *host, const char *port, uint64 deadline, struct address_list *list)
{
	struct address_parts parts;
	struct address_list numeric;
	struct resolver *resolver;
	volatile int error = EAI_AGAIN;

	list->n = 0;
	strlcpy(parts.port, port, sizeof(parts.port));
	if (host[0] == '/' || host[0] == '@' ||
		strlcpy(parts.host, host, sizeof(parts.host)) >= sizeof(parts.host) ||
		address_numeric(&parts, &numeric) || (resolver = resolver_create()) == NULL)
		return 0;
	PG_TRY();
	{
		if (resolver_ask(resolver, &parts, 0))
			error = await_lookup(resolver, deadline, list);
	}
	PG_FINALLY();
	{
		resolver_destroy(resolver);
	}
	PG_END_TRY();
	return error;
}

/* libpq takes a name for each address, which it needs for certificates and the password file. */
static void list_hosts(const struct address_list *list, const char **host, const char **hostaddr)
{
	const char *name = *host;

	for (uint32 i = 0; i < list->n; i++)
	{
		char number[NI_MAXHOST] = "";

		(void) pg_getnameinfo_all(&list->addresses[i].storage, (int) list->addresses[i].length, number,
								  sizeof(number), NULL, 0, NI_NUMERICHOST);
		*hostaddr = i == 0 ? pstrdup(number) : psprintf("%s,%s", *hostaddr, number);
		*host = i == 0 ? name : psprintf("%s,%s", *host, name);
	}
}

static PQconninfoOption *parse_conninfo(void)
{
	return PQconninfoParse(psprintf("port=1 %s", paxoskv_shard_conninfo), NULL);
}

/* Whoever chooses an sslmode also decides on channel binding, which would rule out logins by certificate, and most poolers. */
static bool has_own_sslmode(void)
{
	PQconninfoOption *options = parse_conninfo();
	bool is_set = false;

	for (const PQconninfoOption *option = options; option != NULL && option->keyword != NULL; option++)
	{
		if (option->val == NULL)
			continue;
		is_set |= strcmp(option->keyword, "sslmode") == 0;
		/* This implies verify-full, and libpq rejects it with any weaker mode. */
		is_set |= strcmp(option->keyword, "sslrootcert") == 0 && strcmp(option->val, "system") == 0;
	}
	PQconninfoFree(options);
	return is_set;
}

/* Later keywords override earlier ones, and the first "dbname" is expanded. */
static PGconn *start_connection(const char *host, const char *port, const struct address_list *list)
{
	const char *keywords[] = {"keepalives_idle",
							  "keepalives_interval",
							  "keepalives_count",
							  "dbname",
							  "host",
							  "hostaddr",
							  "port",
							  "fallback_application_name",
							  "client_encoding",
							  NULL};
	const char *values[] = {"10", "5", "3", NULL, host, NULL, port, LINK_APPLICATION_NAME, "UTF8", NULL};
	StringInfoData conninfo;

	initStringInfo(&conninfo);
	appendStringInfoString(&conninfo, "dbname='");
	for (const char *c = paxoskv_database; *c != '\0'; c++)
		appendStringInfo(&conninfo, "%s%c", *c == '\'' || *c == '\\' ? "\\" : "", *c);
	appendStringInfoString(&conninfo, "' ");
	/* Channel binding authenticates the server without a CA.  A Unix socket has no TLS. */
	if (paxoskv_settings_require_tls() && host[0] != '/' && host[0] != '@' && !has_own_sslmode())
		appendStringInfoString(&conninfo, "sslmode=require channel_binding=require ");
	appendStringInfoString(&conninfo, paxoskv_shard_conninfo);
	values[3] = conninfo.data;
	list_hosts(list, &values[4], &values[5]);
	return PQconnectStartParams(keywords, values, true);
}

/* libpq's message about a syntax error could quote a part of the password. */
static bool is_valid_conninfo(void)
{
	PQconninfoOption *options = parse_conninfo();

	PQconninfoFree(options);
	return options != NULL && strncmp(paxoskv_shard_conninfo, "postgres", strlen("postgres")) != 0;
}

static const char *describe_libpq_error(const Link *link)
{
	char *message = pstrdup(link->connection != NULL ? PQerrorMessage(link->connection) : "out of memory");

	message[strcspn(message, "\n")] = '\0';
	return message;
}

/* Returns NULL, or why it has failed.  The link counts as busy until then, so an interrupt cannot leave it half open. */
static const char *open_link(Link *link, uint64 deadline)
{
	PostgresPollingStatusType status = PGRES_POLLING_WRITING;
	struct address_list list;
	const char *host;
	const char *port;
	int error;

	if (!is_valid_conninfo())
		return "paxoskv.shard_conninfo is not a valid list of keyword=value pairs";
	(void) split_address(list_nth(link->addresses, link->current), &host, &port);
	if ((error = look_up(host, port, deadline, &list)) != 0)
		return psprintf("could not translate host name \"%s\" to address: %s", host, gai_strerror(error));
	if (link->conninfo != NULL)
		pfree(link->conninfo);
	link->conninfo = MemoryContextStrdup(TopMemoryContext, paxoskv_shard_conninfo);
	link->requires_tls = paxoskv_settings_require_tls();
	link->connection = start_connection(host, port, &list);
	if (link->connection != NULL)
		ReserveExternalFD();
	link->state = LINK_CALLING;
	while (status != PGRES_POLLING_OK)
	{
		if (status == PGRES_POLLING_FAILED || PQstatus(link->connection) == CONNECTION_BAD)
			return describe_libpq_error(link);
		if (wait_for_socket(link, status == PGRES_POLLING_READING ? WL_SOCKET_READABLE : WL_SOCKET_WRITEABLE,
							deadline) == 0)
			return "the connection attempt timed out";
		status = PQconnectPoll(link->connection);
	}
	(void) PQsetNoticeProcessor(link->connection, pass_on_progress, NULL);
	(void) PQsetnonblocking(link->connection, 1);
	link->input = compat_create_wait_event_set(3);
	AddWaitEventToSet(link->input, WL_LATCH_SET, PGINVALID_SOCKET, MyLatch, NULL);
	AddWaitEventToSet(link->input, WL_EXIT_ON_PM_DEATH, PGINVALID_SOCKET, NULL, NULL);
	AddWaitEventToSet(link->input, WL_SOCKET_READABLE, PQsocket(link->connection), NULL, NULL);
	link->state = LINK_IDLE;
	return NULL;
}

/*
 * Waits until PQgetResult() will not block.  Returns false if the connection has ended, or the node has been silent until the
 * deadline.  Each sign of life extends that to "patience_ms" from then.
 */
static bool await_result(const Link *link, uint64 *deadline, uint64 patience_ms)
{
	for (;;)
	{
		int unsent = PQflush(link->connection);

		if (unsent < 0)
			return false;
		if (unsent == 0 && !PQisBusy(link->connection))
			return true;
		if (wait_for_socket(link, WL_SOCKET_READABLE | (unsent > 0 ? WL_SOCKET_WRITEABLE : 0), *deadline) ==
			0)
			return false;
		/* A last error message may have come just before the end. */
		if (!PQconsumeInput(link->connection))
			return PQstatus(link->connection) == CONNECTION_BAD && unsent == 0;
		*deadline = Max(*deadline, clock_ms() + patience_ms);
	}
}

/* Discards the results of the running query, or closes the link at the deadline.  Returns whether the query has succeeded. */
static bool discard_results(Link *link, uint64 deadline)
{
	bool has_failed = false;
	PGresult *result;

	while (await_result(link, &deadline, 0) && PQstatus(link->connection) == CONNECTION_OK)
	{
		if ((result = PQgetResult(link->connection)) == NULL)
		{
			link->state = LINK_IDLE;
			return !has_failed;
		}
		has_failed |= PQresultStatus(result) == PGRES_FATAL_ERROR;
		PQclear(result);
	}
	close_link(link);
	return false;
}

static void drain_link(Link *link)
{
	(void) discard_results(link, clock_ms() + POSTED_WAIT_MS);
}

void shard_await_posted(void)
{
	ListCell *cell;

	foreach (cell, links)
		if (((Link *) lfirst(cell))->state == LINK_POSTED)
			drain_link(lfirst(cell));
}

/* Otherwise the other nodes would log a broken connection for each session that ends. */
static void close_all_links(int code, Datum argument)
{
	ListCell *cell;

	shard_await_posted();
	foreach (cell, links)
		close_link(lfirst(cell));
}

/* A server that has gone away since the last call is noticed here, while it is still certain that nothing was sent. */
static bool is_usable(Link *link)
{
	if (link->state == LINK_POSTED)
		drain_link(link);
	if (link->connection == NULL || link->state != LINK_IDLE ||
		link->requires_tls != paxoskv_settings_require_tls() ||
		strcmp(link->conninfo, paxoskv_shard_conninfo) != 0)
		return false;
	/* The first read may get only the server's last message. */
	for (int i = 0; i < 2; i++)
		if (!PQconsumeInput(link->connection))
			return false;
	return true;
}

/* Each list of addresses has a link of its own, and those of the shard's former lists would keep their backends forever. */
static void close_former_links(Link *link, const char *shard)
{
	ListCell *cell;

	foreach (cell, links)
		if (((Link *) lfirst(cell))->state == LINK_IDLE && strcmp(((Link *) lfirst(cell))->shard, shard) == 0)
			close_link(lfirst(cell));
	strlcpy(link->shard, shard, sizeof(link->shard));
}

/* Returns NULL if the link is ready for a call, or else why not. */
static const char *make_ready(Link *link, const char *shard, uint64 deadline)
{
	if (!is_usable(link))
	{
		close_link(link);
		close_former_links(link, shard);
		return open_link(link, deadline);
	}
	if (link->session != SESSION_DIRECT)
		return NULL;
	link->state = LINK_CALLING;
	link->session = SESSION_POOLED; /* if preparing fails, the call itself will report why */
	if (PQsendPrepare(link->connection, CALL_STATEMENT, CALL_QUERY, 1, &request_type) &&
		discard_results(link, deadline))
		link->session = SESSION_PREPARED;
	return link->connection != NULL && link->state == LINK_IDLE ? NULL : "the node did not answer";
}

/* ---------------------------------------------------------------- one attempt */

/* A call that can be repeated does not spend all its time on one silent node. */
static uint64 time_for_attempt(const ShardCall *call)
{
	uint64 left = Max(request_time_left(call->deadline), 1);

	if (call->probe_ms != 0)
		return call->probe_ms;
	if (call->effect == EFFECT_NONE && call->n_tried < list_length(call->link->addresses))
		return Min(left, 2 * (uint64) paxoskv_election_timeout);
	return left;
}

static bool send_query(const Link *link, const char *request, int length)
{
	static const int binary = 1;

	if (link->session == SESSION_PREPARED)
		return PQsendQueryPrepared(link->connection, CALL_STATEMENT, 1, &request, &length, &binary, binary);
	return PQsendQueryParams(link->connection,
							 link->session == SESSION_UNKNOWN ? CALL_QUERY ", pg_catalog.pg_backend_pid()"
															  : CALL_QUERY,
							 1, &request_type, &request, &length, &binary, binary);
}

static bool send_request(ShardCall *call, const StringInfoData *identity)
{
	struct shard_writer request = {0};

	shard_write_number(&request, SHARD_FORMAT);
	shard_write_string(&request, call->shard->cluster_id);
	shard_write_number(&request, call->method);
	shard_write_number(&request, time_for_attempt(call));
	shard_write_number(&request, (uint64) LockTimeout);
	shard_write_text(&request, (struct shard_text){identity->data, (uint32) identity->len});
	shard_write_bytes(&request, call->arguments.data, call->arguments.length);
	call->link->state = LINK_CALLING;
	/* R7: the answer may show a write that followed one in this shard. */
	for (QueryRun *run = query_stack; run != NULL; run = run->outer)
		run->read_index = 0;
	return send_query(call->link, request.data, (int) request.length) &&
		   PQsetSingleRowMode(call->link->connection);
}

static void next_node(Link *link)
{
	close_link(link);
	link->current = (link->current + 1) % list_length(link->addresses);
}

/* An earlier node's own error says more than the failure to reach a later one. */
static void note_connection_failure(ShardCall *call, const char *why)
{
	if (call->sqlstate == 0)
	{
		call->address = list_nth(call->link->addresses, call->link->current);
		call->message = why;
	}
	next_node(call->link);
}

/* Returns whether the call was sent to some node. */
static bool begin_call(ShardCall *call)
{
	Link *link = call->link = link_to(call->shard);

	if (call->effect == EFFECT_WRITE)
		command_before_effect();
	if (call->deadline == 0)
		call->deadline = request_deadline();
	call->status = CALL_UNREACHED;
	while (call->n_tried < list_length(link->addresses) &&
		   (call->n_tried == 0 || request_time_left(call->deadline) > 0))
	{
		uint64 until = clock_ms() + 2 * (uint64) paxoskv_election_timeout;
		const char *why;

		if (++call->n_tried == list_length(link->addresses))
			until = Max(until, call->deadline);
		if (call->probe_ms != 0)
			until = clock_ms() + call->probe_ms + PROBE_MARGIN_MS;
		if ((why = make_ready(link, call->shard->name, until)) != NULL)
			note_connection_failure(call, why);
		else
		{
			/* If this fails, a part may have been sent.  Waiting for the reply will show that the connection has ended. */
			(void) send_request(call, caller_identity());
			call->status = CALL_LOST;
			return true;
		}
	}
	return false;
}

static const char *copy_field(const PGresult *result, int field)
{
	const char *value = PQresultErrorField(result, field);

	return value != NULL ? pstrdup(value) : NULL;
}

/* Whether another node of the shard might serve the call. */
static bool is_trouble_of_node(int sqlstate)
{
	return (ERRCODE_TO_CATEGORY(sqlstate) == ERRCODE_INSUFFICIENT_RESOURCES &&
			sqlstate != ERRCODE_CONFIGURATION_LIMIT_EXCEEDED) ||
		   ERRCODE_TO_CATEGORY(sqlstate) == ERRCODE_OPERATOR_INTERVENTION ||
		   sqlstate == ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE ||
		   sqlstate == ERRCODE_READ_ONLY_SQL_TRANSACTION;
}

/* A shard of release 0.7.0 says so only in the DETAIL, a case that 0.9.0 can delete. */
static bool reports_too_large_result(const ShardCall *call, const PGresult *result)
{
	const char *constraint = PQresultErrorField(result, PG_DIAG_CONSTRAINT_NAME);

	if (constraint != NULL)
		return strcmp(constraint, RESULT_SIZE_CONSTRAINT) == 0;
	return call->detail != NULL && strstr(call->detail, "its results are too large to return") != NULL;
}

/* A pooler reports a server connection that it has lost in class 08. */
static ShardCallStatus take_error(ShardCall *call, const PGresult *result)
{
	const char *code = PQresultErrorField(result, PG_DIAG_SQLSTATE);
	const char *source = PQresultErrorField(result, PG_DIAG_SOURCE_FUNCTION);

	/* This is how every version rejects an operation that it does not know.  It has submitted nothing. */
	if (source != NULL && strcmp(source, "shard_decode_command") == 0)
	{
		call->sqlstate = ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE;
		call->message = copy_field(result, PG_DIAG_MESSAGE_PRIMARY);
		call->detail = client_explain_refusal(REFUSED_ATTEMPT);
		call->hint = "Upgrade paxoskv on all shards.";
		return CALL_REJECTED;
	}
	if (code == NULL || strlen(code) != 5 || strncmp(code, "08", 2) == 0 || strncmp(code, "XX", 2) == 0)
	{
		call->sqlstate = 0;
		call->message =
			code != NULL ? copy_field(result, PG_DIAG_MESSAGE_PRIMARY) : describe_libpq_error(call->link);
		return CALL_LOST;
	}
	call->sqlstate = MAKE_SQLSTATE(code[0], code[1], code[2], code[3], code[4]);
	call->message = copy_field(result, PG_DIAG_MESSAGE_PRIMARY);
	call->detail = copy_field(result, PG_DIAG_MESSAGE_DETAIL);
	call->hint = copy_field(result, PG_DIAG_MESSAGE_HINT);
	if (call->sqlstate == ERRCODE_REQUEST_ID_EXPIRED)
		call->refuser = copy_field(result, PG_DIAG_CONSTRAINT_NAME);
	if (call->sqlstate == ERRCODE_UNDEFINED_FUNCTION || call->sqlstate == ERRCODE_UNDEFINED_SCHEMA)
	{
		call->sqlstate = ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE;
		call->message = "the server does not support shards";
		call->detail = "Extension paxoskv is missing from its database, or is too old.";
		call->hint =
			"Upgrade the server, and run CREATE EXTENSION paxoskv or ALTER EXTENSION paxoskv UPDATE there.";
	}
	/* paxoskv's own privilege checks do not use this function, so the login itself was refused. */
	if (source != NULL && strcmp(source, "aclcheck_error") == 0)
		call->hint =
			"On the nodes of that shard, update extension paxoskv, and grant paxoskv_shard to the role in "
			"paxoskv.shard_conninfo.";
	if (call->sqlstate == ERRCODE_T_R_STATEMENT_COMPLETION_UNKNOWN)
	{
		call->is_result_too_large = reports_too_large_result(call, result);
		return CALL_LOST;
	}
	return is_trouble_of_node(call->sqlstate) ? CALL_UNREACHED : CALL_REJECTED;
}

static LinkSession session_of_reply(const Link *link, const PGresult *result)
{
	uint32 pid = pg_hton32((uint32) PQbackendPID(link->connection));

	return PQnfields(result) == 2 && PQgetlength(result, 0, 1) == sizeof(pid) &&
				   memcmp(PQgetvalue(result, 0, 1), &pid, sizeof(pid)) == 0
			   ? SESSION_DIRECT
			   : SESSION_POOLED;
}

static void take_row(ShardCall *call, const PGresult *result)
{
	const char *row = PQnfields(result) >= 1 ? PQgetvalue(result, 0, 0) : "";
	struct shard_text rest = {row + 1, row[0] != '\0' ? (uint32) PQgetlength(result, 0, 0) - 1 : 0};

	if (call->link->session == SESSION_UNKNOWN)
		call->link->session = session_of_reply(call->link, result);
	if (row[0] == REPLY_END)
	{
		call->reply = shard_reader_of((struct shard_text){shard_text_copy(rest), rest.length});
		call->status = CALL_ANSWERED;
	}
	else if (row[0] == REPLY_PART && call->on_part != NULL)
	{
		call->has_parts = true;
		call->on_part(rest, call->argument);
	}
}

/* Reads all results of the query.  *result is left for the caller to clear after an error. */
static void read_results(ShardCall *call, PGresult *volatile *result)
{
	uint64 patience = time_for_attempt(call) + (call->probe_ms != 0 ? PROBE_MARGIN_MS : ANSWER_MARGIN_MS);
	uint64 deadline = call->may_block ? NO_DEADLINE : clock_ms() + patience;
	Link *link = call->link;

	call->status = CALL_LOST;
	call->sqlstate = 0;
	call->message = NULL;
	call->address = list_nth(link->addresses, link->current);
	while (await_result(link, &deadline, patience) && (*result = PQgetResult(link->connection)) != NULL)
	{
		if (PQresultStatus(*result) == PGRES_SINGLE_TUPLE)
			take_row(call, *result);
		else if (PQresultStatus(*result) != PGRES_TUPLES_OK && call->message == NULL &&
				 call->status != CALL_ANSWERED)
			call->status = take_error(call, *result);
		PQclear(*result);
		*result = NULL;
	}
	if (call->status == CALL_LOST && call->message == NULL)
		call->message = PQstatus(link->connection) == CONNECTION_OK ? "the node did not answer in time"
																	: describe_libpq_error(link);
	if (PQtransactionStatus(link->connection) == PQTRANS_IDLE)
		link->state = LINK_IDLE;
}

static int add_unknown_hint(const ShardCall *call)
{
	if (call->request_id == NULL)
		return errhint(
			"Read the data to see whether it took effect. A write with a request ID can be retried safely.");
	return errhint("SELECT * FROM paxos_outcome(%s) reports the outcome. Add give_up => true to ensure that "
				   "the command is "
				   "not applied later.",
				   quote_literal_cstr(call->request_id));
}

/* An error_context_callback, because the end of the session cannot be caught. */
static void mark_as_unknown(void *argument)
{
	const ShardCall *call = argument;
	int category = ERRCODE_TO_CATEGORY(geterrcode());

	if (category == ERRCODE_SUCCESSFUL_COMPLETION || category == ERRCODE_WARNING)
		return;
	errcode(ERRCODE_T_R_STATEMENT_COMPLETION_UNKNOWN);
	errdetail("The command was sent to shard \"%s\", and may or may not be applied.", call->shard->name);
	add_unknown_hint(call);
}

/*
 * Closing the connection after an interrupt is what ends a wait at the other node.  The link of a prepare stays open, because the
 * abort must follow it in order.
 */
static void await_reply(ShardCall *call)
{
	ErrorContextCallback callback = {error_context_stack, mark_as_unknown, call};
	PGresult *volatile result = NULL;

	PG_TRY();
	{
		if (call->effect == EFFECT_WRITE)
			error_context_stack = &callback;
		client_hide_snapshot(call->may_block);
		read_results(call, &result);
		client_hide_snapshot(false);
		error_context_stack = callback.previous;
	}
	PG_CATCH();
	{
		PQclear(result);
		if (call->effect != EFFECT_INTERNAL)
			close_link(call->link);
		PG_RE_THROW();
	}
	PG_END_TRY();
}

/* Waits for the reply of a call that was sent, and goes on to other nodes while that is safe. */
static void end_call(ShardCall *call)
{
	do
	{
		await_reply(call);
		if (call->status == CALL_ANSWERED || call->status == CALL_REJECTED || shard_result_is_lost(call))
			return;
		next_node(call->link);
		if (call->status == CALL_LOST && call->effect != EFFECT_NONE)
			return;
		call->status = CALL_UNREACHED;
	} while (!call->has_parts && begin_call(call));
}

/* ---------------------------------------------------------------- calls */

void shard_try_calls(ShardCall *calls, int n)
{
	bool was_sent[SHARDS_MAX];

	for (int i = 0; i < n; i++)
		was_sent[i] = begin_call(&calls[i]);
	for (int i = 0; i < n; i++)
	{
		if (was_sent[i])
			end_call(&calls[i]);
		if (calls[i].probe_ms == 0 && (calls[i].status == CALL_UNREACHED || calls[i].status == CALL_LOST))
			shards_count(COUNT_FAILED);
	}
}

bool shard_try_call(ShardCall *call)
{
	struct shard_reader arguments = shard_reader_of(shard_written(&call->arguments));
	ShardReply reply = {.on_part = call->on_part, .argument = call->argument};

	if (call->needs_link || call->shard->cluster_id[0] == '\0' ||
		strcmp(call->shard->cluster_id, shard_live_cluster_id()) != 0)
	{
		if (call->request_id != NULL)
			request_id_check_destination(call->request_id, call->shard);
		shard_try_calls(call, 1);
		return call->status == CALL_ANSWERED;
	}
	shard_dispatch(call->method, &arguments, &reply);
	call->reply = shard_reader_of(shard_written(&reply.fields));
	call->status = CALL_ANSWERED;
	return true;
}

bool shard_result_is_lost(const ShardCall *call)
{
	return call->status == CALL_LOST && strcmp(call->message, RESULT_LOST_MESSAGE) == 0;
}

static const char *explain_refusal(const ShardCall *call)
{
	if (call->effect == EFFECT_NONE)
		return "Nothing was changed; it is safe to retry.";
	return client_explain_refusal(call->request_id != NULL ? REFUSED_ATTEMPT : REFUSED_COMMAND);
}

/* A prepare has no request ID, so its shard says "not applied" of a command that an earlier attempt may have applied. */
static int add_remote_detail(const ShardCall *call)
{
	const char *refusal = client_explain_refusal(REFUSED_COMMAND);
	int kept = (int) strlen(call->detail) - (int) strlen(refusal);

	if (call->request_id == NULL || kept < 0 || strcmp(call->detail + kept, refusal) != 0)
		return errdetail_internal("%s", call->detail);
	return errdetail_internal("%.*s%s", kept, call->detail, client_explain_refusal(REFUSED_ATTEMPT));
}

/* The other shard's DETAIL of a 40003 is dropped, because the command that it names would be a different one here. */
void shard_raise_failure(const ShardCall *call)
{
	const char *name = call->shard->name;

	if (call->refuser != NULL)
		request_id_note_refusal(call->refuser);
	if (shard_result_is_lost(call))
		ereport(ERROR,
				(errcode(ERRCODE_T_R_STATEMENT_COMPLETION_UNKNOWN), errmsg_internal("%s", call->message),
				 errdetail("It was applied in shard \"%s\".", name),
				 errhint("%s", call->hint != NULL ? call->hint : "Do not repeat it.")));
	if (call->status == CALL_LOST)
		ereport(ERROR,
				(errcode(ERRCODE_T_R_STATEMENT_COMPLETION_UNKNOWN),
				 errmsg("the outcome of the command is unknown"),
				 errdetail("It was sent to shard \"%s\" at %s: %s.", name, call->address, call->message),
				 add_unknown_hint(call)));
	if (call->status == CALL_UNREACHED && call->sqlstate != ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE)
		ereport(ERROR, (errcode(ERRCODE_INSUFFICIENT_RESOURCES), errmsg("shard \"%s\" is unavailable", name),
						errdetail("The call to %s failed: %s. %s", call->address, call->message,
								  explain_refusal(call)),
						call->sqlstate != 0 && call->hint != NULL
							? errhint("%s", call->hint)
							: errhint("See paxoskv.shards. If the shard is running, check its addresses, "
									  "paxoskv.shard_conninfo on "
									  "this node, and pg_hba.conf on its nodes.")));
	ereport(ERROR, (errcode(call->sqlstate), errmsg_internal("%s", call->message),
					call->detail != NULL ? add_remote_detail(call) : 0,
					call->hint != NULL ? errhint("%s", call->hint) : 0,
					call->refuser != NULL ? err_generic_string(PG_DIAG_CONSTRAINT_NAME, call->refuser) : 0,
					errcontext("call to shard \"%s\" at %s", name, call->address)));
}

struct shard_reader *shard_call(ShardCall *call)
{
	if (!shard_try_call(call))
		shard_raise_failure(call);
	return &call->reply;
}

/* The caller's identity is not needed for these calls, and looking it up is not safe after an error. */
void shard_post_call(ShardCall *call)
{
	static char nobody[] = "u";
	Link *link = call->link = link_to(call->shard);

	if (link->connection != NULL && link->state != LINK_IDLE)
		drain_link(link);
	if (link->connection == NULL)
		return;
	call->deadline = request_deadline();
	if (send_request(call, &(StringInfoData){.data = nobody, .len = sizeof(nobody)}))
		link->state = LINK_POSTED;
	else
		close_link(link);
}
