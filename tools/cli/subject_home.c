/* See tools/cli/subject_home.h. */
#include "tools/cli/subject_home.h"

#include <dirent.h>
#include <fnmatch.h>
#include <string.h>

#include "client/erasure/state.h"
#include "client/subject/subject.h"
#include "client/view/subjects.h"
#include "policy/map/awaited.h"
#include "policy/map/reach.h"
#include "policy/map/subject.h"
#include "policy/restore/unfilled.h"
#include "tools/cli/errors.h"

int subject_home_named(
	const struct session *session, const struct map_binding *binding, const char *name, const struct policy **home)
{
	char homes[SUBJECT_SUMMARY_MAX];

	*home = map_policy_by_name(session->map, name);
	if (*home != NULL && subject_may_live_in(binding, (*home)->id))
		return EXIT_OK;
	subject_homes_text(session->map, binding, homes);
	return fail(session->invocation, "DOM-K004", "that policy cannot be the subject's home",
		"choose one of those, or add the policy to the binding's among", "'%s' is not among %s", name, homes);
}

static int ask_directory(const struct session *session, dom_client *client, struct bytes key, bool may_be_refused,
	const struct policy **home)
{
	dom_call *call = client_find_subject(client, (dom_bytes){ key.data, key.size }, NULL);
	int code = EXIT_OK;

	if (call == NULL)
		return fail(session->invocation, "DOM-X001", "out of memory", NULL, NULL);
	const enum dom_status status = dom_call_wait(call);
	if (status == DOM_OK)
		*home = map_policy_by_name(session->map, dom_call_home(call, 0));
	else if (status != DOM_NOT_FOUND &&
		 !(may_be_refused && (status == DOM_ACCESS_DENIED || status == DOM_RESIDENCY_REFUSED)))
		code = fail_call(
			session->invocation, status, dom_call_message(call), "cannot look up the subject's home");
	dom_call_free(call);
	return code;
}

static int look_up(const struct session *session, struct bytes key, bool may_be_refused, const struct policy **home)
{
	struct subject subject;
	struct session client;

	*home = NULL;
	if (subject_of_key(session->map, key, &subject) != SUBJECT_KEY_USER)
		return EXIT_OK;
	if (session->place.text[0] != '\0' && !session->is_operator)
		return ask_directory(session, session->client, key, may_be_refused, home);
	int code = session_open(&client, session->invocation, AS_CLIENT);
	if (code == EXIT_OK)
		code = ask_directory(session, client.client, key, may_be_refused, home);
	session_close(&client);
	return code;
}

int subject_home_lookup(const struct session *session, struct bytes key, const struct policy **home)
{
	return look_up(session, key, false, home);
}

bool subject_home_has_client(const char *certs)
{
	DIR *dir = opendir(certs);
	bool found = false;

	if (dir == NULL)
		return false;
	for (const struct dirent *entry; !found && (entry = readdir(dir)) != NULL;)
		found = fnmatch("client-?*.crt", entry->d_name, 0) == 0;
	closedir(dir);
	return found;
}

int subject_home_if_permitted(const struct session *session, struct bytes key, const struct policy **home)
{
	*home = NULL;
	return subject_home_has_client(session->invocation->certs) ? look_up(session, key, true, home) : EXIT_OK;
}

int subject_home_for_write(const struct session *session, struct bytes key, const struct policy **home)
{
	const char *name = flag_text(session->invocation, "home");
	struct subject subject;
	const int code = subject_home_lookup(session, key, home);

	if (code != EXIT_OK || *home != NULL || subject_of_key(session->map, key, &subject) != SUBJECT_KEY_USER)
		return code;
	if (home_hiding_subjects(session->map, subject.binding) != NULL)
		return subject_fail_without_home(session, key, "cannot write the key");
	if (name != NULL)
		return subject_home_named(session, subject.binding, name, home);
	*home = map_policy_find(session->map, subject.binding->default_home);
	return EXIT_OK;
}

int subject_home_check_placed(const struct session *session, const struct policy *policy, const char *what)
{
	if (policy == NULL || !policy_awaits_nodes(session->map, policy->id))
		return EXIT_OK;
	return fail(session->invocation, "DOM-Q001", what, "start them, and run `domctl cluster restore` again",
		"policy %s is waiting for its nodes", policy->name);
}

int subject_check_homes_restored(const struct session *session, struct bytes key, const char *what)
{
	const char *awaited = home_hiding_subjects(session->map, map_binding_of(session->map, key));

	if (awaited == NULL)
		return EXIT_OK;
	return fail(session->invocation, "DOM-Q001", what, unfilled_fix(session->map),
		"policy %s" AWAITED_HOME_TEXT "subject", awaited);
}

int subject_fail_without_home(const struct session *session, struct bytes key, const char *what)
{
	const int code = subject_check_homes_restored(session, key, what);

	if (code != EXIT_OK)
		return code;
	if (session->map->lineage.count > 0)
		return fail(session->invocation, "DOM-K005", what,
			"unless it was erased, give it one: `domctl subject set SUBJECT POLICY`",
			"the subject has no home; it may have been erased before or during a restore");
	return fail(session->invocation, "DOM-K005", what, "give it one: `domctl subject set SUBJECT POLICY`",
		"the subject has no home");
}

json_t *subject_erasure_lookup(dom_client *client, dom_bytes name, bool erasing)
{
	dom_call *call = client_erasure_state(client, name);

	if (call == NULL)
		return subject_erasure_unknown("out of memory");
	const bool answered = dom_call_wait(call) == DOM_OK;
	const dom_bytes state = dom_call_value(call, 0);
	json_t *erasure = answered ? subject_erasure_json(bytes_of(state.data, state.size), erasing)
				   : subject_erasure_unknown(dom_call_message(call));

	dom_call_free(call);
	return erasure;
}

int subject_home_shard(const struct session *session, struct bytes key, const struct map_shard **shard)
{
	const struct map_binding *binding = map_binding_of(session->map, key);
	const char *name = flag_text(session->invocation, "home");
	const struct policy *home;
	struct subject subject;

	*shard = NULL;
	if (subject_of_key(session->map, key, &subject) != SUBJECT_KEY_USER) {
		if (binding == NULL)
			return EXIT_OK;
		*shard = map_shard_of(session->map, binding->policy, key);
		return subject_home_check_placed(
			session, map_policy_find(session->map, binding->policy), "the key has no shard");
	}
	const int code = name != NULL ? subject_home_named(session, binding, name, &home)
				      : subject_home_lookup(session, key, &home);
	if (code != EXIT_OK)
		return code;
	if (home == NULL)
		return subject_fail_without_home(session, key, "the key is stored nowhere");
	*shard = map_shard_of(session->map, home->id, key);
	return subject_home_check_placed(session, home, "the key has no shard");
}
