/* The coordinator's interface to its driver, and what commits and reads share: the queue of steps, attempts and
 * back-off. See client/routing/txn/coordinator.h. */
#include "base/hash.h"
#include "base/sha256.h"
#include "base/text.h"
#include "base/time_units.h"
#include "client/routing/txn/coordinator_internal.h"

enum {
	RESOLVE_MS = 5000, /* By then the shards have resolved the piece themselves. */
	LOCK_MS = 2000,	   /* Shards keep a read's locks no longer. */
	LOSS_KEPT_MS = 4000,
	BACK_OFF_US_MIN = 500,
	BACK_OFF_US_MAX = 200000,
	BACK_OFF_DOUBLINGS_MAX = 8,
	SKEW_US_MIN = TXN_AHEAD_MAX_US / 2,
};

static uint32_t participants_max(uint32_t part_count)
{
	return part_count < TXN_SHARDS_MAX ? part_count : TXN_SHARDS_MAX;
}

size_t coordinator_size(uint32_t part_count)
{
	return sizeof(struct coordinator) + part_count * (sizeof(struct piece_member) + sizeof(struct piece)) +
	       participants_max(part_count) * (sizeof(struct txn_participant) + TXN_PARTICIPANT_SIZE);
}

static struct coordinator_loss *loss_of(const struct coordinator *coordinator)
{
	return &coordinator->client->losses[coordinator->key_hash % COORDINATOR_LOSSES];
}

void coordinator_note_loss(struct coordinator *coordinator, uint64_t now_ns)
{
	*loss_of(coordinator) = (struct coordinator_loss){ coordinator->key_hash, coordinator->first_ns, now_ns };
}

void coordinator_note_win(struct coordinator *coordinator)
{
	if (loss_of(coordinator)->key_hash == coordinator->key_hash)
		*loss_of(coordinator) = (struct coordinator_loss){ 0 };
}

static void inherit_age(struct coordinator *coordinator, uint64_t now_ns)
{
	struct txn_part first;

	if (coordinator_reads(coordinator) || !txn_part_at(coordinator->spec.request.value, 0, &first))
		return;
	coordinator->key_hash = hash64(first.key);
	const struct coordinator_loss *loss = loss_of(coordinator);
	if (loss->key_hash == coordinator->key_hash && now_ns < loss->last_ns + LOSS_KEPT_MS * MS_NS)
		coordinator->first_ns = loss->first_ns;
}

struct coordinator *coordinator_init(void *memory, const struct coordinator_spec *spec,
	struct coordinator_client *client, uint64_t now_ns, uint64_t wall_us)
{
	struct coordinator *coordinator = memory;

	assert(spec->part_count <= 2 * COORDINATOR_KEYS_MAX + spec->absence_count + spec->index_capacity);
	assert((spec->request.operation == OPERATION_GET_MANY) == (spec->keep != NULL));
	assert(spec->absence_count == 0 ||
		(spec->keep ? spec->absence_count == spec->part_count : spec->absence_count < spec->part_count));
	*coordinator = (struct coordinator){ .spec = *spec,
		.client = client,
		.wall_offset_us = wall_us - now_ns / 1000,
		.first_ns = now_ns,
		.head = PIECE_NONE };
	coordinator->members = (struct piece_member *)(coordinator + 1);
	coordinator->pieces = (struct piece *)(coordinator->members + spec->part_count);
	coordinator->participants = (struct txn_participant *)(coordinator->pieces + spec->part_count);
	coordinator->list = (uint8_t *)(coordinator->participants + participants_max(spec->part_count));
	inherit_age(coordinator, now_ns);
	return coordinator;
}

const struct coordinator_outcome *coordinator_outcome(const struct coordinator *coordinator)
{
	return &coordinator->outcome;
}

uint32_t coordinator_attempts(const struct coordinator *coordinator)
{
	return coordinator->attempts;
}

