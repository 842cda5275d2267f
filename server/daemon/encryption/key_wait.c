/* See server/daemon/encryption/key_wait.h. */
#include "server/daemon/encryption/key_wait.h"

#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "server/daemon/encryption/key_services.h"
#include "server/daemon/notify.h"

enum { RETRY_FIRST_MS = 250, RETRY_MAX_MS = 15000, POLL_MS = 50, STATE_MAX = 200, EXIT_INVALID = 10 };

static const int stop_signals[] = { SIGTERM, SIGINT };
enum { STOP_SIGNALS = sizeof(stop_signals) / sizeof(stop_signals[0]) };
static atomic_bool *interrupted; /* The flag of the server that is starting. */

static void on_stop_signal(int number)
{
	(void)number;
	*interrupted = true;
}

bool key_wait_prepare(struct server *server, struct server_failure *failure)
{
	const struct encryption_config *config = &server->config.encryption;
	const char *name, *problem;

	for (uint32_t i = 0; (name = config_encryption_key(config, i)) != NULL; i++)
		if ((problem = key_services_check_name(name)) != NULL)
			return server_fail(failure, EXIT_INVALID, "DOM-N001", name, ": ", problem);
	server->key_services = key_services_new(config, KEY_CALL_TIMEOUT_MS, &server->keys_cancelled);
	return server->key_services || server_fail(failure, 1, "DOM-N008", "out of memory", "", "");
}

static void report(struct server *server, const struct key_failure *failure)
{
	const bool refused = failure->status == STATUS_DENIED;
	char state[STATE_MAX];

	log_error("cannot start without the encryption key; retrying until it is available", LOG_S("code", "DOM-N015"),
		LOG_S("key", failure->name), LOG_S("why", failure->error.text),
		LOG_S("fix", refused ? "restore the key or the node's access to it; the data is intact"
				     : "check the key service and the network; the data is intact"));
	snprintf(state, sizeof(state), "waiting for the encryption key: %.160s", failure->error.text);
	notify_say(server->notify, NOTIFY_STARTING, state);
}

static void pause_for(const struct server *server, uint64_t delay_ms)
{
	const uint64_t until_ns = clock_boot_ns() + delay_ms * 1000000;

	while (!server->keys_cancelled && clock_boot_ns() < until_ns)
		poll(NULL, 0, POLL_MS);
}

static enum status open_with_retries(
	struct server *server, struct node_options *options, const struct node_io *io, const char **why)
{
	const uint64_t check_ms = server->config.encryption.check_us / 1000;
	const uint64_t longest_ms = check_ms < RETRY_MAX_MS ? check_ms : RETRY_MAX_MS;
	enum status reported = STATUS_OK;
	struct key_failure failure;

	for (uint64_t delay_ms = RETRY_FIRST_MS; !server->keys_cancelled;
		delay_ms = delay_ms * 2 < longest_ms ? delay_ms * 2 : longest_ms) {
		const struct node_time now = server_time();

		options->now_ns = now.now_ns;
		options->wall_us = now.wall_us;
		const enum status status = node_open(options, io, &server->mutable_node, why);

		/* If every service answered, the settings or the files are at fault, and waiting does not help. */
		if (status != STATUS_KEY_UNAVAILABLE || !key_services_take_failure(server->key_services, &failure))
			return status;
		server->mutable_node = NULL;
		if (failure.status != reported && !server->keys_cancelled)
			report(server, &failure);
		reported = failure.status;
		pause_for(server, delay_ms);
	}
	return STATUS_CANCELLED;
}

enum status key_wait_open_node(
	struct server *server, struct node_options *options, const struct node_io *io, const char **why)
{
	const struct sigaction action = { .sa_handler = on_stop_signal, .sa_flags = SA_RESTART };
	struct sigaction loops[STOP_SIGNALS];

	options->encryption = key_services_settings(server->key_services);
	if (!options->encryption.key)
		return node_open(options, io, &server->mutable_node, why);
	interrupted = &server->keys_cancelled;
	for (size_t i = 0; i < STOP_SIGNALS; i++)
		sigaction(stop_signals[i], &action, &loops[i]);
	const enum status status = open_with_retries(server, options, io, why);

	for (size_t i = 0; i < STOP_SIGNALS; i++)
		sigaction(stop_signals[i], &loops[i], NULL);
	if (status == STATUS_OK && server->keys_cancelled)
		(void)raise(SIGTERM); /* The event loop stops the node that has opened meanwhile. */
	return status;
}

void key_wait_cancel_calls(struct server *server)
{
	server->keys_cancelled = true;
}
