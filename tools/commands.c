/* tools/commands.c: the table of verbs: all that parser, help, completion and docs/cli.md know. Data only. */
#include "tools/cli/command.h"

#include <string.h>

#define FLAG(id, text, short_form, type, of, what)                                                                     \
	static const struct flag flag_##id = {                                                                         \
		.name = text, .letter = short_form, .kind = type, .value = of, .help = what                            \
	}

FLAG(endpoint, "endpoint", 0, FLAG_TEXT, "HOST:PORT[,...]", "seed nodes; the rest are discovered");
FLAG(certs, "certs", 0, FLAG_TEXT, "DIR", "directory with cas.pem and admin or client certificates and keys");
FLAG(as_region, "as-region", 0, FLAG_TEXT, "REGION", "act as a client in this region, using client-REGION.crt");
FLAG(timeout, "timeout", 0, FLAG_DURATION, "DURATION", "timeout for each request (default 10s)");
FLAG(output, "output", 'o', FLAG_WORD, "table|wide|json|jsonl|name", "output format (default table)");
FLAG(quiet, "quiet", 'q', FLAG_SWITCH, NULL, "print only names or IDs, and no progress");
FLAG(yes, "yes", 'y', FLAG_SWITCH, NULL, "do not prompt for confirmation");
FLAG(confirm, "confirm", 0, FLAG_TEXT, "NAME", "confirm an irreversible action by naming its target");
FLAG(dry_run, "dry-run", 0, FLAG_SWITCH, NULL, "validate the change without applying it");
FLAG(color, "color", 0, FLAG_WORD, "auto|always|never", "when to use colour (default auto: on a terminal)");
FLAG(help, "help", 'h', FLAG_SWITCH, NULL, "show help and an example");
const struct flag *const global_flags[] = { &flag_endpoint, &flag_certs, &flag_as_region, &flag_timeout, &flag_output,
	&flag_quiet, &flag_yes, &flag_confirm, &flag_dry_run, &flag_color, &flag_help, NULL };

FLAG(policies, "policies", 0, FLAG_TEXT, "FILE", "policies to apply instead of the built-in ones");
FLAG(keep, "keep", 0, FLAG_TEXT, "DIR", "keep the cluster in this directory; resume it if it is already there");
FLAG(listening_file, "listening-file", 0, FLAG_TEXT, "FILE",
	"write the addresses to this file once the cluster is ready");
FLAG(http, "http", 0, FLAG_TEXT, "ADDRESS",
	"address of the first node's console, metrics and API (default a free port)");
FLAG(redis, "redis", 0, FLAG_TEXT, "HOST:PORT", "Redis address in the first region; other regions get free ports");
FLAG(dev_http, "http", 0, FLAG_TEXT, "HOST:PORT",
	"address of the console, metrics and API (default: as last time, or a free port)");
FLAG(dev_redis, "redis", 0, FLAG_TEXT, "HOST:PORT", "Redis address (default: as last time, or a free port)");
FLAG(own_region, "region", 0, FLAG_TEXT, "REGION", "prepare only this region's CA, nodes and client; repeatable");
FLAG(own_admin, "admin", 0, FLAG_SWITCH, NULL, "prepare only the admin CA and certificate; combines with --region");
FLAG(nodes_per_region, "nodes-per-region", 0, FLAG_NUMBER, "N", "1 to 9 (default 3 for wan3, 1 for the others)");
FLAG(name, "name", 0, FLAG_TEXT, "NAME", "cluster name, as in its certificates");
FLAG(region, "region", 0, FLAG_TEXT, "PLACE", "a region's place, or the name of a registered region");
FLAG(ca, "ca", 0, FLAG_TEXT, "FILE", "certificate of the region's CA");
FLAG(at, "at", 0, FLAG_TEXT, "LAT,LON", "coordinates in degrees, used to compute the minimum possible latency");
FLAG(tag, "tag", 0, FLAG_TEXT, "KEY=VALUE", "a tag that policies can select; repeatable");
FLAG(floor, "floor", 0, FLAG_SWITCH, NULL, "also show the speed-of-light minimum in fibre, and the ratio to it");
FLAG(all_lost, "all", 0, FLAG_SWITCH, NULL, "every shard that has lost its quorum");
FLAG(until, "until", 0, FLAG_WORD, "healthy|settled", "what to wait for (default healthy)");
FLAG(wait, "wait", 0, FLAG_SWITCH, NULL,
	"wait for the resulting operations (default on a terminal), up to --timeout (60s)");
FLAG(detach, "detach", 0, FLAG_SWITCH, NULL, "print the operation IDs without waiting");
FLAG(allow_unmatched, "allow-unmatched", 0, FLAG_SWITCH, NULL, "accept a selector that only resembles a place or tag");
FLAG(plan, "plan", 0, FLAG_TEXT, "ID", "apply only if the result still matches this plan");
FLAG(as_of, "as-of", 0, FLAG_TEXT, "EPOCH", "show the version that was active at this cluster map epoch");
FLAG(to, "to", 0, FLAG_TEXT, "EPOCH", "epoch of the version to restore");
FLAG(key, "key", 0, FLAG_TEXT, "KEY", "key to check; repeatable in `policy test`");
FLAG(from, "from", 0, FLAG_TEXT, "REGION", "the client's region or place");
FLAG(op, "op", 0, FLAG_WORD, "get|put", "operation to check (default get)");
FLAG(exact, "exact", 0, FLAG_SWITCH, NULL,
	"bind one key instead of a prefix; the cluster map stores only its keyed hash");
FLAG(leads_only, "leads-only", 0, FLAG_SWITCH, NULL, "transfer leadership but keep the replicas; use before a restart");
FLAG(policy, "policy", 0, FLAG_TEXT, "POLICY", "show only this policy");
FLAG(in, "in", 0, FLAG_TEXT, "NODE|REGION|auto", "preferred leader; auto follows the policy");
FLAG(nodes, "nodes", 0, FLAG_TEXT, "NODE,...", "nodes to hold the replicas, by ID or place");
FLAG(key_format, "key-format", 0, FLAG_WORD, "escape|utf8|hex|base64", "key encoding (default escape: \\xNN)");
FLAG(value_format, "value-format", 0, FLAG_WORD, "escape|utf8|hex|base64|raw",
	"value encoding (default escape; utf8 takes the bytes literally)");
FLAG(read, "read", 0, FLAG_WORD, "strong|session|bounded=MS|nearest",
	"read consistency (default strong, or session with --session)");
FLAG(session, "session", 0, FLAG_TEXT, "FILE", "session token file, for read-your-writes across commands");
FLAG(limit, "limit", 0, FLAG_NUMBER, "N", "maximum number of rows (default 1000)");
FLAG(changes, "limit", 0, FLAG_NUMBER, "N", "stop after N changes; with --from, at the end of that batch");
FLAG(from_file, "from", 0, FLAG_TEXT, "FILE", "resume from the cursor in this file, and keep it updated");
FLAG(table_format, "format", 0, FLAG_WORD, "jsonl|csv", "file format (default: by extension or content, else jsonl)");
FLAG(existing, "existing", 0, FLAG_WORD, "fail|skip|overwrite",
	"what to do with a row whose key exists with other data (default fail)");
FLAG(add_prefix, "add-prefix", 0, FLAG_TEXT, "PREFIX", "put this in front of every key");
FLAG(from_redis, "from", 0, FLAG_TEXT, "URL", "copy from redis[s]://[USER:PASSWORD@]HOST[:PORT][/DB] instead of FILE");
FLAG(match, "match", 0, FLAG_TEXT, "PATTERN", "copy only the Redis keys that match this glob pattern");
FLAG(redis_ca, "redis-ca", 0, FLAG_TEXT, "FILE", "CA certificates for rediss:// (default: the system's)");
FLAG(redis_cert, "redis-cert", 0, FLAG_TEXT, "FILE", "PEM file with a client certificate and its key, for rediss://");
FLAG(one_node, "one-node", 0, FLAG_SWITCH, NULL, "accept a Redis Cluster primary, and copy only that node's keys");
FLAG(after, "after", 0, FLAG_TEXT, "KEY", "start after this key");
FLAG(must_be, "must-be", 0, FLAG_TEXT, "POLICY", "refuse unless the key is bound to this policy");
FLAG(ttl, "ttl", 0, FLAG_TEXT, "DURATION", "time to live, at least 1ms; 0 never expires (default: the policy's TTL)");
FLAG(expect, "expect", 0, FLAG_TEXT, "KEY=VERSION", "require this version of the key (0: must not exist); repeatable");
FLAG(put, "put", 0, FLAG_TEXT, "KEY=VALUE", "write the key; VALUE may be - or @FILE; repeatable");
FLAG(delete_key, "delete", 0, FLAG_TEXT, "KEY", "delete the key if it exists; repeatable");
FLAG(erase_prefix, "prefix", 0, FLAG_TEXT, "PREFIX", "erase every key with this prefix instead of KEY");
FLAG(home, "home", 0, FLAG_TEXT, "POLICY", "home for the key's subject, if it has none yet");
FLAG(assumed_home, "home", 0, FLAG_TEXT, "POLICY",
	"take this as the home of the key's subject instead of looking it up");
