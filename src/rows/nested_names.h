/*
 * nested_names.h - handles regclass and similar values inside composite values and arrays, once their objects have been dropped.
 */
#ifndef PAXOSKV_ROWS_NESTED_NAMES_H
#define PAXOSKV_ROWS_NESTED_NAMES_H

#include "postgres.h"

extern bool type_contains_names(Oid type);
/* Whether reading a value is certain to run no user's code, such as a domain's constraint. */
extern bool type_input_is_safe(Oid type);

/* Sets the given bits in each OID that names no object, in a copy of the value.  Returns whether there is such an OID. */
extern bool mask_dangling_oids(Oid type, Datum *value, Oid bits);

#endif /* PAXOSKV_ROWS_NESTED_NAMES_H */
