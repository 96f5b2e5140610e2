/*
 * planned.h - a configuration, declarations and a leader's view of both, for the tests of the planner.
 */
#ifndef PLANNED_H
#define PLANNED_H

#include <stdio.h>
#include <string.h>

#include "libs/command/members.h"
#include "unit.h"

static inline void is_text(const char *got, const char *expected, const char *what)
{
	if (!ok(strcmp(got, expected) == 0, "%s", what))
		printf("# got \"%s\", expected \"%s\"\n", got, expected);
}

static inline struct paxos_id store(uint32_t number)
{
	struct paxos_id id = {{0}};

	memcpy(id.bytes, &number, sizeof(number));
	return id;
}

static const struct paxos_id cluster = {{7, 7, 7}};

static struct plan_view view;
static struct declared_set declared;
static struct paxos_config config;

static inline struct plan_server *server(uint32_t node_id, uint32_t store_number)
{
	struct plan_server *s = &view.servers[view.n_servers++];

	*s = (struct plan_server){
		.node_id = node_id,
		.store_id = store(store_number),
		.live = true,
		.caught_up = true,
		.applied = 1,
	};
	return s;
}

/* Nodes 1 .. n vote, at stores 1 .. n. */
static inline void begin(uint32_t n)
{
	config = (struct paxos_config){.epoch = 1, .cluster_id = cluster, .n_members = n};
	declared = (struct declared_set){0};
	view = (struct plan_view){.config = &config, .declared = &declared, .leader_id = 1, .patient = true};
	for (uint32_t i = 0; i < n; i++)
	{
		config.members[i] = (struct paxos_member){.node_id = i + 1, .store_id = store(i + 1)};
		snprintf(config.members[i].address, sizeof(config.members[i].address), "db%u:7432", i + 1);
		server(i + 1, i + 1);
	}
}

static inline struct declared_node *declare(uint32_t node_id, bool wanted)
{
	struct declared_node *node = (struct declared_node *) declared_find(&declared, node_id);

	if (node == NULL)
		node = &declared.nodes[declared.n++];
	*node = (struct declared_node){.node_id = node_id, .wanted = wanted};
	return node;
}

/* "1 2 3l 4x", with who leads first. */
static inline const char *text(const struct paxos_config *c)
{
	static char line[200];
	size_t used = 0;

	for (uint32_t i = 0; i < c->n_members; i++)
		used += (size_t) snprintf(line + used, sizeof(line) - used, "%u%s ", c->members[i].node_id,
								  c->members[i].leaving   ? "x"
								  : c->members[i].learner ? "l"
														  : "");
	snprintf(line + used, sizeof(line) - used, "led by %u", c->first_leader);
	return line;
}

static inline const char *step(void)
{
	static struct paxos_config next;

	if (!plan_step(&view, &next))
		return "nothing";
	next.epoch = config.epoch + 1;
	next.start = 10 * next.epoch;
	config = next;
	return text(&config);
}

#endif /* PLANNED_H */
