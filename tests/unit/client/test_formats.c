/* The recorded bytes of an erasure receipt's evidence; see tests/lib/golden.h. */
#include "tests/lib/golden.h"

#include "client/erasure/receipt.h"

const struct golden_recording golden_recordings[] = {
#include "tests/unit/client/formats.golden"
	{ 0 }
};

/* The library encodes only while it signs, so the test has its own encoder. It knows only unconfirmed outcomes. */
static void pack_receipt(const struct receipt *receipt, struct packer *out)
{
	pack_u8(out, RECEIPT_VERSION + receipt->found_nothing);
	pack_bytes(out, receipt->encoded_request);
	pack_raw(out, receipt->salt, sizeof(receipt->salt));
	pack_u64(out, receipt->deleted);
	for (uint32_t i = 0; i < receipt->request.node_count; i++) {
		pack_u8(out, receipt->outcomes[i].confirmed);
		pack_bytes(out, receipt->outcomes[i].reason);
	}
	pack_bytes(out, receipt->certificate);
	assert_true(receipt->signed_part.size == 0 || receipt->signed_part.size == out->size);
	pack_bytes(out, receipt->signature);
}
GOLDEN_FORMAT(receipt, receipt, pack_receipt(value, out), receipt_decode(bytes, value));

static void test_receipt(void **state)
{
	static struct receipt receipt = { .request = { .kind = ERASE_OLD_HOME,
						  .policy_count = 1,
						  .node_count = 2,
						  .nodes = { { .id = 1 }, { .id = 2 } } },
		.salt = "salt",
		.deleted = RECEIPT_UNCOUNTED,
		.outcomes = { { .reason = SLICE("a") }, { .reason = SLICE("b") } },
		.certificate = SLICE("cert"),
		.signature = SLICE("sig") };
	static uint8_t request[GOLDEN_SIZE_MAX];
	struct packer packer;

	(void)state;
	pack_init(&packer, request, sizeof(request));
	erase_request_encode(&receipt.request, &packer);
	receipt.encoded_request = pack_result(&packer);
	golden_check("receipt", &receipt_format, &receipt, false);
	receipt.found_nothing = true;
	golden_check("receipt-not-found", &receipt_format, &receipt, false);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_receipt),
	};
	return cmocka_run_group_tests(tests, NULL, NULL) != 0 || golden_unrecorded > 0;
}
