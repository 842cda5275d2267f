/* Turns requests into access records. The keys are hashed when a request arrives, and recorded with its outcome.
 * Answers that only redirect the client are not recorded, because they reveal and change nothing. */
#include <stdlib.h>
#include <string.h>

#include "policy/subject/alias.h"
#include "server/node/access/gate.h"
#include "server/node/access_log/access_log.h"
#include "server/node/access_log/internal.h"
#include "server/node/gateway/at_once.h"
#include "wire/alias.h"
#include "wire/hold.h"
#include "wire/large.h"

/* An addition is recorded as a get and a put. */
enum { REQUEST_KEYS_MAX = 3 * TXN_KEYS_MAX + 1, PREFIX_POLICIES_MAX = MAP_POLICIES_MAX };

/* The request between access_log_begin() and access_log_end(). */
struct request_scratch {
	struct logged_request request; /* `log` is NULL if there is none, or once it is deferred. */
	uint64_t number;
	enum status status;
	struct logged_key keys[REQUEST_KEYS_MAX];
};

/* NULL unless the policy has an access log. */
PRIVATE_PART(logged_of, struct logged_request *, struct pending, access_log)

const char access_log_busy[] = "the policy's access log cannot take records now; retry, and check the node's disk";

struct request_scratch *request_scratch_new(void)
{
	return calloc(1, sizeof(struct request_scratch));
}

/* The log that must record accesses to this policy, or NULL. Returns false if that cannot be told. */
static bool find_log(struct node *node, uint64_t policy, struct policy_log **log)
{
	*log = NULL;
	if (access_logs_state(node) == NULL)
		return true;
	if (!logs_follow_map(node))
		return false;
	struct policy_log *found = logs_find(access_logs_state(node), policy);
	if (found != NULL && found->enabled)
		*log = found;
	return true;
}

bool access_log_is_off(const struct node *node, uint64_t policy)
{
	if (access_logs_state(node) == NULL)
		return true;
	const struct policy_log *log = logs_find(access_logs_state(node), policy);
	return access_logs_state(node)->map_epoch == node_map_in_force(node)->epoch && (log == NULL || !log->enabled);
}

static bool takes_records(const struct policy_log *log)
{
	return !policy_log_is_full(log) && (log->ready || log->state != LOG_OPEN);
}

/* AL4: an auditor has the map, and could test guessed aliases against a hash of the token. */
static struct logged_key describe_alias(const struct cluster_map *map, struct hash128 token, uint8_t action)
{
	return (struct logged_key){ .key = map->has_alias_secret ? alias_stored_hash(map, token).high : 0,
		.action = action == ACTION_GET ? ACTION_LOOKUP : action };
}

static struct logged_key describe_key(
	const struct cluster_map *map, const struct policy_log *log, struct bytes key, uint8_t action)
{
	struct logged_key described = { .key = hash_keyed(key_owner(key), map->hash_secret).low, .action = action };
	struct subject subject;

	if (!log->has_subjects)
		return described;
	const enum subject_match match = subject_of_key(map, key, &subject);
	if (match == SUBJECT_KEY_RESERVED && alias_index_of_key(map, key, &subject))
		return describe_alias(map, subject.hash, action);
	if (match == SUBJECT_KEY_USER || match == SUBJECT_KEY_RESERVED)
		described.subject = subject.hash.low;
	if (match == SUBJECT_KEY_RESERVED && action != ACTION_RESTORE)
		described.action = action <= ACTION_CHECK ? ACTION_LOOKUP : ACTION_SET_HOME;
	described.is_job_row = match == SUBJECT_KEY_RESERVED && subject_row_of(subject.binding, key) == SUBJECT_ROW_JOB;
	return described;
}

static struct logged_key describe_prefix(const struct cluster_map *map, struct bytes prefix, uint8_t action)
{
	struct logged_key described = { .key = hash_keyed(prefix, map->hash_secret).low, .action = action };
	struct subject subject;

