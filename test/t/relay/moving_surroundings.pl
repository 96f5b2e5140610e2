# A move carries a session's defaults, rows and process IDs, or the session ends (M38, M39).

use strict;
use warnings;

use PaxosKV::Moving qw(ask check outcome);
use PaxosKV::Serving;
use PaxosKV::Wire qw(message query);
use Test::More;

my $cluster = PaxosKV::Serving->moving;
my $all = [ 1, 2, 3 ];
$cluster->change(
	join('', map { "CREATE ROLE $_ LOGIN IN ROLE apps;" } qw(tenant plain deputy)) . q{
	ALTER ROLE tenant SET app.tenant = 'old'; GRANT app TO deputy; ALTER ROLE deputy SET role = app;
	CREATE UNLOGGED TABLE staging (n int);
	CREATE TABLE routed (n int) PARTITION BY LIST (n); CREATE UNLOGGED TABLE leaf PARTITION OF routed DEFAULT;
	CREATE EXTENSION insert_username; ALTER FUNCTION insert_username STABLE; CREATE EXTENSION moddatetime;
	CREATE TABLE signed (name text); CREATE TRIGGER sign BEFORE INSERT ON signed FOR EACH ROW EXECUTE FUNCTION insert_username(name);
	CREATE TABLE dated AS SELECT now(); CREATE TRIGGER date BEFORE UPDATE ON dated FOR EACH ROW EXECUTE FUNCTION moddatetime(now);
	GRANT ALL ON staging, routed, signed, dated TO app;
	CREATE EXTENSION dblink;
	CREATE FUNCTION inlined(pid int) RETURNS bool LANGUAGE sql AS 'SELECT pg_cancel_backend(pid)'});
$cluster->configure(1, "timezone = 'Asia/Tokyo'\ndatestyle = 'iso, dmy'\napp.site = 'one'");
$cluster->configure(2, "timezone = 'America/New_York'\nbytea_output = escape\nlog_temp_files = 2");
$cluster->configure(3, "timezone = 'Europe/Rome'\napp.site = 'three'");

# ---------------------------------------------------------------- a switchover

my $show = 'SHOW timezone; SHOW datestyle; SHOW bytea_output; SHOW app.site';
my @keeps = ($show => 'Asia/Tokyo, ISO, DMY, hex, one');
my @moving = $cluster->sessions(
	$all,
	'the configuration file' => { after => [ @keeps, 'DISCARD ALL' => 'DISCARD ALL', @keeps ] },
	'a partial value among the options' => { login => { DateStyle => 'ISO' }, after => [@keeps] },
	"the role's defaults" => { login => { user => 'tenant' }, after => [ 'SHOW app.tenant; SHOW work_mem' => 'old, 4MB' ] },
	'custom settings without a value' => {
		before => [ 'SET a.b = 1; RESET a.b', "SELECT set_config('a.c', '1', true)" ],
		after => [ "SELECT current_setting('a.b') || current_setting('a.c') = ''" => 't' ]
	},
	'a trigger that is known to keep no state' => { before => ['UPDATE dated SET now = NULL'], after => [ 'SELECT 1' => 1 ] },
	'rows that were rolled back, temporary or replicated' => {
		before => [
			'BEGIN; INSERT INTO staging VALUES (1); ROLLBACK',
			'CREATE TEMP TABLE x ON COMMIT DROP AS SELECT 1',
			"CREATE TABLE t<#> AS SELECT string_agg(md5(i::text), '') FROM generate_series(1, 1000) AS i"
		],
		after => [ 'SELECT 1' => 1 ]
	});
my @unlogged = (answer => qr/^ended .*unlogged or local table/);
my @pinned = $cluster->sessions(
	$all,
	(map { ("INSERT INTO $_" => { before => ["INSERT INTO $_ VALUES (1)"], @unlogged }) } qw(staging routed)),
	COPY => { before => [ query('COPY staging FROM STDIN') . message('d', "1\n") . message('c', '') ], @unlogged },
	'CREATE TABLE AS' => { before => ['CREATE UNLOGGED TABLE t<#> AS SELECT 1'], @unlogged },
	'SET UNLOGGED' => { before => [ 'CREATE TABLE t<#> AS SELECT 1', 'ALTER TABLE t<#> SET UNLOGGED' ], @unlogged },
	'a function of an extension' => { before => ['SELECT dblink_get_connections()'], answer => qr/^ended .*left state in its process/ },
	'a trigger in C, whatever its volatility' => { before => ['INSERT INTO signed DEFAULT VALUES'], answer => qr/^ended .*left state in its process/ },
	map { ($_ => { before => [$_], answer => qr/^ended .*seed/ }) } 'SELECT setseed(0.5)', 'SET seed = 0.5');
my @ending = $cluster->sessions(
	$all,
	'a new custom default' => { login => { user => 'plain' }, after => [ "SELECT current_setting('app.tenant', true) IS NULL" => qr/^t$|^ended .*given a default/ ] },
	'a revoked default role' => { login => { user => 'deputy' }, after => [ 'SELECT 1' => qr/^ended .*permission denied to set role/ ] });
