package PaxosKV::Drain;

# Gets a transaction into the drain of a transfer, which first waits for the open transactions twice (M40).

use strict;
use warnings;

use Exporter 'import';
use PaxosKV::Wire qw(query);

our @EXPORT_OK = qw(await_blocker enter_drain);

# Waits until the primary reports that a transfer is waiting for that process.
sub await_blocker
{
	my ($cluster, $primary, $pid) = @_;
	return $cluster->wait_for_log($primary, qr/waiting for the transaction of process $pid /);
}

# Calls the first function to request a transfer, and the second just before its drain begins.  Needs a table t.
sub enter_drain
{
	my ($cluster, $primary, $request, $before_drain) = @_;
	my ($first, $second) = map { PaxosKV::Wire->new($cluster->node($primary)) } 1, 2;
	my $begin = query('BEGIN; LOCK public.t IN ROW SHARE MODE; SELECT FROM public.t WHERE false FOR SHARE');
	$first->ask($begin);
	$request->();
	await_blocker($cluster, $primary, $first->pid);
	$second->ask($begin);
	$first->ask(query('ROLLBACK'));
	await_blocker($cluster, $primary, $second->pid);
	$before_drain->();
	$second->ask(query('ROLLBACK'));
	return;
}

1;
