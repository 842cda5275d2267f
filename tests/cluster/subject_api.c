/* Uses subjects through the C API from two regions of a demo cluster; see test_subject_api.
 * usage: subject_api IMPORTED MOVED (numbers of subjects)
 *        subject_api SUBJECT (of a home that is not restored yet; see test_disaster_subjects) */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "client/domicile.h"

enum { IMPORTED_MAX = 10000, MOVED_MAX = 1000, NAME_SIZE = 40 };

static dom_client *eu, *us;

#define CHECK(condition) check(condition, #condition, __LINE__)
static void check(bool holds, const char *what, int line)
{
	if (holds)
		return;
	printf("  FAILED: subject_api.c:%d: %s\n", line, what);
	exit(1);
}

#define AWAIT(call, status)  await(call, status, __LINE__)
#define EXPECT(call, status) dom_call_free(AWAIT(call, status))
static dom_call *await(dom_call *call, enum dom_status status, int line)
{
	char what[512];
	const enum dom_status got = dom_call_wait(call);

	snprintf(what, sizeof(what), "%s instead of %s: %s", dom_status_name(got), dom_status_name(status),
		dom_call_message(call));
	check(got == status, what, line);
	return call;
}

static dom_bytes text(const char *string)
{
	return (dom_bytes){ string, strlen(string) };
}

/* Valid until the next call. */
static dom_bytes key_of(unsigned subject)
{
	static char key[NAME_SIZE];

	snprintf(key, sizeof(key), "cust/%05u/count", subject);
	return text(key);
}

static dom_client *connect_in(const char *region, const char *endpoint_variable)
{
	char ca[512], cert[512], key[512];
	const char *certs = getenv("DOMCTL_CERTS");
	dom_connect_options options = DOM_CONNECT_OPTIONS;
	dom_client *client;

	CHECK(certs != NULL);
	snprintf(ca, sizeof(ca), "%s/cas.pem", certs);
	snprintf(cert, sizeof(cert), "%s/client-%s.crt", certs, region);
	snprintf(key, sizeof(key), "%s/client-%s.key", certs, region);
	options.endpoints = getenv(endpoint_variable);
	options.ca_file = ca;
	options.cert_file = cert;
	options.key_file = key;
	options.connect_timeout_ms = options.timeout_ms = 60000;
	CHECK(dom_connect(&options, &client) == DOM_OK);
	return client;
}

static void report(const char *stage)
{
	static uint64_t last_ns;
	const uint64_t now_ns = clock_boot_ns();

	if (last_ns != 0)
		printf("%s: %.3f s\n", stage, (double)(now_ns - last_ns) / 1e9);
	last_ns = now_ns;
}

static void expect_subject(dom_call *call, const char *home, enum dom_subject_state state)
{
	AWAIT(call, DOM_OK);
	CHECK(strcmp(dom_call_home(call, 0), home) == 0);
	CHECK(dom_call_subject_state(call) == state);
	dom_call_free(call);
}

static void expect_next(dom_watch *watch, bool gap, size_t rows)
{
	dom_call *call = AWAIT(dom_watch_next(watch, NULL), DOM_OK);

	CHECK(dom_call_gap(call) == gap);
	CHECK(dom_call_rows(call) == rows);
	dom_call_free(call);
}

static void import(dom_client *client, unsigned count)
{
	static char names[IMPORTED_MAX][NAME_SIZE];
	static dom_subject_home rows[IMPORTED_MAX];

	for (unsigned i = 0; i < count; i++) {
		snprintf(names[i], NAME_SIZE, "cust/%05u", i);
		rows[i] = (dom_subject_home){ text(names[i]), "ie" };
	}
	dom_call *call = AWAIT(dom_subject_set_many(client, rows, count, NULL), DOM_OK);
	for (unsigned i = 0; i < count; i++)
		check(dom_call_row_status(call, i) == DOM_OK, dom_call_row_message(call, i), __LINE__);
	dom_call_free(call);
}

