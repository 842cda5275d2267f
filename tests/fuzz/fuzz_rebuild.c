/* The bodies of the recovery verbs, and FENCES: whatever decodes must encode to the same bytes. A survey that decodes
 * must also be safe to plan with. */
#include <assert.h>
#include <stdlib.h>

#include "tools/recover/plan.h"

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

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	check_order(bytes_of(data, size));
	check_survey(bytes_of(data, size));
	return 0;
}
