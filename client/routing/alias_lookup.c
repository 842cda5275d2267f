/* See alias_lookup.h.
 *
 *     ACCEPTING_HINTS --hint--> CONFIRMING --the home lacks the alias, refuses or is silent--> REFUSING_HINTS
 *            ^                                                                                      |
 *            +--------------------------- the home was silent, and time is left --------------------+
 *
 * Only a replica with a quorum can say that an alias is absent, so every lookup that fails ends with an index read.
 *
 * AL11: a hint counts only once a strong read of the subject's home shows the alias, with a version no later than the
 * hinted claim. The answer is then linearizable: one transaction writes or deletes both rows, a strong read waits for
 * its intents, and an erasure closes the marker before it touches the index.
 *
 * A home that was recovered from a lost quorum may have forgotten a release, so it confirms no hint from before that.
 */
#include "client/routing/alias_lookup.h"

#include <assert.h>

#include "base/text.h"
#include "base/time_units.h"

/* While the directory and the home are both silent, they are asked in turn for this long. */
static const uint64_t HOME_TURN_NS = 3000 * MS_NS, DIRECTORY_TURN_NS = 1500 * MS_NS;

void alias_lookup_init(struct alias_lookup *lookup, struct bytes alias)
{
	assert(alias.size >= 1 && alias.size <= ALIAS_SIZE_MAX);
	lookup->alias = bytes_of(memcpy(lookup->alias_bytes, alias.data, alias.size), alias.size);
	lookup->phase = LOOKUP_REFUSING_HINTS;
}

void alias_lookup_init_claimed(struct alias_lookup *lookup, const struct alias_claim *claim)
{
	const struct bytes name = claim->subject;

	assert(name.size >= 1 && name.size <= KEY_SIZE_MAX);
	alias_lookup_init(lookup, claim->alias);
	lookup->phase = LOOKUP_CONFIRMING;
	lookup->subject = bytes_of(memcpy(lookup->subject_bytes, name.data, name.size), name.size);
	lookup->hint_epoch = claim->map_epoch;
	lookup->hint = (struct alias_entry){ .subject = claim->subject_hash,
		.home = claim->home,
		.claimed = claim->version,
		.sealed = alias_seal(claim->alias, name, lookup->sealed_bytes) };
}

static void accept_hints(struct alias_lookup *lookup, struct operation_spec *next)
{
	lookup->phase = LOOKUP_ACCEPTING_HINTS;
	*next = lookup->index_read;
	next->limit = ALIAS_GET_ACCEPTS_HINT;
}

struct bytes alias_entry_subject(const struct cluster_map *map, struct bytes index_key, struct bytes alias,
	const struct alias_entry *entry, uint8_t out[ALIAS_SEALED_MAX])
{
	const struct bytes name = alias_open(alias, entry->sealed, out);
	struct subject subject;

	if (name.size == 0 || subject_of_key(map, name, &subject) != SUBJECT_KEY_USER ||
		subject.binding != map_binding_of(map, index_key))
		return bytes_of(NULL, 0);
	return name;
}

const char *alias_change_failure(const char *why, char out[ROUTER_WHY_MAX])
{
	struct text text;

	text_init(&text, out, ROUTER_WHY_MAX);
	text_add(&text, "nothing was changed");
	text_add(&text, why[0] != '\0' ? "; " : "");
	text_add(&text, why);
	return out;
}

static uint64_t time_left_ns(const struct alias_lookup *lookup, uint64_t now_ns)
{
	return lookup->index_read.deadline_ns > now_ns ? lookup->index_read.deadline_ns - now_ns : 0;
}

/* Reading only this alias's row would show its digest to a home that may never have had the alias. */
static struct operation_spec list_aliases(const struct alias_lookup *lookup, uint64_t now_ns)
{
	const struct operation_spec *asked = &lookup->index_read;
	const uint64_t share_ns = time_left_ns(lookup, now_ns) / 4 * 3;

	return (struct operation_spec){ .operation = OPERATION_ALIAS_LIST,
		.level = READ_STRONG,
		.key = lookup->subject,
		.guard = asked->guard,
		.written_for = asked->written_for,
		.deadline_ns = now_ns + (share_ns < HOME_TURN_NS ? share_ns : HOME_TURN_NS),
		.trace = asked->trace };
}

void alias_lookup_begin(
	struct alias_lookup *lookup, const struct cluster_map *map, struct operation_spec *spec, uint64_t now_ns)
{
	assert(spec->operation == OPERATION_ALIAS_GET && spec->limit == 0);
	lookup->index_read = *spec;
	if (lookup->phase == LOOKUP_CONFIRMING)
		*spec = list_aliases(lookup, now_ns);
	else if (map_feature(map, FEATURE_ALIAS_HINTS))
		accept_hints(lookup, spec);
}

static void refuse_hints(
	struct alias_lookup *lookup, bool home_may_answer, uint64_t now_ns, struct operation_spec *next)
{
	lookup->phase = LOOKUP_REFUSING_HINTS;
	*next = lookup->index_read;
	if (home_may_answer && time_left_ns(lookup, now_ns) > 2 * DIRECTORY_TURN_NS)
		next->deadline_ns = now_ns + DIRECTORY_TURN_NS;
}

