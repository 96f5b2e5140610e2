/*
 * engine.c - questions that the store asks all engines at once.
 */
#include "postgres.h"

#include "utils/snapmgr.h"

#include "store/engine/controller.h"
#include "store/engine/engine.h"

void engines_push_snapshot(bool (*use)(const TableEngine *engine, void *argument), void *argument)
{
	for (;;)
	{
		const TableEngine *const *engine = table_engines;

		PushActiveSnapshot(GetLatestSnapshot());
		while (*engine != NULL && use(*engine, argument))
			engine++;
		if (*engine == NULL)
			return;
		PopActiveSnapshot();
	}
}

bool engines_want_retry(const ErrorData *error)
{
	bool wants_retry = false;

	foreach_engine (engine, wants_retry)
		wants_retry |= engine->wants_retry(error);
	return wants_retry;
}

bool engines_have_unreplayed(void)
{
	bool has_any = false;

	foreach_engine (engine, has_unreplayed)
		has_any |= engine->has_unreplayed();
	return has_any;
}

bool engines_own_relation(Oid relation)
{
	bool is_owned = false;

	foreach_engine (engine, owns_relation)
		is_owned |= engine->owns_relation(relation);
	return is_owned;
}

void engines_check_use(Oid relation, RelationUse use, const char *command)
{
	foreach_engine (engine, check_use)
		engine->check_use(relation, use, command);
}

void engines_check_object(Oid catalog, Oid object)
{
	foreach_engine (engine, check_object)
		engine->check_object(catalog, object);
}

uint64 engines_schema_version(void)
{
	foreach_engine (engine, schema_version)
		return engine->schema_version();
	return 0;
}

/* ---------------------------------------------------------------- the progress of replay */

EngineProgress engines_progress(void)
{
	foreach_engine (engine, progress)
		return engine->progress();
	return (EngineProgress){0};
}

bool primary_has_backlog(void)
{
	EngineProgress progress = engines_progress();

	return progress.received_slot > progress.replayed_slot || progress.builds_index ||
		   primary_is_incomplete();
}

bool primary_cannot_replay(void)
{
	return engines_progress().is_stopped || primary_is_incomplete();
}

char *primary_read_replay_error(void)
{
	foreach_engine (engine, replay_error)
		return engine->replay_error();
	return pstrdup("");
}

TermView primary_read_latest_view(void)
{
	TermView view = primary_read_view();

	if (controller != NULL)
		view.primary_id = controller->read_term(&view.term);
	return view;
}

bool primary_is_in_use(void)
{
	return controller == NULL &&
		   (pg_atomic_read_u64(&primary_board->term) != 0 ||
			pg_atomic_read_u32(&primary_board->is_wanted) != 0 || primary_has_backlog());
}
