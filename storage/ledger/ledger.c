/* storage/ledger/ledger.c: see storage/ledger/ledger.h. Files are ledger/<first sequence, 16 hex digits>.led; a new one
 * is made beside, synced and renamed, so that whatever has such a name has a whole header.
 *
 * At the open everything is read and judged. The newest file is then written again without its torn end, since what can
 * be read of it may not be on the disk.
 *
 * A repair moves the first damaged file and all later ones into a directory, and writes their intact records again.
 * Each record keeps its sequence and each file its first record, and gap records stand in for the lost ones. The
 * directory's name says how far the repair has come, so a crash anywhere is harmless. */
#include "storage/ledger/ledger.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "storage/disk.h"
#include "storage/salvage.h"
#include "storage/small_file.h"

enum { NAME_SIZE = 16 + 4 };

struct file_of {
	uint64_t first; /* sequence of its first record */
	uint64_t size;	/* durable bytes, the seal included */
};

struct ledger {
	char dir[DISK_PATH_MAX];
	uint64_t incarnation, segment_size;
	struct place place;
	struct file_of *files; /* rising */
	size_t file_count;
	struct disk_file *file; /* the newest; a running flush's */
	struct ledger_position appended, durable;
	uint64_t end; /* where in the newest file the next batch goes */
	uint8_t *pending;
	size_t pending_size, pending_capacity;
	bool flushing, failed;
	struct ledger_repair repair;
};

struct ledger_flush { /* everything that run touches */
	struct ledger *ledger;
	struct disk_file *file; /* the newest afterwards */
	struct ledger_position before, behind;
	uint64_t end, first_new; /* first_new: the file that it began; 0: none */
	size_t taken;		 /* bytes of pending */
	size_t size;
	uint8_t data[];
};

static enum status path_of(const char *dir, uint64_t first, char path[DISK_PATH_MAX])
{
	int length = snprintf(path, DISK_PATH_MAX, "%s/%016llx.led", dir, (unsigned long long)first);
	return length > 0 && length < DISK_PATH_MAX ? STATUS_OK : STATUS_TOO_LARGE;
}

/* --- writing ----------------------------------------------------------------------------------------- */

/* A file that begins behind `before`: whole, or not there. */
static enum status file_make(const struct ledger *ledger, const struct ledger_position *before, struct disk_file **file)
{
	char name[NAME_SIZE + 1], temporary_name[NAME_SIZE + 1];
	struct replacement replacement = { 0 };
	uint8_t block[LEDGER_BLOCK];
	struct ledger_segment segment = {
		.incarnation = ledger->incarnation, .place = ledger->place, .before = *before
	};
	snprintf(name, sizeof(name), "%016llx.led", (unsigned long long)before->sequence + 1);
	snprintf(temporary_name, sizeof(temporary_name), "%016llx.new", (unsigned long long)before->sequence + 1);
	ledger_segment_encode(&segment, block);
	enum status status = replacement_begin(&replacement, ledger->dir, name, temporary_name);
	if (status == STATUS_OK)
		status = disk_allocate(replacement.file, 2 * LEDGER_BLOCK);
	if (status == STATUS_OK)
		status = replacement_commit(&replacement, &(struct bytes){ block, sizeof(block) }, 1);
	if (status != STATUS_OK)
		disk_close(replacement.file);
	*file = status == STATUS_OK ? replacement.file : NULL;
	return status;
}

enum status ledger_append(struct ledger *ledger, struct ledger_record *record)
{
	uint8_t digest[SHA256_SIZE];
	struct packer packer;
	if (ledger->failed)
		return STATUS_IO;
	record->sequence = ledger->appended.sequence + 1;
	pack_init(&packer, NULL, 0);
	ledger_record_encode(record, &packer);
	size_t size = packer.size, needed = ledger->pending_size + 4 + size;
	assert(size <= LEDGER_RECORD_MAX);
	if (needed > LEDGER_PENDING_MAX)
		return STATUS_BUSY;
	if (!ARRAY_RESERVE(ledger->pending, ledger->pending_capacity, ledger->pending_size, 4 + size))
		return STATUS_NO_MEMORY;
	pack_init(&packer, ledger->pending + ledger->pending_size, 4 + size);
	pack_u32(&packer, (uint32_t)size);
	ledger_record_encode(record, &packer);
	assert(!packer.overflow);
	sha256_of(bytes_of(ledger->pending + ledger->pending_size + 4, size), digest);
	ledger_advance(&ledger->appended, digest);
	ledger->pending_size = needed;
	return STATUS_OK;
}

