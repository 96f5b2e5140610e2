# From the released version to this one, with its own library and data of every kind: alone and node by node under load.
# The new library does all that the old one did before ALTER EXTENSION ... UPDATE is said, and after it; nodes of both
# versions serve one cluster; a dump of the old one restores into the new one.

use strict;
use warnings;

use PaxosKV::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $released = "$ENV{TESTDIR}/released/0.2.0";
plan skip_all => -r "$released/missing" ? slurp_file("$released/missing") : 'not made: test/upgrade/make-released'
  if !-x "$released/pg/bin/postgres";

# The programs that a node is started with the next time: a path, or this version's.  The servers' common class takes it
# when a node is made, and here it changes.
sub use_programs { my ($cluster, $id, $path) = @_; $cluster->node($id)->{_install_path} = $path; return; }

sub start_released
{
	my ($cluster) = @_;
	for my $id ($cluster->ids)
	{
		use_programs($cluster, $id, "$released/pg");
		$cluster->start($id);
		$cluster->create_extension($id);
	}
	return;
}

sub upgrade
{
	my ($cluster, $id) = @_;
	$cluster->stop($id);
	use_programs($cluster, $id, undef);
	$cluster->start($id);
	return;
}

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

my $rows = q{SELECT md5(string_agg(k::text, '' ORDER BY partition COLLATE "C", key COLLATE "C")) FROM paxoskv.kv AS k};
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
	q{SELECT node_id, rows, agrees FROM paxos_verify()},
	q{SELECT node_id, leader, trouble FROM paxoskv.nodes},
	q{SELECT log_bytes > 0 FROM paxoskv.stat_log},
	q{SELECT count(*) FROM paxoskv.snapshot_progress},
	q{SELECT paxos_trim() > 0});

# ---------------------------------------------------------------- a server alone

my $alone = PaxosKV::Cluster->new(nodes => 1, name => 'alone', start => 0, secret => 0);
start_released($alone);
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

upgrade($alone, 1);
is($alone->query(1, "SELECT extversion FROM pg_extension WHERE extname = 'paxoskv'"), '0.2.0', 'the new library finds the old objects');
check_same('before UPDATE');
is($alone->try(1, 'ALTER EXTENSION paxoskv UPDATE')->{err}, '', 'ALTER EXTENSION paxoskv UPDATE says nothing');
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

# ---------------------------------------------------------------- three, one after the other, under load

# Counts on under keys of its own until it is told to stop.  Each put has a request id, and is repeated until it is answered.
my $load = <<'SQL';
DO $$
DECLARE
	n int := 0;
BEGIN
	WHILE paxos_get('stop', consistency => 'local') IS DISTINCT FROM 'ROUND' LOOP
		n := n + 1;
		LOOP
			BEGIN
				PERFORM paxos_put('load/NAME/' || n, n::text, request_id => 'NAME ' || n);
				EXIT;
			EXCEPTION WHEN statement_completion_unknown OR insufficient_resources THEN
			END;
		END LOOP;
	END LOOP;
	LOOP
		BEGIN
			PERFORM paxos_put('count/NAME', n::text, request_id => 'NAME count');
			EXIT;
		EXCEPTION WHEN statement_completion_unknown OR insufficient_resources THEN
		END;
	END LOOP;
END $$
SQL

my $cluster = PaxosKV::Cluster->new(nodes => 3, name => 'rolling', start => 0);
start_released($cluster);
$cluster->wait_until_formed;
my $leader = $cluster->wait_for_leader;
my @order = ((grep { $_ != $leader } $cluster->ids), $leader);    # as docs/operating/upgrading.md prescribes
# through the one that is restarted first: a number of its session is given up ahead, and a command would come to have it
write_data($cluster, $order[0]);
$cluster->query($_, $own) for $cluster->ids;
for my $id (@order)
{
	my @loaded = grep { $_ != $id } $cluster->ids;
	my @clients = map { $cluster->client($_) } @loaded;
	$clients[$_]->send($load =~ s/ROUND/$id/gr =~ s/NAME/$id through $loaded[$_]/gr) for 0 .. $#clients;
	$cluster->wait_for('the load', sub { $cluster->query($loaded[0], "SELECT count(*) FROM paxos_prefix('load/$id ')") > 10 });
	upgrade($cluster, $id);
	$cluster->wait_until_formed;
	my $revision = $cluster->put($id, "written through $id", 'by the new version');
	is($cluster->get($_, "written through $id"), 'by the new version', "node $id is new, and what it writes is read through node $_") for @loaded;
	if ($id == $order[0])
	{
		$cluster->query($id, 'ALTER EXTENSION paxoskv UPDATE');
		my $refused = $cluster->try($id, q{SELECT paxos_lock('report')});
		is($refused->{state}, '55000', '... which gives no lock while others know none');
		like($refused->{err}, qr/node [$order[1]$order[2]] is not known to support leases/, '... and names one');
		is($cluster->try($id, q{SELECT paxos_txn('[{"lease": 7}]', '[]', '[]', request_id => 'of a lease')})->{state},
			'55000', '... nor sends them a command about leases that they could not apply');
	}
	$cluster->put($id, 'stop', $id);
	is($_->await($cluster->patience)->{state}, '00000', '... and the load has gone on') for @clients;
	for my $through (@loaded)
	{
		is($cluster->query($id, "SELECT count(*) = paxos_get('count/$id through $through')::int AND bool_and(revision = create_revision)
			FROM paxos_prefix('load/$id through $through/')"), 't', "... each of its puts through node $through had its effect once");
	}
	$cluster->wait_until_equal;
	is($cluster->agreeing($id), 3, '... and all rows are the same');
}
is($cluster->query(3, $asked), $before{asked}, 'what was asked of the old nodes is remembered by the new ones');
for my $id ($cluster->ids)
{
	is($cluster->try($id, 'SET client_min_messages = warning; ALTER EXTENSION paxoskv UPDATE')->{err}, '', "node $id: ALTER EXTENSION paxoskv UPDATE");
	is($cluster->query($id, "SELECT paxos_put('n', 1) > 0, paxos_cas('n', 1, 2), paxos_get('n')"), 't|t|2', '... and what is new works');
}
$cluster->wait_until_equal;

# The configuration has what the old version's nodes said of themselves, and one that is down says nothing.
my $lock = q{SELECT paxos_lock('report') > 0, paxos_unlock('report')};
is($cluster->query(1, $lock), 't|t', 'locks, once all nodes know them');
$cluster->kill(3);
$cluster->stop(1);
$cluster->start(1);
$cluster->wait_until_formed;
is($cluster->query(1, $lock), 't|t', '... also when one is down, and another one has been restarted since');

done_testing();
