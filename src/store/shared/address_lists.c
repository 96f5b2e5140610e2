/*
 * address_lists.c - parses and checks the settings that are lists of addresses: paxoskv.peers, paxoskv.listen and paxoskv.join.
 */
#include "postgres.h"

#include <ctype.h>
#include <limits.h>

#include "store/shared/address_lists.h"

#include "store/shared/settings.h"
#include "libs/transport/transport.h"

/* ---------------------------------------------------------------- parsing */

/* Takes the next item of a comma-separated list, without the blanks around it.  False: no more. */
static bool next_item(const char **list, char *item, size_t size)
{
	const char *p = *list;
	const char *end;
	size_t length;

	while (isspace((unsigned char) *p) || *p == ',')
		p++;
	if (*p == '\0')
		return false;
	end = strchr(p, ',');
	if (end == NULL)
		end = p + strlen(p);
	*list = end;
	while (end > p && isspace((unsigned char) end[-1]))
		end--;
	length = Min((size_t) (end - p), size - 1);
	memcpy(item, p, length);
	item[length] = '\0';
	return true;
}

static const char *skip_blanks(const char *p)
{
	while (isspace((unsigned char) *p))
		p++;
	return p;
}

/* What is wrong with an address that is none. */
static const char *address_trouble(const char *address)
{
	if (strpbrk(address, "=;") != NULL)
		return "nodes must be separated by commas";
	if (address[0] != '[' && strchr(address, ':') != strrchr(address, ':'))
		return "an IPv6 address must be in brackets, as in [::1]:7432";
	if (strlen(address) > PAXOS_ADDRESS_MAX)
		return "its address is too long";
	return "its address is not of the form host:port";
}

bool paxoskv_settings_parse_address(const char *text, char address[PAXOS_ADDRESS_MAX + 1])
{
	size_t length = strlen(text);

	if (length > PAXOS_ADDRESS_MAX || !transport_address_valid(text, false))
		return false;
	for (size_t i = 0; i <= length; i++)
		address[i] = (char) pg_ascii_tolower((unsigned char) text[i]);
	return true;
}

/*
 * Parses "id=host:port"; NULL: fine, else what is wrong with it.  Names are the same in upper and lower case, and the
 * lists of all nodes have to be the same text.
 */
static const char *parse_peer(const char *item, struct formation_peer *peer)
{
	char *end;
	unsigned long id;
	const char *address;

	errno = 0;
	id = strtoul(item, &end, 10);
	address = skip_blanks(end);
	if (!isdigit((unsigned char) item[0]) || errno != 0 || *address != '=' || id < 1 || id > INT_MAX)
		return "it does not begin with a node ID and \"=\"";
	address = skip_blanks(address + 1);
	if (!paxoskv_settings_parse_address(address, peer->address))
		return address_trouble(address);
	peer->node_id = (uint32_t) id;
	return NULL;
}

/* Puts a peer into its place by node id.  False: that id is there already. */
static bool insert_peer(struct formation_peer *peers, int n, const struct formation_peer *peer)
{
	int place = n;

	while (place > 0 && peers[place - 1].node_id > peer->node_id)
		place--;
	if (place > 0 && peers[place - 1].node_id == peer->node_id)
		return false;
	memmove(&peers[place + 1], &peers[place], (n - place) * sizeof(peers[0]));
	peers[place] = *peer;
	return true;
}

/* Parses the whole list; -1: *item and *why say what is wrong. */
int paxoskv_settings_parse_peers(const char *list, struct formation_peer peers[PAXOS_MAX_MEMBERS],
								 char item[PAXOS_ADDRESS_MAX + 32], const char **why)
{
	int n = 0;

	while (next_item(&list, item, PAXOS_ADDRESS_MAX + 32))
	{
		struct formation_peer peer = {0};

		*why = parse_peer(item, &peer);
		if (*why == NULL && n == PAXOS_MAX_MEMBERS)
			*why = "there are too many nodes";
		if (*why == NULL && !insert_peer(peers, n, &peer))
			*why = "its node ID is listed twice";
		if (*why != NULL)
			return -1;
		n++;
	}
	return n;
}

