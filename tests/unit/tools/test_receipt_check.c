/* Offline verification of erasure receipts, with real certificates and signatures. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "tests/unit/wire/authority.h"
/* tools/ has no archive to link. NOLINTBEGIN(bugprone-suspicious-include) */
#include "policy/erasure/feeds.h"
#include "tools/audit/chain.c"
#include "tools/audit/receipt_check.c"
#include "tools/cli/advice.c"
#include "tools/cli/errors.c"
#include "tools/cli/form.c"
#include "tools/cli/output.c"
/* NOLINTEND(bugprone-suspicious-include) */

#include <cmocka.h> /* Last, because it defines a macro named `fail`. */

struct leaf {
	X509 *certificate;
	EVP_PKEY *key;
	uint8_t der[2048], signature[ERASE_SIGNATURE_MAX];
};

static struct cast cast;
static struct leaf app, eu, us, impostor;
static struct receipt made;
static uint8_t encoded[1024];
static const struct invocation quiet_run = { .output = OUTPUT_JSON };

/* The command line is not under test. */
int audit_trust(const struct invocation *invocation, struct trusted *trusted)
{
	return trusted_load(invocation, authority_path("cas", ".pem"), trusted);
}

void receipt_show(const struct invocation *invocation, json_t *receipt, bool each_node)
{
	(void)invocation, (void)receipt, (void)each_node;
}

int flag_next(const struct invocation *invocation, const char *name, int from)
{
	(void)invocation, (void)name, (void)from;
	return -1;
}

bool flag_given(const struct invocation *invocation, const char *name)
{
	return flag_next(invocation, name, -1) >= 0;
}

const char *flag_text(const struct invocation *invocation, const char *name)
{
	(void)invocation, (void)name;
	return NULL;
}

static void load(struct leaf *leaf, const char *name)
{
	FILE *file = fopen(authority_path(name, ".key"), "r");

	assert_non_null(file);
	leaf->key = PEM_read_PrivateKey(file, NULL, NULL, NULL);
	fclose(file);
	leaf->certificate = certificate_load(authority_path(name, ".crt"));
}

static void encode_request(void)
{
	struct packer packer;

	pack_init(&packer, encoded, sizeof(encoded));
	erase_request_encode(&made.request, &packer);
	made.encoded_request = pack_result(&packer);
}

static void confirm_with(uint32_t at, struct leaf *leaf, struct bytes feeds)
{
	struct erase_confirmation *confirmation = &made.outcomes[at].confirmation;
	uint8_t statement[ERASE_STATEMENT_MAX], *der = leaf->der;
	size_t size;

	made.outcomes[at] =
		(struct erase_outcome){ .confirmed = true, .confirmation = { .started_us = 1000, .erased_us = 2000 } };
	confirmation->feeds = feeds;
	confirmation->certificate = bytes_of(leaf->der, (size_t)i2d_X509(leaf->certificate, &der));
	assert_int_equal(
		certificate_sign(leaf->key,
			erase_statement(made.encoded_request, made.request.nodes[at].id, confirmation, statement),
			leaf->signature, sizeof(leaf->signature), &size),
		STATUS_OK);
	confirmation->signature = bytes_of(leaf->signature, size);
}

static void confirm(uint32_t at, struct leaf *leaf)
{
	confirm_with(at, leaf, bytes_of(NULL, 0));
}

static int make_receipt(void **state)
{
	(void)state;
	made.request = (struct erase_request){ .cluster_name = bytes_text("acme"),
		.kind = ERASE_KEY,
		.requester_place = bytes_text("eu/ie/eu-west-1"),
		.requester_name = bytes_text("app1"),
		.policy_count = 1,
		.policies = { { .id = 5, .name = bytes_text("world") } },
		.node_count = 2,
		.nodes = { { 2, bytes_text("eu/ie/eu-west-1/a/n1") }, { 3, bytes_text("us/us-east-1/a/n1") } } };
	encode_request();
	confirm(0, &eu);
	confirm(1, &us);
	return 0;
}

static int check_text(const char *text)
{
	json_t *file = json_loads(text, JSON_REJECT_DUPLICATES, NULL);
	const int code = file == NULL ? EXIT_INVALID : receipt_check(&quiet_run, file);

	json_decref(file);
	return code;
}

/* Renders the evidence first, as a careful forger would. */
static int check_bytes(struct bytes evidence)
{
	static struct receipt decoded;

	if (receipt_decode(evidence, &decoded) != STATUS_OK)
		return EXIT_CHECK;
	char *text = receipt_render(&decoded, evidence);
	const int code = check_text(text);
	free(text);
	return code;
}

static struct owned_bytes seal(const struct leaf *by)
{
	uint8_t *evidence;
	size_t size;

	assert_int_equal(receipt_seal(&made, by->certificate, by->key, &evidence, &size), STATUS_OK);
	return (struct owned_bytes){ evidence, size };
}

