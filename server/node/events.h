/* What the core, or a low folder, tells the services without knowing who listens. A service listens with a hook at the
 * event's index (service.h):
 *
 *     .on[NODE_FLUSH_BEGAN] = note_flush,
 *
 * services.h has the functions that raise them. A new event needs only its name here. Runs on the event loop. */
#ifndef DOMICILE_SERVER_NODE_EVENTS_H
#define DOMICILE_SERVER_NODE_EVENTS_H

#include <stdint.h>

enum node_event {
	NODE_JOURNAL_READ,  /* At startup, also if that is about to fail. Nothing has been written to the journal. */
	NODE_STARTED,	    /* Its replicas run. */
	NODE_RECONCILE,	    /* The replicas are to be brought in line with the map; see node_reconcile_soon(). */
	NODE_TIMERS_RAN,    /* Like the `expired` hook, but after the replicas' timers. */
	NODE_FLUSH_BEGAN,   /* A flush of the journal. */
	NODE_FLUSH_ENDED,   /* With any result. */
	NODE_FLUSH_DURABLE, /* It has succeeded. The replicas do not know yet. */
	NODE_FLUSH_HANDLED, /* The replicas know, or the disk was full. */
	NODE_DISK_MEASURED,
	NODE_RECLAIM_WANTED, /* The disk is short of space, and has deleted data. */
	NODE_CERTIFICATE_RENEWED,
	NODE_MAP_REJECTED,	  /* map_gate_state() has the reason. */
	NODE_LOCKS_CHANGED,	  /* A policy was locked or unlocked (closed.h). */
	NODE_PRUNE_ENDED,	  /* A prune of backups no longer needs its claim in meta. */
	NODE_RESIGNING,		  /* It is about to stop. Repeated until NODE_RESIGNED. */
	NODE_RESIGNED,		  /* It leads nothing that another node could take. May be repeated. */
	NODE_DAMAGE_ACKNOWLEDGED, /* An operator has acknowledged damage records (health/damage.h). */
	NODE_LEDGER_WRITE_FAILED, /* With an I/O error. The node is about to stop. */
	NODE_EVENTS,
};

enum replica_event {
	REPLICA_JOINING,    /* It has just been created without a membership, and will get its state from others. */
	REPLICA_TOUCHED,    /* Its driver may have changed. Several times for each request, so keep the hook cheap. */
	REPLICA_APPLIED,    /* Its turn has applied entries. */
	REPLICA_PERSISTING, /* Its engine is about to be flushed or replaced. Called from inside the driver. */
	REPLICA_LED,	    /* NODE_RECONCILE has found that it leads a shard. */
	REPLICA_OUTBOX,	    /* It leads, and may have new rows about subjects that were erased or have arrived. */
	REPLICA_RESIGNING,  /* It leads, after NODE_RESIGNING. */
	REPLICA_LOCKED,	    /* It is open although its policy is locked. */
	REPLICA_STOPPING,   /* Before hosted_stop(). */
	REPLICA_LEAVING,    /* It is about to be closed or removed, and the node goes on. */
	REPLICA_ENGINE_CLOSING, /* After REPLICA_LEAVING, and when the node closes. */
	REPLICA_EVENTS,
};

enum peer_event {
	PEER_CONNECTED,
	PEER_DISCONNECTED,
	PEER_PINGED, /* A ping has just been sent to it. */
	PEER_EVENTS,
};

enum direction { INBOUND, OUTBOUND, DIRECTIONS };

/* The steps of a start, in order. A hook that fails sets *start->why, and the node does not start. */
enum start_step {
	START_ADMITTED,	       /* Only for a new node, before it writes anything of its cluster. */
	START_IDENTIFIED,      /* It has an ID. Precedes SERVICE_ADMITTED. */
	START_ENGINES,	       /* Before the first engine opens. */
	START_JOURNAL_OPENING, /* Follows SERVICE_ENGINES_OPEN. */
	START_JOURNAL_READ,    /* Nothing has been written to it yet. */
	START_STEPS,
};

struct journal_findings;

struct start {
	const char **why;
	uint8_t feature_level; /* START_ADMITTED: the cluster's. */
	uint64_t first_flush;  /* START_JOURNAL_OPENING: a hook may set the number of an empty journal's first flush. */
	/* START_JOURNAL_READ: */
	const struct journal_findings *journal;
	const uint64_t *orphans; /* The groups that have a log but no engine. */
	uint32_t orphan_count;
};

#endif
