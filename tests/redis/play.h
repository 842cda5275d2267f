/* tests/redis/play.h: the same script to two servers, the reference and the one that is judged, and the first answer
 * that differs. One thread a player. */
#ifndef DOMICILE_TESTS_REDIS_PLAY_H
#define DOMICILE_TESTS_REDIS_PLAY_H

#include "tests/redis/line.h"
#include "tests/redis/reply.h"
#include "tests/redis/script.h"

/* Where answers may differ, and why; everything else is compared byte by byte. */
struct difference {
	const char *command, *reason;
	enum likeness likeness;
};
extern const struct difference differences[];
extern const size_t difference_count;

enum side { REFERENCE, JUDGED, SIDES };
struct player {
	const char *addresses[2][SIDES]; /* for the first client and for the other one */
	const char *lie;	     /* a command: the judged server's numbers above 20 in answer to it are one less */
	struct line lines[2][SIDES]; /* of the first client and of the other one */
	bool valkey;		     /* The reference is Valkey: the changes of valkey.h are accepted. */
	bool diverged;		     /* Such a change has ended the script. */
	size_t queued[2][STEPS_MAX], queued_count[2];
	char out[SCRIPT_WIRE_MAX];
};
struct finding { /* of the caller: finding_free */
	size_t step;
	struct bytes answers[SIDES]; /* empty: the connection was closed */
};

enum outcome { ALIKE, DIFFERENT, UNREACHABLE };
enum outcome play(struct player *player, const struct script *script, struct finding *finding);
void finding_free(struct finding *finding);

#endif
