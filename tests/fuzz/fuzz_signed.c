/* Signed rules. The input is tried as a map's signed part, as a node's report, and as a list of edits to a signed map.
 * Whatever decodes must encode to the same bytes, and an edited map that verifies must have the same rules. */
#include <assert.h>

#include "policy/signed/report.h"
#include "replication/meta/meta_signed.h"
#include "tests/lib/toy_signature.h"
#include "tests/unit/replication/meta_map.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct cluster_map *honest, *scratch;
static uint8_t original[1 << 16], encoded[1 << 18];
static size_t original_size;

static void apply(struct change *change)
{
	static struct toy_signer admin = { .certificate = "ops.admin.acme" };
	struct meta_result result;
	if (meta_may_need_signature(honest, change) && meta_draft_signed(honest, change, scratch, &result)) {
		toy_sign_change(&admin, scratch, change);
		meta_apply_signed(honest, change, toy_check, scratch, &result);
	} else {
		meta_apply(honest, change, &result);
	}
	assert(result.status == STATUS_OK);
}

static void build_map(void)
{
	struct policy policies[] = { policy_of("all", "*", 1, SPREAD_NODE), policy_of("eu", "eu", 1, SPREAD_NODE) };
	struct change_binding bindings[] = { binding_of("", "all"), binding_of("eu/", "eu"), binding_of("x/", "eu") };
	struct change change;
	struct packer packer;
	honest = map_new();
	scratch = map_new();
	change_init(&change, "eu/ie/eu-west-1", "eu/ie/eu-west-1/a/n1");
	apply(&change);
	change_region(&change, "us/us-east-1", NULL);
	apply(&change);
	change_node(&change, "us/us-east-1/a/n2", 2);
	apply(&change);
	apply(&(struct change){ .kind = CHANGE_SIGNING, .signing.required = 1 });
	policies[0].shards = policies[1].shards = 2;
	apply(&(struct change){ .kind = CHANGE_APPLY,
		.policies = policies,
		.policy_count = 2,
		.bindings = bindings,
		.binding_count = 2 });
	apply(&(struct change){ .kind = CHANGE_BINDING_SET, .bindings = &bindings[2], .binding_count = 1 });
	pack_init(&packer, original, sizeof(original));
	cluster_map_encode(honest, &packer);
	original_size = pack_result(&packer).size;
}

static void fuzz_seal(struct bytes input)
{
	struct unpacker unpacker;
	struct packer packer;
	const bool copied = cluster_map_copy(honest, scratch);
	assert(copied);
	signed_rules_clear(&scratch->signed_rules);
	unpack_init(&unpacker, input);
	signed_rules_codec(codec_reader(&unpacker), scratch, NULL);
	if (unpacker.bad)
		return;
	pack_init(&packer, encoded, sizeof(encoded));
	signed_rules_codec(codec_writer(&packer), scratch, NULL);
	assert(packer.overflow || bytes_equal(pack_result(&packer), bytes_of(input.data, unpacker.at)));
}

static void fuzz_report(struct bytes input)
{
	struct rules_report report;
	struct packer packer;
	if (!rules_report_decode(input, &report))
		return;
	(void)rules_report_compare(&report, honest);
	pack_init(&packer, encoded, sizeof(encoded));
	rules_report_encode(&report, &packer);
	assert(bytes_equal(pack_result(&packer), input));
}

static void fuzz_edits(struct bytes input)
{
	const struct rules_verifier verifier = { .check = toy_check };
	struct rules_verdict verdict;
	struct unpacker edits;
	memcpy(encoded, original, original_size);
	for (unpack_init(&edits, input); edits.size - edits.at >= 3;) {
		const size_t at = unpack_u16(&edits) % original_size;
		encoded[at] = unpack_u8(&edits);
	}
	if (cluster_map_decode(bytes_of(encoded, original_size), scratch) != STATUS_OK ||
		!rules_verify(honest, scratch, &verifier, &verdict))
		return;
	const struct policy *eu = map_policy_by_name(scratch, "eu");
	assert(policy_equal(eu, map_policy_by_name(honest, "eu")));
	assert(map_binding_of(scratch, bytes_text("eu/key"))->policy == eu->id);
	for (uint32_t i = 0; i < scratch->shard_count; i++) {
		const struct map_shard *shard = &scratch->shards[i];
		for (unsigned j = 0; shard->policy == eu->id && j < shard->replica_count; j++)
			assert(place_within(&map_node_find(scratch, shard->replicas[j].node)->place, "eu"));
	}
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	if (honest == NULL)
		build_map();
	fuzz_seal(bytes_of(data, size));
	fuzz_report(bytes_of(data, size));
	fuzz_edits(bytes_of(data, size));
	return 0;
}
