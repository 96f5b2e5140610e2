/*
 * test_wire.c - messages as bytes and back: every field, every limit, what later versions may send.
 */
#include "libs/transport/wire.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "paxos/message_fields.h"
#include "libs/transport/paxoskv.pb-c.h"
#include "unit.h"

static struct wire_encoded encoded;
static struct wire_decoded decoded;

/* The whole message: head and entries. */
static uint8_t *flatten(const struct paxos_entry *entries, uint32_t n_entries)
{
	uint8_t *bytes = malloc(encoded.length + 1);
	uint64_t at = encoded.head_length;

	memcpy(bytes, encoded.head, at);
	for (uint32_t i = 0; i < n_entries; i++)
	{
		memcpy(bytes + at, entries[i].bytes, entries[i].length);
		at += entries[i].length;
	}
	return bytes;
}

/* A message with something of its own in each field that its type carries; those with entries have one. */
static struct paxos_message full_message(enum paxos_message_type type)
{
	static const struct paxos_entry entry = {(const uint8_t *) "x", 1};
	static const struct paxos_damage all_damaged = {true, true, {22, 23, 24}, 25, 26, true, 27, 0};
	struct paxos_message m;
	struct paxos_damage *damage;

	memset(&m, 0, sizeof(m));
	m.type = type;
	m.from = 1, m.to = 2, m.epoch = 3, m.run = 4;
	m.ballot = (struct paxos_ballot){5, 6, 7};
	for (int field = FIELD_SEQUENCE; field <= FIELD_NAMED_RUN; field++)
		message_set_number(&m, (enum message_field) field, 8 + (uint64_t) field);
	for (int field = FIELD_CONTENT; field <= FIELD_ALL_VOTERS; field++)
		message_set_flag(&m, (enum message_field) field, true);
	message_set_ballot(&m, FIELD_FOLLOWED, (struct paxos_ballot){17, 18, 19});
	message_set_ballot(&m, FIELD_ACCEPTED, (struct paxos_ballot){UINT64_MAX, 20, 21});
	damage = message_field(&m, FIELD_DAMAGE);
	if (damage != NULL)
		*damage = all_damaged;
	if (type == PAXOS_ACCEPT || type == PAXOS_SYNC || type == PAXOS_CHUNK || type == PAXOS_FORWARD ||
		type == PAXOS_REPAIR || type == PAXOS_HISTORY)
	{
		m.entries = &entry;
		m.n_entries = 1;
	}
	return m;
}

