/*
 * document.c - the format of the rows that hold the shared configuration.
 *
 * The first line of a value has the cluster's ID and the number of the format.  Each further line has a keyword, a space and a text.
 */
#include "postgres.h"

#include "utils/builtins.h"
#include "utils/timestamp.h"

#include "base/shared_files.h"
#include "store/catalog/kv_scan.h"
#include "store/catalog/policy_rows.h"
#include "store/client/members.h"
#include "store/configuration/document.h"

char *document_key(uint64 version)
{
	return psprintf(CONFIGURATION_PREFIX "%020llu", (unsigned long long) version);
}

char *document_cluster_id(void)
{
	MembersView *members = palloc(sizeof(MembersView));
	char *text = palloc0(2 * sizeof(struct paxos_id) + 1);

	client_copy_members(members);
	(void) hex_encode((const char *) &members->config.cluster_id, sizeof(struct paxos_id), text);
	pfree(members);
	return text;
}

bool strings_are_equal(const List *a, const List *b)
{
	bool are_equal = list_length(a) == list_length(b);

	for (int i = 0; are_equal && i < list_length(a); i++)
		are_equal = strcmp(list_nth(a, i), list_nth(b, i)) == 0;
	return are_equal;
}

bool documents_are_equal(const Document *a, const Document *b)
{
	return strings_are_equal(a->settings, b->settings) && strings_are_equal(a->rules, b->rules);
}

char *setting_name(const char *setting)
{
	return pnstrdup(setting, strcspn(setting, "="));
}

List *settings_changed(const List *settings, const List *before)
{
	List *changed = list_copy(settings);
	ListCell *cell;

	foreach (cell, changed)
		for (int i = 0; i < list_length(before); i++)
			if (strcmp(lfirst(cell), list_nth(before, i)) == 0)
			{
				changed = foreach_delete_current(changed, cell);
				break;
			}
	return changed;
}

List *rules_select(const List *rules, bool are_maps)
{
	List *selected = NIL;
	ListCell *cell;

	foreach (cell, rules)
		if ((strncmp(lfirst(cell), SHARED_MAP_PREFIX, strlen(SHARED_MAP_PREFIX)) == 0) == are_maps)
			selected = lappend(selected, lfirst(cell));
	return selected;
}

bool document_is_new_format(const Document *document)
{
	return document->is_forced || rules_select(document->rules, true) != NIL;
}

/* Settings and rules have no line breaks, but the name of a role can. */
char *document_encode(const Document *document)
{
	StringInfo text = makeStringInfo();
	ListCell *cell;

	appendStringInfo(text, "%s %d\nrole %.*s\nclient %s", document_cluster_id(),
					 document_is_new_format(document) ? 2 : 1, (int) strcspn(document->role, "\n"),
					 document->role, document->client);
	foreach (cell, document->settings)
		appendStringInfo(text, "\nsetting %s", (char *) lfirst(cell));
	foreach (cell, document->rules)
		appendStringInfo(text, "\nrule %s", (char *) lfirst(cell));
	if (document->is_restart)
		appendStringInfoString(text, "\nrestart");
	if (document->is_forced)
		appendStringInfoString(text, "\nforce");
	return text->data;
}

/* Returns NULL if another cluster has written the row.  A restore loads such rows, and deletes them only at its end. */
static Document *decode(char *text, const char *cluster_id)
{
	Document *document = palloc0(sizeof(Document));
	char *line = strsep(&text, "\n");

	if (strncmp(line, cluster_id, strlen(cluster_id)) != 0)
		return NULL;
	if (strcmp(line + strlen(cluster_id), " 1") != 0 && strcmp(line + strlen(cluster_id), " 2") != 0)
		ereport(ERROR, (errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
						errmsg("the shared configuration is stored in an unsupported format"),
						errhint("Upgrade paxoskv on this node.")));
	while ((line = strsep(&text, "\n")) != NULL)
	{
		const char *keyword = strsep(&line, " ");

		if (strcmp(keyword, "role") == 0)
			document->role = line;
		else if (strcmp(keyword, "client") == 0)
			document->client = line;
		else if (strcmp(keyword, "setting") == 0)
			document->settings = lappend(document->settings, line);
		else if (strcmp(keyword, "rule") == 0)
			document->rules = lappend(document->rules, line);
		else if (strcmp(keyword, "restart") == 0)
			document->is_restart = true;
		else if (strcmp(keyword, "force") == 0)
			document->is_forced = true;
		else
			elog(ERROR, "unexpected keyword \"%s\" in the shared configuration", keyword);
	}
	return document;
}

List *documents_read(Document **proposal)
{
	KeyRange range = key_range_of_prefix(MEMBERS_PARTITION, strlen(MEMBERS_PARTITION), CONFIGURATION_PREFIX,
										 strlen(CONFIGURATION_PREFIX));
	const char *cluster_id = document_cluster_id();
	List *versions = NIL;
	KvScan scan;

	*proposal = NULL;
	kv_scan_begin(&scan, &range, NULL);
	while (kv_scan_next(&scan))
	{
		Document *document = decode(pnstrdup(kv_scan_value(&scan), scan.value_length), cluster_id);

		if (document == NULL)
			continue;
		document->version =
			strtou64(pnstrdup(scan.key, scan.key_length) + strlen(CONFIGURATION_PREFIX), NULL, 10);
		document->revision = DatumGetUInt64(scan.columns[KV_REVISION - 1]);
		document->written_at = DatumGetTimestampTz(scan.columns[KV_WRITTEN_AT - 1]);
		if (document->version != 0)
			versions = lappend(versions, document);
		else
			*proposal = document;
	}
	kv_scan_end(&scan);
	return versions;
}

uint64 documents_last_number(void)
{
	uint64 last = 0;
	ListCell *cell;

	foreach (cell, policy_partitions(CONFIGURATION_PREFIX, 0))
		last = Max(last, strtou64(lfirst(cell), NULL, 10));
	return last;
}
