/*
 * document.h - the versions of the shared configuration, which are rows of the store.  docs/internals/configuration.md has the rules.
 *
 *	 document.c		the format of those rows
 *	 files.c		writes a version into this node's files, and reads them back
 *	 trial.c		tests whether the server would start with a version's settings
 *	 lockout.c		tests whether a version's rules would lock out a node or an administrator
 *	 worker.c		the background worker that checks proposals and installs versions
 *	 functions.c	the SQL functions behind paxosctl's commands
 */
#ifndef PAXOSKV_CONFIGURATION_DOCUMENT_H
#define PAXOSKV_CONFIGURATION_DOCUMENT_H

#include "postgres.h"

#include "datatype/timestamp.h"
#include "nodes/pg_list.h"

#include "libs/command/partitions.h"

#define PROPOSAL_KEY CONFIGURATION_PREFIX "proposal"
/* Ends the message of a check that a forced change omits. */
#define FORCEABLE " (--force overrides this check)"

typedef struct Document
{
	uint64 version; /* 0 for a proposal, and for files that another cluster has written */
	uint64 revision;
	TimestampTz written_at;
	bool is_restart; /* a proposal to start with each node's present files */
	bool is_forced; /* a proposal that gets only the checks which a node makes before it installs a version */
	bool is_provisional; /* CF8: an earlier version that stands in for the one with this number */
	const char *role;
	const char
		*client; /* the numeric address from which that role has connected, or "" for a Unix-domain socket */
	List *settings; /* strings of the form "name=value" */
	List *rules;    /* lines of pg_hba.conf, and then those of pg_ident.conf with SHARED_MAP_PREFIX */
} Document;

extern char *document_key(uint64 version);
/* Whether it needs format 2, and so cluster version 8. */
extern bool document_is_new_format(const Document *document);
extern char *document_encode(const Document *document);
/* Returns this cluster's versions in the latest state, oldest first, and sets *proposal to the pending one or NULL. */
extern List *documents_read(Document **proposal);
/* Returns the highest number in use.  That includes versions of a cluster from which this one has been forced or restored. */
extern uint64 documents_last_number(void);
/* Returns this cluster's ID in hexadecimal. */
extern char *document_cluster_id(void);

extern bool strings_are_equal(const List *a, const List *b);
/* Compares only the settings and the rules. */
extern bool documents_are_equal(const Document *a, const Document *b);
extern char *setting_name(const char *setting);
/* Returns the settings that "before" does not have with the same value. */
extern List *settings_changed(const List *settings, const List *before);
/* Returns either the user maps or the other rules. */
extern List *rules_select(const List *rules, bool are_maps);

/* ---- files.c */

/* Returns what this node's files have of the shared configuration. */
extern Document *files_read(void);
/* Returns a line of postgresql.conf. */
extern char *files_format_setting(const char *name, const char *value);
extern bool files_is_include(const char *line);
extern void files_write(const char *path, const char *text);
/* Raises an error unless this node can run with the document, and can write it.  A thorough check also guards against an operator's mistakes. */
extern void files_check(const Document *document, bool is_thorough);
/* Raises an error unless this node would start with its present files. */
extern void files_check_restart(void);
/* Checks and writes the document, unless the files have it already.  Returns whether it has had the server reload them. */
extern bool files_install(const Document *document);
/* Whether pg_hba.conf has a rule of this node's own before the shared ones. */
extern bool files_override_rules(void);

/* ---- trial.c and lockout.c raise an error that gives the reason. */

typedef enum Trial
{
	TRIAL_CHANGE,
	TRIAL_RESTART,          /* also fails if the sockets would change */
	TRIAL_WITHOUT_OVERRIDES /* does nothing if this node overrides no shared setting */
} Trial;

/* Leaves this worker with the settings that it has tried.  Returns the names of those that a library has rejected. */
extern List *trial_check_settings(const List *shared, Trial trial);
/* Describes what keeps that shared setting from taking effect on this node, or returns NULL. */
extern const char *trial_find_override(const List *shared, const char *name);

/* The files are what pg_hba.conf and pg_ident.conf would be.  The second is NULL if it does not change. */
extern void lockout_check_syntax(const char *rules_path, const char *maps_path);
extern void lockout_check_rules(const char *rules_path, const char *maps_path, const Document *document);

#endif /* PAXOSKV_CONFIGURATION_DOCUMENT_H */
