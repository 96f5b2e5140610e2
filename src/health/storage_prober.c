/*
 * storage_prober.c - the background worker that repeats a failed access to the database's files until it works (M34).
 *
 * A former primary no longer gets the queries that failed.  Without this worker it would soon look healthy, with its damaged page still
 * there.  It is a process of its own because a bad sector can block a read for a long time.  In physical mode, it opens the
 * database that the damaged file belongs to, and also runs on a standby.
 */
#include "postgres.h"

#include <sys/stat.h>
#include <unistd.h>

#include "access/relation.h"
#include "access/xlog.h"
#include "catalog/pg_tablespace.h"
#include "common/file_utils.h"
#include "storage/bufmgr.h"
#include "storage/fd.h"
#include "storage/smgr.h"
#include "utils/fmgrprotos.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/timestamp.h"

#include "pg_compat.h"
#include "store/shared/settings.h"
#include "store/shared/storage_faults.h"
#include "store/shared/workers.h"

#define PROBE_INTERVAL_MS 1000
/* An empty file, whose time is that of the last handover for a fault that could not be reproduced. */
#define HANDOVER_FILE "pgsql_tmp_paxoskv_handover"
#define HANDOVER_PAUSE_S SECS_PER_HOUR
#define DIGITS "0123456789"
#define TABLESPACES "pg_tblspc/"
#define SHARED_CATALOGS "global/"
/* PostgreSQL reads no more blocks at once. */
#define BLOCKS_MAX 128

typedef struct Place
{
	Oid tablespace;
	Oid file; /* InvalidOid if the error names no file of this database */
	ForkNumber fork;
	BlockNumber first; /* InvalidBlockNumber if it names no block */
	BlockNumber last;
	bool must_exist; /* a file that ends before these blocks has been truncated */
} Place;

typedef struct Prober
{
	StorageFault fault;
	Place place;
	bool is_repaired;
} Prober;

/* ---------------------------------------------------------------- finding the place */

static void parse_blocks(const char *message, Place *place)
{
	const char *range = strstr(message, "..");
	const char *number = range != NULL ? range : strpbrk(message, DIGITS);

	if (number == NULL)
		return;
	while (number > message && isdigit((unsigned char) number[-1]))
		number--;
	place->first = place->last = atooid(number);
	if (range != NULL)
		place->last = Min(atooid(range + 2), place->first + BLOCKS_MAX);
}

/* An error has no fields for its file and block.  Its message may be translated, so only the path and the numbers are of use. */
static Place parse_place(StorageLead lead)
{
	Place place = {.tablespace = MyDatabaseTableSpace,
				   .fork = MAIN_FORKNUM,
				   .first = InvalidBlockNumber,
				   .must_exist = lead.sqlstate == ERRCODE_DATA_CORRUPTED};
	bool is_shared = paxoskv_physical && strstr(lead.message, SHARED_CATALOGS) != NULL;
	const char *directory = is_shared ? SHARED_CATALOGS : psprintf("/%u/", MyDatabaseId);
	char *tablespace = strstr(lead.message, TABLESPACES);
	char *path = strstr(lead.message, directory);
	char *end;

	if (path == NULL)
		return place;
	place.file = (Oid) strtoul(path + strlen(directory), &end, 10);
	if (*end == '_')
		end += 1 + forkname_chars(end + 1, &place.fork);
	if (tablespace != NULL)
		place.tablespace = atooid(tablespace + strlen(TABLESPACES));
	else
		place.tablespace = is_shared ? GLOBALTABLESPACE_OID : DEFAULTTABLESPACE_OID;
	end += strspn(end, "." DIGITS);
	for (char *next = tablespace != NULL ? tablespace : path; next < end; next++)
		*next = ' ';
	parse_blocks(lead.message, &place);
	return place;
}

/* ---------------------------------------------------------------- across restarts */

/* The file has one line: the format's version, whether the relation was truncated, the SQLSTATE as a number, and the message. */
#define FAULT_VERSION 1

/* The disk is failing, so this may fail too.  A restart then forgets the fault. */
static void save_fault(const StorageFault *fault)
{
	FILE *file = AllocateFile(STORAGE_FAULT_FILE, "w");

	if (file == NULL)
		return;
	fprintf(file, "%d %d %d %s\n", FAULT_VERSION, fault->is_truncated, fault->lead.sqlstate,
			fault->lead.message);
	if (fflush(file) == 0)
		(void) pg_fsync(fileno(file));
	(void) FreeFile(file);
}

