/* Finishes the transactions whose client has stalled, and drops records that are no longer needed. The leader repeats
 * its queries until the answers suffice, so lost messages and proposals need no handling of their own.
 * replication/txn/outcome.h makes the decisions. */
#include <assert.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/log.h"
#include "base/time_units.h"
#include "policy/map/subject.h"
#include "replication/group/hlc.h"
#include "server/replica/rows/lost_versions.h"
#include "server/replica/txn/intents_internal.h"
#include "wire/alias.h"
#include "wire/subject.h"

enum {
	ASK_MS = 100,	   /* Between queries about a stalled transaction, and about records while a fence waits. */
	COLLECT_MS = 500,  /* Otherwise, between queries about records. */
	STUCK_MS = 10000,  /* Of recovery without a result, before a warning; and between warnings. */
	STALLED_MS = 5000, /* Recovery takes less than this if all shards answer. */
	STALLED_CHECKS_MAX = 64,
	PREVENTS_MAX = 4,	    /* Proposals in flight. */
	COMMIT_BYTES_MAX = 4 << 20, /* Of the pieces that one call commits. */
	TOMBSTONES_MANY = 1 << 16,  /* With more, they are kept only for TOMBSTONE_SHORT_US. */
	TOMBSTONE_SHORT_US = 5 * 1000 * 1000,
	PARTIAL_MAX = 4096, /* Further ones are only logged. */
};

static uint64_t ms_since(uint64_t then_ns, uint64_t now_ns)
{
	return now_ns > then_ns ? (now_ns - then_ns) / MS_NS : 0;
}

static uint32_t participant_count(const struct txn_record *record)
{
	return record->list_size / TXN_PARTICIPANT_SIZE;
}

/* Time since a piece was last known to have arrived, here or at another participant. */
static uint64_t quiet_ms(const struct txn_record *record, uint64_t now_ns)
{
	return ms_since(record->arriving_ns > record->touched_ns ? record->arriving_ns : record->touched_ns, now_ns);
}

/* --- proposals ---------------------------------------------------------------------------------------------- */

static bool involves_all(struct bytes list, const struct txn_record *record)
{
	struct txn_participant wanted, found = { 0 };
	struct unpacker all, some;

	unpack_init(&all, list);
	unpack_init(&some, bytes_of(record->list, record->list_size));
	while (txn_participant_next(&some, &wanted)) {
		while (found.shard < wanted.shard && txn_participant_next(&all, &found))
			;
		if (found.shard != wanted.shard)
			return false;
	}
	return participant_count(record) > 1;
}

/* Open records are ordered by their last piece. */
bool driver_txn_would_stall(const struct driver *driver, const struct txn_step *prepare, uint64_t now_ns)
{
	unsigned checked = 0;

	if (replica_intents(driver)->table == NULL)
		return false;
	LIST_EACH_SAFE(link, &replica_intents(driver)->table->open)
	{
		const struct txn_record *record = LIST_ENTRY(link, struct txn_record, link);

		if (ms_since(record->touched_ns, now_ns) < STALLED_MS || ++checked > STALLED_CHECKS_MAX)
			break;
		if (quiet_ms(record, now_ns) >= STALLED_MS && involves_all(prepare->list, record))
			return txn_record_find(driver, prepare->id) == NULL;
	}
	return false;
}

bool driver_holds_piece(const struct driver *driver, const struct txn_step *step)
{
	return txn_piece_find(driver, step) != NULL;
}

/* Only a COMMIT that repeats its piece's writes has keys. An origin can apply a PREPARE before the leader does, and its
 * version is at most the commit version. */
bool intents_has_committed(const struct driver *driver, const struct command *write)
{
	struct txn_step step;

	return write->value.size > 0 && txn_step_decode(write->txn_step, &step) && !driver_holds_piece(driver, &step) &&
	       driver_version_max(driver) >= step.version;
}

/* The log entry repeats the writes, so that watches, backups and moves read it like any transaction. */
void driver_complete_resolve(const struct driver *driver, const struct txn_step *step, struct command *command)
{
	const struct txn_piece *piece = step->kind == TXN_STEP_COMMIT ? txn_piece_find(driver, step) : NULL;

	command->value = bytes_of(NULL, 0);
	command->life_us = command->expires_us = 0;
	command->guard = (struct command_guard){ 0 };
	if (piece == NULL || !piece->writes)
		return;
	const struct command *prepare = &piece->command;
	command->value = prepare->value;
	command->life_us = prepare->life_us;
	command->expires_us = prepare->expires_us;
	command->guard = (struct command_guard){ .kind = prepare->guard.kind,
		.marker = prepare->guard.marker,
		.version = prepare->guard.claim.size > 0 ? piece->version : prepare->guard.version };
}

