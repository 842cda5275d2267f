/* config/server.c: see config/server.h. One table of keys drives file, environment, flags and help. Defaults pass
 * through the same setters as everything else. Where a key was last set is kept, so that an error about two keys that
 * do not go together still points at one of them. */
#include "config/server.h"

#include <assert.h>
#include <string.h>

#include "base/text.h"
#include "base/units.h"
#include "config/encryption.h"
#include "config/schema.h"
#include "policy/map/host.h"

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))
enum { LABEL_MAX = 96, FLAG_NAME_MAX = 64, REDIS_DATABASE_END = 10000 };

struct setter {
	struct schema_reader reader;
	struct server_config *config;
	bool advertise_default;
};

static bool is_off(const struct yaml_node *node)
{
	return schema_is_false(node) || schema_is_keyword(node, "none") || (schema_is_null(node) && !node->empty);
}

static bool set_optional_file(struct setter *setter, const struct yaml_node *node, char out[CONFIG_PATH_MAX])
{
	out[0] = '\0';
	/* Not null or None: a template with an unset variable must not turn TLS or revocation off. */
	return schema_is_false(node) || (schema_text(&setter->reader, node, "a file", out, CONFIG_PATH_MAX) &&
						(node->size > 0 || schema_mistake(&setter->reader, node, "a file",
									   "give a path, or omit the setting")));
}

static bool set_cluster(struct setter *setter, const struct yaml_node *node)
{
	char *out = setter->config->cluster;
	if (!schema_text(&setter->reader, node, "a cluster name", out, CLUSTER_NAME_MAX))
		return false;
	size_t good = strspn(out, "abcdefghijklmnopqrstuvwxyz0123456789-");
	if (out[0] && out[0] != '-' && out[good] == 0)
		return true;
	return schema_mistake(&setter->reader, node, "a cluster name", "use a-z, 0-9 and -, not starting with -");
}

static bool set_place(struct setter *setter, const struct yaml_node *node)
{
	static const char cure[] = "write the region's path, zone and node: eu/ie/eu-west-1/a/n1";
	const char *why = NULL;
	struct place place;
	if (!schema_is_text(&setter->reader, node, "a place"))
		return false;
	if (!place_parse(node->text, &place, &why)) {
		yaml_fault(setter->reader.errors, setter->reader.source, node, cure, "invalid place: ", why, NULL);
		return false;
	}
	if (place_depth(&place) < 3)
		return schema_fault(
			&setter->reader, node, cure, "a node's place must include a region, a zone and a node");
	setter->config->place = place;
	return true;
}

/* host:port, [v6]:port; any host text that could be a name or an address. */
static bool address_valid(const char *text, bool port_zero)
{
	const char *colon = strrchr(text, ':');
	if (!colon || colon == text)
		return false;
	size_t host_size = (size_t)(colon - text);
	bool bracketed = text[0] == '[' && text[host_size - 1] == ']';
	size_t begin = bracketed ? 1 : 0, end = bracketed ? host_size - 1 : host_size;
	const char *allowed = bracketed ? "0123456789abcdefABCDEF:."
					: "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ.-_";
	if (begin >= end || strspn(text + begin, allowed) != end - begin)
		return false;
	uint64_t port;
	return parse_u64(colon + 1, &port) && port <= 65535 && (port_zero || port > 0);
}

static bool set_address(struct setter *setter, const struct yaml_node *node, bool port_zero, char *out)
{
	if (!schema_text(&setter->reader, node, "an address", out, ADDRESS_TEXT_MAX))
		return false;
	if (address_valid(out, port_zero))
		return true;
	return schema_mistake(&setter->reader, node, "an address", "write host:port, like n1.example.net:7470");
}

static bool set_listen(struct setter *setter, const struct yaml_node *node)
{
	return set_address(setter, node, true, setter->config->listen);
}

static bool set_advertise_default(struct setter *setter, const struct yaml_node *node)
{
	setter->advertise_default = true;
	setter->config->advertise.at[0].from[0] = 0;
	return set_address(setter, node, false, setter->config->advertise.at[0].address);
}

static bool set_advertise_from(struct setter *setter, const struct yaml_node *node)
{
	struct address_list *list = &setter->config->advertise;
	if (!schema_is_map(&setter->reader, node, "a map of places to addresses"))
		return false;
	if (node->count > ADDRESSES_MAX - 1)
		return schema_fault(&setter->reader, node, "use at most 7", "more than 7 places in advertise.from");
	bool ok = schema_no_duplicates(&setter->reader, node);
	list->count = 1;
	for (const struct yaml_node *entry = node->first; entry; entry = entry->next) {
		struct address_from *from = &list->at[list->count++];
		struct place place;
		const char *why = NULL;
		if (!place_parse(entry->key->text, &place, &why) || entry->key->size >= sizeof(from->from))
			ok = schema_mistake(&setter->reader, entry->key, "a place",
				"write a place or a region name, such as eu or us-east-1");
		else
			memcpy(from->from, entry->key->text, entry->key->size + 1);
		ok = set_address(setter, entry, false, from->address) && ok;
	}
	return ok;
}

static bool set_http_listen(struct setter *setter, const struct yaml_node *node)
{
	setter->config->http_listen[0] = '\0';
	return is_off(node) || set_address(setter, node, true, setter->config->http_listen);
}

static bool set_http_token(struct setter *setter, const struct yaml_node *node)
{
	return set_optional_file(setter, node, setter->config->http_token);
}

static bool set_tls(struct setter *setter, const struct yaml_node *node, char out[CONFIG_PATH_MAX])
{
	if (!schema_is_true(node) && !schema_is_keyword(node, "node"))
		return set_optional_file(setter, node, out);
	memcpy(out, "node", sizeof("node"));
	return true;
}

