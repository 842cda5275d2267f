/* An outbox and an inbox at the two ends of a model link with a fixed rate and delay, which both connections share. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/prng.h"
#include "base/time_units.h"
#include "server/node/flow/inbox.h"
#include "server/node/flow/outbox.h"
#include "wire/codec.h"

enum { KB = 1000, MB = 1000 * KB, POLICIES = 24, GROUPS = 8, PACKETS_MAX = 1 << 16, STEP_NS = 250000 };

struct packet {
	uint64_t arrival_ns;
	uint8_t *data;
	size_t size;
};

static struct {
	struct outbox outbox;
	struct inbox inbox;
	uint64_t now_ns, bytes_per_s, delay_ns, free_ns;
	bool is_dead[2]; /* By whether it is the bulk connection. */
	unsigned redials[2];
	struct packet packets[PACKETS_MAX];
	unsigned first, end;
	struct {
		uint64_t arrival_ns;
		struct message_mark mark;
	} replies[PACKETS_MAX];
	unsigned first_reply, end_reply;
	uint64_t queue_max_ns, main_bytes;
	struct {
		uint64_t sent, received, bytes, latency_max_ns;
	} policies[POLICIES];
	size_t group_size; /* Of what a woken group sends. */
	unsigned turns[GROUPS + 1];
	struct codec_scratch scratch;
} rig;

static uint8_t filler[2 * MB];

static void on_send(struct outbox *outbox, const struct message *message)
{
	struct packer packer;

	(void)outbox;
	if (rig.is_dead[message->bulk])
		return;
	pack_init(&packer, NULL, 0);
	message_encode(message, &packer);
	pack_init(&packer, malloc(packer.size), packer.size);
	message_encode(message, &packer);
	rig.free_ns = (rig.free_ns > rig.now_ns ? rig.free_ns : rig.now_ns) + packer.size * SECOND_NS / rig.bytes_per_s;
	if (rig.free_ns - rig.now_ns > rig.queue_max_ns)
		rig.queue_max_ns = rig.free_ns - rig.now_ns;
	rig.main_bytes += message->bulk ? 0 : packer.size;
	assert_true(rig.end - rig.first < PACKETS_MAX);
	rig.packets[rig.end++ % PACKETS_MAX] = (struct packet){ rig.free_ns + rig.delay_ns, packer.data, packer.size };
}

/* A map reply stands for any message: its fields name the policy, its number and when it was sent. */
static void send_data(unsigned policy, size_t size)
{
	struct message message = { .kind = MESSAGE_MAP_REPLY };

	message.map_reply = (struct message_map_reply){ .epoch = policy,
		.head_sequence = ++rig.policies[policy].sent,
		.head_us = rig.now_ns,
		.map = bytes_of(filler, size) };
	outbox_send(&rig.outbox, (struct flow_id){ policy, FLOW_APPENDS }, &message, size + 50, rig.now_ns);
}

static void on_wake(struct outbox *outbox, uint64_t group)
{
	while (outbox_append_room(outbox, 0, group) > 0) {
		rig.turns[group]++;
		send_data(0, rig.group_size);
	}
}

static void on_redial(struct outbox *outbox, bool bulk)
{
	(void)outbox;
	rig.redials[bulk]++;
	rig.is_dead[bulk] = false;
}

static void take_data(const struct message_map_reply *data)
{
	assert_int_equal(data->head_sequence, ++rig.policies[data->epoch].received);
	assert_true(bytes_equal(data->map, bytes_of(filler, data->map.size)));
	rig.policies[data->epoch].bytes += data->map.size;
	if (rig.now_ns - data->head_us > rig.policies[data->epoch].latency_max_ns)
		rig.policies[data->epoch].latency_max_ns = rig.now_ns - data->head_us;
}

static void deliver(struct bytes encoded)
{
	struct message message;
	void *owned = NULL;

	assert_int_equal(message_decode(encoded, &rig.scratch, &message), STATUS_OK);
	if (message.kind == MESSAGE_FRAGMENT) {
		encoded = inbox_take(&rig.inbox, &message.fragment, &owned);
		if (encoded.size == 0)
			return;
		assert_int_equal(message_decode(encoded, &rig.scratch, &message), STATUS_OK);
	}
	if (message.kind == MESSAGE_MARK) {
		message.mark.received_ns = rig.now_ns + 12345 * SECOND_NS;
		rig.replies[rig.end_reply % PACKETS_MAX].mark = message.mark;
		rig.replies[rig.end_reply++ % PACKETS_MAX].arrival_ns = rig.now_ns + rig.delay_ns;
	} else {
		take_data(&message.map_reply);
	}
	free(owned);
}

