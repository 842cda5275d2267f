/* With `sim --aliases`, further clients claim, release, look up and list a few aliases, while the others move and erase
 * their subjects. An acknowledged claim holds until a release or an erasure may have ended it, and every call that it
 * spans must agree with it. */
#define _GNU_SOURCE
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "policy/subject/alias.h"
#include "tests/sim/found.h"
#include "tests/sim/sim_client.h"
#include "tests/sim/subjects_internal.h"
#include "wire/alias.h"

enum { CLIENTS = 4, INDEX_ROWS = 3, TIMEOUT_MS = 4000, HEALTHY_TIMEOUT_MS = 30000, DIES_ONE_IN = 25 };
enum action { CLAIM, RELEASE, LOOKUP, LIST };

struct hold {
	bool valid;
	unsigned subject;
	unsigned erasures, releases; /* Of the subject, and of its alias, when the claim began. */
};

struct alias_client {
	struct subjects *run;
	struct client_process process;
	struct client_coordination commit;
	bool open; /* Its call has no outcome yet. */
	enum action action;
	unsigned alias, subject;
	struct hold before, claim; /* The alias's when the call began, and what a claim makes it. */
	struct alias_lookup lookup;
	struct index_row index_rows[INDEX_ROWS];
	uint8_t parts[TXN_PART_HEAD_MAX + LARGE_KEY_SIZE + SUBJECT_TEXT_MAX];
};

struct alias_load {
	struct alias_client clients[CLIENTS];
	struct hold holds[ALIASES];
	struct {
		unsigned begun, ended; /* One with an unknown outcome never ends. */
	} releases[ALIASES][SUBJECTS];
	uint64_t end_ns;
};

struct bytes alias_text(unsigned alias, char text[SUBJECT_TEXT_MAX])
{
	snprintf(text, SUBJECT_TEXT_MAX, ALIAS_CANARY "%u@example.org", alias);
	return bytes_text(text);
}

static struct bytes name_of(unsigned subject, char text[SUBJECT_TEXT_MAX])
{
	return bytes_of(text, subject_key_text(subject, "", text).size - 1);
}

static int holder_by(const struct subjects *run, unsigned alias, struct hold hold)
{
	const bool lasts = hold.valid && hold.erasures == run->truth[hold.subject].erasures &&
			   hold.releases == run->aliases->releases[alias][hold.subject].begun;

	return lasts ? (int)hold.subject : -1;
}

int alias_load_holder(const struct subjects *run, unsigned alias)
{
	return holder_by(run, alias, run->aliases->holds[alias]);
}

/* --- results ------------------------------------------------------------------------------------------------- */

/* Returns the subject that had the alias throughout the call; -1 if none is known to, or the call has no answer. */
static int end_call(struct alias_client *client, enum status status, const char *text)
{
	static const char *const names[] = { "claim", "release", "lookup", "list" };
	const bool answered = status == STATUS_OK || status == STATUS_NOT_FOUND || status == STATUS_CONFLICT;
	struct world *world = client->run->world;

	world_log(world, "alias client %u: %s of alias %u, subject %u: %s %s", client->process.region,
		names[client->action], client->alias, client->subject, status_name(status), text);
	if (!answered && (!client->process.faulty || !(status_retryable(status) || status_maybe_applied(status))))
		world_fail(world, "a %s of alias %u failed: %s: %s", names[client->action], client->alias,
			status_name(status), text);
	client->open = false;
	return answered ? holder_by(client->run, client->alias, client->before) : -1;
}

static void commit_decided(void *arg, const struct coordinator_outcome *outcome)
{
	struct alias_client *client = arg;
	struct subjects *run = client->run;
	const int holder = end_call(client, outcome->status, outcome->text);

	if (client->action == RELEASE) {
		run->aliases->releases[client->alias][client->subject].ended += !status_maybe_applied(outcome->status);
		return;
	}
	if (holder >= 0 && (outcome->status == STATUS_OK) != (holder == (int)client->subject))
		world_fail(run->world, "subject %d has alias %u, but the claim of subject %u ended as %s", holder,
			client->alias, client->subject, status_name(outcome->status));
	run->world->stats.aliases_taken += outcome->status == STATUS_CONFLICT;
	run->world->stats.aliases_claimed += outcome->status == STATUS_OK;
	if (outcome->status != STATUS_OK || holder_by(run, client->alias, client->claim) < 0)
		return;
	const int rival = alias_load_holder(run, client->alias);
	if (rival >= 0 && rival != (int)client->subject)
		world_fail(
			run->world, "subjects %d and %u have both won alias %u", rival, client->subject, client->alias);
	run->aliases->holds[client->alias] = client->claim;
}

