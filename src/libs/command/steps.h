/*
 * steps.h - a transaction of the primary as bytes (docs/internals/logical.md).  Pure.
 *
 * A transaction is a stream of steps, each {1 kind, 4 length, payload}.  The stream is cut into parts at arbitrary bytes, and
 * each part is the value of an OPERATION_STEPS, whose key is
 *
 *	 8 term, 8 ticket of a relayed session (M41) or any number below 2^63, 8 slot of the previous part (0: none), 1 flags
 *
 * The transaction takes effect with the part that has STEPS_LAST.  With STEPS_COMPRESSED, the value is {4 length of the part, an
 * LZ4 block}, and is shorter than the part.  All integers are little-endian.
 *
 * Unless stated otherwise, a payload is a list of text fields in the format of a row (row.h).
 */
#ifndef PAXOSKV_COMMAND_STEPS_H
#define PAXOSKV_COMMAND_STEPS_H

#include <stdbool.h>
#include <stdint.h>

#include "base/bytes.h"

#define STEP_HEADER_BYTES 5
#define STEP_HASH_BYTES 16

enum step_kind
{
	/* Selects the table of the row steps that follow: enum table_field.  Deletions come first, then updates, then insertions. */
	STEP_TABLE = 'T',
	STEP_DELETE = 'D', /* the old row's hash, if the table is "hashed"; then its key, as a row */
	STEP_UPDATE = 'U', /* 4 length of the key, the key, the new row; only if the table is "unique" */
	STEP_INSERT = 'I', /* the row */

	STEP_EMPTY = 'E',    /* schema, name, "t" or "f" for relispopulated */
	STEP_SEQUENCE = 'Q', /* enum sequence_field */

	/* The next three make up the DDL history. */
	STEP_DDL = 'S',    /* enum ddl_field, and then pairs of a setting's name and value */
	STEP_OBJECT = 'O', /* an action, a kind, a name and a new name (logical/objects.h) */
	STEP_SETTINGS =
		'G', /* a role or null, "t" if for this database only, and the settings as a text[] or null */

	STEP_NEW_HISTORY = 'H', /* no fields: discards the DDL history */
	STEP_HISTORY =
		'h', /* the payload is a whole step, which only lists an existing object; others are ignored */
	STEP_COPY_NEEDED =
		'C', /* a schema ("" for all), and the one node that has its rows; all others must load a snapshot */
	STEP_SWEEP = 'W', /* a slot: parts up to it belong to transactions that have ended */
	STEP_CHECK = 'K', /* no fields: every node hashes its tables as of this command */

	/* The next three occur only in a snapshot that carries the current schema. */
	STEP_COPY_BEGIN = 'B', /* comes first: enum copy_field */
	STEP_COPY_NOTE = 'N',  /* describes the next step: enum note_field */
	STEP_COPY_FINISH =
		'F' /* no fields: the remaining steps are run after the snapshot's end marker has been read */
};

/*
 * If an index calls a user's function, the checksum is followed by a newline and a line "name=value" for each of the writer's settings.
 * After the rows, the step is repeated with " <checksum of the name>:<hash of the keys>" for each such index in their place (M50).
 */
enum table_field
{
	TABLE_SCHEMA,
	TABLE_NAME,
	TABLE_CHECKSUM, /* of the column names */
	TABLE_KEY_KIND, /* "unique" or "hashed" */
	TABLE_FIRST_KEY /* the zero-based position of each key column */
};

enum sequence_field
{
	SEQUENCE_SCHEMA,
	SEQUENCE_NAME,
	SEQUENCE_VALUE,
	SEQUENCE_IS_CALLED, /* "t" or "f" */
	SEQUENCE_MODE, /* the letter of a PositionMode (logical/capture/sequences.c); version 0.4.0 knows only "t" */
	/* A cycling sequence has two more, which order its positions.  Version 0.4.0 ignores them. */
	SEQUENCE_TERM,
	SEQUENCE_READING
};

/* More fields can follow: the letter of a ListedKind with the name of an extension or schema, for checking ahead of the load. */
enum copy_field
{
	COPY_STATEMENTS,
	COPY_DISK_BYTES, /* of tables and indexes */
	COPY_WORK,       /* the sum of all NOTE_WORK */
	COPY_FIELDS
};

