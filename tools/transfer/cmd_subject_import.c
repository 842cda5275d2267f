/* domctl subject import: gives subjects their first homes, and aliases, from a file of any size. A few batches are in
 * flight while the next one is read, and bad rows are reported in the order of the file. */
#include <ctype.h>
#include <errno.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/text.h"
#include "client/view/subjects.h"
#include "policy/map/subject.h"
#include "tools/cli/errors.h"
#include "tools/cli/form.h"
#include "tools/cli/output.h"
#include "tools/cli/session.h"
#include "tools/keys/progress.h"
#include "tools/keys/table_reader.h"
#include "tools/transfer/alias_loader.h"
#include "tools/transfer/import_pace.h"
#include "tools/transfer/key_reader.h"
#include "wire/message.h"

enum { BATCH_ROWS = 4096, BATCHES = 4, SHOWN_MAX = 160, REASON_MAX = 512 };
enum { ROW_BYTES = 128 /* About what a row takes on the wire. */ };

enum { SUBJECT_COLUMN, POLICY_COLUMN, FIRST_ALIAS_COLUMN };
enum { ALIAS_COLUMNS_MAX = 8, COLUMN_NAME_MAX = 64 };

static const struct table_layout homes_layout = {
	.column_count = 2,
	.columns = { { .name = "subject" }, { .name = "policy", .alias = "home" } },
	.row_size_max = 1 << 20,
	.holds_names = true,
};

struct import_row {
	uint64_t line;
	struct owned_bytes name;
	const struct policy *home;	  /* NULL if the row only has aliases. */
	char *aliases[ALIAS_COLUMNS_MAX]; /* Each may be NULL. */
	char *error;			  /* If not NULL, the row is not sent. */
};

struct import_batch {
	struct import_row rows[BATCH_ROWS];
	size_t count;
	dom_call *call; /* NULL if no row was sent. */
	uint64_t sent_ns;
};

struct import {
	const struct invocation *invocation;
	struct session session;
	struct table_layout layout;
	char alias_columns[ALIAS_COLUMNS_MAX][COLUMN_NAME_MAX];
	bool has_column[ALIAS_COLUMNS_MAX]; /* A row so far has had it. */
	struct load
		load; /* Counts the aliases. It is also stopped by a batch that fails for a reason outside the file. */
	struct alias_loader *aliases;
	struct table_reader *reader;
	struct import_batch batches[BATCHES];
	uint64_t rows_read, rows_finished, imported;
	struct import_pace pace;
	struct progress progress;
};

/* --- checking a row ------------------------------------------------------------------------------------- */

__attribute__((format(printf, 2, 3))) static void refuse(struct import_row *row, const char *format, ...)
{
	va_list arguments;

	row->error = malloc(REASON_MAX);
	if (row->error == NULL)
		abort();
	va_start(arguments, format);
	vsnprintf(row->error, REASON_MAX, format, arguments);
	va_end(arguments);
}

/* Such a name looks like another one, which would then be left without a home. */
static bool has_stray_characters(const char *name)
{
	static const char *const invisible[] = { "\xc2\xa0", "\xe2\x80\x8b", "\xef\xbb\xbf" }; /* NBSP, ZWSP, BOM. */

	for (size_t i = 0; i < sizeof(invisible) / sizeof(invisible[0]); i++)
		if (strstr(name, invisible[i]) != NULL)
			return true;
	for (const char *at = name; *at != '\0'; at++)
		if (iscntrl((unsigned char)*at) || (*at == ' ' && (at == name || at[1] == '\0')))
			return true;
	return false;
}

static bool is_whole_name(const struct subject *subject, struct bytes name)
{
	uint8_t memory[KEY_SIZE_MAX];

	return subject_name(subject->binding, name, memory).size == name.size;
}

/* domctl prints names with escapes, and other programs write them literally. */
static bool may_be_escaped(const char *text)
{
	struct owned_bytes decoded = { 0 };
	const char *why;
	const bool valid = strchr(text, '\\') != NULL && form_decode(FORM_ESCAPE, text, &decoded, &why);

	free(decoded.data);
	return valid;
}

