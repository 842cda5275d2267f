/* Password hashes, and their verification off the event loop. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <event2/event.h>

#include "server/daemon/front/password_checker.h"

#define RIGHT bytes_text("correct horse battery staple")
#define WRONG bytes_text("correct horse battery stable")

enum { SLOW = 50 }; /* Iterations: more than are run on the loop. */

static struct event_base *base;
static struct password_checker *checker;
static unsigned finished;

static void on_finished(void *arg)
{
	(void)arg;
	finished++;
}

static int set_up(void **state)
{
	(void)state;
	finished = 0;
	base = event_base_new();
	checker = password_checker_new(base, on_finished, NULL);
	return checker == NULL;
}

static int tear_down(void **state)
{
	(void)state;
	password_checker_free(checker);
	event_base_free(base);
	return 0;
}

static void await_finished(unsigned count)
{
	while (finished < count)
		assert_int_equal(event_base_loop(base, EVLOOP_ONCE), 0);
}

static struct password_hash hash_of(uint32_t iterations)
{
	struct password_hash hash;

	assert_int_equal(password_hash_new(RIGHT, iterations, &hash), STATUS_OK);
	return hash;
}

/* The digest is from Python's hashlib.pbkdf2_hmac. */
static void matches_pbkdf2_and_uses_a_new_salt(void **state)
{
	const struct password_hash known = { .iterations = 1000,
		.salt = { '0', '1', '2', '3', '4', '5', '6', '7', '8', '9', 'a', 'b', 'c', 'd', 'e', 'f' },
		.digest = { 0xca, 0xa4, 0xaa, 0xd9, 0x2c, 0xa0, 0x63, 0x5b, 0x01, 0xe0, 0x47, 0x07, 0xf5, 0xfd, 0x85,
			0x1b, 0x42, 0x53, 0x30, 0x44, 0xbe, 0xc2, 0xa2, 0xec, 0x39, 0x3e, 0x58, 0x9a, 0x24, 0x41, 0xa6,
			0x52 } };
	const struct password_hash first = hash_of(1), second = hash_of(1);

	(void)state;
	assert_int_equal(password_verify(&known, RIGHT), STATUS_OK);
	assert_int_equal(password_verify(&known, WRONG), STATUS_DENIED);
	assert_int_equal(password_verify(&known, bytes_of(RIGHT.data, RIGHT.size + 1)), STATUS_DENIED);
	assert_memory_not_equal(first.digest, second.digest, sizeof(first.digest));
}

static void a_generated_secret_needs_no_thread(void **state)
{
	const struct password_hash hash = hash_of(PASSWORD_ITERATIONS_RANDOM);

	(void)state;
	for (unsigned i = 0; i < 2; i++) {
		assert_int_equal(password_check(checker, &hash, WRONG), STATUS_DENIED);
		assert_int_equal(password_check(checker, &hash, RIGHT), STATUS_OK);
	}
}

static void a_slow_hash_runs_once_and_off_the_loop(void **state)
{
	const struct password_hash hash = hash_of(SLOW), changed = hash_of(SLOW);

	(void)state;
	assert_int_equal(password_check(checker, &hash, WRONG), STATUS_BUSY);
	await_finished(1);
	assert_int_equal(password_check(checker, &hash, WRONG), STATUS_DENIED);
	assert_int_equal(password_check(checker, &hash, RIGHT), STATUS_BUSY);
	await_finished(2);
	assert_int_equal(password_check(checker, &hash, RIGHT), STATUS_OK);
	assert_int_equal(password_check(checker, &hash, WRONG), STATUS_DENIED);
	assert_int_equal(password_check(checker, &hash, RIGHT), STATUS_OK);
	assert_int_equal(password_check(checker, &changed, RIGHT), STATUS_BUSY); /* Still queued at tear-down. */
}

static void wrong_passwords_of_one_user_take_one_place_in_the_queue(void **state)
{
	const struct password_hash busy = hash_of(SLOW), other = hash_of(SLOW);
	char guess[] = "guess number ...";

	(void)state;
	for (uint8_t i = 1; i < 100; i++) {
		guess[0] = (char)i;
		assert_int_equal(password_check(checker, &busy, bytes_text(guess)), STATUS_BUSY);
	}
	assert_int_equal(password_check(checker, &other, RIGHT), STATUS_BUSY);
	await_finished(2);
	assert_int_equal(password_check(checker, &other, RIGHT), STATUS_OK);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(matches_pbkdf2_and_uses_a_new_salt),
		cmocka_unit_test_setup_teardown(a_generated_secret_needs_no_thread, set_up, tear_down),
		cmocka_unit_test_setup_teardown(a_slow_hash_runs_once_and_off_the_loop, set_up, tear_down),
		cmocka_unit_test_setup_teardown(
			wrong_passwords_of_one_user_take_one_place_in_the_queue, set_up, tear_down),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
