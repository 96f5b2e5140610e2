/*
 * members.c - what is declared of the cluster's nodes, as rows of the store.
 */
#include "libs/command/members.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "paxos/formation.h"

#define ID_DIGITS 32

static const char *const option_prefixes[NODE_OPTIONS] = {"zone/", "preference/", "replica/"};

/* ---------------------------------------------------------------- writing */

void declared_key(uint32_t node_id, char key[MEMBERS_KEY_MAX])
{
	snprintf(key, MEMBERS_KEY_MAX, "node/%" PRIu32, node_id);
}

void configuration_key(uint64_t epoch, char key[MEMBERS_KEY_MAX])
{
	snprintf(key, MEMBERS_KEY_MAX, "epoch/%020" PRIu64, epoch);
}

static void put_id(const struct paxos_id *id, char digits[ID_DIGITS + 1])
{
	for (int i = 0; i < 16; i++)
		snprintf(digits + 2 * i, 3, "%02x", id->bytes[i]);
}

uint32_t declared_value(const struct paxos_id *cluster_id, const struct declared_node *node,
						char value[MEMBERS_VALUE_MAX])
{
	char cluster[ID_DIGITS + 1];
	char store[ID_DIGITS + 1] = "-";

	put_id(cluster_id, cluster);
	if (!paxos_id_is_none(&node->not_store))
		put_id(&node->not_store, store);
	return (uint32_t) snprintf(value, MEMBERS_VALUE_MAX, "%s %s %s %s %s", cluster,
							   node->wanted ? "in" : "out", node->address[0] != '\0' ? node->address : "-",
							   store, node->force);
}

uint32_t declared_setting(const struct paxos_id *cluster_id, uint32_t number, char value[MEMBERS_VALUE_MAX])
{
	char cluster[ID_DIGITS + 1];

	put_id(cluster_id, cluster);
	return (uint32_t) snprintf(value, MEMBERS_VALUE_MAX, "%s %" PRIu32, cluster, number);
}

uint32_t declared_leader(const struct paxos_id *cluster_id, uint32_t node_id, uint64_t epoch,
						 bool is_automatic, char value[MEMBERS_VALUE_MAX])
{
	char cluster[ID_DIGITS + 1];

	put_id(cluster_id, cluster);
	return (uint32_t) snprintf(value, MEMBERS_VALUE_MAX, "%s %" PRIu32 " %" PRIu64 "%s", cluster, node_id,
							   epoch, is_automatic ? " automatic" : "");
}

void declared_option_key(uint32_t node_id, enum node_option option, char key[MEMBERS_KEY_MAX])
{
	snprintf(key, MEMBERS_KEY_MAX, "%s%" PRIu32, option_prefixes[option], node_id);
}

uint32_t declared_option(const struct paxos_id *cluster_id, const struct node_options *options,
						 enum node_option option, char value[MEMBERS_VALUE_MAX])
{
	char cluster[ID_DIGITS + 1];

	put_id(cluster_id, cluster);
	if (option == NODE_OPTION_ZONE && options->zone[0] != '\0')
		return (uint32_t) snprintf(value, MEMBERS_VALUE_MAX, "%s %s", cluster, options->zone);
	if (option == NODE_OPTION_PREFERENCE && options->preference != 0)
		return (uint32_t) snprintf(value, MEMBERS_VALUE_MAX, "%s %" PRId32, cluster, options->preference);
	if (option == NODE_OPTION_REPLICA && options->replica)
		return (uint32_t) snprintf(value, MEMBERS_VALUE_MAX, "%s", cluster);
	return 0;
}

/* ---------------------------------------------------------------- reading */

static uint8_t digit_value(char digit)
{
	return (uint8_t) (digit <= '9' ? digit - '0' : digit - 'a' + 10);
}

static bool get_id(struct paxos_id *id, const char *digits)
{
	if (strlen(digits) != ID_DIGITS || strspn(digits, "0123456789abcdef") != ID_DIGITS)
		return false;
	for (int i = 0; i < 16; i++)
		id->bytes[i] = (uint8_t) (digit_value(digits[2 * i]) << 4 | digit_value(digits[2 * i + 1]));
	return true;
}

/* 0: there is none. */
static uint64_t get_number(const char *digits)
{
	uint64_t number = 0;

	for (; *digits >= '0' && *digits <= '9' && number < UINT64_MAX / 100; digits++)
		number = number * 10 + (uint64_t) (*digits - '0');
	return *digits == '\0' ? number : 0;
}

/* Cuts the next word off; "" where there is none. */
static char *next_word(char **text)
{
	char *word = *text;
	char *end = strchr(word, ' ');

	if (end != NULL)
		*end = '\0';
	*text = end != NULL ? end + 1 : word + strlen(word);
	return word;
}

