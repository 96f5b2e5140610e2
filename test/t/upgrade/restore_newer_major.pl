# A backup and an archive of each older major version in majors/ of the tests' directory are restored on the tests' own version.
# "tools/check-majors --upgrades" provides those servers.
use strict;
use warnings;

use PaxosKV::Ctl;
use PaxosKV::Primary;
use PostgreSQL::Test::Utils;
use Test::More;

my @older = sort glob "$ENV{TESTDIR}/majors/*/pg";
plan skip_all => 'there is no server of an older major version: tools/check-majors --upgrades' if !@older;

my $columns = 'id serial PRIMARY KEY, amount numeric CHECK (amount >= 0), ratio float8, at timestamptz, span interval, '
  . 'tags text[], document jsonb, bytes bytea';

sub write_data
{
	my ($cluster, $round) = @_;
	$cluster->query(1, "SELECT paxos_put('$round/' || i, 'größe ' || i, request_id => '$round' || i) FROM generate_series(1, 20) AS i");
	$cluster->query(
		1, qq{
		SET paxoskv.replicate_definitions = on;
		INSERT INTO $_.orders (amount, ratio, at, span, tags, document, bytes)
		SELECT i / 3.0, i / 7.0, now() + i * interval '1 day', i * interval '1 month 1 second', ARRAY[i::text, NULL],
			jsonb_build_object('n', i), sha256(i::text::bytea) FROM generate_series(1, 200) AS i;
		ALTER TABLE $_.orders ADD COLUMN $round text DEFAULT 'größe';
		CREATE INDEX ON $_.orders (at) WHERE $round <> '';
		UPDATE $_.orders SET amount = amount + 1, $round = repeat(md5(id::text), 500) WHERE id % 20 = 0;
		DELETE FROM $_.orders WHERE id % 13 = 0}) for 'public', 'replicated';
	$cluster->query(1, "CREATE ROLE ${round}_reader PASSWORD 'apple'; GRANT ${round}_reader TO app");
	$cluster->as_app(
		qq{
		CREATE SCHEMA $round;
		CREATE TYPE $round.color AS ENUM ('red', 'green');
		CREATE DOMAIN $round.positive AS int CHECK (VALUE > 0);
		CREATE TABLE $round.events (id bigint GENERATED ALWAYS AS IDENTITY, color $round.color, n $round.positive,
			twice int GENERATED ALWAYS AS (2 * n) STORED, PRIMARY KEY (id, color)) PARTITION BY LIST (color);
		CREATE TABLE $round.red PARTITION OF $round.events FOR VALUES IN ('red');
		CREATE TABLE $round.rest PARTITION OF $round.events DEFAULT;
		CREATE FUNCTION $round.increment() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.n := NEW.n + 1; RETURN NEW; END';
		CREATE TRIGGER increment BEFORE INSERT ON $round.events FOR EACH ROW EXECUTE FUNCTION $round.increment();
		INSERT INTO $round.events (color, n) VALUES ('red', 1), ('green', 2);
		CREATE VIEW $round.reds AS SELECT * FROM $round.events WHERE color = 'red';
		CREATE MATERIALIZED VIEW $round.totals AS SELECT color, sum(n) FROM $round.events GROUP BY 1;
		GRANT SELECT ON $round.reds TO ${round}_reader});
	return;
}

# The output of pg_dump depends on its version, so this is what is compared.
sub data
{
	my ($cluster, @rounds) = @_;
	my @relations = ('public.orders', 'replicated.orders', map { ("$_.events", "$_.reds", "$_.totals") } @rounds);
	return $cluster->query(
		$cluster->primary, join ';', 'SELECT paxos_sync() > 0',
		(map { "SELECT count(*), md5(string_agg(t::text, '' ORDER BY t::text)) FROM $_ AS t" } @relations),
		q{SELECT key, value, revision, written_at FROM paxoskv.kv WHERE partition = 'default' ORDER BY key},
		q{SELECT indexdef FROM pg_indexes WHERE tablename IN ('orders', 'events', 'red') ORDER BY 1},
		map {
			"SELECT rolpassword, pg_has_role('app', oid, 'USAGE'), has_table_privilege(oid, '$_.reds', 'SELECT'), "
			  . "has_table_privilege(oid, '$_.events', 'SELECT') FROM pg_authid WHERE rolname = '${_}_reader'"
		} @rounds);
}