static void create(void)
{
	dom_options in_ie = DOM_OPTIONS, in_us = DOM_OPTIONS;

	in_ie.home = "ie";
	in_us.home = "us";
	EXPECT(dom_put(eu, text("cust/ann/a"), text("1"), NULL), DOM_RESIDENCY_REFUSED);
	EXPECT(dom_get(eu, text("cust/ann/a"), NULL), DOM_NOT_FOUND);
	dom_call *racing = dom_put(eu, text("cust/ann/a"), text("1"), &in_ie);
	EXPECT(dom_put(us, text("cust/ann/b"), text("2"), &in_us), DOM_OK);
	EXPECT(racing, DOM_OK);
	dom_call *both = AWAIT(dom_scan(us, text("cust/ann/"), text(""), 0, NULL), DOM_OK);
	CHECK(dom_call_rows(both) == 2);
	dom_call_free(both);

	dom_txn *txn = dom_txn_new(eu);
	dom_txn_delete(txn, text("cust/ann/a"));
	dom_txn_delete(txn, text("cust/ann/b"));
	EXPECT(dom_txn_commit(txn, NULL), DOM_OK);

	expect_subject(dom_subject_set(us, text("pat/1"), "closed", NULL), "closed", DOM_SUBJECT_SETTLED);
	EXPECT(dom_subject_set(eu, text("pat/1"), "us", NULL), DOM_CONFLICT);
	EXPECT(dom_get(eu, text("pat/1"), NULL), DOM_NOT_FOUND);
	EXPECT(dom_put(eu, text("pat/1"), text("x"), NULL), DOM_OK);
	EXPECT(dom_get(us, text("pat/1"), NULL), DOM_RESIDENCY_REFUSED);
	EXPECT(dom_put(eu, text("pat/2"), text("x"), NULL), DOM_OK);
	expect_subject(dom_subject_get(eu, text("pat/2"), NULL), "us", DOM_SUBJECT_SETTLED);
}

/* Each key has one writer at a time, so a conflict means that a write was lost or applied twice. */
static void count_up(dom_client *writer, dom_client *reader, uint64_t versions[], unsigned count)
{
	static dom_call *calls[MOVED_MAX];

	for (unsigned i = 0; i < count; i++)
		calls[i] = dom_cas(writer, key_of(i), versions[i], text("v"), NULL);
	for (unsigned i = 0; i < count; i++) {
		versions[i] = dom_call_version(AWAIT(calls[i], DOM_OK), 0);
		dom_call_free(calls[i]);
		calls[i] = dom_get(reader, key_of(i), NULL);
	}
	for (unsigned i = 0; i < count; i++) {
		CHECK(dom_call_version(AWAIT(calls[i], DOM_OK), 0) == versions[i]);
		dom_call_free(calls[i]);
	}
}

static void expect_keys(unsigned count)
{
	dom_call *page = NULL;
	unsigned seen = 0;

	do {
		dom_call *previous = page;
		const dom_bytes after = page ? dom_call_key(page, dom_call_rows(page) - 1) : text("");
		page = AWAIT(dom_scan(eu, text("cust/"), after, count / 2 + 1, NULL), DOM_OK);
		for (size_t row = 0; row < dom_call_rows(page); row++, seen++)
			CHECK(memcmp(dom_call_key(page, row).data, key_of(seen).data, key_of(seen).size) == 0);
		dom_call_free(previous);
	} while (dom_call_more(page));
	dom_call_free(page);
	CHECK(seen == count);
}

static void move_under_load(unsigned count)
{
	static uint64_t versions[MOVED_MAX];
	static dom_call *calls[MOVED_MAX];

	count_up(eu, us, versions, count);
	report("first writes");
	for (unsigned i = 0; i < count; i++)
		calls[i] = dom_subject_move(us, key_of(i), "us", NULL);
	for (unsigned i = 0; i < count; i++) {
		EXPECT(calls[i], DOM_OK);
		calls[i] = dom_subject_wait(eu, key_of(i), NULL);
	}
	for (unsigned done = 0, round = 0; done < count; round++) {
		dom_call *scan = dom_scan(us, text("cust/"), text(""), 0, NULL);
		count_up(round % 2 ? eu : us, round % 2 ? us : eu, versions, count);
		CHECK(dom_call_rows(AWAIT(scan, DOM_OK)) == count);
		dom_call_free(scan);
		for (; done < count && dom_call_status(calls[done]) != DOM_INVALID; done++)
			expect_subject(calls[done], "us", DOM_SUBJECT_SETTLED);
	}
	count_up(eu, us, versions, count);
	expect_keys(count);
}

