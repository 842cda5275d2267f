/* Signatures of the four examples in "Signature Calculations for the Authorization Header: Transferring Payload in a
 * Single Chunk" of the Amazon S3 API reference. The credentials are the examples' own. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdio.h>

#include "storage/backup/s3_sign.h"

#define HOST	     "examplebucket.s3.amazonaws.com"
#define TIME	     "20130524T000000Z"
#define EMPTY_SHA256 "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"
#define COUNT(array) (sizeof(array) / sizeof((array)[0]))

static const struct s3_signer signer = { "AKIAIOSFODNN7EXAMPLE", "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY",
	"us-east-1" };

static void assert_signs(const struct s3_canonical *request, const char *names, const char *signature)
{
	char actual[512], expected[512];
	struct text text;

	snprintf(expected, sizeof(expected),
		"AWS4-HMAC-SHA256 Credential=AKIAIOSFODNN7EXAMPLE/20130524/us-east-1/s3/aws4_request, "
		"SignedHeaders=%s, Signature=%s",
		names, signature);
	text_init(&text, actual, sizeof(actual));
	assert_true(s3_sign(&signer, request, &text));
	assert_string_equal(actual, expected);
	text_init(&text, actual, strlen(expected));
	assert_false(s3_sign(&signer, request, &text));
}

static void test_get_object(void **state)
{
	const struct s3_header headers[] = { { "host", HOST }, { "range", "bytes=0-9" },
		{ "x-amz-content-sha256", EMPTY_SHA256 }, { "x-amz-date", TIME } };
	const struct s3_canonical request = { "GET", "/test.txt", "", headers, COUNT(headers), TIME, EMPTY_SHA256 };
	(void)state;
	assert_signs(&request, "host;range;x-amz-content-sha256;x-amz-date",
		"f0e8bdb87c964420e857bd35b5d6ed310bd44f0170aba48dd91039c6036bdb41");
}

static void test_put_object(void **state)
{
	char now[S3_TIME_SIZE], payload[S3_SHA256_HEX_SIZE];
	const struct s3_header headers[] = { { "date", "Fri, 24 May 2013 00:00:00 GMT" }, { "host", HOST },
		{ "x-amz-content-sha256", payload }, { "x-amz-date", now },
		{ "x-amz-storage-class", "REDUCED_REDUNDANCY" } };
	const struct s3_canonical request = { "PUT", "/test%24file.text", "", headers, COUNT(headers), now, payload };
	(void)state;
	s3_format_time(UINT64_C(1369353600999999), now);
	s3_sha256_hex(bytes_text("Welcome to Amazon S3."), payload);
	assert_signs(&request, "date;host;x-amz-content-sha256;x-amz-date;x-amz-storage-class",
		"98ad721746da40c64f1a55b78f14c238d841ea1380cd77a1b5971af0ece108bd");
}

static void test_queries(void **state)
{
	const struct s3_header headers[] = { { "host", HOST }, { "x-amz-content-sha256", EMPTY_SHA256 },
		{ "x-amz-date", TIME } };
	struct s3_canonical request = { "GET", "/", "lifecycle=", headers, COUNT(headers), TIME, EMPTY_SHA256 };
	(void)state;
	assert_signs(&request, "host;x-amz-content-sha256;x-amz-date",
		"fea454ca298b7da1c68078a5d1bdbfbbe0d65c699e0f91ac7a200a0136783543");
	request.query = "max-keys=2&prefix=J";
	assert_signs(&request, "host;x-amz-content-sha256;x-amz-date",
		"34b48302e7b5fa45bde8084f4b7868a86f0a534bc59db6670ed5711ef69dc6f7");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_get_object),
		cmocka_unit_test(test_put_object),
		cmocka_unit_test(test_queries),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
