/* Reads the keys of one Redis database as rows. Each page of SCAN costs one round trip, which also fetches the types,
 * values and TTLs of the page before it. A key that is not a string becomes a bad row. */
#ifndef DOMICILE_TOOLS_TRANSFER_REDIS_SOURCE_H
#define DOMICILE_TOOLS_TRANSFER_REDIS_SOURCE_H

#include <jansson.h>

#include "tools/transfer/key_row.h"
#include "tools/transfer/redis_link.h"

struct redis_source {
	const char *match; /* Set by the caller, who zeroes the rest: a glob pattern. */
	bool one_node;	   /* Set by the caller: a node of a Redis Cluster is acceptable. */
	struct redis_link link;
	redisReply *page, *value;
	size_t next_key;     /* Index into the page. */
	bool scanning;	     /* A reply to SCAN follows those for the page. */
	json_t *other_types; /* The number of keys of each type but string. */
};

/* The caller checks redis_link_failed() after opening, and after the last row. */
void redis_source_open(struct redis_source *source, const struct redis_link_options *options);
bool redis_source_next(struct redis_source *source, struct key_row *row); /* The row is valid until the next call. */
void redis_source_close(struct redis_source *source);

#endif
