/*
 * primary_board.c - the term in shared memory.
 */
#include "postgres.h"

#include <signal.h>

#include "miscadmin.h"
#include "storage/ipc.h"
#include "storage/shmem.h"

#include "pg_compat.h"
#include "store/shared/clock.h"
#include "store/shared/primary_board.h"
#include "store/shared/shmem.h"

PrimaryBoard *primary_board = NULL;

Size primary_board_size(void)
{
	return add_size(offsetof(PrimaryBoard, backends), mul_size(MaxBackends, sizeof(PrimaryBackend)));
}

static void initialize_backend(PrimaryBackend *backend)
{
	pg_atomic_init_u32(&backend->pid, 0);
	pg_atomic_init_u32(&backend->is_writing, 0);
	pg_atomic_init_u32(&backend->relay_node, 0);
	pg_atomic_init_u32(&backend->routed_pid, 0);
	pg_atomic_init_u32(&backend->phase, SESSION_FIXED);
	pg_atomic_init_u32(&backend->pin, PIN_NONE);
	pg_atomic_init_u32(&backend->follows_term, 0);
	pg_atomic_init_u32(&backend->is_awaited, 0);
	for (int i = 0; i < TOLD_PIDS; i++)
		pg_atomic_init_u32(&backend->told_pids[i], 0);
	pg_atomic_init_u64(&backend->namesake_left_ms, 0);
	SpinLockInit(&backend->tickets.mutex);
}

static void initialize(PrimaryBoard *board, LWLock *lock)
{
	memset(board, 0, primary_board_size());
	board->lock = lock;
	pg_atomic_init_u64(&board->term, 0);
	pg_atomic_init_u64(&board->claimed_term, 0);
	pg_atomic_init_u64(&board->active_term, 0);
	pg_atomic_init_u64(&board->promoted_ms, 0);
	pg_atomic_init_u64(&board->listing_term, 0);
	pg_atomic_init_u64(&board->valid_until_ms, 0);
	pg_atomic_init_u32(&board->is_draining, 0);
	pg_atomic_init_u32(&board->is_retiring, 0);
	pg_atomic_init_u64(&board->tickets, 0);
	pg_atomic_init_u64(&board->primary_seen_ms, 0);
	pg_atomic_init_u32(&board->steward_procno, (uint32) NO_PROC);
	dlist_init(&board->writers);
	ConditionVariableInit(&board->changed_cv);
	for (int i = 0; i < MaxBackends; i++)
		initialize_backend(&board->backends[i]);
}

void primary_board_attach(LWLock *lock)
{
	bool found;

	primary_board = ShmemInitStruct("paxoskv term", primary_board_size(), &found);
	if (!found)
		initialize(primary_board, lock);
}

PrimaryBackend *primary_own_backend(void)
{
	Assert(compat_my_procno() < MaxBackends);

	return &primary_board->backends[compat_my_procno()];
}

static const PGPROC *session_leader(void)
{
	return MyProc->lockGroupLeader != NULL ? MyProc->lockGroupLeader : MyProc;
}

PrimaryBackend *primary_leader_backend(void)
{
	return &primary_board->backends[session_leader() - ProcGlobal->allProcs];
}

/* ---------------------------------------------------------------- the term */

TermView primary_read_view(void)
{
	TermView view;

	LWLockAcquire(primary_board->lock, LW_SHARED);
	view = primary_board->view;
	LWLockRelease(primary_board->lock);
	return view;
}

void primary_publish_view(const TermView *view)
{
	uint64 claimed = pg_atomic_read_u64(&primary_board->claimed_term);
	uint32 last_primary_id;
	bool is_new_term;

	if (claimed != 0 && view->term > claimed)
		primary_end_term();
	LWLockAcquire(primary_board->lock, LW_EXCLUSIVE);
	is_new_term = view->term != primary_board->view.term;
	last_primary_id = view->primary_id != 0 ? view->primary_id : primary_board->view.last_primary_id;
	primary_board->view = *view;
	primary_board->view.last_primary_id = last_primary_id;
	pg_atomic_write_u64(&primary_board->term, view->term);
	LWLockRelease(primary_board->lock);
	ConditionVariableBroadcast(&primary_board->changed_cv);
	primary_wake_steward();
	if (!is_new_term)
		return;
	shmem_wake_consensus();
	primary_wake_followers();
}

TermView primary_read_latest_view(void)
{
	TermView view;

	LWLockAcquire(primary_board->lock, LW_SHARED);
	view = primary_board->view;
	view.term = primary_board->latest_term;
	view.primary_id = primary_board->latest_primary_id;
	LWLockRelease(primary_board->lock);
	return view;
}

void primary_set_trouble(const char *sentence)
{
	LWLockAcquire(primary_board->lock, LW_EXCLUSIVE);
	strlcpy(primary_board->trouble, sentence, sizeof(primary_board->trouble));
	LWLockRelease(primary_board->lock);
}

