/* See settings_record.h. */
#include "policy/backup/settings_record.h"

#include <string.h>

#include "policy/map/inventory.h"
#include "policy/map/restore_table.h"

enum { SETTINGS_FORMAT = 1 };

static void record_codec(struct codec codec, struct settings_record *record)
{
	codec_constant(codec, SETTINGS_FORMAT);
	CODEC_COUNT(codec, uint32_t, record->crl_count, SETTINGS_CRLS_MAX);
	for (struct settings_crl *crl = record->crls; crl < record->crls + record->crl_count; crl++) {
		CODEC_CLEAR(codec, crl);
		CODEC_RAW(codec, crl->ca);
		CODEC_TEXT(codec, crl->number);
		CODEC_CHECK(
			codec, settings_crl_number_valid(crl->number) && settings_record_find(record, crl->ca) == crl);
	}
	codec_bytes(codec, &record->map, UINT32_MAX);
}
CODEC_ENCODER(settings_record_encode, record_codec, struct settings_record)
CODEC_PARSER(settings_record_decode, record_codec, struct settings_record)

bool settings_crl_number_valid(const char *number)
{
	size_t size = 0;

	while (number[size] >= '0' && number[size] <= '9')
		size++;
	return size > 0 && size < SETTINGS_CRL_NUMBER_MAX && number[size] == '\0' && (size == 1 || number[0] != '0');
}

int settings_crl_compare(const struct settings_crl *a, const struct settings_crl *b)
{
	const size_t a_size = strlen(a->number), b_size = strlen(b->number);

	return a_size != b_size ? (a_size > b_size) - (a_size < b_size) : strcmp(a->number, b->number);
}

const struct settings_crl *settings_record_find(const struct settings_record *record, const uint8_t ca[SHA256_SIZE])
{
	for (uint32_t i = 0; i < record->crl_count; i++) {
		if (memcmp(record->crls[i].ca, ca, SHA256_SIZE) == 0)
			return &record->crls[i];
	}
	return NULL;
}

bool settings_record_add(struct settings_record *record, const struct settings_crl *crl)
{
	const struct settings_crl *held = settings_record_find(record, crl->ca);

	if (held == NULL && record->crl_count == SETTINGS_CRLS_MAX)
		return false;
	if (held == NULL)
		record->crls[record->crl_count++] = *crl;
	else if (settings_crl_compare(crl, held) > 0)
		record->crls[held - record->crls] = *crl;
	return true;
}

/* Changes whenever a successor's inventory would. New policies and feeds are appended, and have the highest IDs. */
static uint64_t listing_digest(const struct cluster_map *map)
{
	const uint64_t counts[] = { map->policy_count,
		map->policy_count > 0 ? map->policies[map->policy_count - 1].id : 0, map->feed_count,
		map->feed_count > 0 ? map->feeds[map->feed_count - 1].id : 0, map->backup.stream_count };
	uint64_t digest = hash64_seeded(bytes_of(counts, sizeof(counts)), inventory_digest(map->inventory));

	for (uint32_t i = 0; i < map->backup.target_count; i++) {
		const struct backup_target *target = &map->backup.targets[i];

		digest = hash64_seeded(bytes_of(target->identity, sizeof(target->identity)), digest);
		digest = hash64_seeded(bytes_of(target->history, sizeof(target->history)), digest);
	}
	return digest + map->restores->has_holds;
}

uint64_t settings_digest(const struct cluster_map *map)
{
	uint8_t bytes[2 * sizeof(uint64_t) + BACKUP_TARGETS_MAX * (sizeof(uint64_t) + BACKUP_TARGET_FINGERPRINT_SIZE +
									  sizeof(struct backup_schedule))];
	struct packer packer;

	pack_init(&packer, bytes, sizeof(bytes));
	pack_u64(&packer, map->access.changed_epoch);
	pack_u64(&packer, map->signed_rules.seal->statement.sequence);
	for (uint32_t i = 0; i < map->backup.target_count; i++) {
		const struct backup_target *target = &map->backup.targets[i];

		pack_u64(&packer, target->id);
		pack_raw(&packer, target->fingerprint, sizeof(target->fingerprint));
		pack_u8(&packer, target->archive);
		pack_u32(&packer, target->schedule.every_s);
		pack_u32(&packer, target->schedule.full_every_s);
		pack_u32(&packer, target->schedule.keep_s);
		pack_u64(&packer, target->schedule.rate);
		if (target->schedule.erase_within_s != 0)
			pack_u32(&packer, target->schedule.erase_within_s);
	}
	return hash64_seeded(pack_result(&packer), map_feature(map, FEATURE_INVENTORY) ? listing_digest(map) : 0);
}

bool settings_belong_in(const struct cluster_map *map, const struct backup_target *target)
{
	if (!map_feature(map, FEATURE_FULL_BACKUP) || target->read_only)
		return false;
	for (uint32_t i = 0; i < map->backup.stream_count; i++) {
		if (map->backup.streams[i].target == target->id)
			return true;
	}
	return false;
}
