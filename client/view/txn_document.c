/* See client/view/txn_document.h. Unknown fields are errors: a misspelled "expect" must not turn a conditional write
 * into an unconditional one. */
#include "client/view/txn_document.h"

#include <assert.h>
#include <jansson.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/number.h"
#include "base/random.h"
#include "base/text.h"
#include "base/units.h"
#include "wire/command_add.h"

enum {
	ALIASES_MAX = 100,
	ITEM_TOKENS_MAX = 5, /* An item's opening brace and the commas after its four fields. */
	TOKENS_MAX = 2 * TXN_DOCUMENT_KEYS_MAX * ITEM_TOKENS_MAX + 16,
};

static const char *const list_names[] = {
	[TXN_EXPECT] = "expect", [TXN_PUT] = "put", [TXN_DELETE] = "delete", [TXN_ADD] = "add"
};

struct parser {
	struct txn_document *document;
	size_t capacity; /* Of document->bytes. */
	char where[32];	 /* Such as "put[3]: "; empty at the top level. */
	uint32_t addition_count;
	enum status status;
};

__attribute__((format(printf, 3, 4))) static bool reject(
	struct parser *parser, enum status status, const char *format, ...)
{
	char *why = parser->document->why;
	const size_t at = (size_t)snprintf(why, TXN_DOCUMENT_WHY_MAX, "%s", parser->where);
	va_list arguments;

	va_start(arguments, format);
	vsnprintf(why + at, TXN_DOCUMENT_WHY_MAX - at, format, arguments);
	va_end(arguments);
	parser->status = status;
	return false;
}

/* jansson allocates about 100 bytes for each element, so their number is bounded before it sees the text. */
static bool has_too_many_elements(struct bytes text)
{
	const char *data = text.data;
	size_t tokens = 0;
	bool quoted = false;

	for (size_t i = 0; i < text.size && tokens <= TOKENS_MAX; i++) {
		if (quoted && data[i] == '\\')
			i++;
		else if (data[i] == '"')
			quoted = !quoted;
		else if (!quoted)
			tokens += data[i] == ',' || data[i] == '{' || data[i] == '[';
	}
	return tokens > TOKENS_MAX;
}

static const char *syntax_fault(const json_error_t *error)
{
	switch (json_error_code(error)) {
	case json_error_invalid_utf8:
		return "the text is not UTF-8; save it as UTF-8, or use key_b64 and value_b64";
	case json_error_duplicate_key:
		return "a field appears twice in one object";
	case json_error_premature_end_of_input:
		return "the JSON is incomplete";
	case json_error_end_of_input_expected:
		return "text follows the JSON object";
	case json_error_numeric_overflow:
		return "a number is out of range";
	default:
		return "invalid JSON; use double quotes, and no comments or trailing commas";
	}
}

/* Returns the top-level object, or NULL. jansson's own messages are not used, because they quote the input. */
static json_t *load(struct parser *parser, struct bytes text)
{
	static const char utf8_mark[] = "\xef\xbb\xbf";
	json_error_t error;

	*parser->document = (struct txn_document){ 0 };
	if (bytes_starts_with(text, bytes_text(utf8_mark)))
		text = bytes_of((const char *)text.data + strlen(utf8_mark), text.size - strlen(utf8_mark));
	if (text.size > 0 && memchr(text.data, 0, text.size < 4 ? text.size : 4)) {
		reject(parser, STATUS_INVALID, "the text looks like UTF-16; save it as UTF-8");
		return NULL;
	}
	if (has_too_many_elements(text)) {
		reject(parser, STATUS_TOO_LARGE, "the document has more than 10,000 keys");
		return NULL;
	}
	json_t *root = json_loadb(text.size > 0 ? text.data : "", text.size,
		JSON_REJECT_DUPLICATES | JSON_ALLOW_NUL | JSON_DECODE_ANY, &error);
	if (!root) {
		reject(parser, STATUS_INVALID, "line %d, column %d: %s", error.line, error.column,
			syntax_fault(&error));
		return NULL;
	}
	parser->capacity = text.size;
	parser->document->bytes = malloc(text.size + 1);
	if (!parser->document->bytes)
		reject(parser, STATUS_NO_MEMORY, "out of memory");
	else if (!json_is_object(root))
		reject(parser, STATUS_INVALID, "the document must be a JSON object");
	else
		return root;
	json_decref(root);
	return NULL;
}

