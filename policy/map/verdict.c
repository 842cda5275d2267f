/* See verdict.h. */
#include "policy/map/verdict.h"

#include <assert.h>

#include "base/text.h"

const char *rules_fault_name(enum rules_fault fault)
{
	static const char *const names[RULES_FAULTS] = { "none", "unsigned", "forged", "signer", "rollback",
		"placement", "consent" };
	assert(fault < RULES_FAULTS);
	return names[fault];
}

bool rules_reject(struct rules_verdict *verdict, enum rules_fault fault, const char *const texts[])
{
	struct text text;
	assert(fault != RULES_OK);
	verdict->fault = fault;
	text_init(&text, verdict->reason, sizeof(verdict->reason));
	for (; *texts != NULL; texts++)
		text_add(&text, *texts);
	return false;
}
