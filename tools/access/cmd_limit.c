/* domctl access limit. */
#include <stdio.h>
#include <string.h>

#include "base/units.h"
#include "policy/access/rate_limit.h"
#include "tools/access/edit.h"
#include "tools/cli/errors.h"

struct limit_command {
	char principal[PRINCIPAL_TEXT_MAX]; /* Empty for the default. */
	struct rate_limit limit;
};

static int read_limit(const struct invocation *invocation, struct rate_limit *limit)
{
	const char *text = invocation->arguments[1];
	const bool none = strcmp(text, "none") == 0, has_burst = flag_given(invocation, "burst");
	const uint64_t burst = flag_number(invocation, "burst", 0);
	uint64_t rate = 0;

	if (!none && (!parse_u64(text, &rate) || rate == 0 || rate > RATE_LIMIT_MAX))
		return fail(invocation, "DOM-U003", "invalid rate",
			"write the requests per second, from 1 to 10000000, or `none`", "'%s'", text);
	if (has_burst && (none || burst == 0 || burst > RATE_LIMIT_MAX))
		return fail(invocation, "DOM-U003", "invalid burst",
			"write 1 to 10000000 requests, together with a rate", "'%s'", flag_text(invocation, "burst"));
	*limit = (struct rate_limit){ (uint32_t)rate, (uint32_t)burst };
	return EXIT_OK;
}

static int read_principal(const struct session *session, char principal[PRINCIPAL_TEXT_MAX])
{
	const struct invocation *invocation = session->invocation;

	if (strcmp(invocation->arguments[0], "default") == 0)
		return EXIT_OK;
	const int code = access_principal_argument(session, invocation->arguments[0], PRINCIPAL_CLIENT, principal);
	const enum principal_kind kind = principal_kind_of(bytes_text(principal), NULL);
	if (code == EXIT_OK && (kind == PRINCIPAL_ADMIN || kind == PRINCIPAL_NODE))
		return fail(invocation, "DOM-G002", "wrong kind of principal",
			"name a client certificate, redis:USER, token:NAME or `default`",
			"requests of %s are never limited", principal);
	return code;
}

static int set_limit(struct session *session, struct access_draft *draft, void *arg)
{
	const struct limit_command *command = arg;

	(void)session;
	if (command->principal[0] == '\0') {
		draft->settings.rate = command->limit.rate;
		draft->settings.burst = command->limit.burst;
	} else {
		struct draft_principal *principal = access_draft_add(draft, command->principal);

		principal->rate = command->limit.rate;
		principal->burst = command->limit.burst;
	}
	return EXIT_OK;
}

static int report(struct session *session, const struct limit_command *command, const struct access_outcome *outcome)
{
	const struct rate_limit limit = command->limit;
	const bool is_default = command->principal[0] == '\0';
	char what[PRINCIPAL_TEXT_MAX + 128];

	if (limit.rate == 0)
		snprintf(what, sizeof(what), "remove the rate limit of %s",
			is_default ? "principals without their own" : command->principal);
	else
		snprintf(what, sizeof(what), "limit %s to %u requests/s per node, with bursts of %u",
			is_default ? "each principal without its own limit" : command->principal, limit.rate,
			limit.burst != 0 ? limit.burst : limit.rate);
	return access_report(session, what, outcome);
}

int run_access_limit(const struct invocation *invocation)
{
	struct limit_command command = { 0 };
	struct session session = { 0 };
	struct access_outcome outcome;
	int code = read_limit(invocation, &command.limit);

	if (code == EXIT_OK)
		code = access_session_open(&session, invocation);
	if (code == EXIT_OK)
		code = read_principal(&session, command.principal);
	if (code == EXIT_OK)
		code = access_edit(&session, "cannot change the rate limit", set_limit, &command, &outcome);
	if (code == EXIT_OK)
		code = report(&session, &command, &outcome);
	session_close(&session);
	return code;
}
