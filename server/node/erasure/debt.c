/* See erasure/debt.h. */
#include "server/node/erasure/debt.h"

#include "server/node/erasure/erasure.h"
#include "server/node/core.h"
#include "server/replica/erasure/obsolete.h"

static bool outlasts_pass(const struct hosted *hosted)
{
	return hosted->clean->state != CLEANING_IDLE &&
	       driver_obsolete(hosted->driver)->last > hosted->clean->marked_index;
}

bool erase_debt_is_stale(const struct hosted *hosted)
{
	const struct erase_debt *debt = &hosted->clean->debt;

	if (!hosted->clean->known || hosted->doomed || driver_obsolete(hosted->driver)->last <= debt->seen_index)
		return false;
	return !debt->owed || (!debt->owed_next && outlasts_pass(hosted));
}

bool erase_debt_update(struct hosted *hosted, int64_t now_ns)
{
	const struct obsolete *obsolete = driver_obsolete(hosted->driver);
	struct erase_debt *debt = &hosted->clean->debt;
	const bool was_owed = debt->owed;

	if (obsolete->last <= debt->seen_index)
		return false;
	/* An earlier process may have applied this entry and crashed before it stored the debt. */
	const bool replayed = debt->seen_index == 0 && obsolete->first <= hosted->clean->found_index;
	if (!debt->owed)
		debt->since_ns = replayed ? hosted->clean->since_ns : now_ns;
	debt->owed = true;
	if (!debt->owed_next && outlasts_pass(hosted)) {
		debt->owed_next = true;
		debt->next_ns = now_ns;
	}
	debt->seen_index = obsolete->last;
	return !was_owed;
}

void erase_debt_settle(struct hosted *hosted, int64_t now_ns)
{
	struct erase_debt *debt = &hosted->clean->debt;

	(void)erase_debt_update(hosted, now_ns);
	debt->owed = outlasts_pass(hosted);
	debt->since_ns = debt->owed_next ? debt->next_ns : hosted->clean->marked_ns;
	debt->owed_next = false;
}

int64_t erase_debt_start_ns(const struct hosted *hosted)
{
	const struct cleanliness *clean = hosted->clean;

	return clean->debt.owed && clean->debt.since_ns > clean->since_ns ? clean->debt.since_ns : clean->since_ns;
}
