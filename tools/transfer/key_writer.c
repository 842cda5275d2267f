/* See tools/transfer/key_writer.h. */
#include "tools/transfer/key_writer.h"

#include <inttypes.h>
#include <stdlib.h>

#include <jansson.h>

#include "base/text.h"
#include "tools/keys/csv_cell.h"
#include "tools/transfer/timestamp.h"

/* NULL unless the bytes are UTF-8 without control characters other than tab, LF and CR. */
static json_t *as_text(struct bytes bytes)
{
	const uint8_t *data = bytes.data;

	for (size_t i = 0; i < bytes.size; i++)
		if ((data[i] < ' ' && data[i] != '\t' && data[i] != '\n' && data[i] != '\r') || data[i] == 0x7f ||
			(i > 0 && data[i - 1] == 0xc2 && data[i] < 0xa0))
			return NULL;
	return json_stringn(bytes.size == 0 ? "" : bytes.data, bytes.size);
}

static json_t *as_base64(struct bytes bytes)
{
	const size_t capacity = bytes.size / 3 * 4 + 8;
	char *encoded = malloc(capacity);

	if (encoded == NULL)
		abort();
	json_t *text = json_stringn_nocheck(encoded, base64_encode(encoded, capacity, bytes));
	free(encoded);
	if (text == NULL)
		abort();
	return text;
}

/* --- JSON Lines ----------------------------------------------------------------------------------------- */

static void write_member(FILE *file, const char *name, struct bytes bytes)
{
	json_t *text = as_text(bytes);

	fprintf(file, "\"%s%s\":", name, text ? "" : "_b64");
	text = text ? text : as_base64(bytes);
	(void)json_dumpf(text, file, JSON_ENCODE_ANY);
	json_decref(text);
}

static void write_json_row(FILE *file, const struct key_row *row)
{
	char time[TIMESTAMP_TEXT_MAX];

	putc('{', file);
	write_member(file, "key", row->key);
	putc(',', file);
	write_member(file, "value", row->value);
	if (row->expires_at_ms == 0)
		fputs(",\"expires_at\":null", file);
	else
		fprintf(file, ",\"expires_at\":\"%s\"", timestamp_format(row->expires_at_ms, time));
	if (row->home != NULL) {
		putc(',', file);
		write_member(file, "home", bytes_text(row->home));
	}
	if (row->whole_size != 0)
		fprintf(file, ",\"large_part\":\"%" PRIu64 "/%" PRIu64 "\"", row->part_offset, row->whole_size);
	fputs("}\n", file);
}

/* --- CSV ------------------------------------------------------------------------------------------------ */

/* A key or value fills one of two cells. */
struct csv_field {
	json_t *text, *base64;
	bool escaped; /* `text` gets an apostrophe. */
};

static struct csv_field csv_field_of(struct bytes bytes)
{
	json_t *text = as_text(bytes);

	if (text != NULL && !csv_hides_formula(json_string_value(text)))
		return (struct csv_field){ .text = text, .escaped = csv_needs_apostrophe(json_string_value(text)) };
	json_decref(text);
	return (struct csv_field){ .base64 = as_base64(bytes) };
}

/* Takes over `cell`, which may be NULL. */
static void write_last_cell(FILE *file, json_t *cell)
{
	csv_write_cell(file, cell != NULL ? json_string_value(cell) : "");
	json_decref(cell);
}

static void write_cell(FILE *file, json_t *cell)
{
	write_last_cell(file, cell);
	putc(',', file);
}

/* `escaped` does not cover the subject, so a name that would need it is base64. */
static void write_subject_cells(FILE *file, struct bytes name)
{
	struct csv_field subject = csv_field_of(name);

	if (subject.escaped) {
		json_decref(subject.text);
		subject = (struct csv_field){ .base64 = as_base64(name) };
	}
	putc(',', file);
	write_cell(file, subject.base64);
	write_last_cell(file, subject.text);
	putc('\n', file);
}

static void write_csv_cells(FILE *file, const struct key_row *row)
{
	static const char *const escaped[2][2] = { { "", "value" }, { "key", "both" } };
	const struct csv_field key = csv_field_of(row->key), value = csv_field_of(row->value);
	char time[TIMESTAMP_TEXT_MAX];

	write_cell(file, key.text);
	write_cell(file, value.text);
	fprintf(file, "%s,%s,", row->expires_at_ms == 0 ? "" : timestamp_format(row->expires_at_ms, time),
		row->home ? row->home : "");
	write_cell(file, key.base64);
	write_cell(file, value.base64);
	fprintf(file, "%s,", escaped[key.escaped][value.escaped]);
	if (row->whole_size != 0)
		fprintf(file, "%" PRIu64 "/%" PRIu64, row->part_offset, row->whole_size);
}

void key_write_header(FILE *file, enum table_format format, bool with_aliases)
{
	if (format == TABLE_CSV)
		fprintf(file, "key,value,expires_at,home,key_b64,value_b64,escaped,large_part%s\n",
			with_aliases ? ",subject_b64,subject" : "");
}

void key_write_row(FILE *file, enum table_format format, bool with_aliases, const struct key_row *row)
{
	if (format != TABLE_CSV) {
		write_json_row(file, row);
		return;
	}
	write_csv_cells(file, row);
	fputs(with_aliases ? ",,\n" : "\n", file);
}

void key_write_alias(FILE *file, enum table_format format, struct bytes alias, struct bytes subject, const char *home,
	int64_t expires_at_ms)
{
	char time[TIMESTAMP_TEXT_MAX];

	if (format == TABLE_CSV) {
		write_csv_cells(
			file, &(struct key_row){ .value = alias, .home = home, .expires_at_ms = expires_at_ms });
		write_subject_cells(file, subject);
		return;
	}
	putc('{', file);
	write_member(file, "alias", alias);
	putc(',', file);
	write_member(file, "subject", subject);
	putc(',', file);
	write_member(file, "home", bytes_text(home));
	if (expires_at_ms != 0)
		fprintf(file, ",\"expires_at\":\"%s\"", timestamp_format(expires_at_ms, time));
	fputs("}\n", file);
}
