/* client/txn/txn.c: builds a transaction. The parts are packed as they come (wire/txn.h). If they fit one log entry,
 * they start as one write; a coordinator (client/txn/coordination.h) takes over if they are larger or their keys are
 * apart. What goes wrong while it is put together is remembered, and ends the call. One thread at a time. */
#include <stdlib.h>

#include "base/array.h"
#include "client/routing/txn/coordinator.h"
#include "client/txn/absence.h"
#include "client/txn/builder.h"
#include "client/txn/coordination.h"
#include "client/txn/keep_ttl.h"
#include "client/txn/txn.h"

static_assert(DOM_TXN_KEYS_MAX == COORDINATOR_KEYS_MAX && DOM_TXN_BYTES_MAX == COORDINATOR_BYTES_MAX, "same limits");

dom_txn *dom_txn_new(dom_client *client)
{
	struct dom_txn *txn = calloc(1, sizeof(*txn));
	if (txn)
		txn->client = client_ref(client);
	return txn;
}

void dom_txn_free(dom_txn *txn)
{
	if (!txn)
		return;
	free(txn->absences);
	free(txn->parts.data);
	free(txn->scans.data);
	client_unref(txn->client);
	free(txn);
}

void txn_builder_refuse(struct dom_txn *txn, enum dom_status status, const char *flaw)
{
	txn->status = status;
	txn->flaw = flaw;
}

void txn_builder_check_expiry(struct dom_txn *txn, int64_t expires_at_ms)
{
	if (txn->status == DOM_OK && (expires_at_ms < 0 || (uint64_t)expires_at_ms > LIFE_US_MAX / 1000))
		txn_builder_refuse(txn, DOM_INVALID, "expires_at_ms is out of range; give milliseconds since 1970");
}

/* False: the transaction would exceed its limits. */
static bool count_part(struct dom_txn *txn, const struct txn_part *part)
{
	uint32_t *keys = part->kind == TXN_EXPECT ? &txn->sum.expected : &txn->sum.written;
	txn_sum_add(&txn->entry, part);
	txn->addition_count += part->kind == TXN_ADD;
	txn->sum.ranges += part->is_range;
	txn->sum.bytes += part->key.size + part->value.size;
	return ++*keys <= DOM_TXN_KEYS_MAX && txn->sum.bytes <= DOM_TXN_BYTES_MAX;
}

void txn_builder_append(struct dom_txn *txn, const struct txn_part *part)
{
	if (!count_part(txn, part))
		txn_builder_refuse(txn, DOM_TOO_LARGE,
			"the transaction exceeds its limits: 10,000 expected keys, 10,000 written keys and 16 MiB in "
			"total");
	else if (txn->sum.ranges > DOM_TXN_RANGES_MAX)
		txn_builder_refuse(txn, DOM_TOO_LARGE,
			"the transaction exceeds its limit of 100 ranges; a scan counts once for each 1,000 keys or 1 "
			"MiB");
	else if (!ARRAY_RESERVE(txn->parts.data, txn->parts.capacity, txn->parts.size,
			 TXN_PART_HEAD_MAX + part->key.size + part->value.size))
		txn_builder_refuse(txn, DOM_NO_MEMORY, "out of memory for the transaction");
	else
		txn_part_pack(part, &txn->parts);
}

void client_txn_add(struct dom_txn *txn, const struct txn_part *part)
{
	const struct bytes key = part->key, value = part->value;
	if (txn->status != DOM_OK)
		return;
	txn->keep_count += part->expires_us == TXN_KEEP_TTL;
	if (key.size == 0)
		txn_builder_refuse(txn, DOM_INVALID, "the key is empty");
	else if (key_is_feed_row(key))
		txn_builder_refuse(txn, DOM_INVALID, "the key begins with ten bytes that are reserved for feeds");
	else if (key.size > KEY_SIZE_MAX || value.size > VALUE_SIZE_MAX)
		txn_builder_refuse(txn, DOM_TOO_LARGE,
			key.size > KEY_SIZE_MAX ? "the key exceeds 4 KiB" : "the value exceeds 1 MiB");
	else
		txn_builder_append(txn, part);
}

void dom_txn_expect(dom_txn *txn, dom_bytes key, uint64_t version)
{
	client_txn_add(
		txn, &(struct txn_part){ .kind = TXN_EXPECT, .key = bytes_of(key.data, key.size), .version = version });
}

