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

/* Some runs crowd on the counters or the tables, so that their transactions meet. */
void workload_use_level_5(struct workload *workload)
{
	static const unsigned percents[][2] = { { 0, 0 }, { 15, 15 }, { 85, 0 }, { 0, 70 } };
	const unsigned *chosen = percents[draw(workload, 4)];

	workload->counter_percent = chosen[0];
	workload->table_percent = chosen[1];
}

void workload_row_key(
	const struct workload_key *table, const struct workload_state *state, uint32_t row, char key[WORKLOAD_KEY_SIZE])
{
	snprintf(key, WORKLOAD_KEY_SIZE, "%.70s%02" PRIu32 "-%" PRIu32, table->name, row, state->numbers[row]);
}

static struct workload_key *add_key(const struct workload *workload, struct workload_call *call, unsigned slot)
{
	struct workload_key *key = &call->keys[call->key_count++];

	*key = (struct workload_key){ .slot = slot, .is_table = slot >= FIRST_TABLE };
	snprintf(key->name, sizeof(key->name), "%s%s" WORKLOAD_CANARY "%02u-%" PRIu32 ".", workload->prefixes[slot],
		key->is_table ? "{table}" : "", slot,
		slot_is_list(slot) || slot_is_counter(slot) ? call->generation : 0);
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

/* A few additions have a bound that holds, and fewer one that cannot. */
static void plan_add(struct workload *workload, struct workload_call *call)
{
	const uint32_t number = workload->additions++;

	call->generation = number / ADDITIONS_MAX;
	for (unsigned count = 1 + draw(workload, 2); count > 0; count--) {
		struct workload_key *key = add_random_key(workload, call, FIRST_COUNTER, WORKLOAD_COUNTERS);

		key->amount = INT64_C(1) << 2 * (number % ADDITIONS_MAX);
		key->min = draw(workload, 16) == 0 ? 0 : INT64_MIN;
		key->max = draw(workload, 32) == 0 ? 0 : INT64_MAX;
	}
	if (draw(workload, 3) == 0)
		append_number(
			add_random_key(workload, call, FIRST_REGISTER, WORKLOAD_REGISTERS), ++workload->numbers_used);
}

static enum workload_operation plan_read_counters(struct workload *workload, struct workload_call *call)
{
	call->generation = workload->additions > 0 ? (workload->additions - 1) / ADDITIONS_MAX : 0;
	for (unsigned count = 1 + draw(workload, WORKLOAD_COUNTERS); count > 0; count--)
		add_random_key(workload, call, FIRST_COUNTER, WORKLOAD_COUNTERS);
	return call->key_count == 1 ? WORKLOAD_GET : WORKLOAD_GET_MANY;
}

/* Some tables are only expected, so that only the lock on their range prevents write skew. */
static void plan_insert(struct workload *workload, struct workload_call *call)
{
	for (unsigned count = draw(workload, 4) == 0 ? 1 : 2; count > 0; count--) {
		struct workload_key *key =
			expect(workload, add_random_key(workload, call, FIRST_TABLE, WORKLOAD_TABLES));

		if (draw(workload, 2) == 0)
			append_number(key, ++workload->numbers_used);
	}
	if (draw(workload, 3) == 0 && !workload->lists_stale)
		append_number(
			expect(workload, add_random_key(workload, call, 0, WORKLOAD_LISTS)), ++workload->numbers_used);
}

static void plan_read_table(struct workload *workload, struct workload_call *call)
{
	unsigned table = draw(workload, WORKLOAD_TABLES);

	for (unsigned i = 0; i < WORKLOAD_TABLES; i++)
		table = workload->tables_stale[i] ? i : table;
	workload->tables_stale[table] = false;
	add_key(workload, call, FIRST_TABLE + table);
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
	case WORKLOAD_ADD:
		plan_add(workload, call);
		return WORKLOAD_COMMIT;
	case WORKLOAD_READ_COUNTERS:
		return plan_read_counters(workload, call);
	case WORKLOAD_INSERT:
		plan_insert(workload, call);
		return WORKLOAD_COMMIT;
	case WORKLOAD_READ_TABLE:
		plan_read_table(workload, call);
		return WORKLOAD_SCAN;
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
	const unsigned kind = workload->counter_percent + workload->table_percent > 0 ? draw(workload, 100) : 100;
	unsigned at = 0;

	if (kind < workload->counter_percent)
		return draw(workload, 4) == 0 ? WORKLOAD_READ_COUNTERS : WORKLOAD_ADD;
	if (kind < workload->counter_percent + workload->table_percent)
		return workload->tables_stale[0] || workload->tables_stale[1] || draw(workload, 5) == 0
			       ? WORKLOAD_READ_TABLE
			       : WORKLOAD_INSERT;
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
	for (unsigned slot = 0; slot < WORKLOAD_SLOTS; slot++) {
		if (workload->known[slot].length + 2 > WORKLOAD_LIST_MAX) {
			memset(workload->known, 0, WORKLOAD_LISTS * sizeof(*workload->known));
			memset(workload->known + FIRST_TABLE, 0, WORKLOAD_TABLES * sizeof(*workload->known));
			workload->generation++;
		}
	}
	start_call(call, client, workload->generation, now);
	call->operation = plan(workload, action == WORKLOAD_ANY ? choose_action(workload) : action, call);
}

static uint32_t counter_generations(const struct workload *workload)
{
	return (workload->additions + ADDITIONS_MAX - 1) / ADDITIONS_MAX;
}

/* After the lists come the counters, and then the tables. */
bool workload_begin_sweep(struct workload *workload, unsigned step, uint64_t now, struct workload_call *call)
{
	const unsigned counters = SWEEP_LISTS + workload->generation + 1,
		       tables = counters + counter_generations(workload);

	start_call(call, 0,
		step < SWEEP_LISTS ? 0
		: step < counters  ? step - SWEEP_LISTS
		: step < tables	   ? step - counters
				   : (step - tables) / WORKLOAD_TABLES,
		now);
	call->operation = step < tables ? WORKLOAD_GET_MANY : WORKLOAD_SCAN;
	if (step == SWEEP_REGISTERS)
		add_keys(workload, call, FIRST_REGISTER, WORKLOAD_REGISTERS);
	else if (step == SWEEP_ACCOUNTS)
		add_keys(workload, call, FIRST_ACCOUNT, WORKLOAD_ACCOUNTS);
	else if (step < counters)
		add_keys(workload, call, 0, WORKLOAD_LISTS);
	else if (step < tables)
		add_keys(workload, call, FIRST_COUNTER, WORKLOAD_COUNTERS);
	else
		add_key(workload, call, FIRST_TABLE + (step - tables) % WORKLOAD_TABLES);
	return step < tables || (workload->table_percent > 0 && call->generation <= workload->generation);
}

static struct workload_key *find_key(struct workload_call *call, struct bytes name)
{
	for (unsigned i = 0; i < call->key_count; i++)
		if (call->keys[i].is_table ? bytes_starts_with(name, bytes_text(call->keys[i].name))
					   : bytes_equal(bytes_text(call->keys[i].name), name))
			return &call->keys[i];
	return NULL;
}

/* Returns false unless the value is exactly what format_value() writes for the key. */
static bool parse_value(struct workload_key *key, struct bytes value)
{
	struct workload_state *state = &key->before;
	char text[WORKLOAD_VALUE_SIZE];

	snprintf(text, sizeof(text), "%.*s", (int)value.size, value.size > 0 ? (const char *)value.data : "");
	if (slot_is_counter(key->slot)) {
		state->counter = strtoull(text, NULL, 10);
		snprintf(text, sizeof(text), "%" PRIu64, state->counter);
		return bytes_equal(bytes_text(text), value);
	}
	state->length = 0;
	for (char *at = strchr(text, ' '); at != NULL && state->length < WORKLOAD_LIST_MAX; at = strchr(at + 1, ' '))
		state->numbers[state->length++] = (uint32_t)strtoul(at + 1, NULL, 10);
	format_value(key->slot, state, text);
	return state->length > 0 && bytes_equal(bytes_text(text), value);
}

/* Rows come in any order. A missing one leaves element 0, which nobody has appended. */
static void found_row(struct workload *workload, struct workload_key *table, struct bytes key, uint64_t version)
{
	struct workload_state *state = &table->before;
	char text[WORKLOAD_KEY_SIZE], *element;

	snprintf(text, sizeof(text), "%.*s", (int)key.size, (const char *)key.data);
	const uint32_t row = (uint32_t)strtoul(text + strlen(table->name), &element, 10);
	if (row >= WORKLOAD_LIST_MAX || *element != '-' || state->numbers[row] != 0) {
		snprintf(workload->failure, sizeof(workload->failure),
			"phantom: %s was inserted into a range that had changed", text);
		return;
	}
	state->numbers[row] = (uint32_t)strtoul(element + 1, NULL, 10);
	state->row_versions[row] = version;
	if (row >= state->length) {
		state->length = row + 1;
		state->version = version;
	}
}

void workload_found(
	struct workload *workload, struct workload_call *call, struct bytes key, struct bytes value, uint64_t version)
{
	struct workload_key *asked = find_key(call, key);

