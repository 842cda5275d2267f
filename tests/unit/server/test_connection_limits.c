/* How the descriptor limit is divided, who gets into a full native port, and how exhaustion is reported. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <sys/resource.h>

#include "base/io_error.h"
#include "server/daemon/front/resources.h"
#include "storage/engine/engine_internal.h"
#include "storage/engine/table_files.h"
#include "tests/unit/server/shell.h"

static uint64_t total(struct connection_limits limits)
{
	return (uint64_t)limits.clients + limits.privileged + limits.handshakes + limits.http + limits.redis;
}

static void ports_leave_room_for_storage_and_peers(void **state)
{
	(void)state;
	for (uint64_t limit = 64; limit <= 1 << 20; limit *= 2) {
		uint64_t previous = UINT64_MAX;
		for (uint64_t replicas = 0; replicas <= 2000; replicas++) {
			struct descriptor_demand demand = { limit, replicas, 10, 8, true, true, 0 };
			struct connection_limits limits = connection_limits_derive(&demand);
			uint64_t others = total(limits) + demand.journal_segments + 2 * demand.peers + 32;
			assert_true(total(limits) <= previous);
			assert_true(replicas <= 1 ||
				    limits.starved == (replicas > connection_limits_replicas_max(&demand)));
			assert_true(limits.clients > 0 && limits.privileged > 2 * demand.peers);
			assert_true(limits.starved || others + 12 * replicas + limits.table_files <= limit);
			if (limit >= 1024 + 128 * replicas) {
				assert_true(!limits.starved && others + 80 * replicas <= limit);
				assert_true(limits.table_files >= TABLE_FILES_BASE * replicas);
			}
			previous = total(limits);
		}
	}
}

static void a_high_limit_gives_each_port_its_maximum(void **state)
{
	struct descriptor_demand demand = { RLIM_INFINITY, 1000, 10, 8, true, true, 0 };
	struct connection_limits limits = connection_limits_derive(&demand);

	(void)state;
	assert_int_equal(limits.clients, 16384);
	assert_int_equal(limits.redis, 10000);
	assert_int_equal(limits.http, 10000);
}

static void http_takes_nothing_from_redis_or_from_few_native_clients(void **state)
{
	struct descriptor_demand demand = { 2048, 4, 10, 8, true, true, 0 };
	struct connection_limits limits = connection_limits_derive(&demand);

	(void)state;
	assert_in_range(limits.clients - limits.redis, 0, 1);
	assert_true(limits.redis > 2 * limits.http);
	demand.limit = 20000;
	limits = connection_limits_derive(&demand);
	assert_true(limits.http > 4000 && limits.clients > 4000);
	assert_in_range(limits.http + limits.clients - limits.redis, 256, 257);
}

static void busy_ports_grow_to_their_ceilings(void **state)
{
	(void)state;
	for (uint64_t limit = 1024; limit <= 1 << 17; limit += limit / 2) {
		for (unsigned ports = 0; ports < 4; ports++) {
			struct descriptor_demand demand = { limit, 4, 10, 8, ports & 1, ports >> 1, 0 };
			const struct connection_limits ceilings = connection_limits_ceilings(&demand);
			struct connection_limits limits = { 0 };

			demand.limit -= table_files_pool(limit);
			for (unsigned second = 0; second < 5; second++) { /* Both ports are always full. */
				const struct connection_limits open = limits, idle = connection_limits_derive(&demand);
				uint64_t pool = table_files_pool(limit);

				limits = idle;
				connection_limits_lend(&limits, &pool, &ceilings, open.clients, open.redis);
				assert_int_equal(total(limits) + pool, total(idle) + table_files_pool(limit));
				assert_true(second > 0 || limits.http == idle.http);
			}
			assert_int_equal(limits.clients, ceilings.clients);
			assert_int_equal(limits.redis, ceilings.redis);
		}
	}
	assert_true(connection_limits_ceilings(&(struct descriptor_demand){ 8192, 4, 10, 2, true, false, 0 }).clients >
		    6700);
}

static bool connects(struct guest *guest, const char *certificate, enum tls_alpn alpn)
{
	guest_begin(guest, certificate, alpn);
	UNTIL(guest->hello || guest->closed);
	return guest->hello;
}

static void a_full_port_admits_administrators_and_peers(void **state)
{
	struct connection_limits limits = { .clients = 2, .privileged = 1, .handshakes = 4 };
	static struct guest active, idle, refused, admin, peer;
	struct message ping = ping_of(1);

	(void)state;
	resources_free(server->resources); /* It would restore the real limits. */
	server->resources = NULL;
	listener_limit_connections(server->listener, &limits);
	assert_true(connects(&active, "app", TLS_ALPN_CLIENT));
	assert_true(connects(&idle, "app", TLS_ALPN_CLIENT));
	assert_false(connects(&refused, "app", TLS_ALPN_CLIENT));
	assert_int_equal(refused.status, STATUS_BUSY);
	assert_non_null(strstr(refused.detail, "connection limit"));

	assert_true(connects(&admin, "ops", TLS_ALPN_CLIENT));
	assert_int_equal(connection_send(active.connection, &ping), STATUS_OK);
	UNTIL(active.replies == 1);
	assert_false(idle.closed);
	assert_true(connects(&peer, "us-n1", TLS_ALPN_PEER));
	UNTIL(idle.closed);

	limits.clients = 1;
	assert_int_equal(listener_limit_connections(server->listener, &limits).rejected, 3);
	UNTIL(admin.closed);
	assert_false(active.closed || peer.closed);
	guest_end(&active);
	guest_end(&idle);
	guest_end(&refused);
	guest_end(&admin);
	guest_end(&peer);
}

static void exhaustion_is_not_reported_as_a_disk_fault(void **state)
{
	struct rlimit files;

	(void)state;
	assert_int_equal(getrlimit(RLIMIT_NOFILE, &files), 0);
	assert_int_equal(setrlimit(RLIMIT_NOFILE, &(struct rlimit){ 0, files.rlim_max }), 0);
	enum status status = disk_sync_dir(config.data);
	assert_int_equal(setrlimit(RLIMIT_NOFILE, &files), 0);
	assert_non_null(strstr(io_error_text(status), "out of file descriptors"));

	status = engine_failed(NULL, strdup("IO error: 000007.sst: Input/output error"));
	assert_string_equal(io_error_text(status), status_text(STATUS_IO));
	status = engine_failed(NULL, strdup("Corruption: IO error: 000007.sst: Too many open files"));
	assert_non_null(strstr(io_error_text(status), "out of file descriptors"));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(ports_leave_room_for_storage_and_peers),
		cmocka_unit_test(a_high_limit_gives_each_port_its_maximum),
		cmocka_unit_test(http_takes_nothing_from_redis_or_from_few_native_clients),
		cmocka_unit_test(busy_ports_grow_to_their_ceilings),
		cmocka_unit_test(a_full_port_admits_administrators_and_peers),
		cmocka_unit_test(exhaustion_is_not_reported_as_a_disk_fault),
	};
	return cmocka_run_group_tests(tests, set_up, tear_down);
}
