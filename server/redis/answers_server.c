/* server/redis/answers_server.c: INFO and CONFIG, for clients that look before they trust: INFO says what their checks
 * read, CONFIG a few settings that are as they are. */
#include <unistd.h>

#include "base/clock.h"
#include "base/text.h"
#include "server/redis/answers.h"
#include "server/redis/glob.h"
#include "server/redis/redis_internal.h"

enum { INFO_SIZE_MAX = 4096 };

/* --- INFO ---------------------------------------------------------------------------------------------------- */

static void field(struct text *text, const char *name, const char *value)
{
	text_add(text, name);
	text_add(text, ":");
	text_add(text, value);
	text_add(text, "\r\n");
}

static void number_field(struct text *text, const char *name, uint64_t value)
{
	text_add(text, name);
	text_add(text, ":");
	text_add_u64(text, value);
	text_add(text, "\r\n");
}

static void info_server(const struct redis *redis, struct text *text)
{
	uint64_t uptime_s = (clock_boot_ns() - redis->started_ns) / 1000000000;
	field(text, "redis_version", REDIS_VERSION);
	field(text, "domicile_version", redis->version);
	field(text, "redis_mode", redis->says_cluster ? "cluster" : "standalone");
	field(text, "os", "Linux");
	number_field(text, "arch_bits", sizeof(void *) * 8);
	number_field(text, "process_id", (uint64_t)getpid());
	number_field(text, "tcp_port", redis->port);
	number_field(text, "uptime_in_seconds", uptime_s);
	number_field(text, "uptime_in_days", uptime_s / 86400);
}

static void info_clients(const struct redis *redis, struct text *text)
{
	number_field(text, "connected_clients", redis->caller_count);
	number_field(text, "maxclients", redis->connections_max);
	number_field(text, "blocked_clients", 0);
}

static void info_memory(const struct redis *redis, struct text *text)
{
	number_field(text, "used_memory", redis->memory + redis->queued + redis->buffers + redis->read_ahead);
	number_field(text, "maxmemory", redis->memory_max);
	field(text, "maxmemory_policy", "noeviction");
}

static void info_persistence(const struct redis *redis, struct text *text)
{
	(void)redis;
	number_field(text, "loading", 0);
	number_field(text, "aof_enabled", 1);
}

static void info_stats(const struct redis *redis, struct text *text)
{
	number_field(text, "total_connections_received", redis->accepted);
	number_field(text, "total_commands_processed", redis_commands(redis));
}

static void info_replication(const struct redis *redis, struct text *text)
{
	(void)redis;
	field(text, "role", "master");
	number_field(text, "connected_slaves", 0);
	field(text, "master_failover_state", "no-failover");
	number_field(text, "master_repl_offset", 0);
}

static void info_cluster(const struct redis *redis, struct text *text)
{
	number_field(text, "cluster_enabled", redis->says_cluster);
}

static void info_keyspace(const struct redis *redis, struct text *text)
{
	(void)redis, (void)text; /* keys are not counted: DBSIZE reads them all */
}

static void info_domicile(const struct redis *redis, struct text *text)
{
	field(text, "place", redis->place);
	number_field(text, "databases", redis->database_count);
	number_field(text, "calls_open", redis->calls);
}

static const struct section {
	const char *name, *title;
	void (*write)(const struct redis *redis, struct text *text);
} sections[] = {
	{ "server", "# Server\r\n", info_server },
	{ "clients", "# Clients\r\n", info_clients },
	{ "memory", "# Memory\r\n", info_memory },
	{ "persistence", "# Persistence\r\n", info_persistence },
	{ "stats", "# Stats\r\n", info_stats },
	{ "replication", "# Replication\r\n", info_replication },
	{ "cluster", "# Cluster\r\n", info_cluster },
	{ "keyspace", "# Keyspace\r\n", info_keyspace },
	{ "domicile", "# Domicile\r\n", info_domicile },
};

static bool is_wanted(const struct section *section, const struct bytes *arguments, uint32_t count)
{
	bool wanted = count == 1;
	for (uint32_t i = 1; i < count && !wanted; i++)
		wanted = word_is(arguments[i], section->name) || word_is(arguments[i], "default") ||
			 word_is(arguments[i], "all") || word_is(arguments[i], "everything");
	return wanted;
}

