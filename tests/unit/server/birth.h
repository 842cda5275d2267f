/* tests/unit/server/birth.h: the server of shell.h as the first node of a cluster, begun by an administrator, and what
 * it takes to ask a client on its own loop. After cmocka.h. */
#ifndef DOMICILE_TESTS_BIRTH_H
#define DOMICILE_TESTS_BIRTH_H

#include "client/admin.h"
#include "tests/unit/server/shell.h"

static inline dom_bytes text(const char *text)
{
	return (dom_bytes){ text, strlen(text) };
}

static inline void on_done(dom_call *call, void *arg)
{
	(void)call;
	*(bool *)arg = true;
}

/* The call, ended. */
static inline dom_call *wait_for(dom_call *call)
{
	bool done = false;
	assert_non_null(call);
	dom_call_on_done(call, on_done, &done);
	UNTIL(done);
	return call;
}

static inline enum dom_status outcome(dom_call *call)
{
	enum dom_status status = dom_call_status(wait_for(call));
	if (status != DOM_OK)
		print_message("%s: %s\n", dom_status_name(status), dom_call_message(call));
	dom_call_free(call);
	return status;
}

static inline dom_client *administrator(void)
{
	char certificate[200], key[200], cas[200];
	dom_client *client;
	snprintf(certificate, sizeof(certificate), "%s", authority_path("ops", ".crt"));
	snprintf(key, sizeof(key), "%s", authority_path("ops", ".key"));
	snprintf(cas, sizeof(cas), "%s", authority_path("cas", ".pem"));
	dom_connect_options options = { .size = sizeof(options),
		.endpoints = address,
		.cert_file = certificate,
		.key_file = key,
		.ca_file = cas,
		.base = server->base };
	assert_int_equal(dom_connect(&options, &client), DOM_OK);
	return client;
}

static inline void begin_cluster(dom_client *admin)
{
	static struct change change = { .kind = CHANGE_INIT, .init.name = "acme" };
	static uint8_t body[16384];
	struct packer packer;
	const char *why;
	unsigned char *der = change.init.region.ca_der;
	assert_true(place_parse("eu/ie/eu-west-1", &change.init.region.site.place, &why));
	strcpy(change.init.region.name, "eu-west-1");
	change.init.region.ca_size = (uint32_t)i2d_X509(cast.eu.certificate, &der);
	assert_int_equal(certificate_spki_sha256(cast.eu.certificate, change.init.region.spki_sha256), STATUS_OK);
	pack_init(&packer, body, sizeof(body));
	change_encode(&change, &packer);
	assert_int_equal(
		outcome(client_admin(admin, ADMIN_ANY_NODE, "cluster.init", pack_result(&packer), 5000)), DOM_OK);
}

#endif
