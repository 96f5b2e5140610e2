# "init" and "join" share what a server's administrator has configured, and "leave --force" closes a server whatever else fails.

use strict;
use warnings;

use PaxosKV::Setup;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Setup->new(physical => 1);
my $superuser = getpwuid $<;
$cluster->plain_server($_, "paxoskv.commit_timeout = '60s'", "paxoskv.primary_timeout = '20s'", 'shared_buffers = 16MB') for 1, 2;

sub on { my ($id, $sql) = @_; return $cluster->node($id)->safe_psql('postgres', $sql); }
sub file { my ($id, $name) = @_; return $cluster->node($id)->data_dir . "/$name"; }
sub listens { return on($_[0], 'SHOW listen_addresses') ne ''; }

PaxosKV::Cluster::write_lines(file(1, 'pg_hba.conf'), 'local all all peer map=admins');
PaxosKV::Cluster::write_lines(file(1, 'pg_ident.conf'), "admins $superuser $superuser", "admins $superuser monitor");
on(1, "CREATE ROLE monitor LOGIN; ALTER SYSTEM SET work_mem = '5MB'; ALTER SYSTEM SET fsync = off; ALTER SYSTEM SET trace_sort = off; SELECT pg_reload_conf()");
append_to_file(file(1, 'postgresql.conf'), "include_if_exists 'paxoskv_shared.conf'\ngeqo_effort = 2\n");
append_to_file(file(1, 'postgresql.auto.conf'), "geqo_effort = 3\ndefault_text_search_config = 'public.elsewhere'\n");

subtest 'init and join' => sub {
	like($cluster->set_up(1, 'init', '--physical', '-y'), qr/^0 (?!.*WARNING).*from ALTER SYSTEM to the shared configuration: default_text_search_config, fsync, geqo_effort, work_mem\n/s, 'the values that can be shared are moved');
	is(on(1, 'SHOW geqo_effort'), 3, '... and one that postgresql.conf would override keeps its line');
	like($cluster->ctl(1, qw(rules add), "map admins $superuser guest"), qr/^0 /, 'a line of a user map is shared');
	like($cluster->set_up(2, 'join', '-y'), qr/^0 (?!.*WARNING)/s, 'a second server joins');
	like($cluster->ctl(2, qw(settings set work_mem 6MB)), qr/^0 /, 'a change of such a value');
	is(on($_, 'SHOW work_mem'), '6MB', "... takes effect on node $_") for 1, 2;
	my $rules = q{SELECT user_name, auth_method, options FROM pg_hba_file_rules WHERE type = 'local'};
	is(on(2, $rules), on(1, $rules), "the new node has the member's local rules, and no other");
	like($cluster->ctl(2, qw(config-restore 1)), qr/^0 /, 'version 1 is the state after init');
	is(on(2, q{SELECT current_setting('work_mem'), count(*) FROM pg_ident_file_mappings}), '5MB|2', '... and leaves no copy of the shared line');
};

subtest 'a new password' => sub {
	my $password = slurp_file(file(1, 'paxoskv_credentials/pgsql_tmp_private/password')) =~ s/\n//r;
	my $problems = q{SELECT count(*) FROM paxos_health() WHERE problem ~ 'current password of paxoskv_dba'};
	is(on(1, $problems), 0, 'health accepts the first password');
	on(1, q{ALTER ROLE paxoskv_dba PASSWORD 'another'});
	is(on(1, $problems), 1, '... and reports a change that the node has missed');
	like($cluster->ctl(2, qw(settings set work_mem 7MB)), qr/^2 .*could not log in at the primary.*file "password"/s, '... as does a command on a standby');
	on(1, "ALTER ROLE paxoskv_dba PASSWORD '$password'");
};

subtest 'a path that leaves the data directory' => sub {
	on(1, "ALTER SYSTEM SET ssl_cert_file = '../pgdata/" . on(1, 'SHOW ssl_cert_file') . "'");
	like($cluster->ctl(1, qw(settings set work_mem 8MB)), qr/^0 /, 'passes the trial');
	on(1, 'ALTER SYSTEM RESET ssl_cert_file');
};

