/* See restore_job.h. */
#include "tests/sim/restore_job.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "policy/erasure/request.h"
#include "server/node/restore/restore.h"
#include "storage/backup/exclusion.h"
#include "tests/sim/backup_read.h"
#include "wire/txn.h"

enum { TICK_NS = 20000000, CALL_TIMEOUT_S = 2, WRITE_TIMEOUT_S = 3, LATE_ONE_IN = 30, BACKUP_VERSION = 1 };

/* --- tickets --- */

static void ask(struct restore_job *job, unsigned slot)
{
	struct client_process *client = &job->client;
	struct world *world = client->world;
	struct restore_peer *peer = &job->peers[slot];
	struct message message = { .kind = MESSAGE_ADMIN, .request = ++client->requests };
	const bool flushes = job->step == RESTORE_STEP_FLUSH;
	const bool late = client->faulty && prng_below(&world->faults, LATE_ONE_IN) == 0;
	uint8_t body[sizeof(uint64_t) + sizeof(peer->flush_start)];
	struct packer packer;

	pack_init(&packer, body, sizeof(body));
	if (flushes) {
		pack_u64(&packer, world_newest_map(world)->backup.targets[TARGET_EU].id);
		pack_raw(&packer, peer->flush_start, sizeof(peer->flush_start));
	} else {
		pack_u64(&packer, job->ticket);
		pack_raw(&packer, peer->registration, sizeof(peer->registration));
	}
	message.admin.verb = bytes_text(flushes ? ERASE_VERB_FLUSH : RESTORE_VERB_TICKET);
	message.admin.body = pack_result(&packer);
	peer->request = message.request;
	peer->sent_ns = world->now_ns;
	peer->flushing = false;
	world_request_late(world, client->number, client->region, &client->who, slot, &message,
		late ? prng_below(&world->faults, (CALL_TIMEOUT_S + 1) * (uint64_t)WORLD_SECOND) : 0);
}

static bool names_home_shard(const struct cluster_map *map, struct bytes registration)
{
	struct unpacker unpacker;

	unpack_init(&unpacker, registration);
	for ((void)unpack_u64(&unpacker); !unpack_end(&unpacker); (void)unpack_u64(&unpacker)) {
		const struct map_shard *shard = map_shard_find(map, unpack_u64(&unpacker));

		if (shard != NULL && strcmp(map_policy_find(map, shard->policy)->name, RESTORE_JOB_HOME) == 0)
			return true;
	}
	return false;
}

static void take_answer(struct restore_job *job, struct restore_peer *peer, const struct message_reply *reply)
{
	const bool flushes = job->step == RESTORE_STEP_FLUSH;

	peer->request = 0;
	peer->left_out = reply->status != STATUS_OK;
	if (flushes && reply->status == STATUS_INVALID)
		world_fail(job->client.world, "a node cannot store its exclusions: %.*s", (int)reply->detail.size,
			(const char *)reply->detail.data);
	if (peer->left_out || (flushes && reply->detail.size == 0))
		return;
	const size_t size = flushes ? sizeof(peer->flush_start) : sizeof(peer->registration);

	/* Only a registration is followed by pairs of shard ID and range epoch. */
	if (flushes ? reply->detail.size != size : reply->detail.size % (2 * sizeof(uint64_t)) != size)
		abort();
	memcpy(flushes ? peer->flush_start : peer->registration, reply->detail.data, size);
	peer->flushing = flushes;
	if (job->step == RESTORE_STEP_REGISTER)
		peer->leads_home = names_home_shard(world_newest_map(job->client.world), reply->detail);
}

static void exclude(struct restore_job *job, const struct exclusion *item)
{
	for (struct restore_name *name = job->names; name < job->names + job->name_count; name++)
		if (item->kind == (name->is_subject ? EXCLUSION_SUBJECT : EXCLUSION_KEY) &&
			hash128_equal(item->hash, name->hash))
			name->excluded = true;
}

static void load_exclusions(struct restore_job *job)
{
	struct sim_target *target = &job->client.world->backups->targets[TARGET_EU];
	struct backup_store *store = backup_memory_open(&target->memory);
	struct exclusion_object *objects = NULL;
	struct backup_error error;
	size_t count = 0;

	if (store == NULL)
		abort();
	enum status status = exclusion_objects_list(store, &objects, &count, &error);

	for (size_t i = 0; i < count && status == STATUS_OK; i++) {
		struct exclusion_batch batch;

		status = exclusion_batch_get(store, &target->catalog, objects[i], &batch, &error);
		if (status != STATUS_OK)
			break;
		for (uint32_t j = 0; j < batch.count; j++)
			exclude(job, &batch.items[j]);
		free(batch.items);
	}
	if (status != STATUS_OK)
		world_fail(job->client.world, "cannot load the exclusions: %s", error.text);
	free(objects);
	backup_store_close(store);
}

static void begin_step(struct restore_job *job, enum restore_step step)
{
	world_log(job->client.world, "restore: ticket %" PRIu64 ", step %u", job->ticket, step);
	job->step = step;
	if (step == RESTORE_STEP_WRITE) {
		load_exclusions(job);
		return;
	}
	for (unsigned slot = 0; slot < job->client.world->node_count; slot++)
		if (!job->peers[slot].left_out)
			ask(job, slot);
}

void restore_job_renew_ticket(struct restore_job *job)
{
	job->ticket++;
	memset(job->peers, 0, sizeof(job->peers));
	begin_step(job, RESTORE_STEP_REGISTER);
}

