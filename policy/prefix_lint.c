/* See policy/prefix_lint.h. */
#include "policy/prefix_lint.h"

#include <string.h>

enum position { AT_START = 1, INSIDE = 2, AT_END = 4, AT_EDGE = AT_START | AT_END, ANYWHERE = AT_EDGE | INSIDE };
enum { MARKS_MAX = 12, MARK_SIZE = 4, MESSAGE_SIZE = 96 };

static const struct pattern {
	enum position position;
	char marks[MARKS_MAX][MARK_SIZE]; /* UTF-8; ends with an empty string. */
	char reason[MESSAGE_SIZE], fix[MESSAGE_SIZE];
} patterns[] = {
	{ ANYWHERE, { "*" }, "'*' is a literal character, not a wildcard",
		"remove it: a prefix covers every key that starts with it, and \"\" covers all keys" },
	{ AT_EDGE, { "\u201c", "\u201d", "\u201e", "\u2018", "\u2019", "\u00ab", "\u00bb", "\"", "'", "`" },
		"the quotes are part of the prefix", "enclose the prefix in one pair of straight quotes (\")" },
	{ AT_START, { "^" }, "'^' is a literal character, not a regular expression", "remove it" },
	{ AT_END, { "%", "?", "...", "\u2026" }, "its ending is literal text, not a wildcard",
		"remove the ending: a prefix covers every key that starts with it" },
	{ ANYWHERE, { "${", "{{" }, "it contains an unexpanded template variable", "substitute the variable" },
	{ AT_EDGE, { " ", "\t", "\r", "\n" }, "leading or trailing whitespace is part of the prefix", "remove it" },
	{ ANYWHERE, { "\u00a0", "\u200b", "\u200e", "\u202f", "\ufeff", "\u2011", "\u2013", "\u2014" },
		"it contains an invisible character or a typographic dash", "type the prefix again" },
};

static bool contains(struct bytes prefix, const char *mark, enum position wanted)
{
	size_t size = strlen(mark);
	for (size_t at = 0; at + size <= prefix.size; at++) {
		unsigned position = INSIDE | (at == 0 ? AT_START : 0U) | (at + size == prefix.size ? AT_END : 0U);
		if ((position & wanted) && memcmp((const char *)prefix.data + at, mark, size) == 0)
			return true;
	}
	return false;
}

static const struct pattern *find_pattern(struct bytes prefix)
{
	for (size_t i = 0; i < sizeof(patterns) / sizeof(patterns[0]); i++)
		for (size_t j = 0; patterns[i].marks[j][0]; j++)
			if (contains(prefix, patterns[i].marks[j], patterns[i].position))
				return &patterns[i];
	return NULL;
}

const char *prefix_doubt(struct bytes prefix, const char **fix)
{
	const struct pattern *pattern = find_pattern(prefix);

	*fix = pattern ? pattern->fix : NULL;
	return pattern ? pattern->reason : NULL;
}

bool prefix_is_suspicious(struct bytes prefix, bool exact, struct flaw *flaw)
{
	const struct pattern *pattern = find_pattern(prefix);
	char escaped[128];
	struct text text;

	if (!pattern)
		return false;
	*flaw = (struct flaw){ 0 };
	text_escape(escaped, sizeof(escaped), prefix);
	text_init(&text, flaw->reason, sizeof(flaw->reason));
	if (exact) {
		text_add(&text, "exact binding: ");
	} else {
		text_add(&text, "binding \"");
		text_add(&text, escaped);
		text_add(&text, "\": ");
	}
	text_add(&text, pattern->reason);
	memcpy(flaw->cure, pattern->fix, sizeof(pattern->fix));
	return true;
}
