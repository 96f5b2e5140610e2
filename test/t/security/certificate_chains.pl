# An intermediate CA can be trusted without its root, the expiry of a CA or a CRL is seen in time, and ssl_crl_dir revokes.

use strict;
use warnings;

use PaxosKV::Certificates;
use PaxosKV::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $certificates = PaxosKV::Certificates->new;
my $crls = PostgreSQL::Test::Utils::tempdir();
$certificates->ca('root');
$certificates->sign('issuing', ca => 'root', days => 5);
$certificates->sign("node$_", ca => 'issuing', names => 'IP:127.0.0.1') for 1, 2;
$certificates->bundle('chain.crt', 'root.crt', 'issuing.crt');

my $cluster = PaxosKV::Cluster->new(nodes => 2, conf => "paxoskv.tls = require\nssl_crl_dir = '$crls'\n",
	node_conf => { map { $_ => $certificates->settings("node$_", 'issuing') } 1, 2 });
$cluster->comes_to_show(1, 'SELECT encrypted FROM paxoskv.nodes WHERE NOT self', 't',
	'nodes connect with only an intermediate CA, which ssl_crl_dir has no CRL for');
$cluster->comes_to_show(1, q{SELECT count(*) FROM paxoskv.nodes WHERE certificate_ends_at < now() + interval '6 days'}, 2,
	'certificate_ends_at is the end of the CA if that comes first');

# Node 1 gets these settings, and node 2 connects anew.
sub reconnect
{
	my (%settings) = @_;
	$cluster->node(1)->append_conf('postgresql.conf', "$_ = '$settings{$_}'") for keys %settings;
	$cluster->stop(2, 'immediate');
	$cluster->node(1)->restart;
	$cluster->start(2);
	return;
}
my $trouble = 'SELECT trouble FROM paxoskv.nodes WHERE NOT self';

$certificates->revoke($crls, ca => 'issuing', names => [], days => 1);
reconnect(ssl_ca_file => $certificates->file('issuing.crt'));
$cluster->comes_to_show(1, 'SELECT connected FROM paxoskv.nodes WHERE NOT self', 't', 'a trusted intermediate CA needs no CRL of its root');
$cluster->comes_to_show(1, 'SELECT detail FROM paxos_status()', 'A certificate revocation list expires soon, or has expired.',
	'the status warns of a CRL that expires');

$certificates->revoke($crls, ca => 'issuing', names => ['node2'], days => 9);
$cluster->node(2)->restart;
$cluster->comes_to_show(1, "SELECT ($trouble) LIKE '%has a revoked certificate%'", 't', 'a CRL in ssl_crl_dir takes effect without a reload');

$certificates->revoke($crls, ca => 'issuing', names => [], days => 9);
$certificates->revoke($crls, ca => 'root', names => ['issuing'], days => 9);
reconnect('paxoskv.tls_ca_file' => $certificates->file('chain.crt'));
$cluster->comes_to_show(1, "SELECT ($trouble) LIKE '%revoked%'", 't', 'a root in the file can still revoke the intermediate CA');

$certificates->ca('other_root');
$certificates->sign('other_issuing', ca => 'other_root');
$certificates->bundle('mixed.crt', 'root.crt', 'issuing.crt', 'other_issuing.crt');
$cluster->node(1)->append_conf('postgresql.conf', "paxoskv.tls_ca_file = '" . $certificates->file('mixed.crt') . "'");
$cluster->node(1)->reload;
$cluster->wait_for('the refusal', sub { slurp_file($cluster->node(1)->logfile) =~ /either all of its intermediate CAs/ });
pass('a CA without its root is refused where it would undo that');

done_testing();
