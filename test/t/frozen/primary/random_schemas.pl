# Every node is an exact copy of what a plain server would be.  Random DDL and DML (random_schemas.grammar) runs on the primary and
# on a plain server, between switchovers, resyncs, joins and restores.  Each statement must have the same SQLSTATE on both, all
# dumps must be equal, and amcheck must accept every node.  No node may stop replay, repair itself or fail paxos_verify().
#
#   PAXOSKV_TEST_SEED         the first seed; the default is 1, or the clock if the next variable is set
#   PAXOSKV_TEST_STATEMENTS   how many statements to run; after each 10,000, or a failure, the next seed starts with new servers
#   PAXOSKV_TEST_WITHOUT      a regular expression for templates and events to leave out
#   PAXOSKV_TEST_SCRIPT       a transcript to run instead, such as a shortened one of a failure

use strict;
use warnings;

use File::Basename;
use List::Util qw(min);
use PaxosKV::Dump;
use PaxosKV::Grammar;
use PaxosKV::Primary;
use PaxosKV::Random;
use PaxosKV::RandomTypes qw(@TYPE_SETUP);
use PostgreSQL::Test::Utils;
use Test::More;

use constant STATEMENTS_PER_SEED => 10_000;

my $wanted = $ENV{PAXOSKV_TEST_STATEMENTS} // 1000;
my $seed = $ENV{PAXOSKV_TEST_SEED} // ($ENV{PAXOSKV_TEST_STATEMENTS} ? time : 1);
my $without = $ENV{PAXOSKV_TEST_WITHOUT};
my $conf = "log_statement = none\nfsync = off\njit = off\nmax_parallel_maintenance_workers = 0\n";

my @setup = (
	@TYPE_SETUP, 'CREATE EXTENSION amcheck', 'GRANT ALL ON SCHEMA public TO PUBLIC',
	'CREATE TABLE audit (event text, n bigint, vol_0 bigint)', 'GRANT ALL ON audit TO PUBLIC',
	q{CREATE FUNCTION run(statement text) RETURNS void LANGUAGE plpgsql AS 'BEGIN EXECUTE statement; END'},
	'CREATE PROCEDURE forget_partitions() SECURITY DEFINER LANGUAGE sql AS $$UPDATE pg_class SET relhassubclass = false '
	  . q{WHERE relkind = 'p' AND relhassubclass AND oid NOT IN (SELECT inhparent FROM pg_inherits)$$},
	<<'SQL',
CREATE FUNCTION names_stale_storage(statement text) RETURNS boolean SECURITY DEFINER LANGUAGE sql AS $$
	SELECT bool_or(query_to_xml(format('SELECT 1 FROM ONLY %s WHERE pg_column_compression(%I) IS NOT NULL', oid::regclass, attname),
		true, true, '')::text <> '')
	FROM pg_attribute JOIN pg_class ON oid = attrelid
	WHERE relkind = 'r' AND attstorage = 'e' AND NOT attisdropped AND ARRAY[attname, relname]::text[] && regexp_split_to_array(statement, '\W')$$
SQL
	'CREATE FUNCTION write_audit() RETURNS trigger LANGUAGE plpgsql AS '
	  . q{'BEGIN INSERT INTO public.audit VALUES (TG_TABLE_NAME || TG_OP, NEW.id); RETURN NULL; END'});

# This checks heaps and B-trees, and that each row is in the right partition, which a dump does not show for hashed enums.
my $check_storage = <<'SQL';
SELECT oid::regclass, msg FROM (SELECT oid FROM pg_class WHERE oid >= 16384 AND relkind IN ('r', 'm') OFFSET 0) AS c,
	verify_heapam(oid, check_toast => true);
SELECT FROM (SELECT oid FROM pg_class JOIN pg_index ON indexrelid = oid
	WHERE oid >= 16384 AND relkind = 'i' AND relam = 403 AND indisvalid AND relnamespace::regnamespace::text ~ '^(public|sch_)' OFFSET 0) AS c,
	bt_index_check(oid, heapallindexed => true);
SELECT oid::regclass, 'has rows of another partition' FROM (SELECT oid FROM pg_class WHERE relispartition AND relkind = 'r' OFFSET 0) AS c
	WHERE query_to_xml(format('SELECT id FROM %s WHERE NOT (%s)', oid::regclass, coalesce(pg_get_partition_constraintdef(oid), 'true')),
		true, true, '')::text <> ''
SQL

my %outcomes;    # the number of statements by SQLSTATE, over all seeds
my $total = 0;

# The state of one seed's run.
my ($cluster, $plain, $primary_session, $plain_session, $transcript, $switchover_follows);

# ---------------------------------------------------------------- statements

sub fail_if { my ($problem, $context) = @_; die "$context:\n$problem\n" if $problem ne ''; return; }

sub ask
{
	my ($session, $sql) = @_;
	my $result = $session->run(PaxosKV::Cluster->patience, $sql);
	$result->{state} = $result->{ok} ? '00000' : $result->{err} =~ /^ERROR:  (\w{5}):/m ? $1 : die "no answer to $sql\n$result->{err}\n";
	return $result;
}

