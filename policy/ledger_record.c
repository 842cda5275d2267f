/* policy/ledger_record.c: see policy/ledger_record.h. Every record has every field: what does not count is 0, and a
 * decoder that meets another value there refuses it, so that equal records are equal bytes. */
#include "policy/ledger_record.h"

#include <assert.h>
#include <string.h>

enum { RECORD_VERSION = 4 }; /* 2 added overdue and erased, 3 keys-sent and keys-taken, 4 who signs certificates */

enum field {
	HAS_SHARD = 1,
	HAS_POLICY = 2,
	HAS_NODE = 4, /* and a place */
	HAS_RANGE = 8,
	HAS_DIGEST = 16,
	HAS_BODY = 32,
	HAS_PLACE = 64,
};
static const struct {
	const char *name;
	unsigned fields;
} kinds[LEDGER_KINDS] = {
	[LEDGER_STARTED] = { "started", HAS_NODE | HAS_PLACE | HAS_BODY },
	[LEDGER_CERTIFICATE] = { "certificate", HAS_DIGEST | HAS_BODY },
	[LEDGER_REGION] = { "region", HAS_PLACE | HAS_DIGEST | HAS_BODY },
	[LEDGER_POLICY] = { "policy", HAS_POLICY | HAS_DIGEST | HAS_BODY },
	[LEDGER_CREATED] = { "created", HAS_SHARD | HAS_POLICY },
	[LEDGER_REMOVED] = { "removed", HAS_SHARD },
	[LEDGER_PURGED] = { "purged", HAS_SHARD },
	[LEDGER_SNAPSHOT_SENT] = { "snapshot-sent", HAS_SHARD | HAS_NODE | HAS_PLACE | HAS_RANGE },
	[LEDGER_SNAPSHOT_TAKEN] = { "snapshot-taken", HAS_SHARD | HAS_NODE | HAS_PLACE | HAS_RANGE },
	[LEDGER_OVERDUE] = { "overdue", HAS_SHARD },
	[LEDGER_ERASED] = { "erased", HAS_SHARD },
	[LEDGER_KEYS_SENT] = { "keys-sent", HAS_SHARD | HAS_POLICY | HAS_NODE | HAS_PLACE | HAS_RANGE },
	[LEDGER_KEYS_TAKEN] = { "keys-taken", HAS_SHARD | HAS_POLICY | HAS_NODE | HAS_PLACE | HAS_RANGE },
	[LEDGER_GAP] = { "gap", 0 },
};

const char *ledger_kind_name(uint8_t kind)
{
	return kind > 0 && kind < LEDGER_KINDS ? kinds[kind].name : "?";
}

static bool zeroes(const uint8_t *at, size_t size)
{
	for (size_t i = 0; i < size; i++)
		if (at[i] != 0)
			return false;
	return true;
}

/* Only the fields of its kind are set. */
static bool well_formed(const struct ledger_record *record)
{
	if (record->kind == 0 || record->kind >= LEDGER_KINDS || record->sequence == 0 ||
		(record->flags & ~(unsigned)(LEDGER_RECONCILED | LEDGER_WITNESS)) != 0 ||
		((record->flags & LEDGER_WITNESS) && record->kind != LEDGER_CREATED))
		return false;
	unsigned fields = kinds[record->kind].fields;
	bool has_digest = !zeroes(record->digest, sizeof(record->digest));
	return ((fields & HAS_SHARD) ? record->shard != 0 && record->replica != 0
				     : record->shard == 0 && record->replica == 0) &&
	       ((fields & HAS_POLICY) || (record->policy == 0 && record->policy_epoch == 0)) &&
	       (fields & HAS_NODE ? record->node != 0 : record->node == 0) &&
	       ((fields & HAS_PLACE) || record->place.text[0] == 0) &&
	       ((fields & HAS_RANGE) || (record->first == 0 && record->last == 0)) &&
	       ((fields & HAS_DIGEST) || !has_digest) && ((fields & HAS_BODY) || record->body.size == 0) &&
	       record->body.size <= LEDGER_BODY_MAX;
}

