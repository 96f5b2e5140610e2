# docs/frozen/adopting.md: a plain server with data and a write load becomes a cluster, and loses nothing when it is killed.
# Then a schema is adopted on the formed cluster, and everything is let go again.

use strict;
use warnings;

use IPC::Run;
use PaxosKV::Ctl;
use PaxosKV::Primary;
use Test::More;

my $cluster = PaxosKV::Primary->new(
	nodes => 1, grows => 1, start => 0, replicate => 0,
	conf => "paxoskv.relay_roles = 'app'\n");
$cluster->node(1)->append_conf('postgresql.conf', "shared_preload_libraries = ''\n");
$cluster->start(1);

# The two schemas depend on each other.
$cluster->query(1, <<'SQL');
CREATE ROLE app LOGIN PASSWORD 'apple';
CREATE ROLE readers;
CREATE ROLE analyst LOGIN IN ROLE readers;
ALTER ROLE app SET search_path = public, "Bill""ing";
CREATE EXTENSION citext;
CREATE SCHEMA "Bill""ing" AUTHORIZATION app;
GRANT CREATE ON SCHEMA public TO app;
SET ROLE app;
CREATE TYPE "Bill""ing".tier AS ENUM ('free', 'paid');
CREATE TABLE customers (id serial PRIMARY KEY, email citext UNIQUE, tier "Bill""ing".tier DEFAULT 'free', total int NOT NULL DEFAULT 0,
	dropped int, note text);
ALTER TABLE customers DROP dropped;
CREATE TABLE "Bill""ing".orders (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, customer int NOT NULL REFERENCES customers,
	amount int CHECK (amount > 0));
CREATE TABLE journal (entry text, at timestamptz DEFAULT now()) PARTITION BY HASH (entry);
CREATE TABLE journal_0 PARTITION OF journal FOR VALUES WITH (MODULUS 2, REMAINDER 0);
CREATE TABLE journal_1 PARTITION OF journal FOR VALUES WITH (MODULUS 2, REMAINDER 1);
CREATE INDEX ON journal (at);
CREATE FUNCTION "Bill""ing".record() RETURNS trigger LANGUAGE plpgsql
	AS 'BEGIN INSERT INTO public.journal VALUES (NEW.id); RETURN NEW; END';
CREATE TRIGGER record AFTER INSERT ON "Bill""ing".orders FOR EACH ROW EXECUTE FUNCTION "Bill""ing".record();
CREATE VIEW unbalanced AS SELECT id FROM customers AS c
	WHERE total <> (SELECT coalesce(sum(amount), 0) FROM "Bill""ing".orders WHERE customer = c.id);
INSERT INTO customers (email, note) SELECT 'User' || i || '@shop', repeat('ü', i) FROM generate_series(1, 500) AS i;
CREATE MATERIALIZED VIEW emails AS SELECT email FROM customers;
COMMENT ON TABLE customers IS 'a comment; with a \ and a '' in it';
GRANT USAGE ON SCHEMA "Bill""ing" TO readers;
GRANT SELECT ON ALL TABLES IN SCHEMA public, "Bill""ing" TO readers;
ALTER DEFAULT PRIVILEGES IN SCHEMA "Bill""ing" GRANT SELECT ON TABLES TO readers;
SQL