/* `allowed` is a list separated by ", ". */
static bool has_only(struct parser *parser, json_t *object, const char *allowed)
{
	for (void *field = json_object_iter(object); field; field = json_object_iter_next(object, field)) {
		const char *name = json_object_iter_key(field), *at = allowed;
		char shown[40];

		while (*at != '\0' && !bytes_equal(bytes_of(at, strcspn(at, ",")), bytes_text(name))) {
			at += strcspn(at, ",");
			at += strspn(at, ", ");
		}
		if (*at != '\0')
			continue;
		text_escape(shown, sizeof(shown), bytes_text(name));
		return reject(parser, STATUS_INVALID, "unknown field \"%s\"; the fields are %s", shown, allowed);
	}
	return true;
}

static bool keep(struct parser *parser, const json_t *string, bool base64, const char *name, struct bytes *out)
{
	struct txn_document *document = parser->document;
	const struct bytes text = bytes_of(json_string_value(string), json_string_length(string));
	uint8_t *to = document->bytes + document->bytes_used;
	size_t size = text.size;

	if (!json_is_string(string))
		return reject(parser, STATUS_INVALID, "\"%s\" must be a string", name);
	assert(text.size <= parser->capacity - document->bytes_used);
	if (!base64)
		memcpy(to, text.data, text.size);
	else if (!base64_decode(to, text.size, text, &size))
		return reject(parser, STATUS_INVALID, "\"%s\" must be base64, padded with = and without spaces", name);
	document->bytes_used += size;
	*out = bytes_of(to, size);
	return true;
}

static bool parse_bytes(
	struct parser *parser, const json_t *item, const char *name, const char *name_b64, struct bytes *out)
{
	const json_t *text = json_object_get(item, name), *encoded = json_object_get(item, name_b64);

	if ((text != NULL) == (encoded != NULL))
		return reject(parser, STATUS_INVALID, "give exactly one of \"%s\" and \"%s\"", name, name_b64);
	return text ? keep(parser, text, false, name, out) : keep(parser, encoded, true, name_b64, out);
}

/* Versions exceed 2^53, and many JSON libraries would round them as numbers. */
static bool parse_version(struct parser *parser, const json_t *field, uint64_t *version)
{
	const char *digits = json_string_value(field);

	if ((json_is_integer(field) && json_integer_value(field) == 0) ||
		(digits && strlen(digits) == json_string_length(field) && parse_u64(digits, version)))
		return true;
	return reject(parser, STATUS_INVALID, "\"version\" must be a string of digits, or 0 for an absent key");
}

static bool parse_ms(struct parser *parser, const json_t *field, const char *name, uint64_t *ms)
{
	const double number = json_number_value(field); /* Some languages write 60000.0. */
	const uint64_t ms_max = LIFE_US_MAX / 1000;

	if (!json_is_number(field) || number < 0 || number > (double)ms_max || number > (double)(uint64_t)number)
		return reject(parser, STATUS_INVALID,
			"\"%s\" must be a whole number of milliseconds, or 0 for no expiry", name);
	*ms = (uint64_t)number;
	return true;
}

static bool parse_expiry(struct parser *parser, const json_t *item, struct txn_part *part)
{
	const json_t *expiry = json_object_get(item, "expires_at_ms"), *keep = json_object_get(item, "keep_ttl");
	uint64_t expires_ms = 0;

	if (keep && (!json_is_boolean(keep) || (json_is_true(keep) && expiry)))
		return reject(
			parser, STATUS_INVALID, "\"keep_ttl\" must be true or false, and excludes \"expires_at_ms\"");
	if (expiry && !parse_ms(parser, expiry, "expires_at_ms", &expires_ms))
		return false;
	part->ends = expiry != NULL || json_is_true(keep);
	part->expires_us = json_is_true(keep) ? TXN_KEEP_TTL : expires_ms * 1000;
	return true;
}

static bool parse_put(struct parser *parser, json_t *item, struct txn_part *part)
{
	if (!has_only(parser, item, "key, key_b64, value, value_b64, expires_at_ms, keep_ttl") ||
		!parse_bytes(parser, item, "value", "value_b64", &part->value) || !parse_expiry(parser, item, part))
		return false;
	return part->value.size <= VALUE_SIZE_MAX || reject(parser, STATUS_TOO_LARGE, "the value exceeds 1 MiB");
}

