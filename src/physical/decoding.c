/*
 * decoding.c - lets a consumer of logical decoding continue after a failover.
 *
 * From version 17, standbys copy the primary's failover slots.  outsiders.c keeps the consumer from getting ahead of the majority.
 */
#include "postgres.h"

#include "access/xlog.h"
#include "access/xlogrecovery.h"
#include "funcapi.h"
#include "miscadmin.h"
#include "replication/slot.h"

#include "pg_compat.h"
#include "physical/board.h"
#include "physical/decoding.h"
#include "physical/senders.h"
#include "physical/term/term.h"
#include "store/shared/settings.h"
#include "store/shared/shmem.h"

#define POLL_MS 50

/* ---------------------------------------------------------------- the catalogs' horizon (U31) */

/* A standby that is still streaming relies on its reported horizon even if its consensus connection is down. */
static bool has_sender(uint32 node_id)
{
	for (int i = 0; i < PAXOS_MAX_MEMBERS; i++)
		if (physical_board->senders.senders[i].node_id == node_id)
			return true;
	return false;
}

/* Returns the catalog_xmin that node "node_id" has reported, or the oldest of all other nodes if that is 0. */
static TransactionId told_catalog_xmin(uint32 node_id)
{
	const StateBoard *board = &paxos_shared->state;
	TransactionId oldest = InvalidTransactionId;

	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	for (const NodeState *node = board->nodes; node < board->nodes + board->n_nodes; node++)
		if ((node->connected || has_sender(node->node_id)) &&
			(node_id != 0 ? node->node_id == node_id : node->node_id != (uint32) paxoskv_node_id))
			oldest = TransactionIdOlder(oldest, node->details.catalog_xmin);
	LWLockRelease(paxos_shared->status_lock);
	return oldest;
}

/* The value is never saved with the slot, because a standby would report it as its own, and it could then never advance. */
void decoding_hold_catalogs(void)
{
	TransactionId needed = told_catalog_xmin(0);

	if (RecoveryInProgress() || needed == MyReplicationSlot->effective_catalog_xmin)
		return;
	SpinLockAcquire(&MyReplicationSlot->mutex);
	MyReplicationSlot->effective_catalog_xmin = needed;
	SpinLockRelease(&MyReplicationSlot->mutex);
	ReplicationSlotsComputeRequiredXmin(false);
	pg_atomic_write_u32(&paxos_shared->state.vitals.held_catalog_xmin, needed);
}

void decoding_divert_feedback(char *catalog_xmin, uint32 primary_id)
{
	TransactionId held = told_catalog_xmin(primary_id);
	TransactionId needed;

	memcpy(&needed, catalog_xmin, sizeof(needed));
	needed = pg_ntoh32(needed);
	pg_atomic_write_u32(&paxos_shared->state.vitals.needed_catalog_xmin, needed);
	if (TransactionIdIsValid(held) && TransactionIdPrecedesOrEquals(held, needed))
		memset(catalog_xmin, 0, sizeof(needed));
}

/* ---------------------------------------------------------------- on a standby */

static WalReceiverFunctionsType next;
static Link primary;

/* A promotion waits for the synchronization to end, so that must not wait for a primary that has been deposed. */
static bool await(Link *link)
{
	for (;;)
	{
		int events =
			WaitLatchOrSocket(MyLatch, link->awaited | WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH,
							  link->socket, POLL_MS, WAIT_EVENT_LIBPQWALRECEIVER_RECEIVE);

		ResetLatch(MyLatch);
		CHECK_FOR_INTERRUPTS();
		if ((events & link->awaited) != 0)
			return true;
		if (primary_read_latest_view().term != link->term)
			return link_fail(link, "The primary has changed.");
	}
}

/* A former primary still has the slots that were created on it, and PostgreSQL would refuse to synchronize any while they exist. */
static void drop_original_slots(void)
{
	for (int i = 0; i < max_replication_slots; i++)
	{
		ReplicationSlot *slot = &ReplicationSlotCtl->replication_slots[i];
		NameData name;
		bool is_original;

		LWLockAcquire(ReplicationSlotControlLock, LW_SHARED);
		is_original = slot->in_use && compat_slot_is_failover_original(slot);
		name = slot->data.name;
		LWLockRelease(ReplicationSlotControlLock);
		if (is_original)
			ReplicationSlotDrop(NameStr(name), true);
	}
}

/* Subscriptions use the same functions, with strings of their own. */
static WalReceiverConn *connect_for_slots(const char *conninfo, COMPAT_CONNECT_PARAMETERS, const char *name,
										  char **error)
{
	struct control *control;

	if (conninfo != PrimaryConnInfo)
		return (next.walrcv_connect)(conninfo, COMPAT_CONNECT_ARGUMENTS, name, error);
	control = physical_read_control();
	primary = (Link){.term = control->term, .await = await};
	if (!control->is_established)
		(void) link_fail(&primary, "The cluster has no primary.");
	else if (senders_dial(&primary, control, NULL, NULL, false) && senders_read_reply(&primary, NULL) != 0)
	{
		drop_original_slots();
		return (WalReceiverConn *) &primary;
	}
	else
		link_close(&primary);
	*error = pstrdup(primary.failure);
	return NULL;
}

static WalRcvExecResult *execute(WalReceiverConn *connection, const char *query, int n_columns,
								 const Oid *types)
{
	List *values = NIL;
	WalRcvExecResult *result;
	AttInMetadata *input;
	char **row;

	if (connection != (WalReceiverConn *) &primary)
		return (next.walrcv_exec)(connection, query, n_columns, types);
	result = palloc0(sizeof(*result));
	if (!link_send(&primary, 'Q', query, (int) strlen(query) + 1) ||
		senders_read_reply(&primary, &(Reply){.values = &values}) == 0)
	{
		*result = (WalRcvExecResult){.status = WALRCV_ERROR, .err = pstrdup(primary.failure)};
		return result;
	}
	result->status = WALRCV_OK_TUPLES;
	result->tuplestore = tuplestore_begin_heap(true, false, work_mem);
	result->tupledesc = CreateTemplateTupleDesc(n_columns);
	for (int i = 0; i < n_columns; i++)
		TupleDescInitEntry(result->tupledesc, (AttrNumber) (i + 1), NULL, types[i], -1, 0);
	input = TupleDescGetAttInMetadata(result->tupledesc);
	row = palloc(n_columns * sizeof(char *));
	for (int i = 0; i < list_length(values); i++)
	{
		row[i % n_columns] = list_nth(values, i);
		if ((i + 1) % n_columns == 0)
			tuplestore_puttuple(result->tuplestore, BuildTupleFromCStrings(input, row));
	}
	return result;
}

static void disconnect(WalReceiverConn *connection)
{
	if (connection == (WalReceiverConn *) &primary)
		link_close(&primary);
	else
		(next.walrcv_disconnect)(connection);
}

void decoding_wrap_slot_sync(WalReceiverFunctionsType *functions)
{
	next = *functions;
	functions->walrcv_connect = connect_for_slots;
	functions->walrcv_exec = execute;
	functions->walrcv_disconnect = disconnect;
}
