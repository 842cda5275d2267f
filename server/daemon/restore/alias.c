/* Restores an alias from its text row, and rebuilds its index row. A restore has no transactions across shards, so it
 * writes the text row, then the index row, and then reads both again. It takes back what it wrote if the alias was
 * claimed, or the subject erased or moved, in between. See docs/internals/restore.md.
 *
 * AL9: a restore takes no alias from another subject, and leaves no index row of one that was erased meanwhile. */
#include "policy/subject/alias.h"
#include "server/daemon/restore/writer_internal.h"
#include "wire/alias.h"

enum { TEXT_CALL, INDEX_CALL }; /* Of a read. One call for each other subject binding follows. */

struct restore_alias {
	enum { READING, WRITING_TEXT, WRITING_INDEX, DELETING_TEXT } stage;
	struct restore_row row; /* Borrows from the batch. */
	uint64_t directory;
	uint8_t index_key[SUBJECT_ROW_KEY_MAX];
	size_t index_key_size;
	uint64_t text_ticket;	/* The row was judged under it. The batch's ticket is that of its latest calls. */
	uint64_t index_version; /* As last read; 0: absent. */
	uint64_t claimed;	/* The text row's version in the index row that was sent; 0 if none was. */
	uint64_t written;	/* The version of the text row that this batch wrote, or 0. */
	uint64_t expires_us;	/* Of the text row as last read, or else of the backup's. */
};

uint64_t restore_judged_ticket(const struct restore_batch *batch)
{
	return batch->alias != NULL && batch->alias->stage != WRITING_TEXT ? batch->alias->text_ticket : batch->ticket;
}

/* The call goes to the subject's home if `directory` is 0. */
static void add_call(
	struct restore_writer *writer, struct restore_batch *batch, uint64_t directory, struct restore_call request)
{
	const struct restore_route index = { .policy = directory, .entries = true };
	struct restore_alias *alias = batch->alias;

	batch->ticket =
		directory == 0 && operation_is_write(request.operation) ? alias->text_ticket : writer->ticket.id;
	restore_start_call(writer, &batch->calls, directory != 0 ? &index : &batch->route, batch->ticket, request);
}

/* Expects the part's key to have the version, and applies the part. */
static void add_txn(struct restore_writer *writer, struct restore_batch *batch, uint64_t directory,
	struct txn_part part, uint64_t version)
{
	uint8_t packed[2 * (TXN_PART_HEAD_MAX + LARGE_KEY_SIZE) + ALIAS_ENTRY_SIZE_MAX];
	struct packer parts;

	pack_init(&parts, packed, sizeof(packed));
	txn_part_pack(&(struct txn_part){ .kind = TXN_EXPECT, .key = part.key, .version = version }, &parts);
	if (part.kind != TXN_EXPECT)
		txn_part_pack(&part, &parts);
	assert(!parts.overflow);
	add_call(writer, batch, directory,
		(struct restore_call){ .operation = OPERATION_TXN, .value = pack_result(&parts) });
}

static struct alias_outcome calls_sent(struct restore_writer *writer, struct restore_batch *batch)
{
	restore_enqueue(writer, batch);
	return (struct alias_outcome){ .next = ALIAS_SENT };
}

/* This node may have no right to look into another binding's directory, so it only expects absence there. That is a
 * write, which a dry run leaves out. */
struct alias_outcome restore_alias_read(struct restore_writer *writer, struct restore_batch *batch)
{
	struct restore_alias *alias = batch->alias;
	const struct bytes own = bytes_of(alias->index_key, alias->index_key_size);
	const struct hash128 token = alias_token(writer->map, alias_row_digest(alias->row.key));
	uint8_t key[SUBJECT_ROW_KEY_MAX];

	restore_calls_clear(writer->port, &batch->calls);
	alias->stage = READING;
	add_call(writer, batch, 0,
		(struct restore_call){ .operation = OPERATION_GET, .key = alias->row.key, .hides_value = true });
	add_call(
		writer, batch, alias->directory, (struct restore_call){ .operation = OPERATION_ALIAS_GET, .key = own });
	for (const struct map_binding *other = NULL; (other = alias_next_binding(writer->map, other)) != NULL;) {
		const struct txn_part absent = { .kind = TXN_EXPECT, .key = alias_index_key(other, token, key) };

		if (writer->request->mode == RESTORE_WRITE && !bytes_equal(absent.key, own))
			add_txn(writer, batch, other->directory, absent, 0);
	}
	return calls_sent(writer, batch);
}

static struct alias_outcome change_text(struct restore_writer *writer, struct restore_batch *batch, uint8_t kind)
{
	struct restore_alias *alias = batch->alias;
	uint8_t key[LARGE_KEY_SIZE];
	struct txn_part part = alias_row_part(kind, alias->row.value, key_owner(alias->row.key), key);

