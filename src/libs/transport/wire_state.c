/*
 * wire_state.c - struct state_message as protobuf, and back (PROTOCOL T3).
 */
#include "libs/transport/wire_state.h"

#include <string.h>

#include "libs/transport/arena.h"
#include "libs/transport/paxoskv.pb-c.h"
#include "libs/transport/wire_formation.h"

#define HASH_BYTES 16

/* ---------------------------------------------------------------- encode */

/* A point and its hash's bytes. */
struct point_parts
{
	Paxoskv__StatePoint point;
	uint8_t hash[HASH_BYTES];
};

static void put_point(struct point_parts *parts, const struct state_point *from)
{
	Paxoskv__StatePoint *to = &parts->point;

	paxoskv__state_point__init(to);
	to->slot = from->slot;
	to->rows = from->rows;
	state_hash_to_bytes(from->hash, parts->hash);
	to->hash = (ProtobufCBinaryData){HASH_BYTES, parts->hash};
}

static void put_vitals(Paxoskv__State *to, const struct state_message *message)
{
	to->vitals = message->vitals;
	to->relay_roles = message->relay_roles;
	to->connections = message->connections;
	to->connection_limit = message->connection_limit;
	to->vitals_asked = message->vitals_asked;
	to->vitals_answered = message->vitals_answered;
	to->configuration = (char *) message->configuration;
	to->certificate_ends_at = message->details.certificate_ends_at;
	to->ssl_ends_at = message->details.ssl_ends_at;
	to->wal_limit = message->details.wal_limit;
	to->replay_lag_ms = message->details.replay_lag_ms;
	to->backlog_ms = message->details.backlog_ms;
	to->stall_ms = message->details.stall_ms;
	to->archive_left_s = message->details.archive_left_s;
	to->replay_error = (char *) message->details.replay_error;
	to->uptime_s = message->details.uptime_s;
	to->pending_restarts = message->details.pending_restarts;
	to->idle_slot = (char *) message->details.idle_slot;
	to->missing_slot = (char *) message->details.missing_slot;
	to->slots = message->details.slots;
	to->catalog_xmin = message->details.catalog_xmin;
	to->transfer_blocker = message->details.transfer_blocker;
	to->server_version = message->details.server_version;
	to->expiry_behind_ms = message->details.cleanup[BACKLOG_EXPIRY].lasted_ms;
	to->expiry_partition = (char *) message->details.cleanup[BACKLOG_EXPIRY].partition;
	to->history_behind_ms = message->details.cleanup[BACKLOG_HISTORY].lasted_ms;
	to->history_partition = (char *) message->details.cleanup[BACKLOG_HISTORY].partition;
}

struct login_parts
{
	Paxoskv__Login logins[STATE_LOGINS_MAX];
	Paxoskv__Login *list[STATE_LOGINS_MAX];
};

static void put_logins(Paxoskv__State *to, struct login_parts *parts, const struct state_details *details)
{
	to->reload_mark = details->reload_mark;
	to->logins = parts->list;
	for (const struct login_result *from = details->logins; from < details->logins + STATE_LOGINS_MAX; from++)
	{
		Paxoskv__Login *login = &parts->logins[to->n_logins];

		if (from->node_id == 0)
			continue;
		paxoskv__login__init(login);
		login->node_id = from->node_id;
		login->outcome = from->outcome;
		login->reload_mark = from->reload_mark;
		login->purpose = from->purpose;
		login->is_lasting = from->is_lasting != 0;
		login->reason = (char *) from->reason;
		login->hint = (char *) from->hint;
		parts->list[to->n_logins++] = login;
	}
}

static void put_configuration(Paxoskv__ConfigurationReport *to, const struct configuration_report *from)
{
	paxoskv__configuration_report__init(to);
	to->slot = from->slot;
	to->version = from->version;
	to->problem = (char *) from->problem;
	to->checked = from->checked;
	to->refusal = (char *) from->refusal;
	to->overridden = (char *) from->overridden;
	to->pending = (char *) from->pending;
	to->only_lowers = from->only_lowers != 0;
	to->started_at = from->started_at;
	to->port = from->port;
	to->restart_id = from->order.node_id;
	to->restart_started_at = from->order.started_at;
	to->restart_lowers = from->order.lowers != 0;
	to->ineffective = (char *) from->ineffective;
	to->start_problem = (char *) from->start_problem;
	to->restore_version = from->restore.version;
	to->restore_replaces = from->restore.replaces;
}

