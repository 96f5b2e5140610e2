/*
 * fuzz_conversation.c - a relay between a client and a series of backends that crash or park (M40 to M42).
 *
 * The client must get what a single backend would have sent, and no statement may take effect twice.  A backend that takes over an open
 * transaction continues it here, because dooming it is not the relay's job.  Some inputs are raw bytes instead, which only test the bounds.
 *
 * With FUZZ_TRACE in the environment, it prints the messages and the verdicts.
 */
#include "backend_model.h"
#include "fuzz.h"

#define SWEPT_MESSAGES_MAX 16
#define TRACE(...) ((void) (is_tracing && fprintf(stderr, __VA_ARGS__)))

static bool is_tracing;
static struct conversation talk;
static struct backend backend, reference;
static struct stream script, expected, received, to_backend, from_backend;

static struct
{
	bool is_driver; /* the client only sends what drivers do */
	bool reports_flushes;
	int n_messages;
	struct
	{
		size_t end;
		size_t awaited; /* the client sends it once it has this much of the expected stream */
	} messages[MESSAGES_MAX];
	char last_received;
	size_t acknowledged; /* where that message ends in the expected stream */
	char report_kind;
	char reported_setting;
	char setting;
	bool has_ended;
	bool has_effect[STATEMENTS_MAX];
} world;

static size_t smaller(size_t a, size_t b)
{
	return a < b ? a : b;
}

/* ---------------------------------------------------------------- the host */

static char *resize(char *bytes, size_t size)
{
	MUST(bytes == NULL || size <= talk.host.kept_max);
	return realloc(bytes, size);
}

static void on_report(void *argument, const char *bytes, size_t length, bool is_last)
{
	MUST(length > 0);
	if (world.report_kind == '\0')
		world.report_kind = bytes[0];
	if (is_last && world.report_kind == REPORT_RECORD)
		world.reported_setting = bytes[length - 1];
	if (is_last)
		world.report_kind = '\0';
}

static void on_ready(void *argument)
{
	world.setting = world.reported_setting;
}

static void clear(struct stream *stream)
{
	stream->read = stream->end = 0;
}

static void attach(void)
{
	clear(&to_backend);
	clear(&from_backend);
	world.report_kind = '\0';
	world.reported_setting = world.setting;
	backend = (struct backend){.in = &to_backend,
							   .out = &from_backend,
							   .status.ticket = 1,
							   .setting = world.setting,
							   .transaction_status = talk.transaction_status,
							   .can_park = talk.transaction_status == 'I'};
	conversation_attach(&talk, &backend.status);
	backend.reports_flushes = talk.backend.reports_flushes = world.reports_flushes;
}

/* The stand-in and the rest of the script must be whole messages.  After its error, the replies no longer match the reference. */
static void fail_copy(void)
{
	conversation_fail_copy(&talk);
	attach();
	world.has_ended = true;
	if (world.n_messages == 0)
		return;
	stream_add(&to_backend, talk.up.bytes, talk.up.end);
	stream_add(&to_backend, script.bytes + script.read, script.end - script.read);
	while (stream_take_message(&to_backend) != NULL)
		continue;
	MUST(to_backend.read == to_backend.end);
}

static void resolve(const struct ticket_record *record)
{
	enum conversation_verdict verdict = conversation_judge(&talk, record);

	if (verdict == CONVERSATION_COMMITTED)
	{
		TRACE("acknowledged\n");
		conversation_acknowledge(&talk);
		verdict = conversation_judge(&talk, record);
	}
	TRACE("verdict %d\n", verdict);
	if (verdict == CONVERSATION_COPY_LOST)
	{
		fail_copy();
		return;
	}
	world.has_ended = verdict != CONVERSATION_MOVES;
	MUST(world.has_ended == (conversation_verdict_text(&talk, verdict)[0] != '\0'));
	if (!world.has_ended)
		attach();
}

static void check_bounds(void)
{
	MUST(talk.up.start <= talk.up.scanned && talk.up.scanned <= talk.up.end);
	MUST(talk.up.sent <= talk.up.end && talk.up.end <= talk.up.size);
	MUST(talk.down.written <= talk.down.released && talk.down.released <= talk.down.end);
	MUST(talk.down.end <= CONVERSATION_REPLY_BYTES(talk.host.read_bytes));
}

