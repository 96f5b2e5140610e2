/*
 * test_conversation.c - what becomes of a relayed session when its backend is gone (M41).
 */
#include <stdlib.h>
#include <string.h>

#include "libs/command/conversation.h"
#include "unit.h"

#define READ_BYTES 128
#define KEPT_MAX 256
#define SEND_BYTES 64

/*
 * A story has a word for each read: ">" from the client or "<" from the backend, and a letter for each message.  "~" cuts off the last
 * byte.  The word "+" attaches a new backend, and "-" one that sends no reports.  Some messages are written as symbols:
 *
 *   [  ReadyForQuery in a transaction    #  a status with one more commit    !  a commit is announced, with a tag    .  parked
 *   *  a large Parse or DataRow          @  a status with a pin              ?  the same without a tag               ^  lost
 *   =  the backend's own Sync            %  a status that retires a mark     &  a status that lingers                |  flushed
 */
struct story
{
	const char *name;
	const char *words;
	struct ticket_record record;
	enum conversation_verdict verdict; /* after the acknowledgement, if there is one */
	const char *received;              /* by the client, in all */
	const char *resent;
};

#define COMMITS(n)                                                                                           \
	{                                                                                                        \
		.commits = (n)                                                                                       \
	}
#define MARK(n)                                                                                              \
	{                                                                                                        \
		.last_mark = (n)                                                                                     \
	}

