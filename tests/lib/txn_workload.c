/* Chooses the workload's calls, and keeps what clients know of the keys. See txn_workload.h. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "tests/lib/dependency_graph.h"
#include "tests/lib/txn_workload_internal.h"

enum { SNAPSHOT_CLIENT = 9999, SWEEP_REGISTERS = 0, SWEEP_ACCOUNTS, SWEEP_LISTS };

struct workload *workload_new(uint64_t seed, const char *const prefixes[WORKLOAD_SLOTS])
{
	struct workload *workload = checked_calloc(1, sizeof(*workload));

	prng_seed(&workload->prng, seed);
	workload->prefixes = prefixes;
	return workload;
}

void workload_free(struct workload *workload)
{
	txn_history_clear(&workload->history);
	free(workload);
}

static unsigned draw(struct workload *workload, unsigned below)
{
	return (unsigned)prng_below(&workload->prng, below);
}

static struct workload_key *add_key(const struct workload *workload, struct workload_call *call, unsigned slot)
{
	struct workload_key *key = &call->keys[call->key_count++];

	*key = (struct workload_key){ .slot = slot };
	snprintf(key->name, sizeof(key->name), "%s" WORKLOAD_CANARY "%02u-%" PRIu32 ".", workload->prefixes[slot], slot,
		slot < FIRST_ACCOUNT ? call->generation : 0);
	return key;
}

/* Adds one of `count` slots that the call does not have yet. */
static struct workload_key *add_random_key(
	struct workload *workload, struct workload_call *call, unsigned first, unsigned count)
{
	for (;;) {
		const unsigned slot = first + draw(workload, count);
		bool taken = false;

		for (unsigned i = 0; i < call->key_count; i++)
			taken = taken || call->keys[i].slot == slot;
		if (!taken)
			return add_key(workload, call, slot);
	}
}

static void add_keys(const struct workload *workload, struct workload_call *call, unsigned first, unsigned count)
{
	for (unsigned slot = first; slot < first + count; slot++)
		add_key(workload, call, slot);
}

static struct workload_key *expect(const struct workload *workload, struct workload_key *key)
{
	key->expects = true;
	key->before = key->after = workload->known[key->slot];
	return key;
}

static void format_value(unsigned slot, const struct workload_state *state, char text[WORKLOAD_VALUE_SIZE])
{
	size_t size = (size_t)snprintf(text, WORKLOAD_VALUE_SIZE, WORKLOAD_CANARY "%02u", slot);

	for (uint32_t i = 0; i < state->length; i++)
		size += (size_t)snprintf(text + size, WORKLOAD_VALUE_SIZE - size, " %" PRIu32, state->numbers[i]);
}

static void append_number(struct workload_key *key, uint32_t number)
{
	key->puts = true;
	key->after.numbers[key->after.length++] = number;
	format_value(key->slot, &key->after, key->value);
}

static uint32_t balance_of(const struct workload_state *state)
{
	return state->length == 0 ? 0 : state->numbers[0];
}

static void set_balance(struct workload_key *key, uint32_t balance)
{
	key->after.length = 0;
	key->deletes = balance == 0;
	if (balance > 0)
		append_number(key, balance);
}

/* Some keys are only expected, so that write skew is possible. Some are put twice, and the first put must not show. */
static void plan_append(struct workload *workload, struct workload_call *call)
{
	for (unsigned count = 2 + draw(workload, 2); count > 0; count--) {
		struct workload_key *key = expect(workload, add_random_key(workload, call, 0, WORKLOAD_LISTS));
		const unsigned choice = draw(workload, 8);

		if (choice == 0) {
			append_number(key, ++workload->numbers_used);
			memcpy(key->overwritten, key->value, sizeof(key->overwritten));
		}
		if (choice < 5)
			append_number(key, ++workload->numbers_used);
	}
	if (draw(workload, 3) == 0)
		append_number(
			add_random_key(workload, call, FIRST_REGISTER, WORKLOAD_REGISTERS), ++workload->numbers_used);
}

static void plan_transfer(struct workload *workload, struct workload_call *call)
{
	struct workload_key *from = expect(workload, add_random_key(workload, call, FIRST_ACCOUNT, WORKLOAD_ACCOUNTS));
	struct workload_key *to = expect(workload, add_random_key(workload, call, FIRST_ACCOUNT, WORKLOAD_ACCOUNTS));
	const uint32_t sum = balance_of(&from->before) + balance_of(&to->before);
	const uint32_t left = draw(workload, 2) == 0 ? 0 : draw(workload, sum + 1);

	set_balance(from, left);
	set_balance(to, sum - left);
	if (draw(workload, 4) == 0)
		expect(workload, add_random_key(workload, call, FIRST_ACCOUNT, WORKLOAD_ACCOUNTS));
}

