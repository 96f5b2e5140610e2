# A member's data is written only under a term.  It serves nobody without paxoskv, and if it is changed all the same, it neither votes nor is
# overwritten without an order (U32).

use strict;
use warnings;

use PaxosKV::Physical;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Physical->new(conf => "paxoskv.primary_timeout = '3s'\n");
my $rows = 0;

sub file { my ($id, $name) = @_; return $cluster->node($id)->data_dir . "/$name"; }
sub insert { $rows++; return $cluster->change('INSERT INTO t VALUES (1)'); }
sub is_whole { my ($what) = @_; return $cluster->is_everywhere('SELECT count(*), sum(n) FROM t', "$rows|$rows", $what); }

sub refuses_to_start
{
	my ($id, $pattern, $what) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my $node = $cluster->node($id);
	my $offset = -s $node->logfile;
	$node->launch;
	my $has_started = $node->await_start(fail_ok => 1);
	return ok(!$has_started && $node->log_contains($pattern, $offset), $what);
}

# Runs the server as a plain one, which takes some determination, and then puts its configuration back.
sub run_outside
{
	my ($id, $settings, $use) = @_;
	my $node = $cluster->node($id);
	my $configuration = slurp_file(file($id, 'postgresql.auto.conf'));
	$node->append_conf('postgresql.auto.conf', "shared_preload_libraries = ''\nrestore_command = ''\nmax_wal_senders = 10\nwal_level = replica\n$settings");
	$node->start;
	$use->($node);
	$node->stop;
	return PaxosKV::Cluster::write_lines(file($id, 'postgresql.auto.conf'), split /\n/, $configuration);
}

sub rejoins_on_order
{
	my ($id, $pattern, $what) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	$cluster->rejoins($id);
	refuses_to_start($id, qr/changed outside its cluster.*\n.*$pattern/, "a node does not start after $what");
	insert();
	is($cluster->rejoins($id), '', '... and keeps its data');
	$cluster->permit_replacing($id);
	$cluster->start($id);
	return is_whole('... until the operator has it replaced');
}

my $guard = qr/this server is a member of a cluster in physical mode/;

# ---------------------------------------------------------------- without physical mode

my $id = insert();
$cluster->query($id, "ALTER SYSTEM SET shared_preload_libraries = plpgsql");
$cluster->kill($id);
refuses_to_start($id, $guard, 'a primary that has crashed does not start without the library');
$cluster->node($id)->adjust_conf('postgresql.auto.conf', 'shared_preload_libraries', undef);
$cluster->start($id);
is_whole('... and rejoins with it');

$id = insert();
$cluster->query($id, $_) for 'ALTER SYSTEM RESET ALL', 'ALTER SYSTEM SET paxoskv.physical = off';
unlink file($id, 'standby.signal') or die $!;
$cluster->wait_for('standby.signal to return', sub { -e file($id, 'standby.signal') });
$cluster->stop($id);
refuses_to_start($id, $guard, 'nor does a primary start with the mode off, even after RESET ALL and the removal of standby.signal');
$cluster->node($id)->adjust_conf('postgresql.auto.conf', 'paxoskv.physical', undef);
$cluster->start($id);

$id = insert();
PaxosKV::Cluster::write_lines(file($id, 'postgresql.auto.conf'), "shared_preload_libraries = ''");
$cluster->stop($id);
refuses_to_start($id, $guard, 'nor after a configuration manager has overwritten postgresql.auto.conf');
$cluster->node($id)->adjust_conf('postgresql.auto.conf', 'shared_preload_libraries', undef);
$cluster->start($id);

# ---------------------------------------------------------------- a backup is no member

$id = insert();
$cluster->query($id, "ALTER SYSTEM SET work_mem = '5MB'");
$cluster->node($id)->backup('copy');
my $copy = PostgreSQL::Test::Cluster->new('copy');
$copy->init_from_backup($cluster->node($id), 'copy');
$copy->append_conf('postgresql.conf', "shared_preload_libraries = ''\nmax_wal_senders = 10\nwal_level = replica");
$copy->start;
is($copy->safe_psql('postgres', 'SELECT count(*) FROM t'), $rows, 'a base backup of the primary runs without paxoskv');
$copy->stop;

($id) = $cluster->standbys;
$cluster->stop($id);
unlink file($id, 'promote');
$cluster->node($id)->backup_fs_cold('files');
$cluster->start($id);
my $restored = PostgreSQL::Test::Cluster->new('restored');
$restored->init_from_backup($cluster->node($id), 'files');
$restored->append_conf('postgresql.conf', "restore_command = 'false'\nwal_level = replica");
$restored->set_recovery_mode;
$restored->start;
ok($restored->poll_query_until('postgres', 'SELECT NOT pg_is_in_recovery()'), 'a copy of all files can be restored with its own restore_command');
$restored->stop;

# ---------------------------------------------------------------- changes from outside

$id = $cluster->settle;
$cluster->kill($_) for $cluster->ids;
unlink file($id, 'postmaster.pid');
system_or_bail('pg_resetwal', '--force', $cluster->node($id)->data_dir);
$cluster->start(grep { $_ != $id } $cluster->ids);
rejoins_on_order($id, qr/WAL has been reset/, 'pg_resetwal');

$id = $cluster->settle;
$cluster->stop($id);
unlink file($id, 'standby.signal') or die $!;
run_outside($id, 'wal_log_hints = on', sub { $_[0]->safe_psql('postgres', 'DELETE FROM t') });
append_to_file(file($id, 'standby.signal'), '');
rejoins_on_order($id, qr/has been removed/, 'it has run as a plain primary');

($id) = $cluster->standbys;
$cluster->stop($id);
rename file($id, 'standby.signal'), file($id, 'aside') or die $!;
run_outside($id, 'wal_log_hints = on', sub { $_[0]->safe_psql('postgres', 'DELETE FROM t') });
rename file($id, 'aside'), file($id, 'standby.signal') or die $!;
rejoins_on_order($id, qr/was a standby/, 'a standby has done so');

($id) = $cluster->standbys;
$cluster->stop($id);
my $promote = sub {
	$_[0]->promote;
	$_[0]->safe_psql('postgres', 'DELETE FROM t');
	$_[0]->stop;
	$_[0]->set_standby_mode;
	$_[0]->start;
};
run_outside($id, 'wal_log_hints = on', $promote);
my $primary = insert();
$cluster->start($id);
ok($cluster->wait_for_log($id, qr/has data that is not the cluster's/), 'a node that was promoted by hand keeps its data, even if it is a standby again');
$cluster->kill($primary);
$cluster->start($primary);
isnt($cluster->primary, $id, '... but does not win an election');
$cluster->permit_replacing($id);
is_whole('... and rejoins when the operator says so');

done_testing();
