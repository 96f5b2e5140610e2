/*
 * comparison.c - finds out whether this node lacks a file, a page or a prepared transaction that another node has.
 *
 * Each node judges only itself, and asks the other with plain SQL.  A difference in the list of files is only a suspicion, because the nodes
 * are at different positions, and because much reaches the disk without WAL: pages that are added in advance, unlogged tables, and the files
 * of a transaction that a crash has ended.  It counts if all of this holds, in this order:
 *
 * 1. The other node has evidence: the file belongs to a relation in its catalog, and the page, if any, has been written to the WAL or has rows.
 * 2. This node has replayed all that the other had then, and still lacks the file or page.
 * 3. The other node has replayed all that this one had then, and has the same evidence.
 *
 * So the page existed at the position at which this node lacked it.  No truncation or drop lies in between, and neither node had to pause.
 */
#include "postgres.h"

#include <sys/stat.h>
#include <unistd.h>

#include "access/transam.h"
#include "access/twophase.h"
#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "catalog/pg_tablespace_d.h"
#include "common/relpath.h"
#include "storage/bufpage.h"
#include "storage/fd.h"
#include "utils/builtins.h"

#include "pg_compat.h"
#include "physical/board.h"
#include "physical/comparison.h"
#include "physical/initial_sizes.h"
#include "physical/receiver.h"
#include "physical/tablespaces.h"
#include "physical/tunnel.h"
#include "physical/term/term.h"
#include "store/client/request.h"
#include "store/shared/injection.h"
#include "store/shared/workers.h"

#define POLL_MS 50
#define WHOLE_FILE (-1)
#define SAMPLES_PER_FILE 8
#define QUERY_SETTINGS "SET jit = off; SET max_parallel_workers_per_gather = 0; SET lock_timeout = '1s'; "
#define TABLESPACE_PATH "'" TABLESPACES "/' || t.oid || '/" TABLESPACE_VERSION_DIRECTORY "'"

/*
 * Each row is a letter, a number and a name.  Free space maps differ between nodes, and a missing visibility map is harmless.  A standby's
 * pg_prepared_xacts is empty, but only the prepared transactions that have a file can be lost with it.
 */
static const char listing_query[] = QUERY_SETTINGS
	"SELECT concat('d ', oid, ' ', datname) FROM pg_database WHERE datallowconn;"
	"SELECT concat('p ', transaction, ' -') FROM pg_prepared_xacts;"
	"SELECT concat('p ', ('x' || right(name, 8))::bit(32)::int8, ' -') FROM pg_ls_dir('pg_twophase') AS name"
	" WHERE name ~ '^[0-9A-F]+$';"
	"SELECT concat('f 0 ', " TABLESPACE_PATH ") FROM pg_tablespace AS t WHERE t.oid >= 16384;"
	"SELECT concat('f ', (pg_stat_file(path, true)).size, ' ', path) FROM ("
	" SELECT 'global' UNION ALL SELECT top || '/' || db"
	" FROM (SELECT 'base' UNION ALL SELECT " TABLESPACE_PATH " FROM pg_tablespace AS t) AS tops (top),"
	" pg_ls_dir(top, true, false) AS db WHERE db ~ '^[0-9]+$') AS directories (directory),"
	" pg_ls_dir(directory, true, false) AS name, concat(directory, '/', name) AS path"
	" WHERE name ~ '^[0-9]{1,10}(_init)?([.][0-9]+)?$'";

/*
 * Each row is a suspect's index, the version of its database's row, a letter, and the first bytes of its page.  The letter is "h" for a heap,
 * "x" for anything else, and "?" if there is no telling at the moment.
 *
 * A file is truncated or removed only after that has been logged, but under a lock: the strongest, or else one that keeps writers out while
 * the relation's catalog row is replaced.  So the locks are read first, and pg_relation_size() then makes the catalog current.  A hash index
 * writes its last page before it flushes the WAL for that, so a crash can leave such a page on one node.  An index build may log its pages only
 * at its end, and a concurrent one is in the catalog before that, or forever if it fails.
 */