/* Those messages up to their entry's bytes, as all versions write them: nodes of different ones speak with each other. */
static const char *const written[PAXOS_MESSAGE_TYPES] = {
	[PAXOS_HEARTBEAT] =
		"0100000066000000080110011802221001020300000000000000000000000000280330043a0608051006180742060811"
		"101218134a0f08ffffffffffffffffff01101418155008680b780d80010e980101a00101a80101c20114080110011a06"
		"0816101718182019281a3001381b",
	[PAXOS_HEARTBEAT_REPLY] =
		"0100000066000000080210011802221001020300000000000000000000000000280330043a0608051006180742060811"
		"101218134a0f08ffffffffffffffffff01101418155008680b780d80010e980101a00101a80101c20114080110011a06"
		"0816101718182019281a3001381b",
	[PAXOS_PREPARE] =
		"0100000024000000080310011802221001020300000000000000000000000000280330043a06080510061807",
	[PAXOS_PROMISE] =
		"0100000055000000080410011802221001020300000000000000000000000000280330043a060805100618074a0f08ff"
		"ffffffffffffffff0110141815680b700c780d900110c20114080110011a060816101718182019281a3001381b",
	[PAXOS_PULL] =
		"010000003a000000080510011802221001020300000000000000000000000000280330043a060805100618074a0f08ff"
		"ffffffffffffffff01101418155809b80101",
	[PAXOS_CHUNK] =
		"0100010039000000080610011802221001020300000000000000000000000000280330043a060805100618074a0f08ff"
		"ffffffffffffffff01101418155809680b01000000",
	[PAXOS_SYNC] =
		"010001002f000000080710011802221001020300000000000000000000000000280330043a060805100618075809600a"
		"680b780d90011001000000",
	[PAXOS_SYNC_PROGRESS] =
		"010000002d000000080810011802221001020300000000000000000000000000280330043a060805100618075809600a"
		"680ba80101",
	[PAXOS_ACCEPT] =
		"0100010028000000080910011802221001020300000000000000000000000000280330043a060805100618075809780d"
		"01000000",
	[PAXOS_ACCEPTED] =
		"0100000026000000080a10011802221001020300000000000000000000000000280330043a060805100618075809",
	[PAXOS_GAP] =
		"0100000026000000080b10011802221001020300000000000000000000000000280330043a060805100618075809",
	[PAXOS_CHOSEN] =
		"0100000028000000080c10011802221001020300000000000000000000000000280330043a060805100618075809780d",
	[PAXOS_REFUSE] =
		"010000002c000000080d10011802221001020300000000000000000000000000280330043a0608051006180742060811"
		"10121813",
	[PAXOS_FORWARD] =
		"0100010029000000080e10011802221001020300000000000000000000000000280330043a0608051006180750088801"
		"0f01000000",
	[PAXOS_FORWARD_REPLY] =
		"010000002e000000080f10011802221001020300000000000000000000000000280330043a060805100618075008680b"
		"88010fa80101",
	[PAXOS_READ_REQUEST] =
		"0100000029000000081010011802221001020300000000000000000000000000280330043a060805100618075008b001"
		"01",
	[PAXOS_READ_REPLY] =
		"010000002e000000081110011802221001020300000000000000000000000000280330043a0608051006180750085809"
		"900110a80101",
	[PAXOS_READ_ROUND] =
		"0100000026000000081210011802221001020300000000000000000000000000280330043a060805100618075008",
	[PAXOS_READ_ROUND_REPLY] =
		"010000002e000000081310011802221001020300000000000000000000000000280330043a0608051006180742060811"
		"101218135008",
	[PAXOS_TWO_RUNS] =
		"010000003d000000081410011802221001020300000000000000000000000000280330043a060805100618074a0f08ff"
		"ffffffffffffffff0110141815680b900110a80101",
	[PAXOS_TRIMMED] =
		"0100000028000000081510011802221001020300000000000000000000000000280330043a06080510061807700c780d",
	[PAXOS_REPAIR_ASK] =
		"010000003d000000081610011802221001020300000000000000000000000000280330043a060805100618074a0f08ff"
		"ffffffffffffffff011014181550085809680b780d",
	[PAXOS_REPAIR] =
		"010001003b000000081710011802221001020300000000000000000000000000280330043a060805100618074a0f08ff"
		"ffffffffffffffff011014181550085809680b01000000",
	[PAXOS_HISTORY_ASK] =
		"0100000028000000081810011802221001020300000000000000000000000000280330043a0608051006180750085809",
	[PAXOS_HISTORY] =
		"010001002a000000081910011802221001020300000000000000000000000000280330043a0608051006180750085809"
		"700c01000000",
	[PAXOS_LEASE_ASK] =
		"010000003c000000081a10011802221001020300000000000000000000000000280330043a060805100618074a0f08ff"
		"ffffffffffffffff01101418155008680b88010f",
	[PAXOS_LEASE_GRANT] =
		"010000003f000000081b10011802221001020300000000000000000000000000280330043a060805100618074a0f08ff"
		"ffffffffffffffff01101418155008680b88010f900110",
	[PAXOS_NOTICE] =
		"0100000029000000081c10011802221001020300000000000000000000000000280330043a06080510061807680ba801"
		"01",
	[PAXOS_HEARD] =
		"0100000026000000081d10011802221001020300000000000000000000000000280330043a060805100618075809",
};

