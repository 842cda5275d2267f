/* libcurl transfers to a name whose lookups hang or fail, or whose first addresses are bad. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <poll.h>

#include "storage/curl_dial.h"
#include "tests/unit/base/fake_dns.h"
#include "tests/unit/base/loopback_hosts.h"

enum { LONG_MS = 60000 };

/* Every host that listens answers HTTP, and hangs up on anything else, such as a TLS handshake. */
static struct {
	int fd[HOSTS];
	atomic_uint accepted[HOSTS];
	atomic_bool listens[HOSTS], stopping;
	uint16_t port;
	pthread_t thread;
} hosts;
static CURL *curl;
static char failure[CURL_ERROR_SIZE];

static void answer(int fd)
{
	static const char reply[] = "HTTP/1.1 204 No Content\r\n\r\n";
	char request[4096];

	while (recv(fd, request, sizeof(request), 0) > 0 && request[0] == 'G')
		send(fd, reply, strlen(reply), MSG_NOSIGNAL);
	close(fd);
}

static void *serve(void *arg)
{
	for (unsigned i = 0; !hosts.stopping; i = (i + 1) % HOSTS) {
		const int fd = hosts.listens[i] ? accept(hosts.fd[i], NULL, NULL) : -1;

		usleep(200);
		if (fd >= 0) {
			hosts.accepted[i]++;
			answer(fd);
		}
	}
	return arg;
}

static void start_host(unsigned host)
{
	assert_int_equal(listen(hosts.fd[host], 8), 0);
	hosts.listens[host] = true;
}

static bool never(void *arg)
{
	(void)arg;
	return false;
}

static CURLcode get(const char *origin, uint32_t lookup_timeout_ms)
{
	char url[80];

	snprintf(url, sizeof(url), "%s:%u/", origin, hosts.port);
	curl_easy_setopt(curl, CURLOPT_URL, url);
	curl_easy_setopt(curl, CURLOPT_PROXY, "");
	curl_easy_setopt(curl, CURLOPT_CAINFO, NULL); /* The machine may lack the default bundle. */
	curl_easy_setopt(curl, CURLOPT_NOSIGNAL, 1L);
	curl_easy_setopt(curl, CURLOPT_ERRORBUFFER, failure);
	return curl_dial_perform(&(struct curl_dial){ .curl = curl,
		.url = url,
		.failure = failure,
		.lookup_timeout_ms = lookup_timeout_ms,
		.is_cancelled = never });
}

static void an_open_connection_needs_no_lookup(void **state)
{
	const unsigned before = fake_dns.lookups;

	(void)state;
	start_host(1);
	fake_dns_set("open.test", "127.0.0.1 127.0.0.2");
	assert_int_equal(get("http://open.test", LONG_MS), CURLE_OK);
	assert_int_equal(get("http://open.test", LONG_MS), CURLE_OK);
	assert_int_equal(fake_dns.lookups, before + 1);
	assert_int_equal(hosts.accepted[1], 1);
}

static void plain_http_follows_dns_and_never_a_remembered_address(void **state)
{
	(void)state;
	start_host(0);
	start_host(1);
	curl_easy_setopt(curl, CURLOPT_FORBID_REUSE, 1L);
	fake_dns_set("plain.test", "127.0.0.1");
	assert_int_equal(get("http://plain.test", LONG_MS), CURLE_OK);
	fake_dns_set("plain.test", "127.0.0.2");
	assert_int_equal(get("http://plain.test", LONG_MS), CURLE_OK);
	fake_dns_set("plain.test", "");
	assert_int_equal(get("http://plain.test", LONG_MS), CURLE_COULDNT_RESOLVE_HOST);
	assert_non_null(strstr(failure, "DNS lookup of plain.test failed"));
	fake_dns_hold(true);
	assert_int_equal(get("http://plain.test", 100), CURLE_OPERATION_TIMEDOUT);
	assert_string_equal(failure, "DNS lookup of plain.test got no answer in time");
	assert_int_equal(hosts.accepted[0], 1);
	assert_int_equal(hosts.accepted[1], 1);
}

static void each_address_gets_a_handshake_with_or_without_dns(void **state)
{
	(void)state;
	start_host(0);
	start_host(2);
	fake_dns_set("secure.test", "127.0.0.1 127.0.0.2 127.0.0.3");
	assert_int_not_equal(get("https://secure.test", LONG_MS), CURLE_OK);
	assert_int_equal(hosts.accepted[0], 1);
	assert_int_equal(hosts.accepted[2], 1);
	fake_dns_set("secure.test", "");
	assert_int_not_equal(get("https://secure.test", LONG_MS), CURLE_OK);
	assert_int_equal(hosts.accepted[0], 2);
	assert_int_equal(hosts.accepted[2], 2);
}

static void a_stalled_handshake_yields_to_the_next_address(void **state)
{
	(void)state;
	assert_int_equal(listen(hosts.fd[0], 8), 0);
	start_host(1);
	curl_easy_setopt(curl, CURLOPT_CONNECTTIMEOUT_MS, 1000L);
	fake_dns_set("stalled.test", "127.0.0.1 127.0.0.2");
	assert_int_not_equal(get("https://stalled.test", LONG_MS), CURLE_OK);
	while (hosts.accepted[1] == 0 && poll(&(struct pollfd){ .fd = hosts.fd[1], .events = POLLIN }, 1, 0) == 1)
		usleep(200);
	assert_int_equal(hosts.accepted[1], 1);
}

static int set_up(void **state)
{
	(void)state;
	memset(&hosts, 0, sizeof(hosts));
	hosts.port = loopback_hosts_bind(hosts.fd);
	curl = curl_easy_init();
	return pthread_create(&hosts.thread, NULL, serve, NULL);
}

static int tear_down(void **state)
{
	(void)state;
	fake_dns_hold(false);
	curl_easy_cleanup(curl);
	hosts.stopping = true;
	pthread_join(hosts.thread, NULL);
	for (unsigned i = 0; i < HOSTS; i++)
		close(hosts.fd[i]);
	return 0;
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(an_open_connection_needs_no_lookup),
		TEST(plain_http_follows_dns_and_never_a_remembered_address),
		TEST(each_address_gets_a_handshake_with_or_without_dns),
		TEST(a_stalled_handshake_yields_to_the_next_address),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
