-- The arguments of TTLs and of numeric checks.  test/t/keys/key_paths.pl has their ordinary use on every path, and expiry.pl the expiry itself.
SET client_min_messages = warning;
CREATE FUNCTION hours(key text) RETURNS numeric RETURN round(extract(epoch FROM paxos_ttl(key, 'ttl')) / 3600);

-- values of any type, and calls from before there were TTLs
SELECT paxos_put('text', 'x', ttl => '1 hour', partition => 'ttl') > 0 AS text, paxos_put('int', 4, interval '2 hours', 'ttl') > 0 AS int,
	paxos_put_bytea('bytes', '\x00', ttl => '1 month', partition => 'ttl') > 0 AS bytes,
	paxos_insert('json', '{}'::jsonb, ttl => '3 hours', partition => 'ttl') AS json, paxos_put('none', 'x', ttl => NULL, partition => 'ttl') > 0 AS none;
SELECT key, value, hours(key) FROM paxos_range(partition => 'ttl');
SELECT paxos_put('text', 4, 'ttl') > 0, paxos_insert('new', 4, 'ttl'), paxos_increment('n', '5', 'ttl'), hours('text'), hours('missing');
PREPARE untyped AS SELECT paxos_increment($1, $2, $3), paxos_put($4, $5, $3) > 0;
EXECUTE untyped('n', 1, 'ttl', 'text', 'y');

-- a rate limiter: the first increment begins the TTL
SELECT paxos_increment('rate', ttl => '1 hour', partition => 'ttl'), paxos_increment('rate', ttl => '9 hours', partition => 'ttl'),
	paxos_increment('rate', partition => 'ttl'), hours('rate');

-- a put that keeps the TTL, or the lack of one
SELECT paxos_txn('[]', '[{"op": "put", "partition": "ttl", "key": "rate", "value": 0, "ttl": "keep"},
	{"op": "put", "partition": "ttl", "key": "none", "value": 0, "ttl": "keep"}]', '[]') -> 'succeeded' AS done, hours('rate'), hours('none');
BEGIN;
SET LOCAL paxoskv.in_transaction = join;
SELECT paxos_txn('[]', '[{"op": "put", "partition": "ttl", "key": "rate", "value": 7, "ttl": "keep"}]', '[]') -> 'succeeded' AS done;
COMMIT;
SELECT paxos_get('rate', 'ttl'), hours('rate');

-- the TTL is part of a request
SELECT paxos_put('once', 'x', '1 hour', 'ttl', 'with a TTL') = paxos_put('once', 'x', '60 min', 'ttl', 'with a TTL');
\set VERBOSITY terse
SELECT paxos_put('once', 'x', '2 hours', 'ttl', 'with a TTL');

-- what is refused
SELECT paxos_put('k', 'x', ttl => '999 ms');
SELECT paxos_put('k', 'x', ttl => '-1 hour');
SELECT paxos_increment('k', ttl => '102 years');
\set VERBOSITY default
SELECT paxos_txn('[]', '[{"op": "put", "key": "k", "value": 1, "ttl": 0}]', '[]');
\set VERBOSITY terse
SELECT paxos_txn('[]', '[{"op": "put", "key": "k", "value": 1, "ttl": "soon"}]', '[]');
SELECT paxos_txn('[]', '[{"op": "put", "key": "k", "value": 1, "ttl": true}]', '[]');
SELECT paxos_txn('[]', '[{"op": "put", "key": "k", "value": 1, "ttl": 5, "lease": 1}]', '[]');
SELECT paxos_txn('[]', '[{"op": "delete", "key": "k", "ttl": 5}]', '[]');
SELECT paxos_txn('[{"key": "k", "exists": true, "ttl": 5}]', '[]', '[]');
SELECT paxos_txn('[]', '[{"op": "expire", "key": "k"}]', '[]');
SELECT paxos_txn('[{"key": "k", "compare": "<", "value": 1e100}]', '[]', '[]');

-- numbers are ordered as PostgreSQL orders them
CREATE FUNCTION holds(stored text, compare text, given jsonb) RETURNS boolean LANGUAGE sql AS $$
	SELECT paxos_put('n', stored, 'ttl');
	SELECT (paxos_txn(jsonb_build_array(jsonb_build_object('partition', 'ttl', 'key', 'n', 'compare', compare, 'value', given)), '[]', '[]')
		->> 'succeeded')::boolean
$$;
WITH numbers AS (SELECT unnest(ARRAY['0', '-0.0', '9', '49', '100', ' +049.00 ', '-9', '-49', '.05', '0.5', '5.', '5e-1', '1E+2', '-1e-30',
	'9223372036854775808', '9223372036854775807.5']) AS n)
SELECT count(*) AS pairs, count(*) FILTER (WHERE holds(a.n, '<', to_jsonb(b.n::numeric)) <> (a.n::numeric < b.n::numeric)
	OR holds(a.n, '<=', to_jsonb(b.n::numeric)) <> (a.n::numeric <= b.n::numeric)) AS wrong
FROM numbers AS a, numbers AS b;
SELECT to_json(left(stored, 10)) AS stored, holds(stored, '<', '1') OR holds(stored, '>=', '1') AS is_number
FROM unnest(ARRAY['', '-', '.', '1e', 'e1', '1.2.3', '1 2', 'NaN', '1e9999999999', repeat('1', 64), repeat('1', 100000)]) AS stored;
SELECT holds('9', '>', '49') AS number, holds('9', '>', '"49"') AS string, holds('9', '>=', '"9"') AS at_least, holds('9.0', '=', '9') AS equal;

SELECT agrees FROM paxos_verify();
SELECT paxos_clear('ttl');
DROP FUNCTION hours, holds;

-- Both the key and the TTL can be named, and a TTL in the place of the partition is pointed out.
SELECT paxos_increment(key => 'named', ttl => '1 hour'), paxos_increment(ttl => '1 hour', by => 2, key => 'named'), paxos_increment(key => 'named');
SELECT paxos_increment('named', '1', 'default', NULL), paxos_increment('named', '1', 'default', NULL, '1 min');
PREPARE five AS SELECT paxos_increment($1, $2, $3, $4, $5), paxos_increment($1, $2, ttl => $5), paxos_increment(key => $1, ttl => $5, request_id => $4);
SELECT paxos_ttl('named') > '59 min' AS expires, paxos_delete('named');
SELECT paxos_increment(ttl => '1 hour');
SET client_min_messages = warning;
-- A TTL in the place of the partition is refused, unless a partition of that name has keys.
SELECT paxos_put('k', 'v', '5 Min');
SELECT paxos_increment('n', 1, '1min');
SELECT paxos_put('k', 'v', ttl => NULL, partition => '5 Min') > 0;
SELECT paxos_put('k', 'v', '2024') > 0, paxos_put('k', 'v', '7 dwarfs') > 0, paxos_put('k', 'v', '5 Min') > 0;
SELECT paxos_clear('2024'), paxos_clear('7 dwarfs'), paxos_clear('5 Min');
RESET client_min_messages;
