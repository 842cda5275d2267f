/* See tools/backup/credentials.h. */
#include "tools/backup/credentials.h"

#include <stdlib.h>
#include <strings.h>

#include "policy/backup/url.h"

#define VARIABLE_PREFIX "AWS_"

/* In a file, the prefix is optional and case does not matter. The first variable for a field wins. */
static const struct {
	const char *variable;
	size_t offset;
} fields[] = {
	{ "AWS_ACCESS_KEY_ID", offsetof(struct s3_settings, credentials.access_key) },
	{ "AWS_SECRET_ACCESS_KEY", offsetof(struct s3_settings, credentials.secret_key) },
	{ "AWS_SESSION_TOKEN", offsetof(struct s3_settings, credentials.session_token) },
	{ "AWS_REGION", offsetof(struct s3_settings, credentials.region) },
	{ "AWS_DEFAULT_REGION", offsetof(struct s3_settings, credentials.region) },
	{ "AWS_CA_BUNDLE", offsetof(struct s3_settings, ca_path) },
	{ "AWS_CREDENTIAL_PROCESS", offsetof(struct s3_settings, process) },
	{ "AWS_WEB_IDENTITY_TOKEN_FILE", offsetof(struct s3_settings, token_file) },
	{ "AWS_ENDPOINT_URL_S3", offsetof(struct s3_settings, endpoint) },
	{ "AWS_ENDPOINT_URL", offsetof(struct s3_settings, endpoint) },
};
enum { FIELD_COUNT = sizeof(fields) / sizeof(fields[0]) };

static struct bytes *field_at(struct s3_settings *settings, size_t index)
{
	return (struct bytes *)((char *)settings + fields[index].offset);
}

static bool complain(struct text *problem, uint64_t line, const char *what)
{
	if (line > 0) {
		text_add(problem, "line ");
		text_add_u64(problem, line);
		text_add(problem, " ");
	}
	text_add(problem, what);
	return false;
}

static bool is_token(struct bytes value)
{
	for (size_t i = 0; i < value.size; i++)
		if (((const uint8_t *)value.data)[i] <= ' ' || ((const uint8_t *)value.data)[i] > '~')
			return false;
	return value.size <= BACKUP_CREDENTIAL_MAX;
}

static bool check_region(struct bytes region, struct text *problem)
{
	return region.size == 0 || backup_region_valid(region) ||
	       complain(problem, 0, "the region must be a name such as eu-central-1");
}

static bool check(const struct s3_settings *settings, struct text *problem)
{
	const struct backup_credentials *credentials = &settings->credentials;

	if (credentials->access_key.size == 0 && settings->process.size + settings->token_file.size > 0)
		return complain(problem, 0,
			"a credential process or web identity token belongs in each node's configuration, with "
			"--node-credentials here");
	if (credentials->access_key.size == 0)
		return complain(problem, 0, "AWS_ACCESS_KEY_ID is not set");
	if (credentials->secret_key.size == 0)
		return complain(problem, 0, "AWS_SECRET_ACCESS_KEY is not set");
	if (!is_token(credentials->access_key) || !is_token(credentials->secret_key) ||
		!is_token(credentials->session_token))
		return complain(problem, 0, "a key or token is too long, or has a space or a non-ASCII character");
	return check_region(credentials->region, problem);
}

static void read_environment(struct s3_settings *settings)
{
	*settings = (struct s3_settings){ 0 };
	for (size_t i = 0; i < FIELD_COUNT; i++)
		if (field_at(settings, i)->size == 0)
			*field_at(settings, i) = bytes_text(getenv(fields[i].variable));
}

bool s3_settings_from_environment(struct s3_settings *settings, struct text *problem)
{
	read_environment(settings);
	return check(settings, problem);
}

bool s3_settings_for_nodes(struct s3_settings *settings, struct text *problem)
{
	read_environment(settings);
	settings->credentials =
		(struct backup_credentials){ .region = settings->credentials.region, .from_node = true };
	return check_region(settings->credentials.region, problem);
}