FLAG(move_wait, "wait", 0, FLAG_SWITCH, NULL, "wait until the move has finished, up to --timeout (60s)");
FLAG(erase_wait, "wait", 0, FLAG_SWITCH, NULL, "wait until every node has confirmed, up to --timeout (60s)");
FLAG(receipt, "receipt", 0, FLAG_TEXT, "FILE", "write the signed receipt to this file; implies --wait");
FLAG(erased_name, "key", 0, FLAG_TEXT, "KEY", "also check that a receipt is for this key, prefix or subject");
FLAG(cluster, "cluster", 0, FLAG_TEXT, "NAME", "name of the cluster");
FLAG(place, "place", 0, FLAG_TEXT, "PLACE", "the region's place; for a node, followed by /ZONE/NODE");
FLAG(ca_dir, "ca-dir", 0, FLAG_TEXT, "DIR", "directory of the certificate authorities (default --certs)");
FLAG(out, "out", 0, FLAG_TEXT, "DIR", "output directory (default --certs)");
FLAG(cas, "cas", 0, FLAG_TEXT, "FILE", "trusted CA certificates (default cas.pem next to the certificate)");
FLAG(key_file, "key-file", 0, FLAG_TEXT, "FILE", "also check that this key matches and only its owner can read it");
FLAG(ca_admin, "admin", 0, FLAG_SWITCH, NULL, "use the admin CA instead of a region's CA");
FLAG(serial, "serial", 0, FLAG_TEXT, "HEX", "serial number to revoke instead of FILE; needs --place or --admin");
FLAG(csr, "csr", 0, FLAG_TEXT, "FILE", "certify the public key of this signing request instead of creating a key");
FLAG(days, "days", 0, FLAG_NUMBER, "N", "validity in days (default 90; 1826 for a CA)");
FLAG(heads, "heads", 0, FLAG_TEXT, "FILE", "output of `domctl audit heads -o json`, to check ledger files against");
FLAG(file, "file", 0, FLAG_TEXT, "FILE", "write to this file instead of standard output");
FLAG(keys, "keys", 0, FLAG_NUMBER, "N", "canary keys per policy, 1 to 64 (default 8)");
FLAG(target_place, "place", 0, FLAG_TEXT, "PLACE",
	"where the target keeps its data, such as eu/de; or a region's name");
FLAG(target_key, "key-file", 0, FLAG_TEXT, "FILE", "the master key, from `backup keygen`");
FLAG(target_credentials, "credentials-file", 0, FLAG_TEXT, "FILE", "S3 credentials (default: the AWS_ variables)");
FLAG(target_archive, "archive", 0, FLAG_WORD, "on|off", "archive changes between backups (default on)");
FLAG(create_target, "target", 0, FLAG_TEXT, "NAME", "write to this target (default: a compliant one for each policy)");
FLAG(create_policy, "policy", 0, FLAG_TEXT, "POLICY", "back up only this policy; repeatable");
FLAG(create_full, "full", 0, FLAG_SWITCH, NULL, "scan all data even if an incremental backup is possible");
FLAG(create_wait, "wait", 0, FLAG_SWITCH, NULL,
	"wait for the result (default on a terminal), up to --timeout if given");
FLAG(create_detach, "detach", 0, FLAG_SWITCH, NULL, "print the backup's ID without waiting");
FLAG(scan_rate, "rate", 0, FLAG_TEXT, "SIZE|off", "bytes per second that each node may scan (default off)");
FLAG(stored_target, "target", 0, FLAG_TEXT, "NAME", "use only this target");
FLAG(stored_policy, "policy", 0, FLAG_TEXT, "POLICY", "only this policy; repeatable");
FLAG(prune_keep, "keep", 0, FLAG_TEXT, "DURATION", "keep what restores of this period need (default: the schedule's)");
FLAG(schedule_every, "every", 0, FLAG_TEXT, "DURATION|off", "interval between backups");
FLAG(schedule_full, "full-every", 0, FLAG_TEXT, "DURATION|off", "interval between full backups (default 7d)");
FLAG(schedule_keep, "keep", 0, FLAG_TEXT, "DURATION|off",
	"prune what restores of this period do not need (default off)");
FLAG(keep_canaries, "keep", 0, FLAG_TEXT, "FILE", "keep the canaries and record them in this file");
FLAG(canaries, "canaries", 0, FLAG_TEXT, "FILE",
	"search for the canaries recorded by --keep instead of writing new ones");
FLAG(scanned_policy, "policy", 0, FLAG_TEXT, "POLICY",
	"policy to scan; repeatable (default: all with a prefix binding)");
FLAG(last, "last", 0, FLAG_DURATION, "DURATION", "how far back to look, at most 1h (default 15m)");
FLAG(over_floor, "over-floor", 0, FLAG_TEXT, "Nx", "show only requests that took N times the minimum possible latency");
FLAG(by, "by", 0, FLAG_WORD, "shard|region", "how to group the load (default shard)");
FLAG(history, "history", 0, FLAG_TEXT, "FILE", "save command history, including keys and values (default: not saved)");
FLAG(restore_target, "target", 0, FLAG_TEXT, "NAME", "read only this target (default: all)");
FLAG(restore_policy, "policy", 0, FLAG_TEXT, "POLICY", "restore only this policy; repeatable");
FLAG(restore_prefix, "prefix", 0, FLAG_TEXT, "PREFIX", "restore only the keys with this prefix");
FLAG(restore_subject, "subject", 0, FLAG_TEXT, "SUBJECT", "restore only this subject");
FLAG(restore_to, "to", 0, FLAG_TEXT, "TIME", "restore the state at an RFC 3339 time, 'DURATION ago' or latest");
FLAG(overwrite, "overwrite", 0, FLAG_SWITCH, NULL, "replace keys that differ; needs --confirm CLUSTER");
FLAG(relocate, "relocate", 0, FLAG_SWITCH, NULL,
	"allow places that the backup's policies did not; needs --confirm CLUSTER");
FLAG(restore_rate, "rate", 0, FLAG_TEXT, "SIZE", "bytes per second for each policy (default: no limit)");
FLAG(restore_wait, "wait", 0, FLAG_SWITCH, NULL, "wait until the restore has finished (default on a terminal)");
FLAG(restore_detach, "detach", 0, FLAG_SWITCH, NULL, "return once the backup is verified and writing has begun");
FLAG(follow_restore, "wait", 0, FLAG_SWITCH, NULL, "wait for the restore, by default the newest; exit 15 if it fails");
FLAG(holder, "name", 0, FLAG_TEXT, "NAME", "name of the client or administrator");
FLAG(fence_nodes, "fence", 0, FLAG_TEXT, "NODE,...", "the nodes that may be fenced; refuse if the plan has another");
FLAG(abandon_shards, "abandon-shards", 0, FLAG_SWITCH, NULL, "fence a node even if it may hold a shard's last copy");

#define FLAGS(...)                                                                                                     \
	(const struct flag *const[])                                                                                   \
	{                                                                                                              \
		__VA_ARGS__, NULL                                                                                      \
	}
#define KEY_FORMS &flag_key_format, &flag_value_format

