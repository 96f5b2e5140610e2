# From 0.2.0 to this version, with data of every kind: a single server, and a cluster with all nodes stopped.  After ALTER EXTENSION
# ... UPDATE, the new library does all that the old one did, and a dump of the old one restores into the new one.

use strict;
use warnings;

use PaxosKV::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $released = "$ENV{TESTDIR}/released/0.2.0";
plan skip_all => -r "$released/missing" ? slurp_file("$released/missing") : 'not made: test/upgrade/make-released'
  if !-x "$released/pg/bin/postgres";

# ---------------------------------------------------------------- what there is in the store

my @data = (
	q{SELECT paxos_put('empty', ''), paxos_put('text', E'it''s "so" \\\\ \t\n \u00e9\U0001F34F'), paxos_put(repeat('k', 1000), 'long key')},
	q{SELECT paxos_put('large', repeat('large ', 300000)), paxos_put('number', 17), paxos_put('json', '{"a": [1]}'::jsonb)},
	q{SELECT paxos_batch(array_agg('batch/' || i), array_agg(i::text), 'a partition') FROM generate_series(1, 1000) AS i},
	q{SELECT paxos_put('changed', 'first'), paxos_put('changed', 'second'), paxos_put('gone', 'x'), paxos_delete('gone')},
	q{SELECT paxos_put('x', 'y', 'emptied'), paxos_clear('emptied')},
	q{SELECT paxos_put('asked', 'once', request_id => 'put'), paxos_insert('asked', 'no', request_id => 'insert')},
	q{SELECT paxos_txn('[]', '[{"op": "get", "key": "asked"}, {"op": "delete", "key": "none"}]', '[]', 'read')},
	q{SELECT paxos_outcome('never', give_up => true)});

sub write_data
{
	my ($cluster, $id) = @_;
	my $unused_name = q{SELECT 's' || session || '-' || (SELECT max(number) + 50 FROM paxos_log(max_rows => NULL) AS l
		WHERE l.session = s.session) FROM paxos_status() AS s};
	$cluster->query($id, $_) for @data;
	# paxos_status() is refreshed periodically, so right after the start it may not show the session yet.
	$cluster->wait_for('the session to be shown', sub { $cluster->query($id, $unused_name) ne '' });
	$cluster->query($id, "SELECT paxos_outcome(($unused_name), give_up => true)");
	return;
}

# What an administrator and his programs have made of it: the README of 0.2.0, and what depends on the extension.
my $own = <<'SQL';
CREATE ROLE kv_reader;
GRANT EXECUTE ON FUNCTION paxos_get, paxos_get_row, paxos_get_many, paxos_range, paxos_prefix, paxos_sync, paxos_wait TO kv_reader;
GRANT USAGE ON SCHEMA paxoskv TO kv_reader;
GRANT SELECT ON paxoskv.data TO kv_reader;
CREATE ROLE kv_writer IN ROLE kv_reader;
GRANT EXECUTE ON FUNCTION paxos_put(text, text, text, text), paxos_put(text, anyelement, text, text),
	paxos_batch, paxos_batch_json(jsonb, text, text), paxos_batch_json(json, text, text),
	paxos_batch_json(text, text, text), paxos_insert, paxos_update, paxos_cas, paxos_cas_revision, paxos_txn,
	paxos_delete, paxos_outcome TO kv_writer;
CREATE VIEW flags AS SELECT key, value FROM paxoskv.data WHERE key ~>=~ 'flags/' AND key ~<~ 'flags0';
CREATE TABLE seen (row paxoskv.key_value);
CREATE FUNCTION take(name text) RETURNS boolean LANGUAGE sql BEGIN ATOMIC SELECT paxos_insert('locks/' || name, 'me'); END;
SQL

# Soon after the update, the cluster adds one key of its own.
my $is_version = q{partition = 'paxoskv:cluster' AND key LIKE 'version/%'};
my $n_versions = "SELECT count(*) FROM paxoskv.kv WHERE $is_version";
my $rows = qq{SELECT md5(string_agg(k::text, '' ORDER BY partition COLLATE "C", key COLLATE "C")) FROM paxoskv.kv AS k WHERE NOT ($is_version)};
my $remembered = q{SELECT (SELECT md5(string_agg(r::text, '' ORDER BY slot)) FROM paxoskv.requests AS r),
	(SELECT string_agg(v::text, '' ORDER BY session, number) FROM paxoskv.void_numbers AS v)};
