/*
 * senders.c - admits other nodes on the primary, and decides whose acknowledgments end a commit.
 *
 * Each WAL sender computes the quorum from its own copy of synchronous_standby_names, and from the senders whose copies match their names.
 * So a voter's sender sets "ANY n (*)" for itself when it is admitted, and no file, reload or name of an application is involved.
 */
#include "postgres.h"

#include <signal.h>

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/timeline.h"
#include "access/xlog.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_database.h"
#include "libpq/pqformat.h"
#include "miscadmin.h"
#include "replication/syncrep.h"
#include "replication/walsender.h"
#include "replication/walsender_private.h"
#include "storage/ipc.h"
#include "utils/builtins.h"
#include "utils/guc.h"

#include "pg_compat.h"
#include "physical/board.h"
#include "physical/copy_verdict.h"
#include "physical/reserve.h"
#include "physical/senders.h"
#include "physical/tablespaces.h"
#include "physical/timelines.h"
#include "physical/guard/relay_role.h"
#include "physical/link/dial.h"
#include "physical/term/term.h"
#include "store/client/port.h"
#include "store/client/replies.h"
#include "store/client/request.h"
#include "store/shared/clock.h"
#include "store/shared/settings.h"
#include "store/shared/shmem.h"
#include "store/shared/workers.h"

/* The version, the term, the store ID, and the position of the data.  Its timeline is 0 for a copy, and its LSN is 0 for storing. */
#define REQUEST_FORMAT(store) "1 %llu " store " %u %llu"
#define STORE_DIGITS (2 * sizeof(struct paxos_id))
/* Only other nodes get these.  The second one is also PostgreSQL's, for a WAL segment that has been removed. */
#define SQLSTATE_DIVERGED "55K01"
#define SQLSTATE_TOO_OLD "58P01"
#define POLL_MS 5
#define ROLE_CHECK_MS 1000
#define STOP_GRACE_MS 200
#define STOP_LIMIT_MS 1000

/* The member that this process serves, or 0. */
static uint32 peer_id = 0;

static char *store_text(const struct control *control, uint32 node_id)
{
	int place = control_place(control, node_id);
	char *text = palloc0(STORE_DIGITS + 1);

	if (place >= 0)
		(void) hex_encode((const char *) &control->config.members[place].store_id, sizeof(struct paxos_id),
						  text);
	return text;
}

/* ---------------------------------------------------------------- answering pings */

/* The type, the sender's position, its time, and whether it wants a reply. */
#define KEEPALIVE_BYTES 18

static const PQcommMethods *next_methods;

/*
 * U42: PostgreSQL would tell how far it has sent.  The flushed position covers every commit that any session on any node can have seen.  Apply
 * commits asynchronously, so its WAL is flushed first, and so is the rest of a record that a standby could otherwise not replay.
 */
static void put_message(char type, const char *body, size_t length)
{
	char keepalive[KEEPALIVE_BYTES];
	uint64 lsn;

	if (type == 'd' && length == sizeof(keepalive) && body[0] == 'k')
	{
		XLogFlush(pg_atomic_read_u64(&physical_board->keys_lsn));
		if ((lsn = GetFlushRecPtr(NULL)) % XLOG_BLCKSZ == 0)
			XLogFlush(lsn = worker_wal_end());
		lsn = pg_hton64(lsn);
		body = memcpy(keepalive, body, length);
		memcpy(keepalive + 1, &lsn, sizeof(lsn));
	}
	next_methods->putmessage_noblock(type, body, length);
}

static void serve_pings(void)
{
	static PQcommMethods methods;

	next_methods = PqCommMethods;
	methods = *next_methods;
	methods.putmessage_noblock = put_message;
	PqCommMethods = &methods;
}

/* ---------------------------------------------------------------- on the node that logs in */

bool senders_dial(Link *link, const struct control *control, const struct wal_position *reach,
				  const char *database, bool is_replication)
{
	int primary = control_place(control, control->primary_id);
	const char *request =
		psprintf(REQUEST_FORMAT("%s"), (unsigned long long) control->term,
				 store_text(control, (uint32) paxoskv_node_id), reach != NULL ? reach->timeline : 0,
				 (unsigned long long) (reach != NULL ? reach->lsn : 0));

	return dial_peer(link, &control->config, control->primary_id,
					 primary >= 0 ? control->nodes[primary].report.address : "", database, request,
					 is_replication);
}