/* clang-format off */
static const struct story stories[] = {
	{"an idle session", ">Q <TDCZ", {0}, CONVERSATION_MOVES, "TDCZ", ""},
	{"an idle transaction", ">Q <C[", {0}, CONVERSATION_MOVES, "C[", ""},
	{"a request in a transaction", ">Q <C[ >Q", {0}, CONVERSATION_MOVES, "C[", "Q"},
	{"an unanswered pipeline", ">QPBESQ <#CZ", COMMITS(1), CONVERSATION_MOVES, "CZ", "PBESQ"},
	{"a notice", ">Q <N", {0}, CONVERSATION_MOVES, "N", "Q"},
	{"a Query that was skipped after an error", ">PQSF <EZ", {0}, CONVERSATION_MOVES, "EZ", "F"},
	{"an old primary", "- >Q <CZ", {0}, CONVERSATION_UNSUPPORTED, "CZ", ""},

	{"a pin", ">Q <C@Z", {0}, CONVERSATION_PINNED, "CZ", ""},
	{"a pin of a lost commit", ">Q <@#!", {0}, CONVERSATION_MOVES, "", "Q"},
	{"a pin of a chosen commit", ">Q <@#!", COMMITS(1), CONVERSATION_PINNED, "CZ", ""},

	{"a mark", ">Q", MARK(1), CONVERSATION_MARKED, "", ""},
	{"a mark without a request", ">Q <CZ", MARK(1), CONVERSATION_MOVES, "CZ", ""},
	{"a retired mark", ">QQ <C%Z", MARK(1), CONVERSATION_MOVES, "CZ", "Q"},
	{"a mark after a retired one", ">QQ <C%Z", MARK(2), CONVERSATION_MARKED, "CZ", ""},
	{"a mark retired for an unanswered request", ">Q <%", MARK(1), CONVERSATION_MARKED, "", ""},
	{"a mark and a commit", ">QQ <#!", {.commits = 1, .last_mark = 1}, CONVERSATION_MARKED, "", ""},
	{"a mark of a parked backend", ">QQ <CZ.", MARK(1), CONVERSATION_MOVES, "CZ", "Q"},
	{"a snapshot", ">Q", {.has_gap = true}, CONVERSATION_IN_DOUBT, "", ""},
	{"a snapshot without a request", ">Q <CZ", {.has_gap = true}, CONVERSATION_MOVES, "CZ", ""},
	{"a commit that the log lacks", ">QQ <#CZ", {0}, CONVERSATION_IN_DOUBT, "CZ", ""},

	{"a lost commit", ">Q <TD#!", {0}, CONVERSATION_MOVES, "", "Q"},
	{"a commit of a Query", ">Q <TD#!", COMMITS(1), CONVERSATION_MOVES, "TDCZ", ""},
	{"a commit of a Sync", ">PBES <12C#?", COMMITS(1), CONVERSATION_MOVES, "12CZ", ""},
	{"a commit of an Execute", ">Q <C[ >BES <2#!", COMMITS(1), CONVERSATION_MOVES, "C[2CZ", ""},
	{"its tag, but no reply to the Sync", ">Q <C[ >BES <2#! <C^", COMMITS(1), CONVERSATION_MOVES, "C[2CZ", ""},
	{"its tag, and another Execute", ">Q <C[ >BEBES <2#! <C^", COMMITS(1), CONVERSATION_REPLY_LOST, "C[", ""},
	{"its tag, and another one", ">Q <C[ >BEBES <2#! <C2C^", COMMITS(1), CONVERSATION_REPLY_LOST, "C[", ""},
	{"its tag, and an error", ">Q <C[ >BES <2#! <CE^", COMMITS(1), CONVERSATION_REPLY_LOST, "C[", ""},
	{"its tag, and a Query", ">Q <C[ >BEQ <2#! <C^", COMMITS(1), CONVERSATION_REPLY_LOST, "C[", ""},
	{"a commit in a pipeline", ">QBES <#!^", COMMITS(1), CONVERSATION_MOVES, "CZ", "BES"},
	{"a commit after a long reply", ">Q <T* <* <#!", COMMITS(1), CONVERSATION_MOVES, "TDDCZ", ""},
	{"an unannounced commit", ">Q", COMMITS(1), CONVERSATION_REPLY_LOST, "", ""},
	{"half an announcement", ">Q <#!~", COMMITS(1), CONVERSATION_REPLY_LOST, "", ""},
	{"a commit of a later request", ">QQ <#!", COMMITS(2), CONVERSATION_REPLY_LOST, "", ""},
	{"a commit before another Execute", ">EES <#!", COMMITS(1), CONVERSATION_REPLY_LOST, "", ""},
	{"a commit before a Query", ">EQ <#!", COMMITS(1), CONVERSATION_REPLY_LOST, "", ""},
	{"a commit without a Sync", ">EH <#!", COMMITS(1), CONVERSATION_REPLY_LOST, "", ""},
	{"a commit whose tag was forwarded", ">Q <#!C", COMMITS(1), CONVERSATION_REPLY_LOST, "C", ""},

	{"a tag ahead of its announcement", "<| >BES <2C", {0}, CONVERSATION_MOVES, "", "BES"},
	{"a tag after a Flush", "<| >PH <1| >BES <2C <#?", {0}, CONVERSATION_PARTLY_ANSWERED, "1", ""},
	{"the same from release 0.6.0", ">PH <1 >BES <2C#?", {0}, CONVERSATION_PARTLY_ANSWERED, "1", ""},
	{"its commit", "<| >PH <1| >BES <2C <#?", COMMITS(1), CONVERSATION_MOVES, "12CZ", ""},
	{"its commit, and half a ReadyForQuery", "<| >BES <2C#? <Z~", COMMITS(1), CONVERSATION_MOVES, "2CZ", ""},
	{"a tag that the client has flushed", "<| >BEH <2C|", {0}, CONVERSATION_PARTLY_ANSWERED, "2C", ""},
	{"a tag after a full buffer", "<| >BES <2* <* <C#?", {0}, CONVERSATION_PARTLY_ANSWERED, "2D", ""},
	{"an error", "<| >BE <2E", {0}, CONVERSATION_PARTLY_ANSWERED, "2E", ""},

	{"a forwarded row", ">Q <TD", {0}, CONVERSATION_PARTLY_ANSWERED, "TD", ""},
	{"half a notice", "<N~", {0}, CONVERSATION_MOVES, "", ""},
	{"the last rows of an exiting backend", ">Q <TD^", {0}, CONVERSATION_MOVES, "", "Q"},
	{"a request that fits", ">* >*S", {0}, CONVERSATION_MOVES, "", "PPS"},
	{"a request that does not fit", ">* >* >*S", {0}, CONVERSATION_TOO_LARGE, "", ""},
	{"the request after it", ">* >* >*SQ <111Z", {0}, CONVERSATION_MOVES, "111Z", "Q"},
	{"a second crash", ">Q +", {0}, CONVERSATION_RESENT, "", ""},
	{"a second crash after a commit", ">Q + <#!", COMMITS(1), CONVERSATION_MOVES, "CZ", ""},
	{"a second crash in another request", ">Q + <CZ >Q", {0}, CONVERSATION_MOVES, "CZ", "Q"},
	{"a crash after a switchover", ">Q <. +", {0}, CONVERSATION_MOVES, "", "Q"},

	{"a prepared statement without a Sync", ">PDH <1tT", {0}, CONVERSATION_PARTLY_ANSWERED, "1tT", ""},
	{"an own Sync", ">PDH <1tT=", {0}, CONVERSATION_MOVES, "1tT", ""},
	{"half an own Sync", ">PH <1 <=~", {0}, CONVERSATION_PARTLY_ANSWERED, "1", ""},
	{"an own Sync in a pipeline", ">QPH <CZ1=", {0}, CONVERSATION_MOVES, "CZ1", ""},
	{"a pin at an own Sync", ">PH <1@=", {0}, CONVERSATION_PINNED, "1", ""},
	{"a request after an own Sync", ">PH <1= >BES", {0}, CONVERSATION_MOVES, "1", "BES"},
	{"a Sync after an own one", ">PH <1= >SQ <Z", {0}, CONVERSATION_MOVES, "1Z", "Q"},
	{"a Sync that crosses an own one", ">PH <1 >SQ <=Z", {0}, CONVERSATION_MOVES, "1Z", "Q"},
	{"a Bind that crosses an own Sync", ">PH <1 >B <=.", {0}, CONVERSATION_PARTLY_ANSWERED, "1", ""},
	{"half a Query that crosses an own Sync", ">PH <1 >Q~ <=.", {0}, CONVERSATION_PARTLY_ANSWERED, "1", ""},
	{"a commit that crosses an own Sync", ">PH <1 >BES <=2C#?", COMMITS(1), CONVERSATION_MOVES, "12CZ", ""},
	{"a Parse that crosses an own Sync", ">PH <1 >PH <=1=", {0}, CONVERSATION_MOVES, "11", ""},

	{"a COPY", ">Q <G >ddc <#!", COMMITS(1), CONVERSATION_MOVES, "GCZ", ""},
	{"a lost COPY", ">Q <G >dd", {0}, CONVERSATION_COPY_LOST, "G", "Q"},
	{"a lost COPY with half a row", ">Q <G >dd~", {0}, CONVERSATION_COPY_LOST, "G", "Qd"},
	{"a lost COPY before its last Sync", ">PBES <12G >dc", {0}, CONVERSATION_COPY_LOST, "12G", "P"},
	{"a lost commit of a COPY", ">BES <2G >dcSQ <C#?", {0}, CONVERSATION_COPY_LOST, "2G", "PSQ"},
	{"a lost COPY TO", ">QF <Hdd~", {0}, CONVERSATION_COPY_LOST, "Hd", "QF"},
	{"a COPY after another statement", ">Q <CG", {0}, CONVERSATION_PARTLY_ANSWERED, "CG", ""},
	{"a COPY after a Close", ">CBES <32G", {0}, CONVERSATION_PARTLY_ANSWERED, "32G", ""},
	{"a COPY that has failed", ">Q <GE", {0}, CONVERSATION_PARTLY_ANSWERED, "GE", ""},
	{"a COPY with a mark", ">Q <G", MARK(1), CONVERSATION_MARKED, "G", ""},
	{"an unannounced commit of a COPY", ">Q <G >dc", COMMITS(1), CONVERSATION_REPLY_LOST, "G", ""},
	{"a COPY that swallows a Sync", ">ES <G >dcSQ <CZ", {0}, CONVERSATION_MOVES, "GCZ", "Q"},
	{"the rest of a failed COPY", ">Q <G >d <EZ >dcQ", {0}, CONVERSATION_MOVES, "GEZ", "Q"},
	{"a COPY that fails before its Sync", ">ES <G >cSQ <EZZ", {0}, CONVERSATION_MOVES, "GEZZ", "Q"},
	{"a COPY that is never ended", ">ESQ <GEZ", {0}, CONVERSATION_CONFUSED, "GEZ", ""},
	{"a Query that may follow a Sync", ">ES <GE >Q <Z", {0}, CONVERSATION_CONFUSED, "GEZ", ""},
	{"an Execute that may follow a Sync", ">ES <G >cES <EZ", {0}, CONVERSATION_CONFUSED, "GEZ", ""},
	{"a CopyDone before its COPY", ">BcES <2G >cSQ <CZ#CZ", COMMITS(1), CONVERSATION_CONFUSED, "2GCZCZ", ""},
	{"a reply without a request", "<CZ", {0}, CONVERSATION_CONFUSED, "CZ", ""},
};
/* clang-format on */

