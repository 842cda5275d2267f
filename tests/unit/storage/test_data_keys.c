/* The key hierarchy, the cipher and the two encrypted formats. */
#include "tests/unit/storage/keys_fixture.h"

#include <sys/stat.h>

#include "base/prng.h"
#include "base/text.h"

enum { POLICY = 7, OTHER_POLICY = 9 };
static const struct cipher_secret SECOND_SECRET = { { 4, 5, 6 } };

static struct buffer *seal(uint32_t key)
{
	struct buffer *sealed;

	assert_int_equal(envelope_seal(keys, key, bytes_text("a patient's record"), &sealed), STATUS_OK);
	return sealed;
}

static enum status try_open(const struct buffer *sealed)
{
	struct buffer *text;
	const enum status status = envelope_open(keys, buffer_bytes(sealed), &text);

	assert_true(status == STATUS_OK ? bytes_equal(buffer_bytes(text), bytes_text("a patient's record")) : !text);
	buffer_unref(text);
	return status;
}

static void from_hex(const char *hex, uint8_t *out)
{
	for (size_t i = 0; hex[2 * i] != 0; i++)
		out[i] = (uint8_t)strtoul((const char[]){ hex[2 * i], hex[2 * i + 1], 0 }, NULL, 16);
}

/* NIST SP 800-38A, F.5.5. Its counter carries after the first block. */
static void cipher_matches_the_standard_at_every_offset(void **state)
{
	struct cipher_secret secret;
	struct cipher_nonce nonce;
	uint8_t text[32], expected[32], out[32];

	(void)state;
	from_hex("603deb1015ca71be2b73aef0857d77811f352c073b6108d72d9810a30914dff4", secret.bytes);
	from_hex("f0f1f2f3f4f5f6f7f8f9fafbfcfdfeff", nonce.bytes);
	from_hex("6bc1bee22e409f96e93d7e117393172aae2d8a571e03ac9c9eb76fac45af8e51", text);
	from_hex("601ec313775789a5b7a7f504bbf3d228f443e3ca4d62b59aca84e990cacaf5c5", expected);
	struct cipher *cipher = cipher_new(&secret);
	for (size_t offset = 0; offset < sizeof(text); offset++) {
		cipher_seek(cipher, &nonce, offset);
		cipher_apply(cipher, text + offset, out, sizeof(text) - offset);
		assert_memory_equal(out, expected + offset, sizeof(text) - offset);
	}
	cipher_free(cipher);
}

static void policies_use_the_nodes_key_until_they_have_one(void **state)
{
	(void)state;
	assert_int_equal(data_keys_for_writing(NULL, POLICY), DATA_KEY_NONE);
	assert_int_equal(data_keys_for_writing(keys, POLICY), DATA_KEY_NONE);
	const uint32_t node_key = new_key(NODE_POLICY, root_id);
	const uint32_t other_key = new_key(OTHER_POLICY, root_id);
	assert_int_equal(data_keys_for_writing(keys, POLICY), node_key);
	const uint32_t first = new_key(POLICY, root_id);
	const uint32_t second = new_key(POLICY, root_id);
	assert_true(first != node_key && second != first);
	reopen_keys();
	assert_int_equal(data_keys_for_writing(keys, POLICY), second);
	assert_int_equal(data_keys_for_writing(keys, OTHER_POLICY), other_key);
}

static void a_missing_or_wrong_key_is_not_damage(void **state)
{
	(void)state;
	struct buffer *sealed = seal(new_key(POLICY, root_id));
	reopen_keys();
	assert_true(data_keys_policy_locked(keys, POLICY));
	assert_int_equal(try_open(sealed), STATUS_KEY_UNAVAILABLE);
	assert_int_equal(data_keys_unlock(keys, root_id, &SECOND_SECRET), STATUS_DENIED);
	assert_int_equal(try_open(sealed), STATUS_KEY_UNAVAILABLE);
	assert_int_equal(data_keys_unlock(keys, root_id, &ROOT_SECRET), STATUS_OK);
	assert_int_equal(try_open(sealed), STATUS_OK);
	assert_int_equal(disk_remove(path_in_data("DATA_KEYS")), STATUS_OK);
	reopen_keys();
	assert_int_equal(try_open(sealed), STATUS_KEY_UNAVAILABLE);
	buffer_unref(sealed);
}

