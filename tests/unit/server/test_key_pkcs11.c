/* PKCS #11 keys, in a SoftHSM token of the test's own. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <fcntl.h>

#include "tests/unit/server/key_services.h"

#define MODULE	  "/usr/lib/softhsm/libsofthsm2.so"
#define TOOL(pin) "pkcs11-tool >log 2>&1 --module " MODULE " --token-label eu --login --pin " pin
#define GENERATE  " --keygen --key-type AES:32 --sensitive --private --label main"

static const char *uri(const char *attributes)
{
	static char name[KEY_NAME_MAX];

	snprintf(name, sizeof(name), "pkcs11:%s?module-path=" MODULE "&pin-source=file:%s/pin", attributes, directory);
	return name;
}

static const char *main_key(void)
{
	return uri("token=eu;object=main");
}

static void make_token(void)
{
	char text[256];

	if (access(MODULE, F_OK) != 0 || run_shell("command -v softhsm2-util >log && command -v pkcs11-tool >log") != 0)
		skip();
	snprintf(text, sizeof(text), "directories.tokendir = %s/tokens\nlog.level = ERROR\n", directory);
	write_file("softhsm2.conf", bytes_text(text));
	snprintf(text, sizeof(text), "%s/softhsm2.conf", directory);
	setenv("SOFTHSM2_CONF", text, 1);
	write_file("pin", bytes_text("1234\n"));
	assert_int_equal(
		run_shell("mkdir tokens && softhsm2-util --init-token --free --label eu --pin 1234 --so-pin 0000 >log"),
		0);
	assert_int_equal(run_shell(TOOL("1234") GENERATE " --id 01"), 0);
	expect(wrap(main_key()), STATUS_OK, "");
}

static void uris_are_checked_without_a_token(void **state)
{
	static const char *const cases[][2] = {
		{ "pkcs11:objekt=k?module-path=/m&pin-source=/p", "invalid" },
		{ "pkcs11:object=%zz?module-path=/m&pin-source=/p", "invalid" },
		{ "pkcs11:token=t?module-path=/m&pin-source=/p", "names no key" },
		{ "pkcs11:object=k;type=private?module-path=/m&pin-source=/p", "AES" },
		{ "pkcs11:object=k?pin-source=/p", "module-path" },
		{ "pkcs11:object=k?module-path=/m", "pin-source" },
		{ "pkcs11:object=k?module-path=/m&pin-source=|command", "pin-source" },
	};

	(void)state;
	assert_null(key_services_check_name("pkcs11:token=a%20b;id=%01;type=secret-key?module-path=/m&pin-source=/p"));
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		const char *problem = key_services_check_name(cases[i][0]);

		assert_non_null(problem);
		assert_non_null(strstr(problem, cases[i][1]));
	}
	expect(wrap("pkcs11:object=k?module-path=/missing.so&pin-source=/p"), STATUS_CANNOT_CONNECT, "/missing.so");
}

static void an_absent_token_is_an_outage_and_an_absent_key_a_refusal(void **state)
{
	(void)state;
	make_token();
	expect(unwrap(uri("id=%01")), STATUS_OK, "");
	assert_int_equal(run_shell("mv tokens away && mkdir tokens"), 0);
	expect(unwrap(main_key()), STATUS_CANNOT_CONNECT, "no token matches");
	assert_int_equal(rename("away", "tokens"), 0);
	expect(unwrap(main_key()), STATUS_OK, "");
	wrapped.bytes[wrapped.size - 1] ^= 1;
	expect(unwrap(main_key()), STATUS_DENIED, "a different key");
	wrapped.bytes[wrapped.size - 1] ^= 1;

	assert_int_equal(run_shell(TOOL("1234") GENERATE " --id 02"), 0);
	expect(unwrap(main_key()), STATUS_CANNOT_CONNECT, "several keys");
	assert_int_equal(run_shell(TOOL("1234") " --delete-object --type secrkey --id 01"), 0);
	expect(unwrap(main_key()), STATUS_DENIED, "a different key");
	expect(unwrap(uri("id=%01")), STATUS_DENIED, "no such AES key");
}

static void a_rejected_pin_is_not_tried_again_until_its_file_changes(void **state)
{
	const struct timespec other_time[2] = { { 1, 0 }, { 1, 0 } };

	(void)state;
	make_token();
	assert_int_equal(run_shell(TOOL("1234") " --change-pin --new-pin 5678"), 0);
	expect(unwrap(main_key()), STATUS_DENIED, "rejected the PIN");
	assert_int_equal(run_shell(TOOL("5678") " --change-pin --new-pin 1234"), 0);
	expect(unwrap(main_key()), STATUS_DENIED, "rejected the PIN");
	assert_int_equal(utimensat(AT_FDCWD, "pin", other_time, 0), 0);
	expect(unwrap(main_key()), STATUS_OK, "");
	assert_int_equal(unlink("pin"), 0);
	expect(unwrap(main_key()), STATUS_CANNOT_CONNECT, "cannot read the PIN file");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		KEY_TEST(uris_are_checked_without_a_token),
		KEY_TEST(an_absent_token_is_an_outage_and_an_absent_key_a_refusal),
		KEY_TEST(a_rejected_pin_is_not_tried_again_until_its_file_changes),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
