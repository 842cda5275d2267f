/* The payload of COMMAND_SWEEP: which rows a shard deletes after a move, without naming them
 * (docs/internals/placement.md). Feature level 2. Pure; a decoded step borrows from its input. */
#ifndef DOMICILE_WIRE_COMMAND_SWEEP_H
#define DOMICILE_WIRE_COMMAND_SWEEP_H

#include "base/hash.h"
#include "base/pack.h"
#include "base/status.h"

enum {
	SWEEP_PREFIX_MAX = 256, /* Bytes. */
	SWEEP_KEPT_MAX = 32,	/* Of each kind. */
	SWEEP_SUBJECT_BINDINGS_MAX = 32,
	SWEEP_SUBJECT_KIND_MAX = 3,
	SWEEP_ROW_COST = 128, /* Bytes that a row takes from a step's budget besides its key and value. */
	SWEEP_BUDGET_MAX = 4 << 20,
	SWEEP_STEP_SIZE_MAX = 3 * 8 + 4 + 3 + (1 + SWEEP_KEPT_MAX) * (4 + SWEEP_PREFIX_MAX) + SWEEP_KEPT_MAX * 16 +
			      SWEEP_SUBJECT_BINDINGS_MAX * (1 + 4 + SWEEP_PREFIX_MAX),
};

/* Keys with this prefix are hashed by their subject. */
struct sweep_subject_binding {
	struct bytes prefix;
	uint8_t kind; /* enum subject_kind, but not SUBJECT_NONE. */
};

/* Selects the keys that have the prefix and a hash in the range, except those kept. */
struct sweep_step {
	uint64_t phase_epoch; /* Identifies the sweep within its operation. Not 0. */
	uint32_t budget;      /* The step ends when it has visited this many bytes; 1 to SWEEP_BUDGET_MAX. */
	uint64_t hash_first, hash_last;
	struct bytes prefix;
	uint8_t kept_prefix_count, kept_key_count, subject_binding_count;
	struct bytes kept_prefixes[SWEEP_KEPT_MAX];
	struct hash128 kept_keys[SWEEP_KEPT_MAX]; /* Keyed hashes. */
	struct sweep_subject_binding subject_bindings[SWEEP_SUBJECT_BINDINGS_MAX];
};

void sweep_step_encode(const struct sweep_step *step, struct packer *packer);
bool sweep_step_decode(struct bytes bytes, struct sweep_step *step) MUST;

bool sweep_step_keeps_key(const struct sweep_step *step, struct hash128 keyed_hash);
/* True if the step may select some key that has this prefix. */
bool sweep_step_overlaps(const struct sweep_step *step, struct bytes prefix);
/* The one that covers the key, or NULL. */
const struct sweep_subject_binding *sweep_step_subject_binding(const struct sweep_step *step, struct bytes key);

#endif