static uint32_t *proposals_with(struct driver *driver, uint64_t token)
{
	struct intents *intents = replica_intents(driver);

	if (token == TOKEN_TXN_MAINTAIN)
		return &intents->maintaining;
	return token == TOKEN_TXN_PREVENT    ? &intents->preventing
	       : token == TOKEN_TXN_DEFERRED ? &intents->deferring
					     : NULL;
}

void intents_propose(struct driver *driver, const struct txn_step *step, uint64_t token, struct node_time time)
{
	uint8_t encoded[TXN_STEP_SIZE_MAX];
	struct command command = { .kind = COMMAND_TXN };
	struct packer packer;

	pack_init(&packer, encoded, sizeof(encoded));
	txn_step_encode(step, &packer);
	command.txn_step = pack_result(&packer);
	driver_complete_resolve(driver, step, &command);
	++*proposals_with(driver, token);
	driver_propose(driver, &command, 0, token, time);
}

static void propose(struct driver *driver, const struct txn_step *step, struct node_time time)
{
	intents_propose(driver, step, step->kind == TXN_STEP_PREVENT ? TOKEN_TXN_PREVENT : TOKEN_TXN_MAINTAIN, time);
}

void intents_decided(struct driver *driver, uint64_t token, enum status status)
{
	uint32_t *open = proposals_with(driver, token);

	(void)status;
	if (open != NULL)
		--*open;
}

/* Collects the items of one kind of step. */
struct item_batch {
	uint8_t kind;
	uint32_t size;
	uint8_t items[TXN_ITEMS_MAX * TXN_ITEM_SIZE];
};

static void batch_flush(struct driver *driver, struct item_batch *batch, struct node_time time)
{
	if (batch->size > 0)
		propose(driver, &(struct txn_step){ .kind = batch->kind, .list = bytes_of(batch->items, batch->size) },
			time);
	batch->size = 0;
}

static void batch_add(struct driver *driver, struct item_batch *batch, struct txn_item item, struct node_time time)
{
	struct packer packer;

	if (batch->size == sizeof(batch->items))
		batch_flush(driver, batch, time);
	pack_init(&packer, batch->items + batch->size, TXN_ITEM_SIZE);
	txn_item_pack(&item, &packer);
	batch->size += TXN_ITEM_SIZE;
}

/* --- the leader's round ------------------------------------------------------------------------------------- */

struct round {
	struct driver *driver;
	struct node_time time;
	txn_ask_fn *ask;
	txn_awaited_fn *is_awaited;
	void *arg;
	struct txn_recovered *recovered;
	bool may_ask, may_propose;
	size_t committed_bytes;
	struct item_batch batch;
};

static bool make_votes(struct txn_record *record)
{
	if (record->votes == NULL)
		record->votes = calloc(participant_count(record), sizeof(*record->votes));
	return record->votes != NULL;
}

/* Asks each participant whose vote is not `enough`. */
static void ask_participants(const struct round *round, const struct txn_record *record, uint8_t kind, uint8_t enough)
{
	const struct txn_item item = { .id = record->id,
		.value = kind == TXN_QUERY_RESOLVED ? record->standing.version : record->standing.start_us };
	struct txn_participant participant;
	struct unpacker list;

	unpack_init(&list, bytes_of(record->list, record->list_size));
	for (uint32_t i = 0; round->may_ask && txn_participant_next(&list, &participant); i++)
		if (record->votes[i].state != enough)
			round->ask(round->arg, participant.shard, kind, &item);
}

static void commit_pieces(struct round *round, const struct txn_record *record, uint64_t version)
{
	LIST_EACH_SAFE(link, &record->pieces)
	{
		const struct txn_piece *piece = LIST_ENTRY(link, struct txn_piece, link);

		if (round->committed_bytes >= COMMIT_BYTES_MAX)
			return;
		if (record->standing.outcome == TXN_COMMITTED && additions_must_wait(round->driver, piece))
			continue;
		round->committed_bytes += piece->body->size;
		propose(round->driver,
			&(struct txn_step){ .kind = TXN_STEP_COMMIT,
				.id = record->id,
				.piece = piece->step.piece,
				.version = version },
			round->time);
	}
}

