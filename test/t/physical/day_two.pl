# The procedures of physical mode, from adopting a server to leaving: with paxosctl and pgBackRest alone.

use strict;
use warnings;

use PaxosKV::Repository;
use PaxosKV::Setup;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Setup->new(physical => 1);
my $files = PostgreSQL::Test::Utils::tempdir();
my @patient = ("paxoskv.commit_timeout = '60s'", "paxoskv.primary_timeout = '5s'", 'shared_buffers = 16MB');
$cluster->plain_server($_, @patient) for 1 .. 3;

sub data { return $cluster->node($_[0])->data_dir; }
sub on { my ($id, $sql, $database) = @_; return $cluster->node($id)->safe_psql($database // 'postgres', $sql); }
sub comes_true { my ($id, $sql) = @_; return $cluster->node($id)->poll_query_until('postgres', $sql) || die "timed out: $sql"; }

# Returns the output and the errors of the application, which connects to the first of these nodes that admits it.
sub application
{
	my ($sql, @ids) = @_;
	my $hosts = join ',', map { '127.0.0.1:' . $cluster->node($_)->port } @ids ? @ids : 1 .. 3;
	return join '', run_command([ 'psql', '-XAtq', "postgresql://app:apple\@$hosts/shop", '-c', $sql ]);
}

my $repository = PaxosKV::Repository->new;

sub run_pgbackrest { my ($id, @arguments) = @_; return $repository->run($cluster->node($id), @arguments); }
sub archive_all { my ($id) = @_; return $repository->archive_all($cluster->node($id)); }
sub restore { my (@options) = @_; return $repository->restore($cluster->node(1), @options); }
sub primary { return $cluster->wait_for('a primary', sub { application("SHOW paxoskv.node_id", @_) =~ /^(\d)$/ ? $1 : 0 }); }

my $push = $repository->archive_command;
$cluster->node(1)->append_conf('postgresql.conf',
	"timezone = 'Asia/Tokyo'\nlisten_addresses = '127.0.0.1'\narchive_mode = on\narchive_command = 'test ! -e $files/outage && $push'");
$cluster->node(1)->append_conf('pg_hba.conf', "host shop banned all reject\nhost shop all 127.0.0.1/32 scram-sha-256");
$cluster->node(2)->append_conf('pg_hba.conf', 'host all all 127.0.0.1/32 trust');
$cluster->node(1)->restart;
run_pgbackrest(1, 'stanza-create');
on(1, "CREATE ROLE app LOGIN PASSWORD 'apple'; CREATE ROLE banned LOGIN PASSWORD 'apple'; CREATE DATABASE shop OWNER app");
application('CREATE TABLE fruit AS SELECT 0 AS n', 1);

subtest 'adopting a server' => sub {
	application('CREATE UNLOGGED TABLE carts AS SELECT 1 AS n; CREATE UNLOGGED TABLE empty (n int)', 1);
	like($cluster->set_up(1, 'init', '--physical', '--dry-run'), qr/will empty the unlogged .* of database "?shop"?: public.carts\n/, 'init lists the rows that it would lose');
	on(1, "ALTER SYSTEM SET synchronous_standby_names = 'spare'; SELECT pg_reload_conf()");
	$cluster->node(1)->poll_query_until('postgres', 'SHOW synchronous_standby_names', 'spare');
	like($cluster->set_up(1, 'init', '--physical', '--dry-run'), qr/no longer wait for this server's synchronous standbys/, '... and the standbys that it would not wait for');
	on(1, 'ALTER SYSTEM RESET synchronous_standby_names; SELECT pg_reload_conf()');
	like($cluster->set_up(1, 'init', '--physical', '-y'), qr/^0 .*paxosctl join/s, 'init needs no choice of a database');
	application('DROP TABLE carts, empty', 1);
	is(application('INSERT INTO fruit VALUES (1) RETURNING n', 1), 1, 'the application goes on');
	on(2, 'CREATE DATABASE precious');
	my $before = $cluster->footprint(2);
	like($cluster->set_up(2, 'join', '-y', '--force'), qr/^2 .*it has database precious.*--discard-old/s, 'a server with data is refused');
	ok($cluster->footprint(2) eq $before, '... and unchanged');
	like($cluster->set_up(2, 'join', '-y', '--discard-old'), qr/^0 .*This server is node 2.*paxosctl join/s, '... until that is ordered');
	is(on(2, 'SHOW timezone'), 'Asia/Tokyo', 'it has the settings');
	like(join('', run_command([ 'psql', 'postgresql://banned:apple@127.0.0.1:' . $cluster->node(2)->port . '/shop', '-c', '' ])),
		qr/rejects connection/, '... and the restrictions');
	# Ordinary roles can do both, and neither may keep a server from joining.
	on(1, "CREATE DATABASE mule TEMPLATE template0 ENCODING MULE_INTERNAL LOCALE 'C'");
	on(1, "SELECT paxos_put(cluster_id || '/x', '', partition => 'paxosctl_joins') FROM paxos_status()");
	$cluster->stop(2);
	is(application('INSERT INTO fruit VALUES (2) RETURNING n', 1), 2, 'the application does not depend on the second node');
	$cluster->node(2)->start;
	comes_true(1, "SELECT state = 'streaming' AND replay_lsn IS NOT NULL FROM pg_stat_replication");
	like($cluster->set_up(3, 'join', '-y'), qr{^0 .*postgresql://USER.*The cluster is healthy}s, 'the third node completes the cluster');
	like($cluster->set_up(3, 'join', '-y'), qr/^0 .*already joined.*healthy/s, '... and the command can be repeated');
	on(1, 'DROP DATABASE mule');
	on(1, "SELECT paxos_put('before', 'backup'); SELECT paxos_lease_put(paxos_lease('1 h'), 'leased', 'x')");
	run_pgbackrest(1, 'backup', '--start-fast');
};

my ($moment, $revision);
subtest 'failovers' => sub {
	append_to_file("$files/outage", '');
	my ($segment) = map { on(1, "INSERT INTO fruit VALUES ($_); SELECT pg_walfile_name(pg_switch_wal())", 'shop') } 3, 4;

	# The archive gets one of these segments unannounced, and the standbys have the end of a recycled file in place of its padding.
	run_pgbackrest(1, 'archive-push ' . data(1) . "/pg_wal/$segment");
	comes_true(1, 'SELECT bool_and(flush_lsn = pg_current_wal_flush_lsn()) FROM pg_stat_replication');
	for my $id (2, 3)
	{
		open my $file, '+<', data($id) . "/pg_wal/$segment" or die "$segment: $!";
		seek $file, -20_000, 2;
		print $file 'recycled';
		close $file or die "$segment: $!";
	}
	$cluster->kill(1);
	my $primary = primary(2, 3);
	unlink "$files/outage";
	$cluster->plain_server(1, @patient);
	like($cluster->set_up(1, 'join', '-y', '--force'), qr/^0 .*This server is node 1.*healthy/s, 'the first node is replaced with the same join file');

	# The winner of an election is killed before it has any WAL of its term.
	my ($winner, $other) = grep { $_ != $primary } 1 .. 3;
	# The next primary raises a setting that a recovery has to match, and that the backup does not have.
	on($_, 'ALTER SYSTEM SET max_locks_per_transaction = 100') for 1 .. 3;
	$cluster->node($other)->restart;
	my $term = on($primary, 'SELECT term FROM paxos_status()');
	on($winner, "ALTER SYSTEM SET paxoskv.suspend_at = 'promotion'; SELECT pg_reload_conf()");
	my $transfer = $cluster->begin_ctl($other, undef, 'transfer-primary', $winner);
	$cluster->wait_for('the election', sub { $cluster->node($winner)->log_contains(qr/promoting this server for term @{[ $term + 1 ]}\b/) });
	$cluster->kill($winner);
	$cluster->finish_ctl($transfer);
	$cluster->node($winner)->adjust_conf('postgresql.auto.conf', 'paxoskv.suspend_at', undef);
	$cluster->node($winner)->launch;
	$primary = primary();
	cmp_ok(on($primary, 'SELECT term FROM paxos_status()'), '>', $term + 1, 'a timeline is skipped');

	application('INSERT INTO fruit VALUES (5)');
	on($primary, "SELECT paxos_put('after', 'failover')");
	$moment = on($primary, 'SELECT clock_timestamp()');
	application('INSERT INTO fruit VALUES (6)');
	$revision = on($primary, "SELECT paxos_put('last', 'key')");
	archive_all($primary);
	is(join(' ', glob $repository->path . '/archive/main/*/*/*.partial*'), '', 'the archive is complete, and has no partial segments');
};

my $rows = "SELECT string_agg(n::text, '' ORDER BY n) FROM fruit";
my $keys = "SELECT string_agg(key, ' ' ORDER BY key) FROM paxoskv.kv WHERE partition = 'default'";

subtest 'restoring' => sub {
	restore();
	comes_true(1, 'SELECT NOT pg_is_in_recovery()');
	is(on(1, $rows, 'shop') . ' ' . on(1, $keys), '0123456 after before last leased', 'a restore to the latest state has everything');
	like(application($rows, 1), qr/Connection refused/, '... and is closed to applications');
	my $own_settings = slurp_file(data(1) . '/paxoskv.conf');
	$cluster->node(1)->adjust_conf('paxoskv.conf', 'paxoskv.join', undef);
	like($cluster->set_up(1, 'init', '--physical', '-y'), qr/^2 .*former cluster is still running/s, 'it does not become a cluster while the old one runs');
	like($cluster->ctl(1, 'leave', '--keep', '-y'), qr/^2 .*former cluster is still running/s, '... nor an open server');
	like($cluster->ctl(1, 'leave', '--keep', '--force', '--dry-run'), qr/^0 .*\+ archive_mode = 'off'/s, '... unless forced, and then without archiving');
	like($cluster->set_up(1, 'init', '--force', '--dry-run'), qr/^0 .*\+ archive_mode = 'off'/s, '... either way');
	PaxosKV::Cluster::write_lines(data(1) . '/paxoskv.conf', split /\n/, $own_settings);
	$cluster->node($_)->stop('immediate') for 2, 3;

	restore('--type=time', "--target='$moment'");
	like($cluster->set_up(1, 'init', '--physical', '-y'), qr/^0 .*end the recovery/s, 'one command makes a restored server a cluster');
	is(application($rows, 1) . ' ' . on(1, $keys), '012345 after before', '... with the rows and keys of that moment, but no leases');
	cmp_ok(on(1, "SELECT paxos_put('new', 'cluster')"), '>', $revision, '... and repeats no revision');
	for my $id (2, 3)
	{
		$cluster->node($id)->adjust_conf('postgresql.auto.conf', 'max_locks_per_transaction', undef);
		$cluster->node($id)->start;
		like($cluster->set_up($id, 'join', '-y', '--discard-old'), qr/^0 .*This server is node $id/s, "the old node $id joins it");
	}
	archive_all(1);
};

subtest 'a lost majority' => sub {
	# Physical mode overrides these, but a plain server would not.
	$cluster->node(2)->append_conf('postgresql.auto.conf', "recovery_target_time = '$moment'\nsynchronous_standby_names = 'gone'\nmax_wal_senders = 1");
	$cluster->node(2)->restart;
	application('INSERT INTO fruit VALUES (7)');
	comes_true(1, 'SELECT count(*) = 2 AND bool_and(flush_lsn = pg_current_wal_flush_lsn()) FROM pg_stat_replication');
	$cluster->kill($_) for 1, 3;
	comes_true(2, 'SELECT NOT quorum AND (SELECT count(*) = 1 FROM paxoskv.nodes WHERE connected) FROM paxos_status()');
	like($cluster->ctl(2, 'leave', '--keep', '-y'), qr/^2 .*A majority is lost/s, 'the survivor does not take over unasked');
	like($cluster->ctl(2, 'leave', '--keep', '--force', '-y'), qr/^0 /, '... but when it is forced to');
	is(application('INSERT INTO fruit VALUES (8)') . application($rows), '01234578', 'the application works again');
	like($cluster->set_up(2, 'init', '--physical', '-y'), qr/^0 /, 'it begins a new cluster');
	is(on(2, "SELECT paxos_get('new')"), 'cluster', '... with the keys');
	$cluster->plain_server($_, @patient) for 1, 3;
	like($cluster->set_up($_, 'join', '-y'), qr/^0 /, "server $_ joins") for 1, 3;
};

subtest 'renewing a certificate' => sub {
	my $old = slurp_file(data(3) . '/paxoskv_credentials/server.crt');
	like($cluster->ctl(3, 'renew', '-y'), qr/^0 (?!.*restart).*valid until 2/s, 'a standby renews its certificate');
	isnt(slurp_file(data(3) . '/paxoskv_credentials/server.crt'), $old, '... which is a new one');
};

subtest 'leaving' => sub {
	like($cluster->ctl(1, 'leave', '-y'), qr/^0 /, 'a standby leaves');
	like(application($rows, 1), qr/Connection refused/, '... and is closed');
	is(on(1, $rows, 'shop'), '01234578', '... with its data');
	like($cluster->ctl(3, 'leave', '--keep', '-y'), qr/^0 /, 'another is kept');
	like($cluster->ctl(2, 'leave', '--keep', '-y'), qr/^2 .*has been removed/s, '... and no second one');
	like($cluster->ctl(2, 'leave', '-y'), qr/^0 /, '... so the former primary is closed');
	is(application('INSERT INTO fruit VALUES (9) RETURNING inet_server_port()'), $cluster->node(3)->port, 'the same connection string leads to the kept server');
	is(on(3, 'SHOW shared_preload_libraries; SELECT count(*) FROM pg_replication_slots'), "\n0", '... which is a plain one');
	is(join(' ', grep { -e } map { data(3) . "/$_" } qw(paxoskv paxoskv.conf paxoskv_credentials/pgsql_tmp_private/secret)), '', '... without the files of a node');
	unlike(slurp_file(data(3) . '/postgresql.conf'), qr/archive-push/, '... whose commands stay out of the public file');
	like(on(3, 'SHOW archive_command'), qr/archive-push/, '... but in effect');
	like($cluster->ctl(3, 'leave', '-y'), qr/^0 /, 'a repeated command');
	is(application('SELECT 1'), 1, '... does not close it');
};

# pg_upgrade also takes two servers of one version.
subtest 'a major upgrade' => sub {
	my $old = $cluster->node(3);
	my $new = $cluster->plain_server(4);
	my ($bin) = run_command([ 'pg_config', '--bindir' ]);
	$_->stop for $old, $new;
	system_or_bail('sh', '-c', 'cd "$1" && shift && exec "$@"', 'sh', $files, 'pg_upgrade', '--link', '--no-sync', '-b', $bin, '-d', $old->data_dir, '-D', $new->data_dir);
	system_or_bail('cp', '-a', (map { $old->data_dir . "/$_" } qw(postgresql.conf pg_hba.conf paxoskv_credentials)), $new->data_dir);
	$new->append_conf('postgresql.conf', 'archive_mode = off' . "\nport = " . $new->port);
	$new->start;
	like($cluster->set_up(4, 'init', '--physical', '-y'), qr/^0 /, 'the upgraded server begins a cluster');
	is(application($rows, 4) . ' ' . on(4, "SELECT paxos_get('new')"), '012345789 cluster', '... with the rows and keys');
};

subtest 'closing an isolated primary' => sub {
	$cluster->node($_)->stop for 1, 2;
	$cluster->plain_server($_, @patient) for 1, 2;
	like($cluster->set_up($_, 'join', '-y'), qr/^0 /, "server $_ joins the upgraded one") for 1, 2;
	$cluster->kill($_) for 1, 2;
	comes_true(4, 'SELECT NOT quorum FROM paxos_status()');
	like($cluster->ctl(4, 'leave', '--force', '-y'), qr/^0 /, 'it leaves');
	is(on(4, 'SELECT pg_is_in_recovery()'), 't', '... and accepts no writes');
};

done_testing();
