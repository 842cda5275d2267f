/* See server/replica/queues/waiting.h. */
#include "server/replica/queues/waiting.h"

#include <assert.h>
#include <stdlib.h>

#include "base/array.h"

enum {
	QUEUE_CAPACITY_MIN = 16,
	QUEUE_CAPACITY_KEPT = 256 /* an empty queue keeps so much room: the next burst comes soon, or costs little */
};

static size_t capacity_after(size_t capacity)
{
	return capacity ? 2 * capacity : QUEUE_CAPACITY_MIN;
}

/* Moves what is queued to the front when that makes room for as much again; else the caller grows. */
static bool worth_moving(size_t begin, size_t end)
{
	return begin > 0 && begin >= end - begin;
}

static enum status proposals_room(struct proposals *proposals)
{
	if (proposals->end < proposals->capacity)
		return STATUS_OK;
	size_t count = proposals_count(proposals);
	if (worth_moving(proposals->begin, proposals->end)) {
		memmove(proposals->entries, proposals->entries + proposals->begin, count * sizeof(struct entry));
		memmove(proposals->about, proposals->about + proposals->begin, count * sizeof(struct proposal));
		proposals->begin = 0;
		proposals->end = count;
		return STATUS_OK;
	}
	size_t capacity = capacity_after(proposals->capacity);
	struct entry *entries = realloc(proposals->entries, capacity * sizeof(*entries));
	if (!entries)
		return STATUS_NO_MEMORY;
	proposals->entries = entries;
	struct proposal *about = realloc(proposals->about, capacity * sizeof(*about));
	if (!about)
		return STATUS_NO_MEMORY;
	proposals->about = about;
	proposals->capacity = capacity;
	return STATUS_OK;
}

enum status proposals_push(struct proposals *proposals, const struct entry *entry, const struct proposal *proposal)
{
	assert(entry->size == proposal->body->size);
	if (proposals_room(proposals) != STATUS_OK)
		return STATUS_NO_MEMORY;
	proposals->entries[proposals->end] = *entry;
	proposals->about[proposals->end] = *proposal;
	proposals->end++;
	proposals->size += entry->size;
	return STATUS_OK;
}

void proposals_last_to_front(struct proposals *proposals)
{
	assert(proposals_count(proposals) > 0);
	const size_t others = proposals_count(proposals) - 1;
	struct entry *entries = proposals->entries + proposals->begin;
	struct proposal *about = proposals->about + proposals->begin;
	const struct entry entry = entries[others];
	const struct proposal proposal = about[others];
	memmove(entries + 1, entries, others * sizeof(*entries));
	memmove(about + 1, about, others * sizeof(*about));
	entries[0] = entry;
	about[0] = proposal;
}

void proposals_pop(struct proposals *proposals, size_t count)
{
	assert(count <= proposals_count(proposals));
	for (size_t i = 0; i < count; i++) {
		struct buffer *body = proposals->about[proposals->begin].body;
		proposals->size -= body->size;
		buffer_unref(body);
		proposals->begin++;
	}
	if (proposals->begin < proposals->end)
		return;
	assert(proposals->size == 0);
	if (proposals->capacity > QUEUE_CAPACITY_KEPT)
		proposals_deinit(proposals);
	else
		proposals->begin = proposals->end = 0;
}

void proposals_deinit(struct proposals *proposals)
{
	for (size_t i = proposals->begin; i < proposals->end; i++)
		buffer_unref(proposals->about[i].body);
	free(proposals->entries);
	free(proposals->about);
	*proposals = (struct proposals){ 0 };
}

enum status waiters_push(struct waiters *waiters, struct waiter waiter)
{
	if (waiters_count(waiters) > 0)
		assert(waiters_last(waiters)->index < waiter.index);
	if (waiters->end == waiters->capacity && worth_moving(waiters->begin, waiters->end)) {
		size_t count = waiters_count(waiters);
		memmove(waiters->at, waiters->at + waiters->begin, count * sizeof(struct waiter));
		for (unsigned stage = 0; stage < WRITE_STAGES; stage++)
			waiters->reached[stage] -=
				waiters->reached[stage] < waiters->begin ? waiters->reached[stage] : waiters->begin;
		waiters->begin = 0;
		waiters->end = count;
	} else if (!ARRAY_RESERVE(waiters->at, waiters->capacity, waiters->end, 1)) {
		return STATUS_NO_MEMORY;
	}
	waiters->at[waiters->end++] = waiter;
	return STATUS_OK;
}

void waiters_reach(struct waiters *waiters, enum write_stage stage, uint64_t index, uint64_t now_ns)
{
	size_t at = waiters->reached[stage];
	if (at < waiters->begin)
		at = waiters->begin;
	for (; at < waiters->end && waiters->at[at].index <= index; at++)
		waiters->at[at].times.ns[stage] = now_ns;
	waiters->reached[stage] = at;
}

static void waiters_shrink(struct waiters *waiters)
{
	if (waiters->begin < waiters->end)
		return;
	if (waiters->capacity > QUEUE_CAPACITY_KEPT)
		waiters_deinit(waiters);
	else
		*waiters = (struct waiters){ .at = waiters->at, .capacity = waiters->capacity };
}