void answer_info(struct caller *caller, const struct bytes *arguments, uint32_t count, struct writer *reply)
{
	char info[INFO_SIZE_MAX];
	struct text text;
	text_init(&text, info, sizeof(info));
	for (size_t i = 0; i < sizeof(sections) / sizeof(sections[0]); i++) {
		if (!is_wanted(&sections[i], arguments, count))
			continue;
		text_add(&text, text.size > 0 ? "\r\n" : "");
		text_add(&text, sections[i].title);
		sections[i].write(caller->redis, &text);
	}
	write_verbatim(reply, bytes_of(text.data, text.size));
}

/* --- CONFIG -------------------------------------------------------------------------------------------------- */

enum { SETTING_COUNT = 7, SETTING_MAX = 24 };
struct setting {
	const char *name;
	char value[SETTING_MAX];
};

static void set_number(struct setting *setting, const char *name, uint64_t value)
{
	struct text text;
	setting->name = name;
	text_init(&text, setting->value, sizeof(setting->value));
	text_add_u64(&text, value);
}

static void list_settings(
	const struct redis *redis, const struct redis_user *user, struct setting settings[SETTING_COUNT])
{
	uint32_t last = 0;
	for (uint32_t i = 0; i < redis->database_count; i++)
		if (redis->databases[i].number > last && redis_database_find(redis, user, redis->databases[i].number))
			last = redis->databases[i].number;
	settings[0] = (struct setting){ "appendfsync", "always" };
	settings[1] = (struct setting){ "appendonly", "yes" };
	set_number(&settings[2], "databases", (uint64_t)last + 1);
	set_number(&settings[3], "maxclients", redis->connections_max);
	settings[4] = (struct setting){ "maxmemory", "0" };
	set_number(&settings[5], "proto-max-bulk-len", READER_ARGUMENT_MAX);
	settings[6] = (struct setting){ "save", "" };
}

static void get_settings(const struct setting settings[SETTING_COUNT], const struct bytes *patterns, uint32_t count,
	struct writer *reply)
{
	bool wanted[SETTING_COUNT] = { false };
	size_t found = 0;
	for (size_t i = 0; i < SETTING_COUNT; i++) {
		for (uint32_t at = 0; at < count && !wanted[i]; at++)
			wanted[i] = glob_matches(patterns[at], bytes_text(settings[i].name), true);
		found += wanted[i];
	}
	write_map(reply, found);
	for (size_t i = 0; i < SETTING_COUNT; i++) {
		if (!wanted[i])
			continue;
		write_text(reply, settings[i].name);
		write_text(reply, settings[i].value);
	}
}

/* Nothing can be changed here; to set what stands is no change. */
static void check_settings(
	const struct setting settings[SETTING_COUNT], const struct bytes *pairs, uint32_t count, struct writer *reply)
{
	for (uint32_t at = 0; at < count; at += 2) {
		const struct setting *setting = settings;
		while (setting < settings + SETTING_COUNT && !word_is(pairs[at], setting->name))
			setting++;
		if (setting == settings + SETTING_COUNT) {
			write_error_about(
				reply, "ERR Unknown option or number of arguments for CONFIG SET - '", pairs[at], "'");
			return;
		}
		if (!bytes_equal(pairs[at + 1], bytes_text(setting->value))) {
			write_error_about(reply, "ERR CONFIG SET failed (possibly related to argument '", pairs[at],
				"') - can't set immutable config");
			return;
		}
	}
	write_state(reply, "OK");
}

void answer_config(struct caller *caller, const struct bytes *arguments, uint32_t count, struct writer *reply)
{
	struct setting settings[SETTING_COUNT];
	list_settings(caller->redis, caller->user, settings);
	if (word_is(arguments[1], "get") && count > 2)
		get_settings(settings, arguments + 2, count - 2, reply);
	else if (word_is(arguments[1], "get"))
		write_error(reply, "ERR wrong number of arguments for 'config|get' command");
	else if (word_is(arguments[1], "set") && count > 3 && count % 2 == 0)
		check_settings(settings, arguments + 2, count - 2, reply);
	else if (word_is(arguments[1], "set"))
		write_error(reply, "ERR wrong number of arguments for 'config|set' command");
	else
		write_unknown_subcommand(reply, "CONFIG", arguments[1]);
}
