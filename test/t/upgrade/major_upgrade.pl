# A cluster in primary mode goes through the major upgrade of docs/operating/upgrading.md under pgbench, and no client sees an error.
# The steps, their order and their commands come from that page.  It goes from the oldest server to each of the two newest, or, if
# there is only one, to that itself.
use strict;
use warnings;

use IPC::Run;
use List::Util qw(sum0);
use PaxosKV::Majors qw(server_trees documented_steps run_pg_upgrade);
use PaxosKV::Primary;
use PaxosKV::Wire qw(query execute sync);
use PostgreSQL::Test::Utils;
use Test::More;

my ($from, @newer) = server_trees();
my ($cluster, $to, $directory, @pools);

# SQL ends with a semicolon, and anything else is for the shell on that node.
sub run_on
{
	my ($id, $command) = @_;
	return $cluster->query($id, $command) if $command =~ /;$/;
	local @ENV{qw(PGHOST PGPORT PGDATABASE)} = ($cluster->node($id)->host, $cluster->node($id)->port, 'postgres');
	my $succeeded = IPC::Run::run([ 'sh', '-c', "cd $directory && $command" =~ s{/usr/lib/postgresql/17/bin}{$to->{bin}}r ], '>&', \my $out);
	return $succeeded ? $out : die "node $id: $command\n$out";
}

# ---------------------------------------------------------------- clients

# Each pool prefers another node, and replaces its connections every three seconds.
sub start_pools
{
	append_to_file("$directory/running", '');
	for my $ids ([ 1, 2, 3 ], [ 2, 3, 1 ], [ 3, 1, 2 ])
	{
		my $hosts = join ',', map { $cluster->node($_)->host } @$ids;
		my $ports = join ',', map { $cluster->node($_)->port } @$ids;
		my $pgbench = "pgbench -n -h $hosts -p $ports -U app -M prepared -c 2 -R 10 -T 3 postgres";
		my $loop = "while [ -e $directory/running ]; do $pgbench || { echo 'error: pgbench failed'; sleep 1; }; done";
		push @pools, IPC::Run::start([ 'sh', '-c', "$loop >$directory/pool$ids->[0] 2>&1" ]);
	}
	return;
}

sub check_pools
{
	unlink "$directory/running";
	$_->finish for splice @pools;
	my $output = join '', map { slurp_file($_) } glob "$directory/pool?";
	# Any postmaster resets the connections that it has not accepted when it exits, and libpq tries no other host then.
	$output =~ s/^pgbench: error: connection to server .* failed: server closed the connection unexpectedly\n(?:\t.*\n)*.*could not create conn.*\nerror: pgbench failed$//mg;
	my $acknowledged = sum0($output =~ /actually processed: (\d+)/g);
	is(join("\n", $output =~ /^.*(?:error:|fatal:|failed transactions: [1-9]).*/mgi), '', 'no client has seen an error');
	ok($acknowledged > 0, "$acknowledged transactions were acknowledged");
	is($cluster->as_app('SELECT count(*) FROM pgbench_history'), $acknowledged, '... and each is stored once');
	return;
}

sub ask
{
	my ($session, @messages) = @_;
	my $answer = $session->ask(@messages);
	return $answer->{state} eq '00000' ? "@{ $answer->{values} }" : "$answer->{state} $answer->{detail}";
}

sub open_session
{
	my ($id) = @_;
	my $session = PaxosKV::Wire->new($cluster->node($id), user => 'app');
	my $errors = ask(
		$session, query(
			q{SET work_mem = '7MB'; SET app.tenant = 'acme'; SET DateStyle = 'German'; SET ROLE clerk;
			PREPARE add (mood) AS INSERT INTO notes (mood) VALUES ($1) RETURNING mood;
			PREPARE list AS SELECT table_name FROM information_schema.tables WHERE table_name = 'notes'}));
	$errors .= ask($session, PaxosKV::Wire::message('P', pack 'Z* Z* n', 'find', 'SELECT day, mood, author FROM notes WHERE id = $1', 0), sync());
	die "node $id: $errors" if $errors ne '';
	return $session;
}

sub check_session
{
	my ($session, $id, $major, $name) = @_;
	my $script = 'SHOW paxoskv.node_id; SELECT current_setting($$server_version_num$$)::int / 10000; '
	  . q{SHOW work_mem; SHOW app.tenant; SELECT current_user; EXECUTE add ('glad'); EXECUTE list};
	my $bind = PaxosKV::Wire::message('B', pack 'Z* Z* n2 N/a n', '', 'find', 0, 1, '1', 0);
	return is(join(' ', ask($session, query($script)), ask($session, $bind, execute(), sync())),
		"$id $major 7MB acme clerk glad notes 03.02.2001", $name);
}

