/* Encryption at rest in the simulator: a model of each node's key service, its faults, and the checks of locking. The
 * policy `eu-only` (`eu-home` with knobs.everything) has its own outer key, and all others use the node's. Without
 * keys, nothing here changes a run. */
#ifndef DOMICILE_TESTS_SIM_KEYS_H
#define DOMICILE_TESTS_SIM_KEYS_H

#include "tests/sim/world.h"

enum outer_key_kind { KEY_OF_NODE, KEY_OF_EU, KEY_KINDS };
enum key_access { KEY_GRANTED, KEY_UNREACHABLE, KEY_REVOKED };

extern bool keys_everywhere; /* --encryption */

void keys_begin(const struct world *world);
/* Restarts each node with keys, and waits until it encrypts. For scenarios. */
void keys_enable(struct world *world);
void keys_configure(const struct world_node *node, struct encryption_settings *settings);
void keys_set_access(struct world *world, unsigned slot, enum outer_key_kind kind, enum key_access access);
bool keys_withheld(const struct world_node *node); /* It lacks the key that it needs to start. */

void keys_start_faults(struct world *world); /* They end when the world heals. */
void keys_heal(void);
/* Whether a node has locked a policy, or may be about to. It learns of healing only at its next check of the key. */
bool keys_missed(const struct world *world);

void keys_observe(struct world *world, const struct world_node *node); /* After each event of the node. */
bool keys_always_encrypted(const struct world_node *node);	       /* It has had keys since its first start. */
/* After healing: NULL once nothing is locked, plain or under an older key. Otherwise what is. */
const char *keys_unsettled(const struct world *world);
/* Logs the bytes that are still to be rewritten. */
void keys_describe(struct world *world);
/* Prints the totals of all runs. False if they are too few to count. */
bool keys_report(const struct world_stats *stats, uint64_t runs);

#endif
