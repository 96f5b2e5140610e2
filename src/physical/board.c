/*
 * board.c - the shared memory of physical mode, and the consensus worker's side of it.
 */
#include "postgres.h"

#include "storage/shmem.h"
#include "utils/builtins.h"

#include "physical/board.h"
#include "physical/node_file.h"
#include "paxos/control.h"
#include "store/catalog/policy_rows.h"
#include "store/shared/clock.h"
#include "store/shared/primary_board.h"
#include "store/shared/settings.h"
#include "store/shared/shmem.h"

#define RESTART_PATIENCE_MS (60 * 1000)

PhysicalBoard *physical_board = NULL;

/* In the consensus worker, which may be folding old entries again after a restart. */
static struct control folded;
static bool has_changed = true;
static Mailbox proposed;
/* By place, when a command of that member was last folded; and when the places last changed. */
static uint64 heard_ms[PAXOS_MAX_MEMBERS];
static uint64 configured_ms = 0;

void control_assert_failed(const char *condition, const char *file, int line)
{
	elog(PANIC, "paxoskv has violated an invariant of physical mode: %s, at %s:%d", condition, file, line);
	pg_unreachable();
}

static uint64 random_number(void)
{
	uint64 number;

	if (!pg_strong_random(&number, sizeof(number)))
		elog(FATAL, "could not generate a random number");
	return number;
}

void physical_board_attach(void)
{
	bool found;
	PhysicalBoard *board = ShmemInitStruct("paxoskv physical mode", sizeof(PhysicalBoard), &found);

	memset(board, 0, sizeof(*board));
	board->life = random_number() | 1;
	pg_atomic_init_u32(&board->has_steward_run, 0);
	pg_atomic_init_u32(&board->may_read, 0);
	pg_atomic_init_u32(&board->is_cloning, 0);
	pg_atomic_init_u64(&board->keep_lsn, 0);
	pg_atomic_init_u64(&board->archived_lsn, 0);
	pg_atomic_init_u64(&board->missing_lsn, 0);
	pg_atomic_init_u64(&board->clone_lacks_bytes, 0);
	pg_atomic_init_u32(&board->clone_needs_room, 0);
	pg_atomic_init_u32(&board->is_out_of_room, 0);
	pg_atomic_init_u32(&board->replay_procno, (uint32) NO_PROC);
	pg_atomic_init_u32(&board->has_copied_slots, 0);
	pg_atomic_init_u32(&board->is_disk_full, 0);
	pg_atomic_init_u32(&board->refuses_writes, 0);
	pg_atomic_init_u32(&board->commit_delay_ms, 0);
	pg_atomic_init_u32(&board->is_stopping, 0);
	pg_atomic_init_u64(&board->preference_slot, 0);
	pg_atomic_init_u64(&board->folded_slot, 0);
	pg_atomic_init_u64(&board->keys_lsn, 0);
	pg_atomic_init_u64(&board->visible_slot, 0);
	pg_atomic_init_u64(&board->feedback_until_ms, 0);
	pg_atomic_init_u64(&board->role_checked_ms, 0);
	SpinLockInit(&board->freshness.mutex);
	board->freshness.runner = NO_PROC;
	pg_atomic_init_u32(&board->freshness.ends, 0);
	SpinLockInit(&board->receiver.mutex);
	board->receiver.procno = NO_PROC;
	SpinLockInit(&board->senders.mutex);
	physical_board = board;

	/* Sessions see term 1, without a primary, until this node has joined a later one. */
	primary_board->view.term = 1;
	primary_board->view.timeout_ms = (uint32) paxoskv_primary_timeout;
	pg_atomic_write_u64(&primary_board->term, 1);
	/* U22: a ticket in the WAL has no room for its term, so each primary issues its own range of them. */
	pg_atomic_write_u64(&primary_board->tickets, random_number() >> 20);
}

/* ---------------------------------------------------------------- any process */

struct control *physical_read_control(void)
{
	struct control *control = palloc(sizeof(*control));

	LWLockAcquire(primary_board->lock, LW_SHARED);
	*control = physical_board->control;
	LWLockRelease(primary_board->lock);
	return control;
}

bool physical_post(Mailbox mailbox, const struct control_command *command)
{
	bool is_free;

	LWLockAcquire(primary_board->lock, LW_EXCLUSIVE);
	if ((is_free = !physical_board->is_posted[mailbox]))
		physical_board->commands[mailbox] = *command;
	physical_board->is_posted[mailbox] = true;
	LWLockRelease(primary_board->lock);
	shmem_wake_consensus();
	return is_free;
}