/* Even an unreadable file counts as a fault, which the first probe then finds repaired. */
static void load_fault(StorageFault *fault)
{
	FILE *file = AllocateFile(STORAGE_FAULT_FILE, "r");
	char line[2 * sizeof(StorageLead)];
	char *rest = line;

	if (file == NULL)
		return;
	if (fgets(line, sizeof(line), file) != NULL && strtol(rest, &rest, 10) == FAULT_VERSION)
	{
		fault->is_truncated = strtol(rest, &rest, 10) != 0;
		fault->lead.sqlstate = (int) strtol(rest, &rest, 10);
		strlcpy(fault->lead.message, rest, sizeof(fault->lead.message));
	}
	(void) FreeFile(file);
	fault->is_confirmed = true;
}

/* ---------------------------------------------------------------- probing */

/* Returns InvalidOid if there is none.  The C function behind this one was renamed in PostgreSQL 16. */
static Oid find_relation(const Place *place)
{
	LOCAL_FCINFO(call, 2);
	Oid id;

	InitFunctionCallInfoData(*call, NULL, 2, InvalidOid, NULL, NULL);
	call->args[0] = (NullableDatum){.value = ObjectIdGetDatum(place->tablespace)};
	call->args[1] = (NullableDatum){.value = ObjectIdGetDatum(place->file)};
	id = DatumGetObjectId(pg_filenode_relation(call));
	/* A standby has no contents for an unlogged relation, and its promotion recreates them. */
	if (OidIsValid(id) && RecoveryInProgress() && get_rel_persistence(id) != RELPERSISTENCE_PERMANENT)
		return InvalidOid;
	return id;
}

/* A file that no committed relation uses is of no concern.  That rules out a failed CREATE INDEX, and ends the fault after a rebuild. */
static void read_blocks(const Place *place)
{
	Oid id = find_relation(place);
	Relation relation = OidIsValid(id) ? try_relation_open(id, AccessShareLock) : NULL;

	if (relation == NULL)
		return;
	/* An open file would hide that it has been deleted or replaced. */
	smgrreleaseall();
	if (find_relation(place) == id &&
		(place->fork == MAIN_FORKNUM ||
		 (place->fork != InvalidForkNumber && smgrexists(RelationGetSmgr(relation), place->fork))))
	{
		BlockNumber n_blocks = RelationGetNumberOfBlocksInFork(relation, place->fork);

		for (BlockNumber block = place->first; block <= place->last && block != InvalidBlockNumber; block++)
			if (block < n_blocks || place->must_exist)
				ReleaseBuffer(ReadBufferExtended(relation, place->fork, block, RBM_NORMAL, NULL));
	}
	relation_close(relation, AccessShareLock);
}

/* Backups skip a file with this prefix.  A lack of space has a check of its own. */
static bool can_write(Oid tablespace)
{
	Oid database = tablespace != GLOBALTABLESPACE_OID ? MyDatabaseId : InvalidOid;
	const char *path = psprintf("%s/" PG_TEMP_FILE_PREFIX "_paxoskv", GetDatabasePath(database, tablespace));
	int file = OpenTransientFile(path, O_WRONLY | O_CREAT | PG_BINARY);
	int error = file < 0 || write(file, "", 1) < 0 || pg_fdatasync(file) != 0 ? errno : 0;

	if (file >= 0)
		(void) CloseTransientFile(file);
	(void) unlink(path);
	return error != EIO && error != EROFS && error != EACCES;
}

static void probe(void *state)
{
	Prober *prober = state;

	worker_begin_transaction("testing the storage");
	read_blocks(&prober->place);
	prober->is_repaired = can_write(prober->place.tablespace) &&
						  !(prober->fault.is_truncated && OidIsValid(find_relation(&prober->place)));
	worker_end_transaction();
}

static void report_fault(const ErrorData *error)
{
	ereport(
		LOG,
		(errmsg("paxoskv has found that this node's storage is failing: %s",
				error != NULL ? error->message : "could not write to the database's directory"),
		 paxoskv_physical
			 ? errhint("Repair the disk. If data is damaged, create the file paxoskv_replace.signal in this "
					   "node's data directory once it is a standby.")
			 : errhint(
				   "Repair the disk. If data is damaged, call paxos_resync() on this node, or replace it.")));
}

/*
 * Damage that the prober cannot reproduce, such as a zeroed index page, is forgotten in the restart that follows a handover.  If all nodes
 * have it, the primary would go around the cluster forever.  So each node hands over for that reason only once in a while.
 */