/* As many of the pending records as one batch takes; the chain behind them. */
static uint32_t batch_take(const struct ledger *ledger, size_t *size, struct ledger_position *behind)
{
	struct unpacker unpacker;
	uint32_t count = 0;
	*size = 0;
	*behind = ledger->durable;
	unpack_init(&unpacker, bytes_of(ledger->pending, ledger->pending_size));
	while (unpacker.at < unpacker.size) {
		uint8_t digest[SHA256_SIZE];
		struct bytes record = unpack_bytes(&unpacker, LEDGER_RECORD_MAX);
		assert(!unpacker.bad);
		if (unpacker.at > LEDGER_BATCH_MAX)
			break;
		sha256_of(record, digest);
		ledger_advance(behind, digest);
		*size = unpacker.at;
		count++;
	}
	assert(count > 0);
	return count;
}

bool ledger_flush_begin(struct ledger *ledger, struct ledger_flush **out)
{
	struct ledger_position behind;
	size_t records;
	*out = NULL;
	if (ledger->flushing || ledger->failed || ledger->pending_size == 0)
		return false;
	uint32_t count = batch_take(ledger, &records, &behind);
	size_t size = ledger_batch_size(records);
	struct ledger_flush *flush = calloc(1, sizeof(*flush) + size);
	if (!flush)
		return false;
	flush->ledger = ledger;
	flush->file = ledger->file;
	flush->before = ledger->durable;
	flush->behind = behind;
	flush->end = ledger->end;
	flush->taken = records;
	flush->size = size;
	ledger_batch_encode(
		&flush->before, &behind, count, bytes_of(ledger->pending, records), flush->data, flush->size);
	ledger->flushing = true;
	*out = flush;
	return true;
}

/* Not synced: it only has to be there before anybody else looks, and after a crash it is worth something or nothing. */
static enum status seal_write(struct disk_file *file, uint64_t at, const struct ledger_position *position)
{
	uint8_t block[LEDGER_BLOCK];
	ledger_batch_encode(position, position, 0, bytes_of(NULL, 0), block, sizeof(block));
	struct bytes slice = bytes_of(block, sizeof(block));
	return disk_write(file, at, &slice, 1);
}

enum status ledger_flush_run(struct ledger_flush *flush)
{
	struct ledger *ledger = flush->ledger;
	enum status status = STATUS_OK;
	if (!flush->file || flush->end >= ledger->segment_size) {
		struct disk_file *file;
		status = file_make(ledger, &flush->before, &file);
		if (status != STATUS_OK)
			return status;
		flush->file = file;
		flush->first_new = flush->before.sequence + 1;
		flush->end = LEDGER_BLOCK;
	}
	/* With the seal's block: from here on the disk cannot be full. */
	status = disk_allocate(flush->file, flush->end + flush->size + LEDGER_BLOCK);
	if (status != STATUS_OK)
		return status;
	struct bytes slice = bytes_of(flush->data, flush->size);
	status = disk_write(flush->file, flush->end, &slice, 1);
	if (status == STATUS_OK)
		status = disk_sync(flush->file);
	if (status != STATUS_OK)
		return status == STATUS_NO_SPACE ? STATUS_IO : status;
	status = seal_write(flush->file, flush->end + flush->size, &flush->behind);
	return status == STATUS_NO_SPACE ? STATUS_IO : status;
}

static enum status files_add(struct ledger *ledger, uint64_t first, uint64_t size)
{
	return ARRAY_APPEND(ledger->files, ledger->file_count, (struct file_of){ first, size }) ? STATUS_OK
												: STATUS_NO_MEMORY;
}