bool physical_is_posted(Mailbox mailbox)
{
	bool is_posted;

	LWLockAcquire(primary_board->lock, LW_SHARED);
	is_posted = physical_board->is_posted[mailbox];
	LWLockRelease(primary_board->lock);
	return is_posted;
}

uint32 physical_live_places(const struct control *control)
{
	const MembersView *view = &paxos_shared->members.view;
	uint32 places = 0;

	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	for (uint32 i = 0; i < view->config.n_members; i++)
	{
		uint32 node_id = view->config.members[i].node_id;
		int place = control_place(control, node_id);

		if (place >= 0 && (view->servers[i].live || node_id == (uint32) paxoskv_node_id))
			places |= 1u << place;
	}
	LWLockRelease(paxos_shared->status_lock);
	return places;
}

bool physical_is_current(const struct control *control)
{
	return control_has_report_of(control, control_place(control, (uint32) paxoskv_node_id),
								 physical_board->life);
}

struct wal_position physical_stored_position(void)
{
	struct wal_position stored;

	SpinLockAcquire(&physical_board->receiver.mutex);
	stored = physical_board->receiver.stored;
	SpinLockRelease(&physical_board->receiver.mutex);
	return stored;
}

/* The round polls too, so this needs no lock. */
void physical_wake_round(void)
{
	shmem_wake_proc(*(volatile int *) &physical_board->freshness.runner);
}

/* ---------------------------------------------------------------- folding */

/* A node that joins with a new log starts counting again. */
uint64 board_folded_slot(const struct paxos_id *store_id)
{
	if (!paxos_id_equal(&node_file->store_id, store_id))
	{
		node_file->folded_slot = 0;
		node_file->store_id = *store_id;
	}
	return node_file->folded_slot;
}

bool board_has_earlier_keys(void)
{
	return node_file->has_earlier_keys;
}

void board_begin(const struct paxos_config *config)
{
	control_init(&folded, config);
	configured_ms = clock_ms();
}

bool board_decode(const uint8 *bytes, uint32 length, uint64 *slot, struct paxos_config *config)
{
	if (!control_decode(&folded, bytes, length))
		return false;
	configured_ms = clock_ms();
	*slot = folded.slot;
	*config = folded.config;
	return true;
}

uint32 board_encode(uint8 bytes[CONTROL_BYTES_MAX])
{
	return control_encode(&folded, bytes);
}

static void fold_command(const struct entry_header *header, const struct operation *put)
{
	uint8 bytes[CONTROL_COMMAND_BYTES_MAX];
	struct control_command command;
	int place = control_place(&folded, header->node_id);

	if (place >= 0)
		heard_ms[place] = clock_ms();
	/* Skipping a command that other nodes understand would let the states differ. */
	if (put->value_length > 2 * sizeof(bytes) ||
		!control_command_decode(&command, bytes,
								(uint32) hex_decode(put->value, put->value_length, (char *) bytes)))
		ereport(FATAL, (errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
						errmsg("could not decode the control command in slot " UINT64_FORMAT, folded.slot),
						errhint("Upgrade paxoskv on this node.")));
	control_apply(&folded, (struct control_origin){header->node_id, header->session, header->number},
				  &command);
}

/*
 * G9: returns whether the command sets a preference.  Removing a node also touches its preference, but only a command that sets one goes on to
 * delete the key "leader", which records the last transfer.
 */
static bool sets_preference(struct command_reader *reader, struct operation operation)
{
	bool has_preference = false;

	while (is_members_partition(operation.partition, operation.partition_length))
	{
		if (is_own_key_with_prefix(&operation, "leader"))
			return has_preference;
		has_preference |= is_own_key_with_prefix(&operation, "preference/");
		if (command_next(reader, &operation) != DECODE_OK)
			break;
	}
	return false;
}

void board_fold(uint64 slot, const struct paxos_entry *entry)
{
	struct command_reader reader;
	struct entry_header header;
	struct paxos_config next;
	struct operation put;

	folded.slot = slot;
	if (!entry_decode_header(entry, &header))
		return;
	if (header.kind == ENTRY_STOP_SIGN && stop_sign_decode(entry, &next) == DECODE_OK)
	{
		control_reconfigure(&folded, &next);
		configured_ms = clock_ms();
	}
	else if (header.kind != ENTRY_COMMAND || command_open(&reader, entry) != DECODE_OK ||
			 command_next(&reader, &put) != DECODE_OK)
		return;
	else if (is_own_key_with_prefix(&put, CONTROL_KEY))
		fold_command(&header, &put);
	else if (sets_preference(&reader, put))
	{
		folded.is_pinned = false;
		pg_atomic_write_u64(&physical_board->preference_slot, slot);
	}
	else
		return;
	has_changed = true;
}

