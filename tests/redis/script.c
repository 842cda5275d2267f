/* tests/redis/script.c: see tests/redis/script.h. */
#include "tests/redis/script.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <strings.h>

#include "base/clock.h"

static const char other_mark[] = "other: ", inline_mark[] = "inline: ", raw_mark[] = "raw: ",
		  pipeline_mark[] = "pipeline: ", tag_mark[] = "{t}";

struct bytes script_word(struct script *script, struct bytes word)
{
	char *at = script->room + script->room_used;
	size_t free_size = SCRIPT_ROOM - script->room_used, size = word.size < free_size ? word.size : free_size;
	if (size > 0)
		memcpy(at, word.data, size);
	script->room_used += size;
	return bytes_of(at, size);
}

static unsigned digit_of(char digit)
{
	return (unsigned)(isdigit((unsigned char)digit) ? digit - '0' : tolower((unsigned char)digit) - 'a' + 10);
}

/* One character of a quoted word; returns what follows it. */
static const char *unescape(const char *at, char *out)
{
	static const char names[] = "nrtab", values[] = "\n\r\t\a\b";
	if (*at != '\\' || at[1] == '\0') {
		*out = *at;
		return at + 1;
	}
	if (at[1] == 'x' && isxdigit((unsigned char)at[2]) && isxdigit((unsigned char)at[3])) {
		*out = (char)(digit_of(at[2]) << 4 | digit_of(at[3]));
		return at + 4;
	}
	const char *name = strchr(names, at[1]);
	*out = name ? values[name - names] : at[1];
	return at + 2;
}

/* The next word of a line; false: there is none, or its quotes do not end. */
static bool word_parse(struct script *script, const char **line, struct bytes *word)
{
	const char *at = *line;
	char *out = script->room + script->room_used, *room_end = script->room + SCRIPT_ROOM;
	bool quoted = *at == '"';
	size_t size = 0;
	at += quoted;
	while (*at != '\0' && (quoted ? *at != '"' : *at != ' ') && out + size < room_end)
		at = quoted ? unescape(at, &out[size++]) : (out[size++] = *at, at + 1);
	if (quoted && *at++ != '"')
		return false;
	script->room_used += size;
	*word = bytes_of(out, size);
	*line = at + strspn(at, " ");
	return true;
}

static bool take_mark(const char **line, const char *mark)
{
	bool there = strncmp(*line, mark, strlen(mark)) == 0;
	*line += there ? strlen(mark) : 0;
	return there;
}

bool script_add(struct script *script, const char *line)
{
	if (take_mark(&line, pipeline_mark)) {
		script->pipeline = (uint32_t)strtoul(line, NULL, 10);
		return script->pipeline >= 1 && script->pipeline <= PIPELINE_MAX;
	}
	if (script->count == STEPS_MAX)
		return false;
	struct step *step = &script->steps[script->count];
	*step = (struct step){ .other = take_mark(&line, other_mark) };
	step->in_line = take_mark(&line, inline_mark);
	step->raw = take_mark(&line, raw_mark);
	while (*line != '\0')
		if (step->word_count == WORDS_MAX || !word_parse(script, &line, &step->words[step->word_count++]))
			return false;
	script->count += step->word_count > 0;
	return step->word_count > 0;
}

void script_copy(struct script *to, const struct script *from, size_t first_left_out, size_t left_out)
{
	to->count = to->room_used = 0;
	to->pipeline = from->pipeline;
	for (size_t i = 0; i < from->count; i++)
		if (i < first_left_out || i >= first_left_out + left_out)
			to->steps[to->count++] = from->steps[i];
}

static bool plain(struct bytes word)
{
	const char *data = word.data;
	for (size_t i = 0; i < word.size; i++)
		if (data[i] <= ' ' || data[i] > '~' || strchr("\"'\\", data[i]))
			return false;
	return word.size > 0;
}

