/*
 * clients.c - the workload: transactions with retries, range reads, a watcher and the holder of a lease.
 */
#include "model.h"

#define LEASED_KEY_ROW "key/1/1"

int n_busy_clients;

static int n_values;
static int n_request_ids;
static const struct transaction *orphaned;

/* ---------------------------------------------------------------- transactions */

/* Checks expect what the client has last read, so that both branches are taken. */
static const struct transaction *draw_transaction(const int known[KEYS])
{
	struct transaction *transaction = shard_alloc(sizeof(*transaction));
	unsigned keys = 0;

	if (random_below(100) < options.id_chance)
		transaction->request_id = ++n_request_ids;
	transaction->expires = options.theme == THEME_EXPIRY && transaction->request_id % 2 == 1;
	foreach (shard, ALL_SHARDS)
	{
		transaction->made_under[shard] = shards[shard].cluster_id;
		transaction->made_at[shard] = shards[shard].revision;
	}
	for (int n = ONE_OF(1, 1, 2, 3, 4); n > 0; n--)
		keys |= BIT(random_below(options.n_keys));
	foreach (key, keys)
	{
		transaction->checks |= random_below(4) == 0 ? BIT(key) : 0;
		transaction->expected[key] = known[key];
	}
	for (int branch = transaction->checks == 0; branch < 2; branch++)
		foreach (key, keys)
		{
			transaction->gets[branch] |= random_below(2) == 0 ? BIT(key) : 0;
			transaction->writes[branch] |= random_below(10) < (branch == 1 ? 6 : 3) ? BIT(key) : 0;
			transaction->values[branch][key] = random_below(100) < options.delete_chance ? 0 : ++n_values;
		}
	if (keys_of(transaction) == 0)
		transaction->gets[1] = keys;
	return transaction;
}

static enum status try_transaction(struct router *router, const struct transaction *transaction,
								   bool gives_up, struct result *result)
{
	struct command command;
	enum status status;

	transaction_command(transaction, &command);
	process_begin(NOBODY, router->directory);
	status =
		gives_up ? route_give_up(transaction, result) : route_command(router, &command, transaction, result);
	return process_end() ? status : STATUS_LOST;
}

/* A backend that goes on after its client has lost the connection. */
static void orphan_main(int unused)
{
	for (struct router router = new_router();; sleep_for(10))
	{
		const struct transaction *transaction = orphaned;

		if (transaction == NULL)
			continue;
		orphaned = NULL;
		sleep_for(ONE_OF(0, 30, 100));
		maybe_stall();
		(void) try_transaction(&router, transaction, false, &(struct result){0});
	}
}

/* The first answer ends a transaction.  The client may ask again all the same, and must then get the same answer. */
static void run_transaction(struct router routers[2], const struct transaction *transaction)
{
	struct result first = {0};
	struct result result;
	bool is_unknown = false;
	bool is_answered = false;
	double began = now;

	for (int tries = transaction->request_id != 0 ? 4 : 1; tries > 0; tries--)
	{
		bool gives_up = is_unknown && fault_happens(options.give_up_chance);
		enum status status = STATUS_LOST;

		if (is_unknown)
			maybe_stall();
		if (fault_happens(options.orphan_chance))
			orphaned = transaction;
		else
			status = try_transaction(&routers[random_below(2)], transaction, gives_up, &result);
		is_unknown |= status == STATUS_LOST;
		if (status != STATUS_DONE)
			continue;
		if (result.branch == NOT_APPLIED)
			oracle_note_not_applied(transaction->request_id);
		else if (!is_answered)
			history_add(began, now, transaction, &result);
		if (is_answered && memcmp(&first, &result, sizeof(result)) != 0)
			fail("one request ID got two different answers");
		is_answered = true;
		first = result;
		if (random_below(2) == 0)
			break;
		sleep_for(ONE_OF(1, 100));
	}
	if (is_unknown && !is_answered)
		history_add(began, NEVER, transaction, NULL);
}

/* ---------------------------------------------------------------- reads */

/* As in paxos_range(), each shard's part is a read of its own.  Returns whether all keys were read. */
static bool read_range(struct router *router, unsigned keys, int known[KEYS])
{
	struct transaction read = {0};
	struct result result = {.branch = 1};
	double began = now;

	while (keys != 0)
	{
		unsigned part = keys;
		const struct shard *snapshot;

		process_begin(NOBODY, router->directory);
		snapshot = route_read(router, &part);
		if (!process_end() || snapshot == NULL)
			return false;
		keys &= ~part;
		read.gets[1] |= part;
		foreach (key, part)
		{
			known[key] = result.seen[key] = snapshot->values[key];
			if (known[key] != 0)
				history_add_revision(began, now, key, known[key], snapshot->revisions[key]);
		}
		if (keys != 0 && planted == BUG_range_is_one_moment)
			continue;
		history_add(began, now, copy_of(&read, sizeof(read)), &result);
		read.gets[1] = 0;
		result = (struct result){.branch = 1};
		began = now;
	}
	return true;
}

