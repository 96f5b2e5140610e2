package PaxosKV::Libraries;

# The scenarios that the libraries of clients/ must pass, for keys, with shards, with TLS and in physical mode.  Each has an adapter in test/drivers:
#
#   adapter NAME TIMEOUT NODE_TIMEOUT TTL COMMAND SUBJECT REQUEST_ID NODE...
#
#   write SQL         prints "value V"
#   read SQL          prints "rows N"
#   burst SQL         does that 50 times at once
#   repeat SQL        does it until the key "stop" exists
#   turns LOCK        prints "granted TOKEN" and "releasing TOKEN", until that key exists
#   elect LOCK        prints "granted TOKEN", and later "lost TOKEN"
#   register KEY      writes the key with a lease, and prints "granted TOKEN"
#   cancel LOCK       stops waiting after a second, prints "canceled" and "busy" or "free", and stays alive
#   cache PREFIXES    prints "keys KEY=VALUE..." for each snapshot
#   status KEY        keeps printing "current" or "stale", and the cached value
#   attempt LOCK      tries the lock once, and prints "granted" or "busy"
#   watch PREFIX      prints "changes REVISION RESET KEY=VALUE..."
#   ports SQL         three times, prints "port PORT", runs the statement, and waits briefly for the lock "taken"
#   crowd NAME        keeps 200 leases, 11 locks, 150 waiters and ten caches until "stop" exists; then prints "held N" and "turn LOCK WAITER"
#   calls PARTITION   makes each typed call, through connections of its own, and prints the results
#   mistakes -        makes calls that are typical mistakes in its language and then correct ones, and prints "refused" or "accepted"
#   hurry KEY         reads the key in 30 callers, which retry for five seconds; prints "served" or "starved", and the most logins at once
#   speed ROUNDS      prints the measurements of bench/libraries
#   forks NAME        (Python) uses a client, a lock and a cache in four child processes
#   interrupted -     (Python) forks during a call, and prints what that call gives in each process
#
# If NAME begins with "slow", each login takes 1.5 s.
# A command that fails prints "unknown REQUEST_ID", "unavailable" or "error SQLSTATE".  All adapters append to one file, with their
# names, so the order of its lines shows what happened first without a clock.

use strict;
use warnings;

use IO::Select;
use IO::Socket::INET;
use List::Util qw(all max uniq);
use PaxosKV::Cluster;
use PaxosKV::Recipes qw(kill_program output);
use PostgreSQL::Test::Utils;
use Test::More;
use Time::HiRes qw(sleep time);

our @languages = qw(python asyncio go node);
my ($cluster, $recipes, $journal, $url_options, $tls_settings, %runs);

# ---------------------------------------------------------------- adapters

