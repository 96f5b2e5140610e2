# Clients append to lists through the relay, and read them on every node, while nodes are killed, paused, cut off, shut down,
# resynced, added and removed.  Afterwards the history is checked against the final lists: no acknowledged append is lost, none is
# repeated or partial, none that failed is there, nobody has seen anything but a prefix, and no read is stale.
#
# PAXOSKV_TEST_SECONDS repeats the faults for that long, and PAXOSKV_TEST_SEED repeats their order.

use strict;
use warnings;

use IO::Select;
use List::Util qw(max);
use PaxosKV::Primary;
use PaxosKV::Random;
use Test::More;
use Time::HiRes qw(time);

use constant { WRITERS => 4, READERS => 2, LISTS => 3, APPENDS_PER_GROUP => 150 };

my $seed = $ENV{PAXOSKV_TEST_SEED} // $ENV{PAXOSKV_DEFAULT_SEED} // int time;
note "seed $seed";
my $random = PaxosKV::Random->new($seed);
my $choices = PaxosKV::Random->new("$seed clients");
my $until = time + ($ENV{PAXOSKV_TEST_SECONDS} // 0);

my $cluster = PaxosKV::Primary->new(links => 1, conf => <<'SETTINGS');
paxoskv.relay_roles = 'app'
paxoskv.commit_timeout = '5s'
paxoskv.verify_interval = 3
log_statement = none
SETTINGS
$cluster->query($cluster->primary, 'CREATE ROLE reader LOGIN IN ROLE app');
$cluster->as_app(<<'SQL');
CREATE TABLE lists (name int PRIMARY KEY, items int[] NOT NULL DEFAULT '{}');
CREATE TABLE journal (number bigserial, item int);
CREATE FUNCTION append(first int, second int, item int) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
	seen int[];
BEGIN
	INSERT INTO lists VALUES (first), (second) ON CONFLICT DO NOTHING;
	SELECT items INTO seen FROM lists WHERE name = first FOR UPDATE;
	UPDATE lists SET items = seen || item WHERE name = first;
	UPDATE lists SET items = items || item WHERE name = second;
	INSERT INTO journal (item) VALUES (item);
	RETURN seen || item;
END $$;
SQL
$cluster->query($_, "SELECT paxos_sync(); ALTER SYSTEM SET paxoskv.primary_timeout = '2s'; SELECT pg_reload_conf()") for $cluster->ids;

# ---------------------------------------------------------------- clients

my @clients = map { { writes => $_ <= WRITERS } } 1 .. WRITERS + READERS;
my (@history, $last_acknowledged);
my $last_item = 0;

sub start_operation
{
	my ($client) = @_;
	return if time < ($client->{not_before} // 0);
	if (!$client->{psql})
	{
		$client->{node_id} = $choices->pick($cluster->ids);
		my $node = $cluster->node($client->{node_id});
		$client->{psql} = PaxosKV::Psql->new(host => $node->host, port => $node->port, psql => $node->installed_command('psql'),
			user => $client->{writes} ? 'app' : 'reader');
	}
	# New lists take over now and then, which keeps the answers short.
	my $group = LISTS * int($last_item / APPENDS_PER_GROUP);
	my @names = sort { $a <=> $b } map { $group + $_ } $choices->sample(2, 0 .. LISTS - 1);
	my $operation = $client->{operation} = { node_id => $client->{node_id}, names => \@names, $client->{writes} ? (item => ++$last_item) : () };
	$client->{psql}->send($client->{writes}
		? "SELECT append($names[0], $names[1], $operation->{item})"
		: "SELECT coalesce((SELECT items FROM lists WHERE name = $names[0]), '{}')");
	push @history, $operation;
	return;
}

sub finish_operation
{
	my ($client) = @_;
	my $answer = $client->{psql}->receive or return;
	my $operation = delete $client->{operation};
	@$operation{qw(state sent received)} = @$answer{qw(state sent received)};
	$client->{not_before} = time + ($answer->{state} eq '00000' ? 0.005 : 0.2);
	if ($answer->{state} ne '00000')
	{
		delete $client->{psql};
		return;
	}
	# If the session is terminated right after the statement, psql prints that message before the result.
	my ($list) = grep { /^\{/ } @{ $answer->{rows} } or die "no list in: @{ $answer->{rows} }";
	$operation->{seen} = [ $list =~ /\d+/g ];
	$last_acknowledged = $answer->{sent} if $client->{writes};
	return;
}

sub run_until
{
	my ($what, $condition) = @_;
	my $deadline = time + $cluster->patience;
	until ($condition->())
	{
		die "waited in vain for $what" if time > $deadline;
		start_operation($_) for grep { !$_->{operation} } @clients;
		my %waiting = map { fileno($_->{psql}->handle) => $_ } grep { $_->{operation} } @clients;
		finish_operation($waiting{ fileno $_ }) for IO::Select->new(map { $_->{psql}->handle } values %waiting)->can_read(0.01);
	}
	return;
}

sub run_until_writes_resume
{
	my $since = time + 0.3;
	return run_until('an acknowledged write', sub { ($last_acknowledged // 0) > $since });
}

# Runs a statement that may fail, beside the clients.
sub run_beside
{
	my ($id, $sql) = @_;
	my $admin = $cluster->patient_client($id);
	$admin->send($sql);
	run_until($sql, sub { $admin->await(0) });
	return;
}

# ---------------------------------------------------------------- faults

my $last_id = 3;
my %faults = (
	kill => sub { $cluster->kill($_[0]); run_until_writes_resume(); $cluster->start($_[0]) },
	restart => sub { $cluster->kill($_[0]); $cluster->start($_[0]) },
	shutdown => sub { $cluster->stop($_[0]); run_until_writes_resume(); $cluster->start($_[0]) },
	pause => sub {
		$cluster->pause($_[0]);
		# Clients of the paused node would wait for it, so there may be none left to write.
		my $end = time + 3;
		run_until('the pause to end', sub { time > $end });
		$cluster->resume($_[0]);
	},
	partition => sub {
		my ($id) = @_;
		$cluster->cut(map { [ $id, $_ ] } grep { $_ != $id } $cluster->ids);
		run_until_writes_resume();
		$cluster->cut;
	},
	transfer => sub { run_beside($_[0], 'SELECT paxos_transfer_primary(' . $random->pick($cluster->ids) . ')') },
	resync => sub { run_beside($_[0], 'SELECT paxos_resync()') },
	migration => sub { run_beside($cluster->primary, "ALTER TABLE journal ADD COLUMN c$last_item float8 DEFAULT random()") },
	replacement => sub {
		my ($old, $new) = ($_[0], ++$last_id);
		my ($other) = grep { $_ != $old } $cluster->ids;
		$cluster->{links_file}{$new} = $cluster->node($old)->basedir . "/link_faults_$new";
		my $address = $cluster->new_server($new, "paxoskv.primary_timeout = '2s'\n");
		for my $change ("paxos_add_node($new, '$address')", "paxos_remove_node($old)") { run_beside($other, "SELECT $change") }
		$cluster->wait_for("node $old to leave",
			sub { $cluster->query($other, "SELECT count(*) FROM paxoskv.nodes WHERE node_id = $old") == 0 });
		$cluster->forget_node($old);
	});

run_until_writes_resume();
do
{
	for my $fault ($random->shuffle(sort keys %faults))
	{
		my $victim = $random->chance(75) ? $cluster->primary : $random->pick($cluster->ids);
		note "$fault of node $victim";
		$faults{$fault}->($victim);
		run_until_writes_resume();
	}
} while (time < $until);
delete $_->{psql} for @clients;

# ---------------------------------------------------------------- the verdict

$cluster->query($_, 'ALTER SYSTEM RESET paxoskv.primary_timeout; SELECT pg_reload_conf()') for $cluster->ids;
$cluster->wait_for('the clients to leave',
	sub { $cluster->query($cluster->primary, "SELECT count(*) FROM pg_stat_activity WHERE usename = 'app'") == 0 });
$cluster->is_same_everywhere('at the end');

my (%final, %position, %journal, %problems);
for (split /\n/, $cluster->as_app('SELECT name, items FROM lists'))
{
	my ($name, @items) = /\d+/g;
	$final{$name} = \@items;
	$position{$name}{ $items[$_] } = $_ + 1 for 0 .. $#items;
	push @{ $problems{'no append is repeated'} }, $name if keys %{ $position{$name} } != @items;
}
$journal{$_}++ for split /\n/, $cluster->as_app('SELECT item FROM journal');

my %acknowledged;    # for each list, [ time of the answer, position ]
for my $append (grep { $_->{item} } @history)
{
	my ($item, $state) = ($append->{item}, $append->{state} // 'lost');
	my $copies = join '', (map { $position{$_}{$item} ? 1 : 0 } @{ $append->{names} }), $journal{$item} // 0;
	push @{ $problems{'no transaction is partial'} }, $item if $copies ne '111' && $copies ne '000';
	push @{ $problems{'no acknowledged append is lost'} }, $item if $state eq '00000' && $copies ne '111';
	push @{ $problems{'no append that failed is there'} }, $item if $state !~ /^(00000|40003|lost|57P01|08...)$/ && $copies ne '000';
	next if $state ne '00000';
	push @{ $acknowledged{$_} }, [ $append->{received}, $position{$_}{$item} // 0 ] for @{ $append->{names} };
}
for my $operation (grep { $_->{seen} } @history)
{
	my ($name, $seen) = ($operation->{names}[0], $operation->{seen});
	my $known = max(0, map { $_->[1] } grep { $_->[0] < $operation->{sent} } @{ $acknowledged{$name} // [] });
	push @{ $problems{'everybody has seen a prefix'} }, "@$seen" if grep { ($final{$name}[$_] // 0) != $seen->[$_] } 0 .. $#$seen;
	push @{ $problems{'no read is stale'} },
	  "node $operation->{node_id} had ${\ scalar @$seen} of $known items of list $name at $operation->{sent}"
	  if @$seen < $known + ($operation->{item} ? 1 : 0);
}

my $writes = grep { $_->{seen} && $_->{item} } @history;
my $reads = grep { $_->{seen} && !$_->{item} } @history;
note "$writes acknowledged appends and $reads reads, of ${\ scalar @history} operations";
cmp_ok($writes, '>', 20, 'appends were acknowledged');
cmp_ok($reads, '>', 20, 'reads were answered');
is_deeply($problems{$_} // [], [], $_)
  for 'no acknowledged append is lost', 'no append is repeated', 'no transaction is partial', 'no append that failed is there',
  'everybody has seen a prefix', 'no read is stale';
is($cluster->as_app('SELECT count(*) - count(DISTINCT number) FROM journal'), 0, 'no sequence number is repeated');
is(join('', map { PostgreSQL::Test::Utils::slurp_file($cluster->node($_)->logfile) =~ /(could not replay.*|tables differ.*)/g } $cluster->ids),
	'', 'no node has needed a repair');

done_testing();