bool wire_encode_state(const struct state_message *message, const struct paxos_id *cluster_id,
					   struct wire_encoded *out)
{
	struct point_parts points[STATE_POINTS_MAX], kept, found;
	Paxoskv__StatePoint *list[STATE_POINTS_MAX];
	Paxoskv__StateRecount recount = PAXOSKV__STATE_RECOUNT__INIT;
	Paxoskv__State to = PAXOSKV__STATE__INIT;
	Paxoskv__ConfigurationReport configuration;
	struct login_parts logins;

	to.from = message->from;
	to.to = message->to;
	to.cluster_id = wire_put_id(cluster_id);
	to.epoch = message->epoch;
	to.diverged = message->diverged;
	to.points = list;
	for (uint32_t i = 0; i < STATE_POINTS_MAX; i++)
	{
		if (message->points.points[i].slot == 0)
			continue;
		put_point(&points[i], &message->points.points[i]);
		list[to.n_points++] = &points[i].point;
	}
	to.asked = message->asked;
	to.asked_slot = message->asked_slot;
	to.answered = message->answered;
	if (message->answered != 0)
	{
		put_point(&kept, &message->recount.kept);
		put_point(&found, &message->recount.found);
		recount.kept = &kept.point;
		recount.found = &found.point;
		recount.differs = message->recount.differs;
		to.recount = &recount;
	}
	to.compares_logs = message->compares_logs;
	to.log_asked = message->log_asked;
	to.log_slot = message->log.first_slot;
	to.n_log_hashes = message->log.n;
	to.log_hashes = (uint64_t *) message->log.hashes;
	to.lost_first = message->lost.first;
	to.lost_last = message->lost.last;
	to.table_support = message->table_support;
	to.stopped = message->stopped;
	to.recoveries = message->recoveries;
	put_vitals(&to, message);
	put_logins(&to, &logins, &message->details);
	put_configuration(&configuration, &message->details.configuration);
	to.shared_configuration = message->details.configuration.port != 0 ? &configuration : NULL;
	/* All texts together can be too long.  The hints have more bytes than the configuration's report, and matter least. */
	for (size_t i = 0; i < to.n_logins && paxoskv__state__get_packed_size(&to) > WIRE_PROTOBUF_MAX; i++)
		logins.logins[i].hint = "";
	if (!wire_put_fixed(out, WIRE_STATE, 0, paxoskv__state__get_packed_size(&to)))
		return false;
	paxoskv__state__pack(&to, out->head + WIRE_FIXED_BYTES);
	return true;
}

/* ---------------------------------------------------------------- decode */

static bool get_point(struct state_point *to, const Paxoskv__StatePoint *from)
{
	if (from == NULL || from->hash.len != HASH_BYTES)
		return false;
	to->slot = from->slot;
	to->rows = from->rows;
	to->hash = state_hash_from_bytes(from->hash.data);
	return true;
}

static bool get_points(struct state_points *to, const Paxoskv__State *from)
{
	if (from->n_points > STATE_POINTS_MAX)
		return false;
	for (size_t i = 0; i < from->n_points; i++)
	{
		/* 0 is no slot, and stands for no point. */
		if (!get_point(&to->points[i], from->points[i]) || to->points[i].slot == 0)
			return false;
	}
	return true;
}

static bool get_recount(struct state_message *m, const Paxoskv__State *from)
{
	if (from->answered == 0)
		return true;
	if (from->recount == NULL)
		return false;
	m->answered = from->answered;
	m->recount.differs = from->recount->differs;
	return get_point(&m->recount.kept, from->recount->kept) &&
		   get_point(&m->recount.found, from->recount->found);
}

static bool get_log(struct state_message *m, const Paxoskv__State *from)
{
	if (from->n_log_hashes > LOG_HASHES_MAX || (from->log_slot == 0 && from->n_log_hashes > 0) ||
		from->log_slot > UINT64_MAX / 2)
		return false;
	m->compares_logs = from->compares_logs;
	m->log_asked = from->log_asked;
	m->log.first_slot = from->log_slot;
	m->log.n = (uint32_t) from->n_log_hashes;
	if (from->n_log_hashes > 0)
		memcpy(m->log.hashes, from->log_hashes, from->n_log_hashes * sizeof(m->log.hashes[0]));
	m->lost = (struct paxos_slots){from->lost_first, from->lost_last};
	return true;
}

/* A later version may send longer texts, which are then ignored. */
static void get_text(char *to, size_t size, const char *from)
{
	if (strlen(from) < size)
		memcpy(to, from, strlen(from) + 1);
}

