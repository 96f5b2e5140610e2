/*
 * consensus.h - the consensus worker's own state, handed on from its loop to its other files, and seen by nobody else.
 *
 * From the top down, a file calls only those below it:
 *
 *	 worker.c			the start, the loop, waiting
 *	 inbox.c			what comes from the other nodes
 *	 events.c			what the core says has happened
 *	 trim.c				the log's old segments (T2)
 *	 force.c			a survivor begins a new cluster (C15)
 *	 jump.c				the log jumps ahead for a restore (C16)
 *	 probe.c			a look at a server that is to be added (J1)
 *	 handover.c			a leader that shuts down or is stuck transfers leadership (G7)
 *	 members.c			from the nodes that there are to those that are wanted (G)
 *	 removal_notice.c		a node that is no longer listed learns of its removal (C10)
 *	 epoch.c			from one configuration to the next, and out of the cluster (C)
 *	 formation.c		from an empty log to a core (F)
 *	 network.c			the transport, as the settings say
 *	 database.c			whether the database fits the log
 *	 table_host.c		the tables as the state machine
 *	 clone.c			a physical copy of another member's database (T9)
 *	 damage.c			a log found damaged at the start
 *	 find_log.c			the log is not where it should be
 *	 open_log.c			the log is found and read
 *	 blocking_flush.c	flushes that the log waits for
 *	 pulses.c			the primary's lease is extended without a disk (M2)
  *	 lease_holder.c		this node's read lease (Q)
 *	 credentials.c		the secret that the nodes share, and this one's certificate
 *	 dormant.c			a node that can't take part
 *	 snapshot.c			tables on their way (T5; consensus/snapshot.h has its other files)
 *	 status.c			what everybody else may see
 *	 restore_state.c	whether the cluster is waiting for a restore
 *	 report.c			what the server's log is told of the cluster
 *	 formation_text.c	why the cluster has not formed, in words
 *	 scrub.c			the log's old segments are read again now and then
 *	 compare_state.c			state hashes, told and compared (T3)
 *	 compare_logs.c		where they differ: whether the logs do, too
 *	 requests.c			what backends asked for
 *	 watermarks.c			how far the others' logs went, from life to life (F6)
 *	 host.c				the core's host: its writes, its messages, what it has chosen
 *	 sync.c				the log's syncs, and what the core is told of them
 *	 failure.c			what ends the worker
 *	 joining.c			an empty server asks to become a member (J)
 *	 own_address.c		where others reach this node
 *	 shutdown.c			the end that the server asks for
 *	 support.c			memory, chance
 */
#ifndef PAXOSKV_CONSENSUS_CONSENSUS_H
#define PAXOSKV_CONSENSUS_CONSENSUS_H

#include "postgres.h"

#include "pg_compat.h"

#include "libs/log/log.h"
#include "paxos/formation.h"
#include "paxos/paxos.h"
#include "base/log_limit.h"
#include "libs/transport/coalesce.h"
#include "libs/transport/transport.h"
#include "store/consensus/state_machine.h"
#include "store/shared/feed.h"
#include "store/shared/shmem.h"
#include "libs/command/policy.h"

/* X7: what this node announces to its peers. */
#define NODE_FEATURES (FEATURE_VERSION(VERSION_CURRENT) | FEATURE_MAJOR(PG_MAJORVERSION_NUM))

/* A read or an un-numbered command that waits in the worker, by request index. */
typedef struct RequestQueue
{
	uint32 *items; /* ring of n_requests + 1 */
	uint32 head;
	uint32 tail;
	uint32 size;
} RequestQueue;

