/*
 * find_log.c - there is no log where this server is to have it: a new one is made only for a database that follows none.
 *
 * pg_upgrade leaves the log in the old server's data directory, which its delete_old_cluster.sh removes.  The database knows
 * where that was (apply/log_location.c), and the new server takes the log over at its first start.  A copy of a data directory
 * knows it, too, and must leave the log to its server: that has the copy's system identifier, which pg_upgrade changes.
 */
#include "postgres.h"

#include <errno.h>

#include "lib/stringinfo.h"

#include "store/consensus/consensus.h"
#include "store/shared/settings.h"

#define PUT_BACK "Move the original log directory back"
#define OR_JOIN "If it is lost, " JOIN_ANEW

/* The apply worker reads it from the tables.  False: it follows none. */
static bool database_follows(ConsensusWorker *consensus, struct paxos_id *store_id, LogPlace *place)
{
	const ApplyReport *report = &paxos_shared->report;
	DatabaseState database;
	bool has_state;

	for (;;)
	{
		LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
		database = report->database;
		has_state = report->has_state;
		*store_id = report->store_id;
		*place = report->log_place;
		LWLockRelease(paxos_shared->status_lock);
		database_check_version(consensus);
		if (database != DATABASE_UNKNOWN && database != STATE_UNREADABLE && database != EXTENSION_TOO_OLD)
			return has_state;
		consensus_wait_refusing(consensus, true, compat_wait_event("PaxoskvStart"));
	}
}

/* For a shell. */
static void append_quoted(StringInfo text, const char *path)
{
	appendStringInfoChar(text, '\'');
	for (; *path != '\0'; path++)
	{
		if (*path == '\'')
			appendStringInfoString(text, "'\\'");
		appendStringInfoChar(text, *path);
	}
	appendStringInfoChar(text, '\'');
}

pg_noreturn static void refuse(ConsensusWorker *consensus, const char *detail, const char *hint)
{
	consensus_stay_dormant(consensus, "outsider", ADMIT_OUTSIDER, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
						   "the database belongs to a different log directory", detail, hint);
}

/* With the command that moves it; from: the old place, as a shell takes it. */
pg_noreturn static void refuse_to_begin(ConsensusWorker *consensus, const char *detail, const char *from)
{
	StringInfoData hint;

	initStringInfo(&hint);
	appendStringInfo(&hint, PUT_BACK ": stop this server, run mv -T %s ", from);
	append_quoted(&hint, consensus->log_directory);
	appendStringInfoString(&hint, ", and start it again. " OR_JOIN);
	refuse(consensus, detail, hint.data);
}

static void refuse_missing(ConsensusWorker *consensus, const LogPlace *place)
{
	StringInfoData detail;
	StringInfoData from;

	initStringInfo(&detail);
	initStringInfo(&from);
	appendStringInfo(&detail, "There is no log in \"%s\"", consensus->log_directory);
	if (place->directory[0] == '\0')
	{
		appendStringInfoString(&detail, ". After pg_upgrade it is still in the old data directory.");
		refuse_to_begin(consensus, detail.data, "OLD_DATA_DIRECTORY/paxoskv/pgsql_tmp_log");
	}
	if (strcmp(place->directory, consensus->log_directory) == 0)
	{
		appendStringInfoString(&detail, ", its last known location.");
		refuse(consensus, detail.data,
			   PUT_BACK "; never use a backup of it. If this server was upgraded with pg_upgrade, the new "
						"server has the log. " OR_JOIN);
	}
	appendStringInfo(&detail, "; it was last in \"%s\"", place->directory);
	if (plog_is_used(place->directory, file_ops_posix()))
	{
		appendStringInfoString(&detail, ", where another server is using it.");
		refuse(consensus, detail.data,
			   "A copy of a node cannot take part in the cluster. To replace the original node with this "
			   "server, stop the original, " JOIN_ANEW);
	}
	appendStringInfoChar(&detail, '.');
	append_quoted(&from, place->directory);
	refuse_to_begin(consensus, detail.data, from.data);
}

/* False: it can't be moved there. */
static bool take_over(ConsensusWorker *consensus, const struct paxos_id *store_id, const LogPlace *place)
{
	struct plog_error error;
	enum plog_code code =
		plog_move(place->directory, consensus->log_directory, file_ops_posix(), store_id, &error);

	if (code == PLOG_OK)
		ereport(LOG, (errmsg("paxoskv moved its log from the old data directory after pg_upgrade"),
					  errdetail("The log was moved from \"%s\" to \"%s\".", place->directory,
								consensus->log_directory)));
	else if (code == PLOG_LOCKED)
	{
		char detail[sizeof(error.message) + 2];

		snprintf(detail, sizeof(detail), "%s.", error.message);
		consensus_begin_sentence(detail);
		refuse(consensus, detail,
			   "Shut down the old server permanently, then restart this one, which takes over the log.");
	}
	else
		ereport(LOG, (errmsg("paxoskv could not move its log from the old data directory after pg_upgrade"),
					  errdetail("%s.", error.message)));
	return code == PLOG_OK;
}

void find_log(ConsensusWorker *consensus)
{
	struct paxos_id store_id;
	LogPlace place;

	if (!state_machine->is_in_tables || plog_is_there(consensus->log_directory, file_ops_posix()) ||
		!database_follows(consensus, &store_id, &place))
		return;
	if (place.upgraded && plog_is_there(place.directory, file_ops_posix()))
	{
		if (take_over(consensus, &store_id, &place))
			return;
	}
	else if (paxoskv_join[0] != '\0') /* J2: its log is lost, and it joins again with the rows that it has */
		return;
	refuse_missing(consensus, &place);
}
