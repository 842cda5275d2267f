/* See steps.h. Each payer has a thread; everything else runs on the caller's. */
#include "bench/drivers/c/steps.h"

#include <err.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "client/domicile.h"

enum { WORDS_MAX = 256, TEXT_MAX = 256, DECIMAL = 10 };

struct payer {
	pthread_t thread;
	dom_client *client;
	dom_bytes account, shop;
	long count; /* Of payments in a row. */
};

static dom_bytes text(const char *string)
{
	return (dom_bytes){ string, strlen(string) };
}

static dom_txn *new_txn(dom_client *client)
{
	dom_txn *txn = dom_txn_new(client);

	if (txn == NULL)
		errx(1, "out of memory");
	return txn;
}

static dom_call *succeeded(dom_call *call)
{
	if (call == NULL)
		errx(1, "out of memory");
	if (dom_call_wait(call) != DOM_OK)
		errx(1, "%s: %s", dom_status_name(dom_call_status(call)), dom_call_message(call));
	return call;
}

static void finish(dom_call *call)
{
	dom_call_free(succeeded(call));
}

static void print_ms_since(uint64_t start_ns)
{
	printf("%.3f ", (double)(clock_boot_ns() - start_ns) / 1e6);
}

static dom_client *connect_in(const char *region)
{
	dom_connect_options options = DOM_CONNECT_OPTIONS;
	dom_client *client;

	options.flags = DOM_CONNECT_ENVIRONMENT | DOM_CONNECT_BACKLOG;
	options.region = region;
	if (dom_connect(&options, &client) != DOM_OK)
		errx(1, "%s", dom_connect_message());
	return client;
}

static void *pay_from(void *arg)
{
	const struct payer *payer = arg;

	for (long i = 0; i < payer->count; i++) {
		const uint64_t start_ns = clock_boot_ns();
		dom_txn *txn = new_txn(payer->client);

		dom_txn_add(txn, payer->account, -1, 0, INT64_MAX);
		dom_txn_add(txn, payer->shop, 1, INT64_MIN, INT64_MAX);
		finish(dom_txn_commit(txn, NULL));
		print_ms_since(start_ns);
	}
	return NULL;
}

static void pay(dom_client *client, const dom_bytes *words, size_t count)
{
	struct payer payers[WORDS_MAX];

	for (size_t i = 2; i < count; i++) {
		payers[i] = (struct payer){ .client = client,
			.account = words[i],
			.shop = words[1],
			.count = strtol(words[0].data, NULL, DECIMAL) };
		if (pthread_create(&payers[i].thread, NULL, pay_from, &payers[i]) != 0)
			errx(1, "cannot start a thread");
	}
	for (size_t i = 2; i < count; i++)
		pthread_join(payers[i].thread, NULL);
}

/* A transaction that expects what `read` has found. */
static dom_txn *expecting(dom_client *client, const dom_call *read, const dom_bytes *keys, size_t count)
{
	dom_txn *txn = new_txn(client);

	for (size_t i = 0; i < count; i++) {
		if (dom_call_version(read, i) == 0)
			errx(1, "a key is absent");
		dom_txn_expect(txn, keys[i], dom_call_version(read, i));
	}
	return txn;
}

static void transfer(dom_client *client, const dom_bytes keys[2])
{
	dom_call *read = succeeded(dom_txn_read(client, keys, 2, NULL));
	dom_txn *txn = expecting(client, read, keys, 2);
	char balance[TEXT_MAX];

	for (size_t i = 0; i < 2; i++) {
		const dom_bytes value = dom_call_value(read, i);

		snprintf(balance, sizeof(balance), "%.*s", (int)value.size, (const char *)value.data);
		snprintf(balance, sizeof(balance), "%ld", strtol(balance, NULL, DECIMAL) + (i == 0 ? -1 : 1));
		dom_txn_put(txn, keys[i], text(balance));
	}
	finish(dom_txn_commit(txn, NULL));
	dom_call_free(read);
}

/* As the drivers do, it falls back on a read of one instant. */
static void read_only(dom_client *client, const dom_bytes *keys, size_t count)
{
	dom_call *read = succeeded(dom_txn_read(client, keys, count, NULL));

	if (!dom_call_is_snapshot(read)) {
		dom_call *check = dom_txn_check(expecting(client, read, keys, count), NULL);

		if (check != NULL && dom_call_wait(check) == DOM_CONFLICT) {
			dom_call_free(check);
			check = dom_get_many(client, keys, count, NULL);
		}
		finish(check);
	}
	dom_call_free(read);
}

static dom_bytes name_key(dom_bytes subject, char key[TEXT_MAX])
{
	snprintf(key, TEXT_MAX, "%.*s/name", (int)subject.size, (const char *)subject.data);
	return text(key);
}

static void sign_up(dom_client *client, dom_bytes alias, dom_bytes subject, const char *home)
{
	dom_options options = DOM_OPTIONS;
	dom_txn *txn = new_txn(client);
	char key[TEXT_MAX];

	options.require_home = home;
	dom_txn_put(txn, name_key(subject, key), text("x"));
	dom_txn_alias_set(txn, alias, subject);
	finish(dom_txn_commit(txn, &options));
}

static void log_in(dom_client *client, dom_bytes alias)
{
	dom_call *lookup = succeeded(dom_alias_get(client, alias, NULL));
	char key[TEXT_MAX];

	finish(dom_get(client, name_key(dom_call_value(lookup, 0), key), NULL));
	dom_call_free(lookup);
}

/* Each word ends with a NUL. */
static void take_step(dom_client *client, const char *name, const dom_bytes *words, size_t count)
{
	if (strcmp(name, "get") == 0 && count == 1)
		finish(dom_get(client, words[0], NULL));
	else if (strcmp(name, "put") == 0 && count == 1)
		finish(dom_put(client, words[0], text("x"), NULL));
	else if (strcmp(name, "transfer") == 0 && count == 2)
		transfer(client, words);
	else if (strcmp(name, "read") == 0 && count > 0)
		read_only(client, words, count);
	else if (strcmp(name, "signup") == 0 && count == 3)
		sign_up(client, words[0], words[1], words[2].data);
	else if (strcmp(name, "login") == 0 && count == 1)
		log_in(client, words[0]);
	else
		errx(1, "there is no step `%s` with %zu arguments", name, count);
}

void take_steps(const char *region)
{
	dom_client *client = connect_in(region);
	char *line = NULL, *rest;

	for (size_t capacity = 0; getline(&line, &capacity, stdin) > 0;) {
		const char *name = strtok_r(line, " \n", &rest);
		const uint64_t start_ns = clock_boot_ns();
		dom_bytes words[WORDS_MAX];
		size_t count = 0;

		for (const char *word; count < WORDS_MAX && (word = strtok_r(NULL, " \n", &rest)) != NULL;)
			words[count++] = text(word);
		if (name == NULL)
			errx(1, "a line is empty");
		if (strcmp(name, "pay") == 0) {
			pay(client, words, count);
		} else if (strcmp(name, "connect") == 0) {
			dom_close(client);
			client = connect_in(region);
			print_ms_since(start_ns);
		} else {
			take_step(client, name, words, count);
			print_ms_since(start_ns);
		}
		putchar('\n');
		fflush(stdout);
	}
	free(line);
	dom_close(client);
}
