# Subscribers must see the move of a row to another hash partition as they would see that of an UPDATE.
use strict;
use warnings;

use PaxosKV::Primary;
use Test::More;

my $cluster = PaxosKV::Primary->new(nodes => 1, conf => "wal_level = logical\nmax_replication_slots = 2\n");

# Replacing the key's function misplaces rows as other OIDs would.  Some of the 40 labels belong in the other partition.
$cluster->query(1, <<'SQL');
SELECT format('CREATE TYPE label AS ENUM (%s)', string_agg(quote_literal(i), ', ')) FROM generate_series(1, 40) AS i \gexec
CREATE FUNCTION key_of(label) RETURNS label IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN enum_first($1); END';
CREATE TABLE h (l label) PARTITION BY HASH (key_of(l));
CREATE TABLE h0 PARTITION OF h (PRIMARY KEY (l)) FOR VALUES WITH (MODULUS 2, REMAINDER 0);
CREATE TABLE h1 PARTITION OF h (PRIMARY KEY (l)) FOR VALUES WITH (MODULUS 2, REMAINDER 1);
INSERT INTO h SELECT unnest(enum_range(NULL::label));
CREATE PUBLICATION whole FOR TABLE h WITH (publish_via_partition_root);
SELECT pg_create_logical_replication_slot('subscriber', 'pgoutput');
CREATE OR REPLACE FUNCTION key_of(label) RETURNS label IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN $1; END';
SELECT paxos_verify();
SQL
$cluster->comes_to_show(1, 'SELECT count(DISTINCT tableoid) FROM h', 2, 'rows are moved');
like($cluster->query(1, <<'SQL'), qr/^(DI)+$/, '... and each is deleted before its key is inserted again');
CHECKPOINT;
SELECT string_agg(kind, '')
FROM pg_logical_slot_peek_binary_changes('subscriber', NULL, NULL, 'proto_version', '1', 'publication_names', 'whole'),
	chr(get_byte(data, 0)) AS kind WHERE kind IN ('D', 'I');
SQL

done_testing();