bool senders_take_message(Link *link, char type, StringInfo body, Reply *reply)
{
	if (type == REPLY_ERROR)
	{
		const char *sqlstate = reply_field(body->data, PG_DIAG_SQLSTATE);

		if (reply != NULL && strcmp(sqlstate, SQLSTATE_DIVERGED) == 0)
			reply->verdict = VERDICT_DIVERGED;
		else if (reply != NULL && strcmp(sqlstate, SQLSTATE_TOO_OLD) == 0)
			reply->verdict = VERDICT_TOO_OLD;
		else if (reply != NULL)
			reply->lacks_database = strcmp(sqlstate, "3D000") == 0 || strcmp(sqlstate, "55000") == 0;
		return link_fail(link, "That node reported: %s.", reply_field(body->data, PG_DIAG_MESSAGE_PRIMARY));
	}
	if (type != 'D' || reply == NULL || reply->values == NULL)
		return true;
	for (int n = (int) pq_getmsgint(body, 2); n > 0; n--)
	{
		int length = (int) pq_getmsgint(body, 4);

		*reply->values =
			lappend(*reply->values, length >= 0 ? pnstrdup(pq_getmsgbytes(body, length), length) : NULL);
	}
	return true;
}

char senders_read_reply(Link *link, Reply *reply)
{
	StringInfoData body;
	char type;

	while (link_receive(link, &type, &body) && senders_take_message(link, type, &body, reply))
	{
		pfree(body.data);
		if (type == REPLY_READY_FOR_QUERY)
			return type;
	}
	return 0;
}

/* ---------------------------------------------------------------- admitting a node */

pg_noreturn static void refuse(uint64 term)
{
	ereport(FATAL,
			(errcode(ERRCODE_CANNOT_CONNECT_NOW),
			 errmsg("node %d is not serving as the primary of term " UINT64_FORMAT, paxoskv_node_id, term)));
}

/* The other node may have learned of the term before this one has ended its recovery. */
static void pause_or_refuse(uint64 term, uint64 deadline)
{
	if (primary_read_latest_view().term > term || request_time_left(deadline) == 0)
		refuse(term);
	term_sleep(POLL_MS);
}

/* PostgreSQL assigns a sender's own slot after the login, and so releases it before this, when other senders count it no longer. */
static void release_entry(int code, Datum entry)
{
	SendersBoard *board = &physical_board->senders;

	Assert(MyWalSnd == NULL);
	SpinLockAcquire(&board->mutex);
	*(Sender *) DatumGetPointer(entry) = (Sender){0};
	SpinLockRelease(&board->mutex);
	primary_wake_steward();
}

static bool is_admitted(const SendersBoard *board, uint32 node_id)
{
	return board->term != 0 && (board->only_id == 0 || board->only_id == node_id);
}

/* Two senders of one node would count twice, so this terminates the older one and fails. */
static bool try_take_entry(uint64 term, uint32 node_id, bool is_stored)
{
	SendersBoard *board = &physical_board->senders;
	Sender *entry = NULL;
	pid_t older = 0;
	int quorum = 0;

	SpinLockAcquire(&board->mutex);
	for (int i = 0; i < PAXOS_MAX_MEMBERS; i++)
	{
		if (board->senders[i].node_id == 0)
			entry = &board->senders[i];
		else if (board->senders[i].node_id == node_id)
			older = board->senders[i].pid;
		if (board->voter_ids[i] == node_id)
			quorum = board->quorum;
	}
	if (older != 0 || board->term != term || !is_admitted(board, node_id))
		entry = NULL;
	if (entry != NULL)
		*entry = (Sender){node_id, MyProcPid, is_stored};
	SpinLockRelease(&board->mutex);
	if (older != 0)
		(void) kill(older, SIGTERM);
	if (entry == NULL)
		return false;
	on_shmem_exit(release_entry, PointerGetDatum(entry));
	serve_pings();
	if (quorum > 0)
		SetConfigOption("synchronous_standby_names", psprintf("ANY %d (*)", quorum), PGC_SIGHUP,
						PGC_S_OVERRIDE);
	if (quorum > 0 && (SyncRepConfig == NULL || SyncRepConfig->num_sync != quorum))
		elog(FATAL, "could not set the quorum of this WAL sender");
	return true;
}

