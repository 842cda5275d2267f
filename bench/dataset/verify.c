/* Checks a data set after its loads have ended. A key that no load used must have its preloaded value and version. For
 * any other key, the preload, the recorded operations and the final scan must form a linearizable history. */
#include <limits.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "bench/dataset/dataset.h"
#include "bench/run.h"
#include "tests/lib/linearizability.h"

struct check {
	const struct dataset *dataset;
	dom_client *client;
	struct history_operation *history;
	size_t count;
	uint8_t *in_history; /* One flag per key. */
	uint64_t began_ns;
	uint64_t checked, missing, wrong, unexpected; /* Numbers of keys. */
};

static void append(struct check *check, struct history_operation operation)
{
	if (!ARRAY_APPEND(check->history, check->count, operation))
		abort();
}

static bool add_record(struct check *check, uint32_t writer, const char *line)
{
	uint64_t field[DATASET_RECORD_NUMBERS];
	for (unsigned i = 0; i < DATASET_RECORD_NUMBERS; i++) {
		char *end;
		field[i] = strtoull(line, &end, 10);
		if (end == line || *end != '\t')
			return false;
		line = end + 1;
	}
	const uint64_t key = field[0], kind = field[1], outcome = field[2], write_id = field[3];
	if (key >= check->dataset->keys || (kind != HISTORY_READ && kind != HISTORY_WRITE && kind != HISTORY_CAS) ||
		outcome < HISTORY_DONE || outcome > HISTORY_UNKNOWN)
		return false;
	if (!check->in_history[key])
		append(check, (struct history_operation){ .key = key,
				      .kind = HISTORY_WRITE,
				      .outcome = HISTORY_DONE,
				      .value = DATASET_PRELOADED,
				      .version = check->dataset->versions[dataset_batch_of(check->dataset, key)] });
	check->in_history[key] = 1;
	append(check, (struct history_operation){ .key = key,
			      .client = writer,
			      .kind = (uint8_t)kind,
			      .outcome = (uint8_t)outcome,
			      .value = kind == HISTORY_READ ? 0 : write_id,
			      .expected = kind == HISTORY_CAS ? DATASET_PRELOADED : 0,
			      .seen = kind == HISTORY_READ ? write_id : HISTORY_NOT_TOLD,
			      .version = field[4],
			      .invoked = field[6],
			      .returned = field[7] });
	return true;
}

static bool read_records(struct check *check, uint32_t writer)
{
	char path[PATH_MAX], line[256];
	bool valid = true;
	snprintf(path, sizeof(path), "%s/load-%" PRIu32 ".tsv", check->dataset->history, writer);
	FILE *file = fopen(path, "r");
	if (file == NULL)
		return true; /* Writes of a lost file would show up as values that nobody wrote. */
	while (valid && fgets(line, sizeof(line), file) != NULL)
		valid = add_record(check, writer, line);
	fclose(file);
	if (!valid)
		fprintf(stderr, "dombench: %s has an invalid record: %s\n", path, line);
	return valid;
}

static void check_row(struct check *check, uint64_t key, uint64_t write_id, uint64_t version)
{
	check->checked++;
	if (write_id == HISTORY_ABSENT)
		check->missing++;
	else if (check->in_history[key])
		append(check, (struct history_operation){ .key = key,
				      .kind = HISTORY_READ,
				      .outcome = HISTORY_DONE,
				      .seen = write_id,
				      .version = version,
				      .invoked = check->began_ns,
				      .returned = clock_boot_ns() });
	else if (write_id != DATASET_PRELOADED ||
		 version != check->dataset->versions[dataset_batch_of(check->dataset, key)])
		check->wrong++;
}

static dom_call *scan_block(const struct check *check, uint64_t block, dom_bytes after)
{
	char text[DATASET_KEY_MAX];
	dom_options options = DOM_OPTIONS;
	dom_bytes prefix = dataset_key(check->dataset, block * DATASET_BLOCK_KEYS, text);
	prefix.size = strlen(check->dataset->prefix) + DATASET_DIGITS - 3;
	options.timeout_ms = DATASET_BULK_TIMEOUT_MS;
	dom_call *call = dom_scan(check->client, prefix, after, DATASET_BLOCK_KEYS, &options);
	if (call == NULL)
		abort();
	return call;
}