/* Returns how many bytes the relay has read.  All of the room is written, so that the sanitizer checks it. */
static size_t feed(bool is_request, const void *bytes, size_t length)
{
	char *room = is_request ? conversation_request_room(&talk) : conversation_reply_room(&talk);
	size_t n = smaller(length, talk.host.read_bytes);

	if (room == NULL || n == 0)
		return 0;
	memset(room, '?', talk.host.read_bytes);
	memcpy(room, bytes, n);
	(is_request ? conversation_add_requests : conversation_add_replies)(&talk, n);
	TRACE("relay reads %zu bytes of the %s\n", n, is_request ? "client" : "backend");
	check_bounds();
	return n;
}

/* ---------------------------------------------------------------- raw bytes */

static void run_raw(struct input *in)
{
	while (!input_ended(in))
	{
		uint8_t choice = take_u8(in);
		size_t n = choice % 4 < 2 ? feed(choice % 4 == 0, in->bytes, smaller(choice / 4, in->left)) : 0;

		in->bytes += n;
		in->left -= n;
		if (choice % 4 == 2)
		{
			talk.up.sent = talk.up.end;
			talk.down.written = talk.down.released;
		}
		else if (choice % 4 == 3)
			resolve(&(struct ticket_record){.commits = choice / 4 % 4, .last_mark = choice / 128});
		check_bounds();
	}
}

/* ---------------------------------------------------------------- the client */

/* The letters q and e stand for a Query and an Execute that run COPY. */
static void add_message(struct input *in, char letter, bool waits)
{
	char type = letter == 'q' ? 'Q' : letter == 'e' ? 'E' : letter;
	bool has_body = strchr("SHc", type) == NULL;
	uint32_t n_actions = world.is_driver ? ACTION_COPY : N_ACTIONS;
	uint8_t choice = has_body ? take_u8(in) : 0;
	char body[64] = {(char) (world.n_messages + 1),
					 (char) (type != letter ? ACTION_COPY + choice % 2u : choice % n_actions),
					 (char) (type == 'Q' ? take_below(in, n_actions) : 0)};

	stream_add_message(&script, type, body, !has_body ? 0 : choice < 240 ? 3 : sizeof(body));
	world.messages[world.n_messages].end = script.end;
	world.messages[world.n_messages++].awaited = waits ? expected.end : 0;
	TRACE("%s%c(%d,%d) to %zu:", waits ? "wait, " : "", type, body[1], body[2], script.end);
	(void) backend_step(&reference);
	for (const char *message; (message = stream_take_message(&expected)) != NULL;)
		TRACE(" %c", message[0]);
	TRACE("\n");
}

/* At a space, the client waits for the replies so far. */
static void write_script(struct input *in)
{
	static const char *const requests[] = {"Q",    "PBDES",    "BES",      "BEBES",   "PDS",   "PDH BES",
										   "BECS", "CQS",      "S",        "F",       "q ddc", "qddc",
										   "q df", "BeS ddcS", "BeS d fS", "BeH dcS", "BedcS"};
	static const char *const singles[] = {"Q", "P", "B", "D", "E", "C", "S",
										  "H", "F", "d", "c", "f", "q", "e"};

	reference = (struct backend){.in = &script, .out = &expected, .transaction_status = 'I'};
	for (uint32_t n = 1 + take_below(in, 12); n > 0 && world.n_messages < MESSAGES_MAX - 8; n--)
	{
		uint8_t choice = take_u8(in);
		bool waits = choice >= 192;
		const char *letters = world.is_driver || choice % 4 == 0
								  ? requests[choice / 4 % (sizeof(requests) / sizeof(*requests))]
								  : singles[choice / 4 % (sizeof(singles) / sizeof(*singles))];

		for (; *letters != '\0'; waits = *letters++ == ' ')
			if (*letters != ' ')
				add_message(in, *letters, waits);
	}
	script.read = expected.read = 0;
}

