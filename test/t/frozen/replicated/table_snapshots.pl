# Replicated tables come with a snapshot (T5): to a node that was away for longer than the logs reach back, to one whose rows
# were changed behind the log's back, and to a new one.  What a node keeps for itself, its rights and views, stays.

use strict;
use warnings;

use PaxosKV::Cluster;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 3, grows => 1, conf => "paxoskv.log_retention = '16MB'\nautovacuum = off\n");

sub define { return $cluster->query(1, 'SELECT paxos_define(' . PaxosKV::Cluster::quote($_[0]) . ')'); }

# Statements in a server that does not know of paxoskv's protection.
sub behind_its_back
{
	my ($id, @statements) = @_;
	my $node = $cluster->node($id);
	$node->append_conf('postgresql.conf', "shared_preload_libraries = ''\n");
	$node->restart;
	ref $_ ? $_->() : $node->safe_psql('postgres', $_) for @statements;
	$node->append_conf('postgresql.conf', "shared_preload_libraries = 'paxoskv'\n");
	$node->restart;
	$cluster->wait_until_formed;
	$cluster->wait_until_connected($id);
	return;
}

sub all_agree
{
	my ($what) = @_;
	$cluster->wait_until_equal;
	my @rows = map { $cluster->query($_, q{SELECT sum(hashtext(i::text)) || ' ' || count(*) FROM replicated.items AS i}) } $cluster->ids;
	is(join(',', @rows), join(',', ($rows[0]) x @rows), "$what: equal rows");
	is($cluster->agreeing(1), scalar @rows, "$what: equal hashes");
	return;
}

define('CREATE TABLE owners (id int PRIMARY KEY, name text UNIQUE)');
define(q{CREATE TYPE shade AS ENUM ('light', 'dark')});
define('CREATE TABLE items (id bigserial PRIMARY KEY, owner int REFERENCES owners, text text, shade shade, made timestamptz DEFAULT now())');
$cluster->query(1, q{INSERT INTO replicated.owners SELECT i, 'owner ' || i FROM generate_series(1, 100) AS i});
$cluster->wait_until_equal;
$cluster->query(2, q{INSERT INTO replicated.items (owner, text) SELECT 1 + i % 100, repeat(i::text, i % 700) FROM generate_series(1, 3000) AS i});
define('CREATE TABLE codes (code text PRIMARY KEY)');
$cluster->query(1, q{INSERT INTO replicated.codes VALUES ('1'), ('one')});
$cluster->wait_until_equal;
$cluster->query(3, $_)
  for 'CREATE ROLE reader', 'GRANT USAGE ON SCHEMA replicated TO reader', 'GRANT SELECT ON replicated.items TO reader',
  'CREATE VIEW mine AS SELECT id, text FROM replicated.items';

# ---- away for longer than the logs reach back, with definitions and rows that it lacks

my $left_at = $cluster->status(3, 'applied_slot');
$cluster->stop(3);
define('CREATE TABLE tags (item bigint REFERENCES items, tag text, PRIMARY KEY (item, tag))');
define('ALTER TABLE items ADD COLUMN price numeric(10, 2) DEFAULT 1');
define(q{ALTER TYPE shade ADD VALUE 'grey' BEFORE 'dark'});
define(q{ALTER TABLE items ALTER shade SET DEFAULT 'grey'});
# Node 3 still has a row that this index could not have, and the next one's function has a new value of an enum.
$cluster->query(1, q{DELETE FROM replicated.codes WHERE code = 'one'});
$cluster->wait_for('the index', sub { $cluster->answer(1, q{SELECT paxos_define('CREATE INDEX ON codes ((code::int))')})->{ok} });
define(q{CREATE FUNCTION darkest(text) RETURNS text IMMUTABLE RETURN CASE WHEN 'dark'::shade > 'grey' THEN $1 END});
define('CREATE INDEX ON tags (darkest(tag))');
$cluster->query(1, q{UPDATE replicated.items SET price = id, shade = 'grey' WHERE id % 3 = 0});
$cluster->query(1, q{SET search_path = replicated; INSERT INTO tags SELECT id, 'new' FROM replicated.items WHERE id % 5 = 0});
$cluster->query(1, q{DELETE FROM replicated.owners AS o WHERE NOT EXISTS (SELECT FROM replicated.items WHERE owner = o.id)});
for my $id (1, 2)
{
	$cluster->wait_until_equal(1, 2);
	$cluster->wait_for("the log of node $id to begin behind what node 3 has",
		sub { $cluster->query($id, 'SELECT paxos_trim()') > $left_at + 1 });
}
# A definition comes while the rows are sent: node 3 must not take its own tables for damaged, and make them anew.
my @releases = map { $cluster->hold_table($_, 'paxoskv.void_numbers') } 1, 2;
$cluster->expect_snapshot(3);
$cluster->start(3);
$cluster->wait_for('the sender to wait', sub {
		grep { $cluster->query($_, q{SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND query LIKE 'sending a snapshot%'}) } 1, 2;
	});
define('ALTER TABLE owners ADD COLUMN town text');
$cluster->wait_until_equal(1, 2);
$_->() for @releases;
$cluster->wait_until_formed;
all_agree('a node that was away');
is($cluster->query(3, 'SET ROLE reader; SELECT count(*) FROM replicated.items'), 3000, 'the rights that it gave are there');
is($cluster->query(3, 'SELECT count(*) FROM mine'), 3000, '... and its view');
$cluster->query(3, q{INSERT INTO replicated.items (owner, text) VALUES (NULL, 'from node 3')});
all_agree('when it has written');

# ---- rows that somebody changed past all protection

my $forge = q{UPDATE replicated.items SET text = 'forged' WHERE id = (SELECT min(id) FROM replicated.items)};
my $refused;
$cluster->expect(2, 'difference');
behind_its_back(2, sub { $refused = $cluster->try(2, $forge)->{state}; return; }, 'ALTER TABLE replicated.items DISABLE TRIGGER paxoskv_capture', $forge,
	'ALTER TABLE replicated.items ENABLE ALWAYS TRIGGER paxoskv_capture',
	'ALTER TABLE replicated.tags DISABLE TRIGGER paxoskv_capture', 'DELETE FROM replicated.tags');
is($refused, '55000', 'a server that is started without paxoskv changes no replicated row by mistake');
$cluster->wait_for('node 2 to stop', sub {
		$cluster->query(1, 'SELECT count(*) FROM paxos_verify()');
		return $cluster->try(2, 'SELECT paxos_sync()')->{state} eq '55000';
	});
like($cluster->status(2, 'detail'), qr/The rows of replicated\.\w+ differ from what was written/, 'it says which table differs');
cmp_ok($cluster->query(2, 'SELECT paxos_resync()'), '>', 1, 'paxos_resync()');
is($cluster->query(2, q{SELECT count(*) FROM replicated.items WHERE text = 'forged'}), 0, 'the forged row is gone');
all_agree('after paxos_resync()');

# ---- a new node

my $address = $cluster->new_server(4);
$cluster->query(1, "SELECT paxos_add_node(4, '$address')");
$cluster->wait_until_formed;
all_agree('a new node');
$cluster->query(4, q{INSERT INTO replicated.items (text) VALUES ('from node 4') RETURNING id});
all_agree('when it has written');

done_testing();
