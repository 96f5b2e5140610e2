/*
 * test_coalesce.c - what a leader holds back, and that all of it leaves shortly afterwards.
 */
#include "libs/transport/coalesce.h"
#include "unit.h"

static struct coalescer coalescer;

static void begin(uint32_t n_voters)
{
	struct paxos_config config = {.epoch = 1, .n_members = n_voters};

	for (uint32_t i = 0; i < n_voters; i++)
		config.members[i].node_id = i + 1;
	coalesce_reset(&coalescer, &config);
}

static bool holds_chosen(enum paxos_message_type type, uint64_t chosen, uint64_t now_ms)
{
	struct paxos_message m = {.type = type, .epoch = 1, .to = 2, .accept.chosen = chosen};

	return coalesce_outgoing(&coalescer, &m, now_ms);
}

static bool holds_round(uint32_t to, uint64_t round, uint64_t now_ms)
{
	struct paxos_message m = {.type = PAXOS_READ_ROUND, .epoch = 1, .to = to, .read_round.round = round};

	return coalesce_outgoing(&coalescer, &m, now_ms);
}

static void answer_round(uint32_t from, uint64_t round)
{
	struct paxos_message m = {
		.type = PAXOS_READ_ROUND_REPLY, .epoch = 1, .from = from, .read_round_reply.round = round};

	coalesce_incoming(&coalescer, &m, 10);
}

static void test_stream_of_commands(void)
{
	const struct paxos_message *m;

	begin(3);
	ok(!holds_chosen(PAXOS_ACCEPT, 0, 10) && !holds_chosen(PAXOS_CHOSEN, 1, 10),
	   "a single command waits for nothing");
	ok(holds_chosen(PAXOS_CHOSEN, 2, 10), "the next Chosen of that millisecond is held");
	ok(!holds_chosen(PAXOS_ACCEPT, 2, 10), "an Accept is not");
	is_u64(coalesce_deadline(&coalescer), UINT64_MAX, "and has said it all");
	ok(holds_chosen(PAXOS_CHOSEN, 3, 10) && holds_chosen(PAXOS_CHOSEN, 4, 10), "two more are held");
	ok(coalesce_next(&coalescer, 14) == NULL && coalesce_deadline(&coalescer) == 15, "for five milliseconds");
	m = coalesce_next(&coalescer, 15);
	ok(m != NULL && m->accept.chosen == 4 && coalesce_next(&coalescer, 20) == NULL,
	   "then the newest one leaves");
}

static void test_node_with_clients(enum paxos_message_type asks)
{
	uint64_t later = 10 + COALESCE_CLIENTS_MS;

	begin(3);
	ok(!holds_chosen(PAXOS_CHOSEN, 1, 10) && holds_chosen(PAXOS_CHOSEN, 2, 10), "a Chosen is held");
	coalesce_incoming(&coalescer, &(struct paxos_message){.type = asks, .epoch = 1, .from = 2}, 10);
	ok(coalesce_next(&coalescer, 10) != NULL, "until that node has a client");
	ok(!holds_chosen(PAXOS_CHOSEN, 3, 10), "and the next one is not");
	ok(!holds_chosen(PAXOS_CHOSEN, 4, later) && holds_chosen(PAXOS_CHOSEN, 5, later),
	   "until its clients are gone");
}

static void test_stream_of_reads(void)
{
	const struct paxos_message *m;

	begin(5);
	for (uint32_t to = 2; to <= 5; to++)
		ok(!holds_round(to, 1, 10), "the first round goes to node %u", to);
	for (uint32_t from = 5; from >= 2; from--)
		answer_round(from, 1);
	ok(holds_round(2, 2, 10) && holds_round(3, 2, 10) && !holds_round(4, 2, 10) && !holds_round(5, 2, 10),
	   "the next one to the quickest quorum");
	answer_round(4, 2);
	m = coalesce_next(&coalescer, 11);
	ok(m != NULL && m->to == 2 && m->read_round.round == 2 && coalesce_next(&coalescer, 11) != NULL,
	   "node 5 is silent, and the others are asked a millisecond later");
	answer_round(2, 2);
	ok(!holds_round(2, 3, 11) && holds_round(3, 3, 11), "who has answered takes its place");
}

