# A backup of version 0.4.0 lacks the OIDs of enum labels, by which its rows were put into hash partitions.

use strict;
use warnings;

use PaxosKV::Primary;
use PostgreSQL::Test::Utils;
use Test::More;

my $released = "$ENV{TESTDIR}/released/0.4.0";
plan skip_all => 'version 0.4.0 was not built: test/upgrade/make-released' if !-x "$released/pg/bin/postgres";

my $old = PaxosKV::Primary->new(nodes => 2, start => 0, replicate => 0);
for my $id ($old->ids)
{
	$old->node($id)->{_install_path} = "$released/pg";
	$old->start($id);
	$old->create_extension($id);
}
$old->wait_until_formed;
$old->wait_for('primary mode', sub { $old->answer(1, "SELECT paxos_replicate('public')")->{ok} });
$old->query(1, <<'SQL');
CREATE TEMP TABLE uses_oids (); DROP TABLE uses_oids;
CREATE TYPE letter AS ENUM ('a', 'b', 'c', 'd', 'e', 'f', 'g', 'h', 'i', 'j');
CREATE TABLE h (l letter PRIMARY KEY) PARTITION BY HASH (l); CREATE TABLE by_number (n int, l letter) PARTITION BY HASH (n);
CREATE TABLE h0 PARTITION OF h FOR VALUES WITH (MODULUS 2, REMAINDER 0); CREATE TABLE h1 PARTITION OF h FOR VALUES WITH (MODULUS 2, REMAINDER 1);
INSERT INTO h SELECT unnest(enum_range(NULL::letter));
CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RAISE division_by_zero; END';
CREATE TRIGGER refuse BEFORE INSERT OR UPDATE OR DELETE ON h FOR EACH ROW EXECUTE FUNCTION refuse();
ALTER TABLE h ENABLE ALWAYS TRIGGER refuse, ADD CHECK (false) NOT VALID;
CREATE RULE ignore AS ON UPDATE TO h DO INSTEAD NOTHING; ALTER TABLE h ENABLE ALWAYS RULE ignore;
CREATE TABLE wide (l letter, t text) PARTITION BY HASH (l); CREATE TABLE wide0 (t text, l letter) PARTITION BY LIST (length(t));
ALTER TABLE wide ATTACH PARTITION wide0 FOR VALUES WITH (MODULUS 2, REMAINDER 0); CREATE TABLE wide00 PARTITION OF wide0 DEFAULT;
CREATE TABLE wide1 PARTITION OF wide FOR VALUES WITH (MODULUS 2, REMAINDER 1); INSERT INTO wide SELECT l, repeat(l::text, 1000000) FROM h;
CREATE TABLE refers (l letter REFERENCES h ON DELETE CASCADE); INSERT INTO refers TABLE h;
SQL

my $new = PaxosKV::Primary->restored([ $old->back_up ]);
my $found = 'SELECT count((SELECT 1 FROM h JOIN wide USING (l) WHERE l = e AND t = repeat(e::text, 1000000))) FROM unnest(enum_range(NULL::letter)) AS e';
$new->comes_to_show(1, $found, 10, 'after a restore, every row is found by its key');
is($new->query(1, 'SELECT count(*) FROM refers JOIN h USING (l)'), 10, '... and no trigger or foreign key has acted');

# The labels have other OIDs on each node, so the nodes differ once the rows have been moved.
$old->expect([ $old->ids ], 'difference');
$old->expect(1, 'snapshot');
for my $id ($old->ids)
{
	$old->stop($id);
	$old->node($id)->{_install_path} = undef;
	$old->start($id);
}
$old->wait_for('node 2 as the primary', sub { $old->answer(2, 'SELECT paxos_transfer_primary(2)')->{ok} });
$old->comes_to_show(2, $found, 10, 'a new primary moves the rows to its own partitions');
$old->comes_to_show(2, 'SELECT count(*) FROM paxos_verify() WHERE agrees', 2, 'upgraded nodes come to agree');
is($old->query($_, $found), 10, "... and node $_ finds every row") for $old->ids;

done_testing();
