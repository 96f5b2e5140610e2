/*
 * majors.c - compares the major versions of PostgreSQL that the voters have published (M44).
 *
 * A newer primary can write values that older nodes cannot replay, such as an infinite interval.
 */
#include "postgres.h"

#include "store/client/members.h"
#include "frozen/term/majors.h"
#include "serving/term/term.h"
#include "store/shared/settings.h"

/* Returns 0 if it is unknown.  Just after pg_upgrade, a node's own key still has the old version. */
static int major_of(uint32 node_id)
{
	const char *major =
		node_id == (uint32) paxoskv_node_id ? PG_MAJORVERSION : term_node_fact(node_id, NODE_MAJOR);

	return major != NULL ? atoi(major) : 0;
}

struct term_majors majors_compare(uint32 node_id)
{
	MembersView *view = palloc(sizeof(MembersView));
	uint32 primary_id = primary_read_view().primary_id;
	int major = major_of(node_id);
	struct term_majors majors = {0};

	client_copy_members(view);
	for (uint32 i = 0; i < view->config.n_members; i++)
	{
		const struct paxos_member *member = &view->config.members[i];
		int other;

		/* Voters that are to go wait for the next primary (M34).  If they counted, newer nodes could never replace them all. */
		if (member->learner ||
			(member->node_id != node_id && !declared_voter(&view->declared, &view->config, member->node_id)))
			continue;
		majors.n_voters++;
		other = major_of(member->node_id);
		if (other == 0 || other >= major)
			continue;
		majors.n_older++;
		majors.has_older_rival |= view->servers[i].live && member->node_id != primary_id;
	}
	pfree(view);
	return majors;
}

bool majors_prevent_takeover(uint32 node_id)
{
	return node_id != primary_read_view().primary_id && term_is_too_new(majors_compare(node_id));
}
