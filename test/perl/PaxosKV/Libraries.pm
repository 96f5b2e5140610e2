package PaxosKV::Libraries;

# The scenarios that the libraries of clients/ must pass, for keys and in physical mode.  Each has an adapter in test/drivers:
#
#   adapter NAME TIMEOUT NODE_TIMEOUT TTL COMMAND SUBJECT REQUEST_ID NODE...
#
#   write SQL         prints "value V"
#   burst SQL         does that 50 times at once
#   repeat SQL        does it until the key "stop" exists
#   turns LOCK        prints "granted TOKEN" and "releasing TOKEN", until that key exists
#   elect LOCK        prints "granted TOKEN", and later "lost TOKEN"
#   register KEY      writes the key with a lease, and prints "granted TOKEN"
#   cancel LOCK       stops waiting after a second, prints "canceled" and "busy" or "free", and stays alive
#   cache PREFIXES    prints "keys KEY=VALUE..." for each snapshot
#   status KEY        keeps printing "current" or "stale", and the cached value
#
# A command that fails prints "unknown REQUEST_ID", "unavailable" or "error SQLSTATE".  All adapters append to one file, with their
# names, so the order of its lines shows what happened first without a clock.

use strict;
use warnings;

use List::Util qw(all uniq);
use PaxosKV::Cluster;
use PaxosKV::Recipes qw(kill_program output);
use PostgreSQL::Test::Utils;
use Test::More;
use Time::HiRes qw(sleep time);

my @languages = qw(python go node);
my ($cluster, $recipes, $journal, %runs);

# ---------------------------------------------------------------- adapters

