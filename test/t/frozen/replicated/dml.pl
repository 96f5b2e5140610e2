# Replicated tables (W): defined once, written on any node by ordinary SQL, the same everywhere; what PostgreSQL would say on
# one server is said here, also where another node was faster.

use strict;
use warnings;

use PaxosKV::Cluster;
use PaxosKV::Tables qw(pad_table);
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 3);

# Statements see their own node's tables, so all nodes are waited for.
sub define
{
	$cluster->query(1, 'SELECT paxos_define(' . PaxosKV::Cluster::quote($_[0]) . ')');
	$cluster->wait_until_equal;
	return;
}

# On each node the same, when all have applied what there is.
sub everywhere
{
	my ($query, $expected, $what) = @_;
	$cluster->wait_until_equal;
	is($cluster->query($_, $query), $expected, "$what: node $_") for $cluster->ids;
	return;
}

sub refused
{
	my ($id, $statement, $state, $words, $what) = @_;
	my $answer = $cluster->answer($id, $statement);
	is($answer->{state}, $state, $what);
	like($answer->{err}, $words, '... and the message says why');
	return;
}

# A client's statements, each of which has to succeed.
sub all_ok
{
	my ($client, @statements) = @_;
	for my $statement (@statements)
	{
		my $answer = $client->ask($statement);
		die "$statement: $answer->{state} " . join("\n", @{ $answer->{rows} }) if $answer->{state} ne '00000';
	}
	return;
}

# ---------------------------------------------------------------- definitions and single statements

define('CREATE TABLE orders (id bigserial PRIMARY KEY, item text NOT NULL, amount int DEFAULT 1, made timestamptz DEFAULT clock_timestamp())');
is($cluster->query(2, q{INSERT INTO replicated.orders (item) VALUES ('pear'), ('fig') RETURNING item}), "pear\nfig",
	'INSERT on another node than the one that defined the table');
$cluster->query(3, q{INSERT INTO replicated.orders (item) VALUES ('plum')});
everywhere('SELECT item FROM replicated.orders ORDER BY item', "fig\npear\nplum", 'rows');
is($cluster->query(1, 'SELECT count(DISTINCT id) FROM replicated.orders'), 3, 'numbers of two nodes differ');
my $rows = $cluster->query(1, 'SELECT * FROM replicated.orders ORDER BY id');
everywhere('SELECT * FROM replicated.orders ORDER BY id', $rows, 'defaults are computed once');
is($cluster->query(1, q{UPDATE replicated.orders SET amount = amount + 1 WHERE item <> 'fig' RETURNING amount}), "2\n2", 'UPDATE');
is($cluster->query(3, q{WITH gone AS (DELETE FROM replicated.orders WHERE item = 'fig' RETURNING item) SELECT item || '!' FROM gone}),
	'fig!', 'DELETE in WITH');
is($cluster->query(1, q{PREPARE add (int) AS UPDATE replicated.orders SET amount = amount + $1 RETURNING amount; EXECUTE add (1); EXECUTE add (-1)}),
	"3\n3\n2\n2", 'EXECUTE');
everywhere('SELECT sum(amount) FROM replicated.orders', 4, 'changes');
is($cluster->query(2, q{SELECT name, rows FROM paxoskv.tables}), 'orders|2', 'paxoskv.tables');

# ---------------------------------------------------------------- blocks

my $client = $cluster->patient_client(2);
all_ok($client, 'BEGIN', q{INSERT INTO replicated.orders (item) VALUES ('kiwi')}, 'SAVEPOINT a',
	q{UPDATE replicated.orders SET amount = 100}, 'ROLLBACK TO a', q{UPDATE replicated.orders SET amount = 7 WHERE item = 'kiwi'},
	q{UPDATE replicated.orders SET amount = amount + 1 WHERE item = 'kiwi'}, q{DELETE FROM replicated.orders WHERE item = 'plum'},
	'SAVEPOINT b', q{SET extra_float_digits = 0});
