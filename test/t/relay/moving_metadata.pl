# What drivers and frameworks rely on still holds when their session moves (M38, M40).

use strict;
use warnings;

use IO::Select;
use PaxosKV::Drain qw(enter_drain);
use PaxosKV::Moving qw(ask check);
use PaxosKV::Serving;
use PaxosKV::Wire qw(message parse prepared query statement sync);
use Test::More;

my $cluster = PaxosKV::Serving->moving(conf => "paxoskv.commit_timeout = '20s'\n");

sub oid_on { return $cluster->query($_[0], "SELECT '$_[1]'::regclass::oid"); }

$cluster->change('CREATE TABLE a (n int); CREATE TABLE b (n int); GRANT ALL ON a, b TO app');
my $oid = oid_on(1, 'a');

my @readers = map { $cluster->wire($_) } 1 .. 3;
$_->ask(query('TABLE a')) for @readers;

# This is what asyncpg's prepare() sends.
my @preparers = map { $cluster->wire($_) } 1 .. 3;
$_->send(parse('p', 'SELECT 7'), message('D', "Sp\0"), message('H', '')), $_->await('T') for @preparers;

my @sessions = $cluster->sessions(
	[ 1, 2, 3 ],
	'an inferred composite parameter' => {
		before => [ parse('p', 'SELECT ($1::b).n') . sync() ],
		after => [ message('B', pack 'Z* Z* n2 N/a n', '', 'p', 0, 1, '(5)', 0) . PaxosKV::Wire::execute() . sync() => 5 ]
	},
	'a composite parameter that was described' =>
	  { before => [ parse('p', 'SELECT ($1::b).n') . message('D', "Sp\0") . sync() ], after => [ 'SELECT 1' => 1 ] });

$cluster->transfer(2);
check('after a switchover', @sessions);
is(ask($_, prepared('p') . sync()), 7, 'a statement that was prepared without a Sync') for $cluster->survivors(@preparers);
for my $reader ($cluster->survivors(@readers))
{
	is($reader->ask(query('TABLE a'))->{table}, oid_on(2, 'a'), 'a result names its table');
	is($reader->ask(query('TABLE b'))->{table}, oid_on(2, 'b'), '... also one that the client has not seen before');
}
$cluster->transfer(1);
@readers = $cluster->survivors(@readers);
is($_->ask(query('TABLE a'))->{table}, $oid, 'back on the first node, the OID has its old meaning') for @readers;

ask($readers[0], 'DECLARE c CURSOR WITH HOLD FOR SELECT 1');
is($readers[0]->ask(query('FETCH c'))->{notices}, 0, 'finding a held cursor causes no warning');
ask($readers[0], message('C', "Pc\0") . sync());
is($cluster->query(1, 'SELECT count(*) FROM paxoskv.pinned_sessions'), 0, 'a Close message releases its pin');

{
	$cluster->change("CREATE ROLE tuned LOGIN IN ROLE apps; ALTER ROLE tuned SET work_mem = '5MB'; ALTER ROLE tuned SET a.b = 'old'; CREATE TABLE gone ()");
	my @tuned = (user => 'tuned', application_name => 'counted');
	my @counted = (login => { application_name => 'counted' });
	my @moving = $cluster->sessions(
		[ 3, 2 ],
		'the defaults of the login' => { login => {@tuned}, after => [ 'SHOW work_mem; RESET ALL; SHOW a.b' => '5MB, old' ] },
		'... yield to the client' =>
		  { login => { @tuned, work_mem => '7MB' }, before => ["SET a.b = 'own'"], after => [ 'SHOW work_mem; SHOW a.b' => '7MB, own' ] },
		'an unnamed statement' => { @counted, before => [ parse('', 'SELECT 7') . sync() ], after => [ prepared('') . sync() => 7 ] },
		'... whose table is gone' => { @counted, before => [ parse('', 'TABLE gone') . sync() ], after => [ 'SELECT 1' => 1 ] });
	$cluster->change("ALTER ROLE tuned SET work_mem = '6MB'; ALTER ROLE tuned SET a.b = 'new'; DROP TABLE gone");

	my $confusing = $cluster->wire(3);
	ask($confusing, statement('COPY t FROM STDIN') . message('c', '') . statement('SELECT 1') . sync());
	like($cluster->query(1, 'SELECT reason FROM paxoskv.pinned_sessions'), qr/COPY/, 'a session that its relay cannot follow is listed');
	my $failing = $cluster->wire(3);
	ask($failing, statement('COPY t FROM STDIN') . message('c', '') . statement('TABLE missing') . sync());
	is($cluster->query(1, "SELECT count(*) FROM paxoskv.pinned_sessions WHERE reason ~ 'COPY'"), 2, '... also if the statement after its COPY has failed');

	for my $id (2, 1)
	{
		$cluster->transfer($id);
		check("on node $id", @moving);
		is($cluster->query($id, "SELECT count(*) FROM pg_stat_activity WHERE application_name = 'counted' AND query LIKE 'relayed to%'"),
			0, '... and none of them takes a second connection slot');
	}
	like(ask($confusing, 'SELECT 1'), qr/^ended .*could not be matched/, 'the listed session has ended');
}

# One thread uses a second connection inside a transaction.  It commits once a statement has been held and then answered.
my ($outer, $inner) = map { $cluster->wire(1) } 1, 2;
my $caller = PaxosKV::Wire->new($cluster->node(2));
enter_drain($cluster, 1, sub { $caller->send(query('SELECT paxos_transfer_primary(2)')) }, sub { ask($outer, 'BEGIN; INSERT INTO t VALUES (0)') });
for (my $was_held = 0; !$was_held; $inner->await)
{
	$inner->send(query('SELECT 1'));
	$was_held = !IO::Select->new($inner->{socket})->can_read(0.2);
}
is(ask($outer, 'COMMIT') . ' ' . $caller->await->{state}, 'COMMIT 00000', 'a drain does not deadlock with a client that has two connections');

done_testing();
