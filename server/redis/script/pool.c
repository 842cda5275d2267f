/* See server/redis/script/pool.h. */
#include "server/redis/script/pool.h"

#include <errno.h>
#include <event2/event.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/actor.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/time_units.h"
#include "server/redis/script/process.h"

static const uint64_t start_timeout_ns = 30000 * MS_NS;
static const uint64_t idle_timeout_ns = 60000 * MS_NS;
static const uint64_t queue_timeout_ns = 10000 * MS_NS; /* On top of the time limit. */
static const uint64_t demote_after_ns = 500 * MS_NS; /* A script that has run this long yields the CPU to the node. */
static const uint64_t reap_interval_ns = 20 * MS_NS;
static const uint64_t warning_interval_ns = 10000 * MS_NS;

enum { DEMOTED_NICE = 10, BUFFER_KEPT_MAX = 64 << 10 };

const char *const script_end_names[SCRIPT_ENDS] = { "ok", "error", "invalid", "restarted", "time_limit", "memory_limit",
	"size_limit", "killed", "crashed", "no_worker" };

struct script_worker {
	struct list link; /* In the pool's `idle`, `busy` or `dying`. */
	struct script_pool *pool;
	struct script_job *job; /* NULL unless it is busy. */
	pid_t pid;
	int fd; /* -1 once it is dying. */
	struct event *readable, *writable, *timer;
	struct reader input;
	struct writer output;
	size_t sent;	     /* Bytes of `output`. */
	uint64_t started_ns; /* When its job began to run; 0 while the process is starting. */
	bool ready;	     /* It has sent READY. */
	bool spent;	     /* It gets no further job. */
	bool killed;	     /* By SCRIPT KILL. */
	bool paused;	     /* The call in `input` waits for script_job_resume(). */
	char principal[PRINCIPAL_TEXT_MAX];
};

struct script_pool {
	struct event_base *base;
	struct event *dispatch;
	struct list waiting; /* Jobs, oldest first. */
	struct list idle;    /* Workers, most recently used first. */
	struct list busy, dying;
	uint64_t time_limit_ns;
	uint64_t warned_ns;
	struct script_stats *stats;
};

static struct script_worker *worker_of(struct list *link)
{
	return LIST_ENTRY(link, struct script_worker, link);
}

static void set_timer(struct script_worker *worker, uint64_t after_ns)
{
	const struct timeval after = { (time_t)(after_ns / SECOND_NS), (suseconds_t)(after_ns % SECOND_NS / 1000) };
	event_add(worker->timer, &after);
}

static void dispatch_soon(struct script_pool *pool)
{
	if (!list_empty(&pool->waiting))
		event_active(pool->dispatch, EV_TIMEOUT, 0);
}

static void warn(struct script_pool *pool, const char *why)
{
	const uint64_t now_ns = clock_boot_ns();

	if (pool->warned_ns != 0 && now_ns - pool->warned_ns < warning_interval_ns)
		return;
	pool->warned_ns = now_ns;
	log_warn("a Lua worker process failed", LOG_S("why", why));
}

/* --- stopping workers and ending jobs ------------------------------------------------------------------------ */

static void worker_free(struct script_worker *worker)
{
	struct event *const events[] = { worker->readable, worker->writable, worker->timer };

	for (size_t i = 0; i < sizeof(events) / sizeof(events[0]); i++)
		if (events[i])
			event_free(events[i]);
	list_remove(&worker->link);
	reader_free(&worker->input);
	writer_free(&worker->output);
	free(worker);
}

/* Its timer frees it once the process has exited, so the caller may still use it and its input. */
static void worker_stop(struct script_worker *worker)
{
	assert(worker->fd >= 0);
	kill(worker->pid, SIGKILL);
	event_del(worker->readable);
	event_del(worker->writable);
	close(worker->fd);
	worker->fd = -1;
	worker->job = NULL;
	list_remove(&worker->link);
	list_push_back(&worker->pool->dying, &worker->link);
	worker->pool->stats->workers--;
	set_timer(worker, reap_interval_ns);
	dispatch_soon(worker->pool);
}

static void end_job(struct script_worker *worker, enum script_end end, struct bytes reply)
{
	struct script_pool *pool = worker->pool;
	struct script_job *job = worker->job;
	const uint64_t run_ns = worker->started_ns != 0 ? clock_boot_ns() - worker->started_ns : 0;

	job->spent_ns += run_ns;
	job->worker = NULL;
	pool->stats->run_ns += run_ns;
	pool->stats->runs[end]++;
	if (worker->spent || worker->killed) {
		worker_stop(worker);
	} else {
		worker->job = NULL;
		list_remove(&worker->link);
		list_push_front(&pool->idle, &worker->link);
		set_timer(worker, idle_timeout_ns);
		dispatch_soon(pool);
	}
	job->handlers->end(job, end, reply);
}

