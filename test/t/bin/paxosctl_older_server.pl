# paxosctl works with the server of an older release, and says which commands that server lacks.

use strict;
use warnings;

use PaxosKV::Cluster;
use PaxosKV::Ctl;
use Test::More;

my $released = "$ENV{TESTDIR}/released/0.2.0/pg";
plan skip_all => 'not made: test/upgrade/make-released' if !-x "$released/bin/postgres";

my $ctl = PaxosKV::Ctl->new(PaxosKV::Cluster->new(nodes => 1, install_path => $released));
$ctl->{program} = 'paxosctl';    # The current version is first in PATH.

is(($ctl->run('put', 'apple', 'old'))[0], 0, 'a server of 0.2.0 takes a put');
my ($status, undef, $err) = $ctl->run('members', 'remove', '1');
is($status, 2, '... and cannot change its members');
like($err, qr/paxoskv 0\.2\.0 on this server does not support this command\nDETAIL:.*paxos_remove_node.*\nHINT:/, '... which it says');

done_testing();