static bool is_written(const char *hex)
{
	if (encoded.head_length != strlen(hex) / 2)
		return false;
	for (uint32_t i = 0; i < encoded.head_length; i++)
	{
		char byte[3];

		snprintf(byte, sizeof(byte), "%02x", encoded.head[i]);
		if (memcmp(byte, hex + 2 * (size_t) i, 2) != 0)
			return false;
	}
	return true;
}

/* All fields of all types: both were made over zeroes. */
static bool same(const struct paxos_message *a, struct paxos_message b)
{
	b.entries = a->entries;
	return memcmp(a, &b, sizeof(b)) == 0;
}

static void every_type(void)
{
	struct paxos_id cluster = {{1, 2, 3}};

	for (int type = PAXOS_HEARTBEAT; type < PAXOS_MESSAGE_TYPES; type++)
	{
		struct paxos_message m = full_message((enum paxos_message_type) type);
		struct paxos_message empty;
		uint8_t *bytes;

		wire_encode_message(&m, &cluster, &encoded);
		ok(is_written(written[type]), "type %d, all fields: the bytes are those of every version", type);
		bytes = flatten(m.entries, m.n_entries);
		ok(wire_decode(bytes, encoded.length, &decoded) == WIRE_OK && same(&m, decoded.message) &&
			   paxos_id_equal(&cluster, &decoded.cluster_id),
		   "type %d: and read again they are the message", type);
		free(bytes);
		memset(&empty, 0, sizeof(empty));
		empty.type = (enum paxos_message_type) type;
		wire_encode_message(&empty, &(struct paxos_id){{0}}, &encoded);
		bytes = flatten(NULL, 0);
		ok(wire_decode(bytes, encoded.length, &decoded) == WIRE_OK && same(&empty, decoded.message) &&
			   paxos_id_is_none(&decoded.cluster_id),
		   "type %d, no field", type);
		free(bytes);
	}
}

static enum wire_result round_trip(const struct paxos_message *m)
{
	uint8_t *bytes;
	enum wire_result result;

	wire_encode_message(m, &(struct paxos_id){{0}}, &encoded);
	bytes = flatten(NULL, 0);
	result = wire_decode(bytes, encoded.length, &decoded);
	free(bytes);
	return result;
}

/* Version 0.3.0 does not know these fields, so they are not in full_message(). */
static void read_lease_fields(void)
{
	struct paxos_message m = full_message(PAXOS_HEARTBEAT);

	m.heartbeat.knows_read_leases = true;
	ok(round_trip(&m) == WIRE_OK && same(&m, decoded.message), "a heartbeat announces read leases");
	m = full_message(PAXOS_ACCEPTED);
	m.accepted.holders =
		(struct paxos_holders){PAXOS_MAX_MEMBERS, {0, 7, [PAXOS_MAX_MEMBERS - 1] = UINT32_MAX}};
	ok(round_trip(&m) == WIRE_OK && same(&m, decoded.message), "an Accepted names lease holders");
	m.accepted.holders.n++; /* the encoder then reads the zeros that follow in the union */
	ok(round_trip(&m) == WIRE_MALFORMED, "more holders than there can be members are malformed");
}

