# paxoskv.standby_reads keeps a role's sessions on their node, within a bound or fresh (U42 to U44), and "paxosctl ready" tells of one node.

use strict;
use warnings;

use PaxosKV::Ctl;
use PaxosKV::Physical;
use PaxosKV::Wire qw(message query statement sync);
use PostgreSQL::Test::Utils qw(slurp_file);
use Test::More;

my $cluster = PaxosKV::Physical->new(database => 'shop');
my $primary = $cluster->change(
	q{CREATE ROLE fresh LOGIN IN ROLE app; ALTER ROLE fresh SET paxoskv.standby_reads = fresh;
	CREATE ROLE bounded LOGIN IN ROLE app; ALTER ROLE bounded SET paxoskv.standby_reads = bounded;
	ALTER ROLE bounded SET paxoskv.max_standby_lag = '3s'; CREATE ROLE nobody LOGIN});
my ($standby, $other) = $cluster->standbys;

sub session { my ($id, $role, %settings) = @_; return PaxosKV::Wire->new($cluster->node($id), user => $role, database => 'shop', %settings); }
sub result { my ($answer) = @_; return $answer->{state} eq '00000' ? "@{ $answer->{values} }" : $answer->{state}; }
sub ask { my ($wire, $sql) = @_; return result($wire->ask(query($sql))); }
sub ready { my ($id, @words) = @_; return join ' ', (PaxosKV::Ctl->new($cluster, $id)->run(qw(-U nobody -d shop ready), @words))[ 0, 1 ]; }

sub pause_replay
{
	$cluster->query($standby, 'SELECT pg_wal_replay_pause()');
	return $cluster->wait_for('the pause', sub { $cluster->query($standby, 'SELECT pg_get_wal_replay_pause_state()') eq 'paused' });
}

sub await_waiter
{
	my ($wire) = @_;
	my $waits = "SELECT count(*) FROM pg_stat_activity WHERE pid = @{[ $wire->pid ]} AND wait_event_type = 'Extension'";
	return $cluster->wait_for('the reader to wait', sub { $cluster->query($standby, $waits) });
}

# Sends the request while replay lags behind a commit, and returns the result.
sub behind
{
	my ($wire, $change, @messages) = @_;
	pause_replay();
	ref $change ? $change->() : $cluster->query($primary, $change, database => $change =~ /paxos_/ ? 'postgres' : 'shop');
	$wire->send(@messages);
	await_waiter($wire);
	$cluster->query($standby, 'SELECT pg_wal_replay_resume()');
	return result($wire->await);
}

subtest 'a role stays on its node' => sub {
	is(ask(session($standby, 'app'), 'SELECT pg_is_in_recovery()'), 'f', 'other roles are relayed');
	is(ask(session($standby, $_), 'SELECT pg_is_in_recovery()'), 't', "role $_ stays on the standby") for qw(bounded fresh);
	is(ask(session($_, 'fresh'), 'INSERT INTO t VALUES (0)'), '25006', "it cannot write on node $_") for $primary, $standby;
	is(ask(session($primary, 'fresh'), 'SELECT count(*) FROM t'), 0, 'it can read on the primary');
	is($cluster->try($primary, 'ALTER SYSTEM SET paxoskv.standby_reads = fresh')->{state}, '22023', 'a server cannot set it for all roles');
	$cluster->change('ALTER DATABASE shop SET paxoskv.standby_reads = bounded');
	is(ask(session($primary, 'app'), 'SHOW transaction_read_only'), 'off', "... nor can a database's owner");
	$cluster->change('ALTER DATABASE shop RESET paxoskv.standby_reads');
};

