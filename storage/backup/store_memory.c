/* See storage/backup/store_memory.h. */
#include "storage/backup/store_memory.h"

#include <stdio.h>

#include "base/array.h"

struct memory_store {
	struct backup_store store;
	struct backup_memory *memory;
};

static struct backup_memory *memory_of(struct backup_store *store)
{
	return ((struct memory_store *)store)->memory;
}

/* The position of the first object whose name is not below `name`. */
static size_t lower_bound(const struct backup_memory *memory, const char *name)
{
	size_t low = 0, high = memory->count;

	while (low < high) {
		size_t middle = low + (high - low) / 2;

		if (strcmp(memory->objects[middle].name, name) < 0)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

struct backup_memory_object *backup_memory_find(const struct backup_memory *memory, const char *name)
{
	size_t at = lower_bound(memory, name);

	return at < memory->count && strcmp(memory->objects[at].name, name) == 0 ? &memory->objects[at] : NULL;
}

static enum status inject(
	const struct backup_memory *memory, enum backup_call call, const char *name, struct backup_error *error)
{
	enum status status = memory->fault ? memory->fault(memory->fault_arg, call, name) : STATUS_OK;

	return status == STATUS_OK ? status : backup_fail(error, status, "%s: %s", name, status_text(status));
}

static struct backup_memory_object *insert(struct backup_memory *memory, const char *name)
{
	size_t at = lower_bound(memory, name);

	if (!ARRAY_MAKE_ROOM(memory->objects, memory->count))
		return NULL;
	struct backup_memory_object *object = &memory->objects[at];

	memmove(object + 1, object, (memory->count++ - at) * sizeof(*object));
	*object = (struct backup_memory_object){ 0 };
	snprintf(object->name, sizeof(object->name), "%s", name);
	return object;
}

static enum status memory_put(
	struct backup_store *store, const char *name, struct bytes data, struct backup_error *error)
{
	struct backup_memory *memory = memory_of(store);
	enum status status = inject(memory, BACKUP_CALL_PUT, name, error);

	if (status != STATUS_OK)
		return status;
	struct backup_memory_object *object = backup_memory_find(memory, name);
	uint64_t size = memory->size - (object ? object->content->size : 0) + data.size;

	if (memory->capacity != 0 && size > memory->capacity)
		return backup_fail(error, STATUS_NO_SPACE, "cannot write %s: the target is full", name);
	struct buffer *content = buffer_copy(data);

	if (content && !object)
		object = insert(memory, name);
	if (!content || !object) {
		buffer_unref(content);
		return backup_no_memory(error);
	}
	buffer_unref(object->content);
	object->content = content;
	object->modified_us = memory->now_us;
	memory->size = size;
	return inject(memory, BACKUP_CALL_PUT_DONE, name, error);
}

static enum status memory_get(
	struct backup_store *store, const char *name, struct backup_range *range, struct backup_error *error)
{
	enum status status = inject(memory_of(store), BACKUP_CALL_GET, name, error);
	const struct backup_memory_object *object = backup_memory_find(memory_of(store), name);

	if (status != STATUS_OK)
		return status;
	if (!object)
		return backup_fail(error, STATUS_NOT_FOUND, "object %s is missing", name);
	if (range->offset < object->content->size) {
		size_t left = object->content->size - range->offset;

		range->size = left < range->capacity ? left : range->capacity;
		memcpy(range->data, object->content->data + range->offset, range->size);
	}
	return STATUS_OK;
}

static enum status memory_list(struct backup_store *store, const char *prefix, const char *after,
	backup_entry_fn *visit, void *arg, struct backup_error *error)
{
	const struct backup_memory *memory = memory_of(store);
	enum status status = inject(memory, BACKUP_CALL_LIST, prefix, error);

	for (size_t at = lower_bound(memory, prefix); at < memory->count && status == STATUS_OK; at++) {
		const struct backup_memory_object *object = &memory->objects[at];

		if (strcmp(object->name, after) <= 0)
			continue;
		if (!bytes_starts_with(bytes_text(object->name), bytes_text(prefix)))
			break;
		status = visit(
			arg, &(struct backup_entry){ object->name, object->content->size, object->modified_us }, error);
	}
	return status;
}

static enum status memory_remove(struct backup_store *store, const char *name, struct backup_error *error)
{
	struct backup_memory *memory = memory_of(store);
	enum status status = inject(memory, BACKUP_CALL_REMOVE, name, error);
	struct backup_memory_object *object = backup_memory_find(memory, name);

	if (status != STATUS_OK || !object)
		return status;
	memory->size -= object->content->size;
	buffer_unref(object->content);
	memory->count--;
	memmove(object, object + 1, (memory->count - (size_t)(object - memory->objects)) * sizeof(*object));
	return STATUS_OK;
}

static void memory_close(struct backup_store *store)
{
	free(store);
}

struct backup_store *backup_memory_open(struct backup_memory *memory)
{
	static const struct backup_store_ops ops = {
		.put = memory_put,
		.get = memory_get,
		.list = memory_list,
		.remove = memory_remove,
		.close = memory_close,
	};
	struct memory_store *opened = calloc(1, sizeof(*opened));

	if (!opened)
		return NULL;
	opened->store.ops = &ops;
	opened->store.read_size = 64 << 10;
	opened->store.fan_in = 4;
	opened->memory = memory;
	return &opened->store;
}

void backup_memory_clear(struct backup_memory *memory)
{
	for (size_t i = 0; i < memory->count; i++)
		buffer_unref(memory->objects[i].content);
	free(memory->objects);
	memory->objects = NULL;
	memory->count = 0;
	memory->size = 0;
}
