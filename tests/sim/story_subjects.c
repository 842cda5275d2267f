/* Scenarios for the jobs that move and erase subjects. A job is interrupted in a chosen phase while its subject is
 * written. The keys that the source has at the commit point must be exactly those of the destination afterwards, and
 * nothing may remain elsewhere. Steps are recorded and delivered again much later. */
#include <string.h>

#include "base/time_units.h"
#include "replication/group/hlc.h"
#include "server/node/node_internal.h"
#include "tests/sim/found.h"
#include "tests/sim/story.h"
#include "tests/sim/subject_rig.h"

enum {
	SMALL_KEYS = 8,
	LARGE_KEYS = 600,
	BIG_VALUE = 100000,
	RECORDED_MAX = 64,
	QUEUED_SUBJECTS = RUNNER_JOBS_MAX + 100,
	JOB_MS_MAX = 90000,
	SMALL_MOVE_MS_MAX = 3000,
	FROZEN_MS_MAX = 4500,
	OUTAGE_MS = 11000,
};

enum fault {
	FAULT_NONE,
	FAULT_RESTART_SOURCE,
	FAULT_RESTART_DESTINATION,
	FAULT_RESTART_DIRECTORY,
	FAULT_OUTAGE,	    /* Steps to other nodes are lost for a while. */
	FAULT_ERASE,	    /* An erasure supersedes the move. */
	FAULT_RANGE_SOURCE, /* The shard is split, or merged if it was. */
	FAULT_RANGE_DESTINATION,
	FAULT_RANGE_DIRECTORY,
};

struct recorded_step {
	uint64_t from;
	struct message_subject_step step;
	struct buffer *key, *data;
};

static struct {
	struct rig rig;
	struct recorded_step steps[RECORDED_MAX];
	unsigned step_count, subject_count;
	uint64_t outage_until_ns;
	bool homes_cut;			  /* Only steps to the directory arrive. */
	uint64_t split_off[RIG_POLICIES]; /* The shard that was split last, until it is merged again. */
} play;

struct trial {
	struct rig_subject *subject;
	bool erases;
	enum job_phase phase; /* In which the fault strikes. */
	enum fault fault;
	/* Observed: */
	bool struck, left, wrote_during_copy;
	uint64_t digest, version_max; /* Of the source at the commit point. */
	uint64_t frozen_ns;	      /* Since when the marker has been FROZEN; 0 if it is not. */
};

static bool failed(void)
{
	return play.rig.world->failure[0] != '\0';
}

static uint64_t ms_since(uint64_t since_ns)
{
	return (play.rig.world->now_ns - since_ns) / MS_NS;
}

static bool filter_step(struct world *world, uint64_t from, const struct message_subject_step *step)
{
	struct recorded_step *slot = &play.steps[play.step_count++ % RECORDED_MAX];

	buffer_unref(slot->key);
	buffer_unref(slot->data);
	*slot = (struct recorded_step){ from, *step, buffer_copy(step->key), buffer_copy(step->data) };
	slot->step.key = buffer_bytes(slot->key);
	slot->step.data = buffer_bytes(slot->data);
	return world->now_ns >= play.outage_until_ns && (!play.homes_cut || subject_step_is_for_directory(step->kind));
}

static void deliver_again(unsigned index)
{
	struct world *world = play.rig.world;
	const struct recorded_step *recorded = &play.steps[index];
	const int slot = recorded->key != NULL ? story_leader_slot_of(world, recorded->step.shard) : -1;
	const struct message message = { .kind = MESSAGE_SUBJECT_STEP, .subject_step = recorded->step };

	if (slot < 0)
		return;
	struct world_node *to = &world->nodes[slot];
	node_received(to->node, recorded->from, &world_node_by_id(world, recorded->from)->who, &message, node_now(to));
	node_kick(to);
}

/* The first home is led by nodes in even slots and the second by the others, so that steps cross the network. */
static void name_leader(struct world *world, const struct map_shard *shard, unsigned home)
{
	unsigned i = 0;

	while (world_node_by_id(world, shard->replicas[i].node)->slot % 2 != home)
		i++;
	story_name_leader(world, shard->id, shard->replicas[i].node);
}

