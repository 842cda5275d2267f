/* See host.h. */
#include "policy/map/host.h"

#include <string.h>

#include "base/text.h"

enum { HASH_DIGITS = 16 };

void host_from_name(const char *name, char host[HOST_TEXT_MAX])
{
	const size_t size = strlen(name);
	bool intact = size < HOST_TEXT_MAX;
	struct text suffix;

	memset(host, 0, HOST_TEXT_MAX);
	for (size_t i = 0; i < size && i + 1 < HOST_TEXT_MAX; i++) {
		host[i] = (char)(name[i] >= 'A' && name[i] <= 'Z' ? name[i] - 'A' + 'a' : name[i]);
		if (strchr(HOST_CHARACTERS, host[i]) == NULL) {
			host[i] = '_';
			intact = false;
		}
	}
	if (intact)
		return;
	const size_t room = HOST_TEXT_MAX - HASH_DIGITS - 2, kept = size < room ? size : room;

	text_init(&suffix, host + kept, HOST_TEXT_MAX - kept);
	text_add(&suffix, "-");
	text_add_hex64(&suffix, hash64(bytes_of(name, size)));
}

bool host_is_valid(const char *host)
{
	const char *at = host;

	while (*at != '\0' && strchr(HOST_CHARACTERS, *at) != NULL)
		at++;
	return at > host && *at == '\0';
}

void host_codec(struct codec codec, char host[HOST_TEXT_MAX])
{
	codec_text(codec, host, HOST_TEXT_MAX);
	CODEC_CHECK(codec, host_is_valid(host));
}

void host_tail_codec(struct codec codec, char host[HOST_TEXT_MAX])
{
	if (CODEC_TAIL(codec, host[0] != '\0'))
		host_codec(codec, host);
}

uint64_t host_id(const struct map_node *node)
{
	return node->host[0] == '\0' ? 0 : hash64_seeded(bytes_text(node->host), node->region) | 1;
}

bool host_any_shared(const struct cluster_map *map)
{
	uint64_t ids[MAP_NODES_MAX];

	assert(map->node_count <= MAP_NODES_MAX);
	for (uint32_t i = 0; i < map->node_count; i++) {
		ids[i] = host_id(&map->nodes[i]);
		for (uint32_t j = 0; j < i; j++) {
			if (host_shared(ids[i], ids[j]))
				return true;
		}
	}
	return false;
}
