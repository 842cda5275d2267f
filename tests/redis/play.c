/* tests/redis/play.c: see tests/redis/play.h. */
#include "tests/redis/play.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#include "tests/redis/valkey.h"

const struct difference differences[] = {
	{ "",
		"errors end before words that the client sent, which may be keys; a key has at least one byte, others "
		"are not sent",
		LIKE_BYTES },
	{ "KEYS", "keys come in no order", LIKE_SET },
	{ "SCAN", "a cursor means something to its server alone; the keys that all of a scan yields are compared",
		LIKE_KIND },
	{ "RANDOMKEY", "any key of anybody", LIKE_KIND },
	{ "DBSIZE", "other scripts have keys too", LIKE_KIND },
	{ "MULTI",
		"KEYS, SCAN, DBSIZE and RANDOMKEY go through all shards, and are refused in a transaction: never sent "
		"there",
		LIKE_BYTES },
	{ "PEXPIREAT", "a date after the year 146,000 is kept as that year: none is sent", LIKE_BYTES },
	{ "LCS", "refuses what takes more than 16 MiB: long values are never compared", LIKE_BYTES },
	{ "TIME", "the clock goes on", LIKE_KIND },
	{ "HELLO", "names the server, its version and the connection", LIKE_KIND },
	{ "TTL", "the clock goes on", LIKE_SECONDS },
	{ "PTTL", "the clock goes on", LIKE_MS },
	{ "EXPIRETIME", "counted from when the command came, unless a date was given", LIKE_DATE },
	{ "PEXPIRETIME", "counted from when the command came, unless a date was given", LIKE_DATE_MS },
};
const size_t difference_count = sizeof(differences) / sizeof(differences[0]);

static enum likeness likeness_of(const struct step *step)
{
	for (size_t i = 0; i < difference_count; i++)
		if (step_is(step, differences[i].command))
			return differences[i].likeness;
	return LIKE_BYTES;
}

static struct bytes keep(struct bytes answer)
{
	void *copy = malloc(answer.size + 1);
	assert(copy);
	if (answer.size > 0)
		memcpy(copy, answer.data, answer.size);
	return bytes_of(copy, answer.size);
}

void finding_free(struct finding *finding)
{
	for (size_t i = 0; i < SIDES; i++)
		free((void *)(uintptr_t)finding->answers[i].data);
	*finding = (struct finding){ 0 };
}

/* --- one answer --------------------------------------------------------------------------------------- */

static bool valkey_explains(struct player *player, const struct step *step, struct bytes expected, struct bytes got)
{
	const struct valkey_change *change = player->valkey ? valkey_change_find(step, expected, got) : NULL;
	player->diverged |= change && change->diverges;
	return change != NULL;
}

/* What EXEC gives is compared command by command. */
static bool same_results(
	struct player *player, const struct script *script, bool other, struct bytes expected, struct bytes got)
{
	struct bytes(*results)[REPLY_ELEMENTS_MAX] = malloc(SIDES * sizeof(*results));
	assert(results);
	size_t count = reply_elements(expected, results[REFERENCE]);
	bool same = !reply_is_null(expected) && !reply_is_null(got) && count == player->queued_count[other] &&
		    count == reply_elements(got, results[JUDGED]);
	for (size_t i = 0; same && i < count; i++) {
		const struct step *step = &script->steps[player->queued[other][i]];
		same = reply_alike(results[REFERENCE][i], results[JUDGED][i], likeness_of(step)) ||
		       valkey_explains(player, step, results[REFERENCE][i], results[JUDGED][i]);
	}
	free(results);
	return same;
}

static bool answers_alike(
	struct player *player, const struct script *script, size_t at, struct bytes expected, struct bytes got)
{
	const struct step *step = &script->steps[at];
	size_t *queued_count = &player->queued_count[step->other];
	bool queued = bytes_equal(expected, bytes_text("+QUEUED\r\n"));
	bool same = reply_alike(expected, got, queued ? LIKE_BYTES : likeness_of(step));

	if (queued)
		player->queued[step->other][(*queued_count)++] = at;
	else if (step_is(step, "EXEC") && !same && player->valkey && reply_is_null(got) &&
		 valkey_may_skip_set(script, at))
		same = player->diverged = true;
	else if (step_is(step, "EXEC") && !same && expected.size > 0 && got.size > 0)
		same = same_results(player, script, step->other, expected, got);
	else if (!same)
		same = valkey_explains(player, step, expected, got);
	if (step_is(step, "MULTI") && !reply_is_error(expected))
		*queued_count = 0;
	return same;
}

static struct bytes tell_lie(const struct player *player, const struct step *step, struct bytes answer, char lie[32])
{
	long long number = answer.size > 0 && *(const char *)answer.data == ':'
				   ? strtoll((const char *)answer.data + 1, NULL, 10)
				   : 0;
	if (player->lie == NULL || !step_is(step, player->lie) || number <= 20)
		return answer;
	return bytes_of(lie, (size_t)snprintf(lie, 32, ":%lld\r\n", number - 1));
}

