# Nothing but a voter gets WAL that a failover can lose, from the primary or from a standby (U30).

use strict;
use warnings;

use PaxosKV::Moving qw(ask outcome post);
use PaxosKV::Physical;
use PaxosKV::Wire qw(query);
use PostgreSQL::Test::Utils;
use Test::More;
use Time::HiRes qw(time);

# With four voters, the WAL of the primary and of one standby is not yet that of a majority.
my $archive = PostgreSQL::Test::Utils::tempdir();
my $command = "cp %p $archive/%f.tmp && mv $archive/%f.tmp $archive/%f";
my $cluster = PaxosKV::Physical->new(nodes => 5,
	conf => "wal_level = logical\npaxoskv.primary_timeout = '20s'\narchive_mode = on\narchive_command = '$command'\n");
$cluster->query(1, 'SELECT paxos_alter_node(5, voter => false)');
$cluster->comes_to_show(1, "SELECT count(*) FILTER (WHERE sync_state = 'quorum'), count(*) FROM pg_stat_replication", '3|4', 'node 5 is a replica');
$cluster->change("CREATE TABLE notes (note text); SELECT FROM pg_create_logical_replication_slot('feed', 'test_decoding')");

sub consumer
{
	my ($id, $kind, @commands) = @_;
	my $wire = PaxosKV::Wire->new($cluster->node($id), replication => $kind);
	$wire->send(query($_)) for @commands;
	return $wire;
}

