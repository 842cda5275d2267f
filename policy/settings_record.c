/* See settings_record.h. */
#include "policy/settings_record.h"

#include <string.h>

enum { SETTINGS_FORMAT = 1 };

void settings_record_encode(const struct settings_record *record, struct packer *packer)
{
	pack_u8(packer, SETTINGS_FORMAT);
	pack_u32(packer, record->crl_count);
	for (uint32_t i = 0; i < record->crl_count; i++) {
		pack_raw(packer, record->crls[i].ca, SHA256_SIZE);
		pack_text(packer, record->crls[i].number);
	}
	pack_bytes(packer, record->map);
}

bool settings_record_decode(struct bytes bytes, struct settings_record *record)
{
	struct unpacker unpacker;

	unpack_init(&unpacker, bytes);
	const uint8_t format = unpack_u8(&unpacker);

	record->crl_count = 0;
	for (uint32_t left = unpack_u32(&unpacker); left > 0; left--) {
		struct settings_crl crl = { 0 };

		unpack_little(&unpacker, crl.ca, SHA256_SIZE);
		unpack_text(&unpacker, crl.number, sizeof(crl.number));
		if (unpacker.bad || !settings_crl_number_valid(crl.number) ||
			settings_record_find(record, crl.ca) != NULL || !settings_record_add(record, &crl))
			return false;
	}
	record->map = unpack_bytes(&unpacker, bytes.size);
	return unpack_end(&unpacker) && format == SETTINGS_FORMAT;
}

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
		pack_u32(&packer, target->schedule.every_s);
		pack_u32(&packer, target->schedule.full_every_s);
		pack_u32(&packer, target->schedule.keep_s);
		pack_u64(&packer, target->schedule.rate);
	}
	return hash64_seeded(pack_result(&packer), 0);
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
