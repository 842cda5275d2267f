/* Drives one operation machine by hand, for the test_operation* programs. */
#ifndef DOMICILE_TESTS_OPERATION_BENCH_H
#define DOMICILE_TESTS_OPERATION_BENCH_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "client/routing/operation.h"
#include "tests/unit/client/world.h"

#define MS ((uint64_t)1000000)

struct bench {
	struct router *router;
	struct lane memory[4];
	struct lanes lanes;
	struct operation_machine operation;
	struct operation_action action;
	struct operation_spec spec;
	uint64_t now_ns;
};

static inline void bench_start(struct bench *bench, uint8_t kind, const char *key)
{
	*bench = (struct bench){ .router = router_at("eu/ie/eu-west-1"), .now_ns = 1000 * MS };
	lanes_init(&bench->lanes, bench->memory, 4, 5);
	bench->spec = (struct operation_spec){ .operation = kind,
		.level = READ_STRONG,
		.key = bytes_text(key),
		.deadline_ns = bench->now_ns + 10000 * MS };
	if (operation_is_write(kind)) {
		bench->spec.lanes = &bench->lanes;
		assert_true(lanes_take(&bench->lanes, &bench->spec.ticket));
	}
	bench->action = operation_start(&bench->operation, &bench->spec, bench->router, 42, bench->now_ns);
	operation_check(&bench->operation);
}

static inline void bench_end(struct bench *bench)
{
	free(bench->router);
}

static inline void reply(struct bench *bench, uint32_t attempt, enum status status, uint64_t leader, uint64_t epoch)
{
	struct message_reply reply = { .status = (uint32_t)status,
		.leader_node = leader,
		.map_epoch = epoch,
		.detail = bytes_text("said the node") };
	bench->action = operation_replied(&bench->operation, attempt, &reply, bench->now_ns);
	operation_check(&bench->operation);
}

static inline void lose(struct bench *bench, bool delivered)
{
	bench->action = operation_lost(&bench->operation, bench->operation.attempt_current, delivered, bench->now_ns);
	operation_check(&bench->operation);
}

static inline void expire(struct bench *bench)
{
	assert_true(bench->action.until_ns >= bench->now_ns);
	bench->now_ns = bench->action.until_ns;
	bench->action = operation_expired(&bench->operation, bench->now_ns);
	operation_check(&bench->operation);
}

static inline struct message_request sent(const struct bench *bench)
{
	struct message message;
	assert_int_equal(bench->action.kind, OPERATION_SEND);
	operation_message(&bench->operation, bench->action.node, bench->now_ns, &message);
	assert_int_equal(message.kind, MESSAGE_REQUEST);
	return message.ask;
}

static inline void expect_finished(const struct bench *bench, enum status status)
{
	assert_int_equal(bench->action.kind, OPERATION_FINISHED);
	assert_int_equal(bench->action.status, status);
}

#endif
