/* dombench transfers: bank transfers between random accounts. Each reads two balances and commits both new ones if
 * neither has changed, and starts again on a conflict. Afterwards the balances must still add up.
 *
 * A value is the account's signed distance from its opening balance, so an absent key needs no preloading. */
#include <inttypes.h>
#include <string.h>

#include "base/prng.h"
#include "bench/bench.h"
#include "bench/run.h"

enum { KEY_MAX = 128, BALANCE_MAX = 24, AMOUNT_MAX = 100 };

struct bank {
	const char *prefix;
	uint64_t accounts, conflicts;
	struct prng prng;
};

struct transfer {
	struct {
		char key[KEY_MAX];
		int64_t balance;
		uint64_t version;
	} sides[2];
	unsigned sides_read;
	int64_t amount;
};

static dom_bytes text_bytes(const char *text)
{
	return (dom_bytes){ text, strlen(text) };
}

static int64_t balance_of(const dom_call *call, size_t row)
{
	const dom_bytes value = dom_call_value(call, row);
	char text[BALANCE_MAX];

	snprintf(text, sizeof(text), "%.*s", (int)value.size, value.size > 0 ? (const char *)value.data : "");
	return strtoll(text, NULL, 10);
}

static void fill_commit(dom_txn *txn, const void *memory)
{
	const struct transfer *transfer = memory;

	for (unsigned i = 0; i < 2; i++) {
		char value[BALANCE_MAX];

		snprintf(value, sizeof(value), "%" PRId64,
			transfer->sides[i].balance + (i == 0 ? -transfer->amount : transfer->amount));
		dom_txn_expect(txn, text_bytes(transfer->sides[i].key), transfer->sides[i].version);
		dom_txn_put(txn, text_bytes(transfer->sides[i].key), text_bytes(value));
	}
}

static void next_step(struct load_operation *operation)
{
	const struct transfer *transfer = operation->memory;

	operation->kind = transfer->sides_read < 2 ? LOAD_GET : LOAD_TXN;
	operation->key = text_bytes(transfer->sides[transfer->sides_read % 2].key);
	operation->fill = fill_commit;
}

static bool start_transfer(void *arg, uint32_t connection, uint64_t planned_ns, struct load_operation *operation)
{
	struct bank *bank = arg;
	struct transfer *transfer = operation->memory;
	const uint64_t from = prng_below(&bank->prng, bank->accounts);
	const uint64_t accounts[] = { from, (from + 1 + prng_below(&bank->prng, bank->accounts - 1)) % bank->accounts };

	(void)connection;
	(void)planned_ns;
	for (unsigned i = 0; i < 2; i++)
		snprintf(transfer->sides[i].key, KEY_MAX, "%.100s%010" PRIu64, bank->prefix, accounts[i]);
	transfer->sides_read = 0;
	transfer->amount = 1 + (int64_t)prng_below(&bank->prng, AMOUNT_MAX);
	operation->class = 0;
	next_step(operation);
	return true;
}

static enum load_verdict step_done(void *arg, struct load_operation *operation, const struct load_outcome *outcome)
{
	struct bank *bank = arg;
	struct transfer *transfer = operation->memory;
	const bool found = outcome->status == DOM_OK;

	if (operation->kind == LOAD_GET && (found || outcome->status == DOM_NOT_FOUND)) {
		transfer->sides[transfer->sides_read].balance = found ? balance_of(outcome->call, 0) : 0;
		transfer->sides[transfer->sides_read++].version = found ? dom_call_version(outcome->call, 0) : 0;
	} else if (outcome->status == DOM_CONFLICT) {
		bank->conflicts += outcome->measured;
		transfer->sides_read = 0;
	} else {
		return found ? LOAD_GOOD : LOAD_FAILED;
	}
	next_step(operation);
	return LOAD_AGAIN;
}

/* Returns 0 if the balances sum to zero, and otherwise an exit code. */
static int check_total(const struct load_settings *settings, const struct bank *bank)
{
	char after[KEY_MAX] = "";
	dom_client *client;
	int64_t sum = 0;
	int code = load_connect(settings, NULL, &client);

	if (code != 0)
		return code;
	for (bool more = true; more && code == 0;) {
		dom_call *call = dom_scan(client, text_bytes(bank->prefix), text_bytes(after), 0, NULL);

		if (call == NULL)
			abort();
		code = (int)dom_call_wait(call);
		if (code != 0)
			fprintf(stderr, "dombench: cannot read the balances: %s\n", dom_call_message(call));
		for (size_t row = 0; code == 0 && row < dom_call_rows(call); row++) {
			sum += balance_of(call, row);
			snprintf(after, sizeof(after), "%.*s", (int)dom_call_key(call, row).size,
				(const char *)dom_call_key(call, row).data);
		}
		more = dom_call_more(call);
		dom_call_free(call);
	}
	dom_close(client);
	if (code != 0 || sum == 0)
		return code;
	fprintf(stderr, "dombench: the total of all balances has changed by %" PRId64 "\n", sum);
	return RUN_CHECK_FAILED;
}

static int write_summary(const char *path, const struct bank *bank, const struct load_result *result)
{
	json_t *json = json_pack("{s:f,s:I,s:I,s:f,s:o}", "ops_per_second", result->rate, "errors",
		(json_int_t)result->failed, "conflicts", (json_int_t)bank->conflicts, "generator_cpu", result->cpu,
		"transfer", result_latency(&result->classes[0].response));
	const bool written = json != NULL && json_dump_file(json, path, JSON_INDENT(1)) == 0;

	json_decref(json);
	if (!written)
		fprintf(stderr, "dombench: cannot write %s\n", path);
	return written ? 0 : DOM_INVALID;
}

int bench_transfers(int argc, char **argv)
{
	static const char *const names[] = { "transfer" };
	static struct load_result result;
	struct run_flags run = RUN_FLAGS;
	struct bank bank = { .prefix = "account/", .accounts = 100000 };
	const char *json_file = NULL;
	const struct flag flags[] = {
		RUN_FLAGS_TABLE(run),
		FLAG_NUMBER("accounts", &bank.accounts, 2, 1000000000, "number of accounts (default 100000)"),
		FLAG_TEXT("prefix", &bank.prefix, "key prefix, which no other keys may have (default account/)"),
		FLAG_TEXT("json", &json_file, "write the results to this file"),
	};
	const struct workload workload = { .arg = &bank,
		.names = names,
		.class_count = 1,
		.memory_size = sizeof(struct transfer),
		.next = start_transfer,
		.done = step_done };
	int code = flags_parse(argc, argv,
		"dombench transfers: measure two-key transactions per second, and check their total", flags,
		sizeof(flags) / sizeof(flags[0]));

	if (code != 0 || !run_flags_complete(&run))
		return code == -1 ? 0 : 2;
	if (strlen(bank.prefix) > 100) {
		fputs("dombench: --prefix is longer than 100 bytes\n", stderr);
		return 2;
	}
	prng_seed(&bank.prng, 1);
	code = run_workload(&run, "Transfers", "transfers", &workload, &result, json_object());
	if (code != 0)
		return code;
	printf("%" PRIu64 " conflicts were retried\n", bank.conflicts);
	code = check_total(&run.load, &bank);
	return code == 0 && json_file != NULL ? write_summary(json_file, &bank, &result) : code;
}
