/*
 * log_segments.c - keeps preallocated segment files ready for the log, so that the consensus worker never waits for one.
 */
#include "postgres.h"

#include "base/log_limit.h"
#include "libs/log/log.h"
#include "store/apply/log_segments.h"
#include "store/shared/clock.h"
#include "store/shared/settings.h"
#include "store/shared/shmem.h"

static bool is_ready = false;

bool log_segments_prepare(void)
{
	static struct plog_preparation preparation;
	static struct log_limit errors;
	static uint64 checked_log_bytes = 0;
	uint64 log_bytes = pg_atomic_read_u64(&paxos_shared->log_bytes);
	struct plog_options options = {.segment_bytes = (uint64) paxoskv_segment_size, .min_free_segments = 2};
	struct plog_error error;
	char directory[MAXPGPATH];
	bool has_more;

	if (log_bytes == 0 || (is_ready && checked_log_bytes == log_bytes))
		return false;
	paxoskv_settings_log_directory(directory);
	if (plog_prepare_piece(directory, file_ops_posix(), &options, &preparation, &has_more, &error) !=
			PLOG_OK &&
		log_limit_pass(&errors, clock_ms(), NULL))
		ereport(LOG, (errmsg("paxoskv could not preallocate log segments: %s", error.message)));
	is_ready = !has_more;
	checked_log_bytes = log_bytes;
	return has_more;
}

bool log_segments_are_ready(void)
{
	return is_ready;
}
