/* See replay.h. A base row counts as stamped with the start of its piece, so any loaded change or clear overrides it.
 * Markers sort after their subjects' keys, so a first pass over the base copies them into the scratch store. So it
 * does with hold rows, which must be restored before the keys that they keep from expiring. */
#include "storage/backup/replay.h"

#include "base/array.h"
#include "base/large_key.h"
#include "base/time_units.h"
#include "policy/map/subject_binding.h"
#include "storage/backup/change_reader.h"
#include "storage/backup/scratch.h"

enum { PROGRESS_RECORDS = 2048 };

/* All steps of one shard's sweep. They repeat one selection, and no selected key is written between them. */
struct clear {
	uint64_t first, last; /* The hashes of the segment that had it. */
	uint64_t stamp;	      /* Of the latest step. */
	struct buffer *selection;
};

struct base_chunk {
	const struct backup_rect *piece;
	const struct backup_chunk *chunk;
};

enum { INDEX_OF_MARKER, INDEX_OF_KEY, INDEX_OF_HOLD }; /* The first byte of an index in the scratch store. */

enum phase { WALK_SUBJECTS, WALK_HOLDS, WALK_BASE, WALK_CHANGES };

struct backup_replay {
	struct backup_replay_options options;
	uint64_t policy; /* Its ID in the rules. */
	struct backup_archive archive;
	struct backup_scratch *scratch;
	struct clear *clears;
	size_t clear_count;
	struct backup_change_reader *changes;
	uint64_t changes_size; /* Stored bytes of its open object. */
	struct base_chunk *chunks;
	size_t chunk_count, chunk;  /* `chunk` is the open or next one. */
	struct backup_fetch *fetch; /* Of the chunks; NULL between passes over the base. */
	struct backup_view view;
	struct backup_reader *reader; /* The open chunk, or NULL. */
	uint64_t done, total, records;
	enum phase phase;
	uint32_t binding;	/* SUBJECTS: the position of the next binding to walk. */
	struct subject checked; /* The subject whose marker was read last. */
	bool checked_counts;
	uint64_t checked_version, checked_destination; /* Of that marker, if it counts. */
	uint64_t checked_id;
	uint32_t checked_generation;
	struct hash128 selected; /* The subject that note_selected() has noted last. */
	bool has_holds;		 /* A hold row has been returned. */
};

/* --- objects ------------------------------------------------------------------------------------------------ */

static enum status scratch_failed(enum status status, struct backup_error *error)
{
	return backup_fail(
		error, status, "cannot use the scratch space in the data directory: %s", status_text(status));
}

static enum status tick(struct backup_replay *replay, struct backup_error *error)
{
	const struct backup_replay_options *options = &replay->options;

	if (replay->records++ % PROGRESS_RECORDS != 0 || options->progress == NULL ||
		options->progress(options->arg, replay->done, replay->total))
		return STATUS_OK;
	return backup_fail(error, STATUS_CANCELLED, "the restore was cancelled");
}

static void describe_chunk(const void *arg, size_t position, struct backup_wanted *wanted)
{
	const struct backup_replay *replay = arg;
	const struct backup_chunk *chunk = replay->chunks[position].chunk;

	*wanted = (struct backup_wanted){ .name = backup_name_chunk(&replay->options.policy->stream, chunk),
		.size = chunk->size };
}

static enum status open_chunk(struct backup_replay *replay, struct backup_error *error)
{
	struct backup_wanted wanted;
	struct bytes object;

	assert(replay->reader == NULL && replay->chunk < replay->chunk_count);
	if (replay->fetch == NULL)
		replay->fetch = backup_fetch_start(replay->options.store, replay->chunk_count, describe_chunk, replay);
	const enum status status =
		replay->fetch != NULL ? backup_fetch_next(replay->fetch, &object, error) : backup_no_memory(error);

