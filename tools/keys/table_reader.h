/* Streams the rows of a CSV or JSON Lines file, as spreadsheets and scripts write them.
 *
 * The first lines decide the format, and for CSV the delimiter: comma, semicolon, tab or bar. A row that has the names
 * of all required columns is a header. It gives their order and lets other columns be ignored; titles above it are
 * skipped. Without one, the required columns are taken in order. Empty rows are skipped. */
#ifndef DOMICILE_TOOLS_KEYS_TABLE_READER_H
#define DOMICILE_TOOLS_KEYS_TABLE_READER_H

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

enum { TABLE_COLUMNS_MAX = 9 };
enum table_format { TABLE_DETECT, TABLE_CSV, TABLE_JSON_LINES };

struct table_layout {
	unsigned column_count;
	/* Names are matched in any letter case, with a space or hyphen for an underscore. `alias` may be NULL. */
	struct table_column {
		const char *name, *alias;
	} columns[TABLE_COLUMNS_MAX];
	size_t row_size_max;	 /* Bytes. */
	unsigned optional_count; /* The last so many columns may be absent. */
	/* Cells are arbitrary data, so a wrong guess would go unnoticed. Spaces around CSV cells are kept unless the
	 * first row is padded too, JSON strings may contain NUL, doubtful headers and a cut-off last row are errors,
	 * and the caller checks for missing JSON members. */
	bool verbatim;
	enum table_format format;
};

/* Its texts are valid until the next call. */
struct table_row {
	uint64_t line;	   /* Where the row starts, from 1. */
	const char *error; /* Why the row is unusable, with the fix; otherwise NULL. */
	/* If there is no error: valid UTF-8, possibly empty. NULL if the file has no such column or the object no such
	 * member. A JSON null is empty in an optional column. */
	const char *values[TABLE_COLUMNS_MAX];
	size_t sizes[TABLE_COLUMNS_MAX];
};

struct table_reader *table_open(FILE *file, const struct table_layout *layout); /* Borrows both. */
/* Returns false at the end, or after a read error, which ferror() reports. */
bool table_next(struct table_reader *reader, struct table_row *row);
bool table_is_headerless_csv(const struct table_reader *reader); /* As far as it has been read. */
/* Such as "a, b", or empty. Of the last CSV header, or of the first JSON object that has any. */
const char *table_ignored_columns(const struct table_reader *reader);
void table_close(struct table_reader *reader);

#endif
