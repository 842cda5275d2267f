/* Access control on the HTTP port: the rule of every route, cluster tokens, revocation and rate limits. There is no
 * store, so tests/cluster/test_access_ports covers the key requests that are allowed. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "client/view/pages.h"
#include "server/http/http.h"
#include "tests/unit/http/caller.h"
#include "tests/unit/redis/access_fixture.h"

#define NODE_TOKEN    "0123456789abcdef"
#define BEARER(token) "Authorization: Bearer " token "\r\n"
#define WATCH(fields) "GET /v1/watch HTTP/1.1\r\nHost: localhost\r\n" fields "\r\n"

enum { R = ACCESS_READ, W = ACCESS_WRITE, H = ACCESS_HOME, AUDITOR = 8 };

static struct http *http;
static struct cluster_map *map;
static void *map_memory;
static char answer[ANSWER_MAX];

static const struct cluster_map *get_map(void *arg)
{
	(void)arg;
	return map;
}

static const struct statuses *get_statuses(void *arg, bool *fresh)
{
	static struct statuses statuses;

	(void)arg;
	*fresh = true;
	return &statuses;
}

static unsigned get_live(void *arg, struct http_check checks[HTTP_CHECKS_MAX])
{
	(void)arg;
	checks[0] = (struct http_check){ .name = "good", .good = true };
	return 1;
}

static unsigned get_ready(void *arg, const char *policy, struct http_check checks[HTTP_CHECKS_MAX])
{
	(void)policy;
	return get_live(arg, checks);
}

static struct buffer *get_metrics(void *arg, bool open)
{
	(void)arg;
	(void)open;
	return buffer_copy(bytes_text("\n"));
}

static json_t *get_rates(void *arg)
{
	(void)arg;
	return json_object();
}

static void open_port(const char *token)
{
	loop = event_base_new();
	map_memory = calloc(1, cluster_map_size(&map_limits_default));
	map = cluster_map_init(map_memory, &map_limits_default);
	map->epoch = 1;
	http = http_open(&(struct http_options){ .base = loop,
		.fd = listen_here(),
		.local = true,
		.token = token,
		.host = "",
		.access = fixture_begin(),
		.sources = { .map = get_map,
			.statuses = get_statuses,
			.live = get_live,
			.ready = get_ready,
			.metrics = get_metrics,
			.rates = get_rates } });
	assert_non_null(http);
}

static int set_up(void **state)
{
	(void)state;
	open_port(NODE_TOKEN);
	return 0;
}

static int set_up_without_token(void **state)
{
	(void)state;
	open_port("");
	return 0;
}

static int tear_down(void **state)
{
	(void)state;
	http_close(http);
	event_base_free(loop);
	free(map_memory);
	free(fixture.memory);
	return 0;
}

static const struct sample {
	const char *route, *head;
	uint8_t any_of; /* Each of these rights, or the role, is enough. 0: public. */
	bool needs_store;
	const char *body; /* May be NULL. */
} samples[] = {
	{ "/metrics", "GET /metrics", 0, false, NULL },
	{ "/livez", "GET /livez", 0, false, NULL },
	{ "/readyz", "GET /readyz", 0, false, NULL },
	{ "/healthz", "GET /healthz", 0, false, NULL },
	{ "/", "GET /", 0, false, NULL },
	{ "/v1/explain", "GET /v1/explain?key=k", R | W | H | AUDITOR, false, NULL },
	{ "/v1/watch", "HEAD /v1/watch", AUDITOR, false, NULL },
	{ "/v1/backup-periods", "GET /v1/backup-periods", AUDITOR, false, NULL },
	{ "/v1/feed-status", "GET /v1/feed-status", AUDITOR, false, NULL },
	{ "/v1/", "GET /v1/policies", AUDITOR, false, NULL },
	{ "/v1/security", "GET /v1/security", AUDITOR, true, NULL },
	{ "/v1/receipt-check", "POST /v1/receipt-check?name=k", AUDITOR, true, "{}" },
	{ "/v1/subject-access/", "GET /v1/subject-access/k", AUDITOR | R, true, NULL },
	{ "/v1/changes/", "GET /v1/changes/k", R, true, NULL },
	{ "/v1/keys/", "GET /v1/keys/k", R, true, NULL },
	{ "/v1/subject-list/", "GET /v1/subject-list/k", R, true, NULL },
	{ "/v1/subject-export/", "GET /v1/subject-export/k", R, true, NULL },
	{ "/v1/kv/", "GET /v1/kv/k", R, true, NULL },
	{ "/v1/kv/", "HEAD /v1/kv/k", R, true, NULL },
	{ "/v1/kv/", "PUT /v1/kv/k", W, true, NULL },
	{ "/v1/kv/", "DELETE /v1/kv/k", W, true, NULL },
	{ "/v1/add/", "POST /v1/add/k?amount=1", W, true, NULL },
	{ "/v1/feeds", "GET /v1/feeds", R, true, NULL },
	{ "/v1/feeds/", "PUT /v1/feeds/f?prefix=k", R, true, NULL },
	{ "/v1/aliases/", "GET /v1/aliases/a", R, true, NULL },
	{ "/v1/aliases/", "PUT /v1/aliases/a?subject=k", W, true, NULL },
	{ "/v1/subject-aliases/", "GET /v1/subject-aliases/k", R, true, NULL },
	{ "/v1/subject-holds/", "GET /v1/subject-holds/k", R | W | H, true, NULL },
	{ "/v1/subject-holds/", "PUT /v1/subject-holds/k?reason=r", ACCESS_HOLD, true, NULL },
	{ "/v1/subject-holds/", "DELETE /v1/subject-holds/k?id=1", ACCESS_HOLD, true, NULL },
	{ "/v1/txn", "POST /v1/txn", W, true, "{\"set_aliases\":[{\"alias\":\"a\",\"subject\":\"k\"}]}" },
	{ "/v1/read", "POST /v1/read", R, true, "{\"keys\":[\"k\"]}" },
	{ "/v1/txn", "POST /v1/txn", W, true, "{\"delete\":[\"k\"]}" },
	{ "/v1/read", "POST /v1/read", R, true, "{\"scan\":{\"prefix\":\"k\"}}" },
	{ "/v1/txn", "POST /v1/txn", R, true, "{\"delete_prefix\":[{\"prefix\":\"k\"}]}" },
	{ "/v1/subjects/", "GET /v1/subjects/k", R | W | H, true, NULL },
	{ "/v1/subjects/", "PUT /v1/subjects/k?home=p", H, true, NULL },
	{ "/v1/subjects/", "PUT /v1/subjects/k?move=p", H, true, NULL },
	{ "/v1/subjects/", "DELETE /v1/subjects/k", H, true, NULL },
};

