/* See polling.h. Rounds repeat until the replica has caught up, with backoff while nobody contacts it. */
#include "server/replica/recovery/polling.h"

#include <stdlib.h>

#include "base/hash.h"
#include "base/log.h"
#include "base/time_units.h"
#include "policy/quorum.h"
#include "replication/recovery/poll.h"
#include "server/replica/group_driver_internal.h"

enum { BACKOFF_MAX = 4 };
/* With `accept_data_loss`, how long a round waits for the last voters. */
static const uint64_t STRAGGLER_WAIT_NS = 10 * SECOND_NS;

struct polling {
	struct recovery_poll poll;
	uint64_t began_ns; /* When this round began. */
	bool repeated;	   /* An earlier round was complete. */
	uint64_t asked_ns; /* When requests were last sent; 0 before the first. */
	unsigned backoff;  /* The next ones follow after the retransmit time << backoff. */
	uint64_t contact;  /* The last replica heard from. It may belong to a membership that is not known here. */
	bool quorum_lost;  /* The last round could not rule out lost writes. */
};

bool driver_recovering(const struct driver *driver)
{
	enum group_integrity integrity = group_integrity(driver->group);
	return integrity == GROUP_POLLING || integrity == GROUP_CATCHING_UP;
}

bool driver_quorum_lost(const struct driver *driver)
{
	return driver->polling && driver->polling->quorum_lost && group_integrity(driver->group) == GROUP_POLLING;
}

static void stop_polling(struct driver *driver)
{
	free(driver->polling);
	driver->polling = NULL;
}

void driver_state_lost(struct driver *driver, struct node_time time)
{
	struct group_event event = { .kind = GROUP_STATE_LOST };
	driver->options.state_lost = true;
	stop_polling(driver); /* Answers collected so far may predate the loss. */
	if (driver->started && !driver->failed)
		driver_step(driver, &event, time);
}

void polling_settle(struct driver *driver)
{
	if (driver_recovering(driver) == (driver->polling != NULL))
		return;
	if (driver->polling) {
		stop_polling(driver);
		return;
	}
	driver->polling = calloc(1, sizeof(*driver->polling));
	if (!driver->polling) {
		driver_fail(driver, STATUS_NO_MEMORY, "out of memory while recovering a replica");
		return;
	}
	driver->polling->began_ns = driver->now_ns;
	poll_begin(&driver->polling->poll,
		hash64_seeded(bytes_of(&driver->now_ns, sizeof(driver->now_ns)), driver->options.seed));
}

void polling_wake(struct driver *driver, uint64_t replica)
{
	if (!driver->polling)
		return;
	driver->polling->backoff = 0;
	if (replica != 0)
		driver->polling->contact = replica;
}

static struct message message_to(const struct driver *driver, uint8_t kind, uint64_t replica)
{
	return (struct message){ .kind = kind,
		.group = driver->options.group,
		.from = driver->options.replica,
		.to = replica,
		.term = group_status(driver->group, driver->now_ns).term };
}

/* R7: whether every other voter has had the chance to expose a rollback of this node's disk. */
static bool checked_by_voters(const struct driver *driver)
{
	const struct driver_owner *owner = driver->owner;
	const struct membership *membership = group_membership(driver->group);
	bool checked = membership->count > 0;
	for (unsigned i = 0; i < membership->count && owner->disk_checked; i++) {
		const struct member *member = &membership->at[i];
		if (member->node != driver->options.node && membership_is_voter(membership, member->replica))
			checked &= owner->disk_checked(owner->arg, member->node);
	}
	return checked;
}

/* Reports entries that are not durable yet too: the asker may have acknowledged them first. A diverged replica reports
 * no log, because it will never supply one. */
static struct message own_answer(const struct driver *driver, uint64_t to, uint64_t nonce)
{
	struct message answer = message_to(driver, MESSAGE_RECOVER_REPLY, to);
	answer.recover_reply =
		(struct message_recover_reply){ .nonce = nonce, .recovering = driver_recovering(driver) };
	if (!driver_diverged(driver)) {
		answer.recover_reply.last = group_last_position(driver->group);
		answer.recover_reply.membership = *group_membership(driver->group);
		answer.recover_reply.unchecked = !driver_recovering(driver) && !checked_by_voters(driver);
	}
	return answer;
}

