# What administrators' nightly scripts do over a whole database ends well, while clients write; and where one can't include the
# store's tables, it is told how to leave them out.

use strict;
use warnings;

use PaxosKV::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;

# Where a command and apply wait for each other, apply gives way, however soon the server looks for a deadlock.
my $cluster = PaxosKV::Cluster->new(nodes => 1,
	conf => "paxoskv.commit_timeout = '60s'\nallow_in_place_tablespaces = on\ndeadlock_timeout = '20ms'\n");
my $node = $cluster->node(1);
my $round = 0;

# A client that writes meanwhile: each of its puts is there at the end.
sub while_writing
{
	my ($what, $do) = @_;
	my $writer = $cluster->client(1);
	$round++;
	$writer->send("SELECT count(paxos_put('round $round ' || i, repeat('long ', 500))) FROM generate_series(1, 100) AS i");
	$do->();
	is(($cluster->answers_of($writer))[0]{value}, 100, "... while a client wrote: $what");
	return;
}

sub sql { my ($statement) = @_; return sub { is($cluster->try(1, $statement)->{state}, '00000', $statement); return; }; }

$cluster->query(1, $_) for q{SELECT paxos_batch(array_agg('k' || i), array_agg(repeat('v', i % 1000))) FROM generate_series(1, 3000) AS i},
  'CREATE TABLE own (id int PRIMARY KEY)', 'CREATE ROLE leaver', 'CREATE ROLE heir', 'ALTER TABLE paxoskv.kv OWNER TO leaver',
  'ALTER TABLE own OWNER TO leaver', "CREATE TABLESPACE elsewhere LOCATION ''", 'ALTER TABLE paxoskv.kv CLUSTER ON kv_key';

for my $command ([ 'vacuumdb', '--all', '--full' ], [ 'vacuumdb', '--all', '--analyze', '--freeze' ], [ 'reindexdb', '--all' ],
	[ 'reindexdb', '--concurrently', 'postgres' ], [ 'clusterdb', '--all' ])
{
	while_writing("@$command", sub { $node->command_ok($command, "@$command"); });
}
while_writing('as statements', sub { sql($_)->() for 'VACUUM FULL', 'CLUSTER', 'REINDEX DATABASE postgres'; });
while_writing('where the tables lie', sub { sql($_)->()
	  for 'ALTER TABLE ALL IN TABLESPACE pg_default SET TABLESPACE elsewhere', 'ALTER INDEX ALL IN TABLESPACE pg_default SET TABLESPACE elsewhere',
	  'ALTER TABLE ALL IN TABLESPACE elsewhere SET TABLESPACE pg_default'; });
while_writing('who owns them', sub { sql($_)->() for 'REASSIGN OWNED BY leaver TO heir', 'DROP OWNED BY leaver', 'DROP ROLE leaver'; });
while_writing('the extension', sub { sql('ALTER EXTENSION paxoskv UPDATE')->(); });

my $loop = <<'SQL';
DO $$
DECLARE
	one regclass;
BEGIN
	FOR one IN SELECT oid FROM pg_class WHERE relkind = 'r' AND relnamespace::regnamespace::text <> ALL (ARRAY['pg_catalog', 'information_schema'%s]) LOOP
		EXECUTE format('%s', one);
	END LOOP;
END
$$
SQL
for my $statement ('REINDEX TABLE %s', 'LOCK TABLE %s', 'ALTER TABLE %s ENABLE ROW LEVEL SECURITY')
{
	my $answer = $cluster->try(1, sprintf($loop, '', $statement));
	is($answer->{state}, '42501', "a loop over all tables with $statement is refused");
	like($answer->{err}, qr/HINT: .* skip schema paxoskv/, '... and told what to leave out');
	is($cluster->try(1, sprintf($loop, ", 'paxoskv'", $statement))->{state}, '00000', '... which helps');
}

is($cluster->query(1, 'SELECT count(*) FROM paxoskv.kv'), 3000 + 100 * $round, 'all that was written is there');
is($cluster->query(1, 'SELECT agrees FROM paxos_verify()'), 't', '... and whole');
is($cluster->status(1, 'detail'), '', '... and nothing is wrong with apply');

done_testing();