is($cluster->query(2, 'SELECT count(*) FROM replicated.orders'), 2, 'nobody sees it before COMMIT');
is($client->ask('COMMIT')->{state}, '00000', 'COMMIT');
everywhere('SELECT item, amount FROM replicated.orders ORDER BY item', "kiwi|8\npear|2", 'the block, with savepoints');
is($client->ask('SHOW extra_float_digits')->{value}, 0, 'SET in the block lasts');
all_ok($client, 'BEGIN', 'DELETE FROM replicated.orders', 'ROLLBACK');
is($cluster->query(2, 'SELECT count(*) FROM replicated.orders'), 2, 'ROLLBACK');

my ($one, $other) = map { $cluster->patient_client($_) } 1, 3;

# The SQLSTATEs of their COMMITs, in this order.  Node 3 applies nothing meanwhile: it would end a session that is in its way (W8).
sub commit_both
{
	$cluster->wait_until_equal;
	my $apply = $cluster->worker_pid(3, 'apply');
	kill 'STOP', $apply;
	my $first = $one->ask('COMMIT');
	my $slot = $cluster->status(1, 'applied_slot');
	my $second;
	$other->send('COMMIT');
	$cluster->wait_for('the second command', sub { ($second = $other->await(0)) || $cluster->status(1, 'applied_slot') > $slot });
	kill 'CONT', $apply;
	return map { $_->{state} } $first, $second // $other->await($cluster->patience);
}

all_ok($_, 'BEGIN', q{UPDATE replicated.orders SET amount = amount + 10 WHERE item = 'pear'}) for $one, $other;
my @states = commit_both();
is($states[0], '00000', 'of two blocks that change one row the first commits');
is($states[1], '40001', '... and the other is told to try again');
everywhere(q{SELECT amount FROM replicated.orders WHERE item = 'pear'}, 12, 'no update is lost');

# ---------------------------------------------------------------- constraints

define('CREATE TABLE seats (seat int PRIMARY KEY, person text UNIQUE)');
$cluster->query(1, q{INSERT INTO replicated.seats VALUES (1, 'ann'), (2, 'bob')});
refused(2, q{INSERT INTO replicated.seats VALUES (3, 'ann')}, '23505', qr/duplicate key/, 'a unique name');
all_ok($one, 'BEGIN', q{UPDATE replicated.seats SET person = NULL WHERE seat = 1},
	q{UPDATE replicated.seats SET person = 'ann' WHERE seat = 2}, q{UPDATE replicated.seats SET person = 'bob' WHERE seat = 1}, 'COMMIT');
everywhere('SELECT * FROM replicated.seats ORDER BY seat', "1|bob\n2|ann", 'two rows swap unique values');
all_ok($one, 'BEGIN', q{INSERT INTO replicated.seats VALUES (10, 'eve')});
all_ok($other, 'BEGIN', q{INSERT INTO replicated.seats VALUES (11, 'eve')});
is(join(' ', commit_both()), '00000 40001', 'of two that take one name the second fails');

define('CREATE TABLE parents (id int PRIMARY KEY)');
define('CREATE TABLE children (id int PRIMARY KEY, parent int REFERENCES parents ON DELETE CASCADE)');
$cluster->query(1, 'INSERT INTO replicated.parents SELECT generate_series(1, 4)');
$cluster->wait_until_equal;
$cluster->query(2, 'INSERT INTO replicated.children VALUES (1, 1), (2, 1), (3, 2)');
refused(3, 'INSERT INTO replicated.children VALUES (9, 9)', '23503', qr/foreign key/, 'a child without a parent');
$cluster->query(3, 'DELETE FROM replicated.parents WHERE id = 1');
everywhere('SELECT id FROM replicated.children', 3, 'ON DELETE CASCADE');
all_ok($one, 'BEGIN', 'DELETE FROM replicated.parents WHERE id = 3');
all_ok($other, 'BEGIN', 'INSERT INTO replicated.children VALUES (4, 3)');
is(join(' ', commit_both()), '00000 40001', 'a parent is deleted here and gets a child there');
all_ok($one, 'BEGIN', 'INSERT INTO replicated.children VALUES (5, 4)');
all_ok($other, 'BEGIN', 'DELETE FROM replicated.parents WHERE id = 4');
is(join(' ', commit_both()), '00000 40001', '... and the other way round');
everywhere('SELECT count(*) FROM replicated.children LEFT JOIN replicated.parents AS p ON p.id = parent WHERE p.id IS NULL', 0, 'no orphans');

