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

my $cluster = PaxosKV::Cluster->new(nodes => 1, install_path => $released =~ s/0\.2\.0/0.6.0/r);
$ctl = PaxosKV::Ctl->new($cluster);
$ctl->{program} = 'paxosctl';
$ctl->run('put', 'a/1', 'listed');
my $watch = $ctl->start('watch', 'a/');
my $has_printed = sub { my ($text) = @_; $cluster->wait_for($text, sub { $watch->{handle}->pump_nb; $watch->{out} eq $text }) };
$has_printed->("clear\nput a/1 listed\n");
$ctl->run('delete', 'a/1');
ok($has_printed->("clear\nput a/1 listed\ndelete a/1\n"), 'watch polls a server of 0.6.0, which has no streams');
$watch->{handle}->signal('INT');
PaxosKV::Ctl::finish($watch);

done_testing();