static struct conversation talk;
static struct session_status status;
static char output[1024];
static size_t output_bytes;

static char *resize(char *bytes, size_t size)
{
	return realloc(bytes, size);
}

static void on_report(void *argument, const char *bytes, size_t length, bool is_last)
{
}

static void on_ready(void *argument)
{
}

static int put_message(char *bytes, char type, const void *body, size_t length)
{
	memcpy(bytes, (char[]){type, 0, 0, 0, (char) (length + 4)}, 5);
	memcpy(bytes + 5, body, length);
	return 5 + (int) length;
}

static int put_status(char *bytes, char symbol)
{
	uint8_t report[1 + SESSION_STATUS_BYTES] = {REPORT_STATUS};

	status.commits += symbol == '#';
	status.retired_mark += symbol == '%';
	status.lingers = symbol == '&';
	if (symbol == '@')
		status.pin = PIN_LISTEN;
	session_status_encode(report + 1, &status);
	return put_message(bytes, RELAY_MESSAGE, report, sizeof(report));
}

static int put_symbol(char *bytes, char symbol, bool is_request)
{
	static const char *const reports[128] = {
		['!'] = "cCOMMIT", ['?'] = "c", ['.'] = "p", ['='] = "z", ['^'] = "l57P01", ['|'] = "f"};
	static const char padding[100];
	const char *report = reports[(int) symbol];

	if (report != NULL)
		return put_message(bytes, RELAY_MESSAGE, report, strlen(report));
	if (strchr("#@%&", symbol) != NULL)
		return put_status(bytes, symbol);
	if (symbol == 'Z' || symbol == '[')
		return put_message(bytes, 'Z', symbol == 'Z' ? "I" : "T", 1);
	if (symbol == '*')
		return put_message(bytes, is_request ? 'P' : 'D', padding, sizeof(padding));
	return symbol == '~' ? -1 : put_message(bytes, symbol, padding, strchr("SHc", symbol) == NULL);
}

