/* Trace export without a network: settings, the retry schedule, and a resolver that hangs. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <curl/curl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/prng.h"
#include "server/daemon/telemetry/otlp_settings.h"
#include "server/daemon/telemetry/trace_sender.h"
#include "tests/unit/base/fake_dns.h"

static struct server_config config;
static struct server_failure failure;
static struct otlp_settings settings;

static void a_hung_dns_lookup_does_not_block_the_caller(void **state)
{
	struct otlp_result result;

	(void)state;
	fake_dns_hold(true);
	config = (struct server_config){ .trace_collector = "http://collector.invalid" };
	struct otlp_client *client = otlp_client_new(&config, &failure);
	assert_true(otlp_client_post(client, bytes_text("{}")));
	fake_dns_await_running(1);
	assert_false(otlp_client_poll(client, &result));
	fake_dns_hold(false);
	while (!otlp_client_poll(client, &result))
		usleep(1000);
	assert_non_null(strstr(result.error, "DNS lookup of collector.invalid failed"));
	assert_true(result.retryable);
	otlp_client_free(client);
}

static void urls_get_their_default_port_and_path(void **state)
{
	static const char *const cases[][2] = {
		{ "http://a.invalid", "http://a.invalid:4318/v1/traces" },
		{ "http://a.invalid:80/", "http://a.invalid:80/v1/traces" },
		{ "http://[::1]/custom", "http://[::1]:4318/custom" },
		{ "http://user:secret@a.invalid:9/?key=secret", "http://a.invalid:9/v1/traces" },
		{ "https://a.invalid", "https://a.invalid/v1/traces" },
	};

	(void)state;
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		snprintf(config.trace_collector, sizeof(config.trace_collector), "%s", cases[i][0]);
		assert_true(otlp_settings_load(&config, &settings, &failure));
		assert_string_equal(settings.url, cases[i][1]);
		otlp_settings_free(&settings);
	}
}

static bool load_headers(struct bytes content, mode_t mode)
{
	config = (struct server_config){ .trace_collector = "https://a.invalid", .trace_headers = "/tmp/otlp-XXXXXX" };
	int fd = mkstemp(config.trace_headers);
	assert_int_equal(write(fd, content.data, content.size), content.size);
	assert_int_equal(fchmod(fd, mode), 0);
	close(fd);
	bool loaded = otlp_settings_load(&config, &settings, &failure);
	unlink(config.trace_headers);
	return loaded;
}

static void header_errors_name_the_line_but_not_the_secret(void **state)
{
	static const char *const cases[][2] = {
		{ "# comment\r\n\r\nkey=hunter2", ":3: expected a header" },
		{ "hunter2: \n", ":1: the header has no value" },
		{ "Key: hunter2\rOther: 1", "control character" },
		{ "Key: hunter2\ncontent-length: 1", ":2: the node sets" },
	};

	(void)state;
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		assert_false(load_headers(bytes_text(cases[i][0]), 0600));
		assert_non_null(strstr(failure.text, cases[i][1]));
		assert_null(strstr(failure.text, "hunter2"));
	}
	assert_false(load_headers(bytes_text("Key: hunter2"), 0644));
	assert_non_null(strstr(failure.text, "chmod 600"));
}

static void mutated_files_never_yield_a_malformed_header(void **state)
{
	static const char alphabet[] = "a:# \t\r\n\x7f\xff"; /* The final NUL is used too. */
	struct prng prng;
	unsigned accepted = 0;

	(void)state;
	prng_seed(&prng, 1);
	for (unsigned run = 0; run < 3000; run++) {
		char content[] = "A: one\r\n# c\nB:two\n";
		for (unsigned i = 0; i < 3; i++)
			content[prng_below(&prng, sizeof(content))] = alphabet[prng_below(&prng, sizeof(alphabet))];
		accepted += load_headers(bytes_of(content, prng_below(&prng, sizeof(content))), 0600);
		for (const struct curl_slist *header = settings.headers; header; header = header->next) {
			assert_null(strpbrk(header->data, "\r\n\x7f"));
			assert_int_equal(header->data[strcspn(header->data, ": \t")], ':');
		}
		otlp_settings_free(&settings);
	}
	assert_in_range(accepted, 100, 2900);
}

static void retries_back_off_and_are_bounded(void **state)
{
	struct otlp_result result = { .retryable = true };

	(void)state;
	for (uint32_t attempt = 1; attempt <= TRACE_ATTEMPTS_MAX; attempt++) {
		struct trace_retry retry = trace_retry_plan(&result, attempt, UINT64_MAX);
		assert_int_equal(retry.resend, attempt < 5);
		assert_in_range(retry.delay_ms, 250U << attempt, 500U << attempt);
	}
	result.retry_after_s = 30;
	assert_int_equal(trace_retry_plan(&result, TRACE_ATTEMPTS_MAX, 0).delay_ms, 30000);
	result.retry_after_s = UINT64_MAX;
	assert_int_equal(trace_retry_plan(&result, 1, 0).delay_ms, 300000);
	result.retryable = false;
	assert_false(trace_retry_plan(&result, 1, 0).resend);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_hung_dns_lookup_does_not_block_the_caller),
		cmocka_unit_test(urls_get_their_default_port_and_path),
		cmocka_unit_test(header_errors_name_the_line_but_not_the_secret),
		cmocka_unit_test(mutated_files_never_yield_a_malformed_header),
		cmocka_unit_test(retries_back_off_and_are_bounded),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