static bool begin(struct world *world)
{
	memset(&play, 0, sizeof(play));
	if (!rig_init(&play.rig, world))
		return false;
	world->step_filter = filter_step;
	for (unsigned policy = 0; policy < RIG_DIRECTORY; policy++) {
		uint32_t count;
		const struct map_shard *first =
			map_shards_of(world_newest_map(world), play.rig.policies[policy], &count);

		for (uint32_t i = 0; i < count; i++)
			name_leader(world, &first[i], policy);
	}
	story_wait_ms(world, 4000);
	return !failed();
}

static void end(struct world *world)
{
	world->step_filter = NULL;
	for (unsigned i = 0; i < RECORDED_MAX; i++) {
		buffer_unref(play.steps[i].key);
		buffer_unref(play.steps[i].data);
	}
}

static size_t size_of_key(const struct rig_subject *subject, unsigned index)
{
	return subject->key_count == LARGE_KEYS && index % 16 == 5 ? BIG_VALUE : 20;
}

static struct rig_subject new_subject(enum subject_kind kind, unsigned key_count)
{
	const unsigned number = ++play.subject_count;

	return (struct rig_subject){ kind, number, kind == SUBJECT_BY_KEY ? 1 : key_count, .id = number };
}

/* Proposes whatever is missing, and returns true if nothing is. */
static bool complete_subject(const struct rig_subject *subject)
{
	const struct rig *rig = &play.rig;
	const struct rig_leader home = rig_leader(rig, subject, subject->home);
	bool complete = true;

	if (!rig_ensure_created(rig, subject))
		return false;
	for (unsigned i = 0; i < subject->key_count; i++) {
		if (rig_row(home, rig_key(subject, i)).version != 0)
			continue;
		rig_propose_write(rig, subject, i, size_of_key(subject, i));
		complete = false;
	}
	return complete;
}

static void create(const struct rig_subject *subjects, unsigned count)
{
	for (unsigned tries = 0; !failed(); tries++) {
		bool complete = true;

		for (unsigned i = 0; i < count; i++)
			complete = complete_subject(&subjects[i]) && complete;
		if (complete)
			return;
		if (tries == 60)
			world_fail(play.rig.world, "subject %u cannot be created", subjects[0].number);
		story_wait_ms(play.rig.world, 700);
	}
}

static void write_any_key(const struct rig_subject *subject)
{
	struct prng *prng = &play.rig.world->faults;
	const unsigned index = (unsigned)prng_below(prng, subject->key_count);

	rig_propose_write(&play.rig, subject, index, prng_below(prng, 3) == 0 ? 0 : size_of_key(subject, index));
}

static void change_range(const struct rig_subject *subject, unsigned policy)
{
	const struct map_shard *split = map_shard_find(world_newest_map(play.rig.world), play.split_off[policy]);
	struct change change = { .kind = CHANGE_SHARD_SPLIT, .range.shard = rig_shard(&play.rig, subject, policy)->id };

	play.split_off[policy] = change.range.shard;
	if (split != NULL && split->hash_last != UINT64_MAX) {
		const bool upper =
			change.range.shard == split[1].id; /* The subject's half is the one that is copied. */

		change = (struct change){
			.kind = CHANGE_SHARD_MERGE, .range.shard = split[!upper].id, .range.merged = split[upper].id
		};
		play.split_off[policy] = 0;
	}
	found_change_async(play.rig.world, &change);
}

static void restart_leader(const struct rig_subject *subject, unsigned policy)
{
	struct world *world = play.rig.world;
	const int slot = story_leader_slot_of(world, rig_shard(&play.rig, subject, policy)->id);

	if (slot < 0)
		return;
	story_kill(world, (unsigned)slot, prng_below(&world->faults, 2) == 0);
	story_start(world, (unsigned)slot);
}