enum status ledger_flush_end(struct ledger *ledger, struct ledger_flush *flush, enum status ran)
{
	enum status status = ran;
	assert(ledger->flushing);
	ledger->flushing = false;
	if (flush->first_new != 0) {
		/* A file that was begun is there, whether its first batch could be written or not. */
		disk_close(ledger->file);
		ledger->file = flush->file;
		ledger->end = LEDGER_BLOCK;
		enum status added = files_add(ledger, flush->first_new, LEDGER_BLOCK);
		if (added != STATUS_OK)
			status = added;
	}
	if (status == STATUS_OK) {
		ledger->durable = flush->behind;
		ledger->end = flush->end + flush->size;
		ledger->files[ledger->file_count - 1].size = ledger->end + LEDGER_BLOCK;
		ledger->pending_size -= flush->taken;
		memmove(ledger->pending, ledger->pending + flush->taken, ledger->pending_size);
	} else if (status != STATUS_NO_SPACE && status != STATUS_CANCELLED) {
		ledger->failed = true;
	}
	free(flush);
	return status;
}

/* --- opening ----------------------------------------------------------------------------------------- */

/* Of a repair. Its directory is named PHASE-FIRST. */
enum phase { PHASE_NONE, PHASE_MOVING, PHASE_REWRITING, PHASE_DONE };
static const char *const phase_prefixes[] = { NULL, "moving-", "rewriting-", "damaged-" };

struct listing {
	struct file_of *files; /* Rising. */
	size_t count;
	enum phase phase; /* Of an unfinished repair, which began at the file `first`. */
	uint64_t first;
	unsigned repairs; /* The highest number of a finished one. */
	enum status status;
};

/* Returns what follows the prefix and 16 hex digits, or NULL. */
static const char *parse_name(const char *name, const char *prefix, uint64_t *number)
{
	const size_t skip = strlen(prefix);
	if (strncmp(name, prefix, skip) != 0 || strspn(name + skip, "0123456789abcdef") != 16)
		return NULL;
	*number = strtoull(name + skip, NULL, 16);
	return name + skip + 16;
}

static bool listed(void *arg, const char *name)
{
	struct listing *listing = arg;
	uint64_t first;
	const char *rest = parse_name(name, "", &first);
	if (rest && strcmp(rest, ".led") == 0 &&
		!ARRAY_APPEND(listing->files, listing->count, (struct file_of){ first, 0 }))
		listing->status = STATUS_NO_MEMORY;
	for (enum phase phase = PHASE_MOVING; phase < PHASE_DONE; phase++) {
		rest = parse_name(name, phase_prefixes[phase], &first);
		if (rest && !*rest) {
			listing->phase = phase;
			listing->first = first;
		}
	}
	rest = parse_name(name, phase_prefixes[PHASE_DONE], &first);
	const unsigned number = rest && *rest == '-' ? (unsigned)strtoul(rest + 1, NULL, 10) : 0;
	if (number > listing->repairs)
		listing->repairs = number;
	return listing->status == STATUS_OK;
}

static int by_first(const void *a, const void *b)
{
	uint64_t left = ((const struct file_of *)a)->first, right = ((const struct file_of *)b)->first;
	return left < right ? -1 : left > right;
}

/* The caller frees listing->files, also after a failure. */
static enum status list_files(const char *dir, struct listing *listing)
{
	*listing = (struct listing){ .status = STATUS_OK };
	const enum status status = disk_list(dir, listed, listing);
	if (listing->count > 1)
		qsort(listing->files, listing->count, sizeof(*listing->files), by_first);
	return status == STATUS_OK ? listing->status : status;
}

static enum status file_load(const char *dir, uint64_t first, struct salvaged *file)
{
	char path[DISK_PATH_MAX];
	*file = (struct salvaged){ 0 };
	const enum status status = path_of(dir, first, path);
	return status == STATUS_OK ? salvage_read(path, LEDGER_FILE_MAX, file) : status;
}

static enum status file_rewrite(const char *dir, uint64_t first, struct bytes content)
{
	char name[NAME_SIZE + 1];
	snprintf(name, sizeof(name), "%016llx.led", (unsigned long long)first);
	return salvage_rewrite(dir, name, "rewrite.new", content);
}

struct opening {
	struct ledger *ledger;
	const struct ledger_options *options;
	ledger_record_fn *found;
	void *arg;
	uint64_t reported; /* The last record that `found` has seen. A repair writes some of those again. */
	const char *why;
	struct listing listing;
	enum status status; /* Why a repair has cancelled the reading of a file. */
};

static bool report_record(
	void *arg, const struct ledger_record *record, struct bytes encoded, const struct ledger_position *behind)
{
	struct opening *opening = arg;
	if (record->sequence <= opening->reported || !opening->found)
		return true;
	opening->reported = record->sequence;
	return opening->found(opening->arg, record, encoded, behind);
}

