# The settings and login rules that all nodes share, and "paxosctl restart", in a cluster of keys (CF1 to CF10).

use strict;
use warnings;

use PaxosKV::Cluster;
use PaxosKV::Ctl;
use PaxosKV::Wire;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 3, secret => 1);
$cluster->wait_for_leader;
my $ctl = PaxosKV::Ctl->new($cluster, 2, 1, 3);
my $superuser = getpwuid $<;

sub ctl { my ($status, $out, $err) = $ctl->run(@_); return "$status $out$err"; }
sub everywhere { my ($sql) = @_; return join ' ', map { $cluster->query($_, $sql) } $cluster->up_ids; }
sub file { my ($id, $name) = @_; return $cluster->node($id)->data_dir . "/$name"; }
sub version { return $cluster->query(1, 'SELECT max(version) FROM paxoskv.shared_configuration'); }
sub await_value { my ($id, $sql, $value) = @_; return $cluster->wait_for("$sql to be $value", sub { $cluster->try($id, $sql)->{out} eq $value }); }
sub reload { return $cluster->query($_[0], 'SELECT pg_reload_conf()'); }

subtest 'settings' => sub {
	my $text = q{it's a \\ "b", {c} = #d};
	like(ctl(qw(settings set Work_Mem 9MB log_min_duration_statement=-1 app.motto), $text), qr/^0 .* version 2\.\n$/, 'one command sets several');
	is(everywhere('SHOW work_mem'), '9MB 9MB 9MB', '... on all nodes, by the time that it returns');
	is($cluster->query(3, 'SHOW app.motto'), $text, '... and a value stays text');
	like(ctl(qw(settings set work_mem 9MB)), qr/^0 .* version 2\./, 'repeating it makes no new version');

	$cluster->query(3, "ALTER SYSTEM SET work_mem = '2MB'");
	reload(3);
	await_value(3, 'SHOW work_mem', '2MB');
	like(ctl(qw(settings set work_mem 10MB)), qr/Node 3 overrides work_mem/, 'an override is reported');
	is(everywhere('SHOW work_mem'), '10MB 10MB 2MB', '... and takes precedence');
	is(ctl(qw(-At settings work_mem)), "0 work_mem|10MB|3|\n", '... and is listed');
	$cluster->query(3, 'ALTER SYSTEM RESET work_mem');
	like(ctl(qw(settings reset work_mem)), qr/^0 /, 'a reset');
	is(everywhere('SHOW work_mem'), '4MB 4MB 4MB', '... restores the nodes\' own values');
	like(ctl(qw(settings reset work_mem)), qr/^2 .*not a shared setting/, '... once');

	like(ctl(qw(-At config-history)), qr/^3\|.*\|$superuser\|-work_mem=9MB; \+work_mem=10MB$/m, 'the history shows each change');
	like(ctl(qw(config-restore 1)), qr/^0 /, 'the state before the first change can be restored');
	is(ctl(qw(-At settings)), '0 ', '... which has no settings');
	like(ctl(qw(config-restore 3)), qr/^0 .* version 6\./, 'an earlier version can be restored');
	is(everywhere('SHOW work_mem'), '10MB 10MB 10MB', '... on all nodes');
};

subtest 'refusals' => sub {
	my $before = version();
	$cluster->query(3, $_) for 'ALTER SYSTEM SET superuser_reserved_connections = 8', q{ALTER ROLE CURRENT_USER PASSWORD 'unknown to sudo'};
	for (
		[ [qw(settings set wrok_mem 1MB)], qr/unrecognized configuration parameter/ ],
		[ [qw(settings set work_mem much)], qr/invalid value/ ],
		[ [qw(settings set work_mem much --force)], qr/invalid value/ ],
		(map { [ [ qw(settings set), $_, 'haep' ], qr/invalid value.*"haep".*--force/s ] } qw(default_table_access_method default_text_search_config default_tablespace)),
		[ [ qw(settings set application_name), "a\nb" ], qr/line breaks/ ],
		[ [qw(settings set port 1)], qr/cannot be shared/ ],
		[ [qw(settings set archive_command true)], qr/cannot be shared/ ],
		[ [qw(settings set logging_collector on log_filename %Y/log)], qr/could not write to directory/ ],
		[ [qw(settings set paxoskv.node_id 1)], qr/cannot be shared/ ],
		[ [qw(settings set include_dir.x/ a)], qr/unrecognized/ ],
		[ [ qw(settings set shared_preload_libraries), '' ], qr/would start without paxoskv/ ],
		[ [ qw(settings set shared_preload_libraries), 'paxoskv, absent' ], qr/would not start.*absent/ ],
		[ [qw(settings set session_preload_libraries absent)], qr/absent/ ],
		[ [qw(settings set session_preload_libraries absent --force)], qr/absent/ ],
		[ [ qw(settings set auto_explain.log_min_duraton 1s shared_preload_libraries), 'paxoskv, auto_explain' ], qr/"auto_explain.log_min_duraton" is unknown to its library/ ],
		[ [ qw(settings set pg_stat_statements.max 1 shared_preload_libraries), 'pg_stat_statements, paxoskv' ], qr/"pg_stat_statements.max" .* invalid value/ ],
		[ [qw(settings set auto_explain.log_analyse on session_preload_libraries auto_explain)], qr/"auto_explain.log_analyse" is unknown/ ],
		[ [qw(settings set max_connections 7)], qr/On node 3, the server would not start.*superuser_reserved_connections/ ],
		[ [qw(settings set shared_buffers 4TB)], qr/MB of shared memory/ ],
		[ [qw(settings set max_worker_processes 2)], qr/max_worker_processes to be at least/ ],
		[ [qw(settings set paxoskv.heartbeat_interval 1min)], qr/at most half/ ],
		[ [ qw(rules add), 'host all all 10.0.0.0/8 sesame' ], qr/invalid authentication method "sesame"/ ],
		[ [ qw(rules add), 'host all all 10.0.0.0/8 trust \\' ], qr/invalid rule/ ],
		[ [ qw(rules add), 'local all all reject' ], qr/would lock out role "$superuser".*Unix-domain socket/ ],
		[ [ qw(rules add), 'local all all scram-sha-256' ], qr/would lock out role/ ],
		[ [ qw(rules add), 'local samerole,sameuser,postgres all peer map=absent' ], qr/would lock out role/ ],
		[ [ qw(rules add), 'map incomplete line' ], qr/invalid rule: missing entry/ ],
		[ [ qw(rules add), 'hostssl all all 10.0.0.0/8 trust' ], qr/no effect, because ssl is off/ ],
		[ [ qw(rules add), 'host all all 10.0.0.0/8 ldap ldapbindpasswd=top s3cret' ], qr/invalid rule(?!.*s3cret)/s ],
		[ [ qw(rules remove 5) ], qr/no such shared rule/ ],
		[ [qw(config-restore 99)], qr/no version 99/ ])
	{
		my ($words, $reason) = @$_;
		like(ctl(@$words), qr/^2 .*$reason/s, join ' ', map { s/\n/ /r } @$words);
	}
	is(version(), $before, 'none of them has made a version');
	$cluster->query(3, 'ALTER SYSTEM RESET superuser_reserved_connections');
};

subtest 'overrides' => sub {
	my $alter = sub { for my $id ($cluster->ids) { $cluster->query($id, "ALTER SYSTEM $_") for @_; reload($id); } };
	$alter->(q{SET temp_buffers = '2MB'});
	like(ctl(qw(settings set app.other on temp_buffers 3MB)), qr/^2 .*temp_buffers would have no effect.*ALTER SYSTEM.*--force/s, 'a value that each node overrides is refused');
	like(ctl(qw(settings set temp_buffers 2MB)), qr/^0 /, '... unless it is the same');
	like(ctl(qw(settings set temp_buffers 3MB --force)), qr/^0 .*Node 1 overrides temp_buffers/s, '... or forced');
	$alter->('RESET temp_buffers');
	$cluster->query($_, 'ALTER ROLE ALL SET geqo_effort = 3') for $cluster->ids;
	like(ctl(qw(settings set geqo_effort 4)), qr/^2 .*no effect.*ALTER ROLE ALL/s, 'a default of all roles is an override too');
	$cluster->query($_, 'ALTER ROLE CURRENT_USER SET geqo_effort = 2') for $cluster->ids;
	like(ctl(qw(settings set geqo_effort 4)), qr/^2 .*no effect.*ALTER ROLE ALL/s, "... even if the superuser's own hides it");
	like(ctl(qw(settings set default_text_search_config public.elsewhere --force)), qr/^0 /, 'a forced value can name an object of another database');
	like(ctl(qw(settings set app.unrelated on)), qr/^0 /, '... and prevents no other change');
	ctl(qw(settings reset default_text_search_config));

	my $libraries = $cluster->query(1, 'SHOW shared_preload_libraries');
	$alter->("SET shared_preload_libraries = $libraries");
	like(ctl(qw(settings set shared_preload_libraries), 'paxoskv, absent'), qr/^2 .*without its own overrides.*would not start.*absent/s, 'an overridden value is tried too');
	ctl(qw(settings set --force shared_preload_libraries), 'paxoskv, absent');
	$cluster->query(3, 'ALTER SYSTEM RESET shared_preload_libraries');
	reload(3);
	my $problems = q{SELECT count(*) FROM paxos_health() WHERE problem ~ 'Node 3 may not start again.*absent'};
	ok(await_value(1, $problems, 1), 'health reports a node that has lost the override which it needs');
	like(ctl(qw(settings reset shared_preload_libraries temp_buffers)), qr/^0 /, '... until the change is undone');
	await_value(1, $problems, 0);
	$alter->('RESET shared_preload_libraries');
};

subtest 'the settings are tried together' => sub {
	my $directory = PostgreSQL::Test::Utils::tempdir();
	symlink $cluster->node(1)->config_data('--pkglibdir') . '/auto_explain.so', "$directory/site_explain.so" or die $!;
	like(ctl(qw(settings set session_preload_libraries site_explain dynamic_library_path), "\$libdir:$directory"), qr/^0 /, 'a library is found through a new path');
	like(ctl(qw(settings reset dynamic_library_path)), qr/^2 .*site_explain/s, '... which it then needs');
	unlink "$directory/site_explain.so" or die $!;
	ok(!run_log([ qw(psql -X -c), '', $cluster->node(2)->connstr('postgres') ]), 'without that library, no session can begin');
	like(ctl(qw(settings reset session_preload_libraries dynamic_library_path)), qr/^0 /, '... but paxosctl can undo the setting');
};

subtest 'only superusers' => sub {
	$cluster->query(
		1, q{CREATE ROLE admin IN ROLE paxoskv_admin; CREATE ROLE writer IN ROLE paxoskv_writer;
		GRANT EXECUTE ON FUNCTION paxoskv.configure, paxoskv.lock_configuration, paxoskv.restart_node, paxoskv.restore_configuration TO admin});
	is($cluster->try(1, "SET ROLE admin; SELECT $_")->{state}, '42501', "an administrator of keys cannot call $_")
		for q{paxoskv.configure('{}', '{}', 4)}, 'paxoskv.restart_node(1, now(), false)', 'paxoskv.restore_configuration(1)', q{paxoskv.lock_configuration('', 1)},
		q{paxos_put('configuration/9', '', 'paxoskv:cluster')};
	my $key = sprintf 'configuration/%020d', 1;
	is($cluster->try(1, "SET ROLE writer; SELECT $_")->{state}, '42501', "other roles cannot read it with $_")
		for "paxos_get('$key', 'paxoskv:cluster')", "paxos_prefix('', partition => 'paxoskv:cluster')",
		qq{paxos_txn('[]', '[{"op": "get", "partition": "paxoskv:cluster", "key": "$key"}]', '[]')};
	my $count = "SELECT count(*) FROM paxoskv.kv WHERE key = '$key'";
	is($cluster->query(1, $count) . $cluster->query(1, "SET ROLE writer; $count"), '10', '... nor in the table');

	$cluster->query(
		1, q{CREATE FUNCTION public.equals(oid, integer) RETURNS boolean LANGUAGE plpgsql AS $$BEGIN RAISE 'called'; END$$;
		CREATE OPERATOR public.= (FUNCTION = public.equals, LEFTARG = oid, RIGHTARG = integer)});
	my $change = q{SELECT paxoskv.configure(settings || '{app.direct=on}', rules, version) FROM (TABLE paxoskv.shared_configuration ORDER BY version DESC LIMIT 1) AS v};
	is($cluster->try(1, "SET search_path = public; $change")->{state}, '00000', "a change calls no operator from the caller's search path");
	$cluster->query(1, 'DROP FUNCTION public.equals CASCADE');
};

subtest 'rules' => sub {
	$cluster->query($_, 'CREATE ROLE guest LOGIN') for $cluster->ids;
	my $admits = sub { join '', map { run_log([ qw(psql -X -U guest -c), '', $cluster->node($_)->connstr('postgres') ]) ? 'y' : 'n' } $cluster->ids };
	is($admits->(), 'yyy', 'the nodes\' own files admit a role');
	like(ctl(qw(rules add), 'local all guest reject'), qr/^0 /, 'a shared rule');
	is($admits->(), 'nnn', '... comes first');
	like(ctl(qw(rules add), 'local postgres guest trust', 1), qr/^0 /, 'another one at a position');
	is(ctl(qw(-At rules)), "0 1|local postgres guest trust\n2|local all guest reject\n", '... is listed there');
	like(ctl(qw(rules remove), 'local  postgres  guest trust'), qr/^0 /, 'it can be removed by its text');

	my $rules = slurp_file(file(2, 'pg_hba.conf'));
	PaxosKV::Cluster::write_lines(file(2, 'pg_hba.conf'), 'local all guest trust', $rules);
	reload(2);
	await_value(1, 'SELECT overridden FROM paxoskv.stat_configuration WHERE node_id = 2', 'pg_hba.conf');
	is($admits->(), 'nyn', 'a node can put a rule of its own first, which shows');

	PaxosKV::Cluster::write_lines(file(2, $_), grep { !/shared by paxoskv|paxoskv_shared|guest/ } split /\n/, slurp_file(file(2, $_)))
		for 'pg_hba.conf', 'postgresql.conf';
	reload(2);
	ok($cluster->wait_for('the repair', sub { $admits->() eq 'nnn' && $cluster->query(2, 'SHOW work_mem') eq '10MB' && slurp_file(file(2, 'postgresql.conf')) =~ /paxoskv_shared/ }),
		'files that were overwritten are repaired');

	my ($status) = $ctl->run_with("\xEF\xBB\xBF# all rules\r\nlocal all guest \\\r\n  trust # for now\r\n\r\n", qw(rules set -));
	is($status . $admits->(), '0yyy', 'a file replaces all of them');
	($status) = $ctl->run_with("# all rules\rlocal all guest \\\r  reject\r", qw(rules set -));
	is($status . $admits->(), '0nnn', '... whatever its line ends');
	like(join(' ', $ctl->run_with("\xFF\xFE#\0\n\0", qw(rules set -))), qr/^2 .*UTF-16/s, '... but not in UTF-16');
	like(ctl(qw(rules add), 'local postgres guest trust'), qr/^2 .*"local postgres guest trust" would have no effect.*"local all guest/s, 'a rule that an earlier one hides is refused');
	like(join(' ', $ctl->run_with("host all all 10.0.0.0/8 reject\nhostnossl shop app 10.1.0.0/16 trust\n", qw(rules set -))), qr/^2 .*no effect/s, '... also within a network');
	like(join(' ', $ctl->run_with("local all guest peer\nlocal postgres guest peer map=other\n", qw(rules set -))), qr/^2 .*no effect/s, '... or with other options');
	my $admins = "local all $superuser peer map=admins\nmap\tadmins\tsomeone\t$superuser\n";
	like(join(' ', $ctl->run_with($admins, qw(rules set -))), qr/^2 .*would lock out role "$superuser"/s, "a user map must admit the server's user");
	like(join(' ', $ctl->run_with("${admins}map admins /^$superuser\$ $superuser\n", qw(rules set -))), qr/^0 /, '... which a pattern can');
	like(join(' ', $ctl->run_with("host all all 10.0.0.0/16 reject\nhost all all 10.0.0.0/8 trust\nhost replication all 10.0.0.0/16 trust\n", qw(rules set -))), qr/^0 /,
		'... but not one that is hidden only in part');

	append_to_file(file(2, 'pg_ident.conf'), "visitors $superuser guest\nunused $superuser guest\n");
	like(ctl(qw(rules add), 'local all guest peer map=visitors'), qr/^0 /, "a rule names one node's user map");
	is($admits->(), 'yyy', '... which is shared with it');
	like(ctl(qw(-At rules)), qr/map=visitors\n5\|map visitors $superuser guest\n\z/, '... and listed');
	$ctl->run_with("local all guest peer map=visitors\n", qw(rules set -)) for 1, 2;
	is($admits->(), 'yyy', 'setting the same rules twice keeps their map');
	like(ctl(qw(rules remove 2)), qr/^0 /, 'its line can be removed');
	is($admits->(), 'nyn', "... which leaves the node's own line");
	like(ctl(qw(rules add), 'host all guest 10.0.0.0/8 ident map=unused'), qr/^0 /, 'a rule with another map');
	is($admits->(), 'nyn', '... does not share that line again');
	$ctl->run_with("local all  guest peer map=visitors\n", qw(rules set -));
	is($admits->(), 'nyn', '... nor does setting a rule that exists');

	like(ctl(qw(rules add), 'local all all peer', 1), qr/^0 /, 'a stricter method is no lockout if it can admit the administrator');
	like(ctl(qw(rules add), 'local all all trust', 1), qr/^0 /, '... and a laxer one');
	like(ctl(qw(rules remove 1)), qr/^0 /, '... can be taken back');
	ctl(qw(rules remove 1));
};

subtest 'a node that was down' => sub {
	$cluster->stop(3);
	like(ctl(qw(settings set work_mem 11MB)), qr/^0 .*Node 3 has not applied it yet: it does not answer/s, 'is named');
	$cluster->start(3);
	ok(await_value(3, 'SHOW work_mem', '11MB'), '... and catches up');

	$cluster->stop(3);
	append_to_file(file(3, 'postgresql.auto.conf'), "superuser_reserved_connections = 9\n");
	like(ctl(qw(settings set max_connections 9)), qr/^0 /, 'the others accept what would keep it from starting');
	$cluster->start(3);
	ok(await_value(1, q{SELECT count(*) FROM paxos_health() WHERE problem ~ 'Node 3 has not applied.*would not start'}, 1), '... which it then refuses');
	like(ctl(qw(settings reset max_connections)), qr/^0 /, '... until that is undone');
	await_value(1, 'SELECT count(problem) FROM paxoskv.stat_configuration', 0);
	$cluster->query(3, 'ALTER SYSTEM RESET superuser_reserved_connections');
	reload(3);
};

subtest 'without a majority' => sub {
	my $good = version();
	ctl(qw(settings set work_mem 12MB));
	$cluster->stop($_) for 1, 3;
	await_value(2, 'SELECT quorum FROM paxos_status()', 'f');
	my $run = PaxosKV::Ctl->new($cluster, 2)->start(qw(-T 60 config-restore), $good);
	ok(await_value(2, 'SHOW work_mem', '11MB'), 'a node restores an earlier version by itself');
	$cluster->start($_) for 1, 3;
	like(join(' ', PaxosKV::Ctl::finish($run)), qr/^0 .*version ${\($good + 2)}\./s, '... and the command records it as soon as it can');
	ok(await_value($_, 'SHOW work_mem', '11MB'), "... for node $_") for 1, 3;
};

subtest 'restarts' => sub {
	like(ctl(qw(settings set shared_buffers 3MB)), qr/Run "paxosctl restart" to apply shared_buffers/, 'a setting can need a restart');
	my @pids = map { ($cluster->node($_)->pid_file)[0] } $cluster->ids;
	my $leader = $cluster->wait_for_leader;
	$cluster->query(3, 'ALTER SYSTEM SET max_connections = 2');
	like(ctl('restart'), qr/^2 (?!.*restarting).*On node 3, the server would not start/s, 'a node that would stay down prevents the restart');
	$cluster->query(3, 'ALTER SYSTEM RESET max_connections');
	$cluster->query(3, q{ALTER SYSTEM SET unix_socket_directories = '/missing'});
	like(ctl('restart'), qr/^2 (?!.*restarting).*On node 3, the new value of unix_socket_directories cannot be tested/s, '... and so does a new socket');
	$cluster->query(3, 'ALTER SYSTEM RESET unix_socket_directories');
	my $configuration = slurp_file(file(3, 'postgresql.conf'));
	$cluster->node(3)->adjust_conf('postgresql.conf', 'port', undef);
	like(ctl('restart'), qr/^2 .*On node 3, the new value of port/s, '... or a line for one that has been removed');
	PaxosKV::Cluster::write_lines(file(3, 'postgresql.conf'), split /\n/, $configuration);
	chmod 0755, file(3, '');
	like(ctl('restart'), qr/^2 .*On node 3, .*invalid permissions/s, '... or a data directory that others can read');
	chmod 0700, file(3, '');
	my $secret = $cluster->query(3, 'SHOW paxoskv.secret_file') =~ s{^(?!/)}{file(3, '')}er;
	chmod 0644, $secret;
	like(ctl('restart'), qr/^2 .*secret_file cannot be used/s, '... or such a secret');
	chmod 0600, $secret;
	$cluster->expect_refusals;
	my ($first) = grep { $_ != $leader } $cluster->ids;
	my ($waiter, $writer) = map { PaxosKV::Wire->new($cluster->node($first)) } 1, 2;
	$cluster->query($leader, "SELECT paxos_lock('held', '1 h')");
	$waiter->send(PaxosKV::Wire::query("SELECT paxos_lock('held') FROM generate_series(1, 1)"));
	$writer->ask(PaxosKV::Wire::query('BEGIN; CREATE TABLE written ()'));
	my $restart = $ctl->start('restart');
	$cluster->node($first)->wait_for_log(qr/at an administrator's request/);
	is($writer->ask(PaxosKV::Wire::query('SELECT pg_sleep(1.5); COMMIT'))->{state}, '00000', 'a node waits for an open transaction');
	like(join(' ', PaxosKV::Ctl::finish($restart)), qr/^0 All nodes run.*(restarting node \d\n.*){2}restarting node $leader\n$/s,
		'... but not for a lock, and the leader restarts last');
	is($waiter->await->{state}, '40003', '... and the waiter gets the error of any shutdown');
	is(everywhere('SHOW shared_buffers'), '3MB 3MB 3MB', '... and all have the setting');
	is_deeply([ map { ($cluster->node($_)->pid_file)[0] } $cluster->ids ], \@pids, '... under the same process IDs');
	unlike(slurp_file(file(1, 'postmaster.opts')), qr/hba.file/, '... and hba_file can still be changed');
	unlike(ctl('restart'), qr/restarting/, 'a second run has nothing to do');

	is($cluster->query(1, q{SELECT paxoskv.lock_configuration('another run', 600000), paxoskv.lock_configuration('a third', 600000)}), 't|f', 'restarts have a lock');
	my $run = $ctl->start(qw(restart --all));
	$cluster->wait_for('the second run', sub { $run->{handle}->pump_nb; $run->{err} =~ /waiting for another|restarting/ });
	unlike($run->{err}, qr/restarting/, '... for which a second run waits');
	$cluster->query(1, q{SELECT paxoskv.lock_configuration('another run', 500)});
	like(join(' ', PaxosKV::Ctl::finish($run)), qr/^0 All nodes run.*(restarting node \d\n.*){3}/s, '... until that expires');
	$cluster->wait_for_leader;
	is(join('', sort map { (PaxosKV::Ctl->new($cluster, $_)->run(qw(ready primary)))[0] } $cluster->ids), '011', '"ready primary" holds for the leader');
};

subtest 'changes as people make them' => sub {
	my @runs = map { PaxosKV::Ctl->new($cluster, $_)->start(qw(settings set), "app.n$_='a, b'") } $cluster->ids;
	is(join('', map { (PaxosKV::Ctl::finish($_))[0] } @runs), '000', 'commands on all nodes at once succeed');
	is($cluster->query(1, 'SHOW app.n1; SHOW app.n2; SHOW app.n3'), "a, b\na, b\na, b", '... and the quotes around a value are not part of it');
	like(ctl(qw(settings set ssl_ciphers NULL)), qr/^2 .*cannot be shared/s, 'no TLS setting can lock out all clients at once');
	$cluster->query(3, 'CREATE ROLE link LOGIN IN ROLE paxoskv_shard');
	my $link = PaxosKV::Wire->new($cluster->node(3), user => 'link', database => $cluster->database);
	like(ctl(qw(rules add), 'local all link reject', 1), qr/^2 .*would lock out role "link"/s, 'a rule cannot lock out another shard');
	like(ctl(qw(rules add --force), 'local all link reject', 1), qr/^0 /, '... unless it is forced');
	is(everywhere(q{SELECT count(*) FROM pg_hba_file_rules WHERE user_name = '{link}'}), '1 1 1', '... which all nodes then apply');
	$ctl->run_with(qq{host "one \\\n two\\\nthree" all 192.0.2.0/24 reject\n}, qw(rules set -));
	is(everywhere(q{SELECT database FROM pg_hba_file_rules WHERE database::text ~ 'three'}), join(' ', ('{"one  twothree"}') x 3), 'a continued line keeps its text');
	is($cluster->query(1, 'SET max_parallel_workers = 1000; SELECT current_setting($$max_worker_processes$$)::int - current_setting($$max_parallel_workers$$)::int'),
		14, "a session cannot give paxoskv's worker slots to its queries");
};

subtest 'a new node' => sub {
	$cluster->query(1, "SELECT paxos_add_node(4, '" . $cluster->new_server(4) . "')");
	ok(await_value(4, 'SHOW work_mem', '11MB'), 'gets the settings from the cluster');
};

done_testing();
