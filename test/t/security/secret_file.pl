# The secret's file as people and platforms make it: an editor's byte-order mark and line ends are no part of the secret, a
# link is followed, and what can't be a secret is refused at once, in words that help.

use strict;
use warnings;

use PaxosKV::Cluster;
use POSIX qw(mkfifo);
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 3);
my $node = $cluster->node(3);
my $directory = PostgreSQL::Test::Utils::tempdir();

sub restart_with
{
	my ($file) = @_;
	$node->append_conf('postgresql.conf', "paxoskv.secret_file = '$file'");
	$node->restart;
	return;
}

$cluster->write_secret("$directory/notepad", "\xEF\xBB\xBF# a comment\r\napple \r");
symlink "$directory/notepad", "$directory/link" or die "link: $!";
restart_with("$directory/link");
$cluster->wait_until_formed;
$cluster->put(3, 'with', 'the same secret');
is($cluster->get(1, 'with'), 'the same secret', 'a link to a file with a byte-order mark, a comment and CRLF has the same secret');

mkfifo("$directory/pipe", 0600) or die "pipe: $!";
$cluster->write_secret("$directory/blank", ' ');
my %refused = (pipe => qr/it is not a regular file/, blank => qr/it is empty/, missing => qr/No such file/);
for my $name (sort keys %refused)
{
	restart_with("$directory/$name");
	my $put = $cluster->wait_for("the refusal of $name", sub {
			my $try = $cluster->try(3, "SELECT paxos_put('a', 'b')");
			return $try->{state} eq '55000' && $try->{err} =~ /secret_file/ ? $try : undef;
		});
	like($put->{err}, qr/DETAIL:  .*File "\Q$directory\E\/$name": $refused{$name}/, "$name: DETAIL says what is wrong");
	like($put->{err}, qr/HINT:  The file must be owned by .* resumes automatically once the file is fixed\./, '... HINT says what to do');
	is($cluster->get(3, 'with', 'local'), 'the same secret', '... local reads go on');
}

restart_with("$directory/late");
$cluster->wait_for('the node to be dormant', sub { $cluster->status(3, 'detail') =~ /No such file/ });
like($cluster->query(3, 'SELECT count(*), max(trouble) FILTER (WHERE self) FROM paxoskv.nodes'), qr/^3\|paxoskv\.secret_file cannot be used/,
	'paxoskv.nodes lists the nodes, and says what is wrong');
chmod 0644, $cluster->write_secret("$directory/late", 'apple');
$cluster->wait_for('the new reason', sub { $cluster->status(3, 'detail') =~ /it has group or world access/ });
pass('the status follows when the file has another problem');

$node->append_conf('postgresql.conf', "paxoskv.secret_file = '$directory/notepad'");
$node->reload;
$cluster->wait_until_formed;
is($cluster->get(3, 'with'), 'the same secret', 'mended, the node takes part again');

# While it takes part, what can't be a secret changes nothing.
my $offset = -s $node->logfile;
$node->append_conf('postgresql.conf', "paxoskv.secret_file = '$directory/blank'");
$node->reload;
$cluster->wait_for('the status to say so', sub { $cluster->status(3, 'detail') =~ /were not reloaded.*blank": it is empty/ });
like(slurp_file($node->logfile, $offset), qr/were not reloaded/, 'a reload with an empty file: log and status say so');
is($cluster->query(3, 'SELECT bool_and(connected) FROM paxoskv.nodes'), 't', '... the node goes on with the secret that it had');
$cluster->write_secret("$directory/blank", 'apple');
$node->reload;
$cluster->wait_for('the status to be good again', sub { $cluster->status(3, 'detail') eq '' });

done_testing();