static int check_sealed(const struct leaf *by)
{
	const struct owned_bytes evidence = seal(by);
	const int code = check_bytes(owned(&evidence));

	free(evidence.data);
	return code;
}

static void every_changed_byte_of_the_evidence_fails(void **state)
{
	const struct owned_bytes evidence = seal(&app);
	uint8_t *bytes = evidence.data;

	(void)state;
	assert_int_equal(check_bytes(owned(&evidence)), EXIT_OK);
	for (size_t i = 0; i < evidence.size; i++) {
		bytes[i] ^= (uint8_t)(1U << i % 8);
		assert_int_not_equal(check_bytes(owned(&evidence)), EXIT_OK);
		bytes[i] ^= (uint8_t)(1U << i % 8);
	}
	free(evidence.data);
}

static void every_changed_field_fails(void **state)
{
	const struct owned_bytes evidence = seal(&app);
	char *text = receipt_render(&made, owned(&evidence));
	const char *end = strstr(text, "\"evidence\": \"") + 20;

	(void)state;
	assert_int_equal(check_text(text), EXIT_OK);
	for (char *at = text; at < end; at++) {
		*at ^= 1;
		assert_int_not_equal(check_text(text), EXIT_OK);
		*at ^= 1;
	}
	free(text);
	free(evidence.data);
}

static void a_missing_confirmation_is_reported(void **state)
{
	(void)state;
	made.outcomes[1] = (struct erase_outcome){ .reason = bytes_text("it is \"unreachable\"\n") };
	assert_int_equal(check_sealed(&app), EXIT_PARTIAL);
}

static void the_requester_cannot_drop_a_node_or_change_the_name(void **state)
{
	made.request.node_count = 1;
	encode_request();
	assert_int_equal(check_sealed(&app), EXIT_CHECK);
	make_receipt(state);
	made.request.name_digest[0] ^= 1;
	encode_request();
	assert_int_equal(check_sealed(&app), EXIT_CHECK);
}

static void only_the_named_party_can_sign(void **state)
{
	(void)state;
	assert_int_equal(check_sealed(&eu), EXIT_CHECK);
	confirm(1, &eu);
	confirm(0, &us);
	assert_int_equal(check_sealed(&app), EXIT_CHECK);
	confirm(0, &eu);
	confirm(1, &impostor);
	assert_int_equal(check_sealed(&app), EXIT_CHECK);
}

static int set_up(void **state)
{
	(void)state;
	cast_begin(&cast);
	/* A trusted CA, but of another region. */
	leaf_write(&cast.eu, "impostor", &(struct leaf_form){ .names = "DNS:n1.a.us-east-1.us.place.acme" });
	load(&app, "app");
	load(&eu, "eu-n1");
	load(&us, "us-n1");
	load(&impostor, "impostor");
	errors_silence();
	return 0;
}

static int tear_down(void **state)
{
	struct leaf *leaves[] = { &app, &eu, &us, &impostor };

	(void)state;
	for (unsigned i = 0; i < 4; i++) {
		X509_free(leaves[i]->certificate);
		EVP_PKEY_free(leaves[i]->key);
	}
	cast_end(&cast);
	return 0;
}

static void a_requester_cannot_hide_a_feed(void **state)
{
	uint8_t entries[2][64];
	struct packer packer;

	(void)state;
	char *text = receipt_render(&made, bytes_text("evidence"));
	assert_null(strstr(text, "feeds")); /* As in earlier releases. */
	free(text);
	for (uint32_t i = 0; i < 2; i++) {
		pack_init(&packer, entries[i], sizeof(entries[i]));
		erase_feed_encode(&(struct erase_feed){ 7, bytes_text("search"), .kept_until_us = i }, &packer);
		confirm_with(i, i == 0 ? &eu : &us, pack_result(&packer));
	}
	assert_int_equal(check_sealed(&app), EXIT_OK);
	text = receipt_render(&made, bytes_text("evidence"));
	assert_non_null(strstr(text, "\"acknowledged\": false"));
	assert_null(strstr(text, "\"acknowledged\": true"));
	free(text);
	made.outcomes[1].confirmation.feeds.size = 0;
	assert_int_equal(check_sealed(&app), EXIT_CHECK);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup(every_changed_byte_of_the_evidence_fails, make_receipt),
		cmocka_unit_test_setup(every_changed_field_fails, make_receipt),
		cmocka_unit_test_setup(a_missing_confirmation_is_reported, make_receipt),
		cmocka_unit_test_setup(the_requester_cannot_drop_a_node_or_change_the_name, make_receipt),
		cmocka_unit_test_setup(only_the_named_party_can_sign, make_receipt),
		cmocka_unit_test_setup(a_requester_cannot_hide_a_feed, make_receipt),
	};
	return cmocka_run_group_tests(tests, set_up, tear_down);
}
