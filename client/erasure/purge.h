/* The second step of an erasure: has every node that may hold deleted data of some policies remove it from its files
 * now, and collects their signed confirmations in a receipt. It deletes nothing, so the keys must be gone already.
 * Works from any thread and in the embedded client. Not exported from the shared library. */
#ifndef DOMICILE_CLIENT_PURGE_H
#define DOMICILE_CLIENT_PURGE_H

#include "client/domicile.h"
#include "policy/erasure/request.h"

struct purge_options {
	const uint64_t *policies; /* IDs. The caller needs write access to each, or an admin certificate. */
	uint32_t policy_count;	  /* 1 to ERASE_POLICIES_MAX. */
	/* `name` is what the receipt is about. Only its salted hash is sent or recorded. Policies that it was rebound
	 * from or to are added, treating it as a key for ERASE_KEY and as a prefix otherwise. So are all homes of its
	 * subject binding, except for ERASE_OLD_HOME. */
	enum erase_kind kind;
	struct bytes name;
	struct bytes shard_key; /* If not empty, purge only the shard that this key hashes to in each policy. */
	/* The subject's home now, or 0. Its nodes may learn a key or prefix, and do not look for a moved subject. */
	uint64_t home;
	const struct place *written_for; /* Whom a gateway acts for, or NULL. */
	uint64_t deleted;		 /* How many keys the caller deleted, for the receipt. */
	unsigned round;			 /* How many purges of this erasure came before. */
	bool no_wait;			 /* End with DOM_OK once every node has started. */
	bool ignores_targets;		 /* End with DOM_OK even if a backup target lacks the exclusion. */
	uint32_t timeout_ms;		 /* 0: the client's default. */
};

/* Copies the options. Ends with DOM_OK if every node has confirmed, and with DOM_UNKNOWN_OUTCOME at the timeout if some
 * have not; dom_call_receipt() has the receipt in both cases. Below feature level 2 it ends with DOM_INVALID. */
DOM_MUST dom_call *client_purge(dom_client *client, const struct purge_options *options);
/* For a purge that has ended: the policy in which the caller must delete the name again, because a node found it there,
 * before it purges with the next `round`. NULL if this purge has the erasure's result. */
const char *client_purge_found_in(const dom_call *purge);

#endif
