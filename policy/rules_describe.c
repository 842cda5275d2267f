/* Describes a policy in one line. The fields that place copies are worded here, because their phrases depend on each
 * other, and the others by their rows. Pure. */
#include "base/units.h"
#include "policy/field.h"
#include "policy/rules_internal.h"

static void describe_ack(const struct policy *policy, struct text *text)
{
	text_add(text, "; ack ");
	switch (policy->ack) {
	case ACK_COPIES:
	case ACK_REGIONS:
		text_add_u64(text, policy->ack_count);
		text_add(text, policy->ack == ACK_COPIES ? " copies" : " regions");
		break;
	case ACK_ALL_OF:
		selectors_describe("all of ", &policy->ack_areas, text);
		break;
	default:
		text_add(text, policy->witness_in.count == 0 ? "majority" : "both copies, one while the other is lost");
	}
}

static void describe_placement(const struct policy *policy, struct text *text)
{
	selectors_describe("store_in ", &policy->store_in, text);
	selectors_describe("; never_in ", &policy->never_in, text);
	text_add(text, "; ");
	text_add_u64(text, policy->copies);
	if (policy->copies == 1) {
		text_add(text, " copy");
	} else {
		text_add(text, " copies, at most one per ");
		text_add(text, spread_name(policy->spread));
	}
	for (unsigned i = 0; i < policy->copy_in_count; i++) {
		text_add(text, i == 0 ? "; at least " : ", ");
		text_add_u64(text, policy->copy_in[i].copies);
		text_add(text, " in ");
		text_add(text, policy->copy_in[i].in.text);
	}
	selectors_describe("; a witness without data in ", &policy->witness_in, text);
	text_add(text, policy->survive == SURVIVE_NONE ? "; survives no loss" : "; survives the loss of a ");
	text_add(text, policy->survive == SURVIVE_NONE ? "" : survive_name(policy->survive));
	describe_ack(policy, text);
}

static void describe_access_log(const struct policy *policy, struct text *text)
{
	char limit[UNITS_TEXT_MAX];

	if (policy->access_log_keep_s == 0)
		return;
	text_add(text, "; access log kept for ");
	text_add(text, format_duration(limit, sizeof(limit), (uint64_t)policy->access_log_keep_s * 1000000));
	text_add(text, ", up to ");
	text_add(text, format_size(limit, sizeof(limit), (uint64_t)policy->access_log_mib << 20));
}

void policy_describe(const struct policy *policy, struct text *text)
{
	describe_placement(policy, text);
	for (size_t i = 0; i < policy_field_count; i++)
		field_describe(&policy_fields[i], policy, text);
	describe_access_log(policy, text); /* It ends the line, unlike its row. */
}
