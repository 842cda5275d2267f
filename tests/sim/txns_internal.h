/* What the files of the transactions run share. One run at a time. */
#ifndef DOMICILE_TESTS_SIM_TXNS_INTERNAL_H
#define DOMICILE_TESTS_SIM_TXNS_INTERNAL_H

#include "policy/map/change.h"
#include "tests/lib/txn_workload.h"
#include "tests/sim/world.h"

#define MS(count) ((uint64_t)(count)*1000000)

enum {
	TXN_HOMES = 3, /* Policies that hold keys. */
	TXN_SUBJECTS = 3,
	TXN_CLIENTS = 4, /* One per region. */
};

struct txn_slot {
	char prefix[48];
	int subject;	  /* -1: it is under a prefix binding. */
	bool rebinds;	  /* Its prefix may be bound to another policy. */
	unsigned allowed; /* Bit i: it has been in homes[i], or was asked to move there. */
};

struct txn_run {
	struct world *world;
	struct workload *workload;
	uint64_t homes[TXN_HOMES]; /* Policy IDs. */
	unsigned first_home;	   /* Of every subject. */
	bool has_subjects;
	unsigned first_client; /* The first of its clients' numbers on the network. */
	struct txn_slot slots[WORKLOAD_SLOTS];
	const char *prefixes[WORKLOAD_SLOTS];
	struct txn_clients *clients;
};

extern const char *const txn_home_names[TXN_HOMES];

/* txns.c. Both return false if the world has failed. */
bool txns_deal(struct txn_run *run); /* Writes the first balances, once the bindings are active. */
/* After healing: makes more calls, waits until no lock is left, and checks the history. */
bool txns_finish(struct txn_run *run);

/* txn_layout.c */
void txn_layout_choose(struct txn_run *run);
/* Fills in the prefix bindings of the keys that belong to no subject. */
void txn_layout_bindings(struct change_binding bindings[TXN_HOMES]);
bool txn_layout_apply(struct txn_run *run); /* False: the world has failed. */
void txn_layout_rebind(struct txn_run *run);
void txn_layout_move_replicas(struct txn_run *run);
void txn_layout_move_subject(struct txn_run *run);
/* A tap for the network. Fails the run if a message takes a key or value to a policy that never held that key. */
void txn_layout_check_message(void *run, const struct message *message, struct bytes encoded);

/* txn_clients.c */
void txn_clients_new(struct txn_run *run);
void txn_clients_free(struct txn_run *run);
/* The world's callbacks (world_on_reply) for these clients and the administrator. */
world_reply_fn txn_clients_replied;
world_lost_fn txn_clients_lost;
/* Clients make random calls for this long. Meanwhile requests may be late, replies lost, and clients die. */
void txn_clients_work(struct txn_run *run, uint64_t for_ns);
/* These start one call at an idle client. Unless it dies, the call must get an answer by the deadline. */
void txn_client_call(struct txn_run *run, unsigned client, enum workload_action action, uint64_t deadline_ns);
bool txn_client_sweep(struct txn_run *run, unsigned client, unsigned step, uint64_t deadline_ns);
void txn_client_move_subject(struct txn_run *run, const char *subject, const char *home); /* If one is idle. */
/* The client dies after this many more requests; 0: never. Another starts in its place. */
void txn_client_doom(struct txn_run *run, unsigned client, unsigned sends);
/* Whether all clients have a map and nothing to do. Restarts those that have died. */
bool txn_clients_idle(struct txn_run *run);

/* txn_backups.c */
/* Adds every backup, at its cut and at an earlier version, to the workload's history. */
void txn_backups_restore(struct txn_run *run);

#endif