static size_t quote(struct bytes word, char *out)
{
	static const char digits[] = "0123456789abcdef";
	size_t size = 0;
	if (plain(word)) {
		memcpy(out, word.data, word.size);
		return word.size;
	}
	out[size++] = '"';
	for (size_t i = 0; i < word.size; i++) {
		unsigned char byte = ((const unsigned char *)word.data)[i];
		if (byte == '"' || byte == '\\') {
			out[size++] = '\\';
			out[size++] = (char)byte;
		} else if (byte >= ' ' && byte <= '~') {
			out[size++] = (char)byte;
		} else {
			memcpy(&out[size], (char[]){ '\\', 'x', digits[byte >> 4], digits[byte & 15] }, 4);
			size += 4;
		}
	}
	out[size++] = '"';
	return size;
}

static void step_print(const struct step *step, FILE *out)
{
	enum { SHOWN_MAX = 200 };
	char text[4 * SHOWN_MAX + 2];
	fprintf(out, "%s%s", step->other ? other_mark : "", step->in_line ? inline_mark : step->raw ? raw_mark : "");
	for (size_t i = 0; i < step->word_count; i++) {
		struct bytes word = step->words[i];
		size_t shown = word.size < SHOWN_MAX ? word.size : SHOWN_MAX;
		fprintf(out, "%s%.*s", i ? " " : "", (int)quote(bytes_of(word.data, shown), text), text);
		if (shown < word.size)
			fprintf(out, "...(%zu bytes)", word.size);
	}
	fputc('\n', out);
}

void script_print(const struct script *script, FILE *out)
{
	if (script->pipeline > 1)
		fprintf(out, "%s%u\n", pipeline_mark, script->pipeline);
	for (size_t i = 0; i < script->count; i++)
		step_print(&script->steps[i], out);
}

static bool untagged;

void script_use_untagged_keys(void)
{
	untagged = true;
}

/* Microseconds at first and then counted, slower than they go by: the next run's are others too. */
uint64_t script_tag(void)
{
	static _Atomic uint64_t last;
	uint64_t none = 0;
	atomic_compare_exchange_strong(&last, &none, clock_wall_us());
	return ++last;
}

size_t step_encode(const struct step *step, uint64_t tag, char *out)
{
	if (step->raw) {
		memcpy(out, step->words[0].data, step->words[0].size);
		return step->words[0].size;
	}
	size_t size = step->in_line ? 0 : (size_t)sprintf(out, "*%u\r\n", step->word_count);
	for (size_t i = 0; i < step->word_count; i++) {
		struct bytes word = step->words[i];
		char head[24];
		size_t head_size = 0;
		if (bytes_starts_with(word, bytes_text(tag_mark))) {
			head_size =
				(size_t)snprintf(head, sizeof(head), untagged ? "<%" PRIx64 ">" : "{%" PRIx64 "}", tag);
			word = bytes_of((const char *)word.data + TAG_SIZE, word.size - TAG_SIZE);
		}
		if (step->in_line) {
			/* A quoted word has its quotes around all of it, so the tag goes behind the first. */
			char *at = out + size;
			size += quote(word, at);
			bool quoted = *at == '"';
			memmove(at + quoted + head_size, at + quoted, (size_t)(out + size - at) - quoted);
			memcpy(at + quoted, head, head_size);
			size += head_size;
			out[size++] = i + 1 < step->word_count ? ' ' : '\r';
		} else {
			size += (size_t)sprintf(
				out + size, "$%zu\r\n%.*s", head_size + word.size, (int)head_size, head);
			if (word.size > 0)
				memcpy(out + size, word.data, word.size);
			size += word.size;
			memcpy(out + size, "\r\n", 2);
			size += 2;
		}
	}
	if (step->in_line)
		out[size++] = '\n';
	return size;
}

bool step_is(const struct step *step, const char *command)
{
	return step->word_count > 0 && step->words[0].size == strlen(command) &&
	       strncasecmp(step->words[0].data, command, strlen(command)) == 0;
}
