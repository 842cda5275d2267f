/* Target URLs and S3 credentials, as administrators write them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "policy/backup/url.h"
#include "tools/backup/credentials.c" /* NOLINT(bugprone-suspicious-include): tools/ has no archive. */

static struct backup_url parsed_url(const char *text)
{
	struct backup_url url;
	const char *why;

	if (!backup_url_parse(text, &url, &why))
		fail_msg("%s: %s", text, why);
	return url;
}

static void test_urls(void **state)
{
	struct backup_url url = parsed_url("s3://logs/a//b/?region=eu-1&endpoint=http://[::1]:9000/");
	(void)state;
	assert_string_equal(url.path, "a/b");
	assert_string_equal(url.host, "[::1]:9000");
	assert_string_equal(url.region, "eu-1");
	assert_true(url.s3 && url.plain_http && !url.virtual_host);
	assert_true(parsed_url("s3://logs").virtual_host);
	assert_false(parsed_url("s3://logs.example").virtual_host);
	url = parsed_url("file:///mnt/my backups/");
	assert_string_equal(url.path, "/mnt/my backups");
}

static void test_hosts(void **state)
{
	static const char *const cases[][3] = { { "s3://logs", "eu-central-1", "logs.s3.eu-central-1.amazonaws.com" },
		{ "s3://logs", "eusc-de-east-1", "logs.s3.eusc-de-east-1.amazonaws.eu" },
		{ "s3://logs.example", "cn-north-1", "s3.cn-north-1.amazonaws.com.cn" },
		{ "s3://my_logs?endpoint=https://host:443", "cn-north-1", "host" },
		{ "s3://logs?endpoint=http://host:443", "r", "host:443" },
		{ "s3://logs?endpoint=http://[::1]:80", "r", "[::1]" },
		{ "s3://logs?endpoint=http://host:8080&style=virtual", "r", "logs.host:8080" } };
	char host[BACKUP_HOST_MAX];
	(void)state;
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		const struct backup_url url = parsed_url(cases[i][0]);

		backup_url_host(&url, cases[i][1], host);
		assert_string_equal(host, cases[i][2]);
	}
}

static bool is_temporary(const char *text)
{
	const struct backup_url url = parsed_url(text);

	return backup_url_is_temporary(&url);
}

static void test_temporary_directories(void **state)
{
	(void)state;
	assert_true(is_temporary("file:///tmp"));
	assert_true(is_temporary("file:///var//tmp/backups/"));
	assert_false(is_temporary("file:///tmpfs/backups"));
	assert_false(is_temporary("file:///mnt/tmp"));
	assert_false(is_temporary("s3://logs/tmp"));
}

static void test_invalid_urls_are_explained(void **state)
{
	static const char *const cases[][2] = { { "/mnt/backups", "file:///DIRECTORY" },
		{ "file://mnt/b", "three slashes" }, { "file:///", "name a directory" }, { "file:///a/../b", ".." },
		{ "file:///a%20b", "escapes" }, { "s3://id:se/cret@logs", "credentials" },
		{ "s3://logs?secret=x", "credentials" }, { "s3://host:9000/logs", "endpoint=" },
		{ "s3://logs?endpoint=host", "https://HOST" }, { "s3://logs?endpoint=https://a:b@host", "credentials" },
		{ "s3://logs?endpoint=http://h:99999", "PORT" }, { "s3://logs?style=dns", "path or virtual" },
		{ "s3://logs?region=", "region" }, { "s3://my_logs", "no underscores" } };
	struct backup_url url;
	const char *why;
	(void)state;
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++)
		if (backup_url_parse(cases[i][0], &url, &why) || !strstr(why, cases[i][1]))
			fail_msg("%s", cases[i][0]);
}

/* "ACCESS_KEY SECRET_KEY", or the problem. */
static const char *read_credentials(const char *file, const char *profile)
{
	static char result[256];
	struct s3_settings settings;
	struct text text;

	text_init(&text, result, sizeof(result));
	if (s3_settings_parse(bytes_text(file), profile, &settings, &text)) {
		text_add_bytes(&text, settings.credentials.access_key);
		text_add(&text, " ");
		text_add_bytes(&text, settings.credentials.secret_key);
	}
	return result;
}

#define KEYS(id) "aws_access_key_id = " id "\naws_secret_access_key=s/+#=\n"

static void test_credentials_files(void **state)
{
	(void)state;
	assert_string_equal(read_credentials("[a]\n" KEYS("A") "[default]\n" KEYS("D") "output=json", NULL), "D s/+#=");
	assert_string_equal(read_credentials("[profile a]\n" KEYS("A") "[default]\n" KEYS("D"), "a"), "A s/+#=");
	assert_string_equal(read_credentials("; only one\n[a]\n" KEYS("A"), NULL), "A s/+#=");
	assert_string_equal(read_credentials("\xef\xbb\xbf"
					     "export AWS_ACCESS_KEY_ID=\"A\" # id\r\n\r\n\tAWS_SECRET_ACCESS_KEY='S'\r",
				    NULL),
		"A S");
	assert_string_equal(
		read_credentials("[a]\n[b]\n", NULL), "it has no profile [default]; choose one with AWS_PROFILE");
	assert_string_equal(read_credentials(KEYS("A") KEYS("B"), NULL), "line 3 contradicts an earlier line");
	assert_string_equal(read_credentials("\nA:S\n", NULL), "line 2 is not NAME = VALUE");
	assert_string_equal(read_credentials("aws_access_key_id=A", NULL), "AWS_SECRET_ACCESS_KEY is not set");
	assert_non_null(strstr(read_credentials(KEYS("A\xc2\xa0"), NULL), "non-ASCII"));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_urls),
		cmocka_unit_test(test_hosts),
		cmocka_unit_test(test_temporary_directories),
		cmocka_unit_test(test_invalid_urls_are_explained),
		cmocka_unit_test(test_credentials_files),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
