# The library shows PostgreSQL's process its entries and nothing else: other extensions may have functions of the same names.

use strict;
use warnings;

use PostgreSQL::Test::Utils;
use Test::More;

my ($directory, $errors) = run_command([ 'pg_config', '--pkglibdir' ]);
my ($symbols) = run_command([ 'nm', '-D', '--defined-only', "$directory/paxoskv.so" ]);
my @names = map { (split)[-1] } split /\n/, $symbols;
my %functions = map { /^pg_finfo_(\w+)$/ ? ($1 => 1) : () } @names;
my %entries = map { $_ => 1 } qw(_PG_init _PG_archive_module_init Pg_magic_func paxoskv_consensus_main paxoskv_apply_main paxoskv_recount_main
  paxoskv_snapshot_send_main paxoskv_snapshot_load_main paxoskv_settle_main paxoskv_lease_main
  paxoskv_backup_main paxoskv_restore_main paxoskv_shard_main
  paxoskv_storage_prober_main paxoskv_range_deleter_main paxoskv_steward_main
  paxoskv_wal_keeper_main paxoskv_role_keeper_main paxoskv_login_prober_main paxoskv_copy_checker_main paxoskv_configuration_main);

is($errors, '', 'pg_config names the directory of libraries');
cmp_ok(scalar(keys %functions), '>', 30, 'the SQL functions are there');
is_deeply([ sort grep { !/^pg_finfo_/ } @names ], [ sort keys %functions, keys %entries ], 'all that is visible is an entry');

done_testing();
