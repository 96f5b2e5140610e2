/*
 * comparison.h - finds out whether this node lacks a file, a page or a prepared transaction that another node has (U46).
 */
#ifndef PAXOSKV_PHYSICAL_COMPARISON_H
#define PAXOSKV_PHYSICAL_COMPARISON_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "physical/rules/control.h"

/* Both sentences are NULL if this node has all that the other one has. */
typedef struct Comparison
{
	const char *finding; /* what this node lacks */
	const char *failure; /* why the comparison is incomplete */
	bool must_wait;      /* that was only because this node's replay is behind */
	List *undecided;     /* the paths of files that were locked or changing, and have to be compared again */
} Comparison;

/* For a worker.  One of the two nodes must be the term's primary, and the other must have been streaming from it. */
extern Comparison comparison_run(const struct control *control, uint32 node_id);

#endif /* PAXOSKV_PHYSICAL_COMPARISON_H */