	if (status != STATUS_OK)
		return status;
	replay->records = 0;
	describe_chunk(replay, replay->chunk, &wanted);
	return backup_reader_open(
		backup_view_of(&replay->view, object), wanted.name.text, replay->options.key, &replay->reader, error);
}

/* The next row of the base, stamped. After END, the next call starts again. */
static enum status read_base(struct backup_replay *replay, struct backup_record *record, struct backup_error *error)
{
	while (replay->chunk < replay->chunk_count) {
		const struct base_chunk *at = &replay->chunks[replay->chunk];
		enum status status = replay->reader == NULL ? open_chunk(replay, error) : STATUS_OK;

		if (status == STATUS_OK)
			status = tick(replay, error);
		if (status == STATUS_OK)
			status = backup_reader_next(replay->reader, record, error);
		if (status == STATUS_END) {
			backup_reader_close(replay->reader);
			replay->reader = NULL;
			replay->done += at->chunk->size;
			replay->chunk++;
		} else if (status != STATUS_OK || hash_within(record->hash, at->piece->first, at->piece->last)) {
			record->stamp = at->piece->after;
			return status;
		}
	}
	backup_fetch_close(replay->fetch);
	replay->fetch = NULL;
	replay->chunk = 0;
	return STATUS_END;
}

/* The next archived change; END after the last. *bounds has the hashes that a CLEAR applies to. */
static enum status read_change(struct backup_replay *replay, struct backup_record *record, struct backup_rect *bounds,
	struct backup_error *error)
{
	for (;;) {
		enum status status = tick(replay, error);

		if (status == STATUS_OK)
			status = backup_change_reader_next(replay->changes, record, bounds, error);
		if (status != STATUS_END)
			return status;
		replay->done += replay->changes_size;
		replay->records = 0;
		status = backup_change_reader_open_next(replay->changes, &replay->changes_size, error);
		if (status != STATUS_OK)
			return status;
	}
}

static uint64_t last_stamp(const struct backup_replay_options *options)
{
	assert(options->uneven_end == 0 || options->uneven_end > options->version);
	return options->uneven_end != 0 ? options->uneven_end : options->version;
}

static bool is_needed(const void *arg, const struct backup_rect *segment)
{
	const struct backup_replay_options *options = arg;

	return backup_segment_needed(segment, options->policy, last_stamp(options));
}

/* Checks coverage, and adds up the bytes for `base_passes` over the base and one over the changes. */
static enum status begin(struct backup_replay *replay, unsigned base_passes, struct backup_error *error)
{
	const struct backup_replay_options *options = &replay->options;
	const struct backup_manifest_policy *policy = options->policy;
	const struct backup_stream_access access = { options->store, options->catalog, options->key, &policy->stream };
	enum status status = backup_archive_load_for(
		options->store, options->catalog, policy, last_stamp(options), &replay->archive, error);

	if (status == STATUS_OK)
		status = backup_archive_check(&replay->archive, policy, options->version, error);
	if (status != STATUS_OK)
		return status;
	for (const struct backup_piece *piece = policy->pieces; piece < policy->pieces + policy->piece_count; piece++) {
		for (uint32_t i = 0; i < piece->chunk_count; i++) {
			const struct base_chunk chunk = { &piece->rect, &piece->chunks[i] };

			if (!ARRAY_APPEND(replay->chunks, replay->chunk_count, chunk))
				return backup_no_memory(error);
			replay->total += base_passes * chunk.chunk->size;
		}
	}
	replay->changes = backup_change_reader_new(&access, &replay->archive, is_needed, options);
	if (replay->changes == NULL)
		return backup_no_memory(error);
	replay->total += backup_change_reader_size(replay->changes);
	return STATUS_OK;
}

