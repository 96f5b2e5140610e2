# Backups, archives and restores during a rolling upgrade from 0.3.0, and servers of that version that try to join afterwards.
use strict;
use warnings;

use PaxosKV::Cluster;
use PaxosKV::Ctl;
use PostgreSQL::Test::Utils;
use Test::More;

my $released = "$ENV{TESTDIR}/released/0.3.0";
plan skip_all => 'version 0.3.0 was not built: test/upgrade/make-released' if !-x "$released/pg/bin/postgres";

my $directory = PostgreSQL::Test::Utils::tempdir();
my ($file, $archive) = ("$directory/mixed.pxb", "$directory/archive");
my $cluster = PaxosKV::Cluster->new(start => 0);

# These come first, so that they use the current paxosctl.
my $ctl = PaxosKV::Ctl->new($cluster, 1);
my $old_first = PaxosKV::Ctl->new($cluster, 3, 2);

sub start_old_server
{
	my ($of, $id) = @_;
	$of->node($id)->{_install_path} = "$released/pg";
	$of->start($id);
	return $of->create_extension($id);
}

sub upgrade_library
{
	my ($of, $id) = @_;
	$of->stop($id) if $of->is_up($id);
	$of->node($id)->{_install_path} = undef;
	return $of->start($id);
}

sub upgrade
{
	my ($of, $id) = @_;
	upgrade_library($of, $id);
	return $of->query($id, 'ALTER EXTENSION paxoskv UPDATE');
}

sub is_refused
{
	my ($arguments, $message, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return like(join(' ', $ctl->run(@$arguments)), qr/^2 .*$message/s, $name);
}

# ---------------------------------------------------------------- while node 3 runs 0.3.0

start_old_server($cluster, $_) for $cluster->ids;
$cluster->wait_until_formed;
is_refused([ 'backup', $file ], qr/needs paxoskv 0.4.0 or later/, 'a server of 0.3.0 cannot be backed up');
for my $id (1, 2)
{
	upgrade_library($cluster, $id);
	$cluster->wait_until_formed;
}
is_refused([ 'backup', $file ], qr/ALTER EXTENSION paxoskv UPDATE/, '... nor one with the old extension');
$cluster->query($_, 'ALTER EXTENSION paxoskv UPDATE') for 1, 2;
$cluster->wait_until_connected(1);

my $too_old = qr/node 3 does not support archives and restores/;
is_refused([ 'restore', "$ENV{TESTDIR}/t/backup/sample-1.pxb" ], $too_old, 'a restore is refused');
is_refused([ 'archive', $archive ], $too_old, 'archiving is refused');
is($cluster->query(1, 'SELECT count(*) FROM paxoskv.archives'), 0, '... and no archive is registered');

$cluster->query(
	3, q{
	SELECT paxos_define('CREATE TABLE orders (id serial PRIMARY KEY, item text)');
	INSERT INTO replicated.orders (item) SELECT md5(i::text) FROM generate_series(1, 100) AS i;
	SELECT paxos_put('apple', 'green', request_id => 'first')});
$cluster->put(1, 'pear', 'yellow');
my $hash = $cluster->wait_until_equal;
my $data = q{SELECT paxos_get('apple'), paxos_get('pear'); SELECT md5(string_agg(o::text, '' ORDER BY id)) FROM replicated.orders AS o};
my $expected = $cluster->query(3, $data);
like(join(' ', $old_first->run('backup', $file)), qr/^0 /, 'a backup skips the old node, and is taken from a new one');

$cluster->stop(3);
$cluster->wait_for_leader(not => 3);
is_refused([ 'archive', $archive ], $too_old, 'archiving is also refused while the old node is down');

my $restored = PaxosKV::Cluster->new(nodes => 1, grows => 1);
like(join(' ', PaxosKV::Ctl->new($restored)->run('restore', $file)), qr/^0 restored .* $hash$/m, 'that backup is restored');
$restored->wait_until_formed;
is($restored->query(1, $data), $expected, '... with the keys and rows that the old node had');
cmp_ok($restored->query(1, q{INSERT INTO replicated.orders (item) VALUES ('next') RETURNING id}), '>', 100, '... and its sequence');

# ---------------------------------------------------------------- a server of 0.3.0 tries to join

# The change continues after the client has gone.
sub add_old_server
{
	my ($of, $id) = @_;
	my $address = '127.0.0.1:' . ($of->{peer_port}{$id} = PostgreSQL::Test::Cluster::get_free_port());
	$of->add_node($id)->append_conf('postgresql.conf', <<SETTINGS);
paxoskv.peers = ''
paxoskv.join = '127.0.0.1:@{[ $of->peer_port(1) ]}'
paxoskv.listen = '$address'
paxoskv.secret_file = '$of->{secret_file}'
SETTINGS
	$of->expect_snapshot($id);
	start_old_server($of, $id);
	my $client = $of->patient_client(1);
	$client->send("SELECT paxos_add_node($id, '$address')");
	$of->wait_for("the addition of node $id to be recorded",
		sub { $of->query(1, "SELECT count(*) FROM paxoskv.kv WHERE partition = 'paxoskv:cluster' AND key = 'node/$id'") });
	return;
}

# The restored cluster soon switches to table format 2, whose snapshots 0.3.0 rejects.  Until then, that version can join.
add_old_server($restored, 2);
my $joined;
$restored->wait_for(
	'the old server to join or to reject the snapshot',
	sub {
		$joined = $restored->query(1, q{SELECT count(*) FROM paxoskv.nodes WHERE node_id = 2 AND state = 'voter'});
		return $joined || slurp_file($restored->node(2)->logfile) =~ /could not load the rows/;
	});
note $joined ? 'the old server has joined' : 'the old server came after the switch';
upgrade($restored, 2) if !$joined;
$restored->query(1, q{DELETE FROM replicated.orders WHERE item = 'next'});
$restored->node(2)->restart;
$restored->wait_until_formed;
is($restored->query(2, $data), $expected, 'a server of 0.3.0 joins a restored cluster, at the latest once it is upgraded');
cmp_ok($restored->put(2, 'plum', 'blue'), '>', 1e12, '... and continues its revisions');
$restored->wait_until_equal;
$restored->stop($_) for $restored->ids;

upgrade($cluster, 3);
$cluster->wait_until_formed;
$cluster->wait_until_connected(1);
my $archiver = $ctl->start('archive', $archive);
$cluster->wait_for('the base backup', sub { () = glob "$archive/*.pxb" });
add_old_server($cluster, 4);

# The archiver's next report gives the leader seconds in which to admit the server.
my $reported = 'SELECT reported_at FROM paxoskv.archives';
$cluster->put($_, "tagged $_", 'x') for 1 .. 3;
my $before = $cluster->query(1, $reported);
$cluster->wait_for('the next report', sub { $cluster->query(1, $reported) ne $before });
is($cluster->query(1, 'SELECT count(*) FROM paxoskv.nodes WHERE node_id = 4; SELECT node_id FROM paxoskv.changes'),
	"0\n4", 'a server of 0.3.0 is not admitted while there is an archive');
upgrade($cluster, 4);
$cluster->wait_until_formed;
is($cluster->get(4, 'tagged 3'), 'x', '... until it is upgraded');
my $revision = $cluster->put(4, 'last', 'x');
$cluster->wait_for("revision $revision in the archive",
	sub { ($ctl->run('restore', '--dry-run', '--to-revision', $revision, $archive))[0] eq '0' });
$archiver->{handle}->signal('TERM');
is((PaxosKV::Ctl::finish($archiver))[0], 0, 'archiving works once all members are upgraded');

done_testing();
