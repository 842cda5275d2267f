/* Old records: those of keys and prefixes that a client erased below level 5. They do not tell whether their erasures
 * found the name, so a receipt must not claim that they did not. Their IDs are salted and cannot be looked up. New
 * records have a tag in their IDs, which tells the two apart. Runs on the event loop. */
#ifndef DOMICILE_SERVER_NODE_ERASURE_CONFIRM_OLD_RECORDS_H
#define DOMICILE_SERVER_NODE_ERASURE_CONFIRM_OLD_RECORDS_H

#include "server/node/backup/records.h"

struct driver;

enum { OLD_RECORDS_READ_MAX = 512 };

/* Like erasure_record_pack(), with the tag. */
void old_records_pack_new(const struct exclusion_record *record, struct bytes salt, struct packer *rows);
/* Like erasure_record_pack(), for an older client's erasure in a level 5 cluster. That record does not tell what was
 * found either, and may follow any number of new ones, so half of its ID is derived from the name. */
void old_records_pack_indexed(const struct exclusion_record *record, struct bytes salt, struct packer *rows);
/* Whether the replica has an indexed or old record of the name. For the old ones it reads the first
 * OLD_RECORDS_READ_MAX records, since they precede the others unless they came from another shard. If there are more,
 * it returns true unless those read include a newer record and no old one. */
bool old_records_may_have(const struct driver *driver, struct hash128 name);

#endif