void polling_answer(struct driver *driver, const struct message *request)
{
	struct message answer = own_answer(driver, request->from, request->recover.nonce);
	uint8_t terms[TERM_HISTORY_SIZE_MAX];
	answer.recover_reply.terms = divergence_terms_for(driver, answer.to, answer.recover_reply.last.index, terms);
	driver_send(driver, answer.to, &answer);
}

/* Returns false if the round still waits for answers. Otherwise driver->polling may be gone. */
static bool finish_round(struct driver *driver, struct node_time time)
{
	struct polling *polling = driver->polling;
	struct message own = own_answer(driver, 0, polling->poll.nonce);
	poll_add(&polling->poll, own.from, own.term, &own.recover_reply);
	enum poll_result result = poll_result(&polling->poll);
	const bool gives_up = driver->options.accept_data_loss && time.now_ns - polling->began_ns >= STRAGGLER_WAIT_NS;
	if (result == POLL_WAITING || (result == POLL_PARTIAL && !gives_up))
		return false;
	struct group_event event = { .kind = GROUP_POLLED, .polled = { polling->poll.term, polling->poll.floor } };
	if (result != POLL_COMPLETE)
		event.polled.floor = poll_best_copy(&polling->poll);
	poll_next_round(&polling->poll);
	polling->began_ns = time.now_ns;
	if (result == POLL_COMPLETE && !polling->repeated) { /* R5 */
		polling->repeated = true;
		polling->asked_ns = 0;
		return true;
	}
	polling->quorum_lost = result != POLL_COMPLETE;
	if (polling->quorum_lost && !driver->options.accept_data_loss)
		return true;
	if (driver_quorum_lost(driver))
		log_warn("continuing from the best surviving log; later writes are lost",
			LOG_H("group", driver->options.group), LOG_U("index", event.polled.floor.index));
	driver_step(driver, &event, time);
	return true;
}

void polling_answered(struct driver *driver, const struct message *reply, struct node_time time)
{
	if (!driver->polling)
		return;
	struct message_recover_reply answer = reply->recover_reply;
	if (divergence_conflicts(driver, answer.terms)) { /* This log can never grow into that one. */
		answer.last = (struct log_position){ 0 };
		answer.membership.count = 0;
	}
	poll_add(&driver->polling->poll, reply->from, reply->term, &answer);
	(void)finish_round(driver, time);
}

static void ask(struct driver *driver, uint64_t replica, uint64_t node)
{
	struct message request = message_to(driver, MESSAGE_RECOVER, replica);
	request.recover.nonce = driver->polling->poll.nonce;
	if (node != 0 && !poll_has_answer(&driver->polling->poll, replica))
		driver->owner->send(driver->owner->arg, driver, node, &request);
}

void polling_expired(struct driver *driver, struct node_time time)
{
	struct polling *polling = driver->polling;
	if (driver->failed || !polling || polling_deadline(driver) > time.now_ns)
		return;
	polling->asked_ns = time.now_ns;
	if (polling->backoff < BACKOFF_MAX)
		polling->backoff++;
	if (finish_round(driver, time))
		return;
	const struct membership *roster = &polling->poll.roster;
	for (unsigned i = 0; i < roster->count; i++)
		if (membership_is_voter(roster, roster->at[i].replica))
			ask(driver, roster->at[i].replica, roster->at[i].node);
	if (polling->contact != 0 && !membership_is_voter(roster, polling->contact))
		ask(driver, polling->contact, driver_node_of(driver, polling->contact));
}

uint64_t polling_deadline(const struct driver *driver)
{
	const struct polling *polling = driver->polling;
	return polling ? polling->asked_ns + (group_retransmit_ns(driver->group) << polling->backoff) : UINT64_MAX;
}
