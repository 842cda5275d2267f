/* How a handle gets and keeps its connections: the environment, credentials and their renewal, seeds, and logs. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <sys/wait.h>

#include "base/clock.h"
#include "base/time_units.h"
#include "client/client_internal.h"
#include "tests/unit/client/loopback_node.h"
#include "wire/revocations.h"

enum { LIMIT_S = 60, TIMEOUT_LONG_MS = 3600000, TEXT_SIZE = 4096, TEXTS = 8, DESCRIPTORS = 256 };

static struct cast cast;
static dom_client *client;
static dom_connect_options options;
static char log_text[16384];

/* These replace base/clock.c. The boot clock moves only when a test moves it, so a slow machine causes no timeouts. */
static _Atomic uint64_t boot_ns = 1000 * MS_NS, wall_us;

uint64_t clock_boot_ns(void)
{
	return boot_ns++; /* As with a real clock, no two readings are equal. */
}

uint64_t clock_wall_us(void)
{
	return wall_us;
}

static void step(time_t start)
{
	assert_true(time(NULL) - start < LIMIT_S);
	event_base_loop(node.base, EVLOOP_NONBLOCK);
	boot_ns += MS_NS;
	usleep(500);
}

#define RUN_UNTIL(condition)                                                                                           \
	for (const time_t start = time(NULL); !(condition);)                                                           \
	step(start)

/* Does now what the handle does once a second. */
static void tick(void)
{
	endpoints_tend(client);
}

static void on_log(void *arg, enum dom_log_level level, const char *message)
{
	static const char *const names[] = { "", "debug", "info", "warning", "error" };
	const size_t used = strlen(log_text);
	(void)arg;
	snprintf(log_text + used, sizeof(log_text) - used, "%s: %s\n", names[level], message);
}

static unsigned logged(const char *text)
{
	unsigned count = 0;
	for (const char *at = log_text; (at = strstr(at, text)); at++)
		count++;
	return count;
}

static uint64_t statistic(const char *name)
{
	dom_stat stats[64];
	for (size_t i = dom_client_stats(client, stats, 64); i-- > 0;)
		if (strcmp(stats[i].name, name) == 0)
			return stats[i].value;
	abort();
}

static char *text_of(const char *path)
{
	static char texts[TEXTS][TEXT_SIZE];
	static unsigned next;
	char *text = texts[next++ % TEXTS];
	FILE *file = fopen(path, "r");
	assert_non_null(file);
	text[fread(text, 1, TEXT_SIZE - 1, file)] = '\0';
	fclose(file);
	return text;
}

static void write_text(const char *path, const char *text)
{
	FILE *file = fopen(path, "w");
	assert_non_null(file);
	fputs(text, file);
	fclose(file);
}

static void expect(dom_call *call, enum dom_status status, const char *part)
{
	RUN_UNTIL(dom_call_wait_for(call, 0));
	if (dom_call_status(call) != status || !strstr(dom_call_message(call), part))
		fail_msg("%s: %s; expected %s: %s", dom_status_name(dom_call_status(call)), dom_call_message(call),
			dom_status_name(status), part);
	dom_call_free(call);
}

static void expect_connect(enum dom_status status, const char *part)
{
	dom_close(client);
	expect(dom_connect_start(&options, &client), status, part);
}

static dom_call *put_within(uint32_t timeout_ms)
{
	const dom_options within = { .size = sizeof(within), .timeout_ms = timeout_ms };
	return dom_put(client, (dom_bytes){ "k/a", 3 }, (dom_bytes){ "v", 1 }, &within);
}

/* If this fails, it has not waited for its timeout. */
static dom_call *put(void)
{
	return put_within(TIMEOUT_LONG_MS);
}

static bool writes_as(const char *name)
{
	expect(put(), DOM_OK, "");
	return strcmp(node.writer, name) == 0;
}

static dom_call *renew_as(const char *name)
{
	return dom_client_renew(
		client, NULL, text_of(authority_path(name, ".crt")), text_of(authority_path(name, ".key")));
}

