package PaxosKV::Bank;

# Clients on all nodes that move money between accounts of a replicated table, in every way that SQL has, while a test breaks
# the cluster; and the judge of what came of it.
#
#   my $bank = PaxosKV::Bank->new($cluster);
#   $bank->run(3);                                       # seconds
#   $cluster->kill(1);
#   $bank->run_until_done(2, 3);                         # until a transfer sent from now on is done on each of them
#   $bank->finish;
#   is_deeply([ $bank->mistakes(2) ], [], 'as a linearizable look through node 2 shows');
#
# Each transfer inserts a row of its own, in the same transaction.  One that was refused is tried again under its number: had
# it had an effect all the same, that number would be there already.

use strict;
use warnings;

use Time::HiRes qw(time);

use parent 'PaxosKV::Clients';

use constant { ACCOUNTS => 8, MONEY => 1000 };

# After these it certainly had no effect: others were faster, or the node could not do it now.
my %is_refusal = map { $_ => 1 } qw(40001 40P01 25P03 25P02 53000 53100 53300 55000 57P03);
my %is_unknown = map { $_ => 1 } qw(40003 57P01 57P02 lost);

my $statement = <<'SQL' =~ s/\s+/ /gr;
WITH moved AS (UPDATE replicated.accounts SET balance = balance + CASE id WHEN {from} THEN -{amount} ELSE {amount} END
	WHERE id IN ({from}, {to}) RETURNING 1)
INSERT INTO replicated.transfers SELECT '{name}', count(*) FROM moved
SQL

# What a client says for one transfer; {read} is what the last statement returned.
my %ways = (
	block => [ 'BEGIN', 'UPDATE replicated.accounts SET balance = balance - {amount} WHERE id = {from}',
		'UPDATE replicated.accounts SET balance = balance + {amount} WHERE id = {to}',
		q{INSERT INTO replicated.transfers VALUES ('{name}', 2)}, 'COMMIT' ],
	read_modify_write => [ 'BEGIN ISOLATION LEVEL REPEATABLE READ', q{INSERT INTO replicated.transfers VALUES ('{name}', 2)},
		'SELECT balance FROM replicated.accounts WHERE id = {from}', 'UPDATE replicated.accounts SET balance = {read} - {amount} WHERE id = {from}',
		'SELECT balance FROM replicated.accounts WHERE id = {to}', 'UPDATE replicated.accounts SET balance = {read} + {amount} WHERE id = {to}',
		'COMMIT' ],
	statement => [$statement],
	execute => [ q{SELECT paxos_execute($sql$} . $statement . q{$sql$, request_id => '{name}')} ],
);

# new(CLUSTER): defines the tables
sub new
{
	my ($class, $cluster) = @_;
	my $self = bless { cluster => $cluster, strange => [], count => {} }, $class;
	my ($accounts, $money) = (ACCOUNTS, MONEY);
	$cluster->query(1, "SELECT paxos_define('$_')") for 'CREATE TABLE accounts (id int PRIMARY KEY, balance int NOT NULL)',
	  'CREATE TABLE transfers (name text PRIMARY KEY, accounts int NOT NULL CHECK (accounts = 2))';
	$cluster->query(1, "INSERT INTO replicated.accounts SELECT i, $money FROM generate_series(1, $accounts) AS i");
	# Clients see their own node's tables, also right after a crash; and apply commits without waiting for the disk.
	$cluster->wait_until_equal;
	$cluster->query($_, 'CHECKPOINT') for $cluster->ids;
	for my $id ($cluster->ids)
	{
		push @{ $self->{clients} }, { id => $id, way => $_, name => "$id-$_", number => 0, free_at => 0, todo => [] } for sort keys %ways;
	}
	return $self;
}

# ---------------------------------------------------------------- one client

sub begin
{
	my ($self, $client) = @_;
	my $from = 1 + int rand ACCOUNTS;
	my $to = 1 + ($from + int rand(ACCOUNTS - 1)) % ACCOUNTS;
	my %value = (from => $from, to => $to, amount => 1 + int(rand 9), name => "$client->{name}-$client->{number}");
	$self->begin_write($client, $value{name});
	$client->{todo} = [ map { s/\{(from|to|amount|name)\}/$value{$1}/gr } @{ $ways{ $client->{way} } } ];
	return;
}

sub send_next
{
	my ($self, $client) = @_;
	$self->begin($client) if !@{ $client->{todo} };
	$client->{psql} //= $self->{cluster}->client($client->{id});
	my $statement = shift @{ $client->{todo} };
	$statement =~ s/\{read\}/$client->{read}/;
	$client->{is_last} = !@{ $client->{todo} };
	$client->{said} = $statement;
	$client->{psql}->send($statement);
	return;
}

# What becomes of a transfer that has ended: the next one gets another number, unless this one is to be tried again.
sub settle
{
	my ($self, $client, $state) = @_;
	my $write = $client->{write};
	$self->{count}{ $client->{way} }{$state}++;
	$client->{todo} = [];
	if ($state eq '00000') { $write->{acknowledged} = time; }
	elsif ($is_refusal{$state} || !$client->{is_last}) { $client->{free_at} = time + rand 0.05; }
	else { $write->{is_unknown} = 1; }
	# with a request id the same call says what became of the first one
	my $is_repeated = $write->{is_unknown} && !$write->{acknowledged} && $client->{way} eq 'execute';
	$client->{todo} = [ $client->{said} ] if $is_repeated;
	$client->{number}++ if !$is_repeated && ($write->{acknowledged} || $write->{is_unknown});
	return;
}

sub judge
{
	my ($self, $client, $answer) = @_;
	my $state = $answer->{state};
	$client->{read} = $answer->{value};
	return if $client->{ends_block} && delete $client->{ends_block} && $state eq '00000';
	return if $state eq '00000' && !$client->{is_last};
	push @{ $self->{strange} }, "$client->{name}-$client->{number}: $state " . join ' ', @{ $answer->{rows} }
	  if $state ne '00000' && !$is_refusal{$state} && !$is_unknown{$state};
	$self->settle($client, $state);
	$client->{done_after} = $answer->{sent} if $state eq '00000';
	$client->{psql} = undef if $state eq 'lost' || $state =~ /^57P|^25P03/;
	return if $state eq '00000' || !$client->{psql} || $client->{is_last};
	$client->{ends_block} = 1;
	$client->{psql}->send('ROLLBACK');
	return;
}

# ---------------------------------------------------------------- all of them

# How the transfers of each way ended.
sub summary
{
	my ($self) = @_;
	return map {
		my $count = $self->{count}{$_} // {};
		"$_: " . join ', ', map { "$_ $count->{$_}" } sort keys %$count
	} sort keys %ways;
}

# ---------------------------------------------------------------- the judge

# What a linearizable look through a node shows that may not be: a list of lines, empty if all is right.
sub mistakes
{
	my ($self, $id) = @_;
	my @mistakes = @{ $self->{strange} };
	my ($cluster, $all) = ($self->{cluster}, ACCOUNTS * MONEY);
	my $money = $cluster->query($id, 'SELECT paxos_sync(); SELECT sum(balance) FROM replicated.accounts') =~ s/.*\n//sr;
	push @mistakes, "there is $money in place of $all" if $money != $all;
	my %found = map { $_ => 1 } split /\n/, $cluster->query($id, 'SELECT name FROM replicated.transfers');
	push @mistakes, $self->contradictions(\%found);
	for my $way (sort keys %ways)
	{
		push @mistakes, "nothing was done by way of $way" if !$self->{count}{$way}{'00000'};
	}
	return @mistakes;
}

1;
