# What applications see of "init" and "join": one that does not use paxoskv keeps working.

use strict;
use warnings;

use PaxosKV::Setup;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Setup->new;
$cluster->plain_server($_, "paxoskv.commit_timeout = '60s'", "paxoskv.primary_timeout = '20s'") for 1, 2;

sub in_shop { my ($id, $sql) = @_; return $cluster->query($id, $sql, database => 'shop'); }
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
};

done_testing();
