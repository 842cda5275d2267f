/* The table reader's CSV: tells headers from data, and maps cells to columns. */
#include <stdlib.h>

#include "base/hash.h"
#include "tools/keys/table_internal.h"

/* --- cells ---------------------------------------------------------------------------------------------- */

bool table_csv_read_cells(struct table_reader *reader, struct table_row *row)
{
	const struct line *line = table_next_line(reader);
	struct csv_row *cells = &reader->csv.row;
	const size_t size_max = reader->layout->row_size_max;
	const char *line_break = "";

	if (line == NULL)
		return false;
	*row = (struct table_row){ .line = line->number };
	csv_row_clear(cells);
	while (line != NULL) {
		const bool valid = csv_row_add_line(cells, line_break, bytes_of(line->text, line->size));
		const bool ends_with_cr = line->end == '\r';

		reader->csv.unterminated = line->end == '\0';
		if (line->too_long && !cells->open)
			table_reject(reader, row, "the row is longer than %zu bytes", size_max);
		else if (!valid && cells->has_escapes)
			table_reject(reader, row, "the line ends with a backslash; write a line break as \\n");
		else if (!valid && line->number == row->line)
			table_reject(
				reader, row, "a quote is out of place; quote the whole cell, and double quotes in it");
		else if (!valid)
			table_reject(reader, row, "a quote is not closed, so this row runs to line %llu; close it",
				(unsigned long long)line->number);
		if (!cells->open)
			return true;
		line = line->too_long || cells->size > size_max ? NULL : table_next_line(reader);
		line_break = line != NULL && line->after_crlf ? "\r\n" : ends_with_cr ? "\r" : "\n";
	}
	table_reject(reader, row,
		"a quote is never closed within %zu bytes, so the rest of the file was not read; close it", size_max);
	reader->stopped = true;
	return true;
}

static bool is_filled(const struct csv_row *cells, size_t index)
{
	return index < cells->count && cells->cells[index].size > strspn(csv_row_text(cells, index), " \t");
}

size_t table_csv_filled_cells(const struct table_reader *reader, size_t first)
{
	size_t count = 0;

	for (size_t i = first; i < reader->csv.row.count; i++)
		count += is_filled(&reader->csv.row, i);
	return count;
}

/* --- headers -------------------------------------------------------------------------------------------- */

/* A name is preferred to an alias. Returns SIZE_MAX if neither is there. */
static size_t find_column(const struct csv_row *cells, const struct table_column *column, bool *repeated)
{
	size_t found = SIZE_MAX;
	unsigned best = 0;

	*repeated = false;
	for (size_t i = 0; i < cells->count; i++) {
		const unsigned rank = table_name_rank(csv_row_text(cells, i), column);

		if (rank > 0 && rank >= best) {
			*repeated = rank == best;
			best = rank;
			found = i;
		}
	}
	return found;
}

static bool names_column(const struct table_reader *reader, unsigned column)
{
	bool repeated;

	return find_column(&reader->csv.row, &reader->layout->columns[column], &repeated) != SIZE_MAX;
}

/* How many of the layout's columns the current row names. */
static unsigned count_names(const struct table_reader *reader)
{
	unsigned named = 0;

	for (unsigned i = 0; i < reader->layout->column_count; i++)
		named += names_column(reader, i);
	return named;
}

static unsigned count_required_names(const struct table_reader *reader)
{
	unsigned named = 0;

	for (unsigned i = 0; i < table_required_count(reader->layout); i++) {
		const unsigned substitute = reader->layout->columns[i].substitute;

		named += names_column(reader, i) || (substitute != 0 && names_column(reader, substitute));
	}
	return named;
}

bool table_csv_names_required(const struct table_reader *reader)
{
	return count_required_names(reader) == table_required_count(reader->layout);
}

/* Whether the current row, as a header, would move a column. */
static bool moves_columns(const struct table_reader *reader)
{
	bool repeated;

	for (unsigned i = 0; i < reader->layout->column_count; i++)
		if (find_column(&reader->csv.row, &reader->layout->columns[i], &repeated) != reader->csv.positions[i])
			return true;
	return false;
}

