/* The bodies of the recovery and check verbs, FENCES and DAMAGE: whatever decodes must encode to the same bytes. A
 * survey that decodes must also be safe to plan with. */
#include <assert.h>
#include <stdlib.h>

#include "server/node/health/damage_list.h"
#include "tools/recovery/plan.h"
#include "wire/check.h"
#include "wire/copy_check_step.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_order(struct bytes input)
{
	static struct rebuild_order order;
	uint8_t encoded[sizeof(order)];
	struct unpacker unpacker;
	struct packer packer;
	unpack_init(&unpacker, input);
	rebuild_order_decode(&unpacker, &order);
	if (!unpack_end(&unpacker))
		return;
	pack_init(&packer, encoded, sizeof(encoded));
	rebuild_order_encode(&order, &packer);
	assert(bytes_equal(pack_result(&packer), input));
}

static void check_damage_list(struct bytes input)
{
	static struct damage_list list;
	uint8_t encoded[sizeof(list)];
	struct unpacker unpacker;
	struct packer packer;
	unpack_init(&unpacker, input);
	damage_list_decode(&unpacker, &list);
	if (!unpack_end(&unpacker))
		return;
	pack_init(&packer, encoded, sizeof(encoded));
	damage_list_encode(&list, &packer);
	assert(bytes_equal(pack_result(&packer), input));
	damage_list_acknowledge(&list, list.last_id);
	assert(damage_list_unacknowledged_count(&list) == 0);
}

static void check_survey(struct bytes input)
{
	static struct survey survey;
	static struct group_plan plan;
	static struct rebuild_order order;
	if (!survey_add(&survey, 2, input))
		return;
	plan_group(&survey, NULL, META_GROUP, &plan);
	if (plan.verdict == GROUP_RECOVERABLE) {
		plan_order(&survey, &plan, plan_newest_map(&plan), &plan.lost, &order);
		assert(order.base.index > plan.chosen->replica->last.index);
		assert(order.base.term > plan.chosen->replica->term);
	}
	survey_clear(&survey);
}

static void check_check_bodies(struct bytes input)
{
	uint8_t *encoded = malloc(input.size + 1);
	struct check_request request;
	struct check_answer answer;
	struct check_write write;
	struct check_row row;
	struct check_alias alias;
	struct unpacker unpacker;
	struct packer packer;
	for (unsigned kind = 0; kind < 5 && encoded != NULL; kind++) {
		unpack_init(&unpacker, input);
		pack_init(&packer, encoded, input.size);
		if (kind == 0) {
			check_request_decode(&unpacker, &request);
			check_request_encode(&request, &packer);
		} else if (kind == 1) {
			check_answer_decode(&unpacker, &answer);
			check_answer_encode(&answer, &packer);
		}
		while (kind == 2 && check_row_next(&unpacker, &row))
			check_row_encode(&row, &packer);
		while (kind == 3 && check_write_next(&unpacker, &write))
			check_write_encode(&write, &packer);
		while (kind == 4 && check_alias_next(&unpacker, &alias))
			check_alias_encode(&alias, &packer);
		assert(!unpack_end(&unpacker) || bytes_equal(pack_result(&packer), input));
	}
	free(encoded);
}

static void check_copy_bodies(struct bytes input)
{
	uint8_t encoded[COPY_CHECK_ANSWER_SIZE_MAX];
	struct copy_check_request request;
	struct copy_check_answer answer;
	struct packer packer;
	if (copy_check_request_parse(input, &request)) {
		pack_init(&packer, encoded, COPY_CHECK_REQUEST_SIZE);
		copy_check_request_encode(&request, &packer);
		assert(bytes_equal(pack_result(&packer), input));
	}
	if (copy_check_answer_parse(input, &answer)) {
		pack_init(&packer, encoded, sizeof(encoded));
		copy_check_answer_encode(&answer, &packer);
		assert(bytes_equal(pack_result(&packer), input));
		assert((copy_check_verdict(&answer.result) == COPIES_UNCHECKED) == (answer.result.index == 0));
	}
}

static void check_copy_steps(struct bytes input)
{
	uint8_t encoded[COPY_CHECK_HISTORY_SIZE_MAX];
	struct packer packer = { .data = encoded, .capacity = sizeof(encoded) };
	struct copy_check_step step;
	struct copy_check_history history;
	struct copy_report report;
	if (copy_check_step_parse(input, &step))
		copy_check_step_encode(&step, &packer);
	else if (copy_check_history_parse(input, &history))
		copy_check_history_encode(&history, &packer);
	else if (copy_report_parse(input, &report))
		copy_report_encode(&report, &packer);
	else
		return;
	assert(bytes_equal(pack_result(&packer), input));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	check_copy_bodies(bytes_of(data, size));
	check_copy_steps(bytes_of(data, size));
	check_check_bodies(bytes_of(data, size));
	check_damage_list(bytes_of(data, size));
	check_order(bytes_of(data, size));
	check_survey(bytes_of(data, size));
	return 0;
}
