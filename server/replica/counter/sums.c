/* See sums.h. Each command that has added leaves a mark for as long as its entry is in the journal. The key is "sums/"
 * and the entry's index, big-endian. The value has the masked sum and the expiry time of each addition. */
#include "server/replica/counter/sums.h"

#include <endian.h>
#include <string.h>

#include "base/array.h"
#include "server/replica/feature.h"
#include "server/replica/rows/entry_rows.h"
#include "server/replica/rows/load.h"
#include "wire/command_add.h"

#define MARK_PREFIX    "sums/"
#define RESULT_DROPPED UINT64_MAX /* As an expiry time: the addition wrote nothing. */
enum {
	PREFIX_SIZE = sizeof(MARK_PREFIX) - 1,
	MARK_KEY_SIZE = PREFIX_SIZE + 8,
	RESULT_SIZE = 8 + 8,
	TRIM_MAX = 4096, /* Marks that one batch deletes; more than it can add. */
};

struct sums {
	uint64_t *indexes; /* Ascending. Those from `first` on have a mark. */
	size_t first, count;
};

static struct bytes mark_key(uint64_t index, uint8_t key[MARK_KEY_SIZE])
{
	index = htobe64(index);
	memcpy(key, MARK_PREFIX, PREFIX_SIZE);
	memcpy(key + PREFIX_SIZE, &index, sizeof(index));
	return bytes_of(key, MARK_KEY_SIZE);
}

static void delete_mark(struct engine_batch *batch, uint64_t index)
{
	uint8_t key[MARK_KEY_SIZE];

	engine_batch_delete(batch, ENGINE_SPACE_MARKS, mark_key(index, key));
}

static void pack_sum(struct packer *results, uint64_t masked_sum, uint64_t expires_us)
{
	pack_u64(results, masked_sum);
	pack_u64(results, expires_us);
}

static enum status keep_results(struct sums *sums, const struct change_record *change, struct bytes results)
{
	uint8_t key[MARK_KEY_SIZE];

	/* A shard that was split off has the marks of its parent's log. */
	while (sums->count > sums->first && sums->indexes[sums->count - 1] >= change->entry.index)
		delete_mark(change->batch, sums->indexes[--sums->count]);
	engine_batch_put(change->batch, ENGINE_SPACE_MARKS, mark_key(change->entry.index, key), results);
	return ARRAY_APPEND(sums->indexes, sums->count, change->entry.index) ? STATUS_OK : STATUS_NO_MEMORY;
}

/* After a restart, the group's log may begin later than the journal's, which watches and the archive still read. */
static uint64_t journal_base(const struct driver *driver)
{
	const struct driver_options *options = driver_options(driver);
	struct journal_state state;

	return journal_read_state(options->journal, options->group, &state) == STATUS_OK ? state.base_index : 0;
}

void sums_trim(struct driver *driver, struct engine_batch *batch)
{
	struct sums *sums = replica_sums(driver);
	const size_t end = sums->count < sums->first + TRIM_MAX ? sums->count : sums->first + TRIM_MAX;
	const uint64_t base = sums->first < end ? journal_base(driver) : 0;

	while (sums->first < end && sums->indexes[sums->first] <= base)
		delete_mark(batch, sums->indexes[sums->first++]);
	if (sums->first <= sums->count / 2)
		return;
	sums->count -= sums->first;
	memmove(sums->indexes, sums->indexes + sums->first, sums->count * sizeof(*sums->indexes));
	sums->first = 0;
}

static void set_result(struct command *command, int64_t sum, uint64_t expires_us, char text[NUMBER_SIZE_MAX])
{
	command->value = bytes_of(text, number_write(text, sum));
	command->life_us = 0;
	command->expires_us = expires_us;
}

/* The key must exist at this point of the batch. INVALID: its value is not an integer. */
static enum status read_counter(
	const struct driver *driver, const struct change_record *change, struct bytes key, int64_t *counter)
{
	const struct overlay_slot *written = overlay_slot_of(&change->apply->overlay, key);
	struct buffer *row = NULL;
	struct stored_value stored;

	if (written != NULL)
		return number_parse(written->value, counter) ? STATUS_OK : STATUS_INVALID;
	enum status status = engine_get(driver_engine(driver), ENGINE_SPACE_KEYS, key, &row);
	if (status == STATUS_OK)
		status = stored_value_decode(buffer_bytes(row), &stored);
	if (status == STATUS_OK && (stored.large || !number_parse(stored.value, counter)))
		status = STATUS_INVALID;
	buffer_unref(row);
	return status;
}

static enum status read_value(
	struct driver *driver, struct change_record *change, struct bytes key, struct counter *counter)
{
	const enum status status =
		counter->state.version != 0 ? read_counter(driver, change, key, &counter->value) : STATUS_OK;

	counter->is_integer = status == STATUS_OK;
	if (!counter->is_integer)
		counter->value = 0;
	return status == STATUS_INVALID ? STATUS_OK : status;
}

