/* Commands that inspect a cluster at a glance, or start a local one. */
#include "tools/table/table.h"

FLAG(policies, "policies", 0, FLAG_TEXT, "FILE", "policies to apply instead of the built-in ones");
FLAG(keep, "keep", 0, FLAG_TEXT, "DIR", "keep the cluster in this directory; resume it if it is already there");
FLAG(listening_file, "listening-file", 0, FLAG_TEXT, "FILE",
	"write the addresses to this file once the cluster is ready");
FLAG(http, "http", 0, FLAG_TEXT, "ADDRESS",
	"address of the first node's console, metrics and API (default a free port)");
FLAG(redis, "redis", 0, FLAG_TEXT, "HOST:PORT", "Redis address in the first region; other regions get free ports");
FLAG(dev_policies, "policies", 0, FLAG_TEXT, "FILE",
	"policies and bindings to apply, without their placement, residency and encryption rules");
FLAG(dev_http, "http", 0, FLAG_TEXT, "HOST:PORT",
	"address of the console, metrics and API (default: as last time, or a free port)");
FLAG(dev_redis, "redis", 0, FLAG_TEXT, "HOST:PORT", "Redis address (default: as last time, or a free port)");
FLAG(nodes_per_region, "nodes-per-region", 0, FLAG_NUMBER, "N", "1 to 9 (default 3 for wan3, 1 for the others)");
FLAG(no_measure, "no-measure", 0, FLAG_SWITCH, NULL, "start sooner: skip the check of round-trip times, and the tour");
FLAG(encrypt, "encrypt", 0, FLAG_SWITCH, NULL, "encrypt data at rest, with a key file in each node's directory");
FLAG(production, "production", 0, FLAG_SWITCH, NULL, "also list what the cluster lacks for real data");
FLAG(last, "last", 0, FLAG_DURATION, "DURATION", "how far back to look, at most 1h (default 15m)");
FLAG(over_floor, "over-floor", 0, FLAG_TEXT, "Nx", "show only requests that took N times the minimum possible latency");
FLAG(by, "by", 0, FLAG_WORD, "shard|region", "how to group the load (default shard)");
FLAG(history, "history", 0, FLAG_TEXT, "FILE", "save command history, including keys and values (default: not saved)");

static const struct command overview_commands[] = {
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
			  "Exit codes are those of `status`; early warnings alone exit 0.\n"
			  "\n"
			  "--production needs an admin certificate. It also checks signed rules and their signer,\n"
			  "owners, access control, access logs, encryption, copies, backups and restore drills,\n"
			  "and exits with 14 if one is missing or could not be checked.",
		.example = "domctl doctor --production",
		.flags = FLAGS(&flag_production),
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
			  "override the node's other settings. Unlike a real node, it lists Redis database 0\n"
			  "in redis.databases, which KEYS and FLUSHDB need.",
		.example = "domctl dev ./data --redis 127.0.0.1:6379",
		.flags = FLAGS(&flag_dev_policies, &flag_dev_redis, &flag_dev_http, &flag_encrypt),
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
			&flag_redis, &flag_no_measure, &flag_encrypt),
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

};
const struct command_group overview_group = COMMAND_GROUP(overview_commands);
