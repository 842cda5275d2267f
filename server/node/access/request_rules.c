/* See server/node/access/request_rules.h. */
#include "server/node/access/request_rules.h"

#include "policy/subject/alias.h"
#include "wire/alias.h"
#include "wire/hold.h"
#include "wire/subject.h"
#include "wire/txn.h"

struct judged_request {
	const struct cluster_map *map;
	const struct access_caller *caller;
	const struct message_request *ask;
};

static struct request_verdict verdict(bool allowed, uint8_t rights, const char *scope)
{
	return (struct request_verdict){ .missing = allowed ? 0 : rights, .scope = scope };
}

static struct request_verdict needs(
	const struct judged_request *request, uint8_t rights, struct bytes key, const char *scope)
{
	return verdict(false, rights & ~access_rights(request->caller, key_owner(key)), scope);
}

/* The subject binding whose directory entry, marker or job this key is, or NULL. */
static const struct map_binding *reserved_by(const struct cluster_map *map, struct bytes key)
{
	struct subject subject;

	if (key.size == 0 || memchr(key.data, SUBJECT_RESERVED_BYTE, key.size) == NULL)
		return NULL;
	return subject_of_key(map, key, &subject) == SUBJECT_KEY_RESERVED ? subject.binding : NULL;
}

/* Reserved keys name their subject by a hash, so only rights under the whole binding can be considered. Any of them
 * allows finding a home. A writer may also renew an entry, and create one with the default home. */
static struct request_verdict judge_reserved(
	const struct judged_request *request, const struct map_binding *binding, const struct txn_part *part)
{
	const struct bytes prefix = bytes_of(binding->prefix, binding->prefix_size);
	struct subject_entry entry;

	if (part->kind == TXN_EXPECT)
		return verdict(access_any_under(request->caller, ACCESS_RIGHTS_ALL, prefix),
			request->ask->operation == OPERATION_GET ? ACCESS_READ : ACCESS_HOME, "this subject");
	if (subject_entry_decode(part->value, 0, &entry) == STATUS_OK &&
		(entry.id != 0 || entry.home == binding->default_home))
		return verdict(access_any_under(request->caller, ACCESS_WRITE | ACCESS_HOME, prefix), ACCESS_WRITE,
			"this subject");
	return needs(request, ACCESS_HOME, prefix, "the whole subject binding, which choosing a first home needs");
}

/* An alias may lead to any subject of its binding, and the directory does not see to which. */
static struct request_verdict needs_on_binding(
	const struct judged_request *request, uint8_t rights, const struct map_binding *binding)
{
	return needs(request, rights, bytes_of(binding->prefix, binding->prefix_size),
		"the whole subject binding, which aliases need");
}

static struct request_verdict judge_alias_index(
	const struct judged_request *request, const struct map_binding *binding, const struct txn_part *part)
{
	if (request->ask->operation != OPERATION_TXN)
		return needs_on_binding(request, ACCESS_READ, binding);
	/* A claim under any binding expects the alias to be free in this one. */
	for (const struct map_binding *other = NULL;
		part->kind == TXN_EXPECT && (other = alias_next_binding(request->map, other));)
		if (needs_on_binding(request, ACCESS_WRITE, other).missing == 0)
			return verdict(true, 0, NULL);
	return needs_on_binding(request, ACCESS_WRITE, binding);
}

static struct request_verdict judge_part(const struct judged_request *request, const struct txn_part *part)
{
	const struct map_binding *binding = reserved_by(request->map, part->key);
	struct subject row;

	if (binding != NULL && alias_index_of_key(request->map, part->key, &row))
		return judge_alias_index(request, binding, part);
	if (part->kind != TXN_EXPECT && key_is_alias_row(part->key) &&
		subject_of_key(request->map, part->key, &row) == SUBJECT_KEY_USER)
		return needs_on_binding(request, ACCESS_WRITE, row.binding);
	if (binding != NULL)
		return judge_reserved(request, binding, part);
	if (request->ask->operation != OPERATION_TXN) /* Includes a GET_MANY, which needs the right to read. */
		return needs(request, part->kind == TXN_EXPECT ? ACCESS_READ : ACCESS_WRITE, part->key, "this key");
	if (part->is_range)
		return needs(request, ACCESS_READ, part->key, "the whole prefix of a range in this transaction");
	if (part->kind == TXN_ADD)
		return needs(request, ACCESS_READ | ACCESS_WRITE, part->key, "a counter of this transaction");
	if (part->kind != TXN_EXPECT)
		return needs(request, ACCESS_WRITE, part->key, "a key of this transaction");
	/* A writer could learn the version from a CAS as well. */
	return verdict((access_rights(request->caller, key_owner(part->key)) & (ACCESS_READ | ACCESS_WRITE)) != 0,
		ACCESS_READ, "a key that this transaction expects");
}

static struct request_verdict judge_get(const struct judged_request *request)
{
	return judge_part(request, &(struct txn_part){ .kind = TXN_EXPECT, .key = request->ask->key });
}

