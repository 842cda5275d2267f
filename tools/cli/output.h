/* tools/output.h: the answer, from one tree of JSON in every form: `-o json` is the tree in its envelope, a table is
 * the tree's items through columns. So a table never shows what JSON does not have. stdout only; what is not the answer
 * goes to stderr. */
#ifndef DOMICILE_TOOLS_OUTPUT_H
#define DOMICILE_TOOLS_OUTPUT_H

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

#include <jansson.h>

#include "tools/cli/command.h"
#include "client/view/json.h"

enum column_form { FORM_PLAIN = 0, FORM_MS, FORM_ONE_DECIMAL };
struct column {
	const char *title; /* in capitals; ended with a NULL one */
	const char *field; /* of the item; "a.b" reaches into objects */
	bool right, wide;  /* wide: only with -o wide */
	uint8_t form;	   /* enum column_form: MS takes microseconds */
};

/* Takes over `items` (an array). name_field: what -o name and -q print. A kind of one thing (no "List" at its end)
 * is an array of one here too: kinds never change shape. Returns EXIT_OK. */
int output_items(const struct invocation *invocation, const char *kind, const char *cluster, json_t *items,
	const struct column *columns, const char *name_field);
/* The same without a table, and items are borrowed. False: nothing was printed, people's form is the caller's to print.
 */
bool output_machine(const struct invocation *invocation, const char *kind, const char *cluster, json_t *items,
	const char *name_field);
/* The form of `-o json`, with one more field in the envelope. Takes over `items`, and borrows `value`. */
void output_json_with(const char *kind, const char *cluster, json_t *items, const char *field, json_t *value);
/* To any stream, for the demo. Borrows items. */
void output_table(FILE *out, const json_t *items, const struct column *columns, bool wide);

/* Colour, only where it is wanted: "" elsewhere. */
enum paint { PAINT_OFF, PAINT_GOOD, PAINT_BAD, PAINT_WARN, PAINT_HEAD, PAINT_DIM, PAINT_ACCENT };
void paint_init(enum color color);
const char *paint(FILE *stream, enum paint paint);
bool on_terminal(FILE *stream);

/* The last line of stderr, which must be a terminal. Each text replaces the one before, and fail() erases it. */
void status_line_show(const char *text);
void status_line_erase(void); /* Does nothing if none is shown. Any thread. */

#endif