static void every_route_has_a_sample(void **state)
{
	(void)state;
	for (size_t i = 0; http_route_path(i) != NULL; i++) {
		bool sampled = false;

		for (size_t at = 0; at < sizeof(samples) / sizeof(samples[0]); at++)
			sampled |= strcmp(samples[at].route, http_route_path(i)) == 0;
		if (!sampled)
			fail_msg("%s has no sample in this test", http_route_path(i));
	}
}

static const char *ask_sample(const struct sample *sample)
{
	char fields[256] = BEARER("a:" SECRET);

	/* ask() adds a CRLF, which ends the body. */
	if (sample->body != NULL)
		snprintf(fields, sizeof(fields), BEARER("a:" SECRET) "Content-Length: %zu\r\n\r\n%s",
			strlen(sample->body) + 2, sample->body);
	return ask(sample->head, fields);
}

static void every_route_needs_exactly_its_rights(void **state)
{
	char head[64];

	(void)state;
	for (unsigned held = 0; held <= (R | W | H | AUDITOR); held++) {
		FIXTURE_SET(true, { "token:a", SECRET, "k", held & ACCESS_RIGHTS_LEVEL_4,
					  (held & AUDITOR) != 0 ? ACCESS_ROLE_AUDITOR : 0, NULL });
		for (size_t at = 0; at < sizeof(samples) / sizeof(samples[0]); at++) {
			const struct sample *sample = &samples[at];
			const bool allowed = sample->any_of == 0 || (sample->any_of & held) != 0;
			const unsigned refusals = fixture.refusals;

			assert_int_equal(status_of(ask(sample->head, "")), sample->any_of == 0 ? 200 : 401);
			if (allowed && sample->needs_store)
				continue;
			const unsigned status = status_of(ask_sample(sample));
			if (status != (allowed ? 200 : 403))
				fail_msg("%s with rights %u gives %u", sample->head, held, status);
			assert_int_equal(fixture.refusals, refusals + !allowed);
		}
	}
	assert_non_null(strstr(ask("GET /v1/kv/l", BEARER("a:" SECRET)), "token:a has no read right on this key"));
	assert_int_equal(
		status_of(ask_sample(&(struct sample){ .head = "POST /v1/txn", .body = "{\"delete\":[\"k\",\"l\"]}" })),
		403);
	for (size_t i = 0; i < PAGES; i++) {
		snprintf(head, sizeof(head), "GET /v1/%s", pages_list[i].name);
		assert_non_null(strstr(ask(head, BEARER(NODE_TOKEN)), "token:default needs the admin or auditor role"));
	}
	/* An addition also reveals the value. */
	FIXTURE_SET(true, { "token:a", SECRET, "k", W, 0, NULL });
	assert_int_equal(status_of(ask("POST /v1/add/k?amount=1", BEARER("a:" SECRET))), 403);
}