/* Returns false if the transaction is known already. */
static bool note_partial(struct intents *intents, uint64_t version)
{
	for (uint32_t i = 0; i < intents->partial_count; i++)
		if (intents->partial[i] == version)
			return false;
	if (intents->partial_count < PARTIAL_MAX)
		(void)ARRAY_APPEND(intents->partial, intents->partial_count, version);
	return true;
}

static void count_decision(const struct round *round, struct txn_record *record, enum txn_decision decision)
{
	if (record->decided || participant_count(record) == 0)
		return;
	record->decided = true;
	++*(decision == TXN_DECIDE_COMMIT ? &round->recovered->committed : &round->recovered->aborted);
	if (decision != TXN_DECIDE_ABORT)
		return;
	const struct shard_loss loss = lost_versions_read(driver_engine(round->driver));
	if (loss.resumed != 0 && record->standing.version <= loss.survived &&
		note_partial(replica_intents(round->driver), record->standing.version))
		log_warn("aborted a transaction that was prepared before this shard was recovered",
			LOG_H("shard", driver_group_id(round->driver)), LOG_U("version", record->standing.version),
			LOG_S("effect", "other shards may have committed their part of it"));
}

/* The home that a directory's entry or index row names; 0 for any other part. */
static uint64_t home_named_by(const struct txn_piece *piece, const struct txn_part *part)
{
	struct hash128 hash;
	struct subject_entry entry;
	struct alias_entry alias;

	if (piece->command.guard.kind != GUARD_ENTRIES || part->kind != TXN_PUT)
		return 0;
	const uint8_t row = guard_parse_key(part->key, &hash);
	if (row == SUBJECT_ROW_ENTRY && subject_entry_decode(part->value, piece->version, &entry) == STATUS_OK)
		return entry.home;
	return row == SUBJECT_ROW_ALIAS && alias_entry_decode(part->value, piece->version, &alias) ? alias.home : 0;
}

/* Writes the row behind its transaction's abort, unless it exists. */
static void keep_row(struct round *round, const struct txn_part *put)
{
	struct driver *driver = round->driver;
	uint8_t parts[2 * (TXN_PART_HEAD_MAX + KEY_SIZE_MAX) + ALIAS_ENTRY_SIZE_MAX];
	struct packer packer;

	pack_init(&packer, parts, sizeof(parts));
	txn_part_pack(&(struct txn_part){ .kind = TXN_EXPECT, .key = put->key }, &packer);
	txn_part_pack(put, &packer);
	assert(!packer.overflow);
	struct command command = { .kind = COMMAND_TXN,
		.map_epoch = driver_write_epoch(driver),
		.value = pack_result(&packer),
		.guard.kind = GUARD_ENTRIES };
	batch_flush(driver, &round->batch, round->time);
	replica_intents(driver)->maintaining++;
	driver_propose(driver, &command, 0, TOKEN_TXN_MAINTAIN, round->time);
}

/* C8: a lost home has forgotten whether it committed, and its backups may have the subject or alias. The directory
 * keeps the rows that name such a home, or the name could be given out again. If the home never committed, the entry
 * is that of a subject that was never written, and the cluster check removes the index row. */
static void abort_pieces(struct round *round, const struct txn_record *record)
{
	struct unpacker parts;
	struct txn_part part;

	batch_add(round->driver, &round->batch, (struct txn_item){ .id = record->id }, round->time);
	LIST_EACH_SAFE(link, &record->pieces)
	{
		const struct txn_piece *piece = LIST_ENTRY(link, struct txn_piece, link);

		for (unpack_init(&parts, piece->command.value); txn_part_next(&parts, &part);) {
			const uint64_t home = home_named_by(piece, &part);

			if (home != 0 && round->is_awaited(round->arg, home))
				keep_row(round, &part);
		}
	}
}

static void report_stuck(const struct round *round, const struct txn_record *record)
{
	struct intents *intents = replica_intents(round->driver);
	struct txn_participant participant;
	struct unpacker list;

	unpack_init(&list, bytes_of(record->list, record->list_size));
	for (uint32_t i = 0; intents->report_ns <= round->time.now_ns && txn_participant_next(&list, &participant);
		i++) {
		if (record->votes[i].state > TXN_INCOMPLETE)
			continue;
		intents->report_ns = round->time.now_ns + (uint64_t)STUCK_MS * MS_NS;
		log_warn("a transaction is waiting for another shard", LOG_H("shard", driver_group_id(round->driver)),
			LOG_H("other_shard", participant.shard),
			LOG_S("effect", "its keys stay locked until that shard has a quorum and can be reached"));
	}
}