/* Most entries are users' commands, which need not wake the steward. */
uint64 board_publish(uint64 first_slot)
{
	node_file->folded_slot = Max(node_file->folded_slot, folded.slot);
	if (has_changed || first_slot != physical_board->first_slot)
	{
		LWLockAcquire(primary_board->lock, LW_EXCLUSIVE);
		if (folded.slot >= physical_board->control.slot)
		{
			physical_board->control = folded;
			primary_board->latest_term = folded.term;
			primary_board->latest_primary_id = folded.is_established ? folded.primary_id : 0;
		}
		physical_board->first_slot = first_slot;
		LWLockRelease(primary_board->lock);
		has_changed = false;
		primary_wake_steward();
	}
	if (folded.slot > pg_atomic_read_u64(&physical_board->folded_slot))
	{
		(void) pg_atomic_exchange_u64(&physical_board->folded_slot, folded.slot);
		physical_wake_round();
	}
	return folded.durable_slot;
}

/* ---------------------------------------------------------------- proposing */

bool board_next_command(struct operation *operation)
{
	static char text[2 * CONTROL_COMMAND_BYTES_MAX + 1];
	uint8 bytes[CONTROL_COMMAND_BYTES_MAX];

	/* The mailboxes take turns.  A command does not change while it is posted, so most passes of the worker need no lock. */
	for (int i = 0; i < MAILBOXES; i++)
	{
		proposed = (proposed + 1) % MAILBOXES;
		if (!*(volatile bool *) &physical_board->is_posted[proposed] || !physical_is_posted(proposed))
			continue;
		text[hex_encode((char *) bytes, control_command_encode(&physical_board->commands[proposed], bytes),
						text)] = '\0';
		*operation = policy_operation(OPERATION_PUT, CONTROL_KEY, text);
		return true;
	}
	return false;
}

void board_command_is_done(void)
{
	LWLockAcquire(primary_board->lock, LW_EXCLUSIVE);
	physical_board->is_posted[proposed] = false;
	LWLockRelease(primary_board->lock);
	primary_wake_steward();
}

/* ---------------------------------------------------------------- membership */

/* G4: every member that runs reports regularly.  One that has been silent for less than this is probably restarting. */
static bool may_return(int place)
{
	return clock_ms() < Max(heard_ms[place], configured_ms) + RESTART_PATIENCE_MS;
}

/*
 * U11: an announcement ends all senders.  A next voter that was ready before still counts as ready, or the plan would withdraw every
 * announcement while the standbys reconnect.
 */
void board_adjust_plan(struct plan_view *view)
{
	static uint32 ready = 0;

	ready &= folded.next_voters.places != control_voters_of(&folded, view->config).places
				 ? folded.next_voters.places
				 : 0;
	view->needs_primary = true;
	view->primary_id = folded.is_established ? folded.primary_id : 0;
	view->preferred = 0;
	for (uint32 i = 0; i < view->n_servers; i++)
	{
		struct plan_server *server = &view->servers[i];
		int place = control_place(&folded, server->node_id);

		if (place < 0 || server->node_id == folded.primary_id)
			continue;
		server->may_return = may_return(place);
		server->is_witness = (control_witnesses(&folded) >> place & 1) != 0;
		server->lacks_data = server->is_witness || folded.nodes[place].report.system_id != folded.system_id ||
							 (folded.nodes[place].report.flags & REPORT_STORES_WAL) != 0;
		ready |= (uint32) control_has_flag(&folded, place, REPORT_IS_READY) << place;
		server->caught_up &= (ready >> place & 1) != 0;
		if (folded.nodes[place].report.system_id != folded.system_id)
			server->applied = 0;
	}
}

bool board_permits(const struct paxos_config *next)
{
	uint32 wanted = control_voters_of(&folded, next).places;
	int own = control_place(&folded, (uint32) paxoskv_node_id);
	bool is_announcing;

	/* A primary that is leaving transfers first. */
	if (own < 0 || (wanted >> own & 1) == 0 || folded.config.epoch + 1 < next->epoch)
		return false;
	LWLockAcquire(primary_board->lock, LW_EXCLUSIVE);
	physical_board->wanted_voters = wanted;
	physical_board->wanted_epoch = folded.config.epoch;
	/* An announcement that is not folded yet may name voters that this configuration would drop. */
	is_announcing = physical_board->is_posted[MAILBOX_STEWARD] &&
					physical_board->commands[MAILBOX_STEWARD].kind == CONTROL_ANNOUNCE;
	LWLockRelease(primary_board->lock);
	return !is_announcing && !control_voters_are_changing(&folded) && folded.voters.places == wanted;
}
