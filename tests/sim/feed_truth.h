/* What really happened to keys and subjects, for checking feeds. It is taken from the rows that each log entry writes
 * to the engine of the first replica that applies it, and uses neither feed rows nor the product's decision of what is
 * a change. One run at a time. */
#ifndef DOMICILE_TESTS_SIM_FEED_TRUTH_H
#define DOMICILE_TESTS_SIM_FEED_TRUTH_H

#include "client/routing/feed/consumer.h"
#include "tests/sim/world.h"

enum { TRUE_NAMES_MAX = 4096, TRUE_TEXT_MAX = 96 };

/* Changes are numbered from 1, in the order in which they were applied. */
struct true_change {
	struct true_name *name;
	uint32_t previous; /* The name's change before this one, or 0. */
	unsigned kinds;	   /* Bits of enum consumed_kind. Deleting an expired value may be reported either way. */
	bool optional;	   /* No reader can see it, like the deletion of an absent key. */
	bool purge;	   /* A move removed the row. Only a feed of this one home may report that. */
	uint64_t policy, version;
	uint64_t expires_us, value_hash; /* Of a put. */
};

/* A key or a subject. */
struct true_name {
	unsigned number;
	char text[TRUE_TEXT_MAX];   /* Of a subject: its binding's prefix. */
	uint32_t last;		    /* Its latest change, or 0. */
	struct true_name *subject;  /* Of a key; may be NULL. */
	struct true_name *next_key; /* Lists a subject's keys, beginning at the subject. */
	/* A key. */
	uint64_t put_version; /* Of its latest put. */
	bool copied;	      /* A move has copied it. */
	/* A subject. */
	uint64_t home;		  /* The policy that serves it, or 0. */
	uint64_t homes;		  /* Bit (ID mod 64) of each policy that has ever served it. */
	uint32_t arrived, erased; /* Its latest changes of these kinds, or 0. */
};

void truth_begin(struct world *world); /* Before the first write. */
void truth_end(void);
const struct cluster_map *truth_map(void); /* The newest so far, even if all nodes are down. */
uint32_t truth_last(void);
const struct true_change *truth_change(uint32_t number);
const struct true_name *truth_name(unsigned number); /* NULL after the last. */
/* Both return NULL if nothing has ever happened to it. A subject is found by its name or any of its keys. */
const struct true_name *truth_key(struct bytes key);
const struct true_name *truth_subject(struct bytes key);
/* An erasure on demand removes the key's pending puts from the feeds. */
void truth_key_erased(struct bytes key);

#endif
