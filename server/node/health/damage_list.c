/* See damage_list.h. */
#include "server/node/health/damage_list.h"

#include <assert.h>
#include <string.h>

#include "base/codec.h"
#include "base/text.h"

enum { ALL_CAUSES = (2 << DAMAGE_CAUSE_LAST) - 2 };

static void copy_detail(char detail[DAMAGE_DETAIL_MAX], const struct damage *damage)
{
	text_escape(detail, DAMAGE_DETAIL_MAX, bytes_text(damage->detail != NULL ? damage->detail : ""));
}

struct damage_record *damage_list_find(struct damage_list *list, const struct damage *damage)
{
	char detail[DAMAGE_DETAIL_MAX];

	copy_detail(detail, damage);
	for (struct damage_record *record = list->at; record < list->at + list->count; record++) {
		if (!record->repaired && record->part == damage->part && record->cause == damage->cause &&
			record->shard == damage->shard &&
			(damage->part != DAMAGE_SMALL_FILE || strcmp(record->detail, detail) == 0))
			return record;
	}
	return NULL;
}

bool damage_list_has_lasting(const struct damage_list *list, const struct damage *damage)
{
	char detail[DAMAGE_DETAIL_MAX];

	copy_detail(detail, damage);
	for (const struct damage_record *record = list->at; record < list->at + list->count; record++) {
		if (record->lasting && record->part == damage->part && strcmp(record->detail, detail) == 0)
			return true;
	}
	return false;
}

bool damage_record_is_closed(const struct damage_record *record)
{
	return record->repaired && record->acknowledged;
}

static void remove_at(struct damage_list *list, unsigned position)
{
	assert(position < list->count);
	list->count--;
	memmove(&list->at[position], &list->at[position + 1], (list->count - position) * sizeof(list->at[0]));
}

/* A mismatch ranks highest, because only its record names the suspect backups. */
static unsigned importance(const struct damage_record *record)
{
	if (record->acknowledged)
		return record->repaired ? 0 : 1;
	if (record->cause == DAMAGE_MISMATCH)
		return 4;
	return record->repaired ? 2 : 3;
}

/* Removes the oldest of the least important records. */
static void make_room(struct damage_list *list)
{
	const struct damage_record *victim = list->at;

	for (const struct damage_record *record = list->at; record < list->at + list->count; record++) {
		if (importance(record) < importance(victim))
			victim = record;
	}
	if (!victim->acknowledged) {
		list->omitted++;
		list->omitted_causes |= (uint8_t)(1 << victim->cause);
		if (victim->id > list->omitted_id)
			list->omitted_id = victim->id;
	}
	remove_at(list, (unsigned)(victim - list->at));
}

void damage_list_add(struct damage_list *list, const struct damage *damage, uint64_t wall_us)
{
	assert(damage->part >= DAMAGE_ENGINE && damage->part <= DAMAGE_PART_LAST);
	assert(damage->cause >= DAMAGE_CORRUPT && damage->cause <= DAMAGE_CAUSE_LAST);
	if (list->count == DAMAGE_RECORDS_MAX)
		make_room(list);
	struct damage_record *record = &list->at[list->count++];

	*record = (struct damage_record){ .id = ++list->last_id,
		.found_us = wall_us,
		.shard = damage->shard,
		.part = (uint8_t)damage->part,
		.cause = (uint8_t)damage->cause,
		.repaired = damage->repaired };
	copy_detail(record->detail, damage);
}

void damage_list_note_loss(struct damage_list *list)
{
	assert(list->count > 0);
	list->omitted_id = list->last_id;
	list->omitted_causes = ALL_CAUSES;
}

void damage_list_prune(struct damage_list *list)
{
	for (unsigned i = list->count; i-- > 0;) {
		if (damage_record_is_closed(&list->at[i]) && !list->at[i].lasting)
			remove_at(list, i);
	}
}

bool damage_list_acknowledge(struct damage_list *list, uint64_t last_id)
{
	bool changed = list->omitted_id != 0 && list->omitted_id <= last_id;

	if (changed) {
		list->omitted = list->omitted_id = 0;
		list->omitted_causes = 0;
	}
	for (struct damage_record *record = list->at; record < list->at + list->count && record->id <= last_id;
		record++) {
		changed |= !record->acknowledged;
		record->acknowledged = true;
	}
	damage_list_prune(list);
	return changed;
}

