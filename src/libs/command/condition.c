/*
 * condition.c - which operations of a conditional command take effect.
 */
#include "libs/command/condition.h"

#include <string.h>

#include "base/bytes.h"

static int compare_numbers(uint64_t a, uint64_t b)
{
	return a < b ? -1 : a > b;
}

/* ---------------------------------------------------------------- decimal numbers */

/* The number is sign * 0.digits * 10^exponent.  Its digits have no leading zeros, and are padded with zeros. */
struct decimal
{
	int sign; /* 0 for zero */
	int exponent;
	char digits[NUMBER_BYTES_LIMIT];
};

#define EXPONENT_MAX 1000000

static bool is_space(char c)
{
	return c == ' ' || (c >= '\t' && c <= '\r');
}

void trim_number(const char **text, uint32_t *length)
{
	while (*length > 0 && is_space((*text)[*length - 1]))
		(*length)--;
	for (; *length > 0 && is_space(**text); (*length)--)
		(*text)++;
}

static int take_sign(const char **at, const char *end)
{
	return *at < end && (**at == '-' || **at == '+') && *(*at)++ == '-' ? -1 : 1;
}

static bool add_exponent(const char *at, const char *end, struct decimal *number)
{
	int sign = take_sign(&at, end);
	int exponent = 0;

	if (at == end)
		return false;
	for (; at < end; at++)
		if (*at < '0' || *at > '9' || (exponent = exponent * 10 + (*at - '0')) > EXPONENT_MAX)
			return false;
	number->exponent += sign * exponent;
	return true;
}

/* Accepts what PostgreSQL prints for a finite number.  Every node must agree, so this can depend on neither a locale nor a major version. */
static bool parse_decimal(const char *text, uint32_t length, struct decimal *number)
{
	bool has_digit = false;
	bool has_point = false;
	uint32_t n = 0;
	const char *end;

	if (length >= NUMBER_BYTES_LIMIT)
		return false;
	trim_number(&text, &length);
	end = text + length;
	*number = (struct decimal){.sign = take_sign(&text, end)};
	memset(number->digits, '0', sizeof(number->digits));
	for (; text < end && *text != 'e' && *text != 'E'; text++)
	{
		if (*text == '.' && !has_point)
		{
			has_point = true;
			continue;
		}
		if (*text < '0' || *text > '9')
			return false;
		has_digit = true;
		if (n > 0 || *text != '0')
			number->digits[n++] = *text;
		number->exponent += (n > 0) - has_point;
	}
	if (n == 0)
		number->sign = 0;
	return has_digit && (text == end || add_exponent(text + 1, end, number));
}

static int compare_decimals(const struct decimal *a, const struct decimal *b)
{
	int magnitude = a->exponent - b->exponent;

	if (a->sign != b->sign)
		return a->sign - b->sign;
	if (magnitude == 0)
		magnitude = memcmp(a->digits, b->digits, sizeof(a->digits));
	return a->sign * magnitude;
}

/* ---------------------------------------------------------------- conditions */

/* "order" is that of the row's side to the operand's. */
static bool comparison_holds(uint8_t comparison, int order)
{
	switch (comparison)
	{
		case COMPARE_EQUAL:
			return order == 0;
		case COMPARE_NOT_EQUAL:
			return order != 0;
		case COMPARE_LESS:
			return order < 0;
		case COMPARE_AT_MOST:
			return order <= 0;
		case COMPARE_AT_LEAST:
			return order >= 0;
		default:
			return order > 0;
	}
}

bool condition_holds(const struct operation *operation, const struct key_state *row)
{
	const char *operand = operation->operand;
	struct decimal stored;
	struct decimal given;
	uint64_t number;

	switch (operation->precondition)
	{
		case PRECONDITION_NONE:
			return true;
		case PRECONDITION_ABSENT:
			return !row->exists;
		case PRECONDITION_EXISTS:
			return row->exists;
		case PRECONDITION_VALUE:
			return row->exists && comparison_holds((uint8_t) operand[0],
												   compare_bytes(row->value, row->value_length, operand + 1,
																 operation->operand_length - 1));
		case PRECONDITION_DECIMAL:
			return row->exists && parse_decimal(row->value, row->value_length, &stored) &&
				   parse_decimal(operand + 1, operation->operand_length - 1, &given) &&
				   comparison_holds((uint8_t) operand[0], compare_decimals(&stored, &given));
		case PRECONDITION_REVISION:
			number = row->exists ? row->revision : 0;
			break;
		default:
			number = row->exists ? row->create_revision : 0;
			break;
	}
	return comparison_holds((uint8_t) operand[0],
							compare_numbers(number, get_u64((const uint8_t *) operand + 1)));
}

bool operation_is_done(const struct operation *operation, bool succeeds)
{
	if (operation_type(operation)->is_condition)
		return false;
	return (operation->branch != BRANCH_ELSE) == succeeds;
}

void condition_set_number(struct operation *operation, enum operation_precondition precondition,
						  enum operation_comparison comparison, uint64_t number, char *bytes)
{
	bytes[0] = (char) comparison;
	put_u64((uint8_t *) bytes + 1, number);
	operation->precondition = (uint8_t) precondition;
	operation->operand = bytes;
	operation->operand_length = PRECONDITION_NUMBER_BYTES;
}

void condition_set_value(struct operation *operation, enum operation_comparison comparison, const char *value,
						 uint32_t length, char *bytes)
{
	bytes[0] = (char) comparison;
	if (length > 0)
		memcpy(bytes + 1, value, length);
	operation->precondition = PRECONDITION_VALUE;
	operation->operand = bytes;
	operation->operand_length = length + 1;
}