	part.expires_us = kind == TXN_PUT ? alias->expires_us : 0;
	restore_calls_clear(writer->port, &batch->calls);
	alias->stage = kind == TXN_PUT ? WRITING_TEXT : DELETING_TEXT;
	add_txn(writer, batch, 0, part, alias->written);
	return calls_sent(writer, batch);
}

/* Makes the index row stand for the text row with this version (AL6), or deletes it if that is 0. */
static struct alias_outcome change_index(struct restore_writer *writer, struct restore_batch *batch, uint64_t version)
{
	struct restore_alias *alias = batch->alias;
	struct txn_part part = { .kind = TXN_DELETE, .key = bytes_of(alias->index_key, alias->index_key_size) };
	uint8_t sealed[ALIAS_SEALED_MAX], value[ALIAS_ENTRY_SIZE_MAX];

	if (version != 0) {
		const struct alias_entry entry = { .subject = batch->route.hash.low,
			.home = batch->route.policy,
			.claimed = version,
			.sealed = alias_seal(alias->row.value, key_owner(alias->row.key), sealed),
			.expires_us = alias->expires_us };

		alias->claimed = version;
		part.kind = TXN_PUT;
		part.value = alias_entry_encode(&entry, value);
	}
	restore_calls_clear(writer->port, &batch->calls);
	alias->stage = WRITING_INDEX;
	add_txn(writer, batch, alias->directory, part, alias->index_version);
	return calls_sent(writer, batch);
}

/* Routing drops the row of an erased subject, so a batch that may have written an index row must see to that first. */
static struct alias_outcome call_failed(const struct restore_alias *alias, const struct restore_reply *call)
{
	const enum status why = call->status;
	const bool lasting = why == STATUS_RESIDENCY_REFUSED || why == STATUS_INVALID ||
			     why == STATUS_POLICY_MISMATCH || why == STATUS_NO_MEMORY ||
			     (why == STATUS_ACCESS_DENIED && alias->stage == DELETING_TEXT);

	return (struct alias_outcome){ alias->claimed != 0 && !lasting ? ALIAS_READ_AGAIN : ALIAS_ROUTE_AGAIN, call };
}

static struct alias_outcome count_taken(struct restore_writer *writer, const struct restore_row *row)
{
	if (writer->request->overwrite)
		restore_count_refused(
			writer, row, "an alias now belongs to another subject; release it with `domctl alias delete`");
	else
		writer->progress->counts[RESTORE_DIFFERING]++;
	return (struct alias_outcome){ .next = ALIAS_COUNTED };
}

static uint64_t version_found(const struct restore_reply *read)
{
	return read->status == STATUS_OK ? read->version : 0;
}

/* A write to full disks is refused only when its call times out, and the job would wait for that. */
static bool has_space(struct restore_writer *writer, const struct restore_batch *batch)
{
	return restore_predict_space(writer, (struct outage_group){ batch->route.policy, 0 }) == STATUS_OK &&
	       restore_predict_space(writer, (struct outage_group){ batch->alias->directory, 0 }) == STATUS_OK;
}

static bool has_ended(const struct restore_writer *writer, uint64_t expires_us)
{
	return expires_us != 0 && expires_us <= writer->port->moment.wall_us;
}

/* An alias that has expired gets no index row. Its text row stays only as long as a legal hold preserves it. */
static struct alias_outcome keep_text(struct restore_writer *writer, struct restore_batch *batch, uint64_t version)
{
	const struct restore_alias *alias = batch->alias;

	if (version != 0 && alias->written == 0)
		writer->progress->counts[RESTORE_UNCHANGED]++;
	else if (alias->written == 0 && writer->request->mode == RESTORE_WRITE)
		return has_space(writer, batch) ? change_text(writer, batch, TXN_PUT)
						: (struct alias_outcome){ .next = ALIAS_NO_SPACE };
	else
		restore_count_written(writer, false, &alias->row);
	return (struct alias_outcome){ .next = ALIAS_COUNTED };
}

/* Every read has an answer. `taken`: another binding has the alias. */
static struct alias_outcome reconcile_alias(struct restore_writer *writer, struct restore_batch *batch, bool taken)
{
	struct restore_alias *alias = batch->alias;
	const struct restore_reply *text = &batch->calls.at[TEXT_CALL], *index = &batch->calls.at[INDEX_CALL];
	const uint64_t version = version_found(text);
	struct alias_entry entry = { 0 };