subtest 'leave --force' => sub {
	like($cluster->ctl(1, qw(settings set max_files_per_process 900)), qr/^0 .*paxosctl restart/s, 'a shared setting awaits a restart');
	on(1, 'ALTER SYSTEM SET max_pred_locks_per_transaction = 70');
	like($cluster->ctl(1, qw(leave -y)), qr/^2 .*these settings: max_pred_locks_per_transaction\n/s, 'only an untried one keeps a node from leaving');

	$cluster->node(1)->safe_psql('template1', 'ALTER DATABASE postgres ALLOW_CONNECTIONS false');
	like($cluster->ctl(1, qw(leave --force --dry-run)), qr/^0 .*listen_addresses = ''/s, 'it does not need the database postgres');
	$cluster->node(1)->safe_psql('template1', 'ALTER DATABASE postgres ALLOW_CONNECTIONS true');

	chmod 0400, file(1, 'pg_hba.conf');
	like($cluster->ctl(1, qw(leave --force -y)), qr/^3 .*cannot replace.*no longer listens/s, 'a server with a read-only file');
	ok(!listens(1), '... is closed all the same');
	chmod 0600, file(1, 'pg_hba.conf');
	on(1, 'ALTER SYSTEM RESET listen_addresses');
	$cluster->stop(2);
	$cluster->node(1)->restart;
	$cluster->wait_for('the promotion', sub { on(1, 'SELECT pg_is_in_recovery()') eq 'f' });

	on(1, 'ALTER SYSTEM SET max_pred_locks_per_transaction = 80');
	like($cluster->ctl(1, qw(leave --force -y)), qr/^0 .*may still be a member.*plain server/s, 'the last voter cannot be removed');
	ok(!listens(1) && on(1, 'SELECT pg_is_in_recovery()') eq 't', '... but is closed');

	$cluster->start(2);
	append_to_file(file(2, 'postgresql.conf'), "work_mem = much\n");
	like($cluster->ctl(2, qw(leave --force -y)), qr/^3 .*is closed, but it does not start/s, 'a server with a broken line');
	$cluster->node(2)->adjust_conf('postgresql.conf', 'work_mem', undef);
	$cluster->start(2);
	ok(!listens(2), '... is closed when it returns');

	my $node = $cluster->node(2);
	system_or_bail('pg_ctl', 'restart', '-s', '-D', $node->data_dir, '-l', $node->logfile, '-o', '-c listen_addresses=127.0.0.1');
	like($cluster->ctl(2, qw(leave --force -y)), qr/^3 .*is being stopped/s, 'a server whose command line keeps it open');
	ok($cluster->wait_for('the shutdown', sub { !-e file(2, 'postmaster.pid') }), '... is stopped');

	# pg_ctl cannot repeat a command line with a relative path, so paxosctl finds no restart command.
	for my $options ([qw(--restart-command true)], [qw(--restart-command false)], [])
	{
		system_or_bail('env', '-C', $node->basedir, qw(pg_ctl start -s -D pgdata -l), $node->logfile, '-o', '-c shared_preload_libraries=paxoskv -c listen_addresses=127.0.0.1');
		like($cluster->ctl(2, qw(leave --force), @$options), qr/^2 .*not confirmed/s, 'a command that is not confirmed');
		ok(listens(2), '... leaves the server open');
		like($cluster->ctl(2, qw(leave --force -y), @$options), qr/^3 .*is being stopped/s, 'a server that is not restarted with ' . ("@$options" || 'any known command'))
		  or system_log(qw(pg_ctl stop -D), $node->data_dir);
		ok($cluster->wait_for('the shutdown', sub { !-e file(2, 'postmaster.pid') }), '... is stopped');
	}
	$node->_update_pid(0);
};

done_testing();
