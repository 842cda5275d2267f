/* The `cluster`, `region` and `node` commands. */
#include "tools/table/table.h"

FLAG(own_region, "region", 0, FLAG_TEXT, "REGION", "prepare only this region's CA, nodes and client; repeatable");
FLAG(own_admin, "admin", 0, FLAG_SWITCH, NULL, "prepare only the admin CA and certificate; combines with --region");
FLAG(name, "name", 0, FLAG_TEXT, "NAME", "cluster name, as in its certificates");
FLAG(at, "at", 0, FLAG_TEXT, "LAT,LON", "coordinates in degrees, used to compute the minimum possible latency");
FLAG(tag, "tag", 0, FLAG_TEXT, "KEY=VALUE", "a tag that policies can select; repeatable");
FLAG(floor, "floor", 0, FLAG_SWITCH, NULL, "also show the speed-of-light minimum in fibre, and the ratio to it");
FLAG(until, "until", 0, FLAG_WORD, "healthy|settled", "what to wait for (default healthy)");
FLAG(leads_only, "leads-only", 0, FLAG_SWITCH, NULL, "transfer leadership but keep the replicas; use before a restart");
FLAG(repair, "repair", 0, FLAG_SWITCH, NULL, "repair what the evidence decides");
FLAG(keep_findings, "keep", 0, FLAG_TEXT, "FINDING",
	"with --repair: keep the subjects of undecided findings; repeatable");
FLAG(erase_findings, "erase", 0, FLAG_TEXT, "FINDING",
	"with --repair: delete the data of undecided findings; repeatable");

FLAG(check_only, "check", 0, FLAG_SWITCH, NULL, "change nothing, and exit 14 if the cluster differs from FILE");
FLAG(for_restore, "for-restore", 0, FLAG_SWITCH, NULL,
	"add only the regions and backup targets; a restore brings the rest");
FLAG(drill_targets, "read-only", 0, FLAG_SWITCH, NULL, "with --for-restore: add the targets as read-only, for a drill");
FLAG(drill, "drill", 0, FLAG_SWITCH, NULL, "rehearse: add the targets as read-only, and mark the cluster as a drill");
FLAG(lost_place, "lost", 0, FLAG_TEXT, "PLACE", "replace the lost nodes of this jurisdiction or place; repeatable");
FLAG(predecessor, "history", 0, FLAG_TEXT, "ID", "restore this cluster, if several have used the targets");

