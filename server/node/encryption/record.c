/* Writes the ledger's records of encryption, by comparing the keys with what it has recorded since the start. Each
 * start thus records the active keys again, and the retirements that the ledger lacks, in case a crash
 * has lost a record. */
#include "server/node/encryption/internal.h"

#include <string.h>

#include "base/array.h"
#include "base/text.h"
#include "policy/ledger/encryption.h"
#include "server/node/ledger/node_ledger.h"

/* False: the ledger has no room now. */
static bool append_entry(struct node *node, const struct ledger_encryption *entry)
{
	uint8_t body[LEDGER_ENCRYPTION_BODY_MAX];
	struct packer packer;

	pack_init(&packer, body, sizeof(body));
	struct ledger_record record = ledger_encryption_record(entry, &packer);
	return node_ledger_append(node, NULL, &record) == STATUS_OK;
}

static bool append(struct node *node, struct ledger_encryption entry, const struct data_key *key)
{
	const struct root *root = known_root(node, key->root);
	struct text name;

	entry.policy = key->policy;
	entry.data_key = key->id;
	text_init(&name, entry.outer_key, sizeof(entry.outer_key));
	text_add(&name, root != NULL ? root->key.outer_key : "");
	return append_entry(node, &entry);
}

static bool append_event(struct node *node, enum encryption_event event, const struct data_key *key)
{
	return append(node, (struct ledger_encryption){ .event = event }, key);
}

/* The node's own key is never forgotten, and a root that has not been asked yet is not known to be locked. */
static bool is_forgotten(const struct node *node, const struct data_key *active)
{
	if (active->policy == NODE_POLICY)
		return false;
	for (const struct data_key *key = oldest_data_key(node, active->policy); key <= active; key++) {
		const struct root *root = known_root(node, key->root);

		if (root->state == ROOT_LOCKED && root->checked_us != 0)
			return true;
	}
	return false;
}

/* `recorded` is the key as last recorded; its `active` says whether it has been. */
static bool record_active(struct node *node, const struct data_key *key, struct data_key *recorded)
{
	const bool unlocked = !is_forgotten(node, key);

	if (!recorded->active || recorded->root != key->root) {
		if (!append_event(node, recorded->active ? ENCRYPTION_KEY_REWRAPPED : ENCRYPTION_KEY_ACTIVE, key))
			return false;
		recorded->active = true;
		recorded->root = key->root;
	}
	if (recorded->unlocked != unlocked &&
		!append_event(node, unlocked ? ENCRYPTION_KEY_UNLOCKED : ENCRYPTION_KEY_LOCKED, key))
		return false;
	recorded->unlocked = unlocked;
	return true;
}

static int compare_ids(const void *left, const void *right)
{
	return ARRAY_ORDER(((const struct data_key *)left)->id, ((const struct data_key *)right)->id);
}

static bool record_retired(struct node *node)
{
	struct encryption *state = encryption_state(node);
	size_t kept = 0;
	bool complete = true;

	for (size_t i = 0; i < state->recorded_count; i++) {
		const struct data_key key = state->recorded[i];
		const bool retired = known_key(node, key.id) == NULL && data_keys_retired(node_data_keys(node), key.id);

		if (retired && append_event(node, ENCRYPTION_KEY_RETIRED, &key))
			continue;
		complete = complete && !retired;
		state->recorded[kept++] = key;
	}
	state->recorded_count = kept;
	return complete;
}

static bool record_retired_before_start(struct node *node)
{
	const struct ledger_encryption *last;

	for (uint32_t at = 0; (last = node_ledger_data_key(node, at)) != NULL;) {
		struct ledger_encryption entry = {
			.event = ENCRYPTION_KEY_RETIRED, .policy = last->policy, .data_key = last->data_key
		};

		memcpy(entry.outer_key, last->outer_key, sizeof(entry.outer_key));
		if (!data_keys_retired(node_data_keys(node), entry.data_key))
			at++;
		else if (!append_entry(node, &entry))
			return false;
	}
	return true;
}

bool record_keys(struct node *node)
{
	struct encryption *state = encryption_state(node);
	bool complete = state->recorded_count == 0 ? record_retired_before_start(node) : record_retired(node);
	const size_t sorted = state->recorded_count;

	for (const struct data_key *key = state->keys; complete && key < state->keys + state->key_count; key++) {
		struct data_key *recorded =
			sorted > 0 ? bsearch(key, state->recorded, sorted, sizeof(*key), compare_ids) : NULL;
		const struct data_key fresh = {
			.id = key->id, .root = key->root, .policy = key->policy, .unlocked = true
		};

		if (recorded == NULL && ARRAY_APPEND(state->recorded, state->recorded_count, fresh))
			recorded = &state->recorded[state->recorded_count - 1];
		complete = recorded != NULL && (!key->active || record_active(node, key, recorded));
	}
	ARRAY_SORT(state->recorded, state->recorded_count, compare_ids);
	return complete;
}

void record_rewritten(struct node *node)
{
	struct usage *usage = &encryption_state(node)->usage;
	struct ledger_encryption entry = { .event = ENCRYPTION_REWRITTEN,
		.remaining_bytes = usage->total.older + usage->total.plain };

	for (size_t i = 0; i < usage->replica_count; i++) {
		struct replica_usage *replica = &usage->replicas[i];
		const struct data_key *key = active_data_key(node, replica->policy);

		entry.shard = replica->group;
		if (replica->was_due && replica->bytes.older + replica->bytes.plain == 0)
			replica->was_due = key != NULL && !append(node, entry, key);
	}
	entry.shard = 0;
	if (usage->was_due && usage->deadline_us == 0)
		usage->was_due = !append(node, entry, active_data_key(node, NODE_POLICY));
}
