package PaxosKV::ShardHistory;

# Clients on all nodes of a sharded store, and the check of what they saw.  They run transfers, audits, batches and calls on
# single keys, retry under the same request ID until they know the outcome, and repeat calls that have succeeded.  A watcher
# keeps a copy of one partition.
#
#   my $history = PaxosKV::ShardHistory->new([ $cluster_a, $cluster_b ], $seed, '60s');
#   $history->make_progress;                   # ... and break things between such calls
#   is_deeply([ $history->end_round ], []);    # needs all shards; checks the calls since the last round, and forgets them
#
# Partition "spread" may be split.  Partition "whole" may only move as a whole, so its range reads and its watch are atomic.
# All keys begin with "k", and a test can put others beside them.  Here a key's name is "PARTITION/KEY", and '' is the value of
# a missing key.  No value is written twice, so each one identifies its write.

use strict;
use warnings;

use JSON::PP;
use List::Util qw(all any sum0);
use PaxosKV::Random;
use PaxosKV::SerialOrder qw(find_order);
use Time::HiRes qw(time);

use parent 'PaxosKV::Clients';
use PaxosKV::Clients qw(is_waiting);

use constant { CLIENTS => 7, REPEATABLE_CALLS => 200, NEVER => 1e15 };

# Accounts hold "BALANCE:SERIAL", and their balances add up to 0.  Registers are overwritten and deleted.  Notes are written
# without a request ID and never deleted, so a put with an unknown outcome matters only once somebody has read its value.
my @kinds = qw(account register account note account register);
my @keys = ((map { sprintf 'spread/k%02d-%s', $_, $kinds[ $_ % @kinds ] } 0 .. 11),
	(map { sprintf 'whole/k%02d-%s', $_, $kinds[ $_ % 2 ] } 0 .. 5));
my @accounts = grep { /account/ } @keys;
my @registers = grep { /register/ } @keys;
my @notes = grep { /note/ } @keys;

my %is_refusal = map { $_ => 1 } qw(53000 55000 57014);
my %is_unknown = map { $_ => 1 } qw(40003 lost 57P01 57P02 57P03);

my $json = JSON::PP->new->canonical;

sub partition_of { return $_[0] =~ s{/.*}{}r; }
sub key_of { return $_[0] =~ s{.*/}{}r; }
sub keys_in { my ($partition, @names) = @_; return grep { partition_of($_) eq $partition } @names ? @names : @keys; }

# The keys at which partition "spread" can be split.
sub boundaries { return map { key_of($_) } keys_in('spread'); }

# Each connection gets one of the timeouts as its paxoskv.commit_timeout.
sub new
{
	my ($class, $clusters, $seed, @timeouts) = @_;
	my $self = bless {
		clusters => $clusters, cluster => $clusters->[0], random => PaxosKV::Random->new("$seed clients"), timeouts => \@timeouts,
		think_seconds => 0.1, clock => 0, serial => 0, counts => {}, anomalies => [], calls => [], repeatable => [], copy => {},
		state => { values => { map { $_ => /account/ ? '0:0' : '' } @keys }, revisions => {} } }, $class;
	$self->{cluster}->query(1, 'SELECT ' . txn_sql([], [ map { operation(put => $_, value => '0:0') } @accounts ], [], 'accounts'));
	$self->{latest} = { %{ $self->{state}{values} } };
	$self->add_client(\&next_call) for 1 .. CLIENTS;
	$self->add_client(\&watch);
	return $self;
}

# Adds a client whose calls come from a function of the history, which may also return nothing.  A call is a hash:
#
#   name, sql    what it is counted as, and its statement, whose rows begin with "="
#   on_rows      gets the rows of a success, and returns its transactions as PaxosKV::SerialOrder defines them
#   id           its request ID, under which it is retried
#   background   a round does not wait for it
sub add_client
{
	my ($self, $source) = @_;
	push @{ $self->{clients} }, { source => $source, free_at => 0 };
	return;
}