sub url
{
	my ($id, $application, $of) = @_;
	my $port = ($of // $cluster)->node($id)->port;
	return "postgresql://app:apple\@127.0.0.1:$port/postgres?application_name=" . ($application // 'test') . $url_options;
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
CREATE FUNCTION expire_first(key text, request_id text) RETURNS bigint LANGUAGE plpgsql AS $$
BEGIN
	IF paxos_get('first/' || key) IS NULL THEN PERFORM paxos_put('first/' || key, request_id); END IF;
	IF paxos_get('first/' || key) = request_id THEN RAISE SQLSTATE '72KV1'; END IF;
	RETURN paxos_increment(key, request_id => request_id);
END$$;
CREATE FUNCTION no_write(request_id text) RETURNS bigint LANGUAGE sql AS 'SELECT misbehave(1)'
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
	my $write = "SELECT expire_first('KIND/<L>', request_id => \$1)";
	my @renewed = start('renewed', 'write', $write =~ s/KIND/renewed/gr, [ url($head) ], node_timeout => 60);
	my @given = start('given', 'write', $write =~ s/KIND/given/gr, [ url($head) ], node_timeout => 60, request_ids => [ map { "given $_" } @languages ]);
	my @late = start('late', 'write', 'SELECT misbehave(' . increment('late') . ')', [ url($head, 'silent'), url($follower, 'expired') ], node_timeout => 5);
	my @denied = start('denied', 'write', 'SELECT no_write(request_id => $1)', [ url($head, 'denied') ], request_ids => [ map { "denied $_" } @languages ]);
	my @hopeless = start('hopeless', 'write', 'SELECT no_write(request_id => $1)', [ url($head, 'expired') ], node_timeout => 60);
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
	each_is([ map { scalar uniq said($_) } @writers ], qr/^(?:[1-9]|1[01])$/, '... and share at most eleven connections');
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

# ---------------------------------------------------------------- the interface

my $transcript = <<'END';
get none true é "'\
bytes true c3a92022275c
cas false true true 2
increment 5 4
batch b/"1=x b/2=\x01 b/"1 0
delete true false
repeat 1 1
txn true 1 none
txn false \x02 none false
cache true b/"1=x b/2=\x01
cache y true b/2=none b/3=y
watch put:b/3 delete:b/2
END

sub alter_role
{
	my ($change, $of) = @_;
	$of->query($_, $change) for is_physical() ? head() : $of->ids;
	return;
}

# The servers can be those of another shard.  The partitions are called "ROLE's LANGUAGE".
sub typed_calls
{
	my ($role, $servers, $id) = @_;
	my %defaults = (default_transaction_isolation => 'serializable', 'paxoskv.read_consistency' => 'local', search_path => "''",
		client_encoding => 'LATIN1', lock_timeout => 500, intervalstyle => 'iso_8601', bytea_output => 'escape');
	alter_role(join(';', map { "ALTER ROLE app SET $_ = $defaults{$_}" } keys %defaults), $servers);
	my @callers = start($role, 'calls', "${role}'s <L>", [ url($id, 'test', $servers) =~ s/:apple//r ], node_timeout => 60, ttl => 60);
	finish(@callers);
	each_is([ map { join '', map { "$_\n" } said($_) } @callers ], $transcript, "$role: the typed calls work, whatever the role's defaults are");
	alter_role('ALTER ROLE app RESET ALL', $servers);
	my $ttls = "SELECT bool_and(paxos_ttl(key, '$role''s %s') BETWEEN '50 min' AND '1 h') AND count(paxos_ttl(key, '$role''s %1\$s')) = 3 "
	  . "FROM unnest('{bytes,n,t}'::text[]) AS key";
	each_is([ map { $cluster->query(head(), sprintf $ttls, $_) } @languages ], 't', '... and set their TTLs');
	return;
}

sub mistakes
{
	my $urls = [ url(head()) ];
	my @callers = start('mistaken', 'mistakes', '-', $urls, node_timeout => 60);
	finish(@callers);
	my %counts = (python => [ 8, 2 ], asyncio => [ 8, 2 ], go => [ 5, 2 ], node => [ 12, 4 ]);
	for my $i (0 .. $#languages)
	{
		my ($wrong, $right) = @{ $counts{ $languages[$i] } };
		is(join(' ', said($callers[$i])), join(' ', ('refused') x $wrong, ('accepted') x $right),
			"$languages[$i]: arguments that are certainly a mistake are refused");
	}
	my @cases = (
		[ write => "SELECT paxos_put('k', 'v', \$1) /* request_id => \$1) */", qr/as request_id/ ],
		[ write => "SELECT paxos_increment('k'), no_write(request_id => \$1)", qr/does not cover/ ],
		[ write => "INSERT INTO t SELECT paxos_increment('k', request_id => \$1)", qr/does not cover/ ],
		[ read => "SELECT paxos_increment('k')", qr/would repeat/ ],
		[ read => "SELECT paxos_increment('k', request_id => paxos_request_id())", qr/would repeat/ ],
		[ read => "SELECT paxos_try_lock('k/<L>')", qr/would repeat/ ],
		[ write => "SELECT paxos_increment('k', request_id => \$1::text || random())", qr/as request_id/ ],
		[ write => "SELECT paxos_increment(key, request_id => \$1) FROM unnest('{row1/<L>,row2/<L>}'::text[]) AS key", qr/^unknown \S+$/ ],
		[ write => "SELECT length('paxos_put(') + paxos_increment(lower('K<L>'), REQUEST_ID := CAST(\$1 AS text))", qr/^value 11$/ ]);
	for my $i (0 .. $#cases)
	{
		my ($command, $sql, $expected) = @{ $cases[$i] };
		each_is([ finish(start("sql$i", $command, $sql, $urls, node_timeout => 60)) ], $expected, "$command: $sql");
	}
	is($cluster->get(head(), 'k'), '', 'none of the refused calls has written');
	my @readers = start('read-only', 'attempt', 'k', [ url(head()) . '&options=-cdefault_transaction_read_only%3Don' ], timeout => 10, node_timeout => 10);
	each_is([ finish(@readers) ], 'error 25006', 'a session that may not write is not taken for an outage');
	return;
}

sub forks
{
	local @languages = 'python';
	finish(my ($name) = start('forker', 'forks', 'forked', [ url(head()) ], node_timeout => 60, ttl => 60));
	is(join(', ', said($name)), 'child true false true true new, ' x 4 . 'parent true true true',
		"a forked process has its own connections and cache, and not its parent's lock");
	finish(($name) = start('interrupted', 'interrupted', '-', [ url(head()) ], node_timeout => 10));
	is(join(', ', said($name)), 'child unavailable, parent served', 'a call that survives a fork, as greenlets do, leaves its reply to the parent');
  SKIP:
	{
		skip 'gevent is missing', 1 if !-d "$ENV{TESTDIR}/drivers/psycopg/packages/gevent";
		my $run = $recipes->run_command('greenlets', '/usr/bin/python3', "$ENV{TESTDIR}/drivers/psycopg/greenlets.py", url(head()));
		$run->{handle}->finish;
		is("$run->{out}$run->{err}", "child\nparent\n", "the parent's greenlets print no traceback in a forked process");
	}
	return;
}

# ---------------------------------------------------------------- connections

sub count_sessions
{
	my ($servers, $id, $application, $condition) = @_;
	return $servers->query($id, "SELECT count(*) FROM pg_stat_activity WHERE application_name = '$application' AND " . ($condition // 'true'));
}

# One language at a time, because each keeps the machine busy.
sub crowds
{
	my ($role, $servers, $id) = @_;
	for my $language (@{ [@languages] })
	{
		local @languages = $language;
		my ($name) = start($role, 'crowd', "$role/<L>", [ url($id, "$role$language", $servers) ], node_timeout => 20, ttl => 20);
		my $most = 0;
		$cluster->wait_for('all waiters to queue', sub {
				$most = max($most, count_sessions($servers, $id, "$role$language"));
				$cluster->query(head(), "SELECT count(*) FROM paxoskv.locks WHERE name LIKE '$name/%'") == 161 || said($name);
			});
		sleep 8;    # until all leases have been renewed
		$most = max($most, count_sessions($servers, $id, "$role$language"));
		$cluster->put(head(), 'stop', 1);
		finish($name);
		$cluster->query(head(), "SELECT paxos_delete('stop')");
		like($most, qr/^(?:[7-9]|1[0-2])$/, "$name: 200 leases, 150 waiters and ten caches take at most twelve connections");
		is((said($name))[0], 'held 211', '... and lose no lease');
		is(join(' ', map { /^turn 0 (\d+)/ } said($name)), join(' ', 0 .. 139), "... and the waiters' turns come in order");
		is(scalar(grep { /^turn [1-9]/ } said($name)), 10, '... also at other locks');
	}
	return;
}

sub abandoned_statements
{
	my $head = head();
	$cluster->query($head, "SELECT paxos_lock('taken', '1 hour')");
	my @readers = start('reader', 'ports', 'SELECT FROM pg_sleep(3600)', [ map { url($_, 'reader') } $head, others($head) ],
		timeout => 5, node_timeout => 2);
	finish(@readers);
	my $port = $cluster->node($head)->port;
	each_is([ map { join ', ', said($_) } @readers ], "port $port, " x 3 . 'done', 'neither a slow statement nor a busy lock moves the client');
	$cluster->wait_for('the abandoned statements to end', sub { all { count_sessions($cluster, $_, 'reader') == 0 } $cluster->ids });
	pass('an attempt that a client abandons ends on the server');
	return;
}

sub slow_logins
{
	my $head = head();
	my @hasty = start('slow-reader', 'hurry', 'k', [ url($head) ], timeout => 0.5, node_timeout => 20);
	each_is([ finish(@hasty) ], qr/^served (?:[1-9]|1[01])$/, 'callers whose deadlines are shorter than a login are served, by at most eleven logins');
	my @holders = start('slow-holder', 'elect', 'slow/<L>', [ url($head, 'slow') ], node_timeout => 20, ttl => 7);
	await(qr/^granted/, @holders);
	$cluster->query($head, "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = 'slow'");
	sleep 6.5;
	each_is([ last_said(@holders) ], qr/^granted/, 'a login that takes over a fifth of the TTL costs no lock');
	kill_program(@runs{@holders});
	return;
}

# ---------------------------------------------------------------- locks

# Forwards one client to the port, but closes its connection in place of the reply to a statement that takes a lock.
sub lose_reply
{
	my ($near, $port) = @_;
	my $far = IO::Socket::INET->new("127.0.0.1:$port");
	my ($sockets, $is_doomed) = (IO::Select->new($near, $far), 0);
	while (my ($source) = $sockets->can_read)
	{
		sysread $source, my $data, 65536 or last;
		$is_doomed ||= $source == $near && $data =~ /_lock/;
		last if $is_doomed && $source == $far && $data =~ /SELECT 1\0/;
		syswrite $source == $near ? $far : $near, $data;
	}
	return;
}

sub lost_grants
{
	my $port = $cluster->node(head())->port;
	my $listener = IO::Socket::INET->new(LocalAddr => '127.0.0.1', Listen => 10);
	my $proxy = 'postgresql://app:apple@127.0.0.1:' . $listener->sockport . '/postgres?sslmode=disable';
	my @jobs = start('job', 'attempt', 'nightly/<L>', [ $proxy, url(head()) ], node_timeout => 60, ttl => 3600);
	lose_reply(scalar $listener->accept, $port) for @jobs;
	close $listener;
	each_is([ finish(@jobs) ], 'granted', 'an attempt at a lock does not lose to itself if its reply is lost');
	is($cluster->query(head(), "SELECT count(paxos_end_lease(token)) FROM paxoskv.locks WHERE name LIKE 'nightly/%'"), scalar @jobs, '... and leaves one place');
	return;
}

# These options change how the drivers report a missing reply.
sub driver_options
{
	my $head = head();
	local @languages = 'node';
	my @impatient = start('impatient', 'write', 'SELECT misbehave(' . increment('impatient') . ')', [ url($head, 'silent') . '&query_timeout=500', url($head) ]);
	each_is([ finish(@impatient) ], 'value 1', 'query_timeout does not make an applied write fail');

	@languages = 'go';
	my $listener = IO::Socket::INET->new(LocalAddr => '127.0.0.1', Listen => 10);
	my $proxy = 'postgresql://app:apple@127.0.0.1:' . $listener->sockport . '/postgres?sslmode=disable&default_query_exec_mode=simple_protocol';
	my @simple = start('simple', 'write', 'SELECT ' . increment('no_lock'), [$proxy], timeout => 4, node_timeout => 4);
	lose_reply(scalar $listener->accept, $cluster->node($head)->port);
	close $listener;
	each_is([ finish(@simple) ], qr/^unknown \S+$/, 'in the simple protocol too, a lost reply leaves the outcome unknown');
	return;
}

# The waiters arrive one by one, wait for several rounds and through errors of their renewals, and are served in the same order.
sub long_waits
{
	my $head = head();
	my $queue = "SELECT string_agg(token::text, ' ' ORDER BY token) FROM paxoskv.locks WHERE name = 'queue' AND NOT held";
	my $first = $cluster->query($head, "SELECT paxos_lock('queue', '1 hour')");
	my @waiters;
	for my $language (@{ [@languages] })
	{
		local @languages = $language;
		push @waiters, start('patient', 'elect', 'queue', urls_from($head), node_timeout => 2, ttl => 12);
		$cluster->wait_for('a waiter to queue', sub { split(' ', $cluster->query($head, $queue)) == @waiters });
	}
	my @tokens = split ' ', $cluster->query($head, $queue);
	alter_role('REVOKE EXECUTE ON FUNCTION paxos_keep_alive_many FROM paxoskv_writer, paxoskv_locker', $cluster);
	sleep 4.5;
	alter_role('GRANT EXECUTE ON FUNCTION paxos_keep_alive_many TO paxoskv_writer, paxoskv_locker', $cluster);
	sleep 9;
	is($cluster->query($head, $queue), "@tokens", 'waiters keep their places, and a passing error ends no lease');
	for my $i (0 .. $#waiters)
	{
		$cluster->query($head, 'SELECT paxos_end_lease(' . ($i ? $tokens[ $i - 1 ] : $first) . ')');
		like((await(qr/./, $waiters[$i]))[0], qr/^granted $tokens[$i]$/, "$waiters[$i] gets the lock in its turn");
	}
	kill_program($runs{ $waiters[-1] });
	each_is([ finish(@waiters[ 0 .. $#waiters - 1 ]), 'lost' ], qr/^lost/, 'a holder is told if its token is ended');
	return;
}

# The changes wait in the sockets of processes that are paused.
sub paused_caches
{
	my $head = head();
	$cluster->put($head, 'paused', 0);
	my @watchers = start('sleeper', 'status', 'paused', [ url($head) ], node_timeout => 2);
	await(qr/^current 0$/, @watchers);
	$runs{$_}{handle}->signal('STOP') for @watchers;
	$cluster->put($head, 'paused', 1);
	sleep 4.5;
	$cluster->put($head, 'paused', 2);
	my %before = map { $_ => scalar said($_) } @watchers;
	$runs{$_}{handle}->signal('CONT') for @watchers;
	await(qr/^current 2$/, @watchers);
	each_is([ map { my @lines = said($_); join ' ', grep { /^current [01]/ } @lines[ $before{$_} .. $#lines ] } @watchers ], '',
		'after a pause, a cache is not current until it has caught up');
	kill_program(@runs{@watchers});
	return;
}

# The node stops while its last change waits in those sockets.
sub buffered_changes
{
	my $head = head();
	my ($follower) = others($head);
	$cluster->put($head, 'buffered', 0);
	my @watchers = start('late-reader', 'status', 'buffered', [ url($follower) ], node_timeout => 3);
	await(qr/^current 0$/, @watchers);
	$runs{$_}{handle}->signal('STOP') for @watchers;
	$cluster->put($head, 'buffered', 1);
	$cluster->get($follower, 'buffered') if !is_physical();    # waits until that node has the change
	$cluster->pause($follower);
	sleep 2.5;
	$runs{$_}{handle}->signal('CONT') for @watchers;
	sleep 3.5;
	my %before = map { $_ => scalar said($_) } @watchers;
	$cluster->wait_for('the next reports', sub { all { said($_) > $before{$_} + 1 } @watchers });
	each_is([ map { (said($_))[ $before{$_} + 1 ] } @watchers ], qr/^stale/, 'a change that is read late does not keep a cache current');
	$cluster->resume($follower);
	kill_program(@runs{@watchers});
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
	my $stranger = PaxosKV::Cluster->new(nodes => 1, conf => $tls_settings);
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
	my @severed = start('severed', 'elect', 'three/<L>', [ map { url($_, 'severed') } $frozen, others($frozen) ], ttl => 10, node_timeout => 20);
	await(qr/^granted/, @stranded, @movers, @services, @severed);
	await(qr/^current 1$/, @watchers);
	each_is([ await(qr/./, @caches) ], 'keys place/here=1', 'a cache is complete when it is ready');
	$stranger->start(1);
	my @heirs = start('heir', 'elect', 'one/<N>', [ map { url($_) } others($frozen) ]);
	sleep 7;
	each_is([ last_said(@stranded) ], qr/^granted/, 'a leader outlasts its TTL');
	is(join(' ', @{ values_of('leader/one') }), "@stranded", '... and has published its name');
	is(scalar said(@heirs), 0, '... and the other candidates wait');

	$cluster->query($frozen, "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = 'severed'");
	$cluster->pause($frozen);
	my $paused_at = time;
	await(qr/^granted/, @heirs);
	my @events = map { join ' ', map { (split)[0] } said($stranded[$_], $heirs[ $_ - 1 ]) } 0 .. $#languages;
	each_is(\@events, 'granted lost granted', 'a leader whose connections all hang is told before the next is elected');
	is(join(' ', @{ values_of('leader/one', $head) }), "@heirs[ -1 .. $#heirs - 1 ]", '... which publishes its own name');
	each_is([ await(qr/there|^error/, @caches) ], 'keys place/there=1', 'a cache starts over in a cluster that has not reached its revision');
	sleep 0.1 while time < $paused_at + 11;
	each_is([ last_said(@movers) ], qr/^granted/, 'a leader renews its lock through another node');
	each_is([ last_said(@severed) ], qr/^granted/, '... even if it first tries to log in at the silent one');
	is(join(' ', @{ values_of('leader/two', $head) }), "@movers", '... and keeps its key');
	is(join(' ', @{ values_of('service', $head) }), "@services", 'so does the holder of a lease');
	each_is([ await(qr/^stale/, @watchers) ], 'stale 1', 'a cache whose only node is silent says so, and keeps its copy');

	$cluster->query($head, "SELECT paxos_end_lease(token) FROM paxoskv.locks WHERE name LIKE 'two/%'");
	each_is([ finish(@movers) ], qr/^lost/, '... and is told if its lease is ended');
	$cluster->query($head, "SELECT paxos_lease_unlock(name, token) FROM paxoskv.locks WHERE name LIKE 'three/%'");
	each_is([ finish(@severed) ], qr/^lost/, '... or its lock is released');
	kill_program(@runs{ @stranded, @heirs, @caches, @services });
	$cluster->put($head, 'place/here', 2);
	$cluster->resume($frozen);
	each_is([ await(qr/^current 2$/, @watchers) ], 'current 2', 'a cache catches up when its node is back');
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

sub check_events
{
	my ($fault, $name) = @_;
	my ($revision, $count, @wrong) = (0, 0);
	for (said($name))
	{
		my ($next, $is_reset, $value) = m{^changes (\d+) (true|false) b/count=(\d+)$};
		push @wrong, $_ if !$next || $next < $revision || ($is_reset eq 'true' ? $value < $count : $value != $count + 1);
		($revision, $count) = ($next // 0, $value // 0);
	}
	is("@wrong", '', "$fault: $name gets each change once and in order, or a reset");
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
	my @watchers = start("$fault-watcher", 'watch', 'b/count', urls_from($head));
	await_progress(@writers, @holders, @caches, @watchers);
	$cause->($head);
	await_progress(@writers, @holders, @caches, @watchers);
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
	await(qr/=$count$/, @watchers);
	check_events($fault, $_) for @watchers;
	kill_program(@runs{ @caches, @watchers });
	return;
}

# The cluster must have three nodes whose links can be cut.  The options are "url", which is appended to each URL, "tls", the
# settings that such a URL needs, and "shard", another shard with one node, through which some of the calls are then made too.
sub run_scenarios
{
	($cluster, my %options) = @_;
	$recipes = PaxosKV::Recipes->new($cluster);
	$journal = "$PostgreSQL::Test::Utils::test_logfile.journal";
	($url_options, $tls_settings) = ($options{url} // '', $options{tls} // '');
	append_to_file($journal, '');
	prepare($cluster, $cluster->ids) if !is_physical();
	alter_role($misbehave, $cluster);

	typed_calls('caller', $cluster, (others(head()))[0]);
	mistakes();
	forks();
	if (my $shard = $options{shard})
	{
		prepare($shard, 1);
		typed_calls('remote', $shard, 1);
	}
	crowds('crowd', $options{shard} ? ($options{shard}, 1) : ($cluster, head()));
	abandoned_statements();
	slow_logins();
	lost_grants();
	driver_options();
	long_waits();
	paused_caches();
	buffered_changes();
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