static void get_vitals(struct state_message *m, const Paxoskv__State *from)
{
	m->vitals = from->vitals;
	m->relay_roles = from->relay_roles;
	m->connections = from->connections;
	m->connection_limit = from->connection_limit;
	m->vitals_asked = from->vitals_asked;
	m->vitals_answered = from->vitals_answered;
	get_text(m->configuration, sizeof(m->configuration), from->configuration);
	m->details.certificate_ends_at = from->certificate_ends_at;
	m->details.ssl_ends_at = from->ssl_ends_at;
	m->details.wal_limit = from->wal_limit;
	m->details.replay_lag_ms = from->replay_lag_ms;
	m->details.backlog_ms = from->backlog_ms;
	m->details.stall_ms = from->stall_ms;
	m->details.archive_left_s = from->archive_left_s;
	get_text(m->details.replay_error, sizeof(m->details.replay_error), from->replay_error);
	m->details.uptime_s = from->uptime_s;
	m->details.pending_restarts = from->pending_restarts;
	get_text(m->details.idle_slot, sizeof(m->details.idle_slot), from->idle_slot);
	get_text(m->details.missing_slot, sizeof(m->details.missing_slot), from->missing_slot);
	m->details.slots = from->slots;
	m->details.catalog_xmin = from->catalog_xmin;
	m->details.transfer_blocker = from->transfer_blocker;
	m->details.server_version = from->server_version;
	m->details.cleanup[BACKLOG_EXPIRY].lasted_ms = from->expiry_behind_ms;
	get_text(m->details.cleanup[BACKLOG_EXPIRY].partition, sizeof(m->details.cleanup[0].partition),
			 from->expiry_partition);
	m->details.cleanup[BACKLOG_HISTORY].lasted_ms = from->history_behind_ms;
	get_text(m->details.cleanup[BACKLOG_HISTORY].partition, sizeof(m->details.cleanup[0].partition),
			 from->history_partition);
}

static void get_logins(struct state_details *details, const Paxoskv__State *from)
{
	details->reload_mark = from->reload_mark;
	for (size_t i = 0; i < from->n_logins && i < STATE_LOGINS_MAX; i++)
	{
		const Paxoskv__Login *login = from->logins[i];
		struct login_result *to = &details->logins[i];

		to->node_id = login->node_id;
		to->outcome = login->outcome;
		to->reload_mark = login->reload_mark;
		to->purpose = login->purpose;
		to->is_lasting = login->is_lasting != 0;
		get_text(to->reason, sizeof(to->reason), login->reason);
		get_text(to->hint, sizeof(to->hint), login->hint);
	}
}

static void get_configuration(struct configuration_report *to, const Paxoskv__ConfigurationReport *from)
{
	if (from == NULL || from->port == 0)
		return;
	to->slot = from->slot;
	to->version = from->version;
	get_text(to->problem, sizeof(to->problem), from->problem);
	to->checked = from->checked;
	get_text(to->refusal, sizeof(to->refusal), from->refusal);
	get_text(to->overridden, sizeof(to->overridden), from->overridden);
	get_text(to->pending, sizeof(to->pending), from->pending);
	to->only_lowers = from->only_lowers != 0;
	to->started_at = from->started_at;
	to->port = from->port;
	to->order.node_id = from->restart_id;
	to->order.started_at = from->restart_started_at;
	to->order.lowers = from->restart_lowers != 0;
	get_text(to->ineffective, sizeof(to->ineffective), from->ineffective);
	get_text(to->start_problem, sizeof(to->start_problem), from->start_problem);
	to->restore = (struct restore_order){from->restore_version, from->restore_replaces};
}

enum wire_result wire_decode_state(const uint8_t *bytes, uint32_t length, struct wire_decoded *d)
{
	struct state_message *m = &d->state;
	struct arena arena;
	Paxoskv__State *from;

	arena_init(&arena, d->arena, sizeof(d->arena));
	from = paxoskv__state__unpack(&arena.allocator, length, bytes);
	if (from == NULL || !wire_get_id(&d->cluster_id, &from->cluster_id))
		return WIRE_MALFORMED;
	memset(m, 0, sizeof(*m));
	m->from = from->from;
	m->to = from->to;
	m->epoch = from->epoch;
	m->diverged = from->diverged;
	m->asked = from->asked;
	m->asked_slot = from->asked_slot;
	m->table_support = from->table_support;
	m->stopped = from->stopped;
	m->recoveries = from->recoveries;
	get_vitals(m, from);
	get_logins(&m->details, from);
	get_configuration(&m->details.configuration, from->shared_configuration);
	return get_points(&m->points, from) && get_recount(m, from) && get_log(m, from) ? WIRE_OK
																					: WIRE_MALFORMED;
}
