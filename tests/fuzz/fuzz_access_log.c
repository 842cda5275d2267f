/* Fuzzes the readers of the access log. The input is read as records, as a checkpoint, as an archive's index and
 * request, and as a segment whose block hashes are corrected first, so that the fuzzer gets past them. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "policy/access_log/archive.h"
#include "policy/access_log/find.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_round_trip(const struct log_record *record)
{
	uint8_t body[LOG_RECORD_MAX];
	struct log_encoder encoder;
	struct log_decoder decoder;
	struct log_record again;

	log_encoder_init(&encoder, body, sizeof(body));
	if (!log_encoder_add(&encoder, record) || encoder.body.overflow)
		abort();
	log_decoder_init(&decoder, pack_result(&encoder.body));
	if (!log_decoder_next(&decoder, &again))
		abort();
	assert(again.time_ms == record->time_ms && again.key == record->key && again.subject == record->subject);
	assert(again.action == record->action && again.outcome == record->outcome);
	assert(bytes_equal(again.actor.principal, record->actor.principal));
	assert(record->gap != GAP_NONE || (log_action_name(again.action) && log_outcome_name(again.outcome)));
}

static void read_body(struct bytes body)
{
	struct log_decoder decoder;
	struct log_record record;
	struct unpacker anchors;
	struct log_anchor anchor;

	log_decoder_init(&decoder, body);
	while (log_decoder_next(&decoder, &record))
		check_round_trip(&record);
	(void)log_checkpoint_open(body, &anchors);
	while (log_checkpoint_next(&anchors, &anchor))
		assert(anchors.at <= body.size);
}

static void read_archive(struct bytes input)
{
	static struct log_index index, again;
	static uint8_t encoded[sizeof(index)];
	uint8_t digest[SHA256_SIZE], digest_again[SHA256_SIZE];
	struct log_archive_request request;
	struct packer packer;

	pack_init(&packer, encoded, sizeof(encoded));
	if (log_archive_request_decode(input, &request)) {
		log_archive_request_encode(&request, &packer);
		assert(bytes_equal(pack_result(&packer), input));
	}
	if (!log_index_decode(input, &index))
		return;
	pack_init(&packer, encoded, sizeof(encoded));
	log_index_encode(&index, &packer);
	if (!log_index_decode(pack_result(&packer), &again))
		abort();
	assert(bytes_equal(log_index_text(&index, digest), log_index_text(&again, digest_again)));
}

static void on_block(void *arg, const struct log_block *block)
{
	(void)arg;
	assert(block->after.sequence == block->header.before.sequence + 1);
	read_body(block->body);
}

static void correct_hashes(uint8_t *segment, size_t size)
{
	struct log_block block;
	uint32_t body_size;

	while (log_header_decode(bytes_of(segment, size), &block.header, &body_size) &&
		size >= LOG_BLOCK_OVERHEAD + (size_t)body_size) {
		block.body = bytes_of(segment + LOG_HEADER_SIZE, body_size);
		log_block_seal(&block, segment);
		memcpy(segment + LOG_HEADER_SIZE + body_size, block.after.hash, SHA256_SIZE);
		segment += LOG_BLOCK_OVERHEAD + body_size;
		size -= LOG_BLOCK_OVERHEAD + body_size;
	}
}

/* Subject 0 matches every record without a subject. The result must fit the room that a node gives it. */
static void search_segment(struct bytes segment)
{
	const size_t room = segment.size + LOG_RECORD_MAX;
	uint8_t *body = malloc(room), request[LOG_FIND_SIZE];
	struct log_encoder found;
	struct log_find find;

	if (body == NULL)
		abort();
	if (log_find_decode(segment, &find) && !bytes_equal(log_find_encode(&find, request), segment))
		abort();
	log_encoder_init(&found, body, room);
	(void)!log_find_in_segment(&(struct log_find){ 0 }, segment, &found);
	assert(found.body.size <= segment.size);
	read_body(pack_result(&found.body));
	free(body);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	const struct log_anchor anchor = { .policy = 1, .at.sequence = 2, .time_us = 1 };
	struct log_verifier verifier;
	uint8_t *segment = malloc(size + 1);

	if (segment == NULL)
		abort();
	read_body(bytes_of(data, size));
	read_archive(bytes_of(data, size));
	memcpy(segment, data, size);
	correct_hashes(segment, size);
	search_segment(bytes_of(segment, size));
	log_verifier_init(&verifier, &anchor, 0);
	log_verifier_add(&verifier, bytes_of(segment, size), on_block, NULL);
	/* No input has the anchor's hash, so an intact log must have trimmed that block. */
	assert(log_verifier_verdict(&verifier) != LOG_INTACT || verifier.last.header.base > anchor.at.sequence);
	free(segment);
	return 0;
}