/* Leaves *number alone if the field is absent. A JSON number above 2^53 may have been rounded by its sender. */
static bool parse_int64(struct parser *parser, const json_t *item, const char *name, int64_t *number)
{
	const double exact_max = 9007199254740991.0;
	const json_t *field = json_object_get(item, name);
	const double value = json_number_value(field);

	if (json_is_number(field) && value >= -exact_max && value <= exact_max) {
		*number = (int64_t)value;
		if (value <= (double)*number && value >= (double)*number)
			return true;
	}
	if (!field || (json_is_string(field) &&
			      number_parse(bytes_of(json_string_value(field), json_string_length(field)), number)))
		return true;
	return reject(parser, STATUS_INVALID,
		"\"%s\" must be a signed 64-bit integer, written as a decimal string if it has over 53 bits", name);
}

static bool parse_addition(struct parser *parser, json_t *item, struct txn_part *part)
{
	struct addition addition = { .min = INT64_MIN, .max = INT64_MAX };

	if (!has_only(parser, item, "key, key_b64, amount, min, max") ||
		!parse_int64(parser, item, "amount", &addition.amount) ||
		!parse_int64(parser, item, "min", &addition.min) || !parse_int64(parser, item, "max", &addition.max))
		return false;
	if (!json_object_get(item, "amount"))
		return reject(parser, STATUS_INVALID, "\"amount\" is missing");
	if (addition.min > addition.max)
		return reject(parser, STATUS_INVALID, "the lower bound is above the upper bound");
	if (random_bytes(&addition.pad, sizeof(addition.pad)) != STATUS_OK)
		return reject(parser, STATUS_INVALID, "the system gives no random numbers; allow getrandom(2)");
	part->value = addition_encode(
		&addition, parser->document->additions + (size_t)parser->addition_count++ * ADDITION_SIZE);
	return true;
}

/* `bare`: the item is only a key, so a string may stand for it. */
static bool parse_item(struct parser *parser, json_t *item, bool bare, struct txn_part *part)
{
	bool good;

	if (bare && json_is_string(item))
		good = keep(parser, item, false, "key", &part->key);
	else if (!json_is_object(item))
		good = reject(parser, STATUS_INVALID, "must be %san object with \"key\"", bare ? "a string or " : "");
	else if (bare)
		good = has_only(parser, item, "key, key_b64");
	else if (part->kind == TXN_PUT)
		good = parse_put(parser, item, part);
	else if (part->kind == TXN_ADD)
		good = parse_addition(parser, item, part);
	else
		good = has_only(parser, item, "key, key_b64, version") &&
		       parse_version(parser, json_object_get(item, "version"), &part->version);
	if (!good || (json_is_object(item) && !parse_bytes(parser, item, "key", "key_b64", &part->key)))
		return false;
	if (part->key.size == 0)
		return reject(parser, STATUS_INVALID, "the key is empty");
	return part->key.size <= KEY_SIZE_MAX || reject(parser, STATUS_TOO_LARGE, "the key exceeds 4 KiB");
}

static bool parse_list(struct parser *parser, const json_t *root, const char *name, enum txn_part_kind kind, bool bare)
{
	struct txn_document *document = parser->document;
	const json_t *list = json_object_get(root, name);
	const size_t count = json_array_size(list);

	if (list && !json_is_array(list) && !json_is_null(list))
		return reject(parser, STATUS_INVALID, "\"%s\" must be an array", name);
	if (count > TXN_DOCUMENT_KEYS_MAX)
		return reject(parser, STATUS_TOO_LARGE, "\"%s\" has more than 10,000 keys", name);
	struct txn_part *parts = realloc(document->parts, (document->count + count + 1) * sizeof(*parts));
	if (!parts)
		return reject(parser, STATUS_NO_MEMORY, "out of memory");
	document->parts = parts;
	if (kind == TXN_ADD && count > 0 && (document->additions = calloc(count, ADDITION_SIZE)) == NULL)
		return reject(parser, STATUS_NO_MEMORY, "out of memory");
	for (size_t i = 0; i < count; i++) {
		snprintf(parser->where, sizeof(parser->where), "%s[%u]: ", name, (unsigned)i);
		parts[document->count] = (struct txn_part){ .kind = (uint8_t)kind };
		if (!parse_item(parser, json_array_get(list, i), bare, &parts[document->count]))
			return false;
		document->count++;
	}
	parser->where[0] = '\0';
	return true;
}

static int compare_keys(const void *a, const void *b)
{
	return bytes_compare(*(const struct bytes *)a, *(const struct bytes *)b);
}