sub query_plain
{
	my ($sql) = @_;
	my $result = ask($plain_session, $sql);
	return $result->{ok} ? $result->{out} : die "$sql\n$result->{err}\n";
}

sub connect_to
{
	my ($node) = @_;
	local $ENV{PGOPTIONS} = '-c client_min_messages=warning -c log_min_messages=fatal -c plan_cache_mode=force_generic_plan';
	return PaxosKV::Session->new($node, 'postgres');
}

# Which of several bad rows or violated constraints is reported depends on the order of rows and OIDs.
sub error_class { my ($result) = @_; return $result->{state} =~ s/^(?:2[23]...|54000)$/bad data/r; }

# Only the primary refuses a value that fits an index because of how it happens to be compressed; see the limits in
# docs/frozen/primary-mode.md.  If the primary has loaded the value from a snapshot, PostgreSQL itself cannot build the index.
# That needs a compressed value in a column whose storage no longer allows compression, which the plain server must confirm.
# The primary also refuses a statement after which no dump could attach a partition.
sub is_known_refusal
{
	my ($sql, $error) = @_;
	return $error =~ /54000: row would be too large .* on the other nodes/
	  || $error =~ /0A000: column .* would be NOT NULL in table/
	  || ($sql =~ /^(?:CREATE +(?:UNIQUE )?INDEX|ALTER TABLE)/ && $error =~ /54000: index row (?:requires|size)/
		&& query_plain('SELECT public.names_stale_storage(' . PaxosKV::Cluster::quote($sql) . ')') eq 't');
}

sub run_statement
{
	my ($sql) = @_;
	# This reorders the indexes of one node, so a later primary could choose another of two equal ones than the plain server.
	$sql =~ s/REINDEX INDEX\K CONCURRENTLY// if $switchover_follows;
	print $transcript "$sql;\n";
	$total++;
	$primary_session //= connect_to($cluster->node($cluster->primary));
	# PostgreSQL rejects this combination on a table that once had partitions, which a dump does not tell.
	ask($_, 'CALL public.forget_partitions()') for $sql =~ / ADD / && $sql =~ /SET NOT NULL/ ? ($primary_session, $plain_session) : ();
	my $got = ask($primary_session, $sql);
	if (!$got->{ok} && is_known_refusal($sql, $got->{err}))
	{
		ask($plain_session, $sql eq 'COMMIT' ? 'ROLLBACK' : 'SELECT 1 / 0');
		$outcomes{refused}++;
		return 0;
	}
	my $expected = ask($plain_session, $sql);
	print $transcript "-- $1\n" if $expected->{err} =~ /^(ERROR: .*)/m;
	# If several objects prevent a change of a column's type, their order decides which is reported.
	$expected->{state} = $got->{state} if $sql =~ / TYPE / && !$got->{ok} && !$expected->{ok} && "$got->{err}$expected->{err}" =~ /cannot alter type of a column used/;
	die "$sql\non the primary: $got->{state} $got->{err}\non a plain server: $expected->{state} $expected->{err}\n"
	  if error_class($got) ne error_class($expected) || ($got->{err} ne '' && $expected->{err} eq '');
	$outcomes{ $got->{state} }++;
	fail_if($cluster->new_complaints, 'the server log reports a fault') if $total % 50 == 0;
	return $got->{ok};
}

# ---------------------------------------------------------------- comparisons

my $primary_dump;    # as of the last comparison

