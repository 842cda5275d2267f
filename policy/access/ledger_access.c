/* See policy/access/ledger_access.h. */
#include "policy/access/ledger_access.h"

#include "base/units.h"

enum { TAG_STATE, TAG_CHANGED_BY, TAG_EPOCH, TAG_PRINCIPALS, TAG_GRANTS, TAG_COUNT };

static const uint8_t marker[SHA256_SIZE] = "domicile access table";

struct ledger_record ledger_access_record(const struct access_table *table, struct packer *packer)
{
	const uint64_t numbers[] = { table->changed_epoch, table->principal_count, table->grant_count };
	const char *colon = memchr(table->changed_by, ':', strlen(table->changed_by));
	struct ledger_record record = { .kind = LEDGER_REGION, .place = { "access-control/table" } };
	struct site site = { .tag_count = TAG_COUNT };
	struct text tags[TAG_COUNT];

	for (unsigned i = 0; i < TAG_COUNT; i++)
		text_init(&tags[i], site.tags[i], TAG_TEXT_MAX);
	text_add(&tags[TAG_STATE], table->settings.enabled ? "on" : "off");
	text_add(&tags[TAG_CHANGED_BY], colon != NULL ? colon + 1 : "");
	for (unsigned i = TAG_EPOCH; i < TAG_COUNT; i++)
		text_add_u64(&tags[i], numbers[i - TAG_EPOCH]);
	ledger_region_encode(&site, marker, packer);
	assert(!packer->overflow);
	memcpy(record.digest, table->digest, sizeof(record.digest));
	record.body = pack_result(packer);
	return record;
}

bool ledger_access_decode(const struct ledger_record *record, struct ledger_access *access)
{
	struct ledger_access decoded;
	uint8_t successor[SHA256_SIZE];
	struct site site;

	if (record->kind != LEDGER_REGION || ledger_region_decode(record->body, &site, successor) != STATUS_OK ||
		memcmp(successor, marker, sizeof(marker)) != 0 || site.tag_count != TAG_COUNT ||
		!parse_u64(site.tags[TAG_EPOCH], &decoded.changed_epoch) ||
		!parse_u64(site.tags[TAG_PRINCIPALS], &decoded.principals) ||
		!parse_u64(site.tags[TAG_GRANTS], &decoded.grants))
		return false;
	decoded.enabled = strcmp(site.tags[TAG_STATE], "on") == 0;
	memcpy(decoded.changed_by, site.tags[TAG_CHANGED_BY], strlen(site.tags[TAG_CHANGED_BY]) + 1);
	if (access != NULL)
		*access = decoded;
	return true;
}