void coordinator_queue(struct coordinator *coordinator, struct piece *piece, enum piece_step step)
{
	const uint32_t at = (uint32_t)(piece - coordinator->pieces);

	assert(piece->step == PIECE_IDLE);
	piece->step = (uint8_t)step;
	piece->next = PIECE_NONE;
	if (coordinator->head == PIECE_NONE)
		coordinator->head = at;
	else
		coordinator->pieces[coordinator->tail].next = at;
	coordinator->tail = at;
}

void coordinator_queue_all(struct coordinator *coordinator, enum coordinator_phase phase, enum piece_step step)
{
	coordinator->phase = (uint8_t)phase;
	for (uint32_t i = 0; i < coordinator->piece_count; i++)
		coordinator_queue(coordinator, &coordinator->pieces[i], step);
}

static void set_text(struct coordinator *coordinator, const char *why)
{
	struct text text;

	if (why == coordinator->outcome.text)
		return;
	text_init(&text, coordinator->outcome.text, sizeof(coordinator->outcome.text));
	text_add(&text, why);
}

bool coordinator_decide(struct coordinator *coordinator, enum status status, const char *text)
{
	if (coordinator->decided)
		return false;
	coordinator->decided = true;
	coordinator->outcome.status = status;
	set_text(coordinator, text);
	return true;
}

void coordinator_fail_attempt(struct coordinator *coordinator, const char *why)
{
	if (coordinator->failed)
		return;
	coordinator->failed = true;
	if (!coordinator->decided)
		set_text(coordinator, why);
	coordinator->head = PIECE_NONE;
	for (uint32_t i = 0; i < coordinator->piece_count; i++) {
		struct piece *piece = &coordinator->pieces[i];
		if (piece->running) /* An ABORT could overtake its PREPARE, so it follows when that has ended. */
			continue;
		piece->step = PIECE_IDLE;
		if (piece->held)
			coordinator_queue(coordinator, piece, PIECE_ABORT);
	}
}

void coordinator_refused(struct coordinator *coordinator, const struct piece *piece, const struct piece_result *result)
{
	const struct operation_machine *operation = result->operation;
	/* An operation calls keys invalid if a newer map has separated them. */
	const bool moved = result->status == STATUS_STALE_MAP ||
			   (result->status == STATUS_INVALID &&
				   router_epoch(coordinator->client->router) != coordinator->map_epoch);

	assert(result->status != STATUS_UNKNOWN_OUTCOME);
	if (!moved && coordinator_decide(coordinator, result->status, result->text)) {
		/* Callers take the key of INVALID for the one at fault, which is not known here. */
		coordinator->outcome.key = result->status != STATUS_INVALID
						   ? key_owner(coordinator->members[piece->first].part.key)
						   : bytes_of(NULL, 0);
		if (operation)
			coordinator->outcome.policy =
				operation->step != 0 ? operation->subject.checked_policy : operation->target.policy;
	}
	coordinator_fail_attempt(coordinator, "a key was still moving when the request timed out; nothing was changed");
}

static uint64_t wall_us_at(const struct coordinator *coordinator, uint64_t at_ns)
{
	return coordinator->wall_offset_us + at_ns / 1000 + (uint64_t)coordinator->client->skew_us;
}

uint64_t coordinator_correct_clock(
	struct coordinator *coordinator, const struct message_reply *aborted, uint64_t now_ns)
{
	const int64_t error_us = (int64_t)((aborted->version >> 12) - wall_us_at(coordinator, now_ns));
	const uint64_t size_us = error_us < 0 ? 0 - (uint64_t)error_us : (uint64_t)error_us;

	if (aborted->version == 0 || size_us <= SKEW_US_MIN)
		return 0;
	const bool reverses = coordinator->correction_us != 0 && (coordinator->correction_us < 0) != (error_us < 0);
	coordinator->client->skew_us += error_us;
	coordinator->correction_us = error_us;
	return reverses && size_us > TXN_AGE_MAX_US ? size_us : 0;
}

