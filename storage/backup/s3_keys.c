/* See storage/backup/s3_keys.h. */
#define _GNU_SOURCE
#include "storage/backup/s3_keys.h"

#include <expat.h>
#include <jansson.h>
#include <limits.h>
#include <time.h>

#include "base/text.h"

static struct bytes without_bom(struct bytes text)
{
	static const char bom[] = "\xef\xbb\xbf";
	const size_t size = strlen(bom);

	return text.size >= size && memcmp(text.data, bom, size) == 0
		       ? bytes_of((const char *)text.data + size, text.size - size)
		       : text;
}

static struct bytes trim(struct bytes text)
{
	const uint8_t *data = text.data;

	while (text.size > 0 && data[text.size - 1] <= ' ')
		text.size--;
	for (; text.size > 0 && *data <= ' '; text.size--)
		data++;
	return bytes_of(data, text.size);
}

/* Credentials end up in HTTP headers. */
static bool is_word(struct bytes text)
{
	for (size_t i = 0; i < text.size; i++)
		if (((const uint8_t *)text.data)[i] <= ' ' || ((const uint8_t *)text.data)[i] > '~')
			return false;
	return true;
}

static bool copy_word(char out[BACKUP_CREDENTIAL_MAX + 1], struct bytes value)
{
	struct text text;

	value = trim(value);
	text_init(&text, out, BACKUP_CREDENTIAL_MAX + 1);
	text_add_bytes(&text, value);
	return value.size <= BACKUP_CREDENTIAL_MAX && is_word(value);
}

/* ISO 8601 with a time zone. Fractions of a second are dropped. Returns 0 for anything else. */
static uint64_t time_of(struct bytes value)
{
	char space[64];
	struct tm time = { 0 }, zone = { 0 };
	struct text text;

	text_init(&text, space, sizeof(space));
	text_add_bytes(&text, trim(value));
	const char *rest = strptime(space, "%Y-%m-%d", &time);

	rest = rest && (*rest == 'T' || *rest == ' ') ? strptime(rest + 1, "%H:%M:%S", &time) : NULL;
	if (rest && *rest == '.')
		rest += 1 + strspn(rest + 1, "0123456789");
	rest = rest ? strptime(rest, "%z", &zone) : NULL;
	const time_t seconds = rest && *rest == '\0' ? timegm(&time) - zone.tm_gmtoff : 0;

	return seconds > 0 ? (uint64_t)seconds * 1000000 : 0;
}

enum field { ACCESS_KEY, SECRET_KEY, SESSION_TOKEN, EXPIRATION, FIELD_COUNT };

/* The same in JSON and XML. */
static const char *const field_names[FIELD_COUNT] = { "AccessKeyId", "SecretAccessKey", "SessionToken", "Expiration" };

static const char *set_field(struct s3_keys *keys, enum field field, struct bytes value)
{
	char *const words[] = { keys->access_key, keys->secret_key, keys->session_token };

	if (field != EXPIRATION)
		return copy_word(words[field], value)
			       ? NULL
			       : "a key or token is too long, or has a space or a non-ASCII character";
	keys->expires_us = time_of(value);
	return keys->expires_us != 0 || value.size == 0
		       ? NULL
		       : "Expiration is not a time with a zone, such as 2030-01-31T12:00:00Z";
}

static const char *check_complete(const struct s3_keys *keys)
{
	if (keys->access_key[0] == '\0')
		return "AccessKeyId is missing";
	return keys->secret_key[0] == '\0' ? "SecretAccessKey is missing" : NULL;
}

static const char *read_json(const json_t *root, struct s3_keys *keys)
{
	const char *problem = NULL;

	if (!json_is_object(root))
		return "it is not one JSON object in UTF-8";
	if (json_integer_value(json_object_get(root, "Version")) != 1)
		return "Version is not the number 1";
	for (enum field field = 0; field < FIELD_COUNT && !problem; field++) {
		const json_t *value = json_object_get(root, field_names[field]);

		if (json_is_string(value))
			problem = set_field(keys, field, bytes_of(json_string_value(value), json_string_length(value)));
		else if (value && !json_is_null(value))
			problem = "a key, the token or Expiration is not a string";
	}
	return problem ? problem : check_complete(keys);
}

const char *s3_keys_from_json(struct bytes json, struct s3_keys *keys)
{
	json = without_bom(json);
	json_t *root = json.size > 0 ? json_loadb(json.data, json.size, JSON_REJECT_DUPLICATES, NULL) : NULL;

	memset(keys, 0, sizeof(*keys));
	const char *problem = read_json(root, keys);

	json_decref(root);
	return problem;
}

struct parse {
	XML_Parser parser;
	struct s3_keys *keys;
	struct sts_error *error;
	const char *problem;
	struct text text; /* Since the last start tag. */
	char space[2 * BACKUP_CREDENTIAL_MAX];
};

static void on_start(void *arg, const XML_Char *name, const XML_Char **attributes)
{
	struct parse *parse = arg;

	(void)name;
	(void)attributes;
	text_init(&parse->text, parse->space, sizeof(parse->space));
}

static void on_text(void *arg, const XML_Char *data, int size)
{
	text_add_bytes(&((struct parse *)arg)->text, bytes_of(data, (size_t)size));
}

/* Each of these names occurs once in a reply, so their parents do not matter. */
static void on_end(void *arg, const XML_Char *name)
{
	struct parse *parse = arg;
	const struct bytes value = bytes_text(parse->space);

	if (strcmp(name, "Code") == 0)
		text_escape(parse->error->code, sizeof(parse->error->code), value);
	if (strcmp(name, "Message") == 0)
		text_escape(parse->error->message, sizeof(parse->error->message), value);
	for (enum field field = 0; field < FIELD_COUNT && !parse->problem; field++)
		if (strcmp(name, field_names[field]) == 0)
			parse->problem = set_field(parse->keys, field, value);
}

static void on_doctype(
	void *arg, const XML_Char *name, const XML_Char *system_id, const XML_Char *public_id, int has_subset)
{
	(void)name;
	(void)system_id;
	(void)public_id;
	(void)has_subset;
	XML_StopParser(((struct parse *)arg)->parser, XML_FALSE);
}

const char *s3_keys_from_sts(struct bytes xml, struct s3_keys *keys, struct sts_error *error)
{
	struct parse parse = { .parser = XML_ParserCreate(NULL), .keys = keys, .error = error };

	memset(keys, 0, sizeof(*keys));
	*error = (struct sts_error){ 0 };
	if (!parse.parser)
		return "out of memory";
	on_start(&parse, NULL, NULL);
	XML_SetUserData(parse.parser, &parse);
	XML_SetElementHandler(parse.parser, on_start, on_end);
	XML_SetCharacterDataHandler(parse.parser, on_text);
	XML_SetStartDoctypeDeclHandler(parse.parser, on_doctype);
	if (xml.size > INT_MAX || XML_Parse(parse.parser, xml.data, (int)xml.size, XML_TRUE) != XML_STATUS_OK)
		parse.problem = "it is not XML";
	XML_ParserFree(parse.parser);
	backup_wipe(parse.space, sizeof(parse.space));
	return parse.problem ? parse.problem : check_complete(keys);
}

const char *s3_token_from_file(struct bytes file, struct bytes *token)
{
	*token = trim(without_bom(file));
	if (token->size == 0)
		return "it is empty";
	return is_word(*token) ? NULL : "it must hold only the token, on one line and in ASCII";
}