	if (subject_of_prefix(map, prefix, &subject))
		described.subject = subject.hash.low;
	return described;
}

/* The erasure of a key or prefix is recorded as a delete, whether or not it is deferred. */
static uint8_t action_of_hold_edit(struct bytes value)
{
	struct hold_edit edit;

	if (!hold_edit_decode(value, &edit) || edit.action == HOLD_PLACE)
		return ACTION_HOLD;
	return edit.action == HOLD_RELEASE ? ACTION_RELEASE : ACTION_DELETE;
}

static uint8_t action_of(const struct message_request *ask)
{
	const struct request_info *info = request_info(ask->operation);

	if (info->scope == REQUEST_ON_PREFIX)
		return info->traits & REQUEST_LONG_POLL ? ACTION_WATCH : ACTION_SCAN;
	if (ask->operation == OPERATION_HOLD)
		return action_of_hold_edit(ask->value);
	if (info->scope == REQUEST_ON_SUBJECT)
		return ask->version != 0 ? ACTION_MOVE : ACTION_ERASE;
	if (!operation_is_write(ask->operation))
		return ACTION_GET;
	if (ask->restore_version != 0)
		return ACTION_RESTORE;
	return command_has_trait(info->command, COMMAND_REMOVES) ? ACTION_DELETE : ACTION_PUT;
}

/* A step of an upload counts once, by its last part. The wait of an erasure for the key's uploads touches no data. A
 * restore sends a large value's chunks before it knows whether the key differs, so only its manifest counts. */
static bool part_is_logged(const struct txn_part *part, bool last, bool restores)
{
	if (restores && key_is_internal(part->key) && !key_is_alias_row(part->key) &&
		large_row_of(part->key) != LARGE_ROW_HOLD)
		return false;
	return !key_is_internal(part->key) || key_is_alias_row(part->key) || (last && !large_is_erasure(part->key));
}

static bool is_upload_row(struct bytes key)
{
	const enum large_row row = large_row_of(key);

	return row == LARGE_ROW_UPLOAD || row == LARGE_ROW_LEASE || row == LARGE_ROW_CHUNK;
}

static void describe_request(
	const struct cluster_map *map, const struct message_request *ask, struct logged_request *request)
{
	const uint8_t action = action_of(ask);
	struct unpacker parts;
	struct txn_part part;

	request->lists = action == ACTION_SCAN || action == ACTION_WATCH;
	request->writes = action > ACTION_CHECK;
	if (!operation_has_parts(ask->operation)) {
		if (operation_reads_and_writes(ask->operation))
			request->keys[request->count++] = describe_key(map, request->log, ask->key, ACTION_GET);
		request->keys[request->count] = request->lists ? describe_prefix(map, ask->key, action)
							       : describe_key(map, request->log, ask->key, action);
		/* If nothing defers the erasure, the client goes on to delete. */
		request->keys[request->count++].only_if_refused =
			ask->operation == OPERATION_HOLD && action == ACTION_DELETE;
		return;
	}
	unpack_init(&parts, ask->value);
	while (request->count < REQUEST_KEYS_MAX - 1 && txn_part_next(&parts, &part)) { /* A longer one is refused. */
		uint8_t part_action = part.kind == TXN_EXPECT ? ACTION_CHECK : action;

		if (action == ACTION_GET && ask->limit != 1) /* Otherwise it returns only versions. */
			part_action = ACTION_GET;
		if (!part_is_logged(&part, parts.at == parts.size, action == ACTION_RESTORE))
			continue;
		if (part.kind == TXN_DELETE && action == ACTION_PUT &&
			(!key_is_internal(part.key) || key_is_alias_row(part.key)))
			part_action = ACTION_DELETE;
		if (part.kind == TXN_ADD)
			request->keys[request->count++] = describe_key(map, request->log, part.key, ACTION_GET);
		request->keys[request->count] = describe_key(map, request->log, part.key, part_action);
		request->keys[request->count++].only_if_refused = part_action == ACTION_PUT && is_upload_row(part.key);
	}
}