/*
 * More fields can follow.  For a CREATE EXTENSION, they are its name, version, owner and schema.  For the STEP_EMPTY of an extension's
 * table, they are the extension's name, and then the name and type of each column.  A type can have a COLLATE clause.  A note
 * that no step follows has the sender's summary of its objects (logical/keeper/schema_summary.h), which version 0.5.0 ignores.
 */
enum note_field
{
	NOTE_WORK, /* the expected effort, in bytes of rows that take as long */
	NOTE_IS_OPTIONAL, /* "t" if the step may name something that the receiver's packages lack, and is skipped if it fails */
	NOTE_FIELDS
};

enum ddl_field
{
	DDL_SQL,
	DDL_ROLE,           /* current_user */
	DDL_SESSION_ROLE,   /* session_user */
	DDL_BOOTSTRAP_ROLE, /* the name of the primary's bootstrap superuser */
	DDL_TRANSACTION_TIME,
	DDL_STATEMENT_TIME,
	DDL_RESULT, /* an index's name, a partition's bound, a function's settings, a foreign table's schema, "rewritten" for ALTER TABLE, or null */
	DDL_ADDED_VALUES, /* null, or a row: the values that ADD COLUMN gave to existing rows (ddl_inputs.h) */
	DDL_FIELDS
};

/*
 * Among its settings, a STEP_DDL can have attachments, which version 0.4.0 takes for custom settings without any effect.  The value of
 * each is a list of texts, written as "<length>:<bytes>".
 */
#define ATTACHMENT_PREFIX "paxoskv_step."
/* A format, and then for each object its name, and "+<hash>" if it was created, "=<hash>" if changed, or "-" if dropped (M29). */
#define ATTACHED_DIGEST ATTACHMENT_PREFIX "digest"
/* For each type its name, and its OID followed by those of its labels (M31). */
#define ATTACHED_TYPE_OIDS ATTACHMENT_PREFIX "type_oids"
/* For each foreign key that could depend on several indexes: its schema, table, name and index before the statement (M13). */
#define ATTACHED_KEY_INDEXES ATTACHMENT_PREFIX "key_indexes"
/* For each index that a partition has got: "<table> <topmost parent index>", and its name. */
#define ATTACHED_INDEX_NAMES ATTACHMENT_PREFIX "index_names"
/* The qualified names of the tables that an extension's script has written, and that later steps replace (M48). */
#define ATTACHED_WRITTEN ATTACHMENT_PREFIX "written"
/* For a dump's CREATE INDEX: the names of its columns, from which partitions' indexes get their names. */
#define ATTACHED_INDEX_COLUMNS ATTACHMENT_PREFIX "index_columns"
/* For a copy's GRANT of one object or role to one grantee: the grantor, unless that is the owner or the bootstrap superuser (M17). */
#define ATTACHED_GRANTOR ATTACHMENT_PREFIX "grantor"
/* Marks a GRANT or REVOKE that repeats an earlier change on a built-in object.  A node that lacks the object skips it (M17). */
#define ATTACHED_IF_EXISTS ATTACHMENT_PREFIX "if_exists"

#define STEPS_KEY_BYTES 25
#define STEPS_LAST 1u
#define STEPS_COMPRESSED 2u
#define STEPS_LENGTH_BYTES 4
#define STEPS_PART_BYTES_MAX (1024 * 1024)

struct steps_key
{
	uint64_t term;
	uint64_t transaction;
	uint64_t previous;
	uint8_t flags;
};

static inline void steps_key_encode(uint8_t bytes[STEPS_KEY_BYTES], const struct steps_key *key)
{
	put_u64(bytes, key->term);
	put_u64(bytes + 8, key->transaction);
	put_u64(bytes + 16, key->previous);
	bytes[24] = key->flags;
}

static inline struct steps_key steps_key_decode(const char *key)
{
	const uint8_t *bytes = (const uint8_t *) key;

	return (struct steps_key){get_u64(bytes), get_u64(bytes + 8), get_u64(bytes + 16), bytes[24]};
}

/* Whether the entry is a command that consists of one check and a part of a transaction, and so changes no key.  If so, sets *key. */
struct paxos_entry;
bool entry_has_only_steps(const struct paxos_entry *entry, struct steps_key *key);

#endif /* PAXOSKV_COMMAND_STEPS_H */