	alias->index_version = version_found(index);
	alias->expires_us = version != 0 ? text->expires_us : alias->row.expires_us;
	const bool ours = alias->index_version != 0 && alias_entry_decode(index->value, alias->index_version, &entry) &&
			  entry.subject == batch->route.hash.low;
	if (ours && entry.claimed == alias->claimed && (version == 0 || taken))
		return change_index(writer, batch, 0);
	if (text->status != STATUS_POLICY_MISMATCH && has_ended(writer, alias->expires_us))
		return keep_text(writer, batch, version);
	if (text->status == STATUS_POLICY_MISMATCH || (version == 0 && alias->claimed != 0)) {
		batch->ticket = alias->text_ticket;
		return (struct alias_outcome){ ALIAS_ROUTE_AGAIN, text };
	}
	if (taken || (alias->index_version != 0 && !ours)) /* AL9 */
		return version != 0 && version == alias->written ? change_text(writer, batch, TXN_DELETE)
								 : count_taken(writer, &alias->row);
	const bool whole = ours && entry.home == batch->route.policy && entry.claimed <= version;
	if (!whole && !has_space(writer, batch))
		return (struct alias_outcome){ .next = ALIAS_NO_SPACE };
	if (!whole && writer->request->mode == RESTORE_WRITE)
		return version == 0 ? change_text(writer, batch, TXN_PUT) : change_index(writer, batch, version);
	if (whole && alias->claimed == 0)
		writer->progress->counts[RESTORE_UNCHANGED]++;
	else
		restore_count_written(writer, false, &alias->row);
	return (struct alias_outcome){ .next = ALIAS_COUNTED };
}

static struct alias_outcome reads_ended(struct restore_writer *writer, struct restore_batch *batch)
{
	const struct restore_alias *alias = batch->alias;
	bool taken = false;

	for (uint32_t i = 0; i < batch->calls.count; i++) {
		const enum status status = batch->calls.at[i].status;

		if (i > INDEX_CALL && status == STATUS_CONFLICT)
			taken = true;
		else if (status != STATUS_OK && status != STATUS_NOT_FOUND &&
			 (i != TEXT_CALL || status != STATUS_POLICY_MISMATCH))
			return call_failed(alias, &batch->calls.at[i]);
	}
	return reconcile_alias(writer, batch, taken);
}

struct alias_outcome restore_alias_continue(struct restore_writer *writer, struct restore_batch *batch)
{
	struct restore_alias *alias = batch->alias;
	const struct restore_reply *write = batch->calls.at;

	if (alias->stage == READING)
		return reads_ended(writer, batch);
	if (write->status != STATUS_OK)
		return call_failed(alias, write);
	if (alias->stage == DELETING_TEXT)
		return count_taken(writer, &alias->row);
	if (alias->stage == WRITING_INDEX)
		return restore_alias_read(writer, batch);
	alias->written = write->version;
	if (has_ended(writer, alias->expires_us))
		return keep_text(writer, batch, alias->written);
	return change_index(writer, batch, alias->written);
}

static const char *alias_refusal(
	const struct cluster_map *map, const struct map_binding *binding, const struct restore_row *row)
{
	const struct txn_part part = { .kind = TXN_PUT, .key = row->key, .value = row->value, .ends = true };
	uint8_t name[KEY_SIZE_MAX];
	struct large_key key;

	if (!map_feature(map, FEATURE_ALIASES))
		return ALIASES_NEED_LEVEL;
	if (row->expires_us != 0 && !map_feature(map, FEATURE_ALIAS_EXPIRY))
		return ALIAS_EXPIRY_NEEDS_LEVEL;
	if (!large_key_decode(row->key, &key) || !alias_row_part_is_valid(&part))
		return "an alias in the backup is malformed";
	if (binding->subject == SUBJECT_NONE || !bytes_equal(subject_name(binding, key.owner, name), key.owner))
		return "an alias belongs to a name that is no longer a subject's; bind its prefix as in the backup";
	return NULL;
}

enum status restore_alias_start(
	struct restore_writer *writer, const struct restore_route *route, const struct restore_row *row)
{
	const struct map_binding *binding = map_binding_of(writer->map, row->key);
	const char *refusal = alias_refusal(writer->map, binding, row);

	if (refusal != NULL) {
		restore_count_refused(writer, row, "%s", refusal);
		return STATUS_OK;
	}
	struct restore_batch *batch = restore_batch_new(route, writer->ticket.id);
	struct restore_alias *alias =
		batch != NULL && restore_batch_append(batch, row) ? calloc(1, sizeof(*alias)) : NULL;
	if (alias == NULL) {
		restore_batch_free(writer, batch);
		return backup_no_memory(writer->error);
	}
	struct restore_cursor rows = restore_batch_rows(batch);
	(void)restore_batch_next(&rows, &alias->row);
	alias->directory = binding->directory;
	alias->text_ticket = writer->ticket.id;
	alias->index_key_size =
		alias_index_key(binding, alias_token(writer->map, alias_row_digest(row->key)), alias->index_key).size;
	batch->alias = alias;
	(void)restore_alias_read(writer, batch);
	return STATUS_OK;
}