static void release(struct backup_replay *replay)
{
	backup_reader_close(replay->reader);
	backup_fetch_close(replay->fetch);
	free(replay->chunks);
	backup_change_reader_free(replay->changes);
	backup_scratch_free(replay->scratch);
	backup_archive_clear(&replay->archive);
	for (size_t i = 0; i < replay->clear_count; i++) {
		buffer_unref(replay->clears[i].selection);
	}
	free(replay->clears);
}

enum status backup_replay_verify(
	const struct backup_replay_options *options, backup_visit_fn *visit, struct backup_error *error)
{
	struct backup_replay replay = { .options = *options };
	struct backup_record record;
	struct backup_rect bounds;
	enum status status = begin(&replay, 1, error);

	while (status == STATUS_OK && (status = read_base(&replay, &record, error)) == STATUS_OK) {
		if (visit != NULL)
			visit(options->arg, &record);
	}
	if (status == STATUS_END) {
		while ((status = read_change(&replay, &record, &bounds, error)) == STATUS_OK) {
			if (visit != NULL && record.kind == BACKUP_RECORD_PUT)
				visit(options->arg, &record);
		}
	}
	release(&replay);
	return status == STATUS_END ? STATUS_OK : status;
}

/* --- loading the changes ------------------------------------------------------------------------------------ */

/* The hold row of any other key is restored like a key. */
static bool is_hold_of_subject(struct bytes key)
{
	return large_row_of(key) == LARGE_ROW_HOLD && subject_shape_of_hold_key(key) != 0;
}

/* Reveals no byte of a user's key. The keys of a subject stay adjacent, and the internal rows of a large value follow
 * their key in order. */
static struct bytes index_of(const void *arg, struct bytes key, uint8_t out[BACKUP_SCRATCH_INDEX_MAX])
{
	const struct cluster_map *rules = arg;
	struct subject subject = { 0 };
	const enum subject_match kind = subject_of_key(rules, key, &subject);
	struct packer packer;

	pack_init(&packer, out, BACKUP_SCRATCH_INDEX_MAX);
	if (kind == SUBJECT_KEY_RESERVED && subject_row_of(subject.binding, key) == SUBJECT_ROW_MARKER) {
		pack_u8(&packer, INDEX_OF_MARKER);
		pack_raw(&packer, key.data, key.size);
	} else {
		const struct hash128 owner = hash_keyed(key_owner(key), rules->hash_secret);

		pack_u8(&packer, is_hold_of_subject(key) ? INDEX_OF_HOLD : INDEX_OF_KEY);
		pack_u64(&packer, kind == SUBJECT_KEY_USER ? subject.hash.low : 0);
		pack_u64(&packer, owner.low);
		pack_u64(&packer, owner.high);
		if (key_is_internal(key))
			pack_raw(&packer, (const uint8_t *)key.data + LARGE_PREFIX_SIZE, key.size - LARGE_PREFIX_SIZE);
	}
	assert(!packer.overflow);
	return pack_result(&packer);
}

/* Changes of this hash count if their stamp is above the result. */
static uint64_t piece_start(const struct backup_manifest_policy *policy, uint64_t hash)
{
	uint32_t low = 0, high = policy->piece_count - 1;

	while (low < high) {
		const uint32_t middle = low + (high - low) / 2;

		if (hash > policy->pieces[middle].rect.last)
			low = middle + 1;
		else
			high = middle;
	}
	return policy->pieces[low].rect.after;
}

static enum status add_clear(
	struct backup_replay *replay, const struct backup_rect *segment, const struct backup_record *record)
{
	for (size_t i = replay->clear_count; i-- > 0;) {
		struct clear *clear = &replay->clears[i];

		if (clear->first == segment->first && clear->last == segment->last &&
			bytes_equal(buffer_bytes(clear->selection), record->value)) {
			clear->stamp = record->stamp > clear->stamp ? record->stamp : clear->stamp;
			return STATUS_OK;
		}
	}
	if (!ARRAY_MAKE_ROOM(replay->clears, replay->clear_count))
		return STATUS_NO_MEMORY;
	struct buffer *selection = buffer_copy(record->value);
	if (selection == NULL)
		return STATUS_NO_MEMORY;
	replay->clears[replay->clear_count++] =
		(struct clear){ segment->first, segment->last, record->stamp, selection };
	return STATUS_OK;
}

