/* Fuzzes the reader of CSV and JSON Lines. Line numbers must rise, and each row has an error or UTF-8 values. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include <jansson.h>

#include "tools/keys/table_reader.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_row(const struct table_row *row, const struct table_layout *layout)
{
	assert(row->error == NULL || row->error[0] != '\0');
	for (unsigned i = 0; row->error == NULL && i < layout->column_count; i++) {
		json_t *text = json_string(row->values[i]);

		assert(text != NULL);
		json_decref(text);
	}
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static const struct table_layout layout = {
		.column_count = 2, .columns = { { "a", NULL }, { "b", "c" } }, .row_size_max = 200
	};
	char *copy = malloc(size + 1);
	struct table_row row;

	if (copy == NULL)
		abort();
	if (size > 0)
		memcpy(copy, data, size);
	FILE *file = fmemopen(copy, size, "r");
	if (file == NULL)
		abort();
	struct table_reader *reader = table_open(file, &layout);
	for (uint64_t line = 0; table_next(reader, &row); line = row.line) {
		assert(row.line > line);
		check_row(&row, &layout);
	}
	table_close(reader);
	fclose(file);
	free(copy);
	return 0;
}
