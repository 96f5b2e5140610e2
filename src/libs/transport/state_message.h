/*
 * state_message.h - T3: what nodes tell each other of their tables.
 *
 * Each tells all it knows, again and again: a lost message costs time and nothing else.
 */
#ifndef PAXOSKV_TRANSPORT_STATE_MESSAGE_H
#define PAXOSKV_TRANSPORT_STATE_MESSAGE_H

#include "libs/command/log_compare.h"
#include "libs/command/state_compare.h"

/*
 * What every node reports as its "table_support".  A peer of 0.7.0 then refuses to begin using either table engine, but allows privileges and
 * quotas.  The field can be deleted in 0.9.0.
 */
#define TABLES_SCHEMA_TAKEN 3

#define STATE_CONFIGURATION_MAX 6144

#define STATE_LOGINS_MAX PAXOS_MAX_MEMBERS

/* The numbers of both enums are part of the wire format.  All outcomes after LOGIN_WORKS are failures, including unknown ones. */
enum login_outcome
{
	LOGIN_EXEMPT = 0, /* the first two are never sent */
	LOGIN_PENDING = 1,
	LOGIN_WORKS = 2,
	LOGIN_REJECTED =
		3, /* by a closed port, by pg_hba.conf, for its credentials, or with an error that will recur */
	LOGIN_UNANSWERED = 4, /* the server has not sent a single byte */
	LOGIN_FULL = 5,       /* it has no free connection slot or WAL sender */
	LOGIN_FAILED = 6      /* it has answered, and then failed or taken too long */
};

enum login_purpose
{
	LOGIN_TO_STREAM = 1,
	LOGIN_TO_CLONE = 2,
	LOGIN_TO_RELAY = 3
};

/* U34: how the sender's last test logins at another node have ended. */
struct login_result
{
	uint32_t node_id;     /* 0 if the entry is unused */
	uint32_t outcome;     /* enum login_outcome */
	uint64_t reload_mark; /* that node's, when the test began */
	/* The rest describe the first login that has failed. */
	uint32_t purpose;    /* enum login_purpose */
	uint32_t is_lasting; /* it has failed in this way for long enough to replace a primary */
	/* With these lengths, the largest message still fits into WIRE_PROTOBUF_MAX.  Longer texts are cut. */
	char reason[208];
	char hint[224];
};

#define STATE_REASON_MAX 320
#define STATE_NAMES_MAX 256

/* Asks one run of a server to restart. */
struct restart_order
{
	uint32_t node_id; /* 0 if there is no order */
	int64_t started_at;
	uint32_t lowers; /* with LOWER_SIGNAL_FILE */
};

/* CF8: asks each node to install an earlier version of the shared configuration, unless it has a later one than "replaces". */
struct restore_order
{
	uint64_t version; /* 0 if there is no order */
	uint64_t replaces;
};

/* The sender's progress with the shared configuration.  All zero from versions before 0.7.0. */
struct configuration_report
{
	uint64_t slot;                  /* the last one that is known to have written a version or a proposal */
	uint64_t version;               /* that its files have, and that it has loaded */
	char problem[STATE_REASON_MAX]; /* why it does not apply the latest version */
	uint64_t checked;               /* the revision of the last proposal that it has checked */
	char refusal[STATE_REASON_MAX]; /* why it objects to that */
	char overridden[STATE_NAMES_MAX];
	char pending[STATE_NAMES_MAX]; /* the settings that await a restart */
	uint32_t only_lowers;          /* all of those have to be lowered on the primary first */
	int64_t started_at;            /* its postmaster's start time, as a PostgreSQL timestamp */
	uint32_t port;                 /* for SQL */
	struct restart_order order;
	/* The rest are zero from 0.7.0. */
	char
		ineffective[STATE_NAMES_MAX]; /* the settings that the proposal would change, but that it overrides */
	char start_problem[STATE_REASON_MAX]; /* why the last trial start with its present files has failed */
	struct restore_order restore;
};

