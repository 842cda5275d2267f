/* See outage.h. */
#include "server/daemon/restore/outage.h"

#include <stdio.h>
#include <unistd.h>

#include "base/array.h"
#include "base/clock.h"
#include "base/hash.h"
#include "base/log.h"
#include "base/time_units.h"
#include "policy/map/restore_waiting.h"
#include "wire/large.h"

enum { FIRST_PAUSE_MS = 250, PAUSE_MAX_MS = 4000, PAUSE_SLICE_MS = 50 };
/* The leases of large values are not renewed meanwhile, and must outlast it. */
#define WAIT_MAX_S (LARGE_LEASE_US_MAX / 1000000 / 2)

struct outage_store {
	struct backup_store store;
	struct restore_job *job;
	/* The target has answered this job, or the check before it. Otherwise this node may have no way to reach it. */
	atomic_bool was_reached;
};

/* The state of one call. */
struct wait {
	struct outage_store *store;
	uint64_t since_ns;
	uint32_t pause_ms; /* 0: it has not waited. */
};

static void announce(struct wait *wait, const struct backup_error *error)
{
	struct restore_job *job = wait->store->job;
	const bool begins = wait->pause_ms == 0;

	pthread_mutex_lock(&job->gate.lock);
	const bool is_first = begins && job->waiting_calls++ == 0;

	job->outage = *error;
	pthread_mutex_unlock(&job->gate.lock);
	if (is_first)
		log_warn("a restore waits for its target", LOG_H("restore", job->request.id),
			LOG_S("target", job->request.source.target), LOG_S("cause", error->text));
	if (begins)
		wait->since_ns = clock_boot_ns();
}

static void end_wait(const struct wait *wait)
{
	struct restore_job *job = wait->store->job;

	if (wait->pause_ms == 0)
		return;
	job->gate.resumed_ns = clock_boot_ns();
	pthread_mutex_lock(&job->gate.lock);
	assert(job->waiting_calls > 0);
	job->waiting_calls--;
	pthread_mutex_unlock(&job->gate.lock);
}

/* A thread that fetches ahead is cancelled when its reader gives up. */
static bool is_cancelled(const struct outage_store *store)
{
	return store->job->gate.stop || store->store.cancelled || backup_thread_is_cancelled();
}

/* Pauses and returns true if the call is to be repeated. Otherwise *status is the call's result. */
static bool waits_out(struct wait *wait, enum status *status, struct backup_error *error)
{
	if (*status == STATUS_OK)
		wait->store->was_reached = true;
	if (*status != STATUS_CANNOT_CONNECT || !wait->store->was_reached)
		return false;
	announce(wait, error);
	wait->pause_ms = wait->pause_ms == 0 ? FIRST_PAUSE_MS : 2 * wait->pause_ms;
	wait->pause_ms = wait->pause_ms < PAUSE_MAX_MS ? wait->pause_ms : PAUSE_MAX_MS;
	if (clock_boot_ns() - wait->since_ns >= WAIT_MAX_S * SECOND_NS) {
		backup_fail(error, *status, "the target was unreachable for %u hours: %s",
			(unsigned)(WAIT_MAX_S / HOUR_S), error->text);
		return false;
	}
	for (uint32_t ms = 0; ms < wait->pause_ms && !is_cancelled(wait->store); ms += PAUSE_SLICE_MS)
		usleep(PAUSE_SLICE_MS * 1000);
	if (is_cancelled(wait->store))
		*status = restore_cancelled(error);
	return *status != STATUS_CANCELLED;
}

static struct wait begin_call(struct backup_store *store)
{
	return (struct wait){ .store = (struct outage_store *)store };
}

static enum status outage_get(
	struct backup_store *store, const char *name, struct backup_range *range, struct backup_error *error)
{
	struct wait wait = begin_call(store);
	enum status status;

	do
		status = backup_store_get(wait.store->job->access->store, name, range, error);
	while (waits_out(&wait, &status, error));
	end_wait(&wait);
	return status;
}

/* A listing that is repeated must not show an object twice. It has no order, so the names are remembered. */
struct relisting {
	backup_entry_fn *visit;
	void *arg;
	struct hash128 *seen;
	size_t count, sorted; /* The first `sorted` are from earlier attempts. */
	bool ended;	      /* By the callback, so the result is not the target's. */
};

static int compare_hashes(const void *a, const void *b)
{
	return memcmp(a, b, sizeof(struct hash128));
}

static enum status visit_once(void *arg, const struct backup_entry *entry, struct backup_error *error)
{
	static const uint8_t secret[HASH_SECRET_SIZE];
	struct relisting *listing = arg;
	const struct hash128 hash = hash_keyed(bytes_text(entry->name), secret);

	if (listing->sorted > 0 && bsearch(&hash, listing->seen, listing->sorted, sizeof(hash), compare_hashes))
		return STATUS_OK;
	if (!ARRAY_APPEND(listing->seen, listing->count, hash))
		return backup_no_memory(error);
	const enum status status = listing->visit(listing->arg, entry, error);

	listing->ended = status != STATUS_OK;
	return status;
}

static enum status outage_list(struct backup_store *store, const char *prefix, const char *after,
	backup_entry_fn *visit, void *arg, struct backup_error *error)
{
	struct relisting listing = { .visit = visit, .arg = arg };
	struct wait wait = begin_call(store);
	enum status status;

	do {
		ARRAY_SORT(listing.seen, listing.count, compare_hashes);
		listing.sorted = listing.count;
		status = backup_store_list_after(
			wait.store->job->access->store, prefix, after, visit_once, &listing, error);
	} while (!listing.ended && waits_out(&wait, &status, error));
	end_wait(&wait);
	free(listing.seen);
	return status;
}

static void outage_close(struct backup_store *store)
{
	free(store);
}

struct backup_store *restore_outage_store_open(struct restore_job *job)
{
	static const struct backup_store_ops ops = { .get = outage_get, .list = outage_list, .close = outage_close };
	struct outage_store *own = calloc(1, sizeof(*own));

	if (own == NULL)
		return NULL;
	own->store.ops = &ops;
	own->store.read_size = job->access->store->read_size;
	own->store.readers = job->access->store->readers;
	own->store.read_only = true;
	own->job = job;
	own->was_reached = job->request.mode == RESTORE_WRITE;
	return &own->store;
}

struct restore_progress restore_outage_progress(const struct restore_job *job)
{
	struct restore_progress progress = job->progress;
	struct text cause;

	if (job->waiting_calls == 0)
		return progress;
	text_init(&cause, progress.cause, sizeof(progress.cause));
	text_add(&cause, RESTORE_WAITING);
	text_add(&cause, job->request.source.target);
	text_add(&cause, ": ");
	text_add(&cause, job->outage.text);
	return progress;
}
