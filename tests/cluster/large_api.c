/* Uses large values through the C API; see test_large_values. The arguments are a command, which must succeed. It is
 * run in the middle of an upload and of a download, of a plain key and of a subject's. With `--kill PID`, that node
 * is killed in their middle instead. */
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/prng.h"
#include "client/domicile.h"

enum { MIB = 1 << 20, SIZE = 2 * MIB + 12345, POLL_US = 20000, POLLS_MAX = 6000 };

extern char **environ;
static dom_client *client;
static uint8_t data[SIZE];

#define CHECK(condition) check(condition, #condition, __LINE__)
static void check(bool holds, const char *what, int line)
{
	if (holds)
		return;
	printf("  FAILED: large_api.c:%d: %s\n", line, what);
	exit(1);
}

#define AWAIT(call, status)  await(call, status, __LINE__)
#define EXPECT(call, status) dom_call_free(AWAIT(call, status))
static dom_call *await(dom_call *call, enum dom_status status, int line)
{
	const enum dom_status got = dom_call_wait(call);

	if (got != status)
		printf("  %s: %s\n", dom_status_name(got), dom_call_message(call));
	check(got == status, dom_status_name(status), line);
	return call;
}

static dom_bytes text(const char *string)
{
	return (dom_bytes){ string, strlen(string) };
}

static void connect_client(void)
{
	char paths[3][512];
	const char *const names[] = { "cas.pem", "client-lan-a.crt", "client-lan-a.key" };
	const dom_connect_options options = { .size = sizeof(options),
		.endpoints = getenv("DOMCTL_ENDPOINT"),
		.ca_file = paths[0],
		.cert_file = paths[1],
		.key_file = paths[2],
		.connect_timeout_ms = 60000,
		.timeout_ms = 60000 };

	for (int i = 0; i < 3; i++)
		snprintf(paths[i], sizeof(paths[i]), "%s/%s", getenv("DOMCTL_CERTS"), names[i]);
	CHECK(dom_connect(&options, &client) == DOM_OK);
}

/* In pieces of uneven size. */
static void write_range(dom_upload *upload, size_t from, size_t to)
{
	for (size_t size = 1; from < to; from += size, size = size * 7 % 400009) {
		size = size < to - from ? size : to - from;
		EXPECT(dom_upload_write(upload, (dom_bytes){ data + from, size }), DOM_OK);
	}
}

static uint64_t put(const char *key, size_t size, const dom_options *options)
{
	dom_upload *upload = dom_upload_new(client, text(key), options);

	write_range(upload, 0, size);
	dom_call *commit = AWAIT(dom_upload_commit(upload), DOM_OK);
	const uint64_t version = dom_call_version(commit, 0);
	dom_call_free(commit);
	return version;
}

static void check_range(dom_download *download, size_t from, size_t to)
{
	for (bool more = true; more;) {
		dom_call *call = AWAIT(dom_download_read(download, from, to - from), DOM_OK);
		const dom_bytes piece = dom_call_value(call, 0);

		CHECK(piece.size == 0 || memcmp(piece.data, data + from, piece.size) == 0);
		from += piece.size;
		more = dom_call_more(call);
		dom_call_free(call);
	}
	CHECK(from == to);
}

static void check_value(const char *key, size_t size)
{
	dom_download *download = dom_download_new(client, text(key), NULL);
	dom_call *call = AWAIT(dom_download_read(download, 0, 0), DOM_OK);

	CHECK(dom_call_size(call, 0) == size && dom_call_is_large(call, 0) == (size > MIB));
	dom_call_free(call);
	check_range(download, 0, size);
	check_range(download, size / 3, size / 2);
	EXPECT(dom_download_read(download, size + 1, 1), DOM_INVALID);
	dom_download_free(download);
}

static void test_sizes(void)
{
	static char longest[4097];
	const size_t sizes[] = { 0, MIB, MIB + 1, MIB + MIB / 4 };

	memset(longest, 'k', sizeof(longest) - 1);
	for (size_t i = 0; i < sizeof(sizes) / sizeof(sizes[0]); i++) {
		put(longest, sizes[i], NULL);
		check_value(longest, sizes[i]);
		EXPECT(dom_get(client, text(longest), NULL), sizes[i] > MIB ? DOM_TOO_LARGE : DOM_OK);
	}
	EXPECT(dom_delete(client, text(longest), NULL), DOM_OK);
	dom_upload *upload = dom_upload_new(client, text("api/huge"), NULL);
	EXPECT(dom_upload_write(upload, (dom_bytes){ data, DOM_VALUE_SIZE_MAX + 1 }), DOM_TOO_LARGE);
	EXPECT(dom_upload_commit(upload), DOM_TOO_LARGE);
	EXPECT(dom_upload_commit(dom_upload_new(client, text(""), NULL)), DOM_INVALID);
}

