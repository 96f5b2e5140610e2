# paxos_watch() (H): a copy of a prefix that is kept by its loop is what the store has, whatever happens to the node that is
# asked; a change is told at once, and who waits holds nothing back.

use strict;
use warnings;

use List::Util qw(sum);
use PaxosKV::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;
use Time::HiRes qw(time);

my $cluster = PaxosKV::Cluster->new(nodes => 3, conf => "paxoskv.watch_buffer = '64kB'\n");

# The loop of docs/using/watches.md: one turn.  $copy: { after, keys }.
sub turn
{
	my ($id, $copy, $prefix, $wait) = @_;
	my $after = $copy->{after} // 'NULL';
	my $answer = $cluster->try($id, "SELECT kind, key, value, seen FROM paxos_watch($after, '$prefix', max_wait => '$wait')");
	return 0 if !$answer->{ok};
	for my $event (split /\n/, $answer->{out})
	{
		my ($kind, $key, $value, $seen) = split /\|/, $event, -1;
		$copy->{keys} = {} if $kind eq 'clear';
		$copy->{keys}{$key} = $value if $kind eq 'put';
		delete $copy->{keys}{$key} if $kind eq 'delete';
		$copy->{after} = $seen eq '' ? undef : $seen;
	}
	return 1;
}

sub show { my ($copy) = @_; return join ' ', map { "$_=$copy->{keys}{$_}" } sort keys %{ $copy->{keys} }; }

$cluster->put(1, "flags/$_", 1) for 'a', 'b';
$cluster->put(1, 'other', 1);
my %copy;
turn(2, \%copy, 'flags/', '0 s');
is(show(\%copy), 'flags/a=1 flags/b=1', 'the first call lists what there is');
like($cluster->query(2, "SELECT kind, seen >= $copy{after} FROM paxos_watch($copy{after}, 'flags/', max_wait => '10 ms')"),
	qr/^idle\|t$/, 'nothing happened');
$cluster->put(3, 'flags/c', 2);
$cluster->query(3, q{SELECT paxos_delete('flags/a')});
$cluster->query(3, q{SELECT paxos_txn('[]', '[{"op": "put", "key": "flags/d", "value": "1"}, {"op": "put", "key": "flags/e", "value": "1"}, {"op": "delete", "key": "flags/b"}]', '[]')});
$cluster->wait_until_equal;
is($cluster->query(2, "SELECT kind, key, value, seen < revision FROM paxos_watch($copy{after}, 'flags/')"),
	"put|flags/c|2|f\ndelete|flags/a|1|f\nput|flags/d|1|t\nput|flags/e|1|t\ndelete|flags/b|1|f", 'events in the order of the log; a revision is seen with its last one');
is($cluster->query(1, "SELECT string_agg(kind || key, ' ') FROM paxos_watch($copy{after}, 'flags/')"),
	$cluster->query(3, "SELECT string_agg(kind || key, ' ') FROM paxos_watch($copy{after}, 'flags/')"), '... the same on all nodes');

# ---- waiting

turn(1, \%copy, 'flags/', '0 s');
my $waiting = $cluster->client(1);
$waiting->send("SELECT kind, key, value FROM paxos_watch($copy{after}, 'flags/', max_wait => '1 h')");
$cluster->wait_for('it to wait', sub {
		$cluster->query(1, q{SELECT count(*) FROM pg_stat_activity WHERE query LIKE '%1 h%' AND wait_event_type = 'Extension' AND pid <> pg_backend_pid()}) > 0;
	});
