/* tools/main.c: domctl. */
#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "tools/cli/command.h"
#include "tools/cli/errors.h"
#include "tools/cli/help.h"
#include "tools/cli/output.h"
#include "tools/cli/parse.h"

int main(int argc, char **argv, char **environment)
{
	static struct invocation invocation;
	struct complaint complaint;
	int code;

	signal(SIGPIPE, SIG_IGN);
	if (argc == 2 && strcmp(argv[1], "--version") == 0)
		argv[1] += strlen("--"); /* As for the other programs. */
	if (!parse_invocation(argc, argv, environment, &invocation, &complaint)) {
		paint_init(invocation.color);
		return fail(&invocation, complaint.code, complaint.what, complaint.cure, "%s", complaint.why);
	}
	paint_init(invocation.color);
	if (invocation.help)
		code = help_print(stdout, invocation.command, invocation.help_noun);
	else
		code = invocation.command->run(&invocation);
	if (fflush(stdout) != 0) {
		if (errno != EPIPE) /* else whoever read the answer has what he wanted */
			code = fail(&invocation, "DOM-D003", "cannot write to standard output", NULL, "%s",
				strerror(errno));
		else if (code == EXIT_OK)
			code = EXIT_CLOSED;
	} else if (code == EXIT_OK && ferror(stdout) && lseek(STDOUT_FILENO, 0, SEEK_CUR) >= 0) { /* Not a pipe. */
		code = fail(
			&invocation, "DOM-D003", "cannot write to standard output", NULL, "a part of it is missing");
	}
	return code;
}