static bool set_http_tls(struct setter *setter, const struct yaml_node *node)
{
	return set_tls(setter, node, setter->config->http_tls);
}

static bool set_redis_listen(struct setter *setter, const struct yaml_node *node)
{
	char *out = setter->config->redis_listen;
	out[0] = '\0';
	return is_off(node) || set_address(setter, node, true, out);
}

static bool set_redis_databases(struct setter *setter, const struct yaml_node *node)
{
	struct server_config *config = setter->config;
	if (!schema_is_map(&setter->reader, node, "a map of numbers to prefixes"))
		return false;
	if (node->count > CONFIG_DATABASES_MAX)
		return schema_fault(&setter->reader, node, "use at most 64", "more than 64 databases");
	bool ok = schema_no_duplicates(&setter->reader, node);
	config->redis_database_count = 0;
	for (const struct yaml_node *entry = node->first; entry; entry = entry->next) {
		struct config_database *database = &config->redis_databases[config->redis_database_count++];
		uint64_t number = 0;
		if (!parse_u64(entry->key->text, &number) || number >= REDIS_DATABASE_END)
			ok = schema_mistake(&setter->reader, entry->key, "a database number", "write 0 to 9999");
		database->number = (uint32_t)number;
		ok = schema_text(&setter->reader, entry, "a prefix", database->prefix, CONFIG_PREFIX_MAX) && ok;
	}
	return ok;
}

static bool set_redis_mode(struct setter *setter, const struct yaml_node *node)
{
	static const char *const words[] = { "standalone", "cluster" };
	size_t at;
	if (!schema_word(&setter->reader, node, words, COUNT(words), &at))
		return false;
	setter->config->redis_says_cluster = at == 1;
	return true;
}

static bool set_redis_mset(struct setter *setter, const struct yaml_node *node)
{
	static const char *const words[] = { "whole", "split" };
	size_t at;
	if (!schema_word(&setter->reader, node, words, COUNT(words), &at))
		return false;
	setter->config->redis_mset_split = at == 1;
	return true;
}

static bool set_redis_scans(struct setter *setter, const struct yaml_node *node)
{
	static const char *const words[] = { "auto", "readable", "whole" };
	size_t at;
	if (!schema_word(&setter->reader, node, words, COUNT(words), &at))
		return false;
	setter->config->redis_scans_partial = at == 1;
	setter->config->redis_scans_whole = at == 2;
	return true;
}

static bool set_redis_auth(struct setter *setter, const struct yaml_node *node)
{
	static const char *const words[] = { "auto", "required" };
	size_t at;
	if (!schema_word(&setter->reader, node, words, COUNT(words), &at))
		return false;
	setter->config->redis_auth_required = at == 1;
	return true;
}

static bool set_switch(struct setter *setter, const struct yaml_node *node, bool *on)
{
	*on = schema_is_true(node);
	return *on || is_off(node) || schema_mistake(&setter->reader, node, "on or off", NULL);
}

static bool set_redis_scripts(struct setter *setter, const struct yaml_node *node)
{
	return set_switch(setter, node, &setter->config->redis_scripts);
}

static bool set_redis_script_log(struct setter *setter, const struct yaml_node *node)
{
	return set_switch(setter, node, &setter->config->redis_script_log);
}

static bool set_redis_tls(struct setter *setter, const struct yaml_node *node)
{
	return set_tls(setter, node, setter->config->redis_tls);
}

static bool set_redis_users(struct setter *setter, const struct yaml_node *node)
{
	return set_optional_file(setter, node, setter->config->redis_users);
}

static bool set_log_format(struct setter *setter, const struct yaml_node *node)
{
	static const char *const words[] = { "logfmt", "json" };
	size_t at;
	if (!schema_word(&setter->reader, node, words, COUNT(words), &at))
		return false;
	setter->config->log_format = at == 0 ? LOG_LOGFMT : LOG_JSON;
	return true;
}

static bool set_log_level(struct setter *setter, const struct yaml_node *node)
{
	static const char *const words[] = { "error", "warn", "info", "debug" };
	static const enum log_level levels[] = { LOG_ERROR, LOG_WARN, LOG_INFO, LOG_DEBUG };
	size_t at;
	if (!schema_word(&setter->reader, node, words, COUNT(words), &at))
		return false;
	setter->config->log_level = levels[at];
	return true;
}

static bool set_data(struct setter *setter, const struct yaml_node *node)
{
	return schema_text(&setter->reader, node, "a directory", setter->config->data, CONFIG_PATH_MAX) &&
	       (node->size > 0 || schema_mistake(&setter->reader, node, "a directory", NULL));
}

static bool set_certs(struct setter *setter, const struct yaml_node *node)
{
	return schema_text(&setter->reader, node, "a directory", setter->config->certs, CONFIG_PATH_MAX) &&
	       (node->size > 0 || schema_mistake(&setter->reader, node, "a directory", NULL));
}

static bool set_crl(struct setter *setter, const struct yaml_node *node)
{
	return set_optional_file(setter, node, setter->config->crl);
}

static bool set_join(struct setter *setter, const struct yaml_node *node)
{
	struct server_config *config = setter->config;
	struct yaml_node single[2];
	node = schema_as_list(node, single);
	if (!schema_is_list(&setter->reader, node, "a list of addresses"))
		return false;
	if (node->count > CONFIG_JOIN_MAX)
		return schema_fault(&setter->reader, node, "list at most 16; one reachable node is enough",
			"more than 16 addresses in join");
	bool ok = true;
	config->join_count = 0;
	for (const struct yaml_node *item = node->first; item; item = item->next)
		ok = set_address(setter, item, false, config->join[config->join_count++]) && ok;
	return ok;
}

