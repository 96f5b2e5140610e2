/*
 * locale.c - finds functions that ask the database's locale what a letter is, or which text comes first; and collations
 * that come from a server's libraries.
 */
#include "postgres.h"

#include "catalog/pg_collation.h"
#include "catalog/pg_type.h"
#include "common/keywords.h"
#include "nodes/nodeFuncs.h"
#include "parser/scanner.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"

#include "sql/tables/locale.h"

static bool asks_locale(Oid function, void *context)
{
	switch (function)
	{
		case F_LOWER_TEXT:
		case F_UPPER_TEXT:
		case F_INITCAP:
#ifdef F_CASEFOLD
		case F_CASEFOLD:
#endif
		case F_TEXTICLIKE:
		case F_TEXTICNLIKE:
		case F_TEXTREGEXEQ:
		case F_TEXTREGEXNE:
		case F_TEXTICREGEXEQ:
		case F_TEXTICREGEXNE:
		case F_TEXT_LT:
		case F_TEXT_LE:
		case F_TEXT_GT:
		case F_TEXT_GE:
		case F_BPCHARLT:
		case F_BPCHARLE:
		case F_BPCHARGT:
		case F_BPCHARGE:
		case F_BPCHARICLIKE:
		case F_BPCHARICNLIKE:
		case F_BPCHARREGEXEQ:
		case F_BPCHARREGEXNE:
		case F_BPCHARICREGEXEQ:
		case F_BPCHARICREGEXNE:
		case F_SUBSTRING_TEXT_TEXT:
		case F_ARRAY_LT:
		case F_ARRAY_LE:
		case F_ARRAY_GT:
		case F_ARRAY_GE:
		case F_BTTEXTCMP:
		case F_TEXT_LARGER:
		case F_TEXT_SMALLER:
			return true;
		default:
			return strncmp(get_func_name(function), "regexp_", strlen("regexp_")) == 0;
	}
}

static bool node_asks_locale(Node *node)
{
	/* the parser of text search, whatever collation is named */
	if (IsA(node, Const))
		return exprType(node) == REGCONFIGOID;
	if (IsA(node, RowCompareExpr))
		return list_member_oid(((RowCompareExpr *) node)->inputcollids, DEFAULT_COLLATION_OID);
	return exprInputCollation(node) == DEFAULT_COLLATION_OID &&
		   (IsA(node, MinMaxExpr) || check_functions_in_node(node, asks_locale, NULL));
}

static bool walk(Node *node, void *context)
{
	return node != NULL && (node_asks_locale(node) || expression_tree_walker(node, walk, context));
}

bool depends_on_locale(Node *expression)
{
	return walk(expression, NULL);
}

/* ---------------------------------------------------------------- collations */

/* The scanner's numbers for a name, and for one that is written U&"..."; parser/scanner.h promises them. */
#define TOKEN_NAME 258
#define TOKEN_UNICODE_NAME 259

/* Those that PostgreSQL has by itself; a name that this major version lacks is its error. */
static bool is_built_in(const char *collation)
{
	static const char *const names[] = {"default", "C", "POSIX", "ucs_basic", "pg_c_utf8", "pg_unicode_fast"};

	for (int i = 0; i < (int) lengthof(names); i++)
		if (strcmp(collation, names[i]) == 0)
			return true;
	return false;
}

/* By its words: COLLATE can stand in many places of a statement, and not all of them leave a trace in the catalogs. */
const char *find_local_collation(const char *sql)
{
	int collate = ScanKeywordTokens[ScanKeywordLookup("collate", &ScanKeywords)];
	core_yy_extra_type extra;
	core_yyscan_t scanner = scanner_init(sql, &extra, &ScanKeywords, ScanKeywordTokens);
	const char *found = NULL;
	bool expected = false;
	core_YYSTYPE value;
	YYLTYPE at;
	int token;

	while (found == NULL && (token = core_yylex(&value, &at, scanner)) != 0)
	{
		bool is_name = expected && (token == TOKEN_NAME || token == TOKEN_UNICODE_NAME);

		if (is_name && strcmp(value.str, "pg_catalog") == 0)
			continue;
		if (is_name && !is_built_in(value.str))
			found = value.str;
		expected = token == collate || (expected && token == '.');
	}
	scanner_finish(scanner);
	return found;
}
