/* See tools/erasure/name_list.h. */
#include "tools/erasure/name_list.h"

#include <ctype.h>
#include <regex.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/text.h"
#include "client/view/form.h"
#include "tools/keys/table_reader.h"
#include "wire/message.h"

enum { ROW_SIZE_MAX = 1 << 20, SHOWN_SIZE = 80 };

/* What precedes the identifier in a name such as cust/42, cust:42 or cust/{42}, and what follows it. */
#define ID_START "(^|[/:{_=-])"
#define ID_END	 "[}]?$"

/* The expressions are matched in the C locale, so they see bytes. */
static const struct {
	const char *expression, *why;
} alterations[] = {
	{ "[0-9][.,][0-9]+[eE][+-]?[0-9]+" ID_END "|[0-9][eE][+][0-9]+" ID_END "|" ID_START "[0-9]E-[0-9]{2}" ID_END,
		"looks like a number in scientific notation; format the column as text, and fill it again" },
	{ ID_START "[0-9]+[.,]0+" ID_END "|" ID_START "[0-9]{1,3}(,[0-9]{3})+" ID_END,
		"looks like a formatted number; format the column as text, and fill it again" },
	{ "#(N/A|REF!|VALUE!|NAME[?]|DIV/0!|NUM!|NULL!|##)", "contains a spreadsheet's error; correct the cell" },
	{ ID_START "(NULL|null|None|NaN|nan|undefined)" ID_END,
		"looks like a missing value; correct the export, or remove the row" },
	{ "^[='\"`]|['\"`]$|\u2018|\u201c|\u201d|\u201e|\u00ab|\u00bb|\u2019$",
		"has quotes or the sign of a formula as a part of it; remove them" },
	{ "^ | $|/ ", "has a space at its start or end, or after a slash; remove it" },
	{ "\u2010|\u2011|\u2012|\u2013|\u2014|\u2212|\u2026",
		"contains a typographic dash or ellipsis, as autocorrection makes them; type it again" },
	{ "\ufffd|\u00c3(\u00a0|\u00a4|\u00a7|\u00a8|\u00a9|\u00b1|\u00b6|\u00bc)|\u00ef\u00bb\u00bf",
		"was garbled by a wrong encoding; export the list again as UTF-8" },
	{ "[*]", "contains *, which is not a wildcard; list each subject" },
};
enum { ALTERATIONS = sizeof(alterations) / sizeof(alterations[0]) };

/* Characters that pass for a space or for nothing, besides those that form_is_visible() knows. */
static const char blank_expression[] = "\xe2\x80[\x80-\x8d\xaf]|\xef\xb8[\x80-\x8f]|\u205f|\u3000|\u1680|\u180e|\u034f|"
				       "\u2800|\u3164|\u115f|\u1160|\uffa0|"
				       "\xf3\xa0";

struct list_reading {
	struct name_list *list;
	json_t *seen; /* An object with a member for each name. */
	regex_t alterations[ALTERATIONS], blank;
};

static void add_problem(struct name_list *list, uint64_t line, const char *text)
{
	if (list->problem_count == NAME_LIST_PROBLEMS_MAX)
		return;
	list->problems[list->problem_count].line = line;
	snprintf(list->problems[list->problem_count++].text, NAME_PROBLEM_SIZE, "%s", text);
}

static void refuse(struct name_list *list, uint64_t line, struct bytes name, const char *why)
{
	char shown[SHOWN_SIZE], text[NAME_PROBLEM_SIZE];

	text_escape(shown, sizeof(shown), name);
	snprintf(text, sizeof(text), "\"%s\" %s", shown, why);
	add_problem(list, line, text);
}

void name_list_refuse(struct name_list *list, const struct listed_name *name, const char *why)
{
	refuse(list, name->line, bytes_text(name->text), why);
}

/* NULL if the name is above suspicion. A NUL follows it. */
static const char *suspicion_of(const struct list_reading *reading, struct bytes name)
{
	if (name.size > KEY_SIZE_MAX)
		return "is longer than 4 KiB";
	if (!form_is_visible(name) || regexec(&reading->blank, name.data, 0, NULL, 0) == 0)
		return "contains an invisible character; type it again";
	for (unsigned i = 0; i < ALTERATIONS; i++)
		if (regexec(&reading->alterations[i], name.data, 0, NULL, 0) == 0)
			return alterations[i].why;
	return NULL;
}

