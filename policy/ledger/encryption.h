/* The ledger's records of encryption at rest. Released clients reject a ledger with an unknown kind, so each is a
 * LEDGER_REGION of a place without nodes, whose tags are the fields below. Pure. */
#ifndef DOMICILE_POLICY_LEDGER_ENCRYPTION_H
#define DOMICILE_POLICY_LEDGER_ENCRYPTION_H

#include "policy/ledger_record.h"

enum encryption_event {
	ENCRYPTION_KEY_ACTIVE,	  /* The data key protects the policy's replicas from now on. Repeated at each start. */
	ENCRYPTION_KEY_REWRAPPED, /* The same data key is under a new root. */
	ENCRYPTION_KEY_LOCKED,	  /* The policy's replicas are closed, and its keys forgotten. */
	ENCRYPTION_KEY_UNLOCKED,
	ENCRYPTION_KEY_RETIRED, /* The data key was destroyed. */
	ENCRYPTION_REWRITTEN,	/* All files of the shard's replica, or of the node, are under active keys. */
	ENCRYPTION_EVENTS,
};

enum { LEDGER_OUTER_KEY_MAX = 3 * (TAG_TEXT_MAX - 1) + 1 };

struct ledger_encryption {
	enum encryption_event event;
	uint64_t policy;	  /* 0: the node's own key. */
	uint64_t shard;		  /* 0 unless the event concerns one replica. */
	uint32_t data_key;	  /* Its ID. */
	uint64_t remaining_bytes; /* Of ENCRYPTION_REWRITTEN: what the node still has plain or under older keys. */
	char outer_key[LEDGER_OUTER_KEY_MAX]; /* The start of its name. */
};

const char *encryption_event_name(enum encryption_event event);

/* The record borrows its body from `packer`, which needs room for this many bytes. */
enum { LEDGER_ENCRYPTION_BODY_MAX = 1024 };
struct ledger_record ledger_encryption_record(const struct ledger_encryption *entry, struct packer *packer);
bool ledger_record_is_encryption(const struct ledger_record *record);
/* False if the record is of another kind, or malformed. */
bool ledger_encryption_decode(const struct ledger_record *record, struct ledger_encryption *entry) MUST;

#endif
