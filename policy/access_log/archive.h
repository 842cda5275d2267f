/* The index of what one node has archived in one backup target: the signed head of its ledger, and the end of each of
 * its access logs. The node signs the index, so it does for the archive what the head in meta does for live logs.
 * Pure. See docs/internals/backup.md. */
#ifndef DOMICILE_POLICY_ACCESS_LOG_ARCHIVE_H
#define DOMICILE_POLICY_ACCESS_LOG_ARCHIVE_H

#include "policy/access_log/verify.h"

#define LOG_ARCHIVE_VERB_CATALOG "backup.logs.catalog"
#define LOG_ARCHIVE_VERB_LEDGER	 "backup.logs.ledger"
#define LOG_ARCHIVE_VERB_ACCESS	 "backup.logs.access"

enum { LOG_INDEX_MAX = 1024 }; /* Logs in an index; more than a map has policies. */

/* Level 5, as `through_us`: the node has left the cluster, and has archived each record. */
#define LOG_COMPLETE_US UINT64_MAX
/* Or it has handed them to other nodes. Added to this is the time by which they had its stored log, if it had one. */
#define LOG_HANDED_OVER_US (UINT64_C(1) << 63)

struct archived_log {
	struct log_anchor end; /* The last archived block. */
	uint64_t base;	       /* The node archived every block from this one to `end`. */
	uint64_t through_us;   /* Every record up to this Unix time is in those blocks, or in earlier ones. */
	uint32_t keep_s;
	char policy[POLICY_NAME_MAX];
	/* Only the uploading process knows these two. */
	uint64_t open_first; /* First block of the object that it still extends; 0 if none. */
	bool swept;	     /* No earlier process has left an object beyond `end`. */
};

struct log_index {
	uint8_t cluster[16];
	uint64_t node, incarnation;
	struct place place;
	uint64_t map_epoch;	   /* Of the map that the node has archived. */
	uint64_t altered_us;	   /* As in a checkpoint. */
	struct ledger_head ledger; /* Its time is that of the index. Sequence 0: nothing is archived yet. */
	uint16_t signature_size;
	uint8_t signature[LEDGER_SIGNATURE_MAX]; /* Of log_index_text(). */
	uint32_t count;
	struct archived_log logs[LOG_INDEX_MAX];
};

void log_index_encode(const struct log_index *index, struct packer *packer);
bool log_index_decode(struct bytes bytes, struct log_index *index) MUST;
struct bytes log_index_text(const struct log_index *index, uint8_t out[SHA256_SIZE]); /* The bytes that are signed. */
const struct archived_log *log_index_find(const struct log_index *index, uint64_t policy); /* NULL: none. */
/* Finds or adds the policy's entry. In a full index it replaces the one that ends earliest. */
struct archived_log *log_index_entry(struct log_index *index, uint64_t policy);

/* Like log_verifier_verdict(), for a verifier whose anchor is log->end. Blocks may be absent if the node never archived
 * them, or if they are no later than `expired_us`. */
enum log_verdict log_archive_verdict(
	const struct log_verifier *verifier, const struct archived_log *log, uint64_t expired_us);

/* The body of the three verbs. Each uses only the fields that it needs. */
struct log_archive_request {
	uint64_t target;
	uint8_t cluster[16];
	uint64_t node;
	uint64_t policy;
	char policy_name[POLICY_NAME_MAX];
	uint64_t sequence; /* Of the first ledger record or block that is wanted. */
	uint64_t since_us; /* Objects with only earlier blocks may be left out. */
};
void log_archive_request_encode(const struct log_archive_request *request, struct packer *packer);
bool log_archive_request_decode(struct bytes bytes, struct log_archive_request *request) MUST;

#endif
