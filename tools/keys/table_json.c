/* The table reader's JSON Lines. A value that is not a string is taken as it was written, so that no digit changes. */
#include <assert.h>
#include <stdlib.h>

#include "tools/keys/table_internal.h"

/* The text of the value of the object's member number `index`. jansson has accepted `at`, and keeps members in order.
 */
static struct bytes member_text(const char *at, size_t index)
{
	const char *start = NULL;

	for (unsigned depth = 0;; at++) {
		assert(*at != '\0');
		if (*at == '"') {
			for (at++; *at != '"'; at++)
				at += *at == '\\';
		} else if (depth == 1 && *at == ':') {
			start = at + 1 + strspn(at + 1, " \t");
		} else if (depth == 1 && (*at == ',' || *at == '}') && index-- == 0) {
			break;
		}
		depth += *at == '{' || *at == '[';
		depth -= *at == '}' || *at == ']';
	}
	assert(start != NULL);
	while (at[-1] == ' ' || at[-1] == '\t')
		at--;
	return bytes_of(start, (size_t)(at - start));
}

/* Replaces a member that the column accepts by a string with its text. */
static void stringify_member(
	json_t *object, void *member, const struct table_column *column, const char *text, size_t index)
{
	const json_t *value = json_object_iter_value(member);

	if (json_is_number(value) || (column->takes_json && !json_is_string(value) && !json_is_null(value))) {
		const struct bytes written = member_text(text, index);

		if (json_object_iter_set_new(object, member, json_stringn(written.data, written.size)) != 0)
			abort();
	}
}

/* A name is preferred to an alias. Returns the member's iterator, or NULL. */
static void *find_member(
	struct table_reader *reader, const struct table_column *column, const char *text, struct table_row *row)
{
	void *found = NULL;
	unsigned best = 0;
	size_t index = 0;

	for (void *at = json_object_iter(reader->object); at; at = json_object_iter_next(reader->object, at), index++) {
		const unsigned rank = table_name_rank(json_object_iter_key(at), column);

		if (rank > 0 && rank == best)
			table_reject(reader, row, "the object has \"%s\" twice; keep only one", column->name);
		if (rank > best) {
			best = rank;
			found = at;
			stringify_member(reader->object, at, column, text, index);
		}
	}
	return found;
}

static void take_members(struct table_reader *reader, const char *text, struct table_row *row)
{
	const struct table_layout *layout = reader->layout;
	void *members[TABLE_COLUMNS_MAX];

	for (unsigned i = 0; i < layout->column_count; i++) {
		members[i] = find_member(reader, &layout->columns[i], text, row);
		const json_t *value = json_object_iter_value(members[i]);

		row->is_null[i] = json_is_null(value);
		row->values[i] = row->is_null[i] && i >= table_required_count(layout) ? "" : json_string_value(value);
		row->sizes[i] = json_string_length(value);
		if (value != NULL && row->values[i] == NULL)
			table_reject(reader, row, "\"%s\" is %s; write a string in quotes", layout->columns[i].name,
				row->is_null[i] ? "null" : "not a string");
	}
	for (void *at = json_object_iter(reader->object); at; at = json_object_iter_next(reader->object, at)) {
		unsigned i = 0;

		while (i < layout->column_count && members[i] != at)
			i++;
		if (i == layout->column_count)
			table_note_ignored(reader, json_object_iter_key(at), row->line);
	}
}

bool table_json_next(struct table_reader *reader, struct table_row *row)
{
	const struct line *line;
	json_error_t error;

	do
		line = table_next_line(reader);
	while (line != NULL && strspn(line->text, " \t") == line->size);
	if (line == NULL)
		return false;
	const char *text = table_skip_bom(line->text);
	const size_t size = line->size - (size_t)(text - line->text);
	*row = (struct table_row){ .line = line->number };
	json_decref(reader->object);
	reader->object =
		json_loadb(text, size, JSON_REJECT_DUPLICATES | JSON_DECODE_INT_AS_REAL | JSON_ALLOW_NUL, &error);
	if (line->too_long)
		table_reject(reader, row, "the row is longer than %zu bytes", reader->layout->row_size_max);
	else if (reader->object == NULL && json_error_code(&error) == json_error_duplicate_key)
		table_reject(reader, row, "the object has a member twice, at column %d; keep only one", error.column);
	else if (reader->object == NULL && json_error_code(&error) == json_error_invalid_utf8)
		table_reject(reader, row, "the line is not UTF-8 text; save the file as UTF-8");
	else if (reader->object == NULL || strlen(text) != size)
		table_reject(
			reader, row, "invalid JSON at column %d; write one whole object on each line", error.column);
	else
		take_members(reader, text, row);
	return true;
}
