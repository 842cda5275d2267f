/* A node that is dialled, by another one and by a client, shows a good certificate and then says nothing until the
 * authority that signed it has been replaced: by then its word counts for nothing. All on the server's loop. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <unistd.h>

#include "tests/unit/server/impostor.h"

static void replace_authority(dom_client *admin)
{
	static struct change change = {
		.kind = CHANGE_AUTHORITY, .rotation.region = "us-east-1", .rotation.step = AUTHORITY_START
	};
	struct authority next = authority_new("ca-us-next", "critical,permitted;DNS:us-east-1.us.place.acme");
	pin(&next, change.rotation.authority.ca_der, &change.rotation.authority.ca_size);
	assert_int_equal(outcome(client_change(admin, &change, 5000)), DOM_OK);
	change.rotation.authority = (struct map_authority){ 0 };
	assert_int_equal(certificate_spki_sha256(next.certificate, change.rotation.authority.spki_sha256),
		STATUS_OK); /* it stays */
	change.rotation.step = AUTHORITY_FINISH;
	change.rotation.forced = true; /* the old key is stolen */
	assert_int_equal(outcome(client_change(admin, &change, 5000)), DOM_OK);
	authority_free(&next);
}

/* It has something to ask there, whatever. */
static dom_client *client_that_dialled_it(dom_call **asked)
{
	char certificate[200], key[200], cas[200];
	dom_client *client;
	snprintf(certificate, sizeof(certificate), "%s", authority_path("app", ".crt"));
	snprintf(key, sizeof(key), "%s", authority_path("app", ".key"));
	snprintf(cas, sizeof(cas), "%s", authority_path("cas", ".pem"));
	dom_connect_options options = { .size = sizeof(options),
		.endpoints = address,
		.cert_file = certificate,
		.key_file = key,
		.ca_file = cas,
		.base = server->base };
	assert_int_equal(dom_connect(&options, &client), DOM_OK);
	*asked = client_admin(client, impostors_id(), "node.status", bytes_text(""), 20000);
	UNTIL(impostors[1].hello);
	return client;
}

static void who_says_hello_late_is_judged_by_the_map_of_then(void **state)
{
	(void)state;
	struct message hello = { .kind = MESSAGE_HELLO };
	char where[64];
	dom_client *admin = administrator();
	begin_cluster(admin);
	add_region(admin);
	struct evconnlistener *listener = listen_as("us-n1", where);
	join_by("us-n1", where);
	UNTIL(impostors[0].hello); /* the server's: the certificate was good */
	dom_call *asked;
	dom_client *client = client_that_dialled_it(&asked);
	replace_authority(admin);
	UNTIL(!server->map_changed);
	hello.hello.features = feature_range_own;
	hello.hello.node = impostors_id();
	if (!impostors[0].closed)
		assert_int_equal(connection_send(impostors[0].connection, &hello), STATUS_OK);
	UNTIL(impostors[0].closed);
	usleep(100 * 1000); /* After a refusal, a client fetches a map only if its last fetch is this old. */
	assert_int_equal(outcome(dom_get(client, text("unbound"), NULL)), DOM_RESIDENCY_REFUSED); /* asks for a map */
	UNTIL(impostors[1].closed); /* nothing that it could wait for comes any more */
	assert_int_not_equal(outcome(asked), DOM_OK);
	dom_close(client);
	dom_close(admin);
	evconnlistener_free(listener);
	for (unsigned i = 0; i < 2; i++)
		guest_end(&impostors[i]);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(who_says_hello_late_is_judged_by_the_map_of_then),
	};
	return cmocka_run_group_tests(tests, set_up, tear_down);
}