my $asked = q{SELECT (SELECT outcome FROM paxos_outcome('put')), (SELECT outcome FROM paxos_outcome('never')),
	paxos_put('asked', 'once', request_id => 'put') = (SELECT revision FROM paxos_outcome('put')),
	paxos_insert('asked', 'no', request_id => 'insert'),
	paxos_txn('[]', '[{"op": "get", "key": "asked"}, {"op": "delete", "key": "none"}]', '[]', 'read') #>> '{results,0,value}'};

# Each function of 0.2.0, as a program calls it; they leave the store as it was.
my @calls = (
	q{SET ROLE kv_writer},
	q{SELECT paxos_put('call', 'x') > 0, paxos_put('call', 5) > 0, paxos_get('call'), paxos_get('call', 'default', 'local')},
	q{SELECT paxos_batch('{call,call 2}', '{1,2}') > 0, paxos_batch_json('{"call": 3}'::jsonb) > 0, paxos_batch_json('{"call": 4}'::text) > 0},
	q{SELECT paxos_insert('call', 'no'), paxos_update('call', 'yes'), paxos_cas('call', 'yes', 'again'), paxos_cas_revision('call', 1, 'no')},
	q{SELECT paxos_txn('[{"key": "call", "value": "again"}]', '[{"op": "delete", "key": "call 2"}]', '[]') -> 'results'},
	q{SELECT partition, key, value, revision > create_revision FROM paxos_get_row('call')},
	q{SELECT key, value FROM paxos_get_many('{call,number}')},
	q{SELECT count(*) FROM paxos_range(partition => 'a partition')},
	q{SELECT key FROM paxos_prefix('call')},
	q{SELECT paxos_delete('call'), paxos_sync() > 0, paxos_wait(1) > 0},
	q{SELECT count(*) FROM paxoskv.data},
	q{PREPARE p AS SELECT paxos_insert($1, $2)},
	q{EXECUTE p('call', 'prepared')},
	q{RESET ROLE},
	q{SELECT take('report'), take('report'), paxos_delete('locks/report'), paxos_delete('call')},
	q{SELECT role, leader_id, quorum FROM paxos_status()},
	q{SELECT count(*) FROM paxos_log(max_rows => 3)},
	qq{SELECT node_id, rows - ($n_versions), agrees FROM paxos_verify()},
	q{SELECT node_id, leader, trouble FROM paxoskv.nodes},
	q{SELECT log_bytes > 0 FROM paxoskv.stat_log},
	q{SELECT count(*) FROM paxoskv.snapshot_progress},
	q{SELECT paxos_trim() > 0});

# ---------------------------------------------------------------- a server alone

my $alone = PaxosKV::Cluster->new(nodes => 1, name => 'alone', secret => 0, install_path => "$released/pg");
is($alone->query(1, "SELECT extversion FROM pg_extension WHERE extname = 'paxoskv'"), '0.2.0', 'a server of the released version');
write_data($alone, 1);
$alone->query(1, $own);
$alone->stop(1);    # closes a session
$alone->start(1);
$alone->query(1, "SELECT paxos_put('after', 'a restart')");
$alone->query(1, 'SELECT paxos_trim()');
$alone->query(1, "SELECT paxos_put('behind', 'the trimmed log')");
my $calls = join ";\n", @calls;
my %before = (rows => $alone->query(1, $rows), remembered => $alone->query(1, $remembered), asked => $alone->query(1, $asked),
	calls => $alone->query(1, $calls), closed => $alone->query(1, 'SELECT session, node_id, last_number FROM paxoskv.closed_sessions ORDER BY 1'));
is($before{asked}, 'applied|not applied|t|f|once', '... which remembers what it was asked');
isnt($before{closed}, '', '... and a closed session');
my $dump = PostgreSQL::Test::Utils::tempdir() . '/released.sql';
$alone->node(1)->command_ok([ 'pg_dump', '-d', $alone->node(1)->connstr('postgres'), '-f', $dump ], '... and is dumped');

sub check_same
{
	my ($what) = @_;
	is($alone->query(1, $rows), $before{rows}, "$what: the same rows");
	is($alone->query(1, $remembered), $before{remembered}, '... the same request ids and void numbers');
	like($alone->query(1, 'SELECT session, node_id, last_number FROM paxoskv.closed_sessions ORDER BY 1'), qr/^\Q$before{closed}\E/, '... the closed sessions');
	is($alone->query(1, $asked), $before{asked}, '... the same answers to what was asked before');
	is($alone->query(1, $calls), $before{calls}, '... and each function of 0.2.0 does what it did');
	return;
}

$alone->restart_with(undef, 1);
is($alone->query(1, "SELECT extversion FROM pg_extension WHERE extname = 'paxoskv'"), '0.2.0', 'the new library finds the old objects');
$alone->wait_for('the node to ask for the update', sub { $alone->try(1, q{SELECT paxos_put('early', 'x')})->{err} =~ /ALTER EXTENSION paxoskv UPDATE/ });
is($alone->query(1, $rows), $before{rows}, '... and changes nothing until they are updated');
is($alone->try(1, 'ALTER EXTENSION paxoskv UPDATE')->{err}, '', 'ALTER EXTENSION paxoskv UPDATE says nothing');
$alone->comes_to_show(1, $n_versions, 1, '... and raises the cluster version');
check_same('after UPDATE');
is($alone->query(1, "SELECT paxos_insert('new', 1), paxos_cas('new', 1, true), paxos_get('new'), paxos_delete('new')"), 't|t|true|t',
	'... and there is what is new');

# ---------------------------------------------------------------- dumps

# By each way that people make one: the exit code is 0 and nothing is said.
sub dumps_quietly
{
	my ($cluster, $what) = @_;
	my $to = PostgreSQL::Test::Utils::tempdir() . '/quiet';
	my $from = $cluster->node(1)->connstr('postgres');
	for my $command ([ 'pg_dump', '-d', $from ], [ 'pg_dump', '-s', '-d', $from ], [ 'pg_dump', '-Fc', '-d', $from ],
		[ 'pg_dump', '-n', 'paxoskv', '-d', $from ], [ 'pg_dump', '--extension=paxoskv', '-d', $from ], [ 'pg_dumpall', '-d', $from ])
	{
		my ($out, $err) = run_command([ @$command, '-f', $to ]);
		is($err, '', "$what: @$command[0 .. $#$command - 2] says nothing");
	}
	return;
}
dumps_quietly($alone, 'after UPDATE');

my $restored = PaxosKV::Cluster->new(nodes => 1, name => 'restored', start => 0, secret => 0);
$restored->start(1);
$restored->query(1, 'CREATE ROLE kv_reader; CREATE ROLE kv_writer IN ROLE kv_reader');
my ($out, $err) = run_command([ 'psql', '-X', '-q', '-v', 'ON_ERROR_STOP=1', '-d', $restored->node(1)->connstr('postgres'), '-f', $dump ]);
is($err, '', 'the dump of 0.2.0 is restored into a new server');
is($restored->query(1, $rows), $before{rows}, '... with its rows');
is($restored->query(1, q{SET ROLE kv_writer; SELECT paxos_insert('restored', 'yes'), paxos_get('restored'), paxos_delete('restored')}),
	't|yes|t', '... and its grants');
dumps_quietly($restored, 'a fresh install');
$_->stop(1) for $alone, $restored;

# ---------------------------------------------------------------- three nodes

my $cluster = PaxosKV::Cluster->new(nodes => 3, install_path => "$released/pg");
$cluster->put(1, 'before', 'node 3 stopped');
$cluster->wait_until_equal;
$cluster->stop(3);
$cluster->wait_for_leader(not => 3);
write_data($cluster, 1);
my $written = $cluster->query(1, $rows);
$cluster->restart_with(undef, $cluster->ids);
is($cluster->try($_, 'SET client_min_messages = warning; ALTER EXTENSION paxoskv UPDATE')->{err}, '', "node $_: ALTER EXTENSION paxoskv UPDATE")
  for $cluster->ids;
$cluster->wait_until_formed;
$cluster->wait_until_equal;
is($cluster->query($_, $rows), $written, "node $_ has the rows, also from entries that it had missed") for $cluster->ids;
is($cluster->query(3, $asked), $before{asked}, 'what was asked of the old nodes is remembered by the new ones');
is($cluster->query($_, "SELECT paxos_put('n', 1) > 0, paxos_cas('n', 1, 2), paxos_increment('n')"), 't|t|3', "what is new works on node $_")
  for $cluster->ids;

# The configuration has the features of 0.2.0, which are none, and a node that is down announces no others.
$cluster->kill(3);
$cluster->restart_with(undef, 1);
$cluster->wait_until_formed;
is($cluster->query(1, q{SELECT paxos_lock('report') > 0, paxos_unlock('report')}), 't|t', 'locks work while a node is down');
$cluster->query(1, 'SELECT paxos_remove_node(3)');
$cluster->forget_node(3);
$cluster->query(1, "SELECT paxos_add_node(4, '@{[ $cluster->new_server(4) ]}')");
$cluster->wait_until_equal;
is($cluster->agreeing(4), 3, '... and it can be replaced');

done_testing();
