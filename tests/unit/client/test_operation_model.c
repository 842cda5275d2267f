/* Writes against a model of a replicated shard that loses answers and moves its leader. No write is ever applied twice,
 * and what the caller is told is true. */
#include "base/prng.h"
#include "tests/unit/client/operation_bench.h"

/* One log, applied in order at once; a leader that moves; a table of results by (client, sequence), as the shards have
 * it: a retry is answered from it. The network delivers late, loses answers, breaks connections. Each write is a CAS or
 * a PUT on a register; `effects` counts how often an operation changed it. */
enum { MODEL_WRITES = 40, MODEL_EVENTS_MAX = 4000, MODEL_IN_AIR_MAX = 512 };

struct model_result {
	uint64_t client, sequence, version;
	uint32_t status;
};
struct in_air { /* a request on its way, or its answer */
	bool used, answer, gone;
	bool forward; /* from an origin to the leader: applied when it comes, answered to nobody */
	unsigned write;
	uint32_t attempt;
	uint64_t node, at_ns;
	struct message_request ask;
	struct message_reply reply;
};
struct model {
	struct prng prng;
	struct router *router;
	struct lane memory[4];
	struct lanes lanes;
	struct operation_machine operations[MODEL_WRITES];
	struct operation_action actions[MODEL_WRITES];
	struct operation_spec specs[MODEL_WRITES];
	bool finished[MODEL_WRITES];
	unsigned effects[MODEL_WRITES], effects_at_end[MODEL_WRITES];
	struct in_air air[MODEL_IN_AIR_MAX];
	struct model_result results[MODEL_WRITES];
	unsigned result_count;
	uint64_t version, leader, now_ns, epoch;
	unsigned retries, unknown, done;
	bool origins; /* replicas forward */
};

static unsigned model_write_of(const struct model *model, const struct message_request *ask)
{
	for (unsigned i = 0; i < MODEL_WRITES; i++)
		if (model->specs[i].ticket.client == ask->client && model->specs[i].ticket.sequence == ask->sequence)
			return i;
	fail_msg("a write that nobody made");
	return 0;
}

static void model_apply(struct model *model, const struct message_request *ask, struct message_reply *reply)
{
	for (unsigned i = 0; i < model->result_count; i++) {
		const struct model_result *result = &model->results[i];
		if (result->client != ask->client || result->sequence != ask->sequence)
			continue;
		reply->status = result->status;
		reply->version = result->version;
		return;
	}
	bool conflict = ask->operation == OPERATION_CAS && ask->version != model->version;
	reply->status = conflict ? STATUS_CONFLICT : STATUS_OK;
	if (!conflict) {
		model->version++;
		model->effects[model_write_of(model, ask)]++;
	}
	reply->version = model->version;
	model->results[model->result_count++] =
		(struct model_result){ ask->client, ask->sequence, model->version, reply->status };
}

static void model_forward(struct model *model, const struct message_request *ask)
{
	for (unsigned i = 0; i < MODEL_IN_AIR_MAX && prng_below(&model->prng, 3) != 0; i++) {
		struct in_air *at = &model->air[i];
		if (at->used)
			continue;
		*at = (struct in_air){ .used = true,
			.forward = true,
			.ask = *ask,
			.at_ns = model->now_ns + prng_below(&model->prng, 2000) * MS };
		return;
	}
}

static void model_serve(struct model *model, struct in_air *at)
{
	static const enum status moods[] = { STATUS_BUSY, STATUS_QUORUM_UNAVAILABLE, STATUS_STALE_MAP };
	at->reply = (struct message_reply){ .map_epoch = model->epoch };
	if (prng_below(&model->prng, 10) == 0)
		at->reply.status = moods[prng_below(&model->prng, 3)];
	else if (at->node != model->leader && model->origins) {
		if (prng_below(&model->prng, 4) != 0) {
			model_apply(model, &at->ask, &at->reply);
		} else { /* it loses track of what it forwarded: that may come yet, or never */
			at->reply.status = STATUS_UNKNOWN_OUTCOME;
			model_forward(model, &at->ask);
		}
	} else if (at->node != model->leader) {
		at->reply.status = STATUS_NOT_LEADER;
		at->reply.leader_node = prng_below(&model->prng, 3) == 0 ? 0 : model->leader;
	} else {
		model_apply(model, &at->ask, &at->reply);
	}
	at->answer = true;
	at->at_ns = model->now_ns + prng_below(&model->prng, 200) * MS;
	if (prng_below(&model->prng, 100) < 30) { /* the answer is lost: with its connection, or silently */
		at->gone = true;
		at->used = prng_below(&model->prng, 2) == 0;
	}
}

static void model_act(struct model *model, unsigned write, struct operation_action action)
{
	operation_check(&model->operations[write]);
	model->actions[write] = action;
	if (action.kind == OPERATION_FINISHED) {
		model->finished[write] = true;
		model->effects_at_end[write] = model->effects[write];
		model->done++;
		lanes_return(&model->lanes, &model->specs[write].ticket);
		return;
	}
	if (action.kind != OPERATION_SEND)
		return;
	struct message message;
	operation_message(&model->operations[write], action.node, model->now_ns, &message);
	model->retries += message.ask.retry;
	for (unsigned i = 0; i < model->result_count; i++)
		if (model->results[i].client == message.ask.client &&
			model->results[i].sequence == message.ask.sequence)
			assert_true(message.ask.retry); /* applied already: the shard must know that this is a copy */
	for (unsigned i = 0; i < MODEL_IN_AIR_MAX; i++) {
		struct in_air *at = &model->air[i];
		if (at->used)
			continue;
		*at = (struct in_air){ .used = true,
			.write = write,
			.attempt = action.attempt,
			.node = action.node,
			.ask = message.ask,
			.at_ns = model->now_ns +
				 prng_below(&model->prng, prng_below(&model->prng, 10) == 0 ? 5000 : 750) * MS };
		return;
	}
	fail_msg("too much in the air");
}