void client_txn_expect_absence(dom_txn *txn, struct bytes key, const struct key_absence *since)
{
	assert(txn->sum.expected + txn->sum.written == 0 && txn->absence_count < DOM_TXN_KEYS_MAX);
	assert(absence_is_known(since));
	if (!ARRAY_APPEND(txn->absences, txn->absence_count, *since)) {
		txn_builder_refuse(txn, DOM_NO_MEMORY, "out of memory for the transaction");
		return;
	}
	client_txn_add(txn, &(struct txn_part){ .kind = TXN_EXPECT, .key = key });
	txn->sum.expected = 0;
}

void dom_txn_put(dom_txn *txn, dom_bytes key, dom_bytes value)
{
	client_txn_add(txn, &(struct txn_part){ .kind = TXN_PUT,
				    .key = bytes_of(key.data, key.size),
				    .value = bytes_of(value.data, value.size) });
}

void dom_txn_put_expiring(dom_txn *txn, dom_bytes key, dom_bytes value, int64_t expires_at_ms)
{
	struct txn_part part = { .kind = TXN_PUT,
		.key = bytes_of(key.data, key.size),
		.value = bytes_of(value.data, value.size),
		.ends = true,
		.expires_us = (uint64_t)expires_at_ms * 1000 };
	if (expires_at_ms == DOM_KEEP_TTL)
		part.expires_us = TXN_KEEP_TTL;
	else
		txn_builder_check_expiry(txn, expires_at_ms);
	client_txn_add(txn, &part);
}

void dom_txn_delete(dom_txn *txn, dom_bytes key)
{
	client_txn_add(txn, &(struct txn_part){ .kind = TXN_DELETE, .key = bytes_of(key.data, key.size) });
}

static dom_call *finish(dom_txn *txn, const dom_options *options, bool separable)
{
	static const struct bytes none;
	if (txn->status == DOM_OK && txn->sum.expected + txn->sum.written == 0)
		txn_builder_refuse(txn, DOM_INVALID, "the transaction is empty");
	const uint32_t part_count = txn->absence_count + txn->sum.expected + txn->sum.written;
	/* Only the coordinator combines additions, and checks the feature level for them and for ranges. */
	const bool fits_entry = txn->absence_count == 0 && txn->alias_count == 0 && txn->addition_count == 0 &&
				txn->sum.ranges == 0 && txn->entry.expected + txn->entry.written == part_count;
	if (txn->status == DOM_OK && separable && !fits_entry)
		txn_builder_refuse(txn, DOM_TOO_LARGE, "the writes exceed one log entry: 256 keys and 1 MiB");
	struct bytes parts = txn->status == DOM_OK ? pack_result(&txn->parts) : none;
	struct dom_call *call = client_call(txn->client, OPERATION_TXN, none, parts, none, options);
	if (call && txn->status != DOM_OK)
		call_refuse(call, txn->status, txn->flaw);
	if (call) {
		call->absences = txn->absences;
		call->absence_count = txn->absence_count;
		txn->absences = NULL;
	}
	dom_txn_free(txn);
	if (!call)
		return NULL;
	call->separable = separable;
	call->part_count = separable ? 0 : part_count;
	call->kind = fits_entry ? &call_kind_one_entry : &call_kind_coordinated;
	return call;
}

struct dom_call *txn_builder_finish(struct dom_txn *txn, const dom_options *options)
{
	return finish(txn, options, false);
}

dom_call *dom_txn_commit(dom_txn *txn, const dom_options *options)
{
	const uint32_t keep_count = txn->status == DOM_OK && txn->absence_count == 0 ? txn->keep_count : 0;
	struct dom_call *call = finish(txn, options, false);

	if (call == NULL)
		return NULL;
	return keep_count > 0 ? keep_ttl_submit(call, keep_count) : call_submit(call);
}

dom_call *client_embed_commit_separable(dom_txn *txn, const dom_options *options)
{
	struct dom_call *call = finish(txn, options, true);

	return call != NULL ? call_submit(call) : NULL;
}

uint64_t client_txn_shard(dom_client *client, struct bytes key)
{
	pthread_mutex_lock(&client->map_lock);
	const uint64_t shard = client->router ? client_embed_shard(client, key) : 0;
	pthread_mutex_unlock(&client->map_lock);
	return shard;
}

bool dom_keys_together(dom_client *client, dom_bytes a, dom_bytes b)
{
	if (dom_client_forked(client))
		return false;
	pthread_mutex_lock(&client->map_lock);
	bool together =
		client->router && router_together(client->router, bytes_of(a.data, a.size), bytes_of(b.data, b.size));
	pthread_mutex_unlock(&client->map_lock);
	return together;
}
