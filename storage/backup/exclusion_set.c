/* See exclusion_set.h. The scratch store has the latest exclusion of each kind and hash. E1: one above the restored
 * version applies. E2: one at or below it spares the keys, which were written since. */
#include "base/large_key.h"
#include "storage/backup/exclusion_set.h"

#include <stdio.h>

#include "base/array.h"
#include "policy/restore/roster.h"
#include "storage/backup/exclusion_index.h"
#include "storage/backup/exclusion_reader.h"
#include "storage/backup/scratch.h"

/* Besides the kinds of exclusions, the scratch store has a subject's latest move up to the replay's version, its latest
 * move to each home, and its latest one between the replay's version and that of each later part of the restore. */
enum { EARLIER_MOVE = EXCLUSION_MOVE + 1, MOVE_TO, MOVE_BEFORE_PART, KEY_SIZE = 1 + 16 + POLICY_NAME_MAX };

/* One way in which exclusions hash a key: all of it, a prefix, or its subject. */
struct shape {
	uint8_t secret[HASH_SECRET_SIZE]; /* Of the cluster that wrote them. */
	uint8_t subject_by;
	uint32_t prefix_size;
};

struct backup_exclusions {
	const struct backup_replay_options *replay;
	const struct cluster_map *destination; /* May be NULL. */
	struct backup_scratch *scratch;
	struct exclusion_index loaded;
	uint64_t unread_through;       /* Merged batches up to this version are left in `unread`. It only falls. */
	struct exclusion_index unread; /* As of the last listing. */
	struct shape *shapes;	       /* Distinct. */
	size_t shape_count;
};

static enum status scratch_failed(enum status status, struct backup_error *error)
{
	return backup_fail(error, status, "cannot keep the exclusions in the data directory: %s", status_text(status));
}

static struct bytes key_of(uint8_t kind, struct hash128 hash, const char *policy, uint8_t out[KEY_SIZE])
{
	struct packer packer;

	pack_init(&packer, out, KEY_SIZE);
	pack_u8(&packer, kind);
	pack_u64(&packer, hash.low);
	pack_u64(&packer, hash.high);
	pack_raw(&packer, policy, strlen(policy));
	return pack_result(&packer);
}

/* --- loading --- */

static bool add_shape(struct backup_exclusions *set, const uint8_t *secret, const struct exclusion *item)
{
	struct shape shape = { .subject_by = item->subject_by, .prefix_size = item->prefix_size };

	for (const struct shape *at = set->shapes; at != NULL && at < set->shapes + set->shape_count; at++)
		if (at->subject_by == shape.subject_by && at->prefix_size == shape.prefix_size &&
			memcmp(at->secret, secret, HASH_SECRET_SIZE) == 0)
			return true;
	memcpy(shape.secret, secret, HASH_SECRET_SIZE);
	return ARRAY_APPEND(set->shapes, set->shape_count, shape);
}

static enum status keep(struct backup_exclusions *set, uint8_t kind, const char *policy, const struct exclusion *item)
{
	uint8_t key[KEY_SIZE];

	return backup_scratch_put(set->scratch, &(struct backup_record){ .kind = BACKUP_RECORD_PUT,
							.stamp = item->version,
							.key = key_of(kind, item->hash, policy, key),
							.value = bytes_text(item->policy) });
}

static enum status keep_for_later_parts(struct backup_exclusions *set, const struct exclusion *move)
{
	const struct restore_roster *roster = set->replay->roster;
	enum status status = STATUS_OK;

	for (uint32_t i = 0; status == STATUS_OK && roster != NULL && i < roster->count; i++)
		if (move->version <= roster->parts[i].version)
			status = keep(set, MOVE_BEFORE_PART, roster->parts[i].policy, move);
	return status;
}

static bool is_of_other_subject(
	const struct backup_replay_options *replay, const uint8_t *secret, const struct exclusion *item)
{
	return replay->subject != NULL && !hash128_equal(item->hash, *replay->subject) &&
	       memcmp(secret, replay->rules->hash_secret, HASH_SECRET_SIZE) == 0;
}

