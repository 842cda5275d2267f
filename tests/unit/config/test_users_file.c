/* tests/unit/config/test_users_file.c: users of the Redis port, and that no mistake in the file shows a password. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "config/users_file.h"

#define PASSWORD "3c9bbcd6e1a05f72"

static char path[] = "/tmp/test-users-XXXXXX";
static struct config_errors errors;
static struct users_file file;

static bool load(const char *text, mode_t mode)
{
	FILE *out = fopen(path, "w");
	assert_non_null(out);
	fputs(text, out);
	assert_int_equal(fclose(out), 0);
	assert_int_equal(chmod(path, mode), 0);
	config_errors_init(&errors);
	return users_file_load(path, &file, &errors);
}

static void test_users(void **state)
{
	(void)state;
	uint8_t digest[SHA256_SIZE];
	assert_true(load("default: { password: " PASSWORD " }\n"
			 "shop:\n  password: '0123456789012345'\n  prefix: \"shop:\"\n  place: eu/ie\n",
		0600));
	assert_int_equal(errors.count, 0);
	assert_int_equal(file.count, 2);
	assert_string_equal(file.users[0].name, "default");
	assert_string_equal(file.users[0].prefix, "");
	assert_string_equal(file.users[0].place.text, "");
	sha256_of(bytes_text(PASSWORD), digest);
	assert_memory_equal(file.users[0].password_sha256, digest, sizeof(digest));
	assert_string_equal(file.users[1].name, "shop");
	assert_string_equal(file.users[1].prefix, "shop:");
	assert_string_equal(file.users[1].place.text, "eu/ie");
	sha256_of(bytes_text("0123456789012345"), digest);
	assert_memory_equal(file.users[1].password_sha256, digest, sizeof(digest));
	users_file_free(&file);
}

static void test_mistakes(void **state)
{
	(void)state;
	static const struct {
		const char *text, *error;
		mode_t mode;
	} table[] = {
		{ "a: { password: " PASSWORD " }\n", ": the file is readable by other users; run chmod 600 on it",
			0640 },
		{ "a: { password: 3c9bbcd6e1a05f7 }\n",
			":1:16: a password must have 16 to 256 bytes; generate one with `openssl rand -hex 32`", 0600 },
		{ "a: { password: [" PASSWORD "] }\n",
			":1:16: a password must have 16 to 256 bytes; generate one with `openssl rand -hex 32`", 0600 },
		{ "a: " PASSWORD "\n", ":1:4: a user must be a map; write NAME: { password: ... }", 0600 },
		{ PASSWORD "\n", ":1:1: the file defines no users; write NAME: { password: ... }", 0600 },
		{ "a: { prefix: \"a:\" }\n", ":1:4: the user has no password; write password: ...", 0600 },
		{ "a: { password: " PASSWORD ", pasword: " PASSWORD " }\n",
			":1:34: unknown key 'pasword' in a user; did you mean password?", 0600 },
		{ "a: { password: " PASSWORD ", place: Eu }\n",
			":1:41: 'Eu' is not a place; write a region's name or place, such as eu/ie/eu-west-1", 0600 },
		{ "\"a b\": { password: " PASSWORD " }\n",
			":1:1: 'a b' is not a user name; use 1 to 63 printable ASCII characters without spaces", 0600 },
		{ "a: { password: " PASSWORD " }\na: { password: " PASSWORD " }\n",
			":2:1: duplicate key 'a', first defined on line 1; keep one of them", 0600 },
	};
	for (size_t i = 0; i < sizeof(table) / sizeof(table[0]); i++) {
		char line[CONFIG_ERROR_TEXT_MAX];
		assert_false(load(table[i].text, table[i].mode));
		assert_int_equal(errors.count, 1);
		config_error_format(&errors.at[0], line, sizeof(line));
		assert_string_equal(line + strlen(path), table[i].error);
		assert_null(strstr(line, "3c9bbcd6"));
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_users),
		cmocka_unit_test(test_mistakes),
	};
	close(mkstemp(path));
	int failed = cmocka_run_group_tests(tests, NULL, NULL);
	unlink(path);
	return failed;
}
