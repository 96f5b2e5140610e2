/*
 * secret.h - the secrets that the nodes share: from their file, and without what editors put around them.
 *
 * A file has one secret a line.  The first is this node's own, all are accepted, so that a secret can be changed node by
 * node.
 */
#ifndef PAXOSKV_TRANSPORT_SECRET_H
#define PAXOSKV_TRANSPORT_SECRET_H

#include <stdint.h>
#include <sys/stat.h>

#include "libs/transport/transport.h"

/*
 * Reads a file's text, but for the line ends behind it.  NULL: *length
 * bytes of it, at least one; else why the file can't be used.  Never waits.
 */
const char *secret_read(const char *path, uint8_t secret[TRANSPORT_SECRET_MAX + 1], uint32_t *length);

/*
 * NULL: a file of that kind, owner and mode may hold a secret.  As PostgreSQL has it for the key of its certificate:
 * its group may read what belongs to root, nobody else may do anything.
 */
const char *secret_file_trouble(const struct stat *st);

/* One of them, in the file's text. */
struct secret
{
	const uint8_t *bytes;
	uint32_t length;
};

/* Secrets of a file that count, the first ones. */
#define SECRETS_MAX 15

/*
 * The secrets in a file's text: its lines except empty ones and comments, without a byte-order mark and surrounding blanks.
 * Returns their number.  Everything from the first line of a PEM key on is one secret.
 */
uint32_t secret_list(const uint8_t *text, uint32_t length, struct secret list[SECRETS_MAX]);

#endif /* PAXOSKV_TRANSPORT_SECRET_H */
