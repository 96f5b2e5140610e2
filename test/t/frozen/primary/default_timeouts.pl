# Each failover path, with the timeouts that users get.  On a busy machine the leader and the term may then change at any time, so
# each write is judged by its own answer: all that were acknowledged must be on every node.

use strict;
use warnings;

use PaxosKV::Primary;
use PaxosKV::Wire qw(query);
use Test::More;

my $cluster = PaxosKV::Primary->new(replicate => 0, links => 1, conf => "paxoskv.relay_roles = app\n");
for my $id ($cluster->ids)
{
	$cluster->node($id)->adjust_conf('postgresql.conf', "paxoskv.${_}_timeout", undef) for qw(primary commit);
	$cluster->node($id)->reload;
}
my $changed = "SELECT count(*) FROM pg_settings WHERE name LIKE 'paxoskv.%timeout' AND setting <> boot_val";
$cluster->wait_for("the default timeouts on node $_", sub { $cluster->try($_, $changed)->{out} eq '0' }) for $cluster->ids;

my $attempts = 0;
my @acknowledged;

sub others { my ($id) = @_; return grep { $_ != $id } $cluster->ids; }

# Repeats a statement on these nodes in turn, each time with a new number in place of %d, until it succeeds.  Returns that node.
sub write_on
{
	my ($statement, @ids) = @_;
	my $id;
	$cluster->wait_for('a write', sub { $id = $ids[ ++$attempts % @ids ]; $cluster->try($id, sprintf $statement, $attempts)->{ok} });
	push @acknowledged, $attempts;
	return $id;
}

sub has_all_writes
{
	my ($numbers, $name) = @_;
	my $count = "SELECT FROM paxos_sync(); SELECT count(*) FROM ($numbers) AS w (n) WHERE n IN (${\join ',', @acknowledged})";
	my @counts;
	for my $id ($cluster->ids)
	{
		my $answer;
		$cluster->wait_for("a read on node $id", sub { ($answer = $cluster->try($id, $count))->{ok} });
		push @counts, $answer->{out};
	}
	return is_deeply(\@counts, [ (scalar @acknowledged) x 3 ], $name);
}

# Each has a function that causes it, and one that ends it.
my @faults = (
	[ 'killed', sub { $cluster->kill(@_) }, sub { $cluster->start(@_) } ],
	[ 'paused', sub { $cluster->pause(@_) }, sub { $cluster->resume(@_) } ],
	[ 'cut off', sub { my ($id) = @_; $cluster->cut(map { [ $id, $_ ] } others($id)) }, sub { $cluster->cut } ]);

my $put = "SELECT paxos_put('%d', '')";
for my $fault (@faults)
{
	my ($name, $cause, $end) = @$fault;
	write_on($put, $cluster->ids);
	my $old = $cluster->wait_for_leader;
	$cause->($old);
	write_on($put, others($old));
	$end->($old);
	has_all_writes("SELECT key::int FROM paxos_prefix('')", "no key is lost if the leader is $name");
}

$cluster->query($cluster->wait_for_leader, "SELECT paxos_replicate('public')");
$cluster->wait_for('the table', sub { $cluster->try($cluster->primary, 'CREATE TABLE IF NOT EXISTS t (n int)')->{ok} });
$cluster->wait_for('the role', sub { $cluster->try($cluster->primary, "CREATE ROLE app LOGIN PASSWORD 'apple'")->{state} =~ /^(?:00000|42710)$/ });
my ($insert, $rows) = ('INSERT INTO t VALUES (%d)', 'TABLE t');
@acknowledged = ();
for my $fault (@faults)
{
	my ($name, $cause, $end) = @$fault;
	my $old = write_on($insert, $cluster->ids);
	$cause->($old);
	write_on($insert, others($old));
	$end->($old);
	has_all_writes($rows, "no row is lost if the primary is $name");
}

subtest 'a switchover' => sub {
	my ($successor, $third) = others(write_on($insert, $cluster->ids));
	my $session;
	$cluster->wait_for('a relayed login', sub {
		$session = PaxosKV::Wire->new($cluster->node($third), user => 'app', 'paxoskv.commit_timeout' => undef);
		return $session->login->{state} eq '00000';
	});
	is($session->ask(query("SET work_mem = '9MB'"))->{state}, '00000', 'a relayed session changes a setting');
	# The transfer is refused until the successor has recovered from the last fault.
	$cluster->wait_for('the transfer', sub { $cluster->try($successor, "SELECT paxos_transfer_primary($successor)")->{ok} });
	my $answer = $session->ask(query("SELECT current_setting('paxoskv.node_id') || ' ' || current_setting('work_mem')"));
	is("$answer->{state} @{ $answer->{values} }", "00000 $successor 9MB", '... and moves to the successor with it');
	write_on($insert, $cluster->ids);
	has_all_writes($rows, 'no row is lost');
};

subtest 'a smart shutdown' => sub {
	my $old = write_on($insert, $cluster->ids);
	my $offset = -s $cluster->node($old)->logfile;
	# This session keeps the server running, so that only a handover can end its term.
	my $idle = PaxosKV::Wire->new($cluster->node($old));
	kill 'TERM', ($cluster->node($old)->pid_file)[0];
	write_on($insert, others($old));
	ok($cluster->node($old)->log_contains(qr/term as primary: the server does not accept logins/, $offset), 'hands over the term');
	$cluster->kill($old);
	$cluster->start($old);
	has_all_writes($rows, 'no row is lost');
};

done_testing();
