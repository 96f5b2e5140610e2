/*
 * data_files.h - moves and removes files in the data directory, for clones.  All errors are fatal.
 */
#ifndef PAXOSKV_PHYSICAL_DATA_FILES_H
#define PAXOSKV_PHYSICAL_DATA_FILES_H

#include "postgres.h"

#include "access/xlog_internal.h"
#include "nodes/pg_list.h"
#include "physical/redo.h"

#include "physical/node_file.h"

#define STAGE NODE_DIRECTORY "/stage"
/* pg_wal and each tablespace can be on a file system of its own, so they have their stages inside them. */
#define INNER_STAGE "pgsql_tmp_stage"
#define WAL_STAGE XLOGDIR "/" INNER_STAGE
/* U26, U53: segments from before the last clone.  In pg_wal itself, the gap after them would stop the WAL summarizer. */
#define UNARCHIVED_WAL XLOGDIR "/pgsql_tmp_unarchived"
/* U48: the WAL that the node has stored without replaying it. */
#define STORED_WAL XLOGDIR "/pgsql_tmp_stored"
/* Has a link to each stage of a clone in a tablespace, because this node may not know of those tablespaces otherwise. */
#define CLONE_LINKS NODE_DIRECTORY "/clone"

extern bool file_exists(const char *path);
extern char *file_join(const char *directory, const char *name);
/* Returns NIL if the directory is missing. */
extern List *file_names_in(const char *path);
/* Returns NULL unless that is a symbolic link. */
extern char *file_link_target(const char *path);

extern void file_make_link(const char *target, const char *path);
/* These also create its parents, and make all of them durable.  The first returns false with errno. */
extern bool file_try_make_directory(const char *path);
extern void file_make_directory(const char *path);
/* These do nothing if the file is missing.  The first follows no symbolic link. */
extern void file_remove_tree(const char *path);
extern void file_move(const char *from, const char *to);

/* A database's directory, or a segment of a relation's fork, such as "16384", "t3_16390_fsm" or "16384.1". */
extern bool data_files_is_relation(const char *name);
/*
 * U15: removes what PostgreSQL has made in "base", "global", pg_wal or a tablespace's version directory.  Other files stay where they are,
 * as does pg_control.  The change is durable on return, and can be repeated after a crash.
 */
extern void data_files_remove(const char *directory);
/* Likewise, but moves them out of a stage, and with all files of a database's directory, because extensions keep some there. */
extern void data_files_unstage(const char *from, const char *to);

/* Likewise, also for a restore: keeps recovery from skipping the record of a prepared transaction. */
extern void data_files_guard_prepared(void);

/* See redo.c. */
extern void data_files_redo(XLogReaderState *record, RedoFunction next);

#endif /* PAXOSKV_PHYSICAL_DATA_FILES_H */
