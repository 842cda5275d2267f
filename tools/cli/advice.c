/* See advice.h. */
#include "tools/cli/advice.h"

#include <string.h>

#include "base/text.h"

static bool consume(const char **at, const char *word)
{
	const bool found = strncmp(*at, word, strlen(word)) == 0;

	*at += found ? strlen(word) : 0;
	return found;
}

static bool ends_word(const char *at)
{
	return strchr(" `,;", *at) != NULL; /* Also at the end of the text. */
}

/* Consumes "--NAME" if the invocation has that switch. Another value may help with any other flag. */
static bool consume_given_switch(const struct invocation *invocation, const char **at)
{
	for (uint32_t i = 0; i < invocation->given_count; i++) {
		const struct flag *flag = invocation->given[i].flag;
		const char *end = *at;

		if (flag->kind == FLAG_SWITCH && consume(&end, "--") && consume(&end, flag->name) && ends_word(end)) {
			*at = end;
			return true;
		}
	}
	return false;
}

/* Consumes the invocation's command, in backquotes or not, with any switches that it was given. */
static bool consume_own_command(const struct invocation *invocation, const char **at)
{
	const struct command *command = invocation->command;
	const bool quoted = consume(at, "`");

	if (!consume(at, "domctl ") || !consume(at, command->noun) ||
		(command->verb != NULL && !(consume(at, " ") && consume(at, command->verb))))
		return false;
	for (const char *next = *at; consume(&next, " ") && consume_given_switch(invocation, &next);)
		*at = next;
	return !quoted || consume(at, "`");
}

static bool is_circular(const struct invocation *invocation, const char *at, const char *end)
{
	bool names_itself = false;

	if (consume(&at, "see ") || consume(&at, "run "))
		/* With arguments, such as `backup target list`, the same command may do something else. */
		names_itself = invocation->argument_count == 0 && consume_own_command(invocation, &at);
	else if (consume(&at, "pass ") || consume(&at, "add ") || consume(&at, "use "))
		names_itself = consume_given_switch(invocation, &at);
	return names_itself && (at == end || consume(&at, " to ") || consume(&at, " for ") || consume(&at, " if ") ||
				       consume(&at, ", and then "));
}

/* Returns the end of the clause, and sets *next to the start of the following one, or to the end of the text. */
static char *clause_end(char *clause, char **next)
{
	for (char *end = clause;; end++) {
		const char *after = end;

		if (*end == '\0' || consume(&after, "; or ") || consume(&after, "; ") || consume(&after, ", or ")) {
			*next = end + (after - end);
			return end;
		}
	}
}

void advice_remove_circular(const struct invocation *invocation, char *text)
{
	char *kept_end = NULL; /* Of the last clause that stays. */

	if (invocation == NULL || invocation->command == NULL)
		return;
	for (char *clause = text, *next; *clause != '\0';) {
		char *end = clause_end(clause, &next);

		if (!is_circular(invocation, clause, end)) {
			kept_end = end;
			clause = next;
			continue;
		}
		memmove(clause, next, strlen(next) + 1);
		if (*clause == '\0' && kept_end != NULL)
			*kept_end = '\0';
	}
}

struct shell_word shell_word(const char *argument)
{
	static const char plain[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-+.,:/@";
	const char *quote = argument[0] != '\0' && argument[strspn(argument, plain)] == '\0' ? "" : "'";
	struct shell_word word;
	struct text text;

	text_init(&text, word.text, sizeof(word.text));
	text_add(&text, quote);
	for (const char *at = argument; *at != '\0'; at++)
		text_add_bytes(&text, *at == '\'' ? bytes_text("'\\''") : bytes_of(at, 1));
	text_add(&text, quote);
	return word;
}