/* The fields of a JSON object have no order, so neither write of such a key is the later one. */
static bool check_put_and_deleted(struct parser *parser)
{
	const struct txn_document *document = parser->document;
	const uint32_t end = document->count - parser->addition_count;
	struct bytes *put = malloc((end + 1) * sizeof(*put));
	uint32_t put_count = 0, at = 0;

	if (!put)
		return reject(parser, STATUS_NO_MEMORY, "out of memory");
	for (; at < end && document->parts[at].kind != TXN_DELETE; at++)
		if (document->parts[at].kind == TXN_PUT)
			put[put_count++] = document->parts[at].key;
	qsort(put, put_count, sizeof(*put), compare_keys);
	const uint32_t first_delete = at;
	while (at < end && !bsearch(&document->parts[at].key, put, put_count, sizeof(*put), compare_keys))
		at++;
	free(put);
	return at == end || reject(parser, STATUS_INVALID,
				    "delete[%u]: the key is also in \"put\"; keep one of the two", at - first_delete);
}

/* For any subject if `subject` is NULL. */
static bool sets_alias(const struct txn_document *document, struct bytes alias, const struct bytes *subject)
{
	for (uint32_t i = document->count; i < document->count + document->alias_count; i++) {
		const struct txn_part *part = &document->parts[i];

		if (part->kind == TXN_PUT && bytes_equal(part->value, alias) &&
			(!subject || bytes_equal(part->key, *subject)))
			return true;
	}
	return false;
}

bool txn_document_sets_alias(const struct txn_document *document, struct bytes alias)
{
	return sets_alias(document, alias, NULL);
}

static bool parse_alias(struct parser *parser, json_t *item, struct txn_part *part)
{
	if (!json_is_object(item))
		return reject(parser, STATUS_INVALID, "must be an object with \"alias\" and \"subject\"");
	if (!has_only(parser, item,
		    part->kind == TXN_PUT ? "alias, alias_b64, subject, subject_b64, expires_at_ms"
					  : "alias, alias_b64, subject, subject_b64") ||
		!parse_expiry(parser, item, part) || !parse_bytes(parser, item, "alias", "alias_b64", &part->value) ||
		!parse_bytes(parser, item, "subject", "subject_b64", &part->key))
		return false;
	if (part->key.size == 0 || part->key.size > KEY_SIZE_MAX)
		return reject(parser, STATUS_INVALID, "the subject's name must have 1 to 4,096 bytes");
	return part->kind == TXN_PUT || !sets_alias(parser->document, part->value, &part->key) ||
	       reject(parser, STATUS_INVALID, "\"set_aliases\" gives this subject the alias; keep one of the two");
}

static bool parse_aliases(struct parser *parser, const json_t *root, const char *name, uint8_t kind)
{
	struct txn_document *document = parser->document;
	const json_t *list = json_object_get(root, name);
	const size_t count = json_array_size(list), first = document->count + document->alias_count;

	if (list && !json_is_array(list) && !json_is_null(list))
		return reject(parser, STATUS_INVALID, "\"%s\" must be an array", name);
	if (document->alias_count + count > ALIASES_MAX)
		return reject(parser, STATUS_TOO_LARGE, "the transaction sets or deletes more than 100 aliases");
	struct txn_part *parts = realloc(document->parts, (first + count + 1) * sizeof(*parts));
	if (!parts)
		return reject(parser, STATUS_NO_MEMORY, "out of memory");
	document->parts = parts;
	for (size_t i = 0; i < count; i++, document->alias_count++) {
		snprintf(parser->where, sizeof(parser->where), "%s[%u]: ", name, (unsigned)i);
		parts[first + i] = (struct txn_part){ .kind = kind };
		if (!parse_alias(parser, json_array_get(list, i), &parts[first + i]))
			return false;
	}
	parser->where[0] = '\0';
	return true;
}

/* Checks that the field is absent, or an array of at most TXN_DOCUMENT_RANGES_MAX items. */
static bool check_range_list(struct parser *parser, const json_t *list, const char *name)
{
	if (list && !json_is_array(list) && !json_is_null(list))
		return reject(parser, STATUS_INVALID, "\"%s\" must be an array", name);
	return json_array_size(list) <= TXN_DOCUMENT_RANGES_MAX ||
	       reject(parser, STATUS_TOO_LARGE, "\"%s\" has more than 100 ranges", name);
}

