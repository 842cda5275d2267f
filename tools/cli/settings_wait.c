/* See settings_wait.h. */
#include "tools/cli/settings_wait.h"

#include <stdio.h>

#include "policy/backup/settings_record.h"
#include "tools/cli/wait.h"

enum { WAIT_MS = 5000, STRANDED_WAIT_MS = 1000, ASK_TIMEOUT_MS = 1000, POLL_MS = 20 };

struct archiving {
	const struct cluster_map *map;
	const struct backup_state *state;
	uint64_t epoch;
	/* A bit per position in the map's targets. */
	uint32_t pending;
	uint32_t near_answering, near_silent; /* A node in the target's place has answered, or has failed to. */
};

static void take_answer(void *arg, uint32_t at, struct bytes answer, const char *why)
{
	struct archiving *archiving = arg;
	struct unpacker unpacker;

	for (uint32_t i = 0; i < archiving->state->target_count; i++)
		if (place_within(&archiving->map->nodes[at].place, archiving->state->targets[i].place.text))
			*(why == NULL ? &archiving->near_answering : &archiving->near_silent) |= 1U << i;
	unpack_init(&unpacker, answer);
	if (why != NULL || unpack_u64(&unpacker) < archiving->epoch)
		return;
	while (!unpacker.bad && unpacker.at < unpacker.size) {
		const struct backup_target *target = backup_target_find(archiving->state, unpack_u64(&unpacker));

		if (target != NULL)
			archiving->pending &= ~(1U << (target - archiving->state->targets));
	}
}

/* A target whose nearby nodes are all down is probably down with them. */
static uint64_t timeout_ms(const struct archiving *archiving)
{
	const uint32_t stranded = archiving->near_silent & ~archiving->near_answering;

	return (archiving->pending & ~stranded) != 0 ? WAIT_MS : STRANDED_WAIT_MS;
}

void settings_await_archive(struct session *session, uint64_t epoch)
{
	struct wait wait = wait_begin(session->invocation, WAIT_MS, POLL_MS);
	struct archiving archiving = { .map = session->map, .state = &session->map->backup, .epoch = epoch };

	for (uint32_t i = 0; i < archiving.state->target_count; i++)
		archiving.pending |= (uint32_t)settings_belong_in(session->map, &archiving.state->targets[i]) << i;
	while (archiving.pending != 0 && !wait_expired(&wait)) {
		session_ask_each(session, SETTINGS_VERB_STORED, ASK_TIMEOUT_MS, take_answer, &archiving);
		wait.timeout_ms = timeout_ms(&archiving);
		if (archiving.pending != 0)
			wait_for(&wait, "the backup targets to store the change");
	}
	wait_end(&wait);
	for (uint32_t i = 0; i < archiving.state->target_count; i++) {
		if ((archiving.pending >> i & 1) != 0)
			fprintf(stderr,
				"warning: backup target %s does not have the change yet; nodes keep trying, and until "
				"then a restore from it into a new cluster would undo the change\n",
				archiving.state->targets[i].name);
	}
}