static enum status add_item(struct backup_exclusions *set, const uint8_t *secret, const struct exclusion *item)
{
	const bool later = item->version > set->replay->version;
	const bool of_keys = item->subject_by == SUBJECT_NONE;

	if (of_keys && !later) /* Whatever has that name now was written after the erasure. */
		return STATUS_OK;
	if (!later && is_of_other_subject(set->replay, secret, item))
		return STATUS_OK;
	if (!add_shape(set, secret, item))
		return STATUS_NO_MEMORY;
	enum status status = keep(set, item->kind, item->kind != EXCLUSION_MOVE ? item->policy : "", item);

	if (status != STATUS_OK || item->kind != EXCLUSION_MOVE)
		return status;
	if (!later)
		return keep(set, EARLIER_MOVE, "", item);
	status = keep(set, MOVE_TO, item->policy, item);
	return status == STATUS_OK ? keep_for_later_parts(set, item) : status;
}

/* E12: two clusters' versions cannot be compared, since either's clocks may have run ahead. Unless the backup's cluster
 * descends from the exclusion's, that was written by a cluster that came later. Nor can a cluster's versions be
 * compared with those of nodes that it has lost, which may have gone on archiving. */
static void order_after_backup(const struct backup_replay_options *replay, struct exclusion *item)
{
	const struct exclusion_origin *origin = &item->origin;

	if (!origin->names_cluster || lineage_find(&replay->rules->lineage, origin->cluster) != NULL)
		return;
	if (memcmp(origin->cluster, replay->rules->cluster, sizeof(origin->cluster)) == 0 &&
		(replay->lost == 0 || item->version < replay->lost))
		return;
	if (item->kind != EXCLUSION_MOVE && item->version <= replay->version)
		item->version = replay->version + 1;
}

enum status backup_exclusions_add(
	struct backup_exclusions *set, struct exclusion *items, size_t count, struct backup_error *error)
{
	const struct backup_replay_options *replay = set->replay;
	enum status status = STATUS_OK;

	for (struct exclusion *item = items; status == STATUS_OK && item < items + count; item++) {
		order_after_backup(replay, item);
		if (!item->origin.names_cluster || replay->obeys == NULL ||
			replay->obeys(replay->arg, item->origin.cluster))
			status = add_item(set, item->origin.hash_secret, item);
	}
	if (status == STATUS_OK)
		status = backup_scratch_commit(set->scratch);
	return status == STATUS_OK ? status : scratch_failed(status, error);
}

struct loading {
	struct backup_exclusions *set;
	struct backup_error *error;
};

static enum status load_batch(
	void *arg, struct exclusion_object object, enum status status, struct exclusion_batch *batch)
{
	const struct loading *loading = arg;
	const struct backup_replay_options *replay = loading->set->replay;

	if (status == STATUS_OK)
		return backup_exclusions_add(loading->set, batch->items, batch->count, loading->error);
	if (status == STATUS_NOT_FOUND && object.version <= replay->policy->base_cut) /* It has been pruned. */
		return STATUS_OK;
	return replay->skips_damaged_exclusions ? STATUS_OK : STATUS_CORRUPT;
}

/* Loads the unread batches, except the merged ones up to this version. */
static enum status load_after(struct backup_exclusions *set, uint64_t version, struct backup_error *error)
{
	const struct backup_replay_options *replay = set->replay;
	struct exclusion_index added = { 0 };
	enum status status = STATUS_OK;

	for (size_t i = 0; status == STATUS_OK && i < set->unread.count; i++)
		if (!exclusion_object_is_settled(set->unread.objects[i], version) &&
			!ARRAY_APPEND(added.objects, added.count, set->unread.objects[i]))
			status = backup_no_memory(error);
	if (status == STATUS_OK && added.count > 0)
		status = exclusion_batches_read(replay->store, replay->catalog, added.objects, added.count, load_batch,
			&(struct loading){ set, error }, error);
	if (status == STATUS_OK && !exclusion_index_add(&set->loaded, &added))
		status = backup_no_memory(error);
	if (status == STATUS_OK) {
		exclusion_index_subtract(&set->unread, &added);
		set->unread_through = version;
	}
	free(added.objects);
	return status;
}

