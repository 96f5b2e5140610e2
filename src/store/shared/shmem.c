/*
 * shmem.c - shared memory: layout, start-up, the pool of requests.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "storage/ipc.h"
#include "storage/shmem.h"
#include "utils/timestamp.h"

#include "pg_compat.h"
#include "store/shared/absent_cache.h"
#include "store/shared/arena.h"
#include "store/shared/lease_holds.h"
#include "store/shared/primary_board.h"
#include "store/shared/backlog_board.h"
#include "store/shared/delete_board.h"
#include "store/shared/expiry_board.h"
#include "store/shared/settings.h"
#include "store/shared/shmem.h"
#include "store/shared/storage_faults.h"
#include "store/shared/tid_cache.h"
#include "store/shared/waiters.h"
#include "store/shared/watchers.h"

#define FEED_BYTES (8u << 20)
#define TRANCHE_NAME "paxoskv"
#define N_LWLOCKS 6

PaxosShared *paxos_shared = NULL;

/* The parts behind the struct. */
static Request *requests;
static uint32 *number_map;
static uint8 *feed_bytes;
static void *arena_memory;
static void *waiters_memory;
static void *tid_cache_memory;
static void *absent_memory;
static void *expiry_memory;
static void *backlog_memory;

StaticAssertDecl(sizeof(uint8) * FORMATION_BLOB_MAX <= 4096, "a configuration fits PaxosShared.config");

/* ---------------------------------------------------------------- layout and start-up */

static uint32 map_size(void)
{
	uint32 size = 1;

	while (size < 2u * (uint32) paxoskv_queue_size)
		size *= 2;
	return size;
}

static Size shared_size(void)
{
	Size size = MAXALIGN(sizeof(PaxosShared));

	size = add_size(size, MAXALIGN(mul_size(paxoskv_queue_size, sizeof(Request))));
	size = add_size(size, MAXALIGN(mul_size(map_size(), sizeof(uint32))));
	size = add_size(size, arena_shmem_size());
	size = add_size(size, waiters_shmem_size());
	size = add_size(size, tid_cache_shmem_size());
	size = add_size(size, absent_shmem_size());
	size = add_size(size, expiry_board_shmem_size());
	size = add_size(size, backlog_board_shmem_size());
	size = add_size(size, FEED_BYTES);
	return add_size(size, watch_shmem_size());
}

void shmem_request_space(void)
{
	RequestAddinShmemSpace(add_size(shared_size(), lease_holds_shmem_size()));
	RequestAddinShmemSpace(primary_board_size());
	RequestAddinShmemSpace(storage_board_size());
	RequestAddinShmemSpace(sizeof(DeleteBoard));
	RequestAddinShmemSpace(watchers_shmem_size());
	RequestNamedLWLockTranche(TRANCHE_NAME, N_LWLOCKS);
}

/* Finds the parts behind the struct; the same in every process. */
static void locate_parts(void)
{
	char *p = (char *) paxos_shared + MAXALIGN(sizeof(PaxosShared));

	requests = (Request *) p;
	p += MAXALIGN(paxoskv_queue_size * sizeof(Request));
	number_map = (uint32 *) p;
	p += MAXALIGN(map_size() * sizeof(uint32));
	arena_memory = p;
	p += arena_shmem_size();
	waiters_memory = p;
	p += waiters_shmem_size();
	tid_cache_memory = p;
	p += tid_cache_shmem_size();
	absent_memory = p;
	p += absent_shmem_size();
	expiry_memory = p;
	p += expiry_board_shmem_size();
	backlog_memory = p;
	p += backlog_board_shmem_size();
	feed_bytes = (uint8 *) p;
}