/* U8: a standby's first reply is a position without a timeline, and would acknowledge WAL that it has never received. */
static void check_prefix(uint32 node_id, struct wal_position reach)
{
	const char *code = SQLSTATE_DIVERGED;
	List *history = readTimeLineHistory(GetWALInsertionTimeLine());

	if (!timelines_contain(history, reach) ||
		(reach.timeline == GetWALInsertionTimeLine() && reach.lsn > GetXLogInsertRecPtr()))
		ereport(FATAL,
				(errcode(MAKE_SQLSTATE(code[0], code[1], code[2], code[3], code[4])),
				 errmsg("the WAL of node %u has diverged from the primary's", node_id),
				 errdetail("It ends at %X/%X on timeline %u.", LSN_FORMAT_ARGS(reach.lsn), reach.timeline)));
}

/* A node can read all files anyway.  The bootstrap superuser is often barred from logging in. */
static void become_superuser(Port *port)
{
	Relation catalog = table_open(AuthIdRelationId, AccessShareLock);
	SysScanDesc scan = systable_beginscan(catalog, InvalidOid, false, NULL, 0, NULL);
	Oid oldest = OID_MAX;

	for (HeapTuple tuple; HeapTupleIsValid(tuple = systable_getnext(scan));)
	{
		Form_pg_authid role = (Form_pg_authid) GETSTRUCT(tuple);

		if (!role->rolsuper || !role->rolcanlogin || role->oid > oldest)
			continue;
		oldest = role->oid;
		/* InitPostgres() holds a pointer to this string, which is as long as a name can be. */
		strlcpy(port->user_name, NameStr(role->rolname), sizeof(RELAY_ROLE));
	}
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
}

/* No setting may keep a node from streaming or rejoining, least of all one of the database's owner, who need not be a superuser. */
static void override_settings(void)
{
	static const WorkerSetting settings[] = {{"role", "none"},
											 {"search_path", "pg_catalog"},
											 {"client_encoding", "SQL_ASCII"},
											 {"default_transaction_isolation", "read committed"},
											 {"event_triggers", "off"},
											 {"idle_session_timeout", "0"},
											 {"statement_timeout", "0"},
											 {"transaction_timeout", "0"},
											 {"lock_timeout", "0"},
											 {"tcp_user_timeout", "0"},
											 {"wal_sender_timeout", MEMBER_TIMEOUT},
											 {"client_min_messages", "warning"},
											 {"local_preload_libraries", ""},
											 {"paxoskv.standby_reads", "off"}};

	worker_apply_settings(settings, lengthof(settings));
}

static bool is_primary_of(uint32 node_id, uint64 term)
{
	TermView view = primary_read_latest_view();

	return view.primary_id == node_id && view.term == term;
}

static void check_request(uint32 node_id, const char *request)
{
	uint64 deadline = request_deadline();
	char store[STORE_DIGITS + 1];
	struct wal_position reach;
	unsigned long long term;
	unsigned long long lsn;
	bool is_from_primary;

	StaticAssertStmt(STORE_DIGITS == 32, "the format has the length of a store ID");
	if (sscanf(request, REQUEST_FORMAT("%32s"), &term, store, &reach.timeline, &lsn) != 4 ||
		(reach.timeline != 0 && !am_walsender))
		ereport(FATAL,
				(errcode(ERRCODE_PROTOCOL_VIOLATION), errmsg("invalid request from node %u", node_id)));
	reach.lsn = lsn;
	/* U26: the primary may ask a standby for WAL that the archive lacks, or compare their files (U46). */
	while (!(is_from_primary = !am_walsender && is_primary_of(node_id, term)) && RecoveryInProgress())
		pause_or_refuse(term, deadline);
	/* F1: a server that has been replaced may still be running under the same node ID. */
	if ((!is_from_primary && GetWALInsertionTimeLine() != term) ||
		strcmp(store, store_text(physical_read_control(), node_id)) != 0)
		refuse(term);
	if (reach.timeline != 0)
	{
		check_prefix(node_id, reach);
		while (!try_take_entry(term, node_id, reach.lsn == 0))
			pause_or_refuse(term, deadline);
	}
	else if (am_walsender)
	{
		/*
		 * U47: the clone may replace the only other copy of what this node has lost since its last comparison.  But a comparison can take
		 * longer than any login may, and a later finding still stops the clone.
		 */
		while (!copy_is_freshly_checked() && request_time_left(deadline) > 0)
			pause_or_refuse(term, request_deadline());
		copy_refuse_if_incomplete();
		reserve_admit_clone(node_id);
	}
}

