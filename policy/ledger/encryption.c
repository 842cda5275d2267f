/* See ledger/encryption.h. */
#include "policy/ledger/encryption.h"

#include <string.h>

#include "base/text.h"
#include "base/units.h"

enum { TAG_EVENT, TAG_POLICY, TAG_SHARD, TAG_DATA_KEY, TAG_REMAINING, TAG_OUTER_KEY /* And the rest. */ };

static const uint8_t marker[SHA256_SIZE] = "domicile encryption"; /* In place of the keys of a region's CAs. */

const char *encryption_event_name(enum encryption_event event)
{
	static const char *const names[ENCRYPTION_EVENTS] = { [ENCRYPTION_KEY_ACTIVE] = "key-active",
		[ENCRYPTION_KEY_REWRAPPED] = "key-rewrapped",
		[ENCRYPTION_KEY_LOCKED] = "key-locked",
		[ENCRYPTION_KEY_UNLOCKED] = "key-unlocked",
		[ENCRYPTION_KEY_RETIRED] = "key-retired",
		[ENCRYPTION_REWRITTEN] = "rewritten" };

	return names[event];
}

struct ledger_record ledger_encryption_record(const struct ledger_encryption *entry, struct packer *packer)
{
	struct ledger_record record = { .kind = LEDGER_REGION, .place = { "encryption/keys" } };
	struct site site = { .tag_count = TAGS_MAX };
	struct text tags[TAGS_MAX];
	const char *name = entry->outer_key;

	for (unsigned i = 0; i < TAGS_MAX; i++)
		text_init(&tags[i], site.tags[i], TAG_TEXT_MAX);
	text_add(&tags[TAG_EVENT], encryption_event_name(entry->event));
	text_add_u64(&tags[TAG_POLICY], entry->policy);
	text_add_u64(&tags[TAG_SHARD], entry->shard);
	text_add_u64(&tags[TAG_DATA_KEY], entry->data_key);
	text_add_u64(&tags[TAG_REMAINING], entry->remaining_bytes);
	for (unsigned i = TAG_OUTER_KEY; i < TAGS_MAX; i++) {
		text_add(&tags[i], name);
		name += tags[i].size;
	}
	ledger_region_encode(&site, marker, packer);
	assert(!packer->overflow);
	memcpy(record.digest, marker, sizeof(record.digest));
	record.body = pack_result(packer);
	return record;
}

bool ledger_record_is_encryption(const struct ledger_record *record)
{
	return record->kind == LEDGER_REGION && memcmp(record->digest, marker, sizeof(marker)) == 0;
}

bool ledger_encryption_decode(const struct ledger_record *record, struct ledger_encryption *entry)
{
	uint8_t successor[SHA256_SIZE];
	uint64_t data_key;
	struct site site;
	struct text name;

	if (!ledger_record_is_encryption(record) || ledger_region_decode(record->body, &site, successor) != STATUS_OK ||
		site.tag_count != TAGS_MAX || !parse_u64(site.tags[TAG_POLICY], &entry->policy) ||
		!parse_u64(site.tags[TAG_SHARD], &entry->shard) || !parse_u64(site.tags[TAG_DATA_KEY], &data_key) ||
		data_key > UINT32_MAX || !parse_u64(site.tags[TAG_REMAINING], &entry->remaining_bytes))
		return false;
	entry->data_key = (uint32_t)data_key;
	text_init(&name, entry->outer_key, sizeof(entry->outer_key));
	for (unsigned i = TAG_OUTER_KEY; i < TAGS_MAX; i++)
		text_add(&name, site.tags[i]);
	for (unsigned event = 0; event < ENCRYPTION_EVENTS; event++) {
		entry->event = (enum encryption_event)event;
		if (strcmp(site.tags[TAG_EVENT], encryption_event_name(entry->event)) == 0)
			return true;
	}
	return false;
}