static const struct map_binding *read_subject(const struct import *import, const char *text, struct import_row *row)
{
	const bool form_given = flag_text(import->invocation, "key-format") != NULL;
	const enum form form = form_given ? form_of(import->invocation, "key-format") : FORM_UTF8;
	const bool maybe_header = import->rows_read == 1 && table_is_headerless_csv(import->reader);
	enum subject_match match;
	struct subject subject;
	char shown[SHOWN_MAX];
	const char *why;

	text_escape(shown, sizeof(shown), bytes_text(text));
	if (text[0] == '\0')
		refuse(row, "the subject is empty");
	else if (has_stray_characters(text))
		refuse(row,
			"'%s' has stray spaces or invisible characters; remove them, or write them as \\xNN and pass "
			"--key-format escape",
			shown);
	else if (!form_given && may_be_escaped(text))
		refuse(row,
			"the backslashes in '%s' could be text or escapes; pass --key-format utf8 or --key-format "
			"escape",
			shown);
	else if (!form_decode(form, text, &row->name, &why))
		refuse(row, "'%s' cannot be decoded: %s; see --key-format", shown, why);
	else if (row->name.size > KEY_SIZE_MAX)
		refuse(row, "the subject's name is longer than %d bytes", KEY_SIZE_MAX);
	else if ((match = subject_of_key(import->session.map, owned(&row->name), &subject)) == SUBJECT_KEY_OUTSIDE)
		refuse(row, "no subject binding covers '%s'; include the binding's prefix%s", shown,
			maybe_header ? ", or if this is a header, name the columns subject and policy" : "");
	else if (match != SUBJECT_KEY_USER || !is_whole_name(&subject, owned(&row->name)))
		refuse(row, "'%s' is not a subject's name; write the prefix and the %s, and nothing else", shown,
			subject.binding->subject == SUBJECT_BY_TAG ? "{tag}" : "identifier");
	else
		return subject.binding;
	return NULL;
}

/* Policy names are lowercase and have no spaces, so neither can be ambiguous. */
static void read_home(
	const struct cluster_map *map, const struct map_binding *binding, const char *text, struct import_row *row)
{
	char name[POLICY_NAME_MAX + 1], shown[SHOWN_MAX], homes[SUBJECT_SUMMARY_MAX];
	size_t size = 0;

	for (const char *at = text + strspn(text, " "); *at != '\0' && size < POLICY_NAME_MAX; at++)
		name[size++] = (char)tolower((unsigned char)*at);
	while (size > 0 && name[size - 1] == ' ')
		size--;
	name[size] = '\0';
	row->home = map_policy_by_name(map, name);
	if (row->home != NULL && subject_may_live_in(binding, row->home->id))
		return;
	text_escape(shown, sizeof(shown), bytes_text(text));
	subject_homes_text(map, binding, homes);
	refuse(row, "policy '%s' is not among %s", shown, homes);
}

static bool has_texts(const struct table_layout *layout, const struct table_row *read, struct import_row *row)
{
	for (unsigned i = 0; i < layout->column_count && row->error == NULL; i++) {
		if (read->values[i] == NULL && i < layout->column_count - layout->optional_count)
			refuse(row, "the line needs an object with the string \"%s\"", layout->columns[i].name);
		else if (read->values[i] != NULL && strlen(read->values[i]) != read->sizes[i])
			refuse(row, "the %s contains a NUL character; remove it", layout->columns[i].name);
	}
	return row->error == NULL;
}

static bool is_empty(const char *cell)
{
	return cell == NULL || cell[0] == '\0' || strcmp(cell, "NULL") == 0 || strcmp(cell, "\\N") == 0;
}

static void read_aliases(const struct import *import, const struct table_row *read, struct import_row *row)
{
	char shown[SHOWN_MAX];

	for (unsigned i = FIRST_ALIAS_COLUMN; i < import->layout.column_count && row->error == NULL; i++) {
		if (is_empty(read->values[i]))
			continue;
		text_escape(shown, sizeof(shown), bytes_text(read->values[i]));
		if (has_stray_characters(read->values[i]))
			refuse(row, "the alias '%s' has stray spaces or invisible characters; remove them", shown);
		else if ((row->aliases[i - FIRST_ALIAS_COLUMN] = strdup(read->values[i])) == NULL)
			abort();
	}
}

