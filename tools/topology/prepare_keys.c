/* See prepare_keys.h. */
#include "tools/topology/prepare_keys.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "config/server.h"

static bool has_key(const struct cluster_file_node *node, const char *name)
{
	for (uint32_t i = 0; i < node->key_count; i++) {
		if (strcmp(node->keys[i].name, name) == 0)
			return true;
	}
	return false;
}

static bool configuration_mentions(const char *dir, const char *text)
{
	char *configuration = deployment_read_configuration(dir);
	const bool found = configuration != NULL && strstr(configuration, text) != NULL;

	free(configuration);
	return found;
}

bool prepare_keys_check(const struct deployment *deployment, const struct cluster_file_node *node, struct text *why)
{
	static struct server_config prepared;
	static struct config_errors errors;
	char dir[PKI_PATH_MAX], path[PKI_PATH_MAX + 16], error[CONFIG_ERROR_TEXT_MAX];

	if (!configuration_mentions(
		    deployment_subdir(deployment, "nodes", place_last(&node->place), dir), "encryption"))
		return true;
	snprintf(path, sizeof(path), "%s/domiciled.yaml", dir);
	config_errors_init(&errors);
	if (!config_server_load(path, NULL, NULL, &prepared, &errors)) {
		text_add(why, "cannot tell which keys a node uses: ");
		text_add(why, config_error_format(&errors.at[0], error, sizeof(error)));
		return false;
	}
	/* Its previous keys come after these. Removing one of them from the file is how a key is retired. */
	for (uint32_t i = 0; i <= prepared.encryption.policy_count; i++) {
		const char *name = config_encryption_key(&prepared.encryption, i);

		if (name == NULL || has_key(node, name))
			continue;
		text_add(why, "node ");
		text_add(why, place_last(&node->place));
		text_add(why, " may have data under the key ");
		text_add(why, name);
		text_add(why, ", which the file no longer names; ");
		text_add(why,
			node->key_count > 0 ? "list it in the setting encryption.previous_keys" : "keep encryption on");
		text_add(why, ", or for a node without data, delete ");
		text_add(why, dir);
		return false;
	}
	return true;
}

bool prepare_keys_create(const struct deployment *deployment, const struct cluster_file_node *node, struct text *why)
{
	char dir[PKI_PATH_MAX], path[PKI_PATH_MAX + KEY_NAME_MAX];

	deployment_subdir(deployment, "nodes", place_last(&node->place), dir);
	for (uint32_t i = 0; i < node->key_count; i++) {
		if (!node->keys[i].generated)
			continue;
		const char *installed = strchr(node->keys[i].name, '/'), *name = strrchr(installed, '/') + 1;

		snprintf(path, sizeof(path), "%s/%s" DEPLOYMENT_WITHDRAWN, dir, name);
		if (deployment->file.kubernetes && access(path, F_OK) == 0)
			continue;
		snprintf(path, sizeof(path), "%s/%s", dir, name);
		if (!configuration_mentions(dir, installed)) {
			if (!deployment_create_secret(deployment, dir, name, why))
				return false;
		} else if (access(path, F_OK) != 0) {
			fprintf(stderr,
				"warning: %s is missing, and is not replaced because the node's data needs it; for a "
				"node without data, delete %s and run this again\n",
				path, dir);
		}
	}
	return true;
}
