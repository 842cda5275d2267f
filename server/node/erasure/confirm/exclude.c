/* Decides which exclusion an erasure gets from this node, and whether that is enough. A node cannot tell from a hash
 * whose data it excludes. E3: an exclusion therefore counts for all policies only if the client is an administrator,
 * the node has checked the name, or the subject's home vouches for it. Any other counts for the policies that the
 * client may write. See docs/internals/erasure.md. */
#include <stdio.h>

#include "policy/erasure/lost_changes.h"
#include "policy/map/inventory.h"
#include "policy/map/reach.h"
#include "policy/map/restore_table.h"
#include "policy/map/subject.h"
#include "policy/map/subject_binding.h"
#include "server/node/backup/records.h"
#include "server/node/restore/fence.h"
#include "server/node/erasure/confirm/old_records.h"
#include "server/node/erasure/confirm/poll.h"
#include "server/node/core.h"
#include "server/node/meta_change.h"
#include "server/node/subject/request.h"
#include "server/node/subject/hold_rows.h"
#include "server/replica/erasure/absences.h"
#include "server/replica/hold/holds.h"

static_assert((int)EXCLUSION_RECORD_POLICIES_MAX >= (int)ERASE_POLICIES_MAX, "a record lists a request's policies");

enum { REPEAT_AFTER_US = 60000000 }; /* A record that is this much older than a poll is from an earlier receipt. */

static const char read_only[] = "it is read-only, so it cannot take the exclusion; remove it with `domctl backup "
				"target remove`, or add it again without --read-only";
static const char unchecked_key[] =
	"it has backups of a policy that this client may not write in full, and no node could check the name; repeat "
	"with a current client at feature level 3, or one that may write that policy";
static const char other_homes[] =
	"it may have the subject in a home that this client may not write; repeat as a client "
	"that may write every home, or run `domctl subject erase --receipt-only` with admin.crt in --certs too";
static const char old_client[] = "it has backups of another cluster, and this client is too old to exclude a subject "
				 "from them; repeat the erasure with a current domctl or library";
static const char strayed[] =
	"its backups from before meta was recovered may have the name in another policy; prune them, or for a "
	"subject run `domctl subject erase --receipt-only` with admin.crt in --certs too";
static const char strayed_past_homes[] =
	"its backups from before meta was recovered may have the name in a policy that is no home of it; prune them";
static const char deleted_policy[] = "its backups of a deleted policy may have the name; prune them";
static const char unsearched[] =
	"it has not been searched since meta was recovered; decommission the fenced nodes, run `domctl backup prune "
	"ID` for any backup that `domctl backup list` shows as damaged, and repeat the erasure";
static_assert(sizeof(strayed) <= ERASE_BACKUP_TEXT_MAX && sizeof(unsearched) <= ERASE_BACKUP_TEXT_MAX,
	"a receipt has the whole text");

/* An erasure of a former home deletes nothing that the move's exclusion does not cover. */
static bool has_own_exclusion(const struct node *node, const struct erase_poll *poll)
{
	return poll->request.kind != ERASE_OLD_HOME &&
	       erase_search_is_possible(node_map_in_force(node), &poll->request, &poll->query);
}

static struct exclusion exclusion_of(const struct node *node, const struct erase_poll *poll, uint64_t version)
{
	const struct erase_request *request = &poll->request;

	if (erase_is_of_keys(request->kind))
		return (struct exclusion){ .kind = request->kind == ERASE_PREFIX ? EXCLUSION_PREFIX : EXCLUSION_KEY,
			.prefix_size = request->prefix_size,
			.hash = request->name_hash,
			.version = version,
			.origin = exclusion_origin_of(node_map_in_force(node)) };
	const struct map_binding *binding = erase_query_binding(node_map_in_force(node), &poll->query);

	return (struct exclusion){ .kind = EXCLUSION_SUBJECT,
		.subject_by = binding->subject,
		.prefix_size = binding->prefix_size,
		.hash = poll->query.subject,
		.version = version,
		.origin = exclusion_origin_of(node_map_in_force(node)) };
}

static bool concerns(const struct node *node, const struct erase_poll *poll, const struct backup_target *target)
{
	const struct map_binding *binding = erase_query_binding(node_map_in_force(node), &poll->query);

	return exclusion_request_concerns(node, &poll->request, binding, target->id);
}

static bool queue(struct node *node, const struct erase_poll *poll, const struct exclusion *item)
{
	const struct backup_state *state = &node_map_in_force(node)->backup;

	for (const struct backup_target *at = state->targets; at < state->targets + state->target_count; at++)
		if (!at->read_only && concerns(node, poll, at) &&
			!exclusion_enqueue(node, exclusion_target_of(node, at->id), item))
			return false;
	return true;
}