/* A condition is what dom_call_condition() gave: the scan's request, which is dropped, and a part for each page. */
static bool parse_condition(struct parser *parser, const json_t *item)
{
	struct txn_document *document = parser->document;
	const uint32_t first = document->count;
	struct bytes condition = { 0 };
	struct unpacker parts;
	struct txn_range range;
	struct txn_part part;

	if (bytes_equal(
		    bytes_of(json_string_value(item), json_string_length(item)), bytes_text(TXN_DOCUMENT_NO_CONDITION)))
		return true;
	if (!keep(parser, item, true, "condition", &condition))
		return false;
	for (unpack_init(&parts, condition); txn_part_next(&parts, &part);) {
		if (part.kind == TXN_SCAN_REQUEST)
			continue;
		if (!part.is_range || part.key.size > KEY_SIZE_MAX || !txn_range_of(&part, &range))
			parts.bad = true;
		else if (document->count == TXN_DOCUMENT_RANGES_MAX)
			return reject(parser, STATUS_TOO_LARGE,
				"more than 100 ranges are expected; a scan counts once for each 1,000 keys or 1 MiB");
		else
			document->parts[document->count++] = part;
	}
	return (!parts.bad && document->count > first) ||
	       reject(parser, STATUS_INVALID, "this is not the \"condition\" that a scan returned");
}

static bool parse_conditions(struct parser *parser, const json_t *root)
{
	const json_t *list = json_object_get(root, "expect_ranges");

	assert(parser->document->parts == NULL);
	if (!check_range_list(parser, list, "expect_ranges"))
		return false;
	if (json_array_size(list) > 0 &&
		(parser->document->parts = calloc(TXN_DOCUMENT_RANGES_MAX, sizeof(struct txn_part))) == NULL)
		return reject(parser, STATUS_NO_MEMORY, "out of memory");
	for (size_t i = 0; i < json_array_size(list); i++) {
		snprintf(parser->where, sizeof(parser->where), "expect_ranges[%u]: ", (unsigned)i);
		if (!parse_condition(parser, json_array_get(list, i)))
			return false;
	}
	parser->where[0] = '\0';
	return true;
}

static bool parse_range_key(
	struct parser *parser, const json_t *item, const char *name, const char *name_b64, struct bytes *key)
{
	if ((json_object_get(item, name) || json_object_get(item, name_b64)) &&
		!parse_bytes(parser, item, name, name_b64, key))
		return false;
	return key->size <= KEY_SIZE_MAX || reject(parser, STATUS_TOO_LARGE, "\"%s\" exceeds 4 KiB", name);
}

static bool parse_range_flag(struct parser *parser, const json_t *item, const char *name, bool *flag)
{
	const json_t *field = json_object_get(item, name);

	*flag |= json_is_true(field);
	return !field || json_is_boolean(field) || reject(parser, STATUS_INVALID, "\"%s\" must be true or false", name);
}

#define RANGE_FIELDS "prefix, prefix_b64, start, start_b64, end, end_b64, limit, reverse"

static bool parse_range(struct parser *parser, json_t *item, bool deletes)
{
	struct txn_document *document = parser->document;
	struct txn_range_query *range = realloc(document->ranges, (document->range_count + 1) * sizeof(*range));
	const json_t *limit = json_object_get(item, "limit");

	if (!range)
		return reject(parser, STATUS_NO_MEMORY, "out of memory");
	document->ranges = range;
	range += document->range_count++;
	*range = (struct txn_range_query){ .keys_only = deletes };
	if (!json_is_object(item))
		return reject(parser, STATUS_INVALID, "must be an object with \"prefix\"");
	if (!has_only(parser, item, deletes ? RANGE_FIELDS : RANGE_FIELDS ", keys_only") ||
		!parse_range_key(parser, item, "prefix", "prefix_b64", &range->prefix) ||
		!parse_range_key(parser, item, "start", "start_b64", &range->start) ||
		!parse_range_key(parser, item, "end", "end_b64", &range->end) ||
		!parse_range_flag(parser, item, "reverse", &range->reverse) ||
		!parse_range_flag(parser, item, "keys_only", &range->keys_only))
		return false;
	if (limit && (json_integer_value(limit) < 1 || json_integer_value(limit) > UINT32_MAX))
		return reject(parser, STATUS_INVALID, "\"limit\" must be a positive 32-bit integer");
	range->limit = (uint32_t)json_integer_value(limit);
	return range->prefix.size > 0 || reject(parser, STATUS_INVALID, "%s", txn_range_too_wide);
}

