/* See copy_check_step.h. */
#include "wire/copy_check_step.h"

enum { HISTORY_VERSION = 1 };

static void step_codec(struct codec codec, struct copy_check_step *step)
{
	CODEC_CLEAR(codec, step);
	codec_enum(codec, &step->kind, COPY_CHECK_BEGIN, COPY_CHECK_CHOOSE);
	if (step->kind == COPY_CHECK_END || step->kind == COPY_CHECK_CHOOSE) {
		copy_check_result_codec(codec, &step->result);
		CODEC_REQUIRE(codec, step->result.index != 0);
		return;
	}
	codec_u32(codec, &step->slice_size);
	codec_u64(codec, step->kind == COPY_CHECK_BEGIN ? &step->time_us : &step->previous);
	CODEC_REQUIRE(codec, step->slice_size != 0);
}
CODEC_ENCODER(copy_check_step_encode, step_codec, struct copy_check_step)
CODEC_PARSER(copy_check_step_parse, step_codec, struct copy_check_step)

static void history_codec(struct codec codec, struct copy_check_history *history)
{
	codec_constant(codec, HISTORY_VERSION);
	codec_u64(codec, &history->group);
	codec_u64(codec, &history->first_us);
	codec_u64(codec, &history->checked_us);
	codec_u64(codec, &history->result_index);
	copy_check_result_codec(codec, &history->latest);
	copy_check_result_codec(codec, &history->undecided);
}
CODEC_ENCODER(copy_check_history_encode, history_codec, struct copy_check_history)
CODEC_PARSER(copy_check_history_parse, history_codec, struct copy_check_history)

static void report_codec(struct codec codec, struct copy_report *report)
{
	codec_u64(codec, &report->group);
	codec_u64(codec, &report->replica);
	codec_u64(codec, &report->entry);
	codec_u64(codec, &report->rows);
	codec_u64(codec, &report->digest);
	codec_u32(codec, &report->rest_ms);
	codec_enum(codec, &report->state, SLICE_PENDING, SLICE_ABSENT);
}
CODEC_ENCODER(copy_report_encode, report_codec, struct copy_report)
CODEC_PARSER(copy_report_parse, report_codec, struct copy_report)
