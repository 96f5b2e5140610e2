/*
 * login_changes.c - the keys that announce changes of passwords, memberships and the privilege to connect.
 */
#include "postgres.h"

#include "nodes/bitmapset.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "base/crc32c.h"
#include "frozen/logical/board.h"
#include "store/catalog/kv_lookup.h"
#include "frozen/logical/replay_queue.h"
#include "libs/command/members.h"
#include "frozen/logical/login_changes.h"

/* Key 0 is for all roles.  Nodes of different versions must agree on this number. */
#define ROLE_KEYS 255

static Bitmapset *changed = NULL; /* in TopTransactionContext */

static int key_of(const char *role)
{
	return role == NULL ? 0 : 1 + (int) (crc32c(0, role, strlen(role)) % ROLE_KEYS);
}

void login_changes_note(const char *role)
{
	MemoryContext context = MemoryContextSwitchTo(TopTransactionContext);

	changed = bms_add_member(changed, key_of(role));
	MemoryContextSwitchTo(context);
}

List *login_changes_keys(void)
{
	List *keys = NIL;

	for (int key = -1; (key = bms_next_member(changed, key)) >= 0;)
		keys = lappend(keys, psprintf(PRIMARY_KEY_LOGIN "%d", key));
	return keys;
}

void login_changes_forget(void)
{
	changed = NULL;
}

static bool is_pending(int key)
{
	uint64 revision;

	return lookup_text(MEMBERS_PARTITION, psprintf(PRIMARY_KEY_LOGIN "%d", key), &revision) != NULL &&
		   replay_queue_has(revision);
}

bool login_changes_are_pending(const char *role)
{
	bool found;

	if (!primary_has_backlog())
		return false;
	PushActiveSnapshot(GetLatestSnapshot());
	found = is_pending(key_of(role)) || is_pending(key_of(NULL));
	PopActiveSnapshot();
	return found;
}
