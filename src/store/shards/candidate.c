/*
 * candidate.c - inspects the cluster at the addresses that an administrator has given, and checks whether it can join the store.
 */
#include "postgres.h"

#include "utils/snapmgr.h"

#include "store/features/features.h"
#include "store/shards/candidate.h"

static void check_name(const char *name)
{
	size_t length = strlen(name);

	if (length == 0 || length > SHARD_NAME_MAX ||
		strspn(name, "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ_-") != length)
		ereport(ERROR, (errcode(ERRCODE_INVALID_PARAMETER_VALUE), errmsg("invalid shard name: \"%s\"", name),
						errhint("Use 1 to %d letters, digits, hyphens and underscores.", SHARD_NAME_MAX)));
}

void candidate_take_rows(Candidate *candidate, ShardRows found)
{
	ShardRow self = shard_rows_find(found.rows, SHARD_SELF);

	candidate->found = found;
	candidate->member.cluster_id = found.cluster_id;
	candidate->is_shard = self.revision != 0;
	candidate->self = shard_self_decode(self.value);
}

/* Tries each address on its own, so that a mistake in any of them shows now, and not when the other nodes have failed. */
Candidate candidate_probe(const char *name, const char *addresses)
{
	Candidate candidate = {.member = {name, NULL, NULL, false}};
	List *failed = NIL;
	ListCell *cell;

	check_name(name);
	foreach (cell, shard_parse_addresses(addresses))
	{
		struct shard_member *node = palloc(sizeof(*node));
		ShardCall *call = palloc(sizeof(*call));
		const char *known_id = candidate.member.cluster_id;

		*node = (struct shard_member){name, lfirst(cell), "", false};
		*call = shard_rows_call(node, STATE_ROWS);
		if (shard_try_call(call))
			candidate_take_rows(&candidate, shard_rows_result(&call->reply));
		else
			failed = lappend(failed, call);
		shard_disconnect(node);
		if (known_id != NULL && strcmp(known_id, candidate.member.cluster_id) != 0)
			ereport(ERROR, (errcode(ERRCODE_INVALID_PARAMETER_VALUE),
							errmsg("the addresses of shard \"%s\" belong to different clusters", name),
							errdetail("The server at %s is not in the same cluster as those before it.",
									  node->addresses)));
		candidate.member.addresses = candidate.member.addresses == NULL
										 ? node->addresses
										 : psprintf("%s,%s", candidate.member.addresses, node->addresses);
	}
	if (candidate.member.cluster_id == NULL)
		shard_raise_failure(linitial(failed));
	foreach (cell, failed)
		ereport(WARNING,
				(errmsg("could not check the node of shard \"%s\" at %s: %s", name,
						((ShardCall *) lfirst(cell))->address, ((ShardCall *) lfirst(cell))->message)));
	return candidate;
}

/* Returns "" if the cluster has nothing that keeps it from becoming a new shard. */
static const char *describe_contents(bool was_shard)
{
	KeyRange leases =
		key_range_of_prefix(LEASES_PARTITION, strlen(LEASES_PARTITION), "lease/", strlen("lease/"));
	const char *partition = kv_next_user_partition("");
	bool has_leases;
	KvScan scan;

	if (partition != NULL)
		return psprintf("keys in partition \"%s\"", partition);
	kv_scan_begin(&scan, &leases, GetActiveSnapshot());
	has_leases = kv_scan_next(&scan);
	kv_scan_end(&scan);
	if (has_leases)
		return "leases or locks";
	if (!was_shard &&
		(shard_rows_read(POLICY_RESTRICTED, NULL) != NIL || shard_rows_read(POLICY_QUOTA, NULL) != NIL))
		return "restricted partitions or quotas";
	return "";
}

void shard_serve_check_join(struct shard_reader *arguments, ShardReply *reply)
{
	bool was_shard = shard_read_number(arguments) != 0;
	struct shard_member first = {0};
	ShardCall call;
	Relation table;

	first.name = shard_read_string(arguments);
	first.addresses = shard_read_string(arguments);
	first.cluster_id = shard_read_string(arguments);
	shard_check_message(arguments);
	/* If the new shard could not call the others, the first move to it would wait forever. */
	call = shard_rows_call(&first, SHARD_SELF);
	if (!shard_try_call(&call))
		ereport(
			ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("the new shard cannot call shard \"%s\"", first.name),
			 errdetail("Its call to %s failed: %s.", call.address, call.message),
			 errhint(
				 "Check paxoskv.shard_conninfo on the new shard's nodes, and pg_hba.conf on the others.")));
	(void) client_wait_for_read(READ_LINEARIZABLE);
	table = shard_begin_snapshot();
	shard_write_string(&reply->fields, describe_contents(was_shard));
	shard_end_snapshot(table);
}

/* Raises an error if a node is too old.  Returns what the cluster has that the store would hide or replace, or "". */
const char *candidate_check_join(const Candidate *candidate, const struct shard_member *first)
{
	ShardCall call = {.shard = &candidate->member, .method = METHOD_CHECK_JOIN};

	shard_write_number(&call.arguments, candidate->is_shard);
	shard_write_string(&call.arguments, first->name);
	shard_write_string(&call.arguments, first->addresses);
	shard_write_string(&call.arguments, first->cluster_id);
	return shard_read_string(shard_call(&call));
}

void candidate_refuse_contents(const Candidate *candidate, const char *contents)
{
	if (contents[0] != '\0')
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("cannot add shard \"%s\", because its cluster is not empty", candidate->member.name),
				 errdetail("It has %s. Nothing was changed.", contents),
				 errhint("Check the addresses. Only the first shard can bring data into a store.")));
}