/* The key under which the scratch store notes that the subject of a key is selected. No stored row has it. */
static struct bytes selection_key(const struct subject *subject, struct bytes key, uint8_t out[LARGE_KEY_SIZE])
{
	const struct bytes hold = subject_hold_key(subject_shape_of(subject->binding), key, out);

	out[LARGE_KEY_SIZE - 1] = 1; /* The index of a hold row is 0. */
	return hold;
}

/* A prefix can select a subject's keys without its name, which owns the hold row. The note is a deletion, so no walk
 * returns it. */
static enum status note_selected(struct backup_replay *replay, const struct backup_record *record)
{
	const struct backup_replay_options *options = &replay->options;
	uint8_t memory[LARGE_KEY_SIZE];
	struct subject subject;

	if (options->selects == NULL || record->kind != BACKUP_RECORD_PUT ||
		!map_feature(options->rules, FEATURE_HOLDS) || !options->selects(options->arg, record->key) ||
		subject_of_key(options->rules, record->key, &subject) != SUBJECT_KEY_USER ||
		hash128_equal(subject.hash, replay->selected))
		return STATUS_OK;
	const struct bytes key = selection_key(&subject, record->key, memory);

	replay->selected = subject.hash;
	if (options->selects(options->arg, key))
		return STATUS_OK;
	return backup_scratch_put(
		replay->scratch, &(struct backup_record){ .kind = BACKUP_RECORD_DELETE, .stamp = 1, .key = key });
}

static enum status load_changes(struct backup_replay *replay, struct backup_error *error)
{
	struct backup_record record;
	struct backup_rect bounds;
	enum status status = STATUS_OK, kept = STATUS_OK;

	while (kept == STATUS_OK && (status = read_change(replay, &record, &bounds, error)) == STATUS_OK) {
		if (record.stamp > last_stamp(&replay->options))
			continue;
		if (record.kind == BACKUP_RECORD_CLEAR)
			kept = add_clear(replay, &bounds, &record);
		else if (record.stamp > piece_start(replay->options.policy, record.hash))
			kept = backup_scratch_put(replay->scratch, &record);
		if (kept == STATUS_OK)
			kept = note_selected(replay, &record);
	}
	if (status == STATUS_END)
		kept = backup_scratch_commit(replay->scratch);
	if (kept != STATUS_OK)
		return scratch_failed(kept, error);
	return status == STATUS_END ? STATUS_OK : status;
}

static bool is_home_of(const struct backup_replay *replay, const struct map_binding *binding)
{
	return binding->subject != SUBJECT_NONE && subject_may_live_in(binding, replay->policy) &&
	       map_binding_in_force(replay->options.rules, binding);
}

static bool is_home(const struct backup_replay *replay)
{
	const struct cluster_map *rules = replay->options.rules;

	for (uint32_t i = 0; i < rules->binding_count; i++) {
		if (is_home_of(replay, &rules->bindings[i]))
			return true;
	}
	return false;
}

static enum status load_markers(struct backup_replay *replay, struct backup_error *error)
{
	struct backup_record record;
	struct subject subject;
	enum status status = STATUS_OK, kept = STATUS_OK;

	while (kept == STATUS_OK && (status = read_base(replay, &record, error)) == STATUS_OK) {
		if (is_hold_of_subject(record.key) ||
			(memchr(record.key.data, SUBJECT_RESERVED_BYTE, record.key.size) != NULL &&
				subject_of_key(replay->options.rules, record.key, &subject) == SUBJECT_KEY_RESERVED &&
				subject_row_of(subject.binding, record.key) == SUBJECT_ROW_MARKER))
			kept = backup_scratch_put(replay->scratch, &record);
		if (kept == STATUS_OK)
			kept = note_selected(replay, &record);
	}
	if (status == STATUS_END)
		kept = backup_scratch_commit(replay->scratch);
	if (kept != STATUS_OK)
		return scratch_failed(kept, error);
	return status == STATUS_END ? STATUS_OK : status;
}