static bool may_hand_over_again(void)
{
	struct stat status;
	FILE *file;

	if (stat(HANDOVER_FILE, &status) == 0 && status.st_mtime > time(NULL) - HANDOVER_PAUSE_S)
		return status.st_mtime > timestamptz_to_time_t(PgStartTime);
	if (!RecoveryInProgress() && (file = AllocateFile(HANDOVER_FILE, "w")) != NULL)
		(void) FreeFile(file);
	return true;
}

static void conclude(StorageFault *fault, bool fails)
{
	bool is_awaited = paxoskv_physical && storage_end_examination();

	if (fails)
		storage_note_failure();
	else if (fault->is_confirmed)
	{
		(void) unlink(STORAGE_FAULT_FILE);
		storage_note_repair();
	}
	else if (is_awaited && (fault->lead.sqlstate == ERRCODE_IO_ERROR || may_hand_over_again()))
		storage_note_failure();
	fault->is_confirmed = fails;
	if (paxoskv_physical)
		storage_remember_fault(fault);
}

static void test_fault(Prober *prober)
{
	StorageFault *fault = &prober->fault;
	const ErrorData *error;
	bool fails;

	prober->place = parse_place(fault->lead);
	/* Another kind of error, such as a lock timeout, decides nothing. */
	if ((error = worker_try(probe, prober)) != NULL)
		fails = fault->is_confirmed || storage_classify(error) != STORAGE_UNRELATED;
	else
		fails = !prober->is_repaired;
	fault->is_truncated |= error != NULL && error->sqlerrcode == ERRCODE_DATA_CORRUPTED &&
						   storage_classify(error) == STORAGE_DOUBTFUL;
	if (fails && !fault->is_confirmed)
	{
		/* Saving the fault can take long on this disk, but in physical mode a handover would interrupt it. */
		if (!paxoskv_physical)
			storage_note_failure();
		save_fault(fault);
		report_fault(error);
	}
	conclude(fault, fails);
}

/* Returns false if there is nothing to test. */
static bool choose_fault(StorageFault *fault)
{
	if (fault->is_confirmed)
		return true;
	*fault = (StorageFault){0};
	return storage_take_lead(&fault->lead);
}

static long take_turn(void *state, bool has_new_settings)
{
	Prober *prober = state;

	if (!choose_fault(&prober->fault))
		return WORKER_DONE;
	test_fault(prober);
	return PROBE_INTERVAL_MS;
}

/* ---------------------------------------------------------------- in any database */

/* An error while the database is being opened ends the process, so only a context callback can see it.  A fault ends with its database. */
static void judge_connection_error(void *argument)
{
	StorageFault *fault = argument;
	int sqlstate = geterrcode();

	/* PostgreSQL knows the tablespace only if the database exists, so its directory must be missing. */
	if (sqlstate == ERRCODE_UNDEFINED_DATABASE && OidIsValid(MyDatabaseTableSpace) &&
		access(GetDatabasePath(MyDatabaseId, MyDatabaseTableSpace), F_OK) != 0)
		sqlstate = ERRCODE_UNDEFINED_FILE;
	if (sqlstate == ERRCODE_UNDEFINED_DATABASE || sqlstate == ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE)
		conclude(fault, false);
	else if (fault->is_confirmed)
		conclude(fault, true);
	else if (sqlstate == ERRCODE_DATA_CORRUPTED || sqlstate == ERRCODE_INDEX_CORRUPTED ||
			 sqlstate == ERRCODE_IO_ERROR || sqlstate == ERRCODE_UNDEFINED_FILE ||
			 sqlstate == ERRCODE_INSUFFICIENT_PRIVILEGE)
	{
		save_fault(fault);
		conclude(fault, true);
	}
}

static void test_in_own_database(Prober *prober)
{
	ErrorContextCallback callback = {error_context_stack, judge_connection_error, &prober->fault};

	error_context_stack = &callback;
	worker_connect(storage_database_of(&prober->fault.lead));
	error_context_stack = callback.previous;
	test_fault(prober);
}

void paxoskv_storage_prober_main(Datum arg)
{
	Prober prober = {.fault = storage_recall_fault()};

	worker_start(NULL);
	if (!prober.fault.is_confirmed)
		load_fault(&prober.fault);
	if (!paxoskv_physical)
	{
		worker_connect(InvalidOid);
		worker_loop(take_turn, &prober);
	}
	else if (choose_fault(&prober.fault))
		test_in_own_database(&prober);
}
