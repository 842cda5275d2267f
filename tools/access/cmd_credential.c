/* domctl access user and access token. */
#include <stdio.h>
#include <string.h>

#include "policy/access/credential.h"
#include "policy/map/resolve.h"
#include "tools/access/edit.h"
#include "tools/access/secret.h"
#include "tools/cli/errors.h"
#include "tools/cli/output.h"

enum action { ACTION_ADD, ACTION_CHANGE, ACTION_REMOVE, ACTIONS };

static const char *const action_words[ACTIONS] = { "add", "change", "remove" };
static const char *const past_words[ACTIONS] = { "added", "changed", "removed" };

struct credential_command {
	const struct invocation *invocation;
	struct session session;
	bool is_token;
	enum action action;
	char principal[PRINCIPAL_TEXT_MAX];
	const char *name;	    /* The principal without its kind. */
	const char *prefix, *place; /* NULL: unchanged. */
	bool has_secret;
	struct new_secret secret;
	uint8_t encoded[ACCESS_CREDENTIAL_MAX]; /* The draft borrows it. */
};

static int read_action(struct credential_command *command)
{
	const struct invocation *invocation = command->invocation;
	const bool from_file = flag_given(invocation, "secret-file"), generate = flag_given(invocation, "generate");

	while (command->action < ACTIONS && strcmp(action_words[command->action], invocation->arguments[0]) != 0)
		command->action++;
	if (command->action == ACTIONS)
		return fail(invocation, "DOM-U003", "unknown action",
			"write add, change or remove; `domctl access list` shows users and tokens", "'%s'",
			invocation->arguments[0]);
	command->prefix = flag_text(invocation, "prefix");
	command->place = flag_text(invocation, "place");
	command->has_secret = command->action == ACTION_ADD || from_file || generate;
	const bool edits = command->has_secret || command->prefix != NULL || command->place != NULL;
	if (from_file && generate)
		return fail(invocation, "DOM-U003", "--secret-file and --generate exclude each other",
			"pass one of them", NULL);
	if (command->action == ACTION_REMOVE && edits)
		return fail(invocation, "DOM-U003", "`remove` takes no secret, prefix or place",
			"leave out these flags", NULL);
	if (command->action == ACTION_CHANGE && !edits)
		return fail(invocation, "DOM-U003", "nothing to change",
			command->is_token ? "pass --generate or --secret-file"
					  : "pass --generate, --secret-file, --prefix or --place",
			NULL);
	if (command->prefix != NULL && strlen(command->prefix) >= CREDENTIAL_PREFIX_MAX)
		return fail(invocation, "DOM-U003", "the prefix is too long", "use at most 63 bytes", "'%s'",
			command->prefix);
	return EXIT_OK;
}

static int read_principal(struct credential_command *command)
{
	const char *kind = command->is_token ? "token:" : "redis:", *given = command->invocation->arguments[1];
	const char *why = "a token's name cannot contain ':', which separates it from the secret";

	command->name = strncmp(given, kind, strlen(kind)) == 0 ? given + strlen(kind) : given;
	snprintf(command->principal, sizeof(command->principal), "%s%s", kind, command->name);
	if ((command->is_token && strchr(command->name, ':') != NULL) ||
		principal_kind_of(bytes_text(command->principal), &why) == PRINCIPAL_INVALID)
		return fail(command->invocation, "DOM-G002", "invalid name", why, "'%s'", given);
	return EXIT_OK;
}

static int check_place(const struct credential_command *command)
{
	struct place place;
	struct site site;
	const char *why;

	if (command->place == NULL || command->place[0] == '\0' ||
		(place_parse(command->place, &place, &why) && map_resolve_site(command->session.map, &place, &site)))
		return EXIT_OK;
	return fail(command->invocation, "DOM-M001", "no such region",
		"give --place a name or place from `domctl region list`", "'%s'", command->place);
}

static int refuse_presence(const struct credential_command *command, bool exists)
{
	if (exists)
		return fail(command->invocation, "DOM-G012", "the name is taken",
			"use `change` to replace its secret, or choose another name", "%s already has a secret",
			command->principal);
	return fail(command->invocation, "DOM-G005", command->is_token ? "no such token" : "no such user",
		"see `domctl access list`; those in a node's own files are changed there",
		"the cluster has no secret for %s", command->principal);
}