static void revoke_at_node(const char *name)
{
	struct revocations *revocations;
	unsigned strangers;
	const char *why;
	list_write(&cast.eu, "crl", "w", &(struct list_form){ .number = 1, .revoked = { name } });
	assert_int_equal(revocations_read("crl.pem", &revocations, &why), STATUS_OK);
	assert_int_equal(tls_context_revoke(node.tls, revocations, &strangers, &why), STATUS_OK);
	revocations_unref(revocations);
}

static void disconnect(void)
{
	const uint64_t lost = statistic("connections_lost");
	node_hang_up();
	RUN_UNTIL(statistic("connections_lost") > lost);
}

static void issue(const struct authority *ca, const char *file, const char *names)
{
	leaf_write(ca, file, &(struct leaf_form){ .names = names, .from_s = -60, .to_s = 7200 });
}

static int set_up(void **state)
{
	(void)state;
	wall_us = (uint64_t)time(NULL) * 1000000;
	log_text[0] = '\0';
	cast_begin(&cast);
	issue(&cast.eu, "next", "DNS:next.client.eu-west-1.ie.eu.place.acme");
	issue(&cast.eu, "eu-n1", "DNS:n1.a.eu-west-1.ie.eu.place.acme"); /* It outlasts app.crt. */
	node_start();
	node_publish(&cast.eu, 0);
	options = (dom_connect_options){ .size = sizeof(options),
		.endpoints = node.ports[0].address,
		.ca_file = "cas.pem",
		.cert_file = "app.crt",
		.key_file = "app.key",
		.base = node.base,
		.connect_timeout_ms = TIMEOUT_LONG_MS,
		.log = on_log };
	return chdir(authority_directory);
}

static int tear_down(void **state)
{
	(void)state;
	dom_close(client);
	client = NULL;
	node_stop();
	cast_end(&cast);
	return 0;
}

/* --- settings -------------------------------------------------------------------------------------------------- */

static void test_environment(void **state)
{
	static const char *const names[] = { "DOMCTL_ENDPOINT", "DOMCTL_CERTS", "DOMCTL_AS_REGION",
		"DOMCTL_CERTS_EU_WEST_1" };
	(void)state;
	for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++)
		setenv(names[i], "", 1);
	options.endpoints = options.ca_file = options.cert_file = options.key_file = NULL;
	options.flags = DOM_CONNECT_ENVIRONMENT;
	expect_connect(DOM_INVALID, "DOMCTL_ENDPOINT is not set");
	setenv("DOMCTL_ENDPOINT", "no port", 1);
	expect_connect(DOM_INVALID, "DOMCTL_ENDPOINT must be");
	setenv("DOMCTL_ENDPOINT", node.ports[0].address, 1);
	expect_connect(DOM_INVALID, "DOMCTL_CERTS is not set");
	setenv("DOMCTL_CERTS", authority_directory, 1);
	expect_connect(DOM_INVALID, "DOMCTL_CERTS: there is no client-REGION.crt");

	issue(&cast.us, "client-us-east-1", "DNS:american.client.us-east-1.us.place.acme");
	issue(&cast.eu, "client-eu-west-1", "DNS:irish.client.eu-west-1.ie.eu.place.acme");
	expect_connect(DOM_OK, "");
	assert_true(writes_as("irish"));
	setenv("DOMCTL_AS_REGION", "mars", 1);
	expect_connect(DOM_INVALID, "DOMCTL_AS_REGION");
	setenv("DOMCTL_AS_REGION", "us/us-east-1", 1);
	expect_connect(DOM_OK, "");
	assert_string_equal(client->who.name, "american");

	node.ports[0].down = true;
	setenv("DOMCTL_ENDPOINT_EU_WEST_1", node.ports[1].address, 1);
	options.region = "eu-west-1";
	expect_connect(DOM_OK, "");
	assert_true(writes_as("irish"));
	options.cert_file = "app.crt";
	expect_connect(DOM_INVALID, "both the certificate and its key");
	options.key_file = "app.key";
	expect_connect(DOM_OK, "");
	assert_true(writes_as("app1"));
	options.flags = 0;
	expect_connect(DOM_INVALID, "endpoints must be");
}

