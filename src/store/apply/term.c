/*
 * term.c - publishes the term as apply finds it in the keys.
 */
#include "postgres.h"

#include "access/xact.h"
#include "utils/snapmgr.h"

#include "store/apply/term.h"
#include "store/catalog/kv_lookup.h"
#include "libs/command/members.h"
#include "store/engine/controller.h"
#include "store/engine/engine.h"
#include "store/shared/primary_board.h"
#include "store/shared/shmem.h"
#include "store/shared/tickets.h"

/* What the transactions since the last applied_term_publish() have done, including those that aborted. */
static struct
{
	bool keys_changed;
	bool has_view;
	TermView view;
} batch;

static void note_mark(const struct operation *operation)
{
	char *rest = pnstrdup(operation->value, operation->value_length);
	uint64 ticket = strtou64(rest, &rest, 10);

	ticket_note_mark(ticket, strtou64(rest, NULL, 10));
}

bool applied_term_note_key(const struct operation *operation)
{
	if (is_own_key_with_prefix(operation, CONTROLLER_KEY_PREFIX))
		return true;
	if (!is_own_key_with_prefix(operation, PRIMARY_KEY_PREFIX))
		return false;
	if (operation->value_length > 0 && is_own_key_with_prefix(operation, PRIMARY_KEY_MARK))
		note_mark(operation);
	else
		batch.keys_changed = true;
	return true;
}

static char *read_key(const char *key, uint64 *revision)
{
	char *value;

	CommandCounterIncrement();
	PushActiveSnapshot(GetLatestSnapshot());
	value = lookup_text(MEMBERS_PARTITION, key, revision);
	PopActiveSnapshot();
	return value;
}

bool applied_term_exists(void)
{
	uint64 revision;

	return read_key(PRIMARY_KEY_TERM, &revision) != NULL;
}

static void read_address(uint32 node_id, char address[PAXOS_ADDRESS_MAX + 1])
{
	uint64 revision;
	const char *value = node_id != 0 ? read_key(psprintf(PRIMARY_KEY_NODE "%u", node_id), &revision) : NULL;

	if (value != NULL)
		strlcpy(address, value, Min(strcspn(value, "\n"), PAXOS_ADDRESS_MAX) + 1);
}

static TermView read_view(void)
{
	TermView view = {0};
	uint64 revision;
	char *value = read_key(PRIMARY_KEY_TERM, &view.term);

	if (value == NULL)
		return view;
	view.primary_id = (uint32) strtoul(value, &value, 10);
	view.successor = (uint32) strtoul(value, NULL, 10);
	if ((value = read_key(PRIMARY_KEY_ALIVE, &view.alive)) != NULL)
	{
		view.timeout_ms = (uint32) strtoul(value, &value, 10);
		view.n_sessions = (uint32) strtoul(value, &value, 10);
		view.is_starting = view.primary_id != 0 && strcmp(value, TERM_STARTING) == 0;
	}
	if ((value = read_key(PRIMARY_KEY_SUCCESSOR, &revision)) != NULL && revision > view.term)
	{
		view.request = revision;
		if (strcmp(value, TRANSFER_WITHDRAWN) != 0)
			view.successor = (uint32) strtoul(value, NULL, 10);
	}
	if ((value = read_key(PRIMARY_KEY_XIDS, &revision)) != NULL)
		view.xid_ceiling = strtou64(value, NULL, 10);
	read_address(view.primary_id, view.address);
	read_address(view.successor, view.successor_address);
	return view;
}

void applied_term_read(void)
{
	/* In physical mode the term is not in the keys. */
	if (!batch.keys_changed || controller != NULL)
		return;
	batch.view = read_view();
	batch.has_view = true;
}

void applied_term_read_all(void)
{
	batch.keys_changed = true;
	applied_term_read();
}

/* ---------------------------------------------------------------- publishing */

void applied_term_start(uint64 applied)
{
	if (controller != NULL || applied == pg_atomic_read_u64(&paxos_shared->applied_slot))
		return;
	tickets_note_gap();
	/* The slots that were never published may have changed the term, on which early commits rely (M45). */
	primary_end_term();
}

/* Whoever sees a new term must also see the transactions of the old one, so the engines publish theirs first. */
void applied_term_publish(uint64 applied)
{
	foreach_engine (engine, publish)
		engine->publish(applied);
	if (batch.has_view)
		primary_publish_view(&batch.view);
	pg_write_barrier();
	memset(&batch, 0, sizeof(batch));
}
