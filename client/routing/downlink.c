/* See client/routing/downlink.h. */
#include "client/routing/downlink.h"

#include <assert.h>

#include "base/time_units.h"
#include "wire/message.h"

enum {
	STAYS_FULL_MS = 500,	 /* Covers the gap between two bursts of a shaper, or a retransmission timeout. */
	MEMORY_BYTES = 16 << 20, /* Older measurements lose half of their weight after so many bytes, */
	MEMORY_MS = 8000,	 /* or after so much time of transfers. */
	TIMEOUT_SHARE = 3,	 /* The window takes a third of the timeout, which leaves time for a failover. */
	GROWTH_MAX = 16,	 /* A shaper lets a short burst pass, so a rate holds only near the size measured. */
	PAGE_BYTES_MIN = 2 * DOWNLINK_LARGE_BYTES, /* A full page is then large enough to be measured. */
	EARNING_SHARE = 20,
	UNKNOWN_DUPLICATE_MS = 250, /* For a client's first bulk read, when neither its size nor the link is known. */
};

void downlink_note_arrival(struct downlink *link, uint64_t first_ns, uint64_t last_ns)
{
	assert(first_ns <= last_ns);
	if (last_ns - first_ns >= DOWNLINK_FULL_MS * MS_NS && last_ns > link->full_ns)
		link->full_ns = last_ns;
}

void downlink_measure(struct downlink *link, uint64_t size, uint64_t first_ns, uint64_t now_ns)
{
	assert(first_ns <= now_ns);
	if (size < DOWNLINK_LARGE_BYTES)
		return;
	downlink_note_arrival(link, first_ns, now_ns);
	/* The time of a reply that overlaps the last one is already counted, and its bytes are not. Halving now would
	 * overstate the rate, so it waits for a pause if one comes soon. */
	const uint64_t slack = first_ns < link->busy_until_ns ? 4 : 1;

	if (link->bytes > slack * MEMORY_BYTES || link->busy_ns > slack * MEMORY_MS * MS_NS) {
		link->bytes /= 2;
		link->busy_ns /= 2;
	}
	const uint64_t start_ns = first_ns > link->busy_until_ns ? first_ns : link->busy_until_ns;

	link->bytes += size;
	link->busy_ns += now_ns > start_ns ? now_ns - start_ns : 0;
	link->busy_until_ns = now_ns;
}

bool downlink_is_full(const struct downlink *link, uint64_t now_ns)
{
	return link->full_ns != 0 && now_ns < link->full_ns + STAYS_FULL_MS * MS_NS;
}

uint64_t downlink_transfer_ns(const struct downlink *link, uint64_t size)
{
	return link->bytes == 0 ? 0 : (uint64_t)((double)size * (double)link->busy_ns / (double)link->bytes);
}

static uint64_t window_of(const struct downlink *link, uint64_t timeout_ns)
{
	const uint64_t proven = link->bytes * GROWTH_MAX;
	const uint64_t most = proven > DOWNLINK_FIRST_BYTES ? proven : DOWNLINK_FIRST_BYTES;
	const uint64_t allowed_ns = timeout_ns / TIMEOUT_SHARE;

	if (downlink_transfer_ns(link, most) <= allowed_ns)
		return most;
	return (uint64_t)((double)link->bytes * (double)allowed_ns / (double)link->busy_ns);
}

uint32_t downlink_page_bytes(const struct downlink *link, uint64_t timeout_ns, uint32_t pages)
{
	const uint64_t share = window_of(link, timeout_ns) / (pages > 0 ? pages : 1);

	if (share >= SCAN_BYTES_MAX)
		return 0;
	return share > PAGE_BYTES_MIN ? (uint32_t)share : PAGE_BYTES_MIN;
}

void downlink_earn(struct downlink *link, bool bulk, uint64_t size)
{
	const uint64_t earned = (size + EARNING_SHARE - 1) / EARNING_SHARE;
	const uint64_t counted = size < DOWNLINK_SPARE_BYTES ? size : DOWNLINK_SPARE_BYTES - 1;
	const uint64_t before = link->reply_size[bulk] != 0 ? link->reply_size[bulk] : counted;

	link->owed_bytes -= earned < link->owed_bytes ? earned : link->owed_bytes;
	link->reply_size[bulk] = (uint32_t)((3 * before + counted) / 4) | 1;
}

bool downlink_expects_large_reply(const struct downlink *link, bool bulk)
{
	return bulk || link->reply_size[bulk] >= DOWNLINK_LARGE_BYTES;
}

uint64_t downlink_duplicate_ns(const struct downlink *link, bool bulk)
{
	if (bulk && link->reply_size[bulk] == 0)
		return UNKNOWN_DUPLICATE_MS * MS_NS;
	return link->reply_size[bulk] < DOWNLINK_LARGE_BYTES ? 0 : downlink_transfer_ns(link, link->reply_size[bulk]);
}

bool downlink_can_spend(const struct downlink *link, bool bulk)
{
	return link->owed_bytes + link->reply_size[bulk] <= DOWNLINK_SPARE_BYTES;
}

void downlink_spend(struct downlink *link, bool bulk)
{
	assert(downlink_can_spend(link, bulk));
	link->owed_bytes += link->reply_size[bulk];
}
