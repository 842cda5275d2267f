/* See settings_wait.h. */
#include "tools/cli/settings_wait.h"

#include <stdio.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/time_units.h"
#include "policy/backup/settings_record.h"

enum { WAIT_S = 5, STRANDED_WAIT_S = 1, ASK_TIMEOUT_MS = 1000, POLL_US = 20000 };

struct wait {
	const struct cluster_map *map;
	const struct backup_state *state;
	uint64_t epoch;
	/* A bit per position in the map's targets. */
	uint32_t pending;
	uint32_t near_answering, near_silent; /* A node in the target's place has answered, or has failed to. */
};

static void take_answer(void *arg, uint32_t at, struct bytes answer, const char *why)
{
	struct wait *wait = arg;
	struct unpacker unpacker;

	for (uint32_t i = 0; i < wait->state->target_count; i++)
		if (place_within(&wait->map->nodes[at].place, wait->state->targets[i].place.text))
			*(why == NULL ? &wait->near_answering : &wait->near_silent) |= 1U << i;
	unpack_init(&unpacker, answer);
	if (why != NULL || unpack_u64(&unpacker) < wait->epoch)
		return;
	while (!unpacker.bad && unpacker.at < unpacker.size) {
		const struct backup_target *target = backup_target_find(wait->state, unpack_u64(&unpacker));

		if (target != NULL)
			wait->pending &= ~(1U << (target - wait->state->targets));
	}
}

/* A target whose nearby nodes are all down is probably down with them. */
static bool is_worth_waiting(const struct wait *wait, uint64_t waited_ns)
{
	const uint32_t stranded = wait->near_silent & ~wait->near_answering;

	return wait->pending != 0 &&
	       waited_ns < ((wait->pending & ~stranded) != 0 ? WAIT_S : STRANDED_WAIT_S) * SECOND_NS;
}

void settings_await_archive(struct session *session, uint64_t epoch)
{
	const uint64_t began_ns = clock_boot_ns();
	struct wait wait = { .map = session->map, .state = &session->map->backup, .epoch = epoch };

	for (uint32_t i = 0; i < wait.state->target_count; i++)
		wait.pending |= (uint32_t)settings_belong_in(session->map, &wait.state->targets[i]) << i;
	while (is_worth_waiting(&wait, clock_boot_ns() - began_ns)) {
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
