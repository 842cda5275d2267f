/* Merges layers of domiciled.yaml settings and renders them as one file. Internal to config/. */
#ifndef DOMICILE_CONFIG_NODE_SETTINGS_H
#define DOMICILE_CONFIG_NODE_SETTINGS_H

#include "config/setting.h"

struct node_settings {
	/* Borrowed values, indexed like setting_table. NULL leaves the server's default. */
	const struct yaml_node *values[SETTINGS_MAX];
};

/* `name` must be a key of domiciled.yaml, dotted if nested. */
void node_settings_set(struct node_settings *settings, const char *name, const struct yaml_node *value);

/* NULL if it is not set. */
const struct yaml_node *node_settings_get(const struct node_settings *settings, const char *name);

/* Overrides settings with those in `map`, which may be NULL. Refuses the keys that the topology determines. */
bool node_settings_merge(struct schema_reader *reader, struct node_settings *settings, const struct yaml_node *map);

/* Parses into `config` as the server does. Errors point at the bad value, or at `node` for a missing one. */
bool node_settings_validate(struct schema_reader *reader, const struct node_settings *settings,
	const struct yaml_node *node, struct server_config *config);

/* Returns the text of domiciled.yaml, which the caller frees. */
char *node_settings_render(const struct node_settings *settings);

#endif