/* Whoever knows an ID may resolve its transaction, so one ID must not reveal the next. */
static void draw_id(struct coordinator *coordinator)
{
	struct coordinator_client *client = coordinator->client;
	uint8_t input[sizeof(client->secret) + 8], digest[SHA256_SIZE];
	struct unpacker unpacker;
	struct packer packer;

	pack_init(&packer, input, sizeof(input));
	pack_raw(&packer, client->secret, sizeof(client->secret));
	pack_u64(&packer, ++client->attempts);
	sha256_of(pack_result(&packer), digest);
	unpack_init(&unpacker, bytes_of(digest, sizeof(digest)));
	coordinator->id.high = unpack_u64(&unpacker);
	coordinator->id.low = unpack_u64(&unpacker);
	coordinator->jitter = unpack_u64(&unpacker);
}

/* A shard knows a transaction's reservation by this time. So if the clock was behind, but so little that shards
 * admitted the last attempt, the correction must not change it: the reservation would then abort its own holder. */
static uint64_t first_us_of(const struct coordinator *coordinator)
{
	const uint64_t by_clock_us = wall_us_at(coordinator, coordinator->first_ns), last_us = coordinator->first_us;

	return last_us != 0 && last_us < by_clock_us && by_clock_us - last_us <= TXN_AGE_MAX_US ? last_us : by_clock_us;
}

static void begin_attempt(struct coordinator *coordinator, uint64_t now_ns)
{
	coordinator->attempts++;
	coordinator->failed = coordinator->in_doubt = false;
	coordinator->start_ns = now_ns;
	coordinator->prepared_ns = 0;
	coordinator->start_us = wall_us_at(coordinator, now_ns);
	coordinator->first_us = first_us_of(coordinator);
	coordinator->map_epoch = router_epoch(coordinator->client->router);
	draw_id(coordinator);
	if (plan_pieces(coordinator) && index_plan(coordinator))
		(coordinator_reads(coordinator) ? snapshot_begin : commit_begin)(coordinator);
}

/* The first retry is immediate. Later ones wait for a random multiple of the time that an attempt takes, which is also
 * about as long as other transactions hold their locks. */
static void back_off(struct coordinator *coordinator, uint64_t now_ns)
{
	const uint64_t took_ns = now_ns - coordinator->start_ns;
	const uint32_t doublings =
		coordinator->attempts < BACK_OFF_DOUBLINGS_MAX ? coordinator->attempts - 1 : BACK_OFF_DOUBLINGS_MAX;
	uint64_t limit_us = (took_ns / 2000 + BACK_OFF_US_MIN) << doublings;

	limit_us = limit_us < BACK_OFF_US_MAX ? limit_us : BACK_OFF_US_MAX;
	coordinator->retry_ns = now_ns + (coordinator->attempts > 1 ? 1 + coordinator->jitter % limit_us : 0) * 1000;
	coordinator->phase = PHASE_BACKING_OFF;
	coordinator->failed = false;
	/* An attempt that the deadline cuts short would have an unknown outcome. */
	if (coordinator->retry_ns + took_ns >= coordinator->spec.request.deadline_ns)
		coordinator_decide(coordinator, STATUS_BUSY, coordinator->outcome.text);
}

static void finish_step(
	struct coordinator *coordinator, struct piece *piece, const struct piece_result *result, uint64_t now_ns)
{
	const enum piece_step step = piece->step;

