/* See server/node/subject/route.h. */
#include "server/node/subject/route.h"

#include "server/node/subject/alias_route.h"
#include "wire/subject.h"
#include "wire/txn.h"

const char subject_entry_replaced[] = "a client cannot replace a directory entry; change a home with dom_subject_move";
static const char reserved[] = "the key is reserved: byte 0xFF must not follow the prefix of a subject binding";

static bool refuse(struct subject_route *route, const char *why)
{
	route->invalid = why;
	return false;
}

static bool is_home_shard(const struct map_shard *shard, const struct subject *subject)
{
	return subject_may_live_in(subject->binding, shard->policy) && map_shard_has(shard, subject->hash.low);
}

/* The request as transaction parts: its own, or one part that stands for it. */
static bool next_part(const struct message_request *ask, struct unpacker *parts, bool first, struct txn_part *part)
{
	if (operation_has_parts(ask->operation))
		return txn_part_next(parts, part);
	*part = (struct txn_part){ .kind = TXN_DELETE, .key = ask->key, .value = ask->value };
	if (ask->operation == OPERATION_GET || ask->operation == OPERATION_CAS)
		part->kind = ask->operation == OPERATION_GET ? TXN_EXPECT : TXN_PUT;
	return first;
}

/* A client may create an entry or renew its claim, but can change neither its id nor its home, nor a pinned entry.
 * `creates`: the request expects the entry to be absent. */
static bool check_entry(const struct map_shard *shard, const struct subject *subject, const struct txn_part *part,
	bool creates, struct subject_route *route)
{
	struct subject_entry entry;

	if (subject_row_of(subject->binding, part->key) != SUBJECT_ROW_ENTRY || part->kind == TXN_DELETE)
		return refuse(route, reserved);
	if (part->kind == TXN_PUT &&
		(subject_entry_decode(part->value, 0, &entry) != STATUS_OK || part->expires_us != 0))
		return refuse(route, "the value is not a directory entry; set homes with dom_subject_set");
	if (part->kind == TXN_PUT && (entry.pinned || entry.generation != 1 || (entry.id == 0) != creates))
		return refuse(route, subject_entry_replaced);
	if (part->kind == TXN_PUT && !subject_may_live_in(subject->binding, entry.home))
		return refuse(route, "the home is not in the binding's among list; choose one that is");
	return shard->policy == subject->binding->directory && map_shard_has(shard, subject->hash.low);
}

static bool route_reserved(const struct cluster_map *map, const struct map_shard *shard,
	const struct message_request *ask, struct subject_route *route)
{
	struct unpacker parts;
	struct txn_part part;
	struct bytes absent = { 0 }; /* The last key that the transaction expects to be absent. */
	struct subject subject;

	if (ask->subject.id != 0)
		return refuse(route, reserved);
	if (ask->operation == OPERATION_GET && subject_row_of(route->subject.binding, ask->key) != SUBJECT_ROW_ENTRY)
		return is_home_shard(shard, &route->subject);
	route->kind = ROUTE_ENTRIES;
	unpack_init(&parts, ask->value);
	for (bool first = true; next_part(ask, &parts, first, &part); first = false) {
		if (subject_of_key(map, part.key, &subject) != SUBJECT_KEY_RESERVED)
			return refuse(route, reserved);
		if (part.kind == TXN_EXPECT && part.version == 0)
			absent = part.key;
		if (part.kind == TXN_PUT && ask->operation == OPERATION_TXN && !bytes_equal(part.key, absent))
			return refuse(route, subject_entry_replaced);
		if (!check_entry(shard, &subject, &part, ask->operation == OPERATION_TXN || ask->version == 0, route))
			return false;
	}
	return true;
}

static bool route_alias(const struct cluster_map *map, const struct map_shard *shard, const struct message_request *ask,
	struct subject_route *route)
{
	const struct subject *row = &route->subject;

	route->kind = ROUTE_ALIAS;
	route->invalid = ask->subject.id != 0 ? reserved : alias_index_refusal(map, row->binding, ask);
	return route->invalid == NULL && shard->policy == row->binding->directory &&
	       map_shard_has(shard, row->hash.low);
}

/* `parts` holds the parts of a transaction after its first. */
static bool route_subject(const struct cluster_map *map, const struct map_shard *shard,
	const struct message_request *ask, struct unpacker *parts, struct subject_route *route)
{
	struct txn_part part;

	if (ask->subject.id == 0 || ask->subject.generation == 0)
		return refuse(route, "the key is under a subject binding; use a client that supports subjects");
	while (operation_has_parts(ask->operation) && txn_part_next(parts, &part))
		if (!subject_has_key(map, &route->subject, part.key))
			return refuse(route, "the keys of a transaction must belong to one subject");
	if (ask->operation == OPERATION_SUBJECT_JOB && ask->version != 0 &&
		!subject_may_live_in(route->subject.binding, ask->version))
		return refuse(route, "the destination is not in the binding's among list; choose one that is");
	route->kind = ROUTE_SUBJECT;
	return is_home_shard(shard, &route->subject);
}

bool subject_route_of(const struct cluster_map *map, const struct map_shard *shard, const struct message_request *ask,
	struct subject_route *route)
{
	struct unpacker parts;
	struct txn_part first;

	*route = (struct subject_route){ 0 };
	unpack_init(&parts, ask->value);
	if (operation_has_prefix(ask->operation) && (ask->listing.flags & LISTING_EXPORT) == 0)
		return subject_of_prefix(map, ask->key, &route->subject)
			       ? route_subject(map, shard, ask, &parts, route)
			       : refuse(route, "the request names a subject, but its prefix does not lie within one");
	if (!next_part(ask, &parts, true, &first))
		return false;
	switch (subject_of_key(map, first.key, &route->subject)) {
	case SUBJECT_KEY_USER:
		return route_subject(map, shard, ask, &parts, route);
	case SUBJECT_KEY_RESERVED:
		if (alias_index_of_key(map, first.key, &route->subject))
			return route_alias(map, shard, ask, route);
		return route_reserved(map, shard, ask, route);
	case SUBJECT_KEY_MALFORMED:
		return refuse(route, "the key is under a subject binding but names no subject");
	case SUBJECT_KEY_OUTSIDE:
		break;
	}
	if (ask->subject.id != 0 || ask->operation == OPERATION_SUBJECT_JOB)
		return refuse(route, "the request names a subject, but no subject binding covers the key");
	return false;
}
