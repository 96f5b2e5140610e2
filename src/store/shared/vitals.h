/*
 * vitals.h - what a node knows about its own condition, and tells the others for paxos_health().
 *
 * Vitals travel in the State message instead of the log, so they cost no commit, and arrive even when nothing can be committed.
 */
#ifndef PAXOSKV_SHARED_VITALS_H
#define PAXOSKV_SHARED_VITALS_H

#include "postgres.h"

#include "port/atomics.h"

#include "libs/transport/state_message.h"

/* The numbers are part of the wire format. */
typedef enum Vital
{
	VITAL_REPORTED = 1 << 0, /* always set, so that 0 means no report */
	VITAL_SERVES_AS_PRIMARY = 1 << 1,
	VITAL_REFUSES_CALLS = 1 << 2,
	VITAL_HAS_DETAIL = 1 << 3,   /* in paxos_status() */
	VITAL_PEER_TROUBLE = 1 << 4, /* in paxoskv.nodes, with a peer that is connected */
	VITAL_LOG_FULL = 1 << 5,
	VITAL_LOG_HANGS = 1 << 6,
	VITAL_APPLY_LAGS = 1 << 7,
	VITAL_WORKER_MISSING = 1 << 8,
	VITAL_REPLAY_BLOCKED = 1 << 9,
	VITAL_STOPPING = 1 << 10,
	VITAL_LOG_DISK_LOW = 1 << 11,
	VITAL_DATA_DISK_LOW = 1 << 12,
	VITAL_WORKER_SLOTS_LOW = 1 << 13,
	VITAL_CONNECTIONS_LOW = 1 << 14,
	VITAL_CONNECTIONS_FULL = 1 << 15,
	VITAL_READ_ONLY = 1 << 16,
	/* Release 0.7.0 uses bit 17. */
	VITAL_STORAGE_FAILS = 1 << 18,
	VITAL_SNAPSHOTS_FAIL = 1 << 19,
	VITAL_TELLS_CONFIGURATION = 1 << 20, /* always set, because release 0.7.0 looks for it */
	/* These occur only in physical mode. */
	VITAL_STREAMS = 1 << 21,    /* it receives and replays the WAL of the current term */
	VITAL_CATCHES_UP = 1 << 22, /* but has not reached the primary since it began to */
	VITAL_CLONES = 1 << 23,
	VITAL_ARCHIVING_FAILS = 1 << 24,
	VITAL_LISTENS_LOCALLY = 1 << 25,
	VITAL_PROBES_LOGINS = 1 << 27,  /* U34: as a voter, it makes test logins at the others */
	VITAL_ACCEPTS_PROBES = 1 << 28, /* and theirs should work */
	VITAL_REFUSES_WRITES = 1 << 29, /* unarchived WAL has nearly filled its disk */
	VITAL_HAS_UNREADABLE_FILE = 1 << 30,
	VITAL_DELAYS = 1u << 31, /* U57: its replay is behind on purpose */
	/* This one occurs in all modes. */
	VITAL_RELOAD_FAILED = 1 << 26
} Vital;

/*
 * A node describes its configuration as text, with an entry for pg_hba.conf and for each setting that should be the same on all nodes.
 * An entry is a newline, the name, "=", a mark, and a hash of the value, which may be a secret.
 */
#define CONFIGURATION_IS_DEFAULT 'd'
#define CONFIGURATION_IS_SET 's'
#define CONFIGURATION_HASH_DIGITS 8

/* All times are by clock_ms(). */
typedef struct VitalsBoard
{
	pg_atomic_uint64 asked_ms;         /* backends: when one last wanted all members' vitals */
	pg_atomic_uint32 measured;         /* the lease keeper: the Vitals that vitals_measure() has found, */
	pg_atomic_uint32 relay_roles;      /* a hash of paxoskv.relay_roles, which is 0 if that is empty, */
	pg_atomic_uint32 connections;      /* the connection slots in use, */
	pg_atomic_uint32 connection_limit; /* how many ordinary roles may use, */
	pg_atomic_uint64 measured_ms;      /* and when */
	pg_atomic_uint64 term_keeper_ms;   /* the term keeper, or the WAL keeper: when it last took a turn */
	pg_atomic_uint32 physical;         /* the WAL keeper: the Vitals of physical mode, */
	pg_atomic_uint64 wal_limit;        /* and these fields of struct state_details */
	pg_atomic_uint64 replay_lag_ms;
	pg_atomic_uint64 backlog_ms;
	pg_atomic_uint64 stall_ms;
	pg_atomic_uint64 archive_left_s;
	pg_atomic_uint64 slots;
	char idle_slot[NAMEDATALEN]; /* under status_lock */
	pg_atomic_uint32 held_catalog_xmin;
	pg_atomic_uint32 needed_catalog_xmin; /* a standby tells this one instead */
	char missing_slot[NAMEDATALEN];       /* the copy checker, under status_lock */
	pg_atomic_uint32 transfer_blocker;    /* the steward */
	pg_atomic_uint32 is_witness_full;     /* the WAL keeper: that is why it has VITAL_REFUSES_WRITES */
	pg_atomic_uint32 reload;              /* the postmaster: VITAL_RELOAD_FAILED, or 0 */
	pg_atomic_uint64 connected_ms;        /* backends: when a client last reached authentication over TCP */
	pg_atomic_uint64 login_prober_ms;     /* the login prober: when it last made progress, */
	struct login_result logins[STATE_LOGINS_MAX]; /* and its results, under status_lock */
} VitalsBoard;

/*
 * The lease keeper calls this at every turn, because it runs on every member and, unlike the consensus worker, may wait for a disk.  On a
 * standby in physical mode, the WAL keeper does.
 */
extern void vitals_measure(void);
/* Called for each message that is logged.  So a full disk is known by the time that a client fails on it. */
extern void vitals_note_error(const ErrorData *error);
/* Has the consensus worker ask all members.  Their answers are in the StateBoard once vitals_answered has reached the result. */
extern uint64 vitals_ask(void);
/* Whether a disk takes no new files, or has less free space than both "bytes" and its size divided by "divisor". */
extern bool disk_has_less_than(const char *path, uint64 bytes, int divisor);
extern bool server_is_stopping(void);

#endif /* PAXOSKV_SHARED_VITALS_H */
