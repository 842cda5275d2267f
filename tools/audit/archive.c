/* See tools/audit/archive.h, and server/node/backup/log_serve.c for the replies. */
#include "tools/audit/archive.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "replication/group/hlc.h"
#include "tools/audit/cmd_audit.h"
#include "tools/backup/task_call.h"
#include "tools/cli/wait.h"

enum {
	KEY_RETRY_MS = 100,
	FAILURES_MAX = 3, /* Nodes that may fail to read the target before it counts as unreadable. */
};

struct answer {
	dom_call *call; /* With OK. The caller frees it. */
	struct unpacker body;
	enum status status;
	char why[ARCHIVE_WHY_SIZE];
};

static void ask_node(
	struct archive *archive, uint32_t position, const char *verb, struct bytes request, struct answer *answer)
{
	struct session *session = archive->session;
	dom_call *call = client_admin(
		session->client, session->map->nodes[position].id, verb, request, session->invocation->timeout_ms);

	if (call == NULL)
		abort();
	const enum dom_status status = dom_call_wait(call);
	const dom_bytes reply = status == DOM_OK ? dom_call_value(call, 0) : (dom_bytes){ 0 };

	archive->silent[position] = reply.size == 0;
	unpack_init(&answer->body, bytes_of(reply.data, reply.size));
	answer->status = reply.size == 0 ? STATUS_CANNOT_CONNECT : (enum status)unpack_u8(&answer->body);
	answer->call = answer->status == STATUS_OK ? call : NULL;
	if (answer->status == STATUS_OK)
		return;
	if (reply.size == 0)
		snprintf(answer->why, sizeof(answer->why), "%s", dom_call_message(call));
	else
		snprintf(answer->why, sizeof(answer->why), "%.*s", (int)reply.size - 1, (const char *)reply.data + 1);
	dom_call_free(call);
}

/* Asks the nodes nearest to the target first. A node that waits for a key answers BUSY, for a few seconds at most. */
static struct answer ask(struct archive *archive, const struct backup_target *target, const char *verb,
	struct log_archive_request request)
{
	const struct cluster_map *map = archive->session->map;
	struct answer answer, reported = { .status = STATUS_CANNOT_CONNECT, .why = "no node answers" };
	uint32_t order[MAP_NODES_MAX], failures = 0;
	uint8_t body[2 * sizeof(request)];
	struct packer packer;

	request.target = target->id;
	memcpy(request.cluster, archive->cluster, sizeof(request.cluster));
	pack_init(&packer, body, sizeof(body));
	log_archive_request_encode(&request, &packer);
	nodes_by_nearness(map, &target->place, order);
	for (uint32_t i = 0; i < map->node_count && failures < FAILURES_MAX; i++) {
		const struct invocation *invocation = archive->session->invocation;
		struct wait wait = wait_begin(invocation, invocation->timeout_ms, KEY_RETRY_MS);

		if (archive->silent[order[i]])
			continue;
		do
			ask_node(archive, order[i], verb, pack_result(&packer), &answer);
		while (answer.status == STATUS_BUSY && wait_for(&wait, "the key of backup target %s", target->name));
		wait_end(&wait);
		if (answer.status == STATUS_OK || answer.status == STATUS_CORRUPT)
			return answer;
		if (failures == 0)
			reported = answer;
		failures += !archive->silent[order[i]] && answer.status != STATUS_RESIDENCY_REFUSED &&
			    answer.status != STATUS_STALE_MAP;
	}
	return reported;
}

static void explain(char why[ARCHIVE_WHY_SIZE], const struct backup_target *target, const char *text)
{
	snprintf(why, ARCHIVE_WHY_SIZE, "target %.32s: %.148s", target->name, text);
	for (char *at = why; *at != '\0'; at++) /* It goes into JSON, and paths need not be UTF-8. */
		if (*at < ' ' || *at > '~')
			*at = '?';
}

static void add_node(struct archive *archive, const struct backup_target *target, uint64_t id, struct unpacker *body)
{
	struct archived_node node = { .target = target, .node = id };
	const bool readable = unpack_u8(body) != 0;
	const struct bytes content = unpack_bytes(body, body->size);
	char text[ARCHIVE_WHY_SIZE] = "an index cannot be decoded";

	if (readable && (node.index = malloc(sizeof(*node.index))) == NULL)
		abort();
	if (readable && !log_index_decode(content, node.index)) {
		free(node.index);
		node.index = NULL;
	}
	if (body->bad || (node.index != NULL && node.index->ledger.at.sequence == 0)) {
		free(node.index);
		return;
	}
	if (!readable)
		snprintf(text, sizeof(text), "%.*s", (int)content.size, (const char *)content.data);
	if (node.index == NULL)
		explain(node.why, target, text);
	if (!ARRAY_APPEND(archive->nodes, archive->count, node))
		abort();
}

static bool take_map(struct archive *archive, struct bytes encoded)
{
	if (encoded.size == 0)
		return true;
	void *memory = calloc(1, cluster_map_size(&map_limits_default));

	if (memory == NULL)
		abort();
	struct cluster_map *map = cluster_map_init(memory, &map_limits_default);
	const bool valid = cluster_map_decode(encoded, map) == STATUS_OK &&
			   memcmp(map->cluster, archive->cluster, sizeof(map->cluster)) == 0;

	assert(map == memory);
	if (valid && (archive->map == NULL || map->epoch > archive->map->epoch)) {
		memory = archive->map;
		archive->map = map;
	}
	free(memory);
	return valid;
}

