/*
 * leases.c - leases as rows of the store, and when one has run out.
 */
#include "libs/command/leases.h"

#include <inttypes.h>
#include <stdio.h>

/* ---------------------------------------------------------------- rows */

uint32_t lease_name(char name[LEASE_NAME_LENGTH + 1], uint64_t slot, uint64_t random)
{
	return (uint32_t) snprintf(name, LEASE_NAME_LENGTH + 1, "%016" PRIx64 "-%016" PRIx64, slot, random);
}

uint32_t lease_key(char key[LEASE_KEY_MAX], const char *lease)
{
	return (uint32_t) snprintf(key, LEASE_KEY_MAX, "lease/%s", lease);
}

/* The length keeps apart what would be the beginning of another name. */
uint32_t lease_lock_key(char key[LEASE_KEY_MAX], const char *lock, uint32_t lock_length, const char *lease)
{
	return (uint32_t) snprintf(key, LEASE_KEY_MAX, "lock/%" PRIu32 "/%.*s/%s", lock_length, (int) lock_length,
							   lock, lease);
}

uint32_t lease_number_key(char key[LEASE_KEY_MAX], uint64_t number)
{
	return (uint32_t) snprintf(key, LEASE_KEY_MAX, "number/%016" PRIx64, number);
}

uint32_t lease_node_key(char key[LEASE_KEY_MAX], uint32_t node_id)
{
	return (uint32_t) snprintf(key, LEASE_KEY_MAX, "node/%" PRIu32, node_id);
}

uint32_t lease_mark_key(char key[LEASE_KEY_MAX], uint64_t through)
{
	return (uint32_t) snprintf(key, LEASE_KEY_MAX, "mark/%019" PRIu64, through);
}

uint32_t lease_value(char value[LEASE_VALUE_MAX], const struct lease_terms *terms)
{
	return (uint32_t) snprintf(value, LEASE_VALUE_MAX, "%" PRIu64 " %" PRIu32 "%s%.*s", terms->ttl_ms,
							   terms->node_id, terms->lock_length > 0 ? " " : "", (int) terms->lock_length,
							   terms->lock_length > 0 ? terms->lock : "");
}

uint32_t lease_read_number(const char *text, uint32_t length, uint64_t *number)
{
	uint32_t n = 0;

	*number = 0;
	while (n < length && n < 19 && text[n] >= '0' && text[n] <= '9')
		*number = *number * 10 + (uint64_t) (text[n++] - '0');
	return n;
}

bool lease_read_value(const char *value, uint32_t length, struct lease_terms *terms)
{
	uint32_t at = lease_read_number(value, length, &terms->ttl_ms);
	uint64_t node_id;
	uint32_t n;

	if (at == 0 || at == length || value[at++] != ' ')
		return false;
	n = lease_read_number(value + at, length - at, &node_id);
	if (n == 0 || node_id > UINT32_MAX)
		return false;
	at += n;
	terms->node_id = (uint32_t) node_id;
	terms->lock = value + at + (at < length);
	terms->lock_length = at < length ? length - at - 1 : 0;
	return at == length || value[at] == ' ';
}

/* ---------------------------------------------------------------- time */

void lease_turn(struct lease_clock *clock, uint64_t now_ms, bool able)
{
	uint64_t step = clock->turn_ms == 0 ? 0 : now_ms - clock->turn_ms;

	if (step <= LEASE_STEP_MAX_MS)
		clock->time_ms += step;
	clock->turn_ms = now_ms;
	if (able)
		return;
	clock->begun_ms = clock->time_ms;
	clock->tick_revision = 0;
}

void lease_see(const struct lease_clock *clock, struct lease_life *life, uint64_t revision)
{
	if (revision <= life->revision)
		return;
	life->revision = revision;
	life->seen_ms = clock->time_ms;
	life->credit_ms = 0;
}

static uint64_t age_ms(const struct lease_clock *clock, const struct lease_life *life)
{
	uint64_t since = life->seen_ms > clock->begun_ms ? life->seen_ms : clock->begun_ms;

	return life->credit_ms + clock->time_ms - since;
}

bool lease_has_run_out(const struct lease_clock *clock, const struct lease_life *life, uint64_t ttl_ms)
{
	return age_ms(clock, life) > lease_lifetime_ms(ttl_ms);
}

/* ---------------------------------------------------------------- the cluster's clock */

static bool is_own(const struct lease_clock *clock, struct lease_tick tick)
{
	return tick.revision != 0 && tick.revision == clock->tick_revision;
}

bool lease_tick_is_due(const struct lease_clock *clock, struct lease_tick last, uint64_t every_ms)
{
	return !is_own(clock, last) || clock->time_ms - clock->ticked_ms >= every_ms;
}

/* Nobody knows how long ago another one's tick was. */
uint64_t lease_cluster_time(const struct lease_clock *clock, struct lease_tick last)
{
	return last.time_ms + (is_own(clock, last) ? clock->time_ms - clock->ticked_ms : 0);
}

void lease_ticked(struct lease_clock *clock, uint64_t revision)
{
	clock->tick_revision = revision;
	clock->ticked_ms = clock->time_ms;
}

uint32_t lease_find_mark(const struct lease_mark *marks, uint32_t n, uint64_t revision)
{
	uint32_t low = 0;

	while (low < n)
	{
		uint32_t middle = low + (n - low) / 2;

		if (marks[middle].through < revision)
			low = middle + 1;
		else
			n = middle;
	}
	return low;
}

uint64_t lease_age_by_marks(const struct lease_mark *marks, uint32_t n, uint64_t revision, uint64_t now_ms)
{
	uint32_t i = lease_find_mark(marks, n, revision);

	return i < n && marks[i].time_ms < now_ms ? now_ms - marks[i].time_ms : 0;
}

bool lease_mark_can_go(const struct lease_mark *marks, uint32_t n, uint32_t i, uint64_t kept_ms,
					   uint64_t now_ms)
{
	return i > 0 && i + 1 < n && marks[i + 1].time_ms <= now_ms &&
		   marks[i + 1].time_ms - kept_ms <= (now_ms - marks[i + 1].time_ms) / 1000;
}

void lease_credit(const struct lease_clock *clock, struct lease_life *life, const struct lease_mark *marks,
				  uint32_t n, uint64_t time_ms)
{
	uint32_t i = lease_find_mark(marks, n, life->revision);

	if (i < n && marks[i].time_ms + age_ms(clock, life) < time_ms)
		*life = (struct lease_life){life->revision, clock->time_ms, time_ms - marks[i].time_ms};
}
