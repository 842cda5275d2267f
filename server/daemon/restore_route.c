/* Chooses the batch for each row of a restore by today's map, and refuses rows that today's rules do not allow. Runs on
 * the restore's thread. */
#include "base/clock.h"
#include "client/routing/router.h"
#include "policy/subject_binding.h"
#include "server/daemon/restore_writer_internal.h"
#include "storage/backup/rules.h"
#include "wire/subject.h"
#include "wire/txn.h"

enum { OPEN_BYTES_MAX = 16 << 20 }; /* In batches that are still filling. */

enum status restore_refresh_map(struct restore_writer *writer)
{
	struct cluster_map *map = NULL;
	const enum status status = restore_fetch_map(writer->gate, &map, writer->error);

	if (status != STATUS_OK)
		return status;
	assert(map != NULL);
	const size_t count = 2 * (size_t)map->shard_count + 1;
	struct restore_batch **open = calloc(count, sizeof(*open));
	if (open == NULL) {
		backup_rules_free(map);
		return backup_no_memory(writer->error);
	}
	restore_send_all_open(writer);
	free(writer->open);
	if (writer->map != NULL)
		backup_rules_free(writer->map);
	writer->open = open;
	writer->open_count = count;
	writer->map = map;
	writer->map_ns = clock_boot_ns();
	writer->same_secret = memcmp(map->hash_secret, writer->rules->hash_secret, sizeof(map->hash_secret)) == 0;
	memset(writer->verdicts, VERDICT_UNKNOWN, sizeof(writer->verdicts));
	return STATUS_OK;
}

static bool keeps_residency(struct restore_writer *writer, const struct policy *policy)
{
	uint8_t *verdict = &writer->verdicts[policy - writer->map->policies];

	if (*verdict == VERDICT_UNKNOWN)
		*verdict = restore_foreign_node(writer->map, writer->origin, policy) != NULL ? VERDICT_FOREIGN
											     : VERDICT_ALLOWED;
	return *verdict == VERDICT_ALLOWED || writer->request->relocate;
}

/* Today's policy for a new subject whose home was `home` in the rules; 0 if there is none. */
static uint64_t home_today(const struct restore_writer *writer, const struct map_binding *binding, uint64_t home)
{
	const struct policy *then = map_policy_find(writer->rules, home);
	const struct policy *now = then != NULL ? map_policy_by_name(writer->map, then->name) : NULL;

	return now != NULL && subject_may_live_in(binding, now->id) ? now->id : 0;
}

/* A chunk never changes, so it is written by itself and without a comparison. */
static enum status send_chunk(struct restore_writer *writer, const struct restore_route *route,
	const struct restore_row *row, uint32_t refusals)
{
	struct restore_batch *batch = restore_batch_new(route);

	if (batch == NULL || !restore_batch_append(batch, row)) {
		restore_batch_free(batch);
		return backup_no_memory(writer->error);
	}
	batch->refusals = refusals;
	restore_send_write(writer, batch);
	return STATUS_OK;
}

static enum status put_in_batch(struct restore_writer *writer, struct restore_route route, uint64_t hash,
	const struct restore_row *row, uint32_t refusals)
{
	size_t slot = writer->open_count - 1;

	if (route.entries || route.shard != 0) {
		const struct map_shard *shard = router_shard_at(writer->map, route.policy, hash);

		if (shard == NULL)
			return backup_fail(writer->error, STATUS_QUORUM_UNAVAILABLE, "a policy has no shards");
		route.shard = shard->id;
		slot = 2 * (size_t)(shard - writer->map->shards) + route.entries;
	}
	struct restore_batch *batch = writer->open[slot];
	if (batch != NULL && (batch->count == TXN_KEYS_MAX ||
				     batch->parts.size + restore_row_size(row) > writer->window.batch_bytes ||
				     !hash128_equal(batch->route.hash, route.hash)))
		restore_send_open(writer, slot);
	if (writer->open[slot] == NULL)
		writer->open[slot] = restore_batch_new(&route);
	batch = writer->open[slot];
	const size_t before = batch != NULL ? batch->parts.size : 0;
	if (batch == NULL || !restore_batch_append(batch, row))
		return backup_no_memory(writer->error);
	batch->refusals = refusals > batch->refusals ? refusals : batch->refusals;
	writer->open_bytes += batch->parts.size - before;
	if (writer->open_bytes > OPEN_BYTES_MAX)
		restore_send_all_open(writer);
	return STATUS_OK;
}