static void plan_deal(struct workload *workload, struct workload_call *call)
{
	for (uint32_t left = WORKLOAD_TOTAL; call->key_count < WORKLOAD_ACCOUNTS;) {
		const uint32_t balance = call->key_count == WORKLOAD_ACCOUNTS - 1 ? left : draw(workload, left + 1);

		set_balance(add_random_key(workload, call, FIRST_ACCOUNT, WORKLOAD_ACCOUNTS), balance);
		left -= balance;
	}
}

static enum workload_operation plan_touch(struct workload *workload, struct workload_call *call)
{
	struct workload_key *key = add_random_key(workload, call, FIRST_ACCOUNT, WORKLOAD_ACCOUNTS);

	if (workload->known[key->slot].length == 0)
		return WORKLOAD_GET;
	expect(workload, key);
	set_balance(key, balance_of(&key->before));
	return WORKLOAD_CAS;
}

static enum workload_operation plan_register_write(struct workload *workload, struct workload_call *call)
{
	struct workload_key *key = add_random_key(workload, call, FIRST_REGISTER, WORKLOAD_REGISTERS);

	key->deletes = draw(workload, 5) == 0;
	if (key->deletes)
		return WORKLOAD_DELETE;
	append_number(key, ++workload->numbers_used);
	return WORKLOAD_PUT;
}

static enum workload_operation plan(struct workload *workload, enum workload_action action, struct workload_call *call)
{
	switch (action) {
	case WORKLOAD_APPEND:
		plan_append(workload, call);
		return WORKLOAD_COMMIT;
	case WORKLOAD_APPEND_ONE:
		append_number(
			expect(workload, add_random_key(workload, call, 0, WORKLOAD_LISTS)), ++workload->numbers_used);
		return WORKLOAD_CAS;
	case WORKLOAD_READ_LISTS:
		for (unsigned count = workload->lists_stale ? WORKLOAD_LISTS : 2 + draw(workload, 3); count > 0;
			count--)
			add_random_key(workload, call, 0, WORKLOAD_LISTS);
		workload->lists_stale = false;
		return WORKLOAD_GET_MANY;
	case WORKLOAD_TRANSFER:
		plan_transfer(workload, call);
		return WORKLOAD_COMMIT;
	case WORKLOAD_DEAL:
		plan_deal(workload, call);
		return WORKLOAD_COMMIT;
	case WORKLOAD_AUDIT:
		add_keys(workload, call, FIRST_ACCOUNT, WORKLOAD_ACCOUNTS);
		workload->accounts_stale = false;
		return WORKLOAD_GET_MANY;
	case WORKLOAD_TOUCH:
		return plan_touch(workload, call);
	case WORKLOAD_WRITE_REGISTER:
		return plan_register_write(workload, call);
	case WORKLOAD_READ_ONE:
	case WORKLOAD_ANY:
		break;
	}
	if (draw(workload, 3) == 0)
		add_random_key(workload, call, FIRST_REGISTER, WORKLOAD_REGISTERS);
	else
		add_random_key(workload, call, 0, WORKLOAD_LISTS);
	return draw(workload, 4) == 0 ? WORKLOAD_SCAN : WORKLOAD_GET;
}

static enum workload_action choose_action(struct workload *workload)
{
	static const struct {
		enum workload_action action;
		unsigned percent;
	} mix[] = { { WORKLOAD_APPEND, 24 }, { WORKLOAD_APPEND_ONE, 4 }, { WORKLOAD_READ_LISTS, 10 },
		{ WORKLOAD_READ_ONE, 26 }, { WORKLOAD_TRANSFER, 16 }, { WORKLOAD_DEAL, 3 }, { WORKLOAD_AUDIT, 10 },
		{ WORKLOAD_TOUCH, 2 }, { WORKLOAD_WRITE_REGISTER, 5 } };
	unsigned at = 0;

	for (unsigned choice = draw(workload, 100); choice >= mix[at].percent; at++)
		choice -= mix[at].percent;
	if (mix[at].action == WORKLOAD_APPEND && workload->lists_stale)
		return WORKLOAD_READ_LISTS;
	return mix[at].action == WORKLOAD_TRANSFER && workload->accounts_stale ? WORKLOAD_AUDIT : mix[at].action;
}

static void start_call(struct workload_call *call, uint32_t client, uint32_t generation, uint64_t now)
{
	call->key_count = 0;
	call->client = client;
	call->generation = generation;
	call->invoked = now;
}

