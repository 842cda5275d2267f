/* See tools/access/secret.h. */
#include "tools/access/secret.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/random.h"
#include "base/text.h"
#include "tools/cli/errors.h"

enum { RANDOM_SIZE = 32 };

static const char generate_fix[] = "correct the file, or leave out --secret-file to have a secret generated";

static int read_line(const struct invocation *invocation, const char *path, char line[SECRET_LINE_MAX], size_t *size)
{
	const bool standard = strcmp(path, "-") == 0;

	if (standard && isatty(STDIN_FILENO))
		return fail(invocation, "DOM-G011", "cannot read the secret", "pipe it in, or name a file",
			"standard input is a terminal, which would show it");
	FILE *file = standard ? stdin : fopen(path, "re");
	*size = file != NULL ? fread(line, 1, SECRET_LINE_MAX, file) : 0;
	const int error = file == NULL || ferror(file) ? errno : 0;
	if (file != NULL && !standard)
		fclose(file);
	/* The path is not shown, because it may be the secret itself, given by mistake. */
	if (error != 0)
		return fail(invocation, "DOM-G011", "cannot read the secret",
			"give --secret-file a readable file, or - for standard input", "%s", strerror(error));
	if (*size > 0 && line[*size - 1] == '\n')
		--*size;
	if (*size > 0 && line[*size - 1] == '\r')
		--*size;
	return EXIT_OK;
}

static const char *secret_flaw(struct bytes secret, bool is_token)
{
	const uint8_t *text = secret.data;

	if (secret.size < PASSWORD_LENGTH_MIN)
		return "it is shorter than 16 bytes";
	if (secret.size > PASSWORD_LENGTH_MAX)
		return "it is longer than 256 bytes";
	for (size_t i = 0; i < secret.size; i++) {
		if (text[i] < ' ')
			return "it has more than one line, or a control character";
		if (is_token && (text[i] == ' ' || text[i] > '~'))
			return "a token travels in an HTTP header, so it must be printable ASCII without spaces";
	}
	return NULL;
}

/* Whether this is the NAME:SECRET that domctl prints for a generated token. Other secrets may contain a colon. */
static bool is_printed_token(const char *line, size_t size, const char *token)
{
	const size_t start = strlen(token) + 1;

	if (size != start + 2 * (size_t)RANDOM_SIZE || memcmp(line, token, start - 1) != 0 || line[start - 1] != ':')
		return false;
	for (size_t i = start; i < size; i++) {
		if ((line[i] < '0' || line[i] > '9') && (line[i] < 'a' || line[i] > 'f'))
			return false;
	}
	return true;
}

static int hash(const struct invocation *invocation, struct bytes text, uint32_t iterations, struct new_secret *secret)
{
	const enum status status = password_hash_new(text, iterations, &secret->hash);

	if (status == STATUS_OK)
		return EXIT_OK;
	return fail(invocation, "DOM-X001", "cannot hash the secret", NULL, "%s", status_text(status));
}

static int generate(const struct invocation *invocation, struct new_secret *secret)
{
	uint8_t bytes[RANDOM_SIZE];

	if (random_bytes(bytes, sizeof(bytes)) != STATUS_OK)
		return fail(
			invocation, "DOM-X001", "cannot generate a secret", NULL, "the kernel gave no random bytes");
	hex_encode(secret->generated, sizeof(secret->generated), bytes_of(bytes, sizeof(bytes)));
	password_wipe(bytes, sizeof(bytes));
	return hash(invocation, bytes_text(secret->generated), PASSWORD_ITERATIONS_RANDOM, secret);
}

int secret_read(const struct invocation *invocation, const char *path, const char *token, struct secret_text *secret)
{
	const int code = read_line(invocation, path, secret->line, &secret->size);

	if (code != EXIT_OK)
		return code;
	const char *flaw = secret_flaw(bytes_of(secret->line, secret->size), token != NULL);

	if (flaw != NULL)
		return fail(invocation, "DOM-G011", "invalid secret",
			flag_given(invocation, "secret-file") ? generate_fix : "correct the file", "%s", flaw);
	if (token != NULL && is_printed_token(secret->line, secret->size, token))
		return fail(invocation, "DOM-G011", "invalid secret",
			"pass only the part after the colon: `cut -d: -f2 FILE | domctl ... --secret-file -`",
			"the file has a whole token, NAME:SECRET");
	return EXIT_OK;
}

int secret_hash(const struct invocation *invocation, const struct secret_text *text, struct new_secret *secret)
{
	return hash(invocation, bytes_of(text->line, text->size), PASSWORD_ITERATIONS_CHOSEN, secret);
}

int secret_obtain(const struct invocation *invocation, const char *token, struct new_secret *secret)
{
	const char *path = flag_text(invocation, "secret-file");
	struct secret_text text = { 0 };

	*secret = (struct new_secret){ 0 };
	if (path == NULL)
		return generate(invocation, secret);
	int code = secret_read(invocation, path, token, &text);
	if (code == EXIT_OK)
		code = secret_hash(invocation, &text, secret);
	password_wipe(&text, sizeof(text));
	return code;
}
