/*
 * placement.c - how the nodes of a cluster are spread over zones (G11).
 */
#include "libs/command/placement.h"

#include "paxos/formation.h"

static int ascii_lower(char c)
{
	return c >= 'A' && c <= 'Z' ? c - 'A' + 'a' : c;
}

/* Names that differ only in case are one zone.  Counting them as two would promise more than the cluster can keep. */
static bool is_same_zone(const char *a, const char *b)
{
	for (; ascii_lower(*a) == ascii_lower(*b); a++, b++)
		if (*a == '\0')
			return true;
	return false;
}

static struct zone *enter_zone(struct placement *placement, const char *name)
{
	for (uint32_t i = 0; i < placement->n_zones; i++)
		if (is_same_zone(placement->zones[i].name, name))
			return &placement->zones[i];
	placement->zones[placement->n_zones] = (struct zone){.name = name};
	return &placement->zones[placement->n_zones++];
}

static void add_node(struct placement *placement, const struct node_options *options, bool votes,
					 bool is_good)
{
	struct zone *zone = enter_zone(placement, options->zone);

	zone->voters += votes;
	zone->replicas += !votes;
	zone->good_voters += votes && is_good;
	placement->quorums.voters += votes;
	placement->good_voters += votes && is_good;
}

void placement_of(struct placement *placement, const struct paxos_config *config,
				  const struct declared_set *declared, const struct plan_view *view)
{
	*placement = (struct placement){0};
	for (uint32_t i = 0; i < config->n_members; i++)
	{
		const struct paxos_member *member = &config->members[i];
		const struct node_options *options = declared_options(declared, member->node_id);

		if (!member->learner || (options->replica && !member->leaving))
			add_node(placement, options, !member->learner, view == NULL || plan_is_good(view, member));
	}
	placement->quorums = quorums_of(config);
}

/* New voters count as good, since they are promoted only when they are. */
static void add_wanted_node(struct placement *placement, const struct paxos_config *config,
							const struct declared_set *declared, const struct plan_view *view,
							uint32_t node_id)
{
	const struct node_options *options = declared_options(declared, node_id);
	int place = config_find(config, node_id);

	add_node(placement, options, !options->replica,
			 view == NULL || place < 0 || config->members[place].learner ||
				 plan_is_good(view, &config->members[place]));
}

void placement_wanted(struct placement *placement, const struct paxos_config *config,
					  const struct declared_set *declared, const struct plan_view *view)
{
	*placement = (struct placement){0};
	for (uint32_t i = 0; i < declared->n; i++)
		if (declared->nodes[i].wanted)
			add_wanted_node(placement, config, declared, view, declared->nodes[i].node_id);
	for (uint32_t i = 0; i < config->n_members; i++)
		if (!config->members[i].leaving && declared_find(declared, config->members[i].node_id) == NULL)
			add_wanted_node(placement, config, declared, view, config->members[i].node_id);
	placement->quorums = quorum_sizes(placement->quorums.voters, declared->write_quorum);
}

bool zone_commits_alone(const struct placement *placement, const struct zone *zone)
{
	return zone->voters >= placement->quorums.write;
}

bool zone_is_dispensable(const struct placement *placement, const struct zone *zone)
{
	return placement->good_voters - zone->good_voters >= placement->quorums.election;
}

static bool commits_in_two_zones(const struct placement *placement)
{
	for (uint32_t i = 0; i < placement->n_zones; i++)
		if (zone_commits_alone(placement, &placement->zones[i]))
			return false;
	return true;
}

static bool survives_any_loss(const struct placement *placement)
{
	for (uint32_t i = 0; i < placement->n_zones; i++)
		if (!zone_is_dispensable(placement, &placement->zones[i]))
			return false;
	return true;
}

/* Without zones, all nodes are in the nameless one, so neither guarantee holds and no step is worse. */
bool placement_is_worse(const struct placement *next, const struct placement *now,
						const struct placement *wanted)
{
	return (!commits_in_two_zones(next) && commits_in_two_zones(now) && commits_in_two_zones(wanted)) ||
		   (!survives_any_loss(next) && survives_any_loss(now) && survives_any_loss(wanted));
}
