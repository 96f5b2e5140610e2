/*
 * paxosctl.c - the command-line client: its main program.
 */
#include <locale.h>
#include <stdio.h>

#include "arguments.h"
#include "command.h"
#include "prompt.h"
#include "say.h"
#include "wait.h"

int main(int argc, char **argv)
{
	struct arguments arguments = {0};
	struct session session = {0};

	setlocale(LC_ALL, "");
	setlocale(LC_NUMERIC, "C"); /* --timeout 0.5 has a point everywhere */
	if (!arguments_parse(&arguments, argc, argv, true))
		return EXIT_NOT_DONE;
	if (arguments.option[OPTION_VERSION] != NULL)
	{
		puts("paxosctl " VERSION);
		return EXIT_DONE;
	}
	if (arguments.option[OPTION_HELP] != NULL)
		return run_help(&session, &arguments);
	set_quiet(arguments.option[OPTION_QUIET] != NULL);
	if (!connection_prepare(&session.connection, &arguments))
		return EXIT_NOT_DONE;
	interrupt_catch();
	return arguments.count > 0 ? command_run(&session, &arguments) : prompt_run(&session, &arguments);
}
