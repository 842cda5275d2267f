/* Decides what `cluster up` waits for, and for how long. See up.h. */
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/time_units.h"
#include "client/view/conditions.h"
#include "client/view/json.h"
#include "client/view/states.h"
#include "tools/cli/errors.h"
#include "tools/topology/up.h"
#include "wire/message.h"

enum { STATUS_TIMEOUT_MS = 3000 };
enum { FAULT_GRACE_MS = 5000 }; /* A node that is still faulty after this long is not merely restarting. */
enum { DNS_GRACE_MS = 45000 };	/* A cache may go on denying a new node's name; on Kubernetes for 30 s. */

static void pause_for(struct up *up, const char *reason)
{
	if (strcmp(up->waiting_for, reason) != 0)
		deployment_progress(up->deployment, "waiting: %s", reason);
	snprintf(up->waiting_for, sizeof(up->waiting_for), "%s", reason);
	wait_pause(&up->wait);
}

int up_keep_waiting(struct up *up, const char *reason)
{
	if (wait_expired(&up->wait))
		return fail(&up->admin, "DOM-Q003", "the cluster is not up yet",
			"check that the nodes are running and read their logs, then run this command again", "%s",
			reason);
	pause_for(up, reason);
	return EXIT_OK;
}

/* Completes "node NAME ...". NULL if the node is healthy. */
static const char *fault_of(const struct cluster_map *map, const struct node_status *status)
{
	const json_t *conditions = json_object_get(status->json, "conditions");

	if (map_node_fenced(map, status->node))
		return "is fenced";
	if (node_health_of(status) != NODE_HEALTH_ALIVE)
		return node_health_phrase(node_health_of(status));
	for (size_t i = 0; i < json_array_size(conditions); i++) {
		const struct condition_info *info = condition_lookup(field_text(json_array_get(conditions, i), "name"));

		if (info->degrades)
			return info->phrase;
	}
	return NULL;
}

void up_survey(struct up *up)
{
	const struct cluster_map *map = up->session.map;
	const uint64_t asked_ns = clock_boot_ns();
	struct outage outage = { 0 };
	struct text faults;

	statuses_free(&up->statuses);
	session_statuses(&up->session, STATUS_TIMEOUT_MS, &up->statuses);
	text_init(&faults, up->faults, sizeof(up->faults));
	for (uint32_t i = 0; i < map->node_count; i++) {
		const char *fault = fault_of(map, &up->statuses.at[i]);
		char clause[REASON_SIZE];

		if (!up_node_is_reachable(up, &map->nodes[i]))
			outage_mark(&outage, map, map->nodes[i].id, NODE_FAULT_UNREACHABLE);
		if (fault == NULL)
			continue;
		snprintf(clause, sizeof(clause), "%snode %s in region %s %s", faults.size > 0 ? ", " : "",
			map_node_name(map, map->nodes[i].id), map->regions[map->nodes[i].region].name, fault);
		text_add(&faults, clause);
	}
	up->meta_is_down = statuses_leader(&up->statuses, META_GROUP) == 0 &&
			   outage_breaks_quorum(&outage, map, (struct outage_group){ 0 });
	if (faults.size == 0)
		up->faulty_since_ns = 0;
	else if (up->faulty_since_ns == 0)
		up->faulty_since_ns = asked_ns;
}

bool up_node_is_reachable(const struct up *up, const struct map_node *node)
{
	return node != NULL && node_health_of(statuses_node(&up->statuses, node->id)) == NODE_HEALTH_ALIVE;
}

const char *up_endpoint(const struct up *up, const char *region)
{
	const char *first = NULL;

	for (const struct cluster_file_node *node = up->file->nodes; node < up->file->nodes + up->file->node_count;
		node++) {
		if (region != NULL && strcmp(up->file->topology.regions[node->region].name, region) != 0)
			continue;
		if (up_node_is_reachable(up, map_node_by_place(up->session.map, node->place.text)))
			return node->address;
		first = first != NULL ? first : node->address;
	}
	return first != NULL && region != NULL ? first : up->admin.endpoint;
}

const struct map_node *up_unencrypted_node(const struct up *up)
{
	for (uint32_t i = 0; i < up->file->node_count && up->file->encryption; i++) {
		const struct map_node *node = map_node_by_place(up->session.map, up->file->nodes[i].place.text);

		if (node != NULL && !node->encrypts && node->state != NODE_GONE)
			return node;
	}
	return NULL;
}

static bool is_healthy_and_current(const struct up *up, struct health *health)
{
	const struct cluster_map *map = up->session.map;

	health_of(map, &up->statuses, health);
	for (uint32_t i = 0; i < up->statuses.count; i++) {
		if (field_u64(up->statuses.at[i].json, "map_epoch") != map->epoch)
			return false;
	}
	return health->verdict_if_filled == VERDICT_WELL && health->operations == 0 && health->unreported == 0 &&
	       health->meta_voters >= health->meta_voters_wanted;
}

/* Sets up->unsettled. */
static void check_settled(struct up *up)
{
	static struct health health;
	char *reason = up->unsettled;

	up_survey(up);
	reason[0] = '\0';
	for (uint32_t i = 0; i < up->file->node_count; i++) {
		if (map_node_by_place(up->session.map, up->file->nodes[i].place.text) == NULL) {
			snprintf(reason, REASON_SIZE, "node %s has not joined", up->file->nodes[i].place.text);
			return;
		}
	}
	if (up->faults[0] != '\0')
		memcpy(reason, up->faults, REASON_SIZE);
	else if (!is_healthy_and_current(up, &health))
		snprintf(reason, REASON_SIZE, "%s",
			health.verdict_if_filled != VERDICT_WELL ? health.problem : "the cluster is applying changes");
	else if (up_unencrypted_node(up) != NULL)
		snprintf(reason, REASON_SIZE,
			"node %s does not encrypt; install its prepared directory and restart it, or see `domctl "
			"encryption status`",
			up_unencrypted_node(up)->place.text);
}

static bool has_waited_enough(const struct up *up)
{
	uint64_t grace_ms = FAULT_GRACE_MS;

	for (uint32_t i = 0; i < up->statuses.count; i++)
		if (up->statuses.at[i].unresolved)
			grace_ms = DNS_GRACE_MS;
	return wait_expired(&up->wait) ||
	       (up->faulty_since_ns != 0 && clock_boot_ns() - up->faulty_since_ns >= grace_ms * MS_NS);
}

int up_wait_until_settled(struct up *up)
{
	for (;;) {
		int code = session_refresh(&up->session);

		if (code != EXIT_OK)
			return code;
		check_settled(up);
		if (up->unsettled[0] == '\0' || (!up->installing && has_waited_enough(up)))
			return EXIT_OK;
		if (!up->installing)
			pause_for(up, up->unsettled);
		else if ((code = up_keep_waiting(up, up->unsettled)) != EXIT_OK)
			return code;
	}
}