typedef struct ConsensusWorker
{
	uint64 now_ms;
	struct plog *log;
	struct plog_options log_options;
	struct plog_state state;
	char log_directory[MAXPGPATH];
	uint64 nonce;
	uint64 seed;
	struct transport *transport; /* NULL: no peers */
	struct formation formation;
	struct paxos *core; /* NULL: not formed */
	struct paxos_config config;
	struct declared_set declared; /* G1: as far as apply has come */
	bool dismissed;               /* it has been sent a later configuration without itself */
	struct paxos_status status;   /* as of the last status_refresh() */
	uint64 chosen;                /* last PAXOS_EVENT_CHOSEN */
	uint64 applied;               /* last told to the core */
	FeedWriter feed;
	struct coalescer coalescer;

	/* requests */
	RequestQueue commands;
	RequestQueue reads;       /* not yet asked of the core */
	RequestQueue logs;        /* log requests, answered a few at a time */
	RequestQueue trims;       /* answered by trim_step() */
	uint64 *read_tokens;      /* by request index: the token that answers it */
	bool *queued;             /* by request index: it is in one of the queues */
	RequestQueue asked_reads; /* in order of their tokens */
	uint64 last_number;
	uint64 session;
	uint64 ask_reads_again_ms; /* after a read that was not confirmed; 0: now */

	/* the log */
	bool log_full;
	uint64 retry_sync_ms;
	int sync_fd;          /* readable when a sync has ended; -1: each is waited for */
	uint64 slow_until_ms; /* the disk counts as slow until then */
	uint64 sync_begun_ms; /* of the one under way; 0: none is */
	bool sync_overdue;
	bool is_in_inbox; /* a callback of the transport may be running */
	/* clients of this node wait until apply has reached it */
	uint64 awaited_slot;
	/* when to wake apply for entries that no client of this node waits for; 0: there are none */
	uint64 wake_apply_ms;
	/* D5: when to write that the last sync completed; 0: nothing to write */
	uint64 completion_ms;

	/* tables and trimming, as others see them */
	bool loading;        /* another node's rows, so that nothing is applied */
	uint32 loading_from; /* that node; 0: none is asked */
	bool trim_prevented; /* the log is too long and nothing may go, because fsync is off */

	/* status */
	bool status_due;
	uint64 status_published_ms;
	uint64 no_quorum_since_ms; /* 0: there is one */
	uint64 admission_checked_ms;
	uint32 n_refreshes;           /* of the status, since then */
	bool damage_reported;         /* and not yet that it is healed */
	bool refresh_skipped;         /* since then something may have changed */
	struct log_limit slow_rounds; /* E1: warnings of them */
	struct log_limit slow_syncs;  /* and of these */
	Admission admission;
	char detail[512];
	char credentials_trouble[TRANSPORT_ERROR_MAX]; /* why the last reload did not change them; "": it did */
	bool crl_ends_soon;

	/* the last inputs, for the report of a failed assertion */
	const char *last_inputs[8];
	uint32 n_inputs;

	WaitEventSet *wait_set;
	bool wait_set_has_transport;
	/* Of a dormant one: whether another life may begin, asked once a second; NULL: its reason doesn't pass by itself. */
	bool (*reason_is_over)(void);

	/* what one file each knows of, and nobody else */
	struct Membership *members;
	uint64 probe_begun; /* the number of the last question that was taken up */
	struct Joining *joining;
	struct RestoreWatch *restore; /* restore_state.c */
	struct Trimming *trim;
	struct Scrubbing *scrub;
	struct StateExchange *exchange;   /* compare_state.c */
	struct LogComparison *comparison; /* compare_logs.c */
	struct Reports *reports;
	struct Watermarks *watermarks;
	struct Credentials *credentials;
	struct SnapshotJobs *jobs; /* snapshot.c */
	struct Receiver *receiver;
	int n_failed_snapshots; /* received since the last success, not counting sources that were busy */
	struct Sender *sender;
	struct ControlHost *control;
} ConsensusWorker;

/* ---- consensus/support.c */

/* Zeroed memory for as long as the process lives: "part" itself, if it is there already. */
extern void *consensus_part(void *part, size_t size);
extern void consensus_random(void *bytes, size_t length);
/* C10: it is a member no more, and has not heard yet that nobody needs it. */
extern bool consensus_is_leaving(ConsensusWorker *consensus);