static void read_row(struct import *import, const struct table_row *read, struct import_row *row)
{
	const struct table_layout *layout = &import->layout;
	const struct map_binding *binding;

	for (unsigned i = FIRST_ALIAS_COLUMN; i < layout->column_count; i++)
		import->has_column[i - FIRST_ALIAS_COLUMN] |= read->values[i] != NULL;
	if (read->error != NULL)
		refuse(row, "%s", read->error);
	if (!has_texts(layout, read, row) ||
		(binding = read_subject(import, read->values[SUBJECT_COLUMN], row)) == NULL)
		return;
	if (layout->optional_count == 0 || !is_empty(read->values[POLICY_COLUMN]))
		read_home(import->session.map, binding, read->values[POLICY_COLUMN], row);
	read_aliases(import, read, row);
}

/* --- batches -------------------------------------------------------------------------------------------- */

static bool sets_home(const struct import_row *row)
{
	return row->error == NULL && row->home != NULL;
}

static void send_batch(struct import *import, struct import_batch *batch)
{
	static dom_subject_home homes[BATCH_ROWS];
	size_t valid = 0;

	for (const struct import_row *row = batch->rows; row < batch->rows + batch->count; row++)
		if (sets_home(row))
			homes[valid++] = (dom_subject_home){ { row->name.data, row->name.size }, row->home->name };
	if (valid == 0 || import->invocation->dry_run)
		return;
	dom_call_free(batch->call);
	batch->sent_ns = clock_boot_ns();
	batch->call = dom_subject_set_many(import->session.client, homes, valid, NULL);
	if (batch->call == NULL)
		abort();
}

/* Returns false at the end of the file. */
static bool start_batch(struct import *import, struct import_batch *batch)
{
	const size_t rows = import->pace.window.bytes / ROW_BYTES / BATCHES;
	struct table_row read;

	while (batch->count < rows && table_next(import->reader, &read)) {
		struct import_row *row = &batch->rows[batch->count++];

		*row = (struct import_row){ .line = read.line };
		import->rows_read++;
		read_row(import, &read, row);
	}
	send_batch(import, batch);
	return batch->count == rows;
}

/* Rows that were refused as busy, or were not started in time, have had no effect. The batch is repeated for as long as
 * each try, or another batch meanwhile, decides more rows. Repeating a finished row changes nothing. */
static void await_batch(struct import *import, struct import_batch *batch)
{
	for (size_t decided_before = 0; dom_call_wait(batch->call) == DOM_OK && import->load.stopped == DOM_OK;) {
		size_t decided = 0;
		bool repeats = false;

		for (size_t i = 0; i < dom_call_rows(batch->call); i++)
			decided += dom_call_row_status(batch->call, i) == DOM_OK;
		import_pace_finished(&import->pace, 0, decided > decided_before);
		decided_before = decided > decided_before ? decided : decided_before;
		for (size_t i = 0; i < dom_call_rows(batch->call); i++)
			repeats |= import_pace_was_crowded_out(
				&import->pace, dom_call_row_status(batch->call, i), batch->sent_ns);
		if (!repeats)
			return;
		send_batch(import, batch);
	}
}

static void take_result(const dom_call *call, size_t at, struct import_row *row)
{
	char shown[SHOWN_MAX];

	if (dom_call_row_status(call, at) == DOM_OK)
		return;
	text_escape(shown, sizeof(shown), owned(&row->name));
	if (dom_call_row_status(call, at) == DOM_CONFLICT)
		refuse(row, "'%s' already has its home in policy %s, not %s; use `domctl subject move`", shown,
			dom_call_home(call, at), row->home->name);
	else
		refuse(row, "'%s' was not imported: %s", shown, dom_call_row_message(call, at));
}

/* True if the directory decided none of the rows, as when it has no quorum or refuses this client. */
static bool failed_entirely(const struct import_batch *batch)
{
	for (size_t i = 0, sent = 0; i < batch->count; i++) {
		if (!sets_home(&batch->rows[i]))
			continue;
		const enum dom_status status = dom_call_row_status(batch->call, sent++);
		if (status == DOM_OK || status == DOM_CONFLICT)
			return false;
	}
	return true;
}

