/* Runs the transaction workload (tests/lib/txn_workload.h) against a real cluster, and checks its history.
 *
 *   txn_churn run PREFIXES STOP_FILE SEED REGION=ENDPOINT...   two clients each, until STOP_FILE exists
 *   txn_churn audit PREFIXES REGION=ENDPOINT                 one consistent read of the accounts, which must have the
 * total
 *
 * PREFIXES is a comma-separated list; the keys are spread over them. `run` prints a line for every 20 commits
 * across shards, so that a test can wait for progress. Certificates come from the environment of `domctl demo`. */
#include <inttypes.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "client/domicile.h"
#include "tests/lib/txn_workload.h"

enum { CLIENTS_MAX = 16, THINK_US = 10000, TIMEOUT_MS = 3000, PATIENT_TIMEOUT_MS = 120000, PROGRESS_EVERY = 20 };

struct churn {
	pthread_mutex_t lock; /* Guards the workload and the counts. */
	struct workload *workload;
	uint64_t outcomes[WORKLOAD_OUTCOMES], cross_shard_commits;
	const char *stop_file;
	uint64_t start_ns;
};

struct client {
	struct churn *churn;
	uint32_t number;
	dom_client *handle;
	pthread_t thread;
};

static dom_bytes text_bytes(const char *text)
{
	return (dom_bytes){ text, strlen(text) };
}

static struct bytes as_bytes(dom_bytes bytes)
{
	return bytes_of(bytes.data, bytes.size);
}

static dom_call *start_commit(dom_client *handle, const struct workload_call *call, const dom_options *options)
{
	dom_txn *txn = dom_txn_new(handle);

	if (txn == NULL)
		return NULL;
	for (const struct workload_key *key = call->keys; key < call->keys + call->key_count; key++) {
		if (key->expects)
			dom_txn_expect(txn, text_bytes(key->name), key->before.version);
		if (key->overwritten[0] != '\0')
			dom_txn_put(txn, text_bytes(key->name), text_bytes(key->overwritten));
		if (key->puts)
			dom_txn_put(txn, text_bytes(key->name), text_bytes(key->value));
		if (key->deletes)
			dom_txn_delete(txn, text_bytes(key->name));
	}
	return dom_txn_commit(txn, options);
}

static dom_call *start_call(dom_client *handle, const struct workload_call *call, const dom_options *options)
{
	const struct workload_key *first = &call->keys[0];
	dom_bytes names[WORKLOAD_KEYS_MAX] = { 0 };

	for (unsigned i = 0; i < call->key_count; i++)
		names[i] = text_bytes(call->keys[i].name);
	switch (call->operation) {
	case WORKLOAD_GET:
		return dom_get(handle, names[0], options);
	case WORKLOAD_SCAN:
		return dom_scan(handle, names[0], text_bytes(""), 0, options);
	case WORKLOAD_GET_MANY:
		return dom_get_many(handle, names, call->key_count, options);
	case WORKLOAD_PUT:
		return dom_put(handle, names[0], text_bytes(first->value), options);
	case WORKLOAD_CAS:
		return dom_cas(handle, names[0], first->before.version, text_bytes(first->value), options);
	case WORKLOAD_DELETE:
		return dom_delete(handle, names[0], options);
	case WORKLOAD_COMMIT:
		break;
	}
	return start_commit(handle, call, options);
}

static enum workload_outcome outcome_of(const struct workload_call *call, const dom_call *answer)
{
	const enum dom_status status = dom_call_status(answer);

	if (status == DOM_OK || (status == DOM_NOT_FOUND && call->operation == WORKLOAD_GET))
		return WORKLOAD_OK;
	if (status == DOM_NOT_FOUND && call->operation == WORKLOAD_DELETE)
		return WORKLOAD_ABSENT;
	if (status == DOM_CONFLICT)
		return WORKLOAD_CONFLICT;
	if (dom_status_maybe_applied(status))
		return WORKLOAD_UNKNOWN;
	if (dom_status_retryable(status))
		return WORKLOAD_FAILED;
	printf("  FAILED: unexpected %s: %s\n", dom_status_name(status), dom_call_message(answer));
	exit(1);
}