static void load_target(struct archive *archive, const struct backup_target *target)
{
	struct answer answer = ask(archive, target, LOG_ARCHIVE_VERB_CATALOG, (struct log_archive_request){ 0 });

	if (answer.status != STATUS_OK) {
		explain(archive->why, target, answer.why);
		return;
	}
	for (uint64_t node; (node = unpack_u64(&answer.body)) != 0;)
		add_node(archive, target, node, &answer.body);
	if (!take_map(archive, unpack_bytes(&answer.body, answer.body.size)) || !unpack_end(&answer.body))
		explain(archive->why, target, "the archive cannot be decoded; use a newer domctl");
	dom_call_free(answer.call);
}

void archive_load(struct archive *archive)
{
	const struct cluster_map *map = archive->session->map;

	for (uint32_t i = 0; i < map->backup.target_count && map_feature(map, FEATURE_FULL_BACKUP); i++)
		load_target(archive, &map->backup.targets[i]);
}

void archive_free(struct archive *archive)
{
	for (size_t i = 0; i < archive->count; i++)
		free(archive->nodes[i].index);
	free(archive->nodes);
	free(archive->map);
}

/* An ancestor may outlive a successor. Its history then counts up to a restore that follows all its restored data. */
static uint64_t succession_us(const struct ancestor *ancestor, const struct lineage *others, uint32_t count)
{
	uint64_t version = ancestor->version, time_us = ancestor->restored_us;

	for (const struct lineage *other = others; other < others + count; other++) {
		const struct ancestor *same = lineage_find(other, ancestor->cluster);

		if (same != NULL && same->version > version)
			version = same->version;
	}
	for (const struct lineage *other = others; other < others + count; other++) {
		const struct ancestor *same = lineage_find(other, ancestor->cluster);

		if (same != NULL && same->restored_us < time_us && same->restored_us >= version >> HLC_COUNTER_BITS)
			time_us = same->restored_us;
	}
	return time_us;
}

void archive_lineage(struct session *session, struct lineage *lineage)
{
	*lineage = session->map->lineage;
	if (lineage->count < 2)
		return;
	struct lineage *others = calloc(lineage->count, sizeof(*others));

	if (others == NULL)
		abort();
	for (uint32_t i = 0; i < lineage->count; i++) {
		struct archive archive = { .session = session, .cluster = lineage->at[i].cluster };

		archive_load(&archive);
		if (archive.map != NULL)
			others[i] = archive.map->lineage;
		archive_free(&archive);
	}
	for (uint32_t i = 0; i < lineage->count; i++)
		lineage->at[i].restored_us = succession_us(&lineage->at[i], others, lineage->count);
	free(others);
}

uint64_t archive_time_us(const struct archive *archive, uint64_t node)
{
	uint64_t time_us = 0;

	for (const struct archived_node *copy = archive->nodes; copy < archive->nodes + archive->count; copy++)
		if (copy->index != NULL && (node == 0 || copy->node == node) && copy->index->ledger.time_us > time_us)
			time_us = copy->index->ledger.time_us;
	return time_us;
}

enum archive_result archive_ledger(
	struct archive *archive, const struct archived_node *node, struct chain *chain, char why[ARCHIVE_WHY_SIZE])
{
	for (uint64_t last = 0; last < node->index->ledger.at.sequence;) {
		const struct log_archive_request request = { .node = node->node, .sequence = last + 1 };
		struct answer answer = ask(archive, node->target, LOG_ARCHIVE_VERB_LEDGER, request);

		if (answer.status != STATUS_OK) {
			explain(why, node->target, answer.why);
			return answer.status == STATUS_CORRUPT ? ARCHIVE_DAMAGED : ARCHIVE_UNREADABLE;
		}
		last = unpack_u64(&answer.body);
		const struct bytes file = unpack_raw(&answer.body, answer.body.size - answer.body.at);
		uint8_t *copy = malloc(file.size + 1);

		if (copy == NULL)
			abort();
		if (file.data != NULL)
			memcpy(copy, file.data, file.size);
		dom_call_free(answer.call);
		if (!chain_add(chain, copy, file.size, "an archived file"))
			abort();
		if (last < request.sequence) {
			explain(why, node->target, "the node sent a malformed reply");
			return ARCHIVE_UNREADABLE;
		}
	}
	return ARCHIVE_READ;
}

bool archive_access_log(struct archive *archive, const struct archived_node *node, const struct archived_log *log,
	uint64_t since_us, void (*visit)(void *arg, struct bytes blocks), void *arg, uint64_t *expired_us,
	char why[ARCHIVE_WHY_SIZE])
{
	struct log_archive_request request = {
		.node = node->node, .policy = log->end.policy, .sequence = 1, .since_us = since_us
	};

	memcpy(request.policy_name, log->policy, sizeof(request.policy_name));
	while (request.sequence != 0) {
		struct answer answer = ask(archive, node->target, LOG_ARCHIVE_VERB_ACCESS, request);

		if (answer.status != STATUS_OK) {
			explain(why, node->target, answer.why);
			return false;
		}
		for (struct bytes blocks; (blocks = unpack_bytes(&answer.body, answer.body.size)).size > 0;)
			visit(arg, blocks);
		const uint64_t next = unpack_u64(&answer.body);

		*expired_us = unpack_u64(&answer.body);
		dom_call_free(answer.call);
		if (!unpack_end(&answer.body) || (next != 0 && next <= request.sequence)) {
			explain(why, node->target, "the node sent a malformed reply");
			return false;
		}
		request.sequence = next;
	}
	return true;
}

json_t *ancestor_label(const struct ancestor *ancestor)
{
	return ancestor != NULL ? audit_hex(ancestor->cluster, 4) : json_null();
}
