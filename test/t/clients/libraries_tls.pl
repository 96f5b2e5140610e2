# The libraries of clients/ keep their promises under kills and partitions over TLS.

use strict;
use warnings;

use PaxosKV::Certificates;
use PaxosKV::Cluster;
use PaxosKV::Libraries;
use PaxosKV::Recipes;
use Test::More;

plan skip_all => 'a language or its driver is missing: test/drivers/make-retry' if !PaxosKV::Recipes::are_available();
my $certificates = PaxosKV::Certificates->new;
$certificates->ca('ca');
$certificates->sign('server', ca => 'ca', names => 'IP:127.0.0.1,DNS:localhost', days => 20);
my ($authority, $certificate, $key) = map { $certificates->file($_) } qw(ca.crt server.crt server.key);
my $settings = "ssl = on\nssl_cert_file = '$certificate'\nssl_key_file = '$key'\n";
PaxosKV::Libraries::run_scenarios(PaxosKV::Cluster->new(nodes => 3, links => 1, conf => "log_statement = none\n$settings"),
	tls => $settings, url => "&sslmode=verify-full&sslrootcert=$authority");
done_testing();