static void replace_votes(struct txn_record *record, uint8_t from, uint8_t to)
{
	for (uint32_t i = 0; record->votes != NULL && i < participant_count(record); i++)
		if (record->votes[i].state == from)
			record->votes[i].state = to;
}

static void recover(struct round *round, struct txn_record *record)
{
	if (record->asked_ns == 0 || record->asked_ns < record->touched_ns) {
		record->asked_ns = round->time.now_ns;
		replace_votes(record, TXN_INCOMPLETE, 0); /* They are from before this shard's last piece. */
		replace_votes(record, TXN_ARRIVING, 0);
	} else if (ms_since(record->arriving_ns, round->time.now_ns) >= TXN_RECOVER_MS) {
		replace_votes(record, TXN_ARRIVING, TXN_INCOMPLETE); /* Those participants have stopped answering. */
	}
	const struct txn_durations durations = { ms_since(record->begun_ns, round->time.now_ns),
		ms_since(record->asked_ns, round->time.now_ns) };
	uint64_t version = record->standing.version;
	enum txn_decision decision;

	if (record->standing.outcome == TXN_COMMITTED)
		decision = TXN_DECIDE_COMMIT;
	else if (participant_count(record) == 0) /* A reader. */
		decision = TXN_DECIDE_ABORT;
	else if (make_votes(record))
		decision = txn_decide(record->votes, participant_count(record), durations, &version);
	else
		return;
	if (decision == TXN_DECIDE_ASK || decision == TXN_DECIDE_PREVENT) {
		ask_participants(
			round, record, decision == TXN_DECIDE_ASK ? TXN_QUERY_STATE : TXN_QUERY_PREVENT, TXN_PREPARED);
		if (durations.asking_ms >= STUCK_MS && quiet_ms(record, round->time.now_ns) >= STUCK_MS)
			report_stuck(round, record);
		return;
	}
	if (!round->may_propose)
		return;
	/* T10: a client has sent another shard a false COMMIT. This replica may also lag, so apply decides whether a
	 * piece is missing. */
	if (decision == TXN_DECIDE_COMMIT && record->standing.outcome == 0 && version < record->standing.version)
		decision = TXN_DECIDE_ABORT;
	if (decision == TXN_DECIDE_COMMIT && txn_is_preventable(&record->standing)) {
		round->ask(round->arg, driver_group_id(round->driver), TXN_QUERY_PREVENT,
			&(struct txn_item){ .id = record->id, .value = record->standing.start_us });
		return;
	}
	count_decision(round, record, decision);
	if (decision == TXN_DECIDE_COMMIT)
		commit_pieces(round, record, version);
	else
		abort_pieces(round, record);
}

/* Further pieces extend a transaction's time up to a limit, and a reader's not at all. */
static uint64_t recovery_due_ns(const struct txn_record *record)
{
	const uint64_t idle_ns = record->touched_ns + (uint64_t)TXN_RECOVER_MS * MS_NS;
	const uint64_t limit_ms = participant_count(record) > 0 ? TXN_DURATION_MAX_MS : TXN_RECOVER_MS;

	return idle_ns < record->begun_ns + limit_ms * MS_NS ? idle_ns : record->begun_ns + limit_ms * MS_NS;
}

/* Returns when the next transaction needs attention. */
static uint64_t recover_stalled(struct round *round)
{
	struct intents *intents = replica_intents(round->driver);
	uint64_t next_ns = UINT64_MAX;

	round->may_ask = intents->ask_ns <= round->time.now_ns;
	if (round->may_ask)
		intents->ask_ns = round->time.now_ns + (uint64_t)ASK_MS * MS_NS;
	round->batch.kind = TXN_STEP_DISCARD;
	LIST_EACH_SAFE(link, &intents->table->open)
	{
		struct txn_record *record = LIST_ENTRY(link, struct txn_record, link);
		uint64_t due_ns = recovery_due_ns(record);

		if (due_ns <= round->time.now_ns || record->decided) {
			recover(round, record);
			due_ns = intents->ask_ns;
		}
		next_ns = due_ns < next_ns ? due_ns : next_ns;
	}
	batch_flush(round->driver, &round->batch, round->time);
	return next_ns;
}