char *primary_read_trouble(void)
{
	char *sentence;

	LWLockAcquire(primary_board->lock, LW_SHARED);
	sentence = pstrdup(primary_board->trouble);
	LWLockRelease(primary_board->lock);
	return sentence;
}

static void stop_following(int code, Datum argument)
{
	primary_follow_term(false);
}

void primary_follow_term(bool follows)
{
	static bool has_callback = false;

	if (!has_callback)
		on_shmem_exit(stop_following, (Datum) 0);
	has_callback = true;
	(void) pg_atomic_exchange_u32(&primary_own_backend()->follows_term, follows);
}

void primary_wake_followers(void)
{
	pg_memory_barrier();
	for (int i = 0; i < MaxBackends; i++)
		if (pg_atomic_read_u32(&primary_board->backends[i].follows_term) != 0)
			shmem_wake_proc(i);
}

void primary_note_routed_session(void)
{
	pg_atomic_write_u32(&primary_own_backend()->routed_pid, (uint32) MyProcPid);
}

bool primary_is_routed_session(void)
{
	return pg_atomic_read_u32(&primary_leader_backend()->routed_pid) == (uint32) session_leader()->pid;
}

struct term_lease *primary_lock_lease(void)
{
	LWLockAcquire(primary_board->lock, LW_EXCLUSIVE);
	if (primary_board->lease.term != pg_atomic_read_u64(&primary_board->claimed_term))
		term_lease_end(&primary_board->lease);
	return &primary_board->lease;
}

void primary_unlock_lease(void)
{
	pg_atomic_write_u64(&primary_board->valid_until_ms, primary_board->lease.until_ms);
	LWLockRelease(primary_board->lock);
}

uint64 primary_active_term(void)
{
	uint64 term = pg_atomic_read_u64(&primary_board->active_term);

	if (term == 0 || term != pg_atomic_read_u64(&primary_board->claimed_term))
		return 0;
	return boot_clock_ms() < pg_atomic_read_u64(&primary_board->valid_until_ms) ? term : 0;
}

SessionPhase primary_hold_session(PrimaryBackend *backend)
{
	uint32 phase = SESSION_IDLE;

	return pg_atomic_compare_exchange_u32(&backend->phase, &phase, SESSION_HELD) ? SESSION_HELD
																				 : (SessionPhase) phase;
}

bool primary_awaits_session(void)
{
	PrimaryBackend *own = primary_own_backend();

	return pg_atomic_read_u32(&primary_board->is_draining) != DRAIN_NONE &&
		   pg_atomic_read_u32(&own->phase) == SESSION_BUSY && pg_atomic_read_u32(&own->pin) == PIN_NONE;
}

/*
 * A session registers before it checks the term, and we reset the term before we look for sessions, so either it sees the end
 * or we see it.  Both exchanges are full barriers.
 */
void primary_end_term(void)
{
	uint64 claimed = pg_atomic_exchange_u64(&primary_board->claimed_term, 0);

	if (pg_atomic_exchange_u64(&primary_board->active_term, 0) == 0 && claimed == 0)
		return;
	for (int i = 0; i < MaxBackends; i++)
	{
		pid_t pid = (pid_t) pg_atomic_read_u32(&primary_board->backends[i].pid);

		if (pid == 0 || pid == MyProcPid)
			continue;
		if (primary_hold_session(&primary_board->backends[i]) >= SESSION_HELD)
			shmem_wake_proc(i);
		/* A session that has just left to become a relay resets its process ID before its phase. */
		else if (pg_atomic_read_u32(&primary_board->backends[i].pid) == (uint32) pid)
			(void) kill(pid, SIGTERM);
	}
	primary_wake_steward();
}

void primary_set_writing(bool is_writing)
{
	PrimaryBackend *own = primary_own_backend();

	LWLockAcquire(primary_board->lock, LW_EXCLUSIVE);
	if (pg_atomic_exchange_u32(&own->is_writing, is_writing) != 0)
		dlist_delete(&own->writer_link);
	if (is_writing)
		dlist_push_tail(&primary_board->writers, &own->writer_link);
	LWLockRelease(primary_board->lock);
}

bool primary_has_writers(void)
{
	bool has_writers;

	LWLockAcquire(primary_board->lock, LW_SHARED);
	has_writers = !dlist_is_empty(&primary_board->writers);
	LWLockRelease(primary_board->lock);
	return has_writers;
}

/* ---------------------------------------------------------------- the steward */

static void detach_steward(int code, Datum argument)
{
	pg_atomic_write_u32(&primary_board->steward_procno, (uint32) NO_PROC);
	shmem_wake_consensus();
}

void primary_attach_steward(void)
{
	pg_atomic_write_u32(&primary_board->steward_procno, (uint32) compat_my_procno());
	before_shmem_exit(detach_steward, (Datum) 0);
}

bool primary_steward_is_running(void)
{
	return (int) pg_atomic_read_u32(&primary_board->steward_procno) != NO_PROC;
}

void primary_wake_steward(void)
{
	shmem_wake_proc((int) pg_atomic_read_u32(&primary_board->steward_procno));
}