static void model_arrived(struct model *model, struct in_air *at)
{
	if (at->forward) {
		struct message_reply nobody = { 0 };
		at->used = false;
		model_apply(model, &at->ask, &nobody);
		return;
	}
	if (!at->answer && prng_below(&model->prng, 20) == 0) { /* it broke before it got there */
		at->answer = at->gone = true;
		at->at_ns = model->now_ns;
		return;
	}
	if (!at->answer) {
		model_serve(model, at);
		return;
	}
	unsigned write = at->write;
	at->used = false;
	if (model->finished[write])
		return;
	struct operation_machine *operation = &model->operations[write];
	struct operation_action action = at->gone
						 ? operation_lost(operation, at->attempt, true, model->now_ns)
						 : operation_replied(operation, at->attempt, &at->reply, model->now_ns);
	if (action.kind != OPERATION_WAIT || operation->attempt_current == 0)
		model_act(model, write, action);
}

/* The next thing to happen. False: nothing is left. */
static bool model_step(struct model *model)
{
	uint64_t next_ns = UINT64_MAX;
	struct in_air *air = NULL;
	unsigned write = MODEL_WRITES;
	for (unsigned i = 0; i < MODEL_IN_AIR_MAX; i++)
		if (model->air[i].used && model->air[i].at_ns < next_ns) {
			air = &model->air[i];
			next_ns = air->at_ns;
		}
	for (unsigned i = 0; i < MODEL_WRITES; i++)
		if (!model->finished[i] && model->operations[i].until_ns < next_ns) {
			write = i;
			next_ns = model->operations[i].until_ns;
		}
	if (next_ns == UINT64_MAX)
		return false;
	model->now_ns = next_ns > model->now_ns ? next_ns : model->now_ns;
	if (prng_below(&model->prng, 25) == 0)
		model->leader = (const uint64_t[]){ IE1, DE1, US1 }[prng_below(&model->prng, 3)];
	if (write < MODEL_WRITES)
		model_act(model, write, operation_expired(&model->operations[write], model->now_ns));
	else
		model_arrived(model, air);
	lanes_check(&model->lanes);
	return true;
}

static void model_judge(const struct model *model)
{
	unsigned effects = 0;
	for (unsigned i = 0; i < MODEL_WRITES; i++) {
		enum status status = model->actions[i].status;
		assert_true(model->effects[i] <= 1);
		effects += model->effects[i];
		if (status == STATUS_OK)
			assert_int_equal(model->effects_at_end[i], 1);
		else if (status != STATUS_UNKNOWN_OUTCOME)
			assert_int_equal(model->effects[i], 0); /* neither then nor ever */
	}
	assert_int_equal(effects, model->version); /* no update lost, none invented */
}

static void test_applied_at_most_once(void **state)
{
	(void)state;
	unsigned retries = 0, unknown = 0, fine = 0, refused = 0;
	for (uint64_t seed = 1; seed <= 300; seed++) {
		struct model *model = calloc(1, sizeof(*model));
		prng_seed(&model->prng, seed);
		model->router = router_at("eu/ie/eu-west-1");
		model->leader = DE1;
		model->origins = seed % 3 != 0;
		model->epoch = 7;
		lanes_init(&model->lanes, model->memory, 4, seed);
		for (unsigned i = 0; i < MODEL_WRITES; i++) {
			model->specs[i] = (struct operation_spec){
				.operation = i % 2 ? OPERATION_CAS : OPERATION_PUT,
				.key = bytes_text("register"),
				.value = bytes_text("v"),
				.version = prng_below(&model->prng, 6),
				.deadline_ns = (2000 + prng_below(&model->prng, 8000)) * MS,
				.lanes = &model->lanes,
			};
			assert_true(lanes_take(&model->lanes, &model->specs[i].ticket));
			model_act(model, i,
				operation_start(
					&model->operations[i], &model->specs[i], model->router, seed * 100 + i, 0));
		}
		unsigned events = 0;
		while (model_step(model))
			assert_true(events++ < MODEL_EVENTS_MAX);
		assert_int_equal(model->done, MODEL_WRITES);
		model_judge(model);
		retries += model->retries;
		for (unsigned i = 0; i < MODEL_WRITES; i++) {
			unknown += model->actions[i].status == STATUS_UNKNOWN_OUTCOME;
			fine += model->actions[i].status == STATUS_OK || model->actions[i].status == STATUS_CONFLICT;
			refused += model->actions[i].status == STATUS_BUSY ||
				   model->actions[i].status == STATUS_QUORUM_UNAVAILABLE;
		}
		free(model->router);
		free(model);
	}
	print_message("%u answered, %u unknown, %u refused, %u retries\n", fine, unknown, refused, retries);
	assert_true(retries > 1000); /* the run was about something */
	assert_true(fine > 300 * MODEL_WRITES / 2);
	assert_true(unknown > 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_applied_at_most_once),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
