/* See policy/access_log/record.h. Each item starts with a tag byte: an action, or one of the values below.
 *
 * Released readers take an unknown action or outcome for damage. A record that has a newer one is therefore written
 * with the nearest released values, after two TAG_TIME items. The first holds the exact action and outcome in place of
 * a time, and those readers overwrite it with the second. No release writes two times in a row otherwise. */
#include "policy/access_log/record.h"

enum { TAG_TIME = 0x40, TAG_ACTOR, TAG_GAP, TAG_SUBJECT_BIT = 0x80 };

void log_encoder_init(struct log_encoder *encoder, uint8_t *body, size_t capacity)
{
	*encoder = (struct log_encoder){ 0 };
	pack_init(&encoder->body, body, capacity);
}

static struct bytes pack_name(struct packer *body, struct bytes name)
{
	pack_u16(body, (uint16_t)name.size);
	pack_raw(body, name.data, name.size);
	return bytes_of(body->data + body->size - name.size, name.size);
}

static void encode_actor(struct log_encoder *encoder, const struct log_actor *actor)
{
	struct log_actor *last = &encoder->actor;

	if (encoder->has_actor && last->forwarder == actor->forwarder &&
		bytes_equal(last->principal, actor->principal) && bytes_equal(last->place, actor->place) &&
		bytes_equal(last->address, actor->address))
		return;
	assert(actor->principal.size <= PRINCIPAL_TEXT_MAX);
	assert(actor->place.size <= PLACE_TEXT_MAX);
	assert(actor->address.size <= ORIGIN_TEXT_MAX);
	pack_u8(&encoder->body, TAG_ACTOR);
	last->principal = pack_name(&encoder->body, actor->principal);
	last->place = pack_name(&encoder->body, actor->place);
	last->address = pack_name(&encoder->body, actor->address);
	pack_u64(&encoder->body, actor->forwarder);
	last->forwarder = actor->forwarder;
	encoder->has_actor = true;
}

static uint8_t released_action(uint8_t action)
{
	return action > ACTION_ERASE ? ACTION_PUT : action;
}

static uint8_t released_outcome(uint8_t outcome)
{
	return outcome > OUTCOME_RESIDENCY ? OUTCOME_DENIED : outcome;
}

bool log_encoder_add(struct log_encoder *encoder, const struct log_record *record)
{
	const uint8_t action = released_action(record->action), outcome = released_outcome(record->outcome);
	const bool is_newer = action != record->action || outcome != record->outcome;
	struct packer *body = &encoder->body;

	if (body->capacity - body->size < LOG_RECORD_MAX)
		return false;
	if (is_newer) {
		pack_u8(body, TAG_TIME);
		pack_u64(body, (uint64_t)record->action << 8 | record->outcome);
	}
	if (is_newer || record->time_ms != encoder->time_ms) {
		pack_u8(body, TAG_TIME);
		pack_u64(body, record->time_ms);
		encoder->time_ms = record->time_ms;
	}
	if (record->gap != GAP_NONE) {
		pack_u8(body, TAG_GAP);
		pack_u8(body, record->gap);
		pack_u64(body, record->gap_from_ms);
		return true;
	}
	encode_actor(encoder, &record->actor);
	pack_u8(body, action | (record->subject != 0 ? TAG_SUBJECT_BIT : 0));
	pack_u8(body, outcome);
	pack_u64(body, record->key);
	if (record->subject != 0)
		pack_u64(body, record->subject);
	return true;
}

void log_decoder_init(struct log_decoder *decoder, struct bytes body)
{
	*decoder = (struct log_decoder){ 0 };
	unpack_init(&decoder->body, body);
}

static struct bytes unpack_name(struct unpacker *body, size_t max)
{
	const uint16_t size = unpack_u16(body);

	body->bad |= size > max;
	return unpack_raw(body, size);
}

