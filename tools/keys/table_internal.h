/* What the files of the table reader share. */
#ifndef DOMICILE_TOOLS_KEYS_TABLE_INTERNAL_H
#define DOMICILE_TOOLS_KEYS_TABLE_INTERNAL_H

#include "tools/keys/csv_row.h"
#include "tools/keys/line_reader.h"
#include "tools/keys/table_reader.h"

enum { SAMPLE_LINES = 20 };

struct table_csv {
	struct csv_row row;
	bool unterminated; /* The input ended in the current row, without a line end. */
	bool padded;	   /* Blanks around cells are layout, not data. */
	bool had_row;
	uint64_t escapes_line;		     /* See table_line_with_escapes(). */
	uint64_t header_line;		     /* Of the first header, if it is within the sample; otherwise 0. */
	size_t header_width;		     /* Cells of the last header; 0 before the first. */
	unsigned header_names;		     /* How many columns of the layout that header names. */
	uint64_t header_hash;		     /* Of that header's text. */
	size_t positions[TABLE_COLUMNS_MAX]; /* SIZE_MAX: the file has no such column. */
	bool *nameless;			     /* For each cell of the header: it is empty, and not yet reported. */
};

struct table_reader {
	const struct table_layout *layout;
	struct line_reader lines;
	struct line sample[SAMPLE_LINES], current;
	unsigned sample_count, sample_next;
	bool sample_only; /* The input appears to end after the sample. */
	bool json_lines, stopped;
	const char *unreadable; /* Why no row of the file can be read, or NULL. */
	struct table_csv csv;
	json_t *object;	 /* The current row of JSON Lines. */
	json_t *ignored; /* See table_ignored_columns(). */
	char error[320];
};

const struct line *table_next_line(struct table_reader *reader); /* NULL at the end. */
/* Keeps an earlier error of the row. */
void table_reject(struct table_reader *reader, struct table_row *row, const char *format, ...)
	__attribute__((format(printf, 3, 4)));
/* 2 if the text is the column's name, 1 if it is its alias, otherwise 0. */
unsigned table_name_rank(const char *text, const struct table_column *column);

static inline unsigned table_required_count(const struct table_layout *layout)
{
	return layout->column_count - layout->optional_count;
}

/* Fills csv.row, or sets row->error. Returns false at the end of the input. */
bool table_csv_read_cells(struct table_reader *reader, struct table_row *row);
size_t table_csv_filled_cells(const struct table_reader *reader, size_t first);
bool table_csv_names_required(const struct table_reader *reader);
bool table_csv_next(struct table_reader *reader, struct table_row *row);
/* Finds the delimiter, header line and padding in the sample, or sets `unreadable`. */
void table_csv_detect(struct table_reader *reader);
bool table_json_next(struct table_reader *reader, struct table_row *row);

#endif