static void add_name(struct list_reading *reading, uint64_t line, struct bytes name)
{
	struct name_list *list = reading->list;
	const char *why = name.size > 0 ? suspicion_of(reading, name) : NULL;

	if (name.size == 0) {
		add_problem(list, line, "the row has no name; fill it in, or remove the row");
	} else if (why != NULL) {
		refuse(list, line, name, why);
	} else if (json_object_get(reading->seen, name.data) != NULL) {
		list->duplicates++;
	} else {
		if (!ARRAY_RESERVE(list->names, list->capacity, list->count, 1) ||
			json_object_set_new_nocheck(reading->seen, name.data, json_true()) != 0 ||
			(list->names[list->count].text = strdup(name.data)) == NULL)
			abort();
		list->names[list->count++].line = line;
	}
}

/* Drops the titles above a header. A title has several words, of which the first is not shaped like a name. */
static void drop_titles(struct list_reading *reading)
{
	struct name_list *list = reading->list;
	uint32_t kept = 0;

	for (uint32_t i = 0; i < list->count; i++) {
		char *text = list->names[i].text;
		const char *space = strchr(text, ' ');

		if (space == NULL && strpbrk(text, "/:{") == NULL)
			name_list_refuse(list, &list->names[i], "is above the header; remove it, or move it below");
		if (space == NULL || strcspn(text, "/:{") + 1 < (size_t)(space - text)) {
			list->names[kept++] = list->names[i];
			continue;
		}
		json_object_del(reading->seen, text);
		free(text);
	}
	list->count = kept;
}

static void read_rows(struct list_reading *reading, struct table_reader *table)
{
	struct name_list *list = reading->list;
	bool above_header = table_is_headerless_csv(table);
	struct table_row row;

	while (list->problem_count < NAME_LIST_PROBLEMS_MAX && table_next(table, &row)) {
		if (above_header && !table_is_headerless_csv(table)) {
			above_header = false;
			drop_titles(reading);
		}
		if (row.error != NULL) {
			add_problem(list, row.line, row.error);
			continue;
		}
		const char *name = row.values[0] != NULL ? table_skip_bom(row.values[0]) : NULL;

		add_name(reading, row.line,
			bytes_of(name, name != NULL ? row.sizes[0] - (size_t)(name - row.values[0]) : 0));
		if (list->count > NAME_LIST_MAX) {
			add_problem(list, row.line, "the list has more than 1,000,000 names; split it");
			return;
		}
	}
}

void name_list_read(FILE *file, const char *column, struct name_list *list)
{
	struct list_reading reading = { .list = list, .seen = json_object() };
	char *title = strdup(column != NULL ? column : "subject");
	bool compiled = regcomp(&reading.blank, blank_expression, REG_EXTENDED | REG_NOSUB) == 0;

	*list = (struct name_list){ 0 };
	for (unsigned i = 0; i < ALTERATIONS; i++)
		compiled &= regcomp(&reading.alterations[i], alterations[i].expression, REG_EXTENDED | REG_NOSUB) == 0;
	if (!compiled || title == NULL || reading.seen == NULL)
		abort();
	for (char *at = title; *at != '\0'; at++)
		*at = (char)tolower((unsigned char)*at);
	const struct table_layout layout = {
		.column_count = 1, .columns = { { .name = title } }, .row_size_max = ROW_SIZE_MAX, .holds_names = true
	};
	struct table_reader *table = table_open(file, &layout);

	read_rows(&reading, table);
	if (column != NULL && table_is_headerless_csv(table)) {
		list->problem_count = 0; /* They would only hide the cause. */
		refuse(list, 1, bytes_text(column), "is not the title of a column; check --column");
	}
	table_close(table);
	for (unsigned i = 0; i < ALTERATIONS; i++)
		regfree(&reading.alterations[i]);
	regfree(&reading.blank);
	json_decref(reading.seen);
	free(title);
}

void name_list_free(struct name_list *list)
{
	for (uint32_t i = 0; i < list->count; i++)
		free(list->names[i].text);
	free(list->names);
	*list = (struct name_list){ 0 };
}
