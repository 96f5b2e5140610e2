/*
 * shard_list.c - see shard_list.h.
 */
#include <stdlib.h>
#include <string.h>

#include "say.h"
#include "shard_list.h"

static const char list_query[] =
	"SELECT name, addresses, cluster_id FROM @paxos_shard_addresses() ORDER BY NOT is_first, name";

bool shard_list_read(struct connection *connection, int64_t timeout_ms, PGresult **shards)
{
	static const struct statement list = {.query = {list_query}, .keeps_interrupt = true};
	enum exit_status status = EXIT_DONE;

	*shards = ask(connection, &list, timeout_ms, &status);
	if (PQntuples(*shards) == 0)
	{
		PQclear(*shards);
		*shards = NULL;
	}
	return status == EXIT_DONE;
}

bool shard_list_check_member(struct connection *connection, int64_t timeout_ms, const PGresult *shards,
							 const char *id_query)
{
	const struct statement identify = {.query = {id_query}, .keeps_interrupt = true};
	PGresult *row = ask(connection, &identify, timeout_ms, NULL);
	bool is_member = false;

	for (int i = 0; i < PQntuples(shards) && row != NULL; i++)
		is_member |= strcmp(PQgetvalue(shards, i, SHARD_CLUSTER_ID), PQgetvalue(row, 0, 0)) == 0;
	if (row != NULL && !is_member)
		complain("this cluster is a detached or removed shard\nHINT:  Use a node of the running store, or "
				 "add this shard to it again.");
	PQclear(row);
	return is_member;
}

bool connect_to_first_shard(struct connection *first, struct connection *any, int64_t timeout_ms,
							const char *id_query)
{
	PGresult *shards;
	bool ok = shard_list_read(any, timeout_ms, &shards);

	if (shards != NULL)
		ok = (id_query == NULL || shard_list_check_member(any, timeout_ms, shards, id_query)) &&
			 connection_to_addresses(first, any, PQgetvalue(shards, 0, SHARD_ADDRESSES));
	PQclear(shards);
	return ok;
}

/* ---------------------------------------------------------------- NAME=ADDRESSES */

static bool add_argument(struct shard_arguments *shards, const char *word)
{
	const char *equals = strchr(word, '=');
	const char *name;

	if (equals == NULL || equals == word || equals[1] == '\0')
	{
		complain("invalid shard \"%s\"\nHINT:  Write its name and the addresses of its nodes, as in "
				 "a=db1,db2,db3.",
				 word);
		return false;
	}
	texts_add(&shards->names, copy_bytes(word, (size_t) (equals - word)));
	texts_add(&shards->addresses, copy_text(equals + 1));
	name = shards->names.item[shards->names.count - 1];
	for (int i = 0; i < shards->names.count - 1; i++)
	{
		if (strcmp(shards->names.item[i], name) != 0)
			continue;
		complain("shard \"%s\" is given more than once", name);
		return false;
	}
	return true;
}

bool shard_arguments_parse(struct shard_arguments *shards, char *const *words, int count)
{
	for (int i = 0; i < count; i++)
	{
		if (!add_argument(shards, words[i]))
			return false;
	}
	return true;
}

void shard_arguments_free(struct shard_arguments *shards)
{
	texts_free(&shards->names);
	texts_free(&shards->addresses);
}

static bool override_addresses(PGresult *shards, const char *name, char *addresses)
{
	for (int i = 0; i < PQntuples(shards); i++)
	{
		if (strcmp(PQgetvalue(shards, i, SHARD_NAME), name) == 0)
			return PQsetvalue(shards, i, SHARD_ADDRESSES, addresses, (int) strlen(addresses)) != 0;
	}
	complain("the store has no shard \"%s\"", name);
	return false;
}

bool shard_list_override(PGresult *shards, char *const *words, int count)
{
	struct shard_arguments given = {0};
	bool ok = shard_arguments_parse(&given, words, count);

	for (int i = 0; i < given.names.count && ok; i++)
		ok = override_addresses(shards, given.names.item[i], given.addresses.item[i]);
	shard_arguments_free(&given);
	return ok;
}

enum exit_status shards_reattach(struct connection *connection, const struct shard_arguments *shards,
								 bool is_forced, int64_t timeout_ms)
{
	char *names = array_of(shards->names.item, shards->names.count);
	char *addresses = array_of(shards->addresses.item, shards->addresses.count);
	const struct statement reattach = {
		.query = {"SELECT @paxos_reattach_shards($1::pg_catalog.text[], $2::pg_catalog.text[], $3::boolean)",
				  {names, addresses, is_forced ? "true" : "false"},
				  3},
		.effect = EFFECT_SHARDS,
		.no_limit = true};
	enum exit_status status = ask_status(connection, &reattach, timeout_ms);

	free(names);
	free(addresses);
	return status;
}
