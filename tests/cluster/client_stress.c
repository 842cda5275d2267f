/* Races free, cancel, close and fork over many kinds of call, for the sanitizers. It also checks that a queue delivers
 * each call once, and that each write is stored or absent as its result says.
 * usage: domctl demo lan3 -- client_stress SEED ROUNDS */
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "client/domicile.h"

enum { WORKERS = 3, BATCH = 16, WRITES_MAX = 512, CALLS_PER_ROUND = 400, TIMEOUT_MS = 60000 };
enum fate { FATE_UNKNOWN, FATE_STORED, FATE_ABSENT, FATES };
enum ending { BY_QUEUE, BY_WAIT, BY_CALLBACK, ENDINGS };

#define CHECK(condition) check((condition), #condition, __LINE__)

struct write {
	char key[48];
	enum fate fate;
};

struct worker {
	pthread_t thread;
	dom_client *client;
	dom_queue *queue;
	unsigned id, random, write_count;
	bool saw_close;
	struct write writes[WRITES_MAX];
};

static _Atomic unsigned calls_made;
static unsigned fates[FATES];
static char large_value[(1 << 20) + 1];

static void check(bool holds, const char *condition, int line)
{
	if (holds)
		return;
	fprintf(stderr, "FAILED: client_stress.c:%d: %s\n", line, condition);
	abort();
}

static dom_bytes text(const char *string)
{
	return (dom_bytes){ string, strlen(string) };
}

static unsigned below(struct worker *worker, unsigned bound)
{
	return (unsigned)rand_r(&worker->random) % bound;
}

static enum dom_status ended(dom_call *call)
{
	const enum dom_status status = dom_call_wait(call);

	dom_call_free(call);
	return status;
}

static dom_client *open_client(uint32_t in_flight_max)
{
	const dom_connect_options options = { .size = sizeof(options),
		.connect_timeout_ms = TIMEOUT_MS,
		.timeout_ms = TIMEOUT_MS,
		.in_flight_max = in_flight_max,
		.flags = DOM_CONNECT_ENVIRONMENT | DOM_CONNECT_BACKLOG };
	dom_client *client;

	CHECK(dom_connect(&options, &client) == DOM_OK);
	return client;
}

static dom_call *start_upload(dom_client *client, const char *key, size_t size, const dom_options *options)
{
	dom_upload *upload = dom_upload_new(client, text(key), options);

	(void)ended(dom_upload_write(upload, (dom_bytes){ large_value, size })); /* A failure fails the commit too. */
	return dom_upload_commit(upload);
}

static dom_call *start_write(struct worker *worker, const char *key, const dom_options *options)
{
	const unsigned kind = below(worker, 100);
	char other[64];

	if (kind < 10)
		return start_upload(worker->client, key, kind == 0 ? sizeof(large_value) : 10, options);
	if (kind < 70)
		return dom_put(worker->client, text(key), text("v"), options);
	dom_txn *txn = dom_txn_new(worker->client);
	snprintf(other, sizeof(other), "%s/other", key);
	dom_txn_put(txn, text(key), text("v"));
	dom_txn_put(txn, text(other), text("v"));
	return dom_txn_commit(txn, options);
}

static dom_call *start_read(struct worker *worker, const dom_options *options)
{
	const dom_bytes keys[] = { text("fixed/a"), text("fixed/b"), text("fixed/c") };
	dom_watch *watch = dom_watch_new(worker->client, text("stress/"), text(""));
	dom_download *download = dom_download_new(worker->client, text("large"), options);
	const unsigned kind = below(worker, 12);
	dom_call *call;

	if (kind == 0)
		call = dom_watch_next(watch, options);
	else if (kind == 1)
		call = dom_download_read(download, 0, 200000);
	else if (kind == 2)
		call = dom_scan(worker->client, text("fixed/"), text(""), 10, options);
	else if (kind == 3)
		call = dom_get_many(worker->client, keys, 3, options);
	else
		call = dom_get(worker->client, keys[0], options);
	dom_watch_free(watch);
	dom_download_free(download);
	return call;
}