const struct command commands[] = {
	{ .noun = "status",
		.arguments = "[minimal|details]",
		.argument_max = 1,
		.complete = "minimal|details",
		.summary = "show cluster health, regions and residency",
		.detail = "Queries all nodes in parallel. Exit 0: healthy; 14: degraded; 5: unavailable or\n"
			  "unreachable.",
		.example = "domctl status -o json",
		.kind = "Status",
		.run = run_status },
	{ .noun = "doctor",
		.summary = "diagnose problems and suggest fixes",
		.detail = "Checks leaders, replicas, residency, erasure, certificates, disks, clocks, versions\n"
			  "and, with an admin certificate, slow requests. The most urgent finding comes first.\n"
			  "Exit codes are those of `status`; early warnings alone exit 0.",
		.example = "domctl doctor",
		.kind = "AdviceList",
		.run = run_doctor },
	{ .noun = "slow",
		.summary = "show slow requests and where their time went",
		.detail = "Each node logs its last 2048 requests that exceeded both `slow.above` and\n"
			  "`slow.factor` times the expected network latency. Time at the node is split into\n"
			  "phases: queue (before it is proposed or forwarded), forward (to the leader and\n"
			  "back), journal (local disk), replicate (other replicas), hold (a read waiting for a\n"
			  "write of its key), apply (storage engine) and read (fetching the value). Keys are\n"
			  "never logged. --region filters by the client's region. Exit 15 if a node did not\n"
			  "respond.",
		.example = "domctl slow --last 5m --over-floor 2x",
		.flags = FLAGS(&flag_last, &flag_over_floor, &flag_region),
		.kind = "SlowList",
		.run = run_slow },
	{ .noun = "top",
		.summary = "show current load by shard or region",
		.detail = "Takes two samples two seconds apart. Writes are counted at the leader, from log\n"
			  "growth. Requests are counted at the node that receives them.",
		.example = "domctl top --by region",
		.flags = FLAGS(&flag_by),
		.kind = "LoadList",
		.run = run_top },
	{ .noun = "dev",
		.arguments = "DIR [-- COMMAND...]",
		.argument_min = 1,
		.argument_max = ARGUMENTS_MAX,
		.complete = COMPLETE_FILE,
		.summary = "run one persistent node for development",
		.detail = "Starts a node on loopback with certificates, a default policy, the Redis port and\n"
			  "the console. DIR must be new, empty or from an earlier run, whose data, policies and\n"
			  "ports are kept. Without COMMAND it prints the addresses and runs until Ctrl-C.\n"
			  "Otherwise it runs COMMAND with the variables that `demo` sets, including REDIS_URL,\n"
			  "then stops the node and exits with COMMAND's exit code. DOMICILED_* variables\n"
			  "override the node's other settings.",
		.example = "domctl dev ./data --redis 127.0.0.1:6379",
		.flags = FLAGS(&flag_dev_redis, &flag_dev_http),
		.only_does = true,
		.run = run_dev },
	{ .noun = "demo",
		.arguments = "[lan3|eu3|wan3|wan5|FILE] [-- COMMAND...]",
		.argument_max = ARGUMENTS_MAX,
		.complete = "lan3|eu3|wan3|wan5",
		.summary = "run a multi-region cluster on this machine, with simulated network latency",
		.detail = "Starts real nodes on loopback, connected by a proxy that adds inter-region latency.\n"
			  "Without COMMAND it gives a tour and, on a terminal, runs until Ctrl-C. Otherwise it\n"
			  "runs COMMAND and exits with its exit code. COMMAND gets DOMCTL_ENDPOINT,\n"
			  "DOMCTL_CERTS, DOMCTL_AS_REGION, DEMO_HTTP (console and API URL) and, with --redis,\n"
			  "REDIS_URL for the first region, plus per-region variants such as\n"
			  "DOMCTL_ENDPOINT_EU_WEST_1. DEMO_HTTP_TOKEN is the bearer token for the key API. On\n"
			  "exit the nodes stop and, without --keep, their files are deleted.",
		.example = "domctl demo wan3 -- sh -c 'domctl key put hello world && domctl key where hello'",
		.flags = FLAGS(&flag_policies, &flag_keep, &flag_listening_file, &flag_nodes_per_region, &flag_http,
			&flag_redis),
		.run = run_demo },

	{ .noun = "shell",
		.summary = "run domctl commands interactively",
		.detail = "Offers line editing, completion and history on a terminal; otherwise reads commands\n"
			  "from standard input. It continues after errors and exits with the last command's\n"
			  "exit code. Quotes and backslashes work as in sh, and lines starting with # are\n"
			  "comments. \\region NAME sets --as-region. \\timing toggles timing of each command,\n"
			  "including connection setup. \\q, exit or Ctrl-D quits.",
		.example = "domctl shell --history ~/.domctl_history",
		.flags = FLAGS(&flag_history),
		.run = run_shell },

	{ .noun = "cluster",
		.verb = "prepare",
		.arguments = "FILE DIR",
		.argument_min = 2,
		.argument_max = 2,
		.complete = COMPLETE_FILE,
		.summary = "generate certificates and node configurations from a topology file",
		.detail = "Writes the CAs to DIR/ca, admin and client certificates to DIR/certs, and each\n"
			  "node's /etc/domicile to DIR/nodes/NAME. It is safe to repeat: CAs are kept,\n"
			  "certificates are renewed only in their last 30 days, and configurations are\n"
			  "rewritten. To keep each CA key with its owner, run it in each region with --region\n"
			  "and once with --admin; it exits 15 until you have exchanged the ca-*.crt files.\n"
			  "docs/operations/install.md describes FILE.",
		.example = "domctl cluster prepare cluster.yaml acme",
		.flags = FLAGS(&flag_own_region, &flag_own_admin),
		.only_does = true,
		.run = run_cluster_prepare },
	{ .noun = "cluster",
		.verb = "up",
		.arguments = "FILE DIR",
		.argument_min = 2,
		.argument_max = 2,
		.complete = COMPLETE_FILE,
		.summary = "form the cluster in a topology file from its running nodes",
		.detail = "Initializes the cluster, registers its regions, waits for every node and applies the\n"
			  "policies. It uses the addresses in FILE and the certificates that `cluster prepare`\n"
			  "wrote to DIR, not --endpoint and --certs, and needs no CA key. Run it again to\n"
			  "resume, or after adding regions or nodes; it removes nothing. If the cluster already\n"
			  "has policies, changing them needs --yes. Exit 7 after --timeout (default 2m).",
		.example = "domctl cluster up cluster.yaml acme",
		.flags = FLAGS(&flag_allow_unmatched),
		.kind = "Cluster",
		.only_does = true,
		.run = run_cluster_up },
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

	{ .noun = "policy",
		.verb = "lint",
		.arguments = "FILE...",
		.argument_min = 1,
		.argument_max = ARGUMENTS_MAX,
		.complete = COMPLETE_FILE,
		.summary = "check policy files for errors (offline)",
		.detail = "Exit 10 on errors. Warnings alone exit 0.",
		.example = "domctl policy lint policies.yaml",
		.kind = "FlawList",
		.run = run_policy_lint },
	{ .noun = "policy",
		.verb = "list",
		.summary = "list active policies",
		.example = "domctl policy list",
		.kind = "PolicyList",
		.run = run_policy_list },
	{ .noun = "policy",
		.verb = "show",
		.arguments = "NAME",
		.argument_min = 1,
		.argument_max = 1,
		.complete = COMPLETE_POLICY,
		.summary = "show a policy's rules, bindings and shards",
		.example = "domctl policy show eu-health",
		.flags = FLAGS(&flag_as_of),
		.kind = "Policy",
		.run = run_policy_show },
	{ .noun = "policy",
		.verb = "plan",
		.arguments = "FILE",
		.argument_min = 1,
		.argument_max = 1,
		.complete = COMPLETE_FILE,
		.summary = "preview what `policy apply` would do",
		.detail = "Shows rule changes, replicas to add and remove, bytes to move and erase, fault\n"
			  "tolerance and expected latency. The meta leader computes the plan with the code that\n"
			  "applies it. `policy apply FILE --plan ID` is refused (exit 16) if the result would\n"
			  "differ from the plan.",
		.example = "domctl policy plan policies.yaml",
		.flags = FLAGS(&flag_allow_unmatched),
		.kind = "PolicyPlan",
		.run = run_policy_plan },
	{ .noun = "policy",
		.verb = "apply",
		.arguments = "FILE",
		.argument_min = 1,
		.argument_max = 1,
		.complete = COMPLETE_FILE,
		.summary = "atomically apply the policies and bindings in a file",
		.detail = "Policies and bindings that are not in the file are unchanged. Starts an operation if\n"
			  "replicas or keys must move.",
		.example = "domctl policy apply policies.yaml --wait",
		.flags = FLAGS(&flag_plan, &flag_allow_unmatched, &flag_wait, &flag_detach),
		.kind = "ChangeResult",
		.mutates = true,
		.run = run_policy_apply },
	{ .noun = "policy",
		.verb = "delete",
		.arguments = "NAME",
		.argument_min = 1,
		.argument_max = 1,
		.complete = COMPLETE_POLICY,
		.summary = "delete an unused policy, its empty shards and its history",
		.detail = "Refused (exit 16) while a binding uses the policy or an operation is moving its data,\n"
			  "so no key is ever deleted. Requires feature level 2.",
		.example = "domctl policy delete eu-health",
		.kind = "ChangeResult",
		.mutates = true,
		.run = run_policy_delete },
	{ .noun = "policy",
		.verb = "diff",
		.arguments = "A B",
		.argument_min = 2,
		.argument_max = 2,
		.complete = COMPLETE_FILE,
		.summary = "compare policies in files or in the cluster",
		.detail = "A and B are each a file or the name of a policy in the cluster. If each side has one\n"
			  "policy, they are compared regardless of name. Exit 0: identical; 14: different.",
		.example = "domctl policy diff eu-health policies.yaml",
		.kind = "PolicyDiff",
		.run = run_policy_diff },
	{ .noun = "policy",
		.verb = "history",
		.arguments = "NAME",
		.argument_min = 1,
		.argument_max = 1,
		.complete = COMPLETE_POLICY,
		.summary = "show a policy's previous versions and what changed",
		.detail = "The cluster keeps 8 previous versions per policy, and at most 512 in total.",
		.example = "domctl policy history eu-health",
		.kind = "PolicyHistory",
		.run = run_policy_history },
	{ .noun = "policy",
		.verb = "rollback",
		.arguments = "NAME",
		.argument_min = 1,
		.argument_max = 1,
		.complete = COMPLETE_POLICY,
		.summary = "restore a previous version of a policy",
		.detail = "The version is validated against the current nodes and bindings, like any other\n"
			  "change. Bindings are unchanged.",
		.example = "domctl policy rollback eu-health --to 12",
		.flags = FLAGS(&flag_to, &flag_wait, &flag_detach),
		.kind = "ChangeResult",
		.mutates = true,
		.run = run_policy_rollback },
	{ .noun = "policy",
		.verb = "verify",
		.summary = "check that every replica complies with its policy",
		.detail = "Asks every node which replicas it holds. Exit 0: compliant; 14: there are findings.\n"
			  "An unreachable node is a finding.",
		.example = "domctl policy verify",
		.kind = "FindingList",
		.run = run_policy_verify },
	{ .noun = "policy",
		.verb = "explain",
		.arguments = "[FIELD]",
		.argument_max = 1,
		.complete =
			"store_in|never_in|copies|spread|copy_in|survive|witness_in|ack|reads|lead_in|follow|read_from|"
			"write_from|transit|isolated|erase_within|ttl",
		.summary = "describe a policy field (offline)",
		.example = "domctl policy explain survive",
		.kind = "FieldList",
		.run = run_policy_explain },
	{ .noun = "policy",
		.verb = "test",
		.arguments = "FILE",
		.argument_min = 1,
		.argument_max = 1,
		.complete = COMPLETE_FILE,
		.summary = "check whether a policy file allows a request (offline)",
		.detail = "Exit 0: allowed; 3: refused for at least one key.",
		.example = "domctl policy test policies.yaml --key pat/eu/4711 --from us/us-east-1 --op get",
		.flags = FLAGS(&flag_key, &flag_from, &flag_op, &flag_key_format),
		.kind = "Verdict",
		.run = run_policy_test },

	{ .noun = "binding",
		.verb = "list",
		.summary = "list bindings of prefixes and keys to policies",
		.example = "domctl binding list --policy eu-health",
		.flags = FLAGS(&flag_policy, &flag_key_format),
		.kind = "BindingList",
		.run = run_binding_list },
	{ .noun = "binding",
		.verb = "set",
		.arguments = "PREFIX POLICY",
		.argument_min = 2,
		.argument_max = 2,
		.complete = COMPLETE_NOTHING " " COMPLETE_POLICY,
		.summary = "bind a prefix, or with --exact one key, to a policy",
		.detail = "Starts an operation that moves existing keys to the policy's shards. Reads and\n"
			  "writes of those keys wait only for the final switch (at feature level 1, for the\n"
			  "whole copy). Fails without changes if the policy allows something that an enclosing\n"
			  "binding forbids.",
		.example = "domctl binding set pat/eu/ eu-health",
		.flags = FLAGS(&flag_exact, &flag_key_format, &flag_wait, &flag_detach),
		.kind = "ChangeResult",
		.mutates = true,
		.run = run_binding_set },
	{ .noun = "binding",
		.verb = "unset",
		.arguments = "PREFIX",
		.argument_min = 1,
		.argument_max = 1,
		.summary = "remove a binding",
		.detail = "Its keys move to the policy of the next shorter prefix. Fails if they would have no\n"
			  "binding.",
		.example = "domctl binding unset pat/eu/tmp/",
		.flags = FLAGS(&flag_exact, &flag_key_format, &flag_wait, &flag_detach),
		.kind = "ChangeResult",
		.mutates = true,
		.run = run_binding_unset },
	{ .noun = "binding",
		.verb = "which",
		.arguments = "KEY",
		.argument_min = 1,
		.argument_max = 1,
		.summary = "show which binding applies to a key",
		.example = "domctl binding which pat/eu/4711",
		.flags = FLAGS(&flag_key_format),
		.kind = "BindingList",
		.run = run_binding_which },

	{ .noun = "shard",
		.verb = "list",
		.summary = "list shards with their replicas and leaders",
		.example = "domctl shard list --policy eu-health",
		.flags = FLAGS(&flag_policy, &flag_region),
		.kind = "ShardList",
		.run = run_shard_list },
	{ .noun = "shard",
		.verb = "show",
		.arguments = "ID",
		.argument_min = 1,
		.argument_max = 1,
		.complete = COMPLETE_SHARD,
		.summary = "show a shard and its replicas",
		.example = "domctl shard show 12",
		.kind = "Shard",
		.run = run_shard_show },
	{ .noun = "shard",
		.verb = "of",
		.arguments = "KEY",
		.argument_min = 1,
		.argument_max = 1,
		.summary = "show which shard holds a key",
		.example = "domctl shard of pat/eu/4711",
		.flags = FLAGS(&flag_key_format, &flag_assumed_home),
		.kind = "ShardList",
		.run = run_shard_of },
	{ .noun = "shard",
		.verb = "lead",
		.arguments = "ID",
		.argument_min = 1,
		.argument_max = 1,
		.complete = COMPLETE_SHARD,
		.summary = "set a shard's preferred leader",
		.example = "domctl shard lead 12 --in eu-west-1",
		.flags = FLAGS(&flag_in),
		.kind = "ChangeResult",
		.mutates = true,
		.run = run_shard_lead },
	{ .noun = "shard",
		.verb = "place",
		.arguments = "ID",
		.argument_min = 1,
		.argument_max = 1,
		.complete = COMPLETE_SHARD,
		.summary = "move a shard's replicas to the given nodes",
		.example = "domctl shard place 12 --nodes 3,5,9",
		.flags = FLAGS(&flag_nodes, &flag_wait, &flag_detach),
		.kind = "ChangeResult",
		.mutates = true,
		.run = run_shard_place },
	{ .noun = "shard",
		.verb = "split",
		.arguments = "ID",
		.argument_min = 1,
		.argument_max = 1,
		.complete = COMPLETE_SHARD,
		.summary = "split a shard in two",
		.detail = "The upper half of the hash range moves to a new shard on the same nodes. Requests\n"
			  "for those keys wait for a few round trips (at feature level 1, until they are\n"
			  "copied). A policy has at most 4096 shards. Refused (exit 16) while an operation is\n"
			  "moving the shard or its policy's keys.",
		.example = "domctl shard split 12",
		.flags = FLAGS(&flag_wait, &flag_detach),
		.kind = "ChangeResult",
		.mutates = true,
		.run = run_shard_split },
	{ .noun = "shard",
		.verb = "merge",
		.arguments = "ID ID",
		.argument_min = 2,
		.argument_max = 2,
		.complete = COMPLETE_SHARD,
		.summary = "merge two adjacent shards",
		.detail = "Moves the second shard's keys to the first and removes the second. Requests for\n"
			  "those keys wait only for the final switch (at feature level 1, for the whole copy).\n"
			  "The shards must have the same policy, adjacent hash ranges and the same nodes.",
		.example = "domctl shard merge 12 40",
		.flags = FLAGS(&flag_wait, &flag_detach),
		.kind = "ChangeResult",
		.mutates = true,
		.run = run_shard_merge },
	{ .noun = "shard",
		.verb = "rebalance",
		.summary = "balance replica counts across nodes",
		.detail = "Moves as few replicas as needed, within their policies, in one operation. It\n"
			  "balances replica counts, not bytes, and counts witnesses separately. It skips shards\n"
			  "that another operation is changing and replicas on unreachable nodes. --dry-run\n"
			  "lists the moves.",
		.example = "domctl shard rebalance --dry-run",
		.flags = FLAGS(&flag_wait, &flag_detach),
		.kind = "ChangeResult",
		.mutates = true,
		.run = run_shard_rebalance },
	{ .noun = "shard",
		.verb = "recover",
		.arguments = "[SHARD]",
		.argument_max = 1,
		.complete = COMPLETE_SHARD,
		.summary = "rebuild shards from the best survivor after they have lost their quorum",
		.detail = "Shows the plan, and carries it out only with --confirm SHARD, or --confirm CLUSTER for\n"
			  "--all. Acknowledged writes may be lost, and the shards' unreachable nodes are fenced\n"
			  "for good. Exits 15 if other shards have no copy left. See docs/operations/lost-quorum.md.",
		.example = "domctl shard recover --all --confirm prod --fence fra/a/n1,ams/a/n1",
		.flags = FLAGS(&flag_all_lost, &flag_fence_nodes, &flag_abandon_shards),
		.kind = "RecoveryPlan",
		.mutates = true,
		.run = run_shard_recover },

	{ .noun = "key",
		.verb = "get",
		.arguments = "KEY",
		.argument_min = 1,
		.argument_max = 1,
		.summary = "read a key",
		.detail = "--read strong is linearizable; session includes everything the session has seen;\n"
			  "bounded=MS is at most MS milliseconds stale; nearest returns whatever the nearest\n"
			  "replica has. -o wide and -o json also show the expiry time, the staleness bound and\n"
			  "the responding node.",
		.example = "domctl key get pat/eu/4711",
		.flags = FLAGS(KEY_FORMS, &flag_read, &flag_session, &flag_must_be),
		.kind = "Key",
		.run = run_key_get },
	{ .noun = "key",
		.verb = "put",
		.arguments = "KEY VALUE",
		.argument_min = 2,
		.argument_max = 2,
		.complete = COMPLETE_NOTHING " " COMPLETE_FILE,
		.summary = "write a key; VALUE may be - or @FILE",
		.example = "domctl key put pat/eu/4711 @record.json",
		.flags = FLAGS(KEY_FORMS, &flag_ttl, &flag_session, &flag_must_be, &flag_home),
		.kind = "Key",
		.mutates = true,
		.run = run_key_put },
	{ .noun = "key",
		.verb = "delete",
		.arguments = "KEY",
		.argument_min = 1,
		.argument_max = 1,
		.summary = "delete a key; exit 1 if it does not exist",
		.example = "domctl key delete pat/eu/4711",
		.flags = FLAGS(&flag_key_format, &flag_session, &flag_must_be),
		.kind = "Key",
		.mutates = true,
		.run = run_key_delete },
	{ .noun = "key",
		.verb = "erase",
		.arguments = "[KEY]",
		.argument_max = 1,
		.summary = "delete a key or prefix and remove its bytes from every disk now",
		.detail = "Every node that may hold or have held the keys rewrites its files and signs a\n"
			  "confirmation; `audit check` verifies the receipt. Needs a client certificate with write\n"
			  "access, and feature level 2. Exit 0 also if no key existed; 15: the keys are deleted,\n"
			  "but a node has not confirmed. It is safe to repeat.",
		.example = "domctl key erase --prefix pat/eu/4711/ --receipt receipt.json",
		.flags = FLAGS(&flag_erase_prefix, &flag_erase_wait, &flag_receipt, &flag_key_format, &flag_must_be),
		.kind = "ErasureReceipt",
		.mutates = true,
		.run = run_key_erase },
	{ .noun = "key",
		.verb = "cas",
		.arguments = "KEY VERSION VALUE",
		.argument_min = 3,
		.argument_max = 3,
		.complete = COMPLETE_NOTHING " " COMPLETE_NOTHING " " COMPLETE_FILE,
		.summary = "compare-and-set: write a key only if it has the given version",
		.detail = "VERSION 0 requires that the key does not exist. On a mismatch, prints the current\n"
			  "version and exits 16.",
		.example = "domctl key cas pat/eu/4711 7214889871200256 @record.json",
		.flags = FLAGS(KEY_FORMS, &flag_ttl, &flag_session, &flag_must_be, &flag_home),
		.kind = "Key",
		.mutates = true,
		.run = run_key_cas },
	{ .noun = "key",
		.verb = "txn",
		.summary = "atomically write several keys in one shard",
		.detail = "Keys with the same {tag} share a shard. Write = in a key as \\x3d. If an expected\n"
			  "version differs, prints the key and its current version and exits 16.",
		.example = "domctl key txn --expect 'cart{7}=0' --put 'cart{7}=new' --delete 'wish{7}'",
		.flags = FLAGS(&flag_expect, &flag_put, &flag_delete_key, &flag_ttl, KEY_FORMS, &flag_session,
			&flag_must_be, &flag_home),
		.kind = "Key",
		.mutates = true,
		.run = run_key_txn },
	{ .noun = "key",
		.verb = "rebind",
		.arguments = "KEY POLICY",
		.argument_min = 2,
		.argument_max = 2,
		.complete = COMPLETE_NOTHING " " COMPLETE_POLICY,
		.summary = "move one key to another policy",
		.detail = "Same as `binding set --exact`; the key need not exist. Undo it with `binding unset\n"
			  "--exact`.",
		.example = "domctl key rebind pat/eu/4711 eu-strict",
		.flags = FLAGS(&flag_key_format, &flag_wait, &flag_detach),
		.kind = "ChangeResult",
		.mutates = true,
		.run = run_key_rebind },
	{ .noun = "key",
		.verb = "scan",
		.arguments = "PREFIX",
		.argument_min = 1,
		.argument_max = 1,
		.summary = "list keys with a prefix, in order",
		.detail = "--read applies to each shard separately. Exits 0 even if no key matches.",
		.example = "domctl key scan pat/eu/ --limit 20",
		.flags = FLAGS(KEY_FORMS, &flag_limit, &flag_after, &flag_read, &flag_session, &flag_must_be),
		.kind = "KeyList",
		.run = run_key_scan },
	{ .noun = "key",
		.verb = "export",
		.arguments = "PREFIX",
		.argument_min = 1,
		.argument_max = 1,
		.summary = "write keys with a prefix as JSON Lines or CSV",
		.detail = "Exports keys, values, expiry times and subjects' homes for `key import`. Keys are read\n"
			  "page by page, so this is not a snapshot. It fails if this client may not read the whole\n"
			  "prefix. --file appears only when complete; without it the summary goes to stderr.",
		.example = "domctl key export pat/eu/ --file patients.csv",
		.flags = FLAGS(&flag_file, &flag_table_format, &flag_key_format),
		.kind = "KeyExport",
		.only_does = true,
		.run = run_key_export },
	{ .noun = "key",
		.verb = "import",
		.arguments = "[FILE]",
		.argument_max = 1,
		.complete = COMPLETE_FILE,
		.summary = "load keys from JSON Lines, CSV or a Redis server; FILE may be -",
		.detail = "A row has a `key` and a `value`, and optionally `ttl` or `expires_at`, and `home`. Bad\n"
			  "rows are reported by line and the others are imported (exit 15). Existing keys are kept\n"
			  "unless you pass --existing overwrite, so it is safe to repeat. Expired rows are skipped.\n"
			  "--from copies Redis strings with their TTLs, and reports keys of other types as bad rows.\n"
			  "The Redis password may be in REDISCLI_AUTH.",
		.example = "domctl key import patients.csv",
		.flags = FLAGS(&flag_table_format, &flag_existing, &flag_add_prefix, &flag_home, &flag_from_redis,
			&flag_match, &flag_redis_ca, &flag_redis_cert, &flag_one_node),
		.kind = "KeyImport",
		.mutates = true,
		.run = run_key_import },
	{ .noun = "key",
		.verb = "watch",
		.arguments = "PREFIX",
		.argument_min = 1,
		.argument_max = 1,
		.summary = "stream changes to keys with a prefix",
		.detail = "Prints each change once, in order per key, from a nearby replica, until interrupted\n"
			  "or --limit is reached. --from FILE resumes an earlier watch; use one file per\n"
			  "prefix. A gap event means changes may have been missed, because the watcher fell too\n"
			  "far behind or keys were moved.",
		.example = "domctl key watch stock/berlin/ -o jsonl",
		.flags = FLAGS(KEY_FORMS, &flag_changes, &flag_from_file, &flag_must_be),
		.run = run_key_watch },
	{ .noun = "key",
		.verb = "where",
		.arguments = "KEY...",
		.argument_min = 1,
		.argument_max = ARGUMENTS_MAX,
		.summary = "show where a key's replicas are",
		.detail = "Describes the key's shard, so the key need not exist.",
		.example = "domctl key where pat/eu/4711",
		.flags = FLAGS(&flag_key_format, &flag_assumed_home),
		.kind = "KeyPlaces",
		.run = run_key_where },
	{ .noun = "key",
		.verb = "explain",
		.arguments = "KEY",
		.argument_min = 1,
		.argument_max = 1,
		.summary = "explain whether a request is allowed and how it is routed",
		.detail = "Also shows expected read and write latency from each region, next to the\n"
			  "speed-of-light minimum. The key is not sent to the cluster. Exit 3 if the request\n"
			  "would be refused. Under a subject binding, it looks up the subject's home by its hash,\n"
			  "which needs a client certificate.",
		.example = "domctl key explain pat/eu/4711 --op put --from us-east-1",
		.flags = FLAGS(&flag_op, &flag_from, &flag_key_format, &flag_assumed_home),
		.kind = "Explanation",
		.run = run_key_explain },

	{ .noun = "subject",
		.verb = "set",
		.arguments = "SUBJECT POLICY",
		.argument_min = 2,
		.argument_max = 2,
		.complete = COMPLETE_NOTHING " " COMPLETE_POLICY,
		.summary = "give a subject its first home",
		.detail = "POLICY must be in the binding's `among`. Exit 0 also if the subject already has that\n"
			  "home; 16: it has another. All `subject` commands use a client certificate.",
		.example = "domctl subject set cust/42 de",
		.flags = FLAGS(&flag_key_format),
		.kind = "Subject",
		.mutates = true,
		.run = run_subject_set },
	{ .noun = "subject",
		.verb = "show",
		.arguments = "SUBJECT",
		.argument_min = 1,
		.argument_max = 1,
		.summary = "show a subject's home, and whether it is being moved or erased",
		.detail = "SUBJECT may also be one of its keys. The state is `unknown` if this client may not\n"
			  "read the home. Exit 1 if the subject has no home.",
		.example = "domctl subject show cust/42",
		.flags = FLAGS(&flag_key_format),
		.kind = "Subject",
		.run = run_subject_show },
	{ .noun = "subject",
		.verb = "move",
		.arguments = "SUBJECT POLICY",
		.argument_min = 2,
		.argument_max = 2,
		.complete = COMPLETE_NOTHING " " COMPLETE_POLICY,
		.summary = "move all of a subject's keys to another home, online",
		.detail = "Queues the move, and the cluster finishes it. With --receipt, the former home then\n"
			  "removes the bytes from its disks, and the output is an ErasureReceipt. It is safe to\n"
			  "repeat. A move to the present home cancels a queued move. Exit 16: another move or an\n"
			  "erasure is in progress.",
		.example = "domctl subject move cust/42 us --wait",
		.flags = FLAGS(&flag_move_wait, &flag_receipt, &flag_key_format),
		.kind = "Subject",
		.mutates = true,
		.run = run_subject_move },
	{ .noun = "subject",
		.verb = "erase",
		.arguments = "SUBJECT",
		.argument_min = 1,
		.argument_max = 1,
		.summary = "delete all of a subject's keys and its directory entry",
		.detail = "Queues the deletion; the bytes leave the disks within erase_within. With --wait, they\n"
			  "are removed now from every policy in `among`, and the output is an ErasureReceipt.\n"
			  "Exit 0 also if the subject has no home; 15: a node has not confirmed.",
		.example = "domctl subject erase cust/42 --wait --receipt receipt.json",
		.flags = FLAGS(&flag_erase_wait, &flag_receipt, &flag_key_format),
		.kind = "Subject",
		.mutates = true,
		.run = run_subject_erase },
	{ .noun = "subject",
		.verb = "import",
		.arguments = "FILE",
		.argument_min = 1,
		.argument_max = 1,
		.complete = COMPLETE_FILE,
		.summary = "give many subjects their first homes from CSV or JSON Lines; FILE may be -",
		.detail = "Each row has a subject and a policy: `cust/42,de`, or an object with the strings\n"
			  "`subject` and `policy`. CSV may use commas, semicolons or tabs, in UTF-8 or in UTF-16\n"
			  "with a byte order mark. A header that names `subject` and `policy` allows any order\n"
			  "and further columns. Bad rows are reported by line and the others are imported\n"
			  "(exit 15). No subject is moved, so it is safe to repeat. --dry-run checks the rows\n"
			  "against the bindings, but not against existing homes.",
		.example = "domctl subject import customers.csv",
		.flags = FLAGS(&flag_key_format),
		.kind = "SubjectImport",
		.mutates = true,
		.run = run_subject_import },

	{ .noun = "autopilot",
		.verb = "status",
		.summary = "show the autopilot's decisions and what it is waiting for",
		.detail = "Lists dead nodes, replicas that cannot be replaced yet, and the last 64 decisions\n"
			  "with their reasons.",
		.example = "domctl autopilot status",
		.kind = "Autopilot",
		.run = run_autopilot_status },
	{ .noun = "autopilot",
		.verb = "pause",
		.summary = "stop automatic repairs, splits, merges and balancing",
		.detail = "Running operations continue, and dead nodes are still detected. The pause lasts until\n"
			  "`autopilot resume`, across restarts and leader changes.",
		.example = "domctl autopilot pause",
		.kind = "ChangeResult",
		.mutates = true,
		.run = run_autopilot_pause },
	{ .noun = "autopilot",
		.verb = "resume",
		.summary = "let the autopilot act again",
		.example = "domctl autopilot resume",
		.kind = "ChangeResult",
		.mutates = true,
		.run = run_autopilot_resume },

	{ .noun = "backup",
		.verb = "keygen",
		.arguments = "FILE",
		.argument_min = 1,
		.argument_max = 1,
		.complete = COMPLETE_FILE,
		.summary = "generate a master key for a backup target",
		.example = "domctl backup keygen eu.key",
		.only_does = true,
		.run = run_backup_keygen },
	{ .noun = "backup",
		.verb = "target",
		.arguments = "add NAME URL | list | remove NAME",
		.argument_min = 1,
		.argument_max = 3,
		.complete = "add|list|remove -",
		.summary = "add, list or remove the places that backups go to",
		.detail = "add needs --place and --key-file. The URL is file:///DIR, a directory that the nodes\n"
			  "share, or s3://BUCKET/PREFIX. Repeat it to change the credentials or --archive.\n"
			  "remove stops archiving and deletes no backup. The JSON kind of both is ChangeResult.",
		.example = "domctl backup target add eu file:///mnt/backups --place eu/de --key-file eu.key",
		.flags = FLAGS(&flag_target_place, &flag_target_key, &flag_target_credentials, &flag_target_archive),
		.kind = "BackupTargetList",
		.mutates = true,
		.run = run_backup_target },
	{ .noun = "backup",
		.verb = "create",
		.summary = "back up all policies, or some, at one point in time",
		.detail = "The backup is incremental for each policy whose changes were archived without a gap\n"
			  "since its last full backup. A policy without a compliant target is refused by name\n"
			  "(exit 3). One backup runs at a time: --wait first waits for the running one, and\n"
			  "exits 16 if the new one fails.",
		.example = "domctl backup create --wait",
		.flags = FLAGS(&flag_create_target, &flag_create_policy, &flag_create_full, &flag_scan_rate,
			&flag_create_wait, &flag_create_detach),
		.kind = "BackupRun",
		.mutates = true,
		.run = run_backup_create },
	{ .noun = "backup",
		.verb = "status",
		.summary = "show each policy's last backup and archive lag, and recent results",
		.example = "domctl backup status",
		.kind = "BackupStatus",
		.run = run_backup_status },
	{ .noun = "backup",
		.verb = "cancel",
		.summary = "stop the running backup",
		.example = "domctl backup cancel",
		.kind = "ChangeResult",
		.mutates = true,
		.run = run_backup_cancel },
	{ .noun = "backup",
		.verb = "schedule",
		.arguments = "TARGET",
		.argument_min = 1,
		.argument_max = 1,
		.summary = "set a target's backup intervals and retention",
		.detail = "A scheduled backup covers every policy that allows the target. The first one starts at\n"
			  "once. Settings that are not given keep their values.",
		.example = "domctl backup schedule eu --every 1h --full-every 7d --keep 30d",
		.flags = FLAGS(&flag_schedule_every, &flag_schedule_full, &flag_schedule_keep, &flag_scan_rate),
		.kind = "ChangeResult",
		.mutates = true,
		.run = run_backup_schedule },
	{ .noun = "backup",
		.verb = "list",
		.summary = "list the backups in the targets and the times that can be restored",
		.detail = "Includes the backups of other clusters. It reads only manifests and object names;\n"
			  "`backup verify` reads the data.",
		.example = "domctl backup list",
		.flags = FLAGS(&flag_stored_target, &flag_stored_policy),
		.kind = "BackupList",
		.run = run_backup_list },
	{ .noun = "backup",
		.verb = "show",
		.arguments = "[ID]",
		.argument_max = 1,
		.summary = "show the policies in a backup, by default the newest",
		.example = "domctl backup show",
		.flags = FLAGS(&flag_stored_target),
		.kind = "BackupList",
		.run = run_backup_show },
	{ .noun = "backup",
		.verb = "verify",
		.arguments = "[ID]",
		.argument_max = 1,
		.summary = "decrypt backups and report truncated, altered or missing objects",
		.detail = "Without an ID it checks every backup and the archived changes. Nodes that may store a\n"
			  "policy read its objects, and no data reaches domctl. Exits with 14 if anything is damaged.",
		.example = "domctl backup verify",
		.flags = FLAGS(&flag_stored_target, &flag_stored_policy),
		.kind = "BackupVerification",
		.run = run_backup_verify },
	{ .noun = "backup",
		.verb = "prune",
		.arguments = "[ID]",
		.argument_max = 1,
		.summary = "delete old backups, or one by its ID, and the leftovers of failed ones",
		.detail =
			"Age never deletes a policy's newest backup, one that a kept backup builds on, or another\n"
			"cluster's. Without --keep or a scheduled retention, only leftovers go. Deleting by ID needs\n"
			"--confirm ID or -y.",
		.example = "domctl backup prune --keep 30d --dry-run",
		.flags = FLAGS(&flag_stored_target, &flag_prune_keep),
		.kind = "BackupPrune",
		.mutates = true,
		.run = run_backup_prune },
	{ .noun = "backup",
		.verb = "restore",
		.arguments = "[BACKUP]",
		.argument_max = 1,
		.summary = "restore keys and missing rules from a backup, by default the newest",
		.detail = "Nodes first verify the whole backup; if it is damaged, nothing changes (exit 14). Missing\n"
			  "policies and bindings are then created, and existing ones kept. Missing keys are written,\n"
			  "and keys that differ are counted and kept unless you pass --overwrite. No key is deleted,\n"
			  "and it is safe to repeat. See docs/operations/restore.md.",
		.example = "domctl backup restore --prefix orders/ --to '10m ago' --wait",
		.flags = FLAGS(&flag_restore_target, &flag_restore_policy, &flag_restore_prefix, &flag_restore_subject,
			&flag_restore_to, &flag_overwrite, &flag_relocate, &flag_restore_rate, &flag_restore_wait,
			&flag_restore_detach, &flag_key_format),
		.kind = "RestoreList",
		.mutates = true,
		.run = run_backup_restore },

	{ .noun = "restore",
		.verb = "status",
		.arguments = "[ID]",
		.argument_max = 1,
		.summary = "show running restores and those of the last 7 days",
		.example = "domctl restore status --wait",
		.flags = FLAGS(&flag_follow_restore),
		.kind = "RestoreList",
		.run = run_restore_status },
	{ .noun = "restore",
		.verb = "cancel",
		.arguments = "[ID]",
		.argument_max = 1,
		.summary = "stop a restore, by default all; the keys that were written stay",
		.example = "domctl restore cancel",
		.kind = "RestoreList",
		.mutates = true,
		.run = run_restore_cancel },

	{ .noun = "operation",
		.verb = "list",
		.summary = "list running and recently finished operations",
		.example = "domctl operation list",
		.kind = "OperationList",
		.run = run_operation_list },
	{ .noun = "operation",
		.verb = "show",
		.arguments = "ID",
		.argument_min = 1,
		.argument_max = 1,
		.complete = COMPLETE_OPERATION,
		.summary = "show an operation",
		.example = "domctl operation show 57",
		.kind = "OperationList",
		.run = run_operation_show },
	{ .noun = "operation",
		.verb = "wait",
		.arguments = "ID...",
		.argument_min = 1,
		.argument_max = 64,
		.complete = COMPLETE_OPERATION,
		.summary = "wait for operations to finish",
		.detail = "Exit 16 if one failed, or 7 after --timeout (default 60s).",
		.example = "domctl operation wait 57 --timeout 5m",
		.kind = "OperationList",
		.run = run_operation_wait },
	{ .noun = "operation",
		.verb = "cancel",
		.arguments = "ID",
		.argument_min = 1,
		.argument_max = 1,
		.complete = COMPLETE_OPERATION,
		.summary = "cancel a running operation",
		.detail = "For a placement, drain or rebalance, unfinished moves are reversed where the policy\n"
			  "allows it, and drained nodes return to service. A binding change, split or merge can\n"
			  "be undone until the destination takes over the keys. A policy change takes effect\n"
			  "immediately; use `policy rollback` instead. Exit 16 if it is too late to cancel.",
		.example = "domctl operation cancel 57 --wait",
		.flags = FLAGS(&flag_wait, &flag_detach),
		.kind = "ChangeResult",
		.mutates = true,
		.run = run_operation_cancel },

	{ .noun = "audit",
		.verb = "heads",
		.summary = "show each node's signed ledger head, as stored in the meta group",
		.example = "domctl audit heads -o json >heads.json",
		.kind = "LedgerHeadList",
		.run = run_audit_heads },
	{ .noun = "audit",
		.verb = "show",
		.arguments = "[FILE...]",
		.argument_max = ARGUMENTS_MAX,
		.complete = COMPLETE_FILE,
		.summary = "show ledger records of replicas, snapshots and policies",
		.detail = "Reads from every node, or offline from the given files (DATA/ledger/*.led).",
		.example = "domctl audit show --policy eu-health --region eu-west-1",
		.flags = FLAGS(&flag_policy, &flag_region, &flag_cas, &flag_heads),
		.kind = "LedgerRecordList",
		.run = run_audit_show },
	{ .noun = "audit",
		.verb = "verify",
		.arguments = "[FILE...]",
		.argument_max = ARGUMENTS_MAX,
		.complete = COMPLETE_FILE,
		.summary = "verify ledger integrity and past policy compliance",
		.detail = "Checks the hash chain, certificates and signed heads, and checks each event against\n"
			  "the policy active at the time. Reads from every node, or offline from the given\n"
			  "files (DATA/ledger/*.led of one or more nodes) with the regions' CA certificates.\n"
			  "Use files for decommissioned nodes. Exit 0: verified; 14: there are findings; 15: a\n"
			  "node did not respond.",
		.example = "domctl audit verify /var/lib/domicile/ledger/*.led --cas cas.pem --heads heads.json",
		.flags = FLAGS(&flag_cas, &flag_heads),
		.kind = "Audit",
		.run = run_audit_verify },

	{ .noun = "audit",
		.verb = "proof",
		.arguments = "KEY [FILE...]",
		.argument_min = 1,
		.argument_max = ARGUMENTS_MAX,
		.complete = COMPLETE_NOTHING " " COMPLETE_FILE,
		.summary = "export a proof of where a key's shard has been stored",
		.detail = "The proof has each node's ledger records for the shard and digests of all other\n"
			  "records, up to the signed head. It does not contain the key. It proves that these\n"
			  "records exist; proving that none was omitted needs the full ledgers. Pass the\n"
			  "ledgers of decommissioned nodes (DATA/ledger/*.led) as FILE, or the proof lists\n"
			  "those nodes as omitted.",
		.example = "domctl audit proof pat/eu/4711 --file proof.json",
		.flags = FLAGS(&flag_file, &flag_key_format, &flag_assumed_home),
		.run = run_audit_proof },
	{ .noun = "audit",
		.verb = "check",
		.arguments = "FILE",
		.argument_min = 1,
		.argument_max = 1,
		.complete = COMPLETE_FILE,
		.summary = "verify a proof or an erasure receipt against the CA certificates (offline)",
		.detail = "Prints where replicas were stored, and when. Exit 0: valid; 14: invalid, or valid with\n"
			  "findings; 15: valid, but omits decommissioned nodes.\n"
			  "For a receipt, prints each node's confirmation (JSON\n"
			  "kind ErasureReceipt), and exits 15 if one is missing.",
		.example = "domctl audit check proof.json --cas cas.pem",
		.flags = FLAGS(&flag_cas, &flag_erased_name, &flag_key_format),
		.kind = "ProofCheck",
		.run = run_audit_check },

	{ .noun = "report",
		.verb = "residency",
		.arguments = "[FILE...]",
		.argument_max = ARGUMENTS_MAX,
		.complete = COMPLETE_FILE,
		.summary = "report past and current replica locations for each policy",
		.detail = "Reads the ledgers from every node, or from the given files (DATA/ledger/*.led).\n"
			  "--file writes an HTML page.",
		.example = "domctl report residency --file report.html",
		.flags = FLAGS(&flag_file, &flag_cas, &flag_heads),
		.kind = "ResidencyReport",
		.run = run_report_residency },

	{ .noun = "residency",
		.verb = "scan",
		.summary = "write canary keys and search every node's disk for them",
		.detail = "Writes random keys and values under a prefix of each policy, as a client in an\n"
			  "allowed region. Every node then searches all its files, using a query that does not\n"
			  "reveal the canaries. They are deleted afterwards unless you pass --keep. Exit 0:\n"
			  "found on their replicas only; 14: found elsewhere, or missing from a replica; 15: a\n"
			  "node could not be searched.",
		.example = "domctl residency scan --policy eu-health",
		.flags = FLAGS(&flag_scanned_policy, &flag_keys, &flag_keep_canaries, &flag_canaries),
		.kind = "ResidencyScan",
		.mutates = true,
		.run = run_residency_scan },

	{ .noun = "cert",
		.verb = "create-ca",
		.summary = "create a region's certificate authority (CA), or the admin CA",
		.detail = "A region's CA can sign only for places in that region. Keep its private key in the\n"
			  "region.",
		.example = "domctl cert create-ca --ca-dir ca --cluster acme --place eu/ie/eu-west-1",
		.flags = FLAGS(&flag_ca_dir, &flag_cluster, &flag_place, &flag_ca_admin, &flag_days),
		.only_does = true,
		.run = run_cert_create_ca },
	{ .noun = "cert",
		.verb = "create-node",
		.summary = "issue a node certificate: node.crt, node.key, cas.pem",
		.example = "domctl cert create-node --ca-dir ca --out n1 --cluster acme --place eu/ie/eu-west-1/a/n1",
		.flags = FLAGS(&flag_ca_dir, &flag_out, &flag_cluster, &flag_place, &flag_days, &flag_csr),
		.only_does = true,
		.run = run_cert_create_node },
	{ .noun = "cert",
		.verb = "create-client",
		.summary = "issue a client certificate: client-REGION.crt",
		.example = "domctl cert create-client --ca-dir ca --out app --cluster acme --place eu/ie/eu-west-1 "
			   "--name app1",
		.flags =
			FLAGS(&flag_ca_dir, &flag_out, &flag_cluster, &flag_place, &flag_holder, &flag_days, &flag_csr),
		.only_does = true,
		.run = run_cert_create_client },
	{ .noun = "cert",
		.verb = "create-admin",
		.summary = "issue an admin certificate: admin.crt",
		.example = "domctl cert create-admin --ca-dir ca --out ops --cluster acme --name ops",
		.flags = FLAGS(&flag_ca_dir, &flag_out, &flag_cluster, &flag_holder, &flag_days, &flag_csr),
		.only_does = true,
		.run = run_cert_create_admin },
	{ .noun = "cert",
		.verb = "request",
		.arguments = "node|admin|client-REGION",
		.argument_min = 1,
		.argument_max = 1,
		.complete = "node|admin",
		.summary = "create a private key and a certificate signing request (CSR)",
		.detail = "Run it where the key will be used. Sign the request with --csr of create-node,\n"
			  "create-client or create-admin, or with your own CA.",
		.example = "domctl cert request node --out /etc/domicile/certs",
		.flags = FLAGS(&flag_out),
		.only_does = true,
		.run = run_cert_request },
	{ .noun = "cert",
		.verb = "revoke",
		.arguments = "[FILE]",
		.argument_max = 1,
		.complete = COMPLETE_FILE,
		.summary = "add a certificate to its CA's revocation list (CRL)",
		.detail = "Updates ca-REGION.crl in --ca-dir and writes the combined lists to crls.pem in\n"
			  "--out. Copy crls.pem to the path in each node's `crl` setting; it takes effect\n"
			  "within ten seconds. Without FILE or --serial, renews the list for another --days.",
		.example = "domctl cert revoke app1/client-eu-west-1.crt --ca-dir ca --out ca",
		.flags = FLAGS(&flag_ca_dir, &flag_out, &flag_serial, &flag_place, &flag_ca_admin, &flag_days),
		.only_does = true,
		.run = run_cert_revoke },
	{ .noun = "cert",
		.verb = "rotate-ca",
		.arguments = "start|status|finish|cancel",
		.argument_min = 1,
		.argument_max = 1,
		.complete = "start|status|finish|cancel",
		.summary = "replace a CA without downtime",
		.detail = "start trusts the new CA (--ca) as well as the old one. status lists who still uses\n"
			  "the old CA and exits 14 if anyone does. finish trusts only the new CA, immediately.\n"
			  "cancel trusts only the old CA. finish and cancel are refused (exit 16) if they would\n"
			  "lock out a node; override this with --confirm REGION if a key was stolen. Except for\n"
			  "status, the JSON kind is ChangeResult.",
		.example = "domctl cert rotate-ca --region eu-west-1 start --ca ca/ca-eu-west-1.crt",
		.flags = FLAGS(&flag_region, &flag_ca_admin, &flag_ca),
		.kind = "AuthorityRotation",
		.mutates = true,
		.run = run_cert_rotate_ca },
	{ .noun = "cert",
		.verb = "list",
		.summary = "list the certificates in a directory and when they expire",
		.detail = "Exit 14 if one expires in less than 21 days.",
		.example = "domctl cert list --certs /etc/domicile/certs",
		.flags = FLAGS(&flag_ca_dir),
		.kind = "CertificateList",
		.run = run_cert_list },
	{ .noun = "cert",
		.verb = "show",
		.arguments = "FILE",
		.argument_min = 1,
		.argument_max = 1,
		.complete = COMPLETE_FILE,
		.summary = "show a certificate's role, place and validity",
		.example = "domctl cert show node.crt",
		.kind = "CertificateList",
		.run = run_cert_show },
	{ .noun = "cert",
		.verb = "verify",
		.arguments = "FILE",
		.argument_min = 1,
		.argument_max = 1,
		.complete = COMPLETE_FILE,
		.summary = "check that a node trusting these CAs would accept a certificate",
		.detail = "Exit 14 if it would be rejected.",
		.example = "domctl cert verify node.crt --cas cas.pem --key-file node.key",
		.flags = FLAGS(&flag_cas, &flag_key_file),
		.run = run_cert_verify },

	{ .noun = "debug",
		.verb = "bundle",
		.arguments = "FILE",
		.argument_min = 1,
		.argument_max = 1,
		.complete = COMPLETE_FILE,
		.summary = "collect cluster diagnostics into one archive",
		.detail = "Writes a tar.gz with the output of `status`, `doctor`, `slow` and the list commands,\n"
			  "and each node's status. It has no keys or values, and binding prefixes are hashed.\n"
			  "Its README.txt lists what was omitted. Exit 15 if a node did not respond.",
		.example = "domctl debug bundle domicile.tar.gz",
		.only_does = true,
		.run = run_debug_bundle },
	{ .noun = "version",
		.summary = "show the versions of domctl and libdomicile",
		.example = "domctl version -o json",
		.kind = "Version",
		.run = run_version },
	{ .noun = "help",
		.arguments = "[CODE|TOPIC]",
		.argument_max = 2,
		.complete = COMPLETE_TOPIC,
		.summary = "explain a command, an error code or a topic",
		.example = "domctl help DOM-R003",
		.run = run_help },
	{ .noun = "completion",
		.arguments = "bash|zsh|fish",
		.argument_min = 1,
		.argument_max = 1,
		.complete = "bash|zsh|fish",
		.summary = "print a shell completion script",
		.detail = "Also completes names from the cluster if it responds within 300 ms. `make install`\n"
			  "and the packages install these scripts.",
		.example = "source <(domctl completion bash)",
		.run = run_completion },
	{ .noun = "__complete",
		.arguments = "WORD...",
		.argument_max = ARGUMENTS_MAX,
		.summary = "candidates for the last word",
		.example = "domctl __complete -- key g",
		.hidden = true,
		.run = run_complete },
	{ .noun = "__docs",
		.summary = "docs/reference/cli.md",
		.example = "domctl __docs >docs/reference/cli.md",
		.hidden = true,
		.run = run_docs },
	{ .noun = "__man",
		.arguments = "[PAGE]",
		.argument_max = 1,
		.summary = "print a manual page, or list the pages",
		.example = "domctl __man domctl.1",
		.hidden = true,
		.run = run_man },
};
const size_t command_count = sizeof(commands) / sizeof(commands[0]);