static int edit_credential(struct session *session, struct access_draft *draft, void *arg)
{
	struct credential_command *command = arg;
	struct draft_principal *principal = access_draft_add(draft, command->principal);
	const bool exists = principal->credential.size > 0;
	struct credential credential = { 0 };
	struct packer packer;

	(void)session;
	if (exists == (command->action == ACTION_ADD))
		return refuse_presence(command, exists);
	if (command->action == ACTION_REMOVE) {
		principal->credential = bytes_of(NULL, 0);
		principal->grant_count = principal->rate = principal->burst = principal->roles = 0;
		return EXIT_OK;
	}
	if (exists && !credential_decode(principal->credential, &credential))
		return fail(command->invocation, "DOM-X001", "cannot decode the stored secret",
			"use a domctl at least as new as the cluster, or remove it and add it again", NULL);
	if (command->has_secret)
		credential.hash = command->secret.hash;
	if (command->prefix != NULL)
		snprintf(credential.prefix, sizeof(credential.prefix), "%s", command->prefix);
	if (command->place != NULL)
		snprintf(credential.place, sizeof(credential.place), "%s", command->place);
	pack_init(&packer, command->encoded, sizeof(command->encoded));
	credential_encode(&credential, &packer);
	principal->credential = pack_result(&packer);
	assert(principal->credential.size > 0);
	return EXIT_OK;
}

/* A generated secret is all that goes to standard output, so that a script can capture it. */
static int report(const struct credential_command *command, const struct access_outcome *outcome)
{
	const struct invocation *invocation = command->invocation;
	const bool shows_secret = command->secret.generated[0] != '\0' && !invocation->dry_run;
	char secret[PRINCIPAL_TEXT_MAX + sizeof(command->secret.generated)];
	json_t *items = json_array(), *item = json_object();

	snprintf(secret, sizeof(secret), "%s%s%s", command->is_token ? command->name : "", command->is_token ? ":" : "",
		command->secret.generated);
	set(item, "principal", json_string(command->principal));
	set(item, "action", json_string(action_words[command->action]));
	set(item, "secret", shows_secret ? json_string(secret) : json_null());
	set(item, "dry_run", json_boolean(invocation->dry_run));
	set(item, "epoch", json_integer((json_int_t)outcome->answer.epoch));
	json_array_append_new(items, item);
	if (invocation->output == OUTPUT_JSON || invocation->output == OUTPUT_JSONL) {
		(void)output_machine(invocation, "Credential", session_cluster(&command->session), items, "principal");
	} else {
		if (!invocation->quiet)
			fprintf(stderr, "%s %s %s%s\n", command->principal, invocation->dry_run ? "would be" : "was",
				past_words[command->action],
				shows_secret ? "; its secret is shown only this once" : "");
		if (shows_secret)
			puts(secret);
	}
	json_decref(items);
	password_wipe(secret, sizeof(secret));
	return EXIT_OK;
}

static int run(const struct invocation *invocation, bool is_token)
{
	struct credential_command command = { .invocation = invocation, .is_token = is_token };
	struct access_outcome outcome;
	int code = read_action(&command);

	if (code == EXIT_OK)
		code = read_principal(&command);
	if (code == EXIT_OK && command.has_secret)
		code = secret_obtain(invocation, is_token ? command.name : NULL, &command.secret);
	if (code == EXIT_OK)
		code = access_session_open(&command.session, invocation);
	if (code == EXIT_OK)
		code = check_place(&command);
	if (code == EXIT_OK)
		code = access_edit(&command.session, is_token ? "cannot change the token" : "cannot change the user",
			edit_credential, &command, &outcome);
	if (code == EXIT_OK)
		code = report(&command, &outcome);
	session_close(&command.session);
	password_wipe(&command.secret, sizeof(command.secret));
	return code;
}

int run_access_user(const struct invocation *invocation)
{
	return run(invocation, false);
}

int run_access_token(const struct invocation *invocation)
{
	return run(invocation, true);
}