static void write_all(void)
{
	while (talk.down.written < talk.down.released)
		output[output_bytes++] = talk.down.bytes[talk.down.written++];
	talk.up.sent = talk.up.end;
}

static void attach(uint64_t ticket)
{
	status = (struct session_status){.ticket = ticket};
	conversation_attach(&talk, &status);
}

static void play(const char *words)
{
	free(talk.up.bytes);
	free(talk.down.bytes);
	output_bytes = 0;
	conversation_begin(&talk, &(struct conversation_host){READ_BYTES, KEPT_MAX, resize, on_report, on_ready,
														  NULL, SEND_BYTES});
	attach(1);
	for (; *words != '\0'; words += *words == ' ')
	{
		char kind = *words++;
		char *room = kind == '>' ? conversation_request_room(&talk) : conversation_reply_room(&talk);
		int n = 0;

		for (; *words != ' ' && *words != '\0'; words++)
			n += put_symbol(room + n, *words, kind == '>');
		if (kind == '>')
			conversation_add_requests(&talk, n);
		else if (kind == '<')
			conversation_add_replies(&talk, n);
		else
			attach(kind == '+');
		write_all();
	}
}

static bool has_messages(const char *bytes, size_t length, const char *symbols)
{
	for (size_t i = 0; i < length; i += 1 + bytes[i + 4])
		if (*symbols++ != (bytes[i] == 'Z' && bytes[i + 5] == 'T' ? '[' : bytes[i]))
			return false;
	return *symbols == '\0';
}

static void test_story(const struct story *story)
{
	enum conversation_verdict best_case;
	enum conversation_verdict verdict;

	play(story->words);
	best_case = conversation_best_case(&talk);
	if (conversation_judge(&talk, &story->record) == CONVERSATION_COMMITTED)
		conversation_acknowledge(&talk);
	verdict = conversation_judge(&talk, &story->record);
	is_u64(verdict, story->verdict, story->name);
	if (verdict == CONVERSATION_COPY_LOST)
		conversation_fail_copy(&talk);
	if (verdict == CONVERSATION_MOVES || verdict == CONVERSATION_COPY_LOST)
	{
		ok(best_case == verdict || best_case == CONVERSATION_COMMITTED, "the relay waits for the log");
		attach(1);
		ok(has_messages(talk.up.bytes + talk.up.sent, talk.up.end - talk.up.sent, story->resent),
		   "it resends \"%s\"", story->resent);
	}
	write_all();
	ok(has_messages(output, output_bytes, story->received), "the client gets \"%s\"", story->received);
}

static bool is_at_rest_after(const char *words)
{
	play(words);
	return conversation_is_at_rest(&talk);
}

static void test_rest(void)
{
	ok(is_at_rest_after(">Q <CZ >H"), "an idle session is at rest");
	ok(!is_at_rest_after(">Q <C["), "but not in a transaction");
	ok(!is_at_rest_after(">QQ~ <CZ"), "nor with half a request");
	ok(!is_at_rest_after(">Q <C&Z"), "nor while it lingers");
	ok(!is_at_rest_after(">Q <C@Z"), "nor with a pin");
}

static void test_cancel(void)
{
	play(">Q");
	talk.request.is_canceled = true;
	attach(1);
	ok(talk.request.is_canceled, "a resent request stays canceled");
}

static void test_full_buffer(void)
{
	play(">*S >*S");
	ok(conversation_request_room(&talk) == NULL, "a pipeline that fills the buffer has to wait");
	play(">*S >*S <1Z");
	ok(conversation_request_room(&talk) != NULL, "until a request is answered");
}

int main(void)
{
	for (size_t i = 0; i < sizeof(stories) / sizeof(stories[0]); i++)
		test_story(&stories[i]);
	test_rest();
	test_cancel();
	test_full_buffer();
	return done();
}
