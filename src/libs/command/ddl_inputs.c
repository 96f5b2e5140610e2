/*
 * ddl_inputs.c - decodes the values that travel with a DDL statement.
 */
#include "libs/command/ddl_inputs.h"

#include <stddef.h>

#include "base/bytes.h"
#include "libs/command/row.h"

const char *row_list_next(const char **at, const char *end, uint32_t *length)
{
	const char *row;

	if (end - *at < 4)
		return NULL;
	*length = get_u32((const uint8_t *) *at);
	row = *at + 4;
	if ((uint64_t) (end - row) < *length || !row_is_whole(row, *length))
		return NULL;
	*at = row + *length;
	return row;
}

bool ddl_inputs_decode(const char *bytes, uint32_t length, struct ddl_inputs *inputs)
{
	const char *end;
	const char *at;
	uint32_t row_length;

	if (length < DDL_INPUTS_HEAD_BYTES)
		return false;
	end = bytes + length;
	at = bytes + 8;
	*inputs = (struct ddl_inputs){.clock_us = (int64_t) get_u64((const uint8_t *) bytes)};
	inputs->added_values = row_list_next(&at, end, &row_length);
	if (inputs->added_values == NULL)
		return false;
	inputs->kept_length = (uint32_t) (at - bytes);
	if (at == end)
		return true;
	if (*at++ != DDL_INPUTS_ROWS_FOLLOW)
		return false;
	inputs->rows = at;
	inputs->rows_length = (uint32_t) (end - at);
	while (at < end)
		if (row_list_next(&at, end, &row_length) == NULL)
			return false;
	return true;
}
