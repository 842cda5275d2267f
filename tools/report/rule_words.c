/* See rule_words.h. */
#include "tools/report/rule_words.h"

#include <string.h>

#include "tools/report/country.h"
#include "tools/report/report.h"

/* A selector that is narrower than its country must not read as the whole country. */
static json_t *selector_in_words(const struct selector *selector)
{
	const char *text = selector->text, *slash = strrchr(text, '/');
	const char *country = selector->kind == SELECTOR_PLACE ? country_of(text) : NULL;
	char parent[SELECTOR_TEXT_MAX];

	if (selector->kind == SELECTOR_ANY)
		return json_string("any location");
	if (selector->kind == SELECTOR_TAG)
		return json_sprintf("regions tagged %s", text);
	if (country == NULL)
		return json_string(text);
	snprintf(parent, sizeof(parent), "%.*s", slash != NULL ? (int)(slash - text) : 0, text);
	const bool is_whole = country_of(parent) != country && strlen(slash != NULL ? slash + 1 : text) == 2;

	return is_whole ? json_sprintf("%s (%s)", country, text) : json_sprintf("%s (%s)", text, country);
}

static json_t *places_in_words(const struct selectors *selectors)
{
	json_t *places = json_array();

	for (unsigned i = 0; i < selectors->count; i++)
		json_array_append_new(places, selector_in_words(&selectors->at[i]));
	json_t *words = selectors->count > 0 ? list_in_words(places) : json_string("nowhere");

	json_decref(places);
	return words;
}

/* Takes over `words`. */
static void add_sentence(json_t *sentences, const char *before, json_t *words, const char *after)
{
	json_array_append_new(sentences, json_sprintf("%s%s%s.", before, json_string_value(words), after));
	json_decref(words);
}

static json_t *retention_in_words(uint32_t retain_s)
{
	const uint32_t years = retain_whole_years(retain_s);

	return years != 0 ? json_sprintf("%u year%s", years, plural(years)) : duration_in_words(retain_s);
}

json_t *rule_in_words(const struct policy *rules, bool is_whole)
{
	json_t *sentences = json_array();

	add_sentence(sentences, "May be stored in: ", places_in_words(&rules->store_in), "");
	if (rules->never_in.count > 0)
		add_sentence(sentences, "Must never be stored in: ", places_in_words(&rules->never_in), "");
	add_sentence(sentences, "May be read from: ", places_in_words(&rules->read_from), "");
	add_sentence(sentences, "May be changed from: ", places_in_words(&rules->write_from), "");
	if (rules->transit == TRANSIT_ANY)
		append_text(sentences, "May pass through servers in any location, which do not store it.");
	if (rules->encrypted)
		append_text(sentences, "Must be encrypted on disk.");
	add_sentence(sentences, "Deleted data must leave the servers' disks within ",
		duration_in_words(rules->erase_within_s), "");
	if (rules->retain_s > 0)
		add_sentence(sentences, "Each item must be kept unchanged for ", retention_in_words(rules->retain_s),
			" after it was written, even if its erasure is requested");
	if (!is_whole)
		append_text(sentences, "Any rule on encryption, retention or logging is not on record for this time.");
	else if (rules->access_log_keep_s > 0)
		add_sentence(sentences, "Access is logged, and the log is kept for ",
			duration_in_words(rules->access_log_keep_s), "");
	else
		append_text(sentences, "Access is not logged.");
	return sentences;
}
