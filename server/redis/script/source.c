/* See server/redis/script/source.h. */
#include "server/redis/script/source.h"

/* Unlike the EVP functions, these load no configuration file or provider, which a confined worker could not do. */
#define OPENSSL_SUPPRESS_DEPRECATED
#include <openssl/sha.h>

#include "base/text.h"

struct script_sha script_sha_of(struct bytes source)
{
	uint8_t digest[SHA_DIGEST_LENGTH];
	struct script_sha sha;
	SHA_CTX context;

	SHA1_Init(&context);
	SHA1_Update(&context, source.data, source.size);
	SHA1_Final(digest, &context);
	hex_encode(sha.hex, sizeof(sha.hex), bytes_of(digest, sizeof(digest)));
	return sha;
}

bool script_sha_parse(struct bytes text, struct script_sha *sha)
{
	const char *digits = text.data;

	if (text.size != SCRIPT_SHA_SIZE)
		return false;
	for (size_t i = 0; i < SCRIPT_SHA_SIZE; i++)
		sha->hex[i] = (char)(digits[i] >= 'A' && digits[i] <= 'F' ? digits[i] - 'A' + 'a' : digits[i]);
	sha->hex[SCRIPT_SHA_SIZE] = '\0';
	return true;
}

static bool is(struct bytes word, const char *text)
{
	return bytes_equal(word, bytes_text(text));
}

static bool skip_prefix(struct bytes *text, const char *prefix)
{
	const size_t size = strlen(prefix);

	if (text->size < size || memcmp(text->data, prefix, size) != 0)
		return false;
	*text = bytes_of((const char *)text->data + size, text->size - size);
	return true;
}

/* Removes the next word from `rest`, with the separators before it. Empty at the end. */
static struct bytes next_word(struct bytes *rest, const char *separators)
{
	const char *at = rest->data, *end = at + rest->size;

	while (at < end && *at != '\0' && strchr(separators, *at))
		at++;
	const char *start = at;
	while (at < end && (*at == '\0' || !strchr(separators, *at)))
		at++;
	*rest = bytes_of(at, (size_t)(end - at));
	return bytes_of(start, (size_t)(at - start));
}

static bool parse_flags(struct bytes list, struct script_header *header, struct writer *error)
{
	for (struct bytes flag; (flag = next_word(&list, ",")).size > 0;) {
		if (is(flag, "no-writes")) {
			header->no_writes = true;
		} else if (!is(flag, "allow-oom") && !is(flag, "allow-stale") && !is(flag, "no-cluster") &&
			   !is(flag, "allow-cross-slot-keys")) {
			write_error_about(error, "ERR Unexpected flag in script shebang: ", flag, "");
			return false;
		}
	}
	return true;
}

bool script_header_parse(struct bytes source, struct script_header *header, struct writer *error)
{
	static const char spaces[] = " \t\r";
	struct bytes line = source;

	*header = (struct script_header){ 0 };
	if (!skip_prefix(&line, "#!"))
		return true;
	const char *newline = memchr(line.data, '\n', line.size);
	if (!newline) {
		write_error(error, "ERR Invalid script shebang");
		return false;
	}
	header->size = (size_t)(newline - (const char *)source.data);
	line.size = (size_t)(newline - (const char *)line.data);
	struct bytes word = next_word(&line, spaces);
	if (!is(word, "lua")) {
		write_error_about(error, "ERR Unexpected engine in script shebang: #!", word, "");
		return false;
	}
	while ((word = next_word(&line, spaces)).size > 0) {
		if (!skip_prefix(&word, "flags=")) {
			write_error_about(error, "ERR Unknown lua shebang option: ", word, "");
			return false;
		}
		if (!parse_flags(word, header, error))
			return false;
	}
	return true;
}