static enum status load(struct backup_replay *replay, struct backup_error *error)
{
	const char *name = replay->options.policy->stream.policy;
	const struct policy *policy = map_policy_by_name(replay->options.rules, name);

	if (policy == NULL)
		return backup_fail(error, STATUS_NOT_FOUND, "policy %s did not exist at that time", name);
	replay->policy = policy->id;
	replay->scratch = backup_scratch_new(replay->options.scratch, replay->options.data_keys);
	if (replay->scratch == NULL)
		return backup_no_memory(error);
	backup_scratch_index_by(replay->scratch, index_of, replay->options.rules);
	const bool home = is_home(replay);
	enum status status = begin(replay, home ? 2 : 1, error);
	if (status == STATUS_OK)
		status = load_changes(replay, error);
	return status == STATUS_OK && home ? load_markers(replay, error) : status;
}

enum status backup_replay_open(
	const struct backup_replay_options *options, struct backup_replay **replay, struct backup_error *error)
{
	*replay = calloc(1, sizeof(**replay));
	if (*replay == NULL)
		return backup_no_memory(error);
	(*replay)->options = *options;
	const enum status status = load(*replay, error);
	if (status != STATUS_OK) {
		backup_replay_close(*replay);
		*replay = NULL;
	}
	return status;
}

void backup_replay_close(struct backup_replay *replay)
{
	if (replay != NULL)
		release(replay);
	free(replay);
}

/* --- rows --------------------------------------------------------------------------------------------------- */

/* Expiries are not archived. */
static bool had_expired(const struct backup_replay_options *options, const struct backup_record *record)
{
	return record->expires_us != 0 && record->expires_us <= backup_version_us(options->version) &&
	       (options->started_us == 0 || record->expires_us <= options->started_us);
}

static bool was_retained(const struct backup_replay *replay, const struct backup_record *record)
{
	if (record->expires_us == 0 || key_is_internal(record->key))
		return false;
	const struct policy *policy = map_policy_find(replay->options.rules, replay->policy);
	const uint64_t retain_us = policy != NULL ? policy->retain_s * SECOND_US : 0;
	const uint64_t end_us = backup_version_us(record->version) + retain_us;

	/* The restored version may be ahead of the clock. */
	return retain_us != 0 && (end_us > backup_version_us(replay->options.version) ||
					 (replay->options.started_us != 0 && end_us > replay->options.started_us));
}

static bool is_stored(const struct backup_replay *replay, const struct backup_record *record)
{
	const struct backup_replay_options *options = &replay->options;

	for (size_t i = 0; i < replay->clear_count; i++) {
		const struct clear *clear = &replay->clears[i];

		if (clear->stamp > record->stamp && hash_within(record->hash, clear->first, clear->last) &&
			options->formats->clear_selects(
				buffer_bytes(clear->selection), record->key, options->rules->hash_secret))
			return false;
	}
	return record->kind == BACKUP_RECORD_PUT;
}

/* Sets row->preserved for a subject's key or alias with an expiry time. */
static enum status check_preserved(struct backup_replay *replay, struct backup_row *row)
{
	uint8_t key[LARGE_KEY_SIZE];
	struct backup_record hold;

	if (!replay->has_holds || row->preserved || row->expires_us == 0 ||
		(key_is_internal(row->key) && large_row_of(row->key) != LARGE_ROW_ALIAS))
		return STATUS_OK;
	const enum status status = backup_scratch_get(replay->scratch,
		subject_hold_key(subject_shape_of(row->subject.binding), key_owner(row->key), key), &hold);

