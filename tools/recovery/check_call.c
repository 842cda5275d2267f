/* Reaches the shards' leaders; see check_pass.h. Every wait is bounded, so a shard that is down only goes unread. */
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "policy/map/reach.h"
#include "policy/restore/unfilled.h"
#include "tools/recovery/check_pass.h"

enum {
	LEADERLESS_PAUSES = 30, /* Enough for an election. */
	WAITING_PAUSES = 600,	/* For a leader that is loading or applying. */
	REQUEST_SIZE_MAX = 1024 + CHECK_REPAIRS_MAX * (CHECK_KEY_MAX + CHECK_VALUE_MAX + 32),
};

struct exchange {
	struct check *check;
	struct check_answer *answer;
};

static void take_answer(void *arg, uint64_t node, enum status status, struct bytes encoded)
{
	static uint8_t kept[1 << 19];
	const struct exchange *exchange = arg;
	struct check *check = exchange->check;
	struct unpacker unpacker;

	if (status == STATUS_OK && encoded.size > 0 && encoded.size <= sizeof(kept)) {
		unpack_init(&unpacker, bytes_of(memcpy(kept, encoded.data, encoded.size), encoded.size));
		check_answer_decode(&unpacker, exchange->answer);
		if (unpack_end(&unpacker))
			return;
	}
	*exchange->answer = (struct check_answer){ .state = CHECK_NOT_LEADER };
	if (status == STATUS_TIMED_OUT) {
		(void)node_set_add(&check->silent, node);
	} else if (status != STATUS_BUSY && status != STATUS_NO_MEMORY && check->status == STATUS_OK) {
		const struct bytes reason = status == STATUS_OK ? bytes_text("cannot decode its answer") : encoded;

		check->status = status == STATUS_OK ? STATUS_INVALID : status;
		snprintf(check->why, sizeof(check->why), "%s: %.*s", map_node_find(check->map, node)->place.text,
			(int)reason.size, (const char *)reason.data);
	}
}

/* SO2: only a node with a copy speaks for a shard. */
static bool may_ask(const struct check *check, const struct map_shard *shard, uint64_t node)
{
	const struct map_replica *replica = map_replica_on(shard->replicas, shard->replica_count, node);

	if (replica == NULL || replica->role == ROLE_WITNESS)
		replica = map_replica_on(shard->wanted, shard->wanted_count, node);
	return replica != NULL && replica->role != ROLE_WITNESS && map_node_find(check->map, node) != NULL &&
	       !map_node_fenced(check->map, node) && !node_set_has(&check->silent, node);
}

/* Asks the shard's nodes in turn, the likely leader first, until one is the leader. */
static enum check_state ask_once(
	struct check *check, struct checked_shard *checked, struct check_request *request, struct check_answer *answer)
{
	static uint8_t body[REQUEST_SIZE_MAX];
	const struct map_shard *shard = checked->shard;
	const bool changes = check_request_changes(request);
	struct exchange exchange = { check, answer };
	struct node_set asked = { 0 };
	struct packer packer;

	request->shard = shard->id;
	request->range_epoch = shard->range_epoch;
	request->ticket = check->ticket;
	request->pass = check->pass;
	request->reads_suspended = map_feature(check->map, FEATURE_EMPTY_DIRECTORY);
	pack_init(&packer, body, sizeof(body));
	check_request_encode(request, &packer);
	for (unsigned next = 0; check->status == STATUS_OK;) {
		while (!may_ask(check, shard, checked->node) || node_set_has(&asked, checked->node)) {
			if (next == (unsigned)shard->replica_count + shard->wanted_count)
				return CHECK_NOT_LEADER;
			checked->node = next < shard->replica_count ? shard->replicas[next].node
								    : shard->wanted[next - shard->replica_count].node;
			next++;
		}
		(void)node_set_add(&asked, checked->node);
		check->io.ask(check->io.arg, &(struct node_set){ .count = 1, .ids = { checked->node } },
			changes ? CHECK_VERB_REPAIR : CHECK_VERB_READ, pack_result(&packer), take_answer, &exchange);
		if (answer->map_epoch > check->epoch_seen)
			check->epoch_seen = answer->map_epoch;
		if (answer->state == CHECK_READY || answer->state == CHECK_WAIT ||
			(answer->state == CHECK_OTHER_RANGE && answer->map_epoch > check->map->epoch))
			return answer->state;
		checked->node = answer->leader;
	}
	return CHECK_NOT_LEADER;
}