/* ---- consensus/dormant.c */

/* Stays, answering everybody with "detail", until the server restarts.  role: for paxos_status(). */
pg_noreturn extern void consensus_stay_dormant(ConsensusWorker *consensus, const char *role,
											   Admission admission, int sqlstate, const char *message,
											   const char *detail, const char *hint);
/* Waits until something comes, or a second where the reason may pass; who asks meanwhile is told what it is. */
extern void consensus_wait_refusing(ConsensusWorker *consensus, bool may_pass, uint32 wait_event);
/* With a capital letter; a setting's name stays as it is. */
extern void consensus_begin_sentence(char *text);

/* ---- consensus/failure.c */

/* Ends this life because the log failed, or has a record that can't be read: counted, exit 1. */
pg_noreturn extern void consensus_log_failed(ConsensusWorker *consensus, const struct plog_error *error);
/* The same for rot in an old record, which is no failure of this life: not counted. */
pg_noreturn extern void consensus_log_rotted(const struct plog_error *error);
/* Of core or log: says which condition does not hold, ends this life; counted, exit 1. */
pg_noreturn extern void consensus_assert_failed(ConsensusWorker *consensus, const char *condition,
												const char *file, int line);

/* ---- consensus/find_log.c */

/*
 * Before the log is opened: one that pg_upgrade has left elsewhere is moved to its place.  Returns if there is one then, or a
 * new one may be made; else goes dormant, and says which directory to move.
 */
extern void find_log(ConsensusWorker *consensus);

/* ---- consensus/open_log.c */

/* Waits where another process has it, or there is no space; goes dormant where it can't be used. */
extern void open_log(ConsensusWorker *consensus);

/* ---- consensus/clone.c */

/* Turns a signaled copy into a snapshot that has just been committed, or goes dormant if the copy is unusable. */
extern void clone_adopt_if_signaled(ConsensusWorker *consensus);

/* ---- consensus/damage.c */

/* A cluster of one cuts off what is doubtful, or goes dormant; others are healed by their peers. */
extern void damage_settle(ConsensusWorker *consensus);

/* ---- consensus/credentials.c */

extern void credentials_start(ConsensusWorker *consensus);
/* Where the secret's file or the certificate can't be used: dormant, until they can. */
extern void credentials_require(ConsensusWorker *consensus);
/* *length 0: there is no secret.  Returns what is wrong with its file; NULL: nothing. */
extern const char *credentials_read(char secret[TRANSPORT_SECRET_MAX + 1], uint32 *length,
									struct tls_options *tls);
/* Gives the transport what the files hold now; what can't be used changes nothing. */
extern void credentials_reload(ConsensusWorker *consensus);
/* Why a reload has changed nothing, for log and status; NULL: it has. */
extern void credentials_report(ConsensusWorker *consensus, const char *trouble);
/* Warns of a certificate that ends soon: at once, after a day, and then ever more rarely. */
extern void credentials_step(ConsensusWorker *consensus);

/* ---- consensus/watermarks.c */

/* Tells the new core what the last life knew. */
extern void watermarks_load(ConsensusWorker *consensus);
/* Writes what the core knows, if that has changed; the second every few seconds, and logs who is refused. */
extern void watermarks_save(ConsensusWorker *consensus);
extern void watermarks_step(ConsensusWorker *consensus);

/* ---- consensus/host.c */

/* applied: through which slot the database holds everything. */
extern void host_create_core(ConsensusWorker *consensus, uint64 applied);
extern void host_note_input(ConsensusWorker *consensus, const char *name);
/* Hands the core's writes to the log; after each input. */
extern void host_pump_writes(ConsensusWorker *consensus);
extern void host_record_grants(ConsensusWorker *consensus, uint32 length_ms);
extern void host_pump_messages(ConsensusWorker *consensus);
/* Streams chosen entries to the apply worker. */
extern void host_pump_feed(ConsensusWorker *consensus);
/* T5: the core hears that the database holds another's table, and the log begins behind it. */
extern void host_restored(ConsensusWorker *consensus, const struct paxos_restored *restored,
						  const struct paxos_config *config);