static void claim_aliases(struct import *import, const struct import_row *row)
{
	for (unsigned i = 0; i < ALIAS_COLUMNS_MAX; i++)
		if (row->aliases[i] != NULL)
			alias_loader_add(import->aliases, &(struct key_row){ .line = row->line,
								  .is_alias = true,
								  .key = owned(&row->name),
								  .value = bytes_text(row->aliases[i]) });
}

static void finish_batch(struct import *import, struct import_batch *batch)
{
	if (batch->call != NULL)
		await_batch(import, batch);
	import->rows_finished += batch->count;
	import_pace_finished(&import->pace, import->rows_finished, false);
	const bool lost = batch->call != NULL && (dom_call_wait(batch->call) != DOM_OK || failed_entirely(batch));

	if (lost && import->load.stopped == DOM_OK) {
		import->load.stopped = dom_call_row_status(batch->call, 0);
		snprintf(import->load.stop_reason, sizeof(import->load.stop_reason), "at line %llu: %s",
			(unsigned long long)batch->rows[0].line, dom_call_row_message(batch->call, 0));
	}
	for (size_t i = 0, sent = 0; i < batch->count; i++) {
		struct import_row *row = &batch->rows[i];

		if (sets_home(row) && batch->call != NULL && !lost)
			take_result(batch->call, sent++, row);
		if (row->error != NULL)
			progress_bad_row(&import->progress, import->invocation->arguments[0], row->line, row->error);
		else if (!lost)
			claim_aliases(import, row);
		import->imported += sets_home(row) && !lost;
		for (unsigned j = 0; j < ALIAS_COLUMNS_MAX; j++)
			free(row->aliases[j]);
		free(row->name.data);
		free(row->error);
	}
	dom_call_free(batch->call);
	batch->call = NULL;
	batch->count = 0;
}

static void run_batches(struct import *import)
{
	unsigned next = 0;

	import->aliases = alias_loader_new(&import->load);
	import_pace_init(&import->pace, import->invocation->timeout_ms, (uint64_t)BATCHES * BATCH_ROWS * ROW_BYTES);
	client_wait_for_transfers(import->session.client);
	for (bool more = true; more && import->load.stopped == DOM_OK; next++) {
		more = start_batch(import, &import->batches[next % BATCHES]);
		if (next + 1 >= BATCHES)
			import_pace_waits(&import->pace, import->rows_read,
				(import->rows_read - import->rows_finished) * ROW_BYTES);
		finish_batch(import, &import->batches[(next + 1) % BATCHES]);
		progress_show(&import->progress, import->imported);
	}
	for (unsigned i = 0; i < BATCHES; i++)
		finish_batch(import, &import->batches[(next + i) % BATCHES]);
	alias_loader_finish(import->aliases);
	progress_clear(&import->progress);
}

/* --- the command ---------------------------------------------------------------------------------------- */

static void print_summary(struct import *import)
{
	const double seconds = progress_seconds(&import->progress);
	json_t *items = json_array(), *item = json_object();
	char aliases[48] = "";

	if (import->layout.column_count > FIRST_ALIAS_COLUMN)
		snprintf(aliases, sizeof(aliases), " and %llu alias%s", (unsigned long long)import->load.aliases,
			import->load.aliases == 1 ? "" : "es");
	set(item, "imported", json_integer((json_int_t)import->imported));
	set(item, "aliases", json_integer((json_int_t)import->load.aliases));
	set(item, "failed", json_integer((json_int_t)import->progress.bad_rows));
	set(item, "ignored_columns", json_incref(table_ignored_columns(import->reader)));
	set(item, "seconds", json_real(seconds));
	set(item, "dry_run", json_boolean(import->invocation->dry_run));
	set(item, "errors", json_incref(import->progress.errors));
	json_array_append_new(items, item);
	if (!output_machine(import->invocation, "SubjectImport", session_cluster(&import->session), items, "imported"))
		printf("%llu subject%s%s %s, %llu bad row%s   %.1f s\n", (unsigned long long)import->imported,
			import->imported == 1 ? "" : "s", aliases,
			import->invocation->dry_run ? "checked but not imported" : "imported",
			(unsigned long long)import->progress.bad_rows, import->progress.bad_rows == 1 ? "" : "s",
			seconds);
	json_decref(items);
}