static void continue_step(struct restore_job *job)
{
	const struct world *world = job->client.world;
	bool waiting = false;

	for (unsigned slot = 0; slot < world->node_count; slot++) {
		struct restore_peer *peer = &job->peers[slot];

		if (peer->flushing)
			ask(job, slot);
		if (peer->request != 0 && world->now_ns > peer->sent_ns + CALL_TIMEOUT_S * (uint64_t)WORLD_SECOND)
			*peer = (struct restore_peer){ .left_out = true };
		waiting |= peer->request != 0;
	}
	if (!waiting)
		begin_step(job, job->step + 1);
}

/* --- writes --- */

static void write_finished(
	struct client_operation *operation, const struct operation_action *action, const struct message_reply *reply)
{
	struct restore_job *job = operation->arg;
	struct restore_name *name = &job->names[operation->piece];

	(void)reply;
	world_log(job->client.world, "restore: %s with ticket %" PRIu64 ": %s %s", name->text,
		operation->restore_ticket, status_name(action->status), operation->machine.text);
	lanes_return(&job->client.lanes, &name->lane);
	name->in_flight = false;
	name->written += action->status == STATUS_OK;
	name->refused += action->status == STATUS_ACCESS_DENIED;
	if (action->status == STATUS_ACCESS_DENIED && operation->restore_ticket == job->ticket)
		restore_job_renew_ticket(job);
}

void restore_job_write(struct restore_job *job, struct restore_name *name)
{
	if (job->step != RESTORE_STEP_WRITE || name->excluded || name->in_flight)
		return;
	struct client_operation *operation = client_operation_new(&job->client, write_finished, job);
	struct operation_spec spec = { .operation = OPERATION_TXN,
		.level = READ_STRONG,
		.home = name->is_subject ? RESTORE_JOB_HOME : NULL,
		.deadline_ns = job->client.world->now_ns + WRITE_TIMEOUT_S * (uint64_t)WORLD_SECOND,
		.lanes = &job->client.lanes };
	struct packer parts;

	pack_init(&parts, operation->payload, sizeof(operation->payload));
	for (unsigned i = 0; i < name->key_count; i++) {
		const struct bytes key = bytes_text(name->keys[i]);

		txn_part_pack(&(struct txn_part){ .kind = TXN_EXPECT, .key = key }, &parts);
		txn_part_pack(&(struct txn_part){ .kind = TXN_PUT, .key = key, .value = bytes_text("v") }, &parts);
	}
	if (!lanes_take(&job->client.lanes, &name->lane))
		abort();
	spec.value = pack_result(&parts);
	spec.ticket = name->lane;
	name->in_flight = true;
	operation->piece = (uint32_t)(name - job->names);
	operation->restore_ticket = job->ticket;
	client_operation_start(operation, &spec);
}

/* --- the job --- */

static void on_tick(struct world *world, void *arg, uint64_t value, struct buffer *bytes)
{
	struct restore_job *job = arg;

	(void)value, (void)bytes;
	if (job->client.stopped)
		return;
	if (job->step != RESTORE_STEP_WRITE)
		continue_step(job);
	if (!job->paused && job->name_count > 0)
		restore_job_write(job, &job->names[job->next_name++ % job->name_count]);
	world_at(world, world->now_ns + TICK_NS, on_tick, job, 0, NULL);
}

void restore_job_start(struct restore_job *job, struct world *world, unsigned slot)
{
	memset(job, 0, sizeof(*job));
	client_process_init(&job->client, world, world->nodes[slot].region);
	job->client.number = RESTORE_JOB_CLIENT;
	job->client.who = world->nodes[slot].who;
	router_set_restore(job->client.shared.router, BACKUP_VERSION);
	client_process_ask_map(&job->client);
	restore_job_renew_ticket(job);
	on_tick(world, job, 0, NULL);
}

void restore_job_stop(struct restore_job *job)
{
	job->client.stopped = true;
	client_process_clear(&job->client);
}

struct restore_name *restore_job_add(struct restore_job *job, const char *prefix)
{
	const struct cluster_map *map = world_newest_map(job->client.world);
	const unsigned number = job->name_count++;
	struct subject subject;

	if (number >= RESTORE_NAMES_MAX)
		abort();
	struct restore_name *name = &job->names[number];

	for (unsigned i = 0; i < RESTORE_KEYS_MAX; i++)
		snprintf(name->keys[i], sizeof(name->keys[i]), "%s%u" BACKUP_UNTRACKED "%u", prefix, number, i);
	name->is_subject = subject_of_key(map, bytes_text(name->keys[0]), &subject) == SUBJECT_KEY_USER;
	name->key_count = name->is_subject ? RESTORE_KEYS_MAX : 1;
	name->hash = name->is_subject ? subject.hash : hash_keyed(bytes_text(name->keys[0]), map->hash_secret);
	if (name->is_subject)
		snprintf(name->text, sizeof(name->text), "%s%u", prefix, number);
	else
		memcpy(name->text, name->keys[0], sizeof(name->text));
	return name;
}

bool restore_job_is_idle(const struct restore_job *job)
{
	for (unsigned i = 0; i < job->name_count; i++)
		if (job->names[i].in_flight)
			return false;
	return job->step == RESTORE_STEP_WRITE;
}

bool restore_job_collected_home(const struct restore_job *job)
{
	for (unsigned slot = 0; slot < job->client.world->node_count; slot++)
		if (job->peers[slot].leads_home && !job->peers[slot].left_out)
			return true;
	return false;
}

void restore_job_replied(struct restore_job *job, const struct message *message)
{
	for (unsigned slot = 0; slot < job->client.world->node_count; slot++) {
		if (job->peers[slot].request == message->request) {
			take_answer(job, &job->peers[slot], &message->reply);
			return;
		}
	}
	client_process_replied(&job->client, message);
}
