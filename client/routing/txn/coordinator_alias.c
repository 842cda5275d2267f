/* Adds the index rows to a transaction that writes text rows of aliases (wire/alias.h). Each index row is a piece of
 * its own. The one in the subject's directory is looked up and then written, and a claim expects those of all other
 * subject bindings to be absent. See docs/internals/subjects.md. */
#include "client/routing/alias_lookup.h"
#include "client/routing/txn/coordinator_internal.h"
#include "policy/map/awaited.h"
#include "policy/subject/alias.h"
#include "wire/alias.h"

static const char bindings_changed[] = "the subject bindings changed meanwhile; nothing was changed; retry";

uint32_t coordinator_index_rows(const struct cluster_map *map, struct bytes value)
{
	uint32_t aliases = 0, bindings = 1; /* Leaves room for one that the client has not heard of yet. */
	struct unpacker parts;
	struct txn_part part;

	for (unpack_init(&parts, value); txn_part_next(&parts, &part);)
		aliases += key_is_alias_row(part.key);
	for (const struct map_binding *binding = NULL; aliases > 0 && (binding = alias_next_binding(map, binding));)
		bindings++;
	return aliases * bindings;
}

static bool refuse(struct coordinator *coordinator, enum status status, const char *why)
{
	coordinator_decide(coordinator, status, why);
	return false;
}

static bool add_piece(struct coordinator *coordinator, const struct map_binding *binding, const struct index_row *row)
{
	const struct cluster_map *map = router_map(coordinator->client->router);
	const struct txn_part *text = &coordinator->members[row->text_member].part;
	const struct hash128 token = alias_token(map, alias_row_digest(text->key));
	const struct map_shard *shard = router_shard_at(map, binding->directory, token.low);

	if (shard == NULL || coordinator->index_count == coordinator->spec.index_capacity)
		return refuse(coordinator, STATUS_BUSY, bindings_changed);
	if (coordinator->piece_count == TXN_PIECES_MAX)
		return refuse(coordinator, STATUS_TOO_LARGE, "the transaction has too many keys and aliases; split it");
	assert(coordinator->piece_count < coordinator->spec.part_count);
	struct index_row *added = &coordinator->spec.index_rows[coordinator->index_count++];
	*added = *row;
	added->key_size = (uint16_t)alias_index_key(binding, token, added->key).size;
	coordinator->pieces[coordinator->piece_count++] = (struct piece){
		.first = row->text_member, .index = added, .directory = binding->directory, .shard = shard->id
	};
	return true;
}

static bool is_same_alias(const struct txn_part *a, const struct txn_part *b)
{
	return hash128_equal(alias_row_digest(a->key), alias_row_digest(b->key));
}

static bool is_release_of(const struct piece_member *member, const struct txn_part *text)
{
	return member->part.kind == TXN_DELETE && key_is_alias_row(member->part.key) &&
	       is_same_alias(&member->part, text);
}

/* Pieces of one transaction do not conflict with each other, so two of them must not have one row. */
static struct index_row *planned_row(
	const struct coordinator *coordinator, const struct map_binding *binding, const struct txn_part *text)
{
	for (uint32_t i = 0; i < coordinator->index_count; i++) {
		struct index_row *row = &coordinator->spec.index_rows[i];

		if (row->key_size > binding->prefix_size && row->key[binding->prefix_size] == SUBJECT_RESERVED_BYTE &&
			memcmp(row->key, binding->prefix, binding->prefix_size) == 0 &&
			is_same_alias(&coordinator->members[row->text_member].part, text))
			return row;
	}
	return NULL;
}

static bool plan_alias(struct coordinator *coordinator, uint32_t piece, uint32_t member)
{
	const struct cluster_map *map = router_map(coordinator->client->router);
	const struct txn_part *text = &coordinator->members[member].part;
	const bool claims = text->kind == TXN_PUT;
	struct subject subject;

	if (!map_feature(map, FEATURE_ALIASES))
		return refuse(coordinator, STATUS_INVALID, ALIASES_NEED_LEVEL);
	if (text->expires_us != 0 && !map_feature(map, FEATURE_ALIAS_EXPIRY))
		return refuse(coordinator, STATUS_INVALID, ALIAS_EXPIRY_NEEDS_LEVEL);
	if (subject_of_key(map, text->key, &subject) != SUBJECT_KEY_USER)
		return refuse(
			coordinator, STATUS_INVALID, "the name is not that of a subject; only subjects have aliases");
	struct index_row *planned = planned_row(coordinator, subject.binding, text);
	if (planned != NULL) {
		planned->own = true;
		return !claims ||
		       refuse(coordinator, STATUS_INVALID, "the transaction gives one alias to two subjects");
	}
	for (const struct map_binding *binding = NULL; (binding = alias_next_binding(map, binding)) != NULL;) {
		const bool own = binding == subject.binding;
		const struct index_row row = {
			.text_piece = piece, .text_member = member, .own = own, .claims = own && claims
		};

		if ((own || claims) && !add_piece(coordinator, binding, &row)) /* AL2 */
			return false;
	}
	return true;
}

