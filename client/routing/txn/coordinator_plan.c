/* Splits a transaction or read into pieces, and packs their requests. A piece fits one log entry, and holds plain keys
 * of one shard or the keys of one subject. Every plain key passes the residency rules before any request is built. */
#include "client/routing/txn/coordinator_internal.h"
#include "wire/txn_range.h"

static int compare_u64(uint64_t a, uint64_t b)
{
	return (a > b) - (a < b);
}

static int compare_places(const struct piece_member *a, const struct piece_member *b)
{
	if (a->of_absence != b->of_absence)
		return a->of_absence ? -1 : 1;
	if (a->shard != b->shard)
		return compare_u64(a->shard, b->shard);
	return a->subject.low != b->subject.low ? compare_u64(a->subject.low, b->subject.low)
						: compare_u64(a->subject.high, b->subject.high);
}

/* By place, then key. A key's expectations come first, and its writes stay in the caller's order. */
static int compare_members(const struct piece_member *a, const struct piece_member *b)
{
	int order = compare_places(a, b);

	if (order == 0)
		order = bytes_compare(a->part.key, b->part.key);
	if (order == 0)
		order = (a->part.kind != TXN_EXPECT) - (b->part.kind != TXN_EXPECT);
	return order != 0 ? order : compare_u64(a->position, b->position);
}

static void swap_members(struct piece_member *a, struct piece_member *b)
{
	const struct piece_member kept = *a;

	*a = *b;
	*b = kept;
}

static void sift_down(struct piece_member *members, uint32_t at, uint32_t count)
{
	for (uint32_t child; (child = 2 * at + 1) < count; at = child) {
		if (child + 1 < count && compare_members(&members[child], &members[child + 1]) < 0)
			child++;
		if (compare_members(&members[at], &members[child]) >= 0)
			return;
		swap_members(&members[at], &members[child]);
	}
}

/* Heapsort, because qsort() may allocate. */
static void sort_members(struct piece_member *members, uint32_t count)
{
	for (uint32_t i = count / 2; i > 0; i--)
		sift_down(members, i - 1, count);
	for (uint32_t left = count; left > 1; left--) {
		swap_members(&members[0], &members[left - 1]);
		sift_down(members, 0, left - 1);
	}
}

/* A node below level 5 could not decode the part. Returns why it cannot be sent, or NULL. */
static const char *level_5_flaw(const struct cluster_map *map, struct piece_member *member)
{
	const struct txn_part *part = &member->part;

	if (!map_feature(map, part->is_range ? FEATURE_TXN_RANGES : FEATURE_TXN_ADD))
		return txn_needs_level_5;
	if (part->is_range)
		return map_prefix_is_together(map, part->key) ? NULL : txn_range_too_wide;
	return addition_decode(part->value, &member->addition) ? NULL : "the addition is malformed";
}

/* A subject's key is checked later, by the operation that finds its home. */
static enum status place_member(struct coordinator *coordinator, struct piece_member *member, char why[ROUTER_WHY_MAX])
{
	const struct operation_spec *request = &coordinator->spec.request;
	const struct router *router = coordinator->client->router;
	const bool write = !coordinator_only_reads(coordinator);
	struct router_target target;
	struct subject subject;
	const enum status status = router_resolve(router, member->part.key, write, request->guard, &target, why);

	if (status == STATUS_NOT_HOME &&
		subject_of_key(router_map(router), member->part.key, &subject) == SUBJECT_KEY_USER)
		member->subject = subject.hash;
	if (status != STATUS_OK)
		return status == STATUS_NOT_HOME ? STATUS_OK : status;
	member->shard = target.shard;
	if (!request->written_for)
		return STATUS_OK;
	if (write && member->part.kind == TXN_ADD &&
		router_may_read_for(router, target.policy, request->written_for, why) != STATUS_OK)
		return STATUS_RESIDENCY_REFUSED;
	return (write ? router_may_write_for : router_may_read_for)(router, target.policy, request->written_for, why);
}

static bool place_members(struct coordinator *coordinator)
{
	struct unpacker parts;
	struct txn_part part;
	char why[ROUTER_WHY_MAX];

	coordinator->member_count = 0;
	for (unpack_init(&parts, coordinator->spec.request.value); txn_part_next(&parts, &part);) {
		assert(coordinator->member_count < coordinator->spec.part_count);
		struct piece_member *member = &coordinator->members[coordinator->member_count];
		*member = (struct piece_member){ .part = part, .position = coordinator->member_count++ };
		member->of_absence = member->position < coordinator->spec.absence_count;
		const struct cluster_map *map = router_map(coordinator->client->router);
		const enum status status = place_member(coordinator, member, why);
		const char *flaw = status == STATUS_OK && (part.kind == TXN_ADD || part.is_range)
					   ? level_5_flaw(map, member)
					   : NULL;
		if (status == STATUS_OK && flaw == NULL)
			continue;
		const struct map_binding *binding = map_binding_of(map, part.key);
		coordinator->outcome.key = key_owner(part.key);
		coordinator->outcome.policy = binding ? binding->policy : 0;
		return !coordinator_decide(
			coordinator, flaw != NULL ? STATUS_INVALID : status, flaw != NULL ? flaw : why);
	}
	return true;
}

