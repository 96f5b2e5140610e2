/*
 * config.c - a configuration's bytes, hash and soundness.  formation.h describes the bytes.
 */
#include "paxos/formation.h"

#include <string.h>

#include "base/bytes.h"
#include "base/state_hash.h"
#include "paxos/quorum.h"

#define CONFIG_VERSION 1
#define CONFIG_VERSION_BASE 2   /* ends with a base */
#define CONFIG_VERSION_CHANGE 3 /* ends with what made it */
#define CONFIG_VERSION_QUORUM 4 /* ends with a write quorum after that */
#define MEMBER_LEARNER 1
#define MEMBER_LEAVING 2
#define SAME_MEMBERS 1
#define FIRST_MEMBERS 2

_Static_assert(PAXOS_ADDRESS_MAX <= UINT8_MAX, "an address' length fits its byte");
_Static_assert(PAXOS_REASON_MAX <= UINT8_MAX, "a reason's length fits its byte");

bool base_valid(const struct paxos_base *base)
{
	return base->slot <= PAXOS_BASE_SLOT_MAX && (base->slot > 0 || paxos_id_is_none(&base->hash));
}

bool base_same(const struct paxos_base *a, const struct paxos_base *b)
{
	return a->slot == b->slot && memcmp(&a->hash, &b->hash, sizeof(a->hash)) == 0;
}

bool base_fits(const struct paxos_base *rows, const struct paxos_base *agreed)
{
	return rows->slot <= agreed->slot && paxos_id_equal(&rows->hash, &agreed->hash);
}

bool config_valid(const struct paxos_config *config)
{
	uint32_t last = 0;
	uint32_t n_voters = 0;

	if (config->epoch == 0 || paxos_id_is_none(&config->cluster_id) ||
		(config->epoch == 1) != (config->start == 0))
		return false;
	if (memchr(config->reason, '\0', sizeof(config->reason)) == NULL)
		return false;
	if (config->n_members == 0 || config->n_members > PAXOS_MAX_MEMBERS || !base_valid(&config->base))
		return false;
	for (uint32_t i = 0; i < config->n_members; i++)
	{
		const struct paxos_member *member = &config->members[i];

		if (member->node_id <= last || paxos_id_is_none(&member->store_id))
			return false;
		if (memchr(member->address, '\0', sizeof(member->address)) == NULL ||
			(member->leaving && !member->learner))
			return false;
		last = member->node_id;
		n_voters += !member->learner;
	}
	if (config->write_quorum != 0 &&
		(config->epoch == 1 || config->write_quorum < 2 || config->write_quorum >= quorum_majority(n_voters)))
		return false;
	return n_voters > 0;
}

int config_find(const struct paxos_config *config, uint32_t node_id)
{
	for (uint32_t i = 0; i < config->n_members; i++)
	{
		if (config->members[i].node_id == node_id)
			return (int) i;
	}
	return -1;
}

bool config_keeps(const struct paxos_config *config, uint32_t node_id)
{
	int place = config_find(config, node_id);

	return place >= 0 && !config->members[place].leaving;
}

uint32_t config_restorer(const struct paxos_config *config)
{
	for (uint32_t i = 0; i < config->n_members; i++)
		if (paxos_id_equal(&config->members[i].store_id, &config->base.hash))
			return config->members[i].node_id;
	return 0;
}

static bool member_stays(const struct paxos_member *a, const struct paxos_member *b)
{
	return a->node_id == b->node_id && a->learner == b->learner && a->leaving == b->leaving &&
		   paxos_id_equal(&a->store_id, &b->store_id) && strcmp(a->address, b->address) == 0;
}

bool config_same_members(const struct paxos_config *a, const struct paxos_config *b)
{
	for (uint32_t i = 0; i < a->n_members && a->n_members == b->n_members; i++)
		if (!member_stays(&a->members[i], &b->members[i]))
			return false;
	return a->n_members == b->n_members && a->write_quorum == b->write_quorum;
}

