# The dumps of 0.7.0 are restored: unchanged if they have keys or the tables of primary mode, and by the changelog's commands if they have
# multi-writer tables.

use strict;
use warnings;

use PaxosKV::Cluster;
use PaxosKV::Engines;
use PostgreSQL::Test::Utils;
use Test::More;

my $released = "$ENV{TESTDIR}/released/0.7.0/pg";
plan skip_all => 'version 0.7.0 was not built: test/upgrade/make-released' if !-x "$released/bin/postgres";

my ($recipe) = slurp_file("$ENV{TESTDIR}/CHANGELOG.md") =~ /^#### Restoring dumps\n.*?\n\n((?: {4}\N+\n)+)/ms or die 'the changelog has no commands';
my $old = PaxosKV::Cluster->new(nodes => 1, install_path => $released);
my $directory = PostgreSQL::Test::Utils::tempdir();

sub is_restored
{
	my ($commands, $name, @used) = @_;
	my $new = PaxosKV::Cluster->new(nodes => 1, start => 0);
	system_or_bail($old->node(1)->installed_command('pg_dump'), '-Fc', '-f', "$directory/shop.dump", $old->node(1)->connstr('postgres'));
	$new->start(1);
	$new->query(1, 'CREATE ROLE auditor');
	$new->query(1, $old->query(1, q{SELECT format('CREATE ROLE app PASSWORD %L', rolpassword) FROM pg_authid WHERE rolname = 'app'})) if @used;
	$new->node(1)->command_ok([ 'sh', '-ec', "cd $directory; " . $commands =~ s/-d shop /-d postgres /gr ], $name);
	is(contents($new, 1, @used), contents($old, 1, @used), '... with its rows, grants, keys and revisions');
	is($new->try(1, 'INSERT INTO ' . PaxosKV::Engines::table_of($_) . " (item) VALUES ('fig')")->{err}, '', "... and its table of $_ can be written") for @used;
	is($new->agreeing(1), 1, '... and a recount agrees');
	return $new->discard;
}

my $as_before = 'pg_restore --single-transaction -d shop shop.dump';
$old->query(1, "CREATE ROLE auditor; GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA public TO auditor; SELECT paxos_put('k0', 'first')");
is_restored($as_before, 'a dump of keys is restored, with a grant on all functions');
fill($old, 'primary_mode');
is_restored($as_before, 'a dump of primary mode is restored', 'primary_mode');
$old->query(1, "SELECT paxos_define('CREATE TABLE orders (id serial PRIMARY KEY, item text)'); INSERT INTO replicated.orders (item) VALUES ('plum')");
is_restored($recipe, 'a dump with multi-writer tables is restored', @engines);

done_testing();
