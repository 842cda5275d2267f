/* domctl feed read: prints each batch of events, makes it durable, and only then acknowledges it. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/durable.h"
#include "client/view/feed.h"
#include "tools/cli/errors.h"
#include "tools/cli/form.h"
#include "tools/cli/session.h"
#include "tools/feed/torn_line.h"
#include "tools/keys/change_row.h"

struct reading {
	const struct invocation *invocation;
	dom_feed *feed;
	dom_call *ack; /* The latest, which covers all earlier ones; or NULL. */
	int output;    /* For torn_line_repair(). */
	bool follows, caught_up;
	bool troubled; /* A failure was reported, and is not over. */
	/* Unlike stdio, this writes only whole lines, so a kill does not leave half of one in the buffer. */
	char lines[PIPE_BUF];
	size_t used;
	size_t batch_size; /* Bytes written of the current batch. */
	bool name_synced;
};

static bool write_out(struct reading *reading, const char *data, size_t size)
{
	reading->batch_size += size;
	for (size_t done = 0; done < size;) {
		const ssize_t written = write(STDOUT_FILENO, data + done, size - done);

		if (written < 0 && errno != EINTR)
			return false;
		done += written > 0 ? (size_t)written : 0;
	}
	return true;
}

static bool flush_lines(struct reading *reading)
{
	const size_t used = reading->used;

	reading->used = 0;
	return write_out(reading, reading->lines, used);
}

/* Takes over the item. */
static bool add_line(struct reading *reading, json_t *item)
{
	char *line = json_dumps(item, JSON_COMPACT);

	json_decref(item);
	if (line == NULL)
		return false;
	const size_t size = strlen(line) + 1;
	bool written = reading->used + size <= sizeof(reading->lines) || flush_lines(reading);

	line[size - 1] = '\n';
	if (size > sizeof(reading->lines)) {
		written = written && write_out(reading, line, size);
	} else {
		memcpy(reading->lines + reading->used, line, size);
		reading->used += size;
	}
	free(line);
	return written;
}

/* A failed sync leaves lines that can be read but may not be on the disk, and later batches must not follow those. */
static bool sync_batch(struct reading *reading, off_t begin)
{
	const int error = durable_flush(stdout, reading->name_synced ? NULL : DURABLE_STDOUT);

	reading->name_synced = error == 0;
	if (error != 0)
		torn_line_undo(reading->output, begin, reading->batch_size);
	errno = error;
	return error == 0;
}

static bool print_batch(struct reading *reading, const dom_call *call)
{
	const enum form key = form_of(reading->invocation, "key-format");
	const enum form value = form_of(reading->invocation, "value-format");

	if (!torn_line_repair(reading->output))
		return false;
	const off_t begin = reading->output < 0 ? 0 : lseek(reading->output, 0, SEEK_END);

	reading->batch_size = 0;
	for (size_t i = 0; i < dom_call_rows(call); i++) {
		const dom_bytes subject = dom_call_subject(call, i);
		const struct view_feed_event event = { change_of_row(call, i), dom_event_name(dom_call_event(call, i)),
			dom_call_home(call, i), bytes_of(subject.data, subject.size), dom_call_position(call, i),
			dom_feed_generation(reading->feed) };

		if (!add_line(reading, view_feed_event(&event, key, value)))
			return false;
	}
	return flush_lines(reading) && sync_batch(reading, begin);
}

static int fail_feed(const struct reading *reading, const dom_call *call, const char *what)
{
	const enum dom_status status = dom_call_status(call);
	const char *code = error_code_of(status, status == DOM_NOT_FOUND), *fix = NULL;

	if (status == DOM_CONFLICT) {
		code = "DOM-F001";
	} else if (status == DOM_RESIDENCY_REFUSED) {
		code = "DOM-R002";
		fix = "use a client in an allowed region (--as-region), or a feed created with --home";
	}
	return fail(reading->invocation, code, what, fix, "%s", dom_call_message(call));
}

/* It does not wait for the acknowledgement, so that one slow shard does not hold up the others. */
static int deliver(struct reading *reading, const dom_call *call)
{
	dom_call *previous = reading->ack;

	reading->troubled = false;
	reading->caught_up = !dom_call_more(call);
	if (!print_batch(reading, call)) {
		const int error = errno;

		(void)torn_line_repair(reading->output);
		return fail(reading->invocation, "DOM-D003", "the output cannot be written",
			"read the feed again; these events were not acknowledged", "%s", strerror(error));
	}
	reading->ack = dom_feed_ack(reading->feed, NULL);
	if (previous != NULL)
		dom_call_cancel(previous);
	dom_call_free(previous);
	return reading->ack != NULL ? EXIT_OK : fail(reading->invocation, "DOM-X001", "out of memory", NULL, NULL);
}

static int trouble(struct reading *reading, const dom_call *call)
{
	if (!reading->follows || !dom_status_retryable(dom_call_status(call)))
		return fail_feed(reading, call, "cannot read the feed");
	if (!reading->troubled)
		fprintf(stderr, "waiting: %s\n", dom_call_message(call));
	reading->troubled = true;
	return EXIT_OK;
}

static int consume(struct reading *reading)
{
	int code = EXIT_OK;

	while (code == EXIT_OK && (reading->follows || !reading->caught_up)) {
		dom_call *call = reading->feed != NULL ? dom_feed_next(reading->feed, NULL) : NULL;

		if (call == NULL)
			return fail(reading->invocation, "DOM-X001", "out of memory", NULL, NULL);
		code = dom_call_wait(call) == DOM_OK ? deliver(reading, call) : trouble(reading, call);
		dom_call_free(call);
	}
	if (code == EXIT_OK && dom_call_wait(reading->ack) != DOM_OK)
		return fail_feed(reading, reading->ack, "the events were printed but not acknowledged");
	return code;
}

int run_feed_read(const struct invocation *invocation)
{
	struct reading reading = { .invocation = invocation, .follows = flag_given(invocation, "follow") };
	struct session session;

	if (fcntl(STDOUT_FILENO, F_GETFD) < 0) /* A socket would take its place. */
		return fail(invocation, "DOM-D003", "standard output is closed", NULL, NULL);
	int code = session_open(&session, invocation, AS_CLIENT);

	if (code == EXIT_OK) {
		reading.feed = dom_feed_new(session.client, invocation->arguments[0]);
		reading.output = torn_line_open();
		code = consume(&reading);
		if (reading.output >= 0)
			close(reading.output);
	}
	dom_call_free(reading.ack);
	dom_feed_free(reading.feed);
	session_close(&session);
	return code;
}