/* The subject that the answer gives for the call's alias, or -1. */
static int subject_in(const struct alias_client *client, const struct message_reply *reply)
{
	char text[SUBJECT_TEXT_MAX];
	const struct bytes alias = alias_text(client->alias, text);
	uint8_t name[ALIAS_SEALED_MAX];
	struct alias_entry entry;

	for (uint32_t i = 0; reply != NULL && i < reply->row_count; i++) {
		if (client->action == LIST && bytes_equal(reply->rows[i].value, alias))
			return (int)client->subject;
		if (client->action == LOOKUP && alias_entry_decode(reply->rows[i].value, 0, &entry))
			return subject_named_in(alias_open(alias, entry.sealed, name));
	}
	return -1;
}

static void read_finished(
	struct client_operation *operation, const struct operation_action *action, const struct message_reply *reply)
{
	struct alias_client *client = operation->arg;
	const int holder = end_call(client, action->status, operation->machine.text), found = subject_in(client, reply);
	const int expected = client->action == LOOKUP || holder == (int)client->subject ? holder : -1;

	if (reply == &client->lookup.confirmed)
		world_log(client->run->world, "alias client %u: the home has confirmed a hint", client->process.region);
	client->run->world->stats.reads_checked += holder >= 0;
	if (holder >= 0 && found != expected)
		world_fail(client->run->world, "subject %d has alias %u, but a read found it with %d", holder,
			client->alias, found);
}

/* --- calls --------------------------------------------------------------------------------------------------- */

static uint64_t draw(const struct alias_client *client, uint64_t below)
{
	return prng_below(&client->run->world->load, below);
}

static void start_commit(struct alias_client *client, uint64_t deadline_ns)
{
	char alias[SUBJECT_TEXT_MAX], name[SUBJECT_TEXT_MAX];
	uint8_t key[LARGE_KEY_SIZE];
	const struct txn_part part = alias_row_part(client->action == CLAIM ? TXN_PUT : TXN_DELETE,
		alias_text(client->alias, alias), name_of(client->subject, name), key);
	struct alias_load *load = client->run->aliases;
	struct packer parts;

	pack_init(&parts, client->parts, sizeof(client->parts));
	txn_part_pack(&part, &parts);
	load->releases[client->alias][client->subject].begun += client->action == RELEASE;
	client->claim = (struct hold){ true, client->subject, client->run->truth[client->subject].erasures,
		load->releases[client->alias][client->subject].ended };
	if (client->process.faulty && draw(client, DIES_ONE_IN) == 0)
		client->process.sends_left = 1 + (unsigned)draw(client, 5);
	const struct coordinator_spec spec = { .request = { .operation = OPERATION_TXN,
						       .value = pack_result(&parts),
						       .home = subject_home_names[client->process.region % HOMES],
						       .deadline_ns = deadline_ns },
		.part_count = 1 + INDEX_ROWS,
		.index_rows = client->index_rows,
		.index_capacity = INDEX_ROWS };
	client->commit =
		(struct client_coordination){ .client = &client->process, .decided = commit_decided, .arg = client };
	client_coordination_start(&client->commit, &spec);
}

static void start_read(struct alias_client *client, uint64_t deadline_ns)
{
	const struct cluster_map *map = router_map(client->process.shared.router);
	struct client_operation *operation = client_operation_new(&client->process, read_finished, client);
	struct operation_spec spec = {
		.operation = OPERATION_ALIAS_LIST, .level = READ_STRONG, .deadline_ns = deadline_ns
	};
	char alias[SUBJECT_TEXT_MAX];

	if (map->has_alias_secret)
		world_fail(client->run->world, "a client has received the alias secret");
	if (client->action == LIST) {
		spec.key = name_of(client->subject, (char *)operation->payload);
	} else {
		operation->lookup = &client->lookup;
		alias_lookup_init(operation->lookup, alias_text(client->alias, alias));
		spec.operation = OPERATION_ALIAS_GET;
		spec.policy = client->run->directory;
		spec.key = alias_index_key(map_binding_of(map, bytes_text(SUBJECT_PREFIX)),
			alias_token(map, alias_digest(client->lookup.alias)), operation->payload);
	}
	client_operation_start(operation, &spec);
}

static void start_call(struct alias_client *client)
{
	static const enum action actions[] = { CLAIM, CLAIM, CLAIM, RELEASE, LOOKUP, LOOKUP, LIST };
	struct subjects *run = client->run;

	client->open = true;
	client->action = actions[draw(client, sizeof(actions) / sizeof(*actions))];
	client->alias = (unsigned)draw(client, ALIASES);
	client->before = run->aliases->holds[client->alias];
	client->subject =
		draw(client, 4) < (client->action == CLAIM ? 1 : 3) ? client->before.subject : subject_load_choose();
	(client->action <= RELEASE ? start_commit : start_read)(
		client, run->world->now_ns + MS(client->process.faulty ? TIMEOUT_MS : HEALTHY_TIMEOUT_MS));
}

