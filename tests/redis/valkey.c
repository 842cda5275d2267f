/* See valkey.h. */
#define _GNU_SOURCE /* memmem */
#include "tests/redis/valkey.h"

#include <strings.h>

static const struct valkey_change changes[] = {
	{ NULL, "script: on @user_script", ", on @user_script", false, "a script's error has no SHA-1" },
	{ NULL, " command from script", " Redis command from script", false, "the arity error does not name Redis" },
	{ NULL, "Unknown command called", "Unknown Redis command called", false, "nor does an unknown command's" },
	{ NULL, "for this call", "for this redis lib call", false, "nor does that of an empty redis.call()" },
	{ NULL, "Could not find scripting engine", "Unexpected engine", false, "engines are modules" },
	{ NULL, "-NOSCRIPT ", "-NOSCRIPT ", false, "NOSCRIPT does not suggest EVAL" },
	{ "GETEX", "-ERR ", "$-1\r\n", false, "GETEX checks the TTL of an absent key" },
	{ "GETEX", "-ERR ", "_\r\n", false, "GETEX checks the TTL of an absent key (RESP3)" },
	{ "MULTI", "not allowed inside a transaction", "can not be nested", true, "MULTI aborts a transaction" },
	{ "WATCH", "not allowed inside a transaction", "inside MULTI", true, "WATCH aborts a transaction" },
	{ "", "invalid cursor", "", false, "SCAN refuses an empty cursor" },
	{ " 1", "", "invalid cursor", false, "SCAN accepts a space before the cursor" },
	{ "GETKEYS", "Invalid number of arguments", "wrong number of arguments", false,
		"COMMAND has another error text" },
	{ "SETNAME", "+OK", "cannot contain spaces", true, "a client name is checked only up to a NUL" },
	{ NULL, "+OK", "unbalanced quotes", true, "an inline command may go on after a closing quote" },
};

static bool contains(struct bytes reply, const char *part)
{
	return reply.size > 0 && memmem(reply.data, reply.size, part, strlen(part)) != NULL;
}

static bool has_word(const struct step *step, const char *word)
{
	for (size_t i = 0; i < step->word_count; i++)
		if (step->words[i].size == strlen(word) && strncasecmp(step->words[i].data, word, strlen(word)) == 0)
			return true;
	return false;
}

const struct valkey_change *valkey_change_find(const struct step *step, struct bytes valkey, struct bytes redis)
{
	for (size_t i = 0; i < sizeof(changes) / sizeof(changes[0]); i++)
		if ((!changes[i].word || has_word(step, changes[i].word)) && contains(valkey, changes[i].valkey) &&
			contains(redis, changes[i].redis))
			return &changes[i];
	return NULL;
}

bool valkey_may_skip_set(const struct script *script, size_t end)
{
	for (const struct step *step = script->steps; step < script->steps + end; step++)
		if (has_word(step, "SET") && (has_word(step, "EXAT") || has_word(step, "PXAT")) &&
			(has_word(step, "1") || has_word(step, "1000000000")))
			return true;
	return false;
}

void valkey_changes_print(FILE *out)
{
	for (size_t i = 0; i < sizeof(changes) / sizeof(changes[0]); i++)
		fprintf(out, "%-12s %s\n", "(Valkey)", changes[i].reason);
	fprintf(out, "%-12s %s\n", "(Valkey)", "WATCH of an absent key ignores a SET whose time has passed");
}
