# "paxosctl restore" of some keys, into the live cluster and into an ordinary database.
use strict;
use warnings;

use PaxosKV::Ctl;
use PaxosKV::Node;
use PaxosKV::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;

local $ENV{TMPDIR} = PostgreSQL::Test::Utils::tempdir_short();
my $file = PostgreSQL::Test::Utils::tempdir() . '/backup';
my $cluster = PaxosKV::Cluster->new;
my $ctl = PaxosKV::Ctl->new($cluster);

sub restore { return join ' ', $ctl->run('restore', $file, @_); }

$cluster->query(1, q{SELECT paxos_put(k, 'old') FROM unnest(ARRAY['a/1', 'a/2', 'a/3', 'b/1']) AS k});
$cluster->query(1, q{SELECT paxos_put('lasting', 1, 'codes'), paxos_put('expiring', 1, partition => 'codes', ttl => '400 days')});
$cluster->query(1, q{SELECT paxos_put_bytea('binary', '\x00ff', 'odd'), paxos_put('text', E'\\\\.\t\n\u00e9', 'odd'), paxos_put('empty', '', 'odd')});
$cluster->query(1, q{SELECT paxos_lease_put(paxos_lease('1 h'), k, 'leased', 'odd') FROM unnest(ARRAY['leased', 'detached']) AS k});
$cluster->query(1, q{SELECT paxos_put('detached', 'plain', 'odd')});
my $odd = q{SELECT string_agg(key || '=' || encode(convert_to(value, 'UTF8'), 'hex'), ' ') FROM paxos_prefix('', partition => 'odd')};
my $unleased = $cluster->query(1, "$odd WHERE key <> 'leased'");
my $written = $cluster->query(1, q{SELECT revision, extract(epoch FROM written_at) FROM paxoskv.kv WHERE key = 'b/1'});
is(($ctl->run('backup', $file))[0], 0, 'a backup');

$cluster->query(
	1, q{
	SELECT paxos_delete('a/1');
	SELECT paxos_put(k, 'new') FROM unnest(ARRAY['a/2', 'a/4', 'b/1']) AS k;
	SELECT paxos_lease_put(paxos_lease('1 h'), 'a/3', 'leased')});
my $keys = q{SELECT string_agg(key || '=' || value, ' ' ORDER BY key) FROM paxos_prefix('')};

like(restore('--prefix', 'a/'), qr{^0 restored the keys.*1 to insert, 1 to update, 1 to delete}s, 'a prefix');
is($cluster->query(1, $keys), 'a/1=old a/2=old a/3=leased b/1=new', '... is restored, except for leased keys');
$cluster->query(1, "SELECT paxos_clear('codes')");
like(restore('--partition', 'codes'), qr{^0 restored the keys.*2 to insert}s, 'keys with and without a TTL');
is($cluster->query(1, q{SELECT paxos_ttl('lasting', 'codes') IS NULL,
	paxos_ttl('expiring', 'codes') BETWEEN '399 days' AND '401 days'}), 't|t', '... are restored as such');
is($cluster->query(1, q{SELECT count(DISTINCT revision) FROM paxos_prefix('', partition => 'codes')}), 1, '... in one batch');
$cluster->query(1, q{SELECT paxos_put('lasting', 1, partition => 'codes', ttl => '1 h'), paxos_put('expiring', 1, 'codes')});
like(restore('--partition', 'codes'), qr{^0 .*2 to update}s, '... also if only their TTLs have changed');

$cluster->query(1, "SELECT paxos_clear('odd')");
append_to_file("$file.cut", substr(slurp_file($file), 0, -2));
like(join(' ', $ctl->run('restore', "$file.cut", '--partition', 'odd')), qr/^2 .*truncated/s, 'a backup that is damaged after the selected keys');
is($cluster->query(1, $odd), '', '... changes nothing');
{
	# No temporary server can have its socket in this directory.
	local $ENV{TMPDIR} = "$ENV{TMPDIR}/a,b";
	mkdir $ENV{TMPDIR};
	like(restore('--partition', 'odd'), qr/^0 .*4 to insert/s, 'without a log to replay, no server is started');
}
is($cluster->query(1, $odd), $unleased, '... and all values come back, except for those that were leased');

like(restore('--prefix', 'b/', '--dry-run', '-At'), qr{^0 update\|.*b/1}, '--dry-run lists the changes');
is($cluster->get(1, 'b/1'), 'new', '... and makes none');

my $plain = PaxosKV::Node->new('plain');
$plain->init;
$plain->start;
like(restore('--partition', 'default', '--into', $plain->connstr('postgres')), qr/^0 /, 'a partition into an ordinary database');
is($plain->safe_psql('postgres', q{SELECT count(*) FROM restored_keys WHERE value = 'old'}), 4, '... becomes a table');
is($plain->safe_psql('postgres', q{SELECT revision, extract(epoch FROM written_at) FROM restored_keys WHERE key = 'b/1'}), $written, '... with the revisions and times of the backup');

$plain->safe_psql('postgres', 'TRUNCATE restored_keys');
restore('--prefix', 'a/', '--into', $plain->connstr('postgres'));
$plain->safe_psql('postgres', "INSERT INTO restored_keys VALUES ('default', 'b/2'), ('other', 'b/3')");
restore('--prefix', 'b/', '--into', $plain->connstr('postgres'));
is($plain->safe_psql('postgres', q{SELECT string_agg(key, ' ' ORDER BY key) FROM restored_keys}), 'a/1 a/2 a/3 b/1 b/3', 'only selected keys are deleted');

$plain->safe_psql('postgres', 'CREATE ROLE keeper LOGIN; ALTER TABLE restored_keys OWNER TO keeper');
like(restore('--prefix', 'a/', '--into', $plain->connstr('postgres') . ' user=keeper'), qr/^0 /, "the table's owner needs no privilege to create tables");
my $writer = IPC::Run::start([ 'psql', '-X', $plain->connstr('postgres'), '-c', 'LOCK restored_keys IN ROW EXCLUSIVE MODE; SELECT pg_sleep(600)' ], '&>', '/dev/null');
$plain->poll_query_until('postgres', q{SELECT count(*) = 1 FROM pg_stat_activity WHERE wait_event = 'PgSleep'});
like(restore('--prefix', 'a/', '--dry-run', '--into', $plain->connstr('postgres') . ' user=keeper'), qr/^0 /, 'a dry run does not wait for writers');
$writer->signal('INT');
$writer->finish;

my $holder = IPC::Run::start([ 'psql', '-X', $plain->connstr('postgres'), '-c', 'LOCK restored_keys; SELECT pg_sleep(600)' ], '&>', '/dev/null');
my $waiters = q{SELECT count(*) FROM pg_stat_activity WHERE wait_event = };
$cluster->wait_for('the lock', sub { $plain->safe_psql('postgres', "$waiters 'PgSleep'") });
my $waiting = $ctl->start('restore', $file, '--prefix', 'a/', '--into', $plain->connstr('postgres'));
$cluster->wait_for('the waiter', sub { $plain->safe_psql('postgres', "$waiters 'relation'") });
$waiting->{handle}->signal('TERM');
like(join(' ', PaxosKV::Ctl::finish($waiting)), qr/^2 .*canceled\n\z/s, 'SIGTERM cancels a waiting statement');
$holder->signal('INT');
$holder->finish;

is_deeply([ glob "$ENV{TMPDIR}/paxosctl.*" ], [], 'no temporary server is left');

done_testing();