struct paxos_id config_hash(const struct paxos_config *config)
{
	uint8_t bytes[CONFIG_BYTES_MAX];
	struct hashed_row row = {
		.value = (const char *) bytes,
		.value_length = config_encode(config, bytes, sizeof(bytes)),
	};
	struct paxos_id hash;

	/* The mixing of state_hash.h serves any bytes; a row with a value alone is just those. */
	state_hash_to_bytes(state_hash_row(&row), hash.bytes);
	return hash;
}

static size_t member_bytes(const struct paxos_member *member)
{
	return CONFIG_MEMBER_BYTES + strlen(member->address);
}

static uint8_t version_of(const struct paxos_config *config)
{
	if (config->epoch > 1)
		return config->write_quorum != 0 ? CONFIG_VERSION_QUORUM : CONFIG_VERSION_CHANGE;
	return config->base.slot > 0 ? CONFIG_VERSION_BASE : CONFIG_VERSION;
}

uint32_t config_encode(const struct paxos_config *config, uint8_t *bytes, uint32_t capacity)
{
	size_t length = CONFIG_FIXED_BYTES;
	uint8_t *at = bytes;
	size_t reason_length = strlen(config->reason);

	for (uint32_t i = 0; i < config->n_members; i++)
		length += member_bytes(&config->members[i]);
	if (config->epoch > 1)
		length += CONFIG_CHANGE_BYTES + reason_length + (config->write_quorum != 0);
	else if (config->base.slot > 0)
		length += CONFIG_BASE_BYTES;
	if (length > capacity)
		return 0;
	at[0] = version_of(config);
	put_u64(at + 1, config->epoch);
	memcpy(at + 9, config->cluster_id.bytes, 16);
	put_u32(at + 25, config->request_ids_kept);
	at[29] = (uint8_t) config->n_members;
	at += CONFIG_FIXED_BYTES;
	for (uint32_t i = 0; i < config->n_members; i++)
	{
		const struct paxos_member *member = &config->members[i];
		size_t address_length = strlen(member->address);

		put_u32(at, member->node_id);
		at[4] = (uint8_t) ((member->learner ? MEMBER_LEARNER : 0) | (member->leaving ? MEMBER_LEAVING : 0));
		memcpy(at + 5, member->store_id.bytes, 16);
		put_u64(at + 21, member->features);
		at[29] = (uint8_t) address_length;
		memcpy(at + CONFIG_MEMBER_BYTES, member->address, address_length);
		at += CONFIG_MEMBER_BYTES + address_length;
	}
	if (config->epoch > 1 || config->base.slot > 0)
	{
		put_u64(at, config->base.slot);
		memcpy(at + 8, config->base.hash.bytes, 16);
		at += CONFIG_BASE_BYTES;
	}
	if (config->epoch > 1)
	{
		put_u64(at, config->start);
		put_u32(at + 8, config->first_leader);
		at[12] = (uint8_t) ((config->same_members ? SAME_MEMBERS : 0) |
							(config->first_members ? FIRST_MEMBERS : 0));
		at[13] = (uint8_t) reason_length;
		memcpy(at + 14, config->reason, reason_length);
		if (config->write_quorum != 0)
			at[14 + reason_length] = (uint8_t) config->write_quorum;
	}
	return (uint32_t) length;
}

/* Reads one member from what is left; the number of bytes it took, 0: it is none. */
static uint32_t get_member(struct paxos_member *member, const uint8_t *at, uint32_t left, uint8_t known_flags)
{
	uint32_t address_length;

	if (left < CONFIG_MEMBER_BYTES)
		return 0;
	address_length = at[29];
	if (left - CONFIG_MEMBER_BYTES < address_length || (at[4] & ~known_flags) != 0)
		return 0;
	if (memchr(at + CONFIG_MEMBER_BYTES, '\0', address_length) != NULL)
		return 0;
	member->node_id = get_u32(at);
	member->learner = (at[4] & MEMBER_LEARNER) != 0;
	member->leaving = (at[4] & MEMBER_LEAVING) != 0;
	memcpy(member->store_id.bytes, at + 5, 16);
	member->features = get_u64(at + 21);
	memcpy(member->address, at + CONFIG_MEMBER_BYTES, address_length);
	member->address[address_length] = '\0';
	return CONFIG_MEMBER_BYTES + address_length;
}