static enum status file_judge(
	struct opening *opening, uint64_t first, bool newest, const struct salvaged *file, struct ledger_scan *scan)
{
	const struct ledger *ledger = opening->ledger;
	struct ledger_segment segment;
	enum status status = ledger_segment_decode(buffer_bytes(file->bytes), &segment);
	if (status == STATUS_OK &&
		(segment.incarnation != ledger->incarnation || !place_equal(&segment.place, &ledger->place))) {
		opening->why = "the ledger belongs to another node; check the `data` setting";
		return STATUS_CONFLICT;
	}
	if (status == STATUS_OK &&
		(segment.before.sequence + 1 != first || segment.before.sequence != ledger->durable.sequence ||
			memcmp(segment.before.hash, ledger->durable.hash, SHA256_SIZE) != 0)) {
		opening->why = "ledger files are missing or out of order";
		return STATUS_CORRUPT;
	}
	if (file->unreadable || file->file_size > LEDGER_FILE_MAX) {
		opening->why = "a ledger file is unreadable or too large";
		return STATUS_CORRUPT;
	}
	status = ledger_segment_scan(buffer_bytes(file->bytes), newest, report_record, opening, scan);
	if (status == STATUS_INVALID || status == STATUS_UNSUPPORTED)
		opening->why = scan->damage;
	return status == STATUS_INVALID ? STATUS_CORRUPT : status;
}

/* Whatever follows the last whole batch goes. The seal returns once the batches are durable. */
static enum status newest_take(
	struct ledger *ledger, uint64_t first, struct buffer *file, const struct ledger_scan *scan)
{
	char path[DISK_PATH_MAX];
	memset(file->data + scan->end, 0, file->size - scan->end);
	enum status status = file_rewrite(ledger->dir, first, buffer_bytes(file));
	if (status == STATUS_OK)
		status = path_of(ledger->dir, first, path);
	if (status == STATUS_OK)
		status = disk_open(path, 0, &ledger->file);
	if (status == STATUS_OK && file->size >= scan->end + LEDGER_BLOCK)
		status = seal_write(ledger->file, scan->end, &scan->at);
	return status;
}

/* CORRUPT: the ledger stands at the end of the last intact file. */
static enum status read_all(struct opening *opening)
{
	struct ledger *ledger = opening->ledger;
	const struct listing *listing = &opening->listing;
	enum status status = STATUS_OK;
	for (size_t i = 0; i < listing->count && status == STATUS_OK; i++) {
		const uint64_t first = listing->files[i].first;
		const bool newest = i + 1 == listing->count && listing->phase == PHASE_NONE;
		struct ledger_scan scan;
		struct salvaged file;
		status = file_load(ledger->dir, first, &file);
		if (status == STATUS_OK)
			status = file_judge(opening, first, newest, &file, &scan);
		else if (status_is_damage(status))
			status = STATUS_CORRUPT;
		if (status == STATUS_OK) {
			ledger->durable = ledger->appended = scan.at;
			ledger->end = scan.end;
			status = files_add(ledger, first, file.file_size);
		}
		if (status == STATUS_OK && newest)
			status = newest_take(ledger, first, file.bytes, &scan);
		buffer_unref(file.bytes);
	}
	return status;
}

/* --- repairing --------------------------------------------------------------------------------------- */

static enum status phase_path(const struct opening *opening, enum phase phase, char path[DISK_PATH_MAX])
{
	char *name = opening->ledger->repair.evidence;
	snprintf(name, LEDGER_EVIDENCE_NAME_SIZE, "%s%016llx", phase_prefixes[phase],
		(unsigned long long)opening->listing.first);
	if (phase == PHASE_DONE)
		snprintf(name + strlen(name), LEDGER_EVIDENCE_NAME_SIZE - strlen(name), "-%u",
			opening->listing.repairs + 1);
	return small_file_path(opening->ledger->dir, name, path);
}

