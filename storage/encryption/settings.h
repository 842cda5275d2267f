/* A node's settings for encryption at rest. The strings and arrays are borrowed, and outlive the node. */
#ifndef DOMICILE_STORAGE_ENCRYPTION_SETTINGS_H
#define DOMICILE_STORAGE_ENCRYPTION_SETTINGS_H

#include "storage/encryption/data_keys.h"

struct policy_key {
	const char *policy; /* Its name. */
	const char *key;
};

struct encryption_settings {
	const char *key; /* The name of the node's outer key; NULL if the node does not encrypt. */
	const struct policy_key *policy_keys;
	size_t policy_key_count;
	const char *const *previous_keys; /* Outer keys that were replaced, and may still be needed to unwrap. */
	size_t previous_key_count;
	uint64_t check_us;	    /* The period of asking the key service. */
	uint64_t grace_us;	    /* How long keys stay in memory while the service is unreachable. */
	uint64_t rewrite_within_us; /* The deadline for rewriting what is plain or under an older data key. */
	struct key_service service;
	data_keys_random_fn *random; /* Gets service.arg. NULL outside the simulator. */
};

#endif