static bool may_write(const struct erase_poll *poll, uint64_t policy)
{
	const struct erase_policy *listed = erase_request_policy(&poll->request, policy);

	return listed != NULL && poll->writable[listed - poll->request.policies];
}

/* E3: whether the client may write the name wherever it would be written today. */
static bool counts_everywhere(const struct node *node, const struct erase_poll *poll)
{
	const struct cluster_map *map = node_map_in_force(node);
	uint64_t under[ERASE_POLICIES_MAX];
	const uint64_t *policies = under;
	unsigned count = 0;

	if (poll->admin || !poll->named)
		return poll->admin;
	if (poll->request.kind == ERASE_PREFIX)
		count = map_policies_under(map, poll->query.known, under, ERASE_POLICIES_MAX);
	else if (map_binding_of(map, poll->query.known) != NULL)
		policies = binding_homes(map_binding_of(map, poll->query.known), &count);
	bool all = count > 0 && count <= ERASE_POLICIES_MAX;
	for (unsigned i = 0; all && i < count; i++)
		all = may_write(poll, policies[i]);
	return all;
}

static bool keeps_records(const struct node *node)
{
	return map_feature(node_map_in_force(node), FEATURE_ERASURE_RECORDS);
}

/* LH8: whether a hold or retention may keep data in the policy. Only its own shards can tell. */
static bool may_keep_data(const struct cluster_map *map, uint64_t id)
{
	const struct policy *policy = map_policy_find(map, id);

	if (policy == NULL || !map_feature(map, FEATURE_HOLDS))
		return false;
	if (policy->retain_s != 0)
		return true;
	for (uint32_t i = 0; map->restores->has_holds && i < map->binding_count; i++)
		if (map->bindings[i].subject != SUBJECT_NONE && subject_may_live_in(&map->bindings[i], id))
			return true;
	return false;
}

/* How many policies other than `own` may have the name, and keep it. */
static unsigned other_keepers(const struct node *node, const struct erase_poll *poll, uint64_t own)
{
	const struct cluster_map *map = node_map_in_force(node);
	const struct map_binding *binding = map_binding_of(map, poll->query.known);
	unsigned count = 0, keepers = 0;
	const uint64_t *policies = binding != NULL ? binding_homes(binding, &count) : NULL;

	for (unsigned i = 0; i < count; i++)
		keepers += policies[i] != own && erase_request_policy(&poll->request, policies[i]) != NULL &&
			   may_keep_data(map, policies[i]);
	return keepers;
}

/* Whether a shard of policy `own` may exclude the name from all policies before it has looked for the subject. */
static bool speaks_for_all(const struct node *node, const struct erase_poll *poll, uint64_t own)
{
	return counts_everywhere(node, poll) && other_keepers(node, poll, own) == 0;
}

static void add_exclusion_for(struct bytes policy, struct exclusion items[ERASE_POLICIES_MAX], unsigned *count)
{
	if (*count == ERASE_POLICIES_MAX)
		return;
	items[*count] = items[0];
	snprintf(items[(*count)++].policy, POLICY_NAME_MAX, "%.*s", (int)policy.size, (const char *)policy.data);
}

/* The exclusions that a shard of policy `own` makes: one for all policies, or one for each that the client may write
 * and that is not left to its own shards. Returns how many. The first item has the name's hash in any case. */
static unsigned own_exclusions(const struct node *node, const struct erase_poll *poll, uint64_t own, uint64_t version,
	struct exclusion items[ERASE_POLICIES_MAX])
{
	const struct cluster_map *map = node_map_in_force(node);
	const struct erase_request *request = &poll->request;
	const bool everywhere = counts_everywhere(node, poll);
	unsigned count = 0;

	items[0] = exclusion_of(node, poll, version);
	if (speaks_for_all(node, poll, own))
		return 1;
	for (uint32_t i = 0; i < request->policy_count; i++) {
		const struct erase_policy *policy = &request->policies[i];

		/* Only a deleted policy has no name, and that would mean all. */
		if ((everywhere || poll->writable[i]) && policy->name.size > 0 &&
			(policy->id == own || !may_keep_data(map, policy->id)))
			add_exclusion_for(policy->name, items, &count);
	}
	for (uint32_t i = 0; everywhere && i < map->inventory->policy_count; i++) {
		const char *former = map->inventory->policies[i].name;

		if (map_policy_by_name(map, former) == NULL) /* No home speaks for an ancestor's policy. */
			add_exclusion_for(bytes_text(former), items, &count);
	}
	return count;
}

static bool may_write_all(const struct erase_poll *poll, const struct map_binding *binding)
{
	for (unsigned i = 0; i < binding->among_count; i++)
		if (!may_write(poll, binding->among[i]))
			return false;
	return true;
}

