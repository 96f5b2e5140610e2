# The examples of docs/using/leases.md, and the recipes that use leases or locks, run in psql as typed and have the documented effect.

use strict;
use warnings;

use PaxosKV::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 3);
$cluster->wait_until_formed;
$cluster->age_if_asked;

# The code blocks of one section of a page under docs/using/.
sub examples
{
	my ($page, $title) = @_;
	my ($section) = slurp_file("$ENV{TESTDIR}/docs/using/$page.md") =~ /^## \Q$title\E\n(.*?)(?=^## |\z)/ms
	  or die "docs/using/$page.md has no section \"$title\"\n";
	return map { s/^    //mgr } $section =~ /^((?:    .*\n)+)/mg;
}

sub prints { my ($example, $output, $name) = @_; return like($cluster->query(1, $example), qr/\A$output\z/, $name); }

# A lease without a TTL needs a connection that stays open.
my $client = $cluster->patient_client(1);

sub run_connected { my ($example, $name) = @_; return is($cluster->ask($client, $example =~ s/;\n\z//r)->{state}, '00000', $name); }

my $succeeded = qr/\{.*"succeeded": true.*\}/;

# ---------------------------------------------------------------- leases

my @leases = examples('leases', 'Leases');
is(scalar @leases, 4, 'the section on leases has four examples');
prints($leases[0], qr/\d+\n00:00:[\d.]+\nt/, 'a lease with a TTL gets a key, is renewed and is ended');
is($cluster->get(2, 'workers/7'), '', '... which deletes the key');
prints($leases[1], qr//, 'several leases are renewed at once, and none has ended');
run_connected($leases[2], 'a lease without a TTL gets a key');
is($cluster->get(2, 'workers/8'), 'ready', '... which other nodes see');
prints($leases[3], $succeeded, 'a transaction attaches a key to a lease');
is($cluster->get(2, 'names/alice'), '7', '... which other nodes see');

# ---------------------------------------------------------------- locks

prints(examples('leases', 'Locks'), qr/\d+\nt/, 'a lock is acquired and released');
prints(examples('leases', 'Locks that belong to a lease'), qr/\d+\nt\nt/, 'a lease gets two locks, releases one, and ends');
$cluster->query(1, q{CREATE TABLE reports AS SELECT 1 AS id, 'open' AS state, 0::bigint AS token});
prints(examples('leases', 'Fencing tokens'), $succeeded, 'a fencing token is accepted');
is($cluster->get(2, 'report'), 'done', '... by the store');
is($cluster->query(1, 'SELECT state, token > 0 FROM reports'), 'done|t', '... and by a table');

# ---------------------------------------------------------------- recipes

prints(examples('recipes', 'Leader election'), qr/\d+/, 'a leader publishes its name');
run_connected(examples('recipes', 'Service discovery'), 'a service registers');
is($cluster->get(2, 'services/api/7'), '10.0.0.7:80', '... and other nodes see it');
prints(examples('recipes', 'Expiring keys'), qr/\d+/, 'an expiring key is set');
is($cluster->get(2, 'flags/sale'), 'on', '... and outlives the connection');
prints(examples('recipes', 'Job queue'), qr/\d+\njobs\/1\n$succeeded\nt/, 'a job is queued, locked, finished and unlocked');
is($cluster->get(2, 'jobs/1') . $cluster->get(2, 'results/1'), 'done', '... which replaces it with its result');

done_testing();
