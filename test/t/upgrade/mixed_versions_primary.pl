# A rolling upgrade from 0.3.0: paxos_replicate() is refused until every member can take part, and then works on the same
# cluster.

use strict;
use warnings;

use PaxosKV::Primary;
use PostgreSQL::Test::Utils;
use Test::More;

my $released = "$ENV{TESTDIR}/released/0.3.0";
plan skip_all => 'version 0.3.0 was not built: test/upgrade/make-released' if !-x "$released/pg/bin/postgres";

my $cluster = PaxosKV::Primary->new(start => 0, replicate => 0);
for my $id ($cluster->ids)
{
	$cluster->node($id)->{_install_path} = "$released/pg";
	$cluster->start($id);
	$cluster->create_extension($id);
}
$cluster->wait_until_formed;

sub upgrade_library
{
	my ($id) = @_;
	$cluster->stop($id);
	$cluster->node($id)->{_install_path} = undef;
	$cluster->start($id);
	$cluster->wait_until_formed;
	$cluster->put($_, "after $id", "written on $_") for $cluster->ids;
	return;
}

sub is_refused
{
	my ($pattern, $name) = @_;
	my $error;
	$cluster->wait_for($name, sub { ($error = $cluster->answer(1, "SELECT paxos_replicate('public')")->{err}) =~ $pattern });
	return is($cluster->term_holder(1), 0, $name);
}

upgrade_library($_) for 1, 2;
$cluster->query($_, 'ALTER EXTENSION paxoskv UPDATE') for 1, 2;
is_refused(qr/55000: node 3 does not support replicated schemas/, 'refused while a node runs the old library');
upgrade_library(3);
is_refused(qr/55000: node 3 needs ALTER EXTENSION paxoskv UPDATE/, 'refused while a node has the old extension');
$cluster->query(3, 'ALTER EXTENSION paxoskv UPDATE');
$cluster->wait_for('its report', sub { $cluster->answer(1, "SELECT paxos_replicate('public')")->{ok} });

$cluster->query($cluster->primary, 'CREATE TABLE t AS SELECT 1 AS a');
$cluster->is_same_everywhere('after the upgrade');
is($cluster->get(3, 'after 1'), 'written on 3', 'the keys are still there');

done_testing();