static void damage_is_not_a_missing_key(void **state)
{
	uint8_t header[ENCRYPTED_FILE_HEADER_SIZE];
	struct cipher_secret created, opened;

	(void)state;
	const uint32_t key = new_key(POLICY, root_id);
	struct buffer *sealed = seal(key);
	for (size_t i = 0; i < ENVELOPE_HEADER_SIZE; i++) {
		sealed->data[i] ^= 4;
		assert_int_equal(try_open(sealed), STATUS_CORRUPT);
		sealed->data[i] ^= 4;
	}
	buffer_unref(sealed);
	assert_int_equal(encrypted_file_create(keys, key, header, &created), STATUS_OK);
	for (size_t i = 0; i < sizeof(header); i++) {
		header[i] ^= 4;
		assert_int_equal(encrypted_file_open(keys, bytes_of(header, sizeof(header)), &opened), STATUS_CORRUPT);
		header[i] ^= 4;
	}
	assert_int_equal(encrypted_file_open(keys, bytes_of(header, sizeof(header)), &opened), STATUS_OK);
	assert_memory_equal(&opened, &created, sizeof(created));
}

static void a_lock_forgets_only_its_policies(void **state)
{
	(void)state;
	struct buffer *of_node = seal(new_key(NODE_POLICY, root_id));
	struct buffer *of_policy = seal(new_key(POLICY, root_id));
	struct buffer *of_other = seal(new_key(OTHER_POLICY, add_root(&SECOND_SECRET, 0)));
	const uint32_t key = data_keys_for_writing(keys, POLICY);
	data_keys_lock(keys, root_id);
	assert_int_equal(try_open(of_policy), STATUS_KEY_UNAVAILABLE);
	assert_int_equal(data_keys_for_writing(keys, POLICY), key); /* Not the node's, and not plain text. */
	assert_int_equal(
		data_keys_generate(keys, &(struct key_request){ POLICY, root_id }, 1, 7), STATUS_KEY_UNAVAILABLE);
	assert_int_equal(try_open(of_node), STATUS_OK);
	assert_int_equal(try_open(of_other), STATUS_OK);
	assert_false(data_keys_policy_locked(keys, OTHER_POLICY));
	buffer_unref(of_node);
	buffer_unref(of_policy);
	buffer_unref(of_other);
}

static void a_new_root_keeps_the_data_keys(void **state)
{
	(void)state;
	struct buffer *sealed = seal(new_key(POLICY, root_id));
	assert_int_equal(data_keys_remove_root(keys, root_id), STATUS_CONFLICT);
	const uint32_t second = add_root(&SECOND_SECRET, root_id);
	assert_false(data_file_has("DATA_KEYS", bytes_of(&SECOND_SECRET, sizeof(SECOND_SECRET))));
	reopen_keys();
	assert_int_equal(data_keys_unlock(keys, root_id, &ROOT_SECRET), STATUS_NOT_FOUND);
	assert_int_equal(data_keys_unlock(keys, second, &SECOND_SECRET), STATUS_OK);
	assert_int_equal(try_open(sealed), STATUS_OK);
	buffer_unref(sealed);
}

static void a_key_that_is_not_durable_is_not_used(void **state)
{
	(void)state;
	const uint32_t key = new_key(POLICY, root_id);
	assert_int_equal(disk_remove(path_in_data("DATA_KEYS.new")), STATUS_OK);
	assert_int_equal(mkdir(path_in_data("DATA_KEYS.new"), 0700), 0);
	assert_int_not_equal(data_keys_generate(keys, &(struct key_request){ POLICY, root_id }, 1, 7), STATUS_OK);
	assert_int_equal(data_keys_for_writing(keys, POLICY), key);
}

static void retiring_never_activates_an_older_key(void **state)
{
	(void)state;
	const uint32_t node_key = new_key(NODE_POLICY, root_id);
	const uint32_t first = new_key(POLICY, root_id);
	const uint32_t second = new_key(POLICY, root_id);
	assert_int_equal(data_keys_retire(keys, &node_key, 1), STATUS_CONFLICT);
	assert_int_equal(data_keys_retire(keys, &second, 1), STATUS_CONFLICT);
	assert_int_equal(data_keys_retire(keys, &first, 1), STATUS_OK);
	reopen_keys();
	assert_true(data_keys_retired(keys, first));
	assert_false(data_keys_retired(keys, second));
	assert_int_equal(data_keys_retire(keys, &second, 1), STATUS_OK); /* The policy was deleted. */
}

enum { BLOCKS_MAX = 4096 };

static int compare_blocks(const void *a, const void *b)
{
	return memcmp(a, b, CIPHER_BLOCK_SIZE);
}

