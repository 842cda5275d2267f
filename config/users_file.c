/* config/users_file.c: see config/users_file.h. */
#include "config/users_file.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/secret.h"
#include "config/schema.h"

static bool read_name(struct schema_reader *reader, const struct yaml_node *key, char name[CONFIG_USER_NAME_MAX])
{
	bool good = key->size > 0 && key->size < CONFIG_USER_NAME_MAX;
	for (size_t i = 0; i < key->size && good; i++)
		good = key->text[i] > ' ' && key->text[i] <= '~';
	if (!good)
		return schema_mistake(
			reader, key, "a user name", "use 1 to 63 printable ASCII characters without spaces");
	memcpy(name, key->text, key->size + 1);
	return true;
}

/* Short ones could be guessed, and found from their hash. */
static bool read_password(struct schema_reader *reader, const struct yaml_node *node, uint8_t digest[SHA256_SIZE])
{
	if (node->kind != YAML_SCALAR || node->size < PASSWORD_SIZE_MIN || node->size > PASSWORD_SIZE_MAX)
		return schema_fault(reader, node, "generate one with `openssl rand -hex 32`",
			"a password must have 16 to 256 bytes");
	sha256_of(bytes_of(node->text, node->size), digest);
	return true;
}

static bool read_place(struct schema_reader *reader, const struct yaml_node *node, struct place *place)
{
	const char *why = NULL;
	if (node->kind == YAML_SCALAR && place_parse(node->text, place, &why))
		return true;
	return schema_mistake(reader, node, "a place", "write a region's name or place, such as eu/ie/eu-west-1");
}

static bool read_user(struct schema_reader *reader, const struct yaml_node *node, struct config_user *user)
{
	static const char *const known[] = { "password", "prefix", "place" };
	bool has_password = false;
	if (!read_name(reader, node->key, user->name))
		return false;
	if (node->kind != YAML_MAP)
		return schema_fault(reader, node, "write NAME: { password: ... }", "a user must be a map");
	bool ok = schema_no_duplicates(reader, node);
	for (const struct yaml_node *entry = node->first; entry; entry = entry->next) {
		if (schema_is(entry->key, "password")) {
			has_password = true;
			ok = read_password(reader, entry, user->password_sha256) && ok;
		} else if (schema_is(entry->key, "prefix")) {
			ok = schema_text(reader, entry, "a prefix", user->prefix, CONFIG_PREFIX_MAX) && ok;
		} else if (schema_is(entry->key, "place")) {
			ok = read_place(reader, entry, &user->place) && ok;
		} else {
			ok = schema_unknown(reader, entry->key, "in a user", known, 3);
		}
	}
	return has_password ? ok : schema_fault(reader, node, "write password: ...", "the user has no password");
}

static bool read_users(struct schema_reader *reader, const struct yaml_node *root, struct users_file *file)
{
	if (root->kind != YAML_MAP || root->count == 0)
		return schema_fault(reader, root, "write NAME: { password: ... }", "the file defines no users");
	if (root->count > CONFIG_USERS_MAX)
		return schema_fault(reader, root, "use at most 256", "more than 256 users");
	file->users = calloc(root->count, sizeof(*file->users));
	if (!file->users)
		return schema_fault(reader, root, NULL, "out of memory");
	bool ok = schema_no_duplicates(reader, root);
	for (const struct yaml_node *entry = root->first; entry; entry = entry->next)
		ok = read_user(reader, entry, &file->users[file->count++]) && ok;
	return ok;
}

bool users_file_load(const char *path, struct users_file *file, struct config_errors *errors)
{
	struct schema_reader reader = { .source = path, .errors = errors };
	struct stat about;
	struct yaml yaml;
	*file = (struct users_file){ 0 };
	if (stat(path, &about) == 0 && !secret_kept(&about)) {
		yaml_fault(errors, path, NULL, "run chmod 600 on it", "the file is readable by other users", NULL);
		return false;
	}
	if (!yaml_load(path, &yaml, errors))
		return false;
	bool ok = read_users(&reader, yaml.root, file);
	yaml_free(&yaml);
	if (!ok)
		users_file_free(file);
	return ok;
}

void users_file_free(struct users_file *file)
{
	free(file->users);
	*file = (struct users_file){ 0 };
}
