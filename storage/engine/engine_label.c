/* storage/engine_label.c: shards/<id>.label: what an engine is, outside of it, for when it cannot be read any more. The
 * bytes are the caller's, below u64 XXH3-64 of them; written to .label.new, synced, renamed, and the directory synced.
 */
#include "storage/engine/engine_internal.h"

#include <assert.h>
#include <stdio.h>

#include "base/hash.h"
#include "base/pack.h"

enum { CHECK_SIZE = 8, NAME_SIZE = 32, LABEL_SIZE_MAX = 64 << 20 };

/* One thread at a time writes an engine's label, so that re-encrypting it never brings an older one back. */
struct label_writer {
	struct list link;
	uint64_t id;
};

static bool is_being_written(const struct engine_shared *shared, uint64_t id)
{
	for (struct list *link = shared->label_writers.next; link != &shared->label_writers; link = link->next)
		if (LIST_ENTRY(link, struct label_writer, link)->id == id)
			return true;
	return false;
}

static void writer_begin(struct engine_shared *shared, uint64_t id, struct label_writer *writer)
{
	writer->id = id;
	list_init(&writer->link);
	pthread_mutex_lock(&shared->lock);
	while (is_being_written(shared, id))
		pthread_cond_wait(&shared->label_written, &shared->lock);
	list_push_back(&shared->label_writers, &writer->link);
	pthread_mutex_unlock(&shared->lock);
}

static void writer_end(struct engine_shared *shared, struct label_writer *writer)
{
	pthread_mutex_lock(&shared->lock);
	list_remove(&writer->link);
	pthread_cond_broadcast(&shared->label_written);
	pthread_mutex_unlock(&shared->lock);
}

static enum status store(struct engine_shared *shared, uint64_t id, struct bytes label)
{
	char name[NAME_SIZE], temporary_name[NAME_SIZE];
	struct packer packer;
	assert(label.size > 0);
	assert(label.size <= LABEL_SIZE_MAX);
	if (engine_disk_short(shared, label.size))
		return STATUS_NO_SPACE;
	struct buffer *content = buffer_new(CHECK_SIZE + label.size);
	if (!content)
		return STATUS_NO_MEMORY;
	snprintf(name, sizeof(name), "%016llx.label", (unsigned long long)id);
	snprintf(temporary_name, sizeof(temporary_name), "%016llx.label.new", (unsigned long long)id);
	pack_init(&packer, content->data, content->size);
	pack_u64(&packer, hash64(label));
	pack_raw(&packer, label.data, label.size);
	const enum status status = engine_file_replace(shared, shared->dir, name, temporary_name, content);
	buffer_unref(content);
	return status;
}

enum status engine_label_write(struct engine_shared *shared, uint64_t id, struct bytes label)
{
	struct label_writer writer;
	writer_begin(shared, id, &writer);
	const enum status status = store(shared, id, label);
	writer_end(shared, &writer);
	return status;
}

static enum status check(struct bytes content, struct buffer **label)
{
	struct unpacker unpacker;
	if (content.size <= CHECK_SIZE || content.size > CHECK_SIZE + LABEL_SIZE_MAX)
		return STATUS_CORRUPT;
	unpack_init(&unpacker, content);
	const uint64_t expected = unpack_u64(&unpacker);
	const struct bytes bytes = unpack_raw(&unpacker, content.size - CHECK_SIZE);
	if (expected != hash64(bytes))
		return STATUS_CORRUPT;
	*label = buffer_copy(bytes);
	return *label ? STATUS_OK : STATUS_NO_MEMORY;
}

enum status engine_label_read(struct engine_shared *shared, uint64_t id, struct buffer **label)
{
	char path[ENGINE_PATH_MAX];
	struct buffer *content;
	*label = NULL;
	engine_path(shared, id, ".label", path);
	enum status status = engine_file_read(shared, path, CHECK_SIZE + LABEL_SIZE_MAX, &content);
	if (status == STATUS_OK)
		status = check(buffer_bytes(content), label);
	buffer_unref(content);
	return status;
}

static enum status reencrypt(struct engine_shared *shared, uint64_t id)
{
	char path[ENGINE_PATH_MAX];
	struct engine_file file;
	struct buffer *label = NULL;
	engine_path(shared, id, ".label.new", path);
	enum status status = disk_remove(path); /* A crash may have left it. */
	if (status == STATUS_OK)
		status = disk_sync_dir(shared->dir);
	engine_path(shared, id, ".label", path);
	if (status == STATUS_OK || status == STATUS_NOT_FOUND)
		status = engine_file_inspect(path, &file);
	if (status != STATUS_OK || file.key == engine_key_for(shared, path))
		return status == STATUS_NOT_FOUND ? STATUS_OK : status;
	status = engine_label_read(shared, id, &label);
	if (status == STATUS_OK)
		status = store(shared, id, buffer_bytes(label));
	buffer_unref(label);
	return status;
}

enum status engine_label_reencrypt(struct engine_shared *shared, uint64_t id)
{
	struct label_writer writer;
	writer_begin(shared, id, &writer);
	const enum status status = reencrypt(shared, id);
	writer_end(shared, &writer);
	return status;
}

/* Without its engine a label says nothing. The directory is synced by whoever goes on. */
enum status engine_label_remove(struct engine_shared *shared, uint64_t id)
{
	static const char *const names[] = { ".label", ".label.new" };
	for (unsigned i = 0; i < 2; i++) {
		char path[ENGINE_PATH_MAX];
		engine_path(shared, id, names[i], path);
		enum status status = disk_remove(path);
		if (status != STATUS_OK && status != STATUS_NOT_FOUND)
			return status;
	}
	return STATUS_OK;
}