sub url
{
	my ($id, $application, $of) = @_;
	my $port = ($of // $cluster)->node($id)->port;
	return "postgresql://app:apple\@127.0.0.1:$port/postgres?application_name=" . ($application // 'test');
}

sub others { my ($id) = @_; return grep { $_ != $id } $cluster->ids; }

sub urls_from { my ($id) = @_; return [ map { url($_) } $id, others($id) ]; }

# Starts the adapter of each language, and returns their names.  In the subject, <L> stands for the language, and <N> for the next one.
sub start
{
	my ($role, $command, $subject, $urls, %options) = @_;
	for my $i (0 .. $#languages)
	{
		my ($language, $next) = @languages[ $i, ($i + 1) % @languages ];
		my @arguments = (
			"$role/$language", $options{timeout} // $cluster->patience, $options{node_timeout} // 2, $options{ttl} // 5, $command,
			$subject =~ s/<L>/$language/gr =~ s/<N>/$next/gr, $options{request_ids}[$i] // '', @$urls);
		$runs{"$role/$language"} = $recipes->run_command($role, 'sh', '-c', 'exec "$@" >>"$0" 2>>"$0.errors"',
			$journal, PaxosKV::Recipes::adapter($language), @arguments);
	}
	return map { "$role/$_" } @languages;
}

# What these adapters have printed, in order.
sub said
{
	my $names = join '|', map { quotemeta } @_;
	my @lines = slurp_file($journal) =~ /^(?:$names) (.*)\n/mg;
	return @lines;
}

sub last_said { return map { (said($_))[-1] // '' } @_; }

sub await
{
	my ($pattern, @names) = @_;
	$cluster->wait_for("@names to print $pattern", sub { all { /$pattern/ } last_said(@names) });
	return last_said(@names);
}

sub finish
{
	my @names = @_;
	$cluster->wait_for("@names to exit", sub { all { output($runs{$_}); !$runs{$_}{handle}->pumpable } @names });
	return last_said(@names);
}

sub each_is
{
	my ($got, $expected, $what) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	(ref $expected ? \&like : \&is)->($got->[$_], $expected, "$languages[$_]: $what") for 0 .. $#languages;
	return;
}

# ---------------------------------------------------------------- the cluster

sub is_physical { return $cluster->isa('PaxosKV::Physical'); }

# Waits for all running nodes, and returns the one that orders the writes.
sub head { return is_physical() ? $cluster->settle : $cluster->wait_until_formed; }

sub values_of { my ($prefix, $id) = @_; $id //= head(); return [ map { $cluster->get($id, "$prefix/$_") } @languages ]; }

sub increment { my ($prefix) = @_; return "paxos_increment('$prefix/<L>', request_id => \$1)"; }

sub prepare
{
	my ($servers, @ids) = @_;
	$servers->query($_, "CREATE ROLE app LOGIN PASSWORD 'apple' IN ROLE paxoskv_writer, paxoskv_locker") for @ids;
	return;
}

# ---------------------------------------------------------------- writes

# The URL's application name selects what happens after the write.  The second function refuses the first request ID that it sees for a key.
my $misbehave = <<'SQL';
CREATE FUNCTION misbehave(n bigint) RETURNS bigint LANGUAGE plpgsql AS $$
BEGIN
	CASE current_setting('application_name')
		WHEN 'silent' THEN PERFORM pg_sleep(20);
		WHEN 'denied' THEN RAISE insufficient_privilege;
		WHEN 'expired' THEN RAISE SQLSTATE '72KV1';
		ELSE NULL;
	END CASE;
	RETURN n;
END$$;
CREATE FUNCTION expire_first(key text, id text) RETURNS text LANGUAGE plpgsql AS $$
BEGIN
	IF paxos_get(key) IS NULL THEN PERFORM paxos_put(key, id); END IF;
	IF paxos_get(key) = id THEN RAISE SQLSTATE '72KV1'; END IF;
	RETURN id;
END$$
SQL

sub lost_replies
{
	my $head = head();
	my ($follower) = others($head);
	my @direct = map { PaxosKV::Recipes::socket_url($cluster->node($_)) } others($head), $head;
	my @moved = start('moved', 'write', 'SELECT misbehave(' . increment('moved') . ')', [ url($head, 'silent'), url($follower) ]);
	my @invalid = start('invalid', 'write', "SELECT paxos_increment('', request_id => \$1)", urls_from($follower), node_timeout => 60);
	# With its own request ID, the write is the first statement that a standby refuses.
	my @superusers = start('superuser', 'write', 'SELECT ' . increment('superuser'), \@direct, request_ids => \@languages);
	each_is([ finish(@moved) ], 'value 1', 'a write whose reply is lost returns its result from the next node');
	each_is(values_of('moved'), 1, '... and has one effect');
	each_is([ finish(@invalid) ], 'error 22023', 'an invalid write fails with its SQLSTATE');
	my @misplaced = start('misplaced', 'write', "SELECT paxos_put('k', 'v', \$1)", urls_from($follower));
	each_is([ finish(@misplaced) ], qr/^error .*as request_id/, 'one that would take the request ID for a partition is refused');
	each_is([ finish(@superusers) ], 'value 1', 'a superuser, whom no standby relays, finds a node that can write');

	my @denied = start('denied', 'write', 'SELECT misbehave(' . increment('denied') . ')',
		[ url($head, 'silent'), url($follower, 'denied') ], node_timeout => 5);
	each_is([ finish(@denied) ], qr/^unknown \S+$/, 'a definite error after a lost reply leaves the outcome unknown');
	my @ids = map { (split)[1] // 'none' } last_said(@denied);
	each_is([ map { $cluster->query($head, "SELECT outcome FROM paxos_outcome('$_')") } @ids ], 'applied', '... and its request ID tells it');
	return;
}

sub expired_ids
{
	my $head = head();
	my ($follower) = others($head);
	my $write = "SELECT paxos_increment('KIND/<L>', request_id => expire_first('first/KIND/<L>', \$1))";
	my @renewed = start('renewed', 'write', $write =~ s/KIND/renewed/gr, [ url($head) ], node_timeout => 60);
	my @given = start('given', 'write', $write =~ s/KIND/given/gr, [ url($head) ], node_timeout => 60, request_ids => [ map { "given $_" } @languages ]);
	my @late = start('late', 'write', 'SELECT misbehave(' . increment('late') . ')', [ url($head, 'silent'), url($follower, 'expired') ], node_timeout => 5);
	my @denied = start('denied', 'write', 'SELECT misbehave(length($1::text)) AS request_id', [ url($head, 'denied') ], request_ids => [ map { "denied $_" } @languages ]);
	my @hopeless = start('hopeless', 'write', 'SELECT misbehave(length($1::text)) AS request_id', [ url($head, 'expired') ], node_timeout => 60);
	each_is([ finish(@renewed) ], 'value 1', 'a request ID that has expired before its first attempt is replaced');
	each_is([ finish(@hopeless) ], 'error 72KV1', '... but not forever');
	each_is([ finish(@given) ], qr/^unknown given/, "... or if it is the caller's, who may have used it before");
	each_is([ finish(@late) ], qr/^unknown \S+$/, '... or after a lost reply');
	each_is(values_of('late'), 1, '... which would repeat the write');
	each_is([ finish(@denied) ], qr/^unknown denied/, "no other error is definite either with an ID of the caller's");
	return;
}

sub bursts
{
	my @writers = start('burst', 'burst', 'SELECT pg_backend_pid() FROM ' . increment('burst'), [ url(head()) ], node_timeout => 60);
	finish(@writers);
	each_is(values_of('burst'), 50, 'concurrent writes of one client all count');
	each_is([ map { scalar uniq said($_) } @writers ], qr/^(?:[1-9]|10)$/, '... and share at most ten connections');
	return;
}

# Returns what the writers have printed, if their node loses its majority just before they write.
sub write_without_majority
{
	my ($prefix) = @_;
	my $head = head();
	my $gate = $cluster->client($head);
	$gate->ask('SELECT pg_advisory_lock(1)');
	my @writers = start($prefix, 'write', 'SELECT ' . increment($prefix) . ' FROM pg_advisory_xact_lock_shared(1)',
		urls_from($head), timeout => 8, node_timeout => 6);
	$cluster->wait_for('the writers to arrive', sub {
			$cluster->query($head, "SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND NOT granted") >= @writers
			  || grep { $_ } last_said(@writers);
		});
	$cluster->pause($_) for others($head);
	$gate->ask('SELECT pg_advisory_unlock(1)');
	my @unheard = start("$prefix-unheard", 'write', 'SELECT ' . increment('unheard'), [ map { url($_) } others($head) ], timeout => 3);
	each_is([ finish(@unheard) ], 'unavailable', 'a write that reaches no node has failed');
	my @outcomes = finish(@writers);
	$cluster->resume($_) for others($head);
	return @outcomes;
}

sub no_majority
{
	my ($prefix, @outcomes);
	# On a busy machine, the node can notice its loss first, and refuse the writes.
	for my $round (1 .. 5)
	{
		@outcomes = write_without_majority($prefix = "alone$round");
		last if !grep { $_ eq 'unavailable' } @outcomes;
	}
	each_is(\@outcomes, qr/^unknown \S+$/, 'without a majority, the outcome of a write is unknown');
	my @again = start('again', 'write', 'SELECT ' . increment($prefix), urls_from(head()), request_ids => [ map { (split)[1] } @outcomes ]);
	each_is([ finish(@again) ], 'value 1', '... and it can be repeated with its request ID');
	each_is(values_of($prefix), 1, '... with one effect');
	each_is(values_of('unheard'), '', 'the write that failed has none');
	return;
}

# ---------------------------------------------------------------- silent nodes

sub canceled_waits
{
	my $head = head();
	my $tokens = $cluster->query($head, join ';', map { "SELECT paxos_lock('busy/$_', '1 hour')" } @languages);
	my @waiters = start('waiter', 'cancel', 'busy/<L>', urls_from((others($head))[0]), ttl => 2);
	each_is([ await(qr/./, @waiters) ], 'canceled busy', 'the wait for a lock can be canceled');
	$cluster->query($head, "SELECT paxos_end_lease($_)") for split /\n/, $tokens;
	$cluster->comes_to_show($head, "SELECT count(*) FROM paxoskv.locks WHERE name LIKE 'busy/%'", 0, '... which leaves no lock behind');
	kill_program(@runs{@waiters});
	return;
}

# A node freezes under leaders and caches.  Some know only that node, some know all, and some go on to another cluster.
sub frozen_node
{
	my $stranger = PaxosKV::Cluster->new(nodes => 1);
	prepare($stranger, 1);
	$stranger->put(1, 'place/there', 1);
	# On a busy machine, a slow first login would send a cache to this cluster too early.
	$stranger->stop(1);
	my $head = head();
	my ($frozen) = others($head);
	$cluster->query($head, "SELECT paxos_put('place/here', 1) FROM generate_series(1, 50)");

	my @stranded = start('stranded', 'elect', 'one/<L>', [ url($frozen) ]);
	my @movers = start('mover', 'elect', 'two/<L>', urls_from($frozen), ttl => 10);
	my @caches = start('stray', 'cache', 'place/', [ url($frozen), url(1, 'test', $stranger) ]);
	my @services = start('service', 'register', 'service/<L>', urls_from($frozen), ttl => 10);
	my @watchers = start('watcher', 'status', 'place/here', [ url($frozen) ]);
	await(qr/^granted/, @stranded, @movers, @services);
	await(qr/^current 1$/, @watchers);
	each_is([ await(qr/./, @caches) ], 'keys place/here=1', 'a cache is complete when it is ready');
	$stranger->start(1);
	my @heirs = start('heir', 'elect', 'one/<N>', [ map { url($_) } others($frozen) ]);
	sleep 7;
	each_is([ last_said(@stranded) ], qr/^granted/, 'a leader outlasts its TTL');
	is(join(' ', @{ values_of('leader/one') }), "@stranded", '... and has published its name');
	is(scalar said(@heirs), 0, '... and the other candidates wait');

	$cluster->pause($frozen);
	my $paused_at = time;
	await(qr/^granted/, @heirs);
	my @events = map { join ' ', map { (split)[0] } said($stranded[$_], $heirs[ $_ - 1 ]) } 0 .. $#languages;
	each_is(\@events, 'granted lost granted', 'a leader whose connections all hang is told before the next is elected');
	is(join(' ', @{ values_of('leader/one', $head) }), "@heirs[-1, 0, 1]", '... which publishes its own name');
	each_is([ await(qr/there|^error/, @caches) ], 'keys place/there=1', 'a cache starts over in a cluster that has not reached its revision');
	sleep 0.1 while time < $paused_at + 11;
	each_is([ last_said(@movers) ], qr/^granted/, 'a leader renews its lock through another node');
	is(join(' ', @{ values_of('leader/two', $head) }), "@movers", '... and keeps its key');
	is(join(' ', @{ values_of('service', $head) }), "@services", 'so does the holder of a lease');
	each_is([ await(qr/^stale/, @watchers) ], 'stale 1', 'a cache whose only node is silent says so, and keeps its copy');

	$cluster->query($head, "SELECT paxos_end_lease(token) FROM paxoskv.locks WHERE name LIKE 'two/%'");
	each_is([ finish(@movers) ], qr/^lost/, '... and is told if its lease is ended');
	kill_program(@runs{ @stranded, @heirs, @caches, @services });
	$cluster->put($head, 'place/here', 2);
	$cluster->resume($frozen);
	each_is([ await(qr/ 2$/, @watchers) ], 'current 2', 'a cache catches up when its node is back');
	kill_program(@runs{@watchers});
	$stranger->stop(1);
	return;
}

# ---------------------------------------------------------------- all at once, under a fault

# Each write counts in both prefixes.  The large value between them makes the revision arrive in several pieces.
my $batch = <<'SQL';
SELECT (paxos_txn('[]', jsonb_build_array('{"op": "increment", "key": "a/count"}'::jsonb,
	jsonb_build_object('op', 'put', 'key', 'a/large', 'value', repeat('x', 150000)),
	'{"op": "increment", "key": "b/count"}'::jsonb, '{"op": "increment", "key": "unwatched"}'::jsonb),
	'[]', request_id => $1) #>> '{results,0,value}')::bigint
SQL

sub await_progress
{
	my @names = @_;
	my %before = map { $_ => scalar said($_) } @names;
	$cluster->wait_for("@names to make progress", sub { all { said($_) >= $before{$_} + 4 } @names });
	return;
}

sub check_snapshots
{
	my ($fault, $name) = @_;
	my @snapshots = said($name);
	my @counts = map { m{^keys a/count=(\d+) a/large=x+ b/count=\1(?: b/doomed=1)?$} } @snapshots;
	is(scalar @counts, scalar @snapshots, "$fault: $name never shows half a listing or half a revision");
	is(scalar(grep { $counts[$_] < $counts[ $_ - 1 ] } 1 .. $#counts), 0, '... and never goes back');
	return;
}

sub under_fault
{
	my ($fault, $cause, $repair) = @_;
	my $head = head();
	$cluster->query($head, "SELECT paxos_clear('default'), paxos_put('b/doomed', 1); " . $batch =~ s/\$1/NULL/r);
	my @writers = start("$fault-writer", 'repeat', $batch, urls_from($head));
	my @holders = start("$fault-holder", 'turns', $fault, urls_from($head));
	my @caches = start("$fault-cache", 'cache', 'a/ b/', urls_from($head));
	await_progress(@writers, @holders, @caches);
	$cause->($head);
	await_progress(@writers, @holders, @caches);
	$repair->($head);
	$head = head();
	$cluster->query($head, "SELECT paxos_put('stop', 1), paxos_delete('b/doomed')");
	finish(@writers, @holders);

	my $count = $cluster->get($head, 'a/count');
	is_deeply([ sort(said(@writers)) ], [ sort map { "value $_" } 2 .. $count ], "$fault: each increment is counted exactly once");
	my @tokens = sort { $a <=> $b } uniq map { /^granted (\d+)/ } said(@holders);
	is_deeply([ said(@holders) ], [ map { ("granted $_", "releasing $_") } @tokens ], "$fault: a lock's holders never overlap, and their tokens rise");
	my $store = "keys a/count=$count a/large=xxxxxxxxxx b/count=$count";
	eval { await(qr/^$store$/, @caches); };
	each_is([ last_said(@caches) ], $store, "$fault: the cache equals the store");
	check_snapshots($fault, $_) for @caches;
	kill_program(@runs{@caches});
	return;
}

# The cluster must have three nodes whose links can be cut.
sub run_scenarios
{
	($cluster) = @_;
	$recipes = PaxosKV::Recipes->new($cluster);
	$journal = "$PostgreSQL::Test::Utils::test_logfile.journal";
	append_to_file($journal, '');
	prepare($cluster, $cluster->ids) if !is_physical();
	$cluster->query($_, $misbehave) for is_physical() ? head() : $cluster->ids;

	lost_replies();
	expired_ids();
	bursts();
	canceled_waits();
	frozen_node();
	no_majority();
	under_fault('kill', sub { $cluster->kill(@_) }, sub { $cluster->start(@_) });
	under_fault('freeze', sub { $cluster->pause(@_) }, sub { $cluster->resume(@_) });
	under_fault('partition', sub { my ($id) = @_; $cluster->cut(map { [ $id, $_ ] } others($id)) }, sub { $cluster->cut });
	return;
}

1;