static void entries(void)
{
	static uint8_t contents[PAXOS_MAX_BATCH][300];
	struct paxos_entry list[PAXOS_MAX_BATCH];
	struct paxos_message m = full_message(PAXOS_ACCEPT);
	uint8_t *bytes;
	unsigned wrong = 0;
	unsigned taken = 0;

	for (uint32_t i = 0; i < PAXOS_MAX_BATCH; i++)
	{
		memset(contents[i], (int) i, sizeof(contents[i]));
		list[i] = (struct paxos_entry){contents[i], i};
	}
	m.n_entries = PAXOS_MAX_BATCH;
	m.entries = list;
	ok(wire_encode_message(&m, &(struct paxos_id){{9}}, &encoded), "a full batch is encoded");
	bytes = flatten(list, m.n_entries);
	ok(wire_decode(bytes, encoded.length, &decoded) == WIRE_OK && same(&m, decoded.message), "and decoded");
	for (uint32_t i = 0; i < PAXOS_MAX_BATCH; i++)
		wrong += decoded.entries[i].length != i || memcmp(decoded.entries[i].bytes, contents[i], i) != 0;
	is_u64(wrong, 0, "every entry is as it was");
	ok(decoded.message.entries[1].bytes > bytes && decoded.message.entries[1].bytes < bytes + encoded.length,
	   "and lies in the message itself");
	for (uint64_t length = 0; length < encoded.length; length++)
		taken += wire_decode(bytes, length, &decoded) == WIRE_OK;
	is_u64(taken, 0, "cut off anywhere it is refused");
	ok(wire_decode(bytes, encoded.length + 1, &decoded) == WIRE_MALFORMED, "with a byte too many, too");
	put_u16(bytes + 2, PAXOS_MAX_BATCH + 1);
	ok(wire_decode(bytes, encoded.length, &decoded) == WIRE_MALFORMED, "with an entry too many, too");
	free(bytes);
	m.n_entries = PAXOS_MAX_BATCH + 1;
	ok(!wire_encode_message(&m, &(struct paxos_id){{9}}, &encoded), "which isn't encoded either");
	list[0].length = PAXOS_MAX_ENTRY_BYTES + 1;
	m.n_entries = 1;
	ok(!wire_encode_message(&m, &(struct paxos_id){{9}}, &encoded), "nor is an entry above the limit");
	list[0].length = 4;
	m.type = PAXOS_HEARTBEAT;
	wire_encode_message(&m, &(struct paxos_id){{9}}, &encoded);
	bytes = flatten(list, 1);
	ok(wire_decode(bytes, encoded.length, &decoded) == WIRE_MALFORMED, "a heartbeat carries no entries");
	free(bytes);
}

/* An entry's length that would overflow sums, or lies about what follows. */
static void lengths(void)
{
	static const uint32_t lies[] = {5,         3,         PAXOS_MAX_ENTRY_BYTES, PAXOS_MAX_ENTRY_BYTES + 1,
									INT32_MAX, UINT32_MAX};
	uint8_t content[4] = {1, 2, 3, 4};
	struct paxos_entry entry = {content, 4};
	struct paxos_message m = full_message(PAXOS_ACCEPT);

	m.n_entries = 1;
	m.entries = &entry;
	for (size_t i = 0; i < sizeof(lies) / sizeof(lies[0]); i++)
	{
		uint8_t *bytes;

		wire_encode_message(&m, &(struct paxos_id){{9}}, &encoded);
		bytes = flatten(&entry, 1);
		put_u32(bytes + encoded.head_length - 4, lies[i]);
		ok(wire_decode(bytes, encoded.length, &decoded) == WIRE_MALFORMED, "an entry of 4 bytes that says %u",
		   lies[i]);
		put_u32(bytes + encoded.head_length - 4, 4);
		put_u32(bytes + 4, lies[i] + 2000);
		ok(wire_decode(bytes, encoded.length, &decoded) == WIRE_MALFORMED, "a protobuf part that says %u",
		   lies[i] + 2000);
		free(bytes);
	}
}

