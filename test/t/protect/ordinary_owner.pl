# The database's owner, who has no privileges on paxoskv, dumps and resets its own objects, and sweeps the catalogs.

use strict;
use warnings;

use IPC::Run;
use PaxosKV::Node;
use PaxosKV::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 1);
my $directory = PostgreSQL::Test::Utils::tempdir();

sub try_as_app { my ($sql) = @_; return $cluster->try(1, "SET SESSION AUTHORIZATION app; $sql"); }
sub as_app { my ($sql) = @_; return $cluster->query(1, "SET SESSION AUTHORIZATION app; $sql"); }

$cluster->query(1, 'CREATE ROLE app LOGIN; ALTER DATABASE postgres OWNER TO app');
as_app(q{CREATE TABLE fruit (name text UNIQUE); INSERT INTO fruit VALUES ('pear')});

# Returns the output and the messages.
sub dump_as
{
	my ($role, @options) = @_;
	my ($out, $err) = ('', '');
	IPC::Run::run([ 'pg_dump', '-d', $cluster->node(1)->connstr('postgres'), "--role=$role", @options ], '>', \$out, '2>', \$err)
	  or $out = 'failed';
	return ($out, $err);
}

subtest 'pg_dump' => sub {
	my ($out, $err) = dump_as('app', '--verbose');
	like($out, qr/^pear$/m, "has the owner's rows");
	unlike($err, qr/warning/i, '... and no warning while there are no keys');

	$cluster->put(1, 'token', 'hidden');
	for my $options ([], ['--enable-row-security'], ['--quote-all-identifiers'], ['--serializable-deferrable'])
	{
		($out, $err) = dump_as('app', '--verbose', @$options);
		like($out, qr/\A(?!.*hidden).*^pear$/ms, "has no keys @$options");
		like($err, qr/WARNING:  the dump omits the keys of paxoskv/, '... and says so');
	}
	isnt((dump_as('app', '-Fd', '-j2', '-f', "$directory/parallel"))[0], 'failed', 'works in parallel');
	like((dump_as('app', '--inserts', '--exclude-schema=paxoskv'))[0], qr/VALUES \('pear'\)/, 'works with --inserts as the manual says');
	like((dump_as('none'))[0], qr/^default\ttoken\thidden\t/m, "a superuser's dump has the keys");
	like(join('', dump_as($_)), qr/\Afailed.*permission denied/s, "fails for $_, which a backup job might use") for qw(paxoskv_backup paxoskv_admin);
	is(try_as_app($_)->{state}, '42501', "the owner still cannot run $_")
	  for 'TABLE paxoskv.kv', 'COPY (SELECT key FROM paxoskv.kv) TO stdout', 'BEGIN; LOCK paxoskv.kv IN ACCESS SHARE MODE NOWAIT';
};

subtest 'pg_dump by a role that uses keys' => sub {
	$cluster->query(1, 'GRANT paxoskv_reader TO app');
	like(join('', dump_as('app', '--verbose')), qr/\A(?!.*WARNING).*^default\ttoken\thidden\t/ms, 'has the keys if the role can read all of them');
	$cluster->query(1, q{SELECT paxos_grant('app', 'read', partition => 'default', prefix => 'app/'), paxos_put('app/1', 'own')});
	like(join('', dump_as('app', '--verbose')), qr/\A(?!.*(hidden|policy\/)).*^pear\n.*omits the keys/ms, '... and otherwise none');
	like((dump_as('app', '--enable-row-security'))[0], qr/\A(?!.*(hidden|policy\/)).*^default\tapp\/1\town\t/ms, '... or on request its own');
	$cluster->query(1, 'GRANT SELECT ON paxoskv.dumped_definitions TO app');
	like(join('', dump_as('app')), qr/\Afailed.*row-level security/s, 'fails if the role was set up to dump everything, but cannot');
	$cluster->query(1, 'REVOKE SELECT ON paxoskv.dumped_definitions FROM app; REVOKE paxoskv_reader FROM app');
};

subtest 'a restore without paxoskv' => sub {
	my $plain = PaxosKV::Node->new('plain');
	$plain->init;
	$plain->start;
	$plain->safe_psql('postgres', 'CREATE ROLE app LOGIN; CREATE DATABASE whole OWNER app; CREATE DATABASE chosen OWNER app');
	my @restore = ('pg_restore', '-h', $plain->host, '-p', $plain->port, '-U', 'app', "$directory/parallel");
	run_command([ @restore, '-d', 'whole' ]);
	is($plain->safe_psql('whole', 'TABLE fruit'), 'pear', 'has the rows, despite errors about the extension');
	my ($list) = run_command([ 'pg_restore', '-l', "$directory/parallel" ]);
	PaxosKV::Cluster::write_lines("$directory/list", grep { !/paxos(kv|_)/ } split /\n/, $list);
	command_ok([ @restore, '-d', 'chosen', '--single-transaction', '-L', "$directory/list" ], "has no errors with the manual's list");
	is($plain->safe_psql('chosen', 'TABLE fruit'), 'pear', '... and the same rows');
	$plain->stop;
};

subtest 'migrations' => sub {
	my $renames = as_app(
		q{
		SELECT format('ALTER TABLE %I RENAME CONSTRAINT %I TO %I;', relname, conname, 'old_' || conname)
		FROM pg_constraint JOIN pg_class AS c ON c.oid = conrelid WHERE contype IN ('u', 'f', 'x') AND relname !~ '^pg_'});
	is(try_as_app($renames)->{err}, '', 'can rename all unique, foreign key and exclusion constraints');

	like(try_as_app('DROP SCHEMA public CASCADE')->{err},
		qr/42501: cannot drop schema "public" because it contains extension "paxoskv".*DROP OWNED BY/s, 'are told why a schema stays');
	as_app('CREATE SCHEMA other CREATE TABLE t (); DROP OWNED BY CURRENT_USER; CREATE TABLE fruit (); CREATE SCHEMA other');
	is($cluster->query(1, q{SELECT count(*), paxos_get('token') FROM fruit}), '0|hidden', '... and can follow the hint, which keeps the keys');
};

done_testing();