static const struct command cluster_commands[] = {
	{ .noun = "cluster",
		.verb = "prepare",
		.arguments = "FILE DIR",
		.argument_min = 2,
		.argument_max = 2,
		.complete = COMPLETE_FILE,
		.summary = "generate certificates and node configurations from a topology file",
		.detail = "Writes the CAs to DIR/ca, admin and client certificates to DIR/certs, and each\n"
			  "node's /etc/domicile to DIR/nodes/NAME. The certificates of operators and of the\n"
			  "principals in FILE go to DIR/operators, DIR/admins and DIR/clients, and missing\n"
			  "secrets to DIR/secrets. It is safe to repeat: CAs and secrets are kept,\n"
			  "certificates are renewed only in their last 30 days, and configurations are\n"
			  "rewritten. To keep each CA key with its owner, run it in each region with --region\n"
			  "and once with --admin; it exits 15 until you have exchanged the ca-*.crt files.\n"
			  "docs/reference/topology.md describes FILE.",
		.example = "domctl cluster prepare cluster.yaml acme",
		.flags = FLAGS(&flag_own_region, &flag_own_admin, &flag_strict),
		.only_does = true,
		.run = run_cluster_prepare },
	{ .noun = "cluster",
		.verb = "up",
		.arguments = "FILE DIR",
		.argument_min = 2,
		.argument_max = 2,
		.complete = COMPLETE_FILE,
		.summary = "form the cluster in a topology file, or apply the file's changes",
		.detail = "Initializes the cluster, registers its regions and waits for every node. It then shows\n"
			  "how the cluster differs from FILE, and applies signed rules, access rights, backup\n"
			  "targets, policies, first backups and schedules. It uses the addresses in FILE and the\n"
			  "certificates in DIR, not --endpoint and --certs, and needs no CA key. Run it again to\n"
			  "resume, or after editing FILE. It names the nodes, regions, policies, bindings and\n"
			  "targets that FILE lacks, but removes none.\n"
			  "\n"
			  "Once the cluster has policies, differences need --yes (exit 12). If owners must agree,\n"
			  "--yes approves with the keys in DIR/operators; for any other owner it leaves a proposal\n"
			  "and exits 16. Exit 7 after --timeout (default 2m).\n"
			  "\n"
			  "If the targets of a new cluster have another cluster's backups, it stops (exit 12). Run\n"
			  "`cluster restore`, or pass --confirm CLUSTER to start without that data.",
		.example = "domctl cluster up cluster.yaml acme",
		.flags = FLAGS(
			&flag_check_only, &flag_strict, &flag_allow_unmatched, &flag_for_restore, &flag_drill_targets),
		.kind = "Cluster",
		.only_does = true,
		.run = run_cluster_up },
	{ .noun = "cluster",
		.verb = "restore",
		.arguments = "FILE DIR",
		.argument_min = 2,
		.argument_max = 2,
		.complete = COMPLETE_FILE,
		.summary = "restore a lost cluster or jurisdiction onto empty nodes",
		.detail =
			"Forms the cluster as `cluster up` does, adds the backup targets in FILE, and restores the\n"
			"last archived state with its rules and settings. It then compares the cluster with the\n"
			"targets, policies, bindings and feeds that the backups list.\n"
			"\n"
			"If nodes or targets are absent, it restores what it can and exits 15. A later run adds\n"
			"the rest, and does not touch the policies that are back. A policy whose restore stopped\n"
			"halfway needs --confirm CLUSTER, since that also brings back keys deleted in between.\n"
			"--yes approves a late target with the keys in DIR/operators. --timeout (default 2m)\n"
			"limits each wait for the nodes, but not the restore.\n"
			"\n"
			"With --lost, the rest of the cluster has survived. It fences the members in PLACE that FILE\n"
			"no longer lists, recovers meta and the shards that have a surviving copy, and restores the\n"
			"other policies onto FILE's new nodes. That needs --confirm CLUSTER, and --dry-run shows\n"
			"the plan. See docs/operations/disaster.md.",
		.example = "domctl cluster restore cluster.yaml acme",
		.flags = FLAGS(&flag_drill, &flag_predecessor, &flag_lost_place),
		.kind = "ClusterRestoreList",
		.run = run_cluster_restore },
	{ .noun = "cluster",
		.verb = "init",
		.summary = "bootstrap a cluster on its first node",
		.detail = "Needs an admin certificate and a node with no data and no `join` setting. The node\n"
			  "becomes the first voter of the meta group, and the admin CA and the region's CA are\n"
			  "pinned.",
		.example = "domctl cluster init --endpoint 10.0.0.1:7470 --name acme --region eu/ie/eu-west-1 --ca "
			   "ca-eu-west-1.crt",
		.flags = FLAGS(&flag_name, &flag_region, &flag_ca, &flag_at, &flag_tag),
		.kind = "Cluster",
		.mutates = true,
		.run = run_cluster_init },
	{ .noun = "cluster",
		.verb = "show",
		.summary = "show the cluster's name, ID, epoch and size",
		.example = "domctl cluster show",
		.kind = "Cluster",
		.run = run_cluster_show },
	{ .noun = "cluster",
		.verb = "wait",
		.summary = "wait until the cluster is healthy or settled",
		.detail = "healthy: every node is up, and every shard has a leader and all its replicas.\n"
			  "settled: healthy, with no operation running. Exit 7 after --timeout (default 60s).",
		.example = "domctl cluster wait --until settled --timeout 2m",
		.flags = FLAGS(&flag_until),
		.kind = "Status",
		.run = run_cluster_wait },
	{ .noun = "cluster",
		.verb = "version",
		.summary = "show the cluster's feature level and each node's version",
		.example = "domctl cluster version",
		.kind = "ClusterVersion",
		.run = run_cluster_version },
	{ .noun = "cluster",
		.verb = "upgrade",
		.arguments = "status|finalize",
		.argument_min = 1,
		.argument_max = 1,
		.complete = "status|finalize",
		.summary = "check or finalize a rolling upgrade",
		.detail = "status lists what blocks the new feature level and exits 14 if anything does.\n"
			  "finalize raises the feature level; nodes cannot be downgraded afterwards. It is\n"
			  "refused while a node runs an older version or is unreachable. Older clients keep\n"
			  "working. The JSON kind of finalize is ChangeResult.",
		.example = "domctl cluster upgrade finalize",
		.kind = "ClusterVersion",
		.mutates = true,
		.run = run_cluster_upgrade },
	{ .noun = "cluster",
		.verb = "recover",
		.summary = "rebuild meta from the best survivor after it has lost its quorum",
		.detail = "Shows the plan, and carries it out only with --confirm CLUSTER. Recent changes to the\n"
			  "cluster map may be lost, and every unreachable node is fenced for good. See\n"
			  "docs/operations/lost-quorum.md.",
		.example = "domctl cluster recover --confirm prod --fence fra/a/n1,ams/a/n1",
		.flags = FLAGS(&flag_fence_nodes, &flag_abandon_shards),
		.kind = "RecoveryPlan",
		.mutates = true,
		.run = run_cluster_recover },
	{ .noun = "cluster",
		.verb = "check",
		.summary = "find and repair inconsistencies between copies and between shards",
		.detail = "Compares the copies of every shard and of meta, as `shard check` does, except with\n"
			  "--dry-run. Then compares the subjects' directory with their homes, and looks for\n"
			  "misplaced rows, undone erasures and stuck transactions. The cluster keeps serving, and\n"
			  "only counts and hashes leave the nodes. --erase needs --confirm CLUSTER. Exit 14 if\n"
			  "there is a finding, and otherwise 15 if a shard could not be checked. An unreachable\n"
			  "copy is only mentioned. See docs/operations/cluster-check.md.",
		.example = "domctl cluster check --repair",
		.flags = FLAGS(&flag_repair, &flag_keep_findings, &flag_erase_findings),
		.kind = "ClusterCheck",
		.mutates = true,
		.run = run_cluster_check },

	{ .noun = "region",
		.verb = "add",
		.arguments = "PLACE",
		.argument_min = 1,
		.argument_max = 1,
		.summary = "register a region and pin its certificate authority",
		.example = "domctl region add us/us-east-1 --ca ca-us-east-1.crt --at 38.95,-77.45 --tag cloud=aws",
		.flags = FLAGS(&flag_ca, &flag_at, &flag_tag, &flag_allow_unmatched),
		.kind = "ChangeResult",
		.mutates = true,
		.run = run_region_add },
	{ .noun = "region",
		.verb = "list",
		.summary = "list regions",
		.example = "domctl region list -o wide",
		.kind = "RegionList",
		.run = run_region_list },
	{ .noun = "region",
		.verb = "rtt",
		.summary = "show measured round-trip times between regions",
		.example = "domctl region rtt --floor",
		.flags = FLAGS(&flag_floor),
		.kind = "RttMatrix",
		.run = run_region_rtt },
	{ .noun = "region",
		.verb = "drain",
		.arguments = "REGION",
		.argument_min = 1,
		.argument_max = 1,
		.complete = COMPLETE_REGION,
		.summary = "move all replicas out of a region",
		.detail = "Like `node drain` for every node in the region, including nodes that join later.",
		.example = "domctl region drain eu-west-1 --wait",
		.flags = FLAGS(&flag_wait, &flag_detach),
		.kind = "ChangeResult",
		.mutates = true,
		.run = run_region_drain },
	{ .noun = "region",
		.verb = "undrain",
		.arguments = "REGION",
		.argument_min = 1,
		.argument_max = 1,
		.complete = COMPLETE_REGION,
		.summary = "return a drained region to service",
		.example = "domctl region undrain eu-west-1",
		.kind = "ChangeResult",
		.mutates = true,
		.run = run_region_undrain },
	{ .noun = "region",
		.verb = "fence",
		.arguments = "REGION",
		.argument_min = 1,
		.argument_max = 1,
		.complete = COMPLETE_REGION,
		.summary = "cut a lost region off from the cluster",
		.detail = "Requires --confirm REGION. The cluster ignores the region's nodes, even if they\n"
			  "return. Their replicas are replaced where the policy allows another place, and\n"
			  "otherwise count as down. Run it again to move replicas that could not move before.\n"
			  "Shards without a quorum elsewhere are unavailable until `region readmit`.",
		.example = "domctl region fence us-east-1 --confirm us-east-1",
		.flags = FLAGS(&flag_wait, &flag_detach),
		.kind = "ChangeResult",
		.mutates = true,
		.run = run_region_fence },
	{ .noun = "region",
		.verb = "readmit",
		.arguments = "REGION",
		.argument_min = 1,
		.argument_max = 1,
		.complete = COMPLETE_REGION,
		.summary = "let a fenced region rejoin",
		.detail = "Replicas still assigned to its nodes catch up. Replaced replicas are deleted.",
		.example = "domctl region readmit us-east-1",
		.kind = "ChangeResult",
		.mutates = true,
		.run = run_region_readmit },
	{ .noun = "region",
		.verb = "remove",
		.arguments = "REGION",
		.argument_min = 1,
		.argument_max = 1,
		.complete = COMPLETE_REGION,
		.summary = "remove a region that has no nodes",
		.detail = "Requires --confirm REGION. Refused while the region has a node, or a policy has a\n"
			  "selector that matches only this region. Certificates from its CA are no longer\n"
			  "accepted.",
		.example = "domctl region remove us-east-1 --confirm us-east-1",
		.kind = "ChangeResult",
		.mutates = true,
		.run = run_region_remove },

	{ .noun = "node",
		.verb = "list",
		.summary = "list nodes and their state",
		.example = "domctl node list",
		.kind = "NodeList",
		.run = run_node_list },
	{ .noun = "node",
		.verb = "show",
		.arguments = "NODE",
		.argument_min = 1,
		.argument_max = 1,
		.complete = COMPLETE_NODE,
		.summary = "show a node's addresses, replicas, round-trip times and counters",
		.example = "domctl node show eu-west-1/a/n1",
		.kind = "Node",
		.run = run_node_show },
	{ .noun = "node",
		.verb = "acknowledge",
		.arguments = "NODE",
		.argument_min = 1,
		.argument_max = 1,
		.complete = COMPLETE_NODE,
		.summary = "show and acknowledge the damage that a node has found",
		.detail = "Ends the alert and the findings of `doctor` for the records that it prints. Damage that\n"
			  "is found later needs a new acknowledgement. The node then deletes the old files that it\n"
			  "has kept of any copy that differed from the others. --dry-run only prints the records.",
		.example = "domctl node acknowledge eu-west-1/a/n1",
		.kind = "DamageList",
		.mutates = true,
		.run = run_node_acknowledge },
	{ .noun = "node",
		.verb = "drain",
		.arguments = "NODE",
		.argument_min = 1,
		.argument_max = 1,
		.complete = COMPLETE_NODE,
		.summary = "move leadership and replicas off a node",
		.detail = "The node transfers leadership immediately and gets no new replicas. One operation\n"
			  "moves its replicas to nodes that their policies allow. The whole drain is refused if\n"
			  "any replica has nowhere to go. Also works on a failed node.",
		.example = "domctl node drain eu-west-1/a/n1 --wait",
		.flags = FLAGS(&flag_leads_only, &flag_wait, &flag_detach),
		.kind = "ChangeResult",
		.mutates = true,
		.run = run_node_drain },
	{ .noun = "node",
		.verb = "undrain",
		.arguments = "NODE",
		.argument_min = 1,
		.argument_max = 1,
		.complete = COMPLETE_NODE,
		.summary = "return a drained node to service",
		.detail = "The node can hold replicas and lead again. Run `shard rebalance` to move replicas\n"
			  "back to it.",
		.example = "domctl node undrain eu-west-1/a/n1",
		.kind = "ChangeResult",
		.mutates = true,
		.run = run_node_undrain },
	{ .noun = "node",
		.verb = "decommission",
		.arguments = "NODE",
		.argument_min = 1,
		.argument_max = 1,
		.complete = COMPLETE_NODE,
		.summary = "permanently remove a drained node",
		.detail = "Requires --confirm NODE. The node must be drained, hold no replica and not vote in\n"
			  "the meta group. A new node with an empty data directory can then reuse its place.",
		.example = "domctl node decommission eu-west-1/a/n1 --confirm eu-west-1/a/n1",
		.kind = "ChangeResult",
		.mutates = true,
		.run = run_node_decommission },

};
const struct command_group cluster_group = COMMAND_GROUP(cluster_commands);