static void record(
	const struct client *client, struct workload_call *call, const dom_call *answer, struct workload_result result)
{
	struct churn *churn = client->churn;

	for (size_t row = 0; call->operation <= WORKLOAD_GET_MANY && dom_call_status(answer) == DOM_OK &&
			     row < dom_call_rows(answer);
		row++)
		if (dom_call_version(answer, row) != 0)
			workload_found(churn->workload, call,
				call->operation == WORKLOAD_SCAN ? as_bytes(dom_call_key(answer, row))
								 : bytes_text(call->keys[row].name),
				as_bytes(dom_call_value(answer, row)), dom_call_version(answer, row));
	workload_end(churn->workload, call, result, clock_boot_ns() - churn->start_ns);
	churn->outcomes[result.outcome]++;
	if (call->operation == WORKLOAD_COMMIT && result.outcome == WORKLOAD_OK &&
		!dom_keys_together(client->handle, text_bytes(call->keys[0].name), text_bytes(call->keys[1].name)) &&
		++churn->cross_shard_commits % PROGRESS_EVERY == 0)
		printf("committed %" PRIu64 "\n", churn->cross_shard_commits);
}

/* The lock is held before and after, but not while the call runs. */
static enum workload_outcome execute(const struct client *client, struct workload_call *call, uint32_t timeout_ms)
{
	dom_options options = DOM_OPTIONS;

	options.timeout_ms = timeout_ms;
	pthread_mutex_unlock(&client->churn->lock);
	dom_call *answer = start_call(client->handle, call, &options);
	if (answer == NULL)
		abort();
	if (dom_call_wait(answer) != DOM_OK && timeout_ms == PATIENT_TIMEOUT_MS)
		printf("  FAILED: on a healthy cluster: %s\n", dom_call_message(answer));
	const struct workload_result result = { outcome_of(call, answer), dom_call_version(answer, 0),
		as_bytes(dom_call_key(answer, 0)) };
	pthread_mutex_lock(&client->churn->lock);
	record(client, call, answer, result);
	dom_call_free(answer);
	return result.outcome;
}

static enum workload_outcome perform(const struct client *client, enum workload_action action, uint32_t timeout_ms)
{
	struct churn *churn = client->churn;
	struct workload_call call;

	pthread_mutex_lock(&churn->lock);
	workload_begin(churn->workload, action, client->number, clock_boot_ns() - churn->start_ns, &call);
	const enum workload_outcome outcome = execute(client, &call, timeout_ms);
	pthread_mutex_unlock(&churn->lock);
	return outcome;
}

static void *work(void *arg)
{
	const struct client *client = arg;

	while (access(client->churn->stop_file, F_OK) != 0) {
		(void)perform(client, WORKLOAD_ANY, TIMEOUT_MS);
		usleep(THINK_US);
	}
	return NULL;
}

static bool read_everything(const struct client *client)
{
	struct churn *churn = client->churn;
	struct workload_call call;
	bool good = true;

	pthread_mutex_lock(&churn->lock);
	for (unsigned step = 0;
		good && workload_begin_sweep(churn->workload, step, clock_boot_ns() - churn->start_ns, &call); step++)
		good = execute(client, &call, PATIENT_TIMEOUT_MS) == WORKLOAD_OK;
	pthread_mutex_unlock(&churn->lock);
	return good;
}

