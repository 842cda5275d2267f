/* The rows of the node settings, and the readers of those that have a syntax of their own. Rules that span several
 * settings are checked in server.c. */
#include <assert.h>
#include <string.h>

#include "base/units.h"
#include "config/encryption.h"
#include "config/setting.h"
#include "policy/map/host.h"

enum { REDIS_DATABASE_END = 10000 };

static bool read_cluster(struct setting_reader *reader, const struct yaml_node *node)
{
	char *out = reader->config->cluster;
	if (!schema_text(&reader->schema, node, "a cluster name", out, CLUSTER_NAME_MAX))
		return false;
	size_t good = strspn(out, "abcdefghijklmnopqrstuvwxyz0123456789-");
	if (out[0] && out[0] != '-' && out[good] == 0)
		return true;
	return schema_mistake(&reader->schema, node, "a cluster name", "use a-z, 0-9 and -, not starting with -");
}

static bool read_place(struct setting_reader *reader, const struct yaml_node *node)
{
	static const char cure[] = "write the region's path, zone and node: eu/ie/eu-west-1/a/n1";
	const char *why = NULL;
	struct place place;
	if (!schema_is_text(&reader->schema, node, "a place"))
		return false;
	if (!place_parse(node->text, &place, &why)) {
		yaml_fault(reader->schema.errors, reader->schema.source, node, cure, "invalid place: ", why, NULL);
		return false;
	}
	if (place_depth(&place) < 3)
		return schema_fault(
			&reader->schema, node, cure, "a node's place must include a region, a zone and a node");
	reader->config->place = place;
	return true;
}

static bool read_advertise_default(struct setting_reader *reader, const struct yaml_node *node)
{
	return setting_parse_address(&reader->schema, node, false, reader->config->advertise.at[0].address);
}

static bool read_advertise_from(struct setting_reader *reader, const struct yaml_node *node)
{
	struct address_list *list = &reader->config->advertise;
	if (!schema_is_map(&reader->schema, node, "a map of places to addresses"))
		return false;
	if (node->count > ADDRESSES_MAX - 1)
		return schema_fault(&reader->schema, node, "use at most 7", "more than 7 places in advertise.from");
	bool ok = schema_no_duplicates(&reader->schema, node);
	list->count = 1;
	for (const struct yaml_node *entry = node->first; entry; entry = entry->next) {
		struct address_from *from = &list->at[list->count++];
		struct place place;
		const char *why = NULL;
		if (!place_parse(entry->key->text, &place, &why) || entry->key->size >= sizeof(from->from))
			ok = schema_mistake(&reader->schema, entry->key, "a place",
				"write a place or a region name, such as eu or us-east-1");
		else
			memcpy(from->from, entry->key->text, entry->key->size + 1);
		ok = setting_parse_address(&reader->schema, entry, false, from->address) && ok;
	}
	return ok;
}

static bool read_redis_databases(struct setting_reader *reader, const struct yaml_node *node)
{
	struct server_config *config = reader->config;
	if (!schema_is_map(&reader->schema, node, "a map of numbers to prefixes"))
		return false;
	if (node->count > CONFIG_DATABASES_MAX)
		return schema_fault(&reader->schema, node, "use at most 64", "more than 64 databases");
	bool ok = schema_no_duplicates(&reader->schema, node);
	config->redis_database_count = 0;
	for (const struct yaml_node *entry = node->first; entry; entry = entry->next) {
		struct config_database *database = &config->redis_databases[config->redis_database_count++];
		uint64_t number = 0;
		if (!parse_u64(entry->key->text, &number) || number >= REDIS_DATABASE_END)
			ok = schema_mistake(&reader->schema, entry->key, "a database number", "write 0 to 9999");
		database->number = (uint32_t)number;
		ok = schema_text(&reader->schema, entry, "a prefix", database->prefix, CONFIG_PREFIX_MAX) && ok;
	}
	return ok;
}

static bool read_redis_scans(struct setting_reader *reader, const struct yaml_node *node)
{
	static const char *const words[] = { "auto", "readable", "whole" };
	size_t at;
	if (!schema_word(&reader->schema, node, words, sizeof(words) / sizeof(words[0]), &at))
		return false;
	reader->config->redis_scans_partial = at == 1;
	reader->config->redis_scans_whole = at == 2;
	return true;
}