static bool may_have_job(const struct hosted *hosted, struct subject subject)
{
	uint8_t key[SUBJECT_ROW_KEY_MAX];
	struct buffer *row = NULL;
	const bool absent = driver_rows_whole(hosted->driver) &&
			    engine_get(driver_engine(hosted->driver), ENGINE_SPACE_KEYS,
				    subject_row_key(&subject, SUBJECT_ROW_JOB, key), &row) == STATUS_NOT_FOUND;

	buffer_unref(row);
	return !absent;
}

/* A RECORDS_ADD step, or NULL without memory. The request is salted, so each erasure gets records of its own, and all
 * nodes give them the same IDs. */
static struct buffer *records_of(const struct node *node, const struct erase_poll *poll, const struct hosted *hosted,
	const struct exclusion *items, unsigned count)
{
	const struct map_binding *binding = erase_query_binding(node_map_in_force(node), &poll->query);
	struct buffer *step = buffer_new(1 + (count + 1) * RECORD_ROW_SIZE_MAX);
	struct exclusion_record record = { 0 };
	struct packer packer;

	if (step == NULL)
		return NULL;
	for (uint32_t i = 0; i < poll->request.policy_count; i++)
		record.policies[record.policy_count++] = poll->request.policies[i].id;
	if (poll->request.kind == ERASE_SUBJECT && record.policy_count < EXCLUSION_RECORD_POLICIES_MAX)
		record.policies[record.policy_count++] = binding->directory;
	pack_init(&packer, step->data, step->size);
	pack_u8(&packer, RECORDS_ADD);
	for (unsigned i = 0; i < count; i++) {
		record.item = items[i];
		if (poll->query.level5)
			old_records_pack_new(&record, poll->encoded, &packer);
		else if (erase_is_of_keys(poll->request.kind) &&
			 map_feature(node_map_in_force(node), FEATURE_ERASE_FOUND))
			old_records_pack_indexed(&record, poll->encoded, &packer);
		else
			erasure_record_pack(&record, poll->encoded, &packer);
	}
	/* A subject that only backups have leaves no record of a job, so the state of its erasure rests on this one.
	 * BR1: it also shows that a job had ended, so it is left out while one runs. */
	if (poll->request.kind == ERASE_SUBJECT && count > 0 && record.item.version == 0 &&
		(poll->admin || may_write_all(poll, binding)) &&
		!may_have_job(hosted, (struct subject){ binding, poll->query.subject }))
		erasure_record_pack_as(record_id_of_subject(poll->query.subject, 0), &record, &packer);
	else if (erase_is_of_keys(poll->request.kind) && count > 0 && poll->query.deleted)
		erasure_record_pack_as(record_id_of_deleted(poll->request.name_hash), &record, &packer);
	step->size = packer.size;
	return step;
}

/* LH4: placing a hold rewrites the marker, so the record expects the marker that was seen without a hold. A subject's
 * hash does not lead to its hold row, so in a shard with holds or `retain` a subject that is still there gets no
 * record. The search reports it, and the client sends the erasure to this home, which runs or defers it. */
static void submit_unless_held(
	struct node *node, const struct erase_poll *poll, struct hosted *hosted, struct bytes step)
{
	const struct cluster_map *map = node_map_in_force(node);
	const struct subject subject = { erase_query_binding(map, &poll->query), poll->query.subject };
	uint8_t memory[SUBJECT_ROW_KEY_MAX];
	struct marker_row row;

	if (subject.binding == NULL || !map_feature(map, FEATURE_HOLDS)) {
		erasure_records_submit(node, hosted, step);
		return;
	}
	const struct bytes key = subject_row_key(&subject, SUBJECT_ROW_MARKER, memory);

	if (!driver_rows_whole(hosted->driver) || marker_in_effect(hosted, key, true, &row) != STATUS_OK)
		return;
	const bool is_here = row.marker.state == SUBJECT_OPEN || row.marker.state == SUBJECT_FROZEN;

	if (poll->request.kind != ERASE_SUBJECT || !is_here ||
		(driver_holds(hosted->driver)->shape_count == 0 && !shard_retains(node, hosted)))
		erasure_records_submit_if(node, hosted, &(struct record_condition){ key, row.version }, step);
}

/* RT3: a shard with `retain` records a key or prefix only after a search has found none of its keys. */
static bool may_submit(const struct node *node, const struct erase_poll *poll, const struct hosted *hosted)
{
	if (poll->searched != NULL)
		return hosted == poll->searched;
	return !erase_is_of_keys(poll->request.kind) || !shard_retains(node, hosted);
}

