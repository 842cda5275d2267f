/* See tools/keys/progress.h. */
#include "tools/keys/progress.h"

#include "base/clock.h"
#include "tools/cli/output.h"

enum { ERRORS_IN_JSON_MAX = 1000 };
#define PROGRESS_TERMINAL_NS UINT64_C(250000000)
#define PROGRESS_LOG_NS	     UINT64_C(5000000000)

bool prints_for_people(const struct invocation *invocation)
{
	return invocation->output != OUTPUT_JSON && invocation->output != OUTPUT_JSONL;
}

void progress_start(struct progress *progress, const struct invocation *invocation, const char *unit)
{
	const uint64_t now_ns = clock_boot_ns();

	*progress = (struct progress){ .invocation = invocation,
		.unit = unit,
		.started_ns = now_ns,
		.shown_ns = now_ns,
		.terminal = on_terminal(stderr),
		.errors = json_array() };
}

void progress_clear(struct progress *progress)
{
	if (progress->on_line)
		fputs("\r\033[K", stderr);
	progress->on_line = false;
}

void progress_show(struct progress *progress, uint64_t done)
{
	const uint64_t now_ns = clock_boot_ns();

	if (progress->invocation->quiet || (!progress->terminal && !prints_for_people(progress->invocation)) ||
		now_ns - progress->shown_ns < (progress->terminal ? PROGRESS_TERMINAL_NS : PROGRESS_LOG_NS))
		return;
	progress_clear(progress);
	fprintf(stderr, "%llu %s, ", (unsigned long long)done, progress->unit);
	if (progress->bad_rows > 0)
		fprintf(stderr, "%llu bad rows, ", (unsigned long long)progress->bad_rows);
	fprintf(stderr, "%.0f %s/s%s", (double)done / progress_seconds(progress), progress->unit,
		progress->terminal ? "" : "\n");
	progress->shown_ns = now_ns;
	progress->on_line = progress->terminal;
}

void progress_bad_row(struct progress *progress, const char *source, uint64_t line, const char *reason)
{
	if (++progress->bad_rows <= ERRORS_IN_JSON_MAX)
		json_array_append_new(
			progress->errors, json_pack("{sIss}", "line", (json_int_t)line, "reason", reason));
	if (!prints_for_people(progress->invocation))
		return;
	progress_clear(progress);
	if (line == 0)
		fprintf(stderr, "%s: %s\n", source, reason);
	else
		fprintf(stderr, "%s:%llu: %s\n", source, (unsigned long long)line, reason);
}

void progress_ignored_columns(struct progress *progress, const char *source, json_t *columns)
{
	json_int_t previous = 0;
	const char *name;
	json_t *line;

	if (progress->invocation->quiet || !prints_for_people(progress->invocation) || json_object_size(columns) == 0)
		return;
	progress_clear(progress);
	json_object_foreach(columns, name, line)
	{
		if (json_integer_value(line) == previous)
			fprintf(stderr, ", %s", name);
		else
			fprintf(stderr, "%s%s:%lld: ignored columns: %s", previous > 0 ? "\n" : "", source,
				(long long)json_integer_value(line), name);
		previous = json_integer_value(line);
	}
	fputc('\n', stderr);
}

double progress_seconds(const struct progress *progress)
{
	return (double)(clock_boot_ns() - progress->started_ns) / 1e9;
}

void progress_end(struct progress *progress)
{
	progress_clear(progress);
	json_decref(progress->errors);
}