/* With `unnoticed`, the leader is too busy to look at its job rows before the move reaches the commit point. */
static void supersede(const struct rig_subject *subject, bool unnoticed)
{
	const struct rig_leader source = rig_leader(&play.rig, subject, subject->home);
	struct subject_runner *runner = source.hosted->subject_runner;

	if (unnoticed)
		runner->sweep.start_ns = runner->urgent.start_ns = node_now(source.at).now_ns + 3000 * MS_NS;
	rig_propose_job(&play.rig, subject, true);
}

static void strike(struct trial *trial)
{
	const struct rig_subject *subject = trial->subject;
	const unsigned policies[] = { subject->home, 1 - subject->home, RIG_DIRECTORY };

	trial->struck = true;
	world_log(play.rig.world, "subject %u: fault %u in phase %u", subject->number, trial->fault, trial->phase);
	if (trial->fault >= FAULT_RANGE_SOURCE)
		change_range(subject, policies[trial->fault - FAULT_RANGE_SOURCE]);
	else if (trial->fault == FAULT_ERASE)
		supersede(subject, trial->phase == JOB_COPY);
	else if (trial->fault == FAULT_OUTAGE)
		play.outage_until_ns = play.rig.world->now_ns + OUTAGE_MS * MS_NS;
	else if (trial->fault != FAULT_NONE)
		restart_leader(subject, policies[trial->fault - FAULT_RESTART_SOURCE]);
}

static enum job_phase phase_at(struct rig_leader leader, const struct rig_subject *subject)
{
	const struct subject_runner *runner = leader.hosted->subject_runner;
	struct subject found;

	if (runner == NULL || runner->buckets == NULL ||
		subject_of_key(node_map(leader.at->node), rig_key(subject, 0), &found) != SUBJECT_KEY_USER)
		return JOB_DONE;
	const struct job *job = job_find(runner, found.hash);
	if (job != NULL && job->progress.phase == JOB_COPY && job->round == 0)
		return JOB_BEGIN; /* Nothing has been sent yet. */
	return job != NULL ? job->progress.phase : JOB_DONE;
}

static void check_no_keys(const struct rig_subject *subject, struct rig_leader leader, const char *where)
{
	const uint8_t state = rig_marker(&play.rig, subject, leader).state;

	if (leader.at != NULL &&
		(rig_digest(subject, leader) != 0 || (state != 0 && state != SUBJECT_TOMBSTONE) ||
			rig_row(leader, rig_row_key(&play.rig, subject, SUBJECT_ROW_JOB)).version != 0))
		world_fail(play.rig.world, "subject %u has left rows in %s (marker state %u)", subject->number, where,
			state);
}

/* Looks at the source after an event. Returns true once the job has finished. */
static bool observe(struct trial *trial)
{
	const struct rig_subject *subject = trial->subject;
	const struct rig_leader source = rig_leader(&play.rig, subject, subject->home);

	if (source.at == NULL)
		return false;
	const struct subject_marker marker = rig_marker(&play.rig, subject, source);
	if (marker.state != SUBJECT_FROZEN || trial->frozen_ns == 0)
		trial->frozen_ns = marker.state == SUBJECT_FROZEN ? play.rig.world->now_ns : 0;
	else if (trial->fault == FAULT_OUTAGE && ms_since(trial->frozen_ns) > FROZEN_MS_MAX)
		world_fail(play.rig.world, "subject %u stays frozen while its destination is unreachable",
			subject->number);
	if (marker.state == SUBJECT_OPEN && trial->left) {
		/* Only a destination whose range has changed refuses a complete copy. The next attempt counts. */
		if (trial->fault < FAULT_RANGE_SOURCE ||
			rig_marker(&play.rig, subject, rig_leader(&play.rig, subject, 1 - subject->home)).state ==
				SUBJECT_OPEN)
			world_fail(play.rig.world, "subject %u opens again at its old home", subject->number);
		trial->left = false;
	}
	/* A source that is being split is not watched, and may be seen again only after it has released its keys. */
	if (!trial->left && (marker.state == SUBJECT_FROZEN || (marker.state == SUBJECT_LEFT && marker.intact))) {
		trial->left = marker.state == SUBJECT_LEFT;
		trial->digest = rig_digest(subject, source);
		trial->version_max = rig_row(source, rig_row_key(&play.rig, subject, SUBJECT_ROW_MARKER)).version;
	}
	const struct stored_value job = rig_row(source, rig_row_key(&play.rig, subject, SUBJECT_ROW_JOB));
	if (job.version != 0 && ((const uint8_t *)job.value.data)[1] == SUBJECT_JOB_ERASE)
		trial->erases = true;
	if (marker.state == SUBJECT_TOMBSTONE) {
		check_no_keys(subject, source, "its old home");
		if (trial->erases)
			check_no_keys(subject, rig_leader(&play.rig, subject, 1 - subject->home), "another home");
		return true;
	}
	const enum job_phase phase = phase_at(source, subject);
	if (phase == JOB_COPY && !trial->wrote_during_copy && !subject->quiet) {
		trial->wrote_during_copy = true;
		write_any_key(subject);
	}
	if (!trial->struck && phase == trial->phase)
		strike(trial);
	return false;
}