static void record_codec(struct codec codec, struct ledger_record *record)
{
	CODEC_CLEAR(codec, record);
	codec_constant(codec, RECORD_VERSION);
	codec_u8(codec, &record->kind);
	codec_u8(codec, &record->flags);
	codec_u64(codec, &record->sequence);
	codec_u64(codec, &record->time_us);
	codec_u64(codec, &record->map_epoch);
	codec_u64(codec, &record->shard);
	codec_u64(codec, &record->replica);
	codec_u64(codec, &record->policy);
	codec_u64(codec, &record->policy_epoch);
	codec_u64(codec, &record->node);
	CODEC_TEXT(codec, record->place.text);
	CODEC_CHECK(codec, record->place.text[0] == 0 || place_is_valid(record->place.text));
	codec_u64(codec, &record->first);
	codec_u64(codec, &record->last);
	CODEC_RAW(codec, record->digest);
	codec_bytes(codec, &record->body, LEDGER_BODY_MAX);
	CODEC_REQUIRE(codec, well_formed(record));
}
CODEC_ENCODER(ledger_record_encode, record_codec, struct ledger_record)

enum status ledger_record_decode(struct bytes bytes, struct ledger_record *record)
{
	struct unpacker unpacker;

	unpack_init(&unpacker, bytes);
	record_codec(codec_reader(&unpacker), record);
	if (unpack_end(&unpacker))
		return STATUS_OK;
	return bytes.size > 0 && unpacker.data[0] > RECORD_VERSION ? STATUS_UNSUPPORTED : STATUS_INVALID;
}

static void region_codec(struct codec codec, struct site *site, uint8_t successor[SHA256_SIZE])
{
	tags_codec(codec, site->tags, &site->tag_count);
	codec_raw(codec, successor, SHA256_SIZE);
}

void ledger_region_encode(const struct site *site, const uint8_t successor[SHA256_SIZE], struct packer *packer)
{
	region_codec(codec_writer(packer), (struct site *)site, (uint8_t *)successor);
}

enum status ledger_region_decode(struct bytes body, struct site *site, uint8_t successor[SHA256_SIZE])
{
	struct unpacker unpacker;

	unpack_init(&unpacker, body);
	region_codec(codec_reader(&unpacker), site, successor);
	return unpack_end(&unpacker) ? STATUS_OK : STATUS_INVALID;
}

/* --- the chain --------------------------------------------------------------------------------------- */

struct ledger_position ledger_origin(uint64_t incarnation, const struct place *place)
{
	uint8_t bytes[PLACE_TEXT_MAX + 64];
	struct packer packer;
	struct ledger_position position = { .sequence = 0 };
	pack_init(&packer, bytes, sizeof(bytes));
	pack_text(&packer, "domicile ledger");
	pack_u64(&packer, incarnation);
	pack_text(&packer, place->text);
	assert(!packer.overflow);
	sha256_of(pack_result(&packer), position.hash);
	return position;
}

void ledger_advance(struct ledger_position *position, const uint8_t digest[SHA256_SIZE])
{
	struct sha256 sha256;
	sha256_init(&sha256);
	sha256_add(&sha256, bytes_of(position->hash, SHA256_SIZE));
	sha256_add(&sha256, bytes_of(digest, SHA256_SIZE));
	sha256_end(&sha256, position->hash);
	position->sequence++;
}

struct bytes ledger_head_text(const uint8_t cluster[16], uint64_t node, uint64_t incarnation,
	const struct ledger_head *head, uint8_t out[LEDGER_HEAD_TEXT_MAX])
{
	struct packer packer;
	pack_init(&packer, out, LEDGER_HEAD_TEXT_MAX);
	pack_text(&packer, "domicile ledger head");
	pack_raw(&packer, cluster, 16);
	pack_u64(&packer, node);
	pack_u64(&packer, incarnation);
	pack_u64(&packer, head->at.sequence);
	pack_raw(&packer, head->at.hash, SHA256_SIZE);
	pack_u64(&packer, head->time_us);
	assert(!packer.overflow);
	return pack_result(&packer);
}

void ledger_head_codec(struct codec codec, struct ledger_head *head)
{
	CODEC_CLEAR(codec, head);
	codec_u64(codec, &head->at.sequence);
	if (head->at.sequence == 0)
		return;
	CODEC_RAW(codec, head->at.hash);
	codec_u64(codec, &head->time_us);
	CODEC_BLOB(codec, head->signature, head->signature_size);
	if (codec_failed(codec))
		CODEC_CLEAR(codec, head);
}
CODEC_ENCODER(ledger_head_encode, ledger_head_codec, struct ledger_head)
CODEC_DECODER(ledger_head_decode, ledger_head_codec, struct ledger_head)