/* T5: the log says no more that one is being installed: it did not commit. */
extern void host_give_up_restore(ConsensusWorker *consensus);

/* ---- consensus/sync.c */

/* Begins one if something waits for it and none is under way.  True: it has ended already. */
extern bool sync_begin(ConsensusWorker *consensus);
/* Tells the core when the one under way has ended, or is overdue. */
extern void sync_poll(ConsensusWorker *consensus);
/* Whether new commands wait for the one under way; sync_next_deadline() says until when. */
extern bool sync_gathers(const ConsensusWorker *consensus);
/* Whether a sync was slow lately, or the one under way is taking its time. */
extern bool sync_is_slow(const ConsensusWorker *consensus);
/* Waits until all that was written is durable. */
extern void sync_all(ConsensusWorker *consensus);
/* D5: where no other sync follows. */
extern void sync_complete_when_idle(ConsensusWorker *consensus);
extern uint64 sync_next_deadline(ConsensusWorker *consensus);

/* ---- consensus/events.c */

extern void events_pump(ConsensusWorker *consensus);

/* ---- consensus/inbox.c */

extern void inbox_poll(ConsensusWorker *consensus);

/* ---- consensus/own_address.c */

/* Where others reach this node, as its own entry in paxoskv.peers says.  False: there is none. */
extern bool own_address(char address[PAXOS_ADDRESS_MAX + 1]);
/* Likewise, or by what it listens on, or by the machine's name: for who can judge it.  "": it listens nowhere. */
extern void own_address_guess(char address[PAXOS_ADDRESS_MAX + 1]);

/* ---- consensus/network.c */

/* Makes the transport, if there is none and somebody to speak with. */
extern void network_start(ConsensusWorker *consensus);
extern void network_reload(ConsensusWorker *consensus);

/* ---- consensus/members.c */

extern void members_start(ConsensusWorker *consensus);
extern void members_step(ConsensusWorker *consensus);
extern uint64 members_next_deadline(ConsensusWorker *consensus);
/* With the next turn of the loop. */
extern void members_look_again(ConsensusWorker *consensus);
/*
 * G7: proposes a leader that has applied at least through min_applied.  "why" continues "as node N".  Returns false if this node
 * does not lead, or no other one could.
 */
extern bool members_hand_over(ConsensusWorker *consensus, uint64 min_applied, const char *why);

/* ---- consensus/probe.c */

extern void probe_step(ConsensusWorker *consensus);

/* ---- consensus/force.c */

extern void force_step(ConsensusWorker *consensus);

/* ---- consensus/jump.c */

extern void jump_trim_damaged_log(ConsensusWorker *consensus);
extern void jump_step(ConsensusWorker *consensus);
/* Restarts the worker if its session is from before the last jump of that configuration. */
extern void jump_restart_if_outdated(ConsensusWorker *consensus, const struct paxos_config *config);

/* ---- consensus/restore_state.c */

extern void restore_start(ConsensusWorker *consensus);
/* C16: whether clients must wait for a restore.  Also publishes whether this node lacks the state, and may load it. */
extern bool restore_is_pending(ConsensusWorker *consensus);
extern void restore_describe(ConsensusWorker *consensus, char *text, size_t size);
/* Whether this is a forced new cluster whose table does not know it yet. */
extern bool force_wants_jump(ConsensusWorker *consensus);
/* Returns the first slot from "slot" on with a command of a session after that one, or the slot after the log's end. */
extern uint64 restore_find_command(ConsensusWorker *consensus, uint64 slot, uint64 session);

/* ---- consensus/shutdown.c */