static bool await_records(
	struct node *node, struct erase_poll *poll, struct hosted *hosted, const struct buffer *step, bool submits)
{
	if (step != NULL && erasure_records_held(hosted, buffer_bytes(step)))
		return true;
	poll->unrecorded = hosted->group;
	poll->answer.awaits_targets |= driver_leads(hosted->driver);
	if (step != NULL && submits && may_submit(node, poll, hosted))
		submit_unless_held(node, poll, hosted, buffer_bytes(step));
	return false;
}

/* A prefix is recorded in every shard, since each must give it a version above its own deletions. */
static bool takes_record(const struct node *node, const struct erase_poll *poll, const struct hosted *hosted)
{
	if (!erase_poll_covers(node, poll, hosted) || hosted->doomed)
		return false;
	const struct erase_policy *listed = erase_request_policy(&poll->request, hosted->policy);
	const struct map_shard *shard = map_shard_find(node_map_in_force(node), hosted->group);

	if (listed == NULL || shard == NULL || map_shard_empty(shard))
		return false;
	if (listed->shard != 0)
		return listed->shard == shard->id;
	return poll->request.kind != ERASE_SUBJECT || map_shard_has(shard, poll->query.subject.low);
}

static bool has_deadline(const struct node *node)
{
	const struct backup_state *state = &node_map_in_force(node)->backup;

	for (uint32_t i = 0; i < state->target_count; i++)
		if (state->targets[i].schedule.erase_within_s != 0)
			return true;
	return false;
}

/* A receipt does not wait for this step. If it is lost, the shard watches the name from a later poll on. */
static void watch_deletions(struct node *node, const struct erase_poll *poll, struct hosted *hosted)
{
	const struct cluster_map *map = node_map_in_force(node);
	struct record_watch watch = { .prefix_size = poll->request.prefix_size, .name = poll->request.name_hash };
	uint8_t step[RECORDS_WATCH_SIZE];
	struct packer packer;

	if (!erase_is_of_keys(poll->request.kind) || !map_feature(map, FEATURE_ERASE_FOUND) ||
		!driver_leads(hosted->driver) || !driver_rows_whole(hosted->driver) ||
		driver_name_absent_since(hosted->driver, watch.prefix_size, watch.name) != 0)
		return;
	memcpy(watch.hash_secret, map->hash_secret, sizeof(watch.hash_secret));
	pack_init(&packer, step, sizeof(step));
	pack_u8(&packer, RECORDS_WATCH);
	record_watch_encode(&watch, &packer);
	erasure_records_submit(node, hosted, pack_result(&packer));
}

/* The ID of a record that dates the erasure of a key or prefix, if that of record_id_of_deleted() does not. */
static struct hash128 record_id_of_absent(struct hash128 name)
{
	return record_id_of_subject(name, UINT8_MAX - 1);
}

/* The version of a record of the key or prefix from after its last deletion; 0 if none can be looked up. A plain
 * deletion has none, and starts no target's deadline. */
static uint64_t absence_recorded(const struct erase_poll *poll, const struct hosted *hosted)
{
	const struct hash128 name = poll->request.name_hash;
	const struct hash128 ids[] = { record_id_of_deleted(name), record_id_of_absent(name) };
	const uint64_t since = driver_name_absent_since(hosted->driver, poll->request.prefix_size, name);
	struct record_found found;

	for (unsigned i = 0; since != 0 && i < sizeof(ids) / sizeof(*ids); i++)
		if (driver_record_find(hosted->driver, ids[i], &found) == STATUS_OK && found.version >= since)
			return found.version;
	return 0;
}

/* Copies the first record of a step that the replica holds, so that later receipts count the deadline from it. A
 * receipt does not wait for the copy. */
static void date_absence(struct node *node, const struct erase_poll *poll, struct hosted *hosted, struct bytes step)
{
	uint8_t memory[1 + RECORD_ROW_SIZE_MAX];
	struct record_found found;
	struct record_row row;
	struct unpacker rows;
	struct packer copy;

	if (!erase_is_of_keys(poll->request.kind) || !driver_leads(hosted->driver) || !has_deadline(node) ||
		absence_recorded(poll, hosted) != 0)
		return;
	const uint64_t since =
		driver_name_absent_since(hosted->driver, poll->request.prefix_size, poll->request.name_hash);

	unpack_init(&rows, step);
	(void)unpack_u8(&rows);
	if (since == 0 || !record_row_next(&rows, &row) ||
		driver_record_find(hosted->driver, row.id, &found) != STATUS_OK || found.version < since)
		return;
	row.id = record_id_of_absent(poll->request.name_hash);
	row.version = found.version;
	pack_init(&copy, memory, sizeof(memory));
	pack_u8(&copy, RECORDS_ADD);
	record_row_encode(&row, &copy);
	erasure_records_submit(node, hosted, pack_result(&copy));
}

