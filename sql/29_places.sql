-- A row is looked for where the last one with its key's hash was seen.  What lies there may be another row, or nothing.

-- Two names with one hash: as keys, and as partitions.
SELECT min(name) AS one, max(name) AS other
FROM (SELECT 'name ' || i AS name FROM generate_series(1, 300000) AS i) AS names
GROUP BY hashtext(name) HAVING count(*) > 1 ORDER BY 1 LIMIT 1 \gset

SELECT paxos_put(:'one', 'one', 'places') \gset
SELECT paxos_get(:'other', 'places') IS NULL AS absent;
SELECT paxos_put(:'other', 'other', 'places') \gset
SELECT paxos_get(:'one', 'places') AS one, paxos_get(:'other', 'places') AS other;

SELECT paxos_put('key', 'one', :'one') \gset
SELECT paxos_get('key', :'other') IS NULL AS absent;
SELECT paxos_put('key', 'other', :'other') \gset
SELECT paxos_get('key', :'one') AS one, paxos_get('key', :'other') AS other;
SELECT paxos_clear(:'one') AS a, paxos_clear(:'other') AS b, paxos_clear('places') AS c \gset

-- VACUUM FULL moves the rows: other keys lie at their places, and the last places are behind the table's end.
SELECT paxos_batch(array_agg(i::text), array_agg('old ' || i), 'places gone') FROM generate_series(1, 500) AS i \gset
SELECT paxos_batch(array_agg(i::text), array_agg('old ' || i), 'places') FROM generate_series(1, 2000) AS i \gset
SELECT paxos_clear('places gone') \gset
VACUUM FULL paxoskv.kv;
SELECT count(*) FILTER (WHERE paxos_get(i::text, 'places', 'local') = 'old ' || i) AS found,
	count(paxos_get(i::text, 'places gone', 'local')) AS found_of_the_deleted
FROM generate_series(1, 2000) AS i;
SELECT paxos_batch(array_agg(i::text), array_agg('new ' || i), 'places') FROM generate_series(1, 2000) AS i \gset
SELECT count(*), count(*) FILTER (WHERE value = 'new ' || key) AS new FROM paxoskv.kv WHERE partition = 'places';
SELECT paxos_clear('places') \gset
