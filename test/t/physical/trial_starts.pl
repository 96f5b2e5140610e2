# In physical mode, no setting keeps the operator out, and no planned restart leaves a node down (CF8 to CF10).

use strict;
use warnings;

use PaxosKV::Ctl;
use PaxosKV::Physical;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Physical->new(conf => "wal_buffers = -1\n");
my $primary = $cluster->settle;
my ($standby, $other) = $cluster->standbys;
my @all = ($standby, $other, $primary);
my $has_transaction_timeout = $cluster->query($primary, 'SHOW server_version_num') >= 170000;

sub ctl { my ($ids, @words) = @_; my ($status, $out, $err) = PaxosKV::Ctl->new($cluster, @$ids)->run(@words); return "$status $out$err"; }
sub await_value { my ($id, $sql, $value) = @_; return $cluster->wait_for("$sql to be $value", sub { $cluster->try($id, $sql)->{out} eq $value }); }
sub count_problems { return "SELECT count(*) FROM paxos_health() WHERE problem ~ '$_[0]'"; }

subtest 'settings that physical mode overrides' => sub {
	like(ctl(\@all, qw(settings set), $_), qr/^2 .*no effect, because physical mode/s, "$_ is refused")
	  for qw(fsync=off wal_log_hints=off synchronous_commit=local max_replication_slots=2 recovery_end_command=announce);
	like(ctl(\@all, qw(settings set archive_library absent)), qr/^2 .*absent/s, 'so is a missing archive_library');
	like(ctl(\@all, qw(settings set archive_library auto_explain)), qr/^2 .*_PG_archive_module_init/s, '... or one that is not an archive module');
	like(ctl(\@all, qw(settings set transaction_timeout 1ms)), qr/^2 .*logins would fail/s, 'so is a timeout that would end each login') if $has_transaction_timeout;
	like(ctl(\@all, qw(settings set fsync=true wal_buffers=-1 synchronous_commit=remote_apply)), qr/^0 (?!.*overrides)/s, 'values that take effect are accepted');
	like(ctl(\@all, qw(settings set --force synchronous_commit=off recovery_end_command=/absent)), qr/^0 /, 'the others can be forced');
	is(ctl(\@all, qw(-At settings)), "0 fsync|true||\nrecovery_end_command|/absent|1, 2, 3|\nsynchronous_commit|off|1, 2, 3|\nwal_buffers|-1||\n", '... and are listed as overridden');
};

subtest 'defaults of roles and databases' => sub {
	my %defaults = (default_transaction_isolation => 'serializable', default_transaction_read_only => 'on', statement_timeout => 1, lock_timeout => 1,
		idle_session_timeout => 1, client_min_messages => 'debug5', datestyle => 'German', search_path => 'pg_temp', role => 'app', row_security => 'off',
		'paxoskv.commit_timeout' => 1, local_preload_libraries => 'absent', client_encoding => 'SJIS', $has_transaction_timeout ? (transaction_timeout => 1) : ());
	$cluster->query($primary, 'CREATE ROLE operator SUPERUSER LOGIN;' . join ';', map { "ALTER ROLE operator SET $_ = '$defaults{$_}'" } sort keys %defaults);
	await_value($standby, q{SELECT count(*) FROM pg_roles WHERE rolname = 'operator'}, 1);
	like(ctl([$standby], qw(-U operator), @$_), qr/^[01] (?!.*paxosctl:)/s, "do not affect @$_ on a standby") for [qw(ready standby)], ['status'], ['nodes'], ['health'], ['settings'];
	like(ctl([$primary], qw(-U operator), @$_), qr/^0 (?!.*paxosctl:)/s, "... or @$_ on the primary") for [qw(put apple green)], [qw(get --prefix a)], ['members'];
};

