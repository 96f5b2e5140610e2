# No two nodes return the same number of a sequence, and no node wastes its range (W13).

use strict;
use warnings;

use List::Util qw(max min uniq);
use PaxosKV::Cluster;
use PaxosKV::Tables;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 2, grows => 1);

sub insert { my ($id, $table) = @_; return run_sql($cluster, $id, "INSERT INTO $table DEFAULT VALUES RETURNING id"); }
sub draw { my ($id, $sequence, $n) = @_; return split /\n/, run_sql($cluster, $id, "SELECT nextval('$sequence') FROM generate_series(1, $n)"); }

define($cluster, 'CREATE TABLE notes (id serial PRIMARY KEY)', 'CREATE TABLE orders (tenant int DEFAULT 1, id bigserial, PRIMARY KEY (tenant, id))',
	'CREATE SEQUENCE loose', 'CREATE SEQUENCE pooled INCREMENT 50', 'CREATE SEQUENCE down INCREMENT -1', 'CREATE SEQUENCE sixteen INCREMENT 16',
	'CREATE SEQUENCE last START 9223372036854775807', 'CREATE SEQUENCE huge INCREMENT 9223372036854775807 MINVALUE -9223372036854775808');

insert($_, 'notes') for 1, 2, 1, 1;
$cluster->stop(2);
$cluster->start(2);
$cluster->wait_until_formed;
cmp_ok(max(map { insert(1 + $_ % 2, 'notes') } 1 .. 6), '<=', 10 * 16, 'inserts that alternate between nodes take at most 16 numbers each');

run_sql($cluster, 1, 'INSERT INTO notes VALUES (2147483000), (1500000000); DELETE FROM notes WHERE id = 2147483000');
cmp_ok(insert($_, 'notes'), '<', 1000, "a very high id does not use up the sequence of node $_") for 1, 2;
run_sql($cluster, 1, 'INSERT INTO notes VALUES (5000000); INSERT INTO orders SELECT 1, generate_series(1, 100); DELETE FROM orders');
ok(abs(insert($_, 'notes') - 5000016) <= 16, "node $_ goes on right after an imported id") for 1, 2;

# Node 17 would have the share of node 1.
join_by_snapshot($cluster, 17);
cmp_ok(insert(17, 'orders'), '>', 100, 'a new node goes on after the numbers of rows that are gone');
for my $sequence (qw(loose pooled down sixteen))
{
	my @numbers = sort { $a <=> $b } map { draw($_, $sequence, 20) } $cluster->ids;
	cmp_ok(min(map { $numbers[$_] - $numbers[ $_ - 1 ] } 1 .. $#numbers), '>=', $sequence eq 'pooled' ? 50 : 1, "nodes 1, 2 and 17 share sequence $sequence");
}
is_everywhere($cluster, q{SELECT increment_by, last_value < 2 ^ 31 FROM pg_sequences WHERE sequencename = 'pooled'}, '50|t',
	'an increment of its own stays, and the numbers fit an integer');

# Past half of a block, a copy must move to the next one before it runs into that of node 2.
my $highest = max(draw(2, 'pooled', 1));
run_sql($cluster, 1, q{SELECT setval('pooled', 1 + 50 * 500000)});
$cluster->wait_for('the next block', sub { run_sql($cluster, 1, 'SELECT last_value FROM pooled') > 8 * $highest });
pass('a copy moves on to its next block');

subtest 'blocks' => sub {
	define($cluster, 'CREATE SEQUENCE wide INCREMENT 1000', 'CREATE SEQUENCE narrow AS integer INCREMENT 1000', 'CREATE SEQUENCE short INCREMENT 10 MAXVALUE 1000000');
	is(min(draw(17, 'wide', 1)), min(draw(17, 'narrow', 1)), 'do not depend on the type, which may change, and begin within an integer');

	# Node 2 has blocks 1, 17, 33 and 49.
	my $block = min(draw(2, 'short', 1)) - 1;
	run_sql($cluster, 2, "SELECT setval('short', 1 + 50 * $block)");
	$cluster->wait_for('the end', sub { run_sql($cluster, 2, 'SELECT last_value FROM short') > 1000000 - 10 });
	is(state_of($cluster, 2, q{SELECT nextval('short')}), '2200H', 'a copy ends with its last block');
};

subtest 'a node that takes over the share of another' => sub {
	define($cluster, 'CREATE TABLE counted (id int PRIMARY KEY, n serial)', 'CREATE TABLE owner (id serial PRIMARY KEY)',
		'CREATE TABLE borrower (LIKE owner INCLUDING ALL)');
	run_sql($cluster, 2, 'INSERT INTO counted VALUES (1); INSERT INTO borrower SELECT FROM generate_series(1, 10);' . 'UPDATE counted SET n = DEFAULT;' x 10);
	my $used = max(draw(2, 'loose', 5000));
	$cluster->wait_for('the others to hear of it', sub { run_sql($cluster, 1, 'SELECT last_value FROM loose') > $used - 16 });
	$cluster->query(1, 'SELECT paxos_remove_node(2)');
	$cluster->forget_node(2);
	join_by_snapshot($cluster, 18);
	cmp_ok(min(draw(18, 'loose', 1)), '>', $used, 'does not repeat numbers that no row has');
	is(run_sql($cluster, 18, q{SELECT nextval('counted_n_seq') > n FROM counted}), 't', '... nor those of an update');
	is(run_sql($cluster, 18, q{SELECT nextval('owner_id_seq') > max(id) FROM borrower}), 't', "... nor those in a table that does not own the sequence");
};

my @slots;
$cluster->wait_for('the nodes to stop announcing positions', sub {
		push @slots, $cluster->query(1, 'SELECT paxos_sync() FROM pg_sleep(0.5)');
		return @slots >= 5 && uniq(@slots[ -5 .. -1 ]) == 1;
	});
all_agree($cluster, 'sequences at the ends of their range stop no node');

done_testing();