static void test_pem_text(void **state)
{
	(void)state;
	options.key_pem = text_of("app.key");
	expect_connect(DOM_INVALID, "key_file and key_pem are both set");
	options.key_file = options.key_pem;
	options.key_pem = NULL;
	expect_connect(DOM_INVALID, "key_file holds PEM text");
	options.ca_file = options.cert_file = options.key_file = NULL;
	options.ca_pem = text_of("cas.pem");
	options.cert_pem = text_of("app.crt");
	options.key_pem = "";
	expect_connect(DOM_CANNOT_CONNECT, "the private key cannot be read");
	options.key_pem = text_of("app.key");
	expect_connect(DOM_OK, "");
	assert_true(writes_as("app1"));
	assert_int_equal(statistic("requests_sent"), 1);

	BIO *file = BIO_new_file("encrypted.key", "w");
	PEM_write_bio_PrivateKey(
		file, tls_context_key(client->tls), EVP_aes_128_cbc(), NULL, 0, NULL, (char[]){ "secret" });
	BIO_free(file);
	options.key_pem = text_of("encrypted.key");
	expect_connect(DOM_CANNOT_CONNECT, "the private key is encrypted");
}

/* --- seeds ----------------------------------------------------------------------------------------------------- */

static void test_waiting_for_the_cluster(void **state)
{
	(void)state;
	node.ports[0].down = true;
	expect_connect(DOM_CANNOT_CONNECT, node.ports[0].address);
	options.flags = DOM_CONNECT_WAIT;
	options.connect_timeout_ms = 1;
	expect_connect(DOM_CANNOT_CONNECT, "");
	dom_close(client);

	log_text[0] = '\0';
	node.dials = 0;
	options.connect_timeout_ms = TIMEOUT_LONG_MS;
	dom_call *connecting = dom_connect_start(&options, &client);
	RUN_UNTIL(node.dials >= 3);
	node.ports[0].down = false;
	node.epoch = 0;
	RUN_UNTIL(node.map_requests > 0);
	assert_false(dom_call_wait_for(connecting, 0));
	node_publish(&cast.eu, 0);
	expect(connecting, DOM_OK, "");
	assert_int_equal(logged("warning: cannot connect to"), 1);
	assert_int_equal(logged("info: connected to eu/ie/eu-west-1/a/n1"), 1);
	options.endpoints = "no port";
	expect_connect(DOM_INVALID, "endpoints must be");
}

/* Only an administrator can connect to a node that has no map. */
static void test_calls_without_a_map_say_why(void **state)
{
	char why[MESSAGE_SIZE];
	(void)state;
	node.epoch = 0;
	options.cert_file = "ops.crt";
	options.key_file = "ops.key";
	expect_connect(DOM_OK, "");
	snprintf(why, sizeof(why), "cannot get the cluster map: %s belongs to no cluster yet", node.ports[0].address);
	expect(put_within(50), DOM_QUORUM_UNAVAILABLE, why);
	expect(dom_scan(client, (dom_bytes){ "k/", 2 }, (dom_bytes){ 0 }, 1, NULL), DOM_QUORUM_UNAVAILABLE, why);

	node.ports[0].down = true;
	disconnect();
	snprintf(why, sizeof(why), "cannot get the cluster map: %s: ", node.ports[0].address);
	expect(put_within(50), DOM_QUORUM_UNAVAILABLE, why);
}

static void test_returning_to_the_seeds(void **state)
{
	char seeds[80];
	(void)state;
	snprintf(seeds, sizeof(seeds), "%s, %s", node.ports[0].address, node.ports[1].address);
	options.endpoints = seeds;
	expect_connect(DOM_OK, "");
	node.ports[0].down = true;
	disconnect();
	expect(put(), DOM_OK, ""); /* The map still has the old address. */
	node_publish(&cast.eu, 1);
	disconnect();
	expect(put(), DOM_OK, "");
	RUN_UNTIL(statistic("map_epoch") == 2);
	assert_true(statistic("connections_lost") >= 2);

	const uint64_t opened = statistic("connections_opened");
	node.ports[0].down = false;
	RUN_UNTIL(endpoint_of_address(client, node.ports[0].address) && statistic("connections_opened") > opened);
	tick();
	RUN_UNTIL(node.open == 1); /* A second connection to the same node is closed. */
}