/* The map has no subject binding, so a request that is admitted gets 400. */
static void the_access_log_needs_a_token_with_the_role_and_the_right(void **state)
{
	(void)state;
	for (unsigned held = 0; held <= (R | W | H | AUDITOR); held++) {
		FIXTURE_SET(true, { "token:a", SECRET, "k/", held & ACCESS_RIGHTS_LEVEL_4,
					  (held & AUDITOR) != 0 ? ACCESS_ROLE_AUDITOR : 0, NULL });
		assert_int_equal(status_of(ask("GET /v1/subject-access/k", BEARER("a:" SECRET))),
			(held & (R | AUDITOR)) == (R | AUDITOR) ? 400 : 403);
		assert_int_equal(status_of(ask("GET /v1/subject-access/l", BEARER("a:" SECRET))), 403);
	}
	assert_non_null(strstr(ask("GET /v1/subject-access/k?days=0", BEARER("a:" SECRET)), "`days` must be"));
	FIXTURE_SET(false, { .name = "token:a", .secret = SECRET });
	assert_int_equal(status_of(ask("GET /v1/subject-access/k", "")), 401);
	assert_int_equal(status_of(ask("GET /v1/subject-access/k", BEARER("a:" SECRET))), 403);
}

static unsigned viewing(const char *fields)
{
	return status_of(ask("GET /v1/policies", fields));
}

static unsigned viewing_as(const char *pair)
{
	char encoded[128], fields[192];

	base64_encode(encoded, sizeof(encoded), bytes_text(pair));
	snprintf(fields, sizeof(fields), "Authorization: Basic %s\r\n", encoded);
	return viewing(fields);
}

static void tokens_name_their_principal(void **state)
{
	(void)state;
	FIXTURE_SET(true, { .name = "token:a", .secret = SECRET, .roles = ACCESS_ROLE_AUDITOR },
		{ .name = "token:b", .secret = OTHER_SECRET }, { .name = "token:c", .roles = ACCESS_ROLE_AUDITOR });
	assert_int_equal(viewing(BEARER("a:" SECRET)), 200);
	assert_int_equal(viewing_as("a:" SECRET), 200);
	assert_int_equal(viewing(BEARER("b:" OTHER_SECRET)), 403);
	assert_int_equal(viewing(BEARER("a:" OTHER_SECRET)), 401);
	assert_int_equal(viewing(BEARER(SECRET)), 401);
	assert_int_equal(viewing(BEARER("a:")), 401);
	assert_int_equal(viewing(BEARER(":")), 401);
	assert_int_equal(viewing(BEARER("c:" SECRET)), 401);
	assert_int_equal(viewing(BEARER("a:" NODE_TOKEN)), 401);
	assert_int_equal(viewing_as("a:" NODE_TOKEN), 403); /* It is token:default, whatever the name. */
	assert_int_equal(viewing_as("c:" NODE_TOKEN), 403);

	FIXTURE_SET(true, { .name = "token:default", .roles = ACCESS_ROLE_AUDITOR });
	assert_int_equal(viewing(BEARER(NODE_TOKEN)), 200);
	FIXTURE_SET(true, { .name = "token:default", .secret = SECRET, .roles = ACCESS_ROLE_AUDITOR });
	assert_int_equal(viewing(BEARER(NODE_TOKEN)), 401);
	assert_int_equal(viewing(BEARER(SECRET)), 200);
}

static void browsers_are_asked_for_a_token_once_there_is_one(void **state)
{
	(void)state;
	FIXTURE_SET(false, { .name = "redis:a", .secret = SECRET });
	assert_int_equal(viewing(""), 200);
	assert_int_equal(status_of(ask("GET /v1/kv/k", "")), 403);
	FIXTURE_SET(true, { .name = "token:a", .secret = SECRET }, { .name = "token:b", .roles = ACCESS_ROLE_AUDITOR });
	assert_non_null(strstr(ask("GET /v1/policies", ""), "WWW-Authenticate"));
}

static int start_watch(const char *request)
{
	const int fd = dial();

	say(fd, request, strlen(request));
	assert_false(hear(fd, answer, "event: status"));
	return fd;
}

