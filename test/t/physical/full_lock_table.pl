# Sessions that fill a standby's lock table cost neither its replay nor its other sessions.

use strict;
use warnings;

use PaxosKV::Physical;
use PaxosKV::Wire qw(query);
use Test::More;

# On a slow machine, snapshot conflicts would end sessions too.
my $cluster = PaxosKV::Physical->new(nodes => 2, conf => "max_locks_per_transaction = 10\nhot_standby_feedback = on\n");
$cluster->change('CREATE DATABASE doomed');
$cluster->change(q{DO $$ BEGIN FOR i IN 1 .. 8000 LOOP
	EXECUTE format('CREATE VIEW v%s AS SELECT', i);
	IF i % 100 = 0 THEN COMMIT; END IF;
	END LOOP; END $$});
$cluster->change(q{CREATE FUNCTION fill() RETURNS bool LANGUAGE plpgsql AS $$ BEGIN FOR i IN 1 .. 8000 LOOP
	BEGIN EXECUTE format('LOCK v%s IN ACCESS SHARE MODE', i); EXCEPTION WHEN out_of_memory THEN RETURN true; END;
	END LOOP; RETURN false; END $$});

# Reading the catalogs takes locks too, and frees them again.  So this session has cached what it needs to take the last entries.
my $last = PaxosKV::Wire->new($cluster->node(2));
$last->ask(query('SELECT fill()'));
my $bystander = PaxosKV::Wire->new($cluster->node(2));
$bystander->ask(query($_)) for 'BEGIN', 'SELECT FROM v1';

for my $statement ('ALTER TABLE t ADD COLUMN m int', 'DROP DATABASE doomed')
{
	# The table grows into all spare shared memory, which takes several sessions.
	my @hoarders;
	$cluster->wait_for(
		'a full lock table',
		sub {
			push @hoarders, PaxosKV::Wire->new($cluster->node(2));
			$hoarders[-1]->ask(query('BEGIN'));
			return $hoarders[-1]->ask(query('SELECT fill()'))->{values}[0] eq 't';
		});
	$last->ask(query('BEGIN; SELECT fill()'));
	$cluster->change($statement);
	is($bystander->ask(query('SELECT 1'))->{state}, '00000', "a session with few locks outlasts the replay of $statement");
	is(scalar(grep { $_->ask(query('ROLLBACK'))->{state} ne '00000' } @hoarders), 1, '... which ends one of those that fill the table');
	$last->ask(query('ROLLBACK'));
}

done_testing();