sub check_node
{
	my ($owner, $id, $name) = @_;
	my $error = $owner->try($id, 'SELECT paxos_sync()')->{err};
	fail_if($owner->new_complaints . $error, "while waiting for $name");
	fail_if($owner->query($id, $check_storage), "$name is corrupt");
	my $dump = PaxosKV::Dump->new($owner->node($id));
	fail_if($dump->differences($primary_dump //= $dump), "$name differs from the primary");
	return;
}

sub verify
{
	my $disagreements = $cluster->disagreements;
	return fail_if($cluster->new_complaints . $disagreements, 'after paxos_verify()');
}

sub compare
{
	# DDL makes secondaries finish their index builds, and its commit carries the sequences that failed statements have moved (M19).
	$cluster->query($cluster->primary, 'ALTER TABLE audit ALTER n SET STATISTICS -1');
	undef $primary_dump;
	check_node($cluster, $_, "node $_") for $cluster->primary, $cluster->secondaries;
	my ($got, $expected) = map { $_->without_columns(qr/^vol_/) } $primary_dump, PaxosKV::Dump->new($plain);
	fail_if($got->differences($expected), 'the primary differs from a plain server');
	return verify();
}

# ---------------------------------------------------------------- events

# Runs a call on one node that makes a node load a snapshot.  It would wait forever for a snapshot that cannot be loaded.
sub await_snapshot
{
	my ($id, $call, $loading) = @_;
	my $client = $cluster->patient_client($id);
	fail_if($cluster->new_complaints, "before $call");
	$client->send("SELECT $call");
	my $answer = $cluster->wait_for($call, sub { fail_if($cluster->new_complaints, "during $call"); $client->await(0.2) });
	die "$call: $answer->{state} @{ $answer->{rows} }\n" if $answer->{state} ne '00000';
	check_node($cluster, $loading, "the new copy on node $loading");
	$cluster->wait_until_connected($cluster->primary);
	return verify();
}

# Each event takes the ID of a secondary, and follows a comparison, so that a new copy cannot hide a difference.
my %events = (
	compare => \&compare,
	switchover => sub {
		my ($id) = @_;
		# Both sessions start over, because a stale plan in PL/pgSQL can decide an outcome.
		my $prepared = query_plain(q{SELECT string_agg(DISTINCT statement, ';') FROM pg_prepared_statements});
		($plain_session, $primary_session) = (connect_to($plain), undef);
		query_plain($prepared) if $prepared ne '';
		$cluster->query($id, "SELECT paxos_transfer_primary($id)");
	},
	resync => sub { $cluster->expect_snapshot($_[0]); await_snapshot($_[0], 'paxos_resync()', $_[0]) },
	join => sub {
		my ($old) = @_;
		my ($primary, $new) = ($cluster->primary, ($cluster->ids)[-1] + 1);
		await_snapshot($primary, "paxos_add_node($new, '" . $cluster->new_server($new) . "')", $new);
		$cluster->query($cluster->primary, "SELECT paxos_remove_node($old)");
		$cluster->discard($old);
	},
	restore => sub {
		my $restored = PaxosKV::Primary->restored([ $cluster->back_up ], conf => $conf);
		my $ok = eval { fail_if($restored->new_complaints, 'after a restore'); check_node($restored, 1, 'a restored backup'); 1 };
		my $error = $@;
		$restored->discard;
		die $error if !$ok;
	});

sub run_event
{
	my ($event, $which) = @_;
	return if $without && $event =~ $without;
	print $transcript "-- event: $event $which\n";
	$events{$event}->(($cluster->secondaries)[$which]);
	return;
}

# ---------------------------------------------------------------- runs

sub generate
{
	my ($count) = @_;
	my $random = PaxosKV::Random->new("events $seed");
	my $generator = PaxosKV::Grammar->new(file => dirname(__FILE__) . '/random_schemas.grammar', seed => $seed, without => $without,
		query => \&query_plain, run => \&run_statement);
	my @copies = $random->shuffle(qw(resync join restore));
	# A short run makes all its copies at once, because comparisons would take most of its time.
	my @rounds = ($count < STATEMENTS_PER_SEED ? \@copies : (map { [$_] } @copies), []);
	my $start = $total;
	for my $round (1 .. @rounds)
	{
		$switchover_follows = $round < @rounds;
		$generator->step while $total < $start + $count * $round / @rounds;
		run_event($_, $random->between(0, 1)) for 'compare', @{ $rounds[ $round - 1 ] }, $switchover_follows ? 'switchover' : ();
	}
	return;
}

sub run_script
{
	for my $line (split /\n/, slurp_file($ENV{PAXOSKV_TEST_SCRIPT}))
	{
		if (my @event = $line =~ /^-- event: (\w+) (\d)/) { run_event(@event); }
		elsif ($line !~ /^(?:--|$)/) { run_statement($line =~ s/;$//r); }
	}
	run_statement('COMMIT');
	return compare();
}

sub run_seed
{
	my ($body) = @_;
	my $file = "random_schemas_$seed.sql";
	open $transcript, '>', "$PostgreSQL::Test::Utils::log_path/$file" or die "$file: $!";
	$transcript->autoflush;
	$plain = PaxosKV::Node->new("seed${seed}_plain");
	$plain->init;
	$plain->append_conf('postgresql.conf', $conf);
	$plain->start;
	$cluster = PaxosKV::Primary->new(name => "seed$seed", conf => $conf, replicate => 0);
	$cluster->query(1, q{SELECT paxos_replicate('public')});
	($plain_session, $primary_session) = (connect_to($plain), undef);
	query_plain($_) for @setup;
	$cluster->query(1, join ";\n", @setup);

	my $error = eval { $body->(); '' } // $@;
	ok($error eq '', "seed $seed") or diag $error, $cluster->new_complaints, "The statements are in $file, beside the server logs.";
	$cluster->discard;
	$plain->stop('immediate');
	$plain->clean_node;
	return;
}

if ($ENV{PAXOSKV_TEST_SCRIPT})
{
	run_seed(\&run_script);
}
else
{
	my $count = min($wanted, STATEMENTS_PER_SEED);
	for (my $planned = 0; $planned < $wanted; $planned += $count, $seed++) { run_seed(sub { generate($count) }); }
	note join ', ', map { "$_: $outcomes{$_}" } sort keys %outcomes;
	my $share = int 100 * $outcomes{'00000'} / $total;
	cmp_ok($share, '>=', 75, "$share% of $total statements have succeeded");
}

done_testing();