static void init_pool(PaxosShared *shared)
{
	shared->n_requests = (uint32) paxoskv_queue_size;
	shared->map_size = map_size();
	SpinLockInit(&shared->queue_lock);
	ConditionVariableInit(&shared->request_cv);
	ConditionVariableInit(&shared->applied_cv);
	pg_atomic_init_u64(&shared->awaited_slot, 0);
	shared->queue_head = shared->queue_tail = NO_REQUEST;
	shared->free_head = 0;
	for (uint32 i = 0; i < shared->n_requests; i++)
	{
		pg_atomic_init_u32(&requests[i].state, REQUEST_FREE);
		pg_atomic_init_u32(&requests[i].holds, 0);
		pg_atomic_init_u64(&requests[i].chosen_slot, 0);
		requests[i].next = i + 1 < shared->n_requests ? i + 1 : NO_REQUEST;
	}
	memset(number_map, 0, shared->map_size * sizeof(uint32));
}

static void vitals_board_init(VitalsBoard *board)
{
	pg_atomic_init_u64(&board->asked_ms, 0);
	pg_atomic_init_u32(&board->measured, 0);
	pg_atomic_init_u32(&board->relay_roles, 0);
	pg_atomic_init_u32(&board->connections, 0);
	pg_atomic_init_u32(&board->connection_limit, 0);
	pg_atomic_init_u64(&board->measured_ms, 0);
	pg_atomic_init_u64(&board->term_keeper_ms, 0);
	pg_atomic_init_u32(&board->physical, 0);
	pg_atomic_init_u32(&board->reload, 0);
	pg_atomic_init_u32(&board->is_witness_full, 0);
	pg_atomic_init_u64(&board->wal_limit, 0);
	pg_atomic_init_u64(&board->replay_lag_ms, 0);
	pg_atomic_init_u64(&board->backlog_ms, 0);
	pg_atomic_init_u64(&board->stall_ms, 0);
	pg_atomic_init_u64(&board->archive_left_s, 0);
	pg_atomic_init_u64(&board->slots, 0);
	pg_atomic_init_u32(&board->held_catalog_xmin, 0);
	pg_atomic_init_u32(&board->transfer_blocker, 0);
	pg_atomic_init_u32(&board->needed_catalog_xmin, 0);
}

static void init_shared(PaxosShared *shared)
{
	LWLockPadded *locks = GetNamedLWLockTranche(TRANCHE_NAME);

	memset(shared, 0, sizeof(*shared));
	init_pool(shared);
	shared->map_lock = &locks[0].lock;
	shared->status_lock = &locks[1].lock;
	pg_atomic_init_u32(&shared->consensus_procno, (uint32) NO_PROC);
	pg_atomic_init_u32(&shared->apply_procno, (uint32) NO_PROC);
	pg_atomic_init_u32(&shared->admission, ADMIT_STARTING);
	pg_atomic_init_u64(&shared->restart_drain_at, 0);
	pg_atomic_init_u64(&shared->chosen_slot, 0);
	pg_atomic_init_u64(&shared->long_delete_slot, 0);
	pg_atomic_init_u64(&shared->log_bytes, 0);
	pg_atomic_init_u64(&shared->commands, 0);
	pg_atomic_init_u64(&shared->syncs, 0);
	pg_atomic_init_u32(&shared->flush_asked, 0);
	pg_atomic_init_u32(&shared->settle_asked, 1); /* what a crash has left */
	pg_atomic_init_u32(&shared->commit_records_left, 0);
	pg_atomic_init_u32(&shared->log_origin, LOG_OWN);
	pg_atomic_init_u64(&shared->slots_without_lease, 0);
	pg_atomic_init_u32(&shared->keeper_fails, 0);
	pg_atomic_init_u64(&shared->applied_slot, 0);
	pg_atomic_init_u64(&shared->applied_revision, 0);
	pg_atomic_init_u64(&shared->flushed_slot, 0);
	pg_atomic_init_u32(&shared->fsync_was_off, 0);
	pg_atomic_init_u32(&shared->policy.use, POLICY_UNKNOWN);
	pg_atomic_init_u64(&shared->policy.history_bytes, 0);
	pg_atomic_init_u64(&shared->policy.start_revision, 0);
	pg_atomic_init_u64(&shared->policy.start_date, 0);
	pg_atomic_init_u32(&shared->policy.cluster_version, VERSION_INITIAL);
	pg_atomic_init_u64(&shared->policy.unchanged_through, 0);
	pg_atomic_init_u64(&shared->state.changes, 0);
	vitals_board_init(&shared->state.vitals);
	pg_atomic_init_u32(&shared->state.diverged, 0);
	ConditionVariableInit(&shared->state.heard_cv);
	pg_atomic_init_u64(&shared->members.changes, 0);
	pg_atomic_init_u64(&shared->members.force_asked, 0);
	pg_atomic_init_u64(&shared->members.probe.asked, 0);
	pg_atomic_init_u64(&shared->members.asked, 0);
	ConditionVariableInit(&shared->members.changed_cv);
	snapshot_shmem_init(&shared->snapshot);
	shard_board_init(&shared->shards);
	backup_board_init(&shared->backup);
	shared->feed.size = FEED_BYTES;
	pg_atomic_init_u64(&shared->feed.asked, 0);
	pg_atomic_init_u64(&shared->feed.served, 0);
	pg_atomic_init_u64(&shared->feed.life, 0);
	pg_atomic_init_u64(&shared->feed.written, 0);
	pg_atomic_init_u64(&shared->feed.consumed, 0);
	pg_atomic_init_u32(&shared->feed.writer_waiting, 0);
	strlcpy(shared->status.role, "starting", sizeof(shared->status.role));
	strlcpy(shared->status.cluster_name, paxoskv_cluster_name, sizeof(shared->status.cluster_name));
	shared->status.node_id = (uint32) paxoskv_node_id;
}