static void test_a_ping_sent_during_the_tick_has_not_timed_out(void **state)
{
	(void)state;
	expect_connect(DOM_OK, "");
	expect(put(), DOM_OK, "");
	RUN_UNTIL(list_empty(&endpoint_any(client, NULL)->slots));
	client->tick_ns = boot_ns;
	client->node_unreachable = true;
	tick();
	assert_int_equal(statistic("connections_lost"), 0);
}

static void test_a_silent_node_does_not_hold_up_the_map(void **state)
{
	(void)state;
	expect_connect(DOM_OK, "");
	expect(put(), DOM_OK, "");
	unsigned before = node.map_requests;

	node.ignored_map_requests = 1;
	expect(client_map(client, 900), DOM_TIMED_OUT, "");
	assert_int_equal(node.map_requests - before, 1); /* There is nobody else to ask. */

	node.anonymous = true;
	RUN_UNTIL(endpoint_of_address(client, node.ports[1].address)->state == ENDPOINT_READY);
	before = node.map_requests;
	node.ignored_map_requests = 1;
	expect(client_map(client, 900), DOM_OK, "");
	assert_int_equal(node.map_requests - before, 2);
}

static void test_request_ids_wrap_around(void **state)
{
	(void)state;
	expect_connect(DOM_OK, "");
	expect(put(), DOM_OK, "");
	RUN_UNTIL(list_empty(&endpoint_any(client, NULL)->slots));
	struct slot *first = client->slots.blocks[0];

	first->generation = UINT32_MAX;
	for (unsigned i = 0; i < SLOT_BLOCK; i++) /* The next request takes the first slot. */
		first[i].free_next = i + 1 < SLOT_BLOCK ? i + 2 : 0;
	client->slots.free_first = 1;
	expect(put(), DOM_OK, "");
	assert_int_not_equal(first->generation, UINT32_MAX);
	assert_int_equal(statistic("connections_lost"), 0);
}

/* --- refusals -------------------------------------------------------------------------------------------------- */

static void test_expiry(void **state)
{
	(void)state;
	expect_connect(DOM_OK, "");
	const uint64_t expires_us = statistic("certificate_expires_ms") * 1000;
	tick();
	assert_int_equal(logged("certificate"), 0);
	wall_us = expires_us - 100000000;
	tick();
	tick();
	assert_int_equal(logged("warning: this client's certificate expires in 100 s"), 1);
	expect(put(), DOM_OK, "");

	wall_us = expires_us;
	expect(put(), DOM_CANNOT_CONNECT, "certificate has expired");
	tick();
	tick();
	assert_int_equal(logged("error: this client's certificate has expired"), 1);
	assert_int_equal(node.writes, 1);
	expect(renew_as("next"), DOM_OK, "");
	assert_true(writes_as("next"));
}

static void test_refused_writes_fail_for_certain(void **state)
{
	(void)state;
	expect_connect(DOM_OK, "");
	revoke_at_node("app");
	disconnect();
	expect(put(), DOM_CANNOT_CONNECT, "certificate revoked");
	expect(put(), DOM_CANNOT_CONNECT, "certificate revoked");
	tick(); /* It returns to the seed, which is the same address. */
	const struct endpoint *seed = endpoint_find(client, 0, ENDPOINT_ACTIVE);
	assert_non_null(seed);
	RUN_UNTIL(seed->rejection[0] != '\0');
	assert_int_equal(logged("error: cannot connect"), 1);
	node.barred = "next";
	expect(renew_as("next"), DOM_OK, "");
	expect(put(), DOM_CANNOT_CONNECT, "certificate: barred");
	assert_int_equal(node.writes, 0);
}

/* The node hangs up while the client is still sending, so the client's next send fails before it has read why. */
static void test_refusal_behind_a_failed_send(void **state)
{
	static const char value[1 << 20];
	dom_call *calls[8];
	(void)state;
	options.timeout_ms = 2000;
	expect_connect(DOM_OK, "");
	revoke_at_node("app");
	disconnect();
	for (unsigned i = 0; i < 8; i++)
		calls[i] = dom_put(client, (dom_bytes){ "k/a", 3 }, (dom_bytes){ value, sizeof(value) }, NULL);
	for (unsigned i = 0; i < 8; i++)
		expect(calls[i], DOM_CANNOT_CONNECT, "certificate revoked");
}

