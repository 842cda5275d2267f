/* Measures how many bytes each key protects, and counts those that are plain or under an older key. The headers of the
 * files are read on the block pool. */
#include "server/node/encryption/internal.h"

#include "base/array.h"
#include "base/log.h"
#include "server/node/encryption/locking.h"
#include "server/node/encryption/other_files.h"
#include "server/node/node_job.h"
#include "server/node/replica_batch.h"
#include "storage/engine/engine_encryption.h"
#include "storage/journal/journal.h"

static const uint64_t IDLE_PERIOD_NS = 60 * SECOND_NS, REWRITING_PERIOD_NS = 2 * SECOND_NS;
static const uint64_t REST_MIN_NS = SECOND_NS / 4;
enum { REST_FACTOR = 9 }; /* Measuring takes at most a tenth of the time. */

struct measurement {
	struct pool_job job;
	struct engine_shared *engines;
	const char *data;
	struct replica_usage *replicas;
	struct key_use *uses;
	size_t replica_count, use_count;
	struct key_use store; /* The one being measured. */
	size_t store_first;   /* Its first row in `uses`. */
	bool out_of_memory;
	uint64_t began_ns, began_us;
};

static void measurement_free(struct measurement *measurement)
{
	if (measurement == NULL)
		return;
	free(measurement->replicas);
	free(measurement->uses);
	free(measurement);
}

static void store_begin(struct measurement *measurement, struct key_use store)
{
	measurement->store = store;
	measurement->store_first = measurement->use_count;
}

static void add_bytes(struct measurement *measurement, bool label, uint32_t key, uint64_t bytes)
{
	struct key_use use = measurement->store;

	for (size_t i = measurement->store_first; i < measurement->use_count; i++) {
		if (measurement->uses[i].key == key && measurement->uses[i].label == label) {
			measurement->uses[i].bytes += bytes;
			return;
		}
	}
	use.label = label;
	use.key = key;
	use.bytes = bytes;
	if (!ARRAY_APPEND(measurement->uses, measurement->use_count, use))
		measurement->out_of_memory = true;
}

static void add_use(void *arg, uint32_t key, uint64_t bytes)
{
	add_bytes(arg, false, key, bytes);
}

static void add_label_use(void *arg, uint32_t key, uint64_t bytes)
{
	add_bytes(arg, true, key, bytes);
}

static enum status measure(void *arg)
{
	struct measurement *measurement = arg;

	for (size_t i = 0; i < measurement->replica_count; i++) {
		store_begin(measurement, (struct key_use){ .store = STORE_ENGINE, .replica = i });
		const enum status status = engine_key_usage_by_kind(
			measurement->engines, measurement->replicas[i].replica, add_use, add_label_use, measurement);
		if (status != STATUS_OK && status != STATUS_NOT_FOUND) /* It may have been removed meanwhile. */
			return status;
	}
	store_begin(measurement, (struct key_use){ .store = STORE_OTHER_FILES });
	return other_files_usage(measurement->data, add_use, measurement);
}

static void measured(void *arg)
{
	const struct measurement *measurement = arg;

	encryption_wake(measurement->job.node, 0);
	node_flush_wanted(measurement->job.node);
}

static void add_replica(struct measurement *measurement, struct replica_usage replica)
{
	if (!ARRAY_APPEND(measurement->replicas, measurement->replica_count, replica))
		measurement->out_of_memory = true;
}

static void add_closed_replica(void *arg, uint64_t group, uint64_t replica, uint64_t policy)
{
	add_replica(arg, (struct replica_usage){ .group = group, .replica = replica, .policy = policy });
}

static int compare_replicas(const void *left, const void *right)
{
	const struct replica_usage *a = left, *b = right;

	return a->group != b->group ? ARRAY_ORDER(a->group, b->group) : ARRAY_ORDER(a->replica, b->replica);
}

static void measurement_start(struct node *node)
{
	static const struct pool_job_type type = { .run = measure, .done = measured };
	struct usage *usage = &encryption_state(node)->usage;
	struct measurement *measurement = calloc(1, sizeof(*measurement));

	if (measurement == NULL) {
		encryption_wake(node, node_now_ns(node) + SECOND_NS);
		return;
	}
	*measurement = (struct measurement){ .engines = node_engines(node),
		.data = node_data_path(node),
		.began_ns = node_now_ns(node),
		.began_us = node_time(node).wall_us };
	for (size_t i = 0; i < node_hosted_slots(node); i++) {
		const struct hosted *hosted = node_hosted_at(node, i);

		if (hosted != NULL)
			add_replica(measurement, (struct replica_usage){ .group = hosted->group,
							 .replica = driver_replica_id(hosted->driver),
							 .policy = hosted->policy });
	}
	locking_each(node, add_closed_replica, measurement);
	for (uint32_t i = 0; i < replica_batch_count(node); i++) {
		const struct stored_replica *stored = replica_batch_at(node, i);

		add_closed_replica(measurement, stored->group, stored->replica, stored->policy);
	}
	ARRAY_SORT(measurement->replicas, measurement->replica_count, compare_replicas);
	usage->running = measurement;
	usage->wanted_ns = UINT64_MAX;
	usage->superseded = false;
	node_job_start(&measurement->job, node, NULL, &type, measurement);
}

