/* Backups in the simulator: two targets in memory, an operator who creates backups at random, and target faults. */
#ifndef DOMICILE_TESTS_SIM_BACKUPS_H
#define DOMICILE_TESTS_SIM_BACKUPS_H

#include "policy/backup/secrets.h"
#include "storage/backup/store_memory.h"
#include "tests/sim/world.h"

enum { TARGET_EU, TARGET_US, SIM_TARGETS };

struct sim_target {
	const char *name;
	struct backup_key master, catalog;
	struct backup_memory memory;
	uint64_t puts;
	uint64_t down_until_ns;	      /* Every call fails until then. */
	const char *refused_part;     /* Puts fail if their name contains this; "" for all, NULL for none. */
	uint64_t manifest_reply_ns;   /* A put of a manifest is not answered before then. */
	bool is_directory;	      /* For the nodes that open it from now on. */
	uint32_t fault_ppm;	      /* Of calls that fail at other times. */
	struct backup_target removed; /* Its last entry in the map, once it has been removed. */
};

struct sim_backups {
	struct world *world;
	struct prng prng;
	struct sim_target targets[SIM_TARGETS];
};

/* Adds the targets. False: the world has failed. */
bool backups_begin(struct world *world);
void backups_add_again(struct world *world, unsigned number); /* The target then has an identity in the map. */
void backups_change_target(struct world *world, unsigned number, uint8_t action); /* Removes or forgets it. */
void backups_free(struct sim_backups *backups);					  /* Accepts NULL. */
/* For node_io.open_store. */
struct backup_store *backups_open_store(
	void *node, const char *url, const struct backup_credentials *credentials, struct backup_error *error);

/* Asks for a backup of all policies to the EU target, and does not wait. `rate` is in bytes per second, or 0. */
void backups_request(struct world *world, bool full, uint64_t rate);
/* Waits for the running backup, then creates one and waits for it. The world fails unless that completes. */
struct backup_result backups_complete(struct world *world, bool full);
void backups_operate(struct world *world); /* Random backups and target faults, until the world heals. */

/* backup_check.c. Takes a last backup, then compares all backups in the targets with the clients' history. */
void backups_check(struct world *world);
/* The same for this Unix time, which must be restorable from the latest backup in the EU target. */
void backups_check_time(struct world *world, uint64_t time_us);

#endif