# Less common objects, which pg_dump writes in ways of their own.
$cluster->query(1, <<'SQL');
CREATE EXTENSION btree_gist;
COMMENT ON SCHEMA "Bill""ing" IS 'money';
CREATE DOMAIN positive AS int CHECK (VALUE > 0);
CREATE TYPE pair AS (a positive, b text[]);
CREATE TYPE span AS RANGE (subtype = float8);
CREATE CAST (pair AS span) WITH INOUT;
CREATE FUNCTION price("Bill""ing".tier) RETURNS int LANGUAGE sql RETURN 5;
CREATE CAST ("Bill""ing".tier AS int) WITH FUNCTION price AS IMPLICIT;
CREATE VIEW prices AS SELECT tier + 1 AS price FROM customers;
CREATE TABLE typed OF pair;
CREATE TABLE parent (id int PRIMARY KEY, p pair, twice int GENERATED ALWAYS AS (id * 2) STORED);
CREATE TABLE early_child (own text) INHERITS (parent);
ALTER TABLE parent ADD late int DEFAULT 7;
CREATE TABLE child (own text) INHERITS (parent);
INSERT INTO parent VALUES (-1, (1, '{a}'));
INSERT INTO child (id, own) VALUES (2, 'mine');
INSERT INTO early_child (id, own) VALUES (3, 'first');
ALTER TABLE parent ADD CHECK (id > 0) NOT VALID;
CREATE TABLE reordered (at timestamptz, entry text);
CREATE TABLE events (entry text, at timestamptz, UNIQUE (entry)) PARTITION BY LIST (entry);
ALTER TABLE events ATTACH PARTITION reordered DEFAULT;
INSERT INTO events VALUES ('one', now());
CREATE TABLE bookings (room int, during span, EXCLUDE USING gist (room WITH =, during WITH &&));
INSERT INTO bookings VALUES (1, '[1,2)');
ALTER TABLE bookings ENABLE ROW LEVEL SECURITY, REPLICA IDENTITY FULL;
CREATE POLICY own ON bookings TO analyst USING (room = 1);
CREATE STATISTICS both_columns ON id, late FROM parent;
CREATE VIEW grouped AS SELECT id, p FROM parent GROUP BY id;
CREATE MATERIALIZED VIEW unpopulated AS SELECT 1 AS one WITH NO DATA;
CREATE UNLOGGED TABLE cache (a int);
CREATE SEQUENCE countdown INCREMENT -1;
CREATE AGGREGATE product(int) (sfunc = int4mul, stype = int);
CREATE RULE keep AS ON DELETE TO typed DO INSTEAD NOTHING;
GRANT SELECT ON parent TO app WITH GRANT OPTION;
SET ROLE app;
GRANT SELECT (id) ON parent TO analyst;
SQL

$cluster->node(1)->append_conf('postgresql.conf', "shared_preload_libraries = 'paxoskv'\n");
$cluster->stop(1);
$cluster->start(1);

# Each transaction locks the tables in the opposite order of their creation, and prints its order once it has committed.
sub start_load
{
	my ($id, $customer) = @_;
	my $node = $cluster->node($id);
	my $load = { out => '', err => '' };
	my $transaction = qq{INSERT INTO orders (customer, amount) VALUES ($customer, 1) RETURNING id \\gset\n}
	  . "SELECT pg_sleep(0.01) \\gset\nUPDATE customers SET total = total + 1 WHERE id = $customer;";
	my $script = $node->basedir . "/load$customer.sql";
	PaxosKV::Cluster::write_lines($script, ("BEGIN;\n$transaction\nCOMMIT;\n\\echo :id") x 30000);
	$load->{handle} = IPC::Run::start(
		[ $node->installed_command('psql'), '-XAtq', '-v', 'ON_ERROR_STOP=1', '-U', 'app', '-d', $node->connstr('postgres'), '-f', $script ],
		'>', "$script.out", '2>', "$script.err");
	$load->{script} = $script;
	return $load;
}

sub acknowledged { return map { PostgreSQL::Test::Utils::slurp_file("$_->{script}.out") =~ /^(\d+)\n/mg } @_; }
sub errors { return join '', map { PostgreSQL::Test::Utils::slurp_file("$_->{script}.err") } @_; }

sub wait_for_commits
{
	for my $load (@_)
	{
		my $before = () = acknowledged($load);
		$cluster->wait_for('the load to commit', sub { errors($load) ne '' || (() = acknowledged($load)) >= $before + 5 });
	}
	return;
}

# ---------------------------------------------------------------- one server becomes three

