/* Loads a node's settings from the defaults, the file, the environment and the flags, in that order. Each value goes to
 * the reader in its row of the table (config/setting.h). The loader remembers where each key was last set, so that an
 * error about a combination of keys can point at one of them. */
#include "config/server.h"

#include <assert.h>
#include <string.h>

#include "base/text.h"
#include "config/setting.h"

enum { LABEL_MAX = 96, FLAG_NAME_MAX = 64 };

struct origin {
	char label[LABEL_MAX]; /* The flag or variable; "" for the file. */
	struct yaml_node at;   /* Only its line and column are set. */
	bool given;	       /* False while the setting has its default. */
};

struct loader {
	struct server_config *config;
	struct config_errors *errors;
	const char *path;		     /* NULL if there is no file. */
	struct origin origins[SETTINGS_MAX]; /* Indexed like setting_table. */
};

static struct origin *origin_of(struct loader *loader, const struct setting *key)
{
	assert(key != NULL);
	return &loader->origins[key - setting_table];
}

static bool set_key(struct loader *loader, const struct setting *key, const char *source, const struct yaml_node *node)
{
	struct setting_reader reader = { { .source = source, .errors = loader->errors }, key, loader->config };
	struct origin *origin = origin_of(loader, key);

	origin->given = true;
	origin->at = (struct yaml_node){ .line = node->line, .column = node->column };
	return key->read(&reader, node);
}

