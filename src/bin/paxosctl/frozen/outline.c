/*
 * outline.c - finds the expressions in a statement of pg_dump.
 *
 * That needs no parser, because pg_dump writes keywords in upper case, and quotes every name that has an upper-case letter.
 */
#include <stdbool.h>
#include <string.h>

#include "outline.h"

#define SPACES " \t\r\n"
#define NO_EXPRESSION (-1)

struct token
{
	const char *text;
	size_t length; /* 0 at the end */
};

/* A doubled quote yields two tokens, which does no harm. */
static size_t token_length(const char *text)
{
	size_t quote = *text == '\'' || *text == '"';
	size_t word = strcspn(text, SPACES "'\"()[],;");

	if (*text == '$' && text[1 + strspn(text + 1, "_X")] == '$')
		quote = 2 + strspn(text + 1, "_X");
	if (quote == 0)
		return word > 0 ? word : *text != '\0';
	for (const char *end = text + quote; (end = strchr(end, *text)) != NULL; end++)
	{
		if (strncmp(end, text, quote) == 0)
			return (size_t) (end - text) + quote;
	}
	return strlen(text);
}

static struct token token_at(const char *text)
{
	for (text += strspn(text, SPACES); strncmp(text, "--", 2) == 0; text += strspn(text, SPACES))
		text += strcspn(text, "\n");
	return (struct token){text, token_length(text)};
}

static bool is(struct token token, const char *word)
{
	return token.length == strlen(word) && memcmp(token.text, word, token.length) == 0;
}

static bool precedes_expression(struct token previous, struct token token, bool has_query)
{
	static const char *const keywords[] = {"ATOMIC", "CHECK", "RETURN", "USING", "VERSION", "WHEN", "WHERE"};

	for (size_t i = 0; i < sizeof keywords / sizeof keywords[0]; i++)
	{
		if (is(token, keywords[i]))
			return true;
	}
	if (is(token, "DEFAULT"))
		return !is(previous, "ALTER") && !is(previous, "BY");
	return (is(previous, "PARTITION") && is(token, "BY")) || (is(previous, "ALWAYS") && is(token, "AS")) ||
		   (has_query && (is(token, "AS") || is(token, "ON")));
}

/* An expression extends to the end of its element in a parenthesized list, or else to the end of the statement. */
struct outline outline_of(const char *sql)
{
	struct token token = token_at(sql);
	struct token previous = {"", 0};
	struct outline outline = {.title = token.text, .title_length = (int) strcspn(token.text, "'\n")};
	int expression_depth = NO_EXPRESSION;
	bool has_query = false;
	int depth = 0;

	for (; token.length > 0; previous = token, token = token_at(token.text + token.length))
	{
		if (is(previous, "DATABASE") || is(token, "CONCURRENTLY"))
			continue;
		if (depth > 0 && depth == expression_depth && (is(token, ",") || is(token, ")")))
			expression_depth = NO_EXPRESSION;
		depth += (is(token, "(") || is(token, "[")) - (is(token, ")") || is(token, "]"));
		outline.whole = state_hash_bytes(outline.whole.low, token.text, (uint32_t) token.length);
		if (expression_depth != NO_EXPRESSION)
			continue;
		outline.stable = state_hash_bytes(outline.stable.low, token.text, (uint32_t) token.length);
		has_query |= is(token, "VIEW") || is(token, "RULE") || is(token, "STATISTICS");
		if (precedes_expression(previous, token, has_query))
			expression_depth = depth;
	}
	return outline;
}