	assert(piece->running);
	piece->running = false;
	piece->step = PIECE_IDLE;
	coordinator->open--;
	if (piece->ticket.sequence != 0)
		lanes_return(coordinator->client->lanes, &piece->ticket);
	piece->ticket.sequence = 0;
	/* A piece whose COMMIT or ABORT fails is resolved by its shard. */
	piece->held = (step == PIECE_PREPARE || step == PIECE_LOCK) ? (result->status == STATUS_OK && result->reply) ||
									      result->status == STATUS_UNKNOWN_OUTCOME
								    : piece->held && step == PIECE_READ;
	if (step == PIECE_LOCK && result->reply && result->status == STATUS_TXN_ABORTED)
		coordinator_correct_clock(coordinator, result->reply, now_ns);
	else if (step == PIECE_READ && !coordinator->failed && piece->index)
		index_looked_up(coordinator, piece, result);
	else if (step == PIECE_READ && !coordinator->failed)
		(coordinator->spec.absence_count > 0 ? absence_ended : snapshot_ended)(coordinator, piece, result);
	else if (step == PIECE_WHOLE || step == PIECE_LOCATE || step == PIECE_PREPARE)
		commit_ended(coordinator, piece, step, result, now_ns);
	if (coordinator->failed && piece->held && piece->step == PIECE_IDLE)
		coordinator_queue(coordinator, piece, PIECE_ABORT);
}

void coordinator_ended(struct coordinator *coordinator, uint32_t piece, const struct operation_machine *operation,
	const struct operation_action *finished, const struct message_reply *reply, uint64_t now_ns)
{
	const struct piece_result result = { .status = finished->status,
		.reply = finished->answered ? reply : NULL,
		.operation = operation,
		.shard = finished->shard,
		.text = operation->text };

	assert(finished->kind == OPERATION_FINISHED);
	assert(piece < coordinator->piece_count);
	finish_step(coordinator, &coordinator->pieces[piece], &result, now_ns);
}

void coordinator_not_started(struct coordinator *coordinator, uint32_t piece, uint64_t now_ns)
{
	finish_step(coordinator, &coordinator->pieces[piece],
		&(struct piece_result){ .status = STATUS_NO_MEMORY, .text = "" }, now_ns);
}

/* False: the step has ended without an operation. */
static bool start_step(struct coordinator *coordinator, struct coordinator_action *action, uint64_t now_ns)
{
	struct piece *piece = &coordinator->pieces[coordinator->head];
	struct operation_spec unused;
	struct packer counter;

	*action = (struct coordinator_action){ .kind = COORDINATOR_START, .piece = coordinator->head };
	coordinator->head = piece->next;
	coordinator->open++;
	coordinator->now_ns = now_ns;
	piece->running = true;
	if (piece->step != PIECE_READ && !lanes_take(coordinator->client->lanes, &piece->ticket)) {
		finish_step(coordinator, piece,
			&(struct piece_result){ .status = STATUS_BUSY,
				.text = "this client has too many writes in flight; wait for some to complete" },
			now_ns);
		return false;
	}
	pack_init(&counter, NULL, 0);
	plan_pack(coordinator, piece, &counter, &unused);
	action->size = counter.size;
	return true;
}

void coordinator_request(struct coordinator *coordinator, const struct coordinator_action *start, void *buffer,
	struct operation_spec *spec)
{
	const struct operation_spec *request = &coordinator->spec.request;
	const struct piece *piece = &coordinator->pieces[start->piece];
	const uint64_t lock_deadline_ns = coordinator->now_ns + LOCK_MS * MS_NS;
	struct packer packer;