int paxoskv_settings_peers(struct formation_peer peers[PAXOS_MAX_MEMBERS])
{
	char item[PAXOS_ADDRESS_MAX + 32];
	const char *why = NULL;
	int n = paxoskv_settings_parse_peers(paxoskv_peers, peers, item, &why);

	if (n > 0)
		return n;
	memset(&peers[0], 0, sizeof(peers[0]));
	peers[0].node_id = (uint32_t) paxoskv_node_id;
	return 1;
}

int paxoskv_settings_listen(char addresses[][PAXOS_ADDRESS_MAX + 1], int max)
{
	const char *list = paxoskv_listen;
	struct formation_peer peers[PAXOS_MAX_MEMBERS];
	int n = 0;
	int n_peers;

	while (n < max && next_item(&list, addresses[n], PAXOS_ADDRESS_MAX + 1))
		n++;
	if (n > 0)
		return n;
	n_peers = paxoskv_settings_peers(peers);
	for (int i = 0; i < n_peers; i++)
		if (peers[i].node_id == (uint32_t) paxoskv_node_id && peers[i].address[0] != '\0')
			strlcpy(addresses[n++], peers[i].address, PAXOS_ADDRESS_MAX + 1);
	return n;
}

int paxoskv_settings_join(char addresses[][PAXOS_ADDRESS_MAX + 1])
{
	const char *list = paxoskv_join;
	int n = 0;

	while (n < TRANSPORT_MAX_SEEDS && next_item(&list, addresses[n], PAXOS_ADDRESS_MAX + 1))
		n++;
	return n;
}

/* ---------------------------------------------------------------- check hooks */

bool address_list_check_peers(char **newval, void **extra, GucSource source)
{
	struct formation_peer peers[PAXOS_MAX_MEMBERS];
	char item[PAXOS_ADDRESS_MAX + 32];
	const char *why = NULL;

	if (paxoskv_settings_parse_peers(*newval, peers, item, &why) >= 0)
		return true;
	GUC_check_errdetail("Item \"%s\": %s.", item, why);
	GUC_check_errhint("Use the form '1=host:port,2=host:port,3=host:port', with at most %d nodes.",
					  PAXOS_MAX_MEMBERS);
	return false;
}

bool address_list_check_listen(char **newval, void **extra, GucSource source)
{
	const char *list = *newval;
	char item[PAXOS_ADDRESS_MAX + 32];
	int n = 0;

	while (next_item(&list, item, sizeof(item)))
	{
		if (++n > TRANSPORT_MAX_LISTEN)
		{
			GUC_check_errdetail("At most %d listen addresses are allowed.", TRANSPORT_MAX_LISTEN);
			return false;
		}
		if (strlen(item) > PAXOS_ADDRESS_MAX || !transport_address_valid(item, true))
		{
			GUC_check_errdetail("\"%s\" is not of the form host:port, [ipv6]:port or *:port.", item);
			return false;
		}
	}
	return true;
}

bool address_list_check_join(char **newval, void **extra, GucSource source)
{
	const char *list = *newval;
	char item[PAXOS_ADDRESS_MAX + 32];
	int n = 0;

	while (next_item(&list, item, sizeof(item)))
	{
		if (++n > TRANSPORT_MAX_SEEDS)
		{
			GUC_check_errdetail(
				"At most %d addresses are allowed; one host name can resolve to several nodes.",
				TRANSPORT_MAX_SEEDS);
			return false;
		}
		if (transport_address_valid(item, false))
			continue;
		GUC_check_errdetail("\"%s\": %s.", item, address_trouble(item));
		GUC_check_errhint("List one or more members of the cluster, in the form 'host:port'.");
		return false;
	}
	return true;
}
