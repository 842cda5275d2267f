/* See ledger/restore.h. */
#include "policy/ledger/restore.h"

#include <string.h>

#include "base/text.h"

enum { TAG_POLICY, TAG_TARGET, TAG_BACKUP, TAG_COUNT };

static const uint8_t marker[SHA256_SIZE] = "domicile restored policy"; /* In place of the keys of a region's CAs. */

struct ledger_record ledger_restore_record(const struct restore_source *source, struct packer *packer)
{
	struct ledger_record record = { .kind = LEDGER_REGION, .place = { "backup-read/absent-policy" } };
	struct site site = { .tag_count = TAG_COUNT };
	struct text backup;

	static_assert(
		sizeof(source->policy) == TAG_TEXT_MAX && sizeof(source->target) == TAG_TEXT_MAX, "a name is a tag");
	memcpy(site.tags[TAG_POLICY], source->policy, TAG_TEXT_MAX);
	memcpy(site.tags[TAG_TARGET], source->target, TAG_TEXT_MAX);
	text_init(&backup, site.tags[TAG_BACKUP], TAG_TEXT_MAX);
	text_add_u64(&backup, source->backup);
	ledger_region_encode(&site, marker, packer);
	assert(!packer->overflow);
	memcpy(record.digest, marker, sizeof(record.digest));
	record.body = pack_result(packer);
	return record;
}

bool ledger_restore_decode(const struct ledger_record *record, struct restore_source *source)
{
	uint8_t successor[SHA256_SIZE];
	struct site site;

	if (record->kind != LEDGER_REGION || memcmp(record->digest, marker, sizeof(marker)) != 0 ||
		ledger_region_decode(record->body, &site, successor) != STATUS_OK || site.tag_count != TAG_COUNT)
		return false;
	text_escape(source->policy, sizeof(source->policy), bytes_text(site.tags[TAG_POLICY]));
	text_escape(source->target, sizeof(source->target), bytes_text(site.tags[TAG_TARGET]));
	return true;
}
