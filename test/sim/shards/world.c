/*
 * world.c - time, the network and crashes.
 *
 * Each actor is a coroutine, so that its code reads like that of a backend or a worker.  An actor that waits runs the queue of
 * events itself, until one of them wakes an actor.  The seed decides everything.
 */
#include <assert.h>
#include <stdlib.h>
#include <ucontext.h>

#include "model.h"

#define ACTORS_MAX 40
#define STACK_BYTES (256 * 1024)
#define EVENTS_MAX 16384
#define ARENA_BYTES ((size_t) 1 << 28)

struct process
{
	int shard;
	const char *cluster_id; /* of that shard, when the process began */
	const struct shard_directory *directory;
	bool has_crashed;
};

struct actor
{
	ucontext_t context;
	void (*body)(int argument);
	int argument;
	struct process process;
	/* While it waits for answers, "wait" is a number that tells these from the answers to earlier calls. */
	long wait;
	struct call *calls;
	int n_unanswered;
};

struct message
{
	struct call call;
	struct process sender;
	int position;
};

struct event
{
	double time;
	enum
	{
		EVENT_WAKE,
		EVENT_DELIVER,
		EVENT_TIME_OUT
	} kind;
	struct actor *actor;
	long wait;
	struct message *message;
};

double now;
bool has_faults;

/* The first actor is the caller of world_begin(). */
static struct actor actors[ACTORS_MAX];
static char stacks[ACTORS_MAX][STACK_BYTES];
static struct actor *self;
static int n_actors;

static struct event heap[EVENTS_MAX];
static int n_events;
static long n_waits;
static int n_unique;
static double down_until[SHARDS];
static uint64_t random_state;
static char *arena;
static size_t arena_used;

void *shard_alloc(size_t size)
{
	char *piece = arena + arena_used;

	arena_used += (size + 15) & ~(size_t) 15;
	assert(arena_used <= ARENA_BYTES);
	return memset(piece, 0, size);
}

void world_clear(void)
{
	self = actors;
	n_actors = 1;
	n_events = 0;
	memset(down_until, 0, sizeof(down_until));
}

void world_begin(long seed)
{
	if (arena == NULL && (arena = malloc(ARENA_BYTES)) == NULL)
		abort();
	arena_used = 0;
	random_state = (uint64_t) seed * 0x2545f4914f6cdd1du;
	now = 0;
	n_unique = 0;
	has_faults = true;
	world_clear();
}

/* ---------------------------------------------------------------- randomness */

/* SplitMix64 */
static uint64_t next_random(void)
{
	uint64_t z = random_state += 0x9e3779b97f4a7c15u;

	z = (z ^ z >> 30) * 0xbf58476d1ce4e5b9u;
	z = (z ^ z >> 27) * 0x94d049bb133111ebu;
	return z ^ z >> 31;
}

int random_below(int n)
{
	return (int) ((next_random() >> 32) * (uint64_t) n >> 32);
}

bool fault_happens(int chance)
{
	return has_faults && random_below(100) < chance;
}

int unique_number(void)
{
	return ++n_unique;
}

/* Times are multiples of 1/1024.  Their sums are exact, so a seed means the same on every processor. */
static double message_delay(void)
{
	int limit = (DELAY_MAX - 10) * 1024;

	if (!fault_happens(options.slow_chance))
		return (512 + random_below(2048)) / 1024.0;
	return 10 + random_below(1 + random_below(1 + random_below(limit))) / 1024.0;
}

/* ---------------------------------------------------------------- events */

static void schedule(double delay, struct event event)
{
	int i = n_events++;

	assert(n_events < EVENTS_MAX);
	event.time = now + delay;
	for (; i > 0 && heap[(i - 1) / 2].time > event.time; i = (i - 1) / 2)
		heap[i] = heap[(i - 1) / 2];
	heap[i] = event;
}

static struct event take_event(void)
{
	struct event first = heap[0];
	struct event last = heap[--n_events];
	int i = 0;

	for (int child = 1; child < n_events; child = 2 * i + 1)
	{
		if (child + 1 < n_events && heap[child + 1].time < heap[child].time)
			child++;
		if (heap[child].time >= last.time)
			break;
		heap[i] = heap[child];
		i = child;
	}
	heap[i] = last;
	return first;
}

static void wake_after(struct actor *actor, double delay)
{
	actor->wait = 0;
	schedule(delay, (struct event){.kind = EVENT_WAKE, .actor = actor});
}

/* A cluster is forced or restored only after its servers have stopped, and with them their calls. */
static bool has_lost_its_cluster(const struct process *process)
{
	return process->shard != NOBODY && process->cluster_id != shards[process->shard].cluster_id;
}

/* Each call names the cluster that it means (N14). */
static bool is_addressee(const struct shard *shard, const struct message *message)
{
	return !shard->is_removed && message->call.cluster_id != NULL &&
		   (strcmp(message->call.cluster_id, shard->cluster_id) == 0 || planted == BUG_cluster_id_ignored);
}

