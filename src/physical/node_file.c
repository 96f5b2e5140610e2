/*
 * node_file.c - what a node remembers about its own data.
 */
#include "postgres.h"

#include <fcntl.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/file_perm.h"
#include "port/atomics.h"
#include "storage/fd.h"

#include "physical/node_file.h"

#define NODE_FILE NODE_DIRECTORY "/node"
/* "PXKVNOD" and the version.  Like pg_control, the file has the machine's byte order. */
#define NODE_FILE_MAGIC UINT64CONST(0x50584B564E4F4401)

StaticAssertDecl(sizeof(NodeFile) == 16520, "version 0.6.0 checks the size of the file");

NodeFile *node_file = NULL;

static void create(void)
{
	static const NodeFile empty = {.magic = NODE_FILE_MAGIC};
	char directory[] = NODE_DIRECTORY;
	int file;

	errno = ENOSPC;
	if (pg_mkdir_p(directory, pg_dir_create_mode) != 0 ||
		(file = BasicOpenFile(NODE_FILE ".new", O_WRONLY | O_CREAT | O_TRUNC)) < 0 ||
		write(file, &empty, sizeof(empty)) != sizeof(empty) || close(file) != 0)
		ereport(FATAL, (errcode_for_file_access(), errmsg("could not create file \"%s\": %m", NODE_FILE)));
	(void) durable_rename(NODE_FILE ".new", NODE_FILE, FATAL);
	fsync_fname("paxoskv", true);
	fsync_fname(".", true);
}

void node_file_open(void)
{
	struct stat status;
	int file;

	if (access(NODE_FILE, F_OK) != 0 && errno == ENOENT)
		create();
	if ((file = BasicOpenFile(NODE_FILE, O_RDWR)) < 0 || fstat(file, &status) != 0 ||
		(node_file = mmap(NULL, sizeof(NodeFile), PROT_READ | PROT_WRITE, MAP_SHARED, file, 0)) == MAP_FAILED)
		ereport(FATAL, (errcode_for_file_access(), errmsg("could not open file \"%s\": %m", NODE_FILE)));
	(void) close(file);
	if (status.st_size != sizeof(NodeFile) || node_file->magic != NODE_FILE_MAGIC ||
		node_file->phase > REJOIN_MOVING)
		ereport(FATAL, (errcode(ERRCODE_DATA_CORRUPTED),
						errmsg("file \"%s\" is corrupt, or of a later version of paxoskv", NODE_FILE),
						errhint("Replace this node with paxos_replace_node().")));
}

void node_file_sync(void)
{
	if (msync(node_file, sizeof(NodeFile), MS_SYNC) != 0)
		ereport(FATAL, (errcode_for_file_access(), errmsg("could not fsync file \"%s\": %m", NODE_FILE)));
}

NodeRole node_file_role(void)
{
	return node_file->role_term == node_file->term ? (NodeRole) node_file->role : ROLE_UNKNOWN;
}

void node_file_enter_term(uint64 term, NodeRole role)
{
	if (node_file->term == term && node_file_role() == role)
		return;
	node_file->role = role;
	node_file->term = node_file->role_term = term;
	node_file_sync();
}

/* In this order, the file never claims too much.  Concurrent commits can make it claim slightly too little. */
void node_file_note(struct wal_position position)
{
	if (!position_is_before(node_file->acknowledged, position))
		return;
	node_file->acknowledged.lsn = position.lsn;
	pg_write_barrier();
	node_file->acknowledged.timeline = position.timeline;
}
