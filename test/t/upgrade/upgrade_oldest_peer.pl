# The rolling upgrade of upgrade_previous_release.pl, from the oldest release that can run beside this one.

use strict;
use warnings;

use FindBin;

our $released = "$ENV{TESTDIR}/released/0.5.0";
my $test = "$FindBin::RealBin/upgrade_previous_release.pl";
require $test;