bool damage_list_is_unacknowledged(const struct damage_list *list, enum damage_cause cause, uint64_t shard)
{
	for (const struct damage_record *record = list->at; record < list->at + list->count; record++) {
		if (!record->acknowledged && record->cause == cause && record->shard == shard)
			return true;
	}
	return (list->omitted_causes >> cause & 1) != 0;
}

uint64_t damage_list_unacknowledged_count(const struct damage_list *list)
{
	uint64_t count = list->omitted;

	for (unsigned i = 0; i < list->count; i++)
		count += !list->at[i].acknowledged;
	return count;
}

/* A copy that differs has intact files, so its cause is in memory or in software. */
static bool blames_disk(const struct damage_record *record)
{
	return !record->acknowledged && record->cause != DAMAGE_MISMATCH;
}

/* Whether the same replica was damaged since `first`, or the same write failed. One event may leave several records
 * of any other kind. */
static bool repeats(const struct damage_record *first, const struct damage_record *record)
{
	if (record->part != DAMAGE_ENGINE && record->cause != DAMAGE_WRITE_FAILED)
		return false;
	for (const struct damage_record *earlier = first; earlier < record; earlier++) {
		if (blames_disk(earlier) && earlier->repaired && earlier->part == record->part &&
			earlier->shard == record->shard &&
			(record->part == DAMAGE_ENGINE || strcmp(earlier->detail, record->detail) == 0))
			return true;
	}
	return false;
}

unsigned damage_list_incidents(const struct damage_list *list)
{
	const uint64_t hour_us = UINT64_C(3600) * 1000000;
	const struct damage_record *firsts[DAMAGE_RECORDS_MAX]; /* The first record of each incident. */
	unsigned count = 0, oldest = 0, most = 0;

	for (const struct damage_record *record = list->at; record < list->at + list->count; record++) {
		if (!blames_disk(record))
			continue;
		if (count > 0 && record->found_us <= firsts[count - 1]->found_us + hour_us &&
			!repeats(firsts[count - 1], record))
			continue;
		firsts[count++] = record;
		while (oldest + 1 < count && record->found_us > firsts[oldest]->found_us + 24 * hour_us)
			oldest++;
		if (most < count - oldest)
			most = count - oldest;
	}
	return most;
}

static bool is_printable(const char *text)
{
	while (*text >= ' ' && *text <= '~')
		text++;
	return *text == '\0';
}

static void list_codec(struct codec codec, struct damage_list *list)
{
	CODEC_CLEAR(codec, list);
	codec_u64(codec, &list->last_id);
	codec_u64(codec, &list->omitted);
	codec_u64(codec, &list->omitted_id);
	codec_u8(codec, &list->omitted_causes);
	CODEC_CHECK(codec, list->omitted_id <= list->last_id && (list->omitted_causes & ~ALL_CAUSES) == 0);
	CODEC_CHECK(codec, list->omitted_id != 0 || (list->omitted == 0 && list->omitted_causes == 0));
	CODEC_COUNT(codec, uint8_t, list->count, DAMAGE_RECORDS_MAX);
	for (struct damage_record *record = list->at; record < list->at + list->count; record++) {
		codec_u64(codec, &record->id);
		codec_u64(codec, &record->found_us);
		codec_u64(codec, &record->shard);
		codec_enum(codec, &record->part, DAMAGE_ENGINE, DAMAGE_PART_LAST);
		codec_enum(codec, &record->cause, DAMAGE_CORRUPT, DAMAGE_CAUSE_LAST);
		CODEC_FLAGS(codec, &record->repaired, &record->acknowledged, &record->lasting);
		CODEC_TEXT(codec, record->detail);
		CODEC_CHECK(
			codec, record->id > (record == list->at ? 0 : record[-1].id) && record->id <= list->last_id);
		CODEC_CHECK(codec, is_printable(record->detail));
	}
}
CODEC_ENCODER(damage_list_encode, list_codec, struct damage_list)
CODEC_DECODER(damage_list_decode, list_codec, struct damage_list)
