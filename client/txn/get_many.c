/* dom_get_many and its variants: packs the keys as the parts of a read, for client/txn/coordination.h. */
#include <stdlib.h>

#include "client/txn/absence.h"
#include "client/txn/coordination.h"
#include "client/txn/get_many.h"
#include "wire/txn.h"

static enum dom_status check_keys(const dom_bytes *keys, size_t count, const char **why)
{
	size_t bytes = 0;

	*why = "the read exceeds its limit of 10,000 keys";
	if (count > DOM_TXN_KEYS_MAX)
		return DOM_TOO_LARGE;
	for (size_t i = 0; i < count; i++) {
		*why = keys[i].size == 0 ? "a key is empty" : "a key exceeds 4 KiB";
		if (keys[i].size == 0 || keys[i].size > KEY_SIZE_MAX)
			return keys[i].size == 0 ? DOM_INVALID : DOM_TOO_LARGE;
		bytes += keys[i].size;
	}
	*why = "the keys exceed 16 MiB";
	return bytes > DOM_TXN_BYTES_MAX ? DOM_TOO_LARGE : DOM_OK;
}

static void pack_keys(const dom_bytes *keys, size_t count, struct packer *packer)
{
	for (size_t i = 0; i < count; i++)
		txn_part_pack(
			&(struct txn_part){ .kind = TXN_EXPECT, .key = bytes_of(keys[i].data, keys[i].size) }, packer);
}

/* Gives the call its parts, and a row with each key. False: out of memory. */
static bool attach_keys(struct dom_call *call, const dom_bytes *keys, size_t count)
{
	struct unpacker parts;
	struct txn_part part;
	struct packer packer;

	pack_init(&packer, NULL, 0);
	pack_keys(keys, count, &packer);
	call->owned = malloc(packer.size + 1);
	call->rows = calloc(count + 1, sizeof(*call->rows));
	if (!call->owned || !call->rows)
		return false;
	pack_init(&packer, call->owned, packer.size);
	pack_keys(keys, count, &packer);
	call->value = pack_result(&packer);
	for (unpack_init(&parts, call->value); txn_part_next(&parts, &part);)
		call->rows[call->part_count++].key = part.key;
	return true;
}

static bool attach_absences(struct dom_call *call)
{
	call->absence_count = call->part_count;
	call->absences = calloc(call->part_count + 1, sizeof(*call->absences));
	return call->absences != NULL;
}

dom_call *get_many_start(
	dom_client *client, const dom_bytes *keys, size_t count, const dom_options *options, unsigned flags)
{
	static const struct bytes none;
	struct dom_call *call = client_call(client, OPERATION_GET, none, none, none, options);
	const char *why;

	if (!call)
		return NULL;
	call->kind = &call_kind_coordinated;
	call->operation = OPERATION_GET_MANY;
	call->level = READ_STRONG;
	call->reads_once = (flags & GET_MANY_ONCE) != 0;
	call->limit = (flags & GET_MANY_VERSIONS) != 0;
	const enum dom_status status = check_keys(keys, count, &why);
	if (status != DOM_OK)
		call_refuse(call, status, why);
	else if (!attach_keys(call, keys, count) || ((flags & GET_MANY_ABSENCES) != 0 && !attach_absences(call)))
		call_refuse(call, DOM_NO_MEMORY, NULL);
	return call_submit(call);
}

dom_call *dom_get_many(dom_client *client, const dom_bytes *keys, size_t count, const dom_options *options)
{
	return get_many_start(client, keys, count, options, 0);
}

dom_call *dom_txn_read(dom_client *client, const dom_bytes *keys, size_t count, const dom_options *options)
{
	return get_many_start(client, keys, count, options, GET_MANY_ONCE);
}

dom_call *client_read_absences(dom_client *client, const dom_bytes *keys, size_t count, const dom_options *options)
{
	return get_many_start(client, keys, count, options, GET_MANY_ABSENCES);
}

const struct key_absence *client_call_absence(const dom_call *call, size_t row)
{
	assert(call->status == DOM_OK && row < call->absence_count);
	return &call->absences[row];
}
