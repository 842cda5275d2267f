/* What all parts of the daemon share: its clocks, the checks of a new connection's identity, and the report of a failed
 * start. Runs on the event loop, except for server_time(). */
#include "server/daemon/server.h"

#include <event2/event.h>
#include <string.h>

#include "base/clock.h"
#include "server/daemon/notify.h"
#include "server/daemon/server_internal.h"
#include "wire/trust.h"

enum { WALL_NS = 1000 * 1000 };

/* Called for every event, so the wall clock is read at most once a millisecond and extrapolated in between. */
struct node_time server_time(void)
{
	static _Thread_local struct node_time last;
	uint64_t now_ns = clock_boot_ns(), since_ns = now_ns - last.now_ns;
	if (since_ns < WALL_NS)
		return (struct node_time){ now_ns, last.wall_us + since_ns / 1000 };
	last = (struct node_time){ now_ns, clock_wall_us() };
	return last;
}

void server_after(struct server *server)
{
	if (server->after_wanted || !server->after)
		return;
	server->after_wanted = true;
	event_active(server->after, EV_TIMEOUT, 0);
}

/* A node is ready once it listens and, if it belongs to a cluster, has its map. */
void server_notify_state(struct server *server)
{
	if (node_map(server->node)->epoch > 0)
		notify_say(server->notify, NOTIFY_READY, "serving");
	else if (node_id(server->node) != 0)
		notify_say(server->notify, NOTIFY_STARTING, "fetching the cluster map");
	else if (server->config.join_count > 0)
		notify_say(server->notify, NOTIFY_READY, "joining the cluster");
	else
		notify_say(server->notify, NOTIFY_READY, "waiting for `domctl cluster init`");
}

bool server_identity(
	const struct certificate_name *who, const uint8_t issuer_spki_sha256[32], struct peer_identity *identity)
{
	const char *why;
	memset(identity, 0, sizeof(*identity));
	identity->role = who->role == CERTIFICATE_NODE	   ? PEER_NODE
			 : who->role == CERTIFICATE_CLIENT ? PEER_CLIENT
							   : PEER_ADMIN;
	memcpy(identity->name, who->name, sizeof(identity->name));
	memcpy(identity->issuer_spki_sha256, issuer_spki_sha256, 32);
	return who->role == CERTIFICATE_ADMIN || place_parse(who->place, &identity->place, &why);
}

enum status server_admits(struct server *server, const struct certificate_name *who,
	const struct peer_identity *identity, enum tls_alpn alpn, const char **why)
{
	if (strcmp(who->cluster, server->config.cluster) != 0) {
		*why = "the certificate belongs to another cluster";
		return STATUS_DENIED;
	}
	if (alpn == TLS_ALPN_PEER && identity->role != PEER_NODE) {
		*why = "the peer protocol requires a node certificate";
		return STATUS_DENIED;
	}
	if (who->role == CERTIFICATE_ADMIN && node_directory(server->node)->epoch == 0 &&
		!trust_admin_issuer(tls_context_store(server->tls), identity->issuer_spki_sha256, who, why))
		return STATUS_DENIED;
	return node_admits_counted(server_node(server), identity, why);
}

enum status server_check_hello(struct server *server, const struct message_hello *hello, const char **why)
{
	static const uint8_t unknown[16];
	struct message own;
	node_hello(server->node, &own);
	/* A node that was down while the level rose learns the new level here. */
	const uint8_t level =
		hello->feature_level > own.hello.feature_level ? hello->feature_level : own.hello.feature_level;
	if (level != 0 && !feature_range_has(hello->features, level)) {
		*why = feature_refusal(hello->features, level);
		return STATUS_UNSUPPORTED;
	}
	if (level != 0 && !feature_range_has(feature_range_own, level)) {
		*why = "this node is too old for the cluster's feature level: upgrade it to the version that the other "
		       "nodes run";
		return STATUS_UNSUPPORTED;
	}
	if (memcmp(hello->cluster, unknown, 16) == 0 || memcmp(own.hello.cluster, unknown, 16) == 0)
		return STATUS_OK;
	*why = "cluster ID mismatch: the other side belongs to a different cluster with the same name";
	return memcmp(hello->cluster, own.hello.cluster, 16) == 0 ? STATUS_OK : STATUS_CONFLICT;
}

bool server_same_region(const struct server *server, const char *place)
{
	size_t size = strlen(server->region.text);
	return strncmp(place, server->region.text, size) == 0 && (place[size] == '\0' || place[size] == '/');
}

bool server_fail(
	struct server_failure *failure, int exit_code, const char *code, const char *a, const char *b, const char *c)
{
	failure->exit_code = exit_code;
	failure->code = code;
	struct text text;
	text_init(&text, failure->text, sizeof(failure->text));
	text_add(&text, a);
	text_add(&text, b);
	text_add(&text, c);
	return false;
}
