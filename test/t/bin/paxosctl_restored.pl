# Backups contain none of the secrets that paxosctl writes, and the restore procedure of physical mode leaves only one cluster.

use strict;
use warnings;

use PaxosKV::Ctl;
use PaxosKV::Repository;
use PaxosKV::Setup;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Setup->new(physical => 1);
my $repository = PaxosKV::Repository->new;
my @names = qw(password secret ca.key);
$cluster->plain_server($_, "paxoskv.commit_timeout = '60s'", "paxoskv.primary_timeout = '5s'", 'shared_buffers = 16MB') for 1 .. 3;
my $first = $cluster->node(1);
my $credentials = $first->data_dir . '/paxoskv_credentials';

sub on { my ($id, $sql) = @_; return $cluster->node($id)->safe_psql('postgres', $sql); }
sub health { return join '|', PaxosKV::Ctl->new($cluster, 1 .. 3)->run('health'); }
sub credentials_in { my ($directory) = @_; return join ' ', sort map { s{.*/}{}r } grep { -f } glob "$directory/paxoskv_credentials/{,*/}*"; }

sub backed_up
{
	my $directory = PostgreSQL::Test::Utils::tempdir() . '/backup';
	system_or_bail('pg_basebackup', '-d', $first->connstr, '-D', $directory, '--no-sync', '--checkpoint=fast', '--wal-method=fetch');
	return credentials_in($directory);
}

$first->append_conf('postgresql.conf', "archive_mode = on\narchive_command = '" . $repository->archive_command . "'");
$first->append_conf('pg_hba.conf', 'local replication all trust');
$first->append_conf('postgresql.conf', "max_wal_senders = 5\nmax_worker_processes = 22");
$first->restart;
on(1, "SELECT pg_create_physical_replication_slot('standby')");
like($cluster->set_up(1, 'init', '--physical', '-y'), qr/^2 .*Set max_wal_senders to 10 on each standby/s, 'init does not stop the standbys of a server');
on(1, "SELECT pg_drop_replication_slot('standby')");
$repository->run($first, 'stanza-create');
like($cluster->set_up(1, 'init', '--physical', '-y'), qr/^0 /, 'a server becomes a cluster');
is(backed_up(), 'ca.crt server.crt server.key', 'pg_basebackup copies no secret of the cluster');

# Release 0.6.0 kept all files in one directory.
my %secrets = map { $_ => slurp_file("$credentials/pgsql_tmp_private/$_") } @names;
rename "$credentials/pgsql_tmp_private/$_", "$credentials/$_" or die "$_: $!" for @names;
rmdir "$credentials/pgsql_tmp_private" or die $!;
$first->adjust_conf('paxoskv.conf', 'paxoskv.secret_file', "'paxoskv_credentials/secret'");
$first->reload;
is(backed_up(), 'ca.crt ca.key password secret server.crt server.key', 'it does with the layout of 0.6.0');
like($cluster->set_up(2, 'join', '-y'), qr/^0 /, '... with which a server can still join');
like($cluster->ctl(1, 'renew', '-y'), qr/^0 (?!.*restart)/s, '"renew" needs no restart');
is(backed_up(), 'ca.crt server.crt server.key', '... and moves the secrets out of backups');
is_deeply({ map { $_ => slurp_file("$credentials/pgsql_tmp_private/$_") } @names }, \%secrets, '... unchanged');
like($cluster->set_up(3, 'join', '-y'), qr/^0 .*The cluster is healthy/s, '... so that the next server joins too');
like(health(), qr/^0\|/, 'the hosts of one cluster are healthy');

on(1, "SELECT paxos_put('fruit', 'pear')");
# A server that once had plain standbys still has this line, and the init after a restore must not wait for those.
$first->append_conf('postgresql.conf', "synchronous_standby_names = 'gone'");
$repository->run($first, 'backup', '--start-fast');
$repository->archive_all($first);
append_to_file($cluster->node($_)->data_dir . '/paxoskv_restored', '') for 1 .. 3;
$cluster->node($_)->stop for 3, 2;
$repository->restore($first);
is(credentials_in($first->data_dir), 'ca.crt server.crt server.key', 'pgBackRest restores no secret either');
like($cluster->set_up(1, 'init', '--physical', '-y'), qr/^0 /, 'the restored server begins a cluster without them');

$cluster->node($_)->start for 2, 3;
is(on($_, 'SHOW listen_addresses; SELECT count(*) FROM pg_stat_activity WHERE backend_type ~ \'paxoskv\''), "\n0",
	"the disarmed node $_ is closed, and takes no part in a cluster")
  for 2, 3;

# This is what happens if the operator omits that step.
for my $node (map { $cluster->node($_) } 2, 3)
{
	$node->stop;
	$node->append_conf('postgresql.auto.conf', 'archive_mode = off');
	unlink $node->data_dir . '/paxoskv_restored' or die $!;
	$node->launch;
}
$cluster->wait_for('the old cluster', sub { 2 == grep { $cluster->try($_, 'SELECT cluster_id FROM paxos_status()')->{out} } 2, 3 });
like(health(), qr/^1\|.*different clusters: node 1 has the cluster ID \w+, but node 2 has/s, 'health reports an old cluster that is running again');

append_to_file($cluster->node($_)->data_dir . '/paxoskv_restored', '') for 2, 3;
$cluster->node($_)->stop for 2, 3;
$cluster->node($_)->adjust_conf('postgresql.auto.conf', 'archive_mode', undef) for 2, 3;
$cluster->node($_)->start for 2, 3;
like($cluster->set_up($_, 'join', '-y', '--discard-old'), qr/^0 .*This server is node $_/s, "the disarmed node $_ joins the new cluster") for 2, 3;
like(health(), qr/^0\|/, '... which is then healthy');
is(on(1, "SELECT paxos_get('fruit')"), 'pear', '... and has the data');

# The manual disarms the running servers by having them leave.
$repository->run($first, 'backup', '--start-fast');
on(1, "SELECT paxos_put('fruit', 'fig')");
my $moment = on(1, 'SELECT clock_timestamp()');
on(1, "SELECT paxos_put('fruit', 'plum'); CREATE TABLE mistake ()");
like($cluster->ctl($_, 'leave', '--force', '-y'), qr/^0 /, "node $_ leaves before a restore") for 2, 3;
$first->stop;
$repository->restore($first, '--type=time', "--target='$moment'");
like($cluster->set_up(1, 'init', '--physical', '-y'), qr/^0 .*end the recovery/s, 'the stop has archived the last commits');
like($cluster->set_up($_, 'join', '-y', '--discard-old'), qr/^0 .*This server is node $_/s, "node $_ joins again") for 2, 3;
is(on(1, "SELECT paxos_get('fruit'), to_regclass('mistake')"), 'fig|', '... and the cluster has the data of that moment');
like(health(), qr/^0\|/, '... and is healthy');

done_testing();