	row->preserved =
		status == STATUS_OK && is_stored(replay, &hold) && replay->options.formats->hold_preserves(hold.value);
	return status == STATUS_NOT_FOUND ? STATUS_OK : status;
}

static enum status check_selected(struct backup_replay *replay, struct backup_row *row)
{
	uint8_t key[LARGE_KEY_SIZE];
	struct backup_record note;
	const enum status status =
		backup_scratch_get(replay->scratch, selection_key(&row->subject, row->key, key), &note);

	row->guards_selection = status == STATUS_OK;
	return status == STATUS_NOT_FOUND ? STATUS_OK : status;
}

static bool marker_counts(const struct backup_replay *replay, const struct backup_record *marker)
{
	return is_stored(replay, marker) && !had_expired(&replay->options, marker) &&
	       replay->options.formats->marker_counts(marker->value, replay->options.version);
}

/* NOT_FOUND unless the subject is at home in this policy. */
static enum status check_subject(struct backup_replay *replay, struct backup_row *row)
{
	const struct subject *subject = &row->subject;
	uint8_t key[SUBJECT_ROW_KEY_MAX];
	struct backup_record marker;

	assert(subject->binding != NULL && row->kind == BACKUP_ROW_KEY);
	if (subject->binding != replay->checked.binding || !hash128_equal(subject->hash, replay->checked.hash)) {
		const enum status status =
			backup_scratch_get(replay->scratch, subject_row_key(subject, SUBJECT_ROW_MARKER, key), &marker);

		if (status != STATUS_OK && status != STATUS_NOT_FOUND)
			return status;
		replay->checked = *subject;
		replay->checked_counts = status == STATUS_OK && marker_counts(replay, &marker);
		if (replay->checked_counts) {
			replay->checked_version = marker.version;
			replay->checked_destination = replay->options.formats->marker_destination(marker.value);
			replay->options.formats->marker_identity(
				marker.value, &replay->checked_id, &replay->checked_generation);
		}
	}
	row->subject_id = replay->checked_id;
	row->generation = replay->checked_generation;
	row->destination = replay->checked_destination;
	row->left = row->destination != 0 ? replay->checked_version : 0;
	return replay->checked_counts ? STATUS_OK : STATUS_NOT_FOUND;
}

static enum status subject_row(struct backup_replay *replay, const struct backup_record *record, struct backup_row *row)
{
	const struct map_binding *binding = row->subject.binding;
	const enum subject_row type = subject_row_of(binding, record->key);

	*row = (struct backup_row){
		.kind = BACKUP_ROW_SUBJECT, .key = record->key, .version = record->version, .subject = row->subject
	};
	if (type == SUBJECT_ROW_MARKER && replay->phase == WALK_SUBJECTS && marker_counts(replay, record)) {
		row->home = replay->policy;
		row->destination = replay->options.formats->marker_destination(record->value);
		row->left = row->destination != 0 ? record->version : 0;
		replay->options.formats->marker_identity(record->value, &row->subject_id, &row->generation);
	}
	if (type == SUBJECT_ROW_ENTRY && binding->directory == replay->policy)
		row->home = replay->options.formats->entry_home(record->value);
	return row->home != 0 ? STATUS_OK : STATUS_NOT_FOUND;
}

/* NOT_FOUND if the record is no part of the state. Other failures are the scratch store's. */
static enum status make_row(struct backup_replay *replay, const struct backup_record *record, struct backup_row *row)
{
	const struct cluster_map *rules = replay->options.rules;
	const struct map_binding *binding = map_binding_of(rules, record->key);
	const bool expired = had_expired(&replay->options, record);
	enum status status;