# PostgreSQL's two ways to compress: only one gets this text into an index, and apply has the other one on all nodes.
my $long = q{SELECT 100, string_agg(chr(i), '') || repeat('x', 5000) FROM generate_series(1000, 1600) AS i};
refused(1, "SET default_toast_compression = lz4; INSERT INTO replicated.seats $long", '54000', qr/index row size/, 'a value too long for an index');
all_ok($one, 'BEGIN', 'SET LOCAL default_toast_compression = lz4', "INSERT INTO replicated.seats $long");
is($one->ask('COMMIT')->{state}, '40001', '... which its own node took');
define('CREATE FUNCTION plain(text) RETURNS text IMMUTABLE RETURN lower($1)');
define('CREATE FUNCTION plainer(text) RETURNS text IMMUTABLE RETURN plain($1)');
define('CREATE INDEX plainer ON seats (plainer(person))');
$cluster->query(2, q{SET search_path = replicated; INSERT INTO seats VALUES (100, 'Max'); DELETE FROM seats WHERE seat = 100});
define('DROP INDEX plainer');
everywhere('SELECT count(*) FROM replicated.seats WHERE seat = 100', 0, 'an index whose function calls another one');

# ---------------------------------------------------------------- isolation

define('CREATE TABLE doctors (name text PRIMARY KEY, on_call boolean)');
$cluster->query(1, q{INSERT INTO replicated.doctors VALUES ('ann', true), ('bob', true)});
$cluster->wait_until_equal;
for my $client ([ $one, 'ann' ], [ $other, 'bob' ])
{
	all_ok($client->[0], 'BEGIN ISOLATION LEVEL SERIALIZABLE', 'SELECT count(*) FROM replicated.doctors WHERE on_call',
		"UPDATE replicated.doctors SET on_call = false WHERE name = '$client->[1]'");
}
is(join(' ', commit_both()), '00000 40001', 'SERIALIZABLE: no write skew between nodes');
all_ok($other, 'BEGIN ISOLATION LEVEL REPEATABLE READ', 'SELECT 1 FROM replicated.doctors');
$cluster->query(1, 'UPDATE replicated.doctors SET on_call = NOT on_call');
$cluster->wait_until_equal;
is($other->ask('UPDATE replicated.doctors SET on_call = true')->{state}, '40001', 'REPEATABLE READ: a row that has changed since the snapshot');
$other->ask('ROLLBACK');

# ---------------------------------------------------------------- paxos_execute()

like($cluster->query(2, q{SELECT paxos_execute('INSERT INTO replicated.seats VALUES ($1, $2) RETURNING person', ARRAY['20', 'zoe'])}),
	qr/"rows": 1, "returned": \[\{"person": "zoe"\}\], "revision": \d+/, 'paxos_execute() with parameters');
my $call = q{SELECT paxos_execute('UPDATE replicated.orders SET amount = amount + 1 RETURNING now()', request_id => 'r1')};
my $first = $cluster->query(1, $call);
my $amount = $cluster->query(1, 'SELECT sum(amount) FROM replicated.orders');
is($cluster->query(3, $call), $first, 'a repeated request has the first answer');
everywhere('SELECT sum(amount) FROM replicated.orders', $amount, '... and no second effect');
refused(1, q{SELECT paxos_execute('DELETE FROM replicated.orders', request_id => 'r1')}, '22023', qr/belongs to another command/, 'another statement under one id');

# ---------------------------------------------------------------- definitions amid rows

