/* tests/redis/script.h: commands for a server, as text and as bytes. One command a line, its words quoted as redis-cli
 * quotes them:
 *
 *   SET {t}a "\x00\xff"
 *   inline: GET {t}a          sent as typed text, not as an array
 *   other: SET {t}a 1         sent by a second client, when the first has its answers
 *   raw: "*1\r\n$x\r\n"         these bytes and no others; one answer is awaited
 *   pipeline: 16              so many commands of the script are sent at a time; one, if not said
 *
 * A word that begins with {t} is a key: every time that the script is played {t} stands for another hash tag, so that
 * it begins without keys, meets no other script's, and all of its keys lie in one shard. */
#ifndef DOMICILE_TESTS_REDIS_SCRIPT_H
#define DOMICILE_TESTS_REDIS_SCRIPT_H

#include <stdio.h>

#include "base/bytes.h"

enum {
	STEPS_MAX = 128,
	PIPELINE_MAX = 64,
	WORDS_MAX = 24,
	SCRIPT_ROOM = 1 << 18, /* bytes of all words */
	TAG_SIZE = 3,	       /* of "{t}" */
};

struct step {
	struct bytes words[WORDS_MAX];
	uint8_t word_count; /* at least 1 */
	bool in_line, raw, other;
};
struct script {
	size_t count, room_used;
	uint32_t pipeline; /* how many steps are sent at a time */
	struct step steps[STEPS_MAX];
	char room[SCRIPT_ROOM];
};

/* A copy of the word in the script's room; it is cut to what is free. */
struct bytes script_word(struct script *script, struct bytes word);
/* False: the line is no command, or the script is full. */
bool script_add(struct script *script, const char *line);
void script_print(const struct script *script, FILE *out);
/* All words are shared with `from`, which must outlive `to`. */
void script_copy(struct script *to, const struct script *from, size_t first_left_out, size_t left_out);

void script_use_untagged_keys(void); /* From now on, {t} stands for a plain prefix. Call it before any thread starts. */
uint64_t script_tag(void);	     /* one that no server has seen */
/* The command as it is sent; `tag` is what {t} stands for. All steps of a script together take SCRIPT_WIRE_MAX at most.
 */
enum { SCRIPT_WIRE_MAX = 4 * SCRIPT_ROOM + 32 * WORDS_MAX * STEPS_MAX };
size_t step_encode(const struct step *step, uint64_t tag, char *out);
bool step_is(const struct step *step, const char *command); /* whatever its case */

#endif
