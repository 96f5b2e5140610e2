# A copy is compared before it is trusted (M51).  A node that differs is not promoted, and is not overwritten by a primary that the
# majority contradicts (M24).
use strict;
use warnings;

use PaxosKV::Ctl;
use PaxosKV::Primary;
use PostgreSQL::Test::Utils;
use Test::More;

local $ENV{TMPDIR} = PostgreSQL::Test::Utils::tempdir_short();
my $cluster = PaxosKV::Primary->new;
my $primary = $cluster->primary;
my ($copied, $other) = $cluster->secondaries;
my $local = 'SET paxoskv.new_objects = local';

sub log_of { my ($id) = @_; return slurp_file($cluster->node($id)->logfile); }
sub health { return $cluster->query($primary, "SELECT string_agg(problem || ' ' || remedy, E'\\n') FROM paxos_health()"); }
sub prove { return join ' ', PaxosKV::Ctl->new($cluster)->run('backup', '--verify', '--restore', $cluster->back_up); }

sub await_stop
{
	my ($id) = @_;
	return $cluster->wait_for("node $id to stop", sub { health() =~ /Replay on node $id has stopped/ });
}

subtest 'definitions that a dump rewords' => sub {
	$cluster->query($primary, 'CREATE EXTENSION citext');
	$cluster->as_app(<<'SQL');
CREATE FUNCTION round(float8, int) RETURNS numeric IMMUTABLE LANGUAGE sql AS 'SELECT pg_catalog.round($1::numeric, $2)';
CREATE FUNCTION array_length(int[], int) RETURNS int IMMUTABLE RETURN 0;
CREATE TABLE users (email citext PRIMARY KEY, host text GENERATED ALWAYS AS (substring(email::text FROM '@(.*)')) STORED);
CREATE TABLE bans (email citext PRIMARY KEY);
CREATE AGGREGATE total(int) (sfunc = int4pl, stype = int, finalfunc_extra);
INSERT INTO users VALUES ('Ann@example.org');
INSERT INTO bans VALUES ('ann@example.org');
CREATE VIEW banned AS SELECT email, round(1.5::float8, 1) AS own, round(1.5, 1) FROM users JOIN bans USING (email);
SQL
	$cluster->query($copied, 'SELECT paxos_sync()');
	$cluster->resync($copied, 'users');
	is($cluster->query($copied, 'SELECT count(*) FROM banned'), 1, 'a join on citext keeps its meaning beside overloads of built-in functions');
	$cluster->as_app('DROP AGGREGATE total(int); ALTER TABLE users ADD a int');
	is($cluster->disagreements, '', 'substring(x FROM y) is no difference');
	like(prove(), qr/^0 /, 'the proof of a backup agrees');
};

subtest 'a difference in constants on all secondaries' => sub {
	my $change = "$local; UPDATE pg_attrdef SET adbin = (SELECT adbin FROM pg_attrdef WHERE adrelid = 'two'::regclass) WHERE adrelid = 'one'::regclass";
	$cluster->as_app('CREATE TABLE one (n int DEFAULT 1); CREATE TABLE two (n int DEFAULT 2)');
	$cluster->expect([ $cluster->ids ], 'difference');
	$cluster->query($_, "SELECT paxos_sync(); $change") for $copied, $other;
	like($cluster->disagreements, qr/relation public.one/, 'is reported');
	$cluster->query($primary, "SELECT paxos_transfer_primary($copied)");
	is($cluster->primary(not => $primary), $copied, '... but could be a mere rewording, and leaves the cluster a successor');
	($primary, $copied) = ($copied, $primary);
	$cluster->expect($copied, 'stall snapshot');
	$cluster->disagreements;
	$cluster->wait_for('the repair', sub { log_of($copied) =~ /has loaded the rows/ && $cluster->try($copied, 'TABLE one')->{ok} });
	is($cluster->disagreements, '', 'a single node with such a difference is repaired');
};