my @loads = map { start_load(1, $_) } 1 .. 3;
wait_for_commits(@loads);
$cluster->create_extension(1);
my $ctl = PaxosKV::Ctl->new($cluster, 1);
my ($status, $out, $err) = $ctl->run('replicate', 'public');
like("$status $err", qr/^2 .*depends on/s, 'a schema is refused without the one that it depends on');
($status, $out, $err) = $ctl->run('replicate', '--timeout', 60, 'public', 'Bill"ing');
like("$status $out", qr/^0 \d+\n$/, 'both are replicated under load') or diag $err;
like($err, qr/not yet redundant, because the cluster has no other node/, '... with a warning that there is one copy');
wait_for_commits(@loads);

for my $id (2, 3)
{
	my $address = $cluster->new_server($id);
	# The adopted types have ordinary OIDs, which the new server may have given to types of its own.
	$cluster->expect($id, 'difference', like => qr/could not give type/);
	($status, $out, $err) = $ctl->run('members', 'add', $id, $address);
	is($status, 0, "node $id is added under load") or diag $err;
	wait_for_commits(@loads);
}
push @loads, start_load(3, 6);
wait_for_commits(@loads);
is(errors(@loads), '', 'the application has seen no error, and also works through a new node');

$cluster->node(1)->append_conf('postgresql.conf', "paxoskv.primary_timeout = '3s'\n");
$cluster->node(1)->reload;
$cluster->wait_for('the shorter timeout to be published',
	sub { $cluster->query(2, "SELECT split_part(value, ' ', 1) FROM paxoskv.kv WHERE key = 'primary/alive'") eq '3000' });
$cluster->kill(1);
my $primary = $cluster->primary(not => 1);

# The relayed session may have survived.
$_->{handle}->kill_kill for @loads;
my @orders = acknowledged(@loads);
is($cluster->query($primary, qq{SELECT count(*) FROM "Bill""ing".orders WHERE id = ANY ('{@{[ join ',', @orders ]}}')}),
	scalar @orders, 'the old server is killed, and the new primary has every acknowledged order');
is( $cluster->as_app(
		q{INSERT INTO "Bill""ing".orders (customer, amount) SELECT id, 1 FROM customers WHERE email = 'USER7@SHOP';
		UPDATE customers SET total = 1 WHERE id = 7;
		INSERT INTO customers DEFAULT VALUES RETURNING id, tier;
		SELECT (SELECT count(*) FROM unbalanced), (SELECT count(*) FROM emails),
			(SELECT count(*) FROM journal) - (SELECT count(*) FROM "Bill""ing".orders)}),
	"501|free\n0|500|0", '... its sequences, trigger, views and extension work, and the totals are right');
is($cluster->query($primary, 'SET SESSION AUTHORIZATION analyst; SELECT count(*) FROM customers'), 501, '... and so do privileges');
is($cluster->query($primary, "SELECT count(*) FROM pg_cast WHERE castsource = 'pair'::regtype"), 1, '... and a cast, which is in no schema');
# Crash recovery advances the old server's sequence by up to 32, and replay never moves a sequence back.
$cluster->as_app(q{SELECT count(nextval('"Bill""ing".orders_id_seq')) FROM generate_series(1, 50); UPDATE customers SET note = NULL});
$cluster->start(1);
$cluster->is_same_everywhere('after the old server has returned');

# ---------------------------------------------------------------- a schema on the formed cluster

$primary = $cluster->primary;
my @secondaries = $cluster->secondaries;
$cluster->query($primary, <<'SQL');
SET paxoskv.new_objects = local;
CREATE ROLE archivist;
CREATE SCHEMA archive AUTHORIZATION archivist;
CREATE SCHEMA unrelated;
CREATE TABLE archive.letters AS SELECT i AS id, md5(i::text) AS body FROM generate_series(1, 2000) AS i;
SQL

is($cluster->try($primary, "SELECT paxos_replicate('archive')")->{state}, '55000', 'a schema with a table is not adopted by accident');
$cluster->query($primary, 'ALTER TABLE archive.letters ADD sender text; CREATE TABLE archive.parcels (id serial)');

