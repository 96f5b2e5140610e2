# The backup commands of docs/frozen/operating.md, as typed, bring back every row as it was.

use strict;
use warnings;

use PaxosKV::Cluster;
use PaxosKV::Tables;
use PostgreSQL::Test::Utils;
use Test::More;

my $manual = slurp_file("$ENV{TESTDIR}/docs/frozen/operating.md");
my ($section) = $manual =~ /^## Exporting multi-writer tables\n(.*?)^## /ms;
my ($backup, $restore) = $section =~ /^    (.+)$/mg;
my $directory = PostgreSQL::Test::Utils::tempdir;

sub shell
{
	my ($cluster, $command, %environment) = @_;
	my $node = $cluster->node(1);
	local %ENV = (%ENV, PGHOST => $node->host, PGPORT => $node->port, PGDATABASE => 'postgres', %environment);
	return run_log([ 'bash', '-ec', "cd '$directory' && $command" ]);
}

my $old = PaxosKV::Cluster->new(nodes => 1);
my $odd = qq{"it's\n\\odd :name_seq"};
define($old,
	'CREATE TABLE accounts (id int PRIMARY KEY, balance int, twice int GENERATED ALWAYS AS (2 * balance) STORED, best_payment int)',
	'CREATE TABLE payments (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, account int REFERENCES accounts, amount int)',
	'ALTER TABLE accounts ADD FOREIGN KEY (best_payment) REFERENCES payments',
	q{CREATE FUNCTION book() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN UPDATE replicated.accounts SET balance = balance + NEW.amount; RETURN NEW; END'},
	(map { "CREATE TRIGGER $_ AFTER INSERT ON payments FOR EACH ROW EXECUTE FUNCTION book()" } qw(usually always)),
	'ALTER TABLE payments ENABLE ALWAYS TRIGGER always',
	'CREATE TABLE staff (id int PRIMARY KEY, boss int REFERENCES staff, body text)',
	'CREATE DOMAIN amount AS int',
	qq{CREATE TABLE $odd (id text PRIMARY KEY, n amount, x xml, i interval, since timestamptz CHECK (since >= 'now'))},
	'CREATE TABLE jobs (id bigserial PRIMARY KEY)', 'CREATE SEQUENCE pooled INCREMENT 50');
run_sql($old, 1, <<"SQL");
INSERT INTO accounts VALUES (1, 0);
INSERT INTO payments (account, amount) VALUES (1, 50);
UPDATE accounts SET best_payment = 1;
INSERT INTO staff SELECT i, nullif(1, i), repeat('x', 5000) FROM generate_series(1, 500) AS i;
INSERT INTO staff SELECT i, 1, repeat('y', 5000) FROM generate_series(501, 1000) AS i;
UPDATE staff SET body = 'the boss' WHERE id = 1;
INSERT INTO $odd VALUES (E'a''b\\\\.\\r\\n\\\\q \\u00e9 :x', -1, '<?xml version="1.0"?><a/>', '-1 day 2 hours', now());
INSERT INTO jobs SELECT FROM generate_series(1, 100);
DELETE FROM jobs;
SELECT nextval('pooled') FROM generate_series(1, 10);
SQL
define($old, "ALTER TABLE $odd ADD CONSTRAINT positive CHECK (n > 0) NOT VALID", "COMMENT ON CONSTRAINT positive ON $odd IS 'new rows'",
	'ALTER DOMAIN amount ADD CONSTRAINT large CHECK (VALUE > 10) NOT VALID');

my $contents = <<"SQL";
TABLE accounts; TABLE payments; SELECT md5(id), n, x::text, i, since FROM $odd;
SELECT md5(string_agg(s::text, '' ORDER BY id)) FROM staff AS s;
SELECT conname, pg_get_constraintdef(oid), obj_description(oid) FROM pg_constraint WHERE connamespace = 'replicated'::regnamespace ORDER BY 1;
SELECT tgname, tgenabled FROM pg_trigger WHERE tgrelid = 'payments'::regclass AND NOT tgisinternal ORDER BY 1;
SQL
my $expected = run_sql($old, 1, $contents);

sub check_restored
{
	my ($cluster, $name) = @_;
	is_everywhere($cluster, $contents, $expected, "$name: rows, constraints and triggers are as they were");
	is(run_sql($cluster, $_, q{SELECT nextval('jobs_id_seq') > 99 * 16 + 1, nextval('pooled') > 451}), 't|t', "$name: node $_ repeats no number")
	  for $cluster->ids;
	return;
}

ok(shell($old, $backup, PGCLIENTENCODING => 'LATIN1', PGOPTIONS => '-c intervalstyle=sql_standard -c datestyle=German'), 'the backup');
my $new = PaxosKV::Cluster->new(nodes => 2);
ok(shell($new, $restore, PGOPTIONS => '-c intervalstyle=sql_standard -c xmloption=document'), 'the restore');
check_restored($new, 'a new cluster');
ok(!shell($new, $restore), 'a restore over existing tables fails');

# pg_dump drops the declaration of xml, as it does on any server.
$expected =~ s/<\?xml version="1.0"\?>//;
ok(shell($new, "createdb scratch && pg_dump -h @{[ $old->node(1)->host ]} -p @{[ $old->node(1)->port ]} -Fc | pg_restore -d scratch"), 'pg_dump, into a scratch database');
ok(shell($new, $backup, PGDATABASE => 'scratch'), 'the backup, there');
my $last = PaxosKV::Cluster->new(nodes => 1);
ok(shell($last, $restore), 'its restore');
check_restored($last, 'from pg_dump');

# The same dump bootstraps a new cluster with the keys, and leaves room for the tables' script.
$manual = slurp_file("$ENV{TESTDIR}/docs/operating/dumps.md");
my ($pg_dump) = $manual =~ /^    (pg_dump .+)$/m;
my ($pg_restore) = $manual =~ /^    (pg_restore .*-d postgres .+)$/m;
$old->put(1, 'key', 'value');
ok(shell($old, $pg_dump), 'pg_dump of a member');
my $whole = PaxosKV::Cluster->new(nodes => 1, name => 'whole', start => 0, secret => 0);
$whole->start(1);
ok(shell($whole, $pg_restore), '... is restored before the cluster forms');
$whole->put(1, 'first', 'write');
is($whole->get(1, 'key'), 'value', '... with its keys');
ok(shell($whole, $restore), '... and the tables follow');
check_restored($whole, 'keys and tables');

define($old, "ALTER TABLE $odd DROP CONSTRAINT positive", 'ALTER DOMAIN amount DROP CONSTRAINT large');
run_sql($old, 1, q{DELETE FROM staff WHERE id > 1; UPDATE staff SET body = 'changed'});
ok(shell($old, "$restore -v rows_only=1"), 'rows_only');
is(run_sql($old, 1, 'SELECT count(*), min(body) FROM staff'), '1000|changed', '... brings deleted rows back, and leaves the others alone');

done_testing();