static bool may_forget(const struct round *round, struct txn_record *record)
{
	const uint64_t age_us = replica_intents(round->driver)->table->tombstones > TOMBSTONES_MANY ? TOMBSTONE_SHORT_US
												    : TXN_AGE_MAX_US;

	if (record->standing.outcome == TXN_ABORTED)
		return record->standing.start_us < round->time.wall_us - age_us;
	if (!make_votes(record))
		return false;
	ask_participants(round, record, TXN_QUERY_RESOLVED, TXN_RESOLVED);
	return txn_is_resolved_everywhere(record->votes, participant_count(record));
}

static void collect_records(struct round *round)
{
	struct intents *intents = replica_intents(round->driver);
	const bool draining = round->time.wall_us < intents->table->admission.drain_until_us;
	const uint64_t soon_ns = round->time.now_ns + (uint64_t)ASK_MS * MS_NS;

	if (draining && intents->collect_ns > soon_ns)
		intents->collect_ns = round->time.now_ns;
	if (intents->collect_ns > round->time.now_ns)
		return;
	intents->collect_ns = draining ? soon_ns : round->time.now_ns + (uint64_t)COLLECT_MS * MS_NS;
	round->may_ask = true;
	round->batch.kind = TXN_STEP_FORGET;
	LIST_EACH_SAFE(link, &intents->table->closed)
	{
		struct txn_record *record = LIST_ENTRY(link, struct txn_record, link);

		if (may_forget(round, record) && round->may_propose)
			batch_add(round->driver, &round->batch,
				(struct txn_item){ .id = record->id, .state = record->standing.outcome }, round->time);
	}
	batch_flush(round->driver, &round->batch, round->time);
}

uint64_t driver_txn_maintain(struct driver *driver, struct node_time time, txn_ask_fn *ask, txn_awaited_fn *is_awaited,
	void *arg, struct txn_recovered *recovered)
{
	if (!driver_is_raft_leader(driver) || !driver_has_txn_records(driver))
		return UINT64_MAX;
	if (!driver_rows_whole(driver))
		return time.now_ns + (uint64_t)COLLECT_MS * MS_NS;
	struct round round = { .driver = driver,
		.time = time,
		.ask = ask,
		.is_awaited = is_awaited,
		.arg = arg,
		.recovered = recovered,
		.may_propose = replica_intents(driver)->maintaining == 0 };
	const uint64_t next_ns = recover_stalled(&round);
	collect_records(&round);
	return next_ns < replica_intents(driver)->collect_ns ? next_ns : replica_intents(driver)->collect_ns;
}

/* --- queries ------------------------------------------------------------------------------------------------ */

/* The asker has committed these transactions. */
static void report_lost_commits(struct driver *driver, struct bytes asked)
{
	const struct shard_loss loss = lost_versions_read(driver_engine(driver));
	struct unpacker items;
	struct txn_item item;

	if (loss.resumed == 0)
		return;
	unpack_init(&items, asked);
	while (txn_item_next(&items, &item))
		if (item.value > loss.survived && item.value < loss.resumed &&
			txn_record_find(driver, item.id) == NULL && note_partial(replica_intents(driver), item.value))
			log_warn("this shard's recovery may have lost its part of a committed transaction",
				LOG_H("shard", driver_group_id(driver)), LOG_U("version", item.value));
}

void driver_txn_asked(
	struct driver *driver, const struct message_txn_query *query, struct node_time time, struct packer *answers)
{
	static const struct txn_admission untouched;
	const bool prevents = query->kind == TXN_QUERY_PREVENT && driver_is_raft_leader(driver) &&
			      replica_intents(driver)->preventing < PREVENTS_MAX;
	struct txn_reporter reporter = {
		.admission = replica_intents(driver)->table ? &replica_intents(driver)->table->admission : &untouched,
		.version_max = driver_version_max(driver),
		.current = driver_is_raft_leader(driver) &&
			   driver_applied(driver) == group_last_position(driver_group(driver)).index &&
			   driver_may_read(driver, time.now_ns)
	};
	struct item_batch batch = { .kind = TXN_STEP_PREVENT };
	struct unpacker items;
	struct txn_item item;

