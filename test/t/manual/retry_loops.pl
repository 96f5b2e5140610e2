# The retry loops of examples/ for psql, psycopg and pgx write exactly once, despite lost replies (40003), nodes that refuse (53000)
# and nodes that are down.

use strict;
use warnings;

use IPC::Run;
use PaxosKV::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $drivers = "$ENV{TESTDIR}/drivers";
our @programs;
for my $name (qw(psql psycopg pgx))
{
	if (-x "$drivers/$name/retry")
	{
		push @programs, $name;
		next;
	}
  SKIP:
	{
		skip -r "$drivers/$name/missing" ? slurp_file("$drivers/$name/missing") : 'not made: test/drivers/make-retry', 1;
	}
}

# The libraries give up on a silent node after three seconds, and would not get its error with a longer timeout.
my $cluster = PaxosKV::Cluster->new(nodes => 3, conf => "paxoskv.commit_timeout = '2s'\n");
my @ids = $cluster->ids;
$cluster->wait_until_formed;

# Starts each loop with a key of its own, on the nodes in this order.
sub begin
{
	my ($what, @order) = @_;
	my %run;
	for my $name (@programs)
	{
		my $run = $run{$name} = { name => $name, key => "$what $name", out => '', err => '' };
		$run->{handle} = IPC::Run::start([ "$drivers/$name/retry", $what eq '' ? '' : $run->{key}, "it's $name",
				map { $cluster->node($_)->connstr('postgres') } @order ],
			'<', \undef, '>', \$run->{out}, '2>', \$run->{err}, IPC::Run::timeout(2 * $cluster->patience));
	}
	return \%run;
}

sub check_all_answered
{
	my ($runs, $what) = @_;
	$_->{handle}->finish for values %$runs;
	for my $name (@programs)
	{
		my $run = $runs->{$name};
		chomp $run->{out};
		like($run->{out}, qr/^[1-9]\d*$/, "$what: $name has a revision") or diag $run->{err};
		is($cluster->query(2, "SELECT value, revision, create_revision FROM paxos_get_row('$run->{key}')"),
			"it's $name|$run->{out}|$run->{out}", '... which is that of the one effect that it had');
	}
	return;
}

# How often node 1 has said that the outcome of a put of this key is unknown.
sub was_unknown
{
	my ($key) = @_;
	my $ids = $cluster->query(2, "SELECT string_agg(request_id, '|') FROM paxos_log(max_rows => NULL) WHERE key = '$key'");
	my $said = slurp_file($cluster->node(1)->logfile);
	return scalar(() = $said =~ /the outcome of the command is unknown\n.*\(request ID "(?:$ids)"\)/g);
}

check_all_answered(begin('first', @ids), 'all are up');
like($cluster->query(1, "SELECT request_id FROM paxos_log(max_rows => NULL) WHERE key = 'first $_'"), qr/^\w+\.\w+[:!]\w+$/,
	"$_ has its ID from paxos_request_id()") for @programs;
{
	local $ENV{PGOPTIONS} = '-c client_min_messages=log -c log_statement=all';
	check_all_answered(begin('noisy', @ids), 'the server also sends messages');
}

# A function that hides the real one on node 1 reports a lost connection, as the relay does, or a node that cannot serve.
$cluster->query(1, <<'SQL');
CREATE SCHEMA lost;
CREATE FUNCTION lost.paxos_put(key text, value text, partition text DEFAULT '', request_id text DEFAULT NULL) RETURNS bigint
LANGUAGE plpgsql AS $$BEGIN RAISE USING ERRCODE = current_setting('test.sqlstate'); END$$;
SQL
for my $state (qw(08006 08P01 53100 55000))
{
	local $ENV{PGOPTIONS} = "-c search_path=lost,public -c test.sqlstate=$state";
	check_all_answered(begin($state, @ids), "SQLSTATE $state");
}

