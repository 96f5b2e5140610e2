/*
 * worker.c - the consensus worker: owns sockets, log files and the Paxos state.
 *
 * It is bound to no database and takes no heavyweight lock, so nothing that a user does in SQL can stop its
 * heartbeats.  One turn of the loop: take what came (sockets, requests, time, the end of a sync), tell the other nodes,
 * apply and clients what follows from it, and begin one sync for all that was written.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "pgstat.h"
#include "postmaster/bgworker.h"
#include "storage/ipc.h"
#include "utils/memutils.h"

#include "pg_compat.h"
#include "store/consensus/consensus.h"
#include "store/shared/clock.h"
#include "store/shared/restart.h"
#include "store/shared/workers.h"

/* ---------------------------------------------------------------- small things */

static void detach(int code, Datum arg)
{
	ConsensusWorker *consensus = (ConsensusWorker *) DatumGetPointer(arg);

	pg_atomic_write_u32(&paxos_shared->consensus_procno, (uint32) NO_PROC);
	pg_atomic_write_u32(&paxos_shared->admission, ADMIT_STARTING); /* until the next life has come up */
	shmem_wake_apply();
	read_lease_reset();
	watermarks_save(consensus);
	plog_close(consensus->log);
	consensus->log = NULL;
}

static void attach(ConsensusWorker *consensus)
{
	PaxosShared *shared = paxos_shared;

	before_shmem_exit(detach, PointerGetDatum(consensus));
	pg_atomic_write_u32(&shared->consensus_procno, (uint32) compat_my_procno());
	read_lease_reset();
	status_publish_starting(consensus);
}

void consensus_reload_if_asked(ConsensusWorker *consensus)
{
	if (!worker_reload_settings())
		return;
	network_reload(consensus);
	own_configuration_read();
}

/* ---------------------------------------------------------------- start */

static bool may_try_again(void)
{
	char why[512];

	return !shmem_too_many_fatal_exits(why, sizeof(why));
}

/*
 * Three lives in a row that ended with a failed assertion, write or sync are no accident.  The cause may still pass, as
 * when storage was cut off for a while.  So the node tries again, at most three times in ten minutes.
 */
static void stop_if_it_fails_again_and_again(ConsensusWorker *consensus)
{
	char why[512];
	char detail[sizeof(why) + 40];

	if (!shmem_too_many_fatal_exits(why, sizeof(why)))
		return;
	snprintf(detail, sizeof(detail), "Last failure: %s.", why);
	consensus->reason_is_over = may_try_again;
	consensus_stay_dormant(consensus, "dormant", ADMIT_DORMANT, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
						   "the worker failed three times within ten minutes", detail,
						   "Fix the cause and restart the server. Otherwise the worker retries automatically "
						   "ten minutes after the first failure.");
}

static ConsensusWorker *start(void)
{
	ConsensusWorker *consensus = consensus_part(NULL, sizeof(*consensus));

	pqsignal(SIGINT, SIG_IGN); /* it runs no statement that a cancel could be meant for */
	worker_start(NULL);
	restart_hide_paths();
	/* In physical mode it also runs during recovery, when the catalogs may not be readable. */
	if ((MyBgworkerEntry->bgw_flags & BGWORKER_BACKEND_DATABASE_CONNECTION) != 0)
		BackgroundWorkerInitializeConnection(NULL, NULL, 0);
	worker_is_idle();
	consensus->admission = ADMIT_STARTING;
	consensus->now_ms = clock_ms();
	consensus_random(&consensus->nonce, sizeof(consensus->nonce));
	consensus_random(&consensus->seed, sizeof(consensus->seed));
	attach(consensus);
	requests_start(consensus);
	stop_if_it_fails_again_and_again(consensus);
	state_machine->start(consensus);
	consensus->now_ms = clock_ms();
	members_start(consensus);
	restore_start(consensus);
	joining_start(consensus);
	formation_start(consensus);
	database_check(consensus);
	damage_settle(consensus);
	state_start(consensus);
	trim_start(consensus);
	scrub_start(consensus);
	report_start(consensus);
	credentials_start(consensus);
	feed_writer_start(&consensus->feed);
	consensus->status_due = true;
	return consensus;
}

/* ---------------------------------------------------------------- loop */

static void take_inputs(ConsensusWorker *consensus)
{
	consensus->now_ms = clock_ms();
	jump_step(consensus);
	if (consensus->core != NULL)
	{
		uint64 applied = state_machine->position(consensus).applied;

		host_note_input(consensus, "tick");
		paxos_tick(consensus->core, consensus->now_ms);
		host_pump_writes(consensus);
		if (applied > consensus->applied)
		{
			consensus->applied = applied;
			host_note_input(consensus, "applied");
			paxos_applied(consensus->core, applied);
			host_pump_writes(consensus);
			consensus->status_due = true;
		}
	}
	if (consensus->transport != NULL)
		inbox_poll(consensus);
	/* Apply begins anew, perhaps with another database. */
	if (consensus->core != NULL && feed_writer_accept(&consensus->feed))
		database_check(consensus);
	joining_step(consensus);
	database_check_joined(consensus);
	formation_step(consensus);
	members_step(consensus);
	dismissal_step(consensus);
	probe_step(consensus);
	force_step(consensus);
	state_machine->step(consensus);
	optional_workers_step(consensus);
	pulses_step(consensus);
	relay_watch_step(consensus);
	storage_watch_step(consensus);
	lease_holder_step(consensus);
	requests_take(consensus);
}