/* A resent request may repeat a notice.  No client can count on a reply to a Sync that it has sent during a COPY. */
static bool is_optional(char type, char previous)
{
	return type == 'N' || (type == 'Z' && previous == 'Z' && reference.has_stray_sync);
}

static void skip_unexpected(void)
{
	while (expected.read < expected.end && (expected.bytes[expected.read] == RELAY_MESSAGE ||
											is_optional(expected.bytes[expected.read], world.last_received)))
		(void) stream_take_message(&expected);
}

static void check_received(void)
{
	for (const char *message; (message = stream_take_message(&received)) != NULL;)
	{
		const char *wanted;

		TRACE("client gets %c\n", message[0]);
		if (is_optional(message[0], world.last_received))
			continue;
		skip_unexpected();
		wanted = stream_take_message(&expected);
		MUST(wanted != NULL && memcmp(message, wanted, message_bytes(message)) == 0);
		world.last_received = message[0];
		world.acknowledged = expected.read;
	}
	skip_unexpected();
	MUST(!conversation_is_between_replies(&talk) || received.read == received.end);
}

/* ---------------------------------------------------------------- the network */

static size_t read_client(size_t limit)
{
	size_t end = 0;
	size_t n;

	for (int i = 0; i < world.n_messages && world.messages[i].awaited <= expected.read; i++)
		end = world.messages[i].end;
	n = feed(true, script.bytes + script.read, smaller(limit, end - script.read));
	script.read += n;
	return n;
}

static size_t write_backend(size_t limit)
{
	size_t n = smaller(limit, talk.up.end - talk.up.sent);

	stream_add(&to_backend, talk.up.bytes + talk.up.sent, n);
	talk.up.sent += n;
	return n;
}

static size_t run_backend(size_t limit)
{
	size_t n = 0;

	while (n < limit && backend_step(&backend))
		n++;
	return n;
}

static size_t read_backend(size_t limit)
{
	size_t n = feed(false, from_backend.bytes + from_backend.read,
					smaller(limit, from_backend.end - from_backend.read));

	from_backend.read += n;
	return n;
}

static size_t write_client(size_t limit)
{
	size_t n = smaller(limit, talk.down.released - talk.down.written);

	stream_add(&received, talk.down.bytes + talk.down.written, n);
	talk.down.written += n;
	check_received();
	return n;
}

static size_t (*const stages[])(size_t limit) = {read_client, write_backend, run_backend, read_backend,
												 write_client};
#define N_STAGES 5

static bool run_stages(int count)
{
	size_t progress = 0;

	for (int i = 0; i < count; i++)
		progress += stages[i](SIZE_MAX);
	return progress > 0;
}

/* ---------------------------------------------------------------- failures */

/* The backend turns out to have stopped before its last effects, as far as the relay has seen nothing that follows them. */
static void stop_backend(int undone, bool says_so)
{
	if (backend.has_exited)
		return;
	while (undone-- > 0 && backend.n_effects > 0 &&
		   backend.effects[backend.n_effects - 1].position >= from_backend.read)
		from_backend.end = backend.effects[--backend.n_effects].position;
	if (says_so)
		stream_add_message(&from_backend, RELAY_MESSAGE, "l57P01", 6);
	backend.has_exited = true;
}

static struct ticket_record end_term(void)
{
	struct ticket_record record = {0};

	for (const struct effect *effect = backend.effects; effect < backend.effects + backend.n_effects;
		 effect++)
	{
		record.commits += effect->kind == EFFECT_COMMIT;
		record.last_mark += effect->kind == EFFECT_MARK;
		MUST(!world.has_effect[effect->statement]);
		world.has_effect[effect->statement] = effect->kind != EFFECT_MARK;
	}
	backend.n_effects = 0;
	return record;
}

static void lose_backend(bool has_gap)
{
	struct ticket_record record = end_term();

	resolve(has_gap ? &(struct ticket_record){.has_gap = true} : &record);
}

