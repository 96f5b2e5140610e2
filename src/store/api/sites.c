/*
 * sites.c - paxos_alter_node() and paxos_set_write_quorum(); views paxoskv.zones and paxoskv.quorums.
 */
#include "postgres.h"

#include "fmgr.h"
#include "funcapi.h"
#include "parser/scansup.h"

#include "store/api/arguments.h"
#include "store/api/result.h"
#include "store/client/sites.h"
#include "libs/command/placement.h"

PG_FUNCTION_INFO_V1(paxos_alter_node);
PG_FUNCTION_INFO_V1(paxos_set_write_quorum);
PG_FUNCTION_INFO_V1(paxoskv_read_zones);
PG_FUNCTION_INFO_V1(paxoskv_read_quorums);

#define ZONE_COLUMNS 5
#define QUORUMS_COLUMNS 4

/* ---------------------------------------------------------------- arguments */

/* Surrounding white space is dropped, as it would make a second zone that looks like the first. */
static void zone_argument(FunctionCallInfo fcinfo, int position, char zone[ZONE_MAX + 1])
{
	TextArgument text = sql_text_of_datum(PG_GETARG_DATUM(position));
	const char *start = text.data;
	const char *end = text.data + text.length;

	while (start < end && scanner_isspace(*start))
		start++;
	while (start < end && scanner_isspace(end[-1]))
		end--;
	if (end - start > ZONE_MAX)
		ereport(ERROR, (errcode(ERRCODE_NAME_TOO_LONG), errmsg("zone name is too long"),
						errdetail("It has %d bytes, and the limit is %d.", (int) (end - start), ZONE_MAX)));
	for (const char *at = start; at < end; at++)
		if ((unsigned char) *at < ' ' || *at == '\x7f')
			ereport(ERROR, (errcode(ERRCODE_INVALID_PARAMETER_VALUE),
							errmsg("a zone name cannot contain control characters")));
	memcpy(zone, start, end - start);
	zone[end - start] = '\0';
}

static int32 preference_argument(FunctionCallInfo fcinfo, int position)
{
	int32 preference = PG_GETARG_INT32(position);

	if (preference < -PREFERENCE_MAX || preference > PREFERENCE_MAX)
		ereport(ERROR, (errcode(ERRCODE_INVALID_PARAMETER_VALUE),
						errmsg("parameter \"preference\" must be between %d and %d", -PREFERENCE_MAX,
							   PREFERENCE_MAX)));
	return preference;
}

/* ---------------------------------------------------------------- functions */

Datum paxos_alter_node(PG_FUNCTION_ARGS)
{
	NodeAlteration alteration = {.sets = {[NODE_OPTION_ZONE] = !PG_ARGISNULL(1),
										  [NODE_OPTION_PREFERENCE] = !PG_ARGISNULL(2),
										  [NODE_OPTION_REPLICA] = !PG_ARGISNULL(3)}};
	TextArgument request_id;
	uint64 epoch;

	client_require_database();
	client_check_may_write("paxos_alter_node()");
	alteration.options.node_id = sql_node_argument(fcinfo, 0, "node_id");
	if (PG_ARGISNULL(1) && PG_ARGISNULL(2) && PG_ARGISNULL(3))
		ereport(
			ERROR,
			(errcode(ERRCODE_INVALID_PARAMETER_VALUE), errmsg("no option of the node was specified"),
			 errhint(
				 "Pass \"zone\", \"preference\" or \"voter\". To clear the zone, pass an empty string.")));
	if (!PG_ARGISNULL(1))
		zone_argument(fcinfo, 1, alteration.options.zone);
	if (!PG_ARGISNULL(2))
		alteration.options.preference = preference_argument(fcinfo, 2);
	alteration.options.replica = !PG_ARGISNULL(3) && !PG_GETARG_BOOL(3);
	request_id = sql_request_id_argument(fcinfo, 4);
	epoch = client_alter_node(&alteration, request_id.data, request_id.length);
	if (!PG_ARGISNULL(1) || !PG_ARGISNULL(3))
		client_warn_about_zones();
	PG_RETURN_INT64((int64) epoch);
}

Datum paxos_set_write_quorum(PG_FUNCTION_ARGS)
{
	int32 size = PG_ARGISNULL(0) ? 0 : PG_GETARG_INT32(0);
	TextArgument request_id;
	uint64 epoch;

	client_require_database();
	client_check_may_write("paxos_set_write_quorum()");
	if (!PG_ARGISNULL(0) && size < 2)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE), errmsg("the write quorum must be at least 2"),
				 errdetail("Otherwise the loss of one disk could lose acknowledged writes."),
				 errhint("Pass NULL for a majority.")));
	request_id = sql_request_id_argument(fcinfo, 1);
	epoch = client_set_write_quorum((uint32) size, request_id.data, request_id.length);
	client_warn_about_zones();
	PG_RETURN_INT64((int64) epoch);
}

/* ---------------------------------------------------------------- views */

/* The rows of view paxoskv.zones; there are none until some member has a zone. */
Datum paxoskv_read_zones(PG_FUNCTION_ARGS)
{
	MembersView *view = palloc0(sizeof(MembersView));
	struct placement placement;

	InitMaterializedSRF(fcinfo, 0);
	client_copy_members(view);
	(void) client_read_declared_on_standby(&view->config.cluster_id, &view->declared);
	placement_of(&placement, &view->config, &view->declared, NULL);
	if (placement.n_zones == 1 && placement.zones[0].name[0] == '\0')
		PG_RETURN_NULL();
	for (uint32 i = 0; i < placement.n_zones; i++)
	{
		const struct zone *zone = &placement.zones[i];
		RowBuilder row = row_begin(ZONE_COLUMNS);

		row_add_text_or_null(&row, zone->name);
		row_add_int32(&row, zone->voters);
		row_add_int32(&row, zone->replicas);
		row_add_bool(&row, zone_commits_alone(&placement, zone));
		row_add_bool(&row, zone_is_dispensable(&placement, zone));
		row_put(fcinfo, &row);
	}
	PG_RETURN_NULL();
}

/* The row of view paxoskv.quorums; all NULL while this node is in no cluster. */
Datum paxoskv_read_quorums(PG_FUNCTION_ARGS)
{
	MembersView *view = palloc0(sizeof(MembersView));
	RowBuilder row = row_begin(QUORUMS_COLUMNS);
	struct quorums quorums;

	client_copy_members(view);
	if (view->config.n_members == 0)
		PG_RETURN_NULL();
	quorums = quorums_of(&view->config);
	row_add_int32(&row, quorums.voters);
	row_add_int32(&row, quorums.write);
	row_add_int32(&row, quorums.election);
	row_add_int32_or_null(&row, view->declared.write_quorum);
	return row_as_result(&row, fcinfo);
}
