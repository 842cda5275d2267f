/* See poll.h. */
#include "replication/recovery/poll.h"

#include "policy/quorum.h"

void poll_begin(struct recovery_poll *poll, uint64_t nonce)
{
	*poll = (struct recovery_poll){ .nonce = nonce };
}

void poll_next_round(struct recovery_poll *poll)
{
	const struct log_position floor = poll->floor;
	poll_begin(poll, poll->nonce + 1);
	poll->previous_floor = floor;
}

/* Returns answer_count if the replica has not answered. */
static uint32_t find_answer(const struct recovery_poll *poll, uint64_t replica)
{
	uint32_t at = 0;
	while (at < poll->answer_count && poll->answers[at].replica != replica)
		at++;
	return at;
}

bool poll_has_answer(const struct recovery_poll *poll, uint64_t replica)
{
	uint32_t at = find_answer(poll, replica);
	return at < poll->answer_count && !poll->answers[at].unchecked;
}

/* A learner may hold the last entry of a leader that lost its disk. No write depends on it, and no candidate could
 * reach a floor that included it. */
static struct log_position best_voter_log(const struct recovery_poll *poll)
{
	struct log_position best = { 0 };
	for (uint32_t i = 0; i < poll->answer_count; i++)
		if (membership_is_voter(&poll->roster, poll->answers[i].replica) &&
			log_position_before(best, poll->answers[i].last))
			best = poll->answers[i].last;
	return best;
}

void poll_add(struct recovery_poll *poll, uint64_t replica, uint64_t term, const struct message_recover_reply *reply)
{
	uint32_t at = find_answer(poll, replica);
	if (reply->nonce != poll->nonce || at == POLL_ANSWERS_MAX || term > UINT64_MAX / 2 || reply->last.term > term)
		return;
	poll->answers[at] = (struct poll_answer){ replica, reply->last, reply->recovering, reply->unchecked };
	if (at == poll->answer_count)
		poll->answer_count++;
	if (term > poll->term)
		poll->term = term;
	if (membership_valid(&reply->membership) && !log_position_before(reply->last, poll->roster_from)) {
		poll->roster = reply->membership;
		poll->roster_from = reply->last;
	}
	poll->floor = best_voter_log(poll);
}

struct log_position poll_best_copy(const struct recovery_poll *poll)
{
	struct log_position best = { 0 };
	for (unsigned i = 0; i < poll->roster.count; i++) {
		const struct member *member = &poll->roster.at[i];
		const uint32_t at = find_answer(poll, member->replica);
		if (at < poll->answer_count && membership_is_voter(&poll->roster, member->replica) &&
			!member_is_witness(member) && log_position_before(best, poll->answers[at].last))
			best = poll->answers[at].last;
	}
	return best;
}

/* Under load a witness's answer may just be newer than the leader's, but then the leader has those entries by the next
 * round. */
static bool floor_has_no_copy(const struct recovery_poll *poll)
{
	const struct log_position best = poll_best_copy(poll);
	return log_position_before(best, poll->floor) && log_position_before(best, poll->previous_floor);
}

/* If the recovering replicas form a write quorum, or only a witness reaches the floor in two rounds in a row, they wait
 * for the operator. They may have held the only copies of a write.
 *
 * R7: they also wait while they could form a write quorum with restarted replicas whose probes some voter has not
 * answered. That voter may hold the mark that exposes a second loss. */
enum poll_result poll_result(const struct recovery_poll *poll)
{
	const struct membership *roster = &poll->roster;
	const member_set voters = membership_voters(roster);
	member_set answered = 0, recovering = 0, unchecked = 0;
	for (unsigned i = 0; i < roster->count; i++) {
		uint32_t at = find_answer(poll, roster->at[i].replica);
		if (at == poll->answer_count)
			continue;
		answered |= (member_set)1 << i;
		if (poll->answers[at].recovering)
			recovering |= (member_set)1 << i;
		if (poll->answers[at].unchecked)
			unchecked |= (member_set)1 << i;
	}
	if (voters == 0 || !quorum_elects(roster, answered))
		return POLL_WAITING;
	if ((voters & ~answered) != 0)
		return POLL_PARTIAL;
	if (quorum_in_either(roster, recovering) || floor_has_no_copy(poll))
		return POLL_QUORUM_LOST;
	return quorum_in_either(roster, recovering | unchecked) ? POLL_PARTIAL : POLL_COMPLETE; /* R7 */
}
