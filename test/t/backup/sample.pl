# A backup of format version 1 stays readable.  sample-1.pxb was written by the first paxosctl with that format; never replace it.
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

like(join(' ', $ctl->run('backup', '--verify', $sample)), qr/^0 verified revision \d+, state hash c9f72207c56b75863ed8fee27cec23d9$/m, 'it is verified');
like(join(' ', $ctl->run('restore', $sample)), qr/^2 .*paxoskv-convert/s, '... but has tables, so it must be converted');
is($cluster->get(1, 'apple'), '', '... and the cluster stays open and empty');

done_testing();
