/*
 * json_file.c - feeds a file to Jansson in UTF-8, and keeps track of the line.
 */
#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include "json_file.h"
#include "memory.h"
#include "progress.h"
#include "say.h"
#include "terminal.h"
#include "wait.h"

#define BYTE_ORDER_MARK "\xEF\xBB\xBF"

bool json_file_open(struct json_file *file, const char *path)
{
	bool is_stdin = strcmp(path, "-") == 0;
	struct stat status;
	int first;

	*file = (struct json_file){.name = is_stdin ? "standard input" : path,
							   .stream = is_stdin ? stdin : fopen(path, "re")};
	if (file->stream == NULL || fstat(fileno(file->stream), &status) != 0 ||
		((first = getc(file->stream)) == EOF && ferror(file->stream)) ||
		(file->to_utf8 = iconv_open("UTF-8", first >= 0xFE ? "UTF-16" : "UTF-8")) == (iconv_t) -1)
	{
		complain("could not read file \"%s\": %s", path, interrupt_came() ? "canceled" : strerror(errno));
		if (file->stream != NULL && !is_stdin)
			fclose(file->stream);
		return false;
	}
	(void) ungetc(first, file->stream);
	file->size = S_ISREG(status.st_mode) ? (uint64_t) status.st_size : 0;
	return true;
}

bool json_file_reject(struct json_file *file, const char *problem)
{
	progress_end();
	if (!file->has_failed)
		complain("%s, line %lld: %s", file->name, file->newlines + 1, problem);
	file->has_failed = true;
	return false;
}

/* Returns whether a byte is available at file->next. */
static bool has_text(struct json_file *file)
{
	size_t got, room = sizeof file->text;
	char *rest = file->raw;

	if (file->next < file->end)
		return true;
	got = fread(file->raw + file->raw_length, 1, sizeof file->raw - file->raw_length, file->stream);
	if (interrupt_came() || ferror(file->stream))
		return json_file_reject(file, interrupt_came() ? "canceled" : strerror(errno));
	file->raw_length += got;
	progress_show("checking", file->position += got, file->size);
	file->next = file->end = file->text;
	/* This stops before an incomplete or invalid character, which is an error only if it comes first. */
	(void) iconv(file->to_utf8, &rest, &file->raw_length, &file->end, &room);
	memmove(file->raw, rest, file->raw_length);
	if (file->next == file->end && file->raw_length > 0)
		return json_file_reject(file, "the text is not valid UTF-8 or UTF-16" FORMATS_HINT);
	return file->next < file->end;
}

/* Jansson discards what it has read beyond a value, so it gets one byte at a time. */
static size_t read_byte(void *byte, size_t room, void *context)
{
	struct json_file *file = context;

	if (!has_text(file))
		return 0;
	file->newlines += file->last == '\n';
	*(char *) byte = file->last = *file->next++;
	return 1;
}

json_t *json_file_next(struct json_file *file)
{
	json_error_t error;
	json_t *value;
	char *cause, *problem;

	while (has_text(file) && *file->next != '\0' && strchr(" \t\r\n" BYTE_ORDER_MARK, *file->next) != NULL)
		(void) read_byte(&(char){0}, 1, file);
	if (file->has_failed || file->next == file->end)
		return NULL;
	value = json_load_callback(
		read_byte, file,
		JSON_DISABLE_EOF_CHECK | JSON_DECODE_INT_AS_REAL | JSON_ALLOW_NUL | JSON_REJECT_DUPLICATES, &error);
	if (value != NULL)
		return value;
	cause = escape_controls(error.text, "");
	problem = format_text("%s: %s" FORMATS_HINT,
						  file->end == file->text ? "the file is truncated" : "invalid JSON", cause);
	json_file_reject(file, problem);
	free(problem);
	free(cause);
	return NULL;
}

void json_file_close(struct json_file *file)
{
	progress_end();
	iconv_close(file->to_utf8);
	if (file->stream != stdin)
		fclose(file->stream);
}
