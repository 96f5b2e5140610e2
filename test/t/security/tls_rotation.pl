# TLS between the nodes, and how it comes and changes without a stop: from clear text to TLS, another secret, other
# certificates and another CA, each node by node while clients write, as docs/operating/tls.md describes.  Every write is checked,
# and nobody is refused.

use strict;
use warnings;

use PaxosKV::Certificates;
use PaxosKV::Cluster;
use PaxosKV::Writers;
use PostgreSQL::Test::Utils;
use Test::More;

# An election that a busy machine brings would be no fault of a change.
my $cluster = PaxosKV::Cluster->new(nodes => 3, conf => "paxoskv.election_timeout = '10s'\n");
my @ids = $cluster->ids;
my $certificates = PaxosKV::Certificates->new;
$certificates->ca($_) for 'ca', 'other_ca';
$certificates->sign("node$_", ca => 'ca', names => 'IP:127.0.0.1', days => 60) for @ids;

sub configure
{
	my ($id, @settings) = @_;
	$cluster->node($id)->append_conf('postgresql.conf', join '', map { "$_\n" } @settings);
	$cluster->node($id)->reload;
	return;
}

# Until each node says so of its connections with the others.
sub wait_until_all
{
	my ($what, $condition) = @_;
	for my $id (@ids)
	{
		$cluster->wait_for("node $id: $what",
			sub { $cluster->query($id, "SELECT bool_and($condition) FROM paxoskv.nodes WHERE NOT self") eq 't' });
	}
	return pass($what);
}

# Does a step on each node, one after the other, while clients write through all of them.
sub change
{
	my ($what, $step, $condition) = @_;
	my %offset = map { $_ => -s $cluster->node($_)->logfile } @ids;
	my $writers = PaxosKV::Writers->new($cluster);
	for my $id (@ids)
	{
		$step->($id);
		$writers->run_until_done(@ids);
	}
	wait_until_all($what, $condition);
	$writers->run_until_done(@ids);
	ok($writers->finish, "$what: all that was put meanwhile ended");
	is_deeply([ $writers->mistakes($_) ], [], "... as a look through node $_ shows") for @ids;
	is_deeply({ map { $_ => 1 } map { keys %{ $writers->states($_) } } @ids }, { '00000' => 1 }, '... and was acknowledged');
	for my $id (@ids)
	{
		unlike(slurp_file($cluster->node($id)->logfile, $offset{$id}), qr/refuse|failed/, "... and node $id knows of no refusal");
	}
	return;
}

# A time after which a certificate ends, as SQL.
sub later { my ($days) = @_; return "certificate_ends_at > now() + interval '$days days'"; }

# ---------------------------------------------------------------- from clear text

is($cluster->query(1, 'SELECT node_id, encrypted, protocol, certificate_ends_at FROM paxoskv.nodes'), "1|||\n2|f||\n3|f||",
	'nodes speak clear text');
change('TLS is preferred', sub {
		my ($id) = @_;
		configure($id, 'paxoskv.tls = prefer', $certificates->settings("node$id", 'ca'));
	}, "encrypted AND protocol LIKE 'TLSv1._' AND " . later(50));
change('TLS is required', sub { configure($_[0], 'paxoskv.tls = require') }, 'encrypted');
is($cluster->query(1, 'SELECT count(*) FROM paxoskv.nodes WHERE ' . later(50)), 3, 'a node knows the end of its own certificate, too');

# ---------------------------------------------------------------- another secret

my %secret = map { $_ => $certificates->write("secret$_", 'apple') } @ids;
configure($_, "paxoskv.secret_file = '$secret{$_}'") for @ids;
change('a new secret stands behind the old one', sub { $certificates->write("secret$_[0]", 'apple', 'pear'); configure($_[0]) }, 'connected');
change('the new secret is the first', sub { $certificates->write("secret$_[0]", 'pear', 'apple'); configure($_[0]) }, 'connected');
change('the old secret is gone', sub { $certificates->write("secret$_[0]", 'pear'); configure($_[0]) }, 'connected');
change('a secret is changed in two steps', sub { $certificates->write("secret$_[0]", "\xEF\xBB\xBF", ' plum ', 'pear'); configure($_[0]) },
	'connected');
change('... the second', sub { $certificates->write("secret$_[0]", 'plum'); configure($_[0]) }, 'connected');

# ---------------------------------------------------------------- other certificates, and another CA

$certificates->sign("new$_", ca => 'ca', names => 'IP:127.0.0.1', days => 80) for @ids;
change('other certificates', sub { $certificates->install("new$_[0]", "node$_[0]"); configure($_[0]) }, later(70));
$certificates->sign("other$_", ca => 'other_ca', names => 'IP:127.0.0.1', days => 89) for @ids;
$certificates->bundle('both.crt', 'ca.crt', 'other_ca.crt');
change('two CAs', sub { configure($_[0], "paxoskv.tls_ca_file = '" . $certificates->file('both.crt') . "'") }, 'connected');
change('certificates of the new one', sub { $certificates->install("other$_[0]", "node$_[0]"); configure($_[0]) }, later(85));
change('the old CA is gone', sub { configure($_[0], "paxoskv.tls_ca_file = '" . $certificates->file('other_ca.crt') . "'") }, 'encrypted');

# ---------------------------------------------------------------- and a restart

$cluster->kill(1);
$cluster->start(1);
$cluster->wait_until_formed;
wait_until_all('a node that comes back speaks TLS', 'encrypted');
$cluster->wait_until_equal;
is($cluster->agreeing(2), 3, 'all rows are the same');

done_testing();