enum status counter_find(struct driver *driver, struct change_record *change, struct bytes key, struct counter *counter)
{
	*counter = (struct counter){ 0 };
	const enum status status = apply_find(driver, change, key, &counter->state);

	return status == STATUS_OK ? read_value(driver, change, key, counter) : status;
}

static struct addition addition_of(struct bytes encoded)
{
	struct addition addition;
	const bool valid = addition_decode(encoded, &addition);

	assert(valid); /* command_decode() has checked it. */
	return addition;
}

/* False: the outcome is CONFLICT, with the current value unless that is no integer. */
static bool add_or_refuse(struct change_record *change, const struct addition *addition, struct counter *counter)
{
	if (counter->is_integer && addition_apply(addition, &counter->value))
		return true;
	change->outcome.status = STATUS_CONFLICT;
	change->outcome.version = counter->state.version;
	change->outcome.masked_sum = counter->is_integer ? addition_mask(addition, counter->value) : 0;
	return false;
}

static uint64_t expiry_of_sum(const struct counter *counter, const struct command *command, uint64_t version)
{
	return counter->state.version != 0 ? counter->state.expires_us : entry_expires_us(command, version);
}

enum status add_apply(struct driver *driver, struct change_record *change)
{
	struct command *command = &change->command;
	const uint64_t version = change->entry.version;
	const struct addition addition = addition_of(command->value);
	struct counter counter = { 0 };
	uint8_t result[RESULT_SIZE];
	struct packer results;
	enum status status = apply_find_unexpired(driver, change, command->key, &counter.state);

	if (status == STATUS_OK)
		status = read_value(driver, change, command->key, &counter);
	if (status != STATUS_OK || !add_or_refuse(change, &addition, &counter))
		return status;
	change->outcome.version = version;
	change->outcome.masked_sum = addition_mask(&addition, counter.value);
	set_result(command, counter.value, expiry_of_sum(&counter, command, version), change->sum);
	apply_put(driver, change,
		&(struct row_change){ .key = command->key,
			.value = command->value,
			.state = { version, command->expires_us },
			.was = &counter.state });
	pack_init(&results, result, sizeof(result));
	pack_sum(&results, change->outcome.masked_sum, command->expires_us);
	return keep_results(replica_sums(driver), change, pack_result(&results));
}

/* Expired counters go first, so that a transaction that has read one conflicts. */
enum status sums_check(struct driver *driver, struct change_record *change)
{
	enum status status = STATUS_OK;
	struct counter counter;
	struct unpacker parts;
	struct txn_part part;

	for (unpack_init(&parts, change->command.value); status == STATUS_OK && txn_part_next(&parts, &part);)
		if (part.kind == TXN_ADD)
			status = apply_find_unexpired(driver, change, part.key, &counter.state);
	if (status == STATUS_OK)
		status = apply_expectations(driver, change);
	unpack_init(&parts, change->command.value);
	for (uint32_t i = 0; status == STATUS_OK && change->outcome.status == STATUS_OK && txn_part_next(&parts, &part);
		i++) {
		if (part.kind != TXN_ADD)
			continue;
		const struct addition addition = addition_of(part.value);

		status = counter_find(driver, change, part.key, &counter);
		if (status == STATUS_OK && !add_or_refuse(change, &addition, &counter))
			change->outcome.part = i;
	}
	return status;
}

/* Packs the parts with a put in place of each addition, which takes no more room. False: `results` do not fit them. */
static bool pack_with_sums(struct bytes original, struct bytes results, struct packer *packer)
{
	char text[NUMBER_SIZE_MAX];
	struct unpacker parts, fields;
	struct txn_part part;

	unpack_init(&fields, results);
	for (unpack_init(&parts, original); txn_part_next(&parts, &part);) {
		if (part.kind == TXN_ADD) {
			const struct addition addition = addition_of(part.value);
			const int64_t sum = addition_unmask(&addition, unpack_u64(&fields));

			part.kind = TXN_PUT;
			part.value = bytes_of(text, number_write(text, sum));
			part.ends = true;
			part.expires_us = unpack_u64(&fields);
		}
		if (part.expires_us <= LIFE_US_MAX)
			txn_part_pack(&part, packer);
	}
	return unpack_end(&fields) && !packer->overflow;
}

static enum status compute_sums(
	struct driver *driver, struct change_record *change, tied_amount_fn *tied, struct packer *results)
{
	const uint64_t version = command_row_version(&change->command, change->entry.version);
	struct counter counter;
	struct unpacker parts;
	struct txn_part part;

	for (unpack_init(&parts, change->command.value); txn_part_next(&parts, &part);) {
		if (part.kind != TXN_ADD)
			continue;
		const struct addition addition = addition_of(part.value);
		const enum status status = counter_find(driver, change, part.key, &counter);
		if (status != STATUS_OK)
			return status;
		/* The checks have ruled out an overflow, unless a faulty client wrote the key in two pieces. */
		const uint64_t sum = (uint64_t)counter.value + (uint64_t)addition.amount +
				     (tied != NULL ? tied(driver, change, part.key) : 0);

		pack_sum(results, addition_mask(&addition, (int64_t)sum),
			counter.state.version == version ? RESULT_DROPPED
							 : expiry_of_sum(&counter, &change->command, version));
	}
	return STATUS_OK;
}

