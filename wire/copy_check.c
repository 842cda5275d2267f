/* See copy_check.h. */
#include "wire/copy_check.h"

enum copy_verdict copy_check_verdict(const struct copy_check_result *result)
{
	unsigned in_state[COPY_ABSENT + 1] = { 0 };
	bool disagree = false;

	if (result->index == 0)
		return COPIES_UNCHECKED;
	for (const struct copy_result *copy = result->copies; copy < result->copies + result->count; copy++) {
		in_state[copy->state]++;
		disagree |= copy->state == COPY_UNDECIDED && copy->variant > 1;
	}
	if (disagree)
		return COPIES_NO_MAJORITY;
	if (in_state[COPY_DIFFERS] + in_state[COPY_DAMAGED] > 0)
		return COPIES_REPLACED;
	return in_state[COPY_ABSENT] > 0 ? COPIES_INCOMPLETE : COPIES_CLEAN;
}

void copy_check_result_codec(struct codec codec, struct copy_check_result *result)
{
	codec_u64(codec, &result->index);
	codec_u64(codec, &result->began_us);
	CODEC_COUNT(codec, uint8_t, result->count, REPLICAS_MAX);
	for (struct copy_result *copy = result->copies; copy < result->copies + result->count; copy++) {
		codec_u64(codec, &copy->node);
		codec_u64(codec, &copy->replica);
		codec_u64(codec, &copy->rows);
		codec_enum(codec, &copy->state, COPY_AGREES, COPY_ABSENT);
		codec_enum(codec, &copy->variant, 0, REPLICAS_MAX);
		codec_bool(codec, &copy->recopied);
	}
}

static void request_codec(struct codec codec, struct copy_check_request *request)
{
	codec_u64(codec, &request->shard);
	codec_u64(codec, &request->after);
	codec_u64(codec, &request->node);
}
CODEC_ENCODER(copy_check_request_encode, request_codec, struct copy_check_request)
CODEC_PARSER(copy_check_request_parse, request_codec, struct copy_check_request)

static void answer_codec(struct codec codec, struct copy_check_answer *answer)
{
	codec_u64(codec, &answer->after);
	codec_u64(codec, &answer->rows_read);
	copy_check_result_codec(codec, &answer->result);
}
CODEC_ENCODER(copy_check_answer_encode, answer_codec, struct copy_check_answer)
CODEC_PARSER(copy_check_answer_parse, answer_codec, struct copy_check_answer)