void erase_exclude_record(struct node *node, struct erase_poll *poll, bool first)
{
	struct exclusion items[ERASE_POLICIES_MAX];

	if (!keeps_records(node) || poll->version == 0 || !has_own_exclusion(node, poll))
		return;
	for (size_t i = 0; i < node_hosted_slots(node); i++) {
		struct hosted *hosted = node_hosted_at(node, i);
		const unsigned count =
			takes_record(node, poll, hosted) ? own_exclusions(node, poll, hosted->policy, 0, items) : 0;

		if (count == 0)
			continue;
		watch_deletions(node, poll, hosted);
		struct buffer *step = records_of(node, poll, hosted, items, count);

		if (await_records(node, poll, hosted, step, !first || driver_leads(hosted->driver)))
			date_absence(node, poll, hosted, buffer_bytes(step));
		buffer_unref(step);
	}
}

static bool has_imported_from(const struct erase_poll *poll, const struct hosted *hosted, const uint8_t *cluster)
{
	const uint8_t kind = poll->request.kind == ERASE_KEY	  ? EXCLUSION_KEY
			     : poll->request.kind == ERASE_PREFIX ? EXCLUSION_PREFIX
								  : EXCLUSION_SUBJECT;
	const struct hash128 name = kind == EXCLUSION_SUBJECT ? poll->query.subject : poll->request.name_hash;
	struct record_found record;

	return driver_record_find(hosted->driver, erasure_record_imported_id(kind, name, cluster), &record) ==
	       STATUS_OK;
}

/* Whether the replica has the records of the first shard of one of the request's policies. */
static bool is_of_first_shard(const struct node *node, const struct erase_poll *poll, const struct hosted *hosted)
{
	const struct map_shard *shard = hosted != NULL ? map_shard_find(node_map_in_force(node), hosted->group) : NULL;

	return shard != NULL && shard->hash_first == 0 && erase_request_policy(&poll->request, shard->policy) != NULL &&
	       !hosted->doomed && !driver_is_witness(hosted->driver) && driver_rows_whole(hosted->driver);
}

/* A restore imports records into a policy's first shard. They do not tell whether their erasures found the name, so a
 * receipt must not claim that they did not. */
static bool has_imported(const struct node *node, const struct erase_poll *poll, const struct hosted *hosted)
{
	const struct cluster_map *map = node_map_in_force(node);

	if (!is_of_first_shard(node, poll, hosted))
		return false;
	for (uint32_t i = 0; i < map->lineage.count; i++)
		if (has_imported_from(poll, hosted, map->lineage.at[i].cluster))
			return true;
	return has_imported_from(poll, hosted, map->cluster); /* The policy may have been lost, and restored. */
}

/* The conversion of the erasures from below level 4 also uses a policy's first shard. */
static bool may_have_old_record(const struct node *node, const struct erase_poll *poll)
{
	for (size_t i = 0; i < node_hosted_slots(node); i++) {
		const struct hosted *hosted = node_hosted_at(node, i);

		if (((takes_record(node, poll, hosted) && driver_rows_whole(hosted->driver)) ||
			    is_of_first_shard(node, poll, hosted)) &&
			old_records_may_have(hosted->driver, poll->request.name_hash))
			return true;
	}
	return false;
}

bool erase_exclude_has_found(const struct node *node, const struct erase_poll *poll)
{
	const struct hash128 id = erase_is_of_keys(poll->request.kind)
					  ? record_id_of_deleted(poll->request.name_hash)
					  : record_id_of_subject(poll->query.subject, SUBJECT_ROW_ERASED);
	struct record_found record;

	for (size_t i = 0; i < node_hosted_slots(node); i++) {
		const struct hosted *hosted = node_hosted_at(node, i);

		if (takes_record(node, poll, hosted) && driver_rows_whole(hosted->driver) &&
			driver_record_find(hosted->driver, id, &record) == STATUS_OK)
			return true;
		if (has_imported(node, poll, hosted))
			return true;
	}
	return erase_is_of_keys(poll->request.kind) && may_have_old_record(node, poll);
}

bool erase_exclude_may_hold(const struct node *node, const struct erase_poll *poll)
{
	return poll->request.kind == ERASE_OLD_HOME || poll->admin || may_write(poll, poll->query.home) ||
	       !policy_awaits_nodes(node_map_in_force(node), poll->query.home);
}