static bool is_worth_repeating(const struct check *check, enum check_state state, unsigned pauses)
{
	return check->status == STATUS_OK && ((state == CHECK_WAIT && pauses < WAITING_PAUSES) ||
						     (state == CHECK_NOT_LEADER && pauses < LEADERLESS_PAUSES));
}

bool check_call(
	struct check *check, struct checked_shard *shard, struct check_request *request, struct check_answer *answer)
{
	for (unsigned pauses = 0; shard->read; pauses++) {
		const enum check_state state = ask_once(check, shard, request, answer);

		if (state == CHECK_READY) { /* K11: a new leader has loaded the erasures by itself. */
			shard->state.erasures_unread = shard->state.erasures_unread || answer->erasures_unread;
			return true;
		}
		shard->read = is_worth_repeating(check, state, pauses) && check->io.pause(check->io.arg);
	}
	return false;
}

bool check_scan_rows(struct check *check, struct checked_shard *shard, uint8_t deletes, struct check_answer *totals)
{
	struct check_request request = { .step = CHECK_ROWS, .deletes = deletes };

	while (check_call(check, shard, &request, totals))
		if (totals->ended)
			return true;
	return false;
}

struct checked_shard *check_shard_of(const struct check *check, const struct map_shard *shard)
{
	assert(shard != NULL);
	return &check->shards[shard - check->map->shards];
}

bool check_lacks_shards(const struct check *check, uint64_t policy)
{
	const struct policy *rules = map_policy_find(check->map, policy);

	return rules != NULL && policy_lacks_shards(check->map, rules);
}

bool check_lacks_subjects(const struct check *check, uint64_t home)
{
	const struct policy *rules = map_policy_find(check->map, home);

	return check_lacks_shards(check, home) || (rules != NULL && policy_is_unfilled(check->map, rules->name));
}

static bool fetch_map(struct check *check)
{
	free(check->shards);
	check->shards = NULL;
	check->map = check->io.map(check->io.arg, check->epoch_seen);
	if (check->map == NULL || !map_feature(check->map, FEATURE_RECONCILE)) {
		check->status = check->map == NULL ? STATUS_QUORUM_UNAVAILABLE : STATUS_UNSUPPORTED;
		snprintf(check->why, sizeof(check->why), "%s",
			check->map == NULL ? "cannot read the cluster map" : "the check needs feature level 3");
		return false;
	}
	check->shards = calloc(check->map->shard_count + 1, sizeof(*check->shards));
	if (check->shards == NULL)
		abort();
	return true;
}

/* All shards share the waits. */
bool check_open_shards(struct check *check)
{
	bool again = true;

	if (!fetch_map(check))
		return false;
	check->pass++;
	check->silent.count = 0;
	for (unsigned pauses = 0; again && (pauses == 0 || check->io.pause(check->io.arg)); pauses++) {
		again = false;
		for (uint32_t i = 0; i < check->map->shard_count; i++) {
			struct checked_shard *shard = &check->shards[i];
			struct check_answer answer;

			shard->shard = &check->map->shards[i];
			shard->read = shard->read || map_shard_empty(shard->shard); /* It has no keys yet. */
			if (shard->read)
				continue;
			const enum check_state state =
				ask_once(check, shard, &(struct check_request){ .step = CHECK_SHARD }, &answer);
			shard->read = state == CHECK_READY;
			if (shard->read)
				shard->state = answer;
			again = again || is_worth_repeating(check, state, pauses);
		}
	}
	return check->status == STATUS_OK;
}
