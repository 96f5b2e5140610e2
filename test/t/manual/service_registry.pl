# The registry, the expiring flag, the rate limit and the file of docs/using/recipes.md, as the programs of examples/: the registry lists
# the live services, a flag that was set while its server died ends, a limit is exact, and a file is never half written.

use strict;
use warnings;

use PaxosKV::Cluster;
use PaxosKV::Recipes qw(output kill_program);
use PostgreSQL::Test::Utils;
use Test::More;
use Time::HiRes qw(time sleep);

my $cluster = PaxosKV::Cluster->new(nodes => 3);
my $recipes = PaxosKV::Recipes->new($cluster) or plan skip_all => 'a language or its driver is missing: test/drivers/make-retry';
$cluster->age_if_asked;

# ---------------------------------------------------------------- a registry

my $one = $recipes->start('python', 'service', 1, 'one', '10.0.0.1');
my $two = $recipes->start('go', 'service', 2, 'two', '10.0.0.2');
my @stay = ($recipes->start('python', 'service', 3, 'three', '10.0.0.3'), $recipes->start('go', 'service', 3, 'four', '10.0.0.4'));
my @followers = ($recipes->start('python', 'follow', 1, 'services/api/'), $recipes->start('go', 'follow', 3, 'services/api/'));

# Until all who follow know of these services and no others.
sub wait_until_known
{
	my ($what, @names) = @_;
	$cluster->wait_for("all to know of: @names", sub {
			return 2 == grep {
				my ($last) = output($_) =~ /^(.*)\n\z/m;
				join(' ', sort(($last // '') =~ m{"services/api/(\w+)":}g)) eq join(' ', sort @names);
			} @followers;
		});
	pass($what);
	return;
}

wait_until_known('services register', qw(one two three four));
kill_program($one);
wait_until_known('kill -9 of a service: it is gone', qw(two three four));

# As if its machine had died: nobody is left who could say that it is gone.
kill_program($two);
$recipes->kill_node(2);
wait_until_known('... also with its server', qw(three four));
$cluster->start(2);
$cluster->wait_until_formed;

my $leases = q{SELECT paxoskv.lease_of(partition, key) FROM paxos_prefix('services/')};
my $before = $cluster->query(1, $leases);
like($before, qr/^\d+\n\d+$/, 'two services live through one server');
$recipes->kill_node(3);
sleep 12;    # longer than their TTL
is($cluster->query(1, $leases), $before, '... and renew their leases elsewhere when it is killed');
wait_until_known('its death is not theirs', qw(three four));
$cluster->start(3);
$cluster->wait_until_formed;
kill_program(@stay);
wait_until_known('none is left', ());

# ---------------------------------------------------------------- a flag that expires

# Node 1 has what they ask for chosen, can't say so, and is killed.
my $begun = time;
my $apply = $cluster->worker_pid(1, 'apply');
kill 'STOP', $apply;
my @setters = map { $recipes->start($_, 'flag', 1, "flags/$_", 'on', 5) } qw(python go);
# On a busy machine, the first flag can expire before the second program has started.
my %flags;
$cluster->wait_for('both to wait', sub {
		$flags{$_} = 1 for split /\n/, $cluster->query(2, q{SELECT key FROM paxos_prefix('flags/')});
		keys %flags == 2;
	});
$recipes->kill_node(1);
$_->{handle}->finish for @setters;
is(join(' ', map { $_->{handle}->result(0) } @setters), '0 0', 'flags are set though the server is killed') or diag map { $_->{err} } @setters;
$cluster->start(1);
$cluster->wait_for('the flags to go', sub { $cluster->query(2, q{SELECT count(*) FROM paxos_prefix('flags/')}) == 0 });
cmp_ok(time - $begun, '>=', 5, '... and are gone after their time');
$cluster->wait_until_formed;

# ---------------------------------------------------------------- a rate limit

$cluster->put(1, 'flags/reports', 'on');
my $reporter = $recipes->start('node', 'reports', 1, 'ann');
$cluster->wait_for('two reports', sub { output($reporter) =~ /^report 2$/m });
kill_program($reporter);
like($cluster->get(1, 'leader/reports'), qr/^ann$/, 'a leader counts its reports while the flag is on');

# Node 1 has a call of each chosen, cannot say so, and is killed.
kill 'STOP', $cluster->worker_pid(1, 'apply');
my @limiters = map { $recipes->start($_, 'limit', 1, 'alice') } qw(python node);
$cluster->wait_for('both to count', sub { ($cluster->get(2, 'rate/alice') || 0) >= 2 });
$recipes->kill_node(1);
$_->{handle}->finish for @limiters;
is($limiters[0]{out} + $limiters[1]{out}, 500, 'two limiters admit exactly 500 calls though their server is killed') or diag map { $_->{err} } @limiters;
is($cluster->get(2, 'rate/alice'), 600, '... and count each call once');
$cluster->start(1);
$cluster->wait_until_formed;

# ---------------------------------------------------------------- a file

my $directory = PostgreSQL::Test::Utils::tempdir();
my @files = map { "$directory/$_" } qw(python shell);
my $bindir = $cluster->node(1)->config_data('--bindir');

sub keep_files
{
	local $ENV{PATH} = "$bindir:$ENV{PATH}";
	local $ENV{PGHOST} = join ',', map { $cluster->node($_)->host } $cluster->ids;
	local $ENV{PGPORT} = join ',', map { $cluster->node($_)->port } $cluster->ids;
	return ($recipes->start('python', 'config', 1, 'config', $files[0]),
		$recipes->run_command('shell', 'paxosctl', 'watch', 'config', '--', PaxosKV::Recipes::program('shell/keep-file'), 'config', $files[1]));
}

# A value is a thousand lines with its number: a file must have all of them, and all alike.
my $n = 0;
my @torn;

sub put_next { $n++; return $cluster->query(2, "SELECT paxos_put('config', repeat('value $n\n', 1000))"); }

sub look
{
	my ($file) = @_;
	my $text = -e $file ? eval { slurp_file($file) } // '' : '';
	my $number = $text =~ /^value (\d+)\n/ ? $1 : 0;
	push @torn, $file if $text ne '' && $text ne "value $number\n" x 1000;
	return $number;
}

my @keepers;
for my $round (1 .. 8)
{
	@keepers = keep_files();
	put_next();
	sleep 0.01 * $round;
	put_next();
	my $until = time + 0.05 * $round;
	while (time < $until) { look($_) for @files; }
	kill_program(@keepers);
}
@keepers = keep_files();
put_next();
$recipes->kill_node(1);
put_next();
$cluster->wait_for('both files to have the last value', sub { 2 == grep { look($_) == $n } @files });
pass('files are up to date after kill -9 of those who keep them, and of their server');
is("@torn", '', '... and were never half written');
kill_program(@keepers);
$cluster->query(2, q{SELECT paxos_delete('config')});
@keepers = keep_files();
$cluster->wait_for('both files to go', sub { !grep { -e $_ } @files });
pass('a key that was deleted meanwhile leaves no file');
done_testing();
