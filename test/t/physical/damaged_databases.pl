# In physical mode, a storage fault counts in every database and on every node, and is remembered until it is repaired.

use strict;
use warnings;

use PaxosKV::Health;
use PaxosKV::Physical;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Physical->new(nodes => 3, conf => "shared_buffers = '1MB'\nautovacuum = off\n");
my $count = 'SELECT count(*) FROM orders';

sub in_shop { my ($id, $sql) = @_; return $cluster->try($id, $sql, database => 'shop'); }
sub fault_file { return $cluster->node($_[0])->data_dir . '/pgsql_tmp_paxoskv_fault'; }
sub is_reported { my ($id, $name) = @_; return comes_to_report($cluster, $id, "\\Adegraded $id data_disk .* corrupt pages.*paxoskv_replace.signal.*\\z", $name); }

sub overwrite
{
	my ($path, $block, $page) = @_;
	open my $file, '+<', $path or die "could not open $path: $!";
	seek $file, $block * 8192, 0;
	print $file $page;
	close $file or die "could not write $path: $!";
	return;
}

# Overwrites the first page of a relation, and returns a function that restores it.
sub damage
{
	my ($id, $relation) = @_;
	$cluster->change('CHECKPOINT');
	$cluster->query($id, 'CHECKPOINT');
	my $path = $cluster->node($id)->data_dir . '/' . in_shop($id, "SELECT pg_relation_filepath('$relation')")->{out};
	my $page = substr slurp_file($path), 0, 8192;
	overwrite($path, 0, 'x' x 8192);
	$cluster->wait_for("the damage to $relation to show", sub { in_shop($id, "SELECT count(*) FROM $relation")->{err} =~ /invalid page/ });
	return sub { overwrite($path, 0, $page) };
}

sub wait_until_confirmed { my ($id) = @_; return $cluster->wait_for('the prober', sub { -e fault_file($id) }); }

$cluster->change('CREATE DATABASE shop OWNER app');
$cluster->query(1, 'CREATE TABLE orders AS SELECT i, md5(i::text) FROM generate_series(1, 30000) i; VACUUM FREEZE orders', database => 'shop');
comes_to_be_healthy($cluster, 1, 'the cluster is healthy');

# ---------------------------------------------------------------- on the primary

damage(1, 'orders');
my $primary = $cluster->primary(not => 1);
is(in_shop($primary, $count)->{out}, 30000, "a primary with a damaged page in the application's database hands over");
$cluster->settle;
is_reported(1, '... and streams again, with its fault');
ok(-e fault_file(1), '... which it has saved');

$cluster->stop(1);
$cluster->start(1);
$cluster->settle;
# Without the prober, the node would forget the fault after 30 seconds.
sleep 33;
is_reported(1, 'it keeps finding the fault after a restart, although no query reads that page');
like($cluster->try($primary, "SET paxoskv.commit_timeout = '1s'; SELECT paxos_transfer_primary(1)")->{err}, qr/cannot become the primary/, '... and is no successor');

{
	my ($second, $third) = ($primary, grep { $_ != 1 } $cluster->standbys);
	$cluster->query($second, "CREATE TABLE $_ AS TABLE orders; VACUUM FREEZE $_", database => 'shop') for qw(items notes);
	my @repairs = damage($second, 'items');
	is($primary = $cluster->primary(not => $second), $third, 'a second damaged node hands over to the last good one');
	unshift @repairs, damage($third, 'notes');
	wait_until_confirmed($third);
	$cluster->rejoins(1);
	$cluster->permit_replacing(1);
	$cluster->wait_for_log(1, qr/has replaced the data directory/);
	$cluster->settle;
	comes_to_report($cluster, 1, '\w+ 1 data_disk', "a clone of a damaged primary knows of that node's fault");
	for my $id ($third, $second)
	{
		shift(@repairs)->();
		$cluster->wait_for('the repair to be noticed', sub { !-e fault_file($id) });
	}
}

