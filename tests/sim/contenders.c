/* See contenders.h. */
#include "tests/sim/contenders.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/sim/sim_client.h"
#include "wire/txn.h"

enum { KEY_COUNTER, KEY_OTHER, KEYS };
enum { TIMEOUT_S = 10, NUMBERS_MAX = 1 << 16, PARTS_MAX = 5, CALLS = 8, NAME_SIZE = 32, MS = 1000000 };
enum call_step { CALL_WATCH, CALL_READ, CALL_LOCK, CALL_COMMIT };

/* It outlives its outcome, while its pieces are resolved. */
struct call {
	struct contender *owner;
	struct client_coordination run; /* The slot is free if it has no coordinator. */
	enum call_step step;
	struct coordinator_spec spec;
	struct packer packer;
	uint8_t parts[PARTS_MAX * (TXN_PART_HEAD_MAX + NAME_SIZE + sizeof(uint32_t))];
};

struct contender {
	struct client_process client;
	enum contender_kind kind;
	bool open; /* A call has no outcome yet. */
	enum call_step next;
	struct key_absence absence; /* Of KEY_OTHER. */
	uint64_t versions[KEYS];
	uint32_t number; /* The counter, as read. */
	struct call calls[CALLS];
};

/* Static, because timers may outlive a set. */
static struct contender contenders[CONTENDERS_MAX];
static struct {
	struct world *world;
	unsigned count;
	bool stopping;
	char keys[KEYS][NAME_SIZE];
	bool written[NUMBERS_MAX];
	uint64_t committed_ns;
	struct contender_tally tally;
} set;

static void note_pause(void)
{
	if (set.world->now_ns - set.committed_ns > set.tally.pause_max_ns)
		set.tally.pause_max_ns = set.world->now_ns - set.committed_ns;
	set.committed_ns = set.world->now_ns;
}

static void note_commit(const struct call *call, const struct coordinator_outcome *outcome)
{
	const uint32_t number = call->owner->number + 1;

	if (call->spec.absence_count > 0) {
		set.tally.absences_held += outcome->status == STATUS_OK;
		set.tally.absences_broken += outcome->status == STATUS_CONFLICT && outcome->version == 0;
	}
	if (outcome->status != STATUS_OK)
		return;
	if (set.written[number % NUMBERS_MAX])
		world_fail(set.world, "an update was lost: two transactions raised %s to %" PRIu32,
			set.keys[KEY_COUNTER], number);
	set.written[number % NUMBERS_MAX] = true;
	set.written[(number + NUMBERS_MAX / 2) % NUMBERS_MAX] = false;
	if (set.stopping)
		return;
	set.tally.commits[call->owner->client.region]++;
	set.tally.total++;
	note_pause();
}

static enum call_step step_after(const struct call *call, enum status status)
{
	const struct contender *contender = call->owner;

	if (status != STATUS_OK || call->step >= CALL_LOCK)
		return contender->kind == CONTENDER_WATCHES ? CALL_WATCH : CALL_READ;
	if (call->step == CALL_WATCH)
		return CALL_READ;
	if (contender->kind != CONTENDER_WATCHES || contender->versions[KEY_OTHER] != 0)
		return CALL_COMMIT;
	return absence_is_known(&contender->absence) && prng_below(&set.world->load, 3) != 0 ? CALL_COMMIT : CALL_LOCK;
}

static event_fn on_next;

static void end_call(void *arg, const struct coordinator_outcome *outcome)
{
	const struct call *call = arg;
	struct contender *contender = call->owner;
	const uint64_t think_ns = contender->kind == CONTENDER_WATCHES ? 150 * MS : MS;

	world_log(set.world, "contender %u of region %u: step %u ends: %s %s", contender->client.number,
		contender->client.region, call->step, status_name(outcome->status), outcome->text);
	if (call->step == CALL_COMMIT)
		note_commit(call, outcome);
	contender->open = false;
	contender->next = step_after(call, outcome->status);
	world_at(set.world, set.world->now_ns + prng_below(&set.world->load, think_ns), on_next, contender, 0, NULL);
}

/* --- the calls ---------------------------------------------------------------------------------------------- */

static bool keep_row(void *arg, uint32_t position, const struct reply_row *row)
{
	struct contender *contender = arg;

	contender->versions[position] = row->version;
	if (position == KEY_COUNTER && row->version == 0)
		contender->number = 0;
	else if (position == KEY_COUNTER)
		memcpy(&contender->number, row->value.data, sizeof(contender->number));
	return true;
}

static void add_part(struct call *call, enum txn_part_kind kind, unsigned key, uint64_t version)
{
	const uint32_t number = call->owner->number + 1;

	txn_part_pack(&(struct txn_part){ .kind = (uint8_t)kind,
			      .key = bytes_text(set.keys[key]),
			      .version = version,
			      .value = bytes_of(&number, sizeof(number)) },
		&call->packer);
	call->spec.part_count++;
}

static void add_absence(struct call *call)
{
	add_part(call, TXN_EXPECT, KEY_OTHER, 0);
	call->spec.absences = &call->owner->absence;
	call->spec.absence_count = 1;
}

