/* See replication/txn/admission.h. */
#include "replication/txn/admission.h"

#include "base/codec.h"

bool txn_is_too_old(const struct txn_admission *admission, uint64_t start_us)
{
	return start_us <= admission->floor_us;
}

/* A start in the future would later raise the floor above the present, and so lock out everybody else. */
bool txn_may_begin(const struct txn_admission *admission, uint64_t start_us, uint64_t now_us)
{
	return !txn_is_too_old(admission, start_us) && start_us <= now_us + TXN_AHEAD_MAX_US;
}

bool txn_is_in_time(uint64_t start_us, uint64_t version_us)
{
	return version_us <= start_us || version_us - start_us <= TXN_AGE_MAX_US;
}

/* T6: the floor replaces a dropped tombstone, because a PREPARE can be delayed without bound. */
void txn_raise_floor(struct txn_admission *admission, uint64_t start_us)
{
	if (start_us > admission->floor_us)
		admission->floor_us = start_us;
}

void txn_reserve(struct txn_admission *admission, uint64_t key, uint64_t first_us, uint64_t now_us)
{
	struct txn_reservation *all = admission->reservations;
	uint32_t at = 0, oldest = 0;

	for (; at < admission->reservation_count && all[at].key != key; at++)
		if (all[at].until_us < all[oldest].until_us)
			oldest = at;
	if (at < admission->reservation_count && now_us < all[at].until_us && all[at].first_us < first_us)
		return;
	if (at == TXN_RESERVATIONS_MAX)
		at = oldest;
	else if (at == admission->reservation_count)
		admission->reservation_count++;
	all[at] = (struct txn_reservation){ key, now_us + TXN_RESERVATION_US, first_us };
}

bool txn_is_reserved(const struct txn_admission *admission, uint64_t key, uint64_t first_us, uint64_t now_us)
{
	for (uint32_t i = 0; i < admission->reservation_count; i++) {
		const struct txn_reservation *reservation = &admission->reservations[i];

		if (reservation->key == key)
			return now_us < reservation->until_us &&
			       (reservation->first_us == 0 || first_us > reservation->first_us);
	}
	return false;
}

bool txn_is_reserved_by(const struct txn_admission *admission, uint64_t key, uint64_t first_us)
{
	for (uint32_t i = 0; i < admission->reservation_count; i++)
		if (admission->reservations[i].key == key)
			return first_us != 0 && admission->reservations[i].first_us == first_us;
	return false;
}

bool txn_unreserve(struct txn_admission *admission, uint64_t key, uint64_t now_us)
{
	const uint32_t before = admission->reservation_count;

	admission->reservation_count = 0;
	for (uint32_t i = 0; i < before; i++)
		if (admission->reservations[i].key != key && now_us < admission->reservations[i].until_us)
			admission->reservations[admission->reservation_count++] = admission->reservations[i];
	return admission->reservation_count != before;
}

/* T10: no wait is circular or endless, even with a faulty client. A client can therefore break only the atomicity of
 * its own transaction. */
bool txn_may_wait_for(const struct txn_step *waiter, const struct txn_step *holder)
{
	if (holder->kind == TXN_STEP_LOCK)
		return false;
	if (waiter->first_us != holder->first_us)
		return waiter->first_us < holder->first_us;
	return waiter->id.high != holder->id.high ? waiter->id.high < holder->id.high : waiter->id.low < holder->id.low;
}

static void admission_codec(struct codec codec, struct txn_admission *admission)
{
	CODEC_CLEAR(codec, admission);
	codec_u64(codec, &admission->floor_us);
	codec_u64(codec, &admission->drain_until_us);
	CODEC_COUNT(codec, uint8_t, admission->reservation_count, TXN_RESERVATIONS_MAX);
	for (uint32_t i = 0; i < admission->reservation_count; i++) {
		codec_u64(codec, &admission->reservations[i].key);
		codec_u64(codec, &admission->reservations[i].until_us);
		codec_u64(codec, &admission->reservations[i].first_us);
	}
}
CODEC_ENCODER(txn_admission_encode, admission_codec, struct txn_admission)
CODEC_PARSER(txn_admission_decode, admission_codec, struct txn_admission)