static void watch_one_subject(void)
{
	const dom_bytes key = text("cust/bob/a");
	dom_watch *watch = dom_watch_new(us, text("cust/bob/"), text(""));

	expect_next(watch, true, 0);
	EXPECT(dom_subject_set(eu, key, "ie", NULL), DOM_OK);
	expect_next(watch, true, 0);
	EXPECT(dom_put(eu, key, text("1"), NULL), DOM_OK);
	expect_next(watch, false, 1);
	EXPECT(dom_subject_move(eu, key, "us", NULL), DOM_OK);
	expect_subject(dom_subject_wait(eu, key, NULL), "us", DOM_SUBJECT_SETTLED);
	EXPECT(dom_subject_move(eu, key, "us", NULL), DOM_OK);
	expect_next(watch, true, 0);
	EXPECT(dom_subject_erase(eu, key, NULL), DOM_OK);
	expect_subject(dom_subject_wait(eu, key, NULL), "", DOM_SUBJECT_NONE);
	expect_next(watch, true, 0);
	dom_watch_free(watch);
	EXPECT(dom_get(us, key, NULL), DOM_NOT_FOUND);
	EXPECT(dom_subject_erase(us, key, NULL), DOM_NOT_FOUND);
}

/* The client in us has cached a home that refuses it. */
static void leave_closed_home(void)
{
	const dom_bytes key = text("pat/1");

	EXPECT(dom_subject_move(eu, key, "us", NULL), DOM_OK);
	expect_subject(dom_subject_wait(eu, key, NULL), "us", DOM_SUBJECT_SETTLED);
	EXPECT(dom_get(us, key, NULL), DOM_OK);
}

/* Otherwise a client that may only write could move the keys to a home where it may read them. */
static void move_needs_read_access(void)
{
	const dom_bytes key = text("drop/1");

	EXPECT(dom_put(us, key, text("x"), NULL), DOM_OK);
	EXPECT(dom_get(us, key, NULL), DOM_RESIDENCY_REFUSED);
	EXPECT(dom_subject_move(us, key, "us", NULL), DOM_RESIDENCY_REFUSED);
	EXPECT(dom_subject_move(eu, key, "us", NULL), DOM_OK);
}

static void expect_unavailable(dom_bytes subject)
{
	dom_client *client = connect_in("fra", "DOMCTL_ENDPOINT");

	EXPECT(dom_subject_get(client, subject, NULL), DOM_QUORUM_UNAVAILABLE);
	EXPECT(dom_subject_wait(client, subject, NULL), DOM_QUORUM_UNAVAILABLE);
	EXPECT(dom_subject_receipt(client, subject, "us", NULL), DOM_QUORUM_UNAVAILABLE);
	dom_close(client);
}

int main(int argc, char **argv)
{
	if (argc == 2) {
		expect_unavailable(text(argv[1]));
		return 0;
	}
	CHECK(argc == 3);
	const unsigned imported = (unsigned)strtoul(argv[1], NULL, 10), moved = (unsigned)strtoul(argv[2], NULL, 10);

	CHECK(imported <= IMPORTED_MAX && moved <= MOVED_MAX && moved <= imported);
	eu = connect_in("eu-west-1", "DOMCTL_ENDPOINT_EU_WEST_1");
	us = connect_in("us-east-1", "DOMCTL_ENDPOINT_US_EAST_1");
	report("");
	create();
	report("create");
	import(eu, imported);
	report("import");
	import(us, imported);
	report("import again");
	move_under_load(moved);
	report("moves");
	watch_one_subject();
	leave_closed_home();
	move_needs_read_access();
	report("watch");
	dom_close(eu);
	dom_close(us);
	return 0;
}