static void plan_commit(struct call *call)
{
	const struct contender *contender = call->owner;

	if (contender->kind == CONTENDER_WATCHES) {
		if (contender->versions[KEY_OTHER] == 0)
			add_absence(call);
		add_part(call, TXN_EXPECT, KEY_OTHER, contender->versions[KEY_OTHER]);
		add_part(call, TXN_DELETE, KEY_OTHER, 0);
	} else {
		for (unsigned key = 0; key < KEYS; key++)
			add_part(call, TXN_EXPECT, key,
				contender->kind == CONTENDER_COUNTS
					? contender->versions[key]
					: set.world->now_ns); /* Rises, but is no version. */
		add_part(call, TXN_PUT, KEY_OTHER, 0);
	}
	add_part(call, TXN_PUT, KEY_COUNTER, 0);
}

static void start_call(struct contender *contender, struct call *call)
{
	const bool reads = contender->next < CALL_LOCK;

	*call = (struct call){ .owner = contender,
		.step = contender->next,
		.run = { .client = &contender->client, .decided = end_call, .arg = call },
		.spec = { .keep = reads ? keep_row : NULL, .arg = contender } };
	pack_init(&call->packer, call->parts, sizeof(call->parts));
	if (call->step == CALL_WATCH) {
		add_absence(call);
	} else if (call->step == CALL_READ) {
		add_part(call, TXN_EXPECT, KEY_COUNTER, 0);
		add_part(call, TXN_EXPECT, KEY_OTHER, 0);
	} else if (call->step == CALL_LOCK) {
		add_part(call, TXN_EXPECT, KEY_OTHER, 0);
		add_part(call, TXN_PUT, KEY_OTHER, 0);
	} else {
		plan_commit(call);
	}
	call->spec.request = (struct operation_spec){ .operation = reads ? OPERATION_GET_MANY : OPERATION_TXN,
		.value = pack_result(&call->packer),
		.deadline_ns = set.world->now_ns + TIMEOUT_S * (uint64_t)WORLD_SECOND };
	contender->open = true;
	client_coordination_start(&call->run, &call->spec);
}

static void on_next(struct world *world, void *arg, uint64_t value, struct buffer *bytes)
{
	struct contender *contender = arg;
	struct call *call = contender->calls;

	(void)value, (void)bytes;
	if (set.stopping || contender >= contenders + set.count || contender->open)
		return;
	const struct router *router = contender->client.shared.router;
	while (call < contender->calls + CALLS && call->run.coordinator != NULL)
		call++;
	if (router_epoch(router) == 0 || map_binding_of(router_map(router), bytes_text("")) == NULL)
		client_process_ask_map(&contender->client);
	else if (call < contender->calls + CALLS)
		start_call(contender, call);
	if (!contender->open)
		world_at(world, world->now_ns + 50 * MS, on_next, contender, 0, NULL);
}

/* --- the set ------------------------------------------------------------------------------------------------ */

void contenders_begin(struct world *world, const char *name, bool together)
{
	memset(&set, 0, sizeof(set));
	set.world = world;
	set.committed_ns = world->now_ns;
	for (unsigned key = 0; key < KEYS; key++)
		snprintf(set.keys[key], NAME_SIZE, together ? "{%s}%u" : "%s%u", name, key);
}

void contenders_add(unsigned region, enum contender_kind kind, bool faulty)
{
	assert(set.count < CONTENDERS_MAX);
	struct contender *contender = &contenders[set.count];

	memset(contender, 0, sizeof(*contender));
	client_process_init(&contender->client, set.world, region);
	contender->client.number = CONTENDER_CLIENT + set.count++;
	contender->client.requests = set.world->now_ns; /* Late replies to an earlier set must match none. */
	contender->client.faulty = contender->client.stalls = faulty;
	contender->kind = kind;
	contender->next = kind == CONTENDER_WATCHES ? CALL_WATCH : CALL_READ;
	on_next(set.world, contender, 0, NULL);
}

static bool any_call_runs(void)
{
	for (unsigned i = 0; i < set.count * CALLS; i++)
		if (contenders[i / CALLS].calls[i % CALLS].run.coordinator != NULL)
			return true;
	return false;
}

struct contender_tally contenders_end(void)
{
	note_pause();
	set.stopping = true;
	while (any_call_runs() && world_run_until(set.world, set.world->now_ns + 100 * MS))
		;
	for (struct contender *contender = contenders; contender < contenders + set.count; contender++) {
		for (struct call *call = contender->calls; call < contender->calls + CALLS; call++)
			client_coordination_clear(&call->run);
		contender->client.stopped = true;
		client_process_clear(&contender->client);
	}
	set.count = 0;
	return set.tally;
}

void contenders_replied(unsigned number, const struct message *message)
{
	if (number - CONTENDER_CLIENT < set.count)
		client_process_replied(&contenders[number - CONTENDER_CLIENT].client, message);
}

void contenders_lost(unsigned number, unsigned slot, uint64_t undelivered)
{
	for (unsigned i = 0; i < set.count; i++)
		if (number == UINT32_MAX || number == CONTENDER_CLIENT + i)
			client_process_lost(&contenders[i].client, slot, undelivered);
}