static const char evidence_query[] = QUERY_SETTINGS
	"SELECT concat(i, ' ', d.xmin, ' ', letter, ' ',"
	" encode(pg_read_binary_file(path, greatest(page, 0), 16 * (page >= 0)::int, true), 'hex'))"
	" FROM (VALUES %s) AS suspects (i, path, tablespace, filenode, page)"
	" JOIN pg_database AS d ON datname = current_database()"
	" LEFT JOIN pg_class AS c ON c.oid = pg_filenode_relation(tablespace::oid, filenode::oid),"
	" LATERAL (SELECT CASE WHEN filenode = 0 THEN CASE WHEN (pg_stat_file(path, true)).isdir THEN 'x' END"
	" WHEN c.oid IS NULL OR (page >= 0 AND relam IN (SELECT oid FROM pg_am WHERE amname = 'hash')) THEN NULL"
	" WHEN c.oid IN (SELECT indexrelid FROM pg_index WHERE NOT indisready) THEN NULL"
	" WHEN c.oid IN (SELECT relation FROM pg_locks WHERE mode = 'AccessExclusiveLock' AND granted) THEN '?'"
	" WHEN c.xmax <> '0' AND c.oid IN (SELECT relation FROM pg_locks"
	"  WHERE mode ~ '^(Share|ShareRowExclusive|Exclusive)Lock') THEN '?'"
	" WHEN pg_relation_size(c.oid) IS NULL THEN NULL"
	" WHEN pg_relation_filepath(c.oid) || CASE relpersistence WHEN 'u' THEN '_init' ELSE '' END"
	"  = regexp_replace(path, '[.][0-9]+$', '') AND (pg_stat_file(path, true)).size > page"
	"  THEN CASE WHEN relam IN (SELECT oid FROM pg_am WHERE amname = 'heap') THEN 'h' ELSE 'x' END"
	" END OFFSET 0) AS found (letter) WHERE letter IS NOT NULL";

typedef struct Suspect
{
	const char *path;
	int64 offset;   /* of a page, or WHOLE_FILE */
	char *evidence; /* from the last query, or NULL */
} Suspect;

typedef struct Database
{
	Oid oid;          /* invalid for the files that belong to no database */
	const char *name; /* NULL for those too */
	List *suspects;
} Database;

typedef struct Peer
{
	const struct control *control;
	uint32 node_id;
	List *databases;
	List *prepared; /* transaction IDs, as OIDs */
	Comparison result;
} Peer;

static bool ask(Peer *peer, const char *database, const char *sql, List **rows)
{
	const char *failure = tunnel_query_member(peer->control, peer->node_id, database, sql, rows);

	if (failure != NULL)
		peer->result.failure = failure;
	return failure == NULL;
}

/* ---------------------------------------------------------------- this node's files */

/* Returns -1 if the file is missing.  Any other error is a matter for the storage prober, so the file then counts as complete. */
static int64 size_of(const char *path)
{
	struct stat status;

	return stat(path, &status) == 0 ? status.st_size : errno == ENOENT ? -1 : PG_INT64_MAX;
}

static bool is_page_new(const char *path, int64 offset)
{
	int file = BasicOpenFile(path, O_RDONLY);
	PageHeaderData header;
	bool is_read = file >= 0 && pread(file, &header, sizeof(header), offset) == sizeof(header);

	if (file >= 0)
		(void) close(file);
	return is_read && header.pd_upper == 0;
}

static char letter_of(const Suspect *suspect)
{
	return strrchr(suspect->evidence, ' ')[-1];
}

/* Returns zeros if the other node does not have the page. */
static PageHeaderData header_of(const Suspect *suspect)
{
	const char *digits = strrchr(suspect->evidence, ' ') + 1;
	PageHeaderData header = {0};

	if (strlen(digits) == 2 * offsetof(PageHeaderData, pd_special))
		(void) hex_decode(digits, strlen(digits), (char *) &header);
	return header;
}

/* Only a load with "wal_level = minimal" leaves rows on a page without an LSN, so such a page is older than the cluster. */
static bool predates_cluster(const Suspect *suspect, PageHeaderData header)
{
	return letter_of(suspect) == 'h' && PageGetLSN((Page) &header) == InvalidXLogRecPtr &&
		   header.pd_lower > SizeOfPageHeaderData;
}

/* Any other page without an LSN has been added in advance. */
static bool must_exist(const Suspect *suspect)
{
	PageHeaderData header = header_of(suspect);

	return suspect->offset == WHOLE_FILE || PageGetLSN((Page) &header) != InvalidXLogRecPtr ||
		   predates_cluster(suspect, header);
}

/*
 * Replay fills the gaps of a short file with zeros.  A page that is older than the last checkpoint cannot still be waiting in a buffer.  But
 * a GiST build writes its pages with a fake LSN, which says nothing about their age.
 */