void erase_exclude_hold(struct node *node, struct erase_poll *poll)
{
	const struct cluster_map *map = node_map_in_force(node);

	for (uint32_t i = 0; i < poll->request.policy_count; i++) {
		const uint64_t policy = poll->request.policies[i].id;

		if (!policy_awaits_nodes(map, policy) || !(poll->admin || poll->writable[i]) ||
			!has_own_exclusion(node, poll))
			continue;
		const struct exclusion item = exclusion_of(node, poll, 0);
		struct change change = { .kind = CHANGE_RECORD_HOLD,
			.held = { policy, item.hash, item.prefix_size, .subject_by = item.subject_by } };

		if (held_records_contain(map, &change.held))
			continue;
		poll->answer.awaits_targets = true;
		if (held_records_are_full(map)) {
			erase_poll_wait(poll, "meta can hold no more erasures for absent nodes; ", 0,
				"start them, run `domctl cluster restore`, and repeat the erasure");
			continue;
		}
		erase_poll_wait(poll, "meta has not committed the erasure's record for policy ", 0,
			map_policy_find(map, policy)->name);
		meta_send_change(node, &change);
	}
}

bool erase_exclude_is_queued(struct node *node, const struct erase_poll *poll, uint64_t queued_ns)
{
	const struct backup_state *state = &node_map_in_force(node)->backup;

	if (keeps_records(node))
		return true;
	for (const struct backup_target *at = state->targets; at < state->targets + state->target_count; at++)
		if (poll->version != 0 && concerns(node, poll, at) &&
			exclusion_target_of(node, at->id)->known_ns > queued_ns)
			return false;
	return true;
}

bool erase_exclude(struct node *node, const struct erase_poll *poll)
{
	struct exclusion items[ERASE_POLICIES_MAX];

	if (!has_own_exclusion(node, poll))
		return true;
	const unsigned count = own_exclusions(node, poll, 0, poll->version, items);

	restore_fence_note(node, items);
	for (unsigned i = 0; poll->version != 0 && !keeps_records(node) && i < count; i++)
		if (!queue(node, poll, &items[i]))
			return false;
	return true;
}

static bool record_voucher(
	struct node *node, struct erase_poll *poll, struct hosted *hosted, const struct exclusion *item)
{
	struct buffer *step = records_of(node, poll, hosted, item, 1);
	const bool held = await_records(node, poll, hosted, step, true);

	buffer_unref(step);
	return held;
}

/* A key's subject lives in a home that the client may write. Or the subject was erased here, by whoever had the right.
 * That exclusion has the tombstone's version, so it spares a subject that has been created elsewhere since. */
bool erase_exclude_vouch(
	struct node *node, struct erase_poll *poll, struct hosted *hosted, struct erase_finding *finding)
{
	uint64_t version = 0;

	if (hosted->policy != poll->query.home || speaks_for_all(node, poll, hosted->policy))
		return true;
	if (poll->request.kind == ERASE_SUBJECT)
		version = finding->erased;
	else if (poll->named && finding->subject_open && (poll->admin || may_write(poll, hosted->policy)))
		version = finding->version;
	if (version != 0 && finding->vouched_ns == 0) {
		const bool dated = !keeps_records(node) || poll->request.kind == ERASE_SUBJECT;
		const struct exclusion item = exclusion_of(node, poll, dated ? version : 0);

		restore_fence_note(node, &item);
		if (!keeps_records(node) && !queue(node, poll, &item))
			return false;
		if (!keeps_records(node) || record_voucher(node, poll, hosted, &item))
			finding->vouched_ns = node_now_ns(node);
	}
	if (finding->vouched_ns > poll->vouched_ns)
		poll->vouched_ns = finding->vouched_ns;
	return true;
}

/* A subject that a home lacks has left this cluster's own backups by an erasure or a move, unless a shard has forgotten
 * it. Another cluster's backups may have any subject. */
static struct exclusion_doubts doubts_of(const struct node *node, const struct erase_poll *poll, uint64_t target)
{
	const struct cluster_map *map = node_map_in_force(node);
	const struct erase_request *request = &poll->request;
	struct exclusion_doubts doubts = { 0 };

	if (!has_own_exclusion(node, poll)) {
		if (request->kind == ERASE_SUBJECT && map_feature(map, FEATURE_ERASE_EVIDENCE))
			doubts.foreign = old_client;
		return doubts;
	}
	const bool home_decides = erase_request_policy(request, poll->query.home) != NULL && !poll->has_home;
	const bool everywhere = counts_everywhere(node, poll);

	if ((everywhere && other_keepers(node, poll, 0) <= 1) || poll->vouched_ns != 0 || home_decides)
		return doubts;
	if (lost_changes_concern(map, request))
		doubts.strayed = everywhere ? strayed_past_homes : strayed;
	for (uint32_t i = 0; i < request->policy_count; i++) {
		if (everywhere && request->policies[i].name.size == 0)
			doubts.deleted = deleted_policy;
		if (everywhere || poll->writable[i] ||
			erase_is_only_directory(map, &poll->query, request->policies[i].id))
			continue;
		if (request->policies[i].name.size == 0) {
			doubts.deleted = unchecked_key;
		} else if (poll->shared[i] || request->kind == ERASE_SUBJECT) {
			doubts.foreign = poll->query.evidence ? other_homes : doubts.foreign;
			doubts.always = poll->query.evidence && poll->recovered ? other_homes : doubts.always;
		} else if (backup_stream_find(&map->backup, request->policies[i].id, target) != NULL) {
			doubts.always = unchecked_key;
		}
	}
	return doubts;
}

