/*
 * network.c - this node's transport: made as the settings say, and changed with them where they can be reloaded.
 */
#include "postgres.h"

#include "store/consensus/consensus.h"
#include "store/shared/settings.h"

/* ---------------------------------------------------------------- addresses */

/* Where to listen: the setting, or the address under which the others know this node. */
static void set_listen(ConsensusWorker *consensus, struct transport_options *options)
{
	const struct paxos_config *config = formation_activated(&consensus->formation);

	options->n_listen = (uint32_t) paxoskv_settings_listen(options->listen, TRANSPORT_MAX_LISTEN);
	if (options->n_listen > 0 || config == NULL)
		return;
	for (uint32 i = 0; i < config->n_members; i++)
		if (config->members[i].node_id == (uint32_t) paxoskv_node_id && config->members[i].address[0] != '\0')
			strlcpy(options->listen[options->n_listen++], config->members[i].address, PAXOS_ADDRESS_MAX + 1);
}

/*
 * Where the nodes are, as this one's administrator says now: tried beside the addresses of the configuration, which may be of
 * another day.
 */
static void set_hints(ConsensusWorker *consensus)
{
	struct formation_peer peers[PAXOS_MAX_MEMBERS];
	struct transport_peer hints[PAXOS_MAX_MEMBERS];
	int n = paxoskv_settings_peers(peers);

	for (int i = 0; i < n; i++)
	{
		hints[i].node_id = peers[i].node_id;
		strlcpy(hints[i].address, peers[i].address, sizeof(hints[i].address));
	}
	transport_set_hints(consensus->transport, hints, (uint32_t) n);
}

/* ---------------------------------------------------------------- the transport */

static void log_transport(void *context, enum transport_level level, const char *text)
{
	if (level == TRANSPORT_WARNING)
		ereport(WARNING, (errmsg("paxoskv: %s", text)));
	else
		ereport(level == TRANSPORT_LOG ? LOG : DEBUG1, (errmsg("paxoskv: %s", text)));
}

/*
 * How long an attempt to connect may take.  A node whose network needs longer could not answer a heartbeat within a round
 * either (E1); and so often another attempt is begun, which decides how soon the cluster goes on after an outage.
 */
static uint32 connect_timeout_ms(void)
{
	return (uint32) Min(Max(paxoskv_election_timeout / 4, 100), 2000);
}

static struct transport_faults faults_now(void)
{
	return (struct transport_faults){
		.drop_rate = paxoskv_drop_rate, .fail_rate = paxoskv_fail_rate, .delay_ms = (uint32_t) paxoskv_delay};
}

static void set_peers(ConsensusWorker *consensus, struct transport_options *options)
{
	const struct formation_options *formation = &consensus->formation.options;

	for (uint32 i = 0; i < formation->n_peers; i++)
	{
		struct transport_peer *peer = &options->peers[options->n_peers];

		if (formation->peers[i].node_id == formation->node_id)
			continue;
		peer->node_id = formation->peers[i].node_id;
		strlcpy(peer->address, formation->peers[i].address, sizeof(peer->address));
		options->n_peers++;
	}
	options->joins = formation->joins && formation_activated(&consensus->formation) == NULL;
	if (options->joins)
		options->n_seeds = (uint32_t) paxoskv_settings_join(options->seeds);
}

/* False: *error says what of the settings or their files can't be used. */
static bool create_transport(ConsensusWorker *consensus, char error[TRANSPORT_ERROR_MAX])
{
	const struct formation_options *formation = &consensus->formation.options;
	struct transport_options options = {
		.node_id = formation->node_id,
		.store_id = formation->store_id,
		.run = consensus->state.run,
		.nonce = consensus->nonce,
		.seed = consensus->seed,
		.features = formation->features,
		.election_timeout_ms = (uint32_t) paxoskv_election_timeout,
		.connect_timeout_ms = connect_timeout_ms(),
		.ping_interval_ms = (uint32_t) paxoskv_election_timeout / 2,
		.faults = faults_now(),
		.log = log_transport,
	};
	char secret[TRANSPORT_SECRET_MAX + 1];
	const char *trouble;

	strlcpy(options.cluster_name, formation->cluster_name, sizeof(options.cluster_name));
	(void) own_address(options.address);
	set_peers(consensus, &options);
	set_listen(consensus, &options);
	trouble = credentials_read(secret, &options.secret_length, &options.tls);
	options.secret = options.secret_length > 0 ? (uint8_t *) secret : NULL;
	if (trouble != NULL)
		strlcpy(error, trouble, TRANSPORT_ERROR_MAX);
	else
		consensus->transport = transport_create(&options, error);
	explicit_bzero(secret, sizeof(secret));
	if (consensus->transport == NULL)
		return false;
	transport_require_version(consensus->transport, Max(shmem_cluster_version(), VERSION_OLDEST));
	set_hints(consensus);
	if (consensus->core != NULL)
		transport_set_members(consensus->transport, &consensus->config);
	return true;
}

static bool needs_transport(ConsensusWorker *consensus)
{
	const struct formation *formation = &consensus->formation;
	/* Who formed a cluster of one is reached by others only if he says where: then they can join him. */
	bool never_had_others =
		formation_alone(formation) && (formation->proposal.epoch <= 1 || formation->proposal.first_members);

	return consensus->transport == NULL && (!never_had_others || paxoskv_listen[0] != '\0');
}

void network_start(ConsensusWorker *consensus)
{
	char error[TRANSPORT_ERROR_MAX];

	if (!needs_transport(consensus))
		return;
	credentials_require(consensus);
	if (!create_transport(consensus, error))
		consensus_stay_dormant(consensus, "dormant", ADMIT_DORMANT, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
							   "could not set up connections to other nodes", error, NULL);
}

void network_reload(ConsensusWorker *consensus)
{
	struct transport_faults faults = faults_now();
	char error[TRANSPORT_ERROR_MAX];

	if (consensus->transport != NULL)
	{
		transport_set_faults(consensus->transport, &faults);
		credentials_reload(consensus);
	}
	/* Not before the start has come so far.  A cluster of one goes on alone where its settings are no good. */
	else if (consensus->formation.options.node_id != 0 && needs_transport(consensus))
		credentials_report(consensus, create_transport(consensus, error) ? NULL : error);
	else
		credentials_report(consensus, NULL); /* nothing is to be listened to any more */
}
