/* See phases.h. */
#include "server/node/phases.h"

#include <assert.h>

#include "server/replica/queues/write_times.h"

const char *phase_name(enum phase phase)
{
	static const char *const names[PHASES] = { "queue", "forward", "journal", "replicate", "hold", "apply",
		"read" };

	return names[phase];
}

uint32_t phases_total(const uint32_t us[PHASES])
{
	uint64_t total = 0;

	for (unsigned i = 0; i < PHASES; i++)
		total += us[i];
	return total < UINT32_MAX ? (uint32_t)total : UINT32_MAX;
}

void phases_upto(struct phases *phases, enum phase phase, uint64_t upto_us)
{
	const uint32_t told_us = phases_total(phases->us);

	assert(phase < PHASES);
	if (upto_us > UINT32_MAX)
		upto_us = UINT32_MAX;
	if (upto_us > told_us)
		phases->us[phase] += (uint32_t)upto_us - told_us;
}

/* What commits before it is on this disk has not waited for the disk. */
void phases_of_write(struct phases *phases, const struct write_times *times, uint64_t arrived_ns)
{
	static const enum phase until[WRITE_STAGES + 1] = { PHASE_QUEUE, PHASE_FORWARD, PHASE_JOURNAL, PHASE_REPLICATE,
		PHASE_APPLY };

	phases->last = (uint8_t)until[0];
	for (unsigned stage = 0; stage < WRITE_STAGES; stage++) {
		uint64_t ns = times->ns[stage];

		if (ns == 0)
			continue;
		if (stage == WRITE_DURABLE && times->ns[WRITE_COMMITTED] != 0 && ns > times->ns[WRITE_COMMITTED])
			ns = times->ns[WRITE_COMMITTED];
		phases_upto(phases, until[stage], ns > arrived_ns ? (ns - arrived_ns) / 1000 : 0);
		phases->last = (uint8_t)until[stage + 1];
	}
}