/* The node takes the write, and is cut off before even its HELLO has arrived. */
static void test_a_taken_write_stays_in_doubt(void **state)
{
	(void)state;
	expect_connect(DOM_OK, "");
	node.withholds_hello = true;
	disconnect();
	dom_call *call = put_within(400);
	RUN_UNTIL(node.writes == 1);
	revoke_at_node("app");
	node_hang_up();
	expect(call, DOM_UNKNOWN_OUTCOME, "may have been applied");
}

/* --- renewal --------------------------------------------------------------------------------------------------- */

static void test_renewal_is_checked(void **state)
{
	struct authority other = authority_new("other-ca", "critical,permitted;DNS:eu-west-1.ie.eu.place.other");
	const char *names = "DNS:next.client.eu-west-1.ie.eu.place.acme";
	(void)state;
	write_certificate("cas.pem", other.certificate, "a");
	issue(&other, "other", "DNS:app1.client.eu-west-1.ie.eu.place.other");
	authority_free(&other);
	issue(&cast.us, "abroad", "DNS:app1.client.us-east-1.us.place.acme");
	issue(&cast.foreign, "foreign", names);
	leaf_write(&cast.eu, "old", &(struct leaf_form){ .names = names, .from_s = -200, .to_s = -100 });
	expect_connect(DOM_OK, "");
	expect(renew_as("other"), DOM_INVALID, "another cluster");
	expect(renew_as("abroad"), DOM_INVALID, "another place");
	expect(renew_as("ops"), DOM_INVALID, "an administrator");
	expect(renew_as("eu-n1"), DOM_INVALID, "node certificate");
	expect(renew_as("foreign"), DOM_INVALID, "issuer");
	expect(renew_as("old"), DOM_INVALID, "expired");
	expect(dom_client_renew(client, NULL, text_of("next.crt"), text_of("app.key")), DOM_INVALID, "does not match");
	expect(dom_client_renew(client, NULL, text_of("next.crt"), NULL), DOM_INVALID, "both");
	disconnect();
	assert_true(writes_as("app1"));
	assert_int_equal(statistic("certificate_renewals"), 0);
}

static void test_renewal_keeps_the_cas_of_the_map(void **state)
{
	(void)state;
	expect_connect(DOM_OK, "");
	expect(dom_client_renew(client, text_of("ca-us.crt"), text_of("next.crt"), text_of("next.key")), DOM_OK, "");
	issue(&cast.eu, "app", "DNS:ignored.client.eu-west-1.ie.eu.place.acme"); /* Text has replaced the files. */
	tick();
	assert_int_equal(statistic("certificate_renewals"), 1);
	RUN_UNTIL(writes_as("next"));
}

static void test_handover(void **state)
{
	(void)state;
	expect_connect(DOM_OK, "");
	node.barred = "next";
	expect(renew_as("next"), DOM_OK, "");
	RUN_UNTIL(logged("barred") > 0);
	assert_true(writes_as("app1"));

	boot_ns += 2000 * MS_NS; /* Past the pause between dials. */
	node.barred = NULL;
	node.holds_next = true;
	dom_call *open = put();
	RUN_UNTIL(node.held_for);
	tick();
	RUN_UNTIL(writes_as("next"));
	tick();
	expect(put(), DOM_OK, "");
	assert_non_null(node.held_for);
	assert_int_equal(connection_send(node.held_for, &node.held), STATUS_OK);
	expect(open, DOM_OK, "");
	tick();
	RUN_UNTIL(node.open == 1);
	assert_int_equal(statistic("connections_opened"), 2);
	assert_int_equal(statistic("connections_lost"), 0);
}

static void test_renewal_during_a_dial(void **state)
{
	(void)state;
	expect_connect(DOM_OK, "");
	disconnect(); /* No other connection keeps the old credentials alive. */
	const struct endpoint *dialling = endpoint_of_address(client, node.ports[1].address);
	assert_null(connection_tls(dialling->connection));
	assert_int_equal(rename("next.key", "app.key") | rename("next.crt", "app.crt"), 0);
	client_tend_services(client);
	assert_int_equal(statistic("certificate_renewals"), 1);
	RUN_UNTIL(writes_as("next"));
}