enum status backup_exclusions_refresh(struct backup_exclusions *set, struct backup_error *error)
{
	struct exclusion_index listed = { 0 };
	const enum status status = exclusion_index_list(set->replay->store, set->replay->catalog, &listed, error);

	if (status != STATUS_OK) {
		free(listed.objects);
		return status;
	}
	exclusion_index_subtract(&listed, &set->loaded);
	free(set->unread.objects);
	set->unread = listed;
	return load_after(set, set->unread_through, error);
}

enum status backup_exclusions_open(const struct backup_replay_options *replay, const char *scratch,
	struct backup_exclusions **set, struct backup_error *error)
{
	*set = calloc(1, sizeof(**set));
	if (*set == NULL)
		return backup_no_memory(error);
	assert(replay->settled <= replay->policy->base_cut);
	(*set)->replay = replay;
	(*set)->unread_through = replay->settled;
	(*set)->scratch = backup_scratch_new(scratch, replay->data_keys);
	const enum status status =
		(*set)->scratch != NULL ? backup_exclusions_refresh(*set, error) : backup_no_memory(error);

	if (status != STATUS_OK) {
		backup_exclusions_close(*set);
		*set = NULL;
	}
	return status;
}

void backup_exclusions_set_destination(struct backup_exclusions *set, const struct cluster_map *map)
{
	set->destination = map;
}

uint64_t backup_exclusions_settled(const struct backup_exclusions *set)
{
	return set->replay->settled;
}

void backup_exclusions_close(struct backup_exclusions *set)
{
	if (set == NULL)
		return;
	backup_scratch_free(set->scratch);
	free(set->shapes);
	free(set->loaded.objects);
	free(set->unread.objects);
	free(set);
}

/* --- judging --- */

/* What the exclusions say about one row. Versions are 0 where there is none. */
struct findings {
	struct backup_exclusions *set;
	const struct backup_row *row;
	enum status status;
	uint64_t erased, moved, moved_earlier;
	char home[POLICY_NAME_MAX];
	bool is_prefix;	     /* The row stands for all keys that start with its key. */
	bool has_later_copy; /* Another part of the restore has the subject as of a later version. */
};

static void look_up(struct findings *found, uint8_t kind, struct hash128 hash, const char *policy, uint64_t *latest)
{
	struct backup_record record;
	uint8_t key[KEY_SIZE];
	const enum status status = backup_scratch_get(found->set->scratch, key_of(kind, hash, policy, key), &record);

	if (status != STATUS_OK && status != STATUS_NOT_FOUND)
		found->status = status;
	if (status != STATUS_OK || record.stamp <= *latest)
		return;
	*latest = record.stamp;
	if (kind == EXCLUSION_MOVE)
		snprintf(found->home, sizeof(found->home), "%.*s", (int)record.value.size,
			(const char *)record.value.data);
}

/* Looks for the exclusions of keys and prefixes that count for `policy`; "" means those for all. */
static void find_key(struct findings *found, const char *policy)
{
	const struct bytes key = key_owner(found->row->key);
	/* A subject's aliases and hold row are no part of the key that has its name. */
	const bool is_key = !found->is_prefix && large_row_of(found->row->key) != LARGE_ROW_ALIAS &&
			    subject_shape_of_hold_key(found->row->key) == 0;

	for (size_t i = 0; found->row->kind == BACKUP_ROW_KEY && i < found->set->shape_count; i++) {
		const struct shape *shape = &found->set->shapes[i];
		const bool whole = shape->prefix_size == 0;

		if (shape->subject_by == SUBJECT_NONE && shape->prefix_size <= key.size && (is_key || !whole))
			look_up(found, whole ? EXCLUSION_KEY : EXCLUSION_PREFIX,
				hash_keyed(whole ? key : bytes_of(key.data, shape->prefix_size), shape->secret), policy,
				&found->erased);
	}
}

/* E3: a key that a client erased in a later home of its subject stays erased. */
static void find_key_in_later_homes(struct findings *found, struct hash128 subject)
{
	const struct cluster_map *rules = found->set->replay->rules;
	const struct map_binding *binding = found->row->subject.binding;

	find_key(found, found->home);
	for (unsigned i = 0; binding != NULL && i < binding->among_count; i++) {
		const struct policy *home = map_policy_find(rules, binding->among[i]);
		uint64_t arrived = 0;

		if (home != NULL)
			look_up(found, MOVE_TO, subject, home->name, &arrived);
		if (arrived != 0)
			find_key(found, home->name);
	}
}

