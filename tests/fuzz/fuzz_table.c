/* Fuzzes the reader of CSV and JSON Lines. Line numbers must rise, and each row has an error or UTF-8 values. The input
 * is also embedded as a JSON value, whose text must come out unchanged, and split by libcsv, which must agree. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include <csv.h>
#include <jansson.h>

#include "tools/keys/csv_row.h"
#include "tools/keys/table_reader.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { ROW_SIZE_MAX = 200 };

static struct table_layout layout = {
	.column_count = 3,
	.optional_count = 1,
	.columns = { { .name = "a" }, { .name = "b", .alias = "c", .takes_json = true }, { .name = "d" } },
	.row_size_max = ROW_SIZE_MAX,
};

static void check_row(const struct table_row *row)
{
	assert(row->error == NULL || row->error[0] != '\0');
	for (unsigned i = 0; row->error == NULL && i < layout.column_count; i++) {
		json_t *text = json_stringn(row->values[i], row->sizes[i]);

		assert(text != NULL || row->values[i] == NULL);
		json_decref(text);
	}
}

/* If `expected` is not NULL, it must be in column b of the only row. */
static void read_table(char *text, size_t size, const char *expected)
{
	FILE *file = fmemopen(text, size, "r");
	struct table_row row;
	uint64_t line = 0;

	if (file == NULL)
		abort();
	struct table_reader *reader = table_open(file, &layout);
	for (; table_next(reader, &row); line = row.line) {
		assert(row.line > line);
		check_row(&row);
		assert(expected == NULL || (row.error == NULL && strcmp(row.values[1], expected) == 0));
	}
	assert(expected == NULL || line == 1);
	table_close(reader);
	fclose(file);
}

static void check_embedded_json(const char *text)
{
	const size_t size = strlen(text);
	char line[ROW_SIZE_MAX];

	if (size == 0 || size > ROW_SIZE_MAX / 2 || strpbrk(text, "\r\n") || strchr(" \t", text[0]) ||
		strchr(" \t", text[size - 1]))
		return;
	json_t *value = json_loads(text, JSON_DECODE_ANY | JSON_REJECT_DUPLICATES, NULL);
	if (value != NULL && !json_is_string(value) && !json_is_null(value))
		read_table(
			line, (size_t)snprintf(line, sizeof(line), "{\"x\":[\",\"], \"b\": %s ,\"a\":1}", text), text);
	json_decref(value);
}

static void collect_cell(void *data, size_t size, void *cells)
{
	json_array_append_new(cells, json_stringn_nocheck(size > 0 ? data : "", size));
}

/* A first line that is strict CSV to libcsv must give the same cells. */
static void compare_with_libcsv(const char *text)
{
	const size_t size = strcspn(text, "\r\n \t");
	struct csv_row row = { .delimiter = ',' };
	const bool valid = csv_row_add_line(&row, "", bytes_of(text, size));
	json_t *cells = json_array();
	struct csv_parser parser;

	if (csv_init(&parser, CSV_STRICT | CSV_STRICT_FINI) != 0)
		abort();
	const bool strict = csv_parse(&parser, text, size, collect_cell, NULL, cells) == size &&
			    csv_fini(&parser, collect_cell, NULL, cells) == 0;
	assert(strict == (valid && !row.open && !row.has_bare_quote));
	assert(!strict || size == 0 || json_array_size(cells) == row.count);
	for (size_t i = 0; strict && i < json_array_size(cells); i++)
		assert(strcmp(json_string_value(json_array_get(cells, i)), csv_row_text(&row, i)) == 0);
	csv_free(&parser);
	csv_row_free(&row);
	json_decref(cells);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	char *text = calloc(1, size + 1);

	if (text == NULL)
		abort();
	if (size > 0)
		memcpy(text, data, size);
	layout.holds_names = true;
	read_table(text, size, NULL);
	layout.holds_names = false;
	read_table(text, size, NULL);
	check_embedded_json(text);
	compare_with_libcsv(text);
	free(text);
	return 0;
}