subtest 'each way of beginning a fresh transaction' => sub {
	my $wire = session($standby, 'fresh');
	my ($insert, $count) = ('INSERT INTO t VALUES (1)', 'SELECT count(*) FROM t');
	is(behind($wire, $insert, query($count)), 1, 'a simple query');
	is(behind($wire, $insert, statement($count), sync()), 2, 'the extended protocol');
	is(behind($wire, 'CREATE TABLE young AS SELECT 7 AS n; GRANT SELECT ON young TO app', query('TABLE young')), 7, 'a query on a table that is new');
	is(behind($wire, $insert, query("BEGIN ISOLATION LEVEL REPEATABLE READ; $count")), 3, 'a block');
	is(behind($wire, $insert, query("COMMIT; BEGIN; $count")), 4, 'a block that follows another in one string');
	is(behind($wire, $insert, query('COMMIT AND CHAIN')) . ask($wire, $count), 5, 'a chain');
	is(behind($wire, $insert, statement('COMMIT'), statement($count), sync()), 6, 'a pipeline');

	$wire->ask(query('BEGIN'));
	$wire->send(statement('COMMIT'), message('H', ''));
	$wire->await('C');
	is(result($wire->ask(statement($count), sync())), '25001', 'one that begins unnoticed fails');
	is(ask($wire, $count), 6, '... but not the next one');

	$wire->send(message('P', "kept\0$count\0\0\0"), message('D', "Skept\0"), message('H', ''));
	$wire->await('T');
	is(behind($wire, $insert, message('B', "\0kept\0" . "\0" x 6), message('E', "\0" x 5), sync()), 7, 'a statement that was prepared without Sync');
	$wire->send(message('H', ''));
	is(behind($wire, $insert, query($count)), 8, 'a query after a lone Flush');

	$wire = session($standby, 'bounded');
	is(behind($wire, $insert, query("BEGIN; SET LOCAL paxoskv.standby_reads = fresh; $count; COMMIT")), 9, 'SET LOCAL');

	my $function = 'CREATE OR REPLACE FUNCTION f() RETURNS int LANGUAGE plpgsql AS $$BEGIN RETURN %d; END$$';
	is(behind($wire, sprintf($function, 1), query('SET paxoskv.standby_reads = fresh; SELECT f()')), 1, 'a function is called');
	ask($wire, 'BEGIN');
	is(behind($wire, sprintf($function, 2), query('COMMIT AND CHAIN; SELECT f(); COMMIT')), 2, '... and a chain has its new definition');
};

subtest 'waiting' => sub {
	my $wire = session($standby, 'fresh');
	my $stopped = session($standby, 'fresh', 'paxoskv.commit_timeout' => '1h');
	pause_replay();
	$cluster->query($primary, 'INSERT INTO t VALUES (1)');
	$cluster->query($primary, 'CREATE TABLE not_replayed ()');
	for my $request ('TABLE t', 'BEGIN', 'TABLE not_replayed')
	{
		$wire->send(query($request));
		await_waiter($wire);
		$wire->cancel;
		is(result($wire->await), '57014', "a cancel request ends the wait of $request");
	}
	$stopped->send(query('SELECT 1'));
	await_waiter($stopped);
	$cluster->freeze($standby, $stopped->pid);
	$cluster->query($standby, 'SELECT pg_wal_replay_resume()');
	is(ask($wire, 'SELECT 1'), 1, 'a backend that has stopped in its round holds up no other');
	kill 'CONT', $stopped->pid;
	is(ask($wire, q{SET paxoskv.commit_timeout = '1s'; SELECT count(*) FROM t}), 10, '... and the session goes on');
	pause_replay();
	$cluster->query($primary, 'INSERT INTO t VALUES (1)');
	is(ask($wire, 'TABLE t'), '57P03', 'a node that cannot catch up in time ends the session');
	is(session($standby, 'fresh', 'paxoskv.commit_timeout' => '100ms', 'paxoskv.max_standby_lag' => '1h')->login->{state}, '57P03', '... and refuses the next login');
	$cluster->query($standby, 'SELECT pg_wal_replay_resume()');
};

# VACUUM removes the key's old version only after the write has been applied, and all older snapshots on the primary have ended.
sub prune_key
{
	my $ask = sub { $cluster->query($primary, $_[0], database => 'postgres') };
	$ask->(q{SELECT paxos_put('a', '5')});
	$ask->('SELECT paxos_sync()');
	my $xid = $ask->(q{SELECT xmin FROM paxoskv.kv WHERE key = 'a'});
	$cluster->wait_for('the horizon', sub { $ask->("SELECT count(*) FROM pg_stat_activity WHERE age(backend_xmin) >= age('$xid'::xid)") == 0 });
	$ask->('VACUUM paxoskv.kv');
	# VACUUM does not flush its WAL, but a commit does.
	return $cluster->query($primary, 'INSERT INTO t VALUES (1)');
}

# A transaction's lock keeps replay at a record that was written after the reader had asked.
subtest 'replay that stops beyond what a read needs' => sub {
	my ($holder, $wire) = (session($standby, 'fresh'), session($standby, 'fresh'));
	my $rows = ask($holder, 'BEGIN; TABLE young; SELECT count(*) FROM t') =~ s/.* //r;
	pause_replay();
	$cluster->query($primary, 'INSERT INTO t VALUES (1)');
	$wire->send(query('SELECT count(*) FROM t'));
	await_waiter($wire);
	$cluster->query($primary, 'TRUNCATE young');
	# Meanwhile, the WAL keeper's pings get the primary's new position.
	$cluster->query($primary, 'SELECT pg_sleep(0.6)');
	$cluster->query($standby, 'SELECT pg_wal_replay_resume()');
	is(result($wire->await), $rows + 1, 'does not hold it up');
	is(ask($holder, 'SELECT 1; COMMIT'), 1, '... until the transaction is canceled');
};

