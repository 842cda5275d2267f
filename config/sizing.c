/* See sizing.h. Cache and memory together take at most half of the node's share. The rest is for the page cache, the
 * program and Lua scripts. */
#include "config/sizing.h"

#include <assert.h>
#include <string.h>

#define MIB (UINT64_C(1) << 20)
#define GIB (UINT64_C(1) << 30)

enum {
	REACTORS_FROM_CORES = 8, /* With fewer, the main loop, the journal and the engine need the cores. */
	REACTORS_MAX = 8,
	ENGINE_THREADS_MIN = 2,
	ENGINE_THREADS_MAX = 8,
};

struct sizes {
	uint64_t cache, memory, split_size; /* Bytes. */
	uint32_t reactors, engine_threads;
};

static uint64_t within(uint64_t value, uint64_t least, uint64_t most)
{
	if (value < least)
		return least;
	return value < most ? value : most;
}

static struct sizes sizes_for(uint64_t share, uint32_t cores)
{
	const uint64_t cache = share > 2 * GIB ? (share - GIB) / 4 : share / 8;

	return (struct sizes){
		.cache = within(cache / MIB * MIB, 16 * MIB, 1024 * GIB),
		/* The journal grows with it, and a restart reads the whole journal. */
		.memory = within(share / 4 / MIB * MIB, 64 * MIB, 4 * GIB),
		/* Few large shards share the memtables better than many small ones, but take longer to move. */
		.split_size = within(share / 8 / MIB * MIB, 512 * MIB, 4 * GIB),
		.reactors = cores < REACTORS_FROM_CORES ? 1 : (uint32_t)within(cores / 2, 1, REACTORS_MAX),
		.engine_threads = (uint32_t)within(cores / 4, ENGINE_THREADS_MIN, ENGINE_THREADS_MAX),
	};
}

/* An address on loopback or on another port than the default suggests several nodes on one machine, as in a demo. If
 * their number is not given, each stays small. */
static struct sizes sizes_of_node(const struct server_config *config, const struct machine *machine, bool local)
{
	const char *port = strrchr(config->advertise.at[0].address, ':');

	assert(port != NULL);
	if (config->host_nodes > 0)
		return sizes_for(machine->memory / config->host_nodes, machine->cores / config->host_nodes);
	if (local || strcmp(port, CONFIG_DEFAULT_PORT) != 0)
		return sizes_for(within(machine->memory, 0, 2 * GIB), 1);
	return sizes_for(machine->memory, machine->cores);
}

void config_fit_machine(struct server_config *config, const struct machine *machine)
{
	const bool local = config_listens_here_only(config->advertise.at[0].address);
	const struct sizes sizes = sizes_of_node(config, machine, local);

	/* A cluster on loopback has no other host to spread over. */
	if (!local && config->host[0] == '\0')
		memcpy(config->host, machine->host, sizeof(config->host));
	if (config->cache_size == 0)
		config->cache_size = sizes.cache;
	if (config->memory_size == 0)
		config->memory_size = sizes.memory;
	if (config->autopilot.split_size == 0)
		config->autopilot.split_size = sizes.split_size;
	if (config->reactors == 0)
		config->reactors = sizes.reactors;
	config->engine_threads = sizes.engine_threads;
	config->host_memory = machine->physical_memory;
}
