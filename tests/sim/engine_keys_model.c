/* storage/engine/engine_encryption.h for the simulator. */
#include "tests/sim/engine_keys_model.h"

#include <assert.h>
#include <stdlib.h>

#include "base/array.h"
#include "storage/engine/engine_kept.h"

enum { BYTES_PER_KEY = 4096, LABEL_BYTES = 128 }; /* What engine_key_usage() reports. */

struct declared_policy {
	uint64_t id, policy;
};

static struct data_keys *keys_of(struct engine_shared *shared)
{
	return engine_model_protection(shared)->keys;
}

static struct declared_policy *find_declared(const struct protection *protection, uint64_t id)
{
	for (size_t i = 0; i < protection->count; i++)
		if (protection->declared[i].id == id)
			return &protection->declared[i];
	return NULL;
}

void engine_protect(struct engine_shared *shared, uint64_t id, uint64_t policy)
{
	struct protection *protection = engine_model_protection(shared);
	struct declared_policy *known = find_declared(protection, id), entry = { id, policy };

	if (known != NULL)
		*known = entry;
	else if (!ARRAY_APPEND(protection->declared, protection->count, entry))
		abort();
}

void model_keys_forget(struct engine_shared *shared, uint64_t id)
{
	struct protection *protection = engine_model_protection(shared);
	struct declared_policy *known = find_declared(protection, id);

	if (known != NULL)
		*known = protection->declared[--protection->count];
}

enum status engine_stored_policy(struct engine_shared *shared, uint64_t id, uint64_t *policy)
{
	const struct file_keys *files = engine_model_file_keys(shared, id);
	bool unknown = false;

	*policy = NODE_POLICY;
	if (files == NULL)
		return STATUS_NOT_FOUND;
	for (uint32_t i = 0; i < files->count; i++) {
		struct data_key key;

		if (!data_keys_find(keys_of(shared), files->ids[i], &key))
			unknown = unknown || files->ids[i] != DATA_KEY_NONE;
		else if (key.policy != NODE_POLICY)
			*policy = key.policy;
	}
	return unknown && *policy == NODE_POLICY ? STATUS_KEY_UNAVAILABLE : STATUS_OK;
}

static uint32_t key_for_writing(struct engine_shared *shared, uint64_t id)
{
	const struct declared_policy *declared = find_declared(engine_model_protection(shared), id);
	uint64_t policy = declared ? declared->policy : NODE_POLICY;

	if (declared == NULL && engine_stored_policy(shared, id, &policy) != STATUS_OK)
		policy = NODE_POLICY;
	return data_keys_for_writing(keys_of(shared), policy);
}

static bool is_locked(struct engine_shared *shared, uint32_t id)
{
	struct data_key key;

	return id != DATA_KEY_NONE && !(data_keys_find(keys_of(shared), id, &key) && key.unlocked);
}

bool model_keys_locked(struct engine_shared *shared, uint64_t id)
{
	const struct file_keys *files = engine_model_file_keys(shared, id);

	for (uint32_t i = 0; files != NULL && i < files->count; i++)
		if (is_locked(shared, files->ids[i]))
			return true;
	return is_locked(shared, key_for_writing(shared, id));
}

static void add_key(struct file_keys *files, uint32_t key)
{
	for (uint32_t i = 0; i < files->count; i++)
		if (files->ids[i] == key)
			return;
	assert(files->count < FILE_KEYS_MAX);
	files->ids[files->count++] = key;
}

void model_keys_use(struct engine_shared *shared, uint64_t id)
{
	struct file_keys *files = engine_model_file_keys(shared, id);

	if (files == NULL)
		return;
	if (files->count == 1 && files->ids[0] == data_keys_for_writing(keys_of(shared), NODE_POLICY) &&
		files->ids[0] == DATA_KEY_NONE)
		return;				/* Most runs have no keys, and every read comes here. */
	assert(!model_keys_locked(shared, id)); /* It is in use, so no key of its files is locked or retired. */
	add_key(files, key_for_writing(shared, id));
}

void model_keys_replace(struct engine_shared *shared, uint64_t id, uint64_t from)
{
	struct file_keys *files = engine_model_file_keys(shared, id);
	struct file_keys next = { 0 };

	if (files == NULL)
		return;
	if (from != id)
		next = *engine_model_file_keys(shared, from);
	add_key(&next, key_for_writing(shared, from));
	next.label = files->label;
	*files = next;
}

bool model_keys_label_locked(struct engine_shared *shared, uint64_t id)
{
	const struct file_keys *files = engine_model_file_keys(shared, id);

	return files != NULL && is_locked(shared, files->label);
}

void model_keys_label_written(struct engine_shared *shared, uint64_t id)
{
	struct file_keys *files = engine_model_file_keys(shared, id);

	files->label = data_keys_for_writing(keys_of(shared), NODE_POLICY);
	assert(!is_locked(shared, files->label));
}

static bool has_label(struct engine_shared *shared, uint64_t id)
{
	struct buffer *label = NULL;
	const enum status status = engine_label_read(shared, id, &label);

	buffer_unref(label);
	return status != STATUS_NOT_FOUND;
}

enum status engine_key_usage_by_kind(
	struct engine_shared *shared, uint64_t id, key_usage_fn *fn, key_usage_fn *label_fn, void *arg)
{
	const struct file_keys *files = engine_model_file_keys(shared, id);

	for (uint32_t i = 0; files != NULL && i < files->count; i++)
		fn(arg, files->ids[i], BYTES_PER_KEY);
	if (files != NULL && has_label(shared, id))
		label_fn(arg, files->label, LABEL_BYTES);
	return STATUS_OK;
}

enum status engine_key_usage(struct engine_shared *shared, uint64_t id, key_usage_fn *fn, void *arg)
{
	return engine_key_usage_by_kind(shared, id, fn, fn, arg);
}

/* Unlike this one, the real function may leave deleted rows in files that are current. */
enum status engine_reencrypt_run(struct engine *engine)
{
	struct engine_shared *shared = engine_model_shared(engine);
	const uint64_t id = engine_id(engine);
	const enum status status = engine_compact_run(engine);

	if (status != STATUS_OK || engine_model_file_keys(shared, id) == NULL)
		return status;
	model_keys_replace(shared, id, id);
	model_keys_label_written(shared, id);
	return engine_kept_remove(shared, id, "re-encryption");
}

enum status engine_encryption_self_test(struct engine_shared *shared)
{
	const uint32_t key = data_keys_for_writing(keys_of(shared), NODE_POLICY);

	return key == DATA_KEY_NONE || is_locked(shared, key) ? STATUS_KEY_UNAVAILABLE : STATUS_OK;
}
