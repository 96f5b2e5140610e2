/*
 * wal_transfer.h - carries a part of a WAL file from a donor to this node's WAL receiver (U50).
 */
#ifndef PAXOSKV_PHYSICAL_WAL_TRANSFER_H
#define PAXOSKV_PHYSICAL_WAL_TRANSFER_H

#include "postgres.h"

#include "libs/transport/transport.h"
#include "physical/board.h"

/* ---- For the WAL receiver */

/* Replaces any earlier request.  The donor can be this node, or 0 to cancel. */
extern void wal_transfer_request(uint32 donor_id, const FilePart *part);
/* Takes the bytes that have arrived, at most TRANSFER_BYTES.  Returns JOB_PENDING if more may follow. */
extern enum job_state wal_transfer_read(char *bytes, uint32 *length);

/* ---- For the consensus worker */

/* Returns whether it has to be called again soon, even if nothing happens. */
extern bool wal_transfer_step(struct transport *transport, uint64 now_ms);
/* These are the callbacks of the transport.  They return false if the stream has another purpose. */
extern bool wal_transfer_on_open(struct transport *transport, enum transport_stream which);
extern bool wal_transfer_on_bytes(struct transport *transport, enum transport_stream which,
								  const uint8 *bytes, uint32 length, bool *is_taken);
extern void wal_transfer_on_end(enum transport_stream which);

#endif /* PAXOSKV_PHYSICAL_WAL_TRANSFER_H */