static bool plan_aliases(struct coordinator *coordinator, uint32_t piece_count, uint8_t kind)
{
	for (uint32_t i = 0; i < piece_count; i++) {
		const struct piece *piece = &coordinator->pieces[i];

		for (uint32_t member = piece->first; member < piece->first + piece->count; member++) {
			const struct txn_part *part = &coordinator->members[member].part;

			if (part->kind == kind && key_is_alias_row(part->key) && !plan_alias(coordinator, i, member))
				return false;
		}
	}
	return true;
}

/* Claims come first, so that the release in a handover finds the claim's row in its binding. AL2: a claim locks the
 * alias in every binding that its client or gateway knows. */
bool index_plan(struct coordinator *coordinator)
{
	const uint32_t count = coordinator->piece_count;

	coordinator->index_count = 0;
	if (coordinator->spec.index_capacity == 0)
		return true;
	assert(coordinator->spec.absence_count == 0);
	coordinator->bindings_digest = alias_bindings_digest(router_map(coordinator->client->router));
	return plan_aliases(coordinator, count, TXN_PUT) && plan_aliases(coordinator, count, TXN_DELETE);
}

/* The piece of the transaction's only new subject. NULL also if that subject has several. */
static struct piece *only_new_piece(const struct coordinator *coordinator)
{
	struct piece *const end = coordinator->pieces + coordinator->piece_count, *found = coordinator->pieces;

	while (found < end && !found->is_new)
		found++;
	for (const struct piece *other = coordinator->pieces; found < end && other < end; other++)
		if (other != found && other->index == NULL &&
			(other->is_new || hash128_equal(coordinator->members[other->first].subject,
						  coordinator->members[found->first].subject)))
			return NULL;
	return found < end ? found : NULL;
}

/* Makes a new subject's entry a piece that is prepared beside the index rows, which saves a round in the directory.
 *
 * C8: a marker needs a committed entry. So the subject's own piece is sent only after all others are prepared, and it
 * claims the marker only if it is prepared too, which commits the transaction. */
void index_plan_creation(struct coordinator *coordinator)
{
	const struct cluster_map *map = router_map(coordinator->client->router);
	struct piece *creator = only_new_piece(coordinator);

	if (creator == NULL || coordinator->creates_apart || !map_feature(map, FEATURE_TXN_CREATION) ||
		coordinator->piece_count == coordinator->spec.part_count || coordinator->piece_count == TXN_PIECES_MAX)
		return;
	const struct map_shard *shard =
		router_shard_at(map, creator->directory, coordinator->members[creator->first].subject.low);

	if (shard == NULL)
		return;
	coordinator->creator = creator;
	coordinator->pieces[coordinator->piece_count++] = (struct piece){ .first = creator->first,
		.at_entry = true,
		.creates_entry = true,
		.prefix_size = creator->prefix_size,
		.directory = creator->directory,
		.shard = shard->id,
		.home = creator->home };
}

bool coordinator_next_claim(const struct coordinator *coordinator, uint32_t *at, struct alias_claim *claim)
{
	while (coordinator->decided && coordinator->outcome.status == STATUS_OK && *at < coordinator->index_count) {
		const struct index_row *row = &coordinator->spec.index_rows[(*at)++];
		const struct txn_part *text = &coordinator->members[row->text_member].part;

		if (!row->claims)
			continue;
		*claim = (struct alias_claim){ .alias = text->value,
			.subject = key_owner(text->key),
			.subject_hash = coordinator->members[row->text_member].subject.low,
			.home = coordinator->pieces[row->text_piece].home,
			.version = coordinator->version,
			.map_epoch = coordinator->map_epoch };
		return true;
	}
	return false;
}

void index_check_bindings(struct coordinator *coordinator)
{
	if (coordinator->bindings_digest != alias_bindings_digest(router_map(coordinator->client->router)))
		coordinator_fail_attempt(coordinator, bindings_changed);
}

/* AL1: an index row is written only at the version that was looked up, and only if its subject is the claimant or
 * releases it. */
