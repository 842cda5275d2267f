/* The pre-vote that overlaps a dead leader's lease (replication/group/group_failover.c). */
#include "tests/unit/replication/cluster.h"

enum { RTT_MS = 42, SEEDS = 12 };

static unsigned vote_requests;

static bool count_vote_requests(struct cluster *cluster, const struct message *message)
{
	(void)cluster;
	vote_requests += message->kind == MESSAGE_VOTE;
	return true;
}

static struct cluster *distant(const char *roles, uint64_t seed, unsigned *leader)
{
	struct membership membership = membership_of(roles);
	struct cluster *cluster = cluster_new((unsigned)strlen(roles), &membership, seed);
	cluster->election_us = 100000;
	for (unsigned i = 0; i < cluster->count; i++)
		cluster->far_us[i] = 10000;
	cluster_start(cluster);
	run_ms(cluster, 3000 + 7 * seed);
	*leader = await_leader(cluster, 5000);
	cluster->filter = count_vote_requests;
	vote_requests = 0;
	return cluster;
}

static void disconnect(struct cluster *cluster, unsigned at, unsigned peer)
{
	struct group_event event = { .kind = GROUP_PEER };
	event.peer.node = NODE_BASE + peer + 1;
	event.peer.change = LIVENESS_DISCONNECTED;
	if (at != peer && liveness_note_disconnect(cluster->nodes[at].liveness, event.peer.node))
		step(cluster, at, &event);
}

static void disconnect_all(struct cluster *cluster, unsigned peer)
{
	for (unsigned i = 0; i < cluster->count; i++)
		disconnect(cluster, i, peer);
}

/* Until the last promise to that node ends. */
static uint64_t promised_ms(const struct cluster *cluster, unsigned peer)
{
	uint64_t longest = 0;
	for (unsigned i = 0; i < cluster->count; i++) {
		const uint64_t until = liveness_promised_until_ns(cluster->nodes[i].liveness, NODE_BASE + peer + 1);
		if (i != peer && until > clock_of(cluster, i) + longest)
			longest = until - clock_of(cluster, i);
	}
	return longest / MS;
}

static void test_one_round_trip_after_the_lease(void **state)
{
	(void)state;
	for (uint64_t seed = 1; seed <= 2 * SEEDS; seed++) {
		unsigned leader;
		struct cluster *cluster = distant(seed % 2 ? "vvv" : "vvvvv", seed, &leader);
		const uint64_t term = status_of(cluster, leader).term;
		/* In some runs the first follower lacks an entry, and cannot be the candidate. */
		cluster->cut[leader][leader == 0] = seed % 3 == 0;
		propose(cluster, leader, 1);
		node_crash(cluster, leader);
		run_ms(cluster, RTT_MS);
		disconnect_all(cluster, leader);
		run_ms(cluster, promised_ms(cluster, leader) + RTT_MS + 5);
		assert_true(leader_of(cluster) >= 0);
		assert_int_equal(status_of(cluster, (unsigned)leader_of(cluster)).term, term + 1);
		cluster_free(cluster);
	}
}

static void test_a_restart_is_evidence_too(void **state)
{
	(void)state;
	for (uint64_t seed = 1; seed <= SEEDS; seed++) {
		unsigned leader;
		struct cluster *cluster = distant("vvv", seed, &leader);
		node_crash(cluster, leader);
		run_ms(cluster, RTT_MS);
		const uint64_t lease_ms = promised_ms(cluster, leader);
		node_restart(cluster, leader);
		run_ms(cluster, lease_ms + RTT_MS + 5);
		assert_true(leader_of(cluster) >= 0);
		cluster_free(cluster);
	}
}

/* Not even after an earlier connection was closed. */
static void test_silence_alone_starts_nothing_early(void **state)
{
	(void)state;
	unsigned leader;
	struct cluster *cluster = distant("vvv", 1, &leader);
	disconnect_all(cluster, leader);
	run_ms(cluster, 200);
	cut_off(cluster, leader, true);
	run_ms(cluster, 370); /* The lease is 500 ms, and was renewed at most 100 ms ago. */
	assert_int_equal(vote_requests, 0);
	cluster_free(cluster);
}

/* A follower that was cut off may learn of a restart only after it has seen the new process's term. */
static void test_an_earlier_restart_is_no_evidence(void **state)
{
	(void)state;
	unsigned leader;
	struct cluster *cluster = distant("vvv", 1, &leader);
	const unsigned follower = (leader + 1) % 3;
	struct group_event event = { .kind = GROUP_PEER };
	event.peer.node = NODE_BASE + leader + 1;
	event.peer.change = LIVENESS_RESTARTED;
	cut_off(cluster, follower, true);
	run_ms(cluster, 1000);
	step(cluster, follower, &event);
	heal(cluster);
	run_ms(cluster, 2000);
	assert_int_equal(leader_of(cluster), leader);
	vote_requests = 0;
	cut_off(cluster, leader, true);
	run_ms(cluster, 370);
	assert_int_equal(vote_requests, 0);
	cluster_free(cluster);
}

static void test_a_leader_that_is_heard_again_stays(void **state)
{
	(void)state;
	for (uint64_t seed = 1; seed <= SEEDS; seed++) {
		unsigned leader;
		struct cluster *cluster = distant("vvv", seed, &leader);
		const uint64_t term = status_of(cluster, leader).term;
		cut_off(cluster, leader, true);
		run_ms(cluster, RTT_MS);
		disconnect_all(cluster, leader);
		run_ms(cluster, 240);
		heal(cluster);
		run_ms(cluster, 2000);
		for (unsigned i = 0; i < 3; i++)
			assert_int_equal(status_of(cluster, i).term, term);
		cluster_free(cluster);
	}
}

static void test_one_disconnected_follower_disturbs_nobody(void **state)
{
	(void)state;
	for (unsigned nth = 1; nth <= 2; nth++) {
		unsigned leader;
		struct cluster *cluster = distant("vvv", 1, &leader);
		const unsigned alone = (leader + nth) % 3;
		const uint64_t term = status_of(cluster, leader).term;
		cluster->cut[leader][alone] = cluster->cut[alone][leader] = true;
		for (unsigned i = 0; i < 40; i++) {
			run_ms(cluster, 50);
			disconnect_all(cluster, leader); /* The other follower keeps hearing it. */
		}
		assert_true(vote_requests > 0);
		for (unsigned i = 0; i < 3; i++)
			assert_int_equal(status_of(cluster, i).term, term);
		cluster_free(cluster);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_one_round_trip_after_the_lease),
		cmocka_unit_test(test_a_restart_is_evidence_too),
		cmocka_unit_test(test_silence_alone_starts_nothing_early),
		cmocka_unit_test(test_an_earlier_restart_is_no_evidence),
		cmocka_unit_test(test_a_leader_that_is_heard_again_stays),
		cmocka_unit_test(test_one_disconnected_follower_disturbs_nobody),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