static enum status phase_enter(struct opening *opening, enum phase phase)
{
	char from[DISK_PATH_MAX], to[DISK_PATH_MAX];
	struct listing *listing = &opening->listing;
	enum status status = phase == PHASE_MOVING ? STATUS_OK : phase_path(opening, listing->phase, from);
	if (status == STATUS_OK)
		status = phase_path(opening, phase, to);
	if (status == STATUS_OK)
		status = phase == PHASE_MOVING ? disk_make_dir(to) : disk_rename(from, to);
	listing->phase = phase;
	listing->repairs += phase == PHASE_DONE;
	return status == STATUS_OK ? disk_sync_dir(opening->ledger->dir) : status;
}

/* A free name in the repair's directory: FIRST.led for an original, otherwise FIRST.led.N, which no repair reads. */
static enum status evidence_path(const char *evidence, uint64_t first, bool original, char path[DISK_PATH_MAX])
{
	enum status status = STATUS_OK;
	for (unsigned number = original ? 0 : 1; status == STATUS_OK; number++) {
		char name[NAME_SIZE + sizeof(".4294967295")];
		enum disk_kind kind;
		snprintf(name, sizeof(name), "%016llx.led.%u", (unsigned long long)first, number);
		status = number == 0 ? path_of(evidence, first, path) : small_file_path(evidence, name, path);
		if (status == STATUS_OK)
			status = disk_kind(path, &kind);
	}
	return status == STATUS_NOT_FOUND ? STATUS_OK : status;
}

/* Takes the files from the repair's first on out of the ledger: the originals, or what an interrupted repair wrote.
 * The latter are kept too, because an earlier release may have appended to them since. */
static enum status files_withdraw(struct opening *opening)
{
	char evidence[DISK_PATH_MAX], from[DISK_PATH_MAX], to[DISK_PATH_MAX];
	struct listing *listing = &opening->listing;
	enum status status = phase_path(opening, listing->phase, evidence);
	while (status == STATUS_OK && listing->count > 0 &&
		listing->files[listing->count - 1].first >= listing->first) {
		const uint64_t first = listing->files[--listing->count].first;
		status = path_of(opening->ledger->dir, first, from);
		if (status == STATUS_OK)
			status = evidence_path(evidence, first, listing->phase == PHASE_MOVING, to);
		if (status == STATUS_OK)
			status = disk_rename(from, to);
	}
	if (status == STATUS_OK)
		status = disk_sync_dir(evidence);
	if (status == STATUS_OK)
		status = disk_sync_dir(opening->ledger->dir);
	return status == STATUS_OK && listing->phase == PHASE_MOVING ? phase_enter(opening, PHASE_REWRITING) : status;
}

static enum status flush_all(struct ledger *ledger)
{
	enum status status = STATUS_OK;
	while (status == STATUS_OK && ledger->pending_size > 0) {
		struct ledger_flush *flush;
		if (!ledger_flush_begin(ledger, &flush))
			return STATUS_NO_MEMORY;
		status = ledger_flush_end(ledger, flush, ledger_flush_run(flush));
	}
	return status;
}

static enum status append_now(struct ledger *ledger, struct ledger_record record)
{
	const enum status status =
		ledger->pending_size > LEDGER_BATCH_MAX - 4 - LEDGER_RECORD_MAX ? flush_all(ledger) : STATUS_OK;
	return status == STATUS_OK ? ledger_append(ledger, &record) : status;
}

static enum status append_gap(const struct opening *opening)
{
	return append_now(
		opening->ledger, (struct ledger_record){ .kind = LEDGER_GAP, .time_us = opening->options->time_us });
}

static enum status fill_gap(const struct opening *opening, uint64_t last)
{
	struct ledger *ledger = opening->ledger;
	enum status status = STATUS_OK;
	for (; status == STATUS_OK && ledger->appended.sequence < last; ledger->repair.lost++)
		status = append_gap(opening);
	return status;
}

static bool rewrite_record(
	void *arg, const struct ledger_record *record, struct bytes encoded, const struct ledger_position *behind)
{
	struct opening *opening = arg;
	(void)behind;
	if (record->sequence <= opening->ledger->appended.sequence)
		return true;
	opening->status = fill_gap(opening, record->sequence - 1);
	if (opening->status == STATUS_OK)
		opening->status = append_now(opening->ledger, *record);
	if (opening->status == STATUS_OK && !report_record(opening, record, encoded, &opening->ledger->appended))
		opening->status = STATUS_CANCELLED;
	return opening->status == STATUS_OK;
}

