/* See tools/keys/table_reader.h. libcsv gets one line at a time, so that each row knows its line. */
#include "tools/keys/table_reader.h"

#include <ctype.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include <csv.h>
#include <jansson.h>

#include "base/text.h"
#include "tools/keys/line_reader.h"

enum { SAMPLE_LINES = 20 };

struct table_reader {
	const struct table_layout *layout;
	struct line_reader lines;
	struct line sample[SAMPLE_LINES], current;
	unsigned sample_count, sample_next;
	bool sample_only; /* The input appears to end after the sample. */
	bool json_lines, stopped;
	const char *unreadable; /* Why the whole file is in neither format, or NULL. */
	struct csv_parser parser;
	json_t *cells; /* Of the current row: an array for CSV, an object for JSON Lines. */
	bool row_ended;
	bool row_unterminated; /* The input ended without a line end. */
	bool keep_spaces, had_row;
	uint64_t header_line;		     /* Of the header within the sample, or 0. */
	size_t header_width;		     /* Cells of the last header; 0 before the first. */
	unsigned header_names;		     /* How many columns of the layout that header names. */
	size_t positions[TABLE_COLUMNS_MAX]; /* SIZE_MAX: the file has no such column. */
	char error[256], ignored[256];
};

static const struct line *next_line(struct table_reader *reader)
{
	if (reader->sample_next < reader->sample_count)
		return &reader->sample[reader->sample_next++];
	return !reader->sample_only && line_read(&reader->lines, &reader->current) ? &reader->current : NULL;
}

__attribute__((format(printf, 3, 4))) static void reject(
	struct table_reader *reader, struct table_row *row, const char *format, ...)
{
	va_list arguments;

	va_start(arguments, format);
	vsnprintf(reader->error, sizeof(reader->error), format, arguments);
	va_end(arguments);
	row->error = reader->error;
}

static const char *skip_blanks(const char *text)
{
	return text + strspn(text, " \t");
}

static bool is_name(const char *text, const char *name)
{
	for (text = skip_blanks(text); *name != '\0'; text++, name++)
		if (tolower((unsigned char)*text) != *name && (*name != '_' || (*text != ' ' && *text != '-')))
			return false;
	return *skip_blanks(text) == '\0';
}

static bool names_column(const char *text, const struct table_column *column)
{
	return is_name(text, column->name) || (column->alias && is_name(text, column->alias));
}

static unsigned required_count(const struct table_layout *layout)
{
	return layout->column_count - layout->optional_count;
}

static void note_ignored(struct table_reader *reader, const char *name)
{
	const size_t used = strlen(reader->ignored);
	char shown[64];

	text_escape(shown, sizeof(shown), bytes_text(name));
	snprintf(reader->ignored + used, sizeof(reader->ignored) - used, "%s%s", used > 0 ? ", " : "", shown);
}

/* --- CSV ------------------------------------------------------------------------------------------------ */

static void on_cell(void *data, size_t size, void *arg)
{
	struct table_reader *reader = arg;
	json_t *cell = size == 0 ? json_string("") : json_stringn(data, size); /* NULL unless it is UTF-8. */

	json_array_append_new(reader->cells, cell ? cell : json_null());
}

static void on_row_end(int terminator, void *arg)
{
	(void)terminator;
	((struct table_reader *)arg)->row_ended = true;
}

static int is_never_space(unsigned char byte)
{
	(void)byte;
	return 0;
}

static void start_parser(struct table_reader *reader, unsigned char delimiter)
{
	csv_free(&reader->parser);
	if (csv_init(&reader->parser, CSV_STRICT | CSV_REPALL_NL) != 0)
		abort();
	csv_set_delim(&reader->parser, delimiter);
	if (reader->keep_spaces)
		csv_set_space_func(&reader->parser, is_never_space);
}

static bool feed(struct table_reader *reader, const char *text, size_t size)
{
	return csv_parse(&reader->parser, text, size, on_cell, on_row_end, reader) == size;
}

/* A line end within a quoted cell is kept as it was written. */
static bool feed_line(struct table_reader *reader, const struct line *line, bool first)
{
	reader->row_unterminated = line->end == '\0';
	return (first || !line->after_crlf || feed(reader, "\n", 1)) && feed(reader, line->text, line->size) &&
	       feed(reader, line->end == '\r' ? "\r" : "\n", 1);
}

