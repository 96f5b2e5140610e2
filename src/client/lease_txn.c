/*
 * lease_txn.c - a transaction of several keys that checks leases, or puts keys under them.
 */
#include "postgres.h"

#include "miscadmin.h"

#include "client/command.h"
#include "client/lease_txn.h"

static int compare_leases(const void *left, const void *right)
{
	uint64 a = ((const LeasedPut *) left)->lease;
	uint64 b = ((const LeasedPut *) right)->lease;

	return (a > b) - (a < b);
}

static bool is_same_key(const struct operation *a, const struct operation *b)
{
	return a->key_length == b->key_length && a->partition_length == b->partition_length &&
		   memcmp(a->key, b->key, a->key_length) == 0 &&
		   memcmp(a->partition, b->partition, a->partition_length) == 0;
}

/* All writes of a command have one revision, so a later one would not take the key off the lease by itself. */
static bool is_written_again(const struct operation *operations, uint32 n_operations, uint32 place)
{
	CHECK_FOR_INTERRUPTS();
	for (uint32 i = place + 1; i < n_operations && operations[i].branch == BRANCH_THEN; i++)
		if (operations[i].kind != OPERATION_GET && is_same_key(&operations[i], &operations[place]))
			return true;
	return false;
}

/* For puts of one lease. */
static void add_lease(LeaseChange *change, const struct operation *operations, uint32 n_operations,
					  const LeasedPut *puts, uint32 n_puts)
{
	struct operation check = {0};
	Lease lease;
	bool found = lease_set_check(&check, puts[0].lease, "", 0, &lease);

	lease_change_append(change, &check);
	if (!found)
		return;
	lease_change_renew(change, &lease)->branch = BRANCH_THEN;
	for (uint32 i = 0; i < n_puts; i++)
		if (!is_written_again(operations, n_operations, puts[i].place))
			lease_change_attach(change, &lease, &operations[puts[i].place]);
	lease_change_check_keys(change, &lease);
}

ClientResult lease_submit_transaction(const struct operation *operations, uint32 n_operations,
									  LeasedPut *puts, uint32 n_puts, const LeaseRequest *request)
{
	LeaseChange change = {0};
	ClientResult first = {0};

	if (lease_request_is_done(request, &first))
		return first;
	for (uint32 i = 0; i < n_operations; i++)
	{
		client_check_partition(&operations[i]);
		lease_change_append(&change, &operations[i]);
	}
	qsort(puts, n_puts, sizeof(LeasedPut), compare_leases);
	for (uint32 from = 0, to = 0; from < n_puts; from = to)
	{
		while (to < n_puts && puts[to].lease == puts[from].lease)
			to++;
		add_lease(&change, operations, n_operations, &puts[from], to - from);
	}
	if (request->length > 0)
	{
		/* K11: an older node does not know the digest, and "no" is an answer that has to be remembered */
		(void) lease_check_nodes();
		lease_change_add(&change, OPERATION_GET, LEASES_BEGUN)->branch = BRANCH_ELSE;
	}
	return lease_change_submit_once(&change, request);
}