/* The relay reads up to the next effect, which is where a real backend flushes and waits. */
static void read_to_effect(void)
{
	for (int i = 0; i < backend.n_effects; i++)
		if (backend.effects[i].position > from_backend.read)
		{
			while (write_client(SIZE_MAX) + read_backend(backend.effects[i].position - from_backend.read) > 0)
				continue;
			return;
		}
}

static void take_step(uint8_t choice)
{
	int kind = choice % 16;
	int amount = choice / 16;

	if (kind < N_STAGES)
		(void) stages[kind](amount == 0 ? SIZE_MAX : (size_t) amount);
	else if (kind < 9)
		(void) run_stages(1 + amount % N_STAGES);
	else if (kind == 9)
		read_to_effect();
	else if (kind == 10)
		stop_backend(amount / 2, amount % 2);
	else if (kind == 11)
		lose_backend(amount == 15);
	else if (kind == 12 && backend.can_park && !backend.has_exited)
		backend_park(&backend);
	else if (kind == 13 && conversation_is_at_rest(&talk))
	{
		TRACE("at rest\n");
		(void) end_term();
		attach();
	}
	else if (kind == 14)
		(void) read_client(1 + (size_t) amount);
	else if (kind == 15 && write_client(SIZE_MAX) + read_backend(1 + (size_t) amount) == 0)
		(void) run_stages(3);
}

/* The backend runs ahead as far as it can, but only this many of its messages arrive.  Returns whether it has sent more. */
static bool crash_after(int messages, int undone)
{
	size_t end = 0;
	bool has_more;

	do
	{
		while (run_stages(3))
			continue;
		for (; messages > 0 && end < from_backend.end; messages--)
			end += message_bytes(from_backend.bytes + end);
	} while (write_client(SIZE_MAX) + read_backend(end - from_backend.read) > 0);
	has_more = end < from_backend.end;
	stop_backend(undone, false);
	lose_backend(false);
	return has_more;
}

static void run_to_end(void)
{
	for (int i = 0; i < 2 && !world.has_ended; i++)
	{
		while (run_stages(N_STAGES))
			continue;
		if (backend.has_exited)
			lose_backend(false);
	}
	(void) write_client(SIZE_MAX);
	(void) end_term();
	MUST(!world.is_driver || !talk.is_confused);
	/* Nothing is stuck, and whatever the client was told has happened. */
	MUST(world.has_ended || (script.read == script.end && expected.read == expected.end));
	for (const struct effect *effect = reference.effects; effect < reference.effects + reference.n_effects;
		 effect++)
		MUST(effect->kind == EFFECT_MARK || effect->position >= world.acknowledged ||
			 world.has_effect[effect->statement]);
}

static void begin(uint8_t choice)
{
	size_t read_bytes = (size_t) 16 << choice % 4;

	free(talk.up.bytes);
	free(talk.down.bytes);
	memset(&world, 0, sizeof(world));
	clear(&script);
	clear(&expected);
	clear(&received);
	conversation_begin(&talk, &(struct conversation_host){read_bytes, 2 * read_bytes << choice / 4 % 4,
														  resize, on_report, on_ready, NULL, read_bytes / 2});
	world.reports_flushes = choice / 16 % 2 == 0;
	attach();
	world.is_driver = choice < 96;
}

/* Coverage does not lead the fuzzer to the few moments that matter, so short scripts get a crash after each reply in turn. */
static void sweep_crashes(uint8_t choice, const struct input *start)
{
	bool has_more = world.n_messages <= SWEPT_MESSAGES_MAX;

	for (int messages = 0; has_more; messages++)
	{
		struct input in = *start;

		begin(choice);
		write_script(&in);
		has_more = crash_after(messages, take_below(&in, 3));
		run_to_end();
	}
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct input in = {data, size};
	uint8_t choice = take_u8(&in);
	const struct input start = in;

	is_tracing = getenv("FUZZ_TRACE") != NULL;
	begin(choice);
	if (choice >= 224)
	{
		run_raw(&in);
		return 0;
	}
	write_script(&in);
	while (!input_ended(&in) && !world.has_ended)
		take_step(take_u8(&in));
	run_to_end();
	sweep_crashes(choice, &start);
	return 0;
}
