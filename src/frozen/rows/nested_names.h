/*
 * nested_names.h - handles regclass and similar values inside composite values and arrays, once their objects have been dropped.
 */
#ifndef PAXOSKV_ROWS_NESTED_NAMES_H
#define PAXOSKV_ROWS_NESTED_NAMES_H

#include "postgres.h"

/* What a type is, or has somewhere inside. */
enum
{
	CONTAINS_NAME = 1,          /* regclass or a similar type */
	CONTAINS_UNSTABLE_NAME = 2, /* a name that DDL can make unreadable without its text showing that */
	CONTAINS_DOMAIN = 4,
	CONTAINS_CODE = 8, /* a user's base or range type, whose input can run arbitrary functions */
	CONTAINS_ROW = 16
};

extern int type_contents(Oid type);
/* The same for a built-in type that is not an array, without reading the catalogs. */
extern int builtin_type_contents(Oid type);
extern bool type_contains_names(Oid type);

/* Sets the given bits in each OID that names no object, in a copy of the value.  Returns whether there is such an OID. */
extern bool mask_dangling_oids(Oid type, Datum *value, Oid bits);

#endif /* PAXOSKV_ROWS_NESTED_NAMES_H */
