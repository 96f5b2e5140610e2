package PaxosKV::Majors;

# The servers of several major versions of PostgreSQL, and pg_upgrade between them by the commands of docs/operating/upgrading-postgresql.md.
# "tools/check-majors --upgrades" provides the older ones.

use strict;
use warnings;

use Exporter 'import';
use PaxosKV::Node;
use PostgreSQL::Test::Utils;
use Test::More;

our @EXPORT_OK = qw(server_trees documented_steps run_pg_upgrade);

# Returns { major, bin, path } for each server, the oldest first.  The last one is the tests' own, and has no path.
sub server_trees
{
	my ($bin, $version) = map { (run_command([ 'pg_config', $_ ]))[0] } '--bindir', '--version';
	my @older = map { m{/(\d+)/pg$} ? { major => $1, path => $_, bin => "$_/bin" } : () } sort glob "$ENV{TESTDIR}/majors/*/pg";
	return @older, { major => $version =~ s/^PostgreSQL (\d+).*/$1/r, bin => $bin };
}

# Returns { title, commands } for each numbered step under a heading.
sub documented_steps
{
	my ($heading) = @_;
	my ($section) = slurp_file("$ENV{TESTDIR}/docs/operating/upgrading-postgresql.md") =~ /^### \Q$heading\E\n(.*?)^#/ms
	  or die "the manual has no section \"$heading\"";
	my (undef, @steps) = split /^\d+\. /m, $section;
	return map { +{ title => (/^\*\*(.*?)[.,:]?\*\*/)[0] // '', commands => [/^ {7}(\S.*)/mg] } } @steps;
}

# One check: stops a node and upgrades it, but does not start it.  Returns the old server, and the directory with the script that deletes it.
sub run_pg_upgrade
{
	my ($cluster, $id, $from, $to, $options) = @_;
	my $old = $cluster->node($id);
	my $directory = PostgreSQL::Test::Utils::tempdir();
	my $new = PaxosKV::Node->new($old->name . "_$to->{major}", port => $old->port, $to->{path} ? (install_path => $to->{path}) : ());
	my %real = (
		'/var/lib/postgresql' => $directory,
		'/usr/lib/postgresql/15/bin' => $from->{bin},
		'/usr/lib/postgresql/17/bin' => $to->{bin},
		'15/main' => $old->data_dir,
		'17/main' => $new->data_dir);
	my $names = join '|', map { quotemeta } sort { length $b <=> length $a } keys %real;
	my ($step) = grep { $_->{title} eq 'Run pg_upgrade' } documented_steps('Upgrading one node');
	my $commands = join "\n", 'set -e', map { s/($names)/$real{$1}/gr } grep { !/ start$/ } @{ $step->{commands} };
	my $checksums = $to->{major} >= 18 && $from->{major} < 18 ? '--no-data-checksums' : '';
	$commands =~ s/^(.*initdb .*)/$1 --no-sync $checksums/m;
	$commands =~ s/^(.*pg_upgrade .*)/$1 --no-sync $options/m;
	$commands =~ s/--timeout=\K\d+/$cluster->patience/e;
	my ($out, $err) = run_command([ 'sh', '-c', $commands ]);
	ok(-e "$directory/delete_old_cluster.sh", "node $id: from $from->{major} to $to->{major} $options") or die "$commands\n$out\n$err";
	$old->_update_pid(0);
	$cluster->{node}{$id} = $new;
	return ($old, $directory);
}

1;
