# What applications see of "init", "join" and "replicate --role": an unrelated one keeps working, and a new one gets its database.

use strict;
use warnings;

use PaxosKV::Setup;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Setup->new;
$cluster->plain_server($_, "paxoskv.commit_timeout = '60s'", "paxoskv.primary_timeout = '20s'") for 1, 2;

sub in_shop { my ($id, $sql) = @_; return $cluster->query($id, $sql, database => 'shop'); }
sub replicate { my (@options) = @_; return $cluster->ctl(1, '-d', 'shop', 'replicate', '--role', @options); }
sub psql_as { my ($login, @statements) = @_; return join '', run_command([ 'psql', '-XAtq', $login, map { ('-c', $_) } @statements ]); }
sub unrelated_login { my ($id) = @_; return psql_as($cluster->node($id)->connstr('shop') . ' user=unrelated', 'SELECT user'); }
sub try_sync { my ($id) = @_; return $cluster->try($id, 'SELECT paxos_sync()', database => 'shop'); }

like($cluster->set_up(1, 'init', '--yes', '-d', 'shop'), qr/^0 .*create the database/s, 'init creates a database');
like($cluster->set_up(2, 'join', '--yes'), qr/^0 /, 'a second server joins');

subtest 'a role that does not use paxoskv' => sub {
	in_shop($_, 'CREATE ROLE unrelated LOGIN') for 1, 2;
	$cluster->stop(2);
	is(unrelated_login(1), 'unrelated', 'logs in when the other node has just stopped');
	$cluster->wait_for('the loss of the majority', sub { try_sync(1)->{err} =~ /cannot reach a majority/ });
	is(unrelated_login(1), 'unrelated', '... and without a majority');
	$cluster->stop(1);
	$cluster->start(2);
	$cluster->wait_for('the apply worker',
		sub { $cluster->try(2, 'SELECT applied_slot > 0 FROM paxos_status()', database => 'shop')->{out} eq 't' });
	is(unrelated_login(2), 'unrelated', '... even on a node that has joined, after a restart');
	$cluster->start(1);
	$cluster->wait_for('both nodes to be ready', sub { replicate('app', '--dry-run') =~ /^0 / });
};

subtest 'the new role' => sub {
	my $takes_database = qr/the owner of the database/;
	in_shop(1, 'CREATE TABLE restored ()');
	like(replicate('app', '--dry-run'), qr/\A0 (?!.*$takes_database)/s, 'does not get a database that has tables');
	my $comment = in_shop(1, "SELECT shobj_description(oid, 'pg_database') FROM pg_database WHERE datname = 'shop'");
	in_shop(1, 'DROP TABLE restored; COMMENT ON DATABASE shop IS NULL');
	like(replicate('app', '--dry-run'), qr/\A0 (?!.*$takes_database)/s, '... nor one that init has not created');
	in_shop(1, "COMMENT ON DATABASE shop IS '$comment'");

	my ($url) = replicate('app', '--yes') =~ m{\A0 .*$takes_database.*^(postgresql://\S+)}ms;
	$url =~ s/timeout=2/timeout=60/;
	is(psql_as($url, 'CREATE EXTENSION pgcrypto', 'CREATE SCHEMA audit', "ALTER DATABASE shop SET timezone = 'UTC'", "COMMENT ON SCHEMA public IS ''"),
		'', 'can do what an owner can');
	command_ok([ 'pg_dump', $url ], '... including pg_dump');
	like(replicate('reports', '--yes'), qr/^0 /, 'a second role is added');
	is(in_shop($_, "SELECT paxos_sync() > 0; SELECT datdba::regrole FROM pg_database WHERE datname = 'shop'"), "t\napp",
		"... and the first stays the owner on node $_")
	  for 1, 2;
};

done_testing();