static struct log_actor describe_actor(const struct peer_identity *who, const struct dom_actor *actor)
{
	return (struct log_actor){ .principal = bytes_text(actor->principal),
		.place = bytes_text(who->place.text),
		.address = bytes_text(actor->origin[0] != '\0' ? actor->origin : who->address) };
}

/* Returns 0 if the request is not recorded. */
static uint8_t outcome_of(const struct logged_request *request, enum status status)
{
	switch (status) {
	case STATUS_OK:
		return request->lists ? 0 : OUTCOME_OK;
	case STATUS_NOT_FOUND:
		return OUTCOME_NOT_FOUND;
	case STATUS_CONFLICT:
		return OUTCOME_CONFLICT;
	case STATUS_ACCESS_DENIED:
	case STATUS_DENIED:
		return OUTCOME_DENIED;
	case STATUS_RESIDENCY_REFUSED:
		return OUTCOME_RESIDENCY;
	case STATUS_HELD:
		return OUTCOME_HELD;
	default:
		return request->writes && status_maybe_applied(status) ? OUTCOME_UNKNOWN : 0;
	}
}

static void record_key(struct node *node, const struct logged_request *request, struct logged_key key, uint8_t outcome,
	uint64_t time_us)
{
	const struct log_record record = { .time_ms = time_us / 1000,
		.actor = request->actor,
		.action = key.action,
		.outcome = key.is_job_row && outcome == OUTCOME_NOT_FOUND ? OUTCOME_OK : outcome,
		.key = key.key,
		.subject = key.subject };

	if (outcome < OUTCOME_DENIED)
		policy_log_append(node, request->log, &record);
	else if (!refusal_append(node, request->log, &record))
		return;
	access_logs_state(node)->records++;
}

static void record_request(struct node *node, const struct logged_request *request, enum status status)
{
	const uint8_t outcome = outcome_of(request, status);

	for (uint32_t i = 0; i < request->count && outcome != 0; i++)
		if (outcome >= OUTCOME_DENIED || !request->keys[i].only_if_refused)
			record_key(node, request, request->keys[i], outcome, node_time(node).wall_us);
}

static bool begin(struct node *node, const struct client_request *request)
{
	const struct peer_identity *who = request->who;
	const struct message *message = request->message;
	const struct message_request *ask = &message->ask;
	struct policy_log *log;

	/* A resolve reads and writes nothing that its PREPARE has not recorded. */
	if (operation_scope(ask->operation) == REQUEST_ON_NODE || txn_step_resolves(txn_step_kind(ask->txn_step)))
		return true;
	if (!find_log(node, ask->policy, &log) ||
		(log != NULL && !takes_records(log) && node_hosted(node, ask->shard) != NULL)) {
		access_logs_state(node)->deferred++;
		return request_refuse(request, STATUS_BUSY, access_log_busy);
	}
	if (log == NULL)
		return true;
	struct request_scratch *current = access_logs_state(node)->current;
	node_access_identify(node, who, ask);
	current->request = (struct logged_request){
		.log = log, .actor = describe_actor(who, &access_state(node)->actor), .keys = current->keys
	};
	current->number = message->request;
	current->status = STATUS_BUSY;
	describe_request(node_map_in_force(node), ask, &current->request);
	return true;
}

bool access_log_begin(const struct node *node, struct client_request *request)
{
	return request->loop != NULL ? begin(request->loop, request)
				     : access_log_is_off(node, request->message->ask.policy);
}

void access_log_replied(const struct node *node, uint64_t request, enum status status)
{
	struct request_scratch *current = access_logs_state(node) != NULL ? access_logs_state(node)->current : NULL;

	if (current != NULL && current->number == request)
		current->status = status;
}

void access_log_end(struct node *node)
{
	struct request_scratch *current = access_logs_state(node) != NULL ? access_logs_state(node)->current : NULL;

	if (current == NULL || current->request.log == NULL)
		return;
	record_request(node, &current->request, current->status);
	current->request.log = NULL;
}

