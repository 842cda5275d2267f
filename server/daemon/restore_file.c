/* See restore_run.h. A job's file has its request and its progress at the last checkpoint, and no user data.
 * If the job ended unsettled, what it wrote follows. */
#include <inttypes.h>
#include <stdio.h>

#include "server/daemon/restore_run.h"
#include "storage/backup/array.h"
#include "storage/small_file.h"

#define SUFFIX ".job"
enum { NAME_SIZE = 32 + POLICY_NAME_MAX, CONTENT_MAX = 2048 };
static const struct small_file job_format = { .magic = "DOMRESTO", .version = 1 };

static void name_file(const struct restore_request *request, const char *suffix, char name[NAME_SIZE])
{
	snprintf(name, NAME_SIZE, "%016" PRIx64 "-%016" PRIx64 "%s", request->id,
		hash64(bytes_text(request->source.policy)), suffix);
}

enum status restore_file_store(const struct restore_job *job, const struct restore_progress *progress)
{
	char name[NAME_SIZE], temporary_name[NAME_SIZE];
	struct small_file format = job_format;
	struct packer packer;

	if (job->request.mode != RESTORE_WRITE)
		return STATUS_OK;
	name_file(&job->request, SUFFIX, name);
	name_file(&job->request, ".new", temporary_name);
	format.name = name;
	format.temporary_name = temporary_name;
	const size_t capacity = CONTENT_MAX + job->written.count * sizeof(*job->written.versions);
	pack_init(&packer, malloc(capacity), capacity);
	if (packer.data == NULL)
		return STATUS_NO_MEMORY;
	restore_request_encode(&job->request, &packer);
	restore_progress_encode(progress, &packer);
	if (job->unsettled && restore_has_ended(progress)) {
		pack_u64(&packer, job->reached);
		pack_u8(&packer, job->written.incomplete);
		for (size_t i = 0; i < job->written.count; i++)
			pack_u64(&packer, job->written.versions[i]);
	}
	assert(!packer.overflow);
	const enum status status = small_file_store(&format, job->dir, pack_result(&packer));
	free(packer.data);
	return status;
}

static void decode_written(struct unpacker *unpacker, struct restore_job *job)
{
	job->unsettled = true;
	job->reached = unpack_u64(unpacker);
	job->written.incomplete = unpack_u8(unpacker) != 0;
	while (!unpacker->bad && !unpack_end(unpacker)) {
		const uint64_t version = unpack_u64(unpacker);

		job->written.incomplete |= !BACKUP_APPEND(job->written.versions, job->written.count, version);
	}
}

enum status restore_file_load(const char *dir, const char *name, struct restore_job *job)
{
	const char *suffix = strrchr(name, '.');
	struct small_file format = job_format;
	struct buffer *content = NULL;
	struct unpacker unpacker;

	if (suffix == NULL || strcmp(suffix, SUFFIX) != 0)
		return STATUS_NOT_FOUND;
	format.name = name;
	const enum status status = small_file_load(&format, dir, &content);
	if (status != STATUS_OK)
		return status;
	unpack_init(&unpacker, buffer_bytes(content));
	restore_request_decode(&unpacker, &job->request);
	restore_progress_decode(&unpacker, &job->progress);
	if (!unpack_end(&unpacker))
		decode_written(&unpacker, job);
	buffer_unref(content);
	return unpack_end(&unpacker) ? STATUS_OK : STATUS_CORRUPT;
}

enum status restore_file_remove(const struct restore_job *job)
{
	char name[NAME_SIZE], path[DISK_PATH_MAX + NAME_SIZE];

	if (job->request.mode != RESTORE_WRITE)
		return STATUS_OK;
	name_file(&job->request, SUFFIX, name);
	snprintf(path, sizeof(path), "%s/%s", job->dir, name);
	return disk_remove(path);
}