/* `*write` is NULL for a read. */
static dom_call *start_call(struct worker *worker, struct write **write)
{
	const dom_options options = { .size = sizeof(options), .session = dom_session_new(text("")) };

	*write = below(worker, 2) && worker->write_count < WRITES_MAX ? &worker->writes[worker->write_count++] : NULL;
	if (*write)
		snprintf((*write)->key, sizeof((*write)->key), "stress/%u/%u", worker->id, worker->write_count);
	dom_call *call = *write ? start_write(worker, (*write)->key, &options) : start_read(worker, &options);
	dom_session_free(options.session);
	calls_made++;
	return call;
}

static void record(struct worker *worker, dom_call *call, struct write *write)
{
	dom_result result;

	CHECK(dom_call_wait_for(call, 2 * TIMEOUT_MS));
	dom_call_result(call, &result);
	worker->saw_close |= result.status == DOM_CLOSED;
	if (result.flags & DOM_RESULT_MAYBE_APPLIED)
		CHECK(write && result.status != DOM_CANCELLED);
	else if (write)
		write->fate = result.status == DOM_OK ? FATE_STORED : FATE_ABSENT;
	dom_call_free(call);
}

static void count_callback(dom_call *call, void *count)
{
	(void)call;
	++*(unsigned *)count;
}

/* A late callback would write to freed memory. */
static void free_under_callback(struct worker *worker, dom_call *call)
{
	unsigned *count = calloc(1, sizeof(*count));

	CHECK(count != NULL);
	dom_call_on_done(call, count_callback, count);
	(void)!dom_call_wait_for(call, below(worker, 3));
	dom_call_free(call);
	CHECK(*count <= 1);
	free(count);
}

static void run_batch(struct worker *worker)
{
	dom_call *calls[BATCH];
	struct write *writes[BATCH];
	dom_completion taken;
	unsigned queued = 0;

	for (unsigned i = 0; i < BATCH; i++)
		calls[i] = start_call(worker, &writes[i]);
	for (unsigned i = BATCH; i-- > 0;) {
		const enum ending ending = below(worker, ENDINGS);

		if (ending == BY_QUEUE)
			queued += dom_queue_add(worker->queue, calls[i], i);
		if (below(worker, 2))
			dom_call_cancel(calls[i]);
		if (ending == BY_WAIT)
			record(worker, calls[i], writes[i]);
		else if (ending == BY_CALLBACK)
			free_under_callback(worker, calls[i]);
	}
	while (queued > 0) {
		if (dom_queue_take(worker->queue, &taken, 1, TIMEOUT_MS) == 0)
			continue;
		CHECK(calls[taken.tag] == taken.call);
		calls[taken.tag] = NULL;
		record(worker, taken.call, writes[taken.tag]);
		queued--;
	}
	CHECK(dom_queue_take(worker->queue, &taken, 1, 0) == 0);
}

static void *work(void *arg)
{
	struct worker *worker = arg;

	worker->queue = dom_queue_new();
	while (!worker->saw_close)
		run_batch(worker);
	dom_shutdown(worker->client);
	dom_queue_free(worker->queue);
	return NULL;
}

static void close_in_callback(dom_call *call, void *client)
{
	dom_close(client);
	dom_call_free(call);
}

