# A new primary issues no sequence number twice (M19), and has planner statistics.
use strict;
use warnings;

use PaxosKV::Primary;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Primary->new(conf => "autovacuum = off\n");
my $primary = $cluster->primary;
my ($secondary, $other) = $cluster->secondaries;

sub position { my ($id, $sequence) = @_; return $cluster->query($id, "SELECT paxos_sync() > 0; SELECT last_value FROM $sequence") =~ s/^t\n//r; }

subtest 'a sequence that C code draws from' => sub {
	$cluster->query(
		$primary, q{
		CREATE EXTENSION autoinc;
		CREATE SEQUENCE from_c;
		CREATE TABLE items (id int PRIMARY KEY, n int CHECK (n > 0));
		CREATE TRIGGER number BEFORE INSERT ON items FOR EACH ROW EXECUTE FUNCTION autoinc(id, from_c);
		CREATE TABLE invoices (number bigint, body text);
		SELECT paxos_verify();
		INSERT INTO items VALUES (NULL), (NULL)});
	is(position($secondary, 'from_c'), 2, 'its position is replicated');
	$cluster->try($primary, 'INSERT INTO items VALUES (NULL, 0)');
	$cluster->query($primary, 'DELETE FROM items');
	is(position($secondary, 'from_c'), 3, '... also after an error');
	my $tables = join '', map { "CREATE TEMP TABLE t$_ ();" } 1 .. 70;
	$cluster->query($primary, "$tables BEGIN;" . join('', map { "TABLE t$_;" } 1 .. 70) . 'INSERT INTO items VALUES (NULL); COMMIT');
	is(position($secondary, 'from_c'), 4, '... and if no fast-path lock is left');
	is($cluster->query($secondary, "SELECT last_value > 0 FROM pg_sequences WHERE sequencename = 'from_c'"), 't', 'a secondary can inspect it');
};

subtest 'a cycling sequence' => sub {
	$cluster->query($primary, 'CREATE SEQUENCE cycling MAXVALUE 10 CYCLE');

	# The first commit has read the position when it waits to drop its temporary table.
	my ($slow, $holder) = map { $cluster->patient_client($primary) } 1, 2;
	$slow->ask("BEGIN; CREATE TEMP TABLE dropped (a int) ON COMMIT DROP; INSERT INTO invoices VALUES (nextval('cycling'))");
	$holder->ask('BEGIN; LOCK pg_seclabel');
	$slow->send('COMMIT');
	$cluster->wait_for('the commit to wait', sub { $cluster->query($primary, 'SELECT count(*) FROM pg_locks WHERE NOT granted') });
	$cluster->query($primary, "INSERT INTO invoices SELECT nextval('cycling') FROM generate_series(1, 7)");
	$holder->ask('COMMIT');
	$cluster->answers_of($slow);
	is(position($secondary, 'cycling'), 8, 'a commit that was overtaken does not move it back');
	$cluster->query($primary, "INSERT INTO invoices SELECT nextval('cycling') FROM generate_series(1, 9)");
	is(position($secondary, 'cycling'), 7, 'it does wrap around');

	$slow->ask("BEGIN; SELECT nextval('cycling')");
	$cluster->query($primary, "SELECT setval('cycling', 1)");
	$slow->ask('COMMIT');
	position($secondary, 'cycling');
	$cluster->query($secondary, "SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity WHERE backend_type = 'paxoskv replay worker'");
	$cluster->query($primary, "SELECT setval('cycling', 9)");
	is(position($secondary, 'cycling'), 9, 'setval() can skip most of a cycle after replay has restarted');
};

subtest 'a sequence that is set back while it is in use' => sub {
	$cluster->query($primary, "CREATE SEQUENCE rewound; SELECT setval('rewound', 1000)");
	my ($open, $slow, $holder, $setter) = map { $cluster->patient_client($primary) } 1 .. 4;
	my $insert = "INSERT INTO invoices VALUES (nextval('rewound'))";
	my $waiters = 'SELECT count(*) FROM pg_locks WHERE NOT granted';
	$open->ask("BEGIN; $insert");
	$cluster->query($primary, "SELECT setval('rewound', 500)");
	is(position($secondary, 'rewound'), 500, 'it moves back on a secondary');

	$slow->ask("BEGIN; CREATE TEMP TABLE dropped (a int) ON COMMIT DROP; $insert");
	$holder->ask('BEGIN; LOCK pg_seclabel');
	$slow->send('COMMIT');
	$cluster->wait_for('the commit to wait', sub { $cluster->query($primary, $waiters) });
	is($setter->ask("SELECT setval('rewound', 600, false)")->{value}, 600, 'moving it forward waits for nobody');
	$setter->send("SELECT setval('rewound', 550)");
	$cluster->comes_to_show($primary, $waiters, 2, 'moving it back waits for a commit that has read an earlier position');
	$holder->ask('COMMIT');
	$cluster->answers_of($slow, $setter);
	$open->ask("$insert; COMMIT");
	is(position($secondary, 'rewound'), 551, '... and later ones continue from there');
	$cluster->query($primary, "SELECT setval('rewound', 701, false); SELECT setval('rewound', 700)");
	is(position($secondary, 'rewound'), 700, 'it also moves back from a value that has yet to be issued');

	$cluster->query($primary, "BEGIN; SELECT setval('rewound', 50); ROLLBACK; $insert; SELECT paxos_verify()");
	is(position($secondary, 'rewound'), 51, 'after a rollback, a comparison moves it back');
};

subtest 'a sequence that is behind' => sub {
	$cluster->try($secondary, "SET paxoskv.new_objects = local; SELECT setval('from_c', 1)");
	is(position($secondary, 'from_c'), 1, 'a secondary is behind');
	$cluster->query($primary, 'SELECT paxos_verify()');
	is(position($secondary, 'from_c'), 4, 'a comparison advances it');
	like(slurp_file($cluster->node($secondary)->logfile), qr/advancing sequence "public.from_c"/, '... and names it');
	unlike(slurp_file($cluster->node($other)->logfile), qr/advancing sequence/, '... only there');
};

$cluster->as_app(
	q{
	CREATE TABLE parent (a int, b int) PARTITION BY RANGE (a);
	CREATE TABLE child PARTITION OF parent DEFAULT;
	INSERT INTO parent SELECT i, i FROM generate_series(1, 100) AS i;
	CREATE TABLE indexed AS TABLE parent;
	CREATE TABLE correlated AS TABLE parent;
	CREATE TABLE failing AS TABLE parent;
	CREATE STATISTICS failing ON (a / (a - b)) FROM failing});
$cluster->query($secondary, 'SELECT paxos_sync(); ANALYZE child, indexed, correlated');
$cluster->as_app('CREATE INDEX expression ON indexed ((a + b)); CREATE STATISTICS ab ON a, b FROM correlated');

subtest 'numbers that were drawn on a secondary' => sub {
	$cluster->query($primary, 'CREATE SEQUENCE cached CACHE 20');
	position($secondary, 'cached');
	my ($refused, $open, $local) = map { $cluster->patient_client($secondary) } 1 .. 3;
	is($refused->ask("SELECT nextval('cached')")->{state}, '25006', 'nextval() is refused');
	$open->ask($_) for 'BEGIN; SAVEPOINT s', "SELECT nextval('cached')";
	$local->ask($_) for 'CREATE TEMP SEQUENCE own', "SELECT nextval('own') / 0", 'SELECT 1';
	is($local->ask("SELECT currval('own')")->{value}, 1, 'an error does not affect a local sequence');
	$cluster->query($primary, "SELECT nextval('cached') FROM generate_series(1, 50); SELECT paxos_transfer_primary($secondary)");
	cmp_ok($refused->ask("SELECT nextval('cached')")->{value}, '>', 50, 'the cache is not used after a promotion');
	is($open->ask("ROLLBACK TO s; SELECT nextval('cached')")->{state}, '40001', 'a transaction that has drawn earlier fails');
	$open->ask('ROLLBACK');
	cmp_ok($open->ask("SELECT nextval('cached')")->{value}, '>', 50, '... and can be retried');
};

subtest 'narrowing an identity column' => sub {
	$cluster->as_app(
		q{
		CREATE TABLE narrowed (id bigint GENERATED ALWAYS AS IDENTITY);
		SELECT setval('narrowed_id_seq', 100000);
		BEGIN; SELECT setval('narrowed_id_seq', 5); ALTER TABLE narrowed ALTER id TYPE smallint; COMMIT});
	is($cluster->try($other, 'SELECT paxos_sync() > 0; SELECT last_value FROM narrowed_id_seq')->{out}, "t\n5", 'replay continues');
};

subtest 'planner statistics' => sub {
	my $statistics = q{
		SELECT count(DISTINCT tablename), (SELECT count(*) FROM pg_stats_ext) FROM pg_stats WHERE tablename IN ('parent', 'child', 'expression')};
	$cluster->comes_to_show($secondary, $statistics, '3|1', 'a new primary has them');
	$cluster->query($other, 'SELECT paxos_resync()');
	$cluster->comes_to_show($other, $statistics, '3|1', 'so does a node that has loaded a snapshot');
	PaxosKV::Primary->restored([ $cluster->back_up ], conf => "autovacuum = off\n")->comes_to_show(1, $statistics, '3|1', '... or a backup');

	$cluster->as_app(
		q{
		CREATE FUNCTION endless(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(600); RETURN 1; END';
		CREATE STATISTICS endless ON (endless(a)) FROM indexed});
	$cluster->query($other, "SELECT paxos_transfer_primary($other)");
	$cluster->wait_for('the analyzer', sub { $cluster->query($other, "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'") });
	ok($cluster->try_as_app('DROP TABLE indexed')->{ok}, 'the analyzer gives way to DDL');
};

subtest 'a primary that the other nodes know of first' => sub {
	my ($new, $witness) = $cluster->secondaries;
	my @keepers = map { $cluster->query($_, "SELECT pid FROM pg_stat_activity WHERE backend_type = 'paxoskv term keeper'") } $new, $witness;
	my $apply = $cluster->worker_pid($new, 'apply');
	my @clients = map { $cluster->patient_client($new) } 1, 2;
	kill 'STOP', @keepers;
	$cluster->stop($cluster->primary);
	$cluster->wait_for('replay', sub { $cluster->try($new, 'SELECT paxos_sync(); TABLE invoices')->{ok} });
	kill 'STOP', $apply;
	kill 'CONT', $keepers[0];
	$cluster->wait_for('the claim', sub { $cluster->term_holder($witness) == $new });
	$clients[0]->send('INSERT INTO invoices VALUES (1) /* early */');
	$clients[1]->send('GRANT EXECUTE ON FUNCTION pg_reload_conf TO app /* early */');
	$cluster->wait_for('both statements',
		sub { $cluster->query($new, "SELECT count(*) FROM pg_stat_activity WHERE query ~ 'early' AND wait_event_type IN ('Client', 'Extension')") == 2 });
	kill 'CONT', $apply, $keepers[1];
	is(join(' ', map { $_->{state} } $cluster->answers_of(@clients)), '00000 00000', 'it accepts writes');
	is($cluster->query($witness, "SELECT has_function_privilege('app', 'pg_reload_conf()', 'EXECUTE') FROM paxos_sync()"),
		't', '... and replicates a GRANT that would be local on a secondary');
};

done_testing();
