# O8: a request ID is remembered for five minutes, however many others follow it, and is dropped after that.

use strict;
use warnings;

use PaxosKV::Cluster;
use PaxosKV::Ctl;
use PaxosKV::Physical;
use Test::More;
use Time::HiRes qw(time);

my $cluster;

sub charge { return $cluster->query($_[0], q{SELECT paxos_increment('charges', request_id => 'my own')}); }
sub state_of { return $cluster->query($_[0], "SELECT $_[1] FROM paxoskv.state"); }

sub use_ids
{
	my ($n_clients, $n_each) = @_;
	return $cluster->at_once(("SELECT count(paxos_put('k', '', request_id => gen_random_uuid()::text)) FROM generate_series(1, $n_each)") x $n_clients);
}

subtest 'with the defaults' => sub {
	$cluster = PaxosKV::Cluster->new(nodes => 1);
	charge(1);
	use_ids(50, 505) for 1 .. 4;
	is(charge(1), 1, 'a retry after more than 100,000 other IDs has the first result');

	$cluster->node(1)->restart;
	$cluster->wait_until_formed;
	$cluster->query(1, q{SELECT paxos_clear_all(current_setting('paxoskv.cluster_name'))});
	use_ids(1, 10);
	is(state_of(1, 'newest_dropped'), 0, 'no ID is dropped after a restart and paxos_clear_all()');

	my $backup = PostgreSQL::Test::Utils::tempdir() . '/ids.pxb';
	is((PaxosKV::Ctl->new($cluster)->run('backup', $backup))[0], 0, 'a backup is taken');
	$cluster->discard;
	$cluster = PaxosKV::Cluster->new(nodes => 1);
	$cluster->expect_snapshot(1);
	is((PaxosKV::Ctl->new($cluster)->run('restore', $backup))[0], 0, '... and restored');
	use_ids(1, 10);
	is(state_of(1, 'newest_dropped'), 0, '... which drops no ID either');
	$cluster->discard;
};

subtest 'with 2,000 IDs and six seconds' => sub {
	$cluster = PaxosKV::Cluster->new(nodes => 3);
	$cluster->keep_request_ids(2000);
	use_ids(20, 50);
	$cluster->comes_to_show(1, q{SELECT count(*) FROM paxoskv.kv WHERE key IN ('version/8', 'old_requests')}, 2, 'the rule begins with a new cluster version');

	my $began = time;
	my $revision = $cluster->query(1, q{SELECT paxos_put('k', '', request_id => 'timed')});
	use_ids(40, 100);
	my $leader = $cluster->leader;
	$cluster->kill($leader);    # a handover would bring back the original configuration
	$cluster->start($leader);
	$cluster->wait_until_formed;
	$cluster->wait_for('the ID to be dropped', sub { use_ids(10, 30); state_of(1, "newest_dropped >= $revision") eq 't' });
	cmp_ok(time - $began, '>', 6, 'an ID is dropped only after its time, also across a failover');

	my $is_settled = q{SELECT value::bigint >= (SELECT max(slot) FROM paxoskv.requests) FROM paxoskv.kv WHERE key = 'old_requests'};
	$cluster->wait_until_equal;
	$cluster->comes_to_show(1, $is_settled, 't', 'all IDs become old');
	my $count = state_of(1, 'request_count');
	cmp_ok($count, '>', 2000, '... and remain until new ones come');
	$cluster->query(1, q{SELECT paxos_put('k', '', request_id => 'one more')});
	is(state_of(1, 'request_count'), $count - 1, 'each new one drops only two');
	is($cluster->query(1, 'SELECT count(*) FILTER (WHERE agrees) FROM paxos_verify()'), 3, 'all nodes have dropped the same IDs');
	$cluster->discard;
};

subtest 'in physical mode' => sub {
	$cluster = PaxosKV::Physical->new;
	my $primary = $cluster->primary;
	$cluster->query($primary, q{SELECT count(paxos_put('k', '', request_id => gen_random_uuid()::text)) FROM generate_series(1, 1000)});
	$cluster->comes_to_show($_, q{SELECT value FROM paxoskv.kv WHERE key = 'old_requests'}, 0, "node $_ knows that no ID is old yet") for $cluster->ids;
};

done_testing();