enum status restore_route_key(struct restore_writer *writer, const struct restore_row *row, uint32_t refusals)
{
	const struct map_binding *binding = map_binding_of(writer->map, row->key);
	struct subject subject;

	if (binding == NULL) {
		if (writer->request->mode == RESTORE_WRITE)
			restore_count_refused(writer, 1, "no binding covers a key", "; bind its prefix to a policy");
		else /* A real restore would have created the binding. */
			restore_count_written(writer, false, row);
		return STATUS_OK;
	}
	struct restore_route route = { .policy = binding->policy, .shard = 1 };
	if (binding->subject != SUBJECT_NONE) {
		if (subject_in_binding(writer->map, binding, row->key, &subject) != SUBJECT_KEY_USER) {
			restore_count_refused(
				writer, 1, "a key is now under a subject binding", ", but names no subject");
			return STATUS_OK;
		}
		route = (struct restore_route){ .policy = home_today(writer, binding, writer->origin->id),
			.hash = subject.hash };
		route.policy = route.policy != 0 ? route.policy : binding->default_home;
		route.moved = row->moved_to != 0;
		route.policy = route.moved ? row->moved_to : route.policy;
	}
	const struct policy *policy = map_policy_find(writer->map, route.policy);
	if (policy == NULL)
		restore_count_refused(
			writer, 1, "a subject binding has no default home and does not list ", writer->origin->name);
	else if (writer->request->mode == RESTORE_WRITE && !route.moved && !keeps_residency(writer, policy))
		restore_count_refused(
			writer, 1, "without --relocate, keys cannot go to the wider policy ", policy->name);
	else if (key_is_internal(row->key))
		return send_chunk(writer, &route, row, refusals);
	else
		return put_in_batch(writer, route, hash_key(row->key), row, refusals);
	return STATUS_OK;
}

enum status restore_route_entry(struct restore_writer *writer, const struct restore_row *row, uint32_t refusals)
{
	struct subject subject;

	if (subject_of_key(writer->map, row->key, &subject) != SUBJECT_KEY_RESERVED)
		return STATUS_OK;
	return put_in_batch(writer, (struct restore_route){ .policy = subject.binding->directory, .entries = true },
		subject.hash.low, row, refusals);
}

/* An entry is named by a hash, so it can be copied only between equal bindings and secrets. Otherwise the subject's
 * first key creates it. */
static enum status route_subject(struct restore_writer *writer, const struct backup_row *from, uint64_t moved_to)
{
	const struct map_binding *then = from->subject.binding;
	const struct map_binding *now = map_binding_by_prefix(writer->map, bytes_of(then->prefix, then->prefix_size));
	uint8_t key[SUBJECT_ROW_KEY_MAX], value[SUBJECT_ENTRY_SIZE];

	if (!writer->same_secret || now == NULL || now->subject != then->subject)
		return STATUS_OK;
	const struct subject_entry entry = { .generation = 1,
		.home = moved_to != 0 ? moved_to : home_today(writer, now, from->home) };
	if (entry.home == 0)
		return STATUS_OK;
	const struct restore_row row = { .key = subject_row_key(&from->subject, SUBJECT_ROW_ENTRY, key),
		.value = subject_entry_encode(&entry, value) };
	return restore_route_entry(writer, &row, 0);
}

enum status restore_route_new(struct restore_writer *writer, const struct backup_row *row, const char *moved_to)
{
	const struct map_binding *binding = moved_to[0] != '\0' ? map_binding_of(writer->map, row->key) : NULL;
	uint64_t home = 0;

	if (binding != NULL && binding->subject != SUBJECT_NONE) {
		const struct policy *policy = map_policy_by_name(writer->map, moved_to);

		if (policy == NULL || !subject_may_live_in(binding, policy->id)) {
			restore_count_refused(writer, 1,
				"a subject has moved since the backup; add its new home to the binding's among: ",
				moved_to);
			return STATUS_OK;
		}
		home = policy->id;
	}
	return row->kind == BACKUP_ROW_SUBJECT
		       ? route_subject(writer, row, home)
		       : restore_route_key(writer,
				 &(struct restore_row){ row->key, row->value, row->expires_us, 0, home, row->large },
				 0);
}
