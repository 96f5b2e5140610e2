/*
 * leases.h - leases as rows of the store, and when one has run out.  Pure.
 *
 * They lie in a partition that nobody else can write to.  <lease> is a slot before it began and a random number, in 16
 * hexadecimal digits each: so leases lie in about the order in which they began.  The slot has LEASE_INDEXED set if the lease
 * has a row for its number, which is the case from cluster version 6 on.
 *
 *   lease/<lease>                  its terms: <ttl in ms> <node id; 0: it lives by its ttl alone>; of a lock: 0 0 <name>
 *   lock/<length>/<name>/<lease>   its terms; the row is its place in the queue for that lock, written with the lease
 *                                  or <number>: the place of a lease that is no lock itself; attached to it like a key (K19)
 *   key/<lease>/<hash>             <length of partition>:<partition><key>: a key that goes with the lease
 *   number/<number>                <lease>: written with the lease, and again whenever a key is attached (K14)
 *   number/<token>                 <lease>: written and deleted with a place of the second kind
 *   closed/<number>                <lease>: it is being ended, and no longer has that number (K14); attached to it like a key
 *   node/<id>                      <a clock of that node, ms>: the connections of that node are alive
 *   clock                          <ms>: the cluster's clock, while there are long leases, keys with a TTL or histories
 *   mark/<revision>                <ms>: all through that revision was written when the clock showed that
 *   no-ttl                         "true" if no key has a TTL, or "" while that is checked; apply deletes it with the next TTL (K12)
 *   begun                          unused; releases up to 0.5.0 write it with the first lease
 *
 * A lease's number is the create_revision of its row; to keep it alive is to write the row again.  Its value never changes, so
 * nobody can write an old one back (K2): a lock's terms, which do change, lie in its place.  A key goes with its lease as long as
 * it has the revision that the row beside the lease has: who writes the key otherwise takes it off.
 *
 * The leader's node ends what has run out.  Its command takes effect only if no sign of life has come since the one that it
 * counts from.  So it is never wrong about one that was acknowledged, however late it is.  That it begins anew with each leader,
 * and does not count pauses, is for those whose signs of life had to wait.
 *
 * A long lease must not begin anew (K6).  So the leader ticks: it adds the time that it has counted to the cluster's clock, which
 * therefore never runs faster than time does.  A sign of life is at least as old as the first mark behind it.
 */
#ifndef PAXOSKV_COMMAND_LEASES_H
#define PAXOSKV_COMMAND_LEASES_H

#include <stdbool.h>
#include <stdint.h>
#include <string.h>

#define LEASES_PARTITION "paxoskv:leases"
#define LEASES_BEGUN "begun"
#define LEASES_CLOCK "clock"
#define LEASES_NO_TTL "no-ttl"
#define LEASE_NAME_LENGTH 33
#define LEASE_INDEXED (UINT64_C(1) << 63)
#define LEASE_LOCK_MAX 512
#define LEASE_KEY_MAX (LEASE_LOCK_MAX + LEASE_NAME_LENGTH + 32)
#define LEASE_VALUE_MAX (LEASE_LOCK_MAX + 40)

static inline bool is_leases_partition(const char *partition, uint32_t length)
{
	return length == sizeof(LEASES_PARTITION) - 1 && memcmp(partition, LEASES_PARTITION, length) == 0;
}

static inline bool lease_is_indexed(const char *lease)
{
	return lease[0] >= '8';
}

/* ---------------------------------------------------------------- rows */

struct lease_terms
{
	uint64_t ttl_ms;
	uint32_t node_id;     /* whose connection it lives with; 0: none's */
	const char *lock;     /* not terminated; in the value's bytes */
	uint32_t lock_length; /* 0: it is no lock's */
};