	*spec = (struct operation_spec){ .operation = OPERATION_GET_MANY,
		.level = READ_STRONG,
		.deadline_ns = request->deadline_ns,
		.policy = piece->at_entry ? piece->directory : 0,
		.trace = request->trace };
	if (piece->step == PIECE_READ) {
		spec->limit = coordinator->phase != PHASE_READING || request->limit == 1; /* Without values. */
	} else {
		spec->operation = OPERATION_TXN;
		spec->lanes = coordinator->client->lanes;
		spec->ticket = piece->ticket;
		spec->only_locks = coordinator_only_reads(coordinator);
	}
	if (piece->step == PIECE_COMMIT || piece->step == PIECE_ABORT) {
		spec->deadline_ns = coordinator->now_ns + RESOLVE_MS * MS_NS;
	} else {
		spec->guard = request->guard;
		spec->written_for = request->written_for;
	}
	if (piece->step == PIECE_WHOLE || piece->step == PIECE_PREPARE)
		spec->resend_margin_ns = request->resend_margin_ns;
	if (piece->step == PIECE_LOCK && lock_deadline_ns < spec->deadline_ns)
		spec->deadline_ns = lock_deadline_ns;
	if (piece->step == PIECE_WHOLE || piece->step == PIECE_LOCATE || piece->step == PIECE_PREPARE) {
		spec->pinned = piece->step != PIECE_WHOLE;
		spec->shard = piece->shard;
		spec->home = request->home;
		spec->home_required = request->home_required;
		spec->creates_nothing = coordinator->phase == PHASE_LOCATING; /* AL3 */
		spec->new_subject_id = piece == coordinator->creator ? coordinator->creator_id : 0;
		spec->life_us = request->life_us;
		spec->expires_us = request->expires_us;
	}
	pack_init(&packer, buffer, start->size);
	plan_pack(coordinator, piece, &packer, spec);
	assert(!packer.overflow);
	if (piece->index)
		index_address(piece, spec);
}

static struct coordinator_action wait_until(uint64_t until_ns)
{
	return (struct coordinator_action){ .kind = COORDINATOR_WAIT, .until_ns = until_ns };
}

struct coordinator_action coordinator_next(struct coordinator *coordinator, uint64_t now_ns)
{
	const uint64_t deadline_ns = coordinator->spec.request.deadline_ns;
	struct coordinator_action action;

	for (;;) {
		const bool between_attempts = coordinator->failed || coordinator->phase == PHASE_BACKING_OFF;
		if (between_attempts && coordinator->cancelled)
			coordinator_decide(coordinator, STATUS_CLOSED, "the client was closed");
		if (between_attempts && coordinator->attempts > 0 && now_ns >= deadline_ns)
			coordinator_decide(coordinator, STATUS_BUSY, coordinator->outcome.text);
		/* Resolves leave before the outcome is reported, and so ahead of the caller's next request. */
		if (coordinator->head != PIECE_NONE && coordinator->open < COORDINATOR_OPEN_MAX) {
			if (start_step(coordinator, &action, now_ns))
				return action;
		} else if (coordinator->decided && !coordinator->reported) {
			coordinator->reported = true;
			return (struct coordinator_action){ .kind = COORDINATOR_OUTCOME };
		} else if (coordinator->open > 0) {
			return wait_until(coordinator->failed && !coordinator->decided ? deadline_ns : UINT64_MAX);
		} else if (coordinator->phase == PHASE_HOLDING && !coordinator->failed) {
			if (!coordinator->cancelled && now_ns < deadline_ns)
				return wait_until(deadline_ns);
			coordinator_fail_attempt(coordinator, ""); /* Releases the locks. */
		} else if (coordinator->decided) {
			return (struct coordinator_action){ .kind = COORDINATOR_DONE };
		} else if (coordinator->failed) {
			back_off(coordinator, now_ns);
		} else if (coordinator->phase != PHASE_BACKING_OFF) {
			(coordinator_reads(coordinator) ? snapshot_advance : commit_advance)(coordinator);
		} else if (now_ns < coordinator->retry_ns) {
			return wait_until(coordinator->retry_ns);
		} else {
			begin_attempt(coordinator, now_ns);
		}
	}
}

void coordinator_cancel(struct coordinator *coordinator)
{
	coordinator->cancelled = true;
}

void coordinator_abandon(struct coordinator *coordinator)
{
	for (uint32_t i = 0; i < coordinator->piece_count; i++)
		if (coordinator->pieces[i].ticket.sequence != 0)
			lanes_return(coordinator->client->lanes, &coordinator->pieces[i].ticket);
	coordinator->piece_count = 0;
}