static void test_visibility(void)
{
	dom_watch *watch = dom_watch_new(client, text("api/"), text(""));
	dom_upload *first = dom_upload_new(client, text("api/v"), NULL),
		   *second = dom_upload_new(client, text("api/v"), NULL);

	EXPECT(dom_watch_next(watch, NULL), DOM_OK);
	dom_upload_expect(first, 0);
	dom_upload_expect(second, 0);
	write_range(first, 0, SIZE);
	write_range(second, 0, MIB + 1);
	EXPECT(dom_get(client, text("api/v"), NULL), DOM_NOT_FOUND);
	dom_call *commit = AWAIT(dom_upload_commit(first), DOM_OK),
		 *lost = AWAIT(dom_upload_commit(second), DOM_CONFLICT);
	CHECK(dom_call_version(lost, 0) == dom_call_version(commit, 0));

	dom_call *calls[] = { AWAIT(dom_watch_next(watch, NULL), DOM_OK),
		AWAIT(dom_scan(client, text("api/"), text(""), 0, NULL), DOM_OK),
		AWAIT(dom_get(client, text("api/v"), NULL), DOM_TOO_LARGE) };
	for (size_t i = 0; i < sizeof(calls) / sizeof(calls[0]); i++) {
		CHECK(dom_call_rows(calls[i]) == 1 && dom_call_key(calls[i], 0).size == strlen("api/v"));
		CHECK(dom_call_is_large(calls[i], 0) && dom_call_size(calls[i], 0) == SIZE);
		CHECK(dom_call_value(calls[i], 0).size == 0 &&
			dom_call_version(calls[i], 0) == dom_call_version(commit, 0));
		dom_call_free(calls[i]);
	}
	dom_call_free(commit);
	dom_call_free(lost);
	dom_watch_free(watch);
	check_value("api/v", SIZE);
}

/* Every read gives the old bytes, until one finds that the last chunk has been collected. */
static void await_collection(dom_download *download)
{
	enum dom_status status = DOM_OK;

	for (int i = 0; status == DOM_OK; i++) {
		dom_call *call = dom_download_read(download, MIB, DOM_TO_END);

		status = dom_call_wait(call);
		CHECK(status == DOM_CONFLICT || (status == DOM_OK && i < POLLS_MAX &&
							*(const uint8_t *)dom_call_value(call, 0).data == data[MIB]));
		dom_call_free(call);
		usleep(POLL_US);
	}
	dom_download_free(download);
}

static dom_download *put_and_open(const char *key)
{
	dom_download *download = dom_download_new(client, text(key), NULL);

	put(key, MIB + 1, NULL);
	check_range(download, 0, 1);
	return download;
}

static void test_collection(void)
{
	dom_download *download = put_and_open("api/c");
	EXPECT(dom_put(client, text("api/c"), text("small"), NULL), DOM_OK);
	await_collection(download);

	download = put_and_open("cust/7/c");
	dom_txn *txn = dom_txn_new(client);
	dom_txn_delete(txn, text("cust/7/c"));
	dom_txn_put(txn, text("api/c"), text("in another shard"));
	EXPECT(dom_txn_commit(txn, NULL), DOM_OK);
	await_collection(download);

	dom_upload *upload = dom_upload_new(client, text("api/erased"), NULL);
	write_range(upload, 0, SIZE);
	EXPECT(dom_erase(client, text("api/erased"), DOM_ERASE_NO_WAIT, NULL), DOM_OK);
	EXPECT(dom_upload_commit(upload), DOM_CANCELLED);
}

static void test_transfers_outlast(char **command)
{
	const char *const keys[] = { "moving/k", "cust/7" };
	dom_upload *uploads[2];
	dom_download *downloads[2];
	int status = 0;
	pid_t pid;

	for (int i = 0; i < 2; i++) {
		downloads[i] = put_and_open(keys[i]);
		uploads[i] = dom_upload_new(client, text(keys[i]), NULL);
		write_range(uploads[i], 0, MIB + MIB / 2);
	}
	CHECK(posix_spawnp(&pid, command[0], NULL, NULL, command, environ) == 0);
	CHECK(waitpid(pid, &status, 0) == pid && status == 0);
	for (int i = 0; i < 2; i++) {
		check_range(downloads[i], 0, MIB + 1);
		write_range(uploads[i], MIB + MIB / 2, SIZE);
		EXPECT(dom_upload_commit(uploads[i]), DOM_OK);
		check_value(keys[i], SIZE);
		await_collection(downloads[i]);
	}
}

/* The node is stopped first, so that it dies with requests of both transfers unanswered. */
static void test_transfers_outlast_kill(pid_t node)
{
	dom_download *download = put_and_open("kill/down");
	dom_upload *upload = dom_upload_new(client, text("kill/up"), NULL);

	write_range(upload, 0, MIB + MIB / 4);
	CHECK(node > 1 && kill(node, SIGSTOP) == 0);
	dom_call *write = dom_upload_write(upload, (dom_bytes){ data + MIB + MIB / 4, SIZE - MIB - MIB / 4 });
	dom_call *read = dom_download_read(download, MIB, DOM_TO_END);
	usleep(POLL_US);
	CHECK(kill(node, SIGKILL) == 0);
	AWAIT(read, DOM_OK);
	CHECK(dom_call_value(read, 0).size == 1 && *(const uint8_t *)dom_call_value(read, 0).data == data[MIB]);
	dom_call_free(read);
	check_range(download, 0, MIB + 1);
	dom_download_free(download);
	EXPECT(write, DOM_OK);
	EXPECT(dom_get(client, text("kill/up"), NULL), DOM_NOT_FOUND);
	EXPECT(dom_upload_commit(upload), DOM_OK);
	check_value("kill/up", SIZE);
}

int main(int argc, char **argv)
{
	struct prng prng;

	CHECK(argc > 1);
	prng_seed(&prng, 1);
	for (size_t i = 0; i < SIZE; i++)
		data[i] = (uint8_t)prng_next(&prng);
	connect_client();
	if (argc == 3 && strcmp(argv[1], "--kill") == 0) {
		test_transfers_outlast_kill((pid_t)strtol(argv[2], NULL, 10));
	} else {
		EXPECT(dom_subject_set(client, text("cust/7"), "a", NULL), DOM_OK);
		test_sizes();
		test_visibility();
		test_collection();
		test_transfers_outlast(argv + 1);
	}
	dom_close(client);
	return 0;
}
