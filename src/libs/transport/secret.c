/*
 * secret.c - reading the secrets that the nodes share.
 */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif
#include "libs/transport/secret.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

const char *secret_file_trouble(const struct stat *st)
{
	mode_t forbidden = S_IRWXG | S_IRWXO;

	if (S_ISDIR(st->st_mode))
		return "it is a directory";
	if (!S_ISREG(st->st_mode))
		return "it is not a regular file";
	if (st->st_uid == 0)
		forbidden = S_IWGRP | S_IXGRP | S_IRWXO;
	return (st->st_mode & forbidden) != 0 ? "it has group or world access" : NULL;
}

/* The same in every locale. */
static bool is_blank(uint8_t c)
{
	return c == ' ' || (c >= '\t' && c <= '\r');
}

/* Without the blanks around it. */
static struct secret trim(const uint8_t *text, uint32_t length)
{
	while (length > 0 && is_blank(text[0]))
	{
		text++;
		length--;
	}
	while (length > 0 && is_blank(text[length - 1]))
		length--;
	return (struct secret){text, length};
}

static bool begins_with(const uint8_t *text, uint32_t length, const char *words)
{
	return length >= strlen(words) && memcmp(text, words, strlen(words)) == 0;
}

static bool has_blank(struct secret line)
{
	for (uint32_t i = 0; i < line.length; i++)
		if (is_blank(line.bytes[i]))
			return true;
	return false;
}

static bool has_letter_or_digit(struct secret line)
{
	for (uint32_t i = 0; i < line.length; i++)
	{
		uint8_t lower = line.bytes[i] | 0x20;

		if ((lower >= 'a' && lower <= 'z') || (line.bytes[i] >= '0' && line.bytes[i] <= '9'))
			return true;
	}
	return false;
}

/*
 * Anybody can guess a comment, such as the header that a configuration tool writes.  But a generated secret may begin with a
 * comment marker, too, so a single word after the marker is a secret.  The exception is '#' in a file with other lines: that is
 * how an old secret is commented out.
 */
static bool is_comment(struct secret line, bool is_only_line)
{
	static const char *const markers[] = {"#", ";", "//", "--", "/*", "*", "<!--"};

	if (line.bytes[0] == '#' && !is_only_line)
		return true;
	for (size_t i = 0; i < sizeof(markers) / sizeof(markers[0]); i++)
		if (begins_with(line.bytes, line.length, markers[i]))
			return has_blank(line) || !has_letter_or_digit(line);
	return false;
}

uint32_t secret_list(const uint8_t *text, uint32_t length, struct secret list[SECRETS_MAX])
{
	const uint8_t *end = text + length;
	uint32_t all_length;
	uint32_t n = 0;

	if (begins_with(text, length, "\xEF\xBB\xBF"))
		text += 3;
	all_length = trim(text, (uint32_t) (end - text)).length;
	while (text < end && n < SECRETS_MAX)
	{
		const uint8_t *line_end = memchr(text, '\n', (size_t) (end - text));
		struct secret line;

		if (line_end == NULL)
			line_end = end;
		line = trim(text, (uint32_t) (line_end - text));
		if (begins_with(line.bytes, line.length, "-----BEGIN "))
		{
			list[n] = trim(text, (uint32_t) (end - text));
			return n + 1;
		}
		if (line.length > 0 && !is_comment(line, line.length == all_length))
			list[n++] = line;
		text = line_end + 1;
	}
	return n;
}

static const char *read_all(int fd, uint8_t secret[TRANSPORT_SECRET_MAX + 1], uint32_t *length)
{
	*length = 0;
	while (*length <= TRANSPORT_SECRET_MAX)
	{
		ssize_t got = read(fd, secret + *length, TRANSPORT_SECRET_MAX + 1 - *length);

		if (got < 0 && errno == EINTR)
			continue;
		if (got < 0)
			return strerror(errno);
		if (got == 0)
			break;
		*length += (uint32_t) got;
	}
	return NULL;
}

const char *secret_read(const char *path, uint8_t secret[TRANSPORT_SECRET_MAX + 1], uint32_t *length)
{
	/* Without O_NONBLOCK a named pipe would be waited for. */
	int fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
	const char *trouble;
	struct stat st;
	struct secret list[SECRETS_MAX];

	if (fd < 0)
		return strerror(errno);
	trouble = fstat(fd, &st) != 0 ? strerror(errno) : secret_file_trouble(&st);
	if (trouble == NULL)
		trouble = read_all(fd, secret, length);
	close(fd);
	if (trouble != NULL)
		return trouble;
	while (*length > 0 && (secret[*length - 1] == '\n' || secret[*length - 1] == '\r'))
		(*length)--;
	if (*length > TRANSPORT_SECRET_MAX)
		return "it is longer than 4,096 bytes";
	return secret_list(secret, *length, list) == 0 ? "it is empty or contains only comments" : NULL;
}
