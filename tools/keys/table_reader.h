/* Streams the rows of a CSV or JSON Lines file, as spreadsheets and scripts write them. Text is taken literally, and
 * what can be read in two ways is refused. docs/guides/import-export.md has the rules.
 *
 * The first lines decide the format, and for CSV the delimiter: comma, semicolon, tab or bar. A row that has the names
 * of all required columns is a header. It gives their order and lets other columns be ignored; titles above it are
 * skipped, unless only one column is required. Without one, the required columns are taken in order. Empty rows are
 * skipped. */
#ifndef DOMICILE_TOOLS_KEYS_TABLE_READER_H
#define DOMICILE_TOOLS_KEYS_TABLE_READER_H

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

#include <jansson.h>

enum { TABLE_COLUMNS_MAX = 13, TABLE_IGNORED_MAX = 1000 };
/* TABLE_TSV is TABLE_DETECT, but a tab wins if several delimiters fit. TABLE_POSTGRES is the text format of
 * PostgreSQL's COPY, and is never detected. */
enum table_format { TABLE_DETECT, TABLE_CSV, TABLE_JSON_LINES, TABLE_TSV, TABLE_POSTGRES };

struct table_layout {
	unsigned column_count;
	/* Names are matched in any letter case, with a space or hyphen for an underscore. `alias` may be NULL. */
	struct table_column {
		const char *name, *alias;
		unsigned substitute; /* Of a required column: the optional one that a header may have instead, or 0. */
		bool takes_json;     /* A JSON object, array or boolean is accepted, as its text. A number always is. */
	} columns[TABLE_COLUMNS_MAX];
	size_t row_size_max;	 /* Bytes. */
	unsigned optional_count; /* The last so many columns may be absent. */
	/* The cells are names that the caller looks up, so a wrong reading cannot go unnoticed. They have no blanks
	 * around them, and a row of column names is always a header. */
	bool holds_names;
	enum table_format format;
};

/* Its texts are valid until the next call. */
struct table_row {
	uint64_t line;	   /* Where the row starts, from 1. */
	const char *error; /* Why the row is unusable, with the fix; otherwise NULL. */
	/* If there is no error: valid UTF-8, possibly empty; from JSON it may contain NUL. NULL if the file has no such
	 * column or the object no such member. A JSON null is empty in an optional column. */
	const char *values[TABLE_COLUMNS_MAX];
	size_t sizes[TABLE_COLUMNS_MAX];
	bool is_null[TABLE_COLUMNS_MAX]; /* The member is a JSON null, or the cell PostgreSQL's NULL. */
};

struct table_reader *table_open(FILE *file, const struct table_layout *layout); /* Borrows both. */
/* Returns false at the end, or after a read error, which ferror() reports. */
bool table_next(struct table_reader *reader, struct table_row *row);
bool table_is_headerless_csv(const struct table_reader *reader); /* As far as it has been read. */
bool table_drops_padding(const struct table_reader *reader);	 /* Blanks around unquoted cells are removed. */
/* Borrowed: an object with the line in which each ignored column or member first appeared, in that order. After
 * TABLE_IGNORED_MAX names, "..." stands for the rest. */
json_t *table_ignored_columns(const struct table_reader *reader);
void table_note_ignored(struct table_reader *reader, const char *name, uint64_t line);
/* The first line so far of a tab-separated file that looks like TABLE_POSTGRES but is not read as that, or 0. */
uint64_t table_line_with_escapes(const struct table_reader *reader);
const char *table_skip_bom(const char *text); /* Concatenated files have one at each joint. */
void table_close(struct table_reader *reader);

#endif