/* What others are to sync leaves before the own sync begins. */
static void pump(ConsensusWorker *consensus)
{
	events_pump(consensus);
	if (state_machine->pump != NULL)
		state_machine->pump(consensus);
	requests_advance(consensus);
	host_pump_feed(consensus);
	host_pump_messages(consensus);
	/* Reads are asked for as messages are; a leader has answered its own already, if they need no round. */
	events_pump(consensus);
}

static void give_outputs(ConsensusWorker *consensus)
{
	if (consensus->core != NULL)
	{
		sync_poll(consensus);
		pump(consensus);
		trim_step(consensus);
		if (sync_begin(consensus))
			pump(consensus);
		plog_release_reads(consensus->log);
		sync_complete_when_idle(consensus);
	}
	else
	{
		requests_advance(consensus);
		trim_step(consensus);
		if (consensus->transport != NULL)
			transport_flush(consensus->transport);
	}
	state_step(consensus);
	if (status_refresh(consensus, false))
	{
		/* What is admitted now may be another thing. */
		requests_refuse_waiting(consensus);
		if (consensus->core != NULL)
			pump(consensus);
		else
			requests_advance(consensus);
	}
	scrub_step(consensus);
	watermarks_step(consensus);
	credentials_step(consensus);
	status_publish(consensus, false);
}

static uint64 next_deadline(ConsensusWorker *consensus)
{
	uint64 deadline = UINT64_MAX;

	if (consensus->transport != NULL)
		deadline = blocking_flush_has_held() ? 0 : transport_next_deadline(consensus->transport);
	if (consensus->core == NULL && !formation_alone(&consensus->formation))
		deadline = Min(deadline, consensus->now_ms + 100);
	if (consensus->core != NULL)
	{
		deadline = Min(deadline, paxos_next_deadline(consensus->core));
		deadline = Min(deadline, requests_next_deadline(consensus));
		deadline = Min(deadline, coalesce_deadline(&consensus->coalescer));
		deadline = Min(deadline, sync_next_deadline(consensus));
		if (consensus->wake_apply_ms != 0)
			deadline = Min(deadline, consensus->wake_apply_ms);
	}
	/* What a command waits for that is not an event: a window that opens, an admission that changes. */
	if (requests_commands_wait(consensus) || consensus->refresh_skipped)
		deadline = Min(deadline, consensus->admission_checked_ms + 20);
	if (consensus->no_quorum_since_ms != 0)
		deadline = Min(deadline, consensus->now_ms + 100);
	deadline = Min(deadline, members_next_deadline(consensus));
	deadline = Min(deadline, handover_next_deadline(consensus));
	deadline = Min(deadline, joining_next_deadline(consensus));
	deadline = Min(deadline, state_next_deadline(consensus));
	deadline = Min(deadline, trim_next_deadline(consensus));
	deadline = Min(deadline, scrub_next_deadline(consensus));
	deadline = Min(deadline, state_machine->next_deadline(consensus));
	deadline = Min(deadline, optional_workers_next_deadline(consensus));
	deadline = Min(deadline, pulses_next_deadline());
	if (consensus->status_due && !consensus->refresh_skipped)
		deadline = Min(deadline, consensus->status_published_ms + 100);
	return deadline;
}

static void prepare_wait_set(ConsensusWorker *consensus)
{
	if (consensus->wait_set != NULL && consensus->wait_set_has_transport == (consensus->transport != NULL))
		return;
	if (consensus->wait_set != NULL)
		FreeWaitEventSet(consensus->wait_set);
	consensus->wait_set = compat_create_wait_event_set(4);
	AddWaitEventToSet(consensus->wait_set, WL_LATCH_SET, PGINVALID_SOCKET, MyLatch, NULL);
	AddWaitEventToSet(consensus->wait_set, WL_EXIT_ON_PM_DEATH, PGINVALID_SOCKET, NULL, NULL);
	if (consensus->sync_fd >= 0)
		AddWaitEventToSet(consensus->wait_set, WL_SOCKET_READABLE, consensus->sync_fd, NULL, NULL);
	consensus->wait_set_has_transport = consensus->transport != NULL;
	if (consensus->wait_set_has_transport)
		AddWaitEventToSet(consensus->wait_set, WL_SOCKET_READABLE, transport_fd(consensus->transport), NULL,
						  NULL);
}

static void wait_for_something(ConsensusWorker *consensus)
{
	uint64 deadline = next_deadline(consensus);
	uint64 now = clock_ms();
	long timeout = -1;
	WaitEvent event;

	if (deadline != UINT64_MAX)
		timeout = deadline <= now ? 0 : (long) Min(deadline - now, 60000);
	if (sync_gathers(consensus))
		shmem_queue_gather(REQUEST_COMMAND);
	/* New reads need not wake us: the next request waits for the reply (R2) or the core's deadline (R5), and both do. */
	if (requests_reads_are_asked(consensus))
		shmem_queue_gather(REQUEST_READ);
	prepare_wait_set(consensus);
	if (WaitEventSetWait(consensus->wait_set, timeout, &event, 1, compat_wait_event("PaxoskvConsensus")) >
			0 &&
		(event.events & WL_LATCH_SET) != 0)
		ResetLatch(MyLatch);
}

void paxoskv_consensus_main(Datum arg)
{
	ConsensusWorker *consensus = start();
	MemoryContext loop_context;

	loop_context = AllocSetContextCreate(TopMemoryContext, "paxoskv consensus loop", ALLOCSET_DEFAULT_SIZES);
	MemoryContextSwitchTo(loop_context);
	ending_wait_for_loop();
	for (;;)
	{
		CHECK_FOR_INTERRUPTS();
		handover_step(consensus);
		consensus_reload_if_asked(consensus);
		take_inputs(consensus);
		give_outputs(consensus);
		MemoryContextReset(loop_context);
		wait_for_something(consensus);
	}
}