static int cannot_read(const struct invocation *invocation, int error)
{
	return fail(invocation, "DOM-D003", "cannot read the file",
		"give a CSV or JSON Lines file, or - for standard input", "%s: %s", invocation->arguments[0],
		strerror(error));
}

static int import_file(struct import *import, FILE *file)
{
	const struct invocation *invocation = import->invocation;

	import->reader = table_open(file, &import->layout);
	const int open_error = errno;
	if (ferror(file))
		return cannot_read(invocation, open_error);
	run_batches(import);
	if (import->rows_read == 0 && !ferror(file))
		return fail(invocation, "DOM-P001", "the file has no subjects", "write rows such as cust/42,de", "%s",
			invocation->arguments[0]);
	progress_ignored_columns(&import->progress, invocation->arguments[0], table_ignored_columns(import->reader));
	print_summary(import);
	if (ferror(file))
		return cannot_read(invocation, EIO);
	if (import->load.stopped != DOM_OK)
		return fail(invocation, error_code_of(import->load.stopped, false), "the import stopped",
			"run it again with the same file; finished rows are not changed", "%s",
			import->load.stop_reason);
	for (unsigned i = FIRST_ALIAS_COLUMN; i < import->layout.column_count; i++)
		if (!import->has_column[i - FIRST_ALIAS_COLUMN])
			return fail(invocation, "DOM-P001", "the file lacks a column of aliases",
				"name it and `subject` in a header, or correct --alias-column", "%s has no column '%s'",
				invocation->arguments[0], import->layout.columns[i].name);
	if (import->progress.bad_rows > 0)
		return fail(invocation, "DOM-K006", "the file has rows that were not imported",
			"correct them, and run the import again with the whole file", "%llu of %llu rows",
			(unsigned long long)import->progress.bad_rows, (unsigned long long)import->rows_read);
	return EXIT_OK;
}

/* The reader wants names in lower case, with underscores. */
static int choose_layout(struct import *import)
{
	const struct invocation *invocation = import->invocation;
	struct table_layout *layout = &import->layout;

	*layout = homes_layout;
	layout->format = key_file_format(flag_text(invocation, "format"), NULL);
	for (int at = flag_next(invocation, "alias-column", -1); at >= 0;
		at = flag_next(invocation, "alias-column", at)) {
		const char *given = invocation->given[at].value;

		if (layout->column_count == FIRST_ALIAS_COLUMN + ALIAS_COLUMNS_MAX || given[0] == '\0' ||
			strlen(given) >= COLUMN_NAME_MAX)
			return fail(invocation, "DOM-U003", "--alias-column is invalid",
				"give up to 8 names of 1 to 63 bytes", "got '%s'", given);
		char *name = import->alias_columns[layout->column_count - FIRST_ALIAS_COLUMN];

		for (size_t i = 0; given[i] != '\0'; i++)
			name[i] = (char)(given[i] == ' ' || given[i] == '-' ? '_' : tolower((unsigned char)given[i]));
		layout->columns[layout->column_count++].name = name;
		layout->optional_count = layout->column_count - 1;
	}
	return EXIT_OK;
}

int run_subject_import(const struct invocation *invocation)
{
	const char *path = invocation->arguments[0];
	FILE *file = strcmp(path, "-") == 0 ? stdin : fopen(path, "re");

	if (file == NULL)
		return cannot_read(invocation, errno);
	struct import *import = calloc(1, sizeof(*import));
	if (import == NULL)
		abort();
	import->invocation = invocation;
	progress_start(&import->progress, invocation, "subjects");
	import->load = (struct load){ .session = &import->session, .progress = &import->progress, .source = path };
	int code = choose_layout(import);
	if (code == EXIT_OK)
		code = session_open_with_map(&import->session, invocation, AS_CLIENT);
	if (code == EXIT_OK) {
		code = import_file(import, file);
		table_close(import->reader);
	}
	progress_end(&import->progress);
	session_close(&import->session);
	free(import);
	if (file != stdin)
		fclose(file);
	/* NOLINTNEXTLINE(*-unix.Stream): fopen() never returns stdin. */
	return code;
}
