/*
 * memory.c - see memory.h.
 */
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "exit_status.h"
#include "memory.h"

/* A write may be under way, so nobody can tell that nothing was done. */
void *require_memory(void *block)
{
	if (block == NULL)
	{
		fputs("paxosctl: out of memory\n", stderr); /* complain() would need some */
		exit(EXIT_UNKNOWN);
	}
	return block;
}

void *resize(void *old, size_t bytes)
{
	return require_memory(realloc(old, bytes > 0 ? bytes : 1));
}

char *copy_text(const char *text)
{
	return require_memory(strdup(text));
}

char *copy_bytes(const char *bytes, size_t length)
{
	char *copy = resize(NULL, length + 1);

	if (length > 0)
		memcpy(copy, bytes, length);
	copy[length] = '\0';
	return copy;
}

char *format_text(const char *format, ...)
{
	char *text = NULL;
	va_list arguments;

	va_start(arguments, format);
	if (vasprintf(&text, format, arguments) < 0)
		text = NULL;
	va_end(arguments);
	return require_memory(text);
}

char *escape_quotes(const char *text, char quote)
{
	char *escaped = resize(NULL, 2 * strlen(text) + 1);
	char *end = escaped;

	for (; *text != '\0'; text++)
	{
		if (*text == '\\' || *text == quote)
			*end++ = '\\';
		*end++ = *text;
	}
	*end = '\0';
	return escaped;
}

char *array_of(char *const *words, int count)
{
	char *array = copy_text("{");

	for (int i = 0; i < count; i++)
	{
		char *shorter = array;
		char *element = escape_quotes(words[i], '"');

		array = format_text("%s\"%s\"%c", shorter, element, i + 1 < count ? ',' : '}');
		free(element);
		free(shorter);
	}
	return array;
}

char *bytea_text(const char *bytes, size_t length)
{
	static const char digits[] = "0123456789abcdef";
	char *text = resize(NULL, 2 * length + sizeof "\\x");
	char *at = stpcpy(text, "\\x");

	for (size_t i = 0; i < length; i++)
	{
		*at++ = digits[(unsigned char) bytes[i] >> 4];
		*at++ = digits[bytes[i] & 0x0F];
	}
	*at = '\0';
	return text;
}

void texts_add(struct texts *texts, char *text)
{
	texts->item = resize(texts->item, (size_t) (texts->count + 2) * sizeof *texts->item);
	texts->item[texts->count++] = text;
	texts->item[texts->count] = NULL;
}

void texts_free(struct texts *texts)
{
	for (int i = 0; i < texts->count; i++)
		free(texts->item[i]);
	free(texts->item);
	*texts = (struct texts){NULL, 0};
}

char *read_whole_file(FILE *file)
{
	struct stat about;
	char *text;

	rewind(file);
	if (fstat(fileno(file), &about) != 0)
		return NULL;
	text = resize(NULL, (size_t) about.st_size + 1);
	text[about.st_size] = '\0';
	if (fread(text, 1, (size_t) about.st_size, file) == (size_t) about.st_size)
		return text;
	free(text);
	return NULL;
}
