/* The keys under a prefix that a principal may read, in a form that does not refer to the table, so that a scan can
 * take it to another thread. Pure. */
#ifndef DOMICILE_POLICY_ACCESS_KEY_FILTER_H
#define DOMICILE_POLICY_ACCESS_KEY_FILTER_H

#include "policy/map/access_table.h"

enum key_filter_verdict {
	KEY_FILTER_PASS,
	KEY_FILTER_SKIP,
	KEY_FILTER_END, /* No later key passes either. */
};

/* `grants` is the result of access_encode_readable(), and is consumed. Keys must be given in ascending order. */
enum key_filter_verdict key_filter_judge(struct unpacker *grants, struct bytes key);
/* The longest prefix of all keys that pass. It borrows from `grants`. */
struct bytes key_filter_prefix(struct bytes grants);

#endif
