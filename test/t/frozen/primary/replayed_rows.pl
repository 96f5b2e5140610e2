# Replay finds the right row although a key's type has changed (M10), and needs no more locks than the primary to empty a table (M13).
use strict;
use warnings;

use PaxosKV::Primary;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Primary->new(nodes => 2);
my ($secondary) = $cluster->secondaries;

subtest 'a table that is emptied again and again' => sub {
	$cluster->as_app(q{CREATE TABLE staging (id int PRIMARY KEY, note text); INSERT INTO staging VALUES (0, 'old')});
	$cluster->query($secondary, 'TABLE staging');
	$cluster->suspend_at($secondary, 'replay_uncommitted');
	$cluster->as_app(q{
		DO $$ BEGIN
			FOR i IN 1..50 LOOP
				TRUNCATE staging;
				INSERT INTO staging SELECT i, string_agg(md5(j::text), '') FROM generate_series(1, 200) AS j;
			END LOOP;
		END $$});
	my $pid = $cluster->wait_until_suspended($secondary);
	my $locks = $cluster->query($secondary, "SELECT count(*) FROM pg_locks WHERE pid = $pid AND mode = 'AccessExclusiveLock'");
	ok($locks > 0 && $locks < 20, 'replay holds few locks') or diag "it holds $locks";

	$cluster->query($secondary, "SELECT pg_terminate_backend($pid)");
	$cluster->resume($secondary);
	is($cluster->query($secondary, 'SET enable_seqscan = off; SELECT id, length(note) FROM staging WHERE id >= 0'),
		'50|6400', 'after an interruption, it ends with the last row');
};

subtest 'keys that DROP ATTRIBUTE makes equal' => sub {
	my %keys = (
		pair => '(1, N)',
		'pair[]' => 'ARRAY[(1, N)::pair]',
		checked => '(1, N)::pair',
		nested => 'ROW((1, N))',
		span => 'span((1, N), NULL)',
		span_multirange => 'span_multirange(span((1, N), NULL))');
	my @tables = map { qq{"of $_"} } sort keys %keys;
	$cluster->as_app(
		'CREATE TYPE pair AS (a int, b int); CREATE DOMAIN checked AS pair; CREATE TYPE nested AS (p pair); CREATE TYPE span AS RANGE (subtype = pair);'
		  . join '',
		map {
			my $type = $_;
			qq{CREATE TABLE "of $type" (k $type PRIMARY KEY, n int);}, map { qq{INSERT INTO "of $type" VALUES (${\($keys{$type} =~ s/N\b(?!U)/$_/r)}, $_);} } 1 .. 3
		} sort keys %keys);
	$cluster->as_app('ALTER TYPE pair DROP ATTRIBUTE b;' . join '', map { "DELETE FROM $_ WHERE n = 2; UPDATE $_ SET n = 4 WHERE n = 3;" } @tables);
	is($cluster->query($secondary, "SELECT array_agg(n ORDER BY n) FROM $_"), '{1,4}', "a key $_") for @tables;
};

done_testing();