my @targets = $cluster->sessions([ @$all, @$all ], target => {});
$_->{told} = $_->pid for @targets[ 0 .. 2 ];
$_->{told} = ask($_, 'SELECT pg_backend_pid()') for @targets[ 3 .. 5 ];
my $caller = $cluster->wire(3);

# Returns what the call and each target's statement end with.
sub cancel_targets
{
	my ($primary, $call) = @_;
	$_->send(query('SELECT pg_sleep(1000)')) for @targets;
	$cluster->wait_for_sessions($primary, "wait_event = 'PgSleep'", scalar @targets);
	my @results = map { ask($caller, sprintf $call, $_->{told}) } @targets;
	$targets[$_]->cancel for grep { $results[$_] ne 't' } 0 .. $#targets;
	return join ' ', map { shift(@results) . outcome($_) } @targets;
}

my $canceled = join ' ', ('t57014') x @targets;
is(cancel_targets(1, 'SELECT pg_cancel_backend(%d)'), $canceled, 'pg_cancel_backend() takes the ID that a session was told');
my @direct = map { $_->pid } grep { $_->{id} == 1 } @pinned;    # These end in any case.
is($cluster->query(1, "SELECT count(*) FROM paxoskv.pinned_sessions WHERE usename = 'app' AND pid <> ALL ('{${\join ',', @direct}}')"),
	@pinned - @direct, 'paxoskv.pinned_sessions lists the pins');
$cluster->change("ALTER ROLE tenant SET app.tenant = 'new'; ALTER ROLE tenant SET work_mem = '9MB'; ALTER ROLE plain SET app.tenant = 1; REVOKE app FROM deputy");
$cluster->configure(1, "default_transaction_read_only = on\ndefault_tablespace = 'only_here'");
my $idle = $cluster->wire(3);
$cluster->PaxosKV::Moving::transfer(2);
is(ask($caller, 'SELECT pg_terminate_backend(' . $idle->pid . ')'), 't', 'pg_terminate_backend() finds an idle session right after a move');
$cluster->retire(1);
@targets = $cluster->survivors(@targets);
$canceled = join ' ', ('t57014') x @targets;
like(ask($idle, 'SELECT 1'), qr/^ended 57P01: .*administrator command/, '... and ends it');
is(cancel_targets(2, 'SELECT inlined(%d)'), $canceled, 'the IDs still work, also in a function');
is(cancel_targets(2, 'SET LOCAL jit_above_cost = 0; SELECT pg_cancel_backend(%d)'), $canceled, '... and in a query that would be compiled');
isnt(ask($cluster->wire(3, user => 'tenant'), "SELECT pg_terminate_backend($targets[-1]{told})"), 't', '... but not for another role');
check('after a switchover', @moving, @pinned, @ending);
@moving = $cluster->survivors(@moving);
is(ask($moving[0], 'CREATE TABLE later ()'), 'CREATE TABLE', "the old primary's read-only mode and tablespace stay there");
$cluster->configure(1, "default_transaction_read_only = off\ndefault_tablespace = ''");
is(ask($moving[0], 'SHOW log_temp_files'), '2kB', 'the new primary decides what it logs');

# ---------------------------------------------------------------- a reload, and a crash

my @unused = $cluster->sessions([ 1, 3 ], 'a session that has sent nothing' => { after => [ 'SHOW timezone; SHOW lock_timeout' => 'America/New_York, 1h' ] });
$cluster->configure(2, "lock_timeout = '1h'");
check('after a reload', @moving);
is(ask($moving[0], 'SHOW lock_timeout'), '1h', 'which still changes the other settings');
my @chosen = $cluster->sessions([ 1, 3 ],
	'unlogged rows in the last commit' =>
	  { chosen => 'WITH s AS (INSERT INTO staging VALUES (1)) INSERT INTO t VALUES (<#>)', answer => [ 'INSERT 0 1', qr/^ended/ ] });
$cluster->crash(2, @chosen);
check('after a crash', @chosen, @unused, grep { $_->{id} != 2 } @moving);
@targets = grep { $_->{id} != 2 } @targets;
is(cancel_targets(ask($caller, 'SHOW paxoskv.node_id'), 'SELECT pg_cancel_backend(%d)'), join(' ', ('t57014') x @targets), 'the IDs survive it');

my $next = ask($caller, 'SHOW paxoskv.node_id') == 1 ? 3 : 1;
$cluster->configure($_, 'default_transaction_read_only = on') for 1, 3;
$caller = $cluster->wire($next);
my $operator = PaxosKV::Wire->new($cluster->node($next), default_transaction_read_only => 'off');
$cluster->wait_for('a transfer', sub { ask($operator, "SELECT paxos_transfer_primary($next) > 0") eq 't' });
is(ask($caller, 'INSERT INTO t VALUES (1)'), '25006', 'a session stays read-only if all nodes are');

done_testing();