/* What a later version may send. */
static void later_versions(void)
{
	Paxoskv__Head head = PAXOSKV__HEAD__INIT;
	uint8_t bytes[256] = {WIRE_MESSAGE};
	uint8_t *many = calloc(1, WIRE_FIXED_BYTES + WIRE_PROTOBUF_MAX);
	size_t packed;

	head.type = PAXOS_CHOSEN;
	head.from = 3;
	packed = paxoskv__head__pack(&head, bytes + WIRE_FIXED_BYTES);
	/* Field 1000, a varint. */
	memcpy(bytes + WIRE_FIXED_BYTES + packed, "\xC0\x3E\x05", 3);
	put_u32(bytes + 4, (uint32_t) packed + 3);
	ok(wire_decode(bytes, WIRE_FIXED_BYTES + packed + 3, &decoded) == WIRE_OK && decoded.message.from == 3,
	   "an unknown field is harmless");
	head.type = PAXOS_MESSAGE_TYPES;
	packed = paxoskv__head__pack(&head, bytes + WIRE_FIXED_BYTES);
	put_u32(bytes + 4, (uint32_t) packed);
	ok(wire_decode(bytes, WIRE_FIXED_BYTES + packed, &decoded) == WIRE_UNKNOWN,
	   "an unknown type is told from a mistake");
	bytes[0] = 77;
	ok(wire_decode(bytes, WIRE_FIXED_BYTES + packed, &decoded) == WIRE_UNKNOWN, "an unknown kind too");
	many[0] = WIRE_MESSAGE;
	put_u32(many + 4, WIRE_PROTOBUF_MAX);
	for (uint32_t i = 0; i < WIRE_PROTOBUF_MAX; i += 2)
		memcpy(many + WIRE_FIXED_BYTES + i, "\x78\x01", 2); /* field 15, again and again */
	many[WIRE_FIXED_BYTES] = 0x08;                          /* and a type */
	ok(wire_decode(many, WIRE_FIXED_BYTES + WIRE_PROTOBUF_MAX, &decoded) != WIRE_OK,
	   "more fields than memory is set aside for are refused");
	free(many);
}

static struct formation_message full_formation(void)
{
	struct formation_message m;

	memset(&m, 0, sizeof(m));
	m.type = FORMATION_ACTIVE;
	m.from = 1, m.to = 2, m.activated = true, m.features = 99;
	m.not_ready = true;
	m.base.slot = m.proposal.base.slot = UINT64_MAX;
	memset(&m.base.hash, 0x33, sizeof(m.base.hash));
	memset(&m.proposal.base.hash, 0x44, sizeof(m.proposal.base.hash));
	memset(&m.store_id, 0x11, sizeof(m.store_id));
	m.n_peers = m.n_acks = m.proposal.n_members = PAXOS_MAX_MEMBERS;
	m.proposal.epoch = 1;
	m.proposal.request_ids_kept = 100000;
	memset(&m.proposal.cluster_id, 0x22, sizeof(m.proposal.cluster_id));
	for (uint32_t i = 0; i < PAXOS_MAX_MEMBERS; i++)
	{
		m.peers[i].node_id = m.acks[i].node_id = m.proposal.members[i].node_id = i + 1;
		memset(m.peers[i].address, 'a' + (int) i, PAXOS_ADDRESS_MAX);
		memset(m.proposal.members[i].address, 'A' + (int) i, PAXOS_ADDRESS_MAX);
		m.proposal.members[i].learner = i % 2 == 1;
		m.proposal.members[i].features = UINT64_MAX - i;
		memset(&m.proposal.members[i].store_id, (int) i, 16);
		memset(&m.acks[i].store_id, (int) i + 1, 16);
		memset(&m.acks[i].proposal_hash, (int) i + 2, 16);
	}
	return m;
}

static void formation(void)
{
	static struct formation_message m;
	uint8_t *bytes;
	unsigned taken = 0;

	m = full_formation();
	ok(wire_encode_formation(&m, &encoded), "the largest formation message is encoded");
	bytes = flatten(NULL, 0);
	ok(wire_decode(bytes, encoded.length, &decoded) == WIRE_OK && decoded.kind == WIRE_FORMATION,
	   "and decoded");
	ok(memcmp(&m, &decoded.formation, sizeof(m)) == 0, "as it was");
	for (uint64_t length = 0; length < encoded.length; length++)
		taken += wire_decode(bytes, length, &decoded) == WIRE_OK;
	is_u64(taken, 0, "cut off anywhere it is refused");
	free(bytes);
	m.n_peers = PAXOS_MAX_MEMBERS + 1;
	ok(!wire_encode_formation(&m, &encoded), "one peer too many is not encoded");
}

