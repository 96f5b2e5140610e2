# pg_upgrade of members, one at a time, while clients write through the others, by the commands of docs/operating/upgrading-postgresql.md: the new
# server takes the log over from the old one's data directory, so that delete_old_cluster.sh deletes nothing that is needed.
# From each major that has a server in majors/ of the tests' directory to the next, the last one being the tests' own; where that
# is the only one, to itself.

use strict;
use warnings;

use PaxosKV::Cluster;
use PaxosKV::Majors qw(server_trees run_pg_upgrade);
use PaxosKV::Writers;
use PostgreSQL::Test::Utils;
use Test::More;

my @trees = server_trees();
unshift @trees, $trees[0] if @trees == 1;

# What clients hear of a server that is no member.
sub refusal
{
	my ($cluster, $id) = @_;
	my $put;
	$cluster->wait_for("node $id to refuse a put", sub { ($put = $cluster->try($id, q{SELECT paxos_put('a', 'b')}))->{err} =~ /not a member/ });
	return $put->{err};
}

# ---------------------------------------------------------------- three, one after the other, under load

my $elsewhere = PostgreSQL::Test::Utils::tempdir() . "/a log's own place";
my $cluster = PaxosKV::Cluster->new(nodes => 3, install_path => $trees[0]{path},
	node_conf => { 2 => 'paxoskv.log_directory = ' . PaxosKV::Cluster::quote($elsewhere) . "\n" });
$cluster->query(1, $_) for
	q{SELECT paxos_put('empty', ''), paxos_put('number', 17), paxos_put('large', repeat('large ', 300000))},
	q{SELECT paxos_batch(array_agg('batch/' || i), array_agg(i::text), 'a partition') FROM generate_series(1, 1000) AS i},
	q{SELECT paxos_put('asked', 'once', request_id => 'put'), paxos_insert('asked', 'no', request_id => 'insert')},
	q{SELECT paxos_outcome('never', give_up => true)};
my %same = (
	rows => q{SELECT md5(string_agg(k::text, '' ORDER BY partition COLLATE "C", key COLLATE "C")) FROM paxoskv.kv AS k
		WHERE partition IN ('default', 'a partition') AND key !~ '^(w\d|through)'},
	'request ids' => q{SELECT md5(string_agg(r::text, '' ORDER BY slot)) FROM paxoskv.requests AS r},
	answers => q{SELECT (SELECT outcome FROM paxos_outcome('put')), (SELECT outcome FROM paxos_outcome('never')),
		paxos_put('asked', 'once', request_id => 'put') = (SELECT revision FROM paxos_outcome('put')), paxos_insert('asked', 'no', request_id => 'insert')});
my %before = map { $_ => $cluster->query(1, $same{$_}) } keys %same;
is($before{answers}, 'applied|not applied|t|f', 'a cluster that remembers what it was asked');

for my $step (1 .. $#trees)
{
	# the third has nothing that the others have not, but for the change of its major
	for my $id (grep { $_ < 3 || $trees[0]{major} != $trees[-1]{major} } $cluster->ids)
	{
		my @others = grep { $_ != $id } $cluster->ids;
		my $writers = PaxosKV::Writers->new($cluster, nodes => \@others, clients => 1);
		$writers->run_until_done(@others);
		my ($old, $directory) = run_pg_upgrade($cluster, $id, @trees[ $step - 1, $step ], $id == 1 ? '' : '--link');
		$writers->run_until_done(@others);
		if ($id == 1 && $step == 1)
		{
			# by mistake: both want to be the member
			my $port = PostgreSQL::Test::Cluster::get_free_port();
			$old->append_conf('postgresql.conf', "port = $port");
			system_or_bail("$trees[0]{bin}/pg_ctl", '-D', $old->data_dir, '-l', $old->logfile, '-w', 'start');
			my @role = ('psql', '-XAt', '-h', $old->host, '-p', $port, '-d', 'postgres', '-c', 'SELECT role FROM paxos_status()');
			$cluster->wait_for('the old server to have the log', sub { (run_command(\@role))[0] =~ /leader|follower/ });
			$cluster->start($id);
			like(refusal($cluster, $id), qr/is in use by another process.*HINT:  Shut down the old server permanently/s, '... waits for the old one to stop');
			system_or_bail("$trees[0]{bin}/pg_ctl", '-D', $old->data_dir, '-w', 'stop');
			$cluster->stop($id);
		}
		$cluster->start($id);
		$cluster->wait_until_formed;
		system_or_bail('sh', "$directory/delete_old_cluster.sh");
		ok(!-e $old->data_dir, '... the old server is deleted');
		$cluster->node($id)->restart if $id == 1;
		$cluster->put($id, "through $id", "from $trees[$step]{major} on");
		is($cluster->get($others[0], "through $id"), "from $trees[$step]{major} on", '... the new one is the member that it was');
		is($cluster->query($id, $same{$_}), $before{$_}, "... with the same $_") for sort keys %same;
		$writers->run_until_done(@others);
		ok($writers->finish, '... the last puts of the others ended');
		is_deeply([ $writers->mistakes($id) ], [], '... and what was acknowledged is there');
		$cluster->wait_until_equal;
		is($cluster->agreeing($id), 3, '... on all of them');
	}
}
$cluster->stop($_) for $cluster->ids;

# ---------------------------------------------------------------- from 0.2.0, whose tables do not say where the log is

my $released = "$ENV{TESTDIR}/released/0.2.0/pg";
SKIP:
{
	skip 'there is no server of the released version', 1 if !-x "$released/bin/postgres";
	my $alone = PaxosKV::Cluster->new(nodes => 1, secret => 0, install_path => $released);
	$alone->put(1, 'apple', 'green');
	my ($old) = run_pg_upgrade($alone, 1, { %{ $trees[-1] }, bin => "$released/bin" }, $trees[-1], '');
	$alone->start(1);
	is($alone->try(1, 'ALTER EXTENSION paxoskv UPDATE')->{err}, '', 'the extension of 0.2.0 is updated');
	my ($command) = refusal($alone, 1) =~ /HINT:  Move the original log directory back: stop this server, run (mv .*), and start it again\./;
	ok(defined $command, 'a server that does not know where its log is says what to move') || diag(refusal($alone, 1));
	$alone->stop(1);
	my $data = $old->data_dir;
	system_or_bail('sh', '-c', $command =~ s/OLD_DATA_DIRECTORY/$data/r);
	$alone->start(1);
	is($alone->get(1, 'apple'), 'green', '... and with that it goes on');
	$alone->put(1, 'pear', 'yellow');
	is($alone->query(1, 'SELECT directory FROM paxoskv.log_place'), $alone->node(1)->data_dir . '/paxoskv/pgsql_tmp_log', '... and knows where its log is');
}
done_testing();