/* Fills reader->cells, or sets row->error. Returns false at the end of the input. */
static bool read_cells(struct table_reader *reader, struct table_row *row)
{
	const struct line *line = next_line(reader);
	size_t size = 0;

	if (line == NULL)
		return false;
	*row = (struct table_row){ .line = line->number };
	json_array_clear(reader->cells);
	reader->row_ended = false;
	for (bool first = true; !reader->row_ended && row->error == NULL; first = false) {
		line = first ? line : next_line(reader);
		size += line ? line->size : 0;
		if (line == NULL || (!first && size > reader->layout->row_size_max)) {
			reject(reader, row, "a quote is never closed, so the rest of the file was not read; close it");
			reader->stopped = true;
		} else if (line->too_long) {
			reject(reader, row, "the row is longer than %zu bytes", reader->layout->row_size_max);
		} else if (!feed_line(reader, line, first)) {
			if (first)
				reject(reader, row,
					"a quote is out of place; quote the whole cell, and double quotes in it");
			else
				reject(reader, row, "a quote is not closed, so this row runs to line %llu; close it",
					(unsigned long long)line->number);
		}
	}
	if (row->error != NULL)
		start_parser(reader, csv_get_delim(&reader->parser));
	return true;
}

static const char *cell_at(const struct table_reader *reader, size_t position)
{
	return json_string_value(json_array_get(reader->cells, position));
}

static size_t filled_cells(const struct table_reader *reader, size_t first)
{
	size_t count = 0;

	for (size_t i = first; i < json_array_size(reader->cells); i++)
		count += cell_at(reader, i) == NULL ||
			 json_string_length(json_array_get(reader->cells, i)) > strspn(cell_at(reader, i), " \t");
	return count;
}

/* A name is preferred to an alias. Returns SIZE_MAX if neither is there. */
static size_t find_column(const struct table_reader *reader, const struct table_column *column)
{
	size_t found = SIZE_MAX;

	for (size_t i = json_array_size(reader->cells); i-- > 0;)
		if (cell_at(reader, i) && names_column(cell_at(reader, i), column) &&
			(found == SIZE_MAX || is_name(cell_at(reader, i), column->name)))
			found = i;
	return found;
}

/* How many of the layout's first `count` columns the current row names. */
static unsigned count_names(const struct table_reader *reader, unsigned count)
{
	unsigned named = 0;

	for (unsigned i = 0; i < count; i++)
		named += find_column(reader, &reader->layout->columns[i]) != SIZE_MAX;
	return named;
}

/* Files may be concatenated, but a row that names fewer columns than the header before it is data. */
static bool is_header(const struct table_reader *reader)
{
	const unsigned required = required_count(reader->layout);

	return count_names(reader, required) == required &&
	       count_names(reader, reader->layout->column_count) >= reader->header_names;
}

static void take_header(struct table_reader *reader, struct table_row *row)
{
	const struct table_layout *layout = reader->layout;

	reader->header_width = json_array_size(reader->cells);
	reader->header_names = count_names(reader, layout->column_count);
	for (unsigned i = 0; i < layout->column_count; i++)
		reader->positions[i] = find_column(reader, &layout->columns[i]);
	reader->ignored[0] = '\0';
	for (size_t at = 0; at < reader->header_width; at++) {
		const char *name = cell_at(reader, at) ? cell_at(reader, at) : "?";
		bool used = name[0] == '\0';

		for (unsigned i = 0; i < layout->column_count; i++) {
			used |= reader->positions[i] == at;
			if (layout->verbatim && reader->positions[i] != at && is_name(name, layout->columns[i].name)) {
				reject(reader, row, "the header has two %s columns; rename one",
					layout->columns[i].name);
				reader->stopped = true;
			}
		}
		if (!used)
			note_ignored(reader, name);
	}
}

/* Rejects a row that would be taken for data although it probably is none, or is not whole. */
static void reject_doubtful_row(struct table_reader *reader, struct table_row *row)
{
	const struct table_layout *layout = reader->layout;

	if (row->line < reader->header_line) {
		reject(reader, row, "the row is above the header in line %llu; remove it, or move it below",
			(unsigned long long)reader->header_line);
	} else if (reader->header_width == 0 && !reader->had_row && count_names(reader, required_count(layout)) > 0) {
		reject(reader, row,
			"this looks like a header, so no row was read; a header must name the columns %s and %s",
			layout->columns[0].name, layout->columns[1].name);
		reader->stopped = true;
	} else if (reader->row_unterminated && json_array_size(reader->cells) < reader->header_width) {
		reject(reader, row,
			"the file seems to be cut off in this row; if the row is whole, end it with a newline");
	}
}

