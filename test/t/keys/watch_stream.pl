# paxos_watch_stream() (H10), through a relay in physical mode: its rows, what it holds while it waits, and how it ends.

use strict;
use warnings;

use PaxosKV::Moving qw(ask);
use PaxosKV::Physical;
use PaxosKV::Wire qw(statement sync);
use Test::More;
use Time::HiRes qw(time);

my $cluster = PaxosKV::Physical->new;

sub query { return $cluster->query($cluster->primary, $_[0]); }
sub backend { return query("SELECT $_[0] FROM pg_stat_activity WHERE application_name = '$_[1]'"); }

sub start
{
	my ($name, $sql, @settings) = @_;
	my $wire = $cluster->wire(3, application_name => $name, @settings);
	$wire->send(statement($sql), sync());
	return $wire;
}

# Returns the next $n rows, with their columns separated by spaces.  The end of the statement counts as a row, as does an error.
sub rows
{
	my ($wire, $n) = @_;
	my @rows;
	while (@rows < $n)
	{
		my ($type, $body) = $wire->read_message(time + $cluster->patience);
		return join ', ', @rows, 'nothing' if !$type;
		push @rows, join ' ', unpack 'x2 (N/a)*', $body =~ s/\xff{4}/\x00\x00\x00\x01-/gr if $type eq 'D';
		push @rows, join ' ', split ' ', $body if $type eq 'd';
		push @rows, { PaxosKV::Wire::fields($body) }->{C} if $type eq 'E';
		push @rows, 'end' if $type eq 'C';
	}
	return join ', ', @rows;
}

sub wait_until_asleep
{
	my ($name) = @_;
	return $cluster->wait_for("$name to wait", sub { backend('wait_event_type', $name) eq 'Extension' });
}

subtest 'rows' => sub {
	my $first = query(q{SELECT paxos_batch('{a/1,a/x/1,b/1,c/1}', '{1,2,3,4}')});
	my $stream = start(rows => q{SELECT kind, key, value FROM paxos_watch_stream(NULL, '{c/,a/x/,a/,a/}', '1 h')});
	is(rows($stream, 4), 'clear - -, put a/1 1, put a/x/1 2, put c/1 4', 'a listing has each key of the prefixes once');
	query(q{SELECT paxos_put('b/2', 'x'), paxos_put('c/2', '5'), paxos_put('a/1', 'x', 'other')});
	is(rows($stream, 1), 'put c/2 5', 'a change follows as it happens');
	query(q{SELECT paxos_delete('a/1')});
	is(rows($stream, 1), 'delete a/1 1', '... for each prefix');
	wait_until_asleep('rows');
	is(backend('backend_xmin IS NULL', 'rows'), 't', 'the stream holds no snapshot');
	is(query(q{SELECT count(*) FROM pg_locks JOIN pg_stat_activity USING (pid) WHERE application_name = 'rows' AND locktype = 'relation'}), 0,
		'... and no lock');

	is(rows(start(copy => "COPY (SELECT key, kind FROM paxos_watch_stream($first, '{a/,c/}', '1 h')) TO STDOUT"), 2), 'c/2 put, a/1 delete',
		'COPY resumes from a revision');
	is(query("SELECT * FROM paxos_watch_stream($first, '{\"\"}', '0')") =~ s/\d+\|t\z//r, query("SELECT * FROM paxos_watch($first)") =~ s/\d+\|t\z//r,
		'the rows are those of paxos_watch()');
	is(rows(start(idle => q{SELECT kind FROM paxos_watch_stream(paxos_sync(), '{none}', '10 ms')}), 3), 'idle, idle, idle', 'a quiet stream says so');
};