static bool is_auto(const struct yaml_node *node)
{
	return schema_is_keyword(node, "auto");
}

static bool set_host(struct setter *setter, const struct yaml_node *node)
{
	if (!schema_is_text(&setter->reader, node, "a machine's name"))
		return false;
	if (node->size == 0 || strspn(node->text, HOST_CHARACTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZ") != node->size)
		return schema_mistake(
			&setter->reader, node, "a machine's name", "use letters, digits, '.', '-' and '_'");
	if (schema_is_null(node) || schema_is_keyword(node, "off") || schema_is_keyword(node, "none") ||
		schema_is_keyword(node, "false"))
		return schema_mistake(
			&setter->reader, node, "a machine's name", "give each machine its own name, or auto");
	host_from_name(is_auto(node) ? "" : node->text, setter->config->host);
	return true;
}

static bool set_host_nodes(struct setter *setter, const struct yaml_node *node)
{
	uint64_t number = 0;
	if (!is_auto(node) &&
		!schema_number(&setter->reader, node, "a number from 1 to 64", 1, CONFIG_HOST_NODES_MAX, &number))
		return false;
	setter->config->host_nodes = (uint32_t)number;
	return true;
}

static bool set_reactors(struct setter *setter, const struct yaml_node *node)
{
	uint64_t number = 0;
	if (!is_auto(node) && !schema_number(&setter->reader, node, "a number from 1 to 64", 1, 64, &number))
		return false;
	setter->config->reactors = (uint32_t)number;
	return true;
}

static bool set_size(struct setter *setter, const struct yaml_node *node, uint64_t min, uint64_t max, const char *what,
	uint64_t *out)
{
	if (node->kind == YAML_SCALAR && parse_size(node->text, out) && *out >= min && *out <= max)
		return true;
	return schema_mistake(&setter->reader, node, what, "write bytes, or a number with KiB, MiB, GiB or TiB");
}

static bool set_size_or_auto(struct setter *setter, const struct yaml_node *node, uint64_t min, uint64_t max,
	const char *what, uint64_t *out)
{
	*out = 0;
	return is_auto(node) || set_size(setter, node, min, max, what, out);
}

static bool set_cache(struct setter *setter, const struct yaml_node *node)
{
	return set_size_or_auto(
		setter, node, 1 << 20, UINT64_C(1) << 44, "a size from 1MiB to 16TiB", &setter->config->cache_size);
}

static bool set_memory(struct setter *setter, const struct yaml_node *node)
{
	return set_size_or_auto(
		setter, node, 64 << 20, UINT64_C(1) << 44, "a size from 64MiB to 16TiB", &setter->config->memory_size);
}

static bool set_journal_segment(struct setter *setter, const struct yaml_node *node)
{
	return set_size(
		setter, node, 4 << 20, 1 << 30, "a size from 4MiB to 1GiB", &setter->config->journal_segment_size);
}

static bool set_duration(struct setter *setter, const struct yaml_node *node, uint64_t min_us, uint64_t max_us,
	const char *what, uint64_t *out)
{
	if (node->kind == YAML_SCALAR && parse_duration_us(node->text, out) && *out >= min_us && *out <= max_us)
		return true;
	return schema_mistake(&setter->reader, node, what,
		max_us < UINT64_C(3600000000) ? "write a number with us, ms, s or m"
					      : "write a number with ms, s, m, h or d");
}

static bool set_lease(struct setter *setter, const struct yaml_node *node)
{
	return set_duration(setter, node, 200000, 10000000, "a duration from 200ms to 10s", &setter->config->lease_us);
}

static bool set_heartbeat(struct setter *setter, const struct yaml_node *node)
{
	return set_duration(setter, node, 10000, 5000000, "a duration from 10ms to 5s", &setter->config->heartbeat_us);
}

static bool set_move_rate(struct setter *setter, const struct yaml_node *node)
{
	return set_size(
		setter, node, 64 << 10, UINT64_C(1) << 40, "a size from 64KiB to 1TiB", &setter->config->move_rate);
}

static bool set_min_rules_sequence(struct setter *setter, const struct yaml_node *node)
{
	if (node->kind == YAML_SCALAR && parse_u64(node->text, &setter->config->min_rules_sequence))
		return true;
	return schema_mistake(
		&setter->reader, node, "a whole number", "use the sequence that `domctl rules status` shows");
}

static bool set_dead_after(struct setter *setter, const struct yaml_node *node)
{
	return set_duration(setter, node, 2000000, UINT64_C(30) * 86400 * 1000000, "a duration from 2s to 30 days",
		&setter->config->autopilot.dead_after_us);
}

static bool set_autopilot_cooldown(struct setter *setter, const struct yaml_node *node)
{
	return set_duration(setter, node, 2000000, UINT64_C(30) * 86400 * 1000000, "a duration from 2s to 30 days",
		&setter->config->autopilot.cooldown_us);
}

static bool set_autopilot_split_size(struct setter *setter, const struct yaml_node *node)
{
	return set_size_or_auto(setter, node, 64 << 10, UINT64_C(1) << 44, "a size from 64KiB to 16TiB",
		&setter->config->autopilot.split_size);
}

static bool set_autopilot_split_rate(struct setter *setter, const struct yaml_node *node)
{
	uint64_t number;
	if (!schema_number(&setter->reader, node, "a number from 100 to 1000000000", 100, 1000000000, &number))
		return false;
	setter->config->autopilot.split_rate = (uint32_t)number;
	return true;
}

static bool set_autopilot_merge_size(struct setter *setter, const struct yaml_node *node)
{
	return set_size(setter, node, 1, UINT64_C(1) << 44, "a size from 1 byte to 16TiB",
		&setter->config->autopilot.merge_size);
}

static bool set_autopilot_balance_gap(struct setter *setter, const struct yaml_node *node)
{
	return set_size(setter, node, 1 << 10, UINT64_C(1) << 44, "a size from 1KiB to 16TiB",
		&setter->config->autopilot.balance_gap);
}

static bool set_autopilot_moves(struct setter *setter, const struct yaml_node *node)
{
	uint64_t number;
	if (!schema_number(&setter->reader, node, "a number from 1 to 32", 1, 32, &number))
		return false;
	setter->config->autopilot.moves = (uint32_t)number;
	return true;
}

static bool set_redis_script_timeout(struct setter *setter, const struct yaml_node *node)
{
	return set_duration(
		setter, node, 10000, 60000000, "a duration from 10ms to 60s", &setter->config->redis_script_timeout_us);
}

static bool set_slow_above(struct setter *setter, const struct yaml_node *node)
{
	setter->config->slow_us = 0;
	return is_off(node) || set_duration(setter, node, 1000, 60000000, "a duration from 1ms to 60s, or off",
				       &setter->config->slow_us);
}

static bool set_slow_factor(struct setter *setter, const struct yaml_node *node)
{
	uint64_t number;
	if (!schema_number(&setter->reader, node, "a number from 1 to 100", 1, 100, &number))
		return false;
	setter->config->slow_factor = (uint32_t)number;
	return true;
}

static bool set_optional_url(struct setter *setter, const struct yaml_node *node, char out[CONFIG_PATH_MAX])
{
	out[0] = '\0';
	if (is_off(node))
		return true;
	if (!schema_text(&setter->reader, node, "an address", out, CONFIG_PATH_MAX))
		return false;
	const char *scheme = strncmp(out, "https", strlen("https")) == 0 ? "https://" : "http://";
	const size_t host_at = strlen(scheme);
	return (strncmp(out, scheme, host_at) == 0 && strcspn(out + host_at, "/:?#@") > 0) ||
	       schema_mistake(&setter->reader, node, "an address", "write http://host:port or https://host:port");
}

static_assert((int)S3_SOURCE_TEXT_MAX == (int)CONFIG_PATH_MAX, "the setters of paths fill these");

static bool set_s3_credential_process(struct setter *setter, const struct yaml_node *node)
{
	return schema_text(&setter->reader, node, "a command", setter->config->s3.process, S3_SOURCE_TEXT_MAX);
}

static bool set_s3_token_file(struct setter *setter, const struct yaml_node *node)
{
	return set_optional_file(setter, node, setter->config->s3.token_file);
}

static bool set_s3_role_arn(struct setter *setter, const struct yaml_node *node)
{
	char *out = setter->config->s3.role_arn;

	return schema_text(&setter->reader, node, "an ARN", out, S3_SOURCE_TEXT_MAX) &&
	       (strncmp(out, "arn:", strlen("arn:")) == 0 ||
		       schema_mistake(&setter->reader, node, "an ARN", "write arn:aws:iam::ACCOUNT:role/NAME"));
}

static bool set_s3_sts_endpoint(struct setter *setter, const struct yaml_node *node)
{
	return set_optional_url(setter, node, setter->config->s3.sts_endpoint);
}

static bool set_s3_sts_ca(struct setter *setter, const struct yaml_node *node)
{
	return set_optional_file(setter, node, setter->config->s3.sts_ca);
}

static bool set_encryption_key(struct setter *setter, const struct yaml_node *node)
{
	return encryption_read_key(&setter->reader, node, &setter->config->encryption);
}

static bool set_encryption_policies(struct setter *setter, const struct yaml_node *node)
{
	return encryption_read_policies(&setter->reader, node, &setter->config->encryption);
}

static bool set_encryption_previous_keys(struct setter *setter, const struct yaml_node *node)
{
	return encryption_read_previous_keys(&setter->reader, node, &setter->config->encryption);
}

static bool set_encryption_check_every(struct setter *setter, const struct yaml_node *node)
{
	return set_duration(
		setter, node, 100000, 3600000000, "a duration from 100ms to 1h", &setter->config->encryption.check_us);
}

static bool set_encryption_grace(struct setter *setter, const struct yaml_node *node)
{
	return set_duration(setter, node, 0, UINT64_C(30) * 86400 * 1000000, "a duration from 0 to 30 days",
		&setter->config->encryption.grace_us);
}

static bool set_encryption_rewrite_within(struct setter *setter, const struct yaml_node *node)
{
	return set_duration(setter, node, 1000000, UINT64_C(365) * 86400 * 1000000, "a duration from 1s to 365 days",
		&setter->config->encryption.rewrite_within_us);
}

static bool set_encryption_vault_token_file(struct setter *setter, const struct yaml_node *node)
{
	return encryption_read_token_file(&setter->reader, node, &setter->config->encryption);
}

static bool set_encryption_vault_ca(struct setter *setter, const struct yaml_node *node)
{
	return set_optional_file(setter, node, setter->config->encryption.vault.ca_file);
}

static bool set_encryption_vault_namespace(struct setter *setter, const struct yaml_node *node)
{
	return encryption_read_namespace(&setter->reader, node, &setter->config->encryption);
}

static bool set_trace_collector(struct setter *setter, const struct yaml_node *node)
{
	return set_optional_url(setter, node, setter->config->trace_collector);
}

static bool set_trace_ca(struct setter *setter, const struct yaml_node *node)
{
	return set_optional_file(setter, node, setter->config->trace_ca);
}

static bool set_trace_headers(struct setter *setter, const struct yaml_node *node)
{
	char *out = setter->config->trace_headers;
	if (!set_optional_file(setter, node, out))
		return false;
	/* A header given in place of the path would appear, with its secret, in a later error message. */
	return !strpbrk(out, ":=") ||
	       schema_fault(&setter->reader, node, "put `Name: value` lines in a file and give its path",
		       "trace.headers looks like a header instead of a path");
}

static bool set_trace_every(struct setter *setter, const struct yaml_node *node)
{
	uint64_t number;
	if (!schema_number(&setter->reader, node, "a number from 0 to 1000000000", 0, 1000000000, &number))
		return false;
	setter->config->trace_every = (uint32_t)number;
	return true;
}

static const struct server_config_key keys[] = {
	{ "cluster", "name", NULL, "cluster name; must match the node's certificate" },
	{ "place", "place", NULL, "this node's region path, zone and name; must match its certificate" },
	{ "listen", "host:port", "0.0.0.0:7470", "listen address for clients and peers" },
	{ "advertise.default", "host:port", "",
		"address that others connect to; defaults to listen if that is a specific address" },
	{ "advertise.from", "map", "{}", "addresses for callers in specific places: { us: 203.0.113.7:7470 }" },
	{ "http.listen", "host:port", "off",
		"listen address for metrics, health, the console and the JSON API, or off" },
	{ "http.token", "file", "", "file with the bearer token required for everything except metrics and health" },
	{ "http.tls", "file", "off",
		"off, node (use the node's certificate), or a PEM file with a certificate and key" },
	{ "redis.listen", "host:port", "off", "listen address for the Redis protocol, or off" },
	{ "redis.databases", "map", "{}", "key prefix for each Redis database number" },
	{ "redis.mode", "word", "standalone", "mode reported by INFO and HELLO: standalone or cluster" },
	{ "redis.mset", "word", "whole", "whole (MSET is atomic) or split (MSET writes each key separately)" },
	{ "redis.scans", "word", "auto",
		"readable (skip unreadable policies), whole (fail), or auto (fail only inside a subject binding)" },
	{ "redis.tls", "file", "off",
		"off, node (use the node's certificate), or a PEM file with a certificate and key" },
	{ "redis.users", "file", "", "file with the Redis users and their passwords" },
	{ "redis.auth", "word", "auto",
		"auto, or required to admit only authenticated users even without redis.users" },
	{ "redis.scripts", "word", "on", "on, or off to refuse Lua scripts" },
	{ "redis.script_timeout", "duration", "5s", "time after which a Lua script is stopped, 10ms to 60s" },
	{ "redis.script_log", "word", "off", "on writes the text of redis.log() calls to the node's log" },
	{ "log.format", "word", "logfmt", "logfmt or json" },
	{ "log.level", "word", "info", "error, warn, info or debug" },
	{ "data", "directory", "/var/lib/domicile", "data directory for the journal and shards" },
	{ "certs", "directory", "/etc/domicile/certs", "directory with node.crt, node.key and cas.pem" },
	{ "crl", "file", "", "PEM file with the CAs' certificate revocation lists" },
	{ "join", "list", "[]", "addresses of existing nodes to join through; the node's own is ignored" },
	{ "host", "name", "auto", "name of the machine; placement keeps a shard's copies on different hosts" },
	{ "host_nodes", "number", "auto",
		"nodes that share this machine or cgroup; auto settings divide it among them" },
	{ "reactors", "number", "auto", "threads that serve native and Redis clients" },
	{ "cache", "size", "auto", "row and block cache shared by all shards" },
	{ "memory", "size", "auto", "memory limit for in-flight requests, replies and log entries" },
	{ "journal.segment", "size", "64MiB", "size of a journal segment file" },
	{ "move_rate", "size", "32MiB", "bytes per second that this node may send to move keys" },
	{ "min_rules_sequence", "number", "0",
		"use only maps with signed rules of at least this sequence; 0: any map" },
	{ "dead_after", "duration", "5m", "time after which an unreachable node's replicas are replaced" },
	{ "autopilot.cooldown", "duration", "5m", "time for which a shard is left alone after a move, split or merge" },
	{ "autopilot.split_size", "size", "auto", "size above which a shard is split" },
	{ "autopilot.split_rate", "number", "5000", "requests per second above which a shard is split" },
	{ "autopilot.merge_size", "size", "16MiB", "combined size below which two adjacent shards are merged" },
	{ "autopilot.balance_gap", "size", "32MiB", "smallest difference between two nodes that is balanced" },
	{ "autopilot.moves", "number", "4", "replicas that may be moving to one node at a time" },
	{ "s3.credential_process", "command", "", "shell command that prints S3 credentials, for --node-credentials" },
	{ "s3.web_identity_token_file", "file", "",
		"token that STS exchanges for S3 credentials, if there is no command" },
	{ "s3.role_arn", "name", "", "role to assume with the web identity token" },
	{ "s3.sts_endpoint", "address", "", "http:// or https:// URL of STS; defaults to Amazon's in AWS_REGION" },
	{ "s3.sts_ca", "file", "", "CA certificates (PEM) that verify STS, instead of the system's" },
	{ "encryption.key", "key", "off",
		"key for encryption at rest: file:PATH, vault:URL, a pkcs11: URI, exec:COMMAND, or off" },
	{ "encryption.policies", "map", "{}", "keys of the policies that have their own: { eu-health: KEY }" },
	{ "encryption.previous_keys", "list", "[]", "replaced keys that the node still needs to open its data" },
	{ "encryption.check_every", "duration", "15s", "interval between checks that each key is still available" },
	{ "encryption.grace", "duration", "1h", "time for which the node serves while a key service is unreachable" },
	{ "encryption.rewrite_within", "duration", "24h",
		"deadline for rewriting files that are plain or under an older data key" },
	{ "encryption.vault_token_file", "file", "", "file with the Vault token, read at each call" },
	{ "encryption.vault_ca", "file", "", "CA certificates (PEM) that verify Vault, instead of the system's" },
	{ "encryption.vault_namespace", "name", "", "Vault namespace of the transit keys" },
	{ "slow.above", "duration", "100ms", "minimum duration of an operation in the slow log, or off" },
	{ "slow.factor", "number", "2", "minimum ratio of actual to expected latency in the slow log" },
	{ "trace.collector", "address", "off", "http:// or https:// URL of an OTLP trace collector, or off" },
	{ "trace.ca", "file", "", "CA certificates (PEM) that verify the collector, instead of the system's" },
	{ "trace.headers", "file", "", "HTTP headers for the collector, one `Name: value` per line" },
	{ "trace.every", "number", "0", "sample one in this many untraced requests; 0 disables sampling" },
	{ "lease", "duration", "1s", "lease duration, 200ms to 10s" },
	{ "heartbeat", "duration", "100ms", "interval between heartbeats to other nodes" },
};
static bool (*const setters[])(struct setter *setter, const struct yaml_node *node) = {
	set_cluster,
	set_place,
	set_listen,
	set_advertise_default,
	set_advertise_from,
	set_http_listen,
	set_http_token,
	set_http_tls,
	set_redis_listen,
	set_redis_databases,
	set_redis_mode,
	set_redis_mset,
	set_redis_scans,
	set_redis_tls,
	set_redis_users,
	set_redis_auth,
	set_redis_scripts,
	set_redis_script_timeout,
	set_redis_script_log,
	set_log_format,
	set_log_level,
	set_data,
	set_certs,
	set_crl,
	set_join,
	set_host,
	set_host_nodes,
	set_reactors,
	set_cache,
	set_memory,
	set_journal_segment,
	set_move_rate,
	set_min_rules_sequence,
	set_dead_after,
	set_autopilot_cooldown,
	set_autopilot_split_size,
	set_autopilot_split_rate,
	set_autopilot_merge_size,
	set_autopilot_balance_gap,
	set_autopilot_moves,
	set_s3_credential_process,
	set_s3_token_file,
	set_s3_role_arn,
	set_s3_sts_endpoint,
	set_s3_sts_ca,
	set_encryption_key,
	set_encryption_policies,
	set_encryption_previous_keys,
	set_encryption_check_every,
	set_encryption_grace,
	set_encryption_rewrite_within,
	set_encryption_vault_token_file,
	set_encryption_vault_ca,
	set_encryption_vault_namespace,
	set_slow_above,
	set_slow_factor,
	set_trace_collector,
	set_trace_ca,
	set_trace_headers,
	set_trace_every,
	set_lease,
	set_heartbeat,
};
static_assert(COUNT(keys) == COUNT(setters), "one setter a key");
enum {
	KEY_COUNT = COUNT(keys),
	KEY_PLACE = 1,
	KEY_ADVERTISE_DEFAULT = 3,
	KEY_HTTP_LISTEN = 5,
	KEY_REDIS_LISTEN = 8,
	KEY_HEARTBEAT = KEY_COUNT - 1
};

struct loader {
	struct setter setter;
	struct config_errors *errors;
	const char *path;
	struct {
		char label[LABEL_MAX]; /* "": the file, or nowhere */
		struct yaml_node at;   /* only line and column */
		bool given;
	} origins[KEY_COUNT];
};

const struct server_config_key *server_config_keys(uint32_t *count)
{
	*count = KEY_COUNT;
	return keys;
}

static size_t key_find(const char *name)
{
	size_t at = 0;
	while (at < KEY_COUNT && strcmp(keys[at].name, name) != 0)
		at++;
	return at;
}

static bool set_key(struct loader *loader, size_t key, const char *source, const struct yaml_node *node)
{
	loader->setter.reader = (struct schema_reader){ .source = source, .errors = loader->errors };
	loader->origins[key].given = true;
	loader->origins[key].at = (struct yaml_node){ .line = node->line, .column = node->column };
	return setters[key](&loader->setter, node);
}

/* A value from a flag, a variable or a default: YAML where the key takes a list or map, else text as it is. */
static bool set_key_text(struct loader *loader, size_t key, const char *label, const char *value)
{
	struct text copy;
	text_init(&copy, loader->origins[key].label, LABEL_MAX);
	text_add(&copy, label);
	label = loader->origins[key].label;
	bool structured = strcmp(keys[key].type, "list") == 0 || strcmp(keys[key].type, "map") == 0;
	if (!structured) {
		const struct yaml_node node = { .kind = YAML_SCALAR, .text = value, .size = strlen(value) };
		return set_key(loader, key, label, &node);
	}
	struct yaml yaml;
	if (!yaml_parse(label, bytes_text(value), &yaml, loader->errors))
		return false;
	bool ok = set_key(loader, key, label, yaml.root);
	yaml_free(&yaml);
	return ok;
}

static bool load_defaults(struct loader *loader)
{
	bool ok = true;
	for (size_t i = 0; i < KEY_COUNT; i++) {
		if (keys[i].default_value && keys[i].default_value[0])
			ok = set_key_text(loader, i, "default", keys[i].default_value) && ok;
		loader->origins[i].given = false;
	}
	loader->setter.advertise_default = false;
	assert(ok);
	return ok;
}

/* Is `name` a map in which keys are nested? */
static bool key_is_group(const char *name)
{
	size_t size = strlen(name);
	for (size_t i = 0; i < KEY_COUNT; i++) {
		if (strncmp(keys[i].name, name, size) == 0 && keys[i].name[size] == '.')
			return true;
	}
	return false;
}

/* The names that may stand inside a group ("" is the top), each once. */
static size_t names_in(const char *group, char names[KEY_COUNT][FLAG_NAME_MAX], const char *known[KEY_COUNT])
{
	size_t count = 0, group_size = strlen(group);
	for (size_t i = 0; i < KEY_COUNT; i++) {
		const char *rest = keys[i].name;
		if (group_size > 0 && (strncmp(rest, group, group_size) != 0 || rest[group_size] != '.'))
			continue;
		rest += group_size > 0 ? group_size + 1 : 0;
		struct text text;
		text_init(&text, names[count], FLAG_NAME_MAX);
		text_add_bytes(&text, bytes_of(rest, strcspn(rest, ".")));
		if (count > 0 && strcmp(names[count], names[count - 1]) == 0)
			continue; /* keys of a group stand together */
		known[count] = names[count];
		count++;
	}
	return count;
}

static bool load_unknown(struct loader *loader, const struct yaml_node *key, const char *group)
{
	char names[KEY_COUNT][FLAG_NAME_MAX], where[FLAG_NAME_MAX + 8];
	const char *known[KEY_COUNT];
	size_t count = names_in(group, names, known);
	if (!group[0] && strpbrk(key->text, "._-"))
		for (count = 0; count < KEY_COUNT; count++)
			known[count] = keys[count].name;
	struct text text;
	text_init(&text, where, sizeof(where));
	text_add(&text, group[0] ? "in " : "at the top level");
	text_add(&text, group);
	struct schema_reader reader = { .source = loader->path, .errors = loader->errors };
	return schema_unknown(&reader, key, where, known, count);
}

static bool load_map(struct loader *loader, const struct yaml_node *map, const char *group)
{
	struct schema_reader reader = { .source = loader->path, .errors = loader->errors };
	if (!schema_is_map(&reader, map, group[0] ? "a map of settings" : "a map of settings, like place: eu/ie/..."))
		return false;
	const bool unique = schema_no_duplicates(&reader, map);
	bool ok = unique;
	for (const struct yaml_node *entry = map->first; entry; entry = entry->next) {
		char name[2 * FLAG_NAME_MAX];
		struct text text;
		text_init(&text, name, sizeof(name));
		text_add(&text, group);
		text_add(&text, group[0] ? "." : "");
		text_add(&text, entry->key->text);
		size_t key = key_find(name);
		if (key < KEY_COUNT) {
			if (unique && loader->origins[key].given) {
				yaml_fault(loader->errors, loader->path, entry->key, "keep one of them", name,
					" is set twice, as a dotted key and as a nested key", NULL);
				ok = false;
			}
			loader->origins[key].label[0] = 0;
			ok = set_key(loader, key, loader->path, entry) && ok;
		} else if (!group[0] && key_is_group(name)) {
			ok = (schema_is_null(entry) || load_map(loader, entry, name)) && ok;
		} else if (group[0] || !schema_is_extension(entry->key)) {
			ok = load_unknown(loader, entry->key, group);
		}
	}
	return ok;
}

static bool load_file(struct loader *loader)
{
	struct yaml yaml;
	if (!yaml_load(loader->path, &yaml, loader->errors))
		return false;
	bool ok = load_map(loader, yaml.root, "");
	yaml_free(&yaml);
	return ok;
}

/* log.level as DOMICILED_LOG_LEVEL */
static void variable_name(const char *key, char *out, size_t capacity)
{
	struct text text;
	text_init(&text, out, capacity);
	text_add(&text, "DOMICILED_");
	for (; *key; key++) {
		char c = *key == '.' ? '_' : *key >= 'a' && *key <= 'z' ? (char)(*key - 'a' + 'A') : *key;
		text_add_bytes(&text, bytes_of(&c, 1));
	}
}

static bool load_environment(struct loader *loader, char *const environment[])
{
	bool ok = true;
	for (size_t key = 0; key < KEY_COUNT; key++) {
		char name[FLAG_NAME_MAX], label[LABEL_MAX];
		variable_name(keys[key].name, name, sizeof(name));
		size_t size = strlen(name);
		struct text text;
		text_init(&text, label, sizeof(label));
		text_add(&text, "environment ");
		text_add(&text, name);
		for (char *const *at = environment; *at; at++) {
			if (strncmp(*at, name, size) != 0 || (*at)[size] != '=')
				continue;
			ok = set_key_text(loader, key, label, *at + size + 1) && ok;
			break;
		}
	}
	return ok;
}

static bool flag_fault(struct loader *loader, const char *flag, const char *reason, const char *cure)
{
	char quoted[YAML_QUOTE_MAX];
	yaml_fault(loader->errors, "flags", NULL, cure, reason, yaml_quote(quoted, bytes_text(flag)), NULL);
	return false;
}

static bool unknown_flag(struct loader *loader, const char *flag, const char *name)
{
	const char *known[KEY_COUNT];
	char cure[160];
	for (size_t i = 0; i < KEY_COUNT; i++)
		known[i] = keys[i].name;
	const char *nearest = text_nearest(name, known, KEY_COUNT);
	struct text text;
	text_init(&text, cure, sizeof(cure));
	text_add(&text, nearest ? "did you mean --" : "see --help");
	text_add(&text, nearest ? nearest : "");
	text_add(&text, nearest ? "?" : "");
	return flag_fault(loader, flag, "unknown flag ", cure);
}

static bool load_flags(struct loader *loader, char *const arguments[])
{
	bool ok = true, seen[KEY_COUNT] = { false };
	for (size_t i = 0; arguments[i]; i++) {
		const char *flag = arguments[i];
		char name[FLAG_NAME_MAX], label[LABEL_MAX];
		struct text text;
		if (strncmp(flag, "--", 2) != 0) {
			ok = flag_fault(loader, flag, "unexpected argument ", "flags are --key value or --key=value");
			continue;
		}
		size_t name_size = strcspn(flag + 2, "=");
		text_init(&text, name, sizeof(name));
		text_add_bytes(&text, bytes_of(flag + 2, name_size));
		size_t key = key_find(name);
		const char *value = flag[2 + name_size] == '=' ? flag + 2 + name_size + 1 : arguments[i + 1];
		bool separate = flag[2 + name_size] != '=';
		if (key == KEY_COUNT) {
			ok = unknown_flag(loader, flag, name);
			if (separate && value && strncmp(value, "--", 2) != 0)
				i++;
			continue;
		}
		if (!value)
			return flag_fault(loader, flag, "missing value for ", NULL);
		i += separate ? 1 : 0;
		if (seen[key]) {
			ok = flag_fault(loader, flag, "duplicate flag ", "keep one");
			continue;
		}
		seen[key] = true;
		text_init(&text, label, sizeof(label));
		text_add(&text, "flag --");
		text_add(&text, name);
		ok = set_key_text(loader, key, label, value) && ok;
	}
	return ok;
}

static void key_fault(struct loader *loader, size_t key, const char *reason, const char *cure)
{
	const char *source = loader->origins[key].label;
	if (!loader->origins[key].given || !source[0])
		source = loader->path ? loader->path : "configuration";
	const struct yaml_node *at = loader->origins[key].given ? &loader->origins[key].at : NULL;
	yaml_fault(loader->errors, source, at, cure, keys[key].name, reason, NULL);
}

static bool listens_everywhere(const char *listen)
{
	const char *colon = strrchr(listen, ':');
	assert(colon);
	return strncmp(listen, "0.0.0.0:", 8) == 0 || strncmp(listen, "[::]:", 5) == 0 || strcmp(colon, ":0") == 0;
}

bool config_listens_here_only(const char *listen)
{
	return strncmp(listen, "127.", 4) == 0 || strncmp(listen, "[::1]:", 6) == 0 ||
	       strncmp(listen, "localhost:", 10) == 0;
}

/* So the nodes of a cluster can have one and the same `join`: who finds only himself there has nobody to ask. */
static void forget_own_address(struct server_config *config)
{
	uint32_t kept = 0;
	for (uint32_t i = 0; i < config->join_count; i++) {
		if (strcmp(config->join[i], config->advertise.at[0].address) != 0)
			memmove(config->join[kept++], config->join[i], sizeof(config->join[i]));
	}
	config->join_count = kept;
}

static bool check_encryption(struct loader *loader)
{
	const struct encryption_config *config = &loader->setter.config->encryption;
	struct key_name name;
	const char *text;

	if (config->key[0] == '\0' && config->policy_count + config->previous_count > 0) {
		key_fault(loader,
			key_find(config->policy_count > 0 ? "encryption.policies" : "encryption.previous_keys"),
			" needs encryption.key", "give the node a key of its own");
		return false;
	}
	for (uint32_t i = 0; (text = config_encryption_key(config, i)) != NULL; i++) {
		if (key_name_parse(text, &name) == NULL && name.kind == KEY_KIND_VAULT &&
			name.vault.token_file[0] == '\0' && config->vault.token_file[0] == '\0') {
			key_fault(loader, key_find("encryption.vault_token_file"), " is required for a Vault key",
				"set it, or add ?token-file=PATH to the key");
			return false;
		}
	}
	return true;
}

/* What no key can tell alone. */
static bool check_together(struct loader *loader)
{
	struct server_config *config = loader->setter.config;
	bool ok = true;
	for (size_t i = 0; i < KEY_COUNT; i++) {
		if (keys[i].default_value || loader->origins[i].given)
			continue;
		key_fault(loader, i, " is missing",
			i == KEY_PLACE ? "write place: eu/ie/eu-west-1/a/n1" : "write cluster: NAME");
		ok = false;
	}
	if (!loader->setter.advertise_default && listens_everywhere(config->listen)) {
		key_fault(loader, KEY_ADVERTISE_DEFAULT,
			" is required when listen is a wildcard address or uses port 0",
			"write advertise: { default: HOST:PORT }");
		ok = false;
	}
	if (config->http_listen[0] && !config_listens_here_only(config->http_listen) && !config->http_token[0] &&
		!config->http_tls[0]) {
		key_fault(loader, KEY_HTTP_LISTEN, " accepts remote connections without authentication",
			"set http.tls or http.token, or listen on 127.0.0.1");
		ok = false;
	}
	if (config->redis_listen[0] && !config_listens_here_only(config->redis_listen) && !config->redis_users[0] &&
		!config->redis_auth_required) {
		key_fault(loader, KEY_REDIS_LISTEN, " accepts remote connections without authentication",
			"set redis.users, or listen on 127.0.0.1; for cluster users only, set redis.auth to required");
		ok = false;
	}
	if (config->heartbeat_us * 2 > config->lease_us) {
		key_fault(loader, KEY_HEARTBEAT,
			" is more than half of lease, so one lost message would let leases expire",
			"lower heartbeat or raise lease");
		ok = false;
	}
	ok = check_encryption(loader) && ok;
	if (!loader->setter.advertise_default)
		memcpy(config->advertise.at[0].address, config->listen, sizeof(config->listen));
	forget_own_address(config);
	return ok;
}

bool config_server_load(const char *path, char *const arguments[], char *const environment[],
	struct server_config *config, struct config_errors *errors)
{
	memset(config, 0, sizeof(*config));
	config->advertise.count = 1;
	struct loader loader = { .setter = { .config = config }, .errors = errors, .path = path };
	bool ok = load_defaults(&loader);
	if (path)
		ok = load_file(&loader) && ok;
	if (environment)
		ok = load_environment(&loader, environment) && ok;
	if (arguments)
		ok = load_flags(&loader, arguments) && ok;
	return ok && check_together(&loader);
}
