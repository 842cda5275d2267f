/* The node's records of damage on its disk. The code that finds or repairs damage reports it here, and the record stays
 * in the node's status and metrics until an operator acknowledges it. Event loop only. */
#ifndef DOMICILE_SERVER_NODE_HEALTH_DAMAGE_H
#define DOMICILE_SERVER_NODE_HEALTH_DAMAGE_H

#include <stdbool.h>
#include <stdint.h>

struct json_writer;
struct node;

/* The numbers of both enums are stored. */
enum damage_part {
	DAMAGE_ENGINE = 1, /* The files or the label of one replica. */
	DAMAGE_JOURNAL,
	DAMAGE_LEDGER,
	DAMAGE_ACCESS_LOG,
	DAMAGE_SMALL_FILE, /* IDENTITY, PROGRESS and the like. The detail names the file. */
};
enum damage_cause {
	DAMAGE_CORRUPT = 1,  /* Wrong or missing bytes. */
	DAMAGE_UNREADABLE,   /* A read has failed. */
	DAMAGE_WRITE_FAILED, /* A write or a sync has failed. */
	DAMAGE_MISMATCH,     /* The files are intact, but the rows differ from those of most other copies. */
};
#define DAMAGE_PART_LAST  DAMAGE_SMALL_FILE
#define DAMAGE_CAUSE_LAST DAMAGE_MISMATCH

enum { DAMAGE_DETAIL_MAX = 400 }; /* Bytes, including the NUL. Longer details are truncated. */

struct damage {
	enum damage_part part;
	enum damage_cause cause;
	uint64_t shard;	    /* The group of a DAMAGE_ENGINE; otherwise 0. */
	bool repaired;	    /* Nothing is left to repair. Otherwise damage_repaired() follows. */
	const char *detail; /* Copied. It leaves the region, so it must not contain keys or values. */
};

/* Both may be called from SERVICE_KEYS on. Damage that is found again before its repair is counted once, and
 * keeps its first detail. From level 5, a new record is normally on disk when damage_found() returns. */
void damage_found(struct node *node, const struct damage *damage);
void damage_repaired(struct node *node, enum damage_part part, uint64_t shard);
/* For damage that nothing repairs, and that each start finds again. The detail identifies it. It is counted once, also
 * after its acknowledgement, unless newer records have displaced it. */
void damage_found_lasting(struct node *node, enum damage_part part, enum damage_cause cause, const char *detail);

/* Whether the shard has a record with this cause that nobody has acknowledged. Also true if it may have had one
 * that was lost. */
bool damage_unacknowledged(const struct node *node, enum damage_cause cause, uint64_t shard);

/* The highest number of separate incidents within one day, among the unacknowledged records that blame the disk. */
unsigned damage_incidents(const struct node *node);

/* Appends the "damage" member of the node status, if there are records. */
void damage_json(const struct node *node, struct json_writer *json);

#endif
