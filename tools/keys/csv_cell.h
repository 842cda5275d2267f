/* Writes CSV cells that a spreadsheet shows as text, and never runs as a formula. The caller checks ferror(). */
#ifndef DOMICILE_TOOLS_KEYS_CSV_CELL_H
#define DOMICILE_TOOLS_KEYS_CSV_CELL_H

#include <stdbool.h>
#include <stdio.h>

/* Spreadsheets may drop leading white space, quotes and a leading apostrophe, so those do not hide a formula. */
bool csv_needs_apostrophe(const char *text);
/* A spreadsheet that splits at semicolons or tabs ignores the quotes, and would start a formula within this text. The
 * caller must write such text in another form. */
bool csv_hides_formula(const char *text);
/* Adds the apostrophe and the quotes that the text needs, but no delimiter. */
void csv_write_cell(FILE *file, const char *text);

#endif