subtest 'a primary that would not start again' => sub {
	my $term = $cluster->query($primary, 'SELECT term FROM paxos_status()');
	$cluster->query($primary, q{ALTER SYSTEM SET shared_buffers = '4TB'});
	like(ctl([$standby], 'transfer-primary', $standby), qr/^2 .*Node $primary has to restart for that, .* of shared memory/s, 'is not replaced, even before a reload');
	ok(await_value($other, count_problems("Node $primary may not start again"), 1), '... and health reports it');
	$cluster->query($primary, 'ALTER SYSTEM RESET shared_buffers');
	$cluster->query($primary, 'SELECT pg_reload_conf()');
	ok(await_value($other, count_problems('may not start again'), 0), '... until it has been repaired');

	$cluster->query($primary, q{ALTER SYSTEM SET session_preload_libraries = 'absent'});
	$cluster->query($primary, "SELECT paxos_alter_node($standby, preference => 1)");
	ok(await_value($other, count_problems("Node $primary may not start again.*absent"), 1), 'a handover for a preference makes the trial too');
	is($cluster->query($primary, 'SELECT term FROM paxos_status()'), $term, '... and does not happen');
	$cluster->query($primary, 'ALTER SYSTEM RESET session_preload_libraries');
	$cluster->query($primary, 'SELECT pg_reload_conf()');
	ok(await_value($standby, 'SELECT pg_is_in_recovery()', 'f'), '... before the repair; nor does a missing recovery_end_command prevent the promotion');
};

subtest 'an earlier version without a primary' => sub {
	$primary = $cluster->settle;
	$cluster->query($primary, "SELECT paxos_alter_node($primary, preference => 0)");
	my ($good) = ctl(\@all, qw(settings set work_mem 9MB)) =~ /version (\d+)/;
	my @standbys = $cluster->standbys;
	ctl(\@all, qw(settings set work_mem 10MB));
	ctl(\@all, qw(rules add), 'local all app reject');
	like(ctl(\@all, 'pause'), qr/^0 /, 'failover is paused, so that no election ends meanwhile');
	$cluster->kill($primary);
	$cluster->stop($standbys[1]);
	$cluster->start($standbys[1]);
	await_value($standbys[0], q{SELECT count(*) FROM paxoskv.stat_physical WHERE state = 'primary'}, 0);
	like(ctl([ $standbys[0] ], qw(-T 1 config-restore), $good), qr/^3 .*each node restores version $good by itself.*cannot record the change yet/s, 'is restored provisionally');
	my $state = q{SELECT current_setting('work_mem'), count(*) FROM pg_hba_file_rules WHERE auth_method = 'reject' AND user_name = '{app}'};
	ok(await_value($_, $state, '9MB|0'), "... on node $_") for @standbys;
	$cluster->suspend_at($_, 'promotion') for @standbys;
	like(ctl(\@standbys, 'resume'), qr/^0 /, '... and failover can be resumed');
	await_value($standbys[0], q{SELECT count(*) FROM paxoskv.stat_physical WHERE state = 'primary'}, 1);
	like(ctl([ $standbys[0] ], qw(-T 1 config-restore), $good), qr/^3 .*cannot record the change yet/s, 'a node that is elected but not promoted does not count as a primary');
	$cluster->resume($_) for @standbys;
	$cluster->start($primary);
	$cluster->settle;
	ok(await_value($primary, count_problems('config-restore') . " AND node_id <> $primary", 2), '... which they keep, and health reports');
	like(ctl(\@all, qw(settings set log_lock_waits on)), qr/^2 .*first repeat "paxosctl config-restore"/s, '... and no other change brings back the undone one');
	like(ctl(\@all, 'config-restore', $good), qr/^0 /, '... until the command is repeated');
	is($cluster->query($_, $state), '9MB|0', "... for node $_") for @all;
	is($cluster->query($primary, count_problems('shared configuration')), 0, '... and nothing is left');

	$primary = $cluster->settle;
	$cluster->kill($primary);
	like(ctl([ grep { $_ != $primary } @all ], 'config-restore', $good), qr/^0 /, 'a restore outlasts a primary that has only just died');
};

done_testing();
