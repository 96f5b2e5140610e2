# Nodes come and go by paxosctl, while it is asked by any of them; Ctrl-C ends the wait for a change and not the change.

use strict;
use warnings;

use PaxosKV::Cluster;
use PaxosKV::Ctl;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 3);
$cluster->wait_until_formed;
$cluster->put(1, 'apple', 'green');
my $ctl = PaxosKV::Ctl->new($cluster);

my $address = $cluster->new_server(4);
my ($status, $out, $err) = $ctl->run('members', 'add', '4', $address);
like("$status $out", qr/^0 \d+\n$/, 'a node is added: its epoch') or diag $err;
is((PaxosKV::Ctl->new($cluster, 4)->run('get', 'apple'))[1], "green\n", '... it has the rows and answers');
like(($ctl->run('members', '-At'))[1], qr/^4\|\Q$address\E\|voter\|/m, '... and is a member');
like(($ctl->run('members', 'history', '-At'))[1], qr/4=\Q$address\E/, '... of which there is a record');

like(join(' ', PaxosKV::Ctl->new($cluster, 4)->run('resync')), qr/^0 \d+\n/, '... which takes the rows anew when it is told to');

($status, $out, $err) = $ctl->run('members', 'move', '4', $address);
like("$status $out", qr/^0 \d+\n$/, 'it is moved to where it is') or diag $err;

$cluster->forget_node(4);
$address = $cluster->new_server(4);
($status, $out, $err) = $ctl->run('members', 'replace', '4', '4', $address);
like("$status $out", qr/^0 \d+\n$/, 'its lost disk is replaced') or diag $err;
is((PaxosKV::Ctl->new($cluster, 4)->run('get', 'apple'))[1], "green\n", '... by a server that has the rows');

my $nodes = $cluster->query(1, q{SELECT string_agg(node_id || '=' || address, ',') FROM paxoskv.nodes});
($status, $out, $err) = $ctl->run('members', 'set', $nodes, '--replace-lost-after', '10 minutes');
like("$status $out", qr/^0 \d+\n$/, 'all nodes are declared at once') or diag $err;
is($cluster->query(1, q{SELECT paxos_get('replace_lost_after', 'paxoskv:cluster')}) =~ /\b600\b/, 1, '... with the time for a lost disk');

($status, $out, $err) = $ctl->run('members', 'remove', '4');
like("$status $out", qr/^0 \d+\n$/, 'it is removed') or diag $err;
$cluster->wait_for('it to be listed no more', sub { ($ctl->run('members', '-At'))[1] !~ /^4\|/m });
$cluster->forget_node(4);

# A node that does not answer: the wait is ended, and the change is still wanted.
my $run = $ctl->start('members', 'add', '5', '127.0.0.1:1');
$cluster->wait_for('the change to be declared', sub { ($ctl->run('members', '-At'))[1] =~ /^5\|/m });
$run->{handle}->signal('INT');
($status, $out, $err) = PaxosKV::Ctl::finish($run);
is($status, 3, 'Ctrl-C while a change is under way: unknown');
like($err, qr/which continues if it had started\nHINT:.*paxosctl members/, '... which says that it goes on');
like(($ctl->run('members', '-At'))[1], qr/^5\|/m, '... as it does');
($status, $out, $err) = $ctl->run('members', 'remove', '5');
is("$status$err", 0, 'until the opposite is declared');
unlike(($ctl->run('members', '-At'))[1], qr/^5\|/m, '... when nothing waits any more');
done_testing();
