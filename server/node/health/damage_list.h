/* The bounded list behind damage.h, and its stored form. A record leaves the list once it is both repaired and
 * acknowledged, unless it is lasting. If one has to make room earlier, the list remembers its cause until the next
 * acknowledgement. Pure. */
#ifndef DOMICILE_SERVER_NODE_HEALTH_DAMAGE_LIST_H
#define DOMICILE_SERVER_NODE_HEALTH_DAMAGE_LIST_H

#include "base/pack.h"
#include "server/node/health/damage.h"

enum { DAMAGE_RECORDS_MAX = 64 };

struct damage_record {
	uint64_t id;	   /* From 1, ascending in the list. */
	uint64_t found_us; /* Wall clock. */
	uint64_t shard;
	uint8_t part, cause;
	bool repaired, acknowledged;
	bool lasting;			/* See damage_found_lasting(). */
	bool inherited;			/* Not stored. An earlier process found the damage, and this one has not. */
	char detail[DAMAGE_DETAIL_MAX]; /* Printable ASCII. */
};

struct damage_list {
	uint64_t last_id;
	/* The unacknowledged records that are no longer in the list. All three are 0 if there are none. */
	uint64_t omitted;
	uint64_t omitted_id;	/* An acknowledgement up to this ID covers them all. */
	uint8_t omitted_causes; /* Bit 1 << cause for each of their causes. */
	uint8_t count;
	struct damage_record at[DAMAGE_RECORDS_MAX];
};

/* The unrepaired record of the same damage, or NULL. */
struct damage_record *damage_list_find(struct damage_list *list, const struct damage *damage);
bool damage_list_has_lasting(const struct damage_list *list, const struct damage *damage);
bool damage_record_is_closed(const struct damage_record *record); /* Repaired and acknowledged. */
void damage_list_add(struct damage_list *list, const struct damage *damage, uint64_t wall_us);
/* Notes that records of any cause may have been lost. The newest record must say so. */
void damage_list_note_loss(struct damage_list *list);
/* Removes the closed records that are not lasting. */
void damage_list_prune(struct damage_list *list);
/* Acknowledges the records up to that ID. Returns false if they all were acknowledged before. */
bool damage_list_acknowledge(struct damage_list *list, uint64_t last_id);

/* Also true if an omitted record had this cause, since its shard is unknown. */
bool damage_list_is_unacknowledged(const struct damage_list *list, enum damage_cause cause, uint64_t shard);
uint64_t damage_list_unacknowledged_count(const struct damage_list *list); /* Including the omitted records. */
/* See damage_incidents(). What is found within an hour of an incident's first record belongs to that incident, unless
 * it shows that a repair did not last. */
unsigned damage_list_incidents(const struct damage_list *list);

/* The encoding is never larger than the struct. */
void damage_list_encode(const struct damage_list *list, struct packer *packer);
void damage_list_decode(struct unpacker *unpacker, struct damage_list *list);

#endif
