/* Which CAs of a hierarchy vouch for a certificate. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/unit/wire/authority.h"
#include "wire/trust.h"

#define PARIS	 "critical,permitted;DNS:paris.fr.eu.place.acme"
#define NODE	 "DNS:n1.a.paris.fr.eu.place.acme"
#define CLIENT	 "DNS:app.client.paris.fr.eu.place.acme"
#define CAS(...) ((const struct authority *const[]){ __VA_ARGS__, NULL })

static struct authority root, france, paris, sibling, sub_ca, admin, expired;

/* No path length limit, so that only the rules under test stop a sub-CA. */
static struct authority intermediate(
	const struct authority *parent, const char *name, const char *constraints, long lifetime_s)
{
	struct authority ca = { .key = EVP_EC_gen("P-256") };
	ca.certificate = certificate_begin(ca.key, name, parent->certificate, -3600, lifetime_s);
	add_extension(ca.certificate, parent->certificate, NID_basic_constraints, "critical,CA:TRUE");
	add_extension(ca.certificate, parent->certificate, NID_key_usage, "critical,keyCertSign,cRLSign");
	add_extension(ca.certificate, parent->certificate, NID_name_constraints, constraints);
	X509_sign(ca.certificate, parent->key, EVP_sha256());
	return ca;
}

static int set_up(void **state)
{
	(void)state;
	authority_begin();
	root = authority_new("root", NULL);
	france = intermediate(&root, "france", "critical,permitted;DNS:fr.eu.place.acme", 3600);
	paris = intermediate(&root, "paris", PARIS ",permitted;DNS:example.net", 3600);
	sibling = intermediate(&root, "sibling", PARIS, 3600);
	sub_ca = intermediate(&paris, "sub", PARIS, 3600);
	admin = intermediate(&root, "admin", "critical,permitted;DNS:admin.acme", 3600);
	expired = intermediate(&root, "expired", PARIS, -60);
	return 0;
}

static int tear_down(void **state)
{
	struct authority *all[] = { &root, &france, &paris, &sibling, &sub_ca, &admin, &expired };
	(void)state;
	for (size_t i = 0; i < sizeof(all) / sizeof(all[0]); i++)
		authority_free(all[i]);
	authority_end();
	return 0;
}

static X509_STORE *store_of(const struct authority *const *cas)
{
	X509_STORE *store = X509_STORE_new();
	for (; *cas; cas++)
		assert_int_equal(X509_STORE_add_cert(store, (*cas)->certificate), 1);
	return store;
}

/* Returns the X509_V code. The peer sends its issuer and the root. */
static int verify(const struct authority *issuer, const char *names, const struct authority *const *trusted)
{
	leaf_write(issuer, "leaf", &(struct leaf_form){ .names = names });
	X509 *leaf = certificate_load(authority_path("leaf", ".crt"));
	X509_STORE *store = store_of(trusted);
	X509_STORE_CTX *check = X509_STORE_CTX_new();
	STACK_OF(X509) *sent = sk_X509_new_null();
	sk_X509_push(sent, issuer->certificate);
	sk_X509_push(sent, root.certificate);
	assert_int_equal(X509_STORE_CTX_init(check, store, leaf, sent), 1);
	bool accepted = trust_verify(check);
	int error = X509_STORE_CTX_get_error(check);
	assert_int_equal(accepted, error == X509_V_OK);
	X509_STORE_CTX_free(check);
	sk_X509_free(sent);
	X509_STORE_free(store);
	X509_free(leaf);
	return error;
}

static void an_intermediate_is_an_anchor(void **state)
{
	(void)state;
	assert_int_equal(verify(&paris, NODE, CAS(&paris)), X509_V_OK);
	assert_int_equal(verify(&paris, NODE, CAS(&root, &paris)), X509_V_OK);
	assert_int_equal(verify(&paris, CLIENT, CAS(&paris)), X509_V_OK);
	assert_int_equal(verify(&paris, "DNS:app.client.a.paris.fr.eu.place.acme", CAS(&paris)), X509_V_OK);
	assert_int_equal(verify(&paris, "DNS:n1.example.net,IP:192.0.2.1," NODE, CAS(&paris)), X509_V_OK);
}