static void run_job(struct trial *trial)
{
	struct world *world = play.rig.world;
	const struct rig_subject *subject = trial->subject;
	const uint64_t began_ns = world->now_ns;
	uint64_t asked_ns = 0, written_ns = 0;

	while (world_step(world) && !observe(trial)) {
		if (ms_since(asked_ns) >= 2000) {
			const struct rig_leader source = rig_leader(&play.rig, subject, subject->home);

			asked_ns = world->now_ns;
			if (rig_row(source, rig_row_key(&play.rig, subject, SUBJECT_ROW_JOB)).version == 0)
				rig_propose_job(&play.rig, subject, trial->erases);
		}
		if (ms_since(written_ns) >= 30) {
			written_ns = world->now_ns;
			if (!subject->quiet)
				write_any_key(subject);
			if (trial->struck && trial->fault != FAULT_NONE && world->now_ns >= play.outage_until_ns &&
				prng_below(&world->faults, 8) == 0)
				deliver_again((unsigned)prng_below(&world->faults, RECORDED_MAX));
		}
		if (ms_since(began_ns) > JOB_MS_MAX)
			world_fail(world, "the job of subject %u does not finish after fault %u in phase %u",
				subject->number, trial->fault, trial->phase);
	}
}

static void check_entry(const struct rig_subject *subject, bool erased)
{
	const struct rig_leader directory = rig_await_leader(&play.rig, subject, RIG_DIRECTORY);
	const struct stored_value row = rig_row(directory, rig_row_key(&play.rig, subject, SUBJECT_ROW_ENTRY));
	struct subject_entry entry;

	if (erased ? row.version != 0
		   : subject_entry_decode(row.value, row.version, &entry) != STATUS_OK || !entry.pinned ||
				entry.home != play.rig.policies[subject->home])
		world_fail(play.rig.world, "the directory is wrong about subject %u", subject->number);
}

static void check_result(const struct trial *trial)
{
	const struct rig_subject *subject = trial->subject;
	const struct rig_leader home = rig_await_leader(&play.rig, subject, subject->home);

	if (trial->erases)
		check_no_keys(subject, home, "a home after its erasure");
	else if (rig_marker(&play.rig, subject, home).state != SUBJECT_OPEN ||
		 rig_digest(subject, home) != trial->digest)
		world_fail(play.rig.world, "subject %u differs at its new home after fault %u in phase %u",
			subject->number, trial->fault, trial->phase);
	else if (rig_row(home, rig_row_key(&play.rig, subject, SUBJECT_ROW_MARKER)).version <= trial->version_max)
		world_fail(play.rig.world, "the versions of subject %u go backwards", subject->number);
	check_no_keys(subject, rig_await_leader(&play.rig, subject, 1 - subject->home), "its old home");
	check_entry(subject, trial->erases);
}