static void assert_ends(int fd)
{
	http_judge_anew(http);
	assert_true(hear(fd, answer, NULL));
	close(fd);
}

static void changes_end_open_watches(void **state)
{
	const struct fixture_principal a = { .name = "token:a", .secret = SECRET, .roles = ACCESS_ROLE_AUDITOR };
	const struct fixture_principal b = { .name = "token:b", .secret = SECRET, .roles = ACCESS_ROLE_AUDITOR };
	const struct fixture_principal c = { .name = "token:c", .secret = SECRET, .roles = ACCESS_ROLE_AUDITOR };
	const struct fixture_principal node = { .name = "token:default", .roles = ACCESS_ROLE_AUDITOR };

	(void)state;
	FIXTURE_SET(false, a, b, c, node);
	const int anonymous = start_watch(WATCH("")), by_node = start_watch(WATCH(BEARER(NODE_TOKEN)));
	const int by_a = start_watch(WATCH(BEARER("a:" SECRET))), by_b = start_watch(WATCH(BEARER("b:" SECRET)));
	const int by_c = start_watch(WATCH(BEARER("c:" SECRET)));
	FIXTURE_SET(true, a, b, c, node);
	assert_ends(anonymous);
	assert_int_equal(http_connections(http), 4);
	FIXTURE_SET(true, { .name = "token:a", .secret = SECRET }, b, c, node);
	assert_ends(by_a);
	FIXTURE_SET(true, { .name = "token:b", .secret = OTHER_SECRET, .roles = ACCESS_ROLE_AUDITOR }, c, node);
	assert_ends(by_b);
	assert_int_equal(http_connections(http), 2);
	FIXTURE_SET(true, node);
	assert_ends(by_c);
	FIXTURE_SET(true, { .name = "token:default", .secret = SECRET, .roles = ACCESS_ROLE_AUDITOR });
	assert_ends(by_node);
}

static void a_slow_hash_holds_up_only_its_request(void **state)
{
	static const char request[] =
		"PUT /v1/kv/k HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\n" BEARER("a:" SECRET) "\r\nv";
	const int fd = dial();

	(void)state;
	FIXTURE_SET(true, { .name = "token:a", .secret = SECRET });
	fixture.hashing = true;
	say(fd, request, strlen(request));
	while (fixture.checks == 0)
		event_base_loop(loop, EVLOOP_ONCE);
	http_resume_logins(http); /* Another hash has finished. */
	assert_int_equal(status_of(ask("GET /livez", "")), 200);
	assert_int_equal(recv(fd, answer, 1, 0), -1);
	assert_int_equal(fixture.checks, 2);
	fixture.hashing = false;
	http_resume_logins(http);
	assert_false(hear(fd, answer, "token:a has no write right on this key"));
	close(fd);
}

static void the_rate_limit_refuses_with_429(void **state)
{
	(void)state;
	FIXTURE_SET(false, { .name = "token:a", .secret = SECRET }, { .name = "token:b", .secret = SECRET });
	fixture.limited = "token:a";
	fixture.tokens = 1;
	assert_int_equal(status_of(ask("GET /v1/explain?key=k", BEARER("a:" SECRET))), 200);
	const char *refusal = ask("PUT /v1/kv/k", BEARER("a:" SECRET));
	assert_int_equal(status_of(refusal), 429);
	assert_non_null(strstr(refusal, "\r\nRetry-After: 2\r\n"));
	assert_non_null(strstr(refusal, "token:a has exceeded its rate limit on this node; retry in 1500 ms"));
	assert_int_equal(status_of(ask("GET /v1/explain?key=k", BEARER("b:" SECRET))), 200);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(every_route_has_a_sample),
		cmocka_unit_test_setup_teardown(every_route_needs_exactly_its_rights, set_up, tear_down),
		cmocka_unit_test_setup_teardown(
			the_access_log_needs_a_token_with_the_role_and_the_right, set_up, tear_down),
		cmocka_unit_test_setup_teardown(tokens_name_their_principal, set_up, tear_down),
		cmocka_unit_test_setup_teardown(
			browsers_are_asked_for_a_token_once_there_is_one, set_up_without_token, tear_down),
		cmocka_unit_test_setup_teardown(changes_end_open_watches, set_up, tear_down),
		cmocka_unit_test_setup_teardown(a_slow_hash_holds_up_only_its_request, set_up, tear_down),
		cmocka_unit_test_setup_teardown(the_rate_limit_refuses_with_429, set_up, tear_down),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
