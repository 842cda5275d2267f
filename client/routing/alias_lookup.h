/* Looks an alias up in one directory, as a series of operations. Usually the first one answers. A replica without a
 * quorum gives only a hint, which counts once a strong read of the subject's home shows the alias (AL11 in
 * alias_lookup.c). Pure: the client library and the simulator drive it. */
#ifndef DOMICILE_CLIENT_ROUTING_ALIAS_LOOKUP_H
#define DOMICILE_CLIENT_ROUTING_ALIAS_LOOKUP_H

#include "client/routing/operation.h"
#include "wire/alias.h"

enum alias_lookup_phase {
	LOOKUP_ACCEPTING_HINTS, /* Reads the index row. */
	LOOKUP_CONFIRMING,	/* Lists the aliases of the hint's subject. */
	LOOKUP_REFUSING_HINTS,	/* Reads the index row again, from a replica that has a quorum. */
};

struct alias_lookup {
	enum alias_lookup_phase phase;
	struct operation_spec index_read; /* The caller's. */
	struct bytes alias;		  /* In `alias_bytes`. */
	struct bytes subject;		  /* The hint's, in `subject_bytes`. */
	struct alias_entry hint;	  /* Its `sealed` is in `sealed_bytes`. */
	uint64_t hint_epoch;		  /* The hint reflects the releases before the map of this epoch. */
	struct message_reply confirmed;	  /* What the directory would have answered, with `confirmed_row`. */
	struct reply_row confirmed_row;
	uint8_t alias_bytes[ALIAS_SIZE_MAX];
	uint8_t subject_bytes[ALIAS_SEALED_MAX];
	uint8_t sealed_bytes[ALIAS_SEALED_MAX];
	uint8_t last_key[LARGE_KEY_SIZE]; /* Of the previous page of aliases. */
	uint8_t entry_bytes[ALIAS_ENTRY_SIZE_MAX];
};

/* A claim that this client has committed. The bytes are borrowed. */
struct alias_claim {
	struct bytes alias, subject;
	uint64_t subject_hash; /* Its low half. */
	uint64_t home;	       /* Policy ID. */
	uint64_t version;      /* Of the commit. */
	uint64_t map_epoch;    /* The client had this map before the claim began. */
};

/* The memory need not be zeroed. Copies the alias. */
void alias_lookup_init(struct alias_lookup *lookup, struct bytes alias);
/* Instead of that, with FEATURE_ALIAS_HINTS: the claim is the lookup's first hint, so it begins at the subject's home.
 */
void alias_lookup_init_claimed(struct alias_lookup *lookup, const struct alias_claim *claim);
/* Turns an OPERATION_ALIAS_GET into the lookup's first operation. What it borrows must last as long as the lookup. */
void alias_lookup_begin(
	struct alias_lookup *lookup, const struct cluster_map *map, struct operation_spec *spec, uint64_t now_ns);
/* An operation has finished. True: start *next. False: the lookup has ended with *finished and, if that is answered,
 * *reply, which then look like the result of an ordinary OPERATION_ALIAS_GET. */
bool alias_lookup_continues(struct alias_lookup *lookup, const struct operation_machine *operation,
	const struct operation_action *finished, const struct message_reply **reply, uint64_t now_ns,
	struct operation_spec *next) MUST;

/* The message of a claim or delete whose read of the index row has failed with `why`. Returns `out`. */
const char *alias_change_failure(const char *why, char out[ROUTER_WHY_MAX]);

/* The subject's name, in `out`. It is empty unless the entry was made with this alias, and names a subject of the
 * binding that has `index_key`. */
struct bytes alias_entry_subject(const struct cluster_map *map, struct bytes index_key, struct bytes alias,
	const struct alias_entry *entry, uint8_t out[ALIAS_SEALED_MAX]);

#endif
