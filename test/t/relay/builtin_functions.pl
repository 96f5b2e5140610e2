# A volatile built-in function pins its session unless src/physical/session/builtins.c lists it (M39).  This compares those lists with
# pg_proc.  If it fails on a new major version, add each new function to the right list there, or else here.

use strict;
use warnings;

use PaxosKV::Moving qw(ask);
use PaxosKV::Physical;
use Test::More;

# A slot can be temporary.  The last five are not meant for applications.
my @pinning = qw(
  pg_backup_start pg_backup_stop setseed
  pg_copy_logical_replication_slot pg_copy_physical_replication_slot pg_create_logical_replication_slot pg_create_physical_replication_slot
  pg_replication_origin_session_reset pg_replication_origin_session_setup pg_replication_origin_xact_reset pg_replication_origin_xact_setup
  pg_nextoid pg_stop_making_pinned_objects pg_sync_replication_slots plpgsql_validator);

my $cluster = PaxosKV::Physical->new(nodes => 1, conf => "paxoskv.relay_roles = 'boss'\n");
$cluster->query(1, 'CREATE ROLE boss LOGIN SUPERUSER');

# Each call is prepared for execution, but never made.  Handlers, triggers and the functions of pg_upgrade cannot be called.
my @calls = map { [ split /\|/ ] } split /\n/, $cluster->query(
	1, q{
	SELECT proname, format('SELECT %I(%s) LIMIT 0', proname, (
		SELECT string_agg(format('%s(SELECT NULL::%s)', CASE WHEN n = pronargs AND provariadic NOT IN (0, '"any"'::regtype) THEN 'VARIADIC ' END,
			CASE format_type(type, NULL) WHEN 'anyarray' THEN 'int[]' WHEN '"any"' THEN 'int' ELSE format_type(type, NULL) END), ', ' ORDER BY n)
		FROM unnest(proargtypes::oid[]) WITH ORDINALITY AS a (type, n)))
	FROM pg_proc
	WHERE oid < 16384 AND provolatile = 'v' AND proname !~ '^binary_upgrade_' AND NOT 'internal'::regtype = ANY (proargtypes)
		AND prorettype::regtype::text !~ 'trigger|handler'
	ORDER BY 1});
cmp_ok(scalar @calls, '>', 200, 'pg_proc has the volatile functions');

my $observer = PaxosKV::Wire->new($cluster->node(1));
my ($wire, %pins, @errors);
for my $call (@calls)
{
	my ($name, $sql) = @$call;
	$wire //= $cluster->wire(1, user => 'boss');
	my $answer = ask($wire, $sql);
	push @errors, "$sql: $answer" if $answer ne 'SELECT 0';
	next if !ask($observer, 'SELECT count(*) FROM paxoskv.pinned_sessions WHERE pid = ' . $wire->pid);
	$pins{$name} = 1;
	undef $wire;
}
my %exists = map { $_->[0] => 1 } @calls;
is(join("\n", @errors), '', 'a query can mention any of them');
is(join(' ', sort keys %pins), join(' ', sort grep { $exists{$_} } @pinning), 'only the expected ones pin a session');

done_testing();
