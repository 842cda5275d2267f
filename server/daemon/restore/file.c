/* See run.h. A job's file has its request, which may name a prefix, and its progress at the last checkpoint.
 * Version 2 appends the epoch of its assignment, which only a job at feature level 3 has. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "server/daemon/restore/run.h"
#include "storage/encryption/private_file.h"

#define SUFFIX ".job"
enum { NAME_SIZE = 32 + POLICY_NAME_MAX, CONTENT_MAX = 2048 };
static const struct small_file job_format = { .magic = "DOMRESTO", .version = 2 };

static void name_file(const struct restore_request *request, const char *suffix, char name[NAME_SIZE])
{
	snprintf(name, NAME_SIZE, "%016" PRIx64 "-%016" PRIx64 "%s", request->id,
		hash64(bytes_text(request->source.policy)), suffix);
}

/* Releases of level 2 replay rows in another order, so a checkpoint in a file that they read or wrote means nothing. */
static void drop_checkpoint(struct restore_progress *progress)
{
	if (restore_has_ended(progress))
		return;
	progress->position = 0;
	memset(progress->counts, 0, sizeof(progress->counts));
}

enum status restore_file_store(const struct restore_job *job, const struct restore_progress *progress)
{
	char name[NAME_SIZE], temporary_name[NAME_SIZE];
	struct small_file format = job_format;
	uint8_t content[CONTENT_MAX];
	struct packer packer;

	if (job->request.mode != RESTORE_WRITE)
		return STATUS_OK;
	name_file(&job->request, SUFFIX, name);
	name_file(&job->request, ".new", temporary_name);
	format.name = name;
	format.temporary_name = temporary_name;
	pack_init(&packer, content, sizeof(content));
	restore_request_encode(&job->request, &packer);
	const uint64_t epoch = job->epoch;
	struct restore_progress stored = *progress;
	if (epoch == 0)
		drop_checkpoint(&stored);
	restore_progress_encode(&stored, &packer);
	if (epoch != 0)
		pack_u64(&packer, epoch);
	else
		format.version = 1;
	assert(!packer.overflow);
	return private_file_store(&format, job->dir, job->data_keys, pack_result(&packer));
}

enum status restore_file_load(const char *dir, const char *name, struct restore_job *job)
{
	const char *suffix = strrchr(name, '.');
	char temporary_name[NAME_SIZE];
	struct small_file format = job_format;
	struct buffer *content = NULL;
	struct unpacker unpacker;

	if (suffix == NULL || strcmp(suffix, SUFFIX) != 0)
		return STATUS_NOT_FOUND;
	snprintf(temporary_name, sizeof(temporary_name), "%.*s.new", (int)(suffix - name), name);
	format.name = name;
	format.temporary_name = temporary_name;
	const enum status status = private_file_load(&format, dir, job->data_keys, &content);
	if (status != STATUS_OK)
		return status;
	unpack_init(&unpacker, buffer_bytes(content));
	restore_request_decode(&unpacker, &job->request);
	restore_progress_decode(&unpacker, &job->progress);
	const size_t rest = unpacker.size - unpacker.at;
	if (rest == sizeof(uint64_t))
		job->epoch = unpack_u64(&unpacker);
	else if (rest > sizeof(uint64_t)) /* An earlier release listed the writes that it had yet to check. */
		snprintf(job->progress.cause, sizeof(job->progress.cause), "%s",
			"it ended under an earlier release, and may have brought back keys that were erased while it "
			"ran; check those keys");
	if (job->epoch == 0)
		drop_checkpoint(&job->progress);
	buffer_unref(content);
	return unpacker.bad ? STATUS_CORRUPT : STATUS_OK;
}

enum status restore_file_remove(const struct restore_job *job)
{
	char name[NAME_SIZE], temporary_name[NAME_SIZE];

	if (job->request.mode != RESTORE_WRITE)
		return STATUS_OK;
	name_file(&job->request, SUFFIX, name);
	name_file(&job->request, ".new", temporary_name);
	return private_file_remove(&(struct small_file){ .name = name, .temporary_name = temporary_name }, job->dir);
}