$cluster->put(2, 'other', 2);
is($waiting->await(0.3), undef, 'a change elsewhere is no answer');
is($cluster->query(1, q{SELECT count(*) FROM pg_stat_activity WHERE query LIKE '%1 h%' AND pid <> pg_backend_pid()}), 1, '... it waits on');
$cluster->put(2, 'flags/f', 3);
is($waiting->await($cluster->patience)->{rows}[0], "put\tflags/f\t3", 'one that is watched is');
my $busy = $cluster->client(1);
$busy->send("SELECT kind FROM paxos_watch($copy{after} + 1000000, 'flags/')");
is($busy->await($cluster->patience)->{state}, '22023', 'a revision of another cluster');
is($cluster->try(1, "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT * FROM paxos_watch()")->{state}, '25001', 'under REPEATABLE READ');
# It waits for a second only, and may be through before it is seen.
my $reader = $cluster->client(1);
my $read;
$cluster->wait_for('a wait that outlasts a VACUUM', sub {
		my $waits = q{SELECT count(*) FROM pg_stat_activity WHERE query LIKE '%query_to_xml%' AND wait_event_type = 'Extension'};
		my $slot = $cluster->query(1, 'DROP TABLE IF EXISTS here; CREATE TABLE here AS SELECT generate_series(1, 100) AS id; SELECT paxos_sync()');
		$reader->send("SELECT query_to_xml('SELECT count(*) FROM here', true, false, '')::text LIKE '%100%' FROM paxos_watch($slot, 'nothing', '5 s')");
		$cluster->wait_for('the reader to wait', sub { ($read = $reader->await(0)) || $cluster->query(1, $waits) });
		my $outlasts = $cluster->query(1, "DELETE FROM here; VACUUM here; $waits");
		$read //= $reader->await($cluster->patience);
		return $outlasts;
	});
is($read->{rows}[0], 't', 'a statement that does more than wait keeps the rows that it sees');
my $end_hold = $cluster->hold_table(2, 'paxoskv.kv');
$cluster->put(1, 'other', 3);
my $ahead = $cluster->query(1, 'SELECT applied_slot FROM paxos_status()');
my $late = $cluster->client(2);
$late->send("SELECT kind FROM paxos_watch($ahead, 'nothing', '0 s', consistency => 'local')");
is($late->await(0.5), undef, 'who comes to a node that is behind');
$end_hold->();
is($late->await($cluster->patience)->{rows}[0], 'idle', '... goes on there when it has caught up, also without asking a majority');
my $begun = time;
$cluster->query(1, "SET statement_timeout = '1s'; SELECT kind FROM paxos_watch((SELECT applied_slot FROM paxos_status()), 'nothing')");
cmp_ok(time - $begun, '<', 30, 'it answers before statement_timeout');

is($cluster->try(1, "SET paxoskv.commit_timeout = '200ms'; SELECT paxos_watch($ahead + 1000000, consistency => 'leader')")->{state},
	'53000', 'a leader that is not confirmed may be behind: a later revision is a reason to try another node');

# ---- watchers that a change is not for

sub wait_for_sleepers
{
	my ($mark, $n) = @_;
	my @pids;
	$cluster->wait_for("$n to wait", sub {
			@pids = split /\n/, $cluster->query(1, "SELECT pid FROM pg_stat_activity WHERE query LIKE '%AS $mark %' AND wait_event_type = 'Extension'");
			return @pids == $n && !grep { slurp_file("/proc/$_/stat") !~ /\) S / } (@pids) x 20;
		});
	return 1;
}

