/* Fills in the settings that are `auto`, from the machine that the node runs on. docs/operations/large-machines.md has
 * the rules. */
#ifndef DOMICILE_CONFIG_SIZING_H
#define DOMICILE_CONFIG_SIZING_H

#include "config/server.h"

struct machine {
	uint64_t memory; /* Bytes that the process may use: the machine's, or its cgroup's limit. */
	uint32_t cores;	 /* At least 1. */
	char host[HOST_TEXT_MAX];
	uint64_t physical_memory; /* Bytes, whatever the cgroups allow. */
};

/* Settings that were given explicitly stay as they are. */
void config_fit_machine(struct server_config *config, const struct machine *machine);

#endif