/* U34: a test login skips only what depends on this node being the primary. */
void senders_admit(Port *port, uint32 node_id, const char *request)
{
	if (strcmp(request, PROBE_REQUEST) != 0)
		check_request(node_id, request);
	peer_id = node_id;
	override_settings();
	/* U46: the owner of any database can keep it locked, and a login that waits for that does not notice that its client has given up. */
	if (!am_walsender && strcmp(port->database_name, paxoskv_database) != 0)
		SetConfigOption("lock_timeout", "1s", PGC_SUSET, PGC_S_OVERRIDE);
	am_db_walsender = false;
	become_superuser(port);
}

/* This can change during a clone.  A node that is to become a voter counts, because the majority may depend on it. */
bool senders_serves_voter(void)
{
	const volatile uint32 *voter_ids = physical_board->senders.voter_ids;

	for (int i = 0; i < PAXOS_MAX_MEMBERS && peer_id != 0; i++)
		if (voter_ids[i] == peer_id)
			return true;
	return peer_id != 0 && term_node_is_wanted_as_voter(peer_id);
}

/* ---------------------------------------------------------------- the relay role */

void senders_repair_role(void)
{
	uint64 checked_ms = pg_atomic_read_u64(&physical_board->role_checked_ms);

	if (!RecoveryInProgress() && clock_ms() > checked_ms + ROLE_CHECK_MS &&
		pg_atomic_compare_exchange_u64(&physical_board->role_checked_ms, &checked_ms, clock_ms()) &&
		!worker_launch(ROLE_KEEPER))
		ereport(LOG, (errcode(ERRCODE_CONFIGURATION_LIMIT_EXCEEDED),
					  errmsg("paxoskv could not start the role keeper"), errhint_worker_slots()));
}

/* No standby can log in until this has committed, so it does not wait for them. */
void paxoskv_role_keeper_main(Datum argument)
{
	bool lacks_database;

	worker_start(NULL);
	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	lacks_database = paxos_shared->report.database == DATABASE_MISSING;
	LWLockRelease(paxos_shared->status_lock);
	/* Nobody can create paxoskv.database until the standbys have logged in. */
	worker_connect(lacks_database ? Template1DbOid : InvalidOid);
	worker_begin_transaction("maintaining the relay role");
	relay_role_maintain();
	/* This worker runs after every promotion. */
	tablespaces_drop_aborted();
	worker_end_transaction();
}

/* ---------------------------------------------------------------- counting */

/* PostgreSQL never lowers these positions, and has no function that ends waits without a standby. */
static void set_acknowledged(XLogRecPtr lsn)
{
	SendersBoard *board = &physical_board->senders;

	LWLockAcquire(SyncRepLock, LW_EXCLUSIVE);
	/* A single voter acknowledges all positions in advance, but a commit waits only after its flush. */
	board->earlier_quorum_lsn =
		Max(board->earlier_quorum_lsn, Min(WalSndCtl->lsn[SYNC_REP_WAIT_FLUSH], GetFlushRecPtr(NULL)));
	for (int mode = 0; mode < NUM_SYNC_REP_WAIT_MODE; mode++)
		WalSndCtl->lsn[mode] = lsn;
	for (int i = 0; i < MaxBackends && lsn != 0; i++)
	{
		PGPROC *process = GetPGProcByNumber(i);

		if (process->syncRepState != SYNC_REP_WAITING)
			continue;
		compat_leave_commit_queue(process);
		pg_write_barrier();
		process->syncRepState = SYNC_REP_WAIT_COMPLETE;
		SetLatch(&process->procLatch);
	}
	LWLockRelease(SyncRepLock);
}

uint64 senders_majority_lsn(void)
{
	uint64 lsn;

	LWLockAcquire(SyncRepLock, LW_SHARED);
	lsn = Max(WalSndCtl->lsn[SYNC_REP_WAIT_FLUSH], physical_board->senders.earlier_quorum_lsn);
	LWLockRelease(SyncRepLock);
	return lsn;
}

/* Every commit calls this, and nearly always passes without the lock. */
bool senders_had_quorum(uint64 lsn)
{
	return (SIZEOF_VOID_P == 8 && *(volatile XLogRecPtr *) &WalSndCtl->lsn[SYNC_REP_WAIT_FLUSH] >= lsn) ||
		   senders_majority_lsn() >= lsn;
}

/* A single voter stops acknowledging its own commits here, so that the barrier, which is read afterwards, covers them all. */
void senders_close(void)
{
	SendersBoard *board = &physical_board->senders;

	SpinLockAcquire(&board->mutex);
	board->term = 0;
	SpinLockRelease(&board->mutex);
	set_acknowledged(0);
}