static void take_values(struct table_reader *reader, struct table_row *row)
{
	const struct table_layout *layout = reader->layout;
	const size_t width = reader->header_width > 0 ? reader->header_width : required_count(layout);

	if (layout->verbatim)
		reject_doubtful_row(reader, row);
	reader->had_row = true;
	if (row->error == NULL && filled_cells(reader, width) > 0)
		reject(reader, row, "the row has more than %zu columns; quote cells that contain the delimiter%s",
			width, reader->header_width > 0 ? "" : ", or name the columns in a header");
	for (unsigned i = 0; i < layout->column_count && row->error == NULL; i++) {
		const json_t *cell = json_array_get(reader->cells, reader->positions[i]);

		row->values[i] = json_string_value(cell);
		row->sizes[i] = json_string_length(cell);
		if (cell == NULL && i >= required_count(layout))
			row->values[i] = reader->positions[i] == SIZE_MAX ? NULL : "";
		else if (cell == NULL)
			reject(reader, row, "the %s column is missing", layout->columns[i].name);
		else if (row->values[i] == NULL || strlen(row->values[i]) != row->sizes[i])
			reject(reader, row, "the %s is not UTF-8 text; save the file as CSV UTF-8",
				layout->columns[i].name);
	}
}

static bool next_csv_row(struct table_reader *reader, struct table_row *row)
{
	while (read_cells(reader, row)) {
		if (row->error != NULL)
			return true;
		if (filled_cells(reader, 0) <= (row->line < reader->header_line ? 1u : 0u))
			continue;
		if (!is_header(reader)) {
			take_values(reader, row);
			return true;
		}
		take_header(reader, row);
		if (row->error != NULL)
			return true;
	}
	return false;
}

/* Reads the sample with this delimiter, and rewinds. Returns how many rows have enough columns. */
static unsigned try_delimiter(struct table_reader *reader, unsigned char delimiter)
{
	const unsigned first = reader->sample_next;
	struct table_row row;
	unsigned fitting = 0;

	start_parser(reader, delimiter);
	reader->sample_only = true;
	reader->header_line = 0;
	while (read_cells(reader, &row)) {
		fitting += row.error == NULL && filled_cells(reader, 0) >= required_count(reader->layout);
		if (row.error == NULL && reader->header_line == 0 && is_header(reader))
			reader->header_line = row.line;
	}
	reader->sample_next = first;
	reader->sample_only = reader->stopped = false;
	return reader->header_line != 0 ? SAMPLE_LINES + 1 : fitting;
}

/* Excel may declare it in a first line, such as "sep=;". */
static unsigned char choose_delimiter(struct table_reader *reader)
{
	const struct line *first = &reader->sample[0];
	unsigned char best = ',';
	unsigned best_score = 0;

	if (first->size == sizeof("sep=;") - 1 && strncasecmp(first->text, "sep=", 4) == 0) {
		reader->sample_next = 1;
		return (unsigned char)first->text[4];
	}
	for (const char *delimiter = ",;\t|"; *delimiter != '\0'; delimiter++) {
		const unsigned score = try_delimiter(reader, (unsigned char)*delimiter);

		if (score > best_score) {
			best = (unsigned char)*delimiter;
			best_score = score;
		}
	}
	return best;
}

/* Whether the header, or else the first row, is written like "a, b". */
static bool is_padded(const struct table_reader *reader, unsigned char delimiter)
{
	for (unsigned i = reader->sample_next; i < reader->sample_count; i++) {
		const char *at = strchr(reader->sample[i].text, delimiter);

		if (at != NULL && *at != '\0' && reader->sample[i].number >= reader->header_line)
			return at[1] == ' ';
	}
	return false;
}

static void start_csv(struct table_reader *reader)
{
	const unsigned char delimiter = choose_delimiter(reader);

	(void)try_delimiter(reader, delimiter);
	reader->keep_spaces = reader->layout->verbatim && !is_padded(reader, delimiter);
	start_parser(reader, delimiter);
}

/* --- JSON Lines ----------------------------------------------------------------------------------------- */

static const json_t *find_member(json_t *object, const struct table_column *column)
{
	const json_t *found = NULL;
	const char *name;
	json_t *value;

	json_object_foreach(object, name, value)
	{
		if (names_column(name, column) && (found == NULL || is_name(name, column->name)))
			found = value;
	}
	return found;
}

static void take_members(struct table_reader *reader, struct table_row *row)
{
	const struct table_layout *layout = reader->layout;

	for (unsigned i = 0; i < layout->column_count && row->error == NULL; i++) {
		const json_t *member = find_member(reader->cells, &layout->columns[i]);
		const bool optional = i >= required_count(layout);

		row->values[i] = optional && json_is_null(member) ? "" : json_string_value(member);
		row->sizes[i] = json_string_length(member);
		if (row->values[i] != NULL || (member == NULL && (optional || layout->verbatim)))
			continue;
		if (layout->verbatim)
			reject(reader, row, "\"%s\" is not a string; write it in quotes", layout->columns[i].name);
		else
			reject(reader, row, "the line needs an object with the string \"%s\"", layout->columns[i].name);
	}
}

