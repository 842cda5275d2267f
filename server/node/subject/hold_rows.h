/* Reads a subject's hold row at a replica, and packs the transaction parts that replace it. Runs on the event loop. */
#ifndef DOMICILE_SERVER_NODE_SUBJECT_HOLD_ROWS_H
#define DOMICILE_SERVER_NODE_SUBJECT_HOLD_ROWS_H

#include "base/buffer.h"
#include "policy/map/subject.h"
#include "wire/hold.h"
#include "wire/txn.h"

struct hosted;
struct node;

/* Bytes that hold_rows_pack() adds at most. */
enum { HOLD_PARTS_SIZE_MAX = 2 * (TXN_PART_HEAD_MAX + LARGE_KEY_SIZE) + HOLD_ROW_SIZE_MAX };

struct stored_holds {
	struct hold_row row;   /* Empty if the row is absent. It borrows from `stored`. */
	uint64_t version;      /* 0 if the row is absent. */
	struct buffer *stored; /* The caller releases it, whatever the result of the read. */
	uint8_t key[LARGE_KEY_SIZE];
};

/* `key` is any key of the subject, or one that has none. It may read the disk, but only in a shard that has had a hold.
 */
enum status hold_rows_read(const struct hosted *hosted, const struct map_binding *binding, struct bytes key,
	struct stored_holds *holds) MUST;
/* Expects the version that was read. If `changed`, it also writes the row, or deletes it if it has become empty. */
void hold_rows_pack(const struct stored_holds *holds, bool changed, struct packer *parts);

/* Whether the shard's policy has `retain`, by the log or by this node's map. */
bool shard_retains(const struct node *node, const struct hosted *hosted);
/* RT4: no subject moves to such a home. Both are policy IDs. */
bool home_retains_less(const struct cluster_map *map, uint64_t home, uint64_t than);

/* LH7: whether the map says that the cluster has holds. If not, it asks meta for that, and the caller tries again. */
bool hold_rows_announce(struct node *node);

#endif