my $idle = $cluster->client(1);
my ($last, $seen);
$cluster->wait_for('a wait that outlasts the puts', sub {
		my $from = $cluster->put(1, 'other', 4);
		$idle->send("SELECT seen AS quiet FROM paxos_watch($from, 'quiet/', '2 s')");
		my $waits = sub { $cluster->query(1, q{SELECT count(*) FROM pg_stat_activity WHERE query LIKE '%AS quiet %' AND wait_event_type = 'Extension'}) };
		my $answer = $idle->await(0.3);
		$last = $cluster->query(1, q{SELECT max(paxos_put('large', repeat('x', 20000))) FROM generate_series(1, 5)});
		$cluster->put(1, 'other', 5);
		my $outlasts = $waits->();
		$seen = ($answer // $idle->await($cluster->patience))->{rows}[0];
		return $outlasts;
	});
cmp_ok($seen, '>=', $last, 'an idle watcher has seen what others wrote while it waited');
is($cluster->query(1, "SELECT kind FROM paxos_watch($seen, 'quiet/', '0 s')"), 'idle', '... and needs no listing, though that was more than the ring holds');

# A wait that holds back VACUUM ends after a second.  A session's first call has the most catalog lookups.
my $first_call = $cluster->client(1);
my $asked_at = time;
$first_call->send("SELECT kind FROM paxos_watch($seen, 'quiet/', '2 s')");
$first_call->await($cluster->patience);
cmp_ok(time - $asked_at, '>', 1.9, "a session's first watch waits as long as it should");
$first_call->close;

# They cost a put nothing, as they are not even woken.
my @sleepers = map { $cluster->client(1) } 10 .. 29;
$seen = $cluster->put(1, 'other', 6);
$sleepers[ $_ - 10 ]->send("SELECT kind AS sleeper FROM paxos_watch($seen, 'idle/$_/', '1 h')") for 10 .. 29;
wait_for_sleepers('sleeper', 20);
my @sleeping = split /\n/, $cluster->query(1, q{SELECT pid FROM pg_stat_activity WHERE query LIKE '%AS sleeper %' AND wait_event_type = 'Extension'});
my $wakes = sub { sum(map { slurp_file("/proc/$_/status") =~ /^voluntary_ctxt_switches:\s*(\d+)/m } @sleeping) };
my $wakes_before = $wakes->();
$cluster->query(1, q{SELECT count(paxos_put('busy/00/' || i, 'x')) FROM generate_series(1, 50) i});
cmp_ok($wakes->() - $wakes_before, '<', 250, '50 puts do not wake 20 watchers of other prefixes 1,000 times');
$cluster->query(1, q{SELECT count(paxos_put('idle/' || i || '/', 'x')) FROM generate_series(10, 29) i});
is(join(' ', map { $_->await($cluster->patience)->{rows}[0] } @sleepers), join(' ', ('put') x 20), '... and their own keys do');
$_->close for @sleepers;

# These prefixes differ only in their last byte.
my $long = 'a/long/way/down/to/the/keys/of/one/service';
my @neighbours = map { $cluster->client(1) } 0 .. 5;
$seen = $cluster->put(1, 'other', 6);
$neighbours[$_]->send("SELECT value AS neighbour FROM paxos_watch($seen, '$long/$_', '1 h')") for 0 .. 5;
wait_for_sleepers('neighbour', 6);
for my $i (reverse 0 .. 5)
{
	$cluster->put(1, "$long/$i", $i);
	is($neighbours[$i]->await($cluster->patience)->{rows}[0], $i, "a change wakes its watcher among $i others");
	ok(wait_for_sleepers('neighbour', $i), '... which sleep on') if $i > 0;
}

# ---- a history that is gone, a clear, a restart, another node

turn(1, \%copy, 'flags/', '0 s');
$cluster->put(1, 'large', 'x' x 50000) for 1 .. 3;
$cluster->put(1, 'flags/g', 4);
turn(1, \%copy, 'flags/', '1 s');
is(show(\%copy), 'flags/c=2 flags/d=1 flags/e=1 flags/f=3 flags/g=4', 'who comes too late for the history gets all again');
$cluster->query(1, q{SELECT paxos_clear('default')});
$cluster->put(1, 'flags/h', 5);
turn(1, \%copy, 'flags/', '1 s');
is(show(\%copy), 'flags/h=5', 'a clear');

my @writers = map { $cluster->client($_) } 1, 2, 3;
$_->send(q{DO $$ BEGIN FOR i IN 1..300 LOOP PERFORM paxos_put('flags/' || (random() * 20)::int, i::text); PERFORM paxos_delete('flags/' || (random() * 20)::int); END LOOP; END $$}) for @writers;
my %moving;
turn(1 + $_ % 3, \%moving, 'flags/', '10 ms') for 1 .. 30;
$cluster->kill(2);
$cluster->start(2);
turn(1 + $_ % 3, \%moving, 'flags/', '10 ms') for 1 .. 10;
$_->receive for @writers[ 0, 2 ];
$cluster->wait_until_formed;
$cluster->wait_until_equal;
turn(2, \%moving, 'flags/', '10 ms') for 1 .. 3;
is(show(\%moving), join(' ', split /\n/, $cluster->query(3, q{SELECT key || '=' || value FROM paxos_prefix('flags/') ORDER BY key COLLATE "C"})),
	'a copy that went from node to node, one of them killed, is what the store has');

# ---- a node that loses the majority

$seen = $cluster->query(1, 'SELECT paxos_sync()');
my ($confirmed, $local) = map { $cluster->client(1) } 1, 2;
$confirmed->send("SELECT kind AS stranded FROM paxos_watch($seen, 'flags/', '1 h')");
$local->send("SELECT kind AS stranded FROM paxos_watch($seen, 'flags/', '1 h', consistency => 'local')");
wait_for_sleepers('stranded', 2);
$cluster->kill($_) for 2, 3;
is($confirmed->await($cluster->patience)->{state}, '53000', 'a watch ends when its node refuses reads');
ok(wait_for_sleepers('stranded', 1), '... unless it is local');

done_testing();