static void test_files_rewritten_in_steps(void **state)
{
	char *half = text_of("next.crt");
	(void)state;
	expect_connect(DOM_OK, "");
	write_text("app.crt", text_of("app.crt"));
	tick();
	assert_int_equal(unlink("app.crt"), 0);
	assert_int_equal(mkfifo("app.crt", 0600), 0); /* Reading it would block the loop. */
	tick();
	assert_int_equal(unlink("app.crt"), 0);
	half[strlen(half) / 2] = '\0';
	write_text("app.crt", half);
	tick();
	assert_int_equal(logged("credentials"), 0);
	write_text("app.crt", text_of("next.crt"));
	for (unsigned i = 0; i < 6; i++)
		tick();
	assert_int_equal(logged("warning: keeping the previous credentials: the private key does not match"), 1);
	disconnect();
	assert_true(writes_as("app1"));
	write_text("app.key", text_of("next.key"));
	tick();
	assert_int_equal(statistic("certificate_renewals"), 1);
	RUN_UNTIL(writes_as("next"));
}

/* As Kubernetes updates a mounted secret, under a process that has changed its directory. */
static void test_link_swapped(void **state)
{
	(void)state;
	assert_int_equal(symlink(".", "data"), 0);
	options.cert_file = "data/app.crt";
	options.key_file = "data/app.key";
	expect_connect(DOM_OK, "");
	assert_int_equal(mkdir("v2", 0700), 0);
	issue(&cast.eu, "v2/app", "DNS:next.client.eu-west-1.ie.eu.place.acme");
	assert_int_equal(symlink("v2", "data.new"), 0);
	assert_int_equal(rename("data.new", "data"), 0);
	assert_int_equal(chdir("v2"), 0);
	RUN_UNTIL(writes_as("next"));
}

/* --- the host process ------------------------------------------------------------------------------------------ */

static void test_descriptors_close_on_exec(void **state)
{
	bool inherited[DESCRIPTORS];
	(void)state;
	for (int fd = 0; fd < DESCRIPTORS; fd++)
		inherited[fd] = fcntl(fd, F_GETFD) == 0;
	options.base = NULL;
	expect_connect(DOM_OK, "");
	for (int fd = 0; fd < DESCRIPTORS; fd++)
		assert_true(inherited[fd] || fcntl(fd, F_GETFD) != 0);
}

static bool checks_at_exit;

/* It is registered before the first use of OpenSSL, so it would run after OpenSSL's cleanup. */
static void check_openssl(void)
{
	if (checks_at_exit)
		_exit(OPENSSL_init_crypto(OPENSSL_INIT_ADD_ALL_DIGESTS, NULL) == 1 ? 0 : 1);
}

static void test_openssl_outlives_exit(void **state)
{
	int status;
	(void)state;
	fflush(NULL);
	const pid_t child = fork();
	if (child == 0) {
		checks_at_exit = true;
		exit(2);
	}
	assert_int_equal(waitpid(child, &status, 0), child);
	assert_int_equal(status, 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_environment),
		TEST(test_pem_text),
		TEST(test_waiting_for_the_cluster),
		TEST(test_calls_without_a_map_say_why),
		TEST(test_returning_to_the_seeds),
		TEST(test_a_ping_sent_during_the_tick_has_not_timed_out),
		TEST(test_a_silent_node_does_not_hold_up_the_map),
		TEST(test_request_ids_wrap_around),
		TEST(test_expiry),
		TEST(test_refused_writes_fail_for_certain),
		TEST(test_refusal_behind_a_failed_send),
		TEST(test_a_taken_write_stays_in_doubt),
		TEST(test_renewal_is_checked),
		TEST(test_renewal_keeps_the_cas_of_the_map),
		TEST(test_handover),
		TEST(test_renewal_during_a_dial),
		TEST(test_files_rewritten_in_steps),
		TEST(test_link_swapped),
		TEST(test_descriptors_close_on_exec),
		TEST(test_openssl_outlives_exit),
	};
	atexit(check_openssl);
	/* As in a driver, a connect comes before any other use of OpenSSL. */
	if (dom_connect(&(dom_connect_options)DOM_CONNECT_OPTIONS, &client) != DOM_INVALID)
		return 1;
	return cmocka_run_group_tests(tests, NULL, NULL);
}
