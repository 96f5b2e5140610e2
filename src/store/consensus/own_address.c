/*
 * own_address.c - where others reach this node, as its settings say.
 */
#include "postgres.h"

#include <unistd.h>

#include "base/host_port.h"
#include "store/consensus/consensus.h"
#include "store/shared/settings.h"

bool own_address(char address[PAXOS_ADDRESS_MAX + 1])
{
	struct formation_peer peers[PAXOS_MAX_MEMBERS];
	int n = paxoskv_settings_peers(peers);

	address[0] = '\0';
	for (int i = 0; i < n; i++)
		if (peers[i].node_id == (uint32_t) paxoskv_node_id)
			strlcpy(address, peers[i].address, PAXOS_ADDRESS_MAX + 1);
	return address[0] != '\0';
}

/* One that any address of the machine answers to says nothing of where that is. */
static bool names_a_host(const char *listen)
{
	return strncmp(listen, "*:", 2) != 0 && strncmp(listen, "0.0.0.0:", 8) != 0 &&
		   strncmp(listen, "[::]:", 5) != 0;
}

void own_address_guess(char address[PAXOS_ADDRESS_MAX + 1])
{
	char listen[TRANSPORT_MAX_LISTEN][PAXOS_ADDRESS_MAX + 1];
	char host[PAXOS_ADDRESS_MAX - 8] = "";
	int n = paxoskv_settings_listen(listen, TRANSPORT_MAX_LISTEN);

	if (own_address(address) || n == 0)
		return;
	for (int i = 0; i < n; i++)
		if (names_a_host(listen[i]))
		{
			strlcpy(address, listen[i], PAXOS_ADDRESS_MAX + 1);
			return;
		}
	if (gethostname(host, sizeof(host) - 1) == 0)
		snprintf(address, PAXOS_ADDRESS_MAX + 1, "%s:%s", host, host_port_parse(listen[0]).port);
	if (!transport_address_valid(address, false))
		address[0] = '\0';
}
