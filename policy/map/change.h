/* policy/map/change.h: one change of the cluster map, as meta's log carries it (the body of meta's ENTRY_COMMAND) and
 * as an administrator or a node submits it. Plain structs and their codec; what a change does is replication/meta.h. A
 * decoded change borrows from the bytes and from the scratch given. Pure. */
#ifndef DOMICILE_POLICY_CHANGE_H
#define DOMICILE_POLICY_CHANGE_H

#include "policy/map/feed.h"
#include "policy/map/map.h"

enum change_kind {
	CHANGE_INIT = 1,	   /* names the cluster; its first region and node; the admin CA */
	CHANGE_REGION_ADD = 2,	   /* admin */
	CHANGE_NODE_ADMIT = 3,	   /* made by meta's leader for a node that asked; gives the node its id */
	CHANGE_NODE_ADDRESSES = 4, /* node: its addresses changed */
	CHANGE_APPLY = 5,	   /* admin: policies and bindings of a file, all or nothing */
	CHANGE_BINDING_SET = 6,	   /* admin */
	CHANGE_BINDING_UNSET = 7,  /* admin */
	CHANGE_SHARD_PLACE = 8,	   /* admin: the wanted replicas of one shard, by node */
	CHANGE_SHARD_LEAD = 9,	   /* admin: the node that should lead it; 0: by policy again */
	CHANGE_SHARD_REPORT = 10,  /* the shard's leader: a membership has been committed */
	CHANGE_FENCE_REPORT = 11,  /* the shard's leader: the fence of an operation is applied; keys found behind it */
	CHANGE_META_REPORT = 12,   /* meta's leader: meta's own membership, as committed */
	CHANGE_LEDGER_HEAD = 13,   /* node: how far its ledger goes, signed */
	CHANGE_NODE_STATE = 14,	   /* admin: drains a node, of leads only or of replicas too, or has it back */
	CHANGE_REGION_STATE = 15,  /* admin: the same for all nodes of a region */
	CHANGE_NODE_REMOVE = 16,   /* admin: a drained node, for ever */
	CHANGE_MOVE_REPORT = 17,   /* the shard's leader: its step of an operation's phase is done */
	CHANGE_CANCEL = 18,	   /* admin: an operation is to go back where it can */
	CHANGE_REGION_REMOVE = 19, /* admin: a region without nodes, of which no policy speaks */
	CHANGE_SHARD_SPLIT = 20,   /* admin */
	CHANGE_SHARD_MERGE = 21,   /* admin: `merged` goes into `shard` */
	CHANGE_REBALANCE = 22,	   /* admin: replicas move so that nodes carry alike */
	CHANGE_AUTHORITY = 23,	   /* admin: a step on the way to another key of an authority */
	CHANGE_NODE_ISSUER = 24,   /* node: another authority has signed its certificate */
	CHANGE_NODE_FEATURES = 25, /* node: its version or its host has changed, or it has begun to encrypt */
	CHANGE_FEATURE_LEVEL = 26, /* admin: all nodes speak the next level, and may use it from here on */
	CHANGE_POLICY_DELETE = 27, /* admin: deletes the unused policy `name`; needs FEATURE_POLICY_DELETE */
	/* These two need FEATURE_AUTOPILOT. */
	CHANGE_AUTOPILOT_PAUSE = 28,	/* admin: `state` 1 pauses the placement controller, 0 resumes it */
	CHANGE_AUTOPILOT_DECISION = 29, /* meta's leader: a `decision` of the placement controller */
	/* These two need FEATURE_BACKUP. */
	CHANGE_BACKUP = 30,	   /* admin: changes a target, or starts or cancels a backup */
	CHANGE_BACKUP_STEP = 31,   /* meta's leader: a decision of the backup coordinator */
	CHANGE_SHARD_RECOVER = 32, /* admin: `shard` has lost the nodes in `away`; needs FEATURE_REBUILD */
	CHANGE_HASH_SECRET = 33,   /* admin: a cluster without policies adopts a backup's `hash_secret`; level 2 */
	CHANGE_ACCESS = 34,	   /* admin: edits the access table; needs FEATURE_ACCESS */
	/* admin: signs the rules as they are. `state` 1 requires signatures from then on, and 0 ends that. A
	 * `generation` above the next sequence starts a new history there. Needs FEATURE_SIGNED_RULES. */
	CHANGE_SIGNING = 35,
	CHANGE_CONSENT = 36, /* operator or admin: `state` is an enum consent_action; needs FEATURE_CONSENT */
	/* These two need FEATURE_RESTORE_PLAN. `backup` is an encoded struct restore_change. */
	CHANGE_RESTORE = 37,	  /* admin: records a restore, starts its writes or cancels it */
	CHANGE_RESTORE_STEP = 38, /* the node `target_node`, or meta's leader if that is 0; with `away` */
	/* These two need FEATURE_FEEDS. Meta's leader makes them for the verbs of policy/map/feed.h. */
	CHANGE_FEED_CREATE = 39,
	CHANGE_FEED_DELETE = 40,
	CHANGE_ALIAS_SECRET = 41, /* node: `hash_secret` becomes the alias secret if there is none; FEATURE_ALIASES */
};
enum { CHANGE_KIND_LAST = CHANGE_ALIAS_SECRET };
enum { HEAD_OF_ACCESS_LOG = 1 }; /* In `state` of a LEDGER_HEAD; needs FEATURE_ACCESS_LOG. */
enum authority_step {
	AUTHORITY_START = 1,  /* the successor is pinned beside the one in force */
	AUTHORITY_FINISH = 2, /* the successor is in force, alone */
	AUTHORITY_CANCEL = 3, /* the successor goes */
};