static void run_ms(uint64_t ms)
{
	for (const uint64_t end_ns = rig.now_ns + ms * MS_NS; rig.now_ns < end_ns;) {
		rig.now_ns += STEP_NS;
		while (rig.first != rig.end && rig.packets[rig.first % PACKETS_MAX].arrival_ns <= rig.now_ns) {
			const struct packet packet = rig.packets[rig.first++ % PACKETS_MAX];

			deliver(bytes_of(packet.data, packet.size));
			free(packet.data);
		}
		while (rig.first_reply != rig.end_reply &&
			rig.replies[rig.first_reply % PACKETS_MAX].arrival_ns <= rig.now_ns)
			outbox_mark_answered(
				&rig.outbox, &rig.replies[rig.first_reply++ % PACKETS_MAX].mark, rig.now_ns);
		if (outbox_deadline(&rig.outbox) <= rig.now_ns)
			outbox_expired(&rig.outbox, rig.now_ns);
		assert_true(outbox_deadline(&rig.outbox) > rig.now_ns);
		if (rig.now_ns % (5 * SECOND_NS) == 0)
			outbox_tick(&rig.outbox, true, rig.now_ns);
	}
}

static void open_link(uint64_t mbit, uint64_t rtt_ms)
{
	static const struct outbox_owner owner = { on_send, on_wake, on_redial };

	memset(&rig, 0, sizeof(rig));
	rig.now_ns = SECOND_NS;
	rig.bytes_per_s = mbit * 125 * KB;
	rig.delay_ns = rtt_ms * MS_NS / 2;
	outbox_init(&rig.outbox, &owner, 7);
}

static int close_link(void **state)
{
	(void)state;
	while (rig.first != rig.end)
		free(rig.packets[rig.first++ % PACKETS_MAX].data);
	outbox_deinit(&rig.outbox);
	inbox_deinit(&rig.inbox);
	return 0;
}

/* Keeps messages of `size` bytes queued for the policy. */
static void keep_busy(unsigned policy, size_t size)
{
	while ((rig.policies[policy].sent - rig.policies[policy].received) * size < 4 * MB)
		send_data(policy, size);
}

static void a_light_policy_does_not_wait_behind_bulk(void **state)
{
	(void)state;
	open_link(10, 70);
	for (unsigned i = 0; i < 400; i++) {
		keep_busy(0, MB);
		send_data(1, 200);
		run_ms(50);
	}
	assert_in_range(rig.policies[0].bytes, 23 * MB, 25 * MB);
	assert_in_range(rig.queue_max_ns, 0, 150 * MS_NS);
	assert_in_range(rig.policies[1].latency_max_ns, 0, 200 * MS_NS);
}

static void policies_share_the_link_whatever_their_message_size(void **state)
{
	(void)state;
	open_link(50, 70);
	for (unsigned i = 0; i < 400; i++) {
		keep_busy(0, MB);
		keep_busy(1, 3 * KB);
		run_ms(50);
	}
	assert_in_range(rig.policies[0].bytes, 55 * MB, 65 * MB);
	assert_in_range(rig.policies[1].bytes, 55 * MB, 65 * MB);
}

static void saturate_ms(unsigned ms)
{
	for (unsigned i = 0; i < ms / 10; i++) {
		keep_busy(0, 100 * KB);
		run_ms(10);
	}
}

static void a_link_stays_full_when_its_route_gets_longer(void **state)
{
	static const uint64_t rtts_ms[][2] = { { 1, 175 }, { 20, 300 }, { 70, 125 } };

	for (size_t i = 0; i < sizeof(rtts_ms) / sizeof(rtts_ms[0]); i++) {
		if (i > 0)
			close_link(state);
		open_link(16, rtts_ms[i][0]);
		saturate_ms(3000);
		rig.delay_ns = rtts_ms[i][1] * MS_NS / 2;
		saturate_ms(10000);
		rig.policies[0].bytes = 0;
		saturate_ms(5000);
		assert_in_range(rig.policies[0].bytes, 9 * MB, 11 * MB);
	}
}

