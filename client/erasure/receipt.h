/* The receipt of an erasure. Its evidence is binary: the request, each node's outcome, and the requester's signature
 * over both. The file is JSON that is rendered from the evidence and includes it, so a verifier renders it again and
 * compares. Any thread; decoded values borrow from the evidence. */
#ifndef DOMICILE_CLIENT_RECEIPT_H
#define DOMICILE_CLIENT_RECEIPT_H

#include "policy/erasure/backups.h"
#include "policy/erasure/request.h"

struct evp_pkey_st;
struct x509_st;

#define RECEIPT_KIND "ErasureReceipt"
enum { RECEIPT_VERSION = 1 };
#define RECEIPT_UNCOUNTED UINT64_MAX /* As `deleted`: the cluster deleted the keys, so the requester has no count. */

struct receipt {
	struct bytes encoded_request;
	struct erase_request request;
	uint8_t salt[ERASE_SALT_SIZE]; /* Of the name's digest. It is never sent to a node. */
	uint64_t deleted;	       /* Keys, as counted by the requester. */
	bool found_nothing; /* Neither this erasure nor one on record found the name. Never set below level 5. */
	struct erase_outcome outcomes[MAP_NODES_MAX]; /* In the order of request.nodes. */
	/* Set by receipt_decode(): */
	struct bytes certificate; /* The requester's, in DER. */
	struct bytes signature;
	struct bytes signed_part;
};

/* Signs the receipt and returns its evidence in *evidence, which the caller frees. */
enum status receipt_seal(const struct receipt *receipt, struct x509_st *certificate, struct evp_pkey_st *key,
	uint8_t **evidence, size_t *size) MUST;
enum status receipt_decode(struct bytes evidence, struct receipt *receipt) MUST;
/* The text that the requester signs. */
struct bytes receipt_statement(struct bytes signed_part, uint8_t out[ERASE_STATEMENT_MAX]);
uint32_t receipt_unconfirmed(const struct receipt *receipt);
/* Finds a backup target in which a node could not store the exclusion. */
bool receipt_unexcluded(const struct receipt *receipt, struct erase_backups *target);
/* The JSON file, NUL-terminated, which the caller frees; NULL if out of memory. */
char *receipt_render(const struct receipt *receipt, struct bytes evidence);

#endif