static bool run_clients(struct client *clients, unsigned count)
{
	const struct churn *churn = clients->churn;

	if (perform(clients, WORKLOAD_DEAL, PATIENT_TIMEOUT_MS) != WORKLOAD_OK)
		return false;
	for (unsigned i = 0; i < count; i++)
		if (pthread_create(&clients[i].thread, NULL, work, &clients[i]) != 0)
			abort();
	for (unsigned i = 0; i < count; i++)
		pthread_join(clients[i].thread, NULL);
	printf("| %" PRIu64 " commits across shards; calls: %" PRIu64 " succeeded, %" PRIu64 " conflicted, %" PRIu64
	       " failed, %" PRIu64 " unknown\n",
		churn->cross_shard_commits, churn->outcomes[WORKLOAD_OK], churn->outcomes[WORKLOAD_CONFLICT],
		churn->outcomes[WORKLOAD_FAILED], churn->outcomes[WORKLOAD_UNKNOWN]);
	return read_everything(clients);
}

static dom_client *connect_to(const char *region)
{
	const char *certs = getenv("DOMCTL_CERTS"), *equals = strchr(region, '=');
	dom_connect_options options = DOM_CONNECT_OPTIONS;
	char files[3][1024];
	dom_client *handle = NULL;

	if (certs == NULL || equals == NULL) {
		fputs("txn_churn: needs DOMCTL_CERTS, and REGION=ENDPOINT\n", stderr);
		exit(2);
	}
	snprintf(files[0], sizeof(files[0]), "%s/cas.pem", certs);
	snprintf(files[1], sizeof(files[1]), "%s/client-%.*s.crt", certs, (int)(equals - region), region);
	snprintf(files[2], sizeof(files[2]), "%s/client-%.*s.key", certs, (int)(equals - region), region);
	options.ca_file = files[0];
	options.cert_file = files[1];
	options.key_file = files[2];
	options.endpoints = equals + 1;
	options.connect_timeout_ms = PATIENT_TIMEOUT_MS;
	if (dom_connect(&options, &handle) != DOM_OK) {
		fprintf(stderr, "txn_churn: %s\n", dom_connect_message());
		exit(1);
	}
	return handle;
}

static void spread_prefixes(char *list, const char *prefixes[WORKLOAD_SLOTS])
{
	unsigned given = 0;

	do
		prefixes[given++] = strsep(&list, ",");
	while (list != NULL && given < WORKLOAD_SLOTS);
	for (unsigned slot = given; slot < WORKLOAD_SLOTS; slot++)
		prefixes[slot] = prefixes[slot - given];
}

int main(int argc, char **argv)
{
	const bool audit = argc == 4 && strcmp(argv[1], "audit") == 0;
	const unsigned count = audit ? 1 : 2 * (unsigned)(argc - 5);
	struct churn churn = { .lock = PTHREAD_MUTEX_INITIALIZER, .start_ns = clock_boot_ns() };
	struct client clients[CLIENTS_MAX] = { 0 };
	const char *prefixes[WORKLOAD_SLOTS];

	if (!audit && (argc < 6 || count == 0 || count > CLIENTS_MAX || strcmp(argv[1], "run") != 0)) {
		fputs("usage: txn_churn run PREFIXES STOP_FILE SEED REGION=ENDPOINT...\n"
		      "       txn_churn audit PREFIXES REGION=ENDPOINT\n",
			stderr);
		return 2;
	}
	setvbuf(stdout, NULL, _IOLBF, 0);
	spread_prefixes(argv[2], prefixes);
	churn.workload = workload_new(audit ? 0 : strtoull(argv[4], NULL, 10), prefixes);
	churn.stop_file = argv[3];
	for (unsigned i = 0; i < count; i++)
		clients[i] = (struct client){ &churn, i, .handle = connect_to(argv[audit ? 3 : 5 + i / 2]) };
	const bool ran = audit ? perform(clients, WORKLOAD_AUDIT, PATIENT_TIMEOUT_MS) == WORKLOAD_OK
			       : run_clients(clients, count);
	const char *failure = workload_check(churn.workload, stdout);
	if (failure != NULL)
		printf("  FAILED: %s\n", failure);
	for (unsigned i = 0; i < count; i++)
		dom_close(clients[i].handle);
	workload_free(churn.workload);
	return ran && failure == NULL ? 0 : 1;
}
