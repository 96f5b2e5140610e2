/*
 * outline.h - hashes the part of a dumped statement that a restore and another dump must reproduce.
 *
 * PostgreSQL does not always print an expression as it has read it: parentheses, casts and aliases can change.  A statement's outline
 * therefore omits expressions and queries, and an extension's version.  Neither hash covers comments, spacing or the database's name.
 */
#ifndef OUTLINE_H
#define OUTLINE_H

#include "base/state_hash.h"

struct outline
{
	struct state_hash stable;
	struct state_hash whole;
	const char *title; /* the beginning of the statement, up to any literal, which could be a password */
	int title_length;
};

struct outline outline_of(const char *sql);

#endif /* OUTLINE_H */
