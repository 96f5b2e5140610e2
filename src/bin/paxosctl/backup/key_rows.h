/*
 * key_rows.h - SQL fragments that read a key's lease and TTL from paxoskv.kv.  They need search_path = pg_catalog.
 *
 * paxoskv.lease_of() and paxos_ttl() would look up each key again, and outside the query's snapshot.
 */
#ifndef KEY_ROWS_H
#define KEY_ROWS_H

/* True if row l attaches key k to a lease (command/leases.h).  Such a key belongs to a running client, and is never copied. */
#define ATTACHES_KEY                                                                                         \
	"l.partition = 'paxoskv:leases' AND starts_with(l.key, 'key/') AND l.revision = k.revision "             \
	"AND l.value = octet_length(k.partition) || ':' || k.partition || k.key"

/* If key k has a TTL, a struct key_expiry follows the 16 bytes of its hash (catalog/kv_scan.h).  Otherwise its fields are NULL here. */
#define HAS_TTL "octet_length(k.hash) > 16"
#define EXPIRY_FIELD(offset)                                                                                 \
	"CASE WHEN " HAS_TTL " THEN (SELECT sum(get_byte(k.hash, " #offset                                       \
	" + i)::bigint << 8 * i) FROM generate_series(0, 7) AS i) END"
#define TTL_SECONDS EXPIRY_FIELD(16) " / 1e3"
#define EXPIRY_EPOCH EXPIRY_FIELD(32) " / 1e6"

#endif /* KEY_ROWS_H */
