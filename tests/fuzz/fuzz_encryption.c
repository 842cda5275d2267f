/* A key table that decodes must encode to the same bytes. Encrypting any bytes as an access log's segment must lose
 * none, and decrypting a damaged segment must stay within its buffer. */
#include <assert.h>
#include <stdio.h>
#include <unistd.h>

#include "storage/encryption/file_scan.h"
#include "storage/encryption/key_table.h"
#include "storage/access_log/segment.h"
#include "tests/fuzz/edits.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct data_keys *node_keys(void)
{
	static struct data_keys *keys;
	char dir[] = "/tmp/domicile-fuzz-keys-XXXXXX", path[64];
	struct root_key root = { 0 };

	if (keys != NULL)
		return keys;
	if (mkdtemp(dir) == NULL || data_keys_open(dir, NULL, NULL, &keys) != STATUS_OK ||
		data_keys_add_root(keys, &root, &(struct cipher_secret){ 0 }, 0) != STATUS_OK ||
		data_keys_generate(keys, &(struct key_request){ NODE_POLICY, root.id }, 1, 1) != STATUS_OK)
		abort();
	snprintf(path, sizeof(path), "%s/DATA_KEYS", dir);
	unlink(path);
	snprintf(path, sizeof(path), "%s/DATA_KEYS.new", dir);
	unlink(path);
	rmdir(dir);
	return keys;
}

static void check_table(struct bytes input)
{
	struct key_table table;

	if (key_table_decode(input, &table) == STATUS_OK) {
		struct buffer *encoded = key_table_encode(&table);

		assert(bytes_equal(buffer_bytes(encoded), input));
		buffer_unref(encoded);
	}
	key_table_free(&table);
}

static void check_segment(struct bytes input, size_t cut)
{
	struct data_keys *keys = node_keys();
	struct buffer *stored;

	if (log_segment_encrypt(keys, data_keys_for_writing(keys, NODE_POLICY), input, &stored) != STATUS_OK)
		abort();
	struct buffer *torn = buffer_copy(bytes_of(stored->data, cut % (stored->size + 1)));
	struct buffer *edited = buffer_copy(buffer_bytes(stored));
	struct unpacker script;

	unpack_init(&script, input);
	apply_edits(&script, edited->data, edited->size);
	struct log_block last = { 0 };
	const bool found = log_segment_find_later(keys, buffer_bytes(edited), CHECKPOINT_LOG, &last);

	assert(found == (last.after.sequence > 0));
	if (log_segment_decrypt(keys, edited) == STATUS_OK)
		assert(edited->size <= stored->size);
	buffer_unref(edited);
	if (log_segment_decrypt(keys, stored) != STATUS_OK || log_segment_decrypt(keys, torn) != STATUS_OK)
		abort();
	assert(bytes_equal(buffer_bytes(stored), input));
	buffer_unref(stored);
	buffer_unref(torn);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	const struct bytes input = bytes_of(data, size);
	struct cipher_secret file_key;
	struct envelope envelope;

	check_table(input);
	check_segment(input, size > 0 ? data[size - 1] : 0);
	for (size_t at = 0; envelope_find(input, &at, &envelope); at++)
		assert(at + ENVELOPE_HEADER_SIZE <= size);
	const enum status status = encrypted_file_open(NULL, input, &file_key);
	assert(status == STATUS_CORRUPT || status == STATUS_KEY_UNAVAILABLE);
	return 0;
}