/* Merges the rows with the expected keys from *next up to `end`; both are sorted. */
static void check_page(struct check *check, const dom_call *call, uint64_t *next, uint64_t end)
{
	char text[DATASET_KEY_MAX];
	for (size_t row = 0; row < dom_call_rows(call);) {
		dom_bytes found = dom_call_key(call, row), expected = dataset_key(check->dataset, *next, text);
		int order = bytes_compare(bytes_of(found.data, found.size), bytes_of(expected.data, expected.size));
		if (order < 0 || *next == end) {
			check->unexpected++;
			row++;
		} else if (order > 0) {
			check_row(check, (*next)++, HISTORY_ABSENT, 0);
		} else {
			check_row(check, *next, dataset_write_id(*next, dom_call_value(call, row)),
				dom_call_version(call, row));
			(*next)++;
			row++;
		}
	}
}

/* Frees `call`, the scan of the block's first page. */
static enum dom_status check_block(struct check *check, uint64_t block, dom_call *call)
{
	uint64_t next = block * DATASET_BLOCK_KEYS, end = next + DATASET_BLOCK_KEYS;
	enum dom_status status;
	while ((status = dom_call_wait(call)) == DOM_OK) {
		check_page(check, call, &next, end);
		if (!dom_call_more(call) || dom_call_rows(call) == 0)
			break;
		dom_call *following = scan_block(check, block, dom_call_key(call, dom_call_rows(call) - 1));
		dom_call_free(call);
		call = following;
	}
	if (status != DOM_OK)
		fprintf(stderr, "dombench: scan of block %" PRIu64 ": %s: %s\n", block, dom_status_name(status),
			dom_call_message(call));
	dom_call_free(call);
	while (next < end)
		check_row(check, next++, HISTORY_ABSENT, 0);
	return status;
}

static enum dom_status check_blocks(struct check *check, uint64_t stride)
{
	const uint64_t scans = (check->dataset->keys / DATASET_BLOCK_KEYS + stride - 1) / stride;
	dom_call *window[DATASET_WINDOW];
	enum dom_status status = DOM_OK;
	uint64_t sent = 0, done = 0;
	for (; done < scans && status == DOM_OK; done++) {
		for (; sent < scans && sent - done < DATASET_WINDOW; sent++)
			window[sent % DATASET_WINDOW] = scan_block(check, sent * stride, (dom_bytes){ NULL, 0 });
		status = check_block(check, done * stride, window[done % DATASET_WINDOW]);
	}
	for (; done < sent; done++)
		dom_call_free(window[done % DATASET_WINDOW]);
	return status;
}

static int print_verdict(const struct check *check)
{
	struct history_report report;
	bool linearizable = history_check_versions(check->history, check->count, &report) == HISTORY_LINEARIZABLE;
	if (!linearizable)
		fprintf(stderr, "dombench: the history of key %" PRIu64 " is not linearizable: %s\n", report.key,
			report.why);
	printf("{\"checked\":%" PRIu64 ",\"missing\":%" PRIu64 ",\"wrong\":%" PRIu64 ",\"unexpected\":%" PRIu64
	       ",\"history\":%zu,\"linearizable\":%s}\n",
		check->checked, check->missing, check->wrong, check->unexpected, check->count,
		linearizable ? "true" : "false");
	return linearizable && check->missing + check->wrong + check->unexpected == 0 ? 0 : RUN_CHECK_FAILED;
}

int dataset_verify(const struct dataset *dataset, dom_client *client, uint64_t stride)
{
	struct check check = { .dataset = dataset, .client = client, .began_ns = clock_boot_ns() };
	int code = 0;
	check.in_history = calloc(dataset->keys, 1);
	if (check.in_history == NULL)
		abort();
	for (uint32_t writer = 1; writer <= DATASET_WRITERS_MAX && code == 0; writer++)
		code = read_records(&check, writer) ? 0 : DOM_INVALID;
	if (code == 0)
		code = (int)check_blocks(&check, stride);
	if (code == 0)
		code = print_verdict(&check);
	free(check.history);
	free(check.in_history);
	return code;
}
