/* Which data key each engine's new files get, and which keys its existing files need. The ID in a directory's name
 * selects the policy, so snapshots and checkpoints follow their engine. Any thread. */
#include "storage/engine/engine_internal.h"

#include <stdlib.h>
#include <string.h>

#include "base/hash.h"
#include "storage/small_file.h"

struct engine_policy {
	struct hash_link link;
	uint64_t id, policy;
	bool declared; /* By engine_protect(). Otherwise the engine's files named the policy. */
};

void engine_keys_init(struct engine_keys *keys, struct data_keys *data)
{
	*keys = (struct engine_keys){ .data = data };
	pthread_mutex_init(&keys->lock, NULL);
	pthread_rwlock_init(&keys->headers, NULL);
}

void engine_keys_deinit(struct engine_keys *keys)
{
	HASH_TABLE_EACH_SAFE(link, &keys->policies)
	{
		hash_table_remove(&keys->policies, link);
		free(LIST_ENTRY(link, struct engine_policy, link));
	}
	hash_table_deinit(&keys->policies);
	pthread_rwlock_destroy(&keys->headers);
	pthread_mutex_destroy(&keys->lock);
}

static uint64_t hash_of(uint64_t id)
{
	return hash64(bytes_of(&id, sizeof(id)));
}

static struct engine_policy *find_policy(const struct engine_keys *keys, uint64_t id)
{
	for (struct hash_link *link = hash_table_find(&keys->policies, hash_of(id)); link != NULL;
		link = hash_table_find_next(link)) {
		struct engine_policy *entry = LIST_ENTRY(link, struct engine_policy, link);

		if (entry->id == id)
			return entry;
	}
	return NULL;
}

static void set_policy(struct engine_keys *keys, uint64_t id, uint64_t policy, bool declared)
{
	pthread_mutex_lock(&keys->lock);
	struct engine_policy *entry = find_policy(keys, id);
	if (entry == NULL && hash_table_reserve(&keys->policies, 1) && (entry = calloc(1, sizeof(*entry))) != NULL) {
		entry->id = id;
		hash_table_add(&keys->policies, &entry->link, hash_of(id));
	}
	if (entry == NULL) {
		keys->incomplete = true;
	} else if (declared || !entry->declared) {
		entry->policy = policy;
		entry->declared = declared;
	}
	pthread_mutex_unlock(&keys->lock);
}

void engine_protect(struct engine_shared *shared, uint64_t id, uint64_t policy)
{
	set_policy(&shared->keys, id, policy, true);
}

void engine_keys_forget(struct engine_keys *keys, uint64_t id)
{
	pthread_mutex_lock(&keys->lock);
	struct engine_policy *entry = find_policy(keys, id);
	if (entry != NULL)
		hash_table_remove(&keys->policies, &entry->link);
	pthread_mutex_unlock(&keys->lock);
	free(entry);
}

bool engine_encrypts(struct engine_shared *shared)
{
	return data_keys_for_writing(shared->keys.data, NODE_POLICY) != DATA_KEY_NONE;
}

/* False if engine_protect() may have been called for the path's engine, and ran out of memory. */
static bool policy_of(struct engine_shared *shared, const char *path, uint64_t *policy)
{
	const size_t length = strlen(shared->dir);
	const char *suffix;
	uint64_t id;

	*policy = NODE_POLICY;
	if (strncmp(path, shared->dir, length) != 0)
		return false;
	if (!engine_name_parse(path + length + 1, &id, &suffix) || strncmp(suffix, ".label", strlen(".label")) == 0)
		return true;
	pthread_mutex_lock(&shared->keys.lock);
	const struct engine_policy *entry = find_policy(&shared->keys, id);
	const bool known = !shared->keys.incomplete || (entry != NULL && entry->declared);
	if (entry != NULL)
		*policy = entry->policy;
	pthread_mutex_unlock(&shared->keys.lock);
	return known;
}

uint32_t engine_key_for(struct engine_shared *shared, const char *path)
{
	uint64_t policy;

	return policy_of(shared, path, &policy) ? data_keys_for_writing(shared->keys.data, policy) : DATA_KEY_NONE;
}

enum status engine_may_write(struct engine_shared *shared, const char *path)
{
	struct data_key key;

	if (!engine_encrypts(shared))
		return STATUS_OK;
	const bool found = data_keys_find(shared->keys.data, engine_key_for(shared, path), &key);
	return found && key.unlocked ? STATUS_OK : STATUS_KEY_UNAVAILABLE;
}

/* --- existing files ------------------------------------------------------------------------------------------- */

struct survey {
	struct data_keys *keys;
	uint64_t policy;
	bool locked, unknown; /* Some file has such a key. */
};

/* A crash can bring back a deleted file whose key has been retired, or leave a new one with half a header. RocksDB
 * deletes both, and fails if it needs them. */
static enum status survey_file(void *arg, const struct engine_file *file)
{
	struct survey *survey = arg;
	struct data_key key;

