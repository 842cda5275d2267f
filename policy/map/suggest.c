/* Compares the most specific word of a selector (a place's last component, a tag's value) with every such word in the
 * cluster. That finds typos, missing or wrong parents ("de", "eu/eu-west-1") and tags confused with places. */
#include "policy/map/suggest.h"

#include <string.h>

/* Shorter words one edit apart are usually different things: "uk" and "us", "de" and "se", zones "a" and "b". */
enum { TYPO_SIZE_MIN = 4 };

enum similarity { DIFFERENT, ABBREVIATED, MISTYPED, SAME };

struct search {
	const struct place *written;
	const char *word;
	enum similarity best;
	struct place *suggestion;
};

/* Copies a word, up to any "=", in lower case and without punctuation. Returns its size. */
static size_t normalize(const char *word, char out[TEXT_WORD_MAX + 1])
{
	size_t size = 0;
	for (; *word && *word != '=' && size < TEXT_WORD_MAX; word++)
		if (!strchr("-_.", *word))
			out[size++] = (char)(*word >= 'A' && *word <= 'Z' ? *word - 'A' + 'a' : *word);
	out[size] = '\0';
	return size;
}

static enum similarity compare(const char *written, const char *known)
{
	char a[TEXT_WORD_MAX + 1], b[TEXT_WORD_MAX + 1];
	size_t a_size = normalize(written, a), b_size = normalize(known, b), distance = text_distance(a, b);

	if (distance == 0)
		return SAME;
	if (distance == 1 && (a_size >= TYPO_SIZE_MIN || b_size >= TYPO_SIZE_MIN))
		return MISTYPED;
	/* "us-east" for "us-east-1" and "europe" for "eu", but not "us-west-2" for "us". */
	bool shortened = a_size >= TYPO_SIZE_MIN && strncmp(a, b, a_size) == 0;
	bool spelled_out = b_size > 1 && strncmp(a, b, b_size) == 0 && !strchr(written, '-');
	return shortened || spelled_out ? ABBREVIATED : DIFFERENT;
}

static void consider(struct search *search, const char *word, const char *candidate)
{
	enum similarity similarity = compare(search->word, word);
	if (similarity <= search->best)
		return;
	search->best = similarity;
	memcpy(search->suggestion->text, candidate, strlen(candidate) + 1);
}

static size_t size_without_number(const char *word)
{
	size_t size = strlen(word);
	while (size > 0 && word[size - 1] >= '0' && word[size - 1] <= '9')
		size--;
	return size;
}

/* "eu/uk/eu-west-2" is no typo of "eu/ie/eu-west-1": both the parent and the number differ. */
static bool is_another_place(const struct place *written, const struct place *known)
{
	const char *a = place_last(written), *b = place_last(known);
	const size_t stem = size_without_number(a);
	const unsigned depth = place_depth(written);
	if (depth < 2 || depth != place_depth(known) || strcmp(a, b) == 0)
		return false;
	const struct place parent = place_prefix(written, depth - 1);
	return !place_within(known, parent.text) && stem == size_without_number(b) && strncmp(a, b, stem) == 0;
}

static void consider_place(struct search *search, const struct place *place, unsigned first_depth)
{
	for (unsigned depth = first_depth; depth <= place_depth(place); depth++) {
		struct place prefix = place_prefix(place, depth);
		if (!is_another_place(search->written, &prefix))
			consider(search, place_last(&prefix), prefix.text);
	}
}

bool selector_suggest(const struct cluster_map *map, const struct selector *selector, struct place *suggestion)
{
	struct place written = { 0 };
	memcpy(written.text, selector->text, strlen(selector->text));
	const char *tag_value = strchr(written.text, '=');
	const struct map_region *inside = map_region_of(map, &written);
	struct search search = { &written, tag_value ? tag_value + 1 : place_last(&written), DIFFERENT, suggestion };

	for (uint32_t i = 0; !inside && i < map->region_count; i++) {
		const struct site *site = &map->regions[i].site;
		for (unsigned j = 0; j < site->tag_count; j++) {
			const char *value = strchr(site->tags[j], '=');
			if (value && (!tag_value || compare(written.text, site->tags[j]) != DIFFERENT))
				consider(&search, value + 1, site->tags[j]);
		}
		consider_place(&search, &site->place, 1);
	}
	/* Zones and nodes: only those of the selector's region, if it names one. */
	for (uint32_t i = 0; i < map->node_count; i++) {
		const struct place *place = &map->nodes[i].place;
		if (!inside || place_within(place, inside->site.place.text))
			consider_place(&search, place, place_depth(place) - 1);
	}
	return search.best != DIFFERENT;
}
