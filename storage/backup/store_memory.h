/* An object store in memory, with fault injection, for tests and the simulator. Listings are sorted. */
#ifndef DOMICILE_STORAGE_BACKUP_STORE_MEMORY_H
#define DOMICILE_STORAGE_BACKUP_STORE_MEMORY_H

#include "base/buffer.h"
#include "storage/backup/store.h"

enum backup_call { BACKUP_CALL_PUT, BACKUP_CALL_PUT_DONE, BACKUP_CALL_GET, BACKUP_CALL_LIST, BACKUP_CALL_REMOVE };

/* The objects, which outlive the stores that are opened on them. Start with all fields zero. Not thread-safe. */
struct backup_memory {
	/* If set, anything but OK fails the call. A failure at PUT_DONE leaves the object stored. */
	enum status (*fault)(void *arg, enum backup_call call, const char *name);
	void *fault_arg;
	uint64_t capacity; /* A put that would take `size` above this fails with NO_SPACE; 0: no limit. */
	uint64_t now_us;   /* The modification time of new objects. */
	uint64_t size;	   /* Bytes stored. */
	struct backup_memory_object {
		char name[BACKUP_NAME_MAX];
		struct buffer *content;
		uint64_t modified_us;
	} * objects; /* Sorted by name. */
	size_t count;
};

struct backup_store *backup_memory_open(struct backup_memory *memory) MUST; /* NULL: out of memory. */
struct backup_memory_object *backup_memory_find(const struct backup_memory *memory, const char *name);
void backup_memory_clear(struct backup_memory *memory); /* Frees all objects. */

#endif
