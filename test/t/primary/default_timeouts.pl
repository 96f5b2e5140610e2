# A failover with the timeouts that users get.  On a busy machine the term may then change at any time, so each write is judged by
# its own answer.

use strict;
use warnings;

use PaxosKV::Primary;
use Test::More;

my $cluster = PaxosKV::Primary->new;
$cluster->as_app('CREATE TABLE t (n int)');
for my $id ($cluster->ids)
{
	$cluster->node($id)->adjust_conf('postgresql.conf', "paxoskv.${_}_timeout", undef) for qw(primary commit);
	$cluster->node($id)->reload;
}
my $changed = "SELECT count(*) FROM pg_settings WHERE name LIKE 'paxoskv.%timeout' AND setting <> boot_val";
$cluster->wait_for("the default timeouts on node $_", sub { $cluster->try($_, $changed)->{out} eq '0' }) for $cluster->ids;
my $lease = "SELECT split_part(value, ' ', 1)::int < 20000 FROM paxoskv.kv WHERE key = 'primary/alive'";
$cluster->wait_for('a renewal of the term with them', sub { $cluster->try(1, $lease)->{out} eq 't' });

my $attempts = 0;
sub commit_row { return $cluster->wait_for('a commit', sub { $cluster->try_as_app('INSERT INTO t VALUES (' . ++$attempts . ')')->{ok} && $attempts }); }

my $before = commit_row();
my $old = $cluster->primary;
$cluster->kill($old);
my $after = commit_row();
$cluster->start($old);
for my $id ($cluster->ids)
{
	my $answer;
	$cluster->wait_for("a read on node $id",
		sub { ($answer = $cluster->try($id, "SELECT FROM paxos_sync(); SELECT n FROM t WHERE n IN ($before, $after) ORDER BY n"))->{ok} });
	is($answer->{out}, "$before\n$after", "node $id has the rows that were committed before and after the failover");
}

done_testing();
