/* Which CRLs a node accepts from a peer or a region operator. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "server/daemon/certificates.h"
#include "server/daemon/crl_exchange.h"
#include "tests/unit/server/impostor.h"
#include "wire/crl.h"
#include "wire/revocations.h"

#define POINT(name) "critical,fullname:URI:https://ca.invalid/" name

enum { PEER = 99 };

static dom_client *admin;

static int set_up_cluster(void **state)
{
	const int result = set_up(state);

	admin = administrator();
	begin_cluster(admin);
	return result;
}

static int tear_down_cluster(void **state)
{
	dom_close(admin);
	return tear_down(state);
}

/* Returns how many certificates the node then takes for revoked. `publisher` is NULL for a peer. */
static unsigned deliver(const struct authority *issuer, struct list_form form, const struct peer_identity *publisher)
{
	struct message message = { .kind = MESSAGE_ADMIN };
	struct revocations *file;
	const char *why;
	struct crl crl;

	list_write(issuer, "given", "w", &form);
	assert_int_equal(revocations_read(authority_path("given", ".pem"), &file, &why), STATUS_OK);
	assert_int_equal(crl_from_list(revocations_at(file, 0), &crl, &why), STATUS_OK);
	message.admin.verb = bytes_text(publisher != NULL ? CRL_VERB_PUBLISH : "crl.give");
	message.admin.body = buffer_bytes(crl.der);
	assert_true(publisher != NULL ? crl_exchange_requested(server->own.crls, UINT32_MAX, publisher, &message)
				      : crl_exchange_from_peer(server->own.crls, PEER, &message));
	crl_free(&crl);
	revocations_unref(file);
	return revocations_count(server->own.revocations);
}

static void only_a_pinned_ca_counts(void **state)
{
	const unsigned before = revocations_count(server->own.revocations);

	(void)state;
	assert_int_equal(deliver(&cast.us, (struct list_form){ .number = 5, .revoked = { "us-n1" } }, NULL), before);
	assert_int_equal(
		deliver(&cast.eu, (struct list_form){ .number = 5, .revoked = { "us-n1" }, .key = cast.us.key }, NULL),
		before);
}

static void an_older_crl_changes_nothing(void **state)
{
	const unsigned before = revocations_count(server->own.revocations);

	(void)state;
	assert_int_equal(
		deliver(&cast.eu, (struct list_form){ .number = 10, .revoked = { "us-n1" } }, NULL), before + 1);
	assert_int_equal(deliver(&cast.eu, (struct list_form){ .number = 9 }, NULL), before + 1);
	assert_int_equal(deliver(&cast.eu, (struct list_form){ .number = 11 }, NULL), before);
}

static void an_operator_is_confined_to_its_region(void **state)
{
	struct peer_identity who = { .role = PEER_CLIENT, .name = "app" };
	const struct list_form form = { .number = 20, .revoked = { "us-n1" } };
	const unsigned before = revocations_count(server->own.revocations);

	(void)state;
	add_region(admin);
	assert_true(place_parse("eu/ie/eu-west-1", &who.place, NULL));
	assert_int_equal(deliver(&cast.eu, form, &who), before);
	snprintf(who.name, sizeof(who.name), "anna.operator");
	assert_int_equal(deliver(&cast.us, form, &who), before);
	assert_int_equal(deliver(&cast.admin, form, &who), before);
	assert_int_equal(deliver(&cast.eu, form, &who), before + 1);
}

/* Each partition was published on a node that did not have the other. */
static void partitions_from_peers_are_all_enforced(void **state)
{
	(void)state;
	for (long order = 0; order < 2; order++) {
		const long number = 30 + 10 * order;
		const unsigned before = deliver(&cast.eu, (struct list_form){ .number = number }, NULL);
		const struct list_form parts[] = {
			{ .number = number + 1, .revoked = { "us-n1" }, .extension = POINT("a") },
			{ .number = number + 2, .revoked = { "ops" }, .extension = POINT("b") },
		};
		const struct list_form renewed = { .number = number + 3, .extension = POINT("b") };

		assert_int_equal(deliver(&cast.eu, parts[order], NULL), before + 1);
		assert_int_equal(deliver(&cast.eu, parts[1 - order], NULL), before + 2);
		assert_int_equal(deliver(&cast.eu, renewed, NULL), before + 1);
		assert_int_equal(deliver(&cast.eu, (struct list_form){ .number = number + 4 }, NULL), before);
		assert_int_equal(deliver(&cast.eu, parts[0], NULL), before);
	}
}

/* Starts a rotation of eu-west-1 to a CA with the name and key identifier of `model`, and perhaps its public key. */
static enum dom_status rotate_to_twin(const struct authority *model, bool same_key, struct authority *twin)
{
	static struct change change = {
		.kind = CHANGE_AUTHORITY, .rotation.step = AUTHORITY_START, .rotation.region = "eu-west-1"
	};

	*twin = authority_new("twin", "critical,permitted;DNS:eu-west-1.ie.eu.place.acme");
	X509_set_subject_name(twin->certificate, X509_get_subject_name(model->certificate));
	X509_set_issuer_name(twin->certificate, X509_get_subject_name(model->certificate));
	X509_add1_ext_i2d(twin->certificate, NID_subject_key_identifier,
		(void *)X509_get0_subject_key_id(model->certificate), 0, X509V3_ADD_REPLACE);
	if (same_key)
		X509_set_pubkey(twin->certificate, model->key);
	X509_sign(twin->certificate, twin->key, EVP_sha256());
	pin(twin, change.rotation.authority.ca_der, &change.rotation.authority.ca_size);
	return outcome(client_change(admin, &change, 5000));
}

static void a_ca_cannot_pose_as_another(void **state)
{
	const unsigned before = revocations_count(server->own.revocations);
	struct authority twin;

	(void)state;
	for (unsigned same_key = 0; same_key < 2; same_key++) {
		assert_int_equal(rotate_to_twin(&cast.us, same_key, &twin), DOM_INVALID);
		authority_free(&twin);
	}
	/* Meta does not have the first admin CA's certificate, so here the node must protect it. */
	assert_int_equal(rotate_to_twin(&cast.admin, false, &twin), DOM_OK);
	certificates_map_changed(server, node_map(server->node));
	assert_int_equal(deliver(&twin, (struct list_form){ .number = 1, .revoked = { "ops" } }, NULL), before);
	authority_free(&twin);
	struct guest guest = { 0 };
	guest_begin(&guest, "ops", TLS_ALPN_CLIENT);
	UNTIL(guest.hello || guest.closed);
	assert_true(guest.hello);
	guest_end(&guest);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(only_a_pinned_ca_counts),
		cmocka_unit_test(an_older_crl_changes_nothing),
		cmocka_unit_test(an_operator_is_confined_to_its_region),
		cmocka_unit_test(partitions_from_peers_are_all_enforced),
		cmocka_unit_test(a_ca_cannot_pose_as_another),
	};
	return cmocka_run_group_tests(tests, set_up_cluster, tear_down_cluster);
}
