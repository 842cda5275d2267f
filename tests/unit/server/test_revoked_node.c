/* A node is revoked to which others have connections: the server of its own, and the server's own client, which asks
 * there for whoever uses the server's other doors. Both leave it at once. All on the server's loop. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "server/daemon/own_client.h"
#include "tests/unit/server/impostor.h"

/* Of each authority that has one there, and one that names the node. */
static void name_in_list(const char *leaf)
{
	list_write(&cast.eu, "next", "w", &(struct list_form){ .number = 2 });
	list_write(&cast.us, "next", "a", &(struct list_form){ .number = 2, .revoked = { leaf } });
	assert_int_equal(rename(authority_path("next", ".pem"), authority_path("crl", ".pem")), 0);
	event_active(server->own.watch, EV_TIMEOUT, 0);
}

static void who_is_revoked_is_left_by_all(void **state)
{
	(void)state;
	char where[64];
	dom_client *admin = administrator();
	begin_cluster(admin);
	add_region(admin);
	struct evconnlistener *listener = listen_as("us-n1", where);
	join_by("us-n1", where);
	UNTIL(impostors[0].hello);
	assert_int_equal(own_client_new(server, &server->own_client), STATUS_OK);
	own_client_map_changed(server->own_client);
	dom_client *own = own_client_handle(server->own_client);
	dom_call *asked = client_admin(own, impostors_id(), "node.status", bytes_text(""), 20000);
	UNTIL(impostors[1].hello);
	name_in_list("us-n1");
	UNTIL(impostors[0].closed && impostors[1].closed);
	dom_call_free(asked);
	dom_close(admin);
	evconnlistener_free(listener);
	for (unsigned i = 0; i < 2; i++)
		guest_end(&impostors[i]);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(who_is_revoked_is_left_by_all),
	};
	return cmocka_run_group_tests(tests, set_up, tear_down);
}
