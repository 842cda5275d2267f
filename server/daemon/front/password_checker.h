/* Verifies passwords and tokens without stalling the event loop. Slow hashes run one at a time on a thread of their
 * own, and results are cached, so a reconnecting client costs two SipHash calls. Each stored hash has at most one
 * attempt in the queue: guesses at one user's password cannot crowd out other users. Event loop only. */
#ifndef DOMICILE_SERVER_DAEMON_PASSWORD_CHECKER_H
#define DOMICILE_SERVER_DAEMON_PASSWORD_CHECKER_H

#include "base/password.h"

struct event_base;
struct password_checker;

/* `finished` is called after each slow hash. Returns NULL without memory or randomness. */
struct password_checker *password_checker_new(struct event_base *base, void (*finished)(void *arg), void *arg);
/* Waits for the running hash, and does not call `finished`. Accepts NULL. */
void password_checker_free(struct password_checker *checker);
/* OK, DENIED or NO_MEMORY; or BUSY, in which case ask again from `finished`. */
enum status password_check(
	struct password_checker *checker, const struct password_hash *hash, struct bytes secret) MUST;

#endif
