/* Validates, compares, encodes and prints a policy's lists of selectors. Pure. */
#include "policy/rules_internal.h"

bool selector_valid(const struct selector *selector)
{
	struct selector parsed;
	if (!memchr(selector->text, 0, sizeof(selector->text)))
		return false;
	return selector_parse(selector->text, &parsed, NULL) && parsed.kind == selector->kind;
}

bool selectors_valid(const struct selectors *selectors)
{
	if (selectors->count > SELECTORS_MAX)
		return false;
	for (unsigned i = 0; i < selectors->count; i++)
		if (!selector_valid(&selectors->at[i]))
			return false;
	return true;
}

bool selectors_equal(const struct selectors *a, const struct selectors *b)
{
	if (a->count != b->count)
		return false;
	for (unsigned i = 0; i < a->count; i++)
		if (a->at[i].kind != b->at[i].kind || strcmp(a->at[i].text, b->at[i].text) != 0)
			return false;
	return true;
}

/* The kind follows from the text. Unused room stays zero, so equal policies are equal bytes in memory too. */
void selector_codec(struct codec codec, struct selector *selector)
{
	CODEC_TEXT(codec, selector->text);
	if (codec.in) {
		const struct selector unparsed = *selector;

		codec.in->bad |= !selector_parse(unparsed.text, selector, NULL);
	}
}

void selectors_codec(struct codec codec, struct selectors *selectors)
{
	CODEC_COUNT(codec, uint8_t, selectors->count, SELECTORS_MAX);
	for (unsigned i = 0; i < selectors->count; i++)
		selector_codec(codec, &selectors->at[i]);
}

void selectors_write(const struct selectors *selectors, struct text *text)
{
	text_add(text, "[");
	for (unsigned i = 0; i < selectors->count; i++) {
		const bool quoted = strchr(selectors->at[i].text, '*') || strchr(selectors->at[i].text, '=');

		text_add(text, i == 0 ? "" : ", ");
		text_add(text, quoted ? "\"" : "");
		text_add(text, selectors->at[i].text);
		text_add(text, quoted ? "\"" : "");
	}
	text_add(text, "]");
}

void selectors_describe(const char *before, const struct selectors *selectors, struct text *text)
{
	if (selectors->count == 0)
		return;
	text_add(text, before);
	for (unsigned i = 0; i < selectors->count; i++) {
		text_add(text, i > 0 ? ", " : "");
		text_add(text, selectors->at[i].text);
	}
}