/* --- SCAN: from its first answer to its last ---------------------------------------------------------- */

static bool scan_began(struct bytes answer)
{
	return bytes_starts_with(answer, bytes_text("*2\r\n"));
}

/* Goes on from the answer that the line has; the keys of all answers as one answer, of the caller. */
static struct bytes scan_on(struct player *player, const struct step *first, uint64_t tag, struct line *line)
{
	enum { TURNS_MAX = 100000, HEAD_SIZE = 13 };
	struct bytes parts[2], *keys = calloc(REPLY_ELEMENTS_MAX, sizeof(*keys));
	struct step step = *first;
	char *all = NULL, cursor[32] = "", head[HEAD_SIZE + 1];
	size_t size = 0, count = 0;
	FILE *out = open_memstream(&all, &size);
	assert(keys);
	assert(out);
	fprintf(out, "%*s", HEAD_SIZE, "");
	for (unsigned turn = 0; turn < TURNS_MAX && scan_began(line_answer(line, 0)); turn++) {
		reply_elements(line_answer(line, 0), parts);
		size_t key_count = reply_elements(parts[1], keys);
		for (size_t i = 0; i < key_count; i++)
			fwrite(keys[i].data, 1, keys[i].size, out);
		count += key_count;
		snprintf(cursor, sizeof(cursor), "%.*s", (int)reply_text(parts[0]).size,
			(const char *)reply_text(parts[0]).data);
		if (strcmp(cursor, "0") == 0)
			break;
		step.words[1] = bytes_text(cursor);
		lines_ask(&line, 1, bytes_of(player->out, step_encode(&step, tag, player->out)), 1);
	}
	fclose(out);
	free(keys);
	snprintf(head, sizeof(head), "*%0*zu\r\n", HEAD_SIZE - 3, count);
	memcpy(all, head, HEAD_SIZE);
	return bytes_of(all, size);
}

/* --- the whole script --------------------------------------------------------------------------------- */

/* How many steps from `first` on are sent at once: by one client, and a scan alone. */
static size_t batch_of(const struct script *script, size_t first)
{
	size_t count = 1;
	if (step_is(&script->steps[first], "SCAN"))
		return 1;
	while (count < script->pipeline && first + count < script->count &&
		script->steps[first + count].other == script->steps[first].other &&
		!step_is(&script->steps[first + count], "SCAN"))
		count++;
	return count;
}

/* True: all answers are alike. */
static bool play_batch(struct player *player, const struct script *script, uint64_t tag, size_t first, size_t count,
	struct finding *finding)
{
	const struct step *steps = &script->steps[first];
	struct line *lines[SIDES] = { &player->lines[steps->other][REFERENCE], &player->lines[steps->other][JUDGED] };
	size_t size = 0;
	for (size_t i = 0; i < count; i++)
		size += step_encode(&steps[i], tag, player->out + size);
	lines_ask(lines, SIDES, bytes_of(player->out, size), count);
	if (step_is(steps, "SCAN") && scan_began(line_answer(lines[REFERENCE], 0)) &&
		scan_began(line_answer(lines[JUDGED], 0))) {
		for (size_t i = 0; i < SIDES; i++)
			finding->answers[i] = scan_on(player, steps, tag, lines[i]);
		finding->step = first;
		return reply_alike(finding->answers[REFERENCE], finding->answers[JUDGED], LIKE_SCAN);
	}
	for (size_t i = 0; i < count && !player->diverged; i++) {
		char lie[32];
		struct bytes expected = line_answer(lines[REFERENCE], i),
			     got = tell_lie(player, &steps[i], line_answer(lines[JUDGED], i), lie);
		if (!answers_alike(player, script, first + i, expected, got)) {
			*finding = (struct finding){ .step = first + i, .answers = { keep(expected), keep(got) } };
			return false;
		}
	}
	return true;
}

enum outcome play(struct player *player, const struct script *script, struct finding *finding)
{
	uint64_t tag = script_tag();
	enum outcome outcome = ALIKE;
	player->queued_count[0] = player->queued_count[1] = 0;
	player->diverged = false;
	for (size_t i = 0; i < 2 * SIDES; i++)
		if (!line_open(&player->lines[i / SIDES][i % SIDES], player->addresses[i / SIDES][i % SIDES]))
			outcome = UNREACHABLE;
	for (size_t first = 0, count; outcome == ALIKE && !player->diverged && first < script->count; first += count) {
		count = batch_of(script, first);
		*finding = (struct finding){ 0 };
		if (!play_batch(player, script, tag, first, count, finding))
			outcome = DIFFERENT;
		else
			finding_free(finding);
	}
	for (size_t i = 0; i < 2 * SIDES; i++)
		line_close(&player->lines[i / SIDES][i % SIDES]);
	return outcome;
}