subtest 'a slow reader' => sub {
	my $stream = start(slow => q{SELECT key, value FROM paxos_watch_stream(paxos_sync(), '{slow/}', '1 h')});
	rows($stream, 1);
	query(q{SELECT count(paxos_put('slow/' || i, repeat('x', 100000))) FROM generate_series(1, 200) AS i});
	$cluster->wait_for('the stream to block', sub { backend('wait_event', 'slow') eq 'ClientWrite' });
	is(backend('backend_xmin IS NULL', 'slow'), 't', 'holds no snapshot either');
	is(join(' ', map { rows($stream, 1) =~ s/ .*//sr } 1 .. 200), join(' ', map { "slow/$_" } 1 .. 200), 'and gets every change');

	my $used = sub {
		query(q{SELECT count(paxos_put('slow/1', i)) FROM generate_series(1, 300) AS i});
		rows($stream, 300);
		wait_until_asleep('slow');
		return ($cluster->memory_in_use($cluster->primary, backend('pid', 'slow')))[1];
	};
	my $before = $used->();
	cmp_ok($used->() - $before, '<', 2400, 'answers leave no memory behind');
};

subtest 'a client that has gone' => sub {
	my $holder = $cluster->wire(1);
	ask($holder, q{SELECT paxos_lock('taken')});
	for my $call (q{paxos_watch_stream(NULL, '{none}', '1 h')}, q{paxos_watch(paxos_sync(), 'none', '1 h')}, q{paxos_lock('taken')})
	{
		my $wire = start(gone => 'SELECT * FROM ' . $call =~ s/paxos_sync\(\)/query('SELECT paxos_sync()')/er);
		wait_until_asleep('gone');
		undef $wire;
		ok($cluster->wait_for('its backend to end', sub { backend('count(*)', 'gone') == 0 }), "frees its connection slot: $call");
	}
};

subtest 'the end of a stream' => sub {
	my $sql = q{SELECT kind FROM paxos_watch_stream(paxos_sync(), '{open/,closed/}', '1 h', 'guarded')};
	is(rows(start(timeout => $sql, statement_timeout => '2s'), 3), 'idle, idle, end', 'comes before statement_timeout, without an error');

	query(q{SELECT paxos_grant('app', 'read', 'guarded', 'open/'), paxos_grant('app', 'read', 'guarded', 'closed/')});
	my $stream = start(revoked => $sql);
	rows($stream, 1);
	query(q{SELECT paxos_revoke('app', 'read', 'guarded', 'closed/'), paxos_put('closed/1', 'secret', 'guarded')});
	is(rows($stream, 1), '42501', 'follows a revoke on one of its prefixes');

	$stream = start(dismissed => q{SELECT kind FROM paxos_watch_stream(paxos_sync(), '{a/}', '1 h')});
	rows($stream, 1);
	query(q{REVOKE paxoskv_writer FROM app; SELECT paxos_put('a/1', 'secret')});
	is(rows($stream, 1), '42501', '... or on the function');
	query('GRANT paxoskv_writer TO app');
};

subtest 'statements that would never return a row' => sub {
	my $call = 'paxos_watch_stream()';
	my $wire = $cluster->wire(3);
	is(ask($wire, $_), '0A000', $_)
	  for "SELECT count(*) FROM $call", "SELECT * FROM $call WHERE kind = 'put'", "SELECT * FROM $call LIMIT 1", "SELECT $call",
	  "SELECT lower(key) FROM $call", "SELECT * FROM $call WITH ORDINALITY", "DO \$\$ BEGIN PERFORM * FROM $call; END \$\$",
	  "CREATE TABLE copy AS SELECT * FROM $call", "EXPLAIN ANALYZE SELECT * FROM $call", "DECLARE c CURSOR FOR SELECT * FROM $call; FETCH c",
	  "SELECT * FROM generate_series(1, (SELECT count(*) FROM $call))";
	$wire->send(statement("SELECT * FROM $call", rows => 1), sync());
	is($wire->await->{state}, '0A000', 'a fetch size');
	is(ask($wire, "INSERT INTO t VALUES (1); SELECT * FROM $call"), '25001', 'a transaction that has written');
	is(ask($wire, 'SELECT * FROM paxos_watch_stream((SELECT max(n) FROM t))'), '25001', '... or has locked a table');
	is(ask($wire, "SELECT * FROM paxos_watch_stream(NULL, '{}')"), '22023', 'no prefix');
	is(ask($wire, 'SELECT * FROM paxos_watch_stream(NULL, ARRAY(SELECT generate_series(1, 101)::text))'), '54000', 'too many');
};

subtest 'a switchover' => sub {
	query(q{SELECT paxos_keep_history('kept/', '1 day')});
	my $stream = start(moving => q{SELECT kind, seen FROM paxos_watch_stream(paxos_sync(), '{kept/}', '1 h')});
	rows($stream, 1);
	$cluster->transfer(2);
	my ($seen) = rows($stream, 2) =~ /^idle (\d+), end$/;
	ok($seen, 'ends the statement without an error');
	query(q{SELECT paxos_put('kept/1', 'moved')});
	$stream->await;
	$stream->send(statement("SELECT kind, value FROM paxos_watch_stream($seen, '{kept/}', '1 h')"), sync());
	is(rows($stream, 1), 'put moved', 'and the same connection resumes on the new primary');
};

done_testing();