static uint64_t hash_of_cells(const struct csv_row *cells)
{
	const char *text = table_skip_bom(cells->text);

	return hash64(bytes_of(text, cells->size - (size_t)(text - cells->text)));
}

enum row_kind { ROW_DATA, ROW_HEADER, ROW_EITHER };

/* Files may be concatenated, so a header may come anywhere. But `key,value` is also a valid key with its value. */
static enum row_kind classify_row(const struct table_reader *reader, uint64_t line)
{
	const struct table_csv *csv = &reader->csv;
	const unsigned required = table_required_count(reader->layout);

	if (!table_csv_names_required(reader))
		return ROW_DATA;
	const unsigned names = count_names(reader);
	if (reader->layout->holds_names || (csv->header_width == 0 && !csv->had_row))
		return ROW_HEADER;
	if (csv->row.count == csv->header_width && names < csv->header_names)
		return ROW_DATA;
	if (names > required || (csv->row.count > required && hash_of_cells(&csv->row) == csv->header_hash))
		return ROW_HEADER;
	/* The rows above it have been refused, and it changes nothing for those below. */
	return line == csv->header_line && !moves_columns(reader) ? ROW_HEADER : ROW_EITHER;
}

static void take_header(struct table_reader *reader, struct table_row *row)
{
	const struct table_layout *layout = reader->layout;
	struct table_csv *csv = &reader->csv;

	csv->header_width = csv->row.count;
	csv->header_names = count_names(reader);
	csv->header_hash = hash_of_cells(&csv->row);
	free(csv->nameless);
	csv->nameless = calloc(csv->header_width, sizeof(*csv->nameless));
	if (csv->nameless == NULL)
		abort();
	for (unsigned i = 0; i < layout->column_count && !reader->stopped; i++) {
		csv->positions[i] = find_column(&csv->row, &layout->columns[i], &reader->stopped);
		if (reader->stopped)
			table_reject(reader, row, "the header has two %s columns; rename one", layout->columns[i].name);
	}
	for (size_t at = 0; at < csv->header_width && !reader->stopped; at++) {
		unsigned i = 0;

		while (i < layout->column_count && csv->positions[i] != at)
			i++;
		csv->nameless[at] = !is_filled(&csv->row, at);
		csv_row_trim(&csv->row, at);
		if (i == layout->column_count && !csv->nameless[at])
			table_note_ignored(reader, csv_row_text(&csv->row, at), row->line);
	}
}

/* The rows after it can be read only if both readings agree on their columns. */
static void reject_ambiguous_header(struct table_reader *reader, struct table_row *row)
{
	const struct table_csv *csv = &reader->csv;

	reader->stopped = moves_columns(reader);
	table_reject(reader, row,
		"this row could be data or %s header%s; import joined files one by one, or such data from JSON Lines",
		csv->header_width > 0 ? "a second" : "a",
		reader->stopped ? ", so the rest of the file was not read" : "");
}

/* --- data ----------------------------------------------------------------------------------------------- */

/* Rejects a row that would be taken for data although it probably is none, or is not whole. */
static void reject_doubtful_row(struct table_reader *reader, struct table_row *row)
{
	const struct table_layout *layout = reader->layout;
	const struct table_csv *csv = &reader->csv;
	const size_t width = csv->header_width > 0 ? csv->header_width : table_required_count(layout);

	if (!layout->holds_names && row->line < csv->header_line) {
		table_reject(reader, row, "the row is above the header in line %llu; remove it, or move it below",
			(unsigned long long)csv->header_line);
	} else if (!layout->holds_names && csv->header_width == 0 && !csv->had_row &&
		   count_required_names(reader) > 0) {
		table_reject(reader, row,
			"this looks like a header, so no row was read; a header must name the columns %s and %s",
			layout->columns[0].name, layout->columns[1].name);
		reader->stopped = true;
	} else if (csv->unterminated && csv->row.count < csv->header_width) {
		table_reject(reader, row,
			"the file seems to be cut off in this row; if the row is whole, end it with a newline");
	} else if (table_csv_filled_cells(reader, width) > 0) {
		table_reject(reader, row,
			"the row has more than %zu column%s; quote cells that contain the delimiter%s", width,
			width == 1 ? "" : "s", csv->header_width > 0 ? "" : ", or name the columns in a header");
	}
}

