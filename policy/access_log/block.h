/* The files of an access log. A segment is a run of blocks, each a header, a body and the hash of the chain after it.
 * The chain advances as the ledger's does, by the SHA-256 of header and body.
 *
 * A node has one log per policy, and one more whose bodies are checkpoints: the ends of all the others. Meta stores
 * the node's signature of the latest checkpoint. Pure. */
#ifndef DOMICILE_POLICY_ACCESS_LOG_BLOCK_H
#define DOMICILE_POLICY_ACCESS_LOG_BLOCK_H

#include "policy/ledger_record.h"

enum {
	CHECKPOINT_LOG = 0, /* In place of a policy ID. */
	LOG_HEADER_SIZE = 98,
	LOG_BLOCK_OVERHEAD = LOG_HEADER_SIZE + SHA256_SIZE,
	LOG_BODY_MAX = 256 << 10,
	LOG_SEGMENT_SIZE = 1 << 20, /* No block starts beyond this offset. */
	LOG_FILE_MAX = LOG_SEGMENT_SIZE + LOG_BLOCK_OVERHEAD + LOG_BODY_MAX,
	LOG_ANCHOR_SIZE = 24 + SHA256_SIZE,
};

/* What the node does after it has written a block. */
enum log_state {
	LOG_OPEN = 1, /* It buffers records, so a crash can lose some. */
	LOG_CLOSED,   /* It shuts down. */
	LOG_OFF,      /* The policy has no access log, or was deleted. */
	LOG_AWAY,     /* It is outside the policy's places, and forwards its records. */
};

struct log_header {
	uint64_t policy;
	struct ledger_position before;
	uint64_t time_us;     /* Since 1970. Rises strictly along the chain; no record in the block is later. */
	uint64_t previous_us; /* time_us of the block before; 0 in the first. */
	uint64_t base;	      /* Sequence of the oldest block that the node retains. Earlier ones were trimmed. */
	uint64_t map_epoch;   /* Of the map that gave the limits and the state. */
	uint32_t keep_s, size_mib;
	uint8_t state;	  /* enum log_state */
	bool handed_over; /* The blocks before `base` were copied to other nodes. */
};

struct log_block {
	struct log_header header;
	struct bytes body; /* Borrowed. */
	struct ledger_position after;
};

/* Sets block->after, and the bytes that go before and after the body. */
void log_block_seal(struct log_block *block, uint8_t header[LOG_HEADER_SIZE]);
bool log_header_decode(struct bytes bytes, struct log_header *header, uint32_t *body_size) MUST;
/* Decodes the block at *offset and advances. False if there is none, if its hash is wrong, or if it does not continue
 * `block`, which must be the previous block unless *offset is 0. `block` is then unchanged. */
bool log_block_next(struct bytes segment, size_t *offset, struct log_block *block) MUST;

/* A block that a log must contain, unless it has been trimmed. */
struct log_anchor {
	uint64_t policy;
	struct ledger_position at; /* Sequence 0: there is no anchor. */
	uint64_t time_us;
};
void log_anchor_codec(struct codec codec, struct log_anchor *anchor);
void log_anchor_encode(const struct log_anchor *anchor, struct packer *packer);

/* A checkpoint is a u64 and then anchors. The u64 is when the node last found that its logs had been altered, or 0. */
uint64_t log_checkpoint_open(struct bytes body, struct unpacker *anchors);
bool log_checkpoint_next(struct unpacker *anchors, struct log_anchor *anchor) MUST;

/* The bytes that a node signs. `head` names a block of the checkpoint log. */
struct bytes log_head_text(const uint8_t cluster[16], uint64_t node, uint64_t incarnation,
	const struct ledger_head *head, uint8_t out[SHA256_SIZE]);

#endif
