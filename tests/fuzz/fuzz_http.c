/* Heads of HTTP requests: whatever is sent is refused with a status, or every part of it lies in what was sent. */
#include <assert.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "server/http/chunked.h"
#include "server/http/ignored.h"
#include "server/http/preconditions.h"
#include "server/http/range.h"
#include "server/http/request.h"

static void check_range(struct bytes field, uint64_t size)
{
	const struct http_request request = {
		.method = HTTP_GET, .field_count = 1, .fields = { { bytes_text("Range"), field } }
	};
	struct byte_range range;
	const unsigned status = range_select(&request, "\"1\"", size, &range);

	assert(range.offset <= size && range.length <= size - range.offset);
	assert(status == 206 ? range.length > 0 : range.length == size);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_within(struct bytes part, const uint8_t *data, size_t size)
{
	const uint8_t *at = part.data;

	assert(part.size == 0 || (at >= data && at + part.size <= data + size));
}

enum { BODY_MAX = 300 };
struct decoded {
	size_t status, consumed, size;
	uint8_t body[BODY_MAX];
};

static struct decoded decode_in_steps(const uint8_t *data, size_t size, size_t step)
{
	struct chunked decoder = { .room = BODY_MAX };
	struct decoded out = { 0 };
	const char *why;

	while (out.status == 0 && out.consumed < size && decoder.state != CHUNKED_DONE) {
		size_t offered = size - out.consumed < step ? size - out.consumed : step;
		struct bytes input = bytes_of(data + out.consumed, offered), run;

		out.status = chunked_decode(&decoder, &input, &run, &why);
		assert(input.size < offered);
		assert(out.size + run.size <= BODY_MAX);
		if (run.size > 0)
			memcpy(out.body + out.size, run.data, run.size);
		out.size += run.size;
		out.consumed += offered - input.size;
	}
	return out;
}

/* The result must not depend on how the input is split. */
static void check_chunked(const uint8_t *data, size_t size)
{
	struct decoded whole = decode_in_steps(data, size, size), split = decode_in_steps(data, size, 1);

	assert(whole.status == split.status);
	assert(whole.consumed == split.consumed);
	assert(bytes_equal(bytes_of(whole.body, whole.size), bytes_of(split.body, split.size)));
}

/* No resource satisfies the same list as both If-Match and If-None-Match. */
static void check_preconditions(struct bytes list)
{
	const struct http_request request = { .method = HTTP_PUT,
		.field_count = 2,
		.fields = { { bytes_text("If-Match"), list }, { bytes_text("If-None-Match"), list } } };
	unsigned status = preconditions_evaluate(&request, "\"1\"");

	assert(status == 412);
	(void)preconditions_syntax_error(&request);
	(void)preconditions_first_version(&request);
}

static void check_warning(const struct http_request *request)
{
	const struct route_inputs inputs = { .parameters = "key,op", .repeatable = "x", .fields = "Dom-Read" };
	char warning[IGNORED_TEXT_MAX];
	const bool warns = ignored_describe(request, &inputs, warning);

	assert(warns == (warning[0] != '\0') && strlen(warning) < IGNORED_TEXT_MAX - 1);
	for (const char *at = warning; *at != '\0'; at++)
		assert(*at >= ' ' && *at <= '~' && strchr("\"\\<;", *at) == NULL);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	size_t head = http_head_size(bytes_of(data, size), 0), decoded;
	struct http_request request;
	uint8_t out[64], *copy;
	const char *why;
	unsigned refused;

	check_chunked(data, size);
	check_range(bytes_of(data, size), size % 7 * 100);
	check_preconditions(bytes_of(data, size));
	for (size_t from = 0; from < size && from < 64; from++) /* wherever it was cut */
		assert(head == 0 || from >= head || http_head_size(bytes_of(data, size), from) == head);
	if (head == 0)
		return 0;
	copy = malloc(head); /* so that a byte too far is noticed */
	memcpy(copy, data, head);
	refused = http_request_parse(bytes_of(copy, head), &request, &why);
	assert(refused == 0 || (refused >= 400 && refused <= 505));
	if (refused == 0) {
		check_within(request.path, copy, head);
		check_within(request.query, copy, head);
		for (uint32_t i = 0; i < request.field_count; i++) {
			check_within(request.fields[i].name, copy, head);
			check_within(request.fields[i].value, copy, head);
		}
		(void)!http_decode(request.path, false, out, sizeof(out), &decoded);
		(void)!http_parameter(&request, "key", out, sizeof(out), &decoded);
		check_warning(&request);
		(void)http_lists(http_field(&request, "Accept"), "text/html");
	}
	free(copy);
	return 0;
}