void senders_open(const struct control *control)
{
	SendersBoard *board = &physical_board->senders;
	struct voter_set voters = control->next_voters;
	int own = control_place(control, (uint32) paxoskv_node_id);
	int quorum = (int) voters.size / 2 + (own >= 0 && (voters.places >> own & 1) != 0 ? 0 : 1);

	set_acknowledged(quorum == 0 ? PG_UINT64_MAX : 0);
	SpinLockAcquire(&board->mutex);
	for (int i = 0; i < PAXOS_MAX_MEMBERS; i++)
		board->voter_ids[i] = (voters.places >> i & 1) != 0 ? control->config.members[i].node_id : 0;
	board->quorum = quorum;
	board->only_id = 0;
	board->term = control->term;
	SpinLockRelease(&board->mutex);
}

void senders_isolate(uint32 node_id)
{
	SendersBoard *board = &physical_board->senders;

	SpinLockAcquire(&board->mutex);
	board->only_id = node_id;
	SpinLockRelease(&board->mutex);
}

static bool is_member_sender(pid_t pid)
{
	for (int i = 0; i < PAXOS_MAX_MEMBERS; i++)
		if (physical_board->senders.senders[i].node_id != 0 && physical_board->senders.senders[i].pid == pid)
			return true;
	return false;
}

/*
 * U23: the checkpointer waits until each sender has exited or is stopping, which one whose client is slow never is.  So this asks them
 * early, and terminates those that do not comply while a member is waiting.  The signal is repeated, because they block on their last message.
 */
bool senders_prepare_shutdown(void)
{
	static uint64 asked_ms = 0;
	bool is_awaited = false;
	bool has_members = false;
	List *laggards = NIL;
	ListCell *cell;

	if (asked_ms == 0)
	{
		asked_ms = clock_ms();
		WalSndInitStopping();
	}
	for (const WalSnd *slot = WalSndCtl->walsnds; slot < WalSndCtl->walsnds + max_wal_senders; slot++)
	{
		pid_t pid = slot->pid;

		has_members |= pid != 0 && is_member_sender(pid);
		if (pid != 0 && slot->state != WALSNDSTATE_STOPPING)
			laggards = lappend_int(laggards, pid);
		else
			is_awaited |= pid != 0 && is_member_sender(pid);
	}
	foreach (cell, is_awaited && clock_ms() > asked_ms + STOP_GRACE_MS ? laggards : NIL)
		(void) kill(lfirst_int(cell), SIGTERM);
	return laggards == NIL || !has_members || clock_ms() > asked_ms + STOP_LIMIT_MS;
}

uint32 senders_places(const struct control *control)
{
	const volatile Sender *senders = physical_board->senders.senders;
	uint32 places = 0;

	for (int i = 0; i < PAXOS_MAX_MEMBERS; i++)
		places |= control_bit_of(control, senders[i].node_id);
	return places;
}

static XLogRecPtr acknowledged_to(pid_t sender)
{
	XLogRecPtr lsn = InvalidXLogRecPtr;

	for (WalSnd *slot = WalSndCtl->walsnds; slot < WalSndCtl->walsnds + max_wal_senders; slot++)
	{
		SpinLockAcquire(&slot->mutex);
		if (slot->pid == sender)
			lsn = slot->flush;
		SpinLockRelease(&slot->mutex);
	}
	return lsn;
}

/* The signal is repeated, because a sender can block while it reports the first one to a node that does not read. */
void senders_tend(struct steward_facts *facts)
{
	SendersBoard board;

	reserve_reclaim();
	SpinLockAcquire(&physical_board->senders.mutex);
	board = physical_board->senders;
	SpinLockRelease(&physical_board->senders.mutex);
	for (const Sender *sender = board.senders; sender < board.senders + PAXOS_MAX_MEMBERS; sender++)
	{
		int place = control_place(facts->control, sender->node_id);

		if (sender->node_id == 0)
			continue;
		/* The sender of a node that has been removed still has to be waited for. */
		facts->senders |= 1u << (place >= 0 ? place : PAXOS_MAX_MEMBERS);
		if (place < 0 || !is_admitted(&board, sender->node_id))
			(void) kill(sender->pid, SIGTERM);
		if (sender->node_id == facts->control->transfer.successor)
			facts->successor_lsn = acknowledged_to(sender->pid);
	}
}
