# Other clients cannot keep the members from the WAL senders and replication slots that they need, but get all the rest.

use strict;
use warnings;

use PaxosKV::Health;
use PaxosKV::Physical;
use PaxosKV::Wire;
use Test::More;

my $take_slots = q{SELECT pg_create_physical_replication_slot('s' || i)
	FROM generate_series(1, current_setting('max_replication_slots')::int - (SELECT count(*) FROM pg_replication_slots)) AS i};

# The server that brings the data has no free slot.
my $cluster = PaxosKV::Physical->new(
	nodes => 3,
	prepare => sub {
		my $node = $_[0]->node(1);
		$node->append_conf('postgresql.conf', "wal_level = replica\nmax_replication_slots = 10\npaxoskv.physical = off\nshared_preload_libraries = ''");
		$node->start;
		$node->safe_psql('postgres', $take_slots);
		$node->stop;
		$node->append_conf('postgresql.conf', "paxoskv.physical = on\nshared_preload_libraries = 'paxoskv'");
	});
$cluster->comes_to_show(1, "SELECT active FROM pg_replication_slots WHERE slot_name = 'paxoskv'", 't', 'a server without a free slot gets one more');

sub take_senders
{
	my ($id) = @_;
	return grep { $_->login->{state} eq '00000' } map { PaxosKV::Wire->new($cluster->node($id), replication => 'true') } 1 .. 10;
}

my %clients = map { $_ => [ take_senders($_) ] } 2, 3;
is(scalar @{ $clients{2} }, 10, 'other clients get all WAL senders of a standby');
$cluster->reload($_) for 2, 3;
# The other nodes learn of a reload within a moment, and then repeat their logins.
sleep 3;
ok($cluster->wait_for('the test logins', sub { health_of($cluster, 1) !~ /^\w+ \d login /m }), '... which is no fault of the test logins');
$cluster->kill(1);
my $primary = $cluster->primary(not => 1);
my $outside = "SELECT count(*) FROM pg_stat_replication WHERE application_name NOT LIKE 'paxoskv node _'";
$cluster->comes_to_show($primary, $outside, 8, 'a new primary takes back one for each other member');
my $refused = PaxosKV::Wire->new($cluster->node($primary), replication => 'true')->login;
is($refused->{state}, '53300', '... and keeps that of a member that is down');

$cluster->query($primary, $take_slots);
$cluster->permit_replacing(1);
$cluster->start(1);
is($cluster->settle, $primary, 'a node rejoins a primary whose senders and slots are all taken');
is($cluster->rejoins(1), 'clone', '... even by a clone');

done_testing();