static enum exclusion_outcome worse(enum exclusion_outcome a, enum exclusion_outcome b)
{
	return a > b ? a : b;
}

/* A subject's job adds a record of its own, at any time until the subject is found absent. */
static enum exclusion_outcome store(
	struct node *node, const struct erase_poll *poll, const struct backup_target *listed)
{
	struct exclusion_target *target = exclusion_target_of(node, listed->id);
	const bool of_keys = erase_is_of_keys(poll->request.kind);
	const uint64_t start_ns = poll->answer.start.ns;
	const uint64_t queued_ns = poll->vouched_ns > start_ns ? poll->vouched_ns : start_ns;
	const uint64_t recorded_ns = !of_keys && poll->absent_ns > queued_ns ? poll->absent_ns : queued_ns;
	enum exclusion_outcome worst = has_own_exclusion(node, poll) && !keeps_records(node)
					       ? exclusion_rounds_ask(node, &target->stores, queued_ns)
					       : EXCLUSION_DONE;

	for (size_t i = 0; i < node_hosted_slots(node); i++) {
		const struct hosted *hosted = node_hosted_at(node, i);

		if (!erase_poll_covers(node, poll, hosted))
			continue;
		worst = worse(worst, erasure_records_flush(node, hosted, listed, recorded_ns));
		if (!of_keys)
			worst = worse(worst, exclusion_outbox_flush(node, hosted, target, start_ns));
	}
	return worst;
}

/* A target gets a held record only from the shards that take it. */
static bool may_have_unplaced(const struct cluster_map *map, const struct erase_request *request, uint64_t target)
{
	for (uint32_t i = 0; i < request->policy_count; i++)
		if (policy_awaits_nodes(map, request->policies[i].id) &&
			backup_target_may_hold(map, request->policies[i].id, target))
			return true;
	return false;
}

/* The version at which this replica first recorded the subject, or last lost a key of the name; 0 if it has none. */
static uint64_t first_polled(const struct erase_poll *poll, const struct hosted *hosted)
{
	struct record_found first;

	if (!driver_rows_whole(hosted->driver))
		return 0;
	if (erase_is_of_keys(poll->request.kind))
		return driver_name_absent_since(hosted->driver, poll->request.prefix_size, poll->request.name_hash);
	return driver_record_find(hosted->driver, record_id_of_subject(poll->query.subject, 0), &first) == STATUS_OK
		       ? first.version
		       : 0;
}

/* A released domctl cannot verify a receipt with a shortened list, so a name's first receipt has none unless a
 * target has a deadline. Its later ones may come after the records have been pruned. */
static bool may_shorten_lists(const struct node *node, const struct erase_poll *poll)
{
	const uint64_t polled_us = node_time(node).wall_us - (node_now_ns(node) - poll->answer.start.ns) / 1000;

	if (has_deadline(node))
		return true;
	for (size_t i = 0; i < node_hosted_slots(node); i++) {
		const struct hosted *hosted = node_hosted_at(node, i);
		const uint64_t first = takes_record(node, poll, hosted) ? first_polled(poll, hosted) : 0;

		if (first != 0 && backup_cut_us(first) + REPEAT_AFTER_US < polled_us)
			return true;
	}
	return false;
}

/* BR1: a job's record is dated when the job begins, and that of the subject's first poll after it shows when it had
 * ended. BR3: a key leaves no record when it is deleted, so the shard must have watched its name. */
static uint64_t left_replica_us(const struct erase_poll *poll, const struct hosted *hosted)
{
	const uint64_t first = first_polled(poll, hosted);
	struct record_found job;

	if (erase_is_of_keys(poll->request.kind))
		return first != 0 ? backup_cut_us(first) + 1 : UINT64_MAX;
	const enum status status =
		driver_rows_whole(hosted->driver)
			? driver_record_find(
				  hosted->driver, record_id_of_subject(poll->query.subject, SUBJECT_ROW_ERASED), &job)
			: STATUS_BUSY;

	if (status == STATUS_NOT_FOUND)
		return 0;
	return status == STATUS_OK && first >= job.version ? backup_cut_us(first) : UINT64_MAX;
}

