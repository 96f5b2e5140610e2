/*
 * locale.c - finds functions that ask the database's locale what a letter is, or which text comes first.
 */
#include "postgres.h"

#include "access/transam.h"
#include "catalog/pg_collation.h"
#include "nodes/nodeFuncs.h"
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
			return true;
		default:
			/* its body may; the collation that is named for it is that of its parameters */
			return function >= FirstNormalObjectId ||
				   strncmp(get_func_name(function), "regexp_", strlen("regexp_")) == 0;
	}
}

static bool walk(Node *node, void *context)
{
	return node != NULL && ((exprInputCollation(node) == DEFAULT_COLLATION_OID &&
							 (IsA(node, MinMaxExpr) || check_functions_in_node(node, asks_locale, NULL))) ||
							expression_tree_walker(node, walk, context));
}

bool depends_on_locale(Node *expression)
{
	return walk(expression, NULL);
}