static bool is_utf8_text(const char *text, size_t size)
{
	json_t *string = json_stringn(text, size);
	const bool valid = string != NULL;

	json_decref(string);
	return valid;
}

/* PostgreSQL writes no backslash other than in these. */
static bool has_only_postgres_escapes(const char *text)
{
	const char *at = strchr(text, '\\');

	if (at == NULL || strcmp(text, "\\N") == 0)
		return at != NULL;
	for (; at != NULL; at = strchr(at + 2, '\\'))
		if (at[1] == '\0' || strchr("\\bfnrtv", at[1]) == NULL)
			return false;
	return true;
}

static void take_cell(struct table_reader *reader, unsigned column, struct table_row *row)
{
	struct table_csv *csv = &reader->csv;
	const struct table_layout *layout = reader->layout;
	const char *name = layout->columns[column].name;
	const size_t at = csv->positions[column];
	const unsigned substitute = layout->columns[column].substitute;
	const bool required = column < table_required_count(layout);

	if (at >= csv->row.count) {
		row->values[column] = at == SIZE_MAX ? NULL : "";
		if (required && (at != SIZE_MAX || substitute == 0 || csv->positions[substitute] >= csv->row.count))
			table_reject(reader, row, "the %s column is missing", name);
		return;
	}
	row->is_null[column] = csv->row.cells[at].is_null;
	if (required && row->is_null[column] && (substitute == 0 || !is_filled(&csv->row, csv->positions[substitute])))
		table_reject(reader, row, "the %s is NULL; leave the row out, or export it with coalesce()", name);
	if (required && csv->escapes_line == 0 && csv->row.delimiter == '\t' && !csv->row.has_escapes &&
		layout->format != TABLE_CSV && has_only_postgres_escapes(csv_row_text(&csv->row, at)))
		csv->escapes_line = row->line;
	if (csv->padded)
		csv_row_trim(&csv->row, at);
	else if (csv->row.cells[at].padded)
		table_reject(reader, row, "the %s has spaces outside its quotes; remove them, or quote the whole cell",
			name);
	row->values[column] = csv_row_text(&csv->row, at);
	row->sizes[column] = csv->row.cells[at].size;
	if (strlen(row->values[column]) != row->sizes[column])
		table_reject(reader, row, "the %s has a NUL byte; remove it, or save the file as CSV UTF-8", name);
	else if (!is_utf8_text(row->values[column], row->sizes[column]))
		table_reject(reader, row, "the %s is not UTF-8 text; save the file as CSV UTF-8", name);
}

static void take_values(struct table_reader *reader, struct table_row *row)
{
	struct table_csv *csv = &reader->csv;
	char name[32];

	reject_doubtful_row(reader, row);
	csv->had_row = true;
	for (unsigned i = 0; i < reader->layout->column_count; i++)
		take_cell(reader, i, row);
	for (size_t at = 0; at < csv->header_width && at < csv->row.count; at++) {
		if (!csv->nameless[at] || !is_filled(&csv->row, at))
			continue;
		csv->nameless[at] = false;
		snprintf(name, sizeof(name), "column %zu", at + 1);
		table_note_ignored(reader, name, row->line);
	}
}

bool table_csv_next(struct table_reader *reader, struct table_row *row)
{
	while (table_csv_read_cells(reader, row)) {
		if (row->error != NULL)
			return true;
		/* `\.` ends the data of a COPY. */
		if (reader->csv.row.has_escapes && reader->csv.row.count == 1 && strcmp(reader->csv.row.text, ".") == 0)
			continue;
		const bool may_be_title =
			row->line < reader->csv.header_line && table_required_count(reader->layout) > 1;

		if (table_csv_filled_cells(reader, 0) <= (may_be_title ? 1u : 0u))
			continue;
		const enum row_kind kind = classify_row(reader, row->line);
		if (kind == ROW_HEADER)
			take_header(reader, row);
		else if (kind == ROW_EITHER)
			reject_ambiguous_header(reader, row);
		else
			take_values(reader, row);
		if (kind == ROW_DATA || row->error != NULL)
			return true;
	}
	return false;
}