/* A subject that only backups have is dated by its first poll too. */
static uint64_t recorded_in_replica_us(const struct erase_poll *poll, const struct hosted *hosted)
{
	if (!driver_rows_whole(hosted->driver))
		return UINT64_MAX;
	const uint64_t version =
		erase_is_of_keys(poll->request.kind) ? absence_recorded(poll, hosted) : first_polled(poll, hosted);

	return version != 0 ? backup_cut_us(version) : UINT64_MAX;
}

static struct erasure_dates dates_of(const struct node *node, const struct erase_poll *poll)
{
	const struct cluster_map *map = node_map_in_force(node);
	const struct erasure_dates unknown = { UINT64_MAX, UINT64_MAX };
	struct erasure_dates dates = { 0 };

	if (!poll->query.level5 || poll->request.kind == ERASE_OLD_HOME || poll->recovered ||
		lost_changes_concern(map, &poll->request) || !may_shorten_lists(node, poll))
		return unknown;
	for (uint32_t i = 0; i < poll->request.policy_count; i++) {
		const struct policy *policy = map_policy_find(map, poll->request.policies[i].id);

		if (policy == NULL || policy_lacks_shards(map, policy))
			return unknown;
	}
	for (size_t i = 0; i < node_hosted_slots(node); i++) {
		const struct hosted *hosted = node_hosted_at(node, i);

		if (!takes_record(node, poll, hosted))
			continue;
		const uint64_t left_us = left_replica_us(poll, hosted),
			       recorded_us = recorded_in_replica_us(poll, hosted);

		dates.left_us = left_us > dates.left_us ? left_us : dates.left_us;
		dates.recorded_us = recorded_us > dates.recorded_us ? recorded_us : dates.recorded_us;
	}
	return dates;
}

bool erase_exclude_inspect(struct node *node, struct erase_poll *poll, uint64_t target, bool *is_clear)
{
	struct erase_backups entry;
	struct unpacker unpacker;
	struct packer packer;

	*is_clear = false;
	pack_init(&packer, poll->backups, sizeof(poll->backups));
	if (!exclusion_request_report(node, &poll->request, target, poll->answer.start.ns, dates_of(node, poll),
		    &(struct exclusion_doubts){ 0 }, &packer))
		return false;
	unpack_init(&unpacker, pack_result(&packer));
	*is_clear =
		erase_backups_next(&unpacker, &entry) && entry.listed && entry.count == 0 && entry.problem.size == 0;
	return true;
}

/* A target that fails does not hold up the confirmation, which then says so. */
void erase_exclude_report(struct node *node, struct erase_poll *poll)
{
	const struct cluster_map *map = node_map_in_force(node);
	const struct backup_state *state = &map->backup;
	const struct policy *unplaced = erase_unplaced_policy(map, &poll->request);
	const bool erased = poll->reason[0] == '\0';
	char waiting[ERASE_BACKUP_TEXT_MAX];
	struct packer packer;

	if ((poll->version == 0 && unplaced == NULL) || (!erased && !erase_is_of_keys(poll->request.kind)))
		return;
	if (unplaced != NULL)
		snprintf(waiting, sizeof(waiting), "policy %s" POLICY_UNPLACED_TEXT "; then repeat the erasure",
			unplaced->name);
	pack_init(&packer, poll->backups, sizeof(poll->backups));
	for (const struct backup_target *at = state->targets; at < state->targets + state->target_count; at++) {
		const bool waits = may_have_unplaced(map, &poll->request, at->id);

		if (poll->version == 0 || !concerns(node, poll, at)) {
			if (waits || target_awaits_search(map, &poll->request, at))
				exclusion_report_lacking(at->name, &at->place, waits ? waiting : unsearched, &packer);
			continue;
		}
		struct exclusion_target *target = exclusion_target_of(node, at->id);
		const enum exclusion_outcome stored = at->read_only ? EXCLUSION_DONE : store(node, poll, at);
		struct exclusion_doubts doubts = doubts_of(node, poll, at->id);

		if (waits)
			doubts.always = waiting;
		if (at->read_only || stored == EXCLUSION_FAILED)
			doubts.always = at->read_only ? read_only : target->error.text;
		poll->answer.awaits_targets |= stored != EXCLUSION_DONE;
		if (stored == EXCLUSION_PENDING ||
			(erased && !exclusion_request_report(node, &poll->request, at->id, poll->answer.start.ns,
					   dates_of(node, poll), &doubts, &packer)))
			erase_poll_wait(poll, "it is waiting for backup target ", 0, at->name);
	}
	if (erased)
		exclusion_request_report_absent(node, &poll->request, erase_query_binding(map, &poll->query),
			unplaced != NULL ? waiting : NULL, &packer);
	if (erased && poll->query.level5)
		exclusion_request_report_removed(node, &poll->request, erase_query_binding(map, &poll->query), &packer);
	assert(!packer.overflow);
	poll->answer.outcome.confirmation.backups = pack_result(&packer);
}
