/* tests/redis/grammar.c: see tests/redis/grammar.h. A form is a command as its manual page has it; each $word stands
 * for what `kinds` says. Keys are few, so that commands meet what others left. Values that a clock has to do with lie
 * either far ahead or in the past, so that no answer depends on how fast a script is played. */
#include "tests/redis/grammar.h"

#include <assert.h>
#include <ctype.h>

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))
enum { STEPS_MIN = 20, LONG_VALUE_MAX = 10000, VALUE_MAX = 40, INLINE_WORDS_MAX = 6 };

struct form {
	uint32_t weight;
	const char *text;
};
static const struct form forms[] = {
	{ 60, "GET $key" },
	{ 60, "SET $key $value" },
	{ 20, "SET $key $number" },
	{ 40, "SET $key $step" },
	{ 60, "SET $key $value $set" },
	{ 40, "SET $key $value $set $set" },
	{ 10, "SET $key $value $set $set $set" },
	{ 10, "SETNX $key $value" },
	{ 10, "SETEX $key $seconds $value" },
	{ 10, "PSETEX $key $ms $value" },
	{ 10, "GETSET $key $value" },
	{ 15, "GETDEL $key" },
	{ 5, "GETEX $key" },
	{ 20, "GETEX $key $getex" },
	{ 5, "GETEX $key $getex $getex" },
	{ 10, "MGET $keys" },
	{ 15, "MSET $pairs" },
	{ 10, "MSETNX $pairs" },
	{ 15, "INCR $key" },
	{ 10, "DECR $key" },
	{ 15, "INCRBY $key $step" },
	{ 15, "DECRBY $key $step" },
	{ 25, "INCRBYFLOAT $key $fraction" },
	{ 20, "APPEND $key $value" },
	{ 15, "STRLEN $key" },
	{ 20, "GETRANGE $key $index $index" },
	{ 5, "SUBSTR $key $index $index" },
	{ 20, "SETRANGE $key $offset $value" },
	{ 20, "SETBIT $key $bit $one" },
	{ 15, "GETBIT $key $bit" },
	{ 3, "SET {t}long $long" },
	{ 3, "APPEND {t}long $long" },
	{ 3, "GETRANGE {t}long $index $index" },
	{ 3, "MGET {t}long $key" },
	{ 15, "LCS $key $key" },
	{ 10, "LCS $key $key $lcs" },
	{ 10, "LCS $key $key IDX $lcs $lcs" },
	{ 15, "DEL $keys" },
	{ 10, "UNLINK $keys" },
	{ 10, "EXISTS $keys" },
	{ 5, "TOUCH $keys" },
	{ 10, "TYPE $key" },
	{ 20, "RENAME $key $key" },
	{ 10, "RENAMENX $key $key" },
	{ 15, "COPY $key $key" },
	{ 10, "COPY $key $key REPLACE" },
	{ 3, "COPY $key $key DB 0 REPLACE" },
	{ 20, "TTL $key" },
	{ 20, "PTTL $key" },
	{ 20, "EXPIRETIME $key" },
	{ 20, "PEXPIRETIME $key" },
	{ 15, "PERSIST $key" },
	{ 15, "EXPIRE $key $seconds" },
	{ 15, "PEXPIRE $key $ms" },
	{ 15, "EXPIREAT $key $second" },
	{ 15, "PEXPIREAT $key $instant" },
	{ 15, "EXPIRE $key $ahead $when" },
	{ 5, "PEXPIRE $key $ahead000 $when" },
	{ 15, "PEXPIREAT $key $instant $when" },
	{ 5, "EXPIREAT $key $second $when $when" },
	{ 4, "KEYS \"{t}$pattern\"" },
	{ 4, "SCAN 0 MATCH \"{t}$pattern\" COUNT 1000" },
	{ 2, "SCAN 0 TYPE string MATCH {t}* COUNT 100" },
	{ 1, "SCAN $cursor MATCH {t}* COUNT $index" },
	{ 1, "RANDOMKEY" },
	{ 1, "DBSIZE" },
	{ 1, "TIME" },
	{ 2, "PING" },
	{ 2, "PING $value" },
	{ 2, "ECHO $value" },
	{ 1, "SELECT 0" },
	{ 1, "SELECT $database" },
	{ 2, "UNWATCH" },
	{ 1, "RESET" },
	{ 1, "HELLO $one" },
	{ 1, "CLIENT SETNAME $value" },
	{ 1, "CLIENT GETNAME" },
	{ 8, "EVAL \"return redis.pcall(unpack(ARGV))\" 0 $called" },
	{ 2, "EVAL_RO \"redis.setresp(3) return {redis.pcall(unpack(ARGV))}\" 0 $called" },
	{ 4, "EVAL \"redis.call('append',KEYS[1],ARGV[1]) return redis.call('incr',KEYS[2])\" 2 $key $key $step" },
	{ 4, "EVAL \"return redis.call('get',KEYS[1])==ARGV[1] and redis.call('del',KEYS[1])\" 1 $key $step" },
	{ 15, "MULTI" },
	{ 15, "WATCH $key" },
};
/* Inside MULTI, in place of a form, per million. */
enum { EXEC_CHANCE = 200000, DISCARD_CHANCE = 20000 };

