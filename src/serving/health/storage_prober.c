/*
 * storage_prober.c - the background worker that repeats a failed access to the database's files until it works (M34).
 *
 * A former primary no longer gets the queries that failed.  Without this worker it would soon look healthy, with its damaged page still
 * there.  It is a process of its own because a bad sector can block a read for a long time.
 */
#include "postgres.h"

#include <unistd.h>

#include "access/relation.h"
#include "catalog/pg_tablespace.h"
#include "common/file_utils.h"
#include "storage/bufmgr.h"
#include "storage/fd.h"
#include "storage/smgr.h"
#include "utils/fmgrprotos.h"
#include "utils/rel.h"

#include "pg_compat.h"
#include "store/shared/storage_faults.h"
#include "store/shared/workers.h"

#define PROBE_INTERVAL_MS 1000
#define DIGITS "0123456789"
#define TABLESPACES "pg_tblspc/"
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
	StorageLead lead;
	Place place;
	bool is_confirmed;
	bool is_truncated; /* later insertions make the blocks readable, but do not bring their rows back */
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
	const char *database = psprintf("/%u/", MyDatabaseId);
	char *tablespace = strstr(lead.message, TABLESPACES);
	char *path = strstr(lead.message, database);
	char *end;

	if (path == NULL)
		return place;
	place.file = (Oid) strtoul(path + strlen(database), &end, 10);
	if (*end == '_')
		end += 1 + forkname_chars(end + 1, &place.fork);
	place.tablespace = tablespace != NULL ? atooid(tablespace + strlen(TABLESPACES)) : DEFAULTTABLESPACE_OID;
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
static void save_fault(const Prober *prober)
{
	FILE *file = AllocateFile(STORAGE_FAULT_FILE, "w");

	if (file == NULL)
		return;
	fprintf(file, "%d %d %d %s\n", FAULT_VERSION, prober->is_truncated, prober->lead.sqlstate,
			prober->lead.message);
	if (fflush(file) == 0)
		(void) pg_fsync(fileno(file));
	(void) FreeFile(file);
}

/* Even an unreadable file counts as a fault, which the first probe then finds repaired. */
static void load_fault(Prober *prober)
{
	FILE *file = AllocateFile(STORAGE_FAULT_FILE, "r");
	char line[2 * sizeof(StorageLead)];
	char *rest = line;

	if (file == NULL)
		return;
	if (fgets(line, sizeof(line), file) != NULL && strtol(rest, &rest, 10) == FAULT_VERSION)
	{
		prober->is_truncated = strtol(rest, &rest, 10) != 0;
		prober->lead.sqlstate = (int) strtol(rest, &rest, 10);
		strlcpy(prober->lead.message, rest, sizeof(prober->lead.message));
	}
	(void) FreeFile(file);
	prober->place = parse_place(prober->lead);
	prober->is_confirmed = true;
}

/* ---------------------------------------------------------------- probing */

/* Returns InvalidOid if there is none.  The C function behind this one was renamed in PostgreSQL 16. */
static Oid find_relation(const Place *place)
{
	LOCAL_FCINFO(call, 2);

	InitFunctionCallInfoData(*call, NULL, 2, InvalidOid, NULL, NULL);
	call->args[0] = (NullableDatum){.value = ObjectIdGetDatum(place->tablespace)};
	call->args[1] = (NullableDatum){.value = ObjectIdGetDatum(place->file)};
	return DatumGetObjectId(pg_filenode_relation(call));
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
	const char *path =
		psprintf("%s/" PG_TEMP_FILE_PREFIX "_paxoskv", GetDatabasePath(MyDatabaseId, tablespace));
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
						  !(prober->is_truncated && OidIsValid(find_relation(&prober->place)));
	worker_end_transaction();
}

static long take_turn(void *state, bool has_new_settings)
{
	Prober *prober = state;
	const ErrorData *error;
	StorageLead lead;
	bool fails;

	if (!prober->is_confirmed)
	{
		if (!storage_take_lead(&lead))
			return WORKER_DONE;
		*prober = (Prober){.lead = lead, .place = parse_place(lead)};
	}
	/* Another kind of error, such as a lock timeout, decides nothing. */
	if ((error = worker_try(probe, prober)) != NULL)
		fails = prober->is_confirmed || storage_classify(error) != STORAGE_UNRELATED;
	else
		fails = !prober->is_repaired;
	prober->is_truncated |= error != NULL && error->sqlerrcode == ERRCODE_DATA_CORRUPTED &&
							storage_classify(error) == STORAGE_DOUBTFUL;
	if (fails)
		storage_note_failure();
	else if (prober->is_confirmed)
	{
		(void) unlink(STORAGE_FAULT_FILE);
		storage_note_repair();
	}
	if (fails && !prober->is_confirmed)
	{
		save_fault(prober);
		ereport(
			LOG,
			(errmsg("paxoskv has found that this node's storage is failing: %s",
					error != NULL ? error->message : "could not write to the database's directory"),
			 errhint(
				 "Repair the disk. If data is damaged, call paxos_resync() on this node, or replace it.")));
	}
	prober->is_confirmed = fails;
	return PROBE_INTERVAL_MS;
}

void paxoskv_storage_prober_main(Datum arg)
{
	Prober prober = {0};

	worker_start(NULL);
	load_fault(&prober);
	worker_loop(take_turn, &prober);
}
