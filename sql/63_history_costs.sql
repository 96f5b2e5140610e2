-- A LIMIT ends the reading of a history, or of a watch's listing, and does not change the rows before it.

SELECT paxos_keep_history('h/', '1 hour') > 0 AS kept;
SELECT (array_agg(paxos_batch(keys, keys)))[2] AS revision
FROM (SELECT array_agg('h/' || 1000 + i) AS keys FROM generate_series(0, 999) AS i) AS k, generate_series(1, 3) \gset
SELECT clock_timestamp() AS moment \gset
-- The session remembers the dates from here on.
SELECT count(*) FROM paxos_history(prefix => 'h/');

CREATE FUNCTION pg_temp.run(query text, OUT answer text, OUT entries bigint) LANGUAGE plpgsql AS $$
BEGIN
	entries := pg_stat_get_xact_tuples_returned('paxoskv.kv_key'::regclass);
	EXECUTE 'SELECT array_agg(q)::text FROM (' || query || ') AS q' INTO answer;
	entries := pg_stat_get_xact_tuples_returned('paxoskv.kv_key'::regclass) - entries;
END
$$;
CREATE TEMP TABLE queries (is_cheap boolean, query text);
INSERT INTO queries VALUES
	(true, $$SELECT * FROM %s LIMIT 1$$),
	(true, $$SELECT * FROM %s LIMIT 3 OFFSET 2$$),
	(true, $$SELECT key FROM (SELECT * FROM %s LIMIT 3) AS k WHERE key > 'h/1000'$$),
	(false, $$SELECT * FROM %s OFFSET 998$$),
	(false, $$SELECT * FROM %s LIMIT 1000$$),
	(false, $$SELECT * FROM %s LIMIT 1001$$),
	(false, $$SELECT * FROM %s WHERE key LIKE '%%7' LIMIT 3$$),
	(false, $$SELECT count(*) FROM %s LIMIT 1$$),
	(false, $$SELECT key FROM %s ORDER BY key DESC LIMIT 3$$),
	(false, $$SELECT key FROM %s ORDER BY reverse(key) LIMIT 3$$),
	(false, $$SELECT key FROM %s ORDER BY 1 + 1 FETCH FIRST 2 ROWS WITH TIES$$),
	(false, $$SELECT ARRAY(SELECT key FROM %s LIMIT n) FROM generate_series(1, 3) AS n$$),
	(false, $$SELECT ARRAY(SELECT key FROM %s LIMIT 1 OFFSET n) FROM generate_series(1, 3) AS n$$),
	(false, $$SELECT (SELECT count(*) FROM %1$s), key FROM %1$s LIMIT 1$$);

-- This lists the queries that are wrong or expensive.  A call that needs dates looks for new changes of each key that has a record.
SELECT query, left(call, 16) AS call
FROM queries, (VALUES
		(format($$paxos_as_of(%s, prefix => 'h/')$$, :revision), 30),
		($$paxos_watch(NULL, 'h/')$$, 30),
		(format($$paxos_as_of_time(%L, prefix => 'h/')$$, :'moment'), 3100),
		($$paxos_history(prefix => 'h/')$$, 3100)) AS calls (call, max_entries),
	pg_temp.run('WITH whole AS MATERIALIZED (SELECT * FROM ' || call || ') ' || format(query, 'whole')) AS whole,
	pg_temp.run(format(query, call)) AS limited
WHERE limited.answer IS DISTINCT FROM whole.answer OR is_cheap AND limited.entries > max_entries;

SELECT answer, entries < 30 AS is_cheap
FROM pg_temp.run(format($$SELECT key FROM paxos_as_of(%s, prefix => 'h/') ORDER BY key LIMIT 2$$, :revision));

SELECT paxos_keep_history('h/', NULL) > 0 AS dropped, paxos_delete_prefix('h/');

-- Once the dates are known, keys that have not changed since the history began cost nothing.
SELECT paxos_batch(array_agg('idle/' || 1000 + i), array_agg('old'::text)) > 0 AS written FROM generate_series(0, 999) AS i;
SELECT paxos_keep_history('idle/', '1 hour') AS revision, clock_timestamp() AS moment \gset
SELECT count(*) FROM paxos_history(prefix => 'idle/');
SELECT paxos_put('idle/1001', 'new') > 0 AS written;
SELECT answer, entries < 30 AS is_cheap
FROM unnest(ARRAY[:'moment', clock_timestamp()]) AS moment,
	pg_temp.run(format($$SELECT value FROM paxos_as_of_time(%L, prefix => 'idle/') LIMIT 2$$, moment));
SELECT paxos_keep_history('idle/', NULL) > 0 AS dropped, paxos_delete_prefix('idle/');
