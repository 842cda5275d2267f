/* Checks the rows of all replicas at the end of a subjects run. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/large_key.h"
#include "server/node/outside.h"
#include "server/node/node_internal.h"
#include "server/replica/txn/intents.h"
#include "tests/sim/everything.h"
#include "tests/sim/subjects_internal.h"

struct stored_subject {
	struct subject_entry entry; /* Its home is 0 if there is none. */
	struct subject_marker open; /* The open marker; its state is 0 if there is none. */
	uint64_t open_policy;
	unsigned homes_with_keys; /* Bits. */
	uint64_t values[SUBJECT_KEYS];
	bool filled[FILLS][FILL_KEYS];
};

struct census {
	struct subjects *run;
	struct stored_subject subjects[SUBJECTS];
	struct stored_alias aliases[ALIASES];
	bool settled;
};

static void count_reserved(struct census *census, uint64_t policy, struct bytes key, const struct stored_value *row)
{
	struct hash128 hash;
	struct subject_marker marker;
	const uint8_t type = guard_parse_key(key, &hash);
	unsigned number = 0;

	while (number < SUBJECTS && !hash128_equal(census->run->truth[number].hash, hash))
		number++;
	struct stored_subject *subject = &census->subjects[number % SUBJECTS];
	bool valid = number < SUBJECTS;
	if (type == SUBJECT_ROW_ENTRY) {
		valid &= subject_entry_decode(row->value, row->version, &subject->entry) == STATUS_OK;
	} else if (type == SUBJECT_ROW_MARKER) {
		valid &= subject_marker_decode(row->value, &marker) == STATUS_OK;
		if (marker.state != SUBJECT_OPEN && marker.state != SUBJECT_TOMBSTONE) {
			census->settled = false;
			world_log(census->run->world, "subject %u has marker state %u in policy %" PRIu64, number,
				marker.state, policy);
		}
		if (marker.state == SUBJECT_OPEN) {
			subject->open = marker;
			subject->open_policy = policy;
		}
		valid &= (marker.state == SUBJECT_TOMBSTONE) == (row->expires_us != 0);
	} else {
		census->settled = false;
		world_log(census->run->world, "subject %u has a job in policy %" PRIu64, number, policy);
	}
	if (!valid)
		world_fail(census->run->world, "policy %" PRIu64 " has an invalid row of type %u", policy, type);
}

static void count_row(struct census *census, uint64_t policy, struct bytes key, const struct stored_value *row)
{
	const size_t name_size = strlen(SUBJECT_PREFIX SUBJECT_CANARY "00/");
	const int number = subject_named_in(key), home = subject_home_number(census->run, policy);
	char rest[SUBJECT_TEXT_MAX] = "";

	subject_check_bytes(census->run, policy, key, "a key");
	if (key_is_feed_row(key) || everything_is_txn_key(key))
		return;
	if (!key_is_internal(key)) /* The key of an alias's text row has named its subject. */
		subject_check_bytes(census->run, policy, row->value, "a row");
	const bool of_alias = alias_rows_count(census->run, census->aliases, policy, key, row->value);
	if (number < 0 && policy != 0 && !of_alias)
		count_reserved(census, policy, key, row);
	if (number < 0 || home < 0)
		return;
	struct stored_subject *subject = &census->subjects[number];
	if (!of_alias)
		memcpy(rest, (const char *)key.data + name_size, key.size - name_size);
	subject->homes_with_keys |= 1U << home;
	if (rest[0] == 'k')
		subject->values[rest[1] - '0'] = subject_load_check_row(census->run,
			&(struct reply_row){
				.value = row->value, .version = row->version, .expires_us = row->expires_us });
	else if (rest[0] == 'x')
		subject->filled[rest[1] - '0'][strtoul(rest + 3, NULL, 10)] = true;
}

static void count_replica(struct census *census, const struct hosted *hosted)
{
	struct engine_iter *iter = NULL;
	struct bytes key, value, none = bytes_of(NULL, 0);
	struct stored_value row;
	enum status status = engine_iter_open(driver_engine(hosted->driver), ENGINE_SPACE_KEYS, none, none, &iter);

	while (status == STATUS_OK && (status = engine_iter_next(iter, &key, &value)) == STATUS_OK)
		if (stored_value_decode(value, &row) == STATUS_OK)
			count_row(census, hosted->policy, key, &row);
	census->settled &= status == STATUS_END && driver_txn_counts(hosted->driver).pieces == 0;
	if (iter != NULL)
		engine_iter_close(iter);
}

static void take_census(struct subjects *run, struct census *census)
{
	*census = (struct census){ .run = run, .settled = true };
	for (unsigned slot = 0; slot < run->world->node_count; slot++) {
		const struct node *node = run->world->nodes[slot].node;

		for (size_t i = 0; node != NULL && i < node->table_size; i++)
			if (node->table[i] != NULL && !driver_is_witness(node->table[i]->driver) &&
				(node->table[i]->group != META_GROUP || !node->outside->is))
				count_replica(census, node->table[i]);
	}
}

bool subject_rows_settled(struct subjects *run)
{
	struct census census;

	take_census(run, &census);
	return census.settled;
}

/* NULL if the subject's rows agree. */
static const char *disagreement(
	const struct subjects *run, const struct subject_truth *truth, const struct stored_subject *subject)
{
	const bool open = subject->open.state != 0;

	if (subject->homes_with_keys & ~(open ? 1U << subject_home_number(run, subject->open_policy) : 0))
		return "has keys outside its home, or after its erasure";
	if (open && subject->open.id == truth->condemned_id)
		return "has survived an acknowledged erasure";
	if (open && (subject->entry.home != subject->open_policy || subject->entry.id != subject->open.id))
		return "is open in a home that its directory entry does not name";
	if (!open && subject->entry.home != 0 && (subject->entry.pinned || subject->entry.id == truth->erased_id))
		return "has a directory entry that leads to no marker";
	for (unsigned fill = 0; fill < FILLS; fill++) {
		const bool expected = truth->fills[fill].acknowledged && truth->fills[fill].erasures == truth->erasures;

		for (unsigned i = 0; i < FILL_KEYS; i++)
			if (subject->filled[fill][i] != (expected || subject->filled[fill][0]))
				return "has lost keys of a transaction";
	}
	return NULL;
}

void subject_rows_check(struct subjects *run)
{
	struct census census;

	take_census(run, &census);
	alias_rows_check(run, census.aliases);
	for (unsigned i = 0; i < SUBJECTS; i++) {
		const char *why = disagreement(run, &run->truth[i], &census.subjects[i]);

		if (why != NULL)
			world_fail(run->world, "subject %u %s", i, why);
		for (unsigned key = 0; key < SUBJECT_KEYS; key++)
			subject_history_add(run, i, key, HISTORY_READ)->seen = census.subjects[i].values[key];
	}
}