static bool is_busy(const struct alias_client *client)
{
	return !client->process.stopped && (client->open || client->commit.coordinator != NULL);
}

static void on_work(struct world *world, void *arg, uint64_t value, struct buffer *bytes)
{
	struct alias_client *client = arg;

	(void)value, (void)bytes;
	if (world->now_ns >= client->run->aliases->end_ns)
		return;
	if (client->process.stopped) {
		client_coordination_clear(&client->commit);
		client_process_restart(&client->process);
		client->open = false;
	}
	if (alias_next_binding(router_map(client->process.shared.router), NULL) == NULL)
		client_process_ask_map(&client->process);
	else if (!is_busy(client))
		start_call(client);
	world_at(world, world->now_ns + draw(client, MS(200)), on_work, client, 0, NULL);
}

/* --- the run ------------------------------------------------------------------------------------------------- */

void alias_load_check_request(void *run, const struct message *message, struct bytes encoded)
{
	if (message->kind == MESSAGE_REQUEST && memmem(encoded.data, encoded.size, ALIAS_CANARY, strlen(ALIAS_CANARY)))
		subject_check_bytes(run, message->ask.policy, encoded, "a request to a node");
}

bool alias_load_add_binding(struct subjects *run)
{
	struct policy policy;
	struct change_binding binding = { .prefix = "t/",
		.prefix_size = 2,
		.subject = SUBJECT_BY_KEY,
		.among = bytes_text("staff"),
		.policy = "staff" };
	struct change change = {
		.kind = CHANGE_APPLY, .policies = &policy, .policy_count = 1, .bindings = &binding, .binding_count = 1
	};

	found_policy_world(&policy, true, 3, 0, run->world->knobs.local_reads);
	snprintf(policy.name, sizeof(policy.name), "%s", binding.policy);
	policy.read_from = policy.write_from = policy.store_in;
	policy.shards = 1;
	if (found_change(run->world, &change, MS(20000)) != STATUS_OK)
		world_fail(run->world, "the second subject binding was refused: %s", found_detail());
	return run->world->failure[0] == '\0';
}

void alias_load_new(struct subjects *run)
{
	run->aliases = calloc(1, sizeof(*run->aliases));
	if (run->aliases == NULL)
		abort();
	for (unsigned i = 0; i < CLIENTS; i++) {
		run->aliases->clients[i].run = run;
		client_process_init(&run->aliases->clients[i].process, run->world, i);
		run->aliases->clients[i].process.number = ALIAS_CLIENT + i;
	}
	run->world->tap = alias_load_check_request;
	run->world->tap_arg = run;
}

void alias_load_free(struct subjects *run)
{
	for (unsigned i = 0; run->aliases != NULL && i < CLIENTS; i++) {
		client_coordination_clear(&run->aliases->clients[i].commit);
		client_process_clear(&run->aliases->clients[i].process);
	}
	run->world->tap = NULL;
	free(run->aliases);
}

void alias_load_start(struct subjects *run, uint64_t for_ns, bool faulty)
{
	for (unsigned i = 0; run->aliases != NULL && i < CLIENTS; i++) {
		struct alias_client *client = &run->aliases->clients[i];

		run->aliases->end_ns = run->world->now_ns + for_ns;
		client->process.faulty = client->process.stalls = faulty;
		client->process.sends_left = 0;
		world_at(run->world, run->world->now_ns, on_work, client, 0, NULL);
	}
}

bool alias_load_idle(const struct subjects *run)
{
	for (unsigned i = 0; run->aliases != NULL && i < CLIENTS; i++)
		if (is_busy(&run->aliases->clients[i]))
			return false;
	return true;
}

bool alias_load_replied(struct subjects *run, unsigned number, const struct message *message)
{
	if (number - ALIAS_CLIENT >= CLIENTS)
		return false;
	client_process_replied(&run->aliases->clients[number - ALIAS_CLIENT].process, message);
	return true;
}

void alias_load_lost(struct subjects *run, unsigned number, unsigned slot, uint64_t undelivered)
{
	for (unsigned i = 0; run->aliases != NULL && i < CLIENTS; i++)
		if (number == UINT32_MAX || number == ALIAS_CLIENT + i)
			client_process_lost(&run->aliases->clients[i].process, slot, undelivered);
}
