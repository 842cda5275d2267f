/* Shared lookups, and what a process remembers of a name. Each test has its own name, since the memory is global. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <poll.h>
#include <sys/wait.h>

#include "base/resolve.h"
#include "base/text.h"
#include "tests/unit/base/fake_dns.h"

static const struct resolve_wait fresh = { .timeout_ms = 20000 };
static const struct resolve_wait last_good = { .timeout_ms = 20000, .accept_last_good = true };
static struct resolve_answer answer;

static const char *listed(void)
{
	static char list[512];
	char address[SOCKET_ADDRESS_TEXT_SIZE];
	struct text text;

	text_init(&text, list, sizeof(list));
	for (unsigned i = 0; i < answer.count; i++) {
		socket_address_format(&answer.addresses[i], address);
		text_add(&text, i > 0 ? " " : "");
		text_add(&text, address);
	}
	return list;
}

static void await_news(struct resolve *resolve)
{
	assert_int_equal(poll(&(struct pollfd){ .fd = resolve_fd(resolve), .events = POLLIN }, 1, 20000), 1);
	resolve_read(resolve, &answer);
}

static void a_numeric_host_needs_no_lookup(void **state)
{
	const unsigned before = fake_dns.lookups;

	(void)state;
	assert_true(resolve_wait("[::1]:7470", &fresh, &answer));
	assert_string_equal(listed(), "[::1]:7470");
	assert_int_equal(fake_dns.lookups, before);
}

static void address_families_alternate(void **state)
{
	(void)state;
	fake_dns_set("families.test", "::1 ::2 ::3 127.0.0.1");
	assert_true(resolve_wait("families.test:1", &fresh, &answer));
	assert_string_equal(listed(), "[::1]:1 127.0.0.1:1 [::2]:1 [::3]:1");
}

static void requests_share_a_lookup_that_outlives_them(void **state)
{
	const unsigned before = fake_dns.lookups;
	struct resolve *resolve;

	(void)state;
	fake_dns_set("shared.test", "127.0.0.2");
	fake_dns_hold(true);
	assert_false(resolve_wait("shared.test:1", &(struct resolve_wait){ .timeout_ms = 1 }, &answer));
	assert_string_equal(answer.why, "DNS lookup of shared.test got no answer in time");
	for (unsigned i = 0; i < 3 * RESOLVE_THREADS_MAX; i++) {
		assert_int_equal(resolve_start("shared.test:2", &resolve), STATUS_OK);
		resolve_release(resolve);
	}
	assert_int_equal(resolve_start("shared.test:3", &resolve), STATUS_OK);
	fake_dns_hold(false);
	await_news(resolve);
	resolve_release(resolve);
	assert_string_equal(listed(), "127.0.0.2:3");
	assert_int_equal(fake_dns.lookups, before + 1);
}

static void lookups_beyond_the_threads_wait_in_a_queue(void **state)
{
	struct resolve *requests[RESOLVE_THREADS_MAX + 10];
	const unsigned count = sizeof(requests) / sizeof(requests[0]), before = fake_dns.lookups;
	char address[32];

	(void)state;
	fake_dns_hold(true);
	for (unsigned i = 0; i < count; i++) {
		snprintf(address, sizeof(address), "queued%u.test:1", i);
		assert_int_equal(resolve_start(address, &requests[i]), STATUS_OK);
	}
	fake_dns_await_running(RESOLVE_THREADS_MAX);
	assert_int_equal(fake_dns.lookups, before + RESOLVE_THREADS_MAX);
	fake_dns_hold(false);
	for (unsigned i = 0; i < count; i++) {
		await_news(requests[i]);
		assert_int_equal(answer.state, RESOLVE_FAILED);
		resolve_release(requests[i]);
	}
	assert_int_equal(fake_dns.lookups, before + count);
}

static void the_last_good_answer_serves_until_there_is_another(void **state)
{
	(void)state;
	fake_dns_set("kept.test", "127.0.0.2");
	assert_true(resolve_wait("kept.test:1", &fresh, &answer));
	fake_dns_set("kept.test", "");
	assert_false(resolve_wait("kept.test:1", &fresh, &answer));
	assert_non_null(strstr(answer.why, "DNS lookup of kept.test failed: "));
	fake_dns_hold(true);
	assert_true(resolve_wait("kept.test:1", &last_good, &answer));
	assert_string_equal(listed(), "127.0.0.2:1");
	assert_true(answer.faulty);
	fake_dns_set("kept.test", "127.0.0.3");
	fake_dns_hold(false);
	assert_true(resolve_wait("kept.test:1", &fresh, &answer));
	assert_string_equal(listed(), "127.0.0.3:1");
}

static void a_demotion_survives_later_lookups(void **state)
{
	(void)state;
	fake_dns_set("order.test", "127.0.0.2 127.0.0.3 127.0.0.4");
	assert_true(resolve_wait("order.test:1", &fresh, &answer));
	resolve_demote("order.test:1", &answer.addresses[1]);
	resolve_demote("order.test:1", &answer.addresses[0]);
	assert_true(resolve_wait("order.test:1", &fresh, &answer));
	assert_string_equal(listed(), "127.0.0.4:1 127.0.0.3:1 127.0.0.2:1");
}

static void a_hint_counts_only_while_dns_gives_no_answer(void **state)
{
	struct resolve *resolve;

	(void)state;
	fake_dns_set("hinted.test", "127.0.0.2");
	fake_dns_hold(true);
	assert_int_equal(resolve_start("hinted.test:1", &resolve), STATUS_OK);
	resolve_hint("hinted.test:1", "127.0.0.9:55555");
	await_news(resolve);
	assert_string_equal(listed(), "127.0.0.9:1");
	fake_dns_hold(false);
	await_news(resolve);
	resolve_release(resolve);
	assert_string_equal(listed(), "127.0.0.2:1");
	fake_dns_set("hinted.test", "");
	assert_false(resolve_wait("hinted.test:1", &fresh, &answer));
	assert_string_equal(listed(), "127.0.0.2:1 127.0.0.9:1");
}

static void the_least_recently_used_name_is_forgotten(void **state)
{
	char address[32];

	(void)state;
	resolve_hint("oldest.test:1", "127.0.0.9:1");
	for (unsigned i = 0; i < RESOLVE_NAMES_MAX; i++) {
		snprintf(address, sizeof(address), "%u.filler.test:1", i);
		resolve_hint(address, "127.0.0.9:1");
	}
	assert_true(resolve_wait("0.filler.test:1", &last_good, &answer));
	assert_false(resolve_wait("oldest.test:1", &last_good, &answer));
}

static void a_child_does_not_wait_for_its_parents_lookup(void **state)
{
	struct resolve *resolve;
	int status;

	(void)state;
#ifdef __SANITIZE_THREAD__
	skip(); /* ThreadSanitizer cannot start a thread after a fork with several threads. */
#endif
	fake_dns_set("forked.test", "127.0.0.2");
	fake_dns_hold(true);
	assert_int_equal(resolve_start("forked.test:1", &resolve), STATUS_OK);
	fake_dns_await_running(1);
	const pid_t child = fork();

	if (child == 0) {
		fake_dns.held = false;
		_exit(resolve_wait("forked.test:1", &fresh, &answer) ? 0 : 1);
	}
	assert_int_equal(waitpid(child, &status, 0), child);
	fake_dns_hold(false);
	await_news(resolve);
	resolve_release(resolve);
	assert_int_equal(status, 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_numeric_host_needs_no_lookup),
		cmocka_unit_test(address_families_alternate),
		cmocka_unit_test(requests_share_a_lookup_that_outlives_them),
		cmocka_unit_test(lookups_beyond_the_threads_wait_in_a_queue),
		cmocka_unit_test(the_last_good_answer_serves_until_there_is_another),
		cmocka_unit_test(a_demotion_survives_later_lookups),
		cmocka_unit_test(a_hint_counts_only_while_dns_gives_no_answer),
		cmocka_unit_test(a_child_does_not_wait_for_its_parents_lookup),
		cmocka_unit_test(the_least_recently_used_name_is_forgotten),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
