/*
 * json.h - rows as JSON Lines: an object a row, each on a line of its own.
 */
#ifndef JSON_H
#define JSON_H

#include <libpq-fe.h>

void json_print_rows(const PGresult *rows);

#endif /* JSON_H */
