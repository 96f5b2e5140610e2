# Nodes of the released version, which speak clear text, beside new ones that prefer TLS: one after the other is upgraded while
# clients write, and in the end all of it is encrypted.

use strict;
use warnings;

use PaxosKV::Certificates;
use PaxosKV::Cluster;
use PaxosKV::Writers;
use PostgreSQL::Test::Utils;
use Test::More;

my $released = "$ENV{TESTDIR}/released/0.2.0";
plan skip_all => -r "$released/missing" ? slurp_file("$released/missing") : 'not made: test/upgrade/make-released'
  if !-x "$released/pg/bin/postgres";

my $certificates = PaxosKV::Certificates->new;
$certificates->ca('ca');
$certificates->sign('node', ca => 'ca', names => 'IP:127.0.0.1');

my $cluster = PaxosKV::Cluster->new(nodes => 3, start => 0);
my @ids = $cluster->ids;
for my $id (@ids)
{
	$cluster->node($id)->{_install_path} = "$released/pg";
	$cluster->start($id);
	$cluster->create_extension($id);
}
my $leader = $cluster->wait_until_formed;

my @new;
for my $id ((grep { $_ != $leader } @ids), $leader)
{
	my $writers = PaxosKV::Writers->new($cluster, nodes => [ grep { $_ != $id } @ids ]);
	$writers->run_until_done(grep { $_ != $id } @ids);
	$cluster->stop($id);
	$cluster->node($id)->{_install_path} = undef;
	$cluster->node($id)->append_conf('postgresql.conf', "paxoskv.tls = prefer\n" . $certificates->settings('node', 'ca'));
	$cluster->start($id);
	$cluster->query($id, 'ALTER EXTENSION paxoskv UPDATE');
	push @new, $id;
	$writers->run_until_done(grep { $_ != $id } @ids);
	$cluster->wait_until_formed;
	ok($writers->finish, "node $id is new: the clients' last puts ended");
	is_deeply([ $writers->mistakes($id) ], [], '... and what was acknowledged is there');
	my $expected = join "\n", map { my $other = $_; $other == $id ? () : "$other|" . ((grep { $_ == $other } @new) ? 't' : 'f') } @ids;
	$cluster->wait_for("node $id to speak TLS with the new nodes alone", sub {
			$cluster->query($id, 'SELECT node_id, encrypted FROM paxoskv.nodes WHERE NOT self ORDER BY node_id') eq $expected;
		});
	pass('... it speaks TLS with the new nodes, and clear text with the others');
}
$cluster->wait_until_equal;
is($cluster->agreeing(1), 3, 'all rows are the same');

done_testing();
