/* tools/form.c: see tools/form.h. */
#include "tools/cli/form.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/text.h"
#include "base/units.h"
#include "tools/cli/errors.h"
#include "tools/cli/output.h"

enum { INPUT_SIZE_MAX = 4 << 20 };

enum form form_of(const struct invocation *invocation, const char *flag)
{
	static const char *const names[] = { "escape", "utf8", "hex", "base64", "raw" };
	const char *text = flag_text(invocation, flag);

	for (unsigned i = 0; text != NULL && i < 5; i++) {
		if (strcmp(text, names[i]) == 0)
			return (enum form)i;
	}
	bool json = invocation->output == OUTPUT_JSON || invocation->output == OUTPUT_JSONL;
	return !json && on_terminal(stdout) ? FORM_TERMINAL : FORM_ESCAPE;
}

static int digit(char c)
{
	if (c >= '0' && c <= '9')
		return c - '0';
	if (c >= 'a' && c <= 'f')
		return c - 'a' + 10;
	return c >= 'A' && c <= 'F' ? c - 'A' + 10 : -1;
}

/* In place is fine: the result is never longer. */
static bool unescape(const char *text, uint8_t *out, size_t *size, const char **why)
{
	*size = 0;
	for (; *text != '\0'; text++) {
		if (*text != '\\') {
			out[(*size)++] = (uint8_t)*text;
		} else if (text[1] == '\\') {
			out[(*size)++] = '\\';
			text++;
		} else if (text[1] == 'x' && digit(text[2]) >= 0 && digit(text[3]) >= 0) {
			out[(*size)++] = (uint8_t)(digit(text[2]) * 16 + digit(text[3]));
			text += 3;
		} else {
			*why = "a backslash must start \\xNN (two hexadecimal digits) or \\\\";
			return false;
		}
	}
	return true;
}

static bool uses_escapes(enum form form)
{
	return form == FORM_ESCAPE || form == FORM_TERMINAL;
}

bool form_decode(enum form form, const char *text, struct owned_bytes *out, const char **why)
{
	size_t capacity = strlen(text) + 1;
	bool good = true;

	out->data = malloc(capacity);
	out->size = 0;
	if (out->data == NULL)
		abort();
	if (form == FORM_UTF8 || form == FORM_RAW) {
		memcpy(out->data, text, capacity);
		out->size = capacity - 1;
	} else if (uses_escapes(form)) {
		good = unescape(text, out->data, &out->size, why);
	} else if (form == FORM_HEX) {
		good = hex_decode(out->data, capacity, bytes_text(text), &out->size);
		*why = "expected pairs of hexadecimal digits";
	} else {
		good = base64_decode(out->data, capacity, bytes_text(text), &out->size);
		*why = "base64 must be padded with = and have no spaces";
	}
	if (!good) {
		free(out->data);
		*out = (struct owned_bytes){ 0 };
	}
	return good;
}

static bool read_all(FILE *file, struct owned_bytes *out)
{
	size_t capacity = 65536, got;

	out->data = malloc(capacity);
	out->size = 0;
	while (out->data != NULL && (got = fread((char *)out->data + out->size, 1, capacity - out->size, file)) > 0) {
		out->size += got;
		if (out->size < capacity)
			continue;
		if (capacity > INPUT_SIZE_MAX)
			return true; /* far above what any key or value may be: refused as too large later */
		capacity *= 2;
		out->data = realloc(out->data, capacity);
	}
	if (out->data == NULL)
		abort();
	return ferror(file) == 0;
}

/* JSON and Windows paths contain backslashes that were not meant as escapes. \xNN in a key is not reported, because
 * that is how domctl prints keys. */
static void warn_of_escapes(const struct invocation *invocation, const char *argument, const char *flag)
{
	const bool is_key = strcmp(flag, "key-format") == 0;

	if (flag_text(invocation, flag) != NULL || strstr(argument, is_key ? "\\\\" : "\\") == NULL)
		return;
	fprintf(stderr,
		"warning: backslashes in the %s were read as escapes; use --%s utf8 for literal bytes, or --%s escape "
		"to silence this warning\n",
		is_key ? "key" : "value", flag, flag);
}

int argument_bytes(const struct invocation *invocation, const char *argument, const char *flag, struct owned_bytes *out)
{
	const char *why = "";
	char what[128], fix[128];
	FILE *file;
	bool read;

	*out = (struct owned_bytes){ 0 };
	if (strcmp(argument, "-") == 0 || argument[0] == '@') {
		bool standard = argument[0] == '-';

		file = standard ? stdin : fopen(argument + 1, "rb");
		read = file != NULL && read_all(file, out);
		if (file != NULL && !standard)
			fclose(file);
		if (read)
			return EXIT_OK;
		free(out->data);
		*out = (struct owned_bytes){ 0 };
		return fail(invocation, "DOM-D003", "an argument cannot be read",
			"check the path after @, or use - for standard input", "%s: %s",
			standard ? "standard input" : argument + 1, strerror(errno));
	}
	if (form_decode(form_of(invocation, flag), argument, out, &why)) {
		warn_of_escapes(invocation, argument, flag);
		return EXIT_OK;
	}
	snprintf(what, sizeof(what), "an argument does not decode as --%s %s", flag,
		flag_text(invocation, flag) == NULL ? "escape" : flag_text(invocation, flag));
	snprintf(fix, sizeof(fix), "use --%s utf8 for literal bytes, or %s", flag,
		uses_escapes(form_of(invocation, flag)) ? "write \\\\ for a backslash" : "correct the argument");
	return fail(invocation, "DOM-U005", what, fix, "%s", why);
}

int argument_key(const struct invocation *invocation, const char *argument, struct owned_bytes *out)
{
	int code = argument_bytes(invocation, argument, "key-format", out);

	if (code != EXIT_OK || out->size > 0)
		return code;
	free(out->data);
	*out = (struct owned_bytes){ 0 };
	return fail(invocation, "DOM-K004", "the key is empty", "pass a non-empty key", "a key has at least one byte");
}

int argument_life(const struct invocation *invocation, dom_options *options)
{
	const char *text = flag_text(invocation, "ttl");
	uint64_t us;

	if (text == NULL)
		return EXIT_OK;
	if (!parse_duration_us(text, &us) || us % 1000 != 0)
		return fail(invocation, "DOM-U003", "--ttl takes a duration",
			"use a number with ms, s, m, h or d, such as 30d, or 0 for no expiry", "got '%s'",
			flag_text(invocation, "ttl"));
	options->ttl_ms = us == 0 ? DOM_TTL_NONE : us / 1000;
	return EXIT_OK;
}
