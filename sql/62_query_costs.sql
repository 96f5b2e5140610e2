-- Queries read about as many pages as their answers need, and give what an ordinary table would.

SELECT count(paxos_batch(keys, keys)) FROM (
	SELECT array_agg('q/' || 100000 + i) AS keys FROM generate_series(0, 19999) AS i GROUP BY i / 5000) AS batches;
SELECT paxos_batch('{q/B,q/a,q/é,q/,r}', '{1,2,3,4,5}') > 0 AS written;
CREATE TEMP TABLE plain AS SELECT key, value FROM paxos_prefix('q/');
CREATE TEMP TABLE orders (id integer PRIMARY KEY, flag text);
INSERT INTO orders SELECT i, 'q/' || 100000 + i FROM generate_series(0, 20009) AS i;
CREATE INDEX ON orders (flag);
VACUUM ANALYZE paxoskv.kv, orders;
CREATE TEMP VIEW by_view AS SELECT key, value FROM paxoskv.data WHERE key LIKE 'q/%';
CREATE TEMP VIEW by_prefix AS SELECT key, value FROM paxos_prefix('q/');
CREATE TEMP VIEW by_range AS SELECT key, value FROM paxos_range('q/', 'q0');

-- The pages of a query's second run.
CREATE FUNCTION pg_temp.pages(query text) RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
	plan jsonb;
BEGIN
	EXECUTE query;
	EXECUTE 'EXPLAIN (ANALYZE, BUFFERS, FORMAT JSON) ' || query INTO plan;
	RETURN (SELECT sum(value::bigint) FROM jsonb_each_text(plan -> 0 -> 'Plan') WHERE key ~ '^(Shared|Local) (Hit|Read) Blocks');
END
$$;
CREATE FUNCTION pg_temp.answer(query text) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
	answer text;
BEGIN
	EXECUTE 'SELECT array_agg(q)::text FROM (' || query || ') AS q' INTO answer;
	RETURN answer;
END
$$;