/* Words that a kind may be; "" is the empty word, a word may consist of several. */
#define WORDS(name, ...) static const char *const name[] = { __VA_ARGS__ }
WORDS(keys, "a", "b", "c", "d", "e", "", "a key", "\\x00\\xff\\r\\n", "*?[a]", "ab");
WORDS(numbers, "0", "1", "-1", "7", "10", "42", "-100", "99999", "4294967296", "9223372036854775806",
	"9223372036854775807", "-9223372036854775807", "-9223372036854775808", "9223372036854775808",
	"18446744073709551616", "+1", "01", "-0", "\" 1\"", "\"1 \"", "1.0", "1e2", "0x10", "abc", "\"\"");
WORDS(floats, "0", "1", "-1", "0.1", "0.5", "-3.25", "1e2", "5.0e3", "1.5e-5", "3.0000000000000000001", "1e17",
	"123456789.123456789", "-0.0", "1e400", "1e5000", "inf", "-inf", "+Infinity", "nan", "0x1p3", "\" 1\"",
	"\"1 \"", "1,5", "abc", "\"\"");
WORDS(steps, "0", "1", "2", "-3", "100", "$number");
WORDS(fractions, "0.1", "2.5", "-3.25", "10", "1e2", "$float");
WORDS(indexes, "0", "1", "2", "3", "5", "10", "39", "2000", "-1", "-2", "-3", "-10", "-5000", "9223372036854775807",
	"-9223372036854775808", "9223372036854775808", "x");
WORDS(offsets, "0", "1", "2", "5", "17", "100", "300", "-1", "536870912", "9223372036854775807", "9223372036854775808",
	"x");
WORDS(bits, "0", "1", "7", "8", "9", "31", "100", "1000", "4294967296", "-1", "9223372036854775807", "x", "01");
WORDS(ones, "0", "1", "0", "1", "0", "1", "2", "-1", "x");
WORDS(seconds_ahead, "100", "1000", "5000000", "100", "1000", "0", "-1", "-9223372036854775808", "9223372036854775807",
	"9223372036854775", "1.5", "x");
WORDS(ms_ahead, "100000", "1000500", "1000499", "5000000000", "0", "-1", "9223372036854775807", "-9223372036854775808",
	"x");
WORDS(calendar_seconds, "4102444800", "4102444801", "5000000000", "4102444800", "1", "1000000000", "0", "-1",
	"9223372036854775807", "x");
WORDS(calendar_ms, "4102444800000", "4102444800499", "4102444800500", "4102444801999", "5000000000000", "1", "0", "-1",
	"9223372036854775808", "x");
WORDS(cursors, "0", "abc", "\" 1\"", "1x", "\"\"");
WORDS(databases, "0", "-1", "99999", "abc", "\"\"");
WORDS(when, "NX", "XX", "GT", "LT", "nx", "gt", "KEEPTTL");
WORDS(set, "NX", "XX", "GET", "KEEPTTL", "EX $seconds", "PX $ms", "EXAT $second", "PXAT $instant", "get", "Xx",
	"PERSIST", "EX", "NX GET");