static void client_main(int read_chance)
{
	struct router routers[2] = {new_router(), new_router()};
	int known[KEYS] = {0};

	for (int i = 0; i < options.calls_per_client; i++)
	{
		int first = random_below(options.n_keys);
		int end = first + 1 + random_below(options.n_keys - first);

		if (random_below(100) < read_chance)
			(void) read_range(&routers[random_below(2)], BIT(end) - BIT(first), known);
		else
			run_transaction(routers, draw_transaction(known));
	}
	n_busy_clients--;
}

static void last_reader_main(int unused)
{
	struct router router = new_router();

	if (!read_range(&router, BIT(options.n_keys) - 1, (int[KEYS]){0}))
		fail("a key cannot be read after the faults have ended");
	n_busy_clients--;
}

/* Keeps a copy of one key.  A watch from before the ring's start or before the takeover gets a listing (N12). */
static void watcher_main(int key)
{
	struct shard_span span = span_of_key(key);
	struct router router = new_router();
	uint64_t revision = 0;

	for (int copy = 0;; sleep_for(ONE_OF(5, 60)))
	{
		const struct shard *owner;
		uint64_t since = 0;

		process_begin(NOBODY, router.directory);
		owner = route_watch(&router, key);
		if (!process_end() || owner == NULL)
			continue;
		(void) shard_map_owner(&owner->own, &span, &since);
		if (revision == 0 || revision < owner->ring_start ||
			(revision < since && planted != BUG_watch_goes_on))
			copy = owner->values[key];
		else if (owner->ring_revisions[key] > revision)
			copy = owner->ring_values[key];
		revision = owner->revision;
		if (copy != owner->values[key])
			fail("a watcher missed a change");
	}
}

/* ---------------------------------------------------------------- a lease */

/* A get stands for the put or the delete of the key.  The guard treats them alike, and the history stays as it is. */
static void lease_command(struct command *command, enum operation_kind kind, int key)
{
	struct shard_span span = span_of_key(key);
	const char name[] = {'1', ':', span.partition.data[0], span.start.data[0], '\0'};
	struct shard_span row = {.partition = shard_text_of(LEASES_PARTITION),
							 .start = shard_text_of(LEASED_KEY_ROW)};

	if (kind == OPERATION_PUT)
		row.end = shard_text_of(copy_of(name, sizeof(name)));
	command->n = 0;
	add_operation(command, shard_span_operation(kind, &row));
	add_operation(command, key_operation(OPERATION_GET, key, 0));
}

/* Attaches a key to a lease, and later ends the lease as its keeper does: with one command in the first shard (K5, N15). */
static void lease_holder_main(int key)
{
	static const struct transaction no_transaction;
	struct router router = new_router();
	struct command command;

	sleep_for(random_below(100));
	lease_command(&command, OPERATION_PUT, key);
	process_begin(NOBODY, router.directory);
	(void) route_command(&router, &command, &no_transaction, &(struct result){0});
	(void) process_end();
	lease_command(&command, OPERATION_DELETE, key);
	for (sleep_for(random_below(300));; sleep_for(50))
	{
		process_begin(FIRST_SHARD, shards[FIRST_SHARD].directory);
		if (find_row(&shards[FIRST_SHARD], LEASED_KEY_ROW) != NULL &&
			submit(FIRST_SHARD, &command).status == STATUS_NOT_HERE &&
			find_row(&shards[FIRST_SHARD], LEASED_KEY_ROW) != NULL)
			fail("the command that ends a lease is refused");
		(void) process_end();
	}
}

void start_clients(void)
{
	n_values = n_request_ids = 0;
	orphaned = NULL;
	n_busy_clients = ONE_OF(3, 4, 5);
	for (int i = 0; i < n_busy_clients; i++)
		spawn(client_main, ONE_OF(30, 50, 70));
	if (options.orphan_chance > 0)
		spawn(orphan_main, 0);
	/* A forced cluster loses writes, including those that a watcher has seen. */
	if (options.theme != THEME_FORCED)
		spawn(watcher_main, random_below(options.n_keys));
	if (options.theme == THEME_MOVES)
		spawn(lease_holder_main, random_below(options.n_keys));
}

void start_last_reader(void)
{
	n_busy_clients = 1;
	spawn(last_reader_main, 0);
}