void shmem_startup(void)
{
	bool found;

	LWLockAcquire(AddinShmemInitLock, LW_EXCLUSIVE);
	paxos_shared = ShmemInitStruct("paxoskv", shared_size(), &found);
	locate_parts();
	if (!found)
		init_shared(paxos_shared);
	arena_attach(arena_memory, &GetNamedLWLockTranche(TRANCHE_NAME)[2].lock, !found);
	waiters_attach(waiters_memory, !found);
	answers_attach(&paxos_shared->answers, !found);
	read_lease_attach(&paxos_shared->read_lease, !found);
	tid_cache_attach(tid_cache_memory, !found);
	absent_attach(absent_memory, !found);
	expiry_board_attach(expiry_memory, !found);
	backlog_board_attach(backlog_memory, !found);
	metrics_attach(&paxos_shared->metrics, !found);
	lease_holds_attach(&GetNamedLWLockTranche(TRANCHE_NAME)[3].lock);
	primary_board_attach(&GetNamedLWLockTranche(TRANCHE_NAME)[4].lock);
	storage_board_attach();
	delete_board_attach();
	watch_attach(feed_bytes + FEED_BYTES, !found);
	watchers_attach(&GetNamedLWLockTranche(TRANCHE_NAME)[5].lock);
	LWLockRelease(AddinShmemInitLock);
}

/* ---------------------------------------------------------------- places */

Request *shmem_request(uint32 index)
{
	Assert(index < paxos_shared->n_requests);
	return &requests[index];
}

uint32 shmem_request_index(const Request *request)
{
	return (uint32) (request - requests);
}

uint8 *shmem_request_data(Request *request)
{
	if (request->arena_pages == 0)
		return (uint8 *) request->data;
	return arena_page(request->arena_page);
}

uint32 *shmem_map_entry(uint64 number)
{
	return &number_map[number & (paxos_shared->map_size - 1)];
}

uint8 *shmem_feed_bytes(void)
{
	return feed_bytes;
}

/* ---------------------------------------------------------------- requests */

