/* The state of the restore fence, for fence.c and fence_check.c. */
#ifndef DOMICILE_SERVER_NODE_RESTORE_FENCE_INTERNAL_H
#define DOMICILE_SERVER_NODE_RESTORE_FENCE_INTERNAL_H

#include "base/hash_index.h"
#include "server/node/restore/fence.h"

enum { TICKETS_MAX = 1024, SHAPES_MAX = 256 };

struct leadership {
	uint64_t group, term, range_epoch;
};

struct ticket {
	uint64_t id, registration;
	uint64_t sequence; /* The fence's, when it was registered. */
	uint64_t used_ns;
	bool open;
	struct leadership *led; /* When it was registered. Owned. */
	size_t led_count;
};

struct note {
	struct hash128 hash;
	uint64_t sequence; /* Of its latest noting. */
};

struct notes {
	struct hash_index by_hash; /* Its count is that of the notes. */
	uint32_t slots[2 * RESTORE_FENCE_NAMES_MAX];
	struct note at[RESTORE_FENCE_NAMES_MAX];
};

/* One way in which notes hash a key: all of it, a prefix, or its subject. */
struct shape {
	uint8_t subject_by;
	uint32_t prefix_size;
};

struct admitted_write {
	uint64_t token, group;
	uint64_t admitted_ns;
	uint64_t unknown_ns; /* When its outcome was reported as unknown; 0 until then. */
};

struct restore_fence {
	uint64_t sequence; /* Counts registrations and notes. */
	struct ticket *tickets;
	size_t ticket_count;
	struct notes *notes; /* NULL while there is none. */
	struct shape shapes[SHAPES_MAX];
	size_t shape_count;
	struct admitted_write *writes;
	size_t write_count;
};

#endif