static bool parse_deleted_ranges(struct parser *parser, const json_t *root)
{
	const json_t *list = json_object_get(root, "delete_prefix");

	if (!check_range_list(parser, list, "delete_prefix"))
		return false;
	for (size_t i = 0; i < json_array_size(list); i++) {
		snprintf(parser->where, sizeof(parser->where), "delete_prefix[%u]: ", (unsigned)i);
		if (!parse_range(parser, json_array_get(list, i), true))
			return false;
	}
	parser->where[0] = '\0';
	return true;
}

bool txn_document_has_range(const struct txn_document *document, struct bytes prefix)
{
	for (uint32_t i = 0; i < document->count && document->parts[i].is_range; i++)
		if (bytes_equal(document->parts[i].key, prefix))
			return true;
	for (uint32_t i = 0; i < document->range_count; i++)
		if (bytes_equal(document->ranges[i].prefix, prefix))
			return true;
	return false;
}

static bool parse_writes(struct parser *parser, const json_t *object)
{
	for (unsigned kind = TXN_PUT; kind <= TXN_ADD; kind++)
		if (!parse_list(parser, object, list_names[kind], kind, kind == TXN_DELETE))
			return false;
	return check_put_and_deleted(parser);
}

static bool parse_scan(struct parser *parser, json_t *root)
{
	json_t *pending = json_object_get(root, "pending");

	if (!has_only(parser, root, "scan, pending"))
		return false;
	snprintf(parser->where, sizeof(parser->where), "scan: ");
	if (!parse_range(parser, json_object_get(root, "scan"), false))
		return false;
	snprintf(parser->where, sizeof(parser->where), "pending: ");
	if (pending && !json_is_object(pending))
		return reject(parser, STATUS_INVALID, "must be an object with \"put\", \"delete\" or \"add\"");
	return !pending || (has_only(parser, pending, "put, delete, add") && parse_writes(parser, pending));
}

static bool parse_transaction(struct parser *parser, json_t *root)
{
	struct txn_document *document = parser->document;
	const json_t *ttl = json_object_get(root, "ttl_ms");

	if (!has_only(parser, root,
		    "expect, put, delete, add, expect_ranges, delete_prefix, ttl_ms, set_aliases, delete_aliases") ||
		(ttl && !parse_ms(parser, ttl, "ttl_ms", &document->ttl_ms)))
		return false;
	if (ttl && document->ttl_ms == 0)
		document->ttl_ms = LIFE_FOR_EVER;
	if (!parse_conditions(parser, root) || !parse_list(parser, root, list_names[TXN_EXPECT], TXN_EXPECT, false) ||
		!parse_writes(parser, root) || !parse_deleted_ranges(parser, root))
		return false;
	if (!parse_aliases(parser, root, "set_aliases", TXN_PUT) ||
		!parse_aliases(parser, root, "delete_aliases", TXN_DELETE))
		return false;
	if (document->count + document->alias_count + document->range_count == 0 &&
		json_array_size(json_object_get(root, "expect_ranges")) == 0)
		return reject(
			parser, STATUS_INVALID, "the transaction is empty; give \"expect\", \"put\" or \"delete\"");
	return true;
}

enum status txn_document_parse(struct bytes text, struct txn_document *document)
{
	struct parser parser = { .document = document };
	json_t *root = load(&parser, text);

	if (root)
		parse_transaction(&parser, root);
	json_decref(root);
	return parser.status;
}

enum status txn_document_parse_read(struct bytes text, struct txn_document *document)
{
	struct parser parser = { .document = document };
	json_t *root = load(&parser, text);

	if (json_object_get(root, "scan"))
		parse_scan(&parser, root);
	else if (root && has_only(&parser, root, "keys") && parse_list(&parser, root, "keys", TXN_EXPECT, true) &&
		 !json_object_get(root, "keys"))
		reject(&parser, STATUS_INVALID, "\"keys\" is missing");
	json_decref(root);
	return parser.status;
}

void txn_document_free(struct txn_document *document)
{
	free(document->parts);
	free(document->bytes);
	free(document->ranges);
	free(document->additions);
	document->ranges = NULL;
	document->additions = NULL;
	document->parts = NULL;
	document->bytes = NULL;
	document->count = document->alias_count = document->range_count = 0;
}
