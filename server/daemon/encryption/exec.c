/* `exec:` keys. The command reads two lines, "wrap" or "unwrap" and then base64, and prints the result in base64. Only
 * exit status 77 is a refusal. Errors do not quote its output. */
#include <ctype.h>
#include <string.h>

#include "base/text.h"
#include "server/daemon/encryption/call.h"
#include "storage/shell_command.h"

#define BY_HAND "; run it as the node's user to see its messages"

enum { EXIT_REFUSED = 77 /* EX_NOPERM */, OUTPUT_MAX = 8192, TIMEOUT_S = 60 /* The caller cancels before. */ };

static bool is_cancelled(const void *call)
{
	return ((const struct key_call *)call)->cancelled;
}

static enum status check_end(struct key_call *call, struct shell_result result)
{
	switch (result.end) {
	case SHELL_NOT_STARTED:
		return key_call_fail(
			call, STATUS_CANNOT_CONNECT, "cannot start the key command: %s", strerror(result.code));
	case SHELL_STOPPED:
	case SHELL_TIMED_OUT:
		return key_call_fail(call, STATUS_CANNOT_CONNECT, "the key command did not end in time");
	case SHELL_OUTPUT_FULL:
		return key_call_fail(
			call, STATUS_CANNOT_CONNECT, "the key command printed %d bytes or more", OUTPUT_MAX);
	case SHELL_SIGNALED:
		return key_call_fail(
			call, STATUS_CANNOT_CONNECT, "the key command was killed by signal %d", result.code);
	case SHELL_EXITED:
		break;
	}
	if (result.code == EXIT_REFUSED)
		return key_call_fail(call, STATUS_DENIED, "the key command refuses (exit status %d)", EXIT_REFUSED);
	if (result.code == SHELL_NOT_EXECUTABLE || result.code == SHELL_NOT_FOUND)
		return key_call_fail(call, STATUS_CANNOT_CONNECT,
			"the key command exited with status %d: its program is missing or not executable", result.code);
	if (result.code != 0)
		return key_call_fail(
			call, STATUS_CANNOT_CONNECT, "the key command exited with status %d" BY_HAND, result.code);
	return STATUS_OK;
}

static enum status take_output(struct key_call *call, char *output, size_t size)
{
	size_t kept = 0;

	for (size_t i = 0; i < size; i++) /* base64(1) breaks lines. */
		if (!isspace((uint8_t)output[i]))
			output[kept++] = output[i];
	const struct bytes text = bytes_of(output, kept);

	if (!call->wrapping)
		return key_call_take_secret(call, text)
			       ? STATUS_OK
			       : key_call_fail(call, STATUS_CANNOT_CONNECT,
					 "the key command did not print 32 bytes in base64" BY_HAND);
	if (kept == 0 || !base64_decode(call->wrapped, sizeof(call->wrapped), text, &call->wrapped_size))
		return key_call_fail(call, STATUS_CANNOT_CONNECT,
			"the key command did not print 1 to %zu bytes in base64" BY_HAND, sizeof(call->wrapped));
	return STATUS_OK;
}

enum status exec_key_call(struct key_call *call)
{
	char input[SHELL_INPUT_MAX], output[OUTPUT_MAX];
	struct text lines;

	text_init(&lines, input, sizeof(input));
	text_add(&lines, call->wrapping ? "wrap\n" : "unwrap\n");
	lines.size += base64_encode(input + lines.size, sizeof(input) - lines.size,
		call->wrapping ? key_call_secret(call) : bytes_of(call->wrapped, call->wrapped_size));
	text_add(&lines, "\n");
	const struct shell_result result = shell_command_run(&(struct shell_command){
		.setting = "encryption",
		.text = call->name.target,
		.input = bytes_of(input, lines.size),
		.timeout_s = TIMEOUT_S,
		.stop_wanted = is_cancelled,
		.arg = call,
		.output = output,
		.output_capacity = sizeof(output),
	});
	enum status status = check_end(call, result);

	if (status == STATUS_OK)
		status = take_output(call, output, result.output_size);
	cipher_wipe(input, sizeof(input));
	cipher_wipe(output, sizeof(output));
	return status;
}