static void groups_of_a_policy_take_turns(void **state)
{
	(void)state;
	open_link(10, 70);
	rig.group_size = 100 * KB;
	for (uint64_t group = 1; group <= GROUPS; group++)
		on_wake(&rig.outbox, group);
	for (unsigned i = 0; i < 200; i++) {
		run_ms(100);
		assert_in_range(rig.outbox.queued, 0, 2 * rig.group_size);
	}
	for (unsigned group = 1; group <= GROUPS; group++)
		assert_in_range(rig.turns[group], 27, 34);
}

static void a_fast_short_link_needs_no_second_connection(void **state)
{
	(void)state;
	open_link(10000, 1);
	for (unsigned round = 0; round < 2; round++) {
		rig.main_bytes = 0;
		for (unsigned i = 0; i < 1000; i++) {
			send_data(0, 20 * KB);
			run_ms(1);
		}
		run_ms(10);
	}
	assert_true(rig.main_bytes >= 20 * MB);
}

static void an_idle_link_is_not_trusted_to_be_as_fast_as_it_was(void **state)
{
	(void)state;
	open_link(10000, 1);
	for (unsigned i = 0; i < 500; i++) {
		send_data(0, 200 * KB);
		run_ms(1);
	}
	run_ms(1500);
	rig.bytes_per_s = 500 * KB;
	rig.main_bytes = 0;
	for (unsigned i = 0; i < 50; i++)
		send_data(0, 20 * KB);
	assert_in_range(rig.main_bytes, 0, 25 * KB);
}

static void random_messages_arrive_whole_and_in_order(void **state)
{
	struct prng prng;

	for (uint64_t seed = 0; seed < 6; seed++) {
		prng_seed(&prng, seed);
		open_link(100 << prng_below(&prng, 4), prng_below(&prng, 2) * 100 + 1);
		for (unsigned i = 0; i < 1500; i++) {
			send_data((unsigned)prng_below(&prng, POLICIES),
				1 + prng_below(&prng, 1U << prng_below(&prng, 19)));
			run_ms(prng_below(&prng, 50) == 0 ? prng_below(&prng, 400) : 0);
		}
		run_ms(8000);
		for (unsigned policy = 0; policy < POLICIES; policy++)
			assert_int_equal(rig.policies[policy].received, rig.policies[policy].sent);
		assert_int_equal(rig.outbox.streams_in_use, 0);
		close_link(state);
	}
}

static void a_message_counts_as_delivering_only_until_it_has_arrived(void **state)
{
	(void)state;
	open_link(10, 70);
	const uint64_t handed_ns = rig.now_ns;

	keep_busy(0, 2 * MB);
	while (rig.policies[0].received < 2) {
		assert_true(outbox_is_delivering(&rig.outbox, handed_ns, rig.now_ns));
		run_ms(10);
	}
	for (unsigned i = 0; i < 20; i++) {
		keep_busy(1, MB);
		run_ms(100);
	}
	assert_false(outbox_is_delivering(&rig.outbox, handed_ns, rig.now_ns));
}

static void short_bursts_do_not_excuse_an_old_message(void **state)
{
	(void)state;
	open_link(100, 70);
	const uint64_t handed_ns = rig.now_ns;

	for (unsigned i = 0; i < 40; i++) {
		send_data(0, 30 * KB);
		for (unsigned j = 0; j < 8; j++) {
			run_ms(50);
			assert_true(i < 6 || !outbox_is_delivering(&rig.outbox, handed_ns, rig.now_ns));
		}
	}
}

static void a_light_policy_returns_to_the_main_connection(void **state)
{
	(void)state;
	open_link(100, 200);
	send_data(0, 100 * KB);
	for (unsigned i = 0; i < 100; i++) {
		rig.main_bytes = 0;
		send_data(0, 300);
		run_ms(30);
	}
	assert_true(rig.main_bytes >= 300);
}

