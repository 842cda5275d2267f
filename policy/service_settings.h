/* The node settings that services read. Both struct server_config and struct node_options contain this struct, so a new
 * member reaches every service as node_options(node)->settings. Tests and the simulator leave unused members 0. */
#ifndef DOMICILE_POLICY_SERVICE_SETTINGS_H
#define DOMICILE_POLICY_SERVICE_SETTINGS_H

#include <stdint.h>

struct service_settings {
	uint64_t move_rate;	     /* Bytes per second that this node may send to move keys; 0: the default. */
	uint64_t min_rules_sequence; /* If not 0, only maps with signed rules of at least this sequence are used. */
	uint64_t slow_us;	     /* Minimum duration of an operation in the slow log; 0 turns the log off. */
	uint64_t check_interval_us;  /* Longest time between checks of a shard's copies; 0: no background checks. */
	uint32_t check_slice_size;   /* Bytes that a copy reads for one log entry of a check; 0: the default. */
	uint32_t slow_factor;	     /* Minimum ratio of actual to expected latency in the slow log. */
	uint32_t trace_every;	     /* One in this many untraced requests is sampled; 0: none. */
};

#endif