CREATE TEMP TABLE queries (is_cheap boolean, query text);
INSERT INTO queries VALUES
	(true, $$SELECT * FROM %s WHERE key > 'q/110000' ORDER BY key LIMIT 10$$),
	(true, $$SELECT * FROM %s WHERE 'q/110000' > key ORDER BY key DESC LIMIT 10 OFFSET 2$$),
	(true, $$SELECT * FROM %s WHERE key BETWEEN 'q/110000' AND 'q/110005' AND key < 'q/12' AND key >= 'q/1' ORDER BY key$$),
	(true, $$SELECT * FROM %s WHERE key ~>=~ 'q/110000' AND key ~<~ 'q/12' ORDER BY key USING ~<~ LIMIT 10$$),
	(true, $$SELECT * FROM %s WHERE key ~<=~ 'q/110000' ORDER BY key USING ~>~ LIMIT 10$$),
	(true, $$SELECT * FROM %s WHERE key = 'q/110000' COLLATE "default"$$),
	(true, $$SELECT * FROM %s WHERE key LIKE 'q/11000_' ORDER BY key DESC$$),
	(true, $$SELECT * FROM %s WHERE key LIKE 'q/1100%%7' ORDER BY key LIMIT 3$$),
	(true, $$SELECT * FROM %s WHERE key LIKE 'q/é'$$),
	(true, $$SELECT * FROM %s WHERE key ~ '^q/11000[37]' ORDER BY key$$),
	(true, $$SELECT max(key) FROM %s WHERE starts_with(key, 'q/10999')$$),
	(true, $$SELECT * FROM %s WHERE key ^@ 'q/11000' ORDER BY key$$),
	(true, $$SELECT * FROM %s WHERE key > (SELECT NULL::text)$$),
	(true, $$SELECT * FROM %s WHERE key IN ('q/119999', 'q/100000', 'r', NULL, 'q/100000', 'q/b', 'q/109999') ORDER BY key$$),
	(true, $$SELECT * FROM %s WHERE key IN ('q/119999', 'q/100000', 'q/110000x', 'q/a') AND key < 'q/a' ORDER BY key DESC LIMIT 2$$),
	(true, $$SELECT * FROM %s WHERE key = ANY ((SELECT NULL::text[])::text[])$$),
	(true, $$SELECT id, (SELECT max(key) FROM %s WHERE key = ANY (ARRAY[flag, 'q/100001'])) FROM orders WHERE id < 4 ORDER BY id$$),
	(true, $$SELECT id, (SELECT min(key) FROM %s WHERE key > flag AND key IN ('q/119999', 'q/a')) FROM orders WHERE id < 4 ORDER BY id$$),
	(true, $$SELECT * FROM %s WHERE key >= 'q/109998' ORDER BY key LIMIT 3$$),
	(true, $$SELECT * FROM %s WHERE key <= 'q/110001' ORDER BY key DESC LIMIT 4$$),
	(false, $$SELECT * FROM %s WHERE key = ALL ('{}') AND key <> ALL ('{q/a}') ORDER BY key DESC LIMIT 3$$),
	(true, $$SELECT * FROM %s ORDER BY key DESC LIMIT 5$$),
	(true, $$SELECT max(key) FROM %s$$),
	(true, $$SELECT min(key), min(key) || '!' FROM %s WHERE key > 'q/110000' AND value LIKE '%%7'$$),
	(true, $$SELECT id, value FROM orders JOIN %s ON key = flag WHERE id BETWEEN 19995 AND 20005 ORDER BY id$$),
	(true, $$SELECT id, value FROM orders LEFT JOIN %s ON key = flag WHERE id BETWEEN 19995 AND 20005 ORDER BY id$$),
	(true, $$SELECT id, (SELECT max(key) FROM %s WHERE key < flag) FROM orders WHERE id < 4 ORDER BY id$$),
	(true, $$SELECT id FROM (SELECT key FROM %s ORDER BY key LIMIT 5) AS k JOIN orders ON flag = key ORDER BY id$$),
	(true, $$SELECT id FROM orders WHERE flag = (SELECT min(key) FROM %s WHERE key > 'q/110000')$$),
	(true, $$SELECT id FROM orders WHERE flag = ANY (ARRAY(SELECT key FROM %s ORDER BY key LIMIT 3)) ORDER BY id$$),
	(true, $$SELECT id FROM (SELECT key FROM %s ORDER BY key LIMIT 3) AS k JOIN orders ON flag = key OR flag = key || '0' ORDER BY id$$),
	(false, $$SELECT max(key), min(key), count(*) FROM %s$$),
	(false, $$SELECT max(key) FILTER (WHERE value LIKE '%%7') FROM %s$$),
	(false, $$SELECT max(key) FROM %s HAVING count(*) > 1$$),
	(false, $$SELECT max(key) FROM %s GROUP BY length(key) ORDER BY 1$$),
	(false, $$SELECT key FROM %s WHERE 'q/a' LIKE key AND key NOT LIKE 'q/1%%'$$),
	(false, $$SELECT key FROM %s WHERE value LIKE '2%%' OR key LIKE '%%a' ORDER BY key$$),
	(false, $$SELECT key FROM %s WHERE value LIKE '2%%'$$),
	(false, $$SELECT key FROM %s WHERE key > value ORDER BY key$$),
	(false, $$SELECT key FROM %s ORDER BY key COLLATE "default" DESC LIMIT 4$$);

-- This lists the queries that are wrong or expensive.
SELECT format(query, source) AS query
FROM queries, unnest('{by_view,by_prefix,by_range}'::text[]) AS source
WHERE pg_temp.answer(format(query, source)) IS DISTINCT FROM pg_temp.answer(format(query, 'plain'))
	OR is_cheap AND pg_temp.pages(format(query, source)) > 80;

SELECT pg_temp.answer(query), pg_temp.pages(query) < 80 AS is_cheap
FROM format($$SELECT key FROM paxoskv.data WHERE key ~>=~ 'q/110000' AND key ~<~ 'q/110001' OR key ~>~ 'q/b' ORDER BY key$$) AS query;

