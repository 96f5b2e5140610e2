/*
 * old_requests.c - tells apply, through the log, which request IDs are old enough to be dropped (O8).
 *
 * Apply has no clock, so the leader's keeper writes a revision that is five minutes old by its marks (K12).  If the keeper is late, or has
 * lost its marks, IDs are only kept longer.
 */
#include "postgres.h"

#include "utils/snapmgr.h"

#include "libs/command/partitions.h"
#include "paxos/formation.h"
#include "store/catalog/policy_rows.h"
#include "store/client/command.h"
#include "store/client/request_history.h"
#include "store/features/features.h"
#include "store/leases/expiry.h"
#include "store/leases/old_requests.h"
#include "store/shared/clock.h"

#define OLD_REQUESTS_VERSION 8
/* The time follows the configured number of IDs, so that a test which lowers that number need not wait for minutes. */
#define KEPT_MS_PER_ID 3
#define UPDATES_PER_PERIOD 30
/* A cluster that has hardly used IDs is spared the commands.  This leaves the keeper ample time before the first ID could be dropped. */
#define FEW_IDS 1000

StaticAssertDecl(KEPT_MS_PER_ID *FORMATION_REQUEST_IDS_KEPT == 5 * 60 * 1000,
				 "request IDs are kept for five minutes");

/* Returns the latest revision from "old" through "last" that has that age, or else "old". */
static uint64 latest_of_age(uint64 old, uint64 last, uint64 age_ms)
{
	while (old < last)
	{
		uint64 middle = last - (last - old) / 2;

		if (expiry_age_ms(middle) > lease_lifetime_ms(age_ms))
			old = middle;
		else
			last = middle - 1;
	}
	return old;
}

/* Returns whether the row must be written, and sets its value.  It stays as it is unless that frees an ID, or an idle cluster would write forever. */
static bool find_new_value(uint64 applied, uint64 *through)
{
	static uint64 due_ms = 0;
	uint32 kept = 0;
	uint64 revision;
	const char *value;
	List *next;
	bool have_expired;

	if (clock_ms() < due_ms || client_request_count(&kept) < FEW_IDS)
		return false;
	*through = 0;
	if ((value = policy_read(OLD_REQUESTS_KEY, &revision)) == NULL)
		return true;
	due_ms = clock_ms() + (uint64) kept * KEPT_MS_PER_ID / UPDATES_PER_PERIOD;
	revision = strtou64(value, NULL, 10);
	*through = latest_of_age(revision, applied, (uint64) kept * KEPT_MS_PER_ID);
	next = client_requests_after(revision, 1, &have_expired);
	return next != NIL && ((const struct remembered *) linitial(next))->slot <= *through;
}

void old_requests_declare(uint64 applied)
{
	struct operation put;
	uint64 through;
	bool is_due;

	if (applied < FEW_IDS)
		return;
	PushActiveSnapshot(GetLatestSnapshot());
	is_due = find_new_value(applied, &through);
	PopActiveSnapshot();
	if (!is_due || !try_cluster_version(OLD_REQUESTS_VERSION) || !expiry_marks_are_valid())
		return;
	put = policy_operation(OPERATION_PUT, OLD_REQUESTS_KEY, psprintf(UINT64_FORMAT, through));
	(void) command_submit_here(&(Command){.operations = &put, .n_operations = 1});
}
