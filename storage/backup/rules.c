/* See storage/backup/rules.h. */
#include "storage/backup/rules.h"

#include "storage/backup/object.h"

struct buffer *backup_rules_encode(const struct cluster_map *map)
{
	struct packer packer;

	pack_init(&packer, NULL, 0);
	cluster_map_encode(map, &packer);
	struct buffer *rules = buffer_new(packer.size);

	if (rules) {
		pack_init(&packer, rules->data, rules->size);
		cluster_map_encode(map, &packer);
	}
	return rules;
}

enum status backup_rules_decode(struct bytes rules, struct cluster_map **map, struct backup_error *error)
{
	void *memory = calloc(1, cluster_map_size(&map_limits_default));

	*map = NULL;
	if (!memory)
		return backup_no_memory(error);
	struct cluster_map *decoded = cluster_map_init(memory, &map_limits_default);
	enum status status = cluster_map_decode(rules, decoded);

	assert(decoded == memory);
	if (status == STATUS_OK) {
		*map = decoded;
		return STATUS_OK;
	}
	free(memory);
	if (status == STATUS_UNSUPPORTED)
		return backup_fail(error, status, "a newer version of Domicile wrote the backup; upgrade to read it");
	return backup_fail(error, STATUS_CORRUPT, "the backup's policies and bindings cannot be decoded");
}

void backup_rules_free(struct cluster_map *map)
{
	free(map);
}

struct search {
	uint64_t after, through;
	uint64_t stamp, epoch; /* The best so far; stamp 0: none. */
};

static enum status consider(void *arg, const struct backup_entry *entry, struct backup_error *error)
{
	struct search *search = arg;
	struct backup_parsed_name name;

	(void)error;
	backup_name_parse(entry->name, &name);
	if (name.kind == BACKUP_OBJECT_RULES && name.stamp > search->after && name.stamp <= search->through &&
		(name.stamp != search->stamp ? name.stamp > search->stamp : name.epoch > search->epoch)) {
		search->stamp = name.stamp;
		search->epoch = name.epoch;
	}
	return STATUS_OK;
}

enum status backup_rules_find(struct backup_store *store, const struct backup_key *catalog,
	const uint8_t cluster[BACKUP_CLUSTER_SIZE], uint64_t after, uint64_t through, struct buffer **rules,
	struct backup_error *error)
{
	struct search search = { .after = after, .through = through };
	struct backup_name name = backup_prefix_rules(cluster);
	enum status status = backup_store_list(store, name.text, consider, &search, error);

	*rules = NULL;
	if (status != STATUS_OK)
		return status;
	if (search.stamp == 0)
		return backup_fail(error, STATUS_NOT_FOUND, "no rules were archived in that interval");
	name = backup_name_rules(cluster, search.stamp, search.epoch);
	return backup_blob_get(store, name.text, catalog, rules, error);
}
