/* Runs a command from the node's settings with /bin/sh and the node's environment, and collects its output. Its
 * standard error is discarded, because it may hold a secret. Blocks; any thread. */
#ifndef DOMICILE_STORAGE_SHELL_COMMAND_H
#define DOMICILE_STORAGE_SHELL_COMMAND_H

#include "base/bytes.h"

enum { SHELL_INPUT_MAX = 4096 }; /* Bytes. Every pipe holds this much. */

struct shell_command {
	const char *setting; /* Names it in the log. */
	const char *text;
	struct bytes input;
	uint32_t timeout_s;
	bool (*stop_wanted)(const void *arg); /* Asked several times a second. */
	const void *arg;
	char *output; /* The caller wipes it. */
	size_t output_capacity;
};

enum shell_end {
	SHELL_EXITED,	   /* `code` is the exit status. */
	SHELL_SIGNALED,	   /* `code` is the signal. */
	SHELL_NOT_STARTED, /* `code` is the errno. */
	/* In the other cases its process group has been killed. */
	SHELL_STOPPED,
	SHELL_TIMED_OUT,
	SHELL_OUTPUT_FULL,
};
enum { SHELL_NOT_EXECUTABLE = 126, SHELL_NOT_FOUND = 127 }; /* The shell's own exit statuses. */

struct shell_result {
	enum shell_end end;
	int code;
	size_t output_size;
};

struct shell_result shell_command_run(const struct shell_command *command);

#endif
