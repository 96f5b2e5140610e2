/*
 * memory.h - strings and memory that are there, or the program ends: it is small and short-lived.
 */
#ifndef MEMORY_H
#define MEMORY_H

#include <stddef.h>
#include <stdio.h>

/* Returns the block, or exits if it is NULL. */
void *require_memory(void *block);

/* A block of its own for the caller, who frees it; NULL as old begins a new one. */
void *resize(void *old, size_t bytes);
char *copy_text(const char *text);
char *copy_bytes(const char *bytes, size_t length);
char *format_text(const char *format, ...) __attribute__((format(printf, 1, 2)));
/* Returns a copy with a backslash before each backslash and each such quote. */
char *escape_quotes(const char *text, char quote);
/* Returns the words as the text of an SQL array, which the caller frees. */
char *array_of(char *const *words, int count);
/* Returns the text that the server stores for a bytea, so that every kind of put can take it.  The caller frees it. */
char *bytea_text(const char *bytes, size_t length);

/* Returns the contents of a regular file, or NULL with errno set. */
char *read_whole_file(FILE *file);

/* A growing list of strings that it owns, with a NULL behind the last. */
struct texts
{
	char **item;
	int count;
};

/* Takes the string over. */
void texts_add(struct texts *texts, char *text);
void texts_free(struct texts *texts);

#endif /* MEMORY_H */
