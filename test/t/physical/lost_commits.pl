# paxos_outcome() tells whether the transaction with a paxoskv.transaction_id has committed, in any database and after a failover (U22).

use strict;
use warnings;

use PaxosKV::Moving qw(ask);
use PaxosKV::Physical;
use Test::More;

my $cluster = PaxosKV::Physical->new(conf => "max_prepared_transactions = 5\n");
$cluster->change(q{CREATE DATABASE shop ENCODING LATIN1 LOCALE 'C' TEMPLATE template0});
my $primary = 1;

sub transaction { my ($id, $end) = @_; return "BEGIN; SET LOCAL paxoskv.transaction_id = '$id'; INSERT INTO t VALUES (1); " . ($end // 'COMMIT'); }
sub outcome { my ($id, $gives_up) = @_; return $cluster->query($primary, "SELECT outcome FROM paxos_outcome('$id', ${\($gives_up // 'false')})"); }
sub error_of { my ($sql, %options) = @_; return $cluster->try($primary, $sql, %options)->{err}; }

is(ask($cluster->wire(2), "SET paxoskv.transaction_id = 'x'"), '42501', 'a role needs a privilege to use IDs');
$cluster->change('GRANT SET ON PARAMETER paxoskv.transaction_id TO app');
is(ask($cluster->wire(2), transaction('relayed')), 'BEGIN, SET, INSERT 0 1, COMMIT', 'a relayed transaction has an ID');
is(outcome('relayed'), 'applied', '... and its outcome is known');
like(error_of(transaction('relayed')), qr/22023: transaction ID "relayed" has already been used/, '... and it cannot be repeated');
is(outcome('late') . ', ' . outcome('late', 'true'), 'unknown, not applied', 'an unused ID can be given up');
like(error_of(transaction('late')), qr/22023: transaction ID "late" has already been used/, '... which keeps its transaction from committing');
my $aborted = $cluster->query(1, 'BEGIN; SELECT pg_current_xact_id(); ROLLBACK');
my $lookalike = qq{[{"op": "put", "key": "physical/transaction", "value": "$aborted"}, {"op": "get", "key": "physical/transaction"}]};
$cluster->query(1, "SELECT paxos_txn('[]', '$lookalike', '[]', request_id => 'keys')");
is(outcome('keys'), 'applied', "a command on keys is not taken for a transaction's");
like(error_of("BEGIN; SET LOCAL paxoskv.in_transaction = 'join'; SET LOCAL paxoskv.transaction_id = 'j'; SELECT paxos_put('k', ''); COMMIT"),
	qr/0A000: cannot use paxoskv.transaction_id/, 'deferred writes of keys cannot have an ID');

my $creation = "SELECT set_config('paxoskv.transaction_id', 'caf' || chr(233), false); CREATE TABLE IF NOT EXISTS orders (n int)";
$cluster->query(1, $creation, database => 'shop');
is($cluster->query(1, "SELECT outcome FROM paxos_outcome('caf' || chr(233))"), 'applied', 'a transaction in a LATIN1 database has an outcome');
like(error_of("$creation; INSERT INTO orders VALUES (1)", database => 'shop'), qr/22023: transaction ID "caf.+" has already/, '... and cannot be repeated');

$cluster->query(1, transaction($_, "PREPARE TRANSACTION '$_'")) for qw(kept dropped);
is(outcome('kept'), 'unknown', 'a prepared transaction has none yet');
$cluster->query(1, "COMMIT PREPARED 'kept'; ROLLBACK PREPARED 'dropped'");
is(outcome('kept') . ', ' . outcome('dropped'), 'applied, not applied', '... until it is finished');

# ---------------------------------------------------------------- a failover

# The log has the ID of this transaction, but only the primary's WAL has its commit.  A frozen apply worker stops it between the two.
my $lost = $cluster->client(1);
my $apply = $cluster->query(1, "SELECT pid FROM pg_stat_activity WHERE backend_type = 'paxoskv apply worker'");
$cluster->query(1, "SELECT paxos_put('k', 'v')");
$cluster->freeze($primary, $apply);
$lost->send(transaction('lost') =~ s/COMMIT$/COMMIT;/r);
$cluster->wait_for_sessions(1, "query LIKE '%COMMIT;' AND pid <> pg_backend_pid() AND wait_event IS NOT NULL", 1);
$cluster->wait_for('the command', sub { $cluster->query(1, 'SELECT chosen_slot > applied_slot FROM paxos_status()') eq 't' });
$cluster->settle;
$cluster->hold_wal(1);
kill 'CONT', $apply;
$cluster->wait_for_commits(1, 1);
is(outcome('lost'), 'unknown', 'a commit that waits for its quorum has no outcome');

# This one must not reach the log, because the next primary gives its number to another transaction.
my $unsent = $cluster->client(1);
$unsent->send(transaction('unsent') . ';');
$cluster->wait_for_sessions(1, "query LIKE '%COMMIT;' AND pid <> pg_backend_pid() AND wait_event IS NOT NULL", 2);
$cluster->kill(1);
$primary = $cluster->primary(not => 1);
$cluster->query($primary, 'CREATE TABLE filler (); ' . 'INSERT INTO filler DEFAULT VALUES; ' x 20);
is(outcome('lost'), 'not applied', 'a commit that the failover has lost is not applied');
is(outcome('unsent', 'true'), 'not applied', '... nor is one whose first record was lost');
is(join(', ', map { outcome($_) } qw(relayed kept dropped)), 'applied, applied, not applied', 'the earlier outcomes remain');
is($cluster->query($primary, 'SELECT count(*) FROM t'), 2, '... and agree with the table');

done_testing();