static void an_anchor_keeps_its_constraint_and_expiry(void **state)
{
	(void)state;
	assert_int_equal(verify(&paris, "DNS:n1.a.lyon.fr.eu.place.acme", CAS(&paris)), X509_V_ERR_PERMITTED_VIOLATION);
	assert_int_equal(verify(&paris, "DNS:ops.admin.acme", CAS(&paris)), X509_V_ERR_PERMITTED_VIOLATION);
	assert_int_equal(verify(&paris, NODE ",DNS:n1.example.org", CAS(&paris)), X509_V_ERR_PERMITTED_VIOLATION);
	assert_int_equal(verify(&expired, NODE, CAS(&expired)), X509_V_ERR_CERT_HAS_EXPIRED);
}

static void relatives_of_an_anchor_are_not_trusted(void **state)
{
	(void)state;
	assert_int_not_equal(verify(&root, NODE, CAS(&paris)), X509_V_OK);
	assert_int_not_equal(verify(&sibling, NODE, CAS(&paris)), X509_V_OK);
	assert_int_equal(verify(&root, NODE, CAS(&root, &paris)), X509_V_ERR_CERT_REJECTED);
	assert_int_equal(verify(&root, CLIENT, CAS(&root, &paris)), X509_V_ERR_CERT_REJECTED);
	assert_int_equal(verify(&france, NODE, CAS(&france, &paris)), X509_V_ERR_CERT_REJECTED);
	assert_int_equal(verify(&sibling, NODE, CAS(&root, &paris)), X509_V_ERR_CERT_UNTRUSTED);
	assert_int_equal(verify(&sub_ca, NODE, CAS(&paris)), X509_V_ERR_CERT_UNTRUSTED);
}

static bool may_initialize(const struct authority *issuer, const struct authority *const *trusted)
{
	const struct certificate_name name = { .role = CERTIFICATE_ADMIN, .name = "ops", .cluster = "acme" };
	X509_STORE *store = store_of(trusted);
	uint8_t key[32];
	const char *why;
	assert_int_equal(certificate_spki_sha256(issuer->certificate, key), STATUS_OK);
	bool allowed = trust_admin_issuer(store, key, &name, &why);
	X509_STORE_free(store);
	return allowed;
}

static void only_the_admin_ca_initializes_a_cluster(void **state)
{
	(void)state;
	assert_true(may_initialize(&admin, CAS(&root, &paris, &admin)));
	assert_false(may_initialize(&root, CAS(&root, &paris, &admin)));
	assert_false(may_initialize(&paris, CAS(&root, &paris, &admin)));
	assert_false(may_initialize(&admin, CAS(&root, &paris)));
	assert_true(may_initialize(&root, CAS(&root))); /* As released: no intermediates are involved. */
}

static bool may_be_pinned(const char *constraints)
{
	const char *why;
	struct authority ca = intermediate(&root, "candidate", constraints, 3600);
	enum status status = certificate_check_region_ca(ca.certificate, "eu/fr/paris", "acme", &why);
	authority_free(&ca);
	return status == STATUS_OK;
}

static void a_constraint_may_add_hosts_but_no_places(void **state)
{
	(void)state;
	assert_true(may_be_pinned(PARIS));
	assert_true(may_be_pinned(PARIS ",permitted;DNS:.example.net,permitted;DNS:db.acme"));
	assert_true(may_be_pinned(PARIS ",permitted;IP:10.0.0.0/255.0.0.0,excluded;IP:10.1.0.0/255.255.0.0"));
	assert_false(may_be_pinned("critical,permitted;DNS:example.net"));
	assert_false(may_be_pinned("critical,permitted;IP:10.0.0.0/255.0.0.0"));
	assert_false(may_be_pinned(PARIS ",permitted;DNS:acme"));
	assert_false(may_be_pinned(PARIS ",permitted;DNS:.ACME"));
	assert_false(may_be_pinned(PARIS ",permitted;DNS:."));
	assert_false(may_be_pinned(PARIS ",permitted;DNS:place.acme"));
	assert_false(may_be_pinned(PARIS ",permitted;DNS:.Admin.acme"));
	assert_false(may_be_pinned(PARIS ",permitted;DNS:lyon.fr.eu.PLACE.acme"));
	assert_false(may_be_pinned(PARIS ",permitted;DNS:paris.fr.eu.place.other"));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(an_intermediate_is_an_anchor),
		cmocka_unit_test(an_anchor_keeps_its_constraint_and_expiry),
		cmocka_unit_test(relatives_of_an_anchor_are_not_trusted),
		cmocka_unit_test(only_the_admin_ca_initializes_a_cluster),
		cmocka_unit_test(a_constraint_may_add_hosts_but_no_places),
	};
	return cmocka_run_group_tests(tests, set_up, tear_down);
}