/* An archive names each file by its first record, and keeps the earlier ones. */
static enum status file_end(struct ledger *ledger)
{
	const enum status status = flush_all(ledger);
	disk_close(ledger->file);
	ledger->file = NULL;
	return status;
}

/* *original follows the chain as it was before the damage. */
static enum status file_salvage(
	struct opening *opening, const char *evidence, uint64_t first, struct ledger_position *original)
{
	struct ledger *ledger = opening->ledger;
	struct salvaged file;
	enum status status = file_load(evidence, first, &file);
	if (file.unreadable || status_is_damage(status)) {
		ledger->repair.unreadable = true;
		status = status_is_damage(status) ? STATUS_OK : status;
	}
	if (status == STATUS_OK && first > ledger->appended.sequence &&
		first - ledger->appended.sequence <= LEDGER_GAP_MAX) {
		status = fill_gap(opening, first - 1);
		if (status == STATUS_OK)
			status = file_end(ledger);
		if (original->sequence < first - 1) /* The hash is unknown, so any batch from `first` on may follow. */
			original->sequence = first - 2;
	}
	if (status == STATUS_OK &&
		ledger_segment_salvage(buffer_bytes(file.bytes), original, rewrite_record, opening) != STATUS_OK)
		status = opening->status;
	buffer_unref(file.bytes);
	return status == STATUS_OK ? fill_gap(opening, original->sequence) : status;
}

/* Otherwise each start of a node whose repair keeps failing would add a copy to the evidence. */
static void discard_rewritten(const struct opening *opening)
{
	const struct ledger *ledger = opening->ledger;
	char path[DISK_PATH_MAX];
	for (size_t i = ledger->file_count; i > 0 && ledger->files[i - 1].first >= opening->listing.first; i--)
		if (path_of(ledger->dir, ledger->files[i - 1].first, path) != STATUS_OK ||
			disk_remove(path) != STATUS_OK)
			return;
}

static enum status rewrite_all(struct opening *opening)
{
	struct ledger *ledger = opening->ledger;
	struct ledger_position original = ledger->durable;
	struct listing moved = { 0 };
	char evidence[DISK_PATH_MAX];
	ledger->repair.first = opening->listing.first;
	enum status status = phase_path(opening, PHASE_REWRITING, evidence);
	if (status == STATUS_OK)
		status = list_files(evidence, &moved);
	for (size_t i = 0; i < moved.count && status == STATUS_OK; i++)
		status = file_salvage(opening, evidence, moved.files[i].first, &original);
	free(moved.files);
	if (status == STATUS_OK &&
		ledger->repair.lost == 0) /* The end may be lost, and an audit must see the repair. */
		status = append_gap(opening);
	if (status == STATUS_OK)
		status = flush_all(ledger);
	if (status != STATUS_OK)
		discard_rewritten(opening);
	return status == STATUS_OK ? phase_enter(opening, PHASE_DONE) : status;
}

static enum status repair_begin(struct opening *opening)
{
	struct ledger *ledger = opening->ledger;
	struct listing *listing = &opening->listing;
	const uint64_t damaged = listing->files[ledger->file_count].first, next = ledger->durable.sequence + 1;
	/* If damage has struck again during a repair, the files of that one stay as evidence only. */
	enum status status = listing->phase == PHASE_NONE ? STATUS_OK : phase_enter(opening, PHASE_DONE);
	listing->first = damaged < next ? damaged : next;
	while (ledger->file_count > 0 && ledger->files[ledger->file_count - 1].first >= listing->first)
		ledger->file_count--; /* It has no record. */
	if (status == STATUS_OK)
		status = phase_enter(opening, PHASE_MOVING);
	return status == STATUS_OK ? files_withdraw(opening) : status;
}

static enum status load(struct opening *opening)
{
	enum status status = list_files(opening->ledger->dir, &opening->listing);
	if (status == STATUS_OK && opening->listing.phase != PHASE_NONE)
		status = files_withdraw(opening);
	if (status == STATUS_OK)
		status = read_all(opening);
	if (status == STATUS_CORRUPT && opening->options->repairs)
		status = repair_begin(opening);
	return status == STATUS_OK && opening->listing.phase != PHASE_NONE ? rewrite_all(opening) : status;
}