void waiters_pop_first(struct waiters *waiters)
{
	assert(waiters_count(waiters) > 0);
	waiters->begin++;
	waiters_shrink(waiters);
}

void waiters_pop_last(struct waiters *waiters)
{
	assert(waiters_count(waiters) > 0);
	waiters->end--;
	for (unsigned stage = 0; stage < WRITE_STAGES; stage++)
		if (waiters->reached[stage] > waiters->end)
			waiters->reached[stage] = waiters->end;
	waiters_shrink(waiters);
}

void waiters_deinit(struct waiters *waiters)
{
	free(waiters->at);
	*waiters = (struct waiters){ 0 };
}

enum status tokens_push(struct tokens *tokens, uint64_t token)
{
	if (!ARRAY_RESERVE(tokens->at, tokens->capacity, tokens->count, 1))
		return STATUS_NO_MEMORY;
	tokens->at[tokens->count++] = token;
	return STATUS_OK;
}

void tokens_deinit(struct tokens *tokens)
{
	free(tokens->at);
	*tokens = (struct tokens){ 0 };
}

enum status refusals_push(struct refusals *refusals, struct refusal refusal)
{
	if (!ARRAY_RESERVE(refusals->at, refusals->capacity, refusals->count, 1))
		return STATUS_NO_MEMORY;
	refusals->at[refusals->count++] = refusal;
	return STATUS_OK;
}

void refusals_deinit(struct refusals *refusals)
{
	free(refusals->at);
	*refusals = (struct refusals){ 0 };
}

static enum status forwards_room(struct forwards *forwards)
{
	if (forwards->end < forwards->capacity)
		return STATUS_OK;
	size_t count = forwards_count(forwards);
	if (worth_moving(forwards->begin, forwards->end)) {
		memmove(forwards->at, forwards->at + forwards->begin, count * sizeof(*forwards->at));
		forwards->begin = 0;
		forwards->end = count;
		return STATUS_OK;
	}
	return ARRAY_RESERVE(forwards->at, forwards->capacity, forwards->end, 1) ? STATUS_OK : STATUS_NO_MEMORY;
}

enum status forwards_push(struct forwards *forwards, const struct forward *forward)
{
	if (forwards_room(forwards) != STATUS_OK)
		return STATUS_NO_MEMORY;
	if (forwards_count(forwards) > 0)
		assert(forwards->at[forwards->end - 1].number < forward->number);
	forwards->at[forwards->end++] = *forward;
	forwards->size += forward->proposal.body->size;
	return STATUS_OK;
}

static void forwards_remove(struct forwards *forwards, size_t i, struct forward *forward)
{
	*forward = forwards->at[i];
	forwards->size -= forward->proposal.body->size;
	forwards->duplicates -= forward->duplicate;
	/* Nearly always the first. */
	memmove(forwards->at + forwards->begin + 1, forwards->at + forwards->begin,
		(i - forwards->begin) * sizeof(*forwards->at));
	forwards->begin++;
	if (forwards_count(forwards) == 0)
		forwards_deinit(forwards);
}

bool forwards_take(struct forwards *forwards, uint64_t client, uint64_t sequence, struct forward *forward)
{
	for (size_t i = forwards->begin; i < forwards->end; i++) {
		if (forwards->at[i].client != client || forwards->at[i].sequence != sequence)
			continue;
		forwards_remove(forwards, i, forward);
		return true;
	}
	return false;
}

const struct forward *forwards_find(const struct forwards *forwards, uint64_t number)
{
	for (size_t begin = forwards->begin, end = forwards->end; begin < end;) {
		const size_t middle = begin + (end - begin) / 2;
		if (forwards->at[middle].number == number)
			return &forwards->at[middle];
		if (forwards->at[middle].number < number)
			begin = middle + 1;
		else
			end = middle;
	}
	return NULL;
}

bool forwards_take_number(struct forwards *forwards, uint64_t number, struct forward *forward)
{
	const struct forward *found = forwards_find(forwards, number);
	if (found)
		forwards_remove(forwards, (size_t)(found - forwards->at), forward);
	return found != NULL;
}

void forwards_mark_duplicates(struct forwards *forwards, uint64_t first, uint32_t count)
{
	for (size_t i = forwards->begin; i < forwards->end; i++) {
		struct forward *forward = &forwards->at[i];
		if (forward->duplicate || forward->number < first || forward->number - first >= count)
			continue;
		forward->duplicate = true;
		forwards->duplicates++;
	}
}

void forwards_deinit(struct forwards *forwards)
{
	for (size_t i = forwards->begin; i < forwards->end; i++)
		buffer_unref(forwards->at[i].proposal.body);
	free(forwards->at);
	*forwards = (struct forwards){ 0 };
}

enum status held_push(struct held_reads *held, struct held read)
{
	if (!ARRAY_RESERVE(held->at, held->capacity, held->count, 1))
		return STATUS_NO_MEMORY;
	held->at[held->count++] = read;
	return STATUS_OK;
}

void held_deinit(struct held_reads *held)
{
	free(held->at);
	*held = (struct held_reads){ 0 };
}