# How often an event has happened.  A call that succeeds counts under its name, and one that fails under its SQLSTATE.
sub note_event { my ($self, $what) = @_; $self->{counts}{$what}++; return; }
sub count { my ($self, $what) = @_; return $self->{counts}{$what} // 0; }
sub summary { my ($self) = @_; return join ', ', map { "$_: $self->{counts}{$_}" } sort keys %{ $self->{counts} }; }

sub anomaly { my ($self, $text) = @_; push @{ $self->{anomalies} }, $text; return; }

# Notes that a client has seen a key with this value, and perhaps with this revision.
sub saw
{
	my ($self, $key, $value, $revision) = @_;
	$self->{latest}{$key} = $value;
	return $value if $value eq '';
	my $known = $self->{seen}{"$key=$value"} //= $revision;
	$self->anomaly("$key=$value had revision $known, and then $revision") if defined $revision && $known != $revision;
	return $value;
}

# ---------------------------------------------------------------- calls

sub element { my ($key, %fields) = @_; return { partition => partition_of($key), key => key_of($key), %fields }; }
sub operation { my ($op, $key, %fields) = @_; return element($key, op => $op, %fields); }
sub arguments { my ($key, @values) = @_; return join ', ', map { "'$_'" } key_of($key), @values, partition_of($key); }
sub array { return 'ARRAY[' . join(', ', map { "'$_'" } @_) . ']'; }

sub txn_sql
{
	my ($checks, $then, $else, $id) = @_;
	return 'paxos_txn(' . join(', ', (map { "'" . $json->encode($_) . "'" } $checks, $then, $else), $id ? "'$id'" : ()) . ')';
}

# A branch is { gets => [ key ], writes => { key => value } }.
sub operations_of
{
	my ($branch) = @_;
	my $writes = $branch->{writes} // {};
	return [ (map { operation(get => $_) } @{ $branch->{gets} // [] }),
		map { $writes->{$_} eq '' ? operation(delete => $_) : operation(put => $_, value => $writes->{$_}) } sort keys %$writes ];
}

# A call of paxos_txn() that checks for the expected values, or for their revisions.
sub txn
{
	my ($self, $name, $expected, $then, $else) = @_;
	my $id = $then->{writes} ? 'r' . ++$self->{serial} : undef;
	my @checks = map {
		my $revision = $expected->{$_} eq '' ? 0 : $self->{seen}{"$_=$expected->{$_}"};
		element($_, defined $revision && (!$revision || $self->{random}->chance(50)) ? (revision => 0 + $revision) : (value => $expected->{$_}));
	} sort keys %$expected;
	my $on_rows = sub {
		my $result = $json->decode($_[0][0]);
		my $branch = $result->{succeeded} ? $then : $else;
		my ($writes, @results) = ($branch->{writes}, @{ $result->{results} });
		my %found = map { my $row = shift @results; $_ => $self->saw($_, $row->{value} // '', $row->{revision}) } @{ $branch->{gets} // [] };
		my %transaction = (writes => $writes, $result->{succeeded} ? (reads => { %$expected, %found }) : (reads => \%found, differs => $expected));
		for my $key (sort keys %{ $writes // {} })
		{
			my $row = shift @results;
			$self->saw($key, $writes->{$key}, $result->{revision});
			next if $writes->{$key} ne '';
			if ($row->{deleted}) { push @{ $transaction{present} }, $key; }
			else { $transaction{reads}{$key} = ''; }
		}
		$self->note_event('transfer across shards') if $name eq 'transfer' && $result->{succeeded} && !defined $result->{revision};
		return \%transaction;
	};
	return { name => $name, id => $id, on_rows => $on_rows,
		sql => "SELECT '=', " . txn_sql(\@checks, operations_of($then), operations_of($else), $id) };
}

sub fresh_value { my ($self) = @_; return 'v' . ++$self->{serial}; }
sub fresh_or_missing { my ($self) = @_; return $self->{random}->chance(25) ? '' : $self->fresh_value; }

# Some transfers also depend on a key that they do not write, and some write in their else branch.
sub transfer
{
	my ($self) = @_;
	my $random = $self->{random};
	my ($payer, $payee) = $random->sample(2, @accounts);
	my ($checked, $written) = $random->sample(2, @registers);
	my %expected = map { $_ => $self->{latest}{$_} } $payer, $payee, $random->chance(30) ? $checked : ();
	my %change = ($payer => -$random->between(1, 9));
	$change{$payee} = -$change{$payer};
	my %writes = map { $_ => balance($expected{$_}) + $change{$_} . ':' . ++$self->{serial} } $payer, $payee;
	return $self->txn(transfer => \%expected, { writes => \%writes },
		{ gets => [ sort keys %expected ], $random->chance(30) ? (writes => { $written => $self->fresh_value }) : () });
}

sub balance { return $_[0] =~ /^(-?\d+):/ ? $1 : 0; }

# A transaction without checks, which nothing but its request ID keeps from taking effect twice.
sub overwrite
{
	my ($self) = @_;
	my %writes = map { $_ => $self->fresh_or_missing } $self->{random}->sample(3, @registers);
	return $self->txn(overwrite => {}, { gets => [ $self->{random}->sample(2, @accounts, @notes) ], writes => \%writes }, {});
}

sub audit
{
	my ($self) = @_;
	my $call = $self->txn(audit => {}, { gets => \@keys }, {});
	my $on_rows = $call->{on_rows};
	$call->{on_rows} = sub {
		my $transaction = $on_rows->(@_);
		my @values = @{ $transaction->{reads} }{@accounts};
		$self->anomaly("the balances of an audit do not add up to 0: @values") if sum0(map { balance($_) } @values) != 0;
		return $transaction;
	};
	return $call;
}

sub batch
{
	my ($self) = @_;
	my @names = $self->{random}->sample(3, keys_in('spread', @registers));
	my ($id, %writes) = ('r' . ++$self->{serial}, map { $_ => $self->fresh_value } @names);
	return { name => 'batch', id => $id,
		sql => "SELECT '=', paxos_batch(" . array(map { key_of($_) } @names) . ', ' . array(@writes{@names}) . ", 'spread', '$id')",
		on_rows => sub { $self->saw($_, $writes{$_}, $_[0][0] || undef) for @names; return { writes => \%writes } } };
}

sub put
{
	my ($self) = @_;
	my ($key, $value) = ($self->{random}->pick(@registers, @notes), $self->fresh_value);
	my $id = $key =~ /note/ ? undef : "r$self->{serial}";
	return { name => 'put', id => $id, $id ? () : (unrepeatable_write => [ $key, $value ]),
		sql => "SELECT '=', paxos_put(" . arguments($key, $value) . ($id ? ", '$id')" : ')'),
		on_rows => sub { return { writes => { $key => $self->saw($key, $value, $_[0][0]) } } } };
}

sub remove
{
	my ($self) = @_;
	my ($key, $id) = ($self->{random}->pick(@registers), 'r' . ++$self->{serial});
	return { name => 'delete', id => $id, sql => "SELECT '=', paxos_delete(" . arguments($key) . ", '$id')",
		on_rows => sub { return $_[0][0] eq 't' ? { present => [$key], writes => { $key => $self->saw($key, '') } } : { reads => { $key => '' } } } };
}

# A read of these keys by a function that returns rows.  Unless it is atomic, each key is a read of its own.
sub rows_read
{
	my ($self, $name, $function, $is_atomic, @names) = @_;
	my $on_rows = sub {
		my %reads = map { $_ => '' } @names;
		my @found = map { $_->[0] } @_;
		$self->anomaly("$function returned the keys @found") if "@found" ne join ' ', grep { my $key = $_; any { $_ eq $key } @found } sort @names;
		$reads{ $_->[0] } = $self->saw(@$_) for grep { exists $reads{ $_->[0] } } @_;
		return $is_atomic ? { reads => \%reads } : map { { reads => { $_ => $reads{$_} } } } @names;
	};
	return { name => $name, sql => "SELECT '=', partition || '/' || key, value, revision FROM $function", on_rows => $on_rows };
}

sub get
{
	my ($self) = @_;
	my $key = $self->{random}->pick(@keys);
	return $self->rows_read(get => 'paxos_get_row(' . arguments($key) . ')', 1, $key);
}

sub get_many
{
	my ($self) = @_;
	my @names = $self->{random}->chance(50) ? keys_in('spread') : $self->{random}->sample(3, keys_in('spread'));
	return $self->rows_read(get_many => 'paxos_get_many(' . array(map { key_of($_) } @names) . ", 'spread')", 1, @names);
}

sub range
{
	my ($self) = @_;
	my $partition = $self->{random}->pick(qw(whole whole spread));
	return $self->rows_read("range of $partition", "paxos_prefix('k', partition => '$partition')", $partition eq 'whole', keys_in($partition));
}

# Repeats a write that has succeeded, perhaps many moves ago, and most likely through another node.
sub repeat
{
	my ($self) = @_;
	my $first = $self->{random}->pick(@{ $self->{repeatable} }) or return;
	return { name => 'repeat', sql => $first->{sql},
		on_rows => sub { ($_[0][0] // '') eq $first->{answer} ? () : $self->anomaly("$first->{sql} returned $first->{answer}, and then $_[0][0]") } };
}

my @mix = ((\&transfer) x 6, (\&put, \&get, \&range, \&repeat, \&get_many) x 2, \&overwrite, \&audit, \&batch, \&remove);

sub next_call { my ($self) = @_; return $self->{is_draining} ? () : $self->{random}->pick(@mix)->($self); }

sub watch
{
	my ($self) = @_;
	my $on_rows = sub {
		for my $row (@_)
		{
			my ($kind, $key, $value, $revision, $seen) = @$row;
			$self->{watched_through} = $seen || undef;
			$self->{copy} = {} if $kind eq 'clear';
			$self->note_event('listing') if $kind eq 'clear';
			next if $kind ne 'put' && $kind ne 'delete';
			my $before = $self->{watched_revision}{$key} // 0;
			$self->anomaly("the watcher got $key at revision $before, and then at $revision") if $revision < $before;
			$self->{watched_revision}{$key} = $revision;
			local $self->{latest} = {};    # the watcher lags behind the other clients
			$self->{copy}{$key} = $kind eq 'put' ? $self->saw($key, $value, $revision) : '';
		}
		return;
	};
	return { name => 'watch', background => 1, on_rows => $on_rows,
		sql => "SELECT '=', kind, 'whole/' || key, value, revision, seen FROM paxos_watch(" . ($self->{watched_through} // 'NULL') . ", 'k', '1 s', 'whole')" };
}

# ---------------------------------------------------------------- sending and retrying

sub connect_anywhere
{
	my ($self) = @_;
	my $node = $self->{random}->pick(map { my $cluster = $_; map { [ $cluster, $_ ] } $cluster->up_ids } @{ $self->{clusters} });
	local $ENV{PGOPTIONS} = '-c paxoskv.commit_timeout=' . $self->{random}->pick(@{ $self->{timeouts} });
	return $node->[0]->client($node->[1]);
}

sub send_next
{
	my ($self, $client) = @_;
	my $call = $client->{call} //= $client->{source}->($self) or return;
	$client->{psql} //= $self->connect_anywhere;
	$call->{called} //= ++$self->{clock};
	$client->{psql}->send($call->{is_giving_up} ? "SELECT '=', outcome FROM paxos_outcome('$call->{id}', give_up => true)" : $call->{sql});
	return;
}

sub judge
{
	my ($self, $client, $answer) = @_;
	my ($call, $state, $random) = ($client->{call}, $answer->{state}, $self->{random});
	# If a session is terminated right after a statement, psql prints that message among the rows.
	my @rows = map { [ split /\t/, substr($_, 2), -1 ] } grep { /^=\t/ } @{ $answer->{rows} };
	$self->anomaly("$call->{sql} failed with $state: @{ $answer->{rows} }") if $state ne '00000' && !$is_refusal{$state} && !$is_unknown{$state};
	$self->note_event($state) if $state ne '00000';
	$client->{psql} = undef if $state ne '00000' || $random->chance(4);
	$client->{free_at} = time + ($state ne '00000' ? 0.1 : $self->{think_seconds} * $random->between(0, 200) / 100);

	if (delete $call->{is_giving_up})
	{
		$call->{outcome} = $rows[0][0] if $state eq '00000';
		return;
	}
	my $is_over = $state eq '00000' ? $self->succeeded($call, @rows) : $self->failed($call, $answer);
	delete $client->{call} if $is_over;
	return;
}

sub succeeded
{
	my ($self, $call, @rows) = @_;
	my %common = (called => $call->{called}, returned => ++$self->{clock}, sql => $call->{sql});
	push @{ $self->{calls} }, map { +{ %$_, %common } } $call->{on_rows}->(@rows);
	$self->note_event($call->{name});
	$self->note_event('success after an unknown outcome') if $call->{was_unknown};
	$self->anomaly("$call->{sql} succeeded after it was given up") if ($call->{outcome} // '') eq 'not applied';
	return 1 if !$call->{id};
	push @{ $self->{repeatable} }, { sql => $call->{sql}, answer => $rows[0][0] // '' };
	shift @{ $self->{repeatable} } if @{ $self->{repeatable} } > REPEATABLE_CALLS;
	return 1;
}

# Returns true if the call is over.  A refused write is left out of the history, so no order exists if it took effect.
sub failed
{
	my ($self, $call, $answer) = @_;
	my $is_unknown = $is_unknown{ $answer->{state} };
	push @{ $self->{pending_writes} }, $call if $is_unknown && $call->{unrepeatable_write};
	return 1 if !$call->{id};
	if (any { /the command was given up/ } @{ $answer->{rows} })
	{
		$self->anomaly("$call->{sql} was refused as given up") if !$call->{was_given_up} || ($call->{outcome} // '') eq 'applied';
		$self->note_event('given up');
		return 1;
	}
	return 1 if !$is_unknown && (!$call->{was_unknown} || !$is_refusal{ $answer->{state} });
	$call->{was_unknown} = 1;
	$call->{was_given_up} = $call->{is_giving_up} = 1 if !$call->{outcome} && $self->{random}->chance(15);
	return 0;
}

# ---------------------------------------------------------------- running and checking

sub describe
{
	my ($self) = @_;
	return join '', (map { "$_\n" } @{ $self->{anomalies} }, $self->summary),
	  (map { "waiting: $_->{call}{sql}\n" } grep { $_->{call} } @{ $self->{clients} }), map { $_->describe } @{ $self->{clusters} };
}

# Returns once each of these has happened again; by default, a transfer and a read of partition "whole".
sub make_progress
{
	my ($self, @names) = @_;
	my %before = map { $_ => $self->count($_) } @names = @names ? @names : ('transfer', 'range of whole');
	return $self->run_until("another @names", sub { all { $self->count($_) > $before{$_} } @names });
}

# Runs the clients without a break, so that a fault that follows at once finds calls in flight.
sub rush
{
	my ($self, $seconds) = @_;
	local $self->{think_seconds} = 0;
	$self->run($seconds);
	$self->send_next($_) for grep { !is_waiting($_) } @{ $self->{clients} };
	return;
}

# Waits for the outcome of all calls, reads all keys, and returns a line for each anomaly of this round.
sub end_round
{
	my ($self) = @_;
	local $self->{is_draining} = 1;
	my $is_drained = sub { !any { $_->{call} && !$_->{call}{background} } @{ $self->{clients} } };
	$self->run_until('the outcome of all calls', $is_drained);
	my $audits = $self->count('audit');
	$self->run_until('the last audit', sub { $self->count('audit') > $audits || !($self->{clients}[0]{call} //= $self->audit) });

	my $data = $self->{calls}[-1]{reads};
	my $has_caught_up = sub { all { ($self->{copy}{$_} // '') eq $data->{$_} } keys_in('whole') };
	$self->anomaly('the watcher has ' . $json->encode($self->{copy}) . ' instead of ' . $json->encode($data))
	  if !$self->run($self->{cluster}->patience, $has_caught_up);
	$self->check_order;
	return splice @{ $self->{anomalies} };
}

# A write without a request ID may take effect at any time after an unknown outcome, even in a later round.
sub take_seen_writes
{
	my ($self) = @_;
	my @seen;
	for my $call (splice @{ $self->{pending_writes} })
	{
		my ($key, $value) = @{ $call->{unrepeatable_write} };
		if (exists $self->{seen}{"$key=$value"}) { push @seen, { %$call{qw(called sql)}, returned => NEVER, writes => { $key => $value } }; }
		else { push @{ $self->{pending_writes} }, $call; }
	}
	return @seen;
}

sub check_order
{
	my ($self) = @_;
	my @transactions = (splice(@{ $self->{calls} }), $self->take_seen_writes);
	for my $transaction (grep { $_->{writes} } @transactions)
	{
		my %revisions = map { $_ => $self->{seen}{"$_=$transaction->{writes}{$_}"} } keys %{ $transaction->{writes} };
		$transaction->{revisions} = { map { $_ => $revisions{$_} } grep { defined $revisions{$_} } keys %revisions };
	}
	my ($end, $furthest) = find_order($self->{state}, @transactions);
	return $self->report_no_order($furthest, @transactions) if !$end;
	$self->{state} = $end;
	$self->{seen} = { map { $_ => $self->{seen}{$_} } map { "$_=$end->{values}{$_}" } @keys };
	return;
}

# The whole round goes to the test's log.
sub report_no_order
{
	my ($self, $furthest, @transactions) = @_;
	print '# the round began with ', $json->encode($self->{state}), "\n", map { '# ' . $json->encode($_) . "\n" } @transactions;
	return $self->anomaly(join "\n  ", 'no serial order explains the answers.  The longest one ends with ' . $json->encode($furthest->{state}),
		map { 'and cannot go on with ' . $json->encode($_) } @{ $furthest->{open} });
}

# Disconnects all clients.
sub finish
{
	my ($self) = @_;
	delete @$_{qw(psql call)} for @{ $self->{clients} };
	return;
}

1;