/* Returns how long the job took, in ms. */
static uint64_t run_trial(struct rig_subject *subject, bool erases, enum job_phase phase, enum fault fault)
{
	struct trial trial = { .subject = subject, .erases = erases, .phase = phase, .fault = fault };
	const uint64_t began_ns = play.rig.world->now_ns;

	run_job(&trial);
	if (!trial.struck && fault != FAULT_NONE && phase != JOB_COPY_FROZEN) /* That phase may have nothing to send. */
		world_fail(play.rig.world, "the job of subject %u never reached phase %u", subject->number, phase);
	const uint64_t took_ms = ms_since(began_ns);
	world_log(play.rig.world, "subject %u: the job took %llu ms", subject->number, (unsigned long long)took_ms);
	subject->home = 1 - subject->home;
	play.outage_until_ns = 0;
	check_result(&trial);
	for (unsigned i = 0; i < RECORDED_MAX; i++)
		deliver_again(i);
	story_wait_ms(play.rig.world, 400);
	check_result(&trial);
	return took_ms;
}

static enum subject_kind any_kind(void)
{
	return prng_below(&play.rig.world->faults, 2) == 0 ? SUBJECT_BY_SEGMENT : SUBJECT_BY_TAG;
}

static const enum job_phase move_phases[] = { JOB_PIN, JOB_BEGIN, JOB_COPY, JOB_PROBE, JOB_FREEZE, JOB_COPY_FROZEN,
	JOB_LEAVE, JOB_OPEN, JOB_DELETE_KEYS, JOB_SET_HOME, JOB_BURY };
enum { MOVE_PHASES = sizeof(move_phases) / sizeof(move_phases[0]) };

static void play_restarts(struct world *world)
{
	static const enum job_phase erase_phases[] = { JOB_BEGIN_ERASE, JOB_DELETE_KEYS, JOB_REMOVE_ENTRY, JOB_BURY };

	if (!begin(world))
		return;
	struct rig_subject subject = new_subject(any_kind(), SMALL_KEYS);
	create(&subject, 1);
	for (unsigned i = 0; i < MOVE_PHASES && !failed(); i++) {
		const bool at_directory = move_phases[i] == JOB_PIN || move_phases[i] == JOB_SET_HOME;

		run_trial(&subject, false, move_phases[i], FAULT_RESTART_SOURCE);
		if (move_phases[i] >= JOB_PIN && move_phases[i] != JOB_DELETE_KEYS)
			run_trial(&subject, false, move_phases[i],
				at_directory ? FAULT_RESTART_DIRECTORY : FAULT_RESTART_DESTINATION);
	}
	for (unsigned i = 0; i < sizeof(erase_phases) / sizeof(erase_phases[0]) && !failed(); i++) {
		subject = new_subject(any_kind(), SMALL_KEYS);
		create(&subject, 1);
		run_trial(&subject, true, erase_phases[i], FAULT_RESTART_SOURCE);
	}
	end(world);
}

/* As if the shard's clock had once been ahead. */
static void raise_versions(const struct rig_subject *subject)
{
	const struct rig_leader home = rig_await_leader(&play.rig, subject, subject->home);
	const uint64_t floor = hlc_next(0, world_wall_us(play.rig.world) + 60000000);

	if (home.at == NULL)
		return;
	const struct command close = {
		.kind = COMMAND_CLOSE, .map_epoch = node_map(home.at->node)->epoch, .version = floor
	};
	driver_propose(home.hosted->driver, &close, 0, 0, node_now(home.at));
	node_touch(home.at->node, home.hosted);
	node_kick(home.at);
}