define('ALTER TABLE orders ADD COLUMN note text');
define(q{ALTER TABLE orders ADD COLUMN state text DEFAULT 'new'});
define('ALTER TABLE orders DROP COLUMN made');
define('CREATE INDEX ON orders (item)');
define(q{CREATE TYPE color AS ENUM ('red', 'green')});
define('ALTER TABLE orders ADD COLUMN color color, ADD COLUMN tags text[]');
define('ALTER TABLE orders RENAME TO purchases');
$cluster->query(2, q{UPDATE replicated.purchases SET color = 'green', tags = ARRAY['a b', 'ü"'], note = repeat('x', 100000)});
everywhere('SELECT count(*), min(state), min(color), min(tags), min(length(note)) FROM replicated.purchases', '2|new|green|{"a b","ü\""}|100000', 'columns come and go');
$cluster->query(3, q{UPDATE replicated.purchases SET amount = 1});
everywhere('SELECT min(length(note)) FROM replicated.purchases', 100000, 'a long value that is not changed');
is($cluster->query(1, 'SELECT bool_and(agrees) FROM paxos_verify()'), 't', 'paxos_verify() finds the same rows on all nodes');

# ---------------------------------------------------------------- what is refused

refused(1, q{SELECT paxos_define('CREATE TABLE t (a int)')}, '0A000', qr/without a primary key/, 'a table without a primary key');
refused(1, q{SELECT paxos_define('CREATE TABLE t (a regclass PRIMARY KEY)')}, '0A000', qr/of type regclass/, 'a type whose text depends on the node');
pad_table($cluster, 'seats');
refused(1, q{SELECT paxos_define('ALTER TABLE seats ADD COLUMN t timestamptz DEFAULT clock_timestamp()')}, '0A000', qr/mutable default/, 'a default that nodes would compute alone');
refused(1, q{SELECT paxos_define('ALTER TABLE seats ADD CHECK (lower(person) = person)')}, '0A000', qr/depends on the database's locale/, 'a condition that nodes could judge differently for the rows that there are');
refused(1, q{SELECT paxos_define('DROP TABLE seats; DROP TABLE parents')}, '0A000', qr/one statement/, 'two definitions');
refused(1, q{SELECT paxos_define('CREATE TABLE public.t (a int PRIMARY KEY)')}, '0A000', qr/outside schema/, 'another schema');
refused(1, q{SELECT paxos_define('CREATE TABLE t (a int PRIMARY KEY) PARTITION BY RANGE (a)')}, '0A000', qr/partitions/, 'a partitioned table');
$cluster->query(1, $_) for q{CREATE TYPE shade AS ENUM ('dark')}, 'CREATE TABLE only_here (a int)', q{CREATE FUNCTION only_here(text) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT 1'};
refused(1, q{SELECT paxos_define('CREATE TABLE t (a int PRIMARY KEY, b public.shade)')}, '0A000', qr/depends on type (public\.)?shade/, 'a type that other nodes may not have');
refused(1, q{SELECT paxos_define('CREATE TABLE t (LIKE public.only_here)')}, '0A000', qr/in another schema/, '... columns of such a table');
refused(1, q{SELECT paxos_define('ALTER TABLE seats ALTER person TYPE int USING public.only_here(person)')}, '0A000', qr/calls a local function/, '... a function');
define('ALTER TABLE seats ALTER seat TYPE bigint USING seat + 0');
refused(1, q{SELECT paxos_define('CREATE POLICY p ON seats TO pg_monitor USING (true)')}, '0A000', qr/policy for specific roles/, '... a role');
refused(1, q{SELECT paxos_define('CREATE TABLE t (a timestamptz PRIMARY KEY CHECK (a < now()))')}, '0A000', qr/replicate mutable constraint/, 'a constraint that nodes would judge at other times');
refused(1, q{SELECT paxos_define('CREATE UNIQUE INDEX ON seats (lower(person))')}, '0A000', qr/unique index that depends on the database's locale/, 'a unique index that nodes with other locales would judge differently');
refused(1, q{SELECT paxos_define('CREATE UNIQUE INDEX ON seats (plain(person))')}, '0A000', qr/depends on the database's locale/, '... by a function of its own');
define('CREATE DOMAIN names AS text');
define('CREATE TABLE named (name names PRIMARY KEY)');
$cluster->query(2, q{INSERT INTO replicated.named VALUES ('ann')});
define(q{ALTER DOMAIN names ADD CHECK (VALUE <> '')});
refused(1, q{SELECT paxos_define($$ALTER DOMAIN names ADD CHECK (VALUE <> 'ann')$$)}, '23514', qr/violate the new constraint/, 'a CHECK of a domain that rows break');
refused(1, q{SELECT paxos_define('ALTER DOMAIN names ADD CHECK (lower(VALUE) = VALUE)')}, '0A000', qr/depends on the database's locale/, '... that nodes with other locales would judge differently');
refused(1, q{SELECT paxos_define('ALTER DOMAIN names ADD CHECK (now() < $$2100-01-01$$)')}, '0A000', qr/mutable constraint of domain/, '... at other times');
define('ALTER DOMAIN names ADD CONSTRAINT soon CHECK (now() < $$2100-01-01$$) NOT VALID');
refused(1, q{SELECT paxos_define('ALTER DOMAIN names VALIDATE CONSTRAINT soon')}, '0A000', qr/mutable constraint of domain/, '... later');
refused(1, q{SELECT paxos_define('ALTER TABLE seats ALTER person TYPE names')}, '0A000', qr/mutable constraint of domain/, '... for a column that gets that type');
refused(1, q{SELECT paxos_define('ALTER TABLE seats ADD COLUMN name names')}, '0A000', qr/mutable constraint of domain/, '... or a new one');
define('ALTER TABLE seats DROP padding');
refused(3, q{INSERT INTO replicated.named VALUES ('')}, '23514', qr/names_check/, 'a CHECK of a domain is there on all nodes');
define('CREATE UNIQUE INDEX lower ON seats (lower(person COLLATE "C"))');
define('DROP INDEX lower');
refused(1, q{BEGIN; SELECT paxos_define('CREATE TABLE t (a int PRIMARY KEY)')}, '25001', qr/transaction block/, 'a definition in a block');
refused(1, 'CREATE TABLE replicated.t (a int PRIMARY KEY)', '42501', qr/paxos_define/, 'a definition on one node');
refused(1, 'ALTER TABLE replicated.seats ADD COLUMN b int', '42501', qr/paxos_define/, '... ALTER TABLE');
refused(1, 'CREATE INDEX ON replicated.seats (person)', '42501', qr/paxos_define/, '... CREATE INDEX');
refused(1, 'DROP TABLE replicated.seats', '42501', qr/paxos_define/, '... DROP TABLE');
refused(1, 'CREATE TABLE mine (a int REFERENCES replicated.seats)', '42501', qr/paxos_define/, 'a foreign key of one node');
refused(1, 'TRUNCATE replicated.seats', '42501', qr/TRUNCATE/, 'TRUNCATE');
refused(1, 'CREATE TABLE mine () INHERITS (replicated.seats)', '42501', qr/paxos_define/, 'inheritance of one node');
refused(1, 'BEGIN; REINDEX TABLE replicated.seats', '42501', qr/REINDEX in a transaction block/, 'REINDEX in a block');
$cluster->query(1, "$_ replicated.seats") for 'VACUUM FULL', 'REINDEX TABLE';
refused(1, $_, '0A000', qr/without CONCURRENTLY/, $_) for 'REINDEX TABLE CONCURRENTLY replicated.seats', 'REINDEX SCHEMA CONCURRENTLY replicated', 'REINDEX (CONCURRENTLY) DATABASE postgres';
refused(1, 'BEGIN; LOCK replicated.seats', '42501', qr/LOCK/, 'LOCK');
refused(1, 'SELECT * FROM replicated.seats FOR UPDATE', '42501', qr/FOR UPDATE/, 'FOR UPDATE');

$cluster->query(1, 'CREATE TABLE mine (a int)');
$cluster->query(1, q{CREATE FUNCTION f() RETURNS void LANGUAGE sql AS 'DELETE FROM replicated.seats'});
refused(1, 'SELECT f()', '0A000', qr/BEGIN and COMMIT/, 'a function outside of a block');
$cluster->query(1, q{CREATE FUNCTION note() RETURNS int LANGUAGE sql AS 'INSERT INTO mine VALUES (1) RETURNING a'});
refused(1, 'INSERT INTO replicated.seats SELECT 77, note()::text', '0A000', qr/changes to table "mine"/, 'what a single statement does to another table');
refused(1, q{SELECT paxos_execute('SELECT note()')}, '0A000', qr/changes to table "mine"/, '... or paxos_execute()');
refused(1, 'DO $$ BEGIN DELETE FROM replicated.seats; END $$', '0A000', qr/BEGIN and COMMIT/, 'DO');
refused(1, 'BEGIN; DELETE FROM replicated.seats; INSERT INTO mine VALUES (1); COMMIT', '0A000', qr/changes to table "mine"/, 'a change of another table in the block');
refused(1, 'BEGIN; CREATE TEMP TABLE t (a int); DELETE FROM replicated.seats; COMMIT', '0A000', qr/changes to table/, 'a temporary table');
refused(1, 'BEGIN; DELETE FROM replicated.seats; NOTIFY x; COMMIT', '0A000', qr/NOTIFY/, 'NOTIFY');
refused(1, q{BEGIN; DELETE FROM replicated.seats; SELECT pg_notify('x', ''); COMMIT}, '0A000', qr/NOTIFY/, '... by its function');
refused(1, 'WITH a AS (DELETE FROM replicated.seats RETURNING seat) INSERT INTO mine SELECT seat FROM a', '0A000', qr/multi-writer and local tables/, 'both in one statement');
refused(1, 'BEGIN; DELETE FROM replicated.seats; COMMIT AND CHAIN', '0A000', qr/AND CHAIN/, 'COMMIT AND CHAIN');
everywhere('SELECT count(*) FROM replicated.seats', 4, 'none of it did anything');
is($cluster->query(1, 'BEGIN; SELECT f(); COMMIT; SELECT count(*) FROM replicated.seats') =~ s/\s//gr, 0, 'the function in a block');

# ---------------------------------------------------------------- idle transactions in the way

$cluster->query(1, q{INSERT INTO replicated.seats VALUES (1, 'ann'), (2, 'bob')});
$cluster->wait_until_equal;
my $idle = $cluster->client(2);
all_ok($idle, 'BEGIN', q{UPDATE replicated.seats SET person = 'idle' WHERE seat = 1});
$cluster->query(1, q{UPDATE replicated.seats SET person = 'new' WHERE seat = 1});
is($cluster->query(2, q{SELECT paxos_put('a', 'b') > 0}), 't', 'an idle transaction that holds a row stops nobody');
like($idle->ask('COMMIT')->{state}, qr/^(25P03|lost)$/, '... and its session ends');
everywhere('SELECT person FROM replicated.seats WHERE seat = 1', 'new', 'the row');
$idle = $cluster->client(2);
all_ok($idle, 'BEGIN', q{COPY replicated.seats (seat) FROM PROGRAM 'echo 60'});
$cluster->query(1, 'INSERT INTO replicated.seats VALUES (60)');
is($cluster->query(2, q{SELECT paxos_put('a', 'c') > 0}), 't', '... nor one that has copied rows');

# ---------------------------------------------------------------- nodes die

$cluster->kill($_) for $cluster->ids;
$cluster->start($_) for $cluster->ids;
$cluster->wait_until_formed;
$cluster->query($_, "INSERT INTO replicated.purchases (item) VALUES ('after $_')") for $cluster->ids;
everywhere('SELECT count(*) FROM replicated.purchases', 5, 'all nodes killed at once');
is($cluster->query(1, 'SELECT bool_and(agrees) FROM paxos_verify()'), 't', '... and all have the same');

unlike(slurp_file($cluster->node($_)->logfile), qr/ leak:/, "nothing leaks on node $_") for $cluster->ids;

done_testing();
