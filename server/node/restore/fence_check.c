/* The invariants of the restore fence. The rules are in fence.c. */
#include <assert.h>

#include "server/node/core.h"
#include "server/node/restore/fence_internal.h"

enum { NOTES_CHECKED = 8 }; /* The newest. Each note is among them in the event that adds it, but for a larger batch. */

static void check_ticket(const struct restore_fence *fence, const struct ticket *ticket)
{
	/* F2: neither a write without a ticket nor a registration can be mistaken for this one's opening. */
	assert(ticket->id != 0);
	assert(ticket->registration != 0);
	/* F1: every later note has a higher sequence number. */
	assert(ticket->sequence <= fence->sequence);
	for (const struct ticket *other = fence->tickets; other < ticket; other++) {
		assert(other->id != ticket->id); /* F2: a new registration has closed the ticket again. */
		assert(other->registration != ticket->registration);
	}
}

static bool is_indexed(const struct notes *notes, uint32_t position)
{
	HASH_INDEX_EACH(at, &notes->by_hash, notes->at[position].hash.high)
	{
		if (hash128_equal(notes->at[at].hash, notes->at[position].hash))
			return at == position;
	}
	return false;
}

/* F1: a write's lookup finds each note, and hashes its keys in at least one way. */
static void check_notes(const struct restore_fence *fence)
{
	const uint32_t count = fence->notes->by_hash.count;

	assert(fence->ticket_count > 0);
	assert(fence->shape_count > 0);
	for (uint32_t i = count > NOTES_CHECKED ? count - NOTES_CHECKED : 0; i < count; i++) {
		assert(is_indexed(fence->notes, i));
		assert(fence->notes->at[i].sequence <= fence->sequence);
	}
}

void restore_fence_check(const struct node *node)
{
	const struct restore_fence *fence = restore_fence_state(node);

	assert(fence->ticket_count <= TICKETS_MAX);
	for (size_t i = 0; i < fence->ticket_count; i++)
		check_ticket(fence, &fence->tickets[i]);
	if (fence->notes != NULL)
		check_notes(fence);
	else
		assert(fence->shape_count == 0);
	/* Only a ReadIndex round that began after the admission may resolve a write. */
	for (size_t i = 0; i < fence->write_count; i++)
		assert(fence->writes[i].unknown_ns == 0 || fence->writes[i].unknown_ns >= fence->writes[i].admitted_ns);
}