/* From now on the end is asked for, and the loop sees to it. */
extern void ending_wait_for_loop(void);
extern bool ending_is_asked(void);
pg_noreturn extern void ending_now(void);
/* For who leaves the loop: the end comes at once again, also one that was asked for. */
extern void ending_leave_loop(void);

/* ---- consensus/handover.c */

/* At a shutdown, ends the process once another node leads, or none can. */
extern void handover_step(ConsensusWorker *consensus);
extern uint64 handover_next_deadline(ConsensusWorker *consensus);

/* ---- consensus/removal_notice.c */

extern void dismissal_hear(ConsensusWorker *consensus, const struct formation_message *message);
extern void dismissal_step(ConsensusWorker *consensus);

/* ---- consensus/epoch.c */

/* For the apply worker. */
extern void epoch_publish(const struct paxos_config *config);
/* What the core says. */
extern void epoch_entered(ConsensusWorker *consensus);
pg_noreturn extern void epoch_released(ConsensusWorker *consensus);
pg_noreturn extern void epoch_stay_removed(ConsensusWorker *consensus);

/* ---- consensus/joining.c */

extern void joining_start(ConsensusWorker *consensus);
extern void joining_step(ConsensusWorker *consensus);
extern uint64 joining_next_deadline(ConsensusWorker *consensus);
extern bool joining_is_under_way(ConsensusWorker *consensus);
/* Returns "new" or "lost" while this node waits for paxos_add_node() or paxos_replace_node(), and otherwise "". */
extern const char *joining_state(ConsensusWorker *consensus);
/* What is missing, in words. */
extern void joining_describe(ConsensusWorker *consensus, char *text, size_t size);

/* ---- consensus/formation.c */

extern void formation_start(ConsensusWorker *consensus);
extern void formation_step(ConsensusWorker *consensus);

/* ---- consensus/database.c */

extern DatabaseState database_reported_state(void);
/* Through which slot the database holds everything; what its cluster began with counts before the first command. */
extern uint64 database_applied(ConsensusWorker *consensus);
/* F5: the cluster has formed, perhaps in a life that ended there, and the log does not say yet where it begins. */
extern bool database_begins_log(ConsensusWorker *consensus);
/* D3: what the apply worker says of the database must fit the log; goes dormant where it does not. */
extern void database_check(ConsensusWorker *consensus);
/* Stays dormant if apply has found that this version must leave the database alone. */
extern void database_check_version(ConsensusWorker *consensus);
/* Rows of another cluster than the one that is to be joined may be the only copy: dormant, if there are any. */
extern void database_check_joined(ConsensusWorker *consensus);

/* ---- consensus/formation_text.c */

/* Why this node is not formed, in words; "" if it is. */
extern void formation_describe(ConsensusWorker *consensus, char *text, size_t size);
/* What stands in the way of the peer with that index; "" if nothing does. */
extern void formation_describe_peer(ConsensusWorker *consensus, char *text, size_t size, uint32 index);
/* What of the settings has no effect, though somebody wrote it; "" if nothing. */
extern void formation_describe_settings(ConsensusWorker *consensus, char *text, size_t size);

/* ---- consensus/requests.c */

extern void requests_start(ConsensusWorker *consensus);
/* Takes what backends submitted. */
extern void requests_take(ConsensusWorker *consensus);
/* Numbers commands and asks for reads, as far as the core lets them. */
extern void requests_advance(ConsensusWorker *consensus);
extern void requests_resolved(ConsensusWorker *consensus, uint64 number, uint64 slot, bool ok,
							  bool may_be_void);
