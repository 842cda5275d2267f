/* See settings_wait.h. */
#include "tools/cli/settings_wait.h"

#include <stdio.h>
#include <unistd.h>

#include "base/clock.h"
#include "policy/settings_record.h"

enum { WAIT_S = 5, ASK_TIMEOUT_MS = 1000, POLL_US = 20000 };

struct wait {
	const struct backup_state *state;
	uint64_t epoch;
	uint32_t pending; /* Bit per position in the map's targets. */
};

static void take_answer(void *arg, uint32_t at, struct bytes answer, const char *why)
{
	struct wait *wait = arg;
	struct unpacker unpacker;

	(void)at;
	unpack_init(&unpacker, answer);
	if (why != NULL || unpack_u64(&unpacker) < wait->epoch)
		return;
	while (!unpacker.bad && unpacker.at < unpacker.size) {
		const struct backup_target *target = backup_target_find(wait->state, unpack_u64(&unpacker));

		if (target != NULL)
			wait->pending &= ~(1U << (target - wait->state->targets));
	}
}

void settings_await_archive(struct session *session, uint64_t epoch)
{
	const uint64_t end_ns = clock_boot_ns() + UINT64_C(1000000000) * WAIT_S;
	struct wait wait = { .state = &session->map->backup, .epoch = epoch };

	for (uint32_t i = 0; i < wait.state->target_count; i++)
		wait.pending |= (uint32_t)settings_belong_in(session->map, &wait.state->targets[i]) << i;
	while (wait.pending != 0 && clock_boot_ns() < end_ns) {
		session_ask_each(session, SETTINGS_VERB_STORED, ASK_TIMEOUT_MS, take_answer, &wait);
		if (wait.pending != 0)
			usleep(POLL_US);
	}
	for (uint32_t i = 0; i < wait.state->target_count; i++) {
		if ((wait.pending >> i & 1) != 0)
			fprintf(stderr,
				"warning: backup target %s does not have the change yet; nodes keep trying, and until "
				"then a restore from it into a new cluster would undo the change\n",
				wait.state->targets[i].name);
	}
}