$cluster->permit_replacing(1);
comes_to_be_healthy($cluster, $primary, 'the remedy works');
is(in_shop(1, $count)->{out}, 30000, '... and the node has the rows again');

# ---------------------------------------------------------------- on a standby

$cluster->change("COMMENT ON DATABASE shop IS 'orders'; CREATE TABLE filler AS SELECT generate_series(1, 100000)");
$cluster->query($primary, 'VACUUM FREEZE pg_shdescription');
$cluster->change('UPDATE filler SET generate_series = 0');
my $repair = damage(1, 'pg_shdescription');
wait_until_confirmed(1);
is_reported(1, 'a damaged page of a shared catalog on a standby');
$repair->();
$cluster->wait_for('the repair to be noticed', sub { !-e fault_file(1) });
comes_to_be_healthy($cluster, $primary);

damage(1, 'orders');
wait_until_confirmed(1);
$cluster->change('DROP DATABASE shop');
$cluster->wait_for('the fault to be forgotten', sub { !-e fault_file(1) });
comes_to_be_healthy($cluster, $primary, 'a fault ends with its database');

# ---------------------------------------------------------------- a database that cannot be opened

for my $part ('/1259', '')
{
	$cluster->change('CREATE DATABASE shop; CHECKPOINT');
	my $id = $primary;
	my $path = $cluster->node($id)->data_dir . '/base/' . $cluster->query($id, "SELECT oid FROM pg_database WHERE datname = 'shop'") . $part;
	$cluster->expect($id, 'difference', like => qr/lacks data/);
	rename $path, $cluster->node($id)->basedir . '/unmounted' . length $part or die "could not move $path: $!";
	isnt(in_shop($id, 'SELECT 1')->{state}, '00000', 'a database on the primary has lost ' . ($part ? 'a catalog' : 'its directory'));
	$primary = $cluster->primary(not => $id);
	is(in_shop($primary, 'SELECT 1')->{out}, 1, '... so another node takes over');
	$cluster->wait_for('the clone', sub { in_shop($id, 'SELECT 1')->{ok} });
	comes_to_be_healthy($cluster, $primary, '... and a clone repairs it');
	$cluster->change('DROP DATABASE shop');
}

# ---------------------------------------------------------------- on all nodes

# The error for a zeroed index page names no file, so the prober cannot reproduce it.
$cluster->change('CREATE DATABASE shop');
$cluster->query($primary, 'CREATE TABLE orders AS SELECT generate_series(1, 30000) AS i; CREATE INDEX by_i ON orders (i); VACUUM FREEZE orders', database => 'shop');
my $index = in_shop($primary, "SELECT pg_relation_filepath('by_i')")->{out};
my $marker = 'pgsql_tmp_paxoskv_handover';
$cluster->change('UPDATE filler SET generate_series = 1; CHECKPOINT');
for my $id ($cluster->ids)
{
	$cluster->query($id, 'CHECKPOINT');
	overwrite($cluster->node($id)->data_dir . "/$index", 1, "\0" x 8192);
}

# The standbys have already had their turn.
for my $file (map { $cluster->node($_)->data_dir . "/$marker" } $cluster->standbys)
{
	append_to_file($file, '');
	utime time - 1800, time - 1800, $file;
}
my $lookup = 'SELECT * FROM orders WHERE i = 1';
like(in_shop($primary, $lookup)->{err}, qr/unexpected zero page/, 'an index is damaged on all nodes');
my $next = $cluster->primary(not => $primary);
ok(-e $cluster->node($primary)->data_dir . "/$marker", '... so the primary hands over, and notes that');
$cluster->settle;
$cluster->wait_for('the former primary to be ready', sub { health_of($cluster, $next) =~ /^healthy/ });
like(in_shop($next, $lookup)->{err}, qr/unexpected zero page/, 'the next primary has the fault too');
sleep 7;
is($cluster->primary, $next, '... but does not hand over a second time within an hour');
comes_to_report($cluster, $next, "\\w+ $next data_disk", '... and reports it');

done_testing();
