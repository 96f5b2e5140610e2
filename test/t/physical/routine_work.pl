# Under load, rolling restarts cost no transaction, and a subscriber misses nothing through failovers, restarts and switchovers,
# although it is stopped for the first half of them.  PAXOSKV_TEST_ROUNDS is the number of those events, of which a tenth are rolling restarts.

use strict;
use warnings;

use PaxosKV::Ctl;
use PaxosKV::Physical;
use PaxosKV::Wire qw(query);
use POSIX ();
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;
use Time::HiRes qw(sleep);

my $rounds = $ENV{PAXOSKV_TEST_ROUNDS} || 10;
my $cluster = PaxosKV::Physical->new(conf => "wal_level = logical\npaxoskv.primary_timeout = '2s'\nwal_compression = on\n");
my $has_failover_slots = $cluster->node(1)->pg_version >= 17;
my $journal = PostgreSQL::Test::Utils::tempdir() . '/journal';
$cluster->change('CREATE TABLE orders (id serial PRIMARY KEY); GRANT ALL ON orders, orders_id_seq TO app; CREATE PUBLICATION changes FOR ALL TABLES');

my $subscriber = PostgreSQL::Test::Cluster->new('subscriber');
$subscriber->init;
$subscriber->append_conf('postgresql.conf', 'wal_retrieve_retry_interval = 200ms');
$subscriber->start;
my $source = sprintf 'host=%s port=%s dbname=postgres target_session_attrs=primary',
  join(',', map { $cluster->node($_)->host } $cluster->ids), join(',', map { $cluster->node($_)->port } $cluster->ids);
if ($has_failover_slots)
{
	$subscriber->safe_psql('postgres', "CREATE TABLE t (n int); CREATE TABLE orders (id int PRIMARY KEY);
		CREATE SUBSCRIPTION feed CONNECTION '$source' PUBLICATION changes WITH (failover = true, copy_data = false, enabled = false)");
	$cluster->comes_to_show($_, "SELECT count(*) FROM pg_replication_slots WHERE slot_name = 'feed'", 1, "node $_ has the slot") for 2, 3;
}

# Like a pool, a client replaces a connection that has ended before its transaction began.
sub run_client
{
	my ($node) = @_;
	for (my $session;; sleep 0.01)
	{
		$session //= eval { PaxosKV::Wire->new($node, user => 'app') } // next;
		if ($session->login->{is_closed} || $session->ask(query('BEGIN'))->{state} ne '00000')
		{
			undef $session;
			next;
		}
		my $insert = $session->ask(query('INSERT INTO orders DEFAULT VALUES RETURNING id'));
		sleep 0.03;
		my $commit = $session->ask(query('COMMIT'));
		my $failure = $insert->{state} ne '00000' ? $insert : $commit->{state} ne '00000' ? $commit : undef;
		append_to_file($journal, $failure ? "failed $failure->{state} $failure->{message}\n" : "$insert->{values}[0]\n");
		undef $session if $failure;
	}
}

append_to_file($journal, '');
my @clients = map { fork() || do { eval { run_client($cluster->node($_)) }; POSIX::_exit(1) } } (1 .. 3) x 2;
END { kill 'KILL', @clients; }

my (@failures, @clones);
sub fail_over { my ($id) = @_; $cluster->kill($id); $cluster->primary(not => $id); return $cluster->start($id); }

my %events = (
	failover => \&fail_over,
	divergence => sub { $cluster->hold_wal($_[0]); sleep 0.2; fail_over($_[0]); },
	restart => sub { $cluster->stop($_[0]); $cluster->start($_[0]); },
	switchover => sub { $cluster->transfer($_[0] % 3 + 1); },
	rolling_restart => sub {
		my $offset = -s $journal;
		my ($status, undef, $error) = PaxosKV::Ctl->new($cluster)->run(qw(-d postgres restart --all));
		push @failures, $status ne '0' ? $error : (), slurp_file($journal, $offset) =~ /^failed .*/mg;
	});
my @cycle = qw(divergence switchover failover divergence restart divergence switchover failover switchover rolling_restart);

for my $round (0 .. $rounds - 1)
{
	$subscriber->safe_psql('postgres', 'ALTER SUBSCRIPTION feed ENABLE') if $has_failover_slots && $round == int($rounds / 2);
	my $primary = $cluster->settle;
	$cluster->wait_for('the copies', sub { $cluster->query($primary, "SELECT count(*) FROM paxos_health() WHERE problem LIKE '%no usable copy%'") == 0 });
	# Each client has committed again, so that its failure in the last event is not counted for this one.
	my $offset = -s $journal;
	$cluster->wait_for('commits', sub { (() = slurp_file($journal, $offset) =~ /^\d+$/mg) > 50 });
	$events{ $cycle[ $round % @cycle ] }->($primary);
	$cluster->settle;
	push @clones, map { $cluster->rejoins($_) =~ /clone/g } $cluster->ids;
}
is(waitpid($_, POSIX::WNOHANG), 0, 'a client has run to the end') for @clients;
kill 'KILL', @clients;
waitpid($_, 0) for splice @clients;

my @acknowledged = slurp_file($journal) =~ /^(\d+)\n/mg;
note scalar(@acknowledged) . ' commits, ' . scalar(@clones) . ' clones';
is_deeply(\@failures, [], 'no transaction has failed in a rolling restart');
my $all = "SELECT string_agg(id::text, ' ' ORDER BY id) FROM orders";
my $rows = $cluster->query($cluster->settle, $all);
my %is_stored = map { $_ => 1 } split ' ', $rows;
is(scalar(grep { !$is_stored{$_} } @acknowledged), 0, 'the cluster has all acknowledged commits');
ok($cluster->wait_for('the subscriber', sub { $subscriber->safe_psql('postgres', $all) eq $rows }), 'the subscriber has the same rows')
  if $has_failover_slots;

done_testing();
