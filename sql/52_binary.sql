-- Binary values come back as they were written, whatever the session's settings.
SET bytea_output = 'escape';
SELECT decode(string_agg(lpad(to_hex(i), 2, '0'), ''), 'hex') AS all_bytes FROM generate_series(0, 255) AS i \gset
SELECT paxos_put_bytea('binary', value) > 0 AS put, paxos_get_bytea('binary') = value AS same, paxos_get('binary')::bytea = value AS by_cast
FROM unnest(ARRAY[:'all_bytes', '', '\x00', convert_to('\x41', 'UTF8')]::bytea[]) AS value;
RESET bytea_output;

-- paxos_put() has always stored a bytea the same way, so the two can be mixed
SELECT paxos_put('binary', '\x00ff'::bytea) > 0 AS put, paxos_get('binary'), paxos_get_bytea('binary');
SELECT paxos_put_bytea('binary', '\x01') > 0 AS put, paxos_cas('binary', '\x01'::bytea, '\x02'::bytea), paxos_get_bytea('binary');

-- any other text is returned as its bytes, even if a cast would reject it
SELECT paxos_put('binary', value) > 0 AS put, convert_from(paxos_get_bytea('binary'), 'UTF8') AS bytes
FROM unnest(ARRAY['grün', 'C:\temp', '\xyz1', '\x1', '']) AS value;

SELECT paxos_delete('binary'), paxos_get_bytea('binary') IS NULL AS absent;
SELECT paxos_put_bytea('binary', NULL);