/* The policy that the restoring cluster would put the row in, if that is not its home's namesake; otherwise NULL. */
static const char *other_destination(const struct findings *found, const char *home)
{
	const struct cluster_map *map = found->set->destination;
	const struct map_binding *binding = map != NULL ? map_binding_of(map, key_owner(found->row->key)) : NULL;

	if (binding == NULL)
		return NULL;
	const struct policy *policy = map_policy_by_name(map, home);

	if (binding->subject == SUBJECT_NONE)
		policy = map_policy_find(map, binding->policy);
	else if (policy == NULL || !subject_may_live_in(binding, policy->id))
		policy = map_policy_find(map, binding->default_home);
	return policy != NULL && strcmp(policy->name, home) != 0 ? policy->name : NULL;
}

/* E3: an exclusion for one home counts if the subject lived there by then. So a client of a former home cannot remove
 * a subject that has moved away. */
static void find_subject_in_homes(struct findings *found, struct hash128 subject)
{
	const struct policy *stored = map_policy_find(found->set->replay->rules, found->row->home);
	const bool moved = found->moved > found->set->replay->version;
	const char *home = moved ? found->home : stored != NULL ? stored->name : "";
	const char *destination = other_destination(found, home);
	uint64_t before_move = 0;

	look_up(found, EXCLUSION_SUBJECT, subject, home, &found->erased);
	if (destination != NULL)
		look_up(found, EXCLUSION_SUBJECT, subject, destination, &found->erased);
	if (moved && stored != NULL)
		look_up(found, EXCLUSION_SUBJECT, subject, stored->name, &before_move);
	if (before_move < found->moved && before_move > found->erased)
		found->erased = before_move;
}

/* A later part has the subject if its last move up to that part's version went there. */
static void find_later_copy(struct findings *found, struct hash128 subject)
{
	const struct backup_replay_options *replay = found->set->replay;
	struct backup_record move;
	uint8_t key[KEY_SIZE];

	for (uint32_t i = 0; replay->roster != NULL && i < replay->roster->count; i++) {
		const struct restore_roster_part *part = &replay->roster->parts[i];
		const enum status status =
			part->version > replay->version
				? backup_scratch_get(found->set->scratch,
					  key_of(MOVE_BEFORE_PART, subject, part->policy, key), &move)
				: STATUS_NOT_FOUND;

		if (status == STATUS_OK)
			found->has_later_copy |= bytes_equal(move.value, bytes_text(part->policy));
		else if (status != STATUS_NOT_FOUND)
			found->status = status;
	}
}

static void find_subject(struct findings *found, struct hash128 subject)
{
	look_up(found, EXCLUSION_SUBJECT, subject, "", &found->erased);
	look_up(found, EXCLUSION_MOVE, subject, "", &found->moved);
	if (found->row->left != 0) {
		const struct policy *left_for = map_policy_find(found->set->replay->rules, found->row->destination);

		look_up(found, EARLIER_MOVE, subject, "", &found->moved_earlier);
		if (left_for != NULL)
			find_key(found, left_for->name);
	}
	find_subject_in_homes(found, subject);
	if (found->moved > found->set->replay->version) {
		find_key_in_later_homes(found, subject);
		find_later_copy(found, subject);
	}
}

/* E3: an exclusion for one policy counts if the key was backed up there, or would be written there. */
static void find_key_in_policies(struct findings *found)
{
	const char *stored = found->set->replay->policy->stream.policy;

	if (found->set->shape_count == 0)
		return;
	const char *destination = other_destination(found, stored);

	find_key(found, "");
	find_key(found, stored);
	if (destination != NULL)
		find_key(found, destination);
}