enum status ledger_open(
	const struct ledger_options *options, ledger_record_fn *found, void *arg, struct ledger **out, const char **why)
{
	*out = NULL;
	*why = "cannot open the ledger";
	struct ledger *ledger = calloc(1, sizeof(*ledger));
	if (!ledger)
		return STATUS_NO_MEMORY;
	ledger->incarnation = options->incarnation;
	ledger->place = options->place;
	ledger->segment_size = options->segment_size ? options->segment_size : LEDGER_SEGMENT_MAX;
	assert(ledger->segment_size > LEDGER_BLOCK);
	assert(ledger->segment_size <= LEDGER_SEGMENT_MAX);
	ledger->durable = ledger->appended = ledger_origin(options->incarnation, &options->place);
	struct opening opening = { .ledger = ledger, .options = options, .found = found, .arg = arg, .why = *why };
	enum status status = small_file_path(options->dir, "ledger", ledger->dir);
	if (status == STATUS_OK)
		status = disk_make_dir(ledger->dir);
	if (status == STATUS_OK)
		status = disk_sync_dir(options->dir);
	if (status == STATUS_OK)
		status = load(&opening);
	free(opening.listing.files);
	*why = opening.why;
	if (status != STATUS_OK) {
		ledger_close(ledger);
		return status;
	}
	*out = ledger;
	return STATUS_OK;
}

const struct ledger_repair *ledger_repaired(const struct ledger *ledger)
{
	return &ledger->repair;
}

void ledger_close(struct ledger *ledger)
{
	if (!ledger)
		return;
	assert(!ledger->flushing);
	disk_close(ledger->file);
	free(ledger->files);
	free(ledger->pending);
	free(ledger);
}

struct ledger_position ledger_durable(const struct ledger *ledger)
{
	return ledger->durable;
}

uint64_t ledger_appended(const struct ledger *ledger)
{
	return ledger->appended.sequence;
}

/* --- reading ----------------------------------------------------------------------------------------- */

bool ledger_extent_at(const struct ledger *ledger, size_t index, struct ledger_extent *extent)
{
	if (index >= ledger->file_count)
		return false;
	extent->first = ledger->files[index].first;
	extent->newest = index + 1 == ledger->file_count;
	extent->last = extent->newest ? ledger->durable.sequence : ledger->files[index + 1].first - 1;
	return true;
}

/* The end of the newest file may be in the middle of a write. */
enum status ledger_check_extent(const char *data, const struct ledger_extent *extent)
{
	char dir[DISK_PATH_MAX], path[DISK_PATH_MAX];
	struct ledger_scan scan;
	struct salvaged file;
	enum status status = small_file_path(data, "ledger", dir);
	if (status == STATUS_OK)
		status = path_of(dir, extent->first, path);
	if (status != STATUS_OK)
		return status;
	disk_evict(path);
	status = salvage_read(path, LEDGER_FILE_MAX, &file);
	if (status != STATUS_OK)
		return status == STATUS_NOT_FOUND ? STATUS_CORRUPT : status;
	status = ledger_segment_scan(buffer_bytes(file.bytes), extent->newest, NULL, NULL, &scan);
	buffer_unref(file.bytes);
	if (file.unreadable)
		return STATUS_IO;
	return scan.at.sequence >= extent->last && (status == STATUS_OK || extent->newest) ? STATUS_OK : STATUS_CORRUPT;
}

enum status ledger_read(
	struct ledger *ledger, uint64_t sequence, uint64_t offset, void *out, size_t size, struct ledger_part *part)
{
	size_t at = ledger->file_count;
	*part = (struct ledger_part){ 0 };
	while (at > 0 && ledger->files[at - 1].first > sequence)
		at--;
	if (at == 0 || sequence > ledger->durable.sequence)
		return STATUS_NOT_FOUND;
	at--;
	part->first = ledger->files[at].first;
	part->next = at + 1 < ledger->file_count ? ledger->files[at + 1].first : 0;
	part->size = ledger->files[at].size;
	if (offset >= part->size)
		return STATUS_OK;
	char path[DISK_PATH_MAX];
	struct disk_file *file;
	enum status status = path_of(ledger->dir, part->first, path);
	if (status == STATUS_OK)
		status = disk_open(path, DISK_READ_ONLY, &file);
	if (status != STATUS_OK)
		return status;
	status = disk_read(
		file, offset, out, size < part->size - offset ? size : (size_t)(part->size - offset), &part->got);
	disk_close(file);
	return status;
}
