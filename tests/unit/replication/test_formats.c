/* The recorded bytes of a shard's admission state for transactions; see tests/lib/golden.h. */
#include "tests/lib/golden.h"

#include "replication/txn/admission.h"

const struct golden_recording golden_recordings[] = {
#include "tests/unit/replication/formats.golden"
	{ 0 }
};

GOLDEN_FORMAT(txn_admission, txn_admission, txn_admission_encode(value, out), !txn_admission_decode(bytes, value));

static void test_admission(void **state)
{
	const struct txn_admission admission = { 11, 12, 2, { { 13, 14, 15 }, { 16, 17, 18 } } };

	(void)state;
	golden_check("txn-admission", &txn_admission_format, &admission, false);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_admission),
	};
	return cmocka_run_group_tests(tests, NULL, NULL) != 0 || golden_unrecorded > 0;
}