static void abandon(struct script_worker *worker, enum script_end end)
{
	worker->spent = true;
	if (worker->job)
		end_job(worker, end, bytes_of(NULL, 0));
	else
		worker_stop(worker);
}

/* The process has exited, or has broken the protocol. */
static void worker_failed(struct script_worker *worker)
{
	if (worker->killed) {
		abandon(worker, SCRIPT_END_KILLED);
		return;
	}
	warn(worker->pool, worker->ready ? "it crashed" : "it did not start; it needs /proc and seccomp filters");
	abandon(worker, worker->ready ? SCRIPT_END_CRASHED : SCRIPT_END_NO_WORKER);
}

/* --- talking to a worker ------------------------------------------------------------------------------------- */

/* After a failure the process is killed, which on_readable() then sees. */
static void flush(struct script_worker *worker)
{
	struct writer *output = &worker->output;

	while (!output->failed && worker->sent < output->size) {
		const uint8_t *data = writer_bytes(output).data;
		const ssize_t sent = send(worker->fd, data + worker->sent, output->size - worker->sent, MSG_NOSIGNAL);
		if (sent < 0 && errno == EAGAIN) {
			event_add(worker->writable, NULL);
			return;
		}
		if (sent < 0 && errno != EINTR)
			output->failed = true;
		worker->sent += sent > 0 ? (size_t)sent : 0;
	}
	if (output->failed)
		kill(worker->pid, SIGKILL);
	worker->sent = 0;
	if (output->capacity > BUFFER_KEPT_MAX)
		writer_free(output);
	else
		writer_clear(output);
}

static uint64_t time_left_ns(const struct script_worker *worker)
{
	const uint64_t spent_ns = worker->job->spent_ns + (clock_boot_ns() - worker->started_ns);
	return spent_ns < worker->pool->time_limit_ns ? worker->pool->time_limit_ns - spent_ns : 0;
}

static void begin_job(struct script_worker *worker)
{
	worker->started_ns = clock_boot_ns();
	const uint64_t left_ns = time_left_ns(worker);
	set_timer(worker, left_ns < demote_after_ns ? left_ns : demote_after_ns);
	worker->job->handlers->write_start(worker->job, &worker->output);
	flush(worker);
}

enum message_result { MESSAGE_HANDLED, MESSAGE_KEPT, MESSAGE_INVALID };

static enum message_result answer_call(
	struct script_worker *worker, const struct bytes *arguments, uint32_t count, uint8_t protocol, bool check_only)
{
	struct writer reply;

	writer_init(&reply, protocol);
	worker->paused = true;
	const enum script_call_result result =
		worker->job->handlers->call(worker->job, arguments, count, check_only, &reply);
	if (result == SCRIPT_CALL_PAUSE) {
		writer_free(&reply);
		return MESSAGE_KEPT;
	}
	worker->paused = false;
	if (reply.failed || reply.size > SCRIPT_DATA_MAX) {
		abandon(worker, reply.failed ? SCRIPT_END_MEMORY_LIMIT : SCRIPT_END_SIZE_LIMIT);
	} else if (result == SCRIPT_CALL_ANSWERED) {
		script_message_begin(&worker->output, MESSAGE_SCRIPT_REPLY, 1);
		write_bulk(&worker->output, writer_bytes(&reply));
		flush(worker);
	} else {
		script_message_begin(&worker->output, MESSAGE_SCRIPT_CANCEL, 0);
		flush(worker);
		end_job(worker, SCRIPT_END_RESTARTED, bytes_of(NULL, 0));
	}
	writer_free(&reply);
	return MESSAGE_HANDLED;
}

static enum message_result handle_job_message(struct script_worker *worker)
{
	const struct bytes *fields = worker->input.arguments;
	const uint32_t count = worker->input.count;
	const int kind = script_message_kind(&worker->input);
	const bool has_reply = count == 2 && fields[1].size > 0;
	/* A worker that does not read its replies must not make them pile up. */
	const bool may_call = worker->output.size == 0;
	int64_t number;

	if (kind == MESSAGE_SCRIPT_CALL && count > 2 && may_call && number_parse(fields[1], &number))
		return answer_call(worker, fields + 2, count - 2, number == RESP3 ? RESP3 : RESP2, false);
	if (kind == MESSAGE_SCRIPT_CHECK && count > 1 && may_call)
		return answer_call(worker, fields + 1, count - 1, RESP2, true);
	if (kind == MESSAGE_SCRIPT_LOG && count == 3 && number_parse(fields[1], &number))
		worker->job->handlers->log(worker->job, number, fields[2]);
	else if (kind == MESSAGE_SCRIPT_SPENT)
		worker->spent = true;
	else if (kind == MESSAGE_SCRIPT_DONE && has_reply)
		end_job(worker, *(const char *)fields[1].data == '-' ? SCRIPT_END_ERROR : SCRIPT_END_OK, fields[1]);
	else if (kind == MESSAGE_SCRIPT_INVALID && has_reply)
		end_job(worker, SCRIPT_END_INVALID, fields[1]);
	else if (kind == MESSAGE_SCRIPT_NO_MEMORY)
		abandon(worker, SCRIPT_END_MEMORY_LIMIT);
	else if (kind == MESSAGE_SCRIPT_TOO_LARGE)
		abandon(worker, SCRIPT_END_SIZE_LIMIT);
	else
		return MESSAGE_INVALID;
	return MESSAGE_HANDLED;
}

