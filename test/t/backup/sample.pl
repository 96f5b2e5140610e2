# A backup of format version 1 stays readable.  sample-1.pxb was written by the first paxosctl with that format; never replace it.
use strict;
use warnings;

use FindBin;
use PaxosKV::Ctl;
use PaxosKV::Primary;
use PostgreSQL::Test::Utils;
use Test::More;

my $sample = "$FindBin::RealBin/sample-1.pxb";
my $cluster = PaxosKV::Primary->new(nodes => 1, replicate => 0);
my $ctl = PaxosKV::Ctl->new($cluster);

like(join(' ', $ctl->run('restore', $sample)), qr/^0 restored revision \d+, state hash c9f72207c56b75863ed8fee27cec23d9$/m, 'it is restored');
is($cluster->get(1, 'apple'), 'green', '... with its key');
is($cluster->query(1, 'TABLE replicated.prices'), 'pear|3', '... its multi-writer table');
is($cluster->as_app(q{INSERT INTO shop.orders (item) VALUES ('plum') RETURNING id > 1; SELECT min(item) FROM shop.orders}),
	"t\nfig", '... and its replicated schema, role and sequence');

done_testing();