/* False: it is malformed, or belongs to another alias. */
static bool keep_hint(struct alias_lookup *lookup, const struct cluster_map *map, const struct message_reply *reply)
{
	struct alias_entry *hint = &lookup->hint;

	if (reply->row_count != 1 || !alias_entry_decode(reply->rows[0].value, reply->rows[0].version, hint))
		return false;
	lookup->hint_epoch = reply->version;
	hint->sealed.data = memcpy(lookup->sealed_bytes, hint->sealed.data, hint->sealed.size);
	lookup->subject = alias_entry_subject(map, lookup->index_read.key, lookup->alias, hint, lookup->subject_bytes);
	return lookup->subject.size > 0;
}

/* The hint's home may be out of date, so the answer has the home and version of the text row. */
static const struct message_reply *confirm(
	struct alias_lookup *lookup, const struct message_reply *page, uint64_t home, uint64_t version)
{
	assert(home != 0);
	lookup->hint.home = home;
	lookup->hint.claimed = version;
	lookup->confirmed_row = (struct reply_row){ .value = alias_entry_encode(&lookup->hint, lookup->entry_bytes),
		.version = version };
	lookup->confirmed = (struct message_reply){ .status = STATUS_OK,
		.version = version,
		.index = page->index,
		.row_count = 1,
		.rows = &lookup->confirmed_row };
	return &lookup->confirmed;
}

/* Whether a recovery since the hint can have brought the text row back. A subject that has begun a move since may have
 * passed through any home. The hint has a generation only if a move has updated its row. */
static bool may_be_revived(const struct alias_lookup *lookup, const struct operation_machine *operation)
{
	const struct recovered_homes *homes = &router_map(operation->router)->recovered_homes;
	const uint32_t generation = lookup->hint.generation != 0 ? lookup->hint.generation : 1;

	if (operation->target.policy == lookup->hint.home && operation->subject.place.generation == generation)
		return recovered_homes_epoch_of(homes, lookup->hint.home) > lookup->hint_epoch;
	return recovered_homes_last_epoch(homes) > lookup->hint_epoch;
}

static bool page_arrived(struct alias_lookup *lookup, const struct operation_machine *operation,
	const struct message_reply **reply, uint64_t now_ns, struct operation_spec *next)
{
	const struct message_reply *page = *reply;
	struct bytes last = { 0 };

	assert(operation->spec.operation == OPERATION_ALIAS_LIST && operation->spec.level == READ_STRONG);
	if (page->map_epoch > router_epoch(operation->router)) { /* Only the home's map may show a recovery. */
		*next = list_aliases(lookup, now_ns);
		next->map_epoch_min = page->map_epoch;
		return true;
	}
	if (may_be_revived(lookup, operation)) {
		refuse_hints(lookup, false, now_ns, next);
		return true;
	}
	const uint64_t wall_us = router_start_us(operation->router, operation->target.shard, now_ns);

	for (uint32_t i = 0; i < page->row_count; i++) {
		const struct reply_row *row = &page->rows[i];

		/* A later row may be that of a restore which has not won the index row, and never will. An expired row
		 * may be one that a legal hold preserves, although the directory has released the alias. */
		if (bytes_equal(row->value, lookup->alias) && row->version <= lookup->hint.claimed &&
			(row->expires_us == 0 || row->expires_us > wall_us)) {
			*reply = confirm(lookup, page, operation->target.policy, row->version);
			return false;
		}
		last = row->key;
	}
	if (page->more && last.size == sizeof(lookup->last_key)) {
		*next = list_aliases(lookup, now_ns);
		next->after = bytes_of(memcpy(lookup->last_key, last.data, last.size), last.size);
	} else {
		refuse_hints(lookup, false, now_ns, next);
	}
	return true;
}

bool alias_lookup_continues(struct alias_lookup *lookup, const struct operation_machine *operation,
	const struct operation_action *finished, const struct message_reply **reply, uint64_t now_ns,
	struct operation_spec *next)
{
	const bool has_rows = finished->answered && finished->status == STATUS_OK;
	const bool turn_ended = !finished->answered && now_ns >= operation->spec.deadline_ns;

	assert(finished->kind == OPERATION_FINISHED);
	if (lookup->phase == LOOKUP_CONFIRMING) {
		if (has_rows)
			return page_arrived(lookup, operation, reply, now_ns, next);
		refuse_hints(lookup, turn_ended, now_ns, next);
		return true;
	}
	assert(operation->spec.operation == OPERATION_ALIAS_GET);
	if (turn_ended && time_left_ns(lookup, now_ns) > 0) {
		accept_hints(lookup, next);
		return true;
	}
	if (lookup->phase == LOOKUP_REFUSING_HINTS || !has_rows || !(*reply)->more)
		return false;
	if (keep_hint(lookup, router_map(operation->router), *reply)) {
		lookup->phase = LOOKUP_CONFIRMING;
		*next = list_aliases(lookup, now_ns);
	} else {
		refuse_hints(lookup, false, now_ns, next);
	}
	return true;
}
