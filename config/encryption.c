/* See config/encryption.h. Errors do not quote a value, which may be a secret in the wrong place. */
#include "config/encryption.h"

#include <ctype.h>
#include <string.h>

#include "config/sections.h"

/* Drops trailing white space, such as the line break of a YAML block. */
static bool read_name(struct schema_reader *reader, const struct yaml_node *node, char out[KEY_NAME_MAX])
{
	struct key_name name;

	if (node->kind != YAML_SCALAR || node->empty)
		return schema_mistake(reader, node, "the name of an encryption key",
			"write file:PATH, vault:URL, a pkcs11: URI or exec:COMMAND, without a space after the colon");
	if (!schema_text(reader, node, "the name of an encryption key", out, KEY_NAME_MAX))
		return false;
	for (size_t size = node->size; size > 0 && isspace((uint8_t)out[size - 1]); size--)
		out[size - 1] = '\0';
	const char *problem = key_name_parse(out, &name);

	if (problem)
		yaml_fault(reader->errors, reader->source, node, NULL, "invalid encryption key: ", problem, NULL);
	return !problem;
}

bool encryption_read_key(struct setting_reader *reader, const struct yaml_node *node)
{
	struct encryption_config *config = &reader->config->encryption;

	config->key[0] = '\0';
	/* Not null or "": a template with an unset variable must not turn encryption off. */
	return schema_is_false(node) || read_name(&reader->schema, node, config->key);
}

bool encryption_read_policies(struct setting_reader *reader, const struct yaml_node *node)
{
	struct encryption_config *config = &reader->config->encryption;

	if (node->kind != YAML_MAP)
		return schema_fault(&reader->schema, node, "write { POLICY: KEY }", "encryption.policies is not a map");
	if (node->count > CONFIG_KEYS_MAX)
		return schema_fault(
			&reader->schema, node, "use at most 64", "more than 64 policies have their own key");
	bool ok = schema_no_duplicates(&reader->schema, node);

	config->policy_count = 0;
	for (const struct yaml_node *entry = node->first; entry; entry = entry->next) {
		struct config_policy_key *own = &config->policies[config->policy_count++];

		ok = policy_file_read_name(&reader->schema, entry->key, "a policy name", own->policy) && ok;
		ok = read_name(&reader->schema, entry, own->key) && ok;
	}
	return ok;
}

bool encryption_read_previous_keys(struct setting_reader *reader, const struct yaml_node *node)
{
	struct encryption_config *config = &reader->config->encryption;
	struct yaml_node single[2];
	bool ok = true;

	node = schema_as_list(node, single);
	if (node->kind != YAML_LIST)
		return schema_fault(
			&reader->schema, node, "write [KEY, KEY]", "encryption.previous_keys is not a list");
	if (node->count > CONFIG_KEYS_MAX)
		return schema_fault(&reader->schema, node, "use at most 64", "more than 64 previous keys");
	config->previous_count = 0;
	for (const struct yaml_node *item = node->first; item; item = item->next)
		ok = read_name(&reader->schema, item, config->previous[config->previous_count++]) && ok;
	return ok;
}

bool encryption_read_token_file(struct setting_reader *reader, const struct yaml_node *node)
{
	char *out = reader->config->encryption.vault.token_file;

	return schema_text(&reader->schema, node, "a file", out, CONFIG_PATH_MAX) &&
	       (!vault_looks_like_token(out) ||
		       schema_fault(&reader->schema, node, "put the token in a file and give its path",
			       "encryption.vault_token_file looks like a token"));
}

bool encryption_read_namespace(struct setting_reader *reader, const struct yaml_node *node)
{
	char *out = reader->config->encryption.vault.namespace;

	if (!schema_text(&reader->schema, node, "a Vault namespace", out, KEY_NAME_MAX))
		return false;
	if (node->size > 1 && out[node->size - 1] == '/') /* As Vault prints it. */
		out[node->size - 1] = '\0';
	return node->size == 0 || vault_path_valid(out) ||
	       schema_mistake(&reader->schema, node, "a Vault namespace",
		       "use letters, digits, '.', '_' and '-', with '/' between levels");
}

const char *config_encryption_key(const struct encryption_config *config, uint32_t index)
{
	if (index == 0)
		return config->key[0] != '\0' ? config->key : NULL;
	if (index <= config->policy_count)
		return config->policies[index - 1].key;
	index -= 1 + config->policy_count;
	return index < config->previous_count ? config->previous[index] : NULL;
}
