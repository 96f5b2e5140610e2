/*
 * watermarks.c - F6: stores the peers' watermarks across restarts, in "metadata.peers".
 *
 * Two blocks, written in turn and never synced, for commands must not wait for it: the kernel writes them within about half
 * a minute.  So a crash of the process loses nothing of it.  A crash of the machine may lose that half minute, or tear the
 * block that was under way; then the other one counts, or nothing is remembered.  What is lost is learned anew, and until
 * then an old copy of a peer's disk may pass.
 *
 * Versions that don't know the file leave it alone: every name that begins with "metadata." belongs to a log.
 */
#include "libs/log/internal.h"

#include <string.h>

#include "base/crc32c.h"

#define NAME "metadata.peers"
#define MAGIC "PXKVPEER"
#define VERSION 1
#define HEADER_BYTES 48
#define PEER_BYTES 64

_Static_assert(HEADER_BYTES + PAXOS_MAX_MEMBERS * PEER_BYTES <= PLOG_BLOCK, "all peers fit one block");

static void put_peer(uint8_t *p, const struct paxos_watermark *peer)
{
	put_u32(p, peer->node_id);
	memcpy(p + 8, peer->store_id.bytes, 16);
	put_u64(p + 24, peer->run);
	put_u64(p + 32, peer->epoch);
	put_ballot(p + 40, peer->accepted);
	put_u64(p + 56, peer->end);
}

static struct paxos_watermark get_peer(const uint8_t *p)
{
	struct paxos_watermark peer = {.node_id = get_u32(p),
								   .run = get_u64(p + 24),
								   .epoch = get_u64(p + 32),
								   .accepted = get_ballot(p + 40),
								   .end = get_u64(p + 56)};

	memcpy(peer.store_id.bytes, p + 8, 16);
	return peer;
}

/* Whether it is a block of this store's, newer than what was found before. */
static bool is_newer(const struct plog *log, const uint8_t block[PLOG_BLOCK])
{
	return memcmp(block, MAGIC, 8) == 0 && get_u32(block + 8) == crc32c(0, block + 12, PLOG_BLOCK - 12) &&
		   get_u32(block + 12) == VERSION && memcmp(block + 24, log->metadata.store_id.bytes, 16) == 0 &&
		   get_u32(block + 40) <= PAXOS_MAX_MEMBERS && get_u64(block + 16) > log->watermark_sequence;
}

uint32_t plog_read_watermarks(struct plog *log, struct paxos_watermark vouched[PAXOS_MAX_MEMBERS])
{
	char path[PLOG_PATH_MAX + PLOG_NAME_MAX];
	uint8_t block[PLOG_BLOCK];
	uint32_t n = 0;
	int handle;

	log_path(log, NAME, path);
	handle = log->ops->open(log->ops->context, path, false, true);
	for (uint64_t which = 0; handle >= 0 && which < 2; which++)
	{
		if (log->ops->pread(log->ops->context, handle, block, PLOG_BLOCK, which * PLOG_BLOCK) != PLOG_BLOCK ||
			!is_newer(log, block))
			continue;
		log->watermark_sequence = get_u64(block + 16);
		n = get_u32(block + 40);
		for (uint32_t i = 0; i < n; i++)
			vouched[i] = get_peer(block + HEADER_BYTES + i * PEER_BYTES);
	}
	if (handle >= 0)
		log->ops->close(log->ops->context, handle);
	return n;
}

int plog_write_watermarks(struct plog *log, const struct paxos_watermark *vouched, uint32_t n)
{
	char path[PLOG_PATH_MAX + PLOG_NAME_MAX];
	uint8_t block[PLOG_BLOCK] = {0};
	uint64_t sequence = log->watermark_sequence + 1;
	int64_t result;
	int handle;

	memcpy(block, MAGIC, 8);
	put_u32(block + 12, VERSION);
	put_u64(block + 16, sequence);
	memcpy(block + 24, log->metadata.store_id.bytes, 16);
	put_u32(block + 40, n);
	for (uint32_t i = 0; i < n; i++)
		put_peer(block + HEADER_BYTES + i * PEER_BYTES, &vouched[i]);
	put_u32(block + 8, crc32c(0, block + 12, PLOG_BLOCK - 12));
	log_path(log, NAME, path);
	handle = log->ops->open(log->ops->context, path, true, false);
	if (handle < 0)
		return handle;
	result = log->ops->pwrite(log->ops->context, handle, block, PLOG_BLOCK, sequence % 2 * PLOG_BLOCK);
	log->ops->close(log->ops->context, handle);
	if (result < 0)
		return (int) result;
	log->watermark_sequence = sequence;
	return 0;
}
