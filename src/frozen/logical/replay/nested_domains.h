/*
 * nested_domains.h - reads arrays, rows and ranges without checking the domains inside them (M10).
 */
#ifndef PAXOSKV_PRIMARY_REPLAY_NESTED_DOMAINS_H
#define PAXOSKV_PRIMARY_REPLAY_NESTED_DOMAINS_H

#include "postgres.h"

#include "frozen/rows/table.h"

/* Replaces the input functions of such columns, allocating in the current context. */
extern void skip_nested_domains(ReplicatedTable *table);

#endif /* PAXOSKV_PRIMARY_REPLAY_NESTED_DOMAINS_H */
