# paxosctl by one command a call: what it prints in each form, its exit status, and what people type by mistake.

use strict;
use warnings;

use JSON::PP;
use PaxosKV::Cluster;
use PaxosKV::Ctl;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 3);
$cluster->wait_until_formed;
my $ctl = PaxosKV::Ctl->new($cluster);

# What a call prints, where it has to succeed.
sub out
{
	my (@arguments) = @_;
	my ($status, $out, $err) = $ctl->run(@arguments);
	die "paxosctl @arguments: $status\n$err" if $status ne '0';
	return $out;
}

# One call: its exit status, output and errors as they have to be; a pattern, or the whole text.
sub check
{
	my ($what, $arguments, $status, $out, $err) = @_;
	my @got = $ctl->run(@$arguments);
	is($got[0], $status, "$what: exit status $status") or diag $got[2];
	ref $out ? like($got[1], $out, '... its output') : is($got[1], $out, '... its output') if defined $out;
	like($got[2], $err, '... its message') if defined $err;
	return;
}

# ---------------------------------------------------------------- keys and values

chomp(my $revision = out('put', 'apple', 'green'));
is($cluster->query(2, "SELECT value, revision FROM paxos_get_row('apple')"), "green|$revision", 'put prints the revision');
check('get', [ 'get', 'apple' ], 0, "green\n", qr/^$/);
# Nothing listens on that port, and not every machine has IPv6, so this looks at where libpq has tried to connect.
like((run_command([ $ctl->{program}, '--timeout', 1, '-h', '[::1]:' . $cluster->peer_port(1), 'get', 'apple' ]))[1],
	qr/server at "::1", port ${\ $cluster->peer_port(1)} /, '-h takes an IPv6 address with a port');
is(out('increment', 'count') . out('increment', '--', 'count', -3), "1\n-2\n", 'increment prints the sum');
out('delete', 'count');
out('put', '--ttl', '400 days', 'code', 1);
like(out('ttl', 'code'), qr/^(9599|399 days)/, 'put --ttl');
out('put', '--ttl', '2h', '--if-present', 'code', 1);
out('increment', '--ttl', '5h', 'code');
like(out('ttl', 'code'), qr/^0(1:5|2:00)/, '... with a condition, and an increment keeps it');
out('delete', 'code');
out('increment', '--ttl', '5h', 'code');
like(out('ttl', 'code'), qr/^0(4:5|5:00)/, 'increment --ttl');
out('delete', 'code');
check('ttl of a key without one', [ 'ttl', 'apple' ], 1, '', qr/does not exist or has no TTL/);
check('a TTL and a lease', [ 'put', '--ttl', '1h', '--lease', 1, 'a', 1 ], 2, '', qr/cannot be used together/);

