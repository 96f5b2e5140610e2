/*
 * json_file.h - reads the JSON values of a file or a pipe, one after another.  Each failure is reported on standard error.
 */
#ifndef JSON_FILE_H
#define JSON_FILE_H

#include <iconv.h>
#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

#define FORMATS_HINT                                                                                         \
	"\nHINT:  The file must be the output of \"paxosctl export\", \"etcdctl get -w json\" or \"consul kv "   \
	"export\"."

struct json_file
{
	const char *name;
	FILE *stream;
	iconv_t to_utf8;
	uint64_t position, size; /* the size is 0 for a pipe */
	long long newlines;      /* before the last byte that was read */
	char last;
	bool has_failed;
	char raw[BUFSIZ], text[BUFSIZ]; /* before and after the conversion */
	size_t raw_length;
	char *next, *end; /* within text */
};

/* "-" is standard input.  The file is in UTF-8, or in UTF-16 with a byte order mark. */
bool json_file_open(struct json_file *file, const char *path);
/* Returns NULL at the end, or with has_failed set.  All numbers are read as doubles, because those of etcd and Consul can be unsigned. */
json_t *json_file_next(struct json_file *file);
/* Reports a problem at the current line, unless another one has been reported, and returns false. */
bool json_file_reject(struct json_file *file, const char *problem);
void json_file_close(struct json_file *file);

#endif /* JSON_FILE_H */
