/* See storage/backup/garbage.h. Names that this version does not know are left alone. */
#include "storage/backup/garbage.h"

#include <stdio.h>

#include "storage/backup/archive.h"
#include "storage/backup/array.h"

struct doomed {
	struct backup_name name;
	uint64_t size;
};

struct collector {
	const struct backup_prune *writers;
	const struct backup_manifest *const *kept;
	size_t kept_count;
	struct backup_stream_id stream; /* That of the last object seen. Listings mostly group objects by stream. */
	const struct backup_manifest_policy **users; /* The kept backups of that stream, one for each base. */
	size_t user_count;
	uint64_t oldest_cut;   /* No version before it can be restored. */
	uint64_t oldest_rules; /* The stamp of the archived rules that were active then. */
	struct doomed *doomed;
	size_t doomed_count;
};

bool backup_stream_is_live(const struct backup_prune *writers, uint64_t number)
{
	for (size_t i = 0; i < writers->stream_count; i++)
		if (writers->streams[i] == number)
			return true;
	return number >= writers->id_next;
}

static void select_stream(struct collector *collector, const struct backup_stream_id *stream)
{
	if (backup_stream_id_equal(&collector->stream, stream))
		return;
	collector->stream = *stream;
	collector->user_count = 0;
	for (size_t i = 0; i < collector->kept_count; i++) {
		const struct backup_manifest_policy *policy = backup_manifest_find(collector->kept[i], stream->policy);
		size_t count = collector->user_count;

		if (policy && policy->stream.number == stream->number &&
			(count == 0 || collector->users[count - 1]->base != policy->base))
			collector->users[collector->user_count++] = policy;
	}
}

bool backup_policy_has_chunk(const struct backup_manifest_policy *policy, const struct backup_chunk *chunk)
{
	for (uint32_t i = 0; i < policy->piece_count && policy->base == chunk->base; i++) {
		const struct backup_piece *piece = &policy->pieces[i];

		for (uint32_t j = 0; j < piece->chunk_count && backup_rect_shares_hashes(&piece->rect, &chunk->rect);
			j++)
			if (memcmp(&piece->chunks[j], chunk, offsetof(struct backup_chunk, size)) == 0)
				return true;
	}
	return false;
}

static bool is_needed(struct collector *collector, const struct backup_parsed_name *name)
{
	const struct backup_prune *writers = collector->writers;

	select_stream(collector, &name->stream);
	if (name->kind == BACKUP_OBJECT_CHUNK) {
		for (size_t i = 0; i < collector->user_count; i++)
			if (backup_policy_has_chunk(collector->users[i], &name->chunk))
				return true;
		return name->chunk.base == writers->running || name->chunk.base >= writers->id_next;
	}
	/* A later base of a stream needs no segment that an earlier one does not. Without a base, any may be needed. */
	if (collector->user_count == 0)
		return backup_stream_is_live(writers, name->stream.number);
	for (size_t i = 0; i < collector->user_count && name->kind == BACKUP_OBJECT_SEGMENT; i++)
		if (backup_segment_needed(&name->segment, collector->users[i], UINT64_MAX))
			return true;
	return name->kind == BACKUP_OBJECT_WATERMARK || name->kind == BACKUP_OBJECT_CLOCK_MARK;
}

static enum status judge(void *arg, const struct backup_entry *entry, struct backup_error *error)
{
	struct collector *collector = arg;
	struct backup_parsed_name name;
	struct doomed doomed = { .size = entry->size };

	backup_name_parse(entry->name, &name);
	if (name.kind == BACKUP_OBJECT_OTHER || name.kind == BACKUP_OBJECT_MANIFEST ||
		(name.kind == BACKUP_OBJECT_RULES ? name.stamp >= collector->oldest_rules
						  : is_needed(collector, &name)))
		return STATUS_OK;
	snprintf(doomed.name.text, sizeof(doomed.name.text), "%s", entry->name);
	return BACKUP_APPEND(collector->doomed, collector->doomed_count, doomed) ? STATUS_OK : backup_no_memory(error);
}

static enum status find_oldest_rules(void *arg, const struct backup_entry *entry, struct backup_error *error)
{
	struct collector *collector = arg;
	struct backup_parsed_name name;

	(void)error;
	backup_name_parse(entry->name, &name);
	if (name.kind == BACKUP_OBJECT_RULES && name.stamp <= collector->oldest_cut &&
		name.stamp > collector->oldest_rules)
		collector->oldest_rules = name.stamp;
	return STATUS_OK;
}

static enum status find_garbage(struct backup_store *store, struct collector *collector, struct backup_error *error)
{
	struct backup_name data = backup_prefix_data(collector->writers->cluster);
	struct backup_name rules = backup_prefix_rules(collector->writers->cluster);

	collector->oldest_cut = collector->writers->running != 0 && collector->kept_count == 0 ? 0 : UINT64_MAX;
	for (size_t i = 0; i < collector->kept_count; i++)
		for (uint32_t j = 0; j < collector->kept[i]->policy_count; j++)
			if (collector->kept[i]->policies[j].base_cut < collector->oldest_cut)
				collector->oldest_cut = collector->kept[i]->policies[j].base_cut;
	enum status status = backup_store_list(store, data.text, judge, collector, error);

	if (status == STATUS_OK)
		status = backup_store_list(store, rules.text, find_oldest_rules, collector, error);
	return status == STATUS_OK ? backup_store_list(store, rules.text, judge, collector, error) : status;
}

enum status backup_collect_garbage(struct backup_store *store, const struct backup_prune *writers,
	const struct backup_manifest *const *kept, size_t kept_count, struct backup_pruned *pruned,
	struct backup_error *error)
{
	struct collector collector = {
		.writers = writers,
		.kept = kept,
		.kept_count = kept_count,
		.users = calloc(kept_count + 1, sizeof(*collector.users)),
	};
	enum status status = collector.users ? find_garbage(store, &collector, error) : backup_no_memory(error);

	for (size_t i = 0; i < collector.doomed_count && status == STATUS_OK; i++) {
		if (!writers->dry_run)
			status = backup_store_remove(store, collector.doomed[i].name.text, error);
		pruned->objects++;
		pruned->bytes += collector.doomed[i].size;
	}
	free(collector.doomed);
	free(collector.users);
	return status;
}