static struct bytes trim(const char *start, const char *end)
{
	while (start < end && (*start == ' ' || *start == '\t'))
		start++;
	while (end > start && (end[-1] == ' ' || end[-1] == '\t' || end[-1] == '\r'))
		end--;
	return bytes_of(start, (size_t)(end - start));
}

static struct bytes without_prefix(struct bytes text, const char *prefix)
{
	const char *start = text.data;
	size_t size = strlen(prefix);

	return text.size >= size && strncasecmp(start, prefix, size) == 0 ? trim(start + size, start + text.size)
									  : text;
}

/* Drops a final comment, then matching quotes. */
static struct bytes value_of(const char *start, const char *end)
{
	for (const char *at = start + 1; at < end; at++)
		if ((*at == '#' || *at == ';') && (at[-1] == ' ' || at[-1] == '\t'))
			end = at;
	struct bytes value = trim(start, end);
	const char *text = value.data;

	if (value.size >= 2 && (text[0] == '"' || text[0] == '\'') && text[value.size - 1] == text[0])
		return bytes_of(text + 1, value.size - 2);
	return value;
}

/* Unknown names are skipped, since these files configure other programs too. Returns the problem, or NULL. */
static const char *assign(struct s3_settings *settings, struct bytes line)
{
	const char *start = line.data, *equals = memchr(start, '=', line.size);

	if (!equals)
		return "is not NAME = VALUE";
	struct bytes name = without_prefix(without_prefix(trim(start, equals), "export "), VARIABLE_PREFIX);
	struct bytes value = value_of(equals + 1, start + line.size);

	for (size_t i = 0; i < FIELD_COUNT; i++) {
		const char *known = fields[i].variable + strlen(VARIABLE_PREFIX);
		struct bytes *field = field_at(settings, i);

		if (name.size != strlen(known) || strncasecmp(name.data, known, name.size) != 0)
			continue;
		if (field->size > 0 && !bytes_equal(*field, value))
			return "contradicts an earlier line";
		*field = value;
	}
	return NULL;
}

struct lines {
	const char *at, *end;
	uint64_t number;
};

/* Skips blank lines and comments. */
static bool next_line(struct lines *lines, struct bytes *line)
{
	while (lines->at < lines->end) {
		size_t left = (size_t)(lines->end - lines->at);
		const char *newline = memchr(lines->at, '\n', left);

		if (!newline)
			newline = memchr(lines->at, '\r', left);

		*line = trim(lines->at, newline ? newline : lines->end);
		lines->at = newline ? newline + 1 : lines->end;
		lines->number++;
		if (line->size > 0 && *(const char *)line->data != '#' && *(const char *)line->data != ';')
			return true;
	}
	return false;
}

static bool is_section(struct bytes line, struct bytes *name)
{
	const char *start = line.data, *close = memchr(start, ']', line.size);

	if (start[0] != '[' || !close)
		return false;
	*name = without_prefix(trim(start + 1, close), "profile ");
	return true;
}

bool s3_settings_parse(struct bytes text, const char *profile, struct s3_settings *settings, struct text *problem)
{
	struct bytes line, section = { 0 }, wanted = bytes_text(profile ? profile : "default");
	uint32_t sections = 0;
	bool selected = true, found = false;

	*settings = (struct s3_settings){ 0 };
	if (text.size == 0)
		return complain(problem, 0, "the file is empty");
	text = without_prefix(text, "\xef\xbb\xbf");
	const struct lines all = { text.data, (const char *)text.data + text.size, 0 };

	for (struct lines lines = all; next_line(&lines, &line);)
		sections += is_section(line, &section);
	if (sections == 1 && !profile)
		wanted = section;
	for (struct lines lines = all; next_line(&lines, &line);) {
		const char *what = NULL;

		if (is_section(line, &section)) {
			selected = bytes_equal(section, wanted);
			found |= selected;
		} else if (selected) {
			what = assign(settings, line);
		}
		if (what)
			return complain(problem, lines.number, what);
	}
	if (sections > 0 && !found) {
		text_add(problem, "it has no profile [");
		text_add_bytes(problem, wanted);
		return complain(problem, 0, "]; choose one with AWS_PROFILE");
	}
	return check(settings, problem);
}
