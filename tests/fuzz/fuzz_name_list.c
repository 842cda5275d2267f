/* Fuzzes the reader of the list of subjects to erase. Whatever it accepts must be visible text, and must read the same
 * when it is saved again as a spreadsheet on Windows would. */
#include <assert.h>
#include <stdlib.h>
#include <strings.h>

#include "client/view/form.h"
#include "tools/erasure/name_list.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void read_list(const void *text, size_t size, struct name_list *list)
{
	FILE *file = fmemopen((void *)text, size, "r");

	name_list_read(file, NULL, list);
	fclose(file);
}

static void check_saved_again(const struct name_list *list)
{
	static struct name_list again;
	char *text = NULL;
	size_t size = 0;
	FILE *file = open_memstream(&text, &size);

	fputs("\ufeff\"Subject\";\"Row\"\r\n", file);
	for (uint32_t i = 0; i < list->count; i++) {
		/* A JSON string can hold the column's title, which a row of CSV cannot. */
		if (strcasecmp(list->names[i].text, "subject") == 0) {
			fclose(file);
			free(text);
			return;
		}
		fputc('"', file);
		for (const char *at = list->names[i].text; *at != '\0'; at++)
			fprintf(file, *at == '"' ? "\"%c" : "%c", *at);
		fprintf(file, "\";%u\r\n", i);
	}
	fclose(file);
	read_list(text, size, &again);
	assert(again.problem_count == 0 && again.duplicates == 0 && again.count == list->count);
	for (uint32_t i = 0; i < list->count; i++)
		assert(strcmp(again.names[i].text, list->names[i].text) == 0);
	name_list_free(&again);
	free(text);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static struct name_list list;

	if (size == 0)
		return 0;
	read_list(data, size, &list);
	for (uint32_t i = 0; i < list.count; i++) {
		const struct bytes name = bytes_text(list.names[i].text);

		assert(name.size > 0 && form_is_visible(name));
		assert(list.names[i].text[0] != ' ' && list.names[i].text[name.size - 1] != ' ');
		assert(i == 0 || list.names[i].line > list.names[i - 1].line);
	}
	if (list.problem_count == 0 && list.count > 0)
		check_saved_again(&list);
	name_list_free(&list);
	return 0;
}
