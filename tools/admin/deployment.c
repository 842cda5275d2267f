/* See deployment.h. */
#include "tools/admin/deployment.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "tools/cli/errors.h"

/* Leaves room below PKI_PATH_MAX for the longest generated path. */
enum { DIR_LENGTH_MAX = 800 };

int deployment_run(const struct invocation *invocation, int (*action)(const struct deployment *))
{
	static struct deployment deployment;
	static struct config_errors errors;
	const char *path = invocation->arguments[0], *dir = invocation->arguments[1];
	char text[CONFIG_ERROR_TEXT_MAX];

	if (dir[0] == '\0' || strlen(dir) > DIR_LENGTH_MAX)
		return fail(
			invocation, "DOM-D003", "invalid directory", "use a path of 1 to 800 bytes", "got '%s'", dir);
	config_errors_init(&errors);
	const bool valid = cluster_file_load(path, &deployment.file, &errors);
	if (valid)
		policy_file_doubts(&deployment.file.policies, path, &errors);
	for (uint32_t i = 0; i < errors.count; i++)
		fprintf(stderr, "%s\n", config_error_format(&errors.at[i], text, sizeof(text)));
	if (!valid)
		return fail(invocation, "DOM-P001", "the topology file is invalid", "fix the errors above", "%s", path);
	deployment.invocation = invocation;
	deployment.dir = dir;
	snprintf(deployment.ca_dir, sizeof(deployment.ca_dir), "%s/ca", dir);
	snprintf(deployment.certs_dir, sizeof(deployment.certs_dir), "%s/certs", dir);
	int code = action(&deployment);
	cluster_file_free(&deployment.file);
	return code;
}

void deployment_progress(const struct deployment *deployment, const char *format, ...)
{
	const struct invocation *invocation = deployment->invocation;
	va_list arguments;

	if (invocation->quiet || (invocation->output != OUTPUT_TABLE && invocation->output != OUTPUT_WIDE))
		return;
	va_start(arguments, format);
	vfprintf(stderr, format, arguments);
	va_end(arguments);
	fputc('\n', stderr);
}