# ---------------------------------------------------------------- the steps

sub upgrade_node
{
	my ($id) = @_;
	my ($old, $scripts);
	my %actions = (
		'Install' => sub { },
		'Run pg_upgrade' => sub {
			($old, $scripts) = run_pg_upgrade($cluster, $id, $from, $to, $id == 2 ? '--link' : '');
			$cluster->start($id);
		},
		'Check that the node has rejoined' => sub {
			my ($command) = @_;
			$cluster->wait_for("node $id to rejoin", sub { run_on($id, $command) =~ /^(leader|follower)\|/ });
		},
		'Collect statistics' => sub {
			run_on($id, $_) for @_;
			is($cluster->query($id, q{SELECT count(*) FROM pg_stats WHERE tablename = 'pgbench_accounts'}), 4, '... and has statistics');
		},
		'Wait' => sub {
			my ($command) = @_;
			$cluster->wait_for('a healthy cluster', sub { (eval { run_on($id, $command) } // note($@)) =~ /\bhealthy\b/ });
		},
		'Delete the old server' => sub { run_on($id, "cd $scripts && $_") for @_ });
	$actions{ $_->{title} }->(@{ $_->{commands} }) for documented_steps('Upgrading one node');
	ok(!-e $old->data_dir, '... and the old server is deleted');
	return;
}

# The session on node 1 begins to be relayed, the one on node 2 ceases to be, and the one on node 3 changes its target.
sub transfer_primary
{
	my @commands = @_;
	my %sessions = map { $_ => open_session($_) } 1 .. 3;
	check_session($sessions{$_}, 1, $from->{major}, "a session through node $_ runs on the old primary") for 1 .. 3;
	run_on(1, $_) for @commands;
	check_session($sessions{$_}, 2, $to->{major}, "the session through node $_ has moved with its settings and statements") for 1 .. 3;
	return;
}

sub run_everywhere
{
	for my $id ($cluster->ids) { run_on($id, $_) for @_; }
	return;
}

my %actions = (
	'Stop migrations' => \&run_everywhere,
	'Keep enough log' => \&run_everywhere,
	'Upgrade the secondaries' => sub { upgrade_node($_) for 3, 2 },
	'Transfer the primary' => \&transfer_primary,
	'Upgrade the former primary' => sub { upgrade_node(1) },
	'Update your extensions' => sub { run_on(2, $_) for @_ },
	'Restore the log retention' => \&run_everywhere,
	'Compare the nodes, and take a backup' => sub {
		my ($verify, $backup) = @_;
		is(run_on(2, $verify), "1|t\n2|t\n3|t", 'the nodes agree');
		check_pools();
		run_on(2, $backup);
	});

sub create_cluster
{
	$cluster = PaxosKV::Primary->new(install_path => $from->{path}, new_install_path => $to->{path},
		conf => "paxoskv.relay_roles = 'app'\nlog_statement = ddl\n");
	# From version 16 on, this GRANT would need the ADMIN option.
	$cluster->query(1, $_) for 'SELECT paxos_transfer_primary(1)', q{
		CREATE EXTENSION citext;
		CREATE ROLE migrator CREATEROLE;
		SET ROLE migrator;
		CREATE ROLE clerk;
		GRANT clerk TO app};
	$cluster->as_app(
		q{CREATE TYPE mood AS ENUM ('sad', 'glad');
		CREATE TABLE notes (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, mood mood, author citext, day date);
		INSERT INTO notes (mood, author, day) VALUES ('sad', 'Ann', '2001-02-03');
		GRANT ALL ON notes TO clerk});
	run_on(1, 'pgbench -U app -iq');
	$cluster->query($_, 'SELECT paxos_sync()') for 2, 3;
	return;
}

for my $target (@newer > 2 ? @newer[ -2, -1 ] : @newer ? @newer : $from)
{
	($to, $directory) = ($target, PostgreSQL::Test::Utils::tempdir());
	create_cluster();
	start_pools();
	$actions{ $_->{title} }->(@{ $_->{commands} }) for documented_steps('Upgrading the cluster');
	is($cluster->new_complaints, '', 'no node has needed a repair');

	my $restored = PaxosKV::Primary->restored([ glob "$directory/*.pxb" ], install_path => $to->{path});
	is(PaxosKV::Primary::first_difference($restored->contents(1), $cluster->contents(2)), '', 'the backup can be restored');
	$restored->discard;
	$cluster->as_app('ALTER TABLE notes ADD body text');
	$cluster->join_node;
	$cluster->is_same_everywhere("on $to->{major}, after DDL and with a new node");
	is($cluster->disagreements, '', '... and they agree');
	$cluster->discard;
}

END { unlink "$directory/running" if defined $directory; }

done_testing();