$ctl = PaxosKV::Ctl->new($cluster, @secondaries, $primary);
my ($long, $writer) = map { $cluster->client($primary) } 1, 2;
$long->ask($_) for 'BEGIN', 'INSERT INTO archive.parcels DEFAULT VALUES';
like(join(' ', $ctl->run('replicate', '--timeout', 2, 'archive')), qr/^2 .*could not lock relation "parcels"/s,
	'paxosctl gives up on a long transaction');
is($cluster->query($primary, 'SELECT count(*) FROM paxoskv.schemas'), 2, '... and has changed nothing');

# The session is frozen until its attempt has timed out, so that it finds both interrupts at once.
my $find_waiter = sub { $cluster->query($primary, "SELECT pid FROM pg_locks WHERE relation = 'archive.parcels'::regclass AND NOT granted") };
my $run = $ctl->start('replicate', '--timeout', 20, 'archive');
my $waiter;
$cluster->wait_for('paxosctl to wait for the table', sub { $waiter = $find_waiter->() });
kill STOP => $waiter;
sleep 1;
kill $_ => $waiter for qw(INT CONT);
like(join(' ', PaxosKV::Ctl::finish($run)), qr/due to user request/, 'a cancel request that coincides with the timeout of an attempt is not lost');

$run = $ctl->start('replicate', '--timeout', 120, 'archive');
$cluster->wait_for('paxosctl to wait again', $find_waiter);
is($writer->ask('INSERT INTO archive.parcels DEFAULT VALUES')->{state}, '00000', 'while it waits, others can write');
is($long->ask($_)->{state}, '00000', "... and the long transaction can $_") for 'DELETE FROM archive.letters WHERE id = 1', 'COMMIT';
like(join(' ', PaxosKV::Ctl::finish($run)), qr/^0 \d+\n $/, 'then the schema is replicated, without a warning');
is( $cluster->query(
		$_, 'SET paxoskv.read_consistency = local; SELECT (SELECT count(*) FROM archive.letters), count(*) FROM archive.parcels'),
	'1999|2', "... and node $_ has the rows when paxosctl returns") for @secondaries;
$cluster->query($primary, "UPDATE archive.letters SET sender = 'me' WHERE id < 10");
$cluster->is_same_everywhere('after adoption on a formed cluster');

# ---------------------------------------------------------------- the way back

like(join(' ', $ctl->run('stop-replicating', 'Bill"ing')), qr/^2 .*depends on/s, 'a schema that another depends on cannot stop');
like(join(' ', $ctl->run('stop-replicating', 'archive')), qr/^0 \d+\n/, 'another one can');
$cluster->comes_to_show($_, 'SELECT count(*) FROM paxoskv.schemas', 2, "... on node $_") for @secondaries;
$cluster->query($secondaries[0], 'DELETE FROM archive.letters');
is($cluster->query($_, 'SELECT count(*) FROM archive.letters'), 1999, "... and node $_ keeps its own copy")
  for $primary, $secondaries[1];

@loads = map { start_load($primary, $_) } 4, 5;
wait_for_commits(@loads);
like(join(' ', $ctl->run('stop-replicating', '--timeout', 60, '--all')), qr/^0 \d+\n/, 'all schemas stop under load');
$cluster->comes_to_show($_, 'SELECT num_nonnulls(primary_id, term, replay_lag, replay_error) FROM paxos_status()',
	0, "... and primary mode ends on node $_") for $cluster->ids;
$cluster->stop($_) for @secondaries;
wait_for_commits(@loads);
is(errors(@loads), '', 'the application continues without the other nodes, and has seen no error');
$_->{handle}->kill_kill for @loads;

$cluster->node($primary)->append_conf('postgresql.conf', "shared_preload_libraries = ''\n");
$cluster->stop($primary);
$cluster->start($primary);
$cluster->query($primary, 'DROP EXTENSION paxoskv');
is($cluster->query($primary, "INSERT INTO customers DEFAULT VALUES RETURNING id; SELECT count(*) FROM unbalanced"),
	"502\n0", 'without the extension, it is a plain server again');

done_testing();