static void note_ignored_members(struct table_reader *reader)
{
	const char *name;
	json_t *value;

	json_object_foreach(reader->cells, name, value)
	{
		unsigned i = 0;

		while (i < reader->layout->column_count && !names_column(name, &reader->layout->columns[i]))
			i++;
		if (i == reader->layout->column_count)
			note_ignored(reader, name);
	}
}

static bool next_json_row(struct table_reader *reader, struct table_row *row)
{
	const struct line *line;
	json_error_t error;

	do
		line = next_line(reader);
	while (line != NULL && skip_blanks(line->text) == line->text + line->size);
	if (line == NULL)
		return false;
	*row = (struct table_row){ .line = line->number };
	json_decref(reader->cells);
	reader->cells = json_loadb(line->text, line->size,
		JSON_REJECT_DUPLICATES | JSON_DECODE_INT_AS_REAL | (reader->layout->verbatim ? JSON_ALLOW_NUL : 0),
		&error);
	if (line->too_long)
		reject(reader, row, "the row is longer than %zu bytes", reader->layout->row_size_max);
	else if (reader->cells == NULL)
		reject(reader, row, "invalid JSON at column %d; write one whole object on each line", error.column);
	take_members(reader, row);
	if (reader->ignored[0] == '\0')
		note_ignored_members(reader);
	return true;
}

/* --- the file ------------------------------------------------------------------------------------------- */

/* Such a line says nothing about the format. Unless it is blank, it is still read as a row. */
static bool is_blank_or_remark(const char *text)
{
	return text[0] == '\0' || text[0] == '#' || strncmp(text, "//", 2) == 0 || strncmp(text, "```", 3) == 0;
}

/* A CSV cell may start with a brace too, but not with a brace and a quote. */
static void detect_format(struct table_reader *reader)
{
	unsigned at = 0;

	while (at < reader->sample_count && is_blank_or_remark(skip_blanks(reader->sample[at].text)))
		at++;
	if (at == reader->sample_count)
		return;
	const char *text = skip_blanks(reader->sample[at].text), *rest = skip_blanks(text + 1);
	reader->json_lines = text[0] == '{' && rest[0] == '"';
	if ((text[0] == '[' && rest[0] == '{') || ((text[0] == '[' || text[0] == '{') && rest[0] == '\0'))
		reader->unreadable = "the file is JSON, not JSON Lines; convert it with `jq -c '.[]'` or `jq -c .`";
	else if (strncmp(text, "PK\x03\x04", 4) == 0 || strncmp(text, "\xd0\xcf\x11\xe0", 4) == 0)
		reader->unreadable = "the file is a workbook or an archive; save the sheet as CSV UTF-8";
	else if (strncmp(text, "\x1f\x8b", 2) == 0)
		reader->unreadable = "the file is compressed; pipe it through `gunzip` and give - as the file";
}

struct table_reader *table_open(FILE *file, const struct table_layout *layout)
{
	struct table_reader *reader = calloc(1, sizeof(*reader));

	if (reader == NULL)
		abort();
	reader->layout = layout;
	reader->lines = (struct line_reader){ .file = file, .size_max = layout->row_size_max };
	reader->cells = json_array();
	for (unsigned i = 0; i < layout->column_count; i++)
		reader->positions[i] = i < required_count(layout) ? i : SIZE_MAX;
	while (reader->sample_count < SAMPLE_LINES && line_read(&reader->lines, &reader->sample[reader->sample_count]))
		reader->sample_count++;
	detect_format(reader);
	if (layout->format != TABLE_DETECT)
		reader->json_lines = layout->format == TABLE_JSON_LINES;
	if (!reader->json_lines)
		start_csv(reader);
	return reader;
}

bool table_next(struct table_reader *reader, struct table_row *row)
{
	if (reader->stopped)
		return false;
	if (reader->unreadable != NULL) {
		*row = (struct table_row){ .line = 1, .error = reader->unreadable };
		reader->stopped = true;
		return true;
	}
	return reader->json_lines ? next_json_row(reader, row) : next_csv_row(reader, row);
}

bool table_is_headerless_csv(const struct table_reader *reader)
{
	return !reader->json_lines && reader->unreadable == NULL && reader->header_width == 0;
}

const char *table_ignored_columns(const struct table_reader *reader)
{
	return reader->ignored;
}

void table_close(struct table_reader *reader)
{
	for (unsigned i = 0; i < SAMPLE_LINES; i++)
		free(reader->sample[i].text);
	free(reader->current.text);
	csv_free(&reader->parser);
	json_decref(reader->cells);
	free(reader);
}
