/* Readers for the keys of the `encryption` settings. Internal to config/. */
#ifndef DOMICILE_CONFIG_ENCRYPTION_H
#define DOMICILE_CONFIG_ENCRYPTION_H

#include "config/schema.h"
#include "config/server.h"

bool encryption_read_key(struct schema_reader *reader, const struct yaml_node *node, struct encryption_config *config);
bool encryption_read_policies(
	struct schema_reader *reader, const struct yaml_node *node, struct encryption_config *config);
bool encryption_read_previous_keys(
	struct schema_reader *reader, const struct yaml_node *node, struct encryption_config *config);
bool encryption_read_token_file(
	struct schema_reader *reader, const struct yaml_node *node, struct encryption_config *config);
bool encryption_read_namespace(
	struct schema_reader *reader, const struct yaml_node *node, struct encryption_config *config);

#endif