void index_pack(const struct coordinator *coordinator, const struct piece *piece, struct packer *packer)
{
	const struct index_row *row = piece->index;
	const struct piece_member *text = &coordinator->members[row->text_member];
	struct txn_part part = {
		.kind = TXN_EXPECT, .key = bytes_of(row->key, row->key_size), .version = row->version
	};
	uint8_t sealed[ALIAS_SEALED_MAX], value[ALIAS_ENTRY_SIZE_MAX];

	txn_part_pack(&part, packer); /* AL1 */
	if (piece->step != PIECE_PREPARE || !row->written)
		return;
	part = (struct txn_part){ .kind = row->claims ? TXN_PUT : TXN_DELETE, .key = part.key };
	if (part.kind == TXN_PUT) {
		/* The text's piece is pinned to a shard of this home, so the claim commits only if that is right. */
		const struct alias_entry entry = { .subject = text->subject.low,
			.home = coordinator->pieces[row->text_piece].home,
			.sealed = alias_seal(text->part.value, key_owner(text->part.key), sealed),
			.expires_us = text->part.expires_us };

		part.value = alias_entry_encode(&entry, value);
	}
	txn_part_pack(&part, packer);
}

void index_address(const struct piece *piece, struct operation_spec *spec)
{
	spec->policy = piece->directory;
	spec->checks_alias = !piece->index->own;
	if (spec->checks_alias)
		spec->written_for = NULL;
	if (piece->step != PIECE_READ)
		return;
	spec->operation = OPERATION_ALIAS_GET;
	spec->key = bytes_of(piece->index->key, piece->index->key_size);
	spec->value = bytes_of(NULL, 0);
	spec->limit = 0;
}

static void report_taken(struct coordinator *coordinator, const struct piece *piece, uint64_t version)
{
	if (coordinator_decide(coordinator, STATUS_CONFLICT, "the alias belongs to another subject")) {
		coordinator->outcome.key = coordinator->members[piece->first].part.value;
		coordinator->outcome.version = version;
	}
	coordinator_fail_attempt(coordinator, "");
}

void index_conflicted(struct coordinator *coordinator, const struct piece *piece, const struct piece_result *result)
{
	if (piece->index->own) /* The next attempt's lookup tells whose it is now. */
		coordinator_fail_attempt(coordinator, "the alias kept changing until the timeout; nothing was changed");
	else
		report_taken(coordinator, piece, result->reply->version);
}

static bool names_claimant(const struct alias_entry *entry, const struct piece_member *text)
{
	uint8_t name[ALIAS_SEALED_MAX];

	return entry->subject == text->subject.low &&
	       bytes_equal(alias_open(text->part.value, entry->sealed, name), key_owner(text->part.key));
}

/* Whether the transaction deletes the alias from the entry's subject. A release has no text to open the name with. */
static bool is_released(
	const struct coordinator *coordinator, const struct alias_entry *entry, const struct txn_part *text)
{
	for (uint32_t i = 0; i < coordinator->member_count; i++)
		if (coordinator->members[i].subject.low == entry->subject &&
			is_release_of(&coordinator->members[i], text))
			return true;
	return false;
}

static void refuse_if_awaited(struct coordinator *coordinator)
{
	const char *awaited = awaited_home_of_aliases(router_map(coordinator->client->router));
	char why[ROUTER_WHY_MAX];

	if (awaited == NULL)
		return;
	coordinator_decide(
		coordinator, STATUS_QUORUM_UNAVAILABLE, awaited_home_explain(awaited, "alias", why, sizeof(why)));
	coordinator_fail_attempt(coordinator, "");
}

void index_looked_up(struct coordinator *coordinator, struct piece *piece, const struct piece_result *result)
{
	const struct piece_member *text = &coordinator->members[piece->first];
	struct index_row *row = piece->index;
	struct alias_entry entry;

	if (result->status == STATUS_NOT_FOUND) {
		row->written = row->claims;
		if (row->claims)
			refuse_if_awaited(coordinator);
	} else if (result->status != STATUS_OK) {
		struct piece_result refusal = *result;
		char why[ROUTER_WHY_MAX];

		if (status_retryable(result->status))
			refusal.text = alias_change_failure(result->text, why);
		coordinator_refused(coordinator, piece, &refusal);
	} else if (check_row_count(coordinator, result, 1)) {
		row->version = result->reply->rows[0].version;
		row->written = alias_entry_decode(result->reply->rows[0].value, 0, &entry) &&
			       ((row->claims && names_claimant(&entry, text)) ||
				       is_released(coordinator, &entry, &text->part));
		if (!row->written && text->part.kind == TXN_PUT)
			report_taken(coordinator, piece, row->version);
	}
	if (coordinator->spec.releases_alias && !row->written && !coordinator->failed) {
		coordinator_decide(coordinator, STATUS_NOT_FOUND, "the subject does not have this alias");
		coordinator_fail_attempt(coordinator, "");
	}
}