extern void requests_read_answered(ConsensusWorker *consensus, uint64 token, bool ok, uint64 slot);
/* Answers those that wait and are not numbered, if the present admission refuses them; drops withdrawn ones. */
extern void requests_refuse_waiting(ConsensusWorker *consensus);
/* Answers all numbered ones with "unknown" (X6). */
extern void requests_give_up_numbered(void);
/* C14: those that are not known to be chosen never will be, and certainly have no effect. */
extern void requests_refuse_numbered(Admission admission);
extern bool requests_reads_are_asked(ConsensusWorker *consensus);
extern bool requests_commands_wait(ConsensusWorker *consensus);
/* Of paxos_trim(). */
extern uint32 requests_trims_waiting(ConsensusWorker *consensus);
/* The first n of them: the log begins at first_slot now. */
extern void requests_answer_trims(ConsensusWorker *consensus, uint32 n, uint64 first_slot);
/* When there is more to do for reads or log requests, whatever comes; UINT64_MAX: never. */
extern uint64 requests_next_deadline(ConsensusWorker *consensus);

/* ---- consensus/compare_state.c */

extern void state_start(ConsensusWorker *consensus);
/* What is due: comparing, telling, recounting. */
extern void state_step(ConsensusWorker *consensus);
extern uint64 state_next_deadline(ConsensusWorker *consensus);
extern void state_heard(ConsensusWorker *consensus, const struct state_message *message);
/* Whether that node said that its state is not the cluster's. */
extern bool state_diverged(uint32 node_id);
/* Whether a member's state is no source for a snapshot: it has diverged, or a recovery has superseded it (T6). */
extern bool state_in_doubt(uint32 node_id);
/* T6: whether this node has stopped, and another one has been recovered since. */
extern bool state_awaits_recovered(void);
/* What is wrong with that node's rows, or with the others'; leaves the text alone where nothing is. */
extern void state_describe_trouble(uint32 node_id, char *text, size_t size);
/* The members are others now. */
extern void state_forget_members(ConsensusWorker *consensus);
/* The tables are others now: what is being counted in the old ones says nothing of them. */
extern void state_forget_recount(ConsensusWorker *consensus);

/* ---- consensus/compare_logs.c */

extern void compare_logs_start(ConsensusWorker *consensus);

/* That member on the state board, or NULL.  Without the lock: nobody but this worker writes the members' part. */
extern NodeState *state_find_node(uint32 node_id);
/* Begins when this node's state differs from another's, and forgets all when it doesn't any more. */
extern void compare_logs_if(ConsensusWorker *consensus, bool differs);
/* The node that is to be asked now; 0: none is. */
extern uint32 compare_logs_ask(ConsensusWorker *consensus);
/* What that node is asked: the slot from which on its log is wanted; 0: nothing. */
extern uint64 compare_logs_question(ConsensusWorker *consensus, uint32 node_id);
extern void compare_logs_answered(ConsensusWorker *consensus, const struct state_message *message);
/* Whether this node's log can be compared: it is whole. */
extern bool compare_logs_can(ConsensusWorker *consensus);
/* What this node knows to be chosen from that slot on, as much as is read at a time. */
extern void compare_logs_read(ConsensusWorker *consensus, uint64 slot, struct log_hashes *hashes);
extern uint64 compare_logs_next_deadline(ConsensusWorker *consensus);

/* ---- consensus/snapshot.c */

/* Ends what an earlier life of this worker left; after it the apply worker says what is committed. */
extern void snapshot_start(ConsensusWorker *consensus);
/* Ends what is under way; the apply worker goes on. */
extern void snapshot_abandon(ConsensusWorker *consensus);
extern void snapshot_step(ConsensusWorker *consensus);
extern uint64 snapshot_next_deadline(ConsensusWorker *consensus);

/* Callbacks of the transport, whose context is the ConsensusWorker. */
extern void snapshot_stream_open(void *consensus, enum transport_stream which, uint32 node_id);
extern bool snapshot_stream_bytes(void *consensus, enum transport_stream which, const uint8 *bytes,
								  uint32 length);
extern void snapshot_stream_end(void *consensus, enum transport_stream which, const char *reason);

/* ---- consensus/trim.c */