static struct bytes copy_text(uint8_t **to, struct bytes text)
{
	const struct bytes copy = bytes_of(memcpy(*to, text.data, text.size), text.size);

	*to += text.size;
	return copy;
}

static void attach_request(struct node *node, const struct logged_request *request, struct pending *pending)
{
	const struct log_actor *actor = &request->actor;
	const size_t keys_size = request->count * sizeof(*request->keys);
	struct logged_request *copy =
		malloc(sizeof(*copy) + keys_size + actor->principal.size + actor->place.size + actor->address.size);
	if (copy != NULL) {
		uint8_t *text = (uint8_t *)(copy + 1) + keys_size;

		*copy = *request;
		copy->keys = memcpy(copy + 1, request->keys, keys_size);
		copy->actor.principal = copy_text(&text, actor->principal);
		copy->actor.place = copy_text(&text, actor->place);
		copy->actor.address = copy_text(&text, actor->address);
		copy->log->open_requests++;
	} else {
		policy_log_drop(node, request->log, node_time(node).wall_us / 1000);
	}
	*logged_of(pending) = copy;
}

/* The request is recorded when its slot is released. */
void access_log_defer(struct node *node, const struct client_request *asked, struct pending *pending)
{
	struct logged_request *request =
		access_logs_state(node) != NULL ? &access_logs_state(node)->current->request : NULL;

	(void)asked;
	if (request == NULL || request->log == NULL)
		return;
	attach_request(node, request, pending);
	request->log = NULL;
}

bool access_log_own_step(struct node *node, struct pending *pending, const struct own_step *step)
{
	const struct cluster_map *map = node_map_in_force(node);
	struct logged_key keys[REQUEST_KEYS_MAX];
	struct logged_request request = { .actor = { .principal = bytes_text(step->principal),
						  .place = bytes_text(node_options(node)->place.text),
						  .address = bytes_text("") },
		.keys = keys,
		.writes = true };
	struct unpacker parts;
	struct txn_part part;

	if (!find_log(node, step->policy, &request.log))
		return false;
	if (request.log == NULL)
		return true;
	if (step->action != 0)
		keys[request.count++] = describe_key(map, request.log, step->subject, step->action);
	for (unpack_init(&parts, step->parts); txn_part_next(&parts, &part);) {
		assert(request.count < REQUEST_KEYS_MAX);
		if (part.kind == TXN_DELETE && (!key_is_internal(part.key) || key_is_alias_row(part.key)))
			keys[request.count++] = describe_key(map, request.log, part.key, ACTION_DELETE);
	}
	if (request.count == 0)
		return true;
	if (!takes_records(request.log))
		return false;
	attach_request(node, &request, pending);
	return true;
}

void access_log_released(struct node *node, struct pending *pending)
{
	if (*logged_of(pending) == NULL)
		return;
	record_request(
		node, *logged_of(pending), pending->answered ? (enum status)pending->status : STATUS_UNKNOWN_OUTCOME);
	(*logged_of(pending))->log->open_requests--;
	free(*logged_of(pending));
}

void access_log_alias_found(struct pending *pending, struct bytes value)
{
	struct alias_entry entry;

	if (*logged_of(pending) != NULL && alias_entry_decode(value, 0, &entry))
		(*logged_of(pending))->keys[0].subject = entry.subject;
}

bool access_log_rows(struct node *node, const struct pending *pending, const struct reply_row *rows, uint32_t count)
{
	const struct logged_request *request = *logged_of(pending);
	struct policy_log *log;

	if (count == 0)
		return true;
	/* Without `request`, it arrived before the log was switched on. */
	if (!find_log(node, pending->policy, &log) || (log != NULL && (request == NULL || !takes_records(log)))) {
		access_logs_state(node)->deferred++;
		return false;
	}
	for (uint32_t i = 0; i < count && log != NULL; i++)
		record_key(node, request,
			describe_key(node_map_in_force(node), log, rows[i].key, request->keys[0].action), OUTCOME_OK,
			node_time(node).wall_us);
	return true;
}