static void dead_connections_are_replaced(void **state)
{
	(void)state;
	open_link(10, 70);
	rig.is_dead[false] = true;
	run_ms(12000);
	assert_int_equal(rig.redials[false], 1);
	rig.is_dead[true] = true;
	send_data(0, MB);
	run_ms(3000);
	assert_false(outbox_is_delivering(&rig.outbox, rig.now_ns - 3 * SECOND_NS, rig.now_ns));
	run_ms(5000);
	assert_int_equal(rig.redials[true], 1);
	assert_int_equal(rig.outbox.queued, 0);
	send_data(1, MB);
	run_ms(20000);
	assert_int_equal(rig.policies[1].received, 1);
	assert_int_equal(rig.redials[false] + rig.redials[true], 2);
}

/* Drops or delays the marks of a bulk connection for three silences, and examines the next reply. */
static bool reply_shows_loss(bool is_dead)
{
	rig.is_dead[true] = is_dead;
	rig.free_ns = is_dead ? 0 : rig.now_ns + 4 * SECOND_NS;
	send_data(0, 100 * KB);
	run_ms(3500);
	rig.is_dead[true] = false;
	while (rig.first_reply == rig.end_reply)
		run_ms(1);
	return outbox_reply_shows_loss(&rig.outbox, &rig.replies[rig.first_reply % PACKETS_MAX].mark);
}

static void a_lost_connection_differs_from_a_late_one(void **state)
{
	open_link(10, 70);
	assert_false(reply_shows_loss(false));
	close_link(state);
	open_link(10, 70);
	assert_true(reply_shows_loss(true));
}

static void a_very_slow_link_is_not_dead(void **state)
{
	(void)state;
	open_link(1, 200);
	keep_busy(0, 2 * MB);
	run_ms(40000);
	assert_int_equal(rig.policies[0].received, 2);
	assert_int_equal(rig.redials[false] + rig.redials[true], 0);
}

static void a_message_with_a_missing_fragment_is_dropped(void **state)
{
	(void)state;
	struct message_fragment fragment = { .number = 1, .total = 30, .data = bytes_of(filler, 10) };
	static const uint32_t offsets[] = { 0, 0, 20, 20 };
	void *owned;

	open_link(1, 1);
	for (unsigned i = 0; i < 4; i++) {
		fragment.offset = offsets[i];
		assert_int_equal(inbox_take(&rig.inbox, &fragment, &owned).size, 0);
	}
	fragment.number = 2;
	fragment.offset = 10;
	assert_int_equal(inbox_take(&rig.inbox, &fragment, &owned).size, 0);
	inbox_drop_stale(&rig.inbox);
	assert_non_null(rig.inbox.streams[0].data);
	inbox_drop_stale(&rig.inbox);
	assert_null(rig.inbox.streams[0].data);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(a_light_policy_does_not_wait_behind_bulk, close_link),
		cmocka_unit_test_teardown(policies_share_the_link_whatever_their_message_size, close_link),
		cmocka_unit_test_teardown(a_link_stays_full_when_its_route_gets_longer, close_link),
		cmocka_unit_test_teardown(groups_of_a_policy_take_turns, close_link),
		cmocka_unit_test_teardown(a_fast_short_link_needs_no_second_connection, close_link),
		cmocka_unit_test_teardown(an_idle_link_is_not_trusted_to_be_as_fast_as_it_was, close_link),
		cmocka_unit_test(random_messages_arrive_whole_and_in_order),
		cmocka_unit_test_teardown(a_message_counts_as_delivering_only_until_it_has_arrived, close_link),
		cmocka_unit_test_teardown(short_bursts_do_not_excuse_an_old_message, close_link),
		cmocka_unit_test_teardown(a_light_policy_returns_to_the_main_connection, close_link),
		cmocka_unit_test_teardown(dead_connections_are_replaced, close_link),
		cmocka_unit_test_teardown(a_lost_connection_differs_from_a_late_one, close_link),
		cmocka_unit_test_teardown(a_very_slow_link_is_not_dead, close_link),
		cmocka_unit_test_teardown(a_message_with_a_missing_fragment_is_dropped, close_link),
	};

	for (size_t i = 0; i < sizeof(filler); i++)
		filler[i] = (uint8_t)(i * 2654435761U >> 24);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