/* All are terminated by a zero; they return the length. */
uint32_t lease_name(char name[LEASE_NAME_LENGTH + 1], uint64_t slot, uint64_t random);
uint32_t lease_key(char key[LEASE_KEY_MAX], const char *lease);
/* lease "": what the keys of that lock begin with. */
uint32_t lease_lock_key(char key[LEASE_KEY_MAX], const char *lock, uint32_t lock_length, const char *lease);
uint32_t lease_number_key(char key[LEASE_KEY_MAX], uint64_t number);
uint32_t lease_node_key(char key[LEASE_KEY_MAX], uint32_t node_id);
uint32_t lease_mark_key(char key[LEASE_KEY_MAX], uint64_t through);
uint32_t lease_value(char value[LEASE_VALUE_MAX], const struct lease_terms *terms);

/* False: it is none. */
bool lease_read_value(const char *value, uint32_t length, struct lease_terms *terms);
/* A number in decimal digits, up to that byte or the end; returns how many bytes it has, 0: none. */
uint32_t lease_read_number(const char *text, uint32_t length, uint64_t *number);

/* ---------------------------------------------------------------- time */

/* A longer step does not count at all: it may be a pause, in which signs of life had to wait, or a clock that jumped. */
#define LEASE_STEP_MAX_MS 1000

/* The time of who ends leases; all zero: it has none yet. */
struct lease_clock
{
	uint64_t turn_ms;       /* when its last turn began */
	uint64_t time_ms;       /* what has counted since its first one */
	uint64_t begun_ms;      /* of that: since then every sign of life could come */
	uint64_t tick_revision; /* of its own last tick since then; 0: none */
	uint64_t ticked_ms;     /* time_ms of that tick */
};

/* What it knows of a lease; all zero: nothing yet. */
struct lease_life
{
	uint64_t revision;  /* of the last sign of life */
	uint64_t seen_ms;   /* the clock's time when that was seen, or later */
	uint64_t credit_ms; /* how old it was then at least, by the cluster's clock */
};

/* A turn begins; able: this node leads, with a majority. */
void lease_turn(struct lease_clock *clock, uint64_t now_ms, bool able);

/* The last sign of life has that revision; it was read before this turn began. */
void lease_see(const struct lease_clock *clock, struct lease_life *life, uint64_t revision);

/* The age that a lease or a key must exceed.  It is a thousandth above the TTL, because clocks differ in speed. */
static inline uint64_t lease_lifetime_ms(uint64_t ttl_ms)
{
	return ttl_ms + ttl_ms / 1000;
}

/* Whether it has run out, if no sign of life has come since that revision. */
bool lease_has_run_out(const struct lease_clock *clock, const struct lease_life *life, uint64_t ttl_ms);

/* ---------------------------------------------------------------- the cluster's clock */

/* Its row, as it was read before this turn began; all zero: there is none. */
struct lease_tick
{
	uint64_t revision;
	uint64_t time_ms;
};

struct lease_mark
{
	uint64_t through;
	uint64_t time_ms;
};

/* A leader ticks at once where the last tick is not its own. */
bool lease_tick_is_due(const struct lease_clock *clock, struct lease_tick last, uint64_t every_ms);

/* What a tick of this turn writes.  It must take effect only if that one is the last still. */
uint64_t lease_cluster_time(const struct lease_clock *clock, struct lease_tick last);

/* The tick of this turn has taken effect. */
void lease_ticked(struct lease_clock *clock, uint64_t revision);

/* The first of these marks, which rise, that covers the revision; n: none does. */
uint32_t lease_find_mark(const struct lease_mark *marks, uint32_t n, uint64_t revision);

/* How long ago the revision was written at least, if the marks' clock shows now_ms. */
uint64_t lease_age_by_marks(const struct lease_mark *marks, uint32_t n, uint64_t revision, uint64_t now_ms);

/* K12: whether the ages would lose at most a thousandth without mark i, if the last mark that is kept before it has the time kept_ms. */
bool lease_mark_can_go(const struct lease_mark *marks, uint32_t n, uint32_t i, uint64_t kept_ms,
					   uint64_t now_ms);

/* After a tick that wrote time_ms: what earlier leaders have counted counts here, too. */
void lease_credit(const struct lease_clock *clock, struct lease_life *life, const struct lease_mark *marks,
				  uint32_t n, uint64_t time_ms);

#endif /* PAXOSKV_COMMAND_LEASES_H */