void workload_begin(struct workload *workload, enum workload_action action, uint32_t client, uint64_t now,
	struct workload_call *call)
{
	for (unsigned slot = 0; slot < WORKLOAD_LISTS; slot++) {
		if (workload->known[slot].length + 2 > WORKLOAD_LIST_MAX) {
			memset(workload->known, 0, WORKLOAD_LISTS * sizeof(*workload->known));
			workload->generation++;
		}
	}
	start_call(call, client, workload->generation, now);
	call->operation = plan(workload, action == WORKLOAD_ANY ? choose_action(workload) : action, call);
}

bool workload_begin_sweep(struct workload *workload, unsigned step, uint64_t now, struct workload_call *call)
{
	start_call(call, 0, step < SWEEP_LISTS ? 0 : step - SWEEP_LISTS, now);
	call->operation = WORKLOAD_GET_MANY;
	if (step == SWEEP_REGISTERS)
		add_keys(workload, call, FIRST_REGISTER, WORKLOAD_REGISTERS);
	else if (step == SWEEP_ACCOUNTS)
		add_keys(workload, call, FIRST_ACCOUNT, WORKLOAD_ACCOUNTS);
	else
		add_keys(workload, call, 0, WORKLOAD_LISTS);
	return call->generation <= workload->generation;
}

static struct workload_key *find_key(struct workload_call *call, struct bytes name)
{
	for (unsigned i = 0; i < call->key_count; i++)
		if (bytes_equal(bytes_text(call->keys[i].name), name))
			return &call->keys[i];
	return NULL;
}

/* Returns false unless the value is exactly what format_value() writes for the key. */
static bool parse_value(struct workload_key *key, struct bytes value)
{
	struct workload_state *state = &key->before;
	char text[WORKLOAD_VALUE_SIZE];

	snprintf(text, sizeof(text), "%.*s", (int)value.size, value.size > 0 ? (const char *)value.data : "");
	state->length = 0;
	for (char *at = strchr(text, ' '); at != NULL && state->length < WORKLOAD_LIST_MAX; at = strchr(at + 1, ' '))
		state->numbers[state->length++] = (uint32_t)strtoul(at + 1, NULL, 10);
	format_value(key->slot, state, text);
	return state->length > 0 && bytes_equal(bytes_text(text), value);
}

void workload_found(
	struct workload *workload, struct workload_call *call, struct bytes key, struct bytes value, uint64_t version)
{
	struct workload_key *asked = find_key(call, key);

	if (asked != NULL && parse_value(asked, value))
		asked->before.version = version;
	else
		snprintf(workload->failure, sizeof(workload->failure),
			"a read returned a wrong key or value: %.*s = %.*s", (int)key.size, (const char *)key.data,
			(int)value.size, (const char *)value.data);
}

static void learn(
	struct workload *workload, const struct workload_call *call, const struct workload_key *key, uint64_t version)
{
	struct workload_state *known = &workload->known[key->slot];
	struct workload_state state = key->puts || key->deletes ? key->after : key->before;

	if (key->puts || key->deletes)
		state.version = key->puts ? version : 0;
	if (key->slot >= FIRST_ACCOUNT || (call->generation == workload->generation && state.length > known->length))
		*known = state;
}

void workload_end(
	struct workload *workload, const struct workload_call *call, struct workload_result result, uint64_t now)
{
	bool named = call->operation == WORKLOAD_CAS;

	for (const struct workload_key *key = call->keys; key < call->keys + call->key_count; key++) {
		if (result.outcome == WORKLOAD_OK)
			learn(workload, call, key, result.version);
		named = named || (key->expects && bytes_equal(bytes_text(key->name), result.conflict_key));
	}
	if (result.outcome == WORKLOAD_CONFLICT && !named)
		snprintf(workload->failure, sizeof(workload->failure), "a conflict names no key that was expected");
	if (result.outcome == WORKLOAD_CONFLICT)
		*(call->keys[0].slot < FIRST_ACCOUNT ? &workload->lists_stale : &workload->accounts_stale) = true;
	txn_history_record(&workload->history, call, result, now);
}

void workload_add_snapshot(struct workload *workload, const struct workload_row *rows, size_t count)
{
	struct workload_call call;

	for (unsigned step = SWEEP_ACCOUNTS; workload_begin_sweep(workload, step, 0, &call); step++) {
		call.client = SNAPSHOT_CLIENT;
		for (const struct workload_row *row = rows; row < rows + count; row++)
			if (find_key(&call, bytes_text(row->key)) != NULL)
				workload_found(
					workload, &call, bytes_text(row->key), bytes_text(row->value), row->version);
		txn_history_record(
			&workload->history, &call, (struct workload_result){ .outcome = WORKLOAD_OK }, UINT64_MAX);
	}
}