static void race_with_close(struct worker workers[WORKERS], unsigned seed, unsigned round)
{
	dom_client *client = open_client(round % 2 ? 8 : 0);

	calls_made = 0;
	for (unsigned i = 0; i < WORKERS; i++) {
		workers[i].client = client;
		workers[i].id = round * WORKERS + i;
		workers[i].random = seed * 1000 + workers[i].id;
		CHECK(pthread_create(&workers[i].thread, NULL, work, &workers[i]) == 0);
	}
	while (calls_made < CALLS_PER_ROUND)
		usleep(1000);
	if (round % 3 == 0)
		dom_shutdown(client);
	else if (round % 3 == 1)
		dom_close(client);
	else
		dom_call_on_done(dom_get(client, text("fixed/a"), NULL), close_in_callback, client);
	for (unsigned i = 0; i < WORKERS; i++)
		pthread_join(workers[i].thread, NULL);
	if (round % 3 == 0)
		dom_close(client);
}

static void verify_writes(dom_client *client, const struct worker *worker)
{
	for (const struct write *write = worker->writes; write < worker->writes + worker->write_count; write++) {
		fates[write->fate]++;
		if (write->fate == FATE_UNKNOWN)
			continue;
		const enum dom_status status = ended(dom_get(client, text(write->key), NULL));
		CHECK(write->fate == FATE_ABSENT ? status == DOM_NOT_FOUND
						 : status == DOM_OK || status == DOM_TOO_LARGE);
	}
}

static void run_child(dom_client *inherited, dom_call *calls[BATCH])
{
	alarm(2 * TIMEOUT_MS / 1000);
	for (unsigned i = 0; i < BATCH; i++) {
		const enum dom_status status = ended(calls[i]);
		CHECK(status == DOM_OK || status == DOM_CLOSED);
	}
	CHECK(ended(dom_put(inherited, text("child"), text("v"), NULL)) == DOM_CLOSED);
	dom_close(inherited);
#ifndef __SANITIZE_THREAD__ /* TSan cannot start a thread after a fork. */
	dom_client *client = open_client(0);
	CHECK(ended(dom_get(client, text("fixed/a"), NULL)) == DOM_OK);
	dom_close(client);
#endif
	_exit(0);
}

/* The client is new, so the fork also meets its TLS handshakes. */
static void fork_under_load(void)
{
	dom_client *client = open_client(0);
	dom_call *calls[BATCH];
	int status;

	for (unsigned i = 0; i < BATCH; i++)
		calls[i] = dom_scan(client, text("fixed/"), text(""), 10, NULL);
	const pid_t child = fork();
	if (child == 0)
		run_child(client, calls);
	CHECK(waitpid(child, &status, 0) == child && status == 0);
	for (unsigned i = 0; i < BATCH; i++)
		CHECK(ended(calls[i]) == DOM_OK);
	CHECK(ended(dom_get(client, text("child"), NULL)) == DOM_NOT_FOUND);
	dom_close(client);
}

int main(int argc, char **argv)
{
	CHECK(argc == 3);
	const unsigned seed = (unsigned)strtoul(argv[1], NULL, 10), rounds = (unsigned)strtoul(argv[2], NULL, 10);
	struct worker(*workers)[WORKERS] = calloc(rounds, sizeof(*workers));
	dom_client *client = open_client(0);

	CHECK(workers != NULL);
	fprintf(stderr, "client_stress: RUN_SEED=%u\n", seed);
	CHECK(ended(dom_put(client, text("fixed/a"), text("v"), NULL)) == DOM_OK);
	CHECK(ended(start_upload(client, "large", sizeof(large_value), NULL)) == DOM_OK);
	for (unsigned round = 0; round < rounds; round++)
		fork_under_load();
	for (unsigned round = 0; round < rounds; round++)
		race_with_close(workers[round], seed, round);
	for (unsigned i = 0; i < rounds * WORKERS; i++)
		verify_writes(client, &workers[i / WORKERS][i % WORKERS]);
	printf("client_stress: %u writes stored, %u absent, %u unknown\n", fates[FATE_STORED], fates[FATE_ABSENT],
		fates[FATE_UNKNOWN]);
	CHECK(fates[FATE_STORED] > 0 && fates[FATE_ABSENT] > 0);
	dom_close(client);
	free(workers);
	return 0;
}