/* A recorded COPY whose rows belong to another subject must be refused. */
static void check_foreign_rows(const struct rig_subject *subject)
{
	const struct rig_subject other = new_subject(subject->kind, SMALL_KEYS);
	const struct rig_leader home = rig_await_leader(&play.rig, &other, subject->home);
	uint8_t key[SUBJECT_ROW_KEY_MAX];

	for (unsigned i = 0; i < RECORDED_MAX && home.at != NULL; i++) {
		struct message_subject_step *step = &play.steps[i].step, original = *step;
		const struct bytes marker = rig_row_key(&play.rig, &other, SUBJECT_ROW_MARKER);

		if (step->kind != SUBJECT_STEP_COPY || step->data.size == 0)
			continue;
		step->key = bytes_of(memcpy(key, marker.data, marker.size), marker.size);
		step->shard = home.hosted->group;
		deliver_again(i);
		*step = original;
	}
	story_wait_ms(play.rig.world, 1000);
	check_no_keys(&other, rig_await_leader(&play.rig, &other, subject->home), "a shard that was sent foreign rows");
}

/* The destination was never reached, so the erasure must not wait for it. */
static void erase_after_unanswered_move(void)
{
	struct rig_subject subject = new_subject(SUBJECT_BY_SEGMENT, SMALL_KEYS);

	create(&subject, 1);
	play.homes_cut = true;
	rig_propose_job(&play.rig, &subject, false);
	story_wait_ms(play.rig.world, 2000);
	rig_propose_job(&play.rig, &subject, true);
	run_trial(&subject, true, JOB_DONE, FAULT_NONE);
	play.homes_cut = false;
}

static void play_setbacks(struct world *world)
{
	if (!begin(world))
		return;
	struct rig_subject subject = new_subject(SUBJECT_BY_SEGMENT, SMALL_KEYS);
	create(&subject, 1);
	raise_versions(&subject);
	if (run_trial(&subject, false, JOB_DONE, FAULT_NONE) > SMALL_MOVE_MS_MAX)
		world_fail(world, "a small subject takes more than %u ms to move", SMALL_MOVE_MS_MAX);
	check_foreign_rows(&subject);
	run_trial(&subject, false, JOB_FREEZE, FAULT_OUTAGE);
	run_trial(&subject, false, JOB_BEGIN, FAULT_OUTAGE);
	run_trial(&subject, false, JOB_OPEN, FAULT_OUTAGE);
	for (unsigned i = 0; i < 3 && !failed(); i++) {
		subject = new_subject(i == 0 ? SUBJECT_BY_KEY : any_kind(), SMALL_KEYS);
		create(&subject, 1);
		run_trial(&subject, false, move_phases[i], FAULT_ERASE);
	}
	erase_after_unanswered_move();
	subject = new_subject(any_kind(), LARGE_KEYS);
	create(&subject, 1);
	run_trial(&subject, false, JOB_FREEZE, FAULT_RESTART_SOURCE);
	run_trial(&subject, true, JOB_DONE, FAULT_NONE);
	subject = new_subject(SUBJECT_BY_KEY, 1);
	create(&subject, 1);
	rig_propose_write(&play.rig, &subject, 0, VALUE_SIZE_MAX);
	story_wait_ms(world, 1000);
	subject.quiet = true;
	run_trial(&subject, false, JOB_DONE, FAULT_NONE);
	end(world);
}

static void play_ranges(struct world *world)
{
	if (!begin(world))
		return;
	struct rig_subject subject = new_subject(any_kind(), SMALL_KEYS);
	create(&subject, 1);
	for (unsigned i = 0; i < 12 && !failed(); i++) {
		run_trial(&subject, false, move_phases[prng_below(&world->faults, MOVE_PHASES - 2)],
			FAULT_RANGE_SOURCE + i % 3);
		story_wait_ms(world, prng_below(&world->faults, 1500));
	}
	run_trial(&subject, true, JOB_BEGIN_ERASE, FAULT_RANGE_SOURCE);
	end(world);
}

/* Queues the missing jobs if `queue` is set, and returns how many are not finished. */
static unsigned count_unfinished(const struct rig_subject *subjects, bool queue)
{
	unsigned unfinished = 0;

	for (unsigned i = 0; i < QUEUED_SUBJECTS; i++) {
		const struct rig_leader source = rig_leader(&play.rig, &subjects[i], 0);

		unfinished += rig_marker(&play.rig, &subjects[i], source).state != SUBJECT_TOMBSTONE;
		if (queue && rig_row(source, rig_row_key(&play.rig, &subjects[i], SUBJECT_ROW_JOB)).version == 0)
			rig_propose_job(&play.rig, &subjects[i], i % 4 == 0);
	}
	return unfinished;
}