my @in_config = ('--partition', 'config');
out('keep-history', @in_config, '--max-bytes', '1MB', 'h/', '1 day');
like(out('histories', '-At'), qr{^config\|h/\|.*\|1048576\|}, 'keep-history');
out('keep-history', @in_config, 'h/', '2 days');
like(out('histories', '-At'), qr{^config\|h/\|(2 days|48:00:00)\|1048576\|}, '... keeps the limit on the size unless it is given');
out('put', @in_config, 'h/a', 'first');
chomp(my $earlier = out('put', @in_config, 'h/b', 'other'));
out('put', @in_config, 'h/a', 'second');
like(out('history', @in_config, '-At', 'h/a'), qr{^h/a\|\d+\|put\|first\|.*\nh/a\|\d+\|put\|second\|}, 'history');
is(out('get', @in_config, '--as-of', $earlier, 'h/a'), "first\n", 'get --as-of');
like(out('get', @in_config, '-At', '--as-of', $earlier, '--prefix', 'h/', '--limit', 1), qr{^h/a\|first\|\d+\n\z}, '... of a prefix');
is(out('get', @in_config, '--as-of', $earlier, '--from', 'h/b', '--to', 'h/c', '--count-only'), "1\n", '... and of a range');
is(out('get', @in_config, '--as-of', '2999-01-01 12:00+02', 'h/a'), "second\n", '... and of a time');
is(out('get', @in_config, '--as-of', '2999-01-01', '--prefix', 'h/', '--count-only'), "2\n", '... also for a prefix');
out('drop-history', @in_config, 'h/');
is(out('histories', '-At'), '', 'drop-history');
out('clear', 'config');
check('increment of a text', [ 'increment', 'apple' ], 2, '', qr/is not an integer/);
check('get of an absent key', [ 'get', 'nokey' ], 1, '', qr/^paxosctl: key "nokey" does not exist$/);
check('... quietly', [ '-q', 'get', 'nokey' ], 1, '', qr/^$/);
for my $key ("it's", 'a "b"', ' ', "two\nlines", "\$x `y`", '%s\\n', "caf\xc3\xa9", '-- x', "'; DROP TABLE x; --")
{
	out('put', '--', $key, $key);
	is(out('get', '--no-newline', '--', $key), $key, 'a key and value ' . encode_json([$key]));
}
check("etcdctl's order of words", [ 'get', 'flags/', '--prefix', @$_ ], 2, '', qr/HINT:.*--prefix flags\//) for [], ['--csv'];
check('a key like an option', [ 'put', '-5', 'x' ], 2, '', qr/unknown option -5\nHINT:  Put -- before/);
check('... behind --', [ 'put', '--', '-5', '-x' ], 0, qr/^\d+$/);
check('an empty value', [ 'put', 'empty', '' ], 0, qr/^\d+$/);
check('... is there', [ 'get', 'empty' ], 0, "\n");
check('an empty key', [ 'put', '', 'x' ], 2, '', qr/must not be empty/);

for my $value ("with a newline\n", 'without', '', "\r\n\n", 'x' x 3_000_000)
{
	my ($status, undef, $err) = $ctl->run_with($value, 'put', 'file');
	is("$status$err", 0, 'a value of ' . length($value) . ' bytes from standard input');
	ok(out('get', '-n', 'file') eq $value, '... is the same when it comes back');
}
my ($status, $out, $err) = $ctl->run_with("a\0b", 'put', 'zero');
like("$status $err", qr/^2 .*zero byte.*\nHINT:.*--binary/, 'a value with a zero byte is refused');
($status, $out, $err) = $ctl->run_with('x' x 9_000_000, 'put', 'large');
like("$status $err", qr/^2 /, '... and one that is too long');
is($cluster->get(1, $_), '', "... and $_ is not there") for qw(zero large);

check('delete', [ 'delete', 'empty' ], 0, "1\n");
check('... of what is not there', [ 'delete', 'empty' ], 1, "0\n");

# ---------------------------------------------------------------- conditions

check('put if absent', [ 'put', '--if-absent', 'lock', 'me' ], 0, qr/^\d+$/);
check('... which it is no more', [ 'put', '--if-absent', 'lock', 'you' ], 1, '', qr/condition is false/);
chomp($revision = out('get', '--json', 'lock') =~ s/.*"revision": (\d+).*/$1/sr);
check('put if it has this revision', [ 'put', '--if-revision', $revision, 'lock', 'me again' ], 0, qr/^\d+$/);
check('... which it has no more', [ 'put', '--if-revision', $revision, 'lock', 'you' ], 1, '');
check('put if it has this value', [ 'put', '--if-value', 'me again', 'lock', 'still me' ], 0, qr/^\d+$/);
check('put if it is there', [ 'put', '--if-present', 'nokey', 'x' ], 1, '');
check('delete if it has this value', [ 'delete', '--if-value', 'me', 'lock' ], 1, '');
is(out('get', 'lock'), "still me\n", '... nothing of which was done');
check('delete if it is there', [ 'delete', '--if-present', 'lock' ], 0, "1\n");
check('two conditions', [ 'put', '--if-absent', '--if-value', 'x', 'lock', 'x' ], 2, '', qr/paxosctl txn/);
check('a transaction', [ 'txn', '[{"key": "a", "exists": false}]', '[{"op": "put", "key": "a", "value": 1}]' ], 0, qr/"succeeded": true/);
check('... whose check does not hold', [ 'txn', '[{"key": "a", "exists": false}]', '[]', '[{"op": "get", "key": "a"}]' ], 1,
	qr/"value": "1".*"succeeded": false/);

# ---------------------------------------------------------------- many keys, in each form

out('put', "flags/$_", "value $_") for qw(c a b);
check('a prefix', [ 'get', '--prefix', 'flags/' ], 0, qr/^ +key +\| +value +\| revision \n-+\+-+\+-+\n flags\/a \| value a \| +\d+\n.*\(3 rows\)\n/s);
check('keys alone', [ 'get', '--prefix', 'flags/', '--keys-only', '-At' ], 0, "flags/a\nflags/b\nflags/c\n");
check('... ended by zero bytes', [ 'get', '--prefix', 'flags/', '--keys-only', '-At0' ], 0, "flags/a\0flags/b\0flags/c\0");
check('csv', [ 'get', '--prefix=flags/', '--csv', '--limit', 1 ], 0, qr/^key,value,revision\nflags\/a,value a,\d+\n$/);
check('csv of nothing', [ 'get', '--prefix=none', '--csv' ], 0, "key,value,revision\n");
check('from and to', [ 'get', '--from', 'flags/a', '--to', 'flags/c', '-AtF', ';' ], 0, qr/^flags\/a;value a;\d+\nflags\/b;value b;\d+\n$/);
check('a count', [ 'get', '--prefix', 'flags/', '--count-only' ], 0, "3\n");
my @rows = map { decode_json($_) } split /\n/, out('get', '--prefix', '', '--json', '--long');
is(scalar(@rows), $cluster->query(1, 'SELECT count(*) FROM paxoskv.data'), 'JSON has a line a row, whatever the keys are');
is((grep { $_->{key} eq "two\nlines" } @rows)[0]{value}, "two\nlines", '... and values as they are');
like($rows[0]{revision}, qr/^\d+$/, '... and numbers');
check('a row of one key', [ 'get', 'apple', '-x' ], 0, qr/^key +\| apple$/m);
check('an empty prefix and a key', [ 'get', 'apple', '--prefix', '' ], 2, '', qr/get requires exactly one of/);
check('a limit that is no number', [ 'get', '--prefix', '', '--limit', '1e3' ], 2, '', qr/--limit must be a non-negative integer, not "1e3"/);
check('another partition', [ 'put', '--partition', 'other', 'apple', 'red' ], 0, qr/^\d+$/);
check('... is another one', [ 'get', '--partition', 'other', 'apple', '--consistency', 'local' ], 0, "red\n");
check('... and is cleared', [ 'clear', 'other' ], 0, "1\n");

# What reads only the beginning ends it, and a write is done whether its answer was read or not.
$cluster->query(1, "SELECT paxos_batch(array_agg('many/' || i), array_agg(repeat('x', 100))) FROM generate_series(1, 20000) AS i");
is(`@{[ join ' ', map { "'$_'" } $ctl->command('get', '--prefix', 'many/', '-At') ]} | head -n 1 | cut -c1-7`, "many/1|\n", 'a pipe that is closed');
($status) = run_shell('put', 'full', '1', '>/dev/full');
is($status, 0, 'a write whose answer can not be printed is done');
is($cluster->get(1, 'full'), 1, '... it is');
my $put = join ' ', map { "'$_'" } $ctl->command('-q', 'put', 'unread', '1');
is(`{ { $put 2>/dev/null; echo \$? >&2; } | true; } 2>&1`, "0\n", '... nor where nobody reads it');
($status, $err) = run_shell('get', 'full', '>/dev/full');
like("$status $err", qr/^2 .*No space left/, '... and a read is not');

sub run_shell
{
	my (@words) = @_;
	my $redirect = pop @words;
	my $error = PostgreSQL::Test::Utils::tempdir() . '/error';
	system(join(' ', map { "'$_'" } $ctl->command(@words)) . " $redirect 2>$error");
	return ($? >> 8, slurp_file($error));
}

# ---------------------------------------------------------------- request ids

my @put = ('put', '--request-id', 'my put', 'counted', '1');
is(out(@put), out(@put), 'a repeated request id gives the first answer');
check('its outcome', [ 'outcome', 'my put' ], 0, "applied\n");
check('one that nobody used', [ 'outcome', 'never' ], 3, "unknown\n");
check('... given up', [ 'outcome', '--give-up', 'never' ], 1, "not applied\n");
check('... and so refused', [ 'put', '--request-id', 'never', 'x', 'y' ], 2, '', qr/given up/);

# ---------------------------------------------------------------- nodes

check('status', [ 'status', '-At' ], 0, qr/^1\|.*\n2\|.*\n3\|.*\n$/);
check('nodes', [ 'nodes', '--json' ], 0, qr/^\{"node_id": 1, "address": "127/);
check('members', ['members'], 0, qr/^ +3 \| 127.* \| voter \| /m);
check('the history of members', [ 'members', 'history' ], 0, qr/epoch/);
check('verify', ['verify'], 0, qr/\| t\n.*\| t\n.*\| t\n/s);
check('the log', [ 'log', '--limit', 3 ], 0, qr/ fence +\| .*/);
check('the log from a slot on', [ 'log', '1', '--limit', 1, '-At' ], 0, qr/^1\|noop/);
check('snapshots', ['snapshots'], 0, qr/\(0 rows\)/);
check('trim, with several nodes', ['trim'], 2, '', qr/HINT:  Specify a single host with --host/);
check('a leader', [ 'transfer-leader', 2 ], 0, "2\n");
check('a node that is none', [ 'members', 'remove', 'x' ], 2, '', qr/non-negative integer, not "x"/);
check('a node that is not there', [ 'members', 'remove', 9 ], 2, '', qr/9/);
my $one = PaxosKV::Ctl->new($cluster, 1);
is(($one->run('trim'))[0], 0, 'trim of one node');

# ---------------------------------------------------------------- mistakes, and servers that are none

check('no such command', ['del'], 2, '', qr/unknown command "del"\nHINT:.*help delete/);
check('too much', [ 'put', 'a', 'b', 'c' ], 2, '', qr/usage: paxosctl put KEY \[VALUE\]/);
check('an option of another command', [ 'get', 'a', '--if-absent' ], 2, '', qr/get does not accept --if-absent/);
check('a database without it', [ '-d', 'template1', 'get', 'a' ], 2, '', qr/not installed in database "template1"\nHINT:  .*--dbname 'postgres'/);
check('a role that may not', [ '-U', 'nobody else', '-w', 'get', 'a' ], 2, '', qr/nobody else/);
{
	local $ENV{PGOPTIONS} = '-c default_transaction_read_only=on';
	check('a server that only reads', [ 'put', 'read only', 'x' ], 2, '', qr/read-only/);
}
my $connstr = $cluster->node(2)->connstr('postgres');
is(`'$one->{program}' -d "$connstr" get apple`, "green\n", 'a connection string');
{
	local $ENV{PGHOST} = $cluster->node(2)->host;
	local $ENV{PGPORT} = $cluster->node(2)->port;
	is(`'$one->{program}' get apple`, "green\n", 'the environment');
	my $services = PostgreSQL::Test::Utils::tempdir() . '/services';
	append_to_file($services, "[store]\nhost=$ENV{PGHOST}\nport=$ENV{PGPORT}\n");
	local $ENV{PGSERVICEFILE} = $services;
	local $ENV{PGPORT} = 1;
	is(`'$one->{program}' -d service=store get apple`, "green\n", 'a service file');
	like(`LC_ALL=C '$one->{program}' get apple 2>&1`, qr/port 1|PGSQL\.1/, '... without which the port is another one');
}
$cluster->node(1)->safe_psql('postgres', "ALTER ROLE CURRENT_USER SET search_path = pg_temp");
is(out('get', 'apple'), "green\n", 'the functions are found whatever the search_path');
$cluster->node(1)->safe_psql('postgres', 'ALTER ROLE CURRENT_USER RESET search_path');

done_testing();