/* A formation message that says what no one may say. */
static void bad_formation(void)
{
	Paxoskv__Formation message = PAXOSKV__FORMATION__INIT;
	Paxoskv__Peer peer = PAXOSKV__PEER__INIT;
	Paxoskv__Peer *peers[PAXOS_MAX_MEMBERS + 1];
	uint8_t bytes[4096] = {WIRE_FORMATION};
	char address[PAXOS_ADDRESS_MAX + 2];
	size_t packed;

	message.type = FORMATION_HELLO;
	for (uint32_t i = 0; i <= PAXOS_MAX_MEMBERS; i++)
		peers[i] = &peer;
	message.peers = peers;
	message.n_peers = PAXOS_MAX_MEMBERS + 1;
	packed = paxoskv__formation__pack(&message, bytes + WIRE_FIXED_BYTES);
	put_u32(bytes + 4, (uint32_t) packed);
	ok(wire_decode(bytes, WIRE_FIXED_BYTES + packed, &decoded) == WIRE_MALFORMED, "one peer too many");
	message.n_peers = 1;
	memset(address, 'x', sizeof(address));
	address[PAXOS_ADDRESS_MAX + 1] = '\0';
	peer.address = address;
	packed = paxoskv__formation__pack(&message, bytes + WIRE_FIXED_BYTES);
	put_u32(bytes + 4, (uint32_t) packed);
	ok(wire_decode(bytes, WIRE_FIXED_BYTES + packed, &decoded) == WIRE_MALFORMED, "an address too long");
	message.n_peers = 0;
	message.store_id.data = (uint8_t *) address;
	message.store_id.len = 15;
	packed = paxoskv__formation__pack(&message, bytes + WIRE_FIXED_BYTES);
	put_u32(bytes + 4, (uint32_t) packed);
	ok(wire_decode(bytes, WIRE_FIXED_BYTES + packed, &decoded) == WIRE_MALFORMED, "an id too short");
}

static struct state_message full_state(void)
{
	struct state_message m;

	memset(&m, 0, sizeof(m));
	m.from = 1, m.to = 2, m.epoch = 3, m.diverged = true;
	m.asked = UINT64_MAX, m.asked_slot = 4, m.answered = UINT64_MAX - 1;
	for (uint64_t i = 0; i < STATE_POINTS_MAX; i++)
		m.points.points[i] = (struct state_point){UINT64_MAX - i, UINT64_MAX - 2 * i, {~i, i}};
	m.recount.kept = (struct state_point){5, 6, {7, 8}};
	m.recount.found = (struct state_point){5, 9, {10, 11}};
	m.recount.differs = true;
	m.compares_logs = true, m.log_asked = UINT64_MAX, m.lost = (struct paxos_slots){12, UINT64_MAX};
	m.table_support = TABLES_SCHEMA_TAKEN, m.stopped = true, m.recoveries = UINT32_MAX;
	m.vitals = 3, m.relay_roles = UINT32_MAX, m.vitals_asked = UINT64_MAX, m.vitals_answered = 7;
	m.connections = UINT32_MAX - 1, m.connection_limit = UINT32_MAX;
	m.details.certificate_ends_at = INT64_MAX, m.details.ssl_ends_at = -1;
	m.details.wal_limit = UINT64_MAX, m.details.replay_lag_ms = UINT64_MAX - 1;
	m.details.catalog_xmin = UINT32_MAX, m.details.pending_restarts = UINT32_MAX - 1;
	m.details.uptime_s = UINT64_MAX, m.details.archive_left_s = UINT64_MAX - 3;
	m.details.backlog_ms = UINT64_MAX - 4, m.details.stall_ms = UINT64_MAX - 5;
	memset(m.details.idle_slot, 's', sizeof(m.details.idle_slot) - 1);
	memset(m.details.replay_error, 'e', sizeof(m.details.replay_error) - 1);
	m.details.reload_mark = UINT64_MAX - 2;
	m.details.transfer_blocker = UINT32_MAX - 2, m.details.server_version = UINT32_MAX - 3;
	for (int kind = 0; kind < N_BACKLOG_KINDS; kind++)
	{
		m.details.cleanup[kind].lasted_ms = UINT64_MAX - (uint64_t) kind;
		memset(m.details.cleanup[kind].partition, 'p' + kind, sizeof(m.details.cleanup[kind].partition) - 1);
	}
	for (uint32_t i = 0; i < STATE_LOGINS_MAX; i++)
	{
		struct login_result *login = &m.details.logins[i];

		*login =
			(struct login_result){UINT32_MAX - i, LOGIN_FAILED, UINT64_MAX - i, LOGIN_TO_RELAY, true, "", ""};
		memset(login->reason, 'r', sizeof(login->reason) - 1);
		memset(login->hint, 'h', sizeof(login->hint) - 1);
	}
	memset(m.configuration, 'c', sizeof(m.configuration) - 1);
	m.log.first_slot = UINT64_MAX / 2, m.log.n = LOG_HASHES_MAX;
	for (uint64_t i = 0; i < LOG_HASHES_MAX; i++)
		m.log.hashes[i] = ~i;
	return m;
}

