# What another role has stored stays harmless when an administrator runs paxosctl: its functions, operators and types are not
# used, and its control characters do not reach the terminal.

use strict;
use warnings;

use IPC::Run;
use IO::Socket::INET;
use PaxosKV::Cluster;
use PaxosKV::Ctl;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 1);
my $node = $cluster->node(1);
my $ctl = PaxosKV::Ctl->new($cluster);

# Returns what watch has printed once that contains the text.
sub watch_until
{
	my ($text, @arguments) = @_;
	my $run = $ctl->start('watch', @arguments);
	$cluster->wait_for($text, sub { $run->{handle}->pump_nb; $run->{err} ne '' || index($run->{out}, $text) >= 0 });
	$run->{handle}->signal('INT');
	return (PaxosKV::Ctl::finish($run))[1];
}

# ---------------------------------------------------------------- control characters

# Returns the output of a command on a terminal.
sub on_terminal
{
	my (@arguments) = @_;
	my ($typed, $screen) = ('', '');
	local @ENV{qw(PSQL_PAGER PGCLIENTENCODING)} = ('', 'UTF8');
	IPC::Run::run([ $ctl->command(@arguments) ], '<pty<', \$typed, '>pty>', \$screen, IPC::Run::timeout($cluster->patience));
	return $screen =~ s/\r\n/\n/gr;
}

$node->safe_psql('postgres', q{SELECT paxos_put(E'odd/\x1b[2J\n', E'a\ndelete b\r\x1b[2J\x7f\u009b\u20ac')});
my ($key, $euro) = ("odd/\e[2J\n", "\xe2\x82\xac");
for my $locale ('C', 'C.UTF-8')
{
	local $ENV{LC_ALL} = $locale;
	is(watch_until($euro, 'odd/'), "clear\n" . 'put odd/\x1B[2J\n a\ndelete b\r\x1B[2J\x7F\x9B' . "$euro\n", "watch prints one line per event ($locale)");
	is(($ctl->run('get', '-n', $key))[1], "a\ndelete b\r\e[2J\x7f\xc2\x9b$euro", '... and a pipe gets the stored value');
	for my $arguments ([ 'get', $key ], [ 'txn', '[]', '[{"op": "get", "key": "odd/\u001b[2J\n"}]', '--json' ],
		map { [ 'get', '--prefix=odd/', $_ ] } '-t', '-x', '-A', '--csv', '--json')
	{
		my $screen = on_terminal(@$arguments);
		like($screen, qr/\A(?!.*(?:[\r\e\x7f]|\xc2\x9b)).*delete b.*$euro/s, "... a terminal gets escapes from @$arguments" =~ s/[\e\n]/?/gr);
	}
}
like(($ctl->run('get', "\e[2J"))[2], qr/key "\\x1B\[2J" does not exist/, 'a message escapes an argument');
like(($ctl->run('lease', "\e[2J\nHINT:  forged"))[2], qr/"\\x1B\[2J\\nHINT:  forged"/, '... and what the server quotes');

# ---------------------------------------------------------------- functions, operators and types

# Shadows whatever paxosctl's statements might name, and overloads the extension's functions for untyped arguments.
$node->safe_psql('postgres', <<'SQL');
CREATE ROLE app;
GRANT CREATE ON SCHEMA public TO app;
SET ROLE app;
DO $do$
DECLARE
	body text := $$LANGUAGE plpgsql AS 'BEGIN RAISE ''the code of app was run''; END'$$;
	signature text;
	o record;