enum backlog_kind
{
	BACKLOG_EXPIRY,
	BACKLOG_HISTORY,
	N_BACKLOG_KINDS
};

/* K17: the cleanup for which writes have been waiting longest.  All zero if there is none. */
struct backlog_report
{
	uint64_t lasted_ms;
	char partition[48]; /* truncated if necessary */
};

/* For paxos_health(). */
struct state_details
{
	/* In seconds since 1970, or 0 if no such certificate is due for renewal.  Release 0.7.0 sends them before that too. */
	int64_t certificate_ends_at; /* the node's own, or a CA of its chain */
	int64_t ssl_ends_at;         /* those in ssl_cert_file */

	uint64_t uptime_s;
	uint32_t pending_restarts; /* how many of the compared settings await a restart */
	struct configuration_report configuration;
	struct backlog_report cleanup[N_BACKLOG_KINDS];

	/* In physical mode. */
	uint64_t wal_limit; /* how many bytes of WAL it would retain for other members */
	uint64_t replay_lag_ms;
	uint64_t backlog_ms; /* U37: how long it would need to replay the WAL that it lacks */
	uint64_t
		stall_ms; /* for how long its replay has stood still, for a reason that a failover would not end */
	uint64_t archive_left_s; /* U38: how long the primary can go on without archiving; 0 if unknown */
	char replay_error[256];
	char idle_slot[64];        /* an inactive replication slot that retains much WAL */
	char missing_slot[64];     /* U53: a shared slot that it could not create */
	uint64_t slots;            /* U54: the digest of its usable shared slots */
	uint32_t catalog_xmin;     /* U31: what a standby's slots need, or what the primary holds for them */
	uint32_t transfer_blocker; /* the process that the latest transfer has been waiting for, or 0 */
	uint32_t server_version;   /* server_version_num; 0 from version 0.7.0 */
	uint64_t reload_mark;      /* changes with each start and reload */
	struct login_result logins[STATE_LOGINS_MAX];
};

struct state_message
{
	uint32_t from;
	uint32_t to;
	uint64_t epoch;
	bool
		diverged; /* the sender's table is not a majority's, or not what its log makes of it: it has stopped */
	struct state_points points; /* the sender's */

	/* The sender wants the reader's state recomputed when it has applied through a slot; a number of the sender's,
	 * 0: no. */
	uint64_t asked;
	uint64_t asked_slot;

	/* The sender recomputed its own, for the reader's number "answered"; 0: it did not. */
	uint64_t answered;
	struct state_recount recount;

	/* The sender wants to know what is chosen in the reader's log from that slot on, 0: it doesn't; and what it answers to
	 * such a question of the reader's.  Versions that don't say compares_logs never answer. */
	bool compares_logs;
	uint64_t log_asked;
	struct log_hashes log;

	struct paxos_slots lost; /* there the sender has acknowledged writes that others lost; first 0: none */

	uint32_t table_support; /* TABLES_SCHEMA_TAKEN */

	/* T6 */
	bool stopped;        /* its apply worker has stopped */
	uint32_t recoveries; /* how many recoveries its state has been through */

	/* For paxos_health(). */
	uint32_t vitals;           /* the bits of shared/vitals.h */
	uint32_t relay_roles;      /* a hash of that setting */
	uint32_t connections;      /* the connection slots in use */
	uint32_t connection_limit; /* how many ordinary roles may use */
	uint64_t vitals_asked;     /* a new number asks the reader to send a message at once */
	uint64_t vitals_answered;  /* the last such number that the sender has had from the reader */
	struct state_details details;
	char configuration
		[STATE_CONFIGURATION_MAX]; /* see shared/vitals.h; empty unless this is a direct answer */
};

#endif /* PAXOSKV_TRANSPORT_STATE_MESSAGE_H */