static void play_queue(struct world *world)
{
	static const enum subject_kind kinds[] = { SUBJECT_BY_SEGMENT, SUBJECT_BY_TAG, SUBJECT_BY_KEY };
	static struct rig_subject subjects[QUEUED_SUBJECTS];
	static uint64_t digests[QUEUED_SUBJECTS];
	const struct rig_subject *first = &subjects[1]; /* That is moved. */

	if (!begin(world))
		return;
	for (unsigned i = 0; i < QUEUED_SUBJECTS; i++)
		subjects[i] = new_subject(kinds[i % 3], 2);
	create(subjects, QUEUED_SUBJECTS);
	story_wait_ms(world, 1000);
	for (unsigned i = 0; i < QUEUED_SUBJECTS; i++)
		digests[i] = rig_digest(&subjects[i], rig_await_leader(&play.rig, &subjects[i], 0));
	const uint64_t began_ns = world->now_ns;
	(void)count_unfinished(subjects, true);
	while (world_step(world) &&
		rig_marker(&play.rig, first, rig_leader(&play.rig, first, 0)).state != SUBJECT_FROZEN)
		if (ms_since(began_ns) > JOB_MS_MAX)
			world_fail(world, "a queued move never freezes its subject");
	restart_leader(first, 0);
	for (unsigned seconds = 1; !failed() && count_unfinished(subjects, seconds % 8 == 0) > 0; seconds++) {
		if (ms_since(began_ns) > JOB_MS_MAX)
			world_fail(world, "%u queued jobs do not finish", count_unfinished(subjects, false));
		story_wait_ms(world, 1000);
	}
	world_log(world, "the queued jobs took %llu ms", (unsigned long long)ms_since(began_ns));
	for (unsigned i = 0; i < QUEUED_SUBJECTS && !failed(); i++) {
		subjects[i].home = 1;
		check_result(&(struct trial){ .subject = &subjects[i], .erases = i % 4 == 0, .digest = digests[i] });
	}
	story_wait_ms(world, 2000);
	for (unsigned i = 0; i < world->node_count; i++)
		if (world->nodes[i].node != NULL &&
			world->nodes[i].node->services.wake_ns[SERVICE_ID(subject_jobs)] != UINT64_MAX)
			world_fail(world, "node %u keeps a timer although no job is left", i);
	end(world);
}

static void calm_wan(struct world_knobs *knobs)
{
	story_calm(knobs);
	knobs->wide = true;
	knobs->clients_per_region = 1;
	knobs->support_us = 1200000;
	knobs->heartbeat_us = 120000;
	knobs->disk_full = knobs->bit_flips = knobs->damages = false;
}

static void roomy_wan(struct world_knobs *knobs)
{
	calm_wan(knobs);
	knobs->memory_size = 64 << 20; /* With less, the leader would refuse most of the jobs. */
}

static void lossy_wan(struct world_knobs *knobs)
{
	calm_wan(knobs);
	knobs->loss_ppm = 10000;
	knobs->duplicate_ppm = 30000;
	knobs->jitter_percent = 80;
}

static const struct scenario scenarios[] = {
	{ "jobs-restarts", "leaders restart in each phase of a subject's move and erasure", lossy_wan, play_restarts },
	{ "jobs-setbacks", "a subject's move loses its destination, or is superseded by an erasure", calm_wan,
		play_setbacks },
	{ "jobs-ranges", "shards split and merge while a subject moves", lossy_wan, play_ranges },
	{ "jobs-queue", "more jobs are queued than a leader runs at once, and it restarts", roomy_wan, play_queue },
};
const struct stories stories_subjects = { scenarios, sizeof(scenarios) / sizeof(scenarios[0]) };