subtest 'a copy that has another meaning' => sub {
	# The overload would capture this call, so the copy cannot have schema public in its search_path.
	$cluster->as_app(q{CREATE VIEW paged AS SELECT pg_catalog.array_length(ARRAY[1], 1) FROM users WHERE (1, email) > (1, 'ann')});
	like(prove(), qr/^1 .*rule public.paged.*meaning/s, 'is noticed in a comparison of rows');
	$cluster->as_app('DROP VIEW paged');
	$cluster->as_app('CREATE VIEW lost AS SELECT pg_catalog.array_length(ARRAY[1], 1) FROM users JOIN bans USING (email)');
	like(prove(), qr/^1 .*rule public.lost.*meaning/s, 'fails the proof of a backup');
	$cluster->expect($copied, 'difference stall snapshot failed_snapshot');
	$cluster->query($copied, 'SELECT paxos_sync(); SELECT paxos_resync()');
	is($cluster->try($copied, 'TABLE lost')->{state}, '53000', 'serves no reads');
	like(log_of($copied), qr/differs from its source.*rule public.lost/s, 'the log names the object');
	await_stop($copied);
	like(health(), qr/paxosctl clone/, 'health names the remedy');
	$cluster->stop($copied);
	$cluster->start($copied);
	$cluster->wait_until_formed;
	is($cluster->try($primary, "SELECT paxos_transfer_primary($copied)")->{state}, '55000', 'the node is not promoted, even after a restart');
	$cluster->as_app('DROP VIEW lost');
	$cluster->query($other, 'SELECT paxos_sync()');
	$cluster->resync($copied, 'users');
	$cluster->comes_to_show($primary, 'SELECT count(*) FROM paxos_verify() WHERE agrees', 3, 'an exact copy repairs it');
};

subtest "a copy that forgets the options of an extension's dictionary" => sub {
	$cluster->query($primary, 'CREATE EXTENSION dict_int; ALTER TEXT SEARCH DICTIONARY intdict (MAXLEN = 10)');
	like(prove(), qr/^1 .*text search dictionary public.intdict/s, 'is detected too');
	$cluster->query($primary, 'DROP EXTENSION dict_int');
};

subtest 'a snapshot that cannot be loaded' => sub {
	$cluster->as_app('CREATE VIEW circle AS SELECT 1 AS n; CREATE OR REPLACE VIEW circle AS SELECT n FROM circle');
	$cluster->query($copied, "SELECT paxos_sync(); $local; UPDATE pg_proc SET prosecdef = true WHERE proname = 'round' AND oid > 16383");
	$cluster->disagreements;
	$cluster->wait_for('the failures', sub { health() =~ /Node $copied cannot load a snapshot/ });
	like(health(), qr/cannot load a snapshot.*paxosctl clone/, 'health says so, and names the remedy');
	$cluster->as_app('DROP VIEW circle');
	$cluster->wait_for('the repair', sub { $cluster->try($copied, 'TABLE users')->{ok} && health() !~ /node $copied/i });
};

subtest 'a primary that differs from the majority' => sub {
	my $is_protected = "SET paxoskv.read_consistency = local; $local; SELECT relrowsecurity FROM pg_class WHERE relname = 'bans'";
	$cluster->as_app('ALTER TABLE bans ENABLE ROW LEVEL SECURITY');
	$cluster->query($primary, "$local; UPDATE pg_class SET relrowsecurity = false WHERE relname = 'bans'");
	$cluster->expect([ $cluster->ids ], 'stall failed_snapshot');
	$cluster->disagreements;
	await_stop($_) for $copied, $other;
	like(health(), qr/primary's replicated tables differ from those of the majority/, 'health says so');
	is($cluster->try($primary, "SELECT paxos_transfer_primary($other)")->{state}, '55000', 'no secondary is promoted');
	$cluster->stop($primary);
	$cluster->wait_for('the recovery', sub { $cluster->try($other, 'SELECT paxos_recover(force => true)')->{ok} });
	is($cluster->primary, $other, '... without an order');
	is($cluster->query($other, $is_protected), 't', 'the primary has not overwritten its definitions');
	$cluster->expect($primary, 'snapshot');
	$cluster->start($primary);
	$cluster->comes_to_show($other, 'SELECT count(*) FROM paxos_verify() WHERE agrees', 3, 'the other nodes copy them');
};

done_testing();
