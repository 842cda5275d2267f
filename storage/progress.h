/* The PROGRESS file (feature level 2): how far this node's journal and its peers' journals had got, and which replicas
 * have yet to recover from a loss of state. See docs/internals/recovery.md. */
#ifndef DOMICILE_STORAGE_PROGRESS_H
#define DOMICILE_STORAGE_PROGRESS_H

#include "base/disk_mark.h"
#include "policy/map/map.h"
#include "storage/small_file.h"

enum { PROGRESS_STARTS_MAX = 64, PROGRESS_SUSPECTS_MAX = 1024 };

/* Groups whose replica on this node may lack state that it promised to keep. */
struct suspects {
	bool all; /* Every group, including those that the node does not know of yet. */
	uint32_t count;
	uint64_t groups[PROGRESS_SUSPECTS_MAX];
};

struct progress {
	uint64_t generation; /* See struct disk_mark. */
	uint64_t flushes;    /* The journal is durable up to this flush. */
	uint32_t start_count;
	struct progress_start {
		uint64_t boot;
		uint64_t flushes;      /* The last flush that this process found in the journal. */
	} starts[PROGRESS_STARTS_MAX]; /* The latest starts in this generation, oldest first. */
	uint32_t peer_count;
	struct progress_peer {
		uint64_t node;
		struct disk_mark mark; /* The newest mark received from that node. */
	} peers[MAP_NODES_MAX];
	struct suspects suspects;
};

extern const struct small_file progress_file;
struct buffer *progress_encode(const struct progress *progress) MUST; /* NULL: out of memory. */
enum status progress_decode(struct bytes bytes, struct progress *progress) MUST;

void progress_add_start(struct progress *progress, uint64_t boot, uint64_t flushes);
/* Whether this disk has everything that it had when `mark` was made, or has already noticed that it does not. */
bool progress_covers(const struct progress *progress, struct disk_mark mark);
/* Records a loss of state: makes all groups suspect and starts a generation above both its own and `seen`. */
void progress_next_generation(struct progress *progress, uint64_t seen);

void suspects_add(struct suspects *suspects, uint64_t group); /* A full list turns into `all`. */
bool suspects_contain(const struct suspects *suspects, uint64_t group);

#endif