Request *shmem_request_allocate(uint32 length, Full *full)
{
	PaxosShared *shared = paxos_shared;
	uint32 pages = 0;
	uint32 first = 0;
	uint32 index;
	Request *request;

	if (length > REQUEST_INLINE_BYTES)
	{
		pages = (length + ARENA_PAGE_BYTES - 1) / ARENA_PAGE_BYTES;
		*full = FULL_ARENA;
		if (!arena_take(pages, &first))
			return NULL;
	}
	SpinLockAcquire(&shared->queue_lock);
	index = shared->free_head;
	if (index != NO_REQUEST)
		shared->free_head = requests[index].next;
	SpinLockRelease(&shared->queue_lock);
	if (index == NO_REQUEST)
	{
		if (pages > 0)
			arena_give_back(first, pages);
		*full = FULL_POOL;
		return NULL;
	}
	request = &requests[index];
	pg_atomic_write_u32(&request->holds, HOLD_CLIENT);
	pg_atomic_write_u64(&request->chosen_slot, 0);
	request->procno = compat_my_procno();
	request->length = length;
	request->arena_page = first;
	request->arena_pages = pages;
	request->session = request->number = 0;
	request->outcome = OUTCOME_NONE;
	request->admission = ADMIT;
	request->slot = 0;
	request->rows_removed = 0;
	request->succeeded = false;
	request->details_lost = false;
	request->has_request_id = false;
	request->may_be_void = false;
	request->is_governed = false;
	request->can_fail = false;
	request->details_length = 0;
	request->details_segment = DSM_HANDLE_INVALID;
	return request;
}

/*
 * State and queue change together, so that a consensus worker that starts finds every SUBMITTED request
 * on the queue or in the pool, never half way.
 */
void shmem_request_submit(Request *request)
{
	PaxosShared *shared = paxos_shared;
	uint32 index = shmem_request_index(request);
	bool gathers;

	pg_atomic_fetch_or_u32(&request->holds, HOLD_CONSENSUS);
	request->next = NO_REQUEST;
	SpinLockAcquire(&shared->queue_lock);
	pg_atomic_write_u32(&request->state, REQUEST_SUBMITTED);
	if (shared->queue_tail == NO_REQUEST)
		shared->queue_head = index;
	else
		requests[shared->queue_tail].next = index;
	shared->queue_tail = index;
	gathers = (shared->gathered_kinds & (1u << request->kind)) != 0;
	SpinLockRelease(&shared->queue_lock);
	if (!gathers)
		shmem_wake_consensus();
}

void shmem_request_drop(Request *request, uint32 hold)
{
	PaxosShared *shared = paxos_shared;
	uint32 before = pg_atomic_fetch_and_u32(&request->holds, ~hold);

	if ((before & hold) == 0 || (before & ~hold) != 0)
		return;
	if (request->arena_pages > 0)
		arena_give_back(request->arena_page, request->arena_pages);
	request->arena_pages = 0;
	if (request->details_segment != DSM_HANDLE_INVALID)
		dsm_unpin_segment(request->details_segment);
	request->details_segment = DSM_HANDLE_INVALID;
	pg_atomic_write_u32(&request->state, REQUEST_FREE);
	SpinLockAcquire(&shared->queue_lock);
	request->next = shared->free_head;
	shared->free_head = shmem_request_index(request);
	SpinLockRelease(&shared->queue_lock);
	ConditionVariableSignal(&shared->request_cv);
}

void shmem_queue_gather(RequestKind kind)
{
	SpinLockAcquire(&paxos_shared->queue_lock);
	paxos_shared->gathered_kinds |= 1u << kind;
	SpinLockRelease(&paxos_shared->queue_lock);
}

uint32 shmem_queue_take(void)
{
	PaxosShared *shared = paxos_shared;
	uint32 head;

	SpinLockAcquire(&shared->queue_lock);
	shared->gathered_kinds = 0;
	head = shared->queue_head;
	shared->queue_head = shared->queue_tail = NO_REQUEST;
	SpinLockRelease(&shared->queue_lock);
	return head;
}

bool shmem_request_move(Request *request, RequestState from, RequestState to)
{
	uint32 expected = from;

	return pg_atomic_compare_exchange_u32(&request->state, &expected, to);
}

RequestState shmem_request_state(Request *request)
{
	RequestState state = (RequestState) pg_atomic_read_u32(&request->state);

	pg_read_barrier();
	return state;
}

/* ---------------------------------------------------------------- waking */