static void deliver(struct event event)
{
	const struct message *message = event.message;
	struct shard *shard = &shards[message->call.shard];
	struct answer answer = {.status = STATUS_GONE};

	if (has_lost_its_cluster(&message->sender))
		return;
	if (has_faults && down_until[message->call.shard] > now)
	{
		schedule(down_until[message->call.shard] - now + message_delay(), event);
		return;
	}
	if (is_addressee(shard, message))
		answer = shard_serve(shard, &message->call);
	if (is_tracing)
		trace_call((int) (event.actor - actors), &message->call, answer.status);
	if (event.actor->wait != event.wait || fault_happens(options.drop_chance))
		return;
	event.actor->calls[message->position].answer = answer;
	if (--event.actor->n_unanswered == 0)
		wake_after(event.actor, message_delay());
}

/* Returns when the calling actor is woken.  After a failure, only the first actor runs. */
static void run_events(void)
{
	struct actor *waiting = self;
	struct actor *woken = NULL;

	while (woken == NULL && !has_failed())
	{
		struct event event = take_event();

		now = event.time;
		if (event.kind == EVENT_WAKE)
			woken = event.actor;
		else if (event.kind == EVENT_DELIVER)
			deliver(event);
		else if (event.actor->wait == event.wait)
			wake_after(event.actor, message_delay());
	}
	self = has_failed() ? actors : woken;
	if (self != waiting)
		swapcontext(&waiting->context, &self->context);
}

/* ---------------------------------------------------------------- actors */

static void actor_main(void)
{
	self->body(self->argument);
	run_events();
}

void spawn(void (*body)(int argument), int argument)
{
	struct actor *actor = &actors[n_actors];

	assert(n_actors < ACTORS_MAX);
	actor->body = body;
	actor->argument = argument;
	actor->process = (struct process){0};
	getcontext(&actor->context);
	actor->context.uc_stack = (stack_t){.ss_sp = stacks[n_actors++], .ss_size = STACK_BYTES};
	makecontext(&actor->context, actor_main, 0);
	wake_after(actor, random_below(1024) / 1024.0);
}

void sleep_for(double time)
{
	if (self->process.has_crashed)
		return;
	wake_after(self, time);
	run_events();
}

/* Long enough for several moves, or for a shard to be removed and added again. */
void maybe_stall(void)
{
	if (fault_happens(options.stall_chance))
		sleep_for(random_below(STALL_MAX));
}

void take_down(int shard, double time)
{
	down_until[shard] = now + time;
}

void process_begin(int shard, const struct shard_directory *directory)
{
	self->process = (struct process){.shard = shard,
									 .cluster_id = shard != NOBODY ? shards[shard].cluster_id : NULL,
									 .directory = directory};
}

bool process_end(void)
{
	bool has_crashed = self->process.has_crashed;

	self->process = (struct process){0};
	return !has_crashed;
}

const struct shard_directory *known_directory(void)
{
	return self->process.directory;
}

void learn_directory(const struct shard_directory *directory)
{
	self->process.directory = directory;
}

/* ---------------------------------------------------------------- calls */

static void send_call(const struct call *call, int position)
{
	const struct shard_member *member = shard_directory_member(known_directory(), shard_name(call->shard));
	struct message message = {*call, self->process, position};

	if (call->cluster_id == NULL && member != NULL)
		message.call.cluster_id = member->cluster_id;
	schedule(message_delay(), (struct event){.kind = EVENT_DELIVER,
											 .actor = self,
											 .wait = self->wait,
											 .message = copy_of(&message, sizeof(message))});
}

void call_all(struct call *calls, int n)
{
	for (int i = 0; i < n; i++)
		calls[i].answer = (struct answer){.status = STATUS_LOST};
	if (self->process.has_crashed)
		return;
	self->calls = calls;
	self->n_unanswered = n;
	self->wait = ++n_waits;
	for (int i = 0; i < n; i++)
		if (!fault_happens(options.drop_chance))
			send_call(&calls[i], i);
	schedule(options.timeout, (struct event){.kind = EVENT_TIME_OUT, .actor = self, .wait = self->wait});
	run_events();
	self->process.has_crashed = fault_happens(options.crash_chance) || has_lost_its_cluster(&self->process);
	counts.crashes += self->process.has_crashed;
}

struct answer call_one(struct call call)
{
	call_all(&call, 1);
	return call.answer;
}

struct answer submit(int shard, const struct command *command)
{
	return call_one(
		(struct call){.shard = shard, .command = encode_command(command->operations, command->n, 0)});
}

struct answer submit_one(int shard, struct operation operation)
{
	return call_one((struct call){.shard = shard, .command = encode_command(&operation, 1, 0)});
}

const struct shard *look_at(int shard)
{
	return call_one((struct call){.shard = shard}).shard;
}