static bool read_join(struct setting_reader *reader, const struct yaml_node *node)
{
	struct server_config *config = reader->config;
	struct yaml_node single[2];
	node = schema_as_list(node, single);
	if (!schema_is_list(&reader->schema, node, "a list of addresses"))
		return false;
	if (node->count > CONFIG_JOIN_MAX)
		return schema_fault(&reader->schema, node, "list at most 16; one reachable node is enough",
			"more than 16 addresses in join");
	bool ok = true;
	config->join_count = 0;
	for (const struct yaml_node *item = node->first; item; item = item->next)
		ok = setting_parse_address(&reader->schema, item, false, config->join[config->join_count++]) && ok;
	return ok;
}

static bool read_host(struct setting_reader *reader, const struct yaml_node *node)
{
	if (!schema_is_text(&reader->schema, node, "a machine's name"))
		return false;
	if (node->size == 0 || strspn(node->text, HOST_CHARACTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZ") != node->size)
		return schema_mistake(
			&reader->schema, node, "a machine's name", "use letters, digits, '.', '-' and '_'");
	if (schema_is_null(node) || schema_is_keyword(node, "off") || schema_is_keyword(node, "none") ||
		schema_is_keyword(node, "false"))
		return schema_mistake(
			&reader->schema, node, "a machine's name", "give each machine its own name, or auto");
	host_from_name(schema_is_keyword(node, "auto") ? "" : node->text, reader->config->host);
	return true;
}

static bool read_s3_role_arn(struct setting_reader *reader, const struct yaml_node *node)
{
	char *out = reader->config->s3.role_arn;

	return schema_text(&reader->schema, node, "an ARN", out, S3_SOURCE_TEXT_MAX) &&
	       (strncmp(out, "arn:", strlen("arn:")) == 0 ||
		       schema_mistake(&reader->schema, node, "an ARN", "write arn:aws:iam::ACCOUNT:role/NAME"));
}

static bool read_trace_headers(struct setting_reader *reader, const struct yaml_node *node)
{
	if (!setting_read_file(reader, node))
		return false;
	/* A header given in place of the path would appear, with its secret, in a later error message. */
	return !strpbrk(setting_text(reader), ":=") ||
	       schema_fault(&reader->schema, node, "put `Name: value` lines in a file and give its path",
		       "trace.headers looks like a header instead of a path");
}

/* Each of these gives a row its type, its reader and its member of struct server_config. */
#define TYPED(label, reader, name)                                                                                     \
	.type = (label), .read = (reader), .member = STRUCT_MEMBER(struct server_config, name)
#define NUMBER(name, low, high)	  TYPED("number", setting_read_number, name), .min = (low), .max = (high)
#define SIZE(name, low, high)	  TYPED("size", setting_read_size, name), .min = (low), .max = (high)
#define DURATION(name, low, high) TYPED("duration", setting_read_duration, name), .min = (low), .max = (high)
#define WORD(name, ...)		  TYPED("word", setting_read_word, name), .words = ((const char *const[]){ __VA_ARGS__, NULL })
#define SWITCH(name)		  TYPED("word", setting_read_switch, name)
#define DIRECTORY(name)		  TYPED("directory", setting_read_directory, name)
#define PATH(name)		  TYPED("file", setting_read_file, name)
#define TLS(name)		  TYPED("file", setting_read_tls, name)
#define URL(name)		  TYPED("address", setting_read_url, name)
#define LISTEN(name)		  TYPED("host:port", setting_read_listen, name)
#define OWN(label, reader)	  .type = (label), .read = (reader)

static_assert(CONFIG_HOST_NODES_MAX == 64, "the row of host_nodes names the limit");
static_assert(LOG_JSON == 1 && LOG_WARN == 1 && LOG_INFO == 2 && LOG_DEBUG == 3, "the order of the words below");

const struct setting setting_table[] = {
	{ "cluster", NULL, "cluster name; must match the node's certificate", OWN("name", read_cluster),
		.cure = "write cluster: NAME" },
	{ "place", NULL, "this node's region path, zone and name; must match its certificate", OWN("place", read_place),
		.cure = "write place: eu/ie/eu-west-1/a/n1" },
	{ "listen", "0.0.0.0:7470", "listen address for clients and peers", LISTEN(listen) },
	{ "advertise.default", "", "address that others connect to; defaults to listen if that is a specific address",
		OWN("host:port", read_advertise_default) },
	{ "advertise.from", "{}", "addresses for callers in specific places: { us: 203.0.113.7:7470 }",
		OWN("map", read_advertise_from) },
	{ "http.listen", "off", "listen address for metrics, health, the console and the JSON API, or off",
		LISTEN(http_listen), .or_off = true },
	{ "http.token", "", "file with the bearer token required for everything except metrics and health",
		PATH(http_token) },
	{ "http.tls", "off", "off, node (use the node's certificate), or a PEM file with a certificate and key",
		TLS(http_tls) },
	{ "redis.listen", "off", "listen address for the Redis protocol, or off", LISTEN(redis_listen),
		.or_off = true },
	{ "redis.databases", "{}", "key prefix for each Redis database number", OWN("map", read_redis_databases) },
	{ "redis.mode", "standalone", "mode reported by INFO and HELLO: standalone or cluster",
		WORD(redis_says_cluster, "standalone", "cluster") },
	{ "redis.mset", "whole", "whole (MSET is atomic) or split (MSET writes each key separately)",
		WORD(redis_mset_split, "whole", "split") },
	{ "redis.scans", "auto",
		"readable (skip unreadable policies), whole (fail), or auto (fail only inside a subject binding)",
		OWN("word", read_redis_scans) },
	{ "redis.tls", "off", "off, node (use the node's certificate), or a PEM file with a certificate and key",
		TLS(redis_tls) },
	{ "redis.users", "", "file with the Redis users and their passwords", PATH(redis_users) },
	{ "redis.auth", "auto", "auto, or required to admit only authenticated users even without redis.users",
		WORD(redis_auth_required, "auto", "required") },
	{ "redis.scripts", "on", "on, or off to refuse Lua scripts", SWITCH(redis_scripts) },
	{ "redis.script_timeout", "5s", "time after which a Lua script is stopped, 10ms to 60s",
		DURATION(redis_script_timeout_us, "10ms", "60s") },
	{ "redis.script_log", "off", "on writes the text of redis.log() calls to the node's log",
		SWITCH(redis_script_log) },
	{ "log.format", "logfmt", "logfmt or json", WORD(log_format, "logfmt", "json") },
	{ "log.level", "info", "error, warn, info or debug", WORD(log_level, "error", "warn", "info", "debug") },
	{ "data", "/var/lib/domicile", "data directory for the journal and shards", DIRECTORY(data) },
	{ "certs", "/etc/domicile/certs", "directory with node.crt, node.key and cas.pem", DIRECTORY(certs) },
	{ "crl", "", "PEM file with the CAs' certificate revocation lists", PATH(crl) },
	{ "join", "[]", "addresses of existing nodes to join through; the node's own is ignored",
		OWN("list", read_join) },
	{ "host", "auto", "name of the machine; placement keeps a shard's copies on different hosts",
		OWN("name", read_host) },
	{ "host_nodes", "auto", "nodes that share this machine or cgroup; auto settings divide it among them",
		NUMBER(host_nodes, "1", "64"), .or_auto = true },
	{ "reactors", "auto", "threads that serve native and Redis clients", NUMBER(reactors, "1", "64"),
		.or_auto = true },
	{ "cache", "auto", "row and block cache shared by all shards", SIZE(cache_size, "1MiB", "16TiB"),
		.or_auto = true },
	{ "memory", "auto", "memory limit for in-flight requests, replies and log entries",
		SIZE(memory_size, "64MiB", "16TiB"), .or_auto = true },
	{ "journal.segment", "64MiB", "size of a journal segment file", SIZE(journal_segment_size, "4MiB", "1GiB") },
	{ "move_rate", "32MiB", "bytes per second that this node may send to move keys",
		SIZE(services.move_rate, "64KiB", "1TiB") },
	{ "min_rules_sequence", "0", "use only maps with signed rules of at least this sequence; 0: any map",
		NUMBER(services.min_rules_sequence, "0", "18446744073709551615"), .expected = "a whole number",
		.cure = "use the sequence that `domctl rules status` shows" },
	{ "dead_after", "5m", "time after which an unreachable node's replicas are replaced",
		DURATION(autopilot.dead_after_us, "2s", "30 days") },
	{ "autopilot.cooldown", "5m", "time for which a shard is left alone after a move, split or merge",
		DURATION(autopilot.cooldown_us, "2s", "30 days") },
	{ "autopilot.split_size", "auto", "size above which a shard is split",
		SIZE(autopilot.split_size, "64KiB", "16TiB"), .or_auto = true },
	{ "autopilot.split_rate", "5000", "requests per second above which a shard is split",
		NUMBER(autopilot.split_rate, "100", "1000000000") },
	{ "autopilot.merge_size", "16MiB", "combined size below which two adjacent shards are merged",
		SIZE(autopilot.merge_size, "1", "16TiB"), .expected = "a size from 1 byte to 16TiB" },
	{ "autopilot.balance_gap", "32MiB", "smallest difference between two nodes that is balanced",
		SIZE(autopilot.balance_gap, "1KiB", "16TiB") },
	{ "autopilot.moves", "4", "replicas that may be moving to one node at a time",
		NUMBER(autopilot.moves, "1", "32") },
	{ "s3.credential_process", "", "shell command that prints S3 credentials, for --node-credentials",
		TYPED("command", setting_read_text, s3.process), .expected = "a command" },
	{ "s3.web_identity_token_file", "", "token that STS exchanges for S3 credentials, if there is no command",
		PATH(s3.token_file) },
	{ "s3.role_arn", "", "role to assume with the web identity token", OWN("name", read_s3_role_arn) },
	{ "s3.sts_endpoint", "", "http:// or https:// URL of STS; defaults to Amazon's in AWS_REGION",
		URL(s3.sts_endpoint) },
	{ "s3.sts_ca", "", "CA certificates (PEM) that verify STS, instead of the system's", PATH(s3.sts_ca) },
	{ "encryption.key", "off",
		"key for encryption at rest: file:PATH, vault:URL, a pkcs11: URI, exec:COMMAND, or off",
		OWN("key", encryption_read_key) },
	{ "encryption.policies", "{}", "keys of the policies that have their own: { eu-health: KEY }",
		OWN("map", encryption_read_policies) },
	{ "encryption.previous_keys", "[]", "replaced keys that the node still needs to open its data",
		OWN("list", encryption_read_previous_keys) },
	{ "encryption.check_every", "15s", "interval between checks that each key is still available",
		DURATION(encryption.check_us, "100ms", "1h") },
	{ "encryption.grace", "1h", "time for which the node serves while a key service is unreachable",
		DURATION(encryption.grace_us, "0", "30 days") },
	{ "encryption.rewrite_within", "24h", "deadline for rewriting files that are plain or under an older data key",
		DURATION(encryption.rewrite_within_us, "1s", "365 days") },
	{ "encryption.vault_token_file", "", "file with the Vault token, read at each call",
		OWN("file", encryption_read_token_file) },
	{ "encryption.vault_ca", "", "CA certificates (PEM) that verify Vault, instead of the system's",
		PATH(encryption.vault.ca_file) },
	{ "encryption.vault_namespace", "", "Vault namespace of the transit keys",
		OWN("name", encryption_read_namespace) },
	{ "check.interval", "7d", "longest time between background checks of a shard's copies, or off",
		DURATION(services.check_interval_us, "10s", "365 days"), .or_off = true },
	{ "slow.above", "100ms", "minimum duration of an operation in the slow log, or off",
		DURATION(services.slow_us, "1ms", "60s"), .or_off = true },
	{ "slow.factor", "2", "minimum ratio of actual to expected latency in the slow log",
		NUMBER(services.slow_factor, "1", "100") },
	{ "trace.collector", "off", "http:// or https:// URL of an OTLP trace collector, or off",
		URL(trace_collector) },
	{ "trace.ca", "", "CA certificates (PEM) that verify the collector, instead of the system's", PATH(trace_ca) },
	{ "trace.headers", "", "HTTP headers for the collector, one `Name: value` per line",
		TYPED("file", read_trace_headers, trace_headers) },
	{ "trace.every", "0", "sample one in this many untraced requests; 0 disables sampling",
		NUMBER(services.trace_every, "0", "1000000000") },
	{ "lease", "1s", "lease duration, 200ms to 10s", DURATION(lease_us, "200ms", "10s") },
	{ "heartbeat", "100ms", "interval between heartbeats to other nodes", DURATION(heartbeat_us, "10ms", "5s") },
};
const size_t setting_count = sizeof(setting_table) / sizeof(setting_table[0]);
static_assert(sizeof(setting_table) / sizeof(setting_table[0]) <= SETTINGS_MAX, "raise SETTINGS_MAX");
