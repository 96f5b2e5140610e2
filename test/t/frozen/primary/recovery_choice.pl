# paxos_recover() skips no transaction that a reachable node has replayed, or may yet replay (M32).
use strict;
use warnings;

use PaxosKV::Primary;
use Test::More;

my $cluster = PaxosKV::Primary->new(conf => "paxoskv.primary_timeout = 4s\n");
my $primary = $cluster->primary;
my ($behind, $ahead) = $cluster->secondaries;

sub fail_at
{
	my ($id, $row, $error) = @_;
	$cluster->node($id)->append_conf('postgresql.conf', "test.error_$row = '$error'");
	return $cluster->node($id)->reload;
}

sub wait_for_report
{
	my ($id, $state) = @_;
	return $cluster->wait_for("the report of node $id",
		sub { $cluster->try($behind, "SELECT value FROM paxoskv.kv WHERE key = 'primary/node/$id'")->{out} =~ /^$state$/m });
}

sub refusal
{
	my $error;
	$cluster->wait_for('the end of the term', sub { ($error = $cluster->try($behind, 'SELECT paxos_recover(true)')->{err}) !~ /Node $primary is the|on node $primary/ });
	return $error;
}

fail_at($behind, 1, 'raise_exception');
fail_at($ahead, 2, 'disk_full');
$cluster->as_app(<<'SQL');
CREATE FUNCTION fragile(n int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$
	DECLARE code text = current_setting('test.error_' || n, true);
	BEGIN IF code <> '' THEN RAISE USING ERRCODE = code; END IF; RETURN n; END $$;
CREATE TABLE t (n int);
CREATE INDEX ON t (fragile(n));
SQL
$cluster->query($_, 'SELECT paxos_sync()') for $behind, $ahead;
$cluster->expect([ $behind, $ahead ], 'stall', like => qr/raise_exception|disk_full/);
$cluster->as_app("INSERT INTO t VALUES ($_)") for 1 .. 3;
wait_for_report($_, 'failing') for $behind, $ahead;
$cluster->kill($primary);

like(refusal(), qr/Replay has not stopped on node $ahead/, 'no recovery beside a node that only lacks disk space') or die 'recovered';
fail_at($ahead, 2, 'raise_exception');
wait_for_report($ahead, 'stopped');
like(refusal(), qr/Node $ahead has replayed transactions/, '... or beside one that has stopped later') or die 'recovered';
$cluster->expect($ahead, 'difference', like => qr/is skipping/);
$cluster->expect($behind, 'difference stall snapshot');
$cluster->query($ahead, 'SELECT paxos_recover(true)');
is($cluster->as_app('SELECT array_agg(n ORDER BY n) FROM t'), '{1,3}', 'that node keeps what it has');

done_testing();
