/* Streams the rows of a CSV or JSON Lines file, as spreadsheets and scripts write them.
 *
 * The first lines decide the format, and for CSV the delimiter: comma, semicolon, tab or bar. A row that has the names
 * of all wanted columns is a header. It gives their order and lets other columns be ignored; titles above it are
 * skipped. Without one, the columns are taken in order. Empty rows are skipped. */
#ifndef DOMICILE_TOOLS_KEYS_TABLE_READER_H
#define DOMICILE_TOOLS_KEYS_TABLE_READER_H

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

enum { TABLE_COLUMNS_MAX = 4 };

struct table_layout {
	unsigned column_count;
	/* Names are matched in any letter case. `alias` may be NULL. */
	struct table_column {
		const char *name, *alias;
	} columns[TABLE_COLUMNS_MAX];
	size_t row_size_max; /* Bytes. */
};

/* Its texts are valid until the next call. */
struct table_row {
	uint64_t line;			       /* Where the row starts, from 1. */
	const char *error;		       /* Why the row is unusable, with the fix; otherwise NULL. */
	const char *values[TABLE_COLUMNS_MAX]; /* If there is no error: valid UTF-8 without NUL, possibly empty. */
};

struct table_reader *table_open(FILE *file, const struct table_layout *layout); /* Borrows both. */
/* Returns false at the end, or after a read error, which ferror() reports. */
bool table_next(struct table_reader *reader, struct table_row *row);
bool table_is_headerless_csv(const struct table_reader *reader); /* As far as it has been read. */
void table_close(struct table_reader *reader);

#endif
