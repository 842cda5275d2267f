/* tools/cmd_rotate.c: domctl cert rotate-ca: the steps by which an authority's key is replaced, and who still hangs on
 * the old one: by the map, which nodes; by what the nodes say, which of them have heard of the new one, and how many
 * connections with old certificates stand. */
#include <stdio.h>
#include <string.h>

#include "tools/admin/change_region.h"
#include "tools/cli/errors.h"
#include "tools/cli/output.h"
#include "tools/cli/session.h"
#include "wire/certificate.h"

enum { STATUS_TIMEOUT_MS = 3000 };

/* --- what hangs on the old one ----------------------------------------------------------------------- */

struct rotation {
	const struct cluster_map *map;
	const struct map_region *region; /* NULL: the administrators' */
	const struct map_successor *successor;
	unsigned old_nodes, unaware, connections;
	json_t *items;
};

/* "old", "new"; "current" while there is one; "out": of none that counts; NULL: the node needs none of this authority.
 */
static const char *certificate_of(const struct rotation *rotation, const struct map_node *node)
{
	const struct map_region *region = rotation->region;

	if (region == NULL || &rotation->map->regions[node->region] != region)
		return NULL;
	if (memcmp(node->issuer_spki_sha256, region->spki_sha256, sizeof(region->spki_sha256)) == 0)
		return rotation->successor->since_epoch != 0 ? "old" : "current";
	return map_authority_counts(rotation->map, region, node->issuer_spki_sha256) ? "new" : "out";
}

static uint64_t old_connections(const struct rotation *rotation, const json_t *status)
{
	const char *name = rotation->region == NULL ? "" : rotation->region->name;
	const json_t *one;
	size_t at;

	json_array_foreach(json_object_get(status, "old_authorities"), at, one)
	{
		if (strcmp(field_text(one, "region"), name) == 0)
			return field_u64(one, "connections");
	}
	return 0;
}

static void add_node(struct rotation *rotation, const struct map_node *node, const struct node_status *said)
{
	const char *certificate = certificate_of(rotation, node);
	bool aware = said->json != NULL && field_u64(said->json, "map_epoch") >= rotation->successor->since_epoch;
	uint64_t connections = old_connections(rotation, said->json);
	json_t *item = json_object();

	set(item, "node", json_id(node->id));
	set(item, "place", json_string(node->place.text));
	set(item, "certificate", certificate == NULL ? json_null() : json_string(certificate));
	set(item, "knows_new", said->json == NULL ? json_null() : json_boolean(aware));
	set(item, "old_connections", said->json == NULL ? json_null() : json_integer((json_int_t)connections));
	json_array_append_new(rotation->items, item);
	rotation->old_nodes += certificate != NULL && strcmp(certificate, "old") == 0;
	rotation->unaware += !aware;
	rotation->connections += (unsigned)connections;
}

/* The first thing to do, in the order in which it is done. */
static const char *next_step(const struct rotation *rotation)
{
	if (rotation->unaware > 0)
		return "wait until every node knows the new CA; drain and decommission any failed node";
	if (rotation->old_nodes > 0)
		return "issue new certificates to the remaining nodes and reload them: domctl cert create-node";
	if (rotation->connections > 0)
		return rotation->region == NULL ? "administrators still use old certificates: domctl cert create-admin"
						: "clients still use old certificates: domctl cert create-client";
	return "the old CA is no longer in use: domctl cert rotate-ca finish";
}

static int show(struct session *session, const struct map_region *region)
{
	static const struct column columns[] = { { .title = "NODE", .field = "node", .right = true },
		{ .title = "PLACE", .field = "place" }, { .title = "CERTIFICATE", .field = "certificate" },
		{ .title = "KNOWS NEW", .field = "knows_new" },
		{ .title = "OLD CONNECTIONS", .field = "old_connections", .right = true }, { 0 } };
	static struct statuses statuses;
	const struct invocation *invocation = session->invocation;
	struct rotation rotation = { .map = session->map,
		.region = region,
		.successor = region == NULL ? &session->map->admin_successor : &region->successor,
		.items = json_array() };

	session_statuses(session, STATUS_TIMEOUT_MS, &statuses);
	for (uint32_t i = 0; i < statuses.count; i++) {
		const struct map_node *node = map_node_find(session->map, statuses.at[i].node);

		if (node != NULL && node->state != NODE_GONE)
			add_node(&rotation, node, &statuses.at[i]);
	}
	statuses_free(&statuses);
	output_items(invocation, "AuthorityRotation", session_cluster(session), rotation.items, columns, "node");
	if (rotation.successor->since_epoch == 0) {
		fprintf(stderr, "no CA rotation is in progress\n");
		return EXIT_OK;
	}
	if (rotation.unaware + rotation.old_nodes + rotation.connections > 0)
		return fail(invocation, "DOM-S007", "the old CA is still in use", next_step(&rotation),
			"%u nodes have old certificates, %u do not know the new CA, %u connections use the old CA",
			rotation.old_nodes, rotation.unaware, rotation.connections);
	fprintf(stderr, "%s\n", next_step(&rotation));
	return EXIT_OK;
}

