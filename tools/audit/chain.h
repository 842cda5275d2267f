/* tools/chain.h: one node's ledger in the hands of an auditor: its files, read from the node or from a disk, and what
 * is wrong with them: the chain, the certificate, the heads that meta keeps, the events against the rules. */
#ifndef DOMICILE_TOOLS_CHAIN_H
#define DOMICILE_TOOLS_CHAIN_H

#include <jansson.h>

#include "policy/ledger/audit.h"
#include "policy/ledger/segment.h"
#include "tools/cli/session.h"

struct x509_st;

enum {
	TRUSTED_FILE_MAX = 256,
	TRUSTED_MAX = TRUSTED_FILE_MAX + 2 * MAP_REGIONS_MAX + MAP_RETIRED_MAX, /* A file's and a map's. */
	CERTIFICATES_MAX = 64,
};
struct trusted_authority {
	struct x509_st *certificate;
	uint64_t until_epoch; /* of the first map without it; 0: it is pinned, or nobody knows */
	bool is_fallback;     /* From the default cas.pem. It counts only up to meta's head of a former node. */
};
struct trusted { /* authorities, with the trust of whoever gave them */
	unsigned count;
	struct trusted_authority at[TRUSTED_MAX];
};
int trusted_load(const struct invocation *invocation, const char *file, struct trusted *trusted); /* PEM; only these */
/* For an audit of a cluster: the map's current and replaced CAs, and those in the file `cas`. If that is NULL,
 * cas.pem of --certs stands in for it. */
int trusted_load_with_map(
	const struct invocation *invocation, const char *cas, const struct cluster_map *map, struct trusted *trusted);
/* For ledgers of another cluster than the map's. Their epochs cannot be compared with the map's, so its retired CAs
 * count only as much as those in cas.pem. */
void trusted_drop_epochs(struct trusted *trusted);
void trusted_free(struct trusted *trusted);

struct kept_head { /* by meta */
	uint64_t node, incarnation;
	uint64_t gone_us; /* when the node was decommissioned; 0: it is in the cluster */
	struct place place;
	struct ledger_head head;
};

struct chain_file {
	uint8_t *bytes;
	size_t size;
	uint64_t first;	  /* sequence of its first record; 0: its header does not decode */
	const char *name; /* of the file, or of the node */
};
struct chain_certificate {
	struct x509_st *certificate;
	uint8_t issuer[SHA256_SIZE]; /* key of its authority */
	uint64_t since;		     /* The sequence of its record. */
	uint64_t out;		     /* sequence of the record since which that is not pinned; 0: it is */
	bool has_unknown_ca;	     /* No trusted CA has the key `issuer`, so the certificate is unverified. */
	bool has_fallback_ca;	     /* Only the default cas.pem has that key. */
};
enum chain_origin { CHAIN_OFFLINE, CHAIN_OF_MEMBER, CHAIN_OF_FORMER_NODE };
struct chain {
	uint64_t incarnation;
	struct place place;
	uint64_t read_us; /* when its node was asked for it; 0: by files */
	uint32_t file_count;
	struct chain_file *files;  /* rising, after chain_judge */
	struct ledger_position at; /* behind the last whole record */
	struct audit *audit;
	json_t *findings; /* array */
	bool broken;	  /* A finding questions that the records are authentic, rather than what they say. */
	bool is_torn; /* A copy ends in an incomplete write. If that was signed, chain_judge_head() has a finding. */
	uint64_t last_us; /* Time of the last whole record. */
	enum chain_origin origin;
	uint64_t fallback_at;	/* Sequence of the last certificate that only the default cas.pem vouches for; or 0. */
	uint64_t unknown_ca_at; /* Sequence of the last record that changes to an unknown CA; 0 if none does. */
	uint32_t certificate_count;
	struct chain_certificate certificates[CERTIFICATES_MAX]; /* recorded, oldest first */
	struct ledger_position *positions;			 /* behind record i + 1 */
	size_t position_capacity;
};
void chain_init(struct chain *chain);
void chain_free(struct chain *chain);
/* Takes the bytes over (malloc). False: no memory. */
bool chain_add(struct chain *chain, uint8_t *bytes, size_t size, const char *name);
int chain_load(const struct invocation *invocation, const char *file, struct chain *chain);
/* All of a node's ledger. False: it does not answer; why says so. */
bool chain_fetch(struct session *session, uint64_t node, const char *name, struct chain *chain, char why[192]);
/* A chain told record by record instead of read from files: begin, then each record, or NULL for one of which only the
 * digest is known, then end. */
void chain_begin(struct chain *chain, uint64_t incarnation, const struct place *place);
void chain_take(struct chain *chain, const struct trusted *trusted, const struct ledger_record *record,
	const struct ledger_position *behind);
void chain_end(struct chain *chain); /* after the last */
/* Reads all records: the chain, the rules, the certificates. */
void chain_judge(struct chain *chain, const struct trusted *trusted);
/* As chain_judge(), for a node of the cluster with this map, which is NULL if it could not be read. A CA that the map
 * may have forgotten is no finding: it sets unknown_ca_at, and the caller must report the ledger as unverified. */
void chain_judge_in_cluster(
	struct chain *chain, const struct trusted *trusted, const struct cluster_map *map, bool node_is_gone);
/* This head is of this chain, and signed by its node. */
void chain_judge_head(struct chain *chain, const struct kept_head *kept);
void chain_find(struct chain *chain, uint64_t sequence, const char *kind, const char *what);
void chain_print_findings(FILE *out, const char *place, json_t *findings); /* Prints nothing if there are none. */
/* Every record, in order. */
typedef void chain_record_fn(void *arg, const struct chain *chain, const struct ledger_record *record,
	struct bytes encoded, const struct ledger_position *behind);
void chain_records(const struct chain *chain, chain_record_fn *fn, void *arg);

#endif
