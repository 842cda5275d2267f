/* Computes the keys and values of a data set. Pure. */
#include <assert.h>
#include <string.h>

#include "base/prng.h"
#include "bench/dataset/dataset.h"

unsigned dataset_batch_size(const struct dataset *dataset)
{
	return dataset->subjects ? 1 : DATASET_BATCH_KEYS;
}

uint64_t dataset_batch_of(const struct dataset *dataset, uint64_t key)
{
	if (dataset->subjects)
		return key;
	return key / DATASET_BLOCK_KEYS * DATASET_INTERLEAVE + key % DATASET_INTERLEAVE;
}

uint64_t dataset_batch_key(const struct dataset *dataset, uint64_t batch, unsigned position)
{
	assert(position < dataset_batch_size(dataset));
	if (dataset->subjects)
		return batch;
	return batch / DATASET_INTERLEAVE * DATASET_BLOCK_KEYS + position * DATASET_INTERLEAVE +
	       batch % DATASET_INTERLEAVE;
}

dom_bytes dataset_key(const struct dataset *dataset, uint64_t key, char text[DATASET_KEY_MAX])
{
	int size = snprintf(text, DATASET_KEY_MAX, "%s%0*" PRIu64 "{%" PRIu64 "}", dataset->prefix, DATASET_DIGITS, key,
		dataset_batch_of(dataset, key));
	assert(size > 0);
	assert(size < DATASET_KEY_MAX);
	return (dom_bytes){ text, (size_t)size };
}

dom_bytes dataset_value(uint64_t key, uint64_t write_id, uint8_t value[DATASET_VALUE_SIZE])
{
	struct prng of_key;
	prng_seed(&of_key, key);
	struct prng prng = prng_fork(&of_key, write_id);
	uint64_t word = write_id ^ prng_next(&of_key); /* Masked, or these bytes would compress. */
	for (size_t at = 0; at < DATASET_VALUE_SIZE; at += sizeof(word), word = prng_next(&prng))
		memcpy(value + at, &word, sizeof(word));
	return (dom_bytes){ value, DATASET_VALUE_SIZE };
}

uint64_t dataset_write_id(uint64_t key, dom_bytes value)
{
	uint8_t expected[DATASET_VALUE_SIZE];
	struct prng of_key;
	uint64_t write_id;
	if (value.size != DATASET_VALUE_SIZE)
		return UINT64_MAX;
	prng_seed(&of_key, key);
	memcpy(&write_id, value.data, sizeof(write_id));
	write_id ^= prng_next(&of_key);
	dataset_value(key, write_id, expected);
	return memcmp(expected, value.data, value.size) == 0 ? write_id : UINT64_MAX;
}
