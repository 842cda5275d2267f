/* Writes a report as one HTML file that needs no other file, runs no script and prints on A4. Every text passes through
 * html_text(). The caller checks the stream for errors. */
#ifndef DOMICILE_TOOLS_REPORT_HTML_H
#define DOMICILE_TOOLS_REPORT_HTML_H

#include <stdio.h>

#include "client/view/json.h"

struct html_column;
typedef void html_cell_fn(FILE *out, const json_t *row, const struct html_column *column);
struct html_column {
	const char *title; /* NULL ends the list. */
	const char *field;
	unsigned percent;   /* Of the table's width. */
	html_cell_fn *cell; /* Called only if the field is not null. NULL: the field is text. */
	const char *absent; /* Shown if the field is null. NULL: a dash. */
};
html_cell_fn html_cell_number;
html_cell_fn html_cell_time;
html_cell_fn html_cell_code;	 /* A user's bytes, such as a key. */
html_cell_fn html_cell_place;	 /* With the row's `country`. */
html_cell_fn html_cell_detailed; /* With the row's `detail` in small print. */
html_cell_fn html_cell_lines;	 /* An array of texts. */

/* Escapes markup, and shows a character that is invisible or reorders text as its code point. */
void html_text(FILE *out, const char *text);
void html_element(FILE *out, const char *tag, const char *text);
void html_code(FILE *out, const char *text);   /* Keeps the text's spaces, and its direction to itself. */
void html_time(FILE *out, const json_t *when); /* Writes nothing for null. */
/* Writes a paragraph with `empty` instead if there are no rows. */
void html_table(FILE *out, const json_t *rows, const struct html_column *columns, const char *empty);

/* These take a document with the fields that docs/schema/ResidencyReport.json and SubjectReport.json share. */
void html_begin(FILE *out, const char *title, const json_t *report); /* The heading, the period and the verdict. */
void html_gaps(FILE *out, const json_t *report);
void html_basis(FILE *out, const json_t *report);
void html_end(FILE *out);

#endif
