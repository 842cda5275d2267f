/* See replication/txn/outcome.h. */
#include "replication/txn/outcome.h"

static bool is_complete(const struct txn_standing *standing)
{
	return standing->expected > 0 && standing->held == standing->expected;
}

bool txn_is_preventable(const struct txn_standing *standing)
{
	return standing->outcome == 0 && !is_complete(standing);
}

/* Versions rise along a log, and no piece has a higher one than the commit. A replica that has reached the commit
 * version has therefore applied every PREPARE, and holding no piece means that it has resolved them. */
static bool is_resolved(uint64_t version, const struct txn_standing *standing, const struct txn_reporter *reporter)
{
	if (standing != NULL && standing->held > 0)
		return false;
	return reporter->version_max >= version || reporter->current;
}

struct txn_item txn_report(uint8_t query_kind, const struct txn_item *asked, const struct txn_standing *standing,
	const struct txn_reporter *reporter)
{
	struct txn_item answer = { .id = asked->id, .state = TXN_INCOMPLETE };

	if (query_kind == TXN_QUERY_RESOLVED) {
		if (is_resolved(asked->value, standing, reporter))
			answer.state = TXN_RESOLVED;
	} else if (standing == NULL) {
		if (txn_is_too_old(reporter->admission, asked->value))
			answer.state = TXN_ABORTED;
	} else if (standing->outcome == 0 && reporter->idle_ms < TXN_RECOVER_MS) {
		/* Also after this shard's last piece: the asker must not take the next shard's turn for silence. */
		answer.state = TXN_ARRIVING;
	} else if (standing->outcome != 0 || is_complete(standing)) {
		answer.state = standing->outcome != 0 ? standing->outcome : TXN_PREPARED;
		answer.value = standing->version;
	}
	return answer;
}

/* Answers may be reordered, or come from a replica that lags. */
void txn_vote_update(struct txn_vote *vote, const struct txn_item *answer)
{
	if (vote->state <= TXN_ARRIVING || answer->state > vote->state)
		*vote = (struct txn_vote){ answer->state, answer->value };
}

/* T1: recovery commits only if all pieces are prepared, and at their highest version, so that all shards and the client
 * agree. The record of a commit stays until no shard holds a piece.
 *
 * T2: recovery aborts only after a PREVENT, which spares a shard that has all its pieces, because the client may
 * already have reported success. */
enum txn_decision txn_decide(
	const struct txn_vote *votes, uint32_t count, struct txn_durations durations, uint64_t *version)
{
	uint32_t states[TXN_RESOLVED + 1] = { 0 };

	*version = 0;
	for (uint32_t i = 0; i < count; i++) {
		if (votes[i].state == TXN_COMMITTED) {
			*version = votes[i].version;
			return TXN_DECIDE_COMMIT;
		}
		states[votes[i].state]++;
		if (votes[i].state == TXN_PREPARED && votes[i].version > *version)
			*version = votes[i].version;
	}
	if (states[TXN_ABORTED] > 0)
		return TXN_DECIDE_ABORT;
	if (states[TXN_PREPARED] == count)
		return TXN_DECIDE_COMMIT;
	if ((states[TXN_ARRIVING] > 0 && durations.held_ms < TXN_DURATION_MAX_MS) ||
		(states[0] > 0 && durations.asking_ms < TXN_SILENT_MS))
		return TXN_DECIDE_ASK;
	return TXN_DECIDE_PREVENT;
}

bool txn_is_resolved_everywhere(const struct txn_vote *votes, uint32_t count)
{
	for (uint32_t i = 0; i < count; i++)
		if (votes[i].state != TXN_RESOLVED)
			return false;
	return true;
}
