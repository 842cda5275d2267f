/* How far a node's disk had progressed at some moment. Peers store each other's marks, so that a node whose disk was
 * rolled back can be told. Shared by the wire format and the PROGRESS file. */
#ifndef DOMICILE_BASE_DISK_MARK_H
#define DOMICILE_BASE_DISK_MARK_H

#include "base/pack.h"

struct disk_mark {
	uint64_t generation; /* Increases each time the node detects that it lost state. */
	uint64_t boot;	     /* Random id of the process that made the mark. 0: no mark. */
	uint64_t flushes;    /* Number of the last durable journal flush. */
};

static inline bool disk_mark_equal(struct disk_mark a, struct disk_mark b)
{
	return a.generation == b.generation && a.boot == b.boot && a.flushes == b.flushes;
}

static inline void disk_mark_pack(struct packer *packer, struct disk_mark mark)
{
	pack_u64(packer, mark.generation);
	pack_u64(packer, mark.boot);
	pack_u64(packer, mark.flushes);
}

static inline struct disk_mark disk_mark_unpack(struct unpacker *unpacker)
{
	struct disk_mark mark;
	mark.generation = unpack_u64(unpacker);
	mark.boot = unpack_u64(unpacker);
	mark.flushes = unpack_u64(unpacker);
	return mark;
}

#endif