	if (binding == NULL || !is_stored(replay, record) ||
		is_hold_of_subject(record->key) != (replay->phase == WALK_HOLDS))
		return STATUS_NOT_FOUND;
	*row = (struct backup_row){ .kind = BACKUP_ROW_KEY,
		.key = record->key,
		.value = record->value,
		.large = record->large,
		.version = record->version,
		.expires_us = record->expires_us,
		.preserved = was_retained(replay, record),
		.home = replay->policy };
	if (binding->subject == SUBJECT_NONE)
		return binding->policy == replay->policy && (!expired || row->preserved) ? STATUS_OK : STATUS_NOT_FOUND;
	switch (subject_in_binding(rules, binding, record->key, &row->subject)) {
	case SUBJECT_KEY_USER:
		status = replay->phase == WALK_HOLDS ? check_selected(replay, row) : check_preserved(replay, row);
		if (status != STATUS_OK)
			return status;
		return expired && !row->preserved ? STATUS_NOT_FOUND : check_subject(replay, row);
	case SUBJECT_KEY_RESERVED:
		return expired ? STATUS_NOT_FOUND : subject_row(replay, record, row);
	default:
		return STATUS_NOT_FOUND;
	}
}

/* Walks the markers of the next binding; after the last one, moves on to the hold rows. */
static enum status next_binding(struct backup_replay *replay)
{
	const struct cluster_map *rules = replay->options.rules;
	uint8_t key[SUBJECT_ROW_KEY_MAX], index[BACKUP_SCRATCH_INDEX_MAX];

	assert(replay->phase == WALK_SUBJECTS);
	while (replay->binding < rules->binding_count) {
		const struct subject subject = { .binding = &rules->bindings[replay->binding++] };

		if (is_home_of(replay, subject.binding)) {
			const struct bytes marker =
				index_of(rules, subject_row_key(&subject, SUBJECT_ROW_MARKER, key), index);

			return backup_scratch_seek(
				replay->scratch, bytes_of(index, marker.size - sizeof(subject.hash)));
		}
	}
	replay->phase = WALK_HOLDS;
	return backup_scratch_seek(replay->scratch, bytes_of(&(uint8_t){ INDEX_OF_HOLD }, 1));
}

/* Moves on to the base. A backup without holds gets no row for that, so its checkpoints count as they always have. */
static bool end_holds(struct backup_replay *replay, struct backup_row *row)
{
	replay->phase = WALK_BASE;
	*row = (struct backup_row){ .kind = BACKUP_ROW_END_OF_HOLDS };
	return replay->has_holds;
}

enum status backup_replay_next(struct backup_replay *replay, struct backup_row *row, struct backup_error *error)
{
	struct backup_record record, change;

	for (;;) {
		const enum phase phase = replay->phase;
		enum status status = phase == WALK_BASE ? read_base(replay, &record, error) : tick(replay, error);

		if (status != STATUS_OK && status != STATUS_END)
			return status;
		if (status == STATUS_END) {
			replay->phase = WALK_CHANGES;
			status = backup_scratch_seek(replay->scratch, bytes_of(NULL, 0));
		} else if (phase == WALK_BASE) {
			status = backup_scratch_get(replay->scratch, record.key, &change);
			if (status == STATUS_NOT_FOUND && (status = make_row(replay, &record, row)) == STATUS_OK)
				return STATUS_OK;
		} else {
			status = backup_scratch_next(replay->scratch, &record);
			if (status == STATUS_OK && (status = make_row(replay, &record, row)) == STATUS_OK) {
				replay->has_holds |= phase == WALK_HOLDS;
				return STATUS_OK;
			}
			if (status == STATUS_END && phase == WALK_CHANGES)
				return STATUS_END;
			if (status == STATUS_END && phase == WALK_HOLDS && end_holds(replay, row))
				return STATUS_OK;
			if (status == STATUS_END)
				status = phase == WALK_SUBJECTS ? next_binding(replay) : STATUS_OK;
		}
		if (status != STATUS_OK && status != STATUS_NOT_FOUND)
			return scratch_failed(status, error);
	}
}