static bool is_lacking(const Suspect *suspect)
{
	PageHeaderData header = header_of(suspect);
	XLogRecPtr lsn = PageGetLSN((Page) &header);
	TimeLineID timeline;
	XLogRecPtr redo;

	if (suspect->offset == WHOLE_FILE)
		return size_of(suspect->path) < 0;
	GetOldestRestartPoint(&redo, &timeline);
	return size_of(suspect->path) < suspect->offset + BLCKSZ ||
		   ((predates_cluster(suspect, header) || (lsn >= FirstNormalUnloggedLSN && lsn < redo)) &&
			is_page_new(suspect->path, suspect->offset));
}

/* ---------------------------------------------------------------- suspects */

/* Returns the OID in the directory before the last name, or InvalidOid in "global" and for a tablespace's own directory. */
static Oid database_of(const char *path)
{
	Oid database = InvalidOid;

	if (sscanf(path, "base/%u/", &database) != 1)
		(void) sscanf(path, TABLESPACES "/%*u/%*[^/]/%u/", &database);
	return database;
}

/* Nothing can be proved about a database that is being created, or that accepts no connections. */
static void add_suspect(Peer *peer, const char *path, int64 offset)
{
	Oid oid = database_of(path);
	ListCell *cell;

	foreach (cell, peer->databases)
	{
		Database *database = lfirst(cell);
		Suspect suspect = {path, offset, NULL};

		if (database->oid == oid)
			database->suspects =
				lappend(database->suspects, memcpy(palloc(sizeof(suspect)), &suspect, sizeof(suspect)));
	}
}

/*
 * Truncation leaves empty segments behind, so only the first one has to exist.  Replay can create a lost file and restore any of its pages, before
 * or during the comparison, so this takes samples from the whole part that may have been lost.
 */
static void examine_file(Peer *peer, const char *path, int64 peer_size)
{
	int64 size = size_of(path);
	int64 first = TYPEALIGN_DOWN(BLCKSZ, Min(initial_sizes_find(path), Max(size, 0)));
	int64 step = (Max(peer_size - first, 0) / BLCKSZ / SAMPLES_PER_FILE + 1) * BLCKSZ;

	if (size < 0 && strchr(strrchr(path, '/'), '.') == NULL)
		add_suspect(peer, path, WHOLE_FILE);
	for (int64 offset = first; offset < peer_size; offset += step)
		if (size < offset + BLCKSZ || is_page_new(path, offset))
			add_suspect(peer, path, offset);
}

static void add_database(Peer *peer, Oid oid, const char *name)
{
	Database *database = palloc(sizeof(Database));

	*database = (Database){oid, name, NIL};
	peer->databases = lappend(peer->databases, database);
}

static bool list_suspects(Peer *peer)
{
	List *rows;
	ListCell *cell;

	if (!ask(peer, NULL, listing_query, &rows))
		return false;
	add_database(peer, InvalidOid, NULL);
	foreach (cell, rows)
	{
		char *row = lfirst(cell);
		char *end;
		int64 number = strtoi64(row + 2, &end, 10);

		/* A file that has just vanished has no size. */
		if (*end != ' ' || end == row + 2)
			continue;
		if (row[0] == 'd')
			add_database(peer, (Oid) number, end + 1);
		else if (row[0] == 'p')
			peer->prepared = lappend_oid(peer->prepared, (Oid) number);
		else
			examine_file(peer, end + 1, number);
	}
	return true;
}

static char *describe_suspects(List *suspects)
{
	StringInfo values = makeStringInfo();
	ListCell *cell;

	foreach (cell, suspects)
	{
		const Suspect *suspect = lfirst(cell);
		Oid tablespace = suspect->path[0] == 'g' ? GLOBALTABLESPACE_OID : DEFAULTTABLESPACE_OID;

		(void) sscanf(suspect->path, TABLESPACES "/%u", &tablespace);
		appendStringInfo(values, "%s(%d, %s, %u, %u, " INT64_FORMAT ")", values->len > 0 ? "," : "",
						 foreach_current_index(cell), quote_literal_cstr(suspect->path), tablespace,
						 atooid(strrchr(suspect->path, '/') + 1), suspect->offset);
	}
	return values->data;
}

