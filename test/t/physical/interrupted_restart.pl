# A "paxosctl restart" that has stopped halfway says why, and can be resumed (CF6, CF7).

use strict;
use warnings;

use PaxosKV::Ctl;
use PaxosKV::Setup;
use Test::More;

my $cluster = PaxosKV::Setup->new(physical => 1);
$cluster->plain_server($_, "paxoskv.primary_timeout = '5s'", 'shared_buffers = 16MB', "listen_addresses = '127.0.0.1'") for 1 .. 3;
like($cluster->set_up(1, 'init', '--physical', '-y'), qr/^0/, 'the first node is set up');
like($cluster->set_up($_, 'join', '-y'), qr/^0/, "node $_ joins") for 2, 3;

sub ask { my ($id, $sql) = @_; return ($cluster->node($id)->psql('postgres', $sql))[1]; }
sub ctl { my ($id, @words) = @_; return join ' ', PaxosKV::Ctl->new($cluster, $id)->run(@words); }

sub primary
{
	return $cluster->wait_for('a primary', sub { (grep { ask($_, 'SELECT pg_is_in_recovery()') eq 'f' } 1 .. 3)[0] });
}

my $primary = primary();
like(ctl($primary, qw(settings set max_connections 80)), qr/^0/, 'a lower max_connections awaits a restart');

# The command gets no further while the node that it restarts is returning.
my $run = PaxosKV::Ctl->new($cluster, $primary)->start('restart');
$run->{handle}->pump until $run->{err} =~ /restarting node (\d) with the lower settings/;
my ($successor) = $run->{err} =~ /restarting node (\d)/;
$cluster->node($successor)->wait_for_log(qr/restarting the server at an administrator's request/);
$run->{handle}->signal('INT');
PaxosKV::Ctl::finish($run);
$cluster->wait_for('its report', sub { ask($primary, 'SELECT pending_restart FROM paxoskv.stat_configuration') =~ /hot_standby/ });
like(ctl($primary, 'health'), qr/degraded.*Node $successor accepts no connections.*paxosctl restart/s, 'health reports the node that it has left behind');

# The names of these settings fill the list in the node's report.  The override of max_connections shows when that report has arrived.
my $own_file = $cluster->node($successor)->data_dir . '/postgresql.auto.conf';
my $original_size = -s $own_file;
$cluster->node($successor)->append_conf('postgresql.auto.conf', <<'END');
max_connections = 80
autovacuum_freeze_max_age = 300000000
autovacuum_multixact_freeze_max_age = 300000000
max_files_per_process = 500
max_logical_replication_workers = 2
max_pred_locks_per_transaction = 100
min_dynamic_shared_memory = 1MB
superuser_reserved_connections = 4
track_activity_query_size = 2kB
wal_decode_buffer_size = 1MB
END
$cluster->node($successor)->reload;
$cluster->wait_for('its next report', sub { ask($primary, 'SELECT overridden FROM paxoskv.stat_configuration') =~ /max_connections/ });
like(ctl($primary, 'health'), qr/Node $successor accepts no connections/, '... even if many settings await a restart there');
truncate $own_file, $original_size or die "could not truncate $own_file: $!";
$cluster->node($successor)->reload;

like(ctl($primary, 'restart'), qr/^0 All nodes run/, 'another run continues although the successor accepts no connections');
is(join(' ', map { ask($_, 'SHOW max_connections') } 1 .. 3), '80 80 80', '... and lowers the setting on all nodes');

$primary = primary();
ask($primary, q{ALTER ROLE paxoskv_dba PASSWORD 'not in the files'});
like(ctl($primary, qw(settings set max_connections 70)), qr/^0/, 'the setting is lowered again');
# With slow logins, the command's deadline almost always passes during an attempt.
ask($_, 'ALTER SYSTEM SET pre_auth_delay = 1; SELECT pg_reload_conf()') for grep { $_ != $primary } 1 .. 3;
like(ctl($primary, 'restart'), qr/^3 .*password authentication failed/s, 'a run that cannot log in to the new primary says so');

done_testing();
