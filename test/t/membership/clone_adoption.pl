# T9: which physical copies a node refuses, and the adoption of one with a crash between its steps.
use strict;
use warnings;

use PaxosKV::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 3, faults => [3], conf => "max_prepared_transactions = 1\n");
my $data = $cluster->node(3)->data_dir;
my $signal = "$data/paxoskv_clone.signal";
my $saved = PostgreSQL::Test::Utils::tempdir();

sub take_copy
{
	my ($of, $id, $name) = @_;
	$of->stop($id);
	$of->copy_image($of->node($id)->data_dir, "$saved/$name");
	$of->start($id);
	return;
}

# Gives node 3 the copy, with its own configuration and, unless told otherwise, its own log and the signal file.
sub install
{
	my ($name, %options) = @_;
	$cluster->stop(3);
	system_or_bail('mv', "$data/paxoskv", "$saved/log") if !-e "$saved/log";
	system_or_bail('sh', '-ec', 'cp "$1/postgresql.conf" "$2"; rm -r "$1"; cp -a "$2" "$1"', 'sh', $data, "$saved/$name");
	system_or_bail('sh', '-ec', 'rm -r "$1"; mv "$2" "$1"', 'sh', "$data/paxoskv", "$saved/log") if !$options{donor_log};
	append_to_file($signal, '') if !$options{no_signal};
	$cluster->start(3);
	return;
}

sub is_refused
{
	my ($reason, $name) = @_;
	$cluster->wait_for('node 3 to start', sub { $cluster->status(3, 'role') ne 'starting' });
	my ($last_start) = slurp_file($cluster->node(3)->logfile) =~ /.*starting PostgreSQL(.*)/s;
	return ok($cluster->status(3, 'role') eq 'outsider' && $last_start =~ /$reason/, "$name is refused");
}

$cluster->put(2, 'first', 'x');
take_copy($cluster, 2, 'old');
$cluster->wait_until_formed;
my $slot = $cluster->put(1, 'later', 'x');
$cluster->wait_for('node 3 to trim', sub { $cluster->query(3, 'SELECT paxos_trim()') > $slot });
install('old');
is_refused('too old', 'a copy from before the start of the log');

my $other = PaxosKV::Cluster->new(nodes => 1);
$other->put(1, 'other', 'x');
take_copy($other, 1, 'other');
$other->stop(1);
install('other');
is_refused('donor is not a member', 'a copy of another cluster');

$cluster->put(2, 'only in the copy', 'x');
$cluster->query($_, 'SELECT paxos_sync(); SELECT paxos_trim()') for 1, 2;
take_copy($cluster, 2, 'good');
install('good', no_signal => 1);
is_refused('different log directory', 'a copy without the signal file');
install('good', donor_log => 1);
is_refused('registered for node 3', "a copy with the donor's log");

system_or_bail('cp', '-a', "$saved/good", "$saved/diverged");
run_log([ 'postgres', '--single', '-D', "$saved/diverged", '-c', 'shared_preload_libraries=', '-c', 'session_replication_role=replica', 'postgres' ],
	'<', \"ALTER TABLE paxoskv.state DISABLE TRIGGER ALL\nUPDATE paxoskv.state SET diverged = 'Its rows differ.'\n");
$cluster->expect(3, 'difference', like => qr/Its rows differ/);
install('diverged');
is_refused('had diverged', 'a diverged copy');

# The transaction of the adoption writes this table, after RESTORING has become durable.
run_log([ 'postgres', '--single', '-D', "$saved/good", '-c', 'shared_preload_libraries=', 'postgres' ],
	'<', \"BEGIN; LOCK paxoskv.log_place IN SHARE MODE; PREPARE TRANSACTION 'gate'\n");
my $adopting = sub { $cluster->query(3, "SELECT count(*) FROM pg_stat_activity WHERE query = 'adopting a clone'") };
install('good');
$cluster->wait_for('the adoption', $adopting);
$cluster->kill(3);
$cluster->start(3);
ok($cluster->wait_for('the adoption', $adopting), 'a crash before the commit repeats the adoption');
$cluster->fault(3, 'write hold pgsql_tmp_log/segment');
$cluster->query(3, "ROLLBACK PREPARED 'gate'");
$cluster->wait_for('the commit', sub { !-e $signal });
$cluster->kill(3);
$cluster->fault(3);
append_to_file($signal, '');
$cluster->start(3);
$cluster->wait_until_formed;
ok(!-e $signal, 'after a crash just after the commit, the signal file is removed');
is($cluster->get(3, 'only in the copy'), 'x', '... and the node serves the copy');
is($cluster->agreeing(3), 3, 'all nodes agree');

done_testing();
