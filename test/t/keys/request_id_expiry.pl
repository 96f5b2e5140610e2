# O2: the oldest request ids are forgotten when there are more than the cluster remembers.  Their number is large, so most are
# put into the table here, as rows that count nothing in the state's hash, while the server runs without paxoskv.

use strict;
use warnings;

use PaxosKV::Cluster;
use PaxosKV::Ctl;
use Test::More;

my $kept = 100_000;
my $cluster = PaxosKV::Cluster->new(nodes => 1);
my $node = $cluster->node(1);

# What protection refuses, in a server that has none.
sub change_unprotected
{
	my (@statements) = @_;
	$node->stop;
	$node->append_conf('postgresql.conf', "shared_preload_libraries = ''");
	$node->start;
	$cluster->query(1, $_) for @statements;
	$node->stop;
	$node->append_conf('postgresql.conf', "shared_preload_libraries = 'paxoskv'");
	$node->start;
	return;
}

sub put { return $cluster->query(1, "SELECT paxos_put('key $_[0]', 'value', request_id => 'id $_[0]')"); }

sub put_with { my ($id, $key) = (@_, 'count'); return $cluster->try(1, "SELECT paxos_increment('$key', request_id => '$id')"); }

my ($expiring, $lasting) = map { $cluster->query(1, "SELECT paxos_request_id(expires => $_)") } 'true', 'false';
my $default = $cluster->query(1, 'SELECT paxos_request_id()');
put_with($default, 'first');
my %slots = map { $_ => put($_) } 1 .. 5;
my $fillers = $kept - 6;
change_unprotected(
	"INSERT INTO paxoskv.requests SELECT (jsonb_populate_record(r, jsonb_build_object('request_id', 'filler ' || i,"
	  . " 'slot', 1000000000 + i, 'hash', '\\x' || repeat('00', 16)))).*"
	  . " FROM paxoskv.requests AS r, generate_series(1, $fillers) AS i WHERE request_id = 'id 1'",
	"UPDATE paxoskv.state SET request_count = $kept");

$slots{$_} = put($_) for 6 .. 9;
is($cluster->query(1, "SELECT string_agg(request_id, ',' ORDER BY slot) FROM paxoskv.requests WHERE request_id LIKE 'id %'"),
	'id 4,id 5,id 6,id 7,id 8,id 9', 'for each new id the oldest one is forgotten');
is($cluster->query(1, 'SELECT request_count, newest_dropped FROM paxoskv.state'), "$kept|$slots{3}", '... and counted');
is(put(4), $slots{4}, 'one that is remembered has its first result');
is($cluster->query(1, "SELECT outcome FROM paxos_outcome('id 3')"), 'unknown', 'of one that is forgotten nothing is known');
is(put_with($expiring)->{state}, '72KV1', 'an ID that expires is refused if it is older than a forgotten one');
is((PaxosKV::Ctl->new($cluster)->run(qw(put k v --request-id), $expiring))[0], 3, '... for which paxosctl reports an unknown outcome');
is(put_with($default, 'first')->{state}, '72KV1', 'an ID expires by default, so a late retry is not applied again');
is(put_with($lasting)->{out}, 1, 'an ID that does not expire is not refused');
$expiring = $cluster->query(1, 'SELECT paxos_request_id(expires => true)');
is(put_with($expiring)->{out} . put_with($expiring)->{out}, 22, '... nor is a new one, which takes effect once');

change_unprotected("DELETE FROM paxoskv.requests WHERE request_id LIKE 'filler %'",
	"UPDATE paxoskv.state SET request_count = request_count - $fillers");
is($cluster->query(1, 'SELECT agrees FROM paxos_verify()'), 't', 'without the fillers the rows have the hash that was kept');

# V6: the numbers of refused commands are forgotten likewise.  Here the stored configuration is made to keep only 100 of them.
change_unprotected(q{UPDATE paxoskv.state SET config = overlay(config PLACING '\x64000000' FROM 26)});
$cluster->query(1, q{SELECT paxos_set_quota('full', 0); DO $$BEGIN FOR i IN 1 .. 1050 LOOP
	BEGIN PERFORM paxos_put('key', 'value', 'full'); EXCEPTION WHEN configuration_limit_exceeded THEN END; END LOOP; END$$});
my $session = $cluster->status(1, 'session');
cmp_ok($cluster->query(1, 'SELECT count(*) FROM paxoskv.void_numbers'), '<', 200, 'writes that a quota refuses do not pile up');
is($cluster->query(1, "SELECT string_agg(outcome, ', ') FROM unnest('{500, 899, 900, 1001}'::int[]) AS n, paxos_outcome('s$session-' || n)"),
	'unknown, unknown, not applied, not applied', '... and none of them is reported as applied');
is($cluster->query(1, 'SELECT agrees FROM paxos_verify()'), 't', '... and the hash is still right');

done_testing();