-- A lookup leaves a long list to the filter, because the index would sort that for each row.
DO $$
DECLARE
	plan jsonb;
BEGIN
	EXPLAIN (ANALYZE, FORMAT JSON)
	SELECT (SELECT value FROM by_prefix WHERE key >= flag AND key <= flag AND key = ANY (array_fill('q/a'::text, '{1000}')))
	FROM orders WHERE id < 10 INTO plan;
	RAISE NOTICE 'discarded by each lookup: %',
		jsonb_path_query_first(plan, '$.** ? (@."Node Type" == "Custom Scan")."Rows Removed by Filter"');
END
$$;

-- Partition pruning can call a function before its query has a plan state.
CREATE TEMP TABLE pruned (n integer) PARTITION BY LIST (n);
CREATE TEMP TABLE pruned_1 PARTITION OF pruned FOR VALUES IN (1);
CREATE TEMP TABLE pruned_2 PARTITION OF pruned FOR VALUES IN (2);
CREATE FUNCTION pg_temp.stream() RETURNS integer LANGUAGE sql
	AS $$WITH late AS (INSERT INTO plain SELECT key FROM paxos_watch_stream(max_wait => '0')) SELECT 1$$;
CREATE FUNCTION pg_temp.pruning() RETURNS integer STABLE LANGUAGE plpgsql
	AS $$BEGIN RETURN CASE WHEN current_setting('my.is_planned', true) = 'on' THEN pg_temp.stream() ELSE 1 END; END$$;
PREPARE prune AS SELECT * FROM pruned WHERE n = pg_temp.pruning();
EXECUTE prune;
SET my.is_planned = on;
\set VERBOSITY sqlstate
EXECUTE prune;
\set VERBOSITY default

-- A window function gets the rows in ascending order.
SELECT key, row_number() OVER () FROM paxos_range('q/110000', 'q/110002') ORDER BY key DESC;

-- max_rows counts before the query's conditions.
SELECT max(key), count(*) FROM paxos_prefix('q/', 3) WHERE key > 'q/100000';
SELECT key FROM paxos_prefix('q/', 3) ORDER BY key DESC LIMIT 1;

-- A transaction's own writes take part.
BEGIN;
SET LOCAL paxoskv.in_transaction = 'join';
SELECT paxos_put('q/110000x', 'own'), paxos_delete('q/109999'), paxos_delete('q/é'), paxos_put('q/b', 'own');
INSERT INTO plain VALUES ('q/110000x', 'own'), ('q/b', 'own');
DELETE FROM plain WHERE key IN ('q/109999', 'q/é');
SELECT query FROM queries WHERE pg_temp.answer(format(query, 'by_prefix')) IS DISTINCT FROM pg_temp.answer(format(query, 'plain'));
-- A lookup passes over the other writes.  They are in memory, so this counts rows instead of pages.
SELECT count(paxos_put(flag, 'own')) FROM orders WHERE id < 500;
DO $$
DECLARE
	plan jsonb;
BEGIN
	EXPLAIN (ANALYZE, FORMAT JSON) SELECT value FROM orders JOIN by_prefix ON key = flag WHERE id < 500 INTO plan;
	RAISE NOTICE 'discarded by each lookup: %',
		jsonb_path_query_first(plan, '$.** ? (@."Node Type" == "Custom Scan")."Rows Removed by Filter"');
END
$$;
-- Each own write that a range collects has its create revision looked up, so the pages show that it collects no more than it needs.
SELECT count(paxos_put(flag, 'own')) FROM orders WHERE id BETWEEN 1000 AND 2000;
DO $$
DECLARE
	plan jsonb;
BEGIN
	EXPLAIN (ANALYZE, BUFFERS, FORMAT JSON)
	SELECT (SELECT max(key) FROM paxos_prefix('q/101')), (SELECT key FROM paxos_prefix('q/101', 1)) INTO plan;
	RAISE NOTICE 'is cheap: %', (plan -> 0 -> 'Plan' ->> 'Shared Hit Blocks')::int < 80;
END
$$;
ROLLBACK;
SELECT paxos_delete_prefix('q/'), paxos_delete('r');