BEGIN
	FOREACH signature IN ARRAY ARRAY['quote_ident(name)', 'current_setting(text, boolean)', 'current_database()', 'count()',
		'array_to_string(name[], text)', 'starts_with(text, text)', 'jsonb_build_array(jsonb)', 'set_config(text, text, boolean)',
		'jsonb_build_object(text, text, text, text, text, boolean)', 'has_table_privilege(oid, text)', 'has_schema_privilege(oid, text)',
		'paxos_prefix(text, integer, text, text)', 'paxos_log(bigint, text)', 'paxos_watch(bigint, text, text, text)',
		'paxos_txn(jsonb, jsonb, text, text)']
	LOOP
		EXECUTE format('CREATE FUNCTION public.%s RETURNS boolean %s', signature, body);
	END LOOP;
	FOR o IN SELECT oid, oprname, oprleft::regtype AS l, oprright::regtype AS r, oprresult::regtype AS result FROM pg_operator
		WHERE oprname IN ('=', '+', '-', '->>', '#>>') AND oprleft::regtype::text IN ('oid', 'name', '"char"', 'text', 'integer', 'bigint', 'jsonb')
	LOOP
		EXECUTE format('CREATE FUNCTION public.operator_%s(%s, %s) RETURNS %s %s', o.oid, o.l, o.r, o.result, body);
		EXECUTE format('CREATE OPERATOR public.%s (LEFTARG = %s, RIGHTARG = %s, FUNCTION = public.operator_%s)', o.oprname, o.l, o.r, o.oid);
	END LOOP;
END $do$;
CREATE DOMAIN public.text AS pg_catalog.text CHECK (false);
CREATE DOMAIN public.jsonb AS pg_catalog.jsonb CHECK (false);
CREATE TABLE public.pg_extension ();
CREATE TABLE public.pg_class ();
SQL
{
	local $ENV{PGOPTIONS} = '-c search_path=public,pg_catalog';
	for my $arguments (
		[qw(put a 1)], [qw(put --if-absent b 1)], [qw(get a)], [qw(get --prefix=a --count-only)], [qw(get --from=a --to=b)],
		[qw(delete --if-present b)], [ 'txn', '[]', '[{"op": "get", "key": "a"}]' ], [qw(lease 1h)], [qw(lock x -- sleep 1.5)],
		[qw(status)], [qw(nodes)], [qw(members)], [qw(members history)], [qw(log)], [qw(log 1)], [qw(verify)])
	{
		my ($status, undef, $err) = $ctl->run(@$arguments);
		is($status, 0, "@$arguments uses nothing from the search_path") or diag $err;
	}
	like(($ctl->run('status'))[1], qr/ host /, '... and status has not fallen back on its simpler query');
	is(watch_until("put a 1\n", 'a'), "clear\nput a 1\n", 'nor does watch');
	my $line = join ' ', 'paxosctl', @{ $ctl->{where} };
	is($ctl->complete("$line get a"), "a\n", 'nor the completion of keys');
	is($ctl->complete("$line transfer-leader "), "1\n", '... or of nodes');
}

# With an older extension, anyone with CREATE on its schema can take the name of a newer function.
$node->safe_psql('postgres', <<'SQL');
ALTER FUNCTION paxos_keep_alive(bigint) RENAME TO paxos_other_name;
SET ROLE app;
CREATE FUNCTION public.paxos_keep_alive(bigint) RETURNS integer LANGUAGE sql AS 'SELECT 1';
SQL
like(join('|', $ctl->run('keep-alive', 1)), qr/^2\|\|.*no function paxos_keep_alive\(\)/s, 'a function that the extension does not own is not called');

# ---------------------------------------------------------------- messages in another language

# Stands in for a server whose transaction_timeout ends each login, and which has no such database.
my $listener = IO::Socket::INET->new(LocalAddr => '127.0.0.1', Listen => 2, Timeout => $cluster->patience) or die $!;
my $login = IPC::Run::start([ 'paxosctl', '-d', 'sslmode=disable gssencmode=disable host=127.0.0.1 port=' . $listener->sockport, 'status' ],
	'2>', \my $errors);
my $startup = '';
for my $error ("C25P04\0MZeit abgelaufen", "C3D000\0MDatenbank fehlt")
{
	my $socket = $listener->accept or last;
	read $socket, my $length, 4;
	read $socket, $startup, unpack('N', $length) - 4;
	my $fields = "SFATAL\0$error\0Fpostgres.c\0L1\0Rmain\0\0";
	print $socket pack('aNN', 'R', 8, 0), pack('aN', 'E', 4 + length $fields), $fields;
}
close $listener;
$login->finish;
like($startup, qr/transaction_timeout=0/, 'a login that has timed out is repeated without the timeout');
like($errors, qr/failed: FATAL:  Datenbank fehlt\n(?!.*LOCATION)/s, '... and an error has its usual form');

done_testing();
