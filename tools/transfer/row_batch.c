/* See tools/transfer/row_batch.h. */
#include "tools/transfer/row_batch.h"

#include <stdlib.h>

#include "base/clock.h"
#include "base/time_units.h"
#include "client/embed.h"
#include "client/txn/txn.h"

enum {
	BATCH_BYTES = 256 << 10, /* Of keys and values. A batch ends with the row that reaches it. */
	ROW_BYTES_MAX = 32 << 10 /* The cost of a larger row is in its bytes. */
};

static bool has_own_end(const struct key_row *row)
{
	return row->expires_at_ms != 0 || row->ttl_ms == DOM_TTL_NONE;
}

/* A transaction has one TTL, for all of its rows that have no end of their own. */
static uint64_t shared_ttl_ms(const struct key_row *row)
{
	return has_own_end(row) ? 0 : row->ttl_ms;
}

/* An access log would get a second record for each key, for its expectation. */
static bool is_logged(const struct cluster_map *map, struct bytes key)
{
	const struct map_binding *binding = map_binding_of(map, key);
	const struct policy *policy = binding != NULL ? map_policy_find(map, binding->policy) : NULL;

	return policy != NULL && policy->access_log_keep_s != 0;
}

uint64_t row_batch_shard(const struct load *load, const struct key_row *row)
{
	if (row->home != NULL || row->key.size + row->value.size > ROW_BYTES_MAX ||
		(load->ttls_are_running && shared_ttl_ms(row) != 0) || is_logged(load->session->map, row->key))
		return 0;
	return client_txn_shard(load->session->client, row->key);
}

static int compare_groups(const struct batch_member *a, const struct batch_member *b)
{
	const uint64_t a_ttl = shared_ttl_ms(a->row), b_ttl = shared_ttl_ms(b->row);

	return a->shard != b->shard ? (a->shard > b->shard) - (a->shard < b->shard) : (a_ttl > b_ttl) - (a_ttl < b_ttl);
}

static int compare_members(const void *a, const void *b)
{
	const struct batch_member *x = *(struct batch_member *const *)a, *y = *(struct batch_member *const *)b;
	const int order = compare_groups(x, y);

	return order != 0 ? order : bytes_compare(x->row->key, y->row->key);
}

static void add_row(const struct load *load, dom_txn *txn, const struct key_row *row)
{
	const dom_bytes key = { row->key.data, row->key.size }, value = { row->value.data, row->value.size };

	if (load->existing != EXISTING_OVERWRITE)
		dom_txn_expect(txn, key, 0);
	if (has_own_end(row))
		dom_txn_put_expiring(txn, key, value, row->expires_at_ms);
	else
		dom_txn_put(txn, key, value);
}

/* Sends as many of the first members as fit one batch, and returns their number. */
static size_t send_first(const struct load *load, struct batch_member **members, size_t count)
{
	struct row_batch *batch = calloc(1, sizeof(*batch));
	dom_txn *txn = dom_txn_new(load->session->client);
	dom_options options = DOM_OPTIONS;
	size_t bytes = 0;

	if (batch == NULL || txn == NULL)
		abort();
	do {
		struct batch_member *member = members[batch->members++];

		add_row(load, txn, member->row);
		bytes += 2 * member->row->key.size + member->row->value.size;
		member->batch = batch;
	} while (batch->members < count && batch->members < TXN_KEYS_MAX && bytes < BATCH_BYTES &&
		 compare_groups(members[0], members[batch->members]) == 0);
	options.ttl_ms = shared_ttl_ms(members[0]->row);
	options.home = load->home; /* The keys may come under a subject binding meanwhile. */
	batch->sent_ns = clock_boot_ns();
	batch->deadline_ns = batch->sent_ns + load->session->invocation->timeout_ms * MS_NS;
	batch->call = client_embed_commit_separable(txn, &options);
	if (batch->call == NULL)
		abort();
	return batch->members;
}

void row_batch_send(const struct load *load, struct batch_member **members, size_t count)
{
	qsort((void *)members, count, sizeof(struct batch_member *), compare_members);
	for (size_t sent = 0; sent < count;)
		sent += send_first(load, members + sent, count - sent);
}

bool row_batch_refused(const struct row_batch *batch, const struct import_pace *pace)
{
	const enum dom_status status = dom_call_wait(batch->call);

	return status == DOM_INVALID || status == DOM_CONFLICT ||
	       (status == DOM_BUSY && clock_boot_ns() < batch->deadline_ns) || status == DOM_TOO_LARGE ||
	       status == DOM_RESIDENCY_REFUSED || status == DOM_ACCESS_DENIED ||
	       import_pace_was_crowded_out(pace, status, batch->sent_ns);
}

void row_batch_leave(struct batch_member *member)
{
	struct row_batch *batch = member->batch;

	member->batch = NULL;
	if (batch == NULL || --batch->members > 0)
		return;
	dom_call_free(batch->call);
	free(batch);
}