static void state(void)
{
	struct paxos_id cluster = {{1, 2, 3}};
	struct paxos_id none = {{0}};
	static struct state_message m;
	uint8_t *bytes;
	unsigned taken = 0;

	m = full_state();
	ok(wire_encode_state(&m, &cluster, &encoded), "the largest state message is encoded");
	bytes = flatten(NULL, 0);
	ok(wire_decode(bytes, encoded.length, &decoded) == WIRE_OK && decoded.kind == WIRE_STATE &&
		   paxos_id_equal(&decoded.cluster_id, &cluster),
	   "and decoded, its cluster too");
	ok(memcmp(&m, &decoded.state, sizeof(m)) == 0, "as it was");
	for (uint64_t length = 0; length < encoded.length; length++)
		taken += wire_decode(bytes, length, &decoded) == WIRE_OK;
	is_u64(taken, 0, "cut off anywhere it is refused");
	free(bytes);
	memset(&m, 0, sizeof(m));
	ok(wire_encode_state(&m, &none, &encoded), "one that says nothing is encoded");
	bytes = flatten(NULL, 0);
	ok(wire_decode(bytes, encoded.length, &decoded) == WIRE_OK && memcmp(&m, &decoded.state, sizeof(m)) == 0,
	   "and decoded");
	free(bytes);
}

static void state_with_report(void)
{
	struct paxos_id cluster = {{1, 2, 3}};
	struct state_message m = full_state();
	struct configuration_report *report = &m.details.configuration;
	uint8_t *bytes;

	report->port = UINT16_MAX;
	report->slot = report->version = report->checked = UINT64_MAX;
	report->restore = (struct restore_order){UINT64_MAX - 1, UINT64_MAX - 2};
	memset(report->problem, 'p', sizeof(report->problem) - 1);
	memset(report->refusal, 'r', sizeof(report->refusal) - 1);
	memset(report->overridden, 'o', sizeof(report->overridden) - 1);
	memset(report->pending, 'w', sizeof(report->pending) - 1);
	memset(report->ineffective, 'i', sizeof(report->ineffective) - 1);
	memset(report->start_problem, 's', sizeof(report->start_problem) - 1);
	ok(wire_encode_state(&m, &cluster, &encoded),
	   "the largest state message has room for the configuration's report");
	bytes = flatten(NULL, 0);
	ok(wire_decode(bytes, encoded.length, &decoded) == WIRE_OK &&
		   memcmp(report, &decoded.state.details.configuration, sizeof(*report)) == 0,
	   "which is decoded as it was");
	free(bytes);
}