extern void trim_start(ConsensusWorker *consensus);
/* Trims what is due, and as paxos_trim() asks. */
extern void trim_step(ConsensusWorker *consensus);
extern uint64 trim_next_deadline(ConsensusWorker *consensus);

/* ---- consensus/scrub.c */

extern void scrub_start(ConsensusWorker *consensus);
/* Reads a little of the old log again, when that is due; ends this life at a damaged record. */
extern void scrub_step(ConsensusWorker *consensus);
extern uint64 scrub_next_deadline(ConsensusWorker *consensus);
/* How far it is, and when it last finished. */
extern void scrub_describe(ConsensusWorker *consensus, NodeStatus *status);

/* ---- consensus/status.c */

/* Computes status and admission anew, at most every 20 ms unless "now".  Whether it did. */
extern bool status_refresh(ConsensusWorker *consensus, bool now);
/* A new life begins: nothing is known yet. */
extern void status_publish_starting(ConsensusWorker *consensus);
/* For a worker that went dormant before it had a core: lists the nodes that it knows of.  status_lock is held. */
extern void status_list_dormant_nodes(ConsensusWorker *consensus, NodeStatus *status);
/* Publishes, at most every 100 ms unless "now". */
extern void status_publish(ConsensusWorker *consensus, bool now);

/* ---- consensus/report.c */

extern void report_start(ConsensusWorker *consensus);
/* After each status_refresh(): says what is new. */
extern void report_cluster(ConsensusWorker *consensus, bool majority_lost);
/* Once, when the core is there. */
extern void report_member(ConsensusWorker *consensus);

/* ---- optional_workers.c */

extern void optional_workers_step(ConsensusWorker *consensus);
extern uint64 optional_workers_next_deadline(ConsensusWorker *consensus);
extern bool optional_workers_are_missing(void);

/* own_vitals.c: returns the bits of shared/vitals.h, and takes status_lock. */
extern uint32 own_vitals(const ConsensusWorker *consensus);
extern struct state_details own_details(const ConsensusWorker *consensus);

/* own_configuration.c: the first reads the files, at the start and after a reload.  The others return what it has found. */
extern void own_configuration_read(void);
extern const char *own_configuration(void);
extern struct state_details own_configuration_details(void);

/* ---------------------------------------------------------------- shared_configuration.c */

/* Completes what own_configuration_details() has returned. */
extern void shared_configuration_describe(const ConsensusWorker *consensus,
										  struct configuration_report *report);
extern void shared_configuration_heard(const struct configuration_report *report);
extern void shared_configuration_step(const ConsensusWorker *consensus);

/* ---- blocking_flush.c */

/* Returns the file calls of a sync thread, changed so that pulses go on while the log waits for a flush. */
extern const struct file_ops *blocking_flush_wrap(ConsensusWorker *consensus, const struct file_ops *thread);
/* What else has arrived meanwhile, which must be delivered before the transport is polled again. */
extern bool blocking_flush_has_held(void);
extern void blocking_flush_deliver(const struct transport_callbacks *callbacks);

/* ---- lease_holder.c */

extern void lease_holder_step(ConsensusWorker *consensus);
extern void lease_holder_note_write(const struct paxos_write *write);
extern void lease_holder_publish(ConsensusWorker *consensus);
extern bool lease_holder_wants_lease(void);

/* ---- relay_watch.c */

extern void relay_watch_step(ConsensusWorker *consensus);

/* ---- storage_watch.c */

extern void storage_watch_step(ConsensusWorker *consensus);

/* ---- pulses.c */

extern void pulses_step(ConsensusWorker *consensus);
extern void pulses_heard(ConsensusWorker *consensus, const struct term_pulse *pulse);
extern uint64 pulses_next_deadline(void);

/* ---- consensus/worker.c */

extern void consensus_reload_if_asked(ConsensusWorker *consensus);

#endif /* PAXOSKV_CONSENSUS_CONSENSUS_H */
