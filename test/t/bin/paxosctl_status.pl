# The tables of "paxosctl status" and "nodes" name hosts, dead nodes and pending restarts, for keys and in physical mode.
# "paxosctl help" begins with the commands for the mode.

use strict;
use warnings;

use PaxosKV::Cluster;
use PaxosKV::Ctl;
use PaxosKV::Physical;
use Test::More;

my $cluster;

# Waits until the command, given these nodes as its hosts, prints the expected values in these columns of its table.
sub comes_to_print
{
	my ($ids, $command, $columns, $expected, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my $got;
	my $read = sub {
		my (undef, $out) = PaxosKV::Ctl->new($cluster, @$ids)->run($command);
		my ($head, @rows) = map { [ map { s/^ +| +$//gr } split /\|/, $_, -1 ] } grep { /\|/ } split /\n/, $out;
		my %place = map { $head->[$_] => $_ } keys @{ $head // [] };
		$got = join ' ', map { my $row = $_; join '|', map { defined $place{$_} ? $row->[ $place{$_} ] : '?' } split / /, $columns } @rows;
		return $got eq $expected;
	};
	eval { $cluster->wait_for($name, $read) };
	return is($got, $expected, $name);
}

sub run { return join '|', PaxosKV::Ctl->new($cluster)->run(@_); }

sub shows_pending_restart
{
	$cluster->query(1, "ALTER SYSTEM SET shared_buffers = '21MB'; SELECT pg_reload_conf()");
	comes_to_print([3], $_, 'node_id pending_restart', '1|shared_buffers 2| 3|', "$_ shows another node's pending restart") for 'status', 'nodes';
	return;
}

# Help does not wait for a busy server, so it is repeated.
sub help_begins_with
{
	my ($id, $title, $command, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my $help;
	my $read = sub { ($help = join '|', PaxosKV::Ctl->new($cluster, $id)->run('help')) =~ /^\Q$title\E:$/m };
	eval { $cluster->wait_for($name, $read) };
	return like($help, qr/\A0\|.*prompt\n\n\Q$title\E:\n(?=(?:  [^\n]+\n)*  $command  )(?:  [^\n]+\n){10}\nCommands .*\|\z/s, $name);
}

sub shows_replica
{
	my ($id, $expected) = @_;
	$cluster->query(2, "SELECT paxos_alter_node($id, voter => false)");
	comes_to_print([$_], 'status', 'role', $expected, "node $_ shows a replica as one") for 2, $id;
	$cluster->query(2, "SELECT paxos_alter_node($id, voter => true)");
	return;
}

subtest 'keys' => sub {
	$cluster = PaxosKV::Cluster->new(nodes => 3);
	$cluster->wait_until_formed;
	$cluster->query(1, 'SELECT paxos_transfer_leader(2)');
	my $members = '1|127.0.0.1|follower 2|127.0.0.1|leader 3|127.0.0.1|follower';
	comes_to_print([3], 'status', 'node_id host role', $members, 'one host is enough to list all members');
	comes_to_print([ 3, 1, 2 ], 'status', 'node_id quorum', '1|t 2|t 3|t', 'each host that answers describes itself, once');

	shows_replica(3, 'follower leader replica');
	shows_pending_restart();

	help_begins_with(3, 'Common commands for keys', 'watch', 'help begins with ten commands for keys');
	$cluster->pause(3);
	help_begins_with(3, 'Common commands', 'init', '... and does not wait for a hung server');
	$cluster->resume(3);

	$cluster->query(1, 'CREATE ROLE narrow LOGIN; GRANT EXECUTE ON FUNCTION paxos_status() TO narrow');
	like(join('|', PaxosKV::Ctl->new($cluster, 1)->run('status', '-U', 'narrow')), qr/^0\|.* 1 \| follower .*\(1 row\)\s*\|$/s,
		'a role that may not list the members still gets the status');

	$cluster->kill(1);
	comes_to_print([ 1, 2, 3 ], 'status', 'node_id role', '1|down 2|leader 3|follower', 'a dead node has a row');
	like(run('status'), qr/^2\|/, '... and the exit status is still 2');
	like(run('status', $_), qr/^2\|(?!.*down)/s, "... but it has none with $_") for '--json', '--csv', '--no-align', '--tuples-only', '--long';
	help_begins_with(1, 'Common commands', 'init', 'help needs no server');
	$cluster->stop($_) for 2, 3;
};

subtest 'physical mode' => sub {
	$cluster = PaxosKV::Physical->new;
	$cluster->settle;
	$cluster->query($cluster->primary, 'SELECT paxos_transfer_primary(2)');
	$cluster->settle;
	my ($one, $two, $three) = map { '127.0.0.1:' . $cluster->node($_)->port } 1 .. 3;
	comes_to_print([3], 'status', 'host role wal_lag chosen_slot', "$one|standby|0 bytes|? $two|primary|0 bytes|? $three|standby|0 bytes|?",
		"a standby names the primary's host, and shows WAL instead of slots");
	my ($timeline) = $cluster->query(2, 'SELECT pg_walfile_name(pg_current_wal_lsn())') =~ /^(.{8})/;
	comes_to_print([3], 'nodes', 'timeline', join(' ', (hex $timeline) x 3), 'nodes shows the timeline');
	like(run('nodes', '--csv'), qr/^0\|node_id,address,voter,wal_state,is_successor,wal_lag_bytes,trouble\n/, '... but not to programs');
	help_begins_with(3, 'Common commands in physical mode', 'transfer-primary', 'help begins with ten commands for physical mode');
	shows_replica(3, 'standby primary replica');
	shows_pending_restart();

	$cluster->kill(1);
	comes_to_print([ 1, 2, 3 ], 'status', 'host role', "$one|down $two|primary $three|standby", 'a dead node has a row');
	$cluster->kill(3);
	$cluster->wait_for('the loss of the quorum', sub { $cluster->status(2, 'quorum') eq 'f' });
	like(run('status'), qr/^ +2 \|.*cannot reach a quorum/m, 'a primary without a quorum says so');
};

done_testing();