enum status sums_write(struct driver *driver, struct change_record *change, tied_amount_fn *tied)
{
	uint8_t memory[TXN_KEYS_MAX * RESULT_SIZE];
	struct packer results, parts;

	pack_init(&results, memory, sizeof(memory));
	const enum status status = compute_sums(driver, change, tied, &results);
	if (status != STATUS_OK)
		return status;
	struct buffer *rewritten = buffer_new(change->command.value.size);
	if (rewritten == NULL || !ARRAY_APPEND(change->apply->rewritten, change->apply->rewritten_count, rewritten)) {
		buffer_unref(rewritten);
		return STATUS_NO_MEMORY;
	}
	pack_init(&parts, rewritten->data, rewritten->size);
	const bool packed = pack_with_sums(change->command.value, pack_result(&results), &parts);
	assert(packed);
	change->command.value = pack_result(&parts);
	apply_writes(driver, change);
	return keep_results(replica_sums(driver), change, pack_result(&results));
}

enum status sums_apply_txn(struct driver *driver, struct change_record *change)
{
	const enum status status = sums_check(driver, change);

	return status == STATUS_OK && change->outcome.status == STATUS_OK ? sums_write(driver, change, NULL) : status;
}

/* The new body is the old one, followed by the new parts. It is not encoded again, because no part may be left. */
static enum status replace_parts(struct buffer **body, struct command *command, struct bytes results)
{
	const size_t size = (*body)->size;
	struct buffer *both = buffer_new(size + command->value.size);
	struct packer parts;

	if (both == NULL)
		return STATUS_NO_MEMORY;
	memcpy(both->data, (*body)->data, size);
	buffer_unref(*body);
	*body = both;
	pack_init(&parts, both->data + size, both->size - size);
	if (command_decode(bytes_of(both->data, size), command) != STATUS_OK ||
		!pack_with_sums(command->value, results, &parts))
		return STATUS_CORRUPT;
	command->value = pack_result(&parts);
	return STATUS_OK;
}

static enum status replace_body(struct buffer **body, struct command *command)
{
	struct buffer *encoded = driver_encode_command(command);

	if (encoded == NULL)
		return STATUS_NO_MEMORY;
	buffer_unref(*body);
	*body = encoded;
	return command_decode(buffer_bytes(encoded), command);
}

static enum status replace_add(struct buffer **body, struct command *command, struct bytes result)
{
	const struct addition addition = addition_of(command->value);
	char text[NUMBER_SIZE_MAX];
	struct unpacker fields;

	unpack_init(&fields, result);
	const uint64_t masked = unpack_u64(&fields);
	const uint64_t expires_us = unpack_u64(&fields);
	if (!unpack_end(&fields))
		return STATUS_CORRUPT;
	set_result(command, addition_unmask(&addition, masked), expires_us, text);
	command->kind = COMMAND_PUT;
	/* NOLINTNEXTLINE(*.StackAddressEscape): on success, the command points into the new body. */
	return replace_body(body, command);
}

enum status sums_resolve(const struct driver *driver, uint64_t index, struct buffer **body, struct command *command)
{
	uint8_t key[MARK_KEY_SIZE];
	struct buffer *mark = NULL;

	if (command->kind != COMMAND_ADD && (command->kind != COMMAND_TXN || !txn_adds(command->value)))
		return STATUS_OK;
	enum status status = engine_get(driver_engine(driver), ENGINE_SPACE_MARKS, mark_key(index, key), &mark);
	if (status == STATUS_OK)
		status =
			(command->kind == COMMAND_ADD ? replace_add : replace_parts)(body, command, buffer_bytes(mark));
	buffer_unref(mark);
	return status;
}

static enum status load_mark(void *arg, struct bytes key, struct bytes value)
{
	struct sums *sums = arg;
	uint64_t index;

	(void)value;
	if (key.size != MARK_KEY_SIZE)
		return STATUS_CORRUPT;
	memcpy(&index, (const uint8_t *)key.data + PREFIX_SIZE, sizeof(index));
	return ARRAY_APPEND(sums->indexes, sums->count, be64toh(index)) ? STATUS_OK : STATUS_NO_MEMORY;
}

static enum status sums_load(struct driver *driver)
{
	return rows_load(
		driver_engine(driver), ENGINE_SPACE_MARKS, bytes_text(MARK_PREFIX), load_mark, replica_sums(driver));
}

static void sums_forget(struct driver *driver)
{
	free(replica_sums(driver)->indexes);
	*replica_sums(driver) = (struct sums){ 0 };
}

const struct replica_feature sums_feature = {
	.state_size = sizeof(struct sums),
	.load = sums_load,
	.forget = sums_forget,
};