WORDS(getex, "EX $seconds", "PX $ms", "EXAT $second", "PXAT $instant", "PERSIST", "persist", "KEEPTTL");
WORDS(lcs, "LEN", "IDX", "MINMATCHLEN $index", "WITHMATCHLEN", "withmatchlen", "LEN IDX", "x");
/* Commands for a Lua script to call. None has a reply that depends on the clock. */
WORDS(called, "GET $key", "SET $key $value $set", "MGET $keys", "MSET $pairs", "DEL $keys", "INCRBY $key $step",
	"INCRBYFLOAT $key $fraction", "RENAME $key $key", "PEXPIREAT $key $instant", "TYPE $key",
	"SETRANGE $key $offset $value");
WORDS(patterns, "*", "?", "a*", "[a-c]", "[^a]", "\\x00*", "\\\\*\\\\?*", "[c-a]", "*b", "??", "[", "nothing", "");
WORDS(one_key, "\"{t}$name\"");
WORDS(some_keys, "$key", "$key $key", "$key $key $key", "$key $key $key $key");
WORDS(some_pairs, "$key $value", "$key $value $key $number", "$key $value $key $value $key $value");

static const struct kind {
	const char *name;
	const char *const *words;
	size_t count;
} kinds[] = {
#define KIND(name, words)                                                                                              \
	{                                                                                                              \
		name, words, COUNT(words)                                                                              \
	}
	KIND("name", keys),
	KIND("key", one_key),
	KIND("keys", some_keys),
	KIND("pairs", some_pairs),
	KIND("number", numbers),
	KIND("float", floats),
	KIND("step", steps),
	KIND("fraction", fractions),
	KIND("index", indexes),
	KIND("offset", offsets),
	KIND("bit", bits),
	KIND("one", ones),
	KIND("seconds", seconds_ahead),
	KIND("ms", ms_ahead),
	KIND("second", calendar_seconds),
	KIND("instant", calendar_ms),
	KIND("cursor", cursors),
	KIND("database", databases),
	KIND("when", when),
	KIND("set", set),
	KIND("getex", getex),
	KIND("lcs", lcs),
	KIND("pattern", patterns),
	KIND("called", called),
};

/* --- from forms to steps ------------------------------------------------------------------------------ */

struct line_text {
	char data[1 << 16];
	size_t size;
};

static void put(struct line_text *text, const char *data, size_t size)
{
	if (size < sizeof(text->data) - text->size) {
		memcpy(text->data + text->size, data, size);
		text->size += size;
	}
	text->data[text->size] = '\0';
}

static void put_value(struct prng *prng, struct line_text *text, uint64_t size_max)
{
	static const char letters[] = "abcab01 ";
	char escaped[8];
	bool binary = prng_chance(prng, 200000);
	uint64_t size = prng_below(prng, size_max);
	put(text, "\"", 1);
	for (uint64_t i = 0; i < size; i++)
		if (binary)
			put(text, escaped,
				(size_t)snprintf(escaped, sizeof(escaped), "\\x%02x", (unsigned)prng_below(prng, 256)));
		else
			put(text, &letters[prng_below(prng, sizeof(letters) - 1)], 1);
	put(text, "\"", 1);
}

/* Seconds, never the same twice: which of two lives is the longer must not depend on when their commands came. */
static void put_ahead(struct prng *prng, struct line_text *text)
{
	char digits[24];
	put(text, digits,
		(size_t)snprintf(digits, sizeof(digits), "%u", 1000 + (unsigned)prng_below(prng, 1000000000)));
}

static void expand(struct prng *prng, const char *form, struct line_text *text)
{
	while (*form != '\0') {
		size_t plain = strcspn(form, "$"), size = 0;
		put(text, form, plain);
		form += plain;
		if (*form == '\0')
			return;
		for (form++; islower((unsigned char)form[size]); size++)
			;
		const struct kind *kind = NULL;
		for (size_t i = 0; i < COUNT(kinds); i++)
			if (bytes_equal(bytes_text(kinds[i].name), bytes_of(form, size)))
				kind = &kinds[i];
		if (kind)
			expand(prng, kind->words[prng_below(prng, kind->count)], text);
		else if (bytes_equal(bytes_text("ahead"), bytes_of(form, size)))
			put_ahead(prng, text);
		else
			put_value(prng, text,
				bytes_equal(bytes_text("long"), bytes_of(form, size)) ? LONG_VALUE_MAX : VALUE_MAX);
		form += size;
	}
}