/* --- steps ------------------------------------------------------------------------------------------- */

static int load_authority(const struct invocation *invocation, struct map_authority *authority)
{
	const char *path = flag_text(invocation, "ca");

	if (path == NULL)
		return fail(invocation, "DOM-U003", "no new CA given",
			"create one with `domctl cert create-ca` and pass its certificate as --ca FILE", NULL);
	return authority_load(invocation, path, authority->ca_der, &authority->ca_size);
}

/* Who names the region shuts out its nodes too. */
static int confirmed(const struct invocation *invocation, const struct map_region *region, bool *forced)
{
	const char *given = invocation->confirm;

	*forced = given != NULL;
	if (given == NULL ||
		(region != NULL && (strcmp(given, region->name) == 0 || strcmp(given, region->site.place.text) == 0)))
		return EXIT_OK;
	return fail(invocation, "DOM-A001", "--confirm does not match the region's name",
		region == NULL ? "remove --confirm: nodes do not use the admin CA"
			       : "pass --confirm with the region's name to lock out nodes that are not ready",
		"%s", given);
}

/* The key that counts when the step is done; all 0: there is nothing to end. */
static const uint8_t *stays(const struct cluster_map *map, const struct map_region *region, uint8_t step)
{
	if (step == AUTHORITY_FINISH)
		return region == NULL ? map->admin_successor.authority.spki_sha256
				      : region->successor.authority.spki_sha256;
	return region == NULL ? map->admin.spki_sha256 : region->spki_sha256;
}

static int change_authority(struct session *session, const struct map_region *region, uint8_t step, const char *what)
{
	static struct change change;
	const struct invocation *invocation = session->invocation;
	struct change_answer answer;
	char refused[64];
	int code = EXIT_OK;

	memset(&change, 0, sizeof(change));
	change.kind = CHANGE_AUTHORITY;
	change.rotation.step = step;
	if (region != NULL)
		snprintf(change.rotation.region, sizeof(change.rotation.region), "%s", region->name);
	if (step == AUTHORITY_START) {
		code = load_authority(invocation, &change.rotation.authority);
	} else {
		memcpy(change.rotation.authority.spki_sha256, stays(session->map, region, step),
			sizeof(change.rotation.authority.spki_sha256));
		code = confirmed(invocation, region, &change.rotation.forced);
	}
	snprintf(refused, sizeof(refused), "%s is refused", what);
	if (code == EXIT_OK)
		code = session_change(session, &change, refused, &answer);
	return code == EXIT_OK ? session_report_change(session, what, &answer) : code;
}

int run_cert_rotate_ca(const struct invocation *invocation)
{
	static const struct {
		const char *word, *what;
		uint8_t step; /* enum authority_step; 0: status */
	} steps[] = { { "start", "rotate-ca start", AUTHORITY_START }, { "status", "rotate-ca status", 0 },
		{ "finish", "rotate-ca finish", AUTHORITY_FINISH },
		{ "cancel", "rotate-ca cancel", AUTHORITY_CANCEL } };
	const char *name = flag_text(invocation, "region");
	const struct map_region *region = NULL;
	struct session session;
	unsigned at = 0;
	int code;

	while (at < 4 && strcmp(invocation->arguments[0], steps[at].word) != 0)
		at++;
	if (at == 4)
		return fail(invocation, "DOM-U004", "unknown rotation step", "use start, status, finish or cancel",
			"%s", invocation->arguments[0]);
	if ((name != NULL) == flag_given(invocation, "admin"))
		return fail(invocation, "DOM-U003", "specify which CA to rotate",
			"pass either --region REGION or --admin", NULL);
	code = session_open_with_map(&session, invocation, AS_ADMIN);
	if (code == EXIT_OK && name != NULL && (region = session_region(&session, name)) == NULL)
		code = EXIT_NOT_FOUND;
	if (code == EXIT_OK)
		code = steps[at].step == 0 ? show(&session, region)
					   : change_authority(&session, region, steps[at].step, steps[at].what);
	session_close(&session);
	return code;
}