static enum message_result handle_message(struct script_worker *worker)
{
	if (!worker->job || worker->killed)
		return MESSAGE_INVALID;
	if (worker->ready)
		return handle_job_message(worker);
	worker->ready = script_message_kind(&worker->input) == MESSAGE_SCRIPT_READY;
	if (worker->ready)
		begin_job(worker);
	return worker->ready ? MESSAGE_HANDLED : MESSAGE_INVALID;
}

static void on_readable(evutil_socket_t fd, short what, void *arg)
{
	struct script_worker *worker = arg;
	struct reader *input = &worker->input;
	size_t room;

	(void)what;
	uint8_t *space = reader_room(input, &room);
	const ssize_t size = space ? read(fd, space, room) : 0;
	const bool nothing_new = size < 0 && (errno == EAGAIN || errno == EINTR); /* As after script_job_resume(). */
	if (!nothing_new && (size <= 0 || worker->paused)) {
		worker_failed(worker);
		return;
	}
	if (!nothing_new)
		reader_filled(input, (size_t)size);
	while (worker->fd >= 0 && !worker->paused) {
		const enum reader_result next = reader_next(input, false);
		if (next == READER_MORE)
			break;
		const enum message_result result = next == READER_REQUEST ? handle_message(worker) : MESSAGE_INVALID;
		if (result == MESSAGE_INVALID)
			worker_failed(worker);
		if (result != MESSAGE_HANDLED)
			return;
		reader_done(input);
	}
	if (reader_is_empty(input) && input->capacity > BUFFER_KEPT_MAX)
		reader_free(input);
}

static void on_writable(evutil_socket_t fd, short what, void *arg)
{
	(void)fd, (void)what;
	flush(arg);
}

static void on_timer(evutil_socket_t fd, short what, void *arg)
{
	struct script_worker *worker = arg;

	(void)fd, (void)what;
	if (worker->fd < 0 && script_process_reap(worker->pid, false)) {
		worker_free(worker);
	} else if (worker->fd < 0) {
		set_timer(worker, reap_interval_ns);
	} else if (!worker->job) {
		worker_stop(worker);
	} else if (!worker->ready) {
		worker_failed(worker);
	} else if (time_left_ns(worker) == 0) {
		abandon(worker, SCRIPT_END_TIME_LIMIT);
	} else {
		setpriority(PRIO_PROCESS, (id_t)worker->pid, DEMOTED_NICE);
		worker->spent = true; /* Raising its priority again would need privileges. */
		set_timer(worker, time_left_ns(worker));
	}
}

/* --- giving jobs to workers ---------------------------------------------------------------------------------- */

static struct script_worker *worker_start(struct script_pool *pool, const char *principal)
{
	struct script_worker *worker = calloc(1, sizeof(*worker));
	const int error = worker ? script_process_start(&worker->pid, &worker->fd) : ENOMEM;

	if (!worker || error != 0) {
		warn(pool, strerror(error));
		free(worker);
		return NULL;
	}
	list_init(&worker->link);
	reader_init(&worker->input);
	writer_init(&worker->output, RESP2);
	worker->pool = pool;
	memcpy(worker->principal, principal, strlen(principal) + 1);
	worker->readable = event_new(pool->base, worker->fd, EV_READ | EV_PERSIST, on_readable, worker);
	worker->writable = event_new(pool->base, worker->fd, EV_WRITE, on_writable, worker);
	worker->timer = event_new(pool->base, -1, 0, on_timer, worker);
	if (!worker->readable || !worker->writable || !worker->timer || event_add(worker->readable, NULL) != 0) {
		kill(worker->pid, SIGKILL);
		script_process_reap(worker->pid, true);
		close(worker->fd);
		worker_free(worker);
		return NULL;
	}
	pool->stats->workers++;
	pool->stats->worker_starts++;
	set_timer(worker, start_timeout_ns);
	return worker;
}

static struct script_worker *worker_for(struct script_pool *pool, const char *principal)
{
	for (struct list *link = pool->idle.next; link != &pool->idle; link = link->next)
		if (strcmp(worker_of(link)->principal, principal) == 0)
			return worker_of(link);
	if (pool->stats->workers == SCRIPT_WORKERS_MAX)
		worker_stop(worker_of(pool->idle.prev));
	return worker_start(pool, principal);
}