static void accept_through(uint32_t from, uint64_t round, uint64_t slot)
{
	struct paxos_message m = {
		.type = PAXOS_ACCEPTED, .epoch = 1, .from = from, .ballot.round = round, .accepted.through = slot};

	coalesce_incoming(&coalescer, &m, 10);
}

static uint64_t accept_due(uint32_t to, uint64_t now_ms)
{
	return coalesce_due(&coalescer, &(struct paxos_message){.type = PAXOS_ACCEPT, .epoch = 1, .to = to},
						now_ms);
}

static bool is_batched(uint32_t to)
{
	(void) accept_due(to, 100);
	return accept_due(to, 100) > 100;
}

static void test_accepts_are_batched(void)
{
	begin(3);
	coalesce_durable(&coalescer, 1);
	accept_through(2, 1, 1);
	accept_through(3, 1, 1);
	is_u64(accept_due(3, 10), 10, "a single Accept leaves at once");
	ok(accept_due(3, 11) == 15 && accept_due(3, 14) == 15, "the slower follower gets the next ones together");
	is_u64(accept_due(3, 16), 20, "and so on while the stream lasts");
	is_u64(accept_due(3, 25), 25, "but not after a pause");
	coalesce_incoming(&coalescer, &(struct paxos_message){.type = PAXOS_FORWARD, .epoch = 1, .from = 3}, 25);
	ok(!is_batched(3), "nor if it has clients");
}

static void test_quorum_is_never_delayed(void)
{
	struct paxos_config config = {
		.epoch = 1,
		.n_members = 3,
		.members = {{.node_id = 1}, {.node_id = 2}, {.node_id = 3, .learner = true}}};

	begin(5);
	coalesce_durable(&coalescer, 8);
	for (uint32_t from = 2; from <= 5; from++)
		accept_through(from, 1, 7);
	ok(!is_batched(2) && !is_batched(3) && is_batched(4) && is_batched(5),
	   "two of four followers are needed");
	accept_through(2, 1, 7);
	ok(!is_batched(2), "a repeated Accepted changes nothing");
	accept_through(2, 1, 8);
	accept_through(4, 1, 8);
	ok(!is_batched(4), "a follower that overtakes a stalled one takes its place");
	accept_through(5, 2, 5);
	ok(!is_batched(5), "slots accepted at another ballot do not count");
	coalesce_reset(&coalescer, &config);
	coalesce_durable(&coalescer, 1);
	accept_through(3, 1, 1);
	accept_through(2, 1, 1);
	ok(!is_batched(2), "nor do a learner's");
}

static void test_slow_leader(void)
{
	begin(3);
	accept_through(2, 1, 1);
	coalesce_durable(&coalescer, 1);
	accept_through(3, 1, 1);
	ok(is_batched(3), "a leader that flushes second is in the fastest quorum");
	accept_through(2, 1, 2);
	accept_through(3, 1, 2);
	ok(!is_batched(2) && !is_batched(3), "one that flushes last needs both followers");
	begin(5);
	for (uint32_t from = 2; from <= 5; from++)
		accept_through(from, 1, 1);
	ok(!is_batched(4) && is_batched(5), "or three of four");
}

int main(void)
{
	test_stream_of_commands();
	test_node_with_clients(PAXOS_FORWARD);
	test_node_with_clients(PAXOS_READ_REQUEST);
	test_node_with_clients(PAXOS_HEARD);
	test_stream_of_reads();
	test_accepts_are_batched();
	test_quorum_is_never_delayed();
	test_slow_leader();
	return done();
}
