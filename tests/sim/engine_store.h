/* What the modelled engines have on disk and in memory. Only the engine_*.c files use it. */
#ifndef DOMICILE_TESTS_SIM_ENGINE_STORE_H
#define DOMICILE_TESTS_SIM_ENGINE_STORE_H

#include "base/list.h"
#include "tests/sim/engine_keys_model.h"
#include "tests/sim/engine_model.h"
#include "tests/sim/engine_table.h"

/* What is on the modelled disk under one id. */
struct stored {
	struct list link;
	uint64_t id;
	struct table *flushed;		  /* survives a crash; NULL: was created and never flushed */
	struct row **stale;		  /* rows of tables before it: on the disk until a compaction */
	size_t stale_count, stale_marked; /* the first so many */
	struct buffer *label;
	bool label_damaged;
	struct engine *open;
	bool damaged;		   /* until another state is installed */
	struct stored *checkpoint; /* NULL if there is none. It is on no shelf. */
	struct file_keys keys;
	bool condemned;	    /* Its rows are to be kept when another state is installed. */
	struct table *kept; /* NULL if there is no kept copy. */
};

struct shelf { /* one data directory */
	struct list link;
	char dir[256];
	struct list engines, installs;
	uint64_t generation; /* +1 with each crash: handles of before are dead */
	int failing;
	bool links_fail;
};

struct engine_shared {
	struct shelf *shelf;
	uint64_t generation, write_buffer_size;
	struct protection protection;
};

struct engine {
	struct engine_shared *shared;
	uint64_t id;
	struct table *table;
	uint64_t flushed, dirty; /* dirty: bytes applied since */
	bool flushing, stuck;	 /* stuck: a flush found the disk full */
	bool exhausts_flush;
	bool compacting;
	bool detached; /* An install is replacing it. */
	bool damaged;  /* something has met the damage */
	bool condemned;
	uint64_t calls;
	struct table *begun; /* the state when the flush began */
	uint64_t begun_dirty;
	struct table *deleted; /* The keys that were deleted since the last compaction; NULL if they are unknown. */
};

struct operation {
	bool deletes;
	struct row *row;
	bool is_new;
};
struct engine_batch {
	struct operation *operations;
	size_t count, capacity, size;
	size_t reported; /* Operations that engine_model_new_writes() has passed. */
};

extern uint64_t engine_condemnations;

struct shelf *shelf_of(const char *dir);
struct stored *stored_find(const struct shelf *shelf, uint64_t id);
struct stored *stored_add(struct shelf *shelf, uint64_t id);
void stored_forget_stale(struct stored *stored);
/* Replaces the flushed table. Rows that the new one lacks stay on the disk until a compaction. */
void stored_flush(struct stored *stored, struct table *table);
void stored_free_checkpoint(struct stored *of);
void stored_free(struct stored *stored);
bool shared_is_dead(const struct engine_shared *shared);
/* Flushed rows are read at intervals that depend on the applied index, so any kind of call can meet the damage. */
bool engine_meets_damage(struct engine *engine);

#endif
