/*
 * ddl_inputs.h - what a DDL statement computed on its origin, so that no other node computes it again (W21).
 *
 * This is the operand of OPERATION_DEFINE in table format 2.  All integers are little-endian.
 *
 *	 8	the origin's clock, in microseconds since 2000-01-01 UTC: what 'now' and 'today' mean in the statement
 *	 4	length, then a row (row.h) with one column for each ADD COLUMN of the statement: the value that existing rows get,
 *		or ROW_UNCHANGED if the clause runs as written
 *
 * That much is kept in paxoskv.ddl_history.  If the statement rewrote its table, the result may follow:
 *
 *	 1	'R', then any number of rows, each as 4 length and its bytes
 *
 * Pure.
 */
#ifndef PAXOSKV_COMMAND_DDL_INPUTS_H
#define PAXOSKV_COMMAND_DDL_INPUTS_H

#include <stdbool.h>
#include <stdint.h>

#define DDL_INPUTS_HEAD_BYTES 12
#define DDL_INPUTS_ROWS_FOLLOW 'R'

/* The pointers lie in the decoded bytes. */
struct ddl_inputs
{
	int64_t clock_us;
	const char *added_values;
	uint32_t kept_length; /* of the part that paxoskv.ddl_history keeps */
	const char *rows;     /* NULL: none follow */
	uint32_t rows_length;
};

/* Returns false if the bytes are malformed. */
bool ddl_inputs_decode(const char *bytes, uint32_t length, struct ddl_inputs *inputs);

/* Takes the next row of a list of length-prefixed rows, and moves *at past it.  NULL: the list is malformed there. */
const char *row_list_next(const char **at, const char *end, uint32_t *length);

#endif /* PAXOSKV_COMMAND_DDL_INPUTS_H */
