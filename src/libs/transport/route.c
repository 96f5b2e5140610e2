/*
 * route.c - the way to a node, name by name and address by address.
 */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif
#include "libs/transport/route.h"

#include <stdio.h>
#include <string.h>

#include "libs/transport/internal.h"

/* How often a name is asked for while the node is out of reach, at most. */
#define ASK_AGAIN_MS 1000
/* How long the resolver is waited for where an address is known without it. */
#define PATIENCE_MS 200

void route_set(struct route *r, enum route_source source, const char *address)
{
	struct route_name *name = &r->names[source];

	if (strcmp(name->address, address) == 0)
		return;
	*name = (struct route_name){.asked = false};
	snprintf(name->address, sizeof(name->address), "%s", address);
	r->under_way = false;
	r->first = ROUTE_HINT;
}

/* The name whose turn it is, or that comes so many later. */
static const struct route_name *name_at(const struct route *r, uint32_t turn)
{
	return &r->names[(r->first + turn) % ROUTE_SOURCES];
}

const char *route_address(const struct route *r)
{
	return name_at(r, 0)->address[0] != '\0' ? name_at(r, 0)->address : name_at(r, 1)->address;
}

void route_copy(struct route *r, const struct route *from)
{
	*r = *from;
	r->under_way = false;
	for (int i = 0; i < ROUTE_SOURCES; i++)
		r->names[i].asked = false;
}

bool route_is_known(const struct route *r)
{
	return r->names[ROUTE_HINT].list.n > 0 || r->names[ROUTE_CONFIGURED].list.n > 0;
}

static bool same_address(const struct socket_address *a, const struct socket_address *b)
{
	return a->length == b->length && memcmp(&a->storage, &b->storage, a->length) == 0;
}

/* Where the node was found last comes first; the others keep the resolver's order. */
static void put_good_first(const struct route *r, struct address_list *list)
{
	for (uint32_t i = 1; i < list->n; i++)
	{
		if (!same_address(&list->addresses[i], &r->good))
			continue;
		memmove(&list->addresses[1], &list->addresses[0], i * sizeof(list->addresses[0]));
		list->addresses[0] = r->good;
		return;
	}
}

static void look_up(struct transport *t, struct route_name *name)
{
	struct address_parts parts;
	struct address_list list;

	if (!address_split(name->address, &parts))
		return;
	if (address_numeric(&parts, &list))
		name->list = list;
	else if (!name->asked && (name->asked_ms == 0 || t->now_ms >= name->asked_ms + ASK_AGAIN_MS))
	{
		name->token = t->next_token++;
		name->asked = resolver_ask(t->resolver, &parts, name->token);
		name->asked_ms = t->now_ms;
	}
}

static void begin_round(struct transport *t, struct route *r)
{
	r->under_way = true;
	r->turn = 0;
	r->next = 0;
	for (int i = 0; i < ROUTE_SOURCES; i++)
	{
		look_up(t, &r->names[i]);
		put_good_first(r, &r->names[i].list);
	}
}

/* Whether the name before led there, too. */
static bool was_tried(const struct route *r, const struct socket_address *address)
{
	const struct address_list *before = &name_at(r, 0)->list;

	for (uint32_t i = 0; r->turn > 0 && i < before->n; i++)
	{
		if (same_address(&before->addresses[i], address))
			return true;
	}
	return false;
}

enum route_step route_next(struct transport *t, struct route *r, const struct socket_address **to)
{
	if (!r->under_way)
		begin_round(t, r);
	for (; r->turn < ROUTE_SOURCES; r->turn++, r->next = 0)
	{
		const struct address_list *list = &name_at(r, r->turn)->list;

		if (t->now_ms < route_deadline(r))
			return ROUTE_WAIT;
		while (r->next < list->n)
		{
			r->tried = list->addresses[r->next++];
			*to = &r->tried;
			if (!was_tried(r, &r->tried))
				return ROUTE_TRY;
		}
	}
	r->under_way = false;
	return ROUTE_END;
}

void route_stop(struct route *r)
{
	r->next = ADDRESS_LIST_MAX;
}

void route_worked(struct route *r)
{
	r->good = r->tried;
	r->first = (r->first + r->turn) % ROUTE_SOURCES;
	r->under_way = false;
	r->turn = 0;
}

int route_answer(struct route *r, const struct resolver_answer *answer, const char **address)
{
	for (int i = 0; i < ROUTE_SOURCES; i++)
	{
		struct route_name *name = &r->names[i];

		if (!name->asked || name->token != answer->token)
			continue;
		name->asked = false;
		*address = name->address;
		if (answer->error != 0)
			return answer->error;
		name->list = answer->list;
		put_good_first(r, &name->list);
		if (name == name_at(r, r->turn))
			r->next = 0;
		return 0;
	}
	return 0;
}

uint64_t route_deadline(const struct route *r)
{
	const struct route_name *name = name_at(r, r->turn);

	if (!name->asked)
		return 0;
	return route_is_known(r) ? name->asked_ms + PATIENCE_MS : TRANSPORT_NEVER;
}

const char *route_silent(const struct route *r, uint64_t now_ms)
{
	const struct route_name *name = name_at(r, r->turn);

	return name->asked && !route_is_known(r) && now_ms >= name->asked_ms + RESOLVER_SILENT_MS ? name->address
																							  : NULL;
}
