/* Readers for the sections that a topology file shares with policy files and demo maps. Internal to config/. */
#ifndef DOMICILE_CONFIG_SECTIONS_H
#define DOMICILE_CONFIG_SECTIONS_H

#include "config/map_file.h"
#include "config/policy_file.h"
#include "config/schema.h"

/* Reads a `regions` map into a zeroed topology. */
bool topology_read_regions(struct schema_reader *reader, const struct yaml_node *node, struct topology *topology);

/* Reads a `policies` or `bindings` entry. The caller frees `file`, also after a failure. */
bool policy_file_read_section(struct schema_reader *reader, const struct yaml_node *entry, struct policy_file *file);

/* Reads a policy name into POLICY_NAME_MAX bytes. */
bool policy_file_read_name(struct schema_reader *reader, const struct yaml_node *node, const char *what, char *name);

#endif