/* The ciphertext of zeros is the key stream. Reopening the keys stands for restoring a disk image. */
static void no_key_stream_is_used_twice(void **state)
{
	static uint8_t stream[BLOCKS_MAX][CIPHER_BLOCK_SIZE];
	static const uint8_t zeros[4 * CIPHER_BLOCK_SIZE];
	uint8_t sealed[ENVELOPE_HEADER_SIZE + sizeof(zeros)];
	const uint32_t key = new_key(POLICY, root_id);
	size_t count = 0;

	(void)state;
	for (unsigned start = 0; start < 3; start++) {
		struct sealer sealer;

		reopen_keys();
		assert_int_equal(data_keys_unlock(keys, root_id, &ROOT_SECRET), STATUS_OK);
		assert_int_equal(sealer_open(&sealer, keys, key), STATUS_OK);
		for (size_t size = 1; size <= sizeof(zeros); size++) {
			sealer_seal(&sealer, &(struct bytes){ zeros, size }, 1, sealed);
			for (size_t at = 0; at + 8 <= size; at += CIPHER_BLOCK_SIZE) /* Half a block identifies it. */
				memcpy(stream[count++], sealed + ENVELOPE_HEADER_SIZE + at, 8);
		}
		sealer_close(&sealer);
	}
	qsort(stream, count, sizeof(stream[0]), compare_blocks);
	for (size_t i = 1; i < count; i++)
		assert_memory_not_equal(stream[i - 1], stream[i], CIPHER_BLOCK_SIZE);
}

static enum status seeded_random(void *prng, void *out, size_t size)
{
	for (size_t i = 0; i < size; i++)
		((uint8_t *)out)[i] = (uint8_t)prng_next(prng);
	return STATUS_OK;
}

static void assert_recorded(struct bytes bytes, const char *recorded)
{
	char hex[1024];

	hex_encode(hex, sizeof(hex), bytes);
	assert_string_equal(hex, recorded);
}

/* Never change these bytes: stored data depends on them. */
static void formats_are_as_recorded(void **state)
{
	uint8_t header[ENCRYPTED_FILE_HEADER_SIZE];
	struct cipher_secret file_key;
	struct prng prng;

	(void)state;
	prng_seed(&prng, 1);
	data_keys_close(keys);
	assert_int_equal(disk_remove(path_in_data("DATA_KEYS")), STATUS_OK);
	assert_int_equal(data_keys_open(data_dir, seeded_random, &prng, &keys), STATUS_OK);
	const uint32_t root = add_root(&ROOT_SECRET, 0);
	const uint32_t old = new_key(POLICY, root);
	const uint32_t key = new_key(POLICY, root);
	assert_int_equal(data_keys_retire(keys, &old, 1), STATUS_OK);
	struct buffer *file = read_data_file("DATA_KEYS");
	struct buffer *sealed = seal(key);
	assert_int_equal(encrypted_file_create(keys, key, header, &file_key), STATUS_OK);
	assert_recorded(buffer_bytes(file),
		"444f4d444b45590a01000000010000000100000001000000c5ea14a705000000000000000d00000066696c653a2f6574"
		"632f6b6579030000006162638916a6e4ac204851d26f516ee140042eebbe6bb530e2200534b700e1c5ea14a707000000"
		"00000000070000000000000051e55756e89605740bac8a096471e3cf081d40a85b68fa02d0acc1e7276b89e68234a2c7"
		"00b2a5a1eb9e650203c6ef6a0a63fe392682fb357322e69de9162fc7447416dc");
	assert_recorded(buffer_bytes(sealed),
		"d0454e0134b700e1120000009e8f05ce737d85aeb0d136e5b9c42b06c194bbc30ae4eaacc391727797acb1099cd6be26"
		"d2b3");
	assert_recorded(bytes_of(header, sizeof(header)),
		"444f4d435259500ad0454e0134b700e120000000898b972ec6cc3779c479f911f6a0834b4afad90c79f063fdd5800526"
		"2a7e2bb5a85b56d48f06b93f5d69d7e04272c61cb95192a80000000000000000000000000000000039a9127fa0dc0486");
	buffer_unref(file);
	buffer_unref(sealed);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(cipher_matches_the_standard_at_every_offset),
		KEYS_TEST(policies_use_the_nodes_key_until_they_have_one),
		KEYS_TEST(a_missing_or_wrong_key_is_not_damage),
		KEYS_TEST(damage_is_not_a_missing_key),
		KEYS_TEST(a_lock_forgets_only_its_policies),
		KEYS_TEST(a_new_root_keeps_the_data_keys),
		KEYS_TEST(a_key_that_is_not_durable_is_not_used),
		KEYS_TEST(retiring_never_activates_an_older_key),
		KEYS_TEST(no_key_stream_is_used_twice),
		KEYS_TEST(formats_are_as_recorded),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