static bool about_all_keys(const char *form)
{
	static const char *const commands[] = { "KEYS", "SCAN", "DBSIZE", "RANDOMKEY" };
	for (size_t i = 0; i < COUNT(commands); i++)
		if (bytes_starts_with(bytes_text(form), bytes_text(commands[i])))
			return true;
	return false;
}

static const char *choose_form(struct prng *prng, bool *queueing)
{
	uint32_t total = 0;
	if (*queueing && prng_chance(prng, EXEC_CHANCE + DISCARD_CHANCE)) {
		*queueing = false;
		return prng_below(prng, EXEC_CHANCE + DISCARD_CHANCE) < EXEC_CHANCE ? "EXEC" : "DISCARD";
	}
	for (size_t i = 0; i < COUNT(forms); i++)
		total += forms[i].weight;
	uint64_t at = prng_below(prng, total);
	const struct form *form = forms;
	while (at >= form->weight)
		at -= form++->weight;
	if (*queueing && about_all_keys(form->text))
		return "GET $key";
	*queueing |= strcmp(form->text, "MULTI") == 0;
	return form->text;
}

/* What a client gets wrong: a word too few or too many, an argument of another kind. Never a key: it would be one that
 * other scripts have too. */
static void spoil(struct prng *prng, struct script *script, struct step *step)
{
	static const char *const odd[] = { "abc", "1.5", "-1", "9223372036854775808", "NX", "\xff" };
	struct bytes word = script_word(script, bytes_text(odd[prng_below(prng, COUNT(odd))]));
	size_t last = step->word_count - 1U;
	/* The grammar relies on the end of a transaction; HELLO's error has such a word in its midst. */
	if (step_is(step, "EXEC") || step_is(step, "DISCARD") || step_is(step, "HELLO"))
		return;
	switch (prng_below(prng, 3)) {
	case 0:
		step->word_count = (uint8_t)(last > 0 ? last : 1);
		break;
	case 1:
		if (step->word_count < WORDS_MAX)
			step->words[step->word_count++] = bytes_text("{t}a"); /* to some commands a key */
		break;
	default:
		if (last >= 2 && !bytes_starts_with(step->words[last], bytes_text("{t}")))
			step->words[last] = word;
	}
}

/* After the last step, a WATCH: the key is set and deleted again, by either client. */
static void come_and_go(struct prng *prng, struct script *script, bool with_other)
{
	const struct step *watch = &script->steps[script->count - 1];
	struct step *put = &script->steps[script->count++], *removal = &script->steps[script->count++];
	*put = *watch;
	put->other = with_other && prng_chance(prng, 500000);
	*removal = *put;
	put->words[0] = bytes_text("SET");
	put->words[2] = bytes_text("passing");
	put->word_count = 3;
	removal->words[0] = bytes_text("DEL");
}

void grammar_script(struct prng *prng, struct script *script)
{
	struct line_text text;
	bool queueing[2] = { false }, with_other = prng_chance(prng, 250000);
	size_t count = STEPS_MIN + prng_below(prng, STEPS_MAX - STEPS_MIN - 4);

	script->count = script->room_used = 0;
	script->pipeline = 1 + (uint32_t)prng_below(prng, PIPELINE_MAX);
	if (prng_chance(prng, 500000))
		script_add(script, "HELLO 3");
	while (script->count < count) {
		bool other = with_other && prng_chance(prng, 150000);
		text.size = 0;
		expand(prng, choose_form(prng, &queueing[other]), &text);
		if (!script_add(script, text.data))
			break; /* no room is left */
		struct step *step = &script->steps[script->count - 1];
		step->other = other;
		if (step_is(step, "WATCH") && prng_chance(prng, 200000))
			come_and_go(prng, script, with_other);
		else if (prng_chance(prng, 30000))
			spoil(prng, script, step);
		step->in_line = step->word_count <= INLINE_WORDS_MAX && prng_chance(prng, 30000);
	}
	/* What is left shows once more what was there, and makes room. */
	text.size = 0;
	put(&text, "UNLINK {t}long", strlen("UNLINK {t}long"));
	for (size_t i = 0; i < COUNT(keys); i++) {
		put(&text, " \"{t}", 5);
		put(&text, keys[i], strlen(keys[i]));
		put(&text, "\"", 1);
	}
	script_add(script, "DISCARD");
	script_add(script, text.data);
	if (prng_chance(prng, 100000))
		script_add(script, "QUIT");
}