# Its first node has the put chosen and does not come to apply it: the answer is that the outcome is unknown.
# The loops take turns, because a node that is behind hands out no request ID.
my ($slow, $runs);
for my $name (@programs)
{
	local @programs = ($name);
	for my $attempt (1 .. 5)
	{
		$slow = $cluster->worker_pid(1, 'apply');
		$cluster->query(1, 'SELECT paxos_sync()');
		CORE::kill('STOP', $slow);
		$runs = begin("second $attempt", @ids);
		check_all_answered($runs, "an answer is lost, attempt $attempt");
		CORE::kill('CONT', $slow);
		# again where the majority was out of reach for a moment, and a put was refused in place of that
		last if was_unknown($runs->{$name}{key});
	}
	is(was_unknown($runs->{$name}{key}), 1, "... which $name was told once");
}

# The same in PL/pgSQL, within one statement: a block with EXCEPTION around it.
my $block = <<'SQL';
DO $$
DECLARE
	unknown int := 0;
BEGIN
	LOOP
		BEGIN
			PERFORM paxos_put('in a block', 'once', request_id => 'block 1');
			EXIT;
		EXCEPTION WHEN statement_completion_unknown OR insufficient_resources THEN
			unknown := unknown + (SQLSTATE = '40003')::int;
		END;
	END LOOP;
	PERFORM paxos_put('unknown', unknown);
END
$$
SQL
$slow = $cluster->worker_pid(1, 'apply');
CORE::kill('STOP', $slow);
my $client = $cluster->client(1);
$client->send($block);
$cluster->wait_for('the put to be chosen', sub { $cluster->get(2, 'in a block') eq 'once' });
sleep 6;    # longer than paxoskv.commit_timeout: at least one time out, however slow the machine
CORE::kill('CONT', $slow);
is($client->await($cluster->patience)->{state}, '00000', 'a loop in PL/pgSQL goes on after 40003');
cmp_ok($cluster->get(2, 'unknown'), '>', 0, '... which it has met');
is($cluster->query(2, "SELECT revision = create_revision FROM paxos_get_row('in a block')"), 't', '... and its put had one effect');

# Its first node is alone and refuses, the others are gone.
$cluster->kill($_) for 2, 3;
$cluster->wait_for('it to know that it is alone', sub { $cluster->refuses(1) });
my $offset = -s $cluster->node(1)->logfile;
$runs = begin('third', @ids);
$cluster->wait_for('each to be refused', sub {
		my $refused = () = substr(slurp_file($cluster->node(1)->logfile), $offset) =~ /ERROR:  this node cannot reach a majority/g;
		return $refused >= @programs;
	});
$cluster->start($_) for 2, 3;
check_all_answered($runs, 'a node refuses, and two are gone');

# What no other try would mend is not tried again.
$runs = begin('', @ids);
for my $name (@programs)
{
	$runs->{$name}{handle}->finish;
	isnt($runs->{$name}{handle}->result(0), 0, "$name fails with an empty key");
	like($runs->{$name}{err}, qr/22023|must not be empty/, '... with its reason');
}
is(() = slurp_file($cluster->node($_)->logfile) =~ /ERROR:.*must not be empty/g, $_ == 1 ? @programs : 0, "... which node $_ has said "
	. ($_ == 1 ? 'once to each' : 'to nobody')) for @ids;

# When it gives up, psql's loop asks what became of the put at the first node that answers.  A psql of the test's own answers for
# nodes that never say more than that they don't know, and for one that is gone.
SKIP:
{
	skip 'no loop of psql', 1 if !-x "$drivers/psql/retry";
	my $bin = PostgreSQL::Test::Utils::tempdir();
	append_to_file("$bin/psql", <<'SCRIPT');
#!/bin/sh
for node; do :; done
[ "$node" != gone ] || exit 2
case "$*" in *paxos_outcome*) echo "settled by $node"; exit 0 ;; esac
grep -q paxos_request_id && echo 'an ID' && exit 0
echo 'ERROR:  40003' >&2
exit 1
SCRIPT
	chmod 0755, "$bin/psql";
	local $ENV{PATH} = "$bin:$ENV{PATH}";
	my ($out, $err) = run_command([ "$drivers/psql/retry", 'key', 'value', 'gone', 'alive' ]);
	like($err, qr/^settled by alive$/m, 'psql\'s loop gives up, and has its put settled by a node that is alive');
}

$cluster->wait_until_equal;
done_testing();
