/* What the engine model needs from engine_keys_model.c. Rows are not encrypted there: an engine only remembers which
 * data keys its files would need. */
#ifndef DOMICILE_TESTS_SIM_ENGINE_KEYS_MODEL_H
#define DOMICILE_TESTS_SIM_ENGINE_KEYS_MODEL_H

#include "storage/engine/engine_encryption.h"

enum { FILE_KEYS_MAX = 64 };

/* Survives a crash. */
struct file_keys {
	uint32_t ids[FILE_KEYS_MAX]; /* Oldest first. May include DATA_KEY_NONE. */
	uint32_t count;
	uint32_t label;
};

/* Belongs to an engine_shared, which frees `declared`. */
struct protection {
	struct data_keys *keys;
	struct declared_policy *declared;
	size_t count;
};

/* The engine model supplies these three. The first returns NULL if the engine does not exist or the node has crashed.
 */
struct file_keys *engine_model_file_keys(struct engine_shared *shared, uint64_t id);
struct protection *engine_model_protection(struct engine_shared *shared);
struct engine_shared *engine_model_shared(struct engine *engine);

void model_keys_forget(struct engine_shared *shared, uint64_t id); /* Undoes engine_protect(). */
bool model_keys_locked(struct engine_shared *shared, uint64_t id); /* Its files or its next file lack their key. */
/* Aborts if the engine's keys are locked. Otherwise it now has a file under its policy's active key. */
void model_keys_use(struct engine_shared *shared, uint64_t id);
/* The engine's files were replaced by new ones, and by links to those of engine `from` unless that is `id`. */
void model_keys_replace(struct engine_shared *shared, uint64_t id, uint64_t from);
bool model_keys_label_locked(struct engine_shared *shared, uint64_t id);
void model_keys_label_written(struct engine_shared *shared, uint64_t id);

#endif
