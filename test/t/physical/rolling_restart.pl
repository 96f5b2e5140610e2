# The shared configuration in physical mode, and "paxosctl restart" there (CF1 to CF6).

use strict;
use warnings;

use PaxosKV::Ctl;
use PaxosKV::Physical;
use PaxosKV::Wire qw(query);
use Test::More;

my $cluster = PaxosKV::Physical->new(database => 'shop');
my $primary = $cluster->settle;

sub ctl { my ($ids, @words) = @_; my ($status, $out, $err) = PaxosKV::Ctl->new($cluster, @$ids)->run(qw(-d postgres), @words); return "$status $out$err"; }
sub everywhere { my ($sql) = @_; return join ' ', map { $cluster->query($_, $sql) } $cluster->ids; }
my @all = ($cluster->standbys, $primary);

like(ctl(\@all, qw(settings set --force work_mem 9MB fsync off)), qr/^0 .*Node 1 overrides fsync/s, 'the command finds the primary among its hosts');
is(everywhere('SHOW work_mem'), '9MB 9MB 9MB', '... and the standbys apply the change');
like(ctl([ $all[0] ], qw(settings reset fsync)), qr/^2 .*is a standby/, 'a standby without credentials refers to the primary');
like(ctl(\@all, qw(rules add), 'host shop all all reject', 1), qr/^2 .*would lock out the nodes' relay role.*"shop"/s, 'a rule cannot lock out the nodes');
like(ctl(\@all, qw(rules add), 'host all all 192.0.2.0/24 reject', 1), qr/^0 /, '... but can reject other addresses');

$cluster->query($_, 'SELECT pg_wal_replay_pause()') for $cluster->standbys;
is($cluster->try($primary, q{SET paxoskv.commit_timeout = '1s'; SELECT paxoskv.check_restart()}, database => 'postgres')->{state},
	'F0000', 'a restart needs the verdict of each node that answers');
is($cluster->try($primary, q{SET paxoskv.commit_timeout = '1s'; SELECT paxoskv.configure(settings || '{app.undo=on}', rules, version)
	FROM (TABLE paxoskv.shared_configuration ORDER BY 1 DESC LIMIT 1) AS latest}, database => 'postgres')->{state},
	'00000', '... but a change does not, so one that has cut off the standbys can be undone');
$cluster->query($_, 'SELECT pg_wal_replay_resume()') for $cluster->standbys;

$cluster->stop($all[0]);
like(ctl([$primary], qw(settings set work_mem 10MB)), qr/^0 /, 'a change needs no more than a majority');
like(ctl([$primary], qw(-T 5 restart --all)), qr/^2 .*too few other voters/s, 'a restart that would cost the majority is refused');
$cluster->permit_replacing($all[0]);
$cluster->start($all[0]);
ok($cluster->wait_for('the setting', sub { $cluster->try($all[0], 'SHOW work_mem')->{out} eq '10MB' }), 'a node applies it after its clone');
$cluster->settle;

for my $connections (120, 30)
{
	like(ctl(\@all, qw(settings set max_connections), $connections), qr/^0 .*to apply max_connections/s, "max_connections = $connections awaits a restart");
	$primary = $cluster->settle;
	like(my $said = ctl([$primary], 'restart'), qr/^0 All nodes run.*moving the primary from node $primary/s, '... which one command does');
	is(everywhere('SHOW max_connections'), join(' ', ($connections) x 3), '... on all nodes');
	is($said =~ /with the lower settings/ ? 'lower' : 'higher', $connections == 30 ? 'lower' : 'higher', '... in the right way');
}

{
	# The command knows only the primary.  This rule takes effect at its restart, and makes that seem to take longer than the 30 s
	# for which the command waits for the other nodes.
	$primary = $cluster->settle;
	my $node = $cluster->node($primary);
	my $file = $node->data_dir . '/pg_hba.conf';
	my $offset = -s $node->logfile;
	system('sed', '-i', '1i local postgres all reject', $file) == 0 or die 'sed failed';
	my $run = PaxosKV::Ctl->new($cluster, $primary)->start(qw(-d postgres restart --all));
	$node->wait_for_log(qr/pg_hba.conf rejects connection/, $offset);
	sleep 40;
	system('sed', '-i', '/^local postgres all reject/d', $file) == 0 or die 'sed failed';
	$node->reload;
	like(join(' ', PaxosKV::Ctl::finish($run)), qr/^0 All nodes run/, 'a former primary may take its time to answer again');
}

$primary = $cluster->settle;
my @sessions = map { PaxosKV::Wire->new($cluster->node($_), user => 'app', database => 'shop') } $cluster->standbys;
$_->ask(query(q{SET work_mem = '3MB'})) for @sessions;
$cluster->query($primary, $_) for 'ALTER SYSTEM SET max_files_per_process = 900', 'SELECT pg_reload_conf()';
$cluster->wait_for('the reload', sub { $cluster->query($primary, 'SELECT count(pending_restart) FROM paxoskv.stat_configuration', database => 'postgres') });
like(ctl(\@all, 'restart'), qr/^0 (?!.*restarting node).*moving the primary/s, 'a local change restarts only its node');
is($_->ask(query('INSERT INTO t VALUES (1) RETURNING current_setting($$work_mem$$)'))->{values}[0], '3MB', '... and sessions on the others go on') for @sessions;

{
	$primary = $cluster->settle;
	my ($avoided, $other) = $cluster->standbys;
	$cluster->query($primary, "SELECT paxos_alter_node($avoided, preference => -1), paxos_alter_node($primary, preference => 1)", database => 'postgres');
	like(ctl(\@all, qw(settings set default_transaction_read_only on)), qr/^0 /, 'a cluster is made read-only');
	my ($reader, $writer, $idle) = map { PaxosKV::Wire->new($cluster->node($_), user => 'app', database => 'shop') } $other, $avoided, $avoided;
	$reader->ask(query('BEGIN; TABLE t'));
	$writer->ask(query('BEGIN READ WRITE; INSERT INTO t VALUES (2)'));
	my $run = PaxosKV::Ctl->new($cluster, @all)->start(qw(-d postgres restart --all));
	sleep 2;
	is(PaxosKV::Wire->new($cluster->node($avoided), user => 'app')->login->{state}, '00000', 'a restart waits for a transaction that has written');
	is($writer->ask(query('COMMIT'))->{state}, '00000', '... which commits');
	$cluster->wait_for('the drain', sub { PaxosKV::Wire->new($cluster->node($other), user => 'app')->login->{message} =~ /about to restart/ });
	is($reader->ask(query('TABLE t; COMMIT'))->{state}, '00000', '... and a node for the transactions that it relays');
	like($_->await->{first_error}, qr/^57P01 No transaction was interrupted/, '... whose sessions then end') for $reader, $idle;
	like(join(' ', PaxosKV::Ctl::finish($run)), qr/^0 All nodes run.*from node $primary to node $other/s, 'the successor is the preferred standby');
	ok($cluster->wait_for('the primary to return', sub { $cluster->try($primary, 'SELECT pg_is_in_recovery()')->{out} eq 'f' }),
		'... and the preferences still apply afterwards');
	like(ctl(\@all, qw(settings reset default_transaction_read_only)), qr/^0 /, 'the cluster is made writable again');
	$cluster->query($primary, "SELECT paxos_alter_node($_, preference => 0)", database => 'postgres') for $avoided, $primary;
}

$cluster->settle;
my $terms = 'SELECT max(timeline_id) FROM pg_control_checkpoint()';
my $before = $cluster->query($cluster->primary, "CHECKPOINT; $terms");
my @runs = map { PaxosKV::Ctl->new($cluster, @all)->start(qw(-d postgres restart --all)) } 1, 2;
is(join('', map { (PaxosKV::Ctl::finish($_))[0] } @runs), '00', 'two runs at once take turns');
is($cluster->query($cluster->settle, "CHECKPOINT; $terms") - $before, 2, '... and each moves the primary once');

$primary = $cluster->settle;
my ($alone) = $cluster->standbys;
my $shared_rules = q{SELECT count(*) FROM pg_hba_file_rules WHERE address = '192.0.2.0'};
$cluster->wait_for('the version', sub { $cluster->query($alone, 'SELECT version > 0 FROM paxoskv.stat_configuration WHERE node_id = ' . $alone, database => 'postgres') eq 't' });
$cluster->kill($_) for grep { $_ != $alone } $cluster->ids;
$cluster->wait_for('the end of the stream', sub { $cluster->query($alone, q{SELECT count(*) FROM pg_stat_wal_receiver WHERE status = 'streaming'}) == 0 });
system('sed', '-i', '/192.0.2.0/d', $cluster->node($alone)->data_dir . '/pg_hba.conf') == 0 or die 'sed failed';
$cluster->query($alone, 'SELECT pg_reload_conf()');
ok($cluster->wait_for('the rule', sub { $cluster->query($alone, $shared_rules) }), 'a standby without a primary restores a rule that was overwritten');

done_testing();
