/*
 * arguments.h - what every SQL function checks before it asks the workers for anything.
 *
 * None of the functions is STRICT: a NULL where none makes sense is an error (22004), never a silent NULL.
 */
#ifndef PAXOSKV_API_ARGUMENTS_H
#define PAXOSKV_API_ARGUMENTS_H

#include "postgres.h"

#include "fmgr.h"

#include "store/client/client.h"

/* Raises 22004 if the argument at that position is NULL. */
extern void sql_require_argument(FunctionCallInfo fcinfo, int position, const char *name);

/* The text argument at that position; 22004 where it is NULL. */
extern TextArgument sql_text_argument(FunctionCallInfo fcinfo, int position, const char *name);

/* The text of the argument at that position, of whatever type: what a cast to text gives; 22004 where it is NULL. */
extern TextArgument sql_any_argument(FunctionCallInfo fcinfo, int position, const char *name);

/* One of the two, as the SQL function is declared. */
typedef TextArgument (*ValueArgument)(FunctionCallInfo fcinfo, int position, const char *name);

/* The bytes of a text value. */
extern TextArgument sql_text_of_datum(Datum datum);

/* A palloc'd text of them. */
extern Datum sql_text_datum(TextArgument text);

/* The n elements of a one-dimensional text array without nulls; the texts palloc'd.  22004, 2202E. */
extern TextArgument *sql_text_array_argument(FunctionCallInfo fcinfo, int position, const char *name, int *n);

/* The request id at that position; of length 0 where it is NULL.  22023: empty, too long, a command's name. */
extern TextArgument sql_request_id_argument(FunctionCallInfo fcinfo, int position);

/* Returns an interval's milliseconds, rounded up.  Its months have 30 days.  The result can be negative or too large for an integer. */
extern double sql_interval_ms(Datum interval);
/* Returns the milliseconds of a key's TTL, or raises 22023. */
extern uint64 sql_checked_ttl(double ms);
/* The same for an argument, which is 0 if that is NULL. */
extern uint64 sql_ttl_argument(FunctionCallInfo fcinfo, int position);

/* client_submit() under a request id, or none. */
extern ClientResult sql_submit_operations(const struct operation *operations, uint32 n_operations,
										  TextArgument request_id);

/* 22023 if the cluster has another one. */
extern void sql_check_cluster_name(TextArgument name);

/* 22023 if either is empty, 54000 if they are longer than COMMAND_KEY_BYTES_MAX together. */
extern void sql_check_partition(TextArgument partition);
extern void sql_check_key(TextArgument partition, TextArgument key);

/* Sets what an operation names; the bytes stay the argument's. */
extern void sql_operation_set_partition(struct operation *operation, TextArgument partition);
extern void sql_operation_set_key(struct operation *operation, TextArgument key);
extern void sql_operation_set_value(struct operation *operation, TextArgument value);
/* Sets the partition and the key, after sql_check_key(). */
extern void sql_operation_set_checked_key(struct operation *operation, TextArgument partition,
										  TextArgument key);
/* Returns the put that a call describes.  The key comes first, and the value is followed by an optional TTL, the partition and the request ID. */
extern struct operation sql_put_arguments(FunctionCallInfo fcinfo, ValueArgument value_argument,
										  int value_position, TextArgument *request_id);
/* For a range or prefix delete.  The end is NULL if there is none.  Raises 22023 if that would delete the whole partition. */
extern void sql_operation_set_range(struct operation *operation, TextArgument partition, TextArgument start,
									const TextArgument *end);

/* The read level that an argument (NULL: the setting paxoskv.read_consistency) names; 22023 for no level. */
extern ReadLevel sql_consistency_argument(FunctionCallInfo fcinfo, int position);

/* ---------------------------------------------------------------- empty partitions */

/*
 * A word to whoever names a partition that has no keys, as he may have meant something else.
 */

/*
 * A NOTICE, once a session, if the partition has no keys here.  A read calls it when it has found nothing, a write before
 * it begins: what could go wrong here must not look like a write that failed.  order: the function's arguments.
 */
extern void sql_notice_empty_partition(TextArgument partition, const char *order);

/* Raises 42501 unless the user may take backups. */
extern void sql_check_may_back_up(void);

extern uint32 sql_node_argument(FunctionCallInfo fcinfo, int position, const char *name);
/* Raises 22023 if the partition of a write looks like an interval.  If that partition may have keys, it only warns, once in a session. */
extern void sql_check_ttl_as_partition(TextArgument partition);

#endif /* PAXOSKV_API_ARGUMENTS_H */