/* Sets a value from a flag, a variable or a default. Only a list or a map is parsed as YAML. */
static bool set_key_text(struct loader *loader, const struct setting *key, const char *label, const char *value)
{
	struct text copy;
	text_init(&copy, origin_of(loader, key)->label, LABEL_MAX);
	text_add(&copy, label);
	label = origin_of(loader, key)->label;
	if (!setting_is_structured(key)) {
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
	for (size_t i = 0; i < setting_count; i++) {
		if (setting_table[i].default_value && setting_table[i].default_value[0])
			ok = set_key_text(loader, &setting_table[i], "default", setting_table[i].default_value) && ok;
		loader->origins[i].given = false;
	}
	assert(ok);
	return ok;
}

/* Is `name` a map in which keys are nested? */
static bool key_is_group(const char *name)
{
	size_t size = strlen(name);
	for (size_t i = 0; i < setting_count; i++) {
		if (strncmp(setting_table[i].name, name, size) == 0 && setting_table[i].name[size] == '.')
			return true;
	}
	return false;
}

/* The names that may stand inside a group ("" is the top), each once. */
static size_t names_in(const char *group, char names[SETTINGS_MAX][FLAG_NAME_MAX], const char *known[SETTINGS_MAX])
{
	size_t count = 0, group_size = strlen(group);
	for (size_t i = 0; i < setting_count; i++) {
		const char *rest = setting_table[i].name;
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
	char names[SETTINGS_MAX][FLAG_NAME_MAX], where[FLAG_NAME_MAX + 8];
	const char *known[SETTINGS_MAX];
	size_t count = names_in(group, names, known);
	if (!group[0] && strpbrk(key->text, "._-"))
		for (count = 0; count < setting_count; count++)
			known[count] = setting_table[count].name;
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
		const struct setting *key = setting_find(name);
		if (key != NULL) {
			if (unique && origin_of(loader, key)->given) {
				yaml_fault(loader->errors, loader->path, entry->key, "keep one of them", name,
					" is set twice, as a dotted key and as a nested key", NULL);
				ok = false;
			}
			origin_of(loader, key)->label[0] = 0;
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
	for (const struct setting *key = setting_table; key < setting_table + setting_count; key++) {
		char name[FLAG_NAME_MAX], label[LABEL_MAX];
		variable_name(key->name, name, sizeof(name));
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
	const char *known[SETTINGS_MAX];
	char cure[160];
	for (size_t i = 0; i < setting_count; i++)
		known[i] = setting_table[i].name;
	const char *nearest = text_nearest(name, known, setting_count);
	struct text text;
	text_init(&text, cure, sizeof(cure));
	text_add(&text, nearest ? "did you mean --" : "see --help");
	text_add(&text, nearest ? nearest : "");
	text_add(&text, nearest ? "?" : "");
	return flag_fault(loader, flag, "unknown flag ", cure);
}

static bool load_flags(struct loader *loader, char *const arguments[])
{
	bool ok = true, seen[SETTINGS_MAX] = { false };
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
		const struct setting *key = setting_find(name);
		const char *value = flag[2 + name_size] == '=' ? flag + 2 + name_size + 1 : arguments[i + 1];
		bool separate = flag[2 + name_size] != '=';
		if (key == NULL) {
			ok = unknown_flag(loader, flag, name);
			if (separate && value && strncmp(value, "--", 2) != 0)
				i++;
			continue;
		}
		if (!value)
			return flag_fault(loader, flag, "missing value for ", NULL);
		i += separate ? 1 : 0;
		if (seen[key - setting_table]) {
			ok = flag_fault(loader, flag, "duplicate flag ", "keep one");
			continue;
		}
		seen[key - setting_table] = true;
		text_init(&text, label, sizeof(label));
		text_add(&text, "flag --");
		text_add(&text, name);
		ok = set_key_text(loader, key, label, value) && ok;
	}
	return ok;
}

static void key_fault(struct loader *loader, const char *name, const char *reason, const char *cure)
{
	const struct origin *origin = origin_of(loader, setting_find(name));
	const char *source = origin->label;
	if (!origin->given || !source[0])
		source = loader->path ? loader->path : "configuration";
	yaml_fault(loader->errors, source, origin->given ? &origin->at : NULL, cure, name, reason, NULL);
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

/* Lets all nodes of a cluster share one `join` list. */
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
	const struct encryption_config *config = &loader->config->encryption;
	struct key_name name;
	const char *text;

	if (config->key[0] == '\0' && config->policy_count + config->previous_count > 0) {
		key_fault(loader, config->policy_count > 0 ? "encryption.policies" : "encryption.previous_keys",
			" needs encryption.key", "give the node a key of its own");
		return false;
	}
	for (uint32_t i = 0; (text = config_encryption_key(config, i)) != NULL; i++) {
		if (key_name_parse(text, &name) == NULL && name.kind == KEY_KIND_VAULT &&
			name.vault.token_file[0] == '\0' && config->vault.token_file[0] == '\0') {
			key_fault(loader, "encryption.vault_token_file", " is required for a Vault key",
				"set it, or add ?token-file=PATH to the key");
			return false;
		}
	}
	return true;
}

/* Checks the rules that span several keys. */
static bool check_together(struct loader *loader)
{
	struct server_config *config = loader->config;
	const bool advertised = origin_of(loader, setting_find("advertise.default"))->given;
	bool ok = true;
	for (size_t i = 0; i < setting_count; i++) {
		if (setting_table[i].default_value || loader->origins[i].given)
			continue;
		key_fault(loader, setting_table[i].name, " is missing", setting_table[i].cure);
		ok = false;
	}
	if (!advertised && listens_everywhere(config->listen)) {
		key_fault(loader, "advertise.default", " is required when listen is a wildcard address or uses port 0",
			"write advertise: { default: HOST:PORT }");
		ok = false;
	}
	if (config->http_listen[0] && !config_listens_here_only(config->http_listen) && !config->http_token[0] &&
		!config->http_tls[0]) {
		key_fault(loader, "http.listen", " accepts remote connections without authentication",
			"set http.tls or http.token, or listen on 127.0.0.1");
		ok = false;
	}
	if (config->redis_listen[0] && !config_listens_here_only(config->redis_listen) && !config->redis_users[0] &&
		!config->redis_auth_required) {
		key_fault(loader, "redis.listen", " accepts remote connections without authentication",
			"set redis.users, or listen on 127.0.0.1; for cluster users only, set redis.auth to required");
		ok = false;
	}
	if (config->heartbeat_us * 2 > config->lease_us) {
		key_fault(loader, "heartbeat",
			" is more than half of lease, so one lost message would let leases expire",
			"lower heartbeat or raise lease");
		ok = false;
	}
	ok = check_encryption(loader) && ok;
	if (!advertised)
		memcpy(config->advertise.at[0].address, config->listen, sizeof(config->listen));
	forget_own_address(config);
	return ok;
}

bool config_server_load(const char *path, char *const arguments[], char *const environment[],
	struct server_config *config, struct config_errors *errors)
{
	memset(config, 0, sizeof(*config));
	config->advertise.count = 1;
	struct loader loader = { .config = config, .errors = errors, .path = path };
	bool ok = load_defaults(&loader);
	if (path)
		ok = load_file(&loader) && ok;
	if (environment)
		ok = load_environment(&loader, environment) && ok;
	if (arguments)
		ok = load_flags(&loader, arguments) && ok;
	return ok && check_together(&loader);
}
