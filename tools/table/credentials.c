/* The `access` commands for Redis users, HTTP tokens and rate limits. This group must follow access_group. */
#include "tools/table/table.h"

FLAG(secret_file, "secret-file", 0, FLAG_TEXT, "FILE", "read the secret from this file, or from standard input with -");
FLAG(generate_secret, "generate", 0, FLAG_SWITCH, NULL, "generate a secret and print it once (the default for add)");
FLAG(user_prefix, "prefix", 0, FLAG_TEXT, "PREFIX", "store the user's keys under this prefix; \"\" removes it");
FLAG(user_place, "place", 0, FLAG_TEXT, "REGION", "also check residency rules for this place; \"\" removes it");
FLAG(burst, "burst", 0, FLAG_NUMBER, "N", "requests that may arrive at once (default: RATE)");

static const struct command credential_commands[] = {
	{ .noun = "access",
		.verb = "user",
		.arguments = "add|change|remove NAME",
		.argument_min = 2,
		.argument_max = 2,
		.complete = "add|change|remove " COMPLETE_NOTHING,
		.summary = "add, change or remove a Redis user on all nodes",
		.detail = "The user is the principal redis:NAME. A password has 16 to 256 bytes, and the cluster\n"
			  "stores only its salted hash. `change` and `remove` close the user's connections.\n"
			  "`remove` also deletes its grants and its rate limit.",
		.example = "domctl access user add shop --prefix shop:",
		.flags = FLAGS(&flag_secret_file, &flag_generate_secret, &flag_user_prefix, &flag_user_place),
		.kind = "Credential",
		.mutates = true,
		.run = run_access_user },
	{ .noun = "access",
		.verb = "token",
		.arguments = "add|change|remove NAME",
		.argument_min = 2,
		.argument_max = 2,
		.complete = "add|change|remove " COMPLETE_NOTHING,
		.summary = "add, change or remove an HTTP token on all nodes",
		.detail = "The token is the principal token:NAME, and is sent as `Authorization: Bearer\n"
			  "NAME:SECRET`. The cluster stores only a salted hash. `change` and `remove` end the\n"
			  "token's streams. `remove` also deletes its grants, role and rate limit.",
		.example = "domctl access token add dashboard",
		.flags = FLAGS(&flag_secret_file, &flag_generate_secret),
		.kind = "Credential",
		.mutates = true,
		.run = run_access_token },
	{ .noun = "access",
		.verb = "limit",
		.arguments = "PRINCIPAL|default RATE|none",
		.argument_min = 2,
		.argument_max = 2,
		.summary = "limit a principal's requests per second at each node",
		.detail = "`default` applies to each principal without a limit of its own. Limits work whether or\n"
			  "not access control is enabled. Excess requests get a retryable error.",
		.example = "domctl access limit redis:shop 5000 --burst 500",
		.flags = FLAGS(&flag_burst),
		.kind = "ChangeResult",
		.mutates = true,
		.run = run_access_limit },
};
const struct command_group credentials_group = COMMAND_GROUP(credential_commands);
