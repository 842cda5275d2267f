/* See ledger/key.h. */
#include "policy/ledger/key.h"

#include <string.h>

#include "base/text.h"

enum { TAG_TARGET, TAG_FINGERPRINT, TAG_COUNT };

static const uint8_t marker[SHA256_SIZE] = "domicile rotated backup key"; /* In place of the keys of a region's CAs. */

struct ledger_record ledger_key_record(const struct backup_target *target, struct packer *packer)
{
	struct site site = { .tag_count = TAG_COUNT };

	static_assert(sizeof(target->name) == TAG_TEXT_MAX, "a name is a tag");
	memcpy(site.tags[TAG_TARGET], target->name, TAG_TEXT_MAX);
	hex_encode(
		site.tags[TAG_FINGERPRINT], TAG_TEXT_MAX, bytes_of(target->fingerprint, sizeof(target->fingerprint)));
	ledger_region_encode(&site, marker, packer);
	assert(!packer->overflow);
	struct ledger_record record = {
		.kind = LEDGER_REGION, .place = { "backup-key/rotated" }, .body = pack_result(packer)
	};

	memcpy(record.digest, marker, sizeof(record.digest));
	return record;
}

bool ledger_key_decode(const struct ledger_record *record, struct ledger_key *key)
{
	uint8_t successor[SHA256_SIZE];
	struct site site;

	if (record->kind != LEDGER_REGION || memcmp(record->digest, marker, sizeof(marker)) != 0 ||
		ledger_region_decode(record->body, &site, successor) != STATUS_OK || site.tag_count != TAG_COUNT)
		return false;
	text_escape(key->target, sizeof(key->target), bytes_text(site.tags[TAG_TARGET]));
	text_escape(key->fingerprint, sizeof(key->fingerprint), bytes_text(site.tags[TAG_FINGERPRINT]));
	return true;
}