/* An erasure is refused before it deletes anything. The nodes check again before they record it. */
static struct request_verdict judge_write(const struct judged_request *request)
{
	const uint8_t erase = request->ask->erases ? access_erasure_right(request->caller->table) : 0;

	if (erase != 0 && needs(request, erase, request->ask->key, NULL).missing != 0)
		return needs(request, ACCESS_WRITE | erase, request->ask->key, "this key");
	return judge_part(
		request, &(struct txn_part){ .kind = TXN_PUT, .key = request->ask->key, .value = request->ask->value });
}

static struct request_verdict judge_transaction(const struct judged_request *request)
{
	struct request_verdict result = { 0 };
	struct unpacker parts;
	struct txn_part part;

	unpack_init(&parts, request->ask->value);
	while (result.missing == 0 && txn_part_next(&parts, &part))
		result = judge_part(request, &part);
	return result;
}

/* The rows are filtered when they are read. An erasure would then skip keys and still get a receipt. */
static struct request_verdict judge_range(const struct judged_request *request)
{
	if (request->ask->erases)
		return needs(request, ACCESS_READ | ACCESS_WRITE | access_erasure_right(request->caller->table),
			request->ask->key, "the whole prefix");
	if ((request->ask->listing.flags & LISTING_TXN) != 0) /* The commit compares every row. */
		return needs(request, ACCESS_READ, request->ask->key, "the whole prefix");
	if (operation_has_trait(request->ask->operation, REQUEST_OF_FEED)) /* A hidden row would be a gap. */
		return needs(request, ACCESS_READ, request->ask->key, "the feed's whole prefix");
	const bool only_names = request->ask->operation == OPERATION_SCAN &&
				request->ask->listing.flags == (LISTING_EXPORT | LISTING_KEYS_ONLY);
	const uint8_t rights = only_names ? ACCESS_READ | ACCESS_LIST : ACCESS_READ;

	return verdict(
		access_any_under(request->caller, rights, request->ask->key), ACCESS_READ, "any key with this prefix");
}

/* The request may name the subject by any of its keys. A grant on "cust/42/" counts for the subject "cust/42". */
static struct request_verdict judge_subject(const struct judged_request *request, uint8_t right)
{
	uint8_t name[KEY_SIZE_MAX + 1];
	struct subject subject;

	if (subject_of_key(request->map, request->ask->key, &subject) != SUBJECT_KEY_USER)
		return verdict(false, right, "this key");
	size_t size = subject_name(subject.binding, request->ask->key, name).size;
	if (subject.binding->subject == SUBJECT_BY_SEGMENT)
		name[size++] = '/';
	return needs(request, right, bytes_of(name, size), "this subject");
}

/* Any right on the subject allows that. */
static struct request_verdict judge_hold_list(const struct judged_request *request)
{
	return verdict(
		judge_subject(request, ACCESS_RIGHTS_ALL).missing != ACCESS_RIGHTS_ALL, ACCESS_READ, "this subject");
}

static struct request_verdict judge_alias_list(const struct judged_request *request)
{
	return judge_subject(request, judge_subject(request, ACCESS_LIST).missing == 0 ? ACCESS_LIST : ACCESS_READ);
}

static struct request_verdict judge_hold_edit(const struct judged_request *request)
{
	struct hold_edit edit;

	if (!hold_edit_decode(request->ask->value, &edit) || edit.action != HOLD_DEFER)
		return judge_subject(request, ACCESS_HOLD);
	const uint8_t erase = ACCESS_WRITE | access_erasure_right(request->caller->table);

	if (edit.kind == DEFERRED_PREFIX)
		return needs(request, ACCESS_READ | erase, request->ask->key, "the whole prefix");
	return needs(request, erase, request->ask->key, "this key");
}

#pragma GCC diagnostic error "-Wswitch"
struct request_verdict request_judge(
	const struct cluster_map *map, const struct access_caller *caller, const struct message_request *ask)
{
	const struct judged_request request = { .map = map, .caller = caller, .ask = ask };

	switch ((enum request_rights)request_info(ask->operation)->rights) {
	case RIGHTS_NONE:
		return verdict(true, 0, NULL);
	case RIGHTS_READ_KEY:
		return key_is_hold_row(ask->key) ? judge_hold_list(&request) : judge_get(&request);
	case RIGHTS_WRITE_KEY:
		return judge_write(&request);
	case RIGHTS_UPDATE_KEY:
		return needs(&request, ACCESS_READ | ACCESS_WRITE, ask->key, "this key");
	case RIGHTS_OF_EACH_PART:
		return judge_transaction(&request);
	case RIGHTS_READ_PREFIX:
		return judge_range(&request);
	case RIGHTS_READ_SUBJECT:
		return judge_alias_list(&request);
	case RIGHTS_HOME_OF_SUBJECT:
		return judge_subject(
			&request, ACCESS_HOME | (ask->version == 0 ? access_erasure_right(caller->table) : 0));
	case RIGHTS_OF_HOLD_EDIT:
		return judge_hold_edit(&request);
	case RIGHTS_UNSTATED:
		break;
	}
	return verdict(false, ACCESS_RIGHTS_ALL, "an operation that has no rule");
}