	if (query->kind == TXN_QUERY_RESOLVED)
		report_lost_commits(driver, query->items);
	unpack_init(&items, query->items);
	while (txn_item_next(&items, &item)) {
		const struct txn_record *record = txn_record_find(driver, item.id);

		reporter.idle_ms = record != NULL ? ms_since(record->touched_ns, time.now_ns) : 0;
		const struct txn_item answer =
			txn_report(query->kind, &item, record ? &record->standing : NULL, &reporter);
		txn_item_pack(&answer, answers);
		if (prevents && answer.state <= TXN_ARRIVING)
			batch_add(driver, &batch, (struct txn_item){ .id = item.id, .value = item.value }, time);
	}
	batch_flush(driver, &batch, time);
}

bool driver_txn_answered(struct driver *driver, uint64_t shard, struct bytes answers)
{
	struct unpacker items, list;
	struct txn_item item;
	struct txn_participant participant;
	bool urgent = false;

	unpack_init(&items, answers);
	while (txn_item_next(&items, &item)) {
		struct txn_record *record = txn_record_find(driver, item.id);

		if (record == NULL || record->votes == NULL ||
			!txn_is_in_time(record->standing.start_us, hlc_wall_us(item.value)))
			continue;
		unpack_init(&list, bytes_of(record->list, record->list_size));
		for (uint32_t i = 0; txn_participant_next(&list, &participant); i++)
			if (participant.shard == shard)
				txn_vote_update(&record->votes[i], &item);
		if (item.state == TXN_ARRIVING) /* Within ASK_MS of now, whereas an idle driver's time stands still. */
			record->arriving_ns = replica_intents(driver)->ask_ns;
		urgent = urgent || (record->standing.held > 0 && item.state >= TXN_PREPARED);
	}
	return urgent;
}

/* --- for `domctl cluster check` ----------------------------------------------------------------------------- */

/* A participant that has not given the answer for which the leader is waiting; 0 if it has not begun to ask. */
static uint64_t awaited_shard(const struct txn_record *record)
{
	const uint8_t enough = record->standing.held > 0 ? TXN_PREPARED : TXN_RESOLVED;
	struct txn_participant participant;
	struct unpacker list;

	unpack_init(&list, bytes_of(record->list, record->list_size));
	for (uint32_t i = 0; record->votes != NULL && txn_participant_next(&list, &participant); i++)
		if (record->votes[i].state < enough)
			return participant.shard;
	return 0;
}

struct txn_locks driver_txn_locks(const struct driver *driver, uint64_t now_ns)
{
	struct txn_locks locks = { 0 };

	if (replica_intents(driver)->table == NULL)
		return locks;
	locks.keys = replica_intents(driver)->table->locks.count;
	LIST_EACH_SAFE(link, &replica_intents(driver)->table->open)
	{
		const struct txn_record *record = LIST_ENTRY(link, struct txn_record, link);

		locks.transactions++;
		if (locks.awaited == 0 && quiet_ms(record, now_ns) >= STALLED_MS)
			locks.awaited = awaited_shard(record);
	}
	return locks;
}

static void check_records(struct list *records, uint64_t now_ns, struct check_txns *txns)
{
	LIST_EACH_SAFE(link, records)
	{
		const struct txn_record *record = LIST_ENTRY(link, struct txn_record, link);
		const uint64_t version = record->standing.version;

		if (record->standing.held == 0 && record->standing.outcome != TXN_COMMITTED)
			continue;
		if (txns->oldest == 0 || version < txns->oldest)
			txns->oldest = version;
		const uint64_t awaited = quiet_ms(record, now_ns) >= STUCK_MS ? awaited_shard(record) : 0;
		if (awaited != 0 && (txns->stuck++ == 0 || version < txns->stuck_version)) {
			txns->stuck_version = version;
			txns->awaited = awaited;
		}
	}
}

void driver_check_txns(const struct driver *driver, uint64_t now_ns, struct check_txns *txns)
{
	const struct intents *intents = replica_intents(driver);

	*txns = (struct check_txns){ .partial_count = intents->partial_count };
	for (uint32_t i = 0; i < intents->partial_count && i < CHECK_PARTIAL_MAX; i++)
		txns->partial[i] = intents->partial[i];
	if (intents->table == NULL)
		return;
	check_records(&intents->table->open, now_ns, txns);
	check_records(&intents->table->closed, now_ns, txns);
}
