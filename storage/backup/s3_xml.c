/* See storage/backup/s3_xml.h. */
#define _GNU_SOURCE
#include "storage/backup/s3_xml.h"

#include <expat.h>
#include <limits.h>
#include <stdio.h>
#include <time.h>

#include "base/text.h"
#include "base/units.h"

enum { DEPTH_ROOT = 1, DEPTH_FIELD = 2, DEPTH_ITEM_FIELD = 3, DEPTH_RETENTION = 4 };
enum { DAYS_PER_YEAR = 366, RETENTION_PERIODS_MAX = 100000 };

struct parse {
	XML_Parser parser;
	struct s3_document *document;
	s3_item_fn *visit;
	void *arg;
	bool failed;
	uint32_t depth;
	struct s3_item item;
	struct text text; /* Since the last start tag. */
	char space[S3_XML_TEXT_MAX];
};

static void give_up(struct parse *parse)
{
	if (!parse->failed)
		XML_StopParser(parse->parser, XML_FALSE);
	parse->failed = true;
}

static bool is(const char *name, const char *wanted)
{
	return strcmp(name, wanted) == 0;
}

/* For text that is only shown, and so may be cut. */
static void copy_text(char *out, size_t capacity, const char *from)
{
	struct text text;

	text_init(&text, out, capacity);
	text_add(&text, from);
}

static void copy_whole(struct parse *parse, char out[S3_XML_TEXT_MAX])
{
	if (text_full(&parse->text))
		give_up(parse);
	copy_text(out, S3_XML_TEXT_MAX, parse->space);
}

static void on_start(void *arg, const XML_Char *name, const XML_Char **attributes)
{
	struct parse *parse = arg;

	(void)attributes;
	parse->depth++;
	text_init(&parse->text, parse->space, sizeof(parse->space));
	if (parse->depth == DEPTH_ROOT)
		copy_text(parse->document->root, sizeof(parse->document->root), name);
	if (parse->depth == DEPTH_FIELD)
		parse->item = (struct s3_item){ .is_latest = true, .is_marker = is(name, "DeleteMarker") };
}

static void on_text(void *arg, const XML_Char *data, int size)
{
	text_add_bytes(&((struct parse *)arg)->text, bytes_of(data, (size_t)size));
}

static uint64_t time_of(const char *text)
{
	struct tm utc = { 0 };
	time_t seconds = strptime(text, "%Y-%m-%dT%H:%M:%S", &utc) ? timegm(&utc) : 0;

	return seconds > 0 ? (uint64_t)seconds * 1000000 : 0;
}

static void end_item_field(struct parse *parse, const char *name)
{
	if (is(name, "Key"))
		copy_whole(parse, parse->item.key);
	else if (is(name, "UploadId"))
		copy_whole(parse, parse->item.upload_id);
	else if (is(name, "VersionId"))
		copy_whole(parse, parse->item.version_id);
	else if (is(name, "IsLatest"))
		parse->item.is_latest = !is(parse->space, "false");
	else if (is(name, "Code"))
		copy_text(parse->item.code, sizeof(parse->item.code), parse->space);
	else if (is(name, "Message"))
		copy_text(parse->item.message, sizeof(parse->item.message), parse->space);
	else if (is(name, "LastModified") || is(name, "Initiated"))
		parse->item.time_us = time_of(parse->space);
	else if (is(name, "Size") && !parse_u64(parse->space, &parse->item.size))
		give_up(parse);
}

static void end_retention_field(struct parse *parse, const char *name)
{
	uint64_t periods;

	if (!is(name, "Days") && !is(name, "Years"))
		return;
	if (!parse_u64(parse->space, &periods) || periods > RETENTION_PERIODS_MAX)
		give_up(parse);
	else
		parse->document->retention_days += periods * (is(name, "Years") ? DAYS_PER_YEAR : 1);
}

static bool is_item(const char *name)
{
	return is(name, "Contents") || is(name, "Upload") || is(name, "Version") || is(name, "DeleteMarker") ||
	       is(name, "Error");
}

static void end_field(struct parse *parse, const char *name)
{
	struct s3_document *document = parse->document;

	if (is(name, "Code"))
		copy_text(document->code, sizeof(document->code), parse->space);
	else if (is(name, "Message"))
		copy_text(document->message, sizeof(document->message), parse->space);
	else if (is(name, "UploadId"))
		copy_whole(parse, document->upload_id);
	else if (is(name, "NextContinuationToken"))
		copy_whole(parse, document->next_token);
	else if (is(name, "IsTruncated"))
		document->truncated = is(parse->space, "true");
	else if (is(name, "NextKeyMarker"))
		copy_whole(parse, document->next_key);
	else if (is(name, "NextVersionIdMarker"))
		copy_whole(parse, document->next_version_id);
	else if (is(name, "Status") || is(name, "ObjectLockEnabled"))
		copy_text(document->status, sizeof(document->status), parse->space);
	else if (is(name, "RetainUntilDate"))
		document->retain_until_us = time_of(parse->space);
	else if (is_item(name) && parse->visit && !parse->visit(parse->arg, &parse->item))
		give_up(parse);
}

static void on_end(void *arg, const XML_Char *name)
{
	struct parse *parse = arg;

	if (!parse->failed && parse->depth == DEPTH_RETENTION)
		end_retention_field(parse, name);
	else if (!parse->failed && parse->depth == DEPTH_ITEM_FIELD)
		end_item_field(parse, name);
	else if (!parse->failed && parse->depth == DEPTH_FIELD)
		end_field(parse, name);
	parse->depth--;
}

static void on_doctype(void *arg, const XML_Char *name, const XML_Char *system, const XML_Char *public, int has_subset)
{
	(void)name;
	(void)system;
	(void)public;
	(void)has_subset;
	give_up(arg);
}

bool s3_xml_parse(struct bytes xml, struct s3_document *document, s3_item_fn *visit, void *arg)
{
	struct parse parse = { .parser = XML_ParserCreate(NULL), .document = document, .visit = visit, .arg = arg };
	const char *text = xml.data;
	size_t start = 0;

	*document = (struct s3_document){ 0 };
	if (!parse.parser)
		return false;
	/* Servers send spaces to keep the connection open while they complete an upload. */
	while (start < xml.size && (text[start] == ' ' || text[start] == '\n' || text[start] == '\r'))
		start++;
	text_init(&parse.text, parse.space, sizeof(parse.space));
	XML_SetUserData(parse.parser, &parse);
	XML_SetElementHandler(parse.parser, on_start, on_end);
	XML_SetCharacterDataHandler(parse.parser, on_text);
	XML_SetStartDoctypeDeclHandler(parse.parser, on_doctype);
	bool parsed = start < xml.size && xml.size <= INT_MAX &&
		      XML_Parse(parse.parser, text + start, (int)(xml.size - start), XML_TRUE) == XML_STATUS_OK;

	XML_ParserFree(parse.parser);
	return parsed && !parse.failed;
}
