/*
 * members.c - checks that the other members could replay what this node is about to send (M18).
 */
#include "postgres.h"

#include "frozen/logical/keeper/members.h"
#include "serving/term/term.h"
#include "store/catalog/system_catalogs.h"
#include "store/client/members.h"
#include "store/shared/settings.h"

static void check_same_fact(uint32 node_id, NodeFact fact, const char *own, const char *name)
{
	const char *other = term_node_fact(node_id, fact);

	if (own != NULL && other != NULL && strcmp(own, other) != 0)
		ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
						errmsg("cannot replicate DDL while node %u has a different %s", node_id, name),
						errdetail("That node has \"%s\", and this one has \"%s\".", other, own),
						errhint("Make the nodes the same, or remove that one from the cluster.")));
}

static void check_extension(uint32 node_id, const char *extension)
{
	const char *available = term_node_fact(node_id, NODE_EXTENSIONS);
	List *own = catalog_query("SELECT format(' %s=%s ', name, default_version) FROM pg_available_extensions "
							  "WHERE name = $1",
							  extension);

	if (available != NULL && own != NIL && strstr(available, linitial(own)) == NULL)
		ereport(
			ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("extension \"%s\" is not available in the same version on node %u", extension, node_id),
			 errhint("Install the same package on every node, and reload the configuration there.")));
}

void term_check_members(const char *extension)
{
	MembersView *view = palloc(sizeof(MembersView));
	const char *locale = term_node_fact((uint32) paxoskv_node_id, NODE_LOCALE);

	client_copy_members(view);
	for (uint32 i = 0; i < view->config.n_members; i++)
	{
		uint32 node_id = view->config.members[i].node_id;

		if (node_id == (uint32) paxoskv_node_id)
			continue;
		check_same_fact(node_id, NODE_MAJOR, PG_MAJORVERSION, "major version of PostgreSQL");
		check_same_fact(node_id, NODE_LOCALE, locale, "locale");
		if (extension != NULL)
			check_extension(node_id, extension);
	}
	pfree(view);
}

bool term_members_have_lz4(void)
{
	MembersView *view = palloc(sizeof(MembersView));
	bool have = strcmp(OWN_COMPRESSION, "lz4") == 0;

	client_copy_members(view);
	for (uint32 i = 0; have && i < view->config.n_members; i++)
	{
		const char *method = term_node_fact(view->config.members[i].node_id, NODE_COMPRESSION);

		have = method == NULL || strcmp(method, "lz4") == 0;
	}
	pfree(view);
	return have;
}
