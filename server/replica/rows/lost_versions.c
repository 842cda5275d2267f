/* See lost_versions.h. */
#include "server/replica/rows/lost_versions.h"

/* Two versions: the last one that survived the latest rebuild, and one above all that were lost. With
 * FEATURE_RECONCILE, a later rebuild appends the second version of the one before. At level 5, `entries_held` may
 * follow. */
static const char LOST_ROW[] = "lost";

void lost_versions_put(struct engine_batch *batch, struct shard_loss loss)
{
	uint8_t row[4 * sizeof(uint64_t)];
	struct packer packer;
	pack_init(&packer, row, sizeof(row));
	pack_u64(&packer, loss.survived);
	pack_u64(&packer, loss.resumed);
	if (loss.earlier != 0 || loss.entries_held != 0)
		pack_u64(&packer, loss.earlier);
	if (loss.entries_held != 0)
		pack_u64(&packer, loss.entries_held);
	engine_batch_put(batch, ENGINE_SPACE_MARKS, bytes_text(LOST_ROW), pack_result(&packer));
}

struct shard_loss lost_versions_read(struct engine *engine)
{
	struct shard_loss loss = { 0 };
	struct buffer *row = NULL;
	struct unpacker unpacker;
	if (engine_get(engine, ENGINE_SPACE_MARKS, bytes_text(LOST_ROW), &row) != STATUS_OK)
		return loss;
	unpack_init(&unpacker, buffer_bytes(row));
	loss.survived = unpack_u64(&unpacker);
	loss.resumed = unpack_u64(&unpacker);
	loss.earlier = unpack_u64(&unpacker);
	loss.entries_held = unpack_u64(&unpacker);
	buffer_unref(row);
	return loss;
}