/* The latch of a process that ended meanwhile belongs to nobody or to another one: a spurious wake only. */
void shmem_wake_proc(int procno)
{
	if (procno != NO_PROC)
		SetLatch(compat_proc_latch(procno));
}

uint32 shmem_wait_event_of(int procno)
{
	return *(volatile uint32 *) &GetPGProcByNumber(procno)->wait_event_info;
}

void shmem_wake_consensus(void)
{
	shmem_wake_proc((int) pg_atomic_read_u32(&paxos_shared->consensus_procno));
}

/*
 * The consensus worker writes to the feed and then reads awaited_slot.  This does the opposite, so at least one of the two wakes
 * apply.
 */
void shmem_await_slot(uint64 slot)
{
	uint64 awaited = pg_atomic_read_u64(&paxos_shared->awaited_slot);

	while (awaited < slot && !pg_atomic_compare_exchange_u64(&paxos_shared->awaited_slot, &awaited, slot))
		;
	if (awaited < slot &&
		pg_atomic_read_u64(&paxos_shared->chosen_slot) > pg_atomic_read_u64(&paxos_shared->applied_slot))
		shmem_wake_apply();
}

bool shmem_apply_is_awaited(void)
{
	pg_memory_barrier();
	return pg_atomic_read_u64(&paxos_shared->awaited_slot) > pg_atomic_read_u64(&paxos_shared->applied_slot);
}

void shmem_wake_apply(void)
{
	shmem_wake_proc((int) pg_atomic_read_u32(&paxos_shared->apply_procno));
}

void shmem_ask_for_flush(void)
{
	pg_atomic_write_u32(&paxos_shared->flush_asked, 1);
	shmem_wake_apply();
}

void shmem_wake_waiting(void)
{
	ConditionVariableBroadcast(&paxos_shared->request_cv);
	ConditionVariableBroadcast(&paxos_shared->applied_cv);
	waiters_wake_all(FULL_ARENA);
	watch_wake_all(); /* H4 */
}

/* ---------------------------------------------------------------- fatal exits */

void shmem_count_fatal_exit(const char *why)
{
	PaxosShared *shared = paxos_shared;

	LWLockAcquire(shared->status_lock, LW_EXCLUSIVE);
	memmove(&shared->fatal_exits[1], &shared->fatal_exits[0], (FATAL_EXITS_KEPT - 1) * sizeof(TimestampTz));
	shared->fatal_exits[0] = GetCurrentTimestamp();
	strlcpy(shared->fatal_reason, why, sizeof(shared->fatal_reason));
	LWLockRelease(shared->status_lock);
}

bool shmem_too_many_fatal_exits(char *why, size_t size)
{
	PaxosShared *shared = paxos_shared;
	TimestampTz oldest;

	LWLockAcquire(shared->status_lock, LW_SHARED);
	oldest = shared->fatal_exits[FATAL_EXITS_KEPT - 1];
	strlcpy(why, shared->fatal_reason, size);
	LWLockRelease(shared->status_lock);
	return oldest != 0 && !TimestampDifferenceExceeds(oldest, GetCurrentTimestamp(), 10 * 60 * 1000);
}

bool shmem_is_witness(uint32 node_id)
{
	const MembersView *view = &paxos_shared->members.view;
	bool is_witness = false;

	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	for (uint32 i = 0; i < view->config.n_members; i++)
		is_witness |= view->servers[i].node_id == node_id && view->servers[i].is_witness &&
					  !view->config.members[i].leaving;
	LWLockRelease(paxos_shared->status_lock);
	return is_witness;
}

void shmem_raise_cluster_version(uint32 version)
{
	uint32 known = shmem_cluster_version();

	if (version > VERSION_CURRENT)
		ereport(ERROR, (errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
						errmsg("the cluster requires paxoskv 0.%u.0 or later", version),
						errhint("Upgrade paxoskv on this node.")));
	while (known < version)
		if (pg_atomic_compare_exchange_u32(&paxos_shared->policy.cluster_version, &known, version))
			break;
}
