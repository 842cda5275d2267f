/* The severity, explanation and suggested fix of each node condition, shared by domctl and the console. */
#include "client/view/conditions.h"

#include <string.h>

#include "client/view/json.h"

static const struct condition_info known[] = {
	{ "recovering", true, "is recovering",
		"it lost part of its disk state and does not vote until it has caught up from a leader",
		"start the nodes that hold the other replicas, then wait with `domctl cluster wait`" },
	{ "diverged", true, "has a diverged replica",
		"the replica holds committed entries that conflict with the leader's; it keeps them and has stopped "
		"serving",
		"copy the node's data directory for safekeeping, then run `domctl node drain NODE` and replace the "
		"node" },
	{ "clock_skew", true, "has a skewed clock",
		"its clock's offset or rate disagrees with the majority, so it does not lead or use leases",
		"repair time synchronization on the node; check it with `timedatectl`" },
	{ "disk_full", true, "has a full disk", "it cannot store writes and transfers leadership away",
		"enlarge the volume or free space on it, but do not delete files in the data directory" },
	{ "disk_slow", true, "has a slow disk", "its journal syncs are slow, so it transfers leadership away",
		"check the disk for errors and competing I/O; to move the replicas away, run `domctl node drain "
		"NODE`" },
	{ "disk_failing", false, "has a failing disk",
		"it transfers leadership away and delays repairs, and the autopilot drains it if other nodes can take "
		"all its replicas",
		"add a node if none has room, and replace this one; to keep it, fix the disk, then run `domctl node "
		"acknowledge NODE` and `domctl node undrain NODE`" },
	{ "overloaded", false, "is overloaded",
		"writes wait for their turn, and those that cannot finish in time fail as busy, without effect",
		"send fewer writes or add capacity; if no link is full and no disk is slow, the limit is the nodes' "
		"CPU" },
	{ "log_blocked", false, "is dropping log lines", "its standard error is not being read fast enough",
		"check the process that reads the node's log, such as journald or the container runtime" },
	{ "connection_limit", false, "is at its connection limit",
		"new client connections may be refused, and new replicas postponed",
		"close idle clients, or raise the file descriptor limit (LimitNOFILE, `ulimit -n`) and restart the "
		"node" },
	{ "trace_export", false, "cannot export traces", "spans may be lost; requests are not affected",
		"check the trace collector and the trace settings in the node's configuration" },
	{ "backup_target", false, "cannot write to a backup target", "its shards' changes are not being archived",
		"check the target's free space, credentials and network path; see `domctl backup status`" },
	{ "map_rejected", true, "rejects the cluster map",
		"it keeps serving under the last rules that it verified; another node may be compromised",
		"run `domctl rules status`, and see docs/operations/signed-rules.md" },
	{ "key_locked", true, "has a locked encryption key",
		"it does not serve the policies that the key protects; their data is kept",
		"restore the node's access to the key, and it resumes by itself; see `domctl encryption status`" },
	{ "key_unreachable", false, "cannot reach its key service",
		"it serves from memory until `encryption.grace` is over, and then locks the key's policies",
		"restore the key service, and do not restart the node until then; see `domctl encryption status`" },
	{ "key_unused", false, "has an encryption key for an unknown policy",
		"if the name is misspelled, the intended policy is under the node's key instead of its own",
		"create the policy, or correct `encryption.policies` and restart the node" },
	{ "rewrite_overdue", false, "has missed its deadline for encrypting files",
		"some files are still plain text or under an older data key",
		"unlock its keys and free disk space; `domctl encryption status` shows the replicas" },
	{ "bbr_unavailable", false, "cannot use BBR on a link that loses packets",
		"TCP slows down at each loss, so writes between regions may queue and time out",
		"on the node's machine, run `modprobe tcp_bbr`, and check that net.ipv4.tcp_allowed_congestion_control "
		"lists bbr; the node needs no restart" },
	{ "link_full", false, "has a full link to another node",
		"the policies that send most are slowed to what the link delivers, and their copies behind it may lag",
		"wait for an import, restore, move or snapshot to end; otherwise widen the link, as "
		"docs/operations/network.md describes" },
	{ "link_broken", false, "has stepped down as a leader because of broken links",
		"its large packets reached no follower, so it avoids leading for 10 minutes or until it restarts",
		"check that the paths from the node pass large packets (path MTU), which `domctl region rtt` does not "
		"show" },
	{ "status_truncated", true, "reports only some of its replicas",
		"the state of the others is unknown, and they may be healthy",
		"use `domctl`, which reads a larger status than the HTTP port; if it shows this too, add nodes or "
		"merge shards" },
};

const struct condition_info *condition_lookup(const char *name)
{
	static const struct condition_info unknown = { "", false, "reports an unknown condition",
		"the node runs a newer version", "run `domctl doctor` from the node's version" };

	for (size_t i = 0; i < sizeof(known) / sizeof(known[0]); i++) {
		if (strcmp(known[i].name, name) == 0)
			return &known[i];
	}
	return &unknown;
}

const json_t *condition_find(const json_t *status, const char *name)
{
	const json_t *reported = json_object_get(status, "conditions");

	for (size_t i = 0; i < json_array_size(reported); i++)
		if (strcmp(field_text(json_array_get(reported, i), "name"), name) == 0)
			return json_array_get(reported, i);
	return NULL;
}

json_t *condition_items(const json_t *status)
{
	const json_t *reported = json_object_get(status, "conditions");
	json_t *items = json_array();

	for (size_t i = 0; i < json_array_size(reported); i++) {
		const json_t *condition = json_array_get(reported, i);
		const struct condition_info *info = condition_lookup(field_text(condition, "name"));
		json_t *item = json_object();

		set(item, "name", json_string(field_text(condition, "name")));
		set(item, "detail", json_string(field_text(condition, "detail")));
		set(item, "severity", json_string(info->degrades ? "degraded" : "warning"));
		set(item, "effect", json_string(info->effect));
		set(item, "fix", json_string(info->fix));
		json_array_append_new(items, item);
	}
	return items;
}
