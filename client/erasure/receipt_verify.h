/* Verifies a decoded erasure receipt. Any thread. */
#ifndef DOMICILE_CLIENT_RECEIPT_VERIFY_H
#define DOMICILE_CLIENT_RECEIPT_VERIFY_H

#include "client/erasure/receipt.h"

struct receipt_fault {
	const char *role; /* "requester" or "node". */
	struct bytes who; /* Its name or place, borrowed from the receipt. It may be any bytes. */
	const char *problem;
	bool untrusted; /* The signature is right, but none of the CAs vouches for the signer. */
};

/* Checks the signatures of the requester and of each node that confirmed. False, with the first fault. */
bool receipt_verify_signatures(
	const struct receipt *receipt, struct x509_st *const cas[], size_t ca_count, struct receipt_fault *fault) MUST;
bool receipt_is_for(const struct receipt *receipt, struct bytes name);

#endif
