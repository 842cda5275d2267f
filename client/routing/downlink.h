/* What a client knows of the link over which its replies arrive: how fast it is, whether it is full, and how many bytes
 * may be spent on duplicate reads. All connections count together, since a narrow link is usually the client's own.
 * See docs/internals/requests.md. Pure; runs on the router's thread. */
#ifndef DOMICILE_CLIENT_ROUTING_DOWNLINK_H
#define DOMICILE_CLIENT_ROUTING_DOWNLINK_H

#include <stdbool.h>
#include <stdint.h>

enum {
	DOWNLINK_FULL_MS = 50,		  /* A reply that takes this long from its first byte shows a full link. */
	DOWNLINK_LARGE_BYTES = 8 << 10,	  /* Smaller amounts say nothing about the link. */
	DOWNLINK_FIRST_BYTES = 1 << 20,	  /* What a call may request before the link has been measured. */
	DOWNLINK_SPARE_BYTES = 1280 << 10 /* The most that the budget for duplicates saves up. */
};

/* All zero is a link that has not been used. */
struct downlink {
	uint64_t bytes, busy_ns; /* Recent large replies, and the time in which at least one of them was arriving. */
	uint64_t busy_until_ns;	 /* When the last of them was complete. */
	uint64_t full_ns;	 /* When bytes of a slow reply last arrived; 0: never. */
	uint64_t owed_bytes;	 /* Spent on duplicates and not earned back; at most DOWNLINK_SPARE_BYTES. */
	uint32_t reply_size[2];	 /* Smoothed bytes of a read's reply. Index 1 is for bulk reads. 0: none yet. */
};

/* The bytes of one reply, which may be incomplete, have arrived between these times. */
void downlink_note_arrival(struct downlink *link, uint64_t first_ns, uint64_t last_ns);
/* A reply of `size` bytes is complete. */
void downlink_measure(struct downlink *link, uint64_t size, uint64_t first_ns, uint64_t now_ns);
bool downlink_is_full(const struct downlink *link, uint64_t now_ns);
uint64_t downlink_transfer_ns(const struct downlink *link, uint64_t size); /* 0 before the link has been measured. */
/* The `page_bytes` for each of so many pages, so that all arrive well within the timeout. 0: they need no limit. */
uint32_t downlink_page_bytes(const struct downlink *link, uint64_t timeout_ns, uint32_t pages);

/* A read was answered with `size` bytes, and earns a twentieth of them for duplicates. */
void downlink_earn(struct downlink *link, bool bulk, uint64_t size);
bool downlink_expects_large_reply(const struct downlink *link, bool bulk);
/* How long a duplicate would occupy the link. A read waits at least that long before it is hedged. */
uint64_t downlink_duplicate_ns(const struct downlink *link, bool bulk);
/* A duplicate costs what the replies of its kind have had lately. */
bool downlink_can_spend(const struct downlink *link, bool bulk);
void downlink_spend(struct downlink *link, bool bulk);

#endif
