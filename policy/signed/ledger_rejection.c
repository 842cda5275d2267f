/* See ledger_rejection.h. */
#include "policy/signed/ledger_rejection.h"

#include <assert.h>
#include <string.h>

enum { TAG_REASON, TAG_EPOCH, TAG_COUNT };

static const uint8_t marker[SHA256_SIZE] = "domicile rejected map"; /* In place of the keys of a region's CAs. */

struct ledger_record ledger_rejection_record(const char *reason, uint64_t map_epoch, struct packer *packer)
{
	struct ledger_record record = { .kind = LEDGER_REGION, .place = { "signed-rules/rejected" } };
	struct site site = { .tag_count = TAG_COUNT };
	struct text tag;
	text_init(&tag, site.tags[TAG_REASON], TAG_TEXT_MAX);
	text_add(&tag, reason);
	text_init(&tag, site.tags[TAG_EPOCH], TAG_TEXT_MAX);
	text_add_u64(&tag, map_epoch);
	ledger_region_encode(&site, marker, packer);
	assert(!packer->overflow);
	memcpy(record.digest, marker, sizeof(record.digest));
	record.body = pack_result(packer);
	return record;
}

bool ledger_rejection_decode(const struct ledger_record *record, char reason[TAG_TEXT_MAX])
{
	uint8_t successor[SHA256_SIZE];
	struct site site;
	if (record->kind != LEDGER_REGION || memcmp(record->digest, marker, sizeof(marker)) != 0 ||
		ledger_region_decode(record->body, &site, successor) != STATUS_OK || site.tag_count != TAG_COUNT)
		return false;
	text_escape(reason, TAG_TEXT_MAX, bytes_text(site.tags[TAG_REASON]));
	return true;
}
