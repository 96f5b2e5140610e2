/*
 * formation_text.c - in words: why the cluster has not formed, and which settings have no effect on one that has.
 */
#include "postgres.h"

#include "store/consensus/consensus.h"
#include "store/shared/settings.h"

static const char *formation_trouble_text(enum formation_trouble trouble)
{
	switch (trouble)
	{
		case FORMATION_FINE:
			return "";
		case FORMATION_NOT_HEARD:
			return "no contact yet";
		case FORMATION_LISTS_DIFFER:
			return "its paxoskv.peers differs";
		case FORMATION_OTHER_STORE:
			return "its cluster has a different log directory registered for this node ID";
		case FORMATION_ACKNOWLEDGED_ANOTHER:
			return "it has agreed to form a different cluster";
		case FORMATION_OTHER_CLUSTER:
			return "it belongs to a cluster that does not include this node";
		case FORMATION_NOT_READY:
			return "its database is not ready";
		case FORMATION_BASES_DIFFER:
			return "its initial data differs from this node's";
	}
	return "unknown problem";
}

/* How two lists of nodes differ, for the first difference found; "" where they don't. */
static void describe_difference(char *text, size_t size, const struct formation_peer *ours, uint32 n_ours,
								const char *where, const struct formation_peer *theirs, uint32 n_theirs)
{
	text[0] = '\0';
	for (uint32 i = 0; i < Max(n_ours, n_theirs); i++)
	{
		const char *we = i < n_ours ? ours[i].address : "nothing";
		const char *they = i < n_theirs ? theirs[i].address : "nothing";
		uint32 our_id = i < n_ours ? ours[i].node_id : 0;
		uint32 their_id = i < n_theirs ? theirs[i].node_id : 0;

		/* Version 0.2.0 kept the case of names. */
		if (our_id == their_id && pg_strcasecmp(we, they) == 0)
			continue;
		snprintf(text, size, " (entry %u: here %u=%s, %s %u=%s)", i + 1, our_id, we, where, their_id, they);
		return;
	}
}

void formation_describe_settings(ConsensusWorker *consensus, char *text, size_t size)
{
	const struct paxos_config *config = formation_activated(&consensus->formation);
	struct formation_peer ours[PAXOS_MAX_MEMBERS];
	struct formation_peer members[PAXOS_MAX_MEMBERS];
	char difference[2 * PAXOS_ADDRESS_MAX + 80] = "";
	uint32 n_ours = (uint32) paxoskv_settings_peers(ours);

	text[0] = '\0';
	for (uint32 i = 0; config != NULL && i < config->n_members; i++)
	{
		members[i].node_id = config->members[i].node_id;
		strlcpy(members[i].address, config->members[i].address, sizeof(members[i].address));
		/* Other addresses do have an effect: they are tried, too. */
		if (i < n_ours && ours[i].node_id == members[i].node_id)
			strlcpy(ours[i].address, members[i].address, sizeof(ours[i].address));
	}
	/*
	 * Who is alone has no address; other nodes in his list are refused (refuse_peers_of_one()).  Where members were changed
	 * since, nobody has to write the list anew.
	 */
	if (config != NULL && (config->epoch == 1 || config->first_members) && config->n_members > 1 &&
		paxoskv_peers[0] != '\0')
		describe_difference(difference, sizeof(difference), ours, n_ours, "in the cluster", members,
							config->n_members);
	if (difference[0] != '\0')
		snprintf(text, size,
				 "paxoskv.peers differs from the list that the cluster was formed with, and has no effect%s.",
				 difference);
	else if (config != NULL && config->epoch == 1 && config->n_members == 1 && paxoskv_peers[0] == '\0' &&
			 paxoskv_join[0] != '\0')
		snprintf(text, size,
				 "paxoskv.join has no effect, because this server has formed its own cluster. To join "
				 "another one, back up any data you need, stop the server, and remove its log directory.");
	else if (paxoskv_settings_unknown()[0] != '\0')
		snprintf(text, size, "Unrecognized setting %s.", paxoskv_settings_unknown());
}

/* F5: what each would begin with. */
static void describe_bases(ConsensusWorker *consensus, char *text, size_t size, uint32 index)
{
	uint64 ours = consensus->formation.base.slot;
	uint64 theirs = consensus->formation.peers[index].base.slot;

	if (ours == theirs)
		snprintf(text, size, " (both up to revision %llu)", (unsigned long long) ours);
	else if (ours == 0 || theirs == 0)
		snprintf(text, size, " (%s none, %s up to revision %llu)", ours == 0 ? "here" : "there",
				 ours == 0 ? "there" : "here", (unsigned long long) Max(ours, theirs));
	else
		snprintf(text, size, " (here up to revision %llu, there up to revision %llu)",
				 (unsigned long long) ours, (unsigned long long) theirs);
}

/* What stands between this node and one that was not heard, if the transport knows. */
static void describe_connection(ConsensusWorker *consensus, char *text, size_t size, uint32 node_id)
{
	char error[TRANSPORT_ERROR_MAX];

	if (consensus->transport != NULL && transport_peer_error(consensus->transport, node_id, error))
		snprintf(text, size, " (%s)", error);
}

void formation_describe_peer(ConsensusWorker *consensus, char *text, size_t size, uint32 index)
{
	const struct formation *formation = &consensus->formation;
	enum formation_trouble trouble = formation->peers[index].trouble;
	char more[Max(2 * PAXOS_ADDRESS_MAX + 80, TRANSPORT_ERROR_MAX + 4)] = "";

	if (trouble == FORMATION_LISTS_DIFFER)
		describe_difference(more, sizeof(more), formation->options.peers, formation->options.n_peers, "there",
							formation->peers[index].their_peers, formation->peers[index].n_their_peers);
	else if (trouble == FORMATION_BASES_DIFFER)
		describe_bases(consensus, more, sizeof(more), index);
	else if (trouble == FORMATION_NOT_HEARD)
		describe_connection(consensus, more, sizeof(more), formation->options.peers[index].node_id);
	snprintf(text, size, "%s%s", formation_trouble_text(trouble), more);
}

void formation_describe(ConsensusWorker *consensus, char *text, size_t size)
{
	const struct formation *formation = &consensus->formation;
	size_t used = 0;

	text[0] = '\0';
	if (formation->state == FORMATION_ACTIVATED)
		return;
	if (formation->state == FORMATION_OUTSIDER)
	{
		strlcpy(text, "The cluster was formed with a different log directory for this node ID.", size);
		return;
	}
	for (uint32 i = 0; i < formation->options.n_peers; i++)
	{
		char trouble[512];

		if (formation->options.peers[i].node_id == formation->options.node_id ||
			formation->peers[i].trouble == FORMATION_FINE)
			continue;
		formation_describe_peer(consensus, trouble, sizeof(trouble), i);
		used += snprintf(text + used, size - used, "%sNode %u at %s: %s", used > 0 ? "; " : "",
						 formation->options.peers[i].node_id, formation->options.peers[i].address, trouble);
		if (used >= size)
			return;
	}
	if (used > 0 && used + 1 < size)
		strlcat(text, ".", size);
}