subtest 'keys' => sub {
	my $wire = session($standby, 'bounded', database => 'postgres', 'paxoskv.max_standby_lag' => '1h');
	is(behind($wire, q{SELECT paxos_put('a', '1')}, query(q{SELECT paxos_get('a')})), 1, 'paxos_get() waits');
	is(behind($wire, q{SELECT paxos_put('a', '2')}, query(q{SELECT value FROM paxos_prefix('a')})), 2, 'so does a range');
	is(behind($wire, q{SELECT paxos_put('a', '3')}, query(q{SELECT '' FROM paxos_sync()}))
			. ask($wire, q{SELECT paxos_get('a', consistency => 'local')}),
		3, 'and paxos_sync()');

	my $feedback = 'SELECT count(backend_xmin) FROM pg_stat_replication';
	ok($cluster->wait_for('feedback', sub { $cluster->query($primary, $feedback) == 1 }), 'only the standby with readers sends feedback');
	$cluster->query($standby, $_) for 'ALTER SYSTEM SET hot_standby_feedback = off', 'SELECT pg_reload_conf()';
	ok($cluster->wait_for('its end', sub { $cluster->query($primary, $feedback) == 0 }), '... unless that is turned off');
	is(behind($wire, \&prune_key, query(q{SELECT paxos_get('a')})), '40001', 'a read that then blocks the replay that it needs fails soon');
};

subtest 'the bound' => sub {
	my $wire = session($standby, 'bounded');
	is(ready($primary, 'primary'), "0 primary\n", 'the primary is ready');
	is(ready($standby) . ready($standby, 'standby') . ready($standby, 'primary'), "0 standby\n0 standby\n1 standby\n", 'so is a standby');
	$cluster->settle;
	my $rows = ask($wire, 'SELECT count(*) FROM t');
	pause_replay();
	$cluster->query($primary, 'INSERT INTO t VALUES (1)');
	is(ask(session($standby, 'bounded', 'paxoskv.max_standby_lag' => '1h'), 'SELECT count(*) FROM t'), $rows, 'within the bound, reads can be stale');
	is(ask(session($standby, 'bounded', 'paxoskv.max_standby_lag' => '1h'), q{BEGIN; SELECT FROM pg_sleep(0.2); SET LOCAL paxoskv.max_standby_lag = '100ms'; TABLE t}),
		'57P03', 'a transaction can ask for a tighter bound');
	$cluster->wait_for('a refusal', sub { session($standby, 'bounded')->login->{state} eq '57P03' });
	is(ask($wire, 'TABLE t'), '57P03', 'beyond it, logins fail and open sessions end');
	my ($hosts, $ports) = map { my $what = $_; join ',', map { $cluster->node($_)->$what } $standby, $other } qw(host port);
	$cluster->node($other)->connect_ok("host=$hosts port=$ports user=bounded dbname=shop", 'libpq goes on to the next host',
		sql => 'SHOW paxoskv.node_id', expected_stdout => qr/^$other$/);
	is($cluster->query($standby, q{SELECT current_setting('paxoskv.readiness')}), '(use SHOW)', 'no query waits for the node to be ready');
	local $ENV{PGOPTIONS} = '-c paxoskv.max_standby_lag=3s';
	is(ready($standby), "1 unready\n", 'the node is not ready');
	$cluster->query($standby, 'SELECT pg_wal_replay_resume()');
	ok($cluster->wait_for('readiness', sub { ready($standby) eq "0 standby\n" }), '... until it has caught up');
};

# The stream still works, but a majority could have elected another primary.
subtest 'a primary that the log does not confirm' => sub {
	my $wire = session($standby, 'fresh', 'paxoskv.commit_timeout' => '1s');
	my $bounded = session($primary, 'bounded', 'paxoskv.commit_timeout' => '1s');
	my @workers = map { $cluster->pids_like($_, qr/consensus worker/) } $primary, $other;
	is(ask($wire, 'SELECT 1') . @workers, '12', 'a session is open');
	$cluster->freeze($primary, @workers);
	is(ask($wire, 'TABLE t'), '57P03', '... and gets no fresh read');
	ok($cluster->wait_for('the lease to end', sub { ask($bounded, 'TABLE t') eq '57P03' }), 'the primary ends its own bounded sessions');
	kill 'CONT', @workers;
	$primary = $cluster->settle;
	($standby, $other) = $cluster->standbys;
};

subtest 'a failover' => sub {
	my @wires = map { session($_, 'fresh') } $standby, $other;
	ask($_, 'TABLE t') for @wires;
	$cluster->kill($primary);
	my $next = $cluster->primary(not => $primary);
	$cluster->query($next, 'TRUNCATE t');
	is(ask($_, 'SELECT count(*) FROM t'), 0, 'a session goes on with fresh reads') for @wires;
	is(ask($_, 'INSERT INTO t VALUES (1)'), '25006', '... and stays read-only') for @wires;
	like(ready($primary), qr/^2 /, 'a node that is down does not answer');
};

done_testing();