	if (file->key == DATA_KEY_NONE)
		return STATUS_OK;
	if (!data_keys_find(survey->keys, file->key, &key)) {
		survey->unknown = survey->unknown || !data_keys_retired(survey->keys, file->key);
		return STATUS_OK;
	}
	survey->locked = survey->locked || !key.unlocked;
	/* CURRENT is written last, so it decides between two policies. */
	if (key.policy != NODE_POLICY && (survey->policy == NODE_POLICY || strcmp(file->name, "CURRENT") == 0))
		survey->policy = key.policy;
	return STATUS_OK;
}

/* Each change of the list of tables rewrites CURRENT. While that is plain text, no file that is needed is encrypted. */
static bool was_never_encrypted(const char *dir)
{
	char path[ENGINE_PATH_MAX];
	struct engine_file current;

	return small_file_path(dir, "CURRENT", path) == STATUS_OK && engine_file_inspect(path, &current) == STATUS_OK &&
	       current.key == DATA_KEY_NONE && !current.damaged;
}

static enum status survey_dir(struct engine_shared *shared, const char *dir, struct survey *survey)
{
	*survey = (struct survey){ .keys = shared->keys.data, .policy = NODE_POLICY };
	if (!engine_encrypts(shared) && was_never_encrypted(dir)) /* Spares a node without keys a read per table. */
		return STATUS_OK;
	return engine_files_each(dir, survey_file, survey);
}

enum status engine_stored_policy(struct engine_shared *shared, uint64_t id, uint64_t *policy)
{
	char dir[ENGINE_PATH_MAX];
	struct survey survey;

	engine_path(shared, id, "", dir);
	const enum status status = survey_dir(shared, dir, &survey);
	*policy = survey.policy;
	return status == STATUS_OK && survey.unknown && survey.policy == NODE_POLICY ? STATUS_KEY_UNAVAILABLE : status;
}

enum status engine_keys_check(struct engine_shared *shared, const char *dir)
{
	struct survey survey;
	const char *suffix;
	uint64_t id;
	const enum status status = survey_dir(shared, dir, &survey);

	if (status != STATUS_OK && status != STATUS_NOT_FOUND)
		return status;
	if (survey.locked || survey.unknown)
		return STATUS_KEY_UNAVAILABLE;
	if (engine_encrypts(shared) && engine_name_parse(strrchr(dir, '/') + 1, &id, &suffix) && *suffix == '\0')
		set_policy(&shared->keys, id, survey.policy, false);
	return engine_may_write(shared, dir);
}

enum status engine_keys_check_id(struct engine_shared *shared, uint64_t id)
{
	char dir[ENGINE_PATH_MAX];

	engine_path(shared, id, "", dir);
	return engine_keys_check(shared, dir);
}

enum status engine_files_of(struct engine_shared *shared, uint64_t id, engine_file_fn *fn, void *arg)
{
	/* In the order of their renames, so that a rename meanwhile does not hide a file. */
	static const char *const dirs[] = { ".checkpoint.tmp", ".checkpoint", ".incoming", ".ready", "", ".removing",
		ENGINE_KEPT_SUFFIX, ENGINE_KEPT_REMOVING_SUFFIX };
	static const char *const labels[] = { ".label.new", ".label" };
	char path[ENGINE_PATH_MAX];
	struct engine_file file;

	/* Waits for the headers of files whose key was chosen before the call. */
	pthread_rwlock_wrlock(&shared->keys.headers);
	pthread_rwlock_unlock(&shared->keys.headers);
	for (size_t i = 0; i < sizeof(dirs) / sizeof(dirs[0]); i++) {
		engine_path(shared, id, dirs[i], path);
		const enum status status = engine_files_each(path, fn, arg);

		if (status != STATUS_OK && status != STATUS_NOT_FOUND)
			return status;
	}
	for (size_t i = 0; i < sizeof(labels) / sizeof(labels[0]); i++) {
		engine_path(shared, id, labels[i], path);
		enum status status = engine_file_inspect(path, &file);

		if (status == STATUS_OK && file.stored_size > 0)
			status = fn(arg, &file);
		if (status != STATUS_OK && status != STATUS_NOT_FOUND)
			return status;
	}
	return STATUS_OK;
}

struct usage {
	key_usage_fn *fn, *label_fn;
	void *arg;
};

static enum status report_usage(void *arg, const struct engine_file *file)
{
	const struct usage *usage = arg;
	key_usage_fn *fn = strstr(file->name, ".label") != NULL ? usage->label_fn : usage->fn;

	if (!file->damaged)
		fn(usage->arg, file->key, file->stored_size);
	return file->unreadable ? STATUS_IO : STATUS_OK; /* The error may pass, so its key must not be retired. */
}

enum status engine_key_usage_by_kind(
	struct engine_shared *shared, uint64_t id, key_usage_fn *fn, key_usage_fn *label_fn, void *arg)
{
	return engine_files_of(shared, id, report_usage, &(struct usage){ fn, label_fn, arg });
}

enum status engine_key_usage(struct engine_shared *shared, uint64_t id, key_usage_fn *fn, void *arg)
{
	return engine_key_usage_by_kind(shared, id, fn, fn, arg);
}
