/* See preconditions.h. */
#include "server/http/preconditions.h"

#include <string.h>

#include "base/units.h"

enum tag_kind { TAG_END, TAG_MALFORMED, TAG_ANY, TAG_STRONG, TAG_WEAK };

/* Iterates over the tags of all field lines with one name. */
struct tag_list {
	const struct http_request *request;
	const char *name;
	uint32_t next_field; /* Cursor of http_field_next(). */
	struct bytes rest;   /* Unread part of the current field line. */
};

static bool skip(struct bytes *text, const char *prefix)
{
	if (!bytes_starts_with(*text, bytes_text(prefix)))
		return false;
	*text = bytes_of((const char *)text->data + strlen(prefix), text->size - strlen(prefix));
	return true;
}

static struct bytes take_until(struct bytes *text, const char *delimiters)
{
	const char *start = text->data;
	size_t size = 0;

	while (size < text->size && strchr(delimiters, start[size]) == NULL)
		size++;
	*text = bytes_of(start + size, text->size - size);
	return bytes_of(start, size);
}

static uint64_t version_of(struct bytes opaque)
{
	char text[24] = "";
	uint64_t version;

	if (opaque.size == 0 || opaque.size >= sizeof(text))
		return 0;
	memcpy(text, opaque.data, opaque.size);
	return parse_u64(text, &version) ? version : 0;
}

static enum tag_kind read_tag(struct bytes *text, struct bytes *opaque)
{
	if (skip(text, "*"))
		return TAG_ANY;
	bool weak = skip(text, "W/\"");
	if (weak || skip(text, "\"")) {
		*opaque = take_until(text, "\" \t");
		if (!skip(text, "\""))
			return TAG_MALFORMED;
		return weak ? TAG_WEAK : TAG_STRONG;
	}
	while (skip(text, "0"))
		continue;
	*opaque = take_until(text, ", \t");
	return version_of(*opaque) != 0 ? TAG_STRONG : TAG_MALFORMED;
}

/* For a strong or weak tag, *opaque is the text between its quotes. */
static enum tag_kind next_tag(struct tag_list *list, struct bytes *opaque)
{
	struct bytes *rest = &list->rest;

	*opaque = bytes_of(NULL, 0);
	do {
		while (rest->size == 0) {
			if (!http_field_next(list->request, list->name, &list->next_field, rest))
				return TAG_END;
		}
	} while (skip(rest, ",") || skip(rest, " ") || skip(rest, "\t"));
	enum tag_kind kind = read_tag(rest, opaque);
	while (skip(rest, " ") || skip(rest, "\t"))
		continue;
	return rest->size == 0 || skip(rest, ",") ? kind : TAG_MALFORMED;
}

static bool has_field(const struct http_request *request, const char *name)
{
	return http_field(request, name).data != NULL;
}

/* An empty field is rejected: it usually comes from an unset variable, and must not make a write unconditional. */
static bool is_well_formed(const struct http_request *request, const char *name)
{
	struct tag_list list = { .request = request, .name = name };
	struct bytes opaque;
	unsigned count = 0;
	bool any = false;

	for (enum tag_kind kind; (kind = next_tag(&list, &opaque)) != TAG_END; count++) {
		if (kind == TAG_MALFORMED)
			return false;
		any = any || kind == TAG_ANY;
	}
	return any ? count == 1 : count > 0 || !has_field(request, name);
}

static bool matches(const struct http_request *request, const char *name, const char *etag, bool allow_weak)
{
	struct tag_list list = { .request = request, .name = name };
	struct bytes opaque;

	if (etag == NULL)
		return false;
	struct bytes current = bytes_of(etag + 1, strlen(etag) - 2);
	for (enum tag_kind kind; (kind = next_tag(&list, &opaque)) != TAG_END && kind != TAG_MALFORMED;) {
		if (kind == TAG_ANY || ((kind == TAG_STRONG || allow_weak) && bytes_equal(opaque, current)))
			return true;
	}
	return false;
}

bool preconditions_present(const struct http_request *request)
{
	return has_field(request, "If-Match") || has_field(request, "If-None-Match");
}

const char *preconditions_syntax_error(const struct http_request *request)
{
	if (!is_well_formed(request, "If-Match"))
		return "If-Match must be * or a comma-separated list of ETag values";
	if (!is_well_formed(request, "If-None-Match"))
		return "If-None-Match must be * or a comma-separated list of ETag values";
	return NULL;
}

unsigned preconditions_evaluate(const struct http_request *request, const char *etag)
{
	if (has_field(request, "If-Match") && !matches(request, "If-Match", etag, false))
		return 412;
	if (matches(request, "If-None-Match", etag, true))
		return request->method == HTTP_GET || request->method == HTTP_HEAD ? 304 : 412;
	return 0;
}

uint64_t preconditions_first_version(const struct http_request *request)
{
	struct tag_list list = { .request = request, .name = "If-Match" };
	struct bytes opaque;

	return next_tag(&list, &opaque) == TAG_STRONG ? version_of(opaque) : 0;
}