/* Moves all additions to a key into the last, which drop_repeats() keeps. False: there is an outcome. */
static bool combine_additions(struct coordinator *coordinator)
{
	for (uint32_t i = 1; i < coordinator->member_count; i++) {
		struct piece_member *first = &coordinator->members[i - 1], *second = &coordinator->members[i];
		const unsigned adds = (unsigned)(first->part.kind == TXN_ADD) + (second->part.kind == TXN_ADD);

		if (adds == 0 || first->part.kind == TXN_EXPECT || !bytes_equal(first->part.key, second->part.key))
			continue;
		if (adds == 2 && addition_combine(&first->addition, &second->addition)) {
			second->addition = first->addition;
			continue;
		}
		coordinator->outcome.key = first->part.key;
		return !coordinator_decide(coordinator, STATUS_INVALID,
			adds == 2
				? "the transaction's additions to one key overflow, or have bounds that no value meets"
				: "the transaction adds to a key that it also puts or deletes; put the sum instead");
	}
	return true;
}

/* Keeps the last write of each key, and one of several equal expectations. */
static void drop_repeats(struct coordinator *coordinator)
{
	struct piece_member *members = coordinator->members;
	uint32_t kept = 0;

	for (uint32_t i = 0; i < coordinator->member_count; i++) {
		const struct txn_part *part = &members[i].part;
		const struct txn_part *next = i + 1 < coordinator->member_count ? &members[i + 1].part : NULL;
		if (!next || !bytes_equal(part->key, next->key) || members[i].of_absence || part->is_range ||
			(part->kind == TXN_EXPECT &&
				(next->kind != TXN_EXPECT || next->is_range || next->version != part->version)))
			members[kept++] = members[i];
	}
	coordinator->member_count = kept;
}

/* Whether the member still fits, together with the write that follows an expectation of the same key. */
static bool has_room(const struct coordinator *coordinator, struct txn_sum sum, uint32_t at)
{
	const struct txn_part *part = &coordinator->members[at].part;
	const struct txn_part *next = at + 1 < coordinator->member_count ? &coordinator->members[at + 1].part : NULL;

	return txn_sum_add(&sum, part) && (!next || !bytes_equal(part->key, next->key) || txn_sum_add(&sum, next));
}

static void open_piece(struct coordinator *coordinator, uint32_t first)
{
	const struct piece_member *member = &coordinator->members[first];
	struct piece *piece = &coordinator->pieces[coordinator->piece_count];

	*piece = (struct piece){ .first = first, .shard = member->shard, .number = (uint16_t)coordinator->piece_count };
	coordinator->piece_count++;
	if (member->shard != 0)
		return;
	const struct map_binding *binding = map_binding_of(router_map(coordinator->client->router), member->part.key);
	piece->prefix_size = binding->prefix_size;
	piece->directory = binding->directory;
}

/* A piece that has `full_bytes` takes no further key. Returns the bytes of all keys and values. */
static size_t cut_pieces(struct coordinator *coordinator, size_t full_bytes)
{
	const struct piece_member *members = coordinator->members;
	struct txn_sum sum = { 0 };
	size_t total = 0;

	coordinator->piece_count = 0;
	for (uint32_t i = 0; i < coordinator->member_count; i++) {
		if (i == 0 || compare_places(&members[i - 1], &members[i]) != 0 || !has_room(coordinator, sum, i) ||
			(sum.bytes >= full_bytes && !bytes_equal(members[i - 1].part.key, members[i].part.key))) {
			open_piece(coordinator, i);
			sum = (struct txn_sum){ 0 };
		}
		const bool added = txn_sum_add(&sum, &members[i].part);
		assert(added);
		coordinator->pieces[coordinator->piece_count - 1].count++;
		total += members[i].part.key.size + members[i].part.value.size;
	}
	return total;
}

bool plan_pieces(struct coordinator *coordinator)
{
	coordinator->piece_count = 0;
	if (!place_members(coordinator))
		return false;
	sort_members(coordinator->members, coordinator->member_count);
	if (!combine_additions(coordinator))
		return false;
	if (!coordinator_reads(coordinator))
		drop_repeats(coordinator);
	coordinator->is_large = cut_pieces(coordinator, SIZE_MAX) > PIECE_FULL_BYTES;
	if (coordinator->is_large && coordinator->piece_count > 1 && !coordinator_reads(coordinator))
		(void)cut_pieces(coordinator, PIECE_FULL_BYTES);
	return true;
}

