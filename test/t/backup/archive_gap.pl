# The log that nodes keep for an archive, the gap beyond that limit, and archiving through a change of members.
use strict;
use warnings;

use PaxosKV::Cluster;
use PaxosKV::Ctl;
use PostgreSQL::Test::Utils;
use Test::More;

my $directory = PostgreSQL::Test::Utils::tempdir() . '/archive';
my $cluster = PaxosKV::Cluster->new(nodes => 1, grows => 1, conf => "paxoskv.log_retention = '16MB'\n");
my $ctl = PaxosKV::Ctl->new($cluster);

# Runs an archiver until it has a new write.  Returns that revision, and what the archiver said.
sub catch_up
{
	my $archiver = $ctl->start('archive', $directory);
	my $revision = $cluster->put(1, 'marker', 'x');
	$cluster->wait_for("revision $revision in the archive",
		sub { (($ctl->run('restore', '--dry-run', $directory))[1] =~ /revision (\d+)/ ? $1 : 0) >= $revision });
	$archiver->{handle}->signal('INT');
	return ($revision, (PaxosKV::Ctl::finish($archiver))[2]);
}

sub write_megabytes
{
	my ($count) = @_;
	$cluster->query(1, "SELECT paxos_put('large', repeat(md5(i::text), 32768)) FROM generate_series(1, $count) AS i");
	return;
}

sub trim { return $cluster->query(1, 'SELECT paxos_trim()'); }

$cluster->put(1, 'first', 'x');
my ($archived) = catch_up();
write_megabytes(24);
my $unarchived = $cluster->query(1, 'SELECT revision + 1 FROM paxoskv.archives');
cmp_ok(trim(), '<=', $unarchived, 'the log is kept for a stopped archiver');
my (undef, $address) = ($cluster->new_server(2), '127.0.0.1:' . $cluster->peer_port(2));
is(($ctl->run('members', 'add', 2, $address))[0], 0, 'a node is added meanwhile');
($archived, my $said) = catch_up();
unlike($said, qr/base backup/, 'the archiver resumes from the log alone');

$cluster->query(1, "ALTER SYSTEM SET paxoskv.max_archive_retention = '16MB'; SELECT pg_reload_conf()");
write_megabytes(24);
my $lost = $cluster->put(1, 'in the gap', 'x');
write_megabytes(24);
$cluster->wait_for('the log to be trimmed beyond the limit', sub { trim() > $lost });
(undef, $said) = catch_up();
like($said, qr/the archive has a gap.*took a base backup/s, 'a gap is reported, and closed by a base backup');
like(join(' ', $ctl->run('restore', '--dry-run', '--to-revision', $lost, $directory)),
	qr/^2 .*lacks the log/s, 'a revision in the gap is refused');
$cluster->stop($_) for $cluster->ids;

my $new = PaxosKV::Cluster->new(nodes => 1);
$ctl = PaxosKV::Ctl->new($new);
$new->put(1, 'its own', 'x');
like(join(' ', $ctl->run('archive', $directory)), qr/^2 .*archive of another cluster/s, 'another cluster cannot write there');
$new->query(1, q{SELECT paxos_delete('its own')});
like(join(' ', $ctl->run('restore', '--to-revision', $archived, $directory)),
	qr/^0 restored/, 'a revision before the gap is restored, across the change of members');
is($new->query(1, 'SELECT count(*) FROM paxoskv.nodes'), 1, '... and the new cluster keeps its own members');

done_testing();
