/*
 * runtime.c - error handling, memory and SQL for the setup commands.
 *
 * They consist of many small steps, of which any can end the command.  So an error jumps back to setup_run(), which frees everything.
 */
#include <ctype.h>
#include <errno.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>

#include "request.h"
#include "say.h"
#include "setup.h"
#include "terminal.h"

#define POLL_MS 200
#define FILE_BYTES_MAX (16 * 1024 * 1024)

static struct
{
	struct setup setup;
	jmp_buf on_error;
	jmp_buf *on_failed_attempt; /* NULL outside setup_attempt() */
	enum exit_status status;
	bool has_changes;
	struct texts strings;
	PGresult **results;
	size_t n_results;
} run;

/* ---------------------------------------------------------------- the command */

enum exit_status setup_run(struct session *session, const struct arguments *arguments,
						   enum exit_status (*command)(struct setup *setup))
{
	memset(&run, 0, sizeof run);
	run.setup = (struct setup){.arguments = arguments, .session = session};
	interrupt_on_termination(true);
	if (setjmp(run.on_error) == 0)
		run.status = command(&run.setup);
	interrupt_on_termination(false);
	PQfinish(run.setup.local.server);
	connection_free(&run.setup.member);
	PQfinish(run.setup.watcher.server);
	if (run.setup.lock > 0)
		close(run.setup.lock);
	for (size_t i = 0; i < run.n_results; i++)
		PQclear(run.results[i]);
	free(run.results);
	texts_free(&run.strings);
	return run.status;
}

bool setup_attempt(struct setup *setup, void (*step)(struct setup *setup, const void *argument),
				   const void *argument)
{
	jmp_buf on_failure;

	run.on_failed_attempt = &on_failure;
	if (setjmp(on_failure) != 0)
		return false;
	step(setup, argument);
	run.on_failed_attempt = NULL;
	return true;
}

static void __attribute__((noreturn)) give_up(void)
{
	jmp_buf *attempt = run.on_failed_attempt;
	void (*on_failure)(struct setup * setup) = run.setup.on_failure;

	run.on_failed_attempt = NULL;
	if (attempt != NULL && !interrupt_came())
		longjmp(*attempt, 1);
	run.setup.on_failure = NULL;
	if (on_failure != NULL)
		on_failure(&run.setup);
	complain(run.has_changes ? "the command has not finished; run it again to resume it"
							 : "nothing was changed");
	run.status = run.has_changes ? EXIT_UNKNOWN : EXIT_NOT_DONE;
	longjmp(run.on_error, 1);
}

static const char *__attribute__((format(printf, 1, 0))) keep_formatted(const char *format, va_list arguments)
{
	char *text;

	return keep_text(require_memory(vasprintf(&text, format, arguments) < 0 ? NULL : text));
}

void setup_fail(const char *format, ...)
{
	va_list arguments;

	va_start(arguments, format);
	complain("%s", keep_formatted(format, arguments));
	va_end(arguments);
	give_up();
}

void setup_check(bool succeeded, const char *action, const char *path)
{
	if (!succeeded)
		setup_fail("could not %s \"%s\": %s", action, path, strerror(errno));
}

void setup_note_change(void)
{
	run.has_changes = true;
}

void setup_pause(void)
{
	if (wait_until(-1, 0, now_ms() + POLL_MS) == WAKE_INTERRUPTED)
		setup_fail("canceled");
}

void setup_print(const char *format, ...)
{
	va_list arguments;

	va_start(arguments, format);
	printf("%s\n", keep_text(escape_controls(keep_formatted(format, arguments), "\n\t")));
	va_end(arguments);
	fflush(stdout);
}

/* ---------------------------------------------------------------- text */

const char *keep_text(char *text)
{
	if (text != NULL)
		texts_add(&run.strings, text);
	return text;
}

const char *quote_text(const char *text, char quote, const char *escaped)
{
	const char *quoted = "";

	for (const char *found; (found = strchr(text, quote)) != NULL; text = found + 1)
		quoted = keep_format("%s%.*s%s", quoted, (int) (found - text), text, escaped);
	return keep_format("%c%s%s%c", quote, quoted, text, quote);
}

const char *next_item(const char **list, char separator)
{
	const char *first = *list;
	const char *end;

	if (first == NULL || first[0] == '\0')
		return NULL;
	end = strchrnul(first, separator);
	*list = end + (*end != '\0');
	while (first < end && isspace((unsigned char) first[0]))
		first++;
	while (first < end && isspace((unsigned char) end[-1]))
		end--;
	return keep_text(copy_bytes(first, (size_t) (end - first)));
}