sub take_backup
{
	my ($ctl, $file) = @_;
	my ($status, undef, $err) = $ctl->run('backup', $file);
	die "backup failed: $err" if $status ne '0';
	return ($ctl->run('backup', '--verify', $file))[1] =~ /^verified (revision (\d+), state hash \w+)$/;
}

sub check_restore
{
	my ($name, $nodes, $state, $expected, $rounds, @source) = @_;
	my $new = PaxosKV::Primary->new(nodes => $nodes, replicate => 0);
	like(join(' ', PaxosKV::Ctl->new($new)->run('restore', @source)), qr/^0 restored $state$/m, "$name has the same state hash");
	$new->wait_until_formed;
	is(data($new, @$rounds), $expected, '... and the same keys, rows, indexes and roles');
	is($new->as_app(q{INSERT INTO early.events (color, n) VALUES ('red', 4) RETURNING id > 2, twice}),
		't|10', '... and its identity column, trigger and generated column work');
	is($new->query(1, 'INSERT INTO replicated.orders DEFAULT VALUES RETURNING id > 200'), 't', '... as does its multi-writer table');
	$new->is_same_everywhere("after restoring $name") if $nodes > 1;
	return $new;
}

for my $path (@older)
{
	my ($major) = $path =~ m{/(\d+)/pg$};
	my $directory = PostgreSQL::Test::Utils::tempdir();
	my $old = PaxosKV::Primary->new(nodes => 1, install_path => $path);
	my $ctl = PaxosKV::Ctl->new($old);
	is($old->query(1, q{SELECT current_setting('server_version_num')::int / 10000}), $major, "the source runs PostgreSQL $major");
	$old->query(1, "SET paxoskv.replicate_definitions = on; CREATE TABLE $_.orders ($columns)") for 'public', 'replicated';
	write_data($old, 'early');
	my ($early_state) = take_backup($ctl, "$directory/early.pxb");
	my $early = data($old, 'early');

	my $archiver = $ctl->start('archive', "$directory/archive");
	$old->wait_for('the base backup', sub { () = glob "$directory/archive/*.pxb" });
	write_data($old, 'late');
	my ($late_state, $revision) = take_backup($ctl, "$directory/late.pxb");
	my $late = data($old, 'early', 'late');
	my @archive = ("$directory/archive", '--to-revision', $revision);
	$old->wait_for("revision $revision in the archive", sub { ($ctl->run('restore', '--dry-run', @archive))[0] eq '0' });
	$archiver->{handle}->signal('TERM');
	PaxosKV::Ctl::finish($archiver);
	$old->stop(1);

	check_restore("the backup of $major", 1, $early_state, $early, ['early'], "$directory/early.pxb")->stop(1);
	my $new = check_restore("the archive of $major", 3, $late_state, $late, [ 'early', 'late' ], @archive);
	take_backup(PaxosKV::Ctl->new($new), "$directory/newer.pxb");
	$new->stop($_) for $new->ids;

	$old = PaxosKV::Primary->new(nodes => 1, replicate => 0, install_path => $path);
	like(join(' ', PaxosKV::Ctl->new($old)->run('restore', "$directory/newer.pxb")),
		qr/^2 .*cannot restore a backup of PostgreSQL \d+ on PostgreSQL $major/s, "$major refuses a backup of a newer version");
	is($old->get(1, 'early/1'), '', '... and stays open and empty');
	$old->stop(1);
}

done_testing();