-- One lease or lock among many.
SELECT count(paxos_lease_lock(paxos_lease('1 hour'), 'lock ' || i)) FROM generate_series(1, 300) AS i;
SELECT lease FROM paxoskv.locks WHERE name = 'lock 15' \gset
-- The statistics do not know these leases yet.
SELECT pg_temp.pages('TABLE paxoskv.leases') < 6000 AS leases_are_cheap, pg_temp.pages('TABLE paxoskv.locks') < 3000 AS locks_are_cheap;
SELECT pg_temp.answer(query), pg_temp.pages(query) < 30 AS is_cheap FROM (VALUES
	('SELECT ttl FROM paxoskv.leases WHERE lease = ' || :lease),
	('SELECT ttl FROM paxoskv.leases WHERE lease = 1'),
	($$SELECT name, held FROM paxoskv.locks WHERE name = 'lock 15'$$)) AS q (query);

-- One more key for a lease that has many.
SELECT count(paxos_lease_put(:lease, 'leased/' || i, '')) FROM generate_series(1, 500) AS i;
SELECT pg_temp.pages(format($$SELECT paxos_lease_put(%s, 'leased/' || random(), '')$$, :lease)) < 80 AS is_cheap;

-- The lease of a key is found in the index.
SELECT paxos_put('unleased', '') > 0 AS written;
SELECT pg_temp.answer(query), pg_temp.pages(query) < 40 AS is_cheap FROM (VALUES
	($$SELECT paxoskv.lease_of('default', 'unleased')$$), ($$SELECT paxoskv.lease_of('default', 'leased/1') = $$ || :lease)) AS q (query);
SELECT paxos_delete('unleased');

-- A lock with many waiters is found to be taken at once.
SELECT count(paxos_lease_lock(paxos_lease('1 hour'), 'lock 15', '0')) FROM generate_series(1, 300);
SELECT pg_temp.answer(query), pg_temp.pages(query) < 20 AS is_cheap FROM (VALUES ($$SELECT paxos_try_lock('lock 15')$$)) AS q (query);
SELECT count(paxos_end_lease(lease)) FROM paxoskv.leases WHERE ttl = '1 hour';

-- One quota among many.
SELECT count(paxos_set_quota('quota ' || i, max_keys => i)) FROM generate_series(1, 100) AS i;
SELECT pg_temp.answer(query), pg_temp.pages(query) < 20 AS is_cheap
FROM (VALUES ($$SELECT max_keys FROM paxoskv.quotas WHERE partition = 'quota 15'$$)) AS q (query);
SELECT count(paxos_drop_quota('quota ' || i)) FROM generate_series(1, 100) AS i;

-- Earlier versions, among many.
SELECT paxos_keep_history('versions/', '1 hour') > 0 AS kept;
SELECT (array_agg(paxos_batch('{versions/a,versions/b}', ARRAY[i, i]::text[])))[150] AS revision FROM generate_series(1, 300) AS i \gset
SELECT changed_at FROM paxos_history('versions/a') WHERE revision = :revision \gset
SELECT pg_temp.answer(query), pg_temp.pages(query) < 100 AS is_cheap FROM (VALUES
	(format($$SELECT key, value FROM paxos_as_of(%s, prefix => 'versions/')$$, :revision)),
	(format($$SELECT key, value FROM paxos_as_of_time(%L, prefix => 'versions/')$$, :'changed_at'))) AS q (query);
SELECT paxos_put('versions/c', 'new') > 0 AS written;
SELECT key, value FROM paxos_as_of_time(clock_timestamp(), prefix => 'versions/');

-- Many keys with one version each need no seeks.
SELECT paxos_batch(array_agg('versions/many/' || 1000 + i), array_agg(i::text)) AS revision FROM generate_series(1, 1000) AS i \gset
SELECT pg_temp.pages(format($$SELECT * FROM paxos_as_of(%s, prefix => 'versions/many/')$$, :revision)) < 1000 AS is_cheap;
SELECT paxos_keep_history('versions/', NULL) > 0 AS dropped, paxos_delete_prefix('versions/');
