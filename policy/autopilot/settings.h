/* The placement controller's thresholds. They are node settings, and those of meta's leader apply. */
#ifndef DOMICILE_POLICY_CONTROLLER_SETTINGS_H
#define DOMICILE_POLICY_CONTROLLER_SETTINGS_H

#include <stdint.h>

/* A field that is 0 takes its default. */
struct controller_settings {
	uint64_t dead_after_us; /* A node that nobody has heard for this long is dead. */
	uint64_t cooldown_us;	/* A shard is left alone for this long after it moved, split or merged. */
	uint64_t split_size;	/* Bytes above which a shard is split. */
	uint64_t merge_size;	/* Bytes below which two adjacent shards, taken together, are merged. */
	uint64_t balance_gap;	/* Bytes by which two nodes must differ before a replica moves between them. */
	uint32_t split_rate;	/* Requests per second above which a shard is split. */
	uint32_t moves;		/* Replicas that may be moving to one node at a time. */
};

#endif
