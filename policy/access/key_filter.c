/* See policy/access/key_filter.h. */
#include "policy/access/key_filter.h"

/* A prefix that sorts before a key without matching it matches no later key. */
enum key_filter_verdict key_filter_judge(struct unpacker *grants, struct bytes key)
{
	struct access_grant grant;

	for (struct unpacker next = *grants; access_grant_next(&next, &grant); *grants = next) {
		if (bytes_starts_with(key, grant.prefix))
			return KEY_FILTER_PASS;
		if (bytes_compare(grant.prefix, key) > 0)
			return KEY_FILTER_SKIP;
	}
	return KEY_FILTER_END;
}

struct bytes key_filter_prefix(struct bytes grants)
{
	struct unpacker unpacker;
	struct access_grant first = { 0 }, grant;

	unpack_init(&unpacker, grants);
	if (!access_grant_next(&unpacker, &first))
		return bytes_of(NULL, 0);
	while (access_grant_next(&unpacker, &grant)) {
		while (!bytes_starts_with(grant.prefix, first.prefix))
			first.prefix.size--;
	}
	return first.prefix;
}
