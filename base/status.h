/* base/status.h: how anything in Domicile can fail, one list for core, wire, client and tools.
 *
 * The number of a status is its number on the wire, the value of `enum dom_status`, and, where both
 * exist, the exit code of domctl. Append only: a released number keeps its meaning. 2, 12, 14 and 15 are
 * exit codes and never a status. */
#ifndef DOMICILE_BASE_STATUS_H
#define DOMICILE_BASE_STATUS_H

#include <stdbool.h>
#include <stdint.h>

/* name, number, text, retryable (nothing happened: try again), maybe applied (it may have happened) */
#define STATUS_LIST(X)                                                                                                 \
	X(OK, 0, "ok", false, false)                                                                                   \
	X(NOT_FOUND, 1, "not found", false, false)                                                                     \
	X(RESIDENCY_REFUSED, 3, "refused by a residency rule", false, false)                                           \
	X(POLICY_MISMATCH, 4, "the key is bound to another policy", true, false)                                       \
	X(QUORUM_UNAVAILABLE, 5, "no quorum is available", true, false)                                                \
	X(UNKNOWN_OUTCOME, 6, "the outcome is unknown", false, true)                                                   \
	X(TIMED_OUT, 7, "timed out", true, false)                                                                      \
	X(BUSY, 8, "busy", true, false)                                                                                \
	X(TOO_LARGE, 9, "too large", false, false)                                                                     \
	X(INVALID, 10, "invalid", false, false)                                                                        \
	X(CANNOT_CONNECT, 11, "cannot connect", true, false)                                                           \
	X(CLOSED, 13, "closed", false, true)                                                                           \
	X(CONFLICT, 16, "conflict", false, false)                                                                      \
	X(NO_MEMORY, 17, "out of memory", false, false)                                                                \
	X(CANCELLED, 18, "cancelled", false, false)                                                                    \
	X(ACCESS_DENIED, 19, "access denied", false, false)                                                            \
	X(REPLACED, 20, "another consumer has taken over the feed", false, false)                                      \
	X(OUT_OF_BOUNDS, 21, "the result would be out of bounds", false, false)                                        \
	X(HELD, 22, "a legal hold forbids it", false, false)                                                           \
	/* below: inside the product; never reaches a client as a final answer */                                      \
	X(NOT_LEADER, 40, "this replica is not the leader", true, false)                                               \
	X(STALE_MAP, 41, "the cluster map is out of date", true, false)                                                \
	X(CORRUPT, 42, "data failed its checksum", false, false)                                                       \
	X(IO, 43, "disk I/O error", false, false)                                                                      \
	X(NO_SPACE, 44, "the disk is full", true, false)                                                               \
	X(DENIED, 45, "denied", false, false)                                                                          \
	X(UNSUPPORTED, 46, "not supported", false, false)                                                              \
	X(END, 47, "no more", false, false)                                                                            \
	X(NOT_HOME, 48, "the subject is not served by this shard", true, false)                                        \
	X(TXN_ABORTED, 49, "the transaction was aborted", true, false)                                                 \
	X(LOCKED, 50, "a transaction has locked the key", true, false)                                                 \
	X(KEY_UNAVAILABLE, 51, "the encryption key is not available", true, false)

enum status {
#define X(name, number, text, retryable, maybe) STATUS_##name = number,
	STATUS_LIST(X)
#undef X
};

#define MUST __attribute__((warn_unused_result))

const char *status_name(enum status status); /* "RESIDENCY_REFUSED"; "UNKNOWN" for a number not listed */
const char *status_text(enum status status);
bool status_known(uint32_t number);
bool status_retryable(enum status status);
bool status_maybe_applied(enum status status);

#endif