/* The position of the first participant whose shard ID is not lower. */
static uint32_t participant_at(const struct coordinator *coordinator, uint64_t shard)
{
	uint32_t low = 0, high = coordinator->participant_count;

	while (low < high) {
		const uint32_t middle = (low + high) / 2;
		if (coordinator->participants[middle].shard < shard)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

bool plan_participants(struct coordinator *coordinator)
{
	struct txn_participant *participants = coordinator->participants;
	uint16_t first_number[TXN_SHARDS_MAX] = { 0 };
	struct packer packer;

	coordinator->participant_count = 0;
	for (uint32_t i = 0; i < coordinator->piece_count; i++) {
		struct piece *piece = &coordinator->pieces[i];
		const uint32_t at = participant_at(coordinator, piece->shard), count = coordinator->participant_count;
		if (at == count || participants[at].shard != piece->shard) {
			if (count == TXN_SHARDS_MAX)
				return !coordinator_decide(coordinator, STATUS_TOO_LARGE,
					"the transaction's keys are in more than 1,024 shards; split it");
			memmove(&participants[at + 1], &participants[at], (count - at) * sizeof(*participants));
			participants[at] = (struct txn_participant){ .shard = piece->shard };
			coordinator->participant_count++;
		}
		piece->number = participants[at].pieces++;
	}
	pack_init(&packer, coordinator->list, (size_t)coordinator->participant_count * TXN_PARTICIPANT_SIZE);
	for (uint32_t i = 0; i < coordinator->participant_count; i++) {
		first_number[i] = i == 0 ? 0 : (uint16_t)(first_number[i - 1] + participants[i - 1].pieces);
		txn_participant_pack(&participants[i], &packer);
	}
	for (uint32_t i = 0; i < coordinator->piece_count; i++) {
		struct piece *piece = &coordinator->pieces[i];
		piece->number = (uint16_t)(piece->number + first_number[participant_at(coordinator, piece->shard)]);
	}
	return true;
}

static void pack_key(struct bytes key, struct packer *packer)
{
	txn_part_pack(&(struct txn_part){ .kind = TXN_EXPECT, .key = key }, packer);
}

/* The map may have changed since the plan, so the binding's prefix is taken from the key. */
static void pack_entry_key(const struct piece_member *member, const struct piece *piece, struct packer *packer)
{
	struct map_binding binding = { .prefix_size = piece->prefix_size };
	const struct subject subject = { .binding = &binding, .hash = member->subject };
	uint8_t key[SUBJECT_ROW_KEY_MAX], entry[SUBJECT_ENTRY_SIZE];
	struct txn_part put = { .kind = TXN_PUT };

	memcpy(binding.prefix, member->part.key.data, piece->prefix_size);
	put.key = subject_row_key(&subject, SUBJECT_ROW_ENTRY, key);
	pack_key(put.key, packer);
	if (!piece->creates_entry || piece->step != PIECE_PREPARE)
		return;
	put.value = subject_entry_encode(&(struct subject_entry){ .generation = 1, .home = piece->home }, entry);
	txn_part_pack(&put, packer);
}

static void pack_member(const struct piece_member *member, struct packer *packer)
{
	struct txn_part part = member->part;
	uint8_t encoded[ADDITION_SIZE];

	if (part.kind == TXN_ADD)
		part.value = addition_encode(&member->addition, encoded);
	txn_part_pack(&part, packer);
}

static void pack_parts(const struct coordinator *coordinator, const struct piece *piece, struct packer *packer)
{
	const struct piece_member *members = &coordinator->members[piece->first];

	if (piece->index)
		index_pack(coordinator, piece, packer);
	else if (piece->at_entry)
		pack_entry_key(members, piece, packer);
	else if (piece->step == PIECE_COMMIT || piece->step == PIECE_ABORT)
		pack_key(members->part.key, packer);
	else if (piece->step == PIECE_READ || (coordinator_reads(coordinator) && !coordinator->spec.request.only_locks))
		for (uint32_t i = piece->rows_read; i < piece->count; i++)
			pack_key(members[i].part.key, packer);
	else
		for (uint32_t i = 0; i < piece->count; i++)
			pack_member(&members[i], packer);
}

static void pack_step(const struct coordinator *coordinator, const struct piece *piece, struct packer *packer)
{
	struct txn_step step = { .id = coordinator->id, .piece = piece->number };

	if (piece->step == PIECE_PREPARE) {
		step.kind = TXN_STEP_PREPARE;
		step.start_us = coordinator->start_us;
		step.first_us = coordinator->first_us;
		step.under_lock = coordinator->spec.under_lock;
		step.creates_subject = piece == coordinator->creator;
		step.list = bytes_of(coordinator->list, (size_t)coordinator->participant_count * TXN_PARTICIPANT_SIZE);
	} else if (piece->step == PIECE_LOCK) {
		step.kind = TXN_STEP_LOCK;
		step.start_us = coordinator->start_us;
	} else if (piece->step == PIECE_COMMIT) {
		step.kind = TXN_STEP_COMMIT;
		step.version = coordinator->version;
	} else if (piece->step == PIECE_ABORT) {
		step.kind = TXN_STEP_ABORT;
	} else {
		return;
	}
	txn_step_encode(&step, packer);
}

void plan_pack(const struct coordinator *coordinator, const struct piece *piece, struct packer *packer,
	struct operation_spec *spec)
{
	pack_parts(coordinator, piece, packer);
	const size_t parts_size = packer->size;
	pack_step(coordinator, piece, packer);
	if (!packer->data)
		return;
	spec->value = bytes_of(packer->data, parts_size);
	spec->txn_step = bytes_of(packer->data + parts_size, packer->size - parts_size);
}