# Returns whether a message of that type and content arrives in time.
sub gets
{
	my ($wire, $wanted, $pattern, $seconds) = @_;
	my $deadline = time + ($seconds // PaxosKV::Cluster::patience());
	while (my ($type, $body) = $wire->read_message($deadline))
	{
		return 0 if $type eq '';
		return 1 if $type eq $wanted && $body =~ $pattern;
	}
	return 0;
}

my $start = $cluster->query(1, 'SELECT pg_current_wal_flush_lsn()');
$cluster->settle;
my %streams = map { $_ => consumer($_, 'true', "START_REPLICATION $start") } 1, 2, 5;
$cluster->query(1, "INSERT INTO notes VALUES ('confirmed')");
ok(gets($streams{$_}, 'd', qr/confirmed/), "a stream from node $_ has an acknowledged commit") for sort keys %streams;

my $writer = PaxosKV::Wire->new($cluster->node(1));
$cluster->freeze_asleep(1, split ' ', $cluster->query(1, "SELECT pid FROM pg_stat_replication WHERE application_name ~ 'paxoskv node [34]'"));
post($writer, "INSERT INTO notes VALUES ('doubtful')");
$cluster->wait_for_commits(1, 1);
$cluster->comes_to_show(2, 'SELECT count(*) FROM notes', 2, 'one standby has a commit that lacks a majority');

my $segment = $cluster->query(1, 'SELECT pg_walfile_name(pg_switch_wal())');
my $backup = consumer(1, 'true', "BASE_BACKUP (CHECKPOINT 'fast', WAL, WAIT false)");
my $changes = "SELECT count(*) FROM pg_logical_slot_get_changes('feed', NULL, NULL) WHERE data ~ 'doubtful|confirmed'";
ok(!gets($streams{$_}, 'd', qr/doubtful/, 1), "a stream from node $_ does not get it") for sort keys %streams;
is($cluster->query(5, 'SELECT count(*) FROM notes'), 1, '... nor does the replica');
like($cluster->try(1, "SET paxoskv.commit_timeout = '300ms'; $changes")->{err}, qr/53000/, '... nor a function of logical decoding');
my $waits = "SELECT count(*) FROM pg_stat_activity WHERE pid = ${\$backup->pid} AND wait_event_type = 'Extension'";
my $has_ended;
$cluster->wait_for('the end of the backup', sub { ($has_ended = gets($backup, 'c', qr/^/, 0.5)) || $cluster->query(1, $waits) });
ok(!$has_ended, '... and a backup does not finish');
ok(!-e "$archive/$segment", '... and its segment is not archived');

$cluster->resume(1);
is(outcome($writer), 'INSERT 0 1', 'the commit gets its majority');
ok(gets($streams{$_}, 'd', qr/doubtful/), "... and arrives from node $_") for sort keys %streams;
$cluster->comes_to_show(5, 'SELECT count(*) FROM notes', 2, '... and at the replica');
is($cluster->query(1, $changes), 2, '... and in the slot, which has lost nothing');
ok(gets($backup, 'c', qr/^/), '... and the backup finishes');
$cluster->wait_for('the archiver', sub { -e "$archive/$segment" });
like(slurp_file("$archive/$segment"), qr/doubtful/, '... and the archive gets it');
is($cluster->query(1, "SELECT current_setting('archive_command') || current_setting('archive_library')"), $command, 'the settings for archiving show their own values');

# The server restarts its archiver for this.
my $second = PostgreSQL::Test::Utils::tempdir();
$cluster->configure(1, "archive_command = ''\narchive_library = basic_archive\nbasic_archive.archive_directory = '$second'");
$cluster->wait_for('the module', sub { $cluster->query(1, "SELECT pg_create_restore_point('x'), pg_switch_wal()"); my @files = glob "$second/0*" });
is($cluster->query(1, 'SHOW archive_library'), 'basic_archive', 'an archive module works too');

# A slot's consistent point is a record that its creation writes.
$cluster->freeze_asleep(1, split ' ', $cluster->query(1, "SELECT pid FROM pg_stat_replication WHERE application_name ~ 'paxoskv node [34]'"));
my $creator = consumer(1, 'database', 'CREATE_REPLICATION_SLOT copy TEMPORARY LOGICAL test_decoding');
ok(!gets($creator, 'D', qr/copy/, 2), "a new slot's snapshot is held back");
$cluster->resume(1);
ok(gets($creator, 'D', qr/copy/), '... until a majority has its consistent point');

# The term needs all three remaining voters, and one of them stops after it has voted.
$cluster->settle;
undef $_ for $creator, $backup, values %streams;
my $histories = "SELECT count(*) FROM pg_ls_waldir() WHERE name LIKE '%.history'";
my $known = $cluster->query(5, $histories);
$cluster->suspend_at($_, 'promotion') for 2 .. 4;
$cluster->stop(1);
my $winner = $cluster->wait_for('a winner', sub { (grep { $cluster->node($_)->log_contains(qr/is promoting this server/) } 2 .. 4)[0] });
my ($slow, $other) = grep { $_ != $winner } 2 .. 4;
$cluster->freeze($slow, $cluster->query($slow, "SELECT pid FROM pg_stat_activity WHERE backend_type = 'startup'"));
$cluster->resume($_) for $winner, $other;
$cluster->wait_for('the replica to log in',
	sub { $cluster->try($winner, "SELECT count(*) FROM pg_stat_replication WHERE application_name = 'paxoskv node 5'")->{out} });
$cluster->query(5, 'SELECT pg_sleep(1)');
is($cluster->query(5, $histories), $known, 'a replica does not follow a term that is not established');
$cluster->resume($slow);
$cluster->change("INSERT INTO notes VALUES ('later')");
is($cluster->query(5, 'SELECT count(*) FROM notes'), 3, '... until it is');

# Node 1 is still down, so one more voter that acknowledges nothing leaves the WAL without a majority.
$cluster->{keeps_data} = 1;
my $address = $cluster->new_server(6);
($writer, my $operator) = map { PaxosKV::Wire->new($cluster->node($winner), 'paxoskv.commit_timeout' => '5min') } 1, 2;
post($operator, "SELECT paxos_add_node(6, '$address')");
$cluster->wait_for_log(6, qr/has data that is not the cluster's/);
$cluster->freeze($slow, $cluster->query($slow, "SELECT pid FROM pg_stat_activity WHERE backend_type IN ('startup', 'walreceiver')") =~ /\d+/g);
post($writer, "INSERT INTO notes VALUES ('rescued')");
$cluster->wait_for_commits($winner, 1);
$cluster->permit_replacing(6);
is(outcome($writer), 'INSERT 0 1', 'a node that is to become a voter clones without a majority, and then restores it');
$cluster->resume($slow);

done_testing();
