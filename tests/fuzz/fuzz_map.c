/* Fuzzes the decoders of map deltas and of full maps. Random bytes would rarely name a piece or pass the checksum, so
 * the input also drives a generator of well-formed deltas, whose results go to the map decoder. */
#include <assert.h>

#include "policy/map/delta.h"
#include "tests/unit/replication/meta_map.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { PIECES_MAX = 64, BUFFER_SIZE = 1 << 16 };

static struct cluster_map *base, *decoded;
static struct {
	uint64_t hashes[PIECES_MAX];
	size_t starts[PIECES_MAX + 1]; /* Offsets in `bytes`. */
	uint32_t count;
	uint8_t bytes[BUFFER_SIZE];
} pieces;

static void record_piece(struct map_cutter *cutter, struct packer *packer)
{
	const size_t start = pieces.starts[pieces.count];
	if (packer->size == start)
		return;
	assert(pieces.count < PIECES_MAX);
	pieces.hashes[pieces.count] = map_piece_hash(cutter, bytes_of(packer->data + start, packer->size - start));
	pieces.starts[++pieces.count] = packer->size;
}

static void must_apply(const struct change *change)
{
	struct meta_result result;
	meta_apply(base, change, &result);
	assert(result.status == STATUS_OK);
}

static void build_base(void)
{
	struct policy policies[] = { policy_of("a", "*", 1, SPREAD_NODE), policy_of("b", "*", 1, SPREAD_NODE) };
	struct change_binding bindings[] = { binding_of("", "a"), binding_of("s/", "a"), binding_of("b/", "b") };
	struct map_cutter cutter = { .end_piece = record_piece };
	struct change change;
	struct packer packer;

	base = map_new();
	decoded = map_new();
	change_init(&change, "eu/ie", "eu/ie/a/n1");
	must_apply(&change);
	policies[0].shards = policies[1].shards = 2;
	bindings[1].subject = SUBJECT_BY_TAG;
	bindings[1].among = bytes_text("a,b");
	must_apply(&(struct change){ .kind = CHANGE_APPLY,
		.policies = policies,
		.policy_count = 2,
		.bindings = bindings,
		.binding_count = 2 });
	must_apply(&(struct change){ .kind = CHANGE_BINDING_SET, .bindings = &bindings[2], .binding_count = 1 });
	pack_init(&packer, pieces.bytes, sizeof(pieces.bytes));
	cluster_map_encode_pieces(base, &packer, &cutter);
}

static void use_map(struct bytes bytes)
{
	if (cluster_map_decode(bytes, decoded) != STATUS_OK)
		return;
	for (uint32_t i = 0; i < decoded->operation_count; i++)
		for (uint32_t j = 0; j < decoded->shard_count; j++)
			if (map_operation_awaits(&decoded->operations[i], decoded->shards[j].id))
				assert(decoded->operations[i].state == OPERATION_RUNNING);
}

/* `expected` is NULL if the delta may be invalid. */
static void try_delta(struct bytes delta, const struct bytes *expected)
{
	struct bytes result;
	void *memory = malloc(map_delta_memory(delta));
	const enum status status = map_delta_apply(base, delta, memory, &result);
	assert(!expected || (status == STATUS_OK && bytes_equal(result, *expected)));
	use_map(result);
	free(memory);
}

/* For each piece of the base map, an input byte says whether to copy it, drop it, edit it or replace it. */
static void generate(struct bytes input, struct packer *steps, struct packer *result)
{
	struct unpacker script;
	unpack_init(&script, input);
	for (uint32_t i = 0; i < pieces.count; i++) {
		const uint8_t choice = unpack_u8(&script);
		const size_t start = result->size, size = pieces.starts[i + 1] - pieces.starts[i];
		if (choice < 0xc0)
			pack_raw(result, pieces.bytes + pieces.starts[i], size);
		if (choice < 0x80) {
			map_delta_copy(steps, pieces.hashes[i], 1);
			continue;
		}
		if (choice < 0xc0) {
			const size_t at = unpack_u16(&script) % size;
			result->data[start + at] = unpack_u8(&script);
		} else {
			const struct bytes literal = unpack_raw(&script, (size_t)(choice - 0xc0) * 3);
			pack_raw(result, literal.data, literal.size);
		}
		map_delta_literal(steps, bytes_of(result->data + start, result->size - start));
	}
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static uint8_t step_bytes[BUFFER_SIZE], result_bytes[BUFFER_SIZE], delta_bytes[BUFFER_SIZE];
	struct packer steps, result, delta;

	if (!base)
		build_base();
	try_delta(bytes_of(data, size), NULL);

	pack_init(&steps, step_bytes, sizeof(step_bytes));
	pack_init(&result, result_bytes, sizeof(result_bytes));
	pack_init(&delta, delta_bytes, sizeof(delta_bytes));
	generate(bytes_of(data, size), &steps, &result);
	const struct bytes expected = pack_result(&result);
	map_delta_begin(&delta, (uint32_t)expected.size, hash64(expected));
	pack_raw(&delta, steps.data, steps.size);
	try_delta(pack_result(&delta), &expected);
	return 0;
}