/* Keeps only the suspects for which the other node has evidence, and the same as before, if it has been asked before. */
static void gather_evidence(Peer *peer, Database *database)
{
	List *suspects = database->suspects;
	List *rows = NIL;
	ListCell *cell;

	database->suspects = NIL;
	if (suspects == NIL ||
		!ask(peer, database->name, psprintf(evidence_query, describe_suspects(suspects)), &rows))
		return;
	foreach (cell, rows)
	{
		char *evidence;
		Suspect *suspect = list_nth(suspects, (int) strtol(lfirst(cell), &evidence, 10));
		bool has_changed = suspect->evidence != NULL && strcmp(suspect->evidence, evidence) != 0;

		suspect->evidence = evidence;
		if (has_changed || letter_of(suspect) == '?')
			peer->result.undecided = lappend(peer->result.undecided, (char *) suspect->path);
		else if (must_exist(suspect))
			database->suspects = lappend(database->suspects, suspect);
	}
}

static void keep_lacking(Peer *peer, Database *database)
{
	ListCell *cell;

	foreach (cell, database->suspects)
		if (!is_lacking(lfirst(cell)))
			database->suspects = foreach_delete_current(database->suspects, cell);
}

/* Returns the first of the suspects that remain, or NULL. */
static const Suspect *narrow_down(Peer *peer, void (*step)(Peer *peer, Database *database))
{
	const Suspect *first = NULL;
	ListCell *cell;

	foreach (cell, peer->databases)
	{
		Database *database = lfirst(cell);

		step(peer, database);
		if (first == NULL && database->suspects != NIL)
			first = linitial(database->suspects);
	}
	return first;
}

/* ---------------------------------------------------------------- prepared transactions */

/* On a standby, only this function knows of them, and it fails for any other transaction. */
static void find_prepared(void *xid)
{
	(void) TwoPhaseGetDummyProc(*(TransactionId *) xid, false);
}

/* A prepared transaction that ends gets its status first, and leaves the list afterward. */
static bool is_forgotten(TransactionId xid)
{
	return worker_try(find_prepared, &xid) != NULL &&
		   !TransactionIdPrecedes(xid, TransamVariables->oldestXid) && !TransactionIdDidCommit(xid) &&
		   !TransactionIdDidAbort(xid);
}

/* ---------------------------------------------------------------- the comparison */

static bool catch_up(Peer *peer)
{
	if (!RecoveryInProgress() || receiver_catch_up(request_deadline()))
		return true;
	peer->result = (Comparison){.failure = "This node's replay is behind.", .must_wait = true};
	return false;
}

static bool await_peer(Peer *peer)
{
	uint64 deadline = request_deadline();
	const char *sql;
	List *rows;

	if (RecoveryInProgress())
		return true;
	/* DROP TABLESPACE removes its directory first, and writes its record afterward, under this lock. */
	LWLockAcquire(TablespaceCreateLock, LW_SHARED);
	LWLockRelease(TablespaceCreateLock);
	worker_flush_wal();
	sql =
		psprintf("SELECT 1 WHERE pg_last_wal_replay_lsn() >= '%X/%X'", LSN_FORMAT_ARGS(GetFlushRecPtr(NULL)));
	while (ask(peer, NULL, sql, &rows))
	{
		if (rows != NIL)
			return true;
		if (request_time_left(deadline) == 0)
		{
			peer->result.failure = "That node's replay is behind.";
			break;
		}
		term_sleep(POLL_MS);
	}
	return false;
}

static const char *find_lack(Peer *peer)
{
	const Suspect *suspect;
	ListCell *cell;

	if (!list_suspects(peer))
		return NULL;
	injection_point("files_listed");
	if ((narrow_down(peer, gather_evidence) == NULL && peer->prepared == NIL) || !catch_up(peer))
		return NULL;
	foreach (cell, peer->prepared)
		if (is_forgotten(lfirst_oid(cell)))
			return psprintf("It lacks the prepared transaction %u, which node %u has.", lfirst_oid(cell),
							peer->node_id);
	if (narrow_down(peer, keep_lacking) == NULL || !await_peer(peer) ||
		(suspect = narrow_down(peer, gather_evidence)) == NULL)
		return NULL;
	if (suspect->offset == WHOLE_FILE)
		return psprintf("It lacks \"%s\", which node %u has.", suspect->path, peer->node_id);
	return psprintf("It lacks block " INT64_FORMAT " of file \"%s\", which node %u has.",
					suspect->offset / BLCKSZ, suspect->path, peer->node_id);
}

Comparison comparison_run(const struct control *control, uint32 node_id)
{
	Peer peer = {.control = control, .node_id = node_id};

	peer.result.finding = find_lack(&peer);
	/* This node may have replayed WAL of the next primary, which the other node will never get. */
	if (physical_read_control()->term != control->term)
		return (Comparison){.failure = "The term has ended.", .must_wait = true};
	return peer.result;
}