static void decode_record(struct log_decoder *decoder, uint8_t tag, struct log_record *record)
{
	struct unpacker *body = &decoder->body;

	*record = (struct log_record){ .time_ms = decoder->time_ms };
	if (tag == TAG_GAP) {
		record->gap = unpack_u8(body);
		record->gap_from_ms = unpack_u64(body);
		body->bad |=
			record->gap == GAP_NONE || record->gap >= GAP_COUNT || record->gap_from_ms > INT64_MAX / 1000;
		return;
	}
	record->actor = decoder->actor;
	record->action = tag & (uint8_t)~TAG_SUBJECT_BIT;
	record->outcome = unpack_u8(body);
	record->key = unpack_u64(body);
	if (tag & TAG_SUBJECT_BIT)
		record->subject = unpack_u64(body);
	body->bad |= !decoder->has_actor || record->action == 0 || record->action > ACTION_ERASE ||
		     record->outcome == 0 || record->outcome > OUTCOME_RESIDENCY;
}

/* Values that this release does not know leave the released ones in place. */
static void refine(struct log_record *record, uint64_t exact)
{
	const uint64_t action = exact >> 8, outcome = exact & UINT8_MAX;

	if (action > ACTION_ERASE && action < ACTION_COUNT)
		record->action = (uint8_t)action;
	if (outcome > OUTCOME_RESIDENCY && outcome < OUTCOME_COUNT)
		record->outcome = (uint8_t)outcome;
}

bool log_decoder_next(struct log_decoder *decoder, struct log_record *record)
{
	struct unpacker *body = &decoder->body;
	bool has_time = false;
	uint64_t exact = 0;

	while (!body->bad && body->at < body->size) {
		const uint8_t tag = unpack_u8(body);

		if (tag == TAG_TIME) {
			exact = has_time ? decoder->time_ms : 0;
			has_time = true;
			decoder->time_ms = unpack_u64(body);
			body->bad |= decoder->time_ms > INT64_MAX / 1000;
		} else if (tag == TAG_ACTOR) {
			decoder->actor.principal = unpack_name(body, PRINCIPAL_TEXT_MAX);
			decoder->actor.place = unpack_name(body, PLACE_TEXT_MAX);
			decoder->actor.address = unpack_name(body, ORIGIN_TEXT_MAX);
			decoder->actor.forwarder = unpack_u64(body);
			decoder->has_actor = true;
		} else {
			decode_record(decoder, tag, record);
			if (record->gap == GAP_NONE)
				refine(record, exact);
			return !body->bad;
		}
	}
	return false;
}

const char *log_action_name(uint8_t action)
{
	static const char *const names[ACTION_COUNT] = { [ACTION_GET] = "get",
		[ACTION_SCAN] = "scan",
		[ACTION_WATCH] = "watch",
		[ACTION_CHECK] = "check",
		[ACTION_PUT] = "put",
		[ACTION_DELETE] = "delete",
		[ACTION_RESTORE] = "restore",
		[ACTION_LOOKUP] = "lookup",
		[ACTION_SET_HOME] = "set-home",
		[ACTION_MOVE] = "move",
		[ACTION_ERASE] = "erase",
		[ACTION_HOLD] = "hold",
		[ACTION_RELEASE] = "release" };

	assert(action > 0 && action < ACTION_COUNT);
	return names[action];
}

const char *log_outcome_name(uint8_t outcome)
{
	static const char *const names[OUTCOME_COUNT] = { [OUTCOME_OK] = "ok",
		[OUTCOME_NOT_FOUND] = "not-found",
		[OUTCOME_CONFLICT] = "conflict",
		[OUTCOME_UNKNOWN] = "unknown",
		[OUTCOME_DENIED] = "denied",
		[OUTCOME_RESIDENCY] = "residency",
		[OUTCOME_HELD] = "held" };

	assert(outcome > 0 && outcome < OUTCOME_COUNT);
	return names[outcome];
}
