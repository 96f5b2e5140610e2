# A backup of format version 1 is recognized as one with tables, which need a conversion.
# sample-1.pxb was written by the first paxosctl with that format; never replace it.
use strict;
use warnings;

use FindBin;
use PaxosKV::Ctl;
use PaxosKV::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $sample = "$FindBin::RealBin/sample-1.pxb";
my $cluster = PaxosKV::Cluster->new(nodes => 1);
my $ctl = PaxosKV::Ctl->new($cluster);

like(join(' ', $ctl->run('backup', '--verify', $sample)), qr/^1 .*has tables.*paxoskv-convert/s, '--verify asks for the conversion');
like(join(' ', $ctl->run('restore', $sample)), qr/^2 .*has tables.*paxoskv-convert/s, '... and so does a restore');
like(join(' ', $ctl->run('restore', $sample, '--prefix', 'a')), qr/^2 .*has tables.*paxoskv-convert/s, '... even of some keys');
is($cluster->get(1, 'apple'), '', '... and the cluster stays open and empty');

done_testing();
