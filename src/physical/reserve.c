/*
 * reserve.c - keeps WAL senders and a replication slot available for the cluster's own use.
 *
 * The reserve of senders is part of max_wal_senders.  A higher value would travel in the WAL, and stop every hot standby outside the
 * cluster.  So only the primary has a reserve, and only as large as the members would use anyway: one sender for each, and a second one
 * while it clones.  When the reserve grows, as at a promotion, other clients have to give way.
 */
#include "postgres.h"

#include <signal.h>

#include "access/xlog.h"
#include "miscadmin.h"
#include "replication/walsender.h"
#include "storage/ipc.h"
#include "storage/shmem.h"

#include "pg_compat.h"
#include "physical/board.h"
#include "physical/data_files.h"
#include "physical/rejoin.h"
#include "physical/reserve.h"
#include "physical/term/term.h"
#include "store/client/request.h"

#define POLL_MS 5

/* A sender that belongs to another client, or to a clone. */
typedef struct Tenant
{
	pid_t pid;      /* 0 if the entry is free */
	uint32 node_id; /* of the clone, or 0 */
	TimestampTz started_at;
} Tenant;

/* There are max_wal_senders of these.  Each sender writes its own entry, under the mutex of the SendersBoard. */
static Tenant *tenants;

Size reserve_shmem_size(void)
{
	return max_wal_senders * sizeof(Tenant);
}

void reserve_attach(void)
{
	bool found;

	tenants = ShmemInitStruct("paxoskv WAL senders", reserve_shmem_size(), &found);
	memset(tenants, 0, reserve_shmem_size());
}

static void leave(int code, Datum entry)
{
	SpinLockAcquire(&physical_board->senders.mutex);
	*(Tenant *) DatumGetPointer(entry) = (Tenant){0};
	SpinLockRelease(&physical_board->senders.mutex);
}

/* A sender frees its entry before its PGPROC, of which there are just as many. */
static void enter(uint32 node_id)
{
	Tenant *entry = NULL;

	SpinLockAcquire(&physical_board->senders.mutex);
	for (int i = 0; i < max_wal_senders && entry == NULL; i++)
		if (tenants[i].pid == 0)
			*(entry = &tenants[i]) = (Tenant){MyProcPid, node_id, MyStartTimestamp};
	SpinLockRelease(&physical_board->senders.mutex);
	if (entry == NULL)
		elog(FATAL, "could not find a free entry for this WAL sender");
	on_shmem_exit(leave, PointerGetDatum(entry));
}

/* Returns the newest sender of another client if those have too many, or else 0. */
static pid_t find_excess(void)
{
	struct control *control = physical_read_control();
	int n_wanted = Max((int) control->config.n_members - 1, 0);
	Tenant newest = {0};
	uint32 cloning = 0;

	SpinLockAcquire(&physical_board->senders.mutex);
	for (const Tenant *tenant = tenants; tenant < tenants + max_wal_senders; tenant++)
	{
		int place = tenant->node_id != 0 ? control_place(control, tenant->node_id) : -1;

		if (place >= 0 && (cloning >> place & 1) == 0)
		{
			cloning |= 1u << place;
			n_wanted++;
		}
		if (tenant->pid == 0 || tenant->node_id != 0)
			continue;
		n_wanted++;
		if (tenant->started_at >= newest.started_at)
			newest = *tenant;
	}
	SpinLockRelease(&physical_board->senders.mutex);
	pfree(control);
	return n_wanted > max_wal_senders ? newest.pid : 0;
}

void reserve_admit_outsider(void)
{
	enter(0);
	if (!RecoveryInProgress() && find_excess() != 0)
		ereport(FATAL, (errcode(ERRCODE_TOO_MANY_CONNECTIONS),
						errmsg("remaining WAL senders are reserved for the members of the cluster"),
						errhint("Increase \"max_wal_senders\" on all nodes.")));
}

void reserve_reclaim(void)
{
	static pid_t logged = 0;
	pid_t pid = find_excess();

	if (pid == 0)
		return;
	if (pid != logged)
		ereport(LOG,
				(errmsg("paxoskv is terminating WAL sender %d, because a member needs its place", (int) pid),
				 errhint("Increase \"max_wal_senders\" on all nodes.")));
	logged = pid;
	/* The signal is repeated, because a sender can block while it reports the first one to a client that does not read. */
	(void) kill(pid, SIGTERM);
}

void reserve_admit_clone(uint32 node_id)
{
	uint64 deadline = request_deadline();

	enter(node_id);
	while (find_excess() != 0 && request_time_left(deadline) > 0)
		term_sleep(POLL_MS);
}

/* Once the slot exists, the WAL keeper holds it.  So only the slots that a server has at its start can be in the way. */
int reserve_count_slots(void)
{
	return list_length(file_names_in("pg_replslot")) + (file_exists("pg_replslot/" SLOT_NAME) ? 0 : 1);
}