	if (asked != NULL && asked->is_table)
		found_row(workload, asked, key, version);
	else if (asked != NULL && parse_value(asked, value))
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
	if (key->puts)
		state.row_versions[state.length - 1] = version;
	if (!slot_is_list(key->slot) || (call->generation == workload->generation && state.length > known->length))
		*known = state;
}

void workload_end(
	struct workload *workload, const struct workload_call *call, struct workload_result result, uint64_t now)
{
	bool named = call->operation == WORKLOAD_CAS;

	for (const struct workload_key *key = call->keys; key < call->keys + call->key_count; key++) {
		if (result.outcome == WORKLOAD_OK)
			learn(workload, call, key, result.version);
		const bool must_fail = key->amount > key->max;
		const bool differs =
			(key->expects || must_fail) && bytes_equal(bytes_text(key->name), result.conflict_key);

		named = named || differs;
		if (result.outcome == WORKLOAD_CONFLICT && differs && key->is_table)
			workload->tables_stale[key->slot - FIRST_TABLE] = true;
		else if (result.outcome == WORKLOAD_CONFLICT && key->expects &&
			 (differs || call->operation == WORKLOAD_CAS))
			*(key->slot < FIRST_ACCOUNT ? &workload->lists_stale : &workload->accounts_stale) = true;
		if (result.outcome == WORKLOAD_OK && must_fail)
			snprintf(workload->failure, sizeof(workload->failure), "an addition has passed its bound");
	}
	if (result.outcome == WORKLOAD_CONFLICT && !named)
		snprintf(workload->failure, sizeof(workload->failure), "a conflict names no key that was expected");
	txn_history_record(&workload->history, call, result, now);
}

void workload_add_snapshot(struct workload *workload, const struct workload_row *rows, size_t count)
{
	struct workload_call call;

	for (unsigned step = SWEEP_ACCOUNTS; workload_begin_sweep(workload, step, 0, &call) && !call.keys[0].is_table;
		step++) {
		if (call.keys[0].slot == 0)
			add_keys(workload, &call, FIRST_TABLE, WORKLOAD_TABLES);
		call.client = SNAPSHOT_CLIENT;
		for (size_t i = 0; i < count; i++) {
			const struct bytes value = bytes_text(rows[i].value), key = bytes_text(rows[i].key);

			if (find_key(&call, key) != NULL)
				workload_found(workload, &call, key, value, rows[i].version);
		}
		txn_history_record(
			&workload->history, &call, (struct workload_result){ .outcome = WORKLOAD_OK }, UINT64_MAX);
	}
}
