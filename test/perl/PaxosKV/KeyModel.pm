package PaxosKV::KeyModel;

# Draws random calls on keys, leases and locks, and predicts their answers.  It follows the manual, and shares no code with the server.
#
#   my $model = PaxosKV::KeyModel->new(partition => 'p');
#   my $call = $model->draw_write;    # { sql => an expression, and expected => its value as JSON, or errors => [ SQLSTATEs ] }
#   ok(PaxosKV::KeyModel::matches($call->{expected}, $answer));
#
# Revisions cannot be predicted.  Each write makes a "version", which takes the first revision that is reported for it, provided
# that this is higher than any that the key had before.
#
# The permitted differences between paths are those of "The same on every path" in docs/using/transactions.md, and are selected by two flags:
#
#   deferred   writes have no revision or time until commit(), and ranges cannot be deleted
#   split      a call on several keys may report no revision or time for its own writes, and ranges cannot be deleted

use strict;
use warnings;

use JSON::PP;
use Math::BigInt;

my $json = JSON::PP->new->canonical->allow_nonref;
my @keys = ('a', 'a/1', 'a/2', "b'", 'm', 'm/1', 'z');
my @values = ('0', '1', '10', '-7', ' +08 ', '100', '42', '', 'pear', 'pears', '1.5', '-2.5e1', '9223372036854775807', '-9223372036854775808');

sub new
{
	my ($class, %options) = @_;
	return bless { rows => {}, highest => {}, pending => [], leases => [], attached => {}, %options }, $class;
}