/* NULL counts all principals. */
static uint32_t count_busy(struct script_pool *pool, const char *principal)
{
	uint32_t count = 0;

	for (struct list *link = pool->busy.next; link != &pool->busy; link = link->next)
		count += !principal || strcmp(worker_of(link)->principal, principal) == 0;
	return count;
}

static void refuse(struct script_pool *pool, struct script_job *job)
{
	list_remove(&job->waiting);
	pool->stats->runs[SCRIPT_END_NO_WORKER]++;
	job->handlers->end(job, SCRIPT_END_NO_WORKER, bytes_of(NULL, 0));
}

static void assign(struct script_pool *pool, struct script_job *job)
{
	struct script_worker *worker = worker_for(pool, job->principal);

	if (!worker) {
		refuse(pool, job);
		return;
	}
	list_remove(&job->waiting);
	list_remove(&worker->link);
	list_push_back(&pool->busy, &worker->link);
	worker->job = job;
	worker->started_ns = 0;
	job->worker = worker;
	if (worker->ready)
		begin_job(worker);
}

/* The oldest job that may start now, or NULL. */
static struct script_job *next_job(struct script_pool *pool)
{
	const char *saturated = NULL;

	if (count_busy(pool, NULL) == SCRIPT_JOBS_MAX)
		return NULL;
	for (struct list *link = pool->waiting.next; link != &pool->waiting; link = link->next) {
		struct script_job *job = LIST_ENTRY(link, struct script_job, waiting);
		if (job->principal == saturated)
			continue;
		if (count_busy(pool, job->principal) < SCRIPT_JOBS_PER_PRINCIPAL_MAX)
			return job;
		saturated = job->principal;
	}
	return NULL;
}

static void on_dispatch(evutil_socket_t fd, short what, void *arg)
{
	struct script_pool *pool = arg;

	(void)fd, (void)what;
	for (struct list *link; (link = list_first(&pool->waiting));) {
		struct script_job *job = LIST_ENTRY(link, struct script_job, waiting);
		if (clock_boot_ns() - job->submitted_ns <= pool->time_limit_ns + queue_timeout_ns)
			break;
		refuse(pool, job);
	}
	for (struct script_job *job; (job = next_job(pool));)
		assign(pool, job);
}

/* --- interface ----------------------------------------------------------------------------------------------- */

struct script_pool *script_pool_new(struct event_base *base, uint64_t time_limit_ns, struct script_stats *stats)
{
	struct script_pool *pool = malloc(sizeof(*pool));

	if (!pool)
		return NULL;
	*pool = (struct script_pool){ .base = base, .time_limit_ns = time_limit_ns, .stats = stats };
	list_init(&pool->waiting);
	list_init(&pool->idle);
	list_init(&pool->busy);
	list_init(&pool->dying);
	pool->dispatch = event_new(base, -1, 0, on_dispatch, pool);
	if (!pool->dispatch) {
		free(pool);
		return NULL;
	}
	return pool;
}

void script_pool_free(struct script_pool *pool)
{
	if (!pool)
		return;
	assert(list_empty(&pool->waiting));
	assert(list_empty(&pool->busy));
	while (!list_empty(&pool->idle))
		worker_stop(worker_of(pool->idle.next));
	LIST_EACH_SAFE(link, &pool->dying)
	{
		script_process_reap(worker_of(link)->pid, true);
		worker_free(worker_of(link));
	}
	event_free(pool->dispatch);
	free(pool);
}

void script_job_init(struct script_job *job, const struct script_job_handlers *handlers, const char *principal)
{
	*job = (struct script_job){ .handlers = handlers, .principal = principal };
	list_init(&job->waiting);
}

void script_pool_submit(struct script_pool *pool, struct script_job *job)
{
	assert(!job->worker);
	assert(!list_linked(&job->waiting));
	job->submitted_ns = clock_boot_ns();
	list_push_back(&pool->waiting, &job->waiting);
	dispatch_soon(pool);
}

void script_job_resume(struct script_job *job)
{
	assert(job->worker->paused);
	job->worker->paused = false;
	event_active(job->worker->readable, EV_READ, 0);
}

void script_job_cancel(struct script_job *job)
{
	list_remove(&job->waiting);
	if (job->worker)
		worker_stop(job->worker);
	job->worker = NULL;
}

bool script_pool_kill(struct script_pool *pool, const char *principal)
{
	bool found = false;

	for (struct list *link = pool->busy.next; link != &pool->busy; link = link->next) {
		struct script_worker *worker = worker_of(link);
		if (strcmp(worker->principal, principal) != 0)
			continue;
		worker->killed = found = true;
		kill(worker->pid, SIGKILL);
	}
	return found;
}
