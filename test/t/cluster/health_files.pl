# paxos_health() compares what the nodes keep in files, and warns of certificates that expire.

use strict;
use warnings;

use PaxosKV::Certificates;
use PaxosKV::Cluster;
use PaxosKV::Health;
use PostgreSQL::Test::Utils;
use Test::More;

my $files = PaxosKV::Certificates->new;
$files->ca('ca');
$files->sign($_->[0], ca => 'ca', names => 'IP:127.0.0.1', from => $_->[1], days => $_->[2])
  for [ good => -9, 60 ], [ soon => -3630, 20.5 ], [ late => -9, -1 ], [ brief => -83, 7 ];

sub certificate
{
	my ($prefix, $name) = @_;
	return ("${prefix}_cert_file = '${\$files->file(\"$name.crt\")}'", "${prefix}_key_file = '${\$files->file(\"$name.key\")}'");
}

my @settings = ('ssl = on', 'paxoskv.tls = require', certificate('ssl', 'good'), certificate('paxoskv.tls', 'good'));
my $cluster = PaxosKV::Cluster->new(nodes => 3, conf => join '', map { "$_\n" } @settings);

# These replace the lines of the last call, and reload.
sub set_lines
{
	my ($id, $file, @lines) = @_;
	PaxosKV::Cluster::write_lines($cluster->node($id)->data_dir . "/$file", @lines);
	return $cluster->node($id)->reload;
}
sub set_settings { my ($id, @lines) = @_; return set_lines($id, 'postgresql.auto.conf', @lines); }
sub set_rules { my ($id, @lines) = @_; return set_lines($id, 'pg_hba.conf', PaxosKV::Config::hba_lines(), @lines); }

sub differs
{
	my ($names, $what) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return comes_to_report($cluster, 2, "\\Adegraded 3 configuration Node 3 differs from node 1 in \Q$names\E\\. .*\\z", $what);
}

comes_to_be_healthy($cluster, 2, 'nodes with the same files are healthy');

# ---------------------------------------------------------------- settings

# A case that must not count comes with one that does, which shows that the reload has happened.
set_settings(3, "timezone = 'Asia/Tokyo'", "work_mem = '7MB'", 'max_connections = 77', 'statement_timeout = 0');
differs('TimeZone', 'a setting that changes results counts, unlike tuning or an explicit default');
$cluster->query(2, "ALTER DATABASE postgres SET search_path = public, pg_catalog");
set_settings($_, "statement_timeout = '1h'", "search_path = 'public,a'") for 1, 2;
set_settings(3, 'statement_timeout = 3600000', q{search_path = '"public", a'});
comes_to_be_healthy($cluster, 2, "units, spaces, quotes and a database's settings do not");

set_settings($_, "app.secret = 'swordfish'", "app.only_here = 1") for 1, 2;
set_settings(3, "app.secret = 'Swordfish'");
differs('app.secret, app.only_here', 'custom settings that differ or are missing');
set_settings($_, map { "app.setting_$_ = 1" } 100 .. 500) for 1, 2;
set_settings(3, map { "app.setting_$_ = " . ($_ == 500 ? 2 : 1) } 100 .. 500);
differs('further custom settings', '... even among hundreds');

set_settings($_) for 1, 2;
set_settings(3, "shared_preload_libraries = 'paxoskv, plpgsql'");
differs('shared_preload_libraries', 'a library counts before the restart');
set_settings($_, "shared_preload_libraries = 'plpgsql,paxoskv'") for 1, 2;
$cluster->stop(3);
$cluster->start(3);
comes_to_be_healthy($cluster, 2, '... so a rolling restart that adds one is healthy');
utime 0, time - 7200, $cluster->node(3)->data_dir . '/postmaster.opts';
$cluster->node(3)->reload;
comes_to_report($cluster, 2, '\Adegraded 1 configuration .* restart.*\ndegraded 2 configuration .* node 3\. .*paxosctl restart.*\z', '... unless it has stalled for hours');
for my $id (1, 2)
{
	$cluster->stop($id);
	$cluster->start($id);
}
comes_to_be_healthy($cluster, 2);

# ---------------------------------------------------------------- pg_hba.conf

my @rules = ('host all bob 192.0.2.0/24 reject', 'host postgres ann,bob 192.0.2.0/24 scram-sha-256');
set_rules($_, @rules) for 1, 2;
differs('pg_hba.conf', 'a node that lacks rules');
set_lines(3, 'users', 'ann', 'bob');
set_rules(
	3,
	"# comment\r",
	"host  all,replication\tbob \\\n 192.0.2.0/24 reject # comment\r",
	'host other all all reject',
	'host replication all all reject',
	'host all all ::1/128 reject',
	'local other all peer',
	'host "postgres" @users 192.0.2.0/24 scram-sha-256');
comes_to_be_healthy($cluster, 2, 'the layout does not count, nor do other databases and local clients');
set_lines(3, 'users', 'ann');
differs('pg_hba.conf', 'a file of names does');
set_rules(3, @rules);
comes_to_be_healthy($cluster, 2);
set_rules(3, reverse @rules);
differs('pg_hba.conf', 'so does the order');
set_rules(3, @rules, 'local other all perr');
comes_to_report($cluster, 2, '\Adegraded 3 configuration Node 3 has rejected its configuration files.*\z', 'a broken rule counts wherever it is');
set_rules(3, @rules);
comes_to_be_healthy($cluster, 2);
set_settings(3, "work_mem = 'much'");
comes_to_report($cluster, 2, 'degraded 3 configuration Node 3 has rejected', '... and so does an invalid value');
set_settings($_, "cnpg.config_sha256 = $_") for 1 .. 3;
comes_to_be_healthy($cluster, 2, "... until it is corrected; CloudNativePG's own settings do not count");

$cluster->query(1, 'SELECT paxos_alter_node(3, voter => false)');
set_settings(3, "timezone = 'Asia/Tokyo'", certificate('paxoskv.tls', 'soon'));
comes_to_report($cluster, 2, 'degraded 3 certificate .* its CA expires in 20 days.*paxosctl renew', "a node's certificate that expires soon");
unlike(health_of($cluster, 2), qr/TimeZone/, 'a replica may have other settings');
set_settings(3, certificate('paxoskv.tls', 'brief'), certificate('ssl', 'brief'));
comes_to_report($cluster, 2, '\Adegraded quorum .*\z', 'a certificate for 90 days may be renewed in its last week');
set_settings(3, certificate('ssl', 'late'));
comes_to_report($cluster, 2, 'degraded 3 certificate .* ssl_cert_file has expired', 'a certificate for clients that has expired');
set_settings(3);
comes_to_report($cluster, 2, '\Adegraded quorum .*\z', '... until it is replaced');

done_testing();
