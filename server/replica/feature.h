/* A feature of the replica keeps its own state, and the core knows it only through feature_table.h. To add one:
 *
 *     struct tally { uint64_t rows; };
 *
 *     void tally_row(struct driver *driver, struct change_record *change, const struct row_change *row)
 *     {
 *             replica_tally(driver)->rows++;
 *     }
 *
 *     const struct replica_feature tally_feature = { .state_size = sizeof(struct tally) };
 *
 * and in that table the row FEATURE(tally, struct tally), and tally_row in the list on_row_written. core.h has what a
 * feature may ask of the replica. All hooks run on the event loop. */
#ifndef DOMICILE_SERVER_REPLICA_FEATURE_H
#define DOMICILE_SERVER_REPLICA_FEATURE_H

#include "server/replica/feature_table.h"

/* The hooks of a feature's lifetime, in the order in which they occur. All are optional. */
struct replica_feature {
	size_t state_size; /* The replica allocates this much, zeroed. */
	void (*init)(struct driver *driver);
	/* `load` reads what is kept in memory of the engine's rows, and `forget` drops it. Both run again whenever the
	 * engine is replaced or reopened. Meta and witnesses load nothing. */
	enum status (*load)(struct driver *driver);
	void (*forget)(struct driver *driver);
	enum status (*resume)(struct driver *driver); /* After a restart: reads what `save` has written. */
	void (*check)(const struct driver *driver);   /* Asserts invariants for tests, while driver_rows_whole(). */
	void (*end)(struct driver *driver);	      /* The engine is about to close, and no job is running. */
	enum status (*save)(struct driver *driver);   /* Before the last flush of a shard's clean stop. */
	void (*free)(struct driver *driver);	      /* After the last `forget`. Also follows a failed start. */
};

/* Loops over an event's list. Unrolling turns that into direct calls. */
#define HOOKS_EACH(hook, event)                                                                                        \
	_Pragma("GCC unroll 16") for (size_t hook = 0; (hook) < sizeof(event) / sizeof((event)[0]); (hook)++)

#define HOOKS_RUN(event, ...)                                                                                          \
	do {                                                                                                           \
		HOOKS_EACH(hook, event)                                                                                \
		{                                                                                                      \
			(event)[hook](__VA_ARGS__);                                                                    \
		}                                                                                                      \
	} while (0)

/* Stops at the first hook that returns true. */
#define HOOKS_ANY(event, ...)                                                                                          \
	({                                                                                                             \
		bool any_hook = false;                                                                                 \
		HOOKS_EACH(hook, event)                                                                                \
		{                                                                                                      \
			any_hook = any_hook || (event)[hook](__VA_ARGS__);                                             \
		}                                                                                                      \
		any_hook;                                                                                              \
	})

#define HOOKS_LOWEST(event, ...)                                                                                       \
	({                                                                                                             \
		uint64_t hooks_lowest = UINT64_MAX;                                                                    \
		HOOKS_EACH(hook, event)                                                                                \
		{                                                                                                      \
			const uint64_t hook_value = (event)[hook](__VA_ARGS__);                                        \
			hooks_lowest = hook_value < hooks_lowest ? hook_value : hooks_lowest;                          \
		}                                                                                                      \
		hooks_lowest;                                                                                          \
	})

#define REPLICA_FEATURE_ID(name, type) REPLICA_FEATURE_##name,
enum { REPLICA_FEATURES(REPLICA_FEATURE_ID) REPLICA_FEATURE_COUNT };

/* Defines replica_NAME(driver), which returns the feature's state. A driver begins with the array of these pointers,
 * so this costs one load although struct driver is opaque. */
#define REPLICA_FEATURE_DECLARE(name, type)                                                                            \
	extern const struct replica_feature name##_feature;                                                            \
	static inline __typeof__(type) *replica_##name(const struct driver *driver)                                    \
	{                                                                                                              \
		return ((void *const *)driver)[REPLICA_FEATURE_##name];                                                \
	}
REPLICA_FEATURES(REPLICA_FEATURE_DECLARE)

#endif