sub pick { my @choices = @_; return $choices[ rand @choices ]; }
sub boolean { my ($truth) = @_; return $truth ? JSON::PP::true : JSON::PP::false; }
sub literal { my ($text) = @_; return defined $text ? "'" . $text =~ s/'/''/gr . "'" : 'NULL'; }

# A function in the expected value judges that part of the answer.
sub matches
{
	my ($expected, $got) = @_;
	return $expected->($got) if ref $expected eq 'CODE';
	return 0 if ref $expected ne ref $got || defined $expected != defined $got;
	return @$expected == @$got && !grep { !matches($expected->[$_], $got->[$_]) } keys @$expected if ref $got eq 'ARRAY';
	return keys %$expected == keys %$got && !grep { !matches($expected->{$_}, $got->{$_}) } sort keys %$expected if ref $got eq 'HASH';
	return ($expected // '') eq ($got // '');
}

sub invoke
{
	my ($self, $function, @arguments) = @_;
	my $ttl = $self->{ttl} ? ", ttl => '$self->{ttl} hours'" : '';
	return "$function(" . join(', ', map { literal($_) } @arguments) . "$ttl, partition => '$self->{partition}')";
}

# ---------------------------------------------------------------- keys

# TTLs are in hours, so no key expires during a test.
sub store
{
	my ($self, $key, $value, $ttl) = @_;
	my $version = { key => $key, above => $self->{highest}{$key} // 0, is_pending => 1 };
	push @{ $self->{pending} }, $version;
	$self->{written}{$key} = 1;
	$self->{rows}{$key} = { value => "$value", ttl => $ttl, version => $version, created => ($self->{rows}{$key} // {})->{created} // $version };
	return $version;
}

sub remove
{
	my ($self, @names) = @_;
	$self->{written}{$_} = 1 for @names;
	return scalar grep { defined } delete @{ $self->{rows} }{@names};
}

sub savepoint { my ($self) = @_; return { %{ $self->{rows} } }; }
sub roll_back { my ($self, $savepoint) = @_; $self->{rows} = {%$savepoint}; return; }

sub commit
{
	my ($self) = @_;
	$_->{is_pending} = 0 for splice @{ $self->{pending} };
	for my $key (keys %{ $self->{written} })
	{
		my ($row, $changes) = ($self->{rows}{$key}, $self->{changes}{$key} //= []);
		push @$changes, $row if ($row // 0) != ($changes->[-1] // 0);
	}
	$self->{written} = {};
	return;
}

# Returns what to expect of something that is decided when the version is committed.
sub once_committed
{
	my ($self, $version, $is_right) = @_;
	my $must_be_null = $version->{is_pending} && $self->{deferred};
	my $may_be_null = $must_be_null || $version->{is_pending} && $self->{split} && $self->{has_several_keys};
	return sub { my ($got) = @_; return defined $got ? !$must_be_null && $is_right->($got) : $may_be_null; };
}

sub revision_of
{
	my ($self, $version) = @_;
	return $self->once_committed(
		$version,
		sub {
			my ($got) = @_;
			$self->{highest}{ $version->{key} } = $got if $got > ($self->{highest}{ $version->{key} } // 0);
			return $got > $version->{above} && $got == ($version->{revision} //= $got);
		});
}

sub row_of
{
	my ($self, $key) = @_;
	my %names = (key => $key, partition => $self->{partition});
	my $row = $self->{rows}{$key} or return %names;
	return (%names, value => $row->{value}, revision => $self->revision_of($row->{version}),
		create_revision => $self->revision_of($row->{created}),
		written_at => $self->once_committed($row->{version}, sub { $_[0] gt '2020' }));
}

sub value_of { my ($self, $key) = @_; return ($self->{rows}{$key} // {})->{value}; }

sub increment
{
	my ($self, $key, $by, $ttl) = @_;
	my ($old) = ($self->value_of($key) // 0) =~ /^ *([-+]?\d+) *\z/ or return push @{ $self->{errors} }, '22P02';
	my $sum = Math::BigInt->new($old =~ s/^\+?0*(?=\d)//r) + $by;
	return push @{ $self->{errors} }, '22003' if $sum > '9223372036854775807' || $sum < '-9223372036854775808';
	$self->store($key, $sum, ($self->{rows}{$key} // {})->{ttl} // $ttl);
	return "$sum";
}

sub can_delete_ranges { my ($self) = @_; return !$self->{deferred} && !$self->{split}; }
sub with_prefix { my ($prefix) = @_; return grep { index($_, $prefix) == 0 } @keys; }
sub between { my ($start, $end) = @_; return grep { $_ ge $start && $_ lt $end } @keys; }

# ---------------------------------------------------------------- reads

sub rows_call
{
	my ($self, $call, $limit, @names) = @_;
	my @rows = map { +{ $self->row_of($_) } } grep { $self->{rows}{$_} } @names;
	splice @rows, $limit if defined $limit && $limit < @rows;
	# The server has different code for a function in FROM and in the select list.
	my $source = pick("$call AS r", "(SELECT $call AS r) AS s");
	return { sql => "(SELECT coalesce(jsonb_agg(r), '[]') FROM $source)", expected => \@rows };
}

sub read_all { my ($self) = @_; return $self->rows_call($self->invoke('paxos_prefix', ''), undef, @keys); }

# The keys with these prefixes must have a history.  A move can leave the revisions before it unreadable.
sub history_prefixes { return qw(a m); }

sub read_history
{
	my ($self) = @_;
	my $key = pick(map { with_prefix($_) } history_prefixes());
	my $changes = $self->{changes}{$key} // [];
	my $then = $self->{moves} ? 'h.value' : "(SELECT value FROM paxos_as_of(h.revision, h.key, partition => '$self->{partition}'))";
	splice @$changes, 0, -3 if @$changes > 3;
	return {
		sql => "ARRAY(SELECT jsonb_build_array(kind, value, $then, role = session_user) FROM "
		  . '(SELECT * FROM ' . $self->invoke('paxos_history', $key) . ' ORDER BY revision DESC LIMIT 3) AS h)',
		expected => [ map { [ $_ ? ('put', $_->{value}, $_->{value}) : ('delete', undef, undef), JSON::PP::true ] } reverse @$changes ]
	};
}

sub draw_read
{
	my ($self) = @_;
	my ($key, $other, $prefix, $limit) = (pick(@keys), pick(@keys), pick('', 'a', 'a/', 'm'), pick(undef, 0 .. 3));
	return pick(
		sub { +{ sql => $self->invoke('paxos_get', $key), expected => $self->value_of($key) } },
		sub { +{ sql => 'round(extract(epoch FROM ' . $self->invoke('paxos_ttl', $key) . ') / 36000) * 10', expected => ($self->{rows}{$key} // {})->{ttl} } },
		sub { $self->rows_call($self->invoke('paxos_get_row', $key), undef, $key) },
		sub { $self->rows_call($self->invoke('paxos_get_many', "{$key,$other,$key}"), undef, grep { $_ eq $key || $_ eq $other } @keys) },
		sub { $self->rows_call($self->invoke('paxos_prefix', $prefix, $limit), $limit, with_prefix($prefix)) },
		sub { $self->rows_call($self->invoke('paxos_range', $key, $other, $limit), $limit, between($key, $other)) })->();
}

# ---------------------------------------------------------------- paxos_txn()

# Returns a check, and whether it holds.
sub draw_check
{
	my ($self) = @_;
	my ($key, $value, $compare, $kind) = (pick(@keys), pick(@values), pick(qw(= != < > <= >=)), pick(qw(exists value number revision lease)));
	my %holds = map { $_ => 1 } @{ { '=' => [0], '!=' => [ -1, 1 ], '<' => [-1], '>' => [1], '<=' => [ -1, 0 ], '>=' => [ 0, 1 ] }->{$compare} };
	my %check = (key => $key, partition => $self->{partition});
	my $row = $self->{rows}{$key};
	my $revision = $row ? $row->{version}{revision} : 0;
	my $lease = pick(@{ $self->{leases} });
	if ($kind eq 'lease' && $lease)
	{
		my $number = pick(0 + $lease->{number}, "$lease->{number}");
		return ($lease->{lock} ? { lock => $lease->{lock}, token => $number } : { lease => $number }, $lease->{hours});
	}
	return ({ %check, value => "$value", compare => $compare }, $row && $holds{ $row->{value} cmp $value }) if $kind eq 'value';
	if ($kind eq 'number')
	{
		my $number = pick(-25, 0, 1.5, 8, 9, 42, 100);
		my $order = !$row ? undef : $compare =~ /^!?=/ ? $row->{value} cmp "@{[ $number + 0 ]}" : $row->{value} =~ /\d/ ? $row->{value} <=> $number : undef;
		return ({ %check, value => 0 + $number, compare => $compare }, defined $order && $holds{$order});
	}
	if ($kind eq 'revision' && defined $revision && !$self->{written}{$key})
	{
		my $number = $revision + pick(0, 1);
		return ({ %check, revision => 0 + $number, compare => $compare }, $holds{ $revision <=> $number });
	}
	my $exists = pick(0, 1);
	return ({ %check, exists => boolean($exists) }, !$row == !$exists);
}

sub draw_operation
{
	my ($self, $key) = @_;
	my @ttl = @{ pick([], [], [ ttl => 360_000 ], [ ttl => '200 hours' ]) };
	my @choices = ([ put => key => $key, value => '' . pick(@values), @ttl ], [ delete => key => $key ], [ get => key => $key ],
		[ increment => key => $key, by => pick(1, -3), @ttl ]);
	push @choices, [ delete_prefix => prefix => $key ] if $self->can_delete_ranges;
	return { partition => $self->{partition}, op => @{ pick(@choices) } };
}

sub run_operation
{
	my ($self, $operation) = @_;
	my ($op, $key) = @$operation{qw(op key)};
	my $ttl = { 360_000 => 100, '200 hours' => 200 }->{ $operation->{ttl} // '' };
	return { %$operation, deleted => $self->remove(with_prefix($operation->{prefix})) } if $op eq 'delete_prefix';
	return { %$operation, deleted => boolean($self->remove($key)) } if $op eq 'delete';
	return { %$operation, exists => boolean($self->{rows}{$key}), $self->row_of($key) } if $op eq 'get';
	$self->store($key, $operation->{value}, $ttl) if $op eq 'put';
	$self->increment($key, $operation->{by}, $ttl) if $op eq 'increment';
	return { %$operation{qw(op key partition)}, $op eq 'increment' ? $self->row_of($key) : () };
}

sub draw_txn
{
	my ($self) = @_;
	my @checks = map { [ $self->draw_check ] } 1 .. pick(0 .. 2);
	local $self->{has_several_keys} = 1;
	my @few_keys = map { pick(@keys) } 1 .. 2;
	my @branches = map { [ map { $self->draw_operation(pick(@few_keys)) } 1 .. pick(1 .. 5) ] } 1 .. 2;
	my $succeeds = !grep { !$_->[1] } @checks;
	return (
		'paxos_txn(' . join(', ', map { literal($json->encode($_)) } [ map { $_->[0] } @checks ], @branches) . ')',
		{
			succeeded => boolean($succeeds),
			revision => $self->once_committed({ is_pending => 1 }, sub { $_[0] > 0 }),
			results => [ map { $self->run_operation($_) } @{ $branches[ $succeeds ? 0 : 1 ] } ]
		});
}

# ---------------------------------------------------------------- writes

sub draw_batch
{
	my ($self) = @_;
	my %pairs = map { pick(@keys) => '' . pick(@values) } 1 .. 3;
	local $self->{has_several_keys} = 1;
	my @revisions = map { $self->revision_of($self->store($_, $pairs{$_})) } sort keys %pairs;
	# A deferred batch returns 0 instead of NULL.
	return ($self->invoke('paxos_batch_json', $json->encode(\%pairs)), sub { my ($got) = @_; !grep { !$_->($got || undef) } @revisions });
}

# The call is one function, which also takes a request ID.
sub draw_write
{
	my ($self) = @_;
	my ($key, $other, $value, $by) = (pick(@keys), pick(@keys), pick(@values), pick(1, 5, -2));
	my ($old, $before) = ($self->value_of($key), $self->savepoint);
	my $guess = pick($old, undef, pick(@values));
	my $ttl = pick(undef, undef, 100, 200);
	my $put_if = sub { boolean($_[0] && $self->store($key, $value, $_[1])) };
	my $with_ttl = sub { local $self->{ttl} = $ttl; $self->invoke(@_) };
	my @choices = (
		sub { $with_ttl->('paxos_put', $key, $value), $self->revision_of($self->store($key, $value, $ttl)) },
		sub { $self->invoke('paxos_delete', $key), boolean($self->remove($key)) },
		sub { $with_ttl->('paxos_increment', $key, $by), $self->increment($key, $by, $ttl) },
		sub { $with_ttl->('paxos_insert', $key, $value), $put_if->(!defined $old, $ttl) },
		sub { $self->invoke('paxos_update', $key, $value), $put_if->(defined $old) },
		sub { $self->invoke('paxos_cas', $key, $guess, $value), $put_if->(literal($guess) eq literal($old)) },
		sub { $self->draw_batch }, (sub { $self->draw_txn }) x 5);
	push @choices, sub { $self->invoke('paxos_delete_range', $key, $other), $self->remove(between($key, $other)) }
	  if $self->can_delete_ranges;
	local $self->{errors} = [];
	my ($sql, $expected) = pick(@choices)->();
	$self->roll_back($before) if @{ $self->{errors} };
	$self->commit if !$self->{deferred};
	return { sql => $sql, @{ $self->{errors} } ? (errors => $self->{errors}) : (expected => $expected) };
}

# ---------------------------------------------------------------- leases and locks

# None expires during a test.  "hours" is the TTL, or 0 once it has ended.
sub new_lease
{
	my ($self, %lease) = @_;
	unshift @{ $self->{leases} }, \%lease;
	splice @{ $self->{leases} }, 3 if @{ $self->{leases} } > 3;
	my $above = $self->{last_lease} // 0;
	return sub { my ($got) = @_; return $got && $got > $above && $got == ($self->{last_lease} = $lease{number} //= $got); };
}

sub end_lease
{
	my ($lease) = @_;
	return boolean($lease && delete $lease->{hours});
}

sub hours_left { my ($lease) = @_; return "round(extract(epoch FROM paxos_keep_alive($lease)) / 3600)"; }

# Only the transaction that took a lock can lock it again, which changes the TTL.  A later one is like any other client.
sub draw_lock
{
	my ($self) = @_;
	my @hours = map { pick(1 .. 3) } 1 .. 3;
	my @calls = map { "paxos_try_lock('$self->{partition}', '$_ hours')" } @hours;
	delete $self->{own_lock};
	return ($calls[0], undef) if $self->{lock} && $self->{lock}{hours};
	my $token = $self->new_lease(lock => $self->{partition}, hours => $hours[2]);
	$self->{lock} = $self->{own_lock} = $self->{leases}[0];
	return ("ARRAY[$calls[0], $calls[1], " . hours_left($calls[2]) . ']', [ $token, $token, $hours[2] ]);
}

# Keys with a lease must lie in the first shard, so they have a partition of their own.
sub draw_lease_call
{
	my ($self) = @_;
	my ($key, $hours, $lease) = (pick(qw(x y)), pick(1 .. 3), pick(@{ $self->{leases} }, $self->{lock} // ()));
	my ($attached, $leased) = ($self->{attached}, "partition => '$self->{partition} leased'");
	my $value = pick(q{''}, 7, q{'{}'::jsonb});
	my @choices = (
		sub { "paxos_lease('$hours hours')", $self->new_lease(hours => $hours) },
		(sub { $self->draw_lock }) x 2,
		sub { "paxos_unlock('$self->{partition}')", end_lease(delete $self->{own_lock}) },
		sub { "paxos_put('$key', '', $leased) > 0", boolean($attached->{$key} = { hours => 'forever' }) },
		sub { "ARRAY(SELECT key FROM paxos_range($leased))", [ grep { $attached->{$_}{hours} } sort keys %$attached ] });
	push @choices, (sub { "paxos_end_lease($lease->{number})", end_lease($lease) }) x 2,
	  sub { hours_left($lease->{number}), $lease->{hours}, !$lease->{hours} },
	  sub { "paxos_lease_put($lease->{number}, '$key', $value, $leased) > 0", boolean($lease->{hours} && ($attached->{$key} = $lease)), !$lease->{hours} }
	  if $lease;
	my ($sql, $expected, $has_ended) = pick(@choices)->();
	return { sql => $sql, $has_ended ? (errors => ['42704']) : (expected => $expected) };
}

1;
