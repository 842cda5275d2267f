/* Recognizes the transactions of a bulk load, which create many keys in ascending order. One seek can then show that
 * all of them are absent, in place of a lookup for each. This is only a shortcut: it never changes an outcome. */
#ifndef DOMICILE_SERVER_REPLICA_ABSENT_RUN_H
#define DOMICILE_SERVER_REPLICA_ABSENT_RUN_H

#include "storage/engine/engine.h"

enum { ABSENT_RUN_KEYS_MIN = 32 };

/* OK: each pair of parts expects a key to be absent and puts it, and the engine has no row from the first key to the
 * last. BUSY: finding out needs the disk, and `may_block` is false. Anything else: look the keys up. Any thread. */
enum status absent_run_check(struct engine *engine, struct bytes parts, bool may_block) MUST;

#endif