/* The key's subject is computed as the exclusion's cluster did, whatever the backup's secret and bindings were. */
static void find_subjects_of_key(struct findings *found)
{
	const struct bytes key = key_owner(found->row->key);
	struct subject subject;

	for (size_t i = 0; i < found->set->shape_count; i++) {
		const struct shape *shape = &found->set->shapes[i];

		if (shape->subject_by == SUBJECT_NONE || shape->prefix_size > key.size)
			continue;
		const struct map_binding binding = { .subject = shape->subject_by,
			.prefix_size = (uint16_t)shape->prefix_size };

		if (subject_with_secret(shape->secret, &binding, key, &subject) == SUBJECT_KEY_USER)
			find_subject(found, subject.hash);
	}
}

/* E1, E2. The directory learns of an erasure or move after the home, so an entry counts as of its own version. */
static bool predates(const struct backup_exclusions *set, const struct backup_row *row, uint64_t version)
{
	return version > set->replay->version || (row->kind == BACKUP_ROW_SUBJECT && version > row->version);
}

/* Whether the home that the row's subject has left for is restored as of a version before it arrived. */
static bool destination_lacks(const struct backup_exclusions *set, const struct backup_row *row, uint64_t arrived)
{
	const struct restore_roster *roster = set->replay->roster;
	const struct policy *destination = map_policy_find(set->replay->rules, row->destination);

	for (uint32_t i = 0; roster != NULL && destination != NULL && i < roster->count; i++)
		if (strcmp(roster->parts[i].policy, destination->name) == 0)
			return roster->parts[i].version < arrived;
	return false;
}

/* E21: an exclusion from before the backup concerns only a row that may lag behind it. That is a directory's entry, or
 * a row that a subject has left behind. Both count as of their own version. */
static enum status load_for_row(struct backup_exclusions *set, const struct backup_row *row, struct backup_error *error)
{
	const bool is_entry = row->kind == BACKUP_ROW_SUBJECT && row->subject_id == 0;
	const uint64_t version = is_entry ? row->version : row->left != 0 ? row->left : UINT64_MAX;

	return version < set->unread_through ? load_after(set, version, error) : STATUS_OK;
}

static enum status judge(
	struct findings found, const char *home, struct backup_verdict *verdict, struct backup_error *error)
{
	const struct backup_exclusions *set = found.set;
	const struct backup_row *row = found.row;
	const enum status status = load_for_row(found.set, row, error);

	if (status != STATUS_OK)
		return status;
	if (home != NULL)
		find_key(&found, home);
	find_key_in_policies(&found);
	if (row->kind == BACKUP_ROW_KEY)
		find_subjects_of_key(&found);
	else
		find_subject(&found, row->subject.hash);
	*verdict = (struct backup_verdict){ .fate = BACKUP_FATE_KEPT };
	if (found.has_later_copy ||
		(found.moved_earlier > row->left && !destination_lacks(set, row, found.moved_earlier))) {
		verdict->fate = BACKUP_FATE_DUPLICATE;
	} else if (predates(set, row, found.erased)) {
		verdict->fate = BACKUP_FATE_ERASED;
	} else if (predates(set, row, found.moved)) {
		memcpy(verdict->home, found.home, sizeof(verdict->home));
		verdict->arrived = found.moved;
	} else if (row->left != 0) {
		const struct policy *destination = map_policy_find(set->replay->rules, row->destination);

		snprintf(verdict->home, sizeof(verdict->home), "%s", destination != NULL ? destination->name : "");
	}
	return found.status == STATUS_OK ? STATUS_OK : scratch_failed(found.status, error);
}

enum status backup_exclusions_judge(struct backup_exclusions *set, const struct backup_row *row,
	struct backup_verdict *verdict, struct backup_error *error)
{
	return backup_exclusions_judge_in(set, row, NULL, verdict, error);
}

enum status backup_exclusions_judge_in(struct backup_exclusions *set, const struct backup_row *row, const char *home,
	struct backup_verdict *verdict, struct backup_error *error)
{
	return judge((struct findings){ .set = set, .row = row }, home, verdict, error);
}

enum status backup_exclusions_judge_prefix(struct backup_exclusions *set, const struct backup_row *row,
	const char *home, struct backup_verdict *verdict, struct backup_error *error)
{
	return judge((struct findings){ .set = set, .row = row, .is_prefix = true }, home, verdict, error);
}
