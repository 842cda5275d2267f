/* The recorded bytes of the requests and answers of a disk search; see tests/lib/golden.h. */
#include "tests/lib/golden.h"

#include "base/search.h"

const struct golden_recording golden_recordings[] = {
#include "tests/unit/base/formats.golden"
	{ 0 }
};

struct request {
	struct search_place from;
	struct needles needles;
};
GOLDEN_FORMAT(request, request, search_request_encode(&value->from, &value->needles, out),
	search_request_decode(bytes, &value->from, &value->needles));
GOLDEN_FORMAT(search_slice, search_slice, search_slice_encode(value, out), search_slice_decode(bytes, value));

static void test_search(void **state)
{
	static struct request request = { { SEARCH_ENDED, "p", 11 },
		{ "salt", 13, 2, 1, { { "a", NEEDLE_SECRETS_MAX - 1, NEEDLE_BASE64 }, { "b", 14, NEEDLE_RAW } },
			.marks = { 15 } } };

	(void)state;
	golden_check("search-request", &request_format, &request, false);
	GOLDEN("search-slice", search_slice, { SEARCH_OWN_LOG, "p", 11 }, 12, 13, 14, "q", true, 15, 2,
		{ { NEEDLE_SECRETS_MAX - 1, NEEDLE_BASE64, SEARCH_STATUS, 16, 17, "r" },
			{ 18, NEEDLE_RAW, SEARCH_JOURNAL, 19, 20, "s" } });
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_search),
	};
	return cmocka_run_group_tests(tests, NULL, NULL) != 0 || golden_unrecorded > 0;
}
