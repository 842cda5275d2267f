/* See tools/keys/csv_cell.h. */
#include "tools/keys/csv_cell.h"

#include <csv.h>
#include <jansson.h>
#include <stdlib.h>
#include <string.h>

static bool starts_with_one_of(const char *text, const char *characters)
{
	return text[0] != '\0' && strchr(characters, text[0]) != NULL;
}

bool csv_needs_apostrophe(const char *text)
{
	return starts_with_one_of(text, "\t\r\n '") || starts_with_one_of(text + strspn(text, " \""), "=+-@");
}

bool csv_hides_formula(const char *text)
{
	while ((text = strpbrk(text, ";\t\r\n")) != NULL) {
		text += 1 + strspn(text + 1, " \"");
		if (starts_with_one_of(text, "=+-@"))
			return true;
	}
	return false;
}

void csv_write_cell(FILE *file, const char *text)
{
	json_t *escaped = NULL;

	if (csv_needs_apostrophe(text)) {
		escaped = json_sprintf("'%s", text);
		if (escaped == NULL)
			abort();
		text = json_string_value(escaped);
	}
	if (strpbrk(text, ",;\" \t\r\n") != NULL)
		(void)csv_fwrite(file, text, strlen(text));
	else
		fputs(text, file);
	json_decref(escaped);
}