/* Of those that have verbs. */
static const struct {
	const char *noun, *summary;
} nouns[] = {
	{ "cluster", "set up, inspect and upgrade a cluster" },
	{ "region", "add, drain, fence and remove regions" },
	{ "node", "inspect, drain and decommission nodes" },
	{ "policy", "manage the rules for where keys are stored, read and written" },
	{ "binding", "assign prefixes and keys to policies" },
	{ "shard", "inspect, move, split and merge shards" },
	{ "key", "read, write, watch and locate keys" },
	{ "subject", "set, move and erase the homes of customers and other subjects" },
	{ "autopilot", "inspect and pause automatic placement" },
	{ "backup", "back up and restore the cluster" },
	{ "restore", "follow and cancel what `backup restore` has started" },
	{ "operation", "track and cancel long-running operations" },
	{ "audit", "inspect and verify the residency ledgers" },
	{ "report", "generate compliance reports" },
	{ "residency", "search disks for misplaced data" },
	{ "cert", "manage certificates and certificate authorities" },
	{ "debug", "collect diagnostics" },
};

const char *noun_summary(const char *noun)
{
	for (size_t i = 0; i < sizeof(nouns) / sizeof(nouns[0]); i++) {
		if (strcmp(nouns[i].noun, noun) == 0)
			return nouns[i].summary;
	}
	return command_find(noun, NULL) == NULL ? NULL : command_find(noun, NULL)->summary;
}