const char *random_hex(int bytes)
{
	const char *hex = "";

	for (unsigned char byte; bytes > 0; bytes--)
	{
		setup_check(getentropy(&byte, 1) == 0, "call", "getentropy");
		hex = keep_format("%s%02x", hex, byte);
	}
	return hex;
}

const char *directory_of(const char *path)
{
	const char *slash = strrchr(path, '/');

	return slash != NULL ? keep_format("%.*s", (int) (slash + 1 - path), path) : ".";
}

/* The file may be a pipe. */
const char *read_optional_file(const char *path)
{
	FILE *file = fopen(path, "re");
	char *text;
	size_t length;
	int error;

	if (file == NULL && errno == ENOENT)
		return NULL;
	if (file == NULL)
		setup_fail("could not open \"%s\"%s: %s", path, geteuid() != getuid() ? " as the server's user" : "",
				   strerror(errno));
	text = resize(NULL, FILE_BYTES_MAX + 1);
	length = fread(text, 1, FILE_BYTES_MAX, file);
	error = ferror(file) ? errno : length == FILE_BYTES_MAX ? EFBIG : 0;
	fclose(file);
	text[length] = '\0';
	text = resize(text, length + 1);
	(void) keep_text(text);
	errno = error;
	setup_check(error == 0, "read", path);
	if (strlen(text) != length)
		setup_fail("file \"%s\" contains a zero byte\nHINT:  If it is text in UTF-16, save it as UTF-8.",
				   path);
	return text;
}

const char *read_required_file(const char *path)
{
	const char *text = read_optional_file(path);

	if (text == NULL)
		setup_fail("file \"%s\" does not exist", path);
	return text;
}

/* ---------------------------------------------------------------- SQL */

static const PGresult *run_statement(struct connection *connection, struct statement statement, bool may_fail)
{
	PGresult *rows;

	statement.no_limit = statement.keeps_interrupt = true;
	statement.in_transaction = may_fail || PQtransactionStatus(connection->server) == PQTRANS_INTRANS;
	set_silent(may_fail);
	rows = ask(connection, &statement, timeout_of(run.setup.arguments), NULL);
	set_silent(false);
	if (rows == NULL && (!may_fail || interrupt_came()))
		give_up();
	run.results = resize(run.results, (run.n_results + 1) * sizeof(PGresult *));
	return run.results[run.n_results++] = rows;
}

const PGresult *sql_run(struct connection *connection, bool may_fail, const char *const *words)
{
	struct statement statement = {.query.text = words[0]};

	while (*++words != NULL)
		statement.query.values[statement.query.count++] = *words;
	return run_statement(connection, statement, may_fail);
}

bool sql_try_connect(struct connection *connection)
{
	const char *options = connection_setting(connection, "options");

	if (sql_try(connection, "SELECT") != NULL)
		return true;
	connection_set(connection, "options", keep_format("%s" NO_SESSION_LIBRARIES, options));
	if (sql_try(connection, "SELECT") != NULL)
		return true;
	connection_set(connection, "options", options);
	return false;
}

const char *first_value(const PGresult *rows)
{
	return PQntuples(rows) > 0 ? PQgetvalue(rows, 0, 0) : "";
}

void sql_execute(struct connection *connection, const char *text)
{
	(void) run_statement(connection, (struct statement){.query.text = text, .is_verbatim = true}, false);
}

bool sql_try_execute(struct connection *connection, const char *text)
{
	return run_statement(connection, (struct statement){.query.text = text, .is_verbatim = true}, true) !=
		   NULL;
}

const char *sql_setting(struct connection *connection, const char *name)
{
	return sql_value(connection, "SELECT current_setting($1, true)", name);
}

bool sql_is_physical(struct connection *connection)
{
	return strcmp(sql_setting(connection, "paxoskv.physical"), "on") == 0;
}

/* Files are read as bytea, because their comments need not be valid UTF8. */
const char *sql_read_file(struct connection *connection, const char *path)
{
	const char *value = sql_value(connection, "SELECT pg_read_binary_file($1)", path);
	size_t length;
	char *bytes = require_memory(PQunescapeBytea((const unsigned char *) value, &length));
	const char *text = keep_text(copy_bytes(bytes, length));

	PQfreemem(bytes);
	return text;
}

const char *sql_password(struct connection *connection, const char *password)
{
	const char *verifier =
		keep_text(PQencryptPasswordConn(connection->server, password, "", "scram-sha-256"));

	if (verifier == NULL)
		setup_fail("could not encrypt a password: %s", PQerrorMessage(connection->server));
	return keep_format("'%s'", verifier);
}