/* The node's own time is that of its last event, which a front end's calls do not advance. */
static uint64_t wall_us_at(const struct node *node, uint64_t now_ns)
{
	return node_time(node).wall_us + (now_ns - node_now_ns(node)) / 1000;
}

/* A reactor cannot record a read. */
bool access_log_check_key_read(const struct node *node, struct key_read *read)
{
	return read->loop != NULL || access_log_is_off(node, read->hosted->policy);
}

bool access_log_record_key_read(const struct node *node, struct key_read *read)
{
	struct logged_request request = { 0 };

	if (read->loop == NULL)
		return true;
	if (!find_log(read->loop, read->hosted->policy, &request.log))
		return false;
	if (request.log == NULL)
		return true;
	if (!takes_records(request.log) || read->actor == NULL || read->actor->principal[0] == '\0')
		return false;
	request.actor = describe_actor(read->who, read->actor);
	record_key(read->loop, &request, describe_key(node_map_in_force(node), request.log, read->key, ACTION_GET),
		outcome_of(&request, read->found.status), wall_us_at(node, read->found.read_ns));
	return true;
}

/* A subject's home is not known here. Its hashes may go to the directory's log, since the directory holds them anyway,
 * or to the log of the only home. Any other log gets the record without them, which *anonymous says. */
static struct policy_log *log_of_key(struct node *node, struct bytes key, bool *anonymous)
{
	const struct map_binding *binding = map_binding_of(node_map_in_force(node), key);
	struct policy_log *best = NULL;
	struct policy_log *log;

	*anonymous = false;
	if (binding == NULL)
		return NULL;
	if (binding->subject == SUBJECT_NONE)
		return find_log(node, binding->policy, &log) ? log : NULL;
	*anonymous = binding->among_count > 1;
	if (*anonymous && find_log(node, binding->directory, &log) && log != NULL) {
		*anonymous = false;
		return log;
	}
	for (unsigned i = 0; i < binding->among_count; i++)
		if (find_log(node, binding->among[i], &log) && log != NULL && (best == NULL || log->state == LOG_OPEN))
			best = log;
	return best;
}

void node_log_refusal(
	struct node *node, const struct dom_actor *actor, struct bytes key, bool prefix, bool write, enum status status)
{
	const struct cluster_map *map = node_map_in_force(node);
	struct logged_request request = { .actor = { .principal = bytes_text(actor->principal),
						  .place = bytes_text(node_options(node)->place.text),
						  .address = bytes_text(actor->origin) } };
	const uint8_t outcome = status == STATUS_RESIDENCY_REFUSED ? OUTCOME_RESIDENCY : OUTCOME_DENIED;
	uint64_t policies[PREFIX_POLICIES_MAX];
	struct subject subject;
	bool anonymous;

	if (access_logs_state(node) == NULL || access_logs_state(node)->count == 0)
		return;
	const uint64_t time_us = wall_us_at(node, node_clock_ns(node));
	if (!prefix || subject_of_prefix(map, key, &subject)) {
		request.log = log_of_key(node, key, &anonymous);
		if (request.log == NULL)
			return;
		struct logged_key described =
			prefix ? describe_prefix(map, key, ACTION_SCAN)
			       : describe_key(map, request.log, key, write ? ACTION_PUT : ACTION_GET);
		if (anonymous)
			described.key = described.subject = 0;
		record_key(node, &request, described, outcome, time_us);
		return;
	}
	const unsigned count = map_policies_under(map, key, policies, PREFIX_POLICIES_MAX);
	for (unsigned i = 0; i < count && i < PREFIX_POLICIES_MAX; i++)
		if (find_log(node, policies[i], &request.log) && request.log != NULL)
			record_key(node, &request, describe_prefix(map, key, ACTION_SCAN), outcome, time_us);
}