static bool get_node(struct declared_node *node, char *text)
{
	const char *wanted = next_word(&text);
	const char *address = next_word(&text);
	const char *store = next_word(&text);

	node->wanted = strcmp(wanted, "in") == 0;
	if ((!node->wanted && strcmp(wanted, "out") != 0) || address[0] == '\0' ||
		strlen(address) > PAXOS_ADDRESS_MAX || strlen(text) > PAXOS_REASON_MAX)
		return false;
	if (strcmp(address, "-") != 0)
		strcpy(node->address, address);
	strcpy(node->force, text);
	return strcmp(store, "-") == 0 || get_id(&node->not_store, store);
}

static void insert(struct declared_set *set, const struct declared_node *node)
{
	uint32_t place = 0;

	while (place < set->n && set->nodes[place].node_id < node->node_id)
		place++;
	if (place < set->n && set->nodes[place].node_id == node->node_id)
	{
		set->nodes[place] = *node;
		return;
	}
	if (set->n == DECLARED_MAX)
		return;
	memmove(&set->nodes[place + 1], &set->nodes[place], (set->n - place) * sizeof(*node));
	set->nodes[place] = *node;
	set->n++;
}

/* Returns the node's entry, which is added if necessary, or NULL if there is no room. */
static struct node_options *enter_options(struct declared_set *set, uint32_t node_id)
{
	for (uint32_t i = 0; i < set->n_options; i++)
		if (set->options[i].node_id == node_id)
			return &set->options[i];
	if (node_id == 0 || set->n_options == sizeof(set->options) / sizeof(set->options[0]))
		return NULL;
	set->options[set->n_options] = (struct node_options){.node_id = node_id};
	return &set->options[set->n_options++];
}

static int32_t get_preference(const char *text)
{
	bool is_negative = text[0] == '-';
	uint64_t number = get_number(text + is_negative);

	if (number > PREFERENCE_MAX)
		return 0;
	return is_negative ? -(int32_t) number : (int32_t) number;
}

static void take_option(struct declared_set *set, const char *key, const char *text)
{
	for (enum node_option option = 0; option < NODE_OPTIONS; option++)
	{
		size_t length = strlen(option_prefixes[option]);
		struct node_options *options;

		if (strncmp(key, option_prefixes[option], length) != 0 ||
			(options = enter_options(set, (uint32_t) get_number(key + length))) == NULL)
			continue;
		if (option == NODE_OPTION_REPLICA)
			options->replica = true;
		else if (option == NODE_OPTION_PREFERENCE)
			options->preference = get_preference(text);
		else if (strlen(text) <= ZONE_MAX)
			strcpy(options->zone, text);
	}
}

void declared_take(struct declared_set *set, const struct paxos_id *cluster_id, const char *key,
				   uint32_t key_length, const char *value, uint32_t value_length)
{
	char name[MEMBERS_KEY_MAX];
	char text[MEMBERS_VALUE_MAX];
	char *rest = text;
	struct paxos_id cluster;
	struct declared_node node = {0};

	if (key_length >= sizeof(name) || value_length >= sizeof(text))
		return;
	memcpy(name, key, key_length);
	name[key_length] = '\0';
	memcpy(text, value, value_length);
	text[value_length] = '\0';
	if (!get_id(&cluster, next_word(&rest)) || memcmp(&cluster, cluster_id, sizeof(cluster)) != 0)
		return;
	if (strcmp(name, "leader") == 0)
	{
		set->leader = (uint32_t) get_number(next_word(&rest));
		set->leader_epoch = get_number(next_word(&rest));
		set->leader_is_automatic = strcmp(next_word(&rest), "automatic") == 0;
	}
	else if (strcmp(name, "write_quorum") == 0)
	{
		uint64_t size = get_number(next_word(&rest));

		set->write_quorum = size >= 2 && size <= PAXOS_MAX_MEMBERS ? (uint32_t) size : 0;
	}
	else if (strcmp(name, "replace_lost_after") == 0)
		set->replace_lost_after_s = (uint32_t) get_number(next_word(&rest));
	else if (strncmp(name, "node/", 5) == 0)
	{
		node.node_id = (uint32_t) get_number(name + 5);
		if (node.node_id != 0 && get_node(&node, rest))
			insert(set, &node);
	}
	else
		take_option(set, name, rest);
}

const struct declared_node *declared_find(const struct declared_set *set, uint32_t node_id)
{
	for (uint32_t i = 0; i < set->n; i++)
		if (set->nodes[i].node_id == node_id)
			return &set->nodes[i];
	return NULL;
}

bool declared_wanted(const struct declared_set *set, const struct paxos_config *config, uint32_t node_id)
{
	const struct declared_node *node = declared_find(set, node_id);

	return node != NULL ? node->wanted : config_keeps(config, node_id);
}

const struct node_options *declared_options(const struct declared_set *set, uint32_t node_id)
{
	static const struct node_options defaults = {0};

	for (uint32_t i = 0; i < set->n_options; i++)
		if (set->options[i].node_id == node_id)
			return &set->options[i];
	return &defaults;
}

bool declared_voter(const struct declared_set *set, const struct paxos_config *config, uint32_t node_id)
{
	return declared_wanted(set, config, node_id) && !declared_options(set, node_id)->replica;
}
