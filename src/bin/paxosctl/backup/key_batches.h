/*
 * key_batches.h - writes any number of keys in batches, for imports and partial restores.
 *
 * The batches are first collected in a temporary file, so that memory stays bounded and an invalid key is found before any is written.
 */
#ifndef KEY_BATCHES_H
#define KEY_BATCHES_H

#include "ask.h"

struct key_write
{
	const char *partition;
	const char *key;
	const char *value;  /* NULL deletes the key */
	double ttl_seconds; /* 0 for none */
};

struct key_batches
{
	struct connection *connection;
	int64_t timeout_ms;
	FILE *file;       /* a line for each batch: the operations for paxos_txn(), followed by their number */
	size_t max_bytes; /* of a batch */
	long long keys;
	int batch_keys; /* in the last batch */
	size_t batch_bytes;
};

/* These report their errors.  The connection must use UTF8, and all texts must be valid in it. */
bool batches_begin(struct key_batches *batches, struct connection *connection, int64_t timeout_ms);
bool batches_add(struct key_batches *batches, const struct key_write *write);
/* Returns EXIT_NOT_DONE only if no key has been written. */
enum exit_status batches_write(struct key_batches *batches);
/* Also accepts a struct that is zero. */
void batches_free(struct key_batches *batches);

/* Reports what is wrong with a key, and returns false. */
bool reject_key(const char *key, const char *problem);

#endif /* KEY_BATCHES_H */