static void get_base(struct paxos_config *config, const uint8_t *at)
{
	config->base.slot = get_u64(at);
	memcpy(config->base.hash.bytes, at + 8, 16);
}

/* What stands behind the members; the number of bytes it took, 0: it is none. */
static uint32_t get_change(struct paxos_config *config, const uint8_t *at, uint32_t left)
{
	const uint8_t *change = at + CONFIG_BASE_BYTES;
	uint32_t reason_length;

	if (left < CONFIG_CHANGE_BYTES)
		return 0;
	reason_length = change[13];
	if (left - CONFIG_CHANGE_BYTES < reason_length || reason_length > PAXOS_REASON_MAX ||
		(change[12] & ~(SAME_MEMBERS | FIRST_MEMBERS)) != 0 ||
		memchr(change + 14, '\0', reason_length) != NULL)
		return 0;
	get_base(config, at);
	config->start = get_u64(change);
	config->first_leader = get_u32(change + 8);
	config->same_members = (change[12] & SAME_MEMBERS) != 0;
	config->first_members = (change[12] & FIRST_MEMBERS) != 0;
	memcpy(config->reason, change + 14, reason_length);
	return CONFIG_CHANGE_BYTES + reason_length;
}

struct paxos_config config_as_first(const struct paxos_config *config)
{
	struct paxos_config first = *config;

	first.epoch = 1;
	first.start = 0;
	first.first_leader = 0;
	first.write_quorum = 0;
	first.same_members = first.first_members = false;
	memset(first.reason, 0, sizeof(first.reason));
	for (uint32_t i = 0; i < first.n_members; i++)
		first.members[i].learner = first.members[i].leaving = false;
	return first;
}

bool config_decode(struct paxos_config *config, const uint8_t *bytes, uint32_t length)
{
	uint32_t done = CONFIG_FIXED_BYTES;
	uint8_t flags;

	memset(config, 0, sizeof(*config));
	if (length < CONFIG_FIXED_BYTES || bytes[0] < CONFIG_VERSION || bytes[0] > CONFIG_VERSION_QUORUM ||
		bytes[29] > PAXOS_MAX_MEMBERS)
		return false;
	flags = bytes[0] >= CONFIG_VERSION_CHANGE ? MEMBER_LEARNER | MEMBER_LEAVING : MEMBER_LEARNER;
	config->epoch = get_u64(bytes + 1);
	memcpy(config->cluster_id.bytes, bytes + 9, 16);
	config->request_ids_kept = get_u32(bytes + 25);
	config->n_members = bytes[29];
	for (uint32_t i = 0; i < config->n_members; i++)
	{
		uint32_t taken = get_member(&config->members[i], bytes + done, length - done, flags);

		if (taken == 0)
			return false;
		done += taken;
	}
	if (bytes[0] == CONFIG_VERSION_BASE)
	{
		if (length - done != CONFIG_BASE_BYTES || get_u64(bytes + done) == 0)
			return false;
		get_base(config, bytes + done);
		done += CONFIG_BASE_BYTES;
	}
	if (bytes[0] >= CONFIG_VERSION_CHANGE)
	{
		uint32_t taken = get_change(config, bytes + done, length - done);

		if (taken == 0)
			return false;
		done += taken;
	}
	if (bytes[0] == CONFIG_VERSION_QUORUM && done < length)
		config->write_quorum = bytes[done++];
	return done == length && bytes[0] == version_of(config) && config_valid(config);
}
