/* Runs a credential process; see storage/backup/s3_fetch.h. Errors do not quote its output, because a backup's errors
 * reach the log, the map and domctl. */
#include "storage/backup/s3_fetch.h"
#include "storage/shell_command.h"

#define BY_HAND "; run it as the node's user to see its messages"

static enum status check_end(struct shell_result result, struct backup_error *error)
{
	switch (result.end) {
	case SHELL_NOT_STARTED:
		return backup_fail(
			error, STATUS_CANNOT_CONNECT, "cannot start s3.credential_process: %s", strerror(result.code));
	case SHELL_STOPPED:
		return backup_fail(error, STATUS_CANCELLED, "s3.credential_process was stopped");
	case SHELL_TIMED_OUT:
		return backup_fail(error, STATUS_CANNOT_CONNECT,
			"s3.credential_process did not end within %d s" BY_HAND, S3_FETCH_TIMEOUT_S);
	case SHELL_OUTPUT_FULL:
		return backup_fail(
			error, STATUS_DENIED, "s3.credential_process printed %zu bytes or more", result.output_size);
	case SHELL_SIGNALED:
		return backup_fail(
			error, STATUS_CANNOT_CONNECT, "s3.credential_process was killed by signal %d", result.code);
	case SHELL_EXITED:
		break;
	}
	if (result.code == SHELL_NOT_EXECUTABLE || result.code == SHELL_NOT_FOUND)
		return backup_fail(error, STATUS_DENIED,
			"s3.credential_process exited with status %d: its program is missing or not executable",
			result.code);
	if (result.code != 0)
		return backup_fail(error, STATUS_CANNOT_CONNECT, "s3.credential_process exited with status %d" BY_HAND,
			result.code);
	return STATUS_OK;
}

enum status s3_fetch_from_process(
	const struct s3_source *source, struct s3_stop stop, struct s3_keys *keys, struct backup_error *error)
{
	char output[S3_FETCH_REPLY_MAX];
	const struct shell_result result = shell_command_run(&(struct shell_command){
		.setting = "s3.credential_process",
		.text = source->process,
		.timeout_s = S3_FETCH_TIMEOUT_S,
		.stop_wanted = stop.is_wanted,
		.arg = stop.arg,
		.output = output,
		.output_capacity = sizeof(output),
	});
	enum status status = check_end(result, error);
	const char *problem =
		status == STATUS_OK ? s3_keys_from_json(bytes_of(output, result.output_size), keys) : NULL;

	if (problem)
		status = backup_fail(
			error, STATUS_DENIED, "the output of s3.credential_process is invalid: %s", problem);
	backup_wipe(output, result.output_size);
	return status;
}
