/* tests/redis/expiry.c: see tests/redis/expiry.h. All lives run at the same time, and the keys are looked at again and
 * again until all are gone that should be. */
#include "tests/redis/expiry.h"

#include <assert.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/clock.h"
#include "tests/redis/line.h"
#include "tests/redis/reply.h"
#include "tests/redis/script.h"

enum { LATE_MAX_MS = 3000, LOOK_MS = 2, LIFE_MIN_MS = 100, TRIES_MAX = 50, FOR_EVER = 0 };

/* The commands leave {t}N with a life of life_ms; N is the row. */
static const struct life {
	unsigned life_ms;
	const char *commands[3];
} lives[] = {
	{ 100, { "SET {t}0 v PX 100" } },
	{ 400, { "PSETEX {t}1 400 v" } },
	{ 200, { "SET {t}2 v", "PEXPIRE {t}2 200" } },
	{ 300, { "SET {t}3 v PX 100", "GETEX {t}3 PX 300" } },
	{ 150, { "SET {t}4 v PX 150", "APPEND {t}4 more" } },
	{ 150, { "SET {t}5 1 PX 150", "INCR {t}5" } },
	{ 150, { "SET {t}6 v PX 150", "SET {t}6 other KEEPTTL" } },
	{ 150, { "SET {t}7 v PX 150", "SETRANGE {t}7 3 abc" } },
	{ 250, { "SET {t}from v PX 250", "RENAME {t}from {t}8" } },
	{ 250, { "SET {t}copied v PX 250", "COPY {t}copied {t}9" } },
	{ 100, { "SET {t}10 v PX 300", "PEXPIRE {t}10 100 LT" } },
	{ FOR_EVER, { "SET {t}11 v PX 100", "SET {t}11 v" } },
	{ FOR_EVER, { "SET {t}12 v PX 100", "PERSIST {t}12" } },
	{ FOR_EVER, { "SET {t}13 v PX 100", "GETEX {t}13 PERSIST" } },
	{ FOR_EVER, { "SET {t}14 v PX 100", "GETSET {t}14 v" } },
	{ FOR_EVER, { "SET {t}15 v PX 100", "MSET {t}15 v" } },
	{ FOR_EVER, { "SET {t}16 v PX 100", "DEL {t}16", "APPEND {t}16 v" } },
	{ FOR_EVER, { "SET {t}17 v", "PEXPIRE {t}17 100 XX" } },
};
enum { LIVES = sizeof(lives) / sizeof(lives[0]) };

struct watched {
	uint64_t began_ns, set_ns; /* before the first command and after the last: the life began between them */
	bool gone;
};

static struct bytes ask(struct line *line, const char *command, uint64_t tag)
{
	static struct script script;
	static char out[SCRIPT_WIRE_MAX];
	script.count = script.room_used = 0;
	bool added = script_add(&script, command);
	assert(added);
	lines_ask(&line, 1, bytes_of(out, step_encode(&script.steps[0], tag, out)), 1);
	return line_answer(line, 0);
}

static bool complain(const char *address, const char *command, const char *what)
{
	printf("different: %s: %s\n    %s\n\n", address, command, what);
	return false;
}

/* One look at every key; `waiting`: some should go and have not. */
static bool look(const char *address, struct line *line, uint64_t tag, struct watched watched[LIVES], bool *waiting)
{
	struct bytes values[LIVES];
	char command[16 * LIVES] = "MGET";
	for (unsigned i = 0; i < LIVES; i++)
		snprintf(command + strlen(command), sizeof(command) - strlen(command), " {t}%u", i);
	uint64_t before_ns = clock_boot_ns();
	struct bytes answer = ask(line, command, tag);
	uint64_t after_ns = clock_boot_ns();
	if (!bytes_starts_with(answer, bytes_text("*18\r\n")))
		return complain(address, command, "no array of all values");
	reply_elements(answer, values);
	*waiting = false;
	for (unsigned i = 0; i < LIVES; i++) {
		const char *const *last = lives[i].commands;
		uint64_t life_ns = lives[i].life_ms * UINT64_C(1000000);
		bool there = reply_text(values[i]).size > 0;
		while (last < lives[i].commands + 2 && last[1])
			last++;
		if (!there && life_ns == FOR_EVER)
			return complain(address, *last, "the value is gone, and should stay");
		if (!there && !watched[i].gone && after_ns < watched[i].began_ns + life_ns)
			return complain(address, *last, "the value is gone before its time");
		if (there && watched[i].gone)
			return complain(address, *last, "the value is there again");
		if (there && life_ns != FOR_EVER &&
			before_ns > watched[i].set_ns + life_ns + LATE_MAX_MS * UINT64_C(1000000))
			return complain(address, *last, "the value outlives its time");
		watched[i].gone = !there;
		*waiting |= there && life_ns != FOR_EVER;
	}
	return true;
}

static bool in_time(const struct watched *watched)
{
	return watched->set_ns - watched->began_ns < (LIFE_MIN_MS - 1) * UINT64_C(1000000);
}

/* Anew if it took so long that the value of the first command may have ended before the last. */
static bool give_life(const char *address, struct line *line, uint64_t tag, unsigned row, struct watched *watched)
{
	const char *const *commands = lives[row].commands;
	char delete[16];
	snprintf(delete, sizeof(delete), "DEL {t}%u", row);
	for (unsigned tries = 0; tries < TRIES_MAX; tries++) {
		watched->began_ns = clock_boot_ns();
		for (unsigned k = 0; k < 3 && commands[k]; k++) {
			bool refused = reply_is_error(ask(line, commands[k], tag));
			watched->set_ns = clock_boot_ns();
			if (refused && in_time(watched))
				return complain(address, commands[k], "refused");
		}
		if (in_time(watched))
			return true;
		ask(line, delete, tag);
	}
	return complain(address, commands[0], "never answered within the shortest life");
}

bool expiry_check(const char *address)
{
	uint64_t tag = script_tag();
	static_assert(LIVES == 18, "look() awaits as many values");
	struct watched watched[LIVES] = { 0 };
	struct line line;
	bool waiting = true, right = line_open(&line, address) || complain(address, "", "not to be reached");
	for (unsigned i = 0; right && i < LIVES; i++)
		right = give_life(address, &line, tag, i, &watched[i]);
	while (right && waiting) {
		right = look(address, &line, tag, watched, &waiting);
		poll(NULL, 0, LOOK_MS);
	}
	if (right && !bytes_equal(ask(&line, "INCR {t}5", tag), bytes_text(":1\r\n")))
		right = complain(address, "INCR {t}5", "counts on from a value that is gone");
	if (right && !bytes_equal(ask(&line, "TTL {t}5", tag), bytes_text(":-1\r\n")))
		right = complain(address, "TTL {t}5", "the life of a value that is gone goes on");
	line_close(&line);
	return right;
}
