/* The JSON documents that describe a transaction or a multi-key read, for HTTP and `domctl key txn --file`. See
 * docs/guides/transactions.md. */
#ifndef DOMICILE_CLIENT_VIEW_TXN_DOCUMENT_H
#define DOMICILE_CLIENT_VIEW_TXN_DOCUMENT_H

#include "wire/txn_range.h"

enum { TXN_DOCUMENT_KEYS_MAX = 10000 /* In each list. */, TXN_DOCUMENT_RANGES_MAX = 100, TXN_DOCUMENT_WHY_MAX = 320 };

/* The "condition" of a scan whose bounds exclude every key. An empty one is refused, as a variable that was not set. */
#define TXN_DOCUMENT_NO_CONDITION "none"

struct txn_document {
	/* Expectations, puts, deletes, then additions. The keys of a read are expectations of 0, and the parts of a
	 * scan are its pending writes. */
	struct txn_part *parts;
	uint32_t count;
	uint32_t alias_count; /* Further parts, after `count`: puts and deletes of the alias `value` of the subject
				 `key`. */
	struct txn_range_query
		*ranges; /* Those that a transaction deletes before its other writes, or the one of a scan. */
	uint32_t range_count;
	uint8_t *additions; /* Holds the values of the additions. */
	uint64_t ttl_ms;    /* As in dom_options. */
	uint8_t *bytes;	    /* Holds the parts' keys and values. */
	size_t bytes_used;
	char why[TXN_DOCUMENT_WHY_MAX]; /* After a failure: where the fault is and how to correct it. */
};

/* INVALID, TOO_LARGE or NO_MEMORY on failure. Free the document in every case. */
enum status txn_document_parse(struct bytes text, struct txn_document *document) MUST;
enum status txn_document_parse_read(struct bytes text, struct txn_document *document) MUST;
bool txn_document_sets_alias(const struct txn_document *document, struct bytes alias);
bool txn_document_has_range(const struct txn_document *document, struct bytes prefix); /* Expected or deleted. */
void txn_document_free(struct txn_document *document);

#endif