/* When the bytes became due for rewriting: the creation of the key that should protect them. 0 if they are not. */
static uint64_t due_since_us(const struct node *node, const struct key_use *use)
{
	const struct usage *usage = &encryption_state(node)->usage;
	const struct data_key *key = known_key(node, use->key);
	const struct data_key *first = use->store == STORE_ENGINE && !use->label
					       ? oldest_data_key(node, usage->replicas[use->replica].policy)
					       : NULL;

	if (key != NULL && !key->active)
		return key[1].created_us;
	if (key != NULL)
		return first != NULL && first->policy != key->policy ? first->created_us : 0;
	if (first == NULL)
		first = oldest_data_key(node, NODE_POLICY);
	return first != NULL ? first->created_us : 0;
}

static void count_use(struct byte_counts *counts, const struct key_use *use, bool due)
{
	counts->all += use->bytes;
	if (use->key == DATA_KEY_NONE)
		counts->plain += use->bytes;
	else if (due)
		counts->older += use->bytes;
}

void usage_count(struct node *node)
{
	struct usage *usage = &encryption_state(node)->usage;
	const uint64_t within_us = encryption_settings(node)->rewrite_within_us, now_us = node_time(node).wall_us;

	usage->total = (struct byte_counts){ 0 };
	usage->deadline_us = 0;
	for (size_t i = 0; i < usage->replica_count; i++)
		usage->replicas[i].bytes = (struct byte_counts){ 0 };
	for (struct key_use *use = usage->uses; use < usage->uses + usage->use_count; use++) {
		uint64_t since_us = use->bytes > 0 ? due_since_us(node, use) : 0;

		if (since_us > now_us) /* The key was created while the clock was ahead. */
			since_us = now_us;
		use->due = since_us != 0;
		count_use(&usage->total, use, use->due);
		if (use->store == STORE_ENGINE) {
			count_use(&usage->replicas[use->replica].bytes, use, use->due);
			usage->replicas[use->replica].was_due |= use->due;
		}
		if (use->due && (usage->deadline_us == 0 || since_us + within_us < usage->deadline_us))
			usage->deadline_us = since_us + within_us;
	}
	usage->was_due |= usage->deadline_us != 0;
}

void usage_want(struct node *node, uint64_t at_ns)
{
	struct usage *usage = &encryption_state(node)->usage;

	if (at_ns < usage->wanted_ns)
		usage->wanted_ns = at_ns;
	if (usage->running == NULL)
		encryption_wake(node, usage->wanted_ns > usage->rested_ns ? usage->wanted_ns : usage->rested_ns);
}

void usage_supersede(struct node *node)
{
	encryption_state(node)->usage.superseded = true;
	usage_want(node, 0);
}

/* The measurement gets the old rows, and frees them. */
static void adopt(struct node *node, struct measurement *measurement)
{
	struct usage *usage = &encryption_state(node)->usage;
	const struct usage old = *usage;

	for (size_t i = 0; i < measurement->replica_count && old.replica_count > 0; i++) {
		const struct replica_usage *before = bsearch(
			&measurement->replicas[i], old.replicas, old.replica_count, sizeof(*before), compare_replicas);

		measurement->replicas[i].was_due = before != NULL && before->was_due;
	}
	usage->uses = measurement->uses;
	usage->use_count = measurement->use_count;
	usage->replicas = measurement->replicas;
	usage->replica_count = measurement->replica_count;
	usage->began_ns = measurement->began_ns;
	usage->measured_us = measurement->began_us;
	measurement->uses = old.uses;
	measurement->replicas = old.replicas;
	usage_count(node);
}

static void measurement_end(struct node *node)
{
	struct usage *usage = &encryption_state(node)->usage;
	struct measurement *measurement = usage->running;
	const uint64_t now_ns = node_now_ns(node);

	store_begin(measurement, (struct key_use){ .store = STORE_JOURNAL });
	journal_key_usage(node_journal(node), add_use, measurement);
	const enum status status = measurement->out_of_memory ? STATUS_NO_MEMORY : measurement->job.status;
	if (status == STATUS_OK)
		adopt(node, measurement);
	else if (status != usage->status)
		log_warn("cannot read which keys the files use", LOG_S("status", status_name(status)));
	usage->status = status;
	usage->rested_ns = now_ns + REST_MIN_NS + REST_FACTOR * (now_ns - measurement->began_ns);
	usage->running = NULL;
	measurement_free(measurement);
	if (encryption_settings(node)->key != NULL)
		usage_want(
			node, now_ns + (status != STATUS_OK || usage->was_due ? REWRITING_PERIOD_NS : IDLE_PERIOD_NS));
}

bool usage_run(struct node *node)
{
	struct usage *usage = &encryption_state(node)->usage;
	const bool ended = usage->running != NULL && pool_job_ended(&usage->running->job);

	if (ended)
		measurement_end(node);
	else if (usage->running == NULL && usage->wanted_ns != UINT64_MAX && encryption_due(node, usage->wanted_ns) &&
		 encryption_due(node, usage->rested_ns))
		measurement_start(node);
	return ended;
}

void usage_close(struct node *node)
{
	struct usage *usage = &encryption_state(node)->usage;

	measurement_free(usage->running);
	free(usage->uses);
	free(usage->replicas);
}