static void pulse(void)
{
	static const struct term_pulse echo = {1, 2, 3, UINT64_MAX, UINT64_MAX - 1, true};
	struct paxos_id cluster = {{1, 2, 3}};
	uint8_t *bytes;
	unsigned taken = 0;

	ok(wire_encode_pulse(&echo, &cluster, &encoded), "a pulse is encoded");
	bytes = flatten(NULL, 0);
	ok(wire_decode(bytes, encoded.length, &decoded) == WIRE_OK && decoded.kind == WIRE_PULSE &&
		   paxos_id_equal(&decoded.cluster_id, &cluster) && memcmp(&echo, &decoded.pulse, sizeof(echo)) == 0,
	   "and decoded as it was");
	for (uint64_t length = 0; length < encoded.length; length++)
		taken += wire_decode(bytes, length, &decoded) == WIRE_OK;
	is_u64(taken, 0, "a truncated pulse is refused");
	free(bytes);
}

static bool state_is_malformed(const Paxoskv__State *message)
{
	static uint8_t bytes[WIRE_FIXED_BYTES + WIRE_PROTOBUF_MAX] = {WIRE_STATE};
	size_t packed = paxoskv__state__pack(message, bytes + WIRE_FIXED_BYTES);

	put_u32(bytes + 4, (uint32_t) packed);
	return wire_decode(bytes, WIRE_FIXED_BYTES + packed, &decoded) == WIRE_MALFORMED;
}

/* A state message that says what no one may say. */
static void bad_state(void)
{
	Paxoskv__State message = PAXOSKV__STATE__INIT;
	Paxoskv__StatePoint point = PAXOSKV__STATE_POINT__INIT;
	Paxoskv__StatePoint *points[STATE_POINTS_MAX + 1];
	Paxoskv__StateRecount recount = PAXOSKV__STATE_RECOUNT__INIT;
	uint64_t log_hashes[LOG_HASHES_MAX + 1] = {0};
	uint8_t hash[17] = {0};

	message.log_hashes = log_hashes;
	message.log_slot = 1;
	message.n_log_hashes = LOG_HASHES_MAX;
	ok(!state_is_malformed(&message), "as many entries of a log as there may be");
	message.n_log_hashes = LOG_HASHES_MAX + 1;
	ok(state_is_malformed(&message), "one too many");
	message.n_log_hashes = 1;
	message.log_slot = 0;
	ok(state_is_malformed(&message), "entries in no slot");
	message.n_log_hashes = 0;
	message.log_slot = UINT64_MAX;
	ok(state_is_malformed(&message), "a slot that no log reaches");
	message.log_slot = 0;
	point.slot = 1;
	point.hash = (ProtobufCBinaryData){16, hash};
	for (uint32_t i = 0; i <= STATE_POINTS_MAX; i++)
		points[i] = &point;
	message.points = points;
	message.n_points = STATE_POINTS_MAX;
	ok(!state_is_malformed(&message), "as many points as there may be");
	message.n_points = STATE_POINTS_MAX + 1;
	ok(state_is_malformed(&message), "one point too many");
	message.n_points = 1;
	point.slot = 0;
	ok(state_is_malformed(&message), "a point at no slot");
	point.slot = 1;
	point.hash.len = 15;
	ok(state_is_malformed(&message), "a hash too short");
	point.hash.len = 17;
	ok(state_is_malformed(&message), "a hash too long");
	message.n_points = 0;
	point.hash.len = 16;
	message.answered = 1;
	ok(state_is_malformed(&message), "an answer without its counting");
	message.recount = &recount;
	recount.kept = &point;
	ok(state_is_malformed(&message), "a counting that found nothing");
	recount.found = &point;
	ok(!state_is_malformed(&message), "a whole answer");
	message.cluster_id = (ProtobufCBinaryData){15, hash};
	ok(state_is_malformed(&message), "a cluster's id too short");
}

int main(void)
{
	every_type();
	read_lease_fields();
	entries();
	lengths();
	later_versions();
	formation();
	bad_formation();
	state();
	bad_state();
	state_with_report();
	pulse();
	return done();
}
