/* See failing_disk.h. */
#include "server/node/health/failing_disk.h"

#include <stdio.h>

#include "base/time_units.h"
#include "server/node/conditions.h"
#include "server/node/core.h"
#include "server/node/health/damage.h"

enum { FAILING_INCIDENTS = 3, FIRST_DELAY_S = 10, DELAY_MAX_S = 300 };

static unsigned threshold(const struct node *node)
{
	const uint32_t configured = node_options(node)->failing_disk_incidents;

	return configured != 0 ? configured : FAILING_INCIDENTS;
}

bool failing_disk_update(struct node *node)
{
	const unsigned incidents = damage_incidents(node);
	char detail[CONDITION_DETAIL_MAX];

	snprintf(detail, sizeof(detail), "%u separate incidents of damage within a day", incidents);
	node_condition_set(node, CONDITION_DISK_FAILING, incidents >= threshold(node) ? detail : NULL);
	return incidents >= threshold(node);
}

bool failing_disk_delays_repair(const struct node *node, uint64_t waited_ns)
{
	const unsigned incidents = damage_incidents(node);
	uint64_t delay_s = FIRST_DELAY_S;

	if (incidents < threshold(node))
		return false;
	for (unsigned i = threshold(node); i < incidents && delay_s < DELAY_MAX_S; i++)
		delay_s *= 2;
	return waited_ns < (delay_s < DELAY_MAX_S ? delay_s : DELAY_MAX_S) * SECOND_NS;
}