/* A MOVE_REPORT of an online move has one of these in `state`, and the operation's phase_epoch in `generation`. */
enum copy_outcome {
	COPY_STEP_DONE = 1,
	COPY_STALLED = 2,   /* The handover takes too long: lift the fences and try again later. */
	COPY_LOG_LOST = 3,  /* The log entries after the checkpoint are gone. */
	COPY_KEY_STUCK = 4, /* A key has no valid destination. */
	COPY_NO_ROOM = 5,   /* From a destination shard: `target_node` has no room for the keys. FEATURE_MOVE_ROOM. */
};

struct change_binding {
	bool exact;
	struct hash128 hash; /* exact; made by whoever has the secret, so that the key never travels */
	uint16_t prefix_size;
	uint8_t prefix[BINDING_PREFIX_MAX];
	char policy[POLICY_NAME_MAX]; /* by name: of the file or of the map */
	uint32_t line;		      /* in the file; for flaws */
	struct prefix_filter filter;  /* Of an exact binding; needs FEATURE_PREFIX_FILTER. */
	/* A subject binding, which needs FEATURE_SUBJECTS. `policy` names its directory. */
	uint8_t subject;      /* enum subject_kind */
	uint8_t default_home; /* Position in `among`, from 1; 0 if there is no default. */
	struct bytes among;   /* Policy names separated by commas. Borrowed. */
};
/* Makes it the exact binding of `key`, in the form that the map's feature level allows. */
void change_binding_set_key(struct change_binding *binding, const struct cluster_map *map, struct bytes key);

struct change {
	uint8_t kind;	 /* enum change_kind */
	bool dry_run;	 /* check and answer, change nothing */
	uint64_t epoch;	 /* apply only if the map is at this epoch; 0: at any */
	uint64_t plan;	 /* apply only if that is the plan's id (policy/placement/plan.h), so its outcome; 0: whatever
			    comes of it */
	uint64_t now_us; /* proposer's wall clock: for operations' times only */
	/* INIT: of the cluster; REGION_STATE, REGION_REMOVE: of the region; AUTHORITY: likewise, "": of administrators
	 */
	char name[CLUSTER_NAME_MAX];
	uint8_t cluster[16], hash_secret[16], admin_spki_sha256[32];
	/* INIT, REGION_ADD */
	struct map_region region;
	/* INIT, NODE_ADMIT, NODE_ADDRESSES (id), LEDGER_HEAD (id, ledger), NODE_ISSUER (id, issuer), NODE_FEATURES (id,
	 * features, encrypts, host) */
	struct map_node node;
	/* AUTHORITY. That comes, with START; else the key of the one that is to stay, so that it may be asked twice;
	 * FINISH and CANCEL: also while nodes still show certificates of the one
	 * that goes; who signed the certificate of the administrator that asks, says meta's leader. */
	struct map_authority authority;
	bool forced;
	uint8_t asker_spki_sha256[32];
	/* APPLY, BINDING_SET (one), BINDING_UNSET (one) */
	uint32_t policy_count, binding_count;
	struct policy *policies;
	struct change_binding *bindings;
	uint8_t phase; /* MOVE_REPORT; enum operation_phase */
	/* SHARD_*, FENCE_REPORT, META_REPORT, MOVE_REPORT (shard, operation; keys_found: that cannot go), CANCEL
	 * (operation) */
	uint64_t shard, operation, generation, membership_index, target_node, keys_found;
	uint64_t version; /* FENCE_REPORT: no row of the shard has, or had, a higher one */
	uint64_t merged;  /* SHARD_MERGE: the shard that goes */
	uint8_t replica_count;
	struct map_replica replicas[REPLICAS_MAX];
	/* NODE_STATE, NODE_REMOVE (target_node), REGION_STATE, REGION_REMOVE (name): enum node_state, enum
	 * region_state; AUTHORITY: enum authority_step */
	uint8_t state;
	uint8_t feature_level; /* FEATURE_LEVEL */
	/* NODE_STATE, REGION_STATE, REBALANCE, FEATURE_LEVEL: nodes that do not answer the proposer, meta's leader.
	 * Nothing comes to them that has another place, and no level rises past them. */
	uint16_t away_count;
	uint64_t away[MAP_NODES_MAX];
	struct decision decision;      /* AUTOPILOT_DECISION */
	struct bytes backup;	       /* BACKUP, BACKUP_STEP: an encoded struct backup_change. Borrowed. */
	struct access_change access;   /* ACCESS */
	struct consent_record consent; /* CONSENT: an approval, or only the `proposal` to withdraw. */
	struct feed_definition feed;   /* FEED_CREATE, FEED_DELETE */
	/* Any kind, with FEATURE_SIGNED_RULES: the digest of the statement that results, and its signature (borrowed).
	 */
	uint8_t signed_digest[SHA256_SIZE];
	struct signature signature;
};

struct change_scratch { /* for decoding; sized by the caller */
	struct policy *policies;
	uint32_t policy_max;
	struct change_binding *bindings;
	uint32_t binding_max;
};

void change_encode(const struct change *change, struct packer *packer);
enum status change_decode(struct bytes bytes, const struct change_scratch *scratch, struct change *change) MUST;

#endif
