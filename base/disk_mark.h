/* How far a node's disk had progressed at some moment. Peers store each other's marks, so that a node whose disk was
 * rolled back can be told. Shared by the wire format and the PROGRESS file. */
#ifndef DOMICILE_BASE_DISK_MARK_H
#define DOMICILE_BASE_DISK_MARK_H

#include "base/codec.h"

struct disk_mark {
	uint64_t generation; /* Increases each time the node detects that it lost state. */
	uint64_t boot;	     /* Random id of the process that made the mark. 0: no mark. */
	uint64_t flushes;    /* Number of the last durable journal flush. */
};

static inline bool disk_mark_equal(struct disk_mark a, struct disk_mark b)
{
	return a.generation == b.generation && a.boot == b.boot && a.flushes == b.flushes;
}

static inline void disk_mark_codec(struct codec codec, struct disk_mark *mark)
{
	codec_u64(codec, &mark->generation);
	codec_u64(codec, &mark->boot);
	codec_u64(codec, &mark->flushes);
}

#endif
