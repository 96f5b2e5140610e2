/*
 * bugs.h - the themes of runs, and the planted bugs of bugs.def.
 */
#ifndef BUGS_H
#define BUGS_H

/* A seed's theme is its remainder. */
enum theme
{
	THEME_MIXED,
	THEME_MOVES,      /* constant moves, and a lease */
	THEME_SLOW_READS, /* reads and intents take long */
	THEME_MEMBERS,    /* shards are removed and added again, while processes are suspended */
	THEME_EXPIRY,     /* the same, and shards keep only a few request IDs */
	THEME_FORCED,     /* shards lose a suffix of their log, and are reattached */
	THEME_BACKUP,     /* a backup is taken, and restored at the end */
	N_THEMES
};

enum bug
{
	NO_BUG,
#define BUG(rule, name, theme, seed, description) BUG_##name,
#include "bugs.def"
#undef BUG
	N_BUGS
};

#endif /* BUGS_H */
