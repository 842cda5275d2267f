/* The last rounds of a job's deletion. Each reads some of the subject's aliases, has the directory update or delete
 * their index rows, and only then deletes their text rows. The subject's keys are gone by then, so a directory that is
 * down does not keep them. */
#include "base/time_units.h"
#include "policy/subject/alias.h"
#include "server/node/subject/alias_secret.h"
#include "server/node/subject/runner.h"
#include "server/node/subject/subject_jobs.h"
#include "wire/alias.h"

enum { SECRET_POLL_MS = 100 };

static_assert((int)ALIAS_ROWS_MAX <= (int)JOB_CALLS_MAX, "each alias of a round has a call");

static void start_read(struct job *job)
{
	uint8_t key[LARGE_KEY_SIZE];
	const struct bytes prefix = alias_rows_prefix(buffer_bytes(job->name), key);

	job->aliases = subject_read_new(READ_ALIASES);
	job->failed = job->aliases == NULL;
	if (!job->failed)
		subject_read_start(job->aliases, job->runner->node, job->runner->hosted, &prefix, bytes_of(NULL, 0));
}

static void start_steps(struct job *job)
{
	struct node *node = job->runner->node;

	if (!alias_secret_ready(node)) {
		subject_jobs_wake(node, node_now_ns(node) + SECRET_POLL_MS * MS_NS);
		return;
	}
	job->updates_index = true;
	for (uint32_t i = 0; i < job->aliases->count; i++)
		job_calls_add(job, NULL);
}

/* The round also runs without rows. Its success shows that the read saw them all (J9). */
static void delete_rows(struct job *job)
{
	struct subject_jobs *jobs = subject_jobs_state(job->runner->node);
	const struct row_reader *read = job->aliases;
	struct packer parts;

	pack_init(&parts, jobs->sent_parts, sizeof(jobs->sent_parts));
	for (uint32_t i = 0; i < read->count; i++)
		txn_part_pack(&(struct txn_part){ .kind = TXN_DELETE, .key = buffer_bytes(read->rows[i].key) }, &parts);
	assert(!parts.overflow);
	job->has_aliases = read->last != NULL;
	job_aliases_stop(job);
	job_add_call(job, pack_result(&parts));
}

void job_aliases_run(struct job *job)
{
	assert(job->progress.phase == JOB_DELETE_KEYS && job->call_count == 0);
	if (job->aliases == NULL)
		start_read(job);
	if (job->failed || !pool_job_ended(&job->aliases->job))
		return;
	if (job->aliases->job.status != STATUS_OK)
		job->failed = true;
	else if (job->aliases->count > 0 && !job->updates_index)
		start_steps(job);
	else
		delete_rows(job);
}

void job_aliases_stop(struct job *job)
{
	subject_read_free(job->aliases);
	job->aliases = NULL;
	job->updates_index = false;
}

const struct map_shard *job_aliases_step(const struct job *job, uint32_t call, const struct subject *subject,
	struct message_subject_step *step, uint8_t key[SUBJECT_ROW_KEY_MAX])
{
	const struct cluster_map *map = node_map_in_force(job->runner->node);
	const struct found_row *text = &job->aliases->rows[call];
	struct stored_value stored;

	if (!map->has_alias_secret || stored_value_decode(buffer_bytes(text->row), &stored) != STATUS_OK)
		return NULL;
	const struct hash128 token = alias_token(map, alias_row_digest(buffer_bytes(text->key)));
	*step = (struct message_subject_step){ .kind = SUBJECT_STEP_ALIAS,
		.source = job->runner->hosted->group,
		.id = job->hash.low,
		.generation = job->progress.marker.generation,
		.home = job->progress.erases ? 0 : job->progress.marker.peer,
		.version = stored.version,
		.key = alias_index_key(subject->binding, alias_stored_hash(map, token), key) };
	return map_shard_of(map, subject->binding->directory, step->key);
}
