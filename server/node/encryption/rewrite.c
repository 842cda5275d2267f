/* Has what is plain or under an older data key rewritten, after each measurement that finds some. Engines take their
 * turn among the compactions of compliance/reclaim.c. */
#include "server/node/encryption/internal.h"

#include "server/node/erasure/reclaim.h"
#include "server/node/encryption/other_files.h"
#include "storage/journal/journal.h"

/* A journal that one pass does not clear, as with plain records of a locked policy, is tried ever less often. */
enum { JOURNAL_BACKOFF_SHIFT_MAX = 10 };

static bool is_due(const struct replica_usage *replica)
{
	return replica->bytes.older + replica->bytes.plain > 0;
}

/* Pauses use at most half of the time that is left, so they shrink as the deadline nears. */
static uint64_t pause_max_ns(const struct node *node)
{
	const struct usage *usage = &encryption_state(node)->usage;
	const uint64_t now_us = node_time(node).wall_us;
	uint64_t waiting = 0;

	for (size_t i = 0; i < usage->replica_count; i++)
		waiting += is_due(&usage->replicas[i]);
	return waiting > 0 && usage->deadline_us > now_us ? (usage->deadline_us - now_us) / (2 * waiting) * 1000 : 0;
}

static void rewrite_engines(struct node *node)
{
	const struct usage *usage = &encryption_state(node)->usage;
	const uint64_t pause_ns = pause_max_ns(node);

	for (size_t i = 0; i < usage->replica_count; i++) {
		struct hosted *hosted = node_hosted(node, usage->replicas[i].group);

		if (hosted != NULL && is_due(&usage->replicas[i]))
			reclaim_reencrypt(node, hosted, pause_ns);
	}
}

static bool store_is_due(const struct node *node, enum store store)
{
	const struct usage *usage = &encryption_state(node)->usage;

	for (const struct key_use *use = usage->uses; use < usage->uses + usage->use_count; use++) {
		const struct data_key *key = use->store == store && use->due ? known_key(node, use->key) : NULL;

		if (use->store == store && use->due && (key == NULL || !policy_locked(node, key->policy)))
			return true;
	}
	return false;
}

static void rewrite_journal(struct node *node)
{
	struct rewriting *rewriting = &encryption_state(node)->rewriting;

	if (rewriting->erasing && !journal_erased(node_journal(node), rewriting->mark))
		return;
	rewriting->erasing = false;
	if (!store_is_due(node, STORE_JOURNAL)) {
		*rewriting = (struct rewriting){ 0 };
		return;
	}
	if (node_now_ns(node) < rewriting->erase_ns || journal_erase(node_journal(node), &rewriting->mark) != STATUS_OK)
		return;
	rewriting->erasing = true;
	rewriting->erase_ns = node_now_ns(node) + (SECOND_NS << rewriting->passes);
	rewriting->passes += rewriting->passes < JOURNAL_BACKOFF_SHIFT_MAX;
	node_flush_wanted(node);
}

/* Passes over the journal leave a locked policy's plain entries, and so have backed off. */
void rewrite_unlocked(struct node *node)
{
	struct rewriting *rewriting = &encryption_state(node)->rewriting;

	rewriting->passes = 0;
	rewriting->erase_ns = 0;
}

void rewrite_run(struct node *node)
{
	if (!node_encrypts(node) || node_resigning(node))
		return;
	rewrite_engines(node);
	rewrite_journal(node);
	if (store_is_due(node, STORE_OTHER_FILES))
		other_files_reencrypt(node);
}
